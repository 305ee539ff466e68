//! A top-level member of a JSON document is arbitrated like a field of a hash.

use super::offline::{AWAY, HOME, cut_off, heal, weak_transaction};
use crate::cluster::{Cluster, text};
use proto::log::tentative::SupersedeReason;
use proto::request::conflict_record::Loss;
use proto::values::reply::Reply;

fn run(cluster: &mut Cluster, at: usize, lines: &str) {
    for line in lines.split("; ") {
        let reply = cluster.call(at, line);
        assert!(!reply.is_error(), "{line}: {reply:?}");
    }
}

fn with_cart() -> Cluster {
    let mut cluster = Cluster::new(3, 1).upgraded();
    run(&mut cluster, HOME, r#"JSON.SET cart $ {"note":0,"sum":{"n":0},"items":[],"old":0}"#);
    cut_off(&mut cluster);
    cluster
}

fn reasons(cluster: &Cluster) -> Vec<SupersedeReason> {
    let mut records: Vec<_> = cluster.conflicts.iter().map(|(_, record)| record).collect();
    records.sort_by_key(|record| record.dot.number);
    records.dedup_by_key(|record| record.dot);
    records
        .iter()
        .map(|it| if let Loss::Superseded(_, why) = it.loss { why } else { panic!("{it:?}") })
        .collect()
}

#[test]
fn members_counters_and_arrays_of_both_sides_are_kept() {
    for (home, away) in [("linearizable", "causal"), ("causal", "eventual")] {
        let cluster = &mut with_cart();
        for (at, level, n) in [(HOME, home, 1), (AWAY, away, 2)] {
            run(
                cluster,
                at,
                &format!("JSON.SET@{level} cart $.m{n} {n}; JSON.ARRAPPEND@{level} cart items {n}"),
            );
            run(cluster, at, &format!("JSON.NUMINCRBY@{level} cart $.sum.n {n}"));
            cluster.pass(500);
        }
        run(cluster, AWAY, &format!("JSON.DEL@{away} cart $.old"));
        let own = cluster.call(AWAY, &format!("JSON.GET@{away} cart"));
        assert_eq!(own, text(r#"{"note":0,"sum":{"n":2},"items":[2],"m2":2}"#));
        heal(cluster);
        let merged = r#"{"note":0,"sum":{"n":3},"items":[1,2],"m1":1,"m2":2}"#;
        assert_eq!(cluster.call(HOME, "JSON.GET cart"), text(merged));
        assert_eq!(reasons(cluster), []);
    }
}

#[test]
fn a_weak_transaction_that_exceeds_a_limit_in_the_log_loses_whole() {
    let cluster = &mut with_cart();
    let half = format!("\"{}\"", "x".repeat(proto::limits::MAX_VALUE_BYTES / 2));
    let lines = ["JSON.NUMINCRBY cart $.sum.n 1", &format!("JSON.SET cart $.away {half}")];
    std::assert_matches!(weak_transaction(cluster, AWAY, &lines), Reply::Array(_));
    run(cluster, HOME, &format!("JSON.SET cart $.home {half}"));
    heal(cluster);
    assert_eq!(cluster.call(HOME, "JSON.GET cart $.sum.n"), text("[0]"));
    let (_, record) = cluster.conflicts.last().expect("the loss is recorded");
    std::assert_matches!(&record.loss, Loss::Superseded(lost, SupersedeReason::Rejected) if lost.len() == 2);
}

#[test]
fn a_merge_at_the_root_writes_only_the_members_that_it_names() {
    let cluster = &mut with_cart();
    run(cluster, AWAY, "JSON.SET@causal cart $.note 2; JSON.SET@causal cart $.old 2");
    run(cluster, HOME, r#"JSON.MERGE cart $ {"sum":{"n":1},"old":null}"#);
    heal(cluster);
    assert_eq!(cluster.call(HOME, "JSON.GET cart"), text(r#"{"note":2,"sum":{"n":1},"items":[]}"#));
    assert_eq!(reasons(cluster).len(), 1);
}

#[test]
fn an_edit_that_has_a_rival_or_has_lost_its_path_is_recorded() {
    let cluster = &mut with_cart();
    run(cluster, AWAY, "JSON.SET@causal cart $.note 2; JSON.ARRAPPEND@causal cart $.items 2");
    run(cluster, AWAY, "JSON.NUMINCRBY@causal cart $.sum.n 2; JSON.SET@causal cart $ 2");
    run(cluster, HOME, "JSON.SET cart $.note 1; JSON.DEL cart $.items; JSON.SET cart $.sum.n null");
    heal(cluster);
    assert_eq!(cluster.call(HOME, "JSON.GET cart"), text(r#"{"note":1,"sum":{"n":null},"old":0}"#));
    let is_rejected: Vec<bool> =
        reasons(cluster).iter().map(|why| *why == SupersedeReason::Rejected).collect();
    assert_eq!(is_rejected, [false, true, true, false]);
}

#[test]
fn a_weak_write_checks_its_path_and_type_at_its_origin() {
    let cluster = &mut with_cart();
    run(cluster, AWAY, "SET@causal plain 1");
    for (line, error) in [
        ("JSON.NUMINCRBY@causal cart $.absent 1", "ERR Path '$.absent' does not exist"),
        ("JSON.ARRAPPEND@causal cart $.note 1", "WRONGTYPE wrong type of path value"),
        ("JSON.SET@causal absent $.a 1", "ERR new objects must be created at the root"),
        ("JSON.SET@causal plain $ 1", "WRONGTYPE Operation"),
        ("JSON.DEL@causal plain", "WRONGTYPE Operation"),
    ] {
        let reply = cluster.call(AWAY, line);
        assert!(
            matches!(&reply, Reply::Error(text) | Reply::Abort(text) if text.starts_with(error)),
            "{line}: {reply:?}"
        );
    }
    assert_eq!(cluster.call(AWAY, "JSON.DEL@causal cart"), Reply::Int(1));
    heal(cluster);
    assert_eq!(cluster.call(HOME, "EXISTS cart absent plain"), Reply::Int(1));
    assert_eq!(reasons(cluster), []);
}

#[test]
fn a_weak_write_of_the_root_keeps_the_expiry_that_its_origin_saw() {
    let cluster = &mut Cluster::new(3, 1).upgraded();
    run(cluster, HOME, "JSON.SET session $ 1; EXPIRE session 600");
    let expiry = cluster.call(HOME, "PEXPIRETIME session");
    cut_off(cluster);
    run(cluster, AWAY, "JSON.SET@eventual session $ 2");
    heal(cluster);
    assert_eq!(
        ["JSON.GET", "PEXPIRETIME"].map(|name| cluster.call(HOME, &format!("{name} session"))),
        [text("2"), expiry]
    );
}

#[test]
fn a_document_that_was_renewed_offline_outlives_its_expiry_in_the_log() {
    let cluster = &mut Cluster::new(3, 1).upgraded();
    run(cluster, HOME, r#"JSON.SET session $ {"hits":1}; PEXPIRE session 3500"#);
    cut_off(cluster);
    run(cluster, AWAY, "EXPIRE@causal session 60; JSON.NUMINCRBY@causal session hits 1");
    cluster.pass(4_000);
    assert_eq!(cluster.call(HOME, "EXISTS session"), Reply::Int(0));
    heal(cluster);
    assert_eq!(cluster.call(HOME, "JSON.GET session"), text(r#"{"hits":2}"#));
    assert_eq!(reasons(cluster), []);
}
