//! Rolling upgrades. A node stands for the previous release by announcing the older version.

use crate::cluster::lines::{script, transaction, words};
use crate::cluster::{Cluster, text};
use metadata::state::{Change, MetadataState};
use node::Core;
use proto::commands::parse_request;
use proto::ids::{ConnectionId, NodeId};
use proto::log::entry::LogEntry;
use proto::peer::Message;
use proto::peer::versions::Versions;
use proto::request::command::Request;
use proto::request::error::ErrorKind;
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;
use std::cell::Cell;
use std::rc::Rc;
use worker::io::Input;

const OLD: u8 = Versions::OURS.oldest;
const NEW: u8 = Versions::OURS.newest;

fn protocols(cluster: &Cluster) -> Vec<u8> {
    cluster.cores.iter().flatten().map(|core: &Core| core.metadata().protocol()).collect()
}

#[test]
fn a_cluster_upgrades_when_every_node_supports_the_version_and_never_downgrades() {
    let mut cluster = Cluster::new(3, 2).speaking(OLD).upgraded();
    for at in 0..3 {
        assert_eq!(protocols(&cluster), [OLD; 3], "before node {} is upgraded", at + 1);
        cluster.kill(at);
        cluster.speaks[at] = NEW;
        cluster.start(at);
        assert_eq!(cluster.call((at + 1) % 3, "SET k v"), Reply::OK, "the other nodes continue");
        cluster.ready();
        if at < 2 {
            cluster.pass(2_000);
        }
    }
    cluster.until("all use the new version", |cluster| protocols(cluster) == [NEW; 3]);
    cluster.pass(300);
    cluster.kill(1);
    cluster.speaks[1] = OLD;
    let error = cluster.begin(1).map(|_| ()).expect_err("an earlier version may not understand the log");
    assert!(error.to_string().contains("start a newer version"), "{error}");
    assert!(!error.to_string().contains("rebuild"), "a rebuild would delete valid data: {error}");
    assert_eq!(cluster.call(0, "GET k"), text("v"));
}

fn restart(cluster: &mut Cluster, at: usize, speaks: u8) {
    cluster.kill(at);
    cluster.speaks[at] = speaks;
    cluster.start(at);
    cluster.ready();
    cluster.pass(2_000);
}

#[test]
fn any_one_node_holds_an_upgrade_even_while_it_is_down() {
    let Versions { oldest, newest } = Versions::OURS;
    for holder in 0..3 {
        let mut cluster = Cluster::new(3, 1).speaking(oldest).upgraded();
        cluster.upgrade_holder = Some(holder);
        for at in 0..3 {
            restart(&mut cluster, at, newest);
        }
        assert_eq!(protocols(&cluster), [oldest; 3]);
        cluster.kill(holder);
        for at in (0..3).filter(|at| *at != holder) {
            restart(&mut cluster, at, newest);
        }
        assert_eq!(protocols(&cluster), [oldest; 2]);
        cluster.upgrade_holder = None;
        cluster.start(holder);
        cluster.until("the upgrade finishes", |cluster| protocols(cluster) == [newest; 3]);
    }
}

#[test]
fn the_last_offer_of_a_stopped_node_does_not_finish_an_upgrade() {
    let Versions { oldest, newest } = Versions::OURS;
    let mut cluster = Cluster::new(5, 1).speaking(oldest).upgraded();
    for at in 0..4 {
        restart(&mut cluster, at, newest);
    }
    cluster.kill(3);
    cluster.pass(5_000);
    restart(&mut cluster, 4, newest);
    assert_eq!(protocols(&cluster), [oldest; 4]);
}

fn metadata(cluster: &Cluster) -> &MetadataState {
    cluster.cores[0].as_ref().expect("the node is running").metadata()
}

#[test]
fn a_replaced_node_of_the_old_version_does_not_block_an_upgrade() {
    // The metadata group has seven replicas and the shard three, so the eighth node has none.
    let mut cluster = Cluster::new(8, 1).speaking(OLD).upgraded();
    for at in 0..7 {
        cluster.kill(at);
        cluster.speaks[at] = NEW;
        cluster.start(at);
        cluster.ready();
    }
    cluster.kill(7);
    let members = &metadata(&cluster).members;
    let mut member = members[&NodeId(8)].clone();
    member.peer = members[&NodeId(7)].peer.clone();
    member.incarnation.0 += 1;
    cluster.inputs.push_back((0, Input::Change { change: Change::MemberStarted { member } }));
    cluster.until("the others use the next version", |cluster| protocols(cluster) == [NEW; 7]);
}

