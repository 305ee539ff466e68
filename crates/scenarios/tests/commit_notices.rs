//! The followers of a quiet leader learn of a commit at once, and do not respond to that.

use crate::cluster::{Cluster, text};
use proto::peer::{ConsensusKind, Message};
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;
use std::cell::Cell;
use std::rc::Rc;

/// Runs a command and all that follows from it while no time passes, so that no tick can help.
fn call_between_ticks(cluster: &mut Cluster, at: usize, line: &str) -> Reply {
    let request = cluster.send(at, line);
    for _ in 0..20 {
        cluster.step_and_flush();
    }
    match cluster.answers.remove(&(at, request)) {
        Some(Outcome::Done { reply, .. }) => reply,
        other => panic!("{line}: {other:?}"),
    }
}

#[test]
fn every_replica_applies_a_write_at_once_and_acknowledges_only_its_entry() {
    let mut cluster = Cluster::new(3, 1).upgraded();
    cluster.pass(3_000);
    let responses = Rc::new(Cell::new(0));
    let counted = responses.clone();
    cluster.tampers = Some(Box::new(move |_, message| {
        let Message::Consensus { message, .. } = message else { return };
        counted.update(|count| count + usize::from(message.kind == ConsensusKind::AppendResponse));
    }));
    for (writer, value) in ["a", "b", "c"].into_iter().enumerate() {
        assert_eq!(call_between_ticks(&mut cluster, writer, &format!("SET k {value}")), Reply::OK);
        assert_eq!(responses.take(), 2);
        for reader in 0..3 {
            assert_eq!(call_between_ticks(&mut cluster, reader, "GET@eventual k"), text(value));
        }
    }
}
