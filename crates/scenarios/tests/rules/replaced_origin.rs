//! An origin renews values in a partition that lasts until its replica is replaced.

use super::offline::{heal, pass_first_write, records_with};
use super::{group, only_without};
use crate::cluster::Cluster;
use instruments::Planted;
use metadata::limits::MIN_REPLACE_AFTER_MS;
use proto::peer::Message;
use proto::request::conflict_record::Loss;
use proto::values::reply::Reply;
use weak::limits::MAX_SUMMARY_QUERY_BYTES;
use worker::io::Input;

/// The origin has returned without a replica, and its renewals of these sets are still unresolved.
/// Their committed TTL was `ttl_ms`. Returns another node and the origin.
fn returned(planted: Planted, keys: &[&str], ttl_ms: u64) -> (Cluster, usize, usize) {
    let mut cluster = Cluster::with_bug(5, 1, planted).upgraded();
    let change = metadata::settings::change("replace-after", &format!("{}s", MIN_REPLACE_AFTER_MS / 1_000));
    cluster.inputs.push_back((0, Input::Change { change: change.expect("it is valid") }));
    cluster.pass(3_000);
    let has_replica = |cluster: &Cluster, node: usize| {
        cluster.cores[node].iter().any(|it| it.shard_machine(group(0)).is_some())
    };
    let home = 0;
    let away = (1..5).rfind(|node| has_replica(&cluster, *node)).expect("three have one");
    for key in keys {
        cluster.call(home, &format!("SADD {key} tea milk"));
        cluster.call(home, &format!("PEXPIRE {key} {ttl_ms}"));
    }
    cluster.pass(1_200);
    cluster.part(&[away]);
    for key in keys {
        assert_eq!(cluster.call(away, &format!("EXPIRE@eventual {key} 600")), Reply::Int(1));
        cluster.call(away, &format!("SREM@eventual {key} milk"));
        cluster.call(away, &format!("EXPIRE@eventual {key} 900"));
    }
    cluster.pass(MIN_REPLACE_AFTER_MS + 10_000);
    cluster.lost = Some(Box::new(|it| {
        matches!(it, Message::ReplicateTentative { .. } | Message::ProposeTentative { .. })
    }));
    cluster.part(&[]);
    cluster.until("the replica is removed", |it| !has_replica(it, away));
    (cluster, home, away)
}

fn recorded(cluster: &Cluster) -> Vec<String> {
    let lost = cluster.conflicts.iter().filter(|(_, record)| matches!(record.loss, Loss::NotRestored(_)));
    lost.map(|(_, record)| String::from_utf8_lossy(&record.key).into_owned()).collect()
}

#[test]
fn each_value_is_restored_or_recorded() {
    for restarts in [false, true] {
        only_without(Planted::LeftValuesNotChecked, |planted| {
            let (mut cluster, home, away) = returned(planted, &["deleted", "untouched", "recreated"], 5_000);
            cluster.call(home, "DEL deleted");
            cluster.call(home, "SADD recreated coffee");
            if restarts {
                cluster.kill(away);
                cluster.start(away);
            }
            cluster.lost = None;
            heal(&mut cluster);
            let has_tea = ["deleted", "untouched", "recreated"]
                .map(|key| cluster.call(home, &format!("SISMEMBER {key} tea")));
            assert_eq!(has_tea, [0, 1, 0].map(Reply::Int));
            recorded(&cluster) == ["deleted", "recreated"]
        });
    }
}

#[test]
fn each_value_is_recorded_once_if_it_takes_several_queries_and_replies_are_lost() {
    let keys: Vec<String> = (0..8).map(|key| key.to_string().repeat(MAX_SUMMARY_QUERY_BYTES / 2)).collect();
    let (mut cluster, home, _) =
        returned(Planted::Nothing, &keys.iter().map(String::as_str).collect::<Vec<_>>(), 5_000);
    for key in keys.iter().step_by(2) {
        cluster.call(home, &format!("DEL {key}"));
    }
    let mut replies = 0;
    cluster.lost = Some(Box::new(move |message| {
        let Message::Summaries { report, .. } = message else { return false };
        assert!(report.values.len() <= 2);
        replies += 1;
        replies % 2 == 1
    }));
    heal(&mut cluster);
    assert_eq!(recorded(&cluster).iter().map(|key| &key[..1]).collect::<Vec<_>>(), ["0", "2", "4", "6"]);
}

#[test]
fn a_value_that_was_renewed_in_time_and_then_deleted_is_not_recorded() {
    let (mut cluster, home, _) = returned(Planted::Nothing, &["cart"], 300_000);
    cluster.lost = Some(Box::new(|it| matches!(it, Message::OriginState { .. })));
    cluster.pass(5_000);
    std::assert_matches!(cluster.call(home, "TTL cart"), Reply::Int(600..));
    cluster.call(home, "DEL cart");
    cluster.lost = None;
    heal(&mut cluster);
    assert!(recorded(&cluster).is_empty());
}

#[test]
fn a_record_has_the_writes_that_are_still_unresolved() {
    let (mut cluster, home, _) = returned(Planted::Nothing, &["cart"], 5_000);
    cluster.call(home, "SADD cart coffee");
    cluster.lost = None;
    cluster.tampers = Some(Box::new(pass_first_write));
    cluster.until("the value is recorded", |it| !recorded(it).is_empty());
    assert_eq!(["tea", "milk"].map(|member| records_with(&cluster, member)), [1, 0]);
}