#[test]
fn the_operations_of_the_previous_release_need_not_wait_for_the_upgrade() {
    let lines = [
        "XNACK s g FAIL IDS 1 1",
        "XREADGROUP GROUP g c CLAIM 5 STREAMS s >",
        "XREADGROUP GROUP g c CLAIM 5 BLOCK 1 STREAMS s >",
        "XADD s ACKED MAXLEN 1 * f v",
        "XTRIM s MINID 1 DELREF",
        "HSETEX h NX FIELDS 1 f v",
        "ZSCAN z 0 NOSCORES",
        "JSON.SET j $ 1",
        "JSON.MGET j k $",
        "ZUNION 2 a b AGGREGATE COUNT",
        "ZINTERSTORE a 2 b c AGGREGATE COUNT",
    ];
    let mut cluster = Cluster::stopped(3, 4);
    cluster.speaks[2] = OLD;
    for at in 0..3 {
        cluster.start(at);
    }
    cluster.ready();
    cluster.call(0, "XGROUP CREATE s g 0 MKSTREAM");
    assert_eq!(protocols(&cluster), [OLD; 3]);
    for line in lines {
        assert!(!cluster.call(0, line).is_error(), "{line}");
    }
}

/// Commands that a cluster below protocol 14 could not execute.
fn send_newer_commands(cluster: &mut Cluster, at: usize) -> Vec<u64> {
    let lines = [
        "HSETEX h FIELDS 1 f v",
        "XADD s * f v",
        "PUBLISH c m",
        "MSETEX 2 a 1 b 1",
        "BITOP ONE x y z",
        "GETEX@causal g PERSIST",
    ];
    let plain = lines.map(|line| parse_request(&words(line)).expect(line).request);
    let bodies = plain
        .into_iter()
        .chain([transaction(vec![], &["INCR c", "INCR d"]), Request::new(script("e f", "INCR e;INCR f"))]);
    bodies.zip(1..).map(|(body, client)| cluster.send_by(at, ConnectionId(client), body)).collect()
}

#[test]
fn a_new_cluster_serves_every_command_although_an_initial_member_died_at_once() {
    // The third node's version is known only if it has offered one during bootstrap.
    for (has_offered, version) in [(false, OLD), (true, NEW)] {
        let mut cluster = Cluster::stopped(3, 4);
        if has_offered {
            cluster.configure =
                |config| config.initial_versions = (1..=3).map(|id| (NodeId(id), NEW)).collect();
        }
        for at in 0..3 {
            cluster.start(at);
        }
        cluster.kill(2);
        for request in send_newer_commands(&mut cluster, 0) {
            let reply = cluster.reply_to(0, request);
            assert!(!reply.is_error(), "{reply:?}");
        }
        cluster.ready();
        cluster.pass(2_000);
        assert_eq!(protocols(&cluster), [version; 2]);
        cluster.start(2);
        cluster.until("all use the newest version", |cluster| protocols(cluster) == [NEW; 3]);
    }
}

#[test]
fn requests_wait_until_a_quorum_has_enabled_the_oldest_supported_version() {
    let mut cluster = Cluster::new(3, 1);
    cluster.kill(1);
    cluster.kill(2);
    let Outcome::Failed(failure) = cluster.outcome(0, "GET@eventual k") else { panic!("it was not held") };
    assert!(
        failure.kind == ErrorKind::NoQuorum && failure.message.contains("start a majority"),
        "{failure:?}"
    );
    let request = cluster.send(0, "SET@eventual k v");
    cluster.pass(200);
    assert!(cluster.answers.is_empty());
    cluster.start(1);
    assert_eq!(cluster.reply_to(0, request), Reply::OK);
}

#[test]
fn a_setting_is_never_applied_under_an_unsupported_version() {
    let mut cluster = Cluster::new(1, 1);
    let change = Change::Setting { name: metadata::settings::REPLICAS.to_owned(), value: "5".to_owned() };
    while cluster.cores[0].as_ref().is_some_and(Core::awaits_protocol) {
        cluster.inputs.push_back((0, Input::Change { change: change.clone() }));
        cluster.round();
    }
    cluster.pass(100);
    let state = metadata(&cluster);
    assert_eq!((state.map.replication_factor, state.settings.get(metadata::settings::REPLICAS)), (5, None));
}

/// Until then, an earlier release may start on the data again, and it would skip the entries.
#[test]
fn a_shard_gets_its_first_quota_and_rules_only_once_the_oldest_supported_version_is_enabled() {
    // Two nodes are a quorum of the shard, but not of the metadata group.
    let mut cluster = Cluster::new(5, 1);
    for at in 2..5 {
        cluster.kill(at);
    }
    let has_entry = Rc::new(Cell::new(false));
    let seen = has_entry.clone();
    cluster.tampers = Some(Box::new(move |_, message| {
        let Message::Consensus { message, .. } = message else { return };
        let mut entries = message.entries.iter().map(|entry| postcard::from_bytes(&entry.data));
        seen.set(
            seen.get()
                || entries.any(|entry| matches!(entry, Ok(LogEntry::Quota { .. } | LogEntry::Rules { .. }))),
        );
    }));
    let shard = cluster.group_of("k");
    cluster.until("the shard has a leader", |cluster| {
        cluster.cores.iter().flatten().all(|core| core.routing().group_leader(shard).is_some())
    });
    cluster.pass(3_000);
    assert!(!has_entry.get());
    cluster.start(2);
    cluster.ready();
    assert_eq!(cluster.call(0, "SET k v"), Reply::OK);
    assert!(has_entry.get());
}
