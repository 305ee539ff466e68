//! The rules for cross-shard transactions that a release without a sequencer began.
//!
//! The stories send the messages of such a coordinator, which is at the leader of `c`. So `b`
//! prepares and `a` decides. The coordinator does not pass on the outcome, as if it had died.

use super::{A, B, CLIENT, after, group, in_the_end, is_news, only_without, story};
use crate::cluster::lines::words;
use crate::cluster::{Cluster, text};
use instruments::Planted;
use proto::commands::parse;
use proto::hlc::Timestamp;
use proto::ids::{CoordinatorId, Incarnation, NodeId};
use proto::legacy::two_phase::{Commit, Prepare, TransactionId, TwoPhaseStep};
use proto::log::entry::{ChannelPosition, EntryAction, LogEntry};
use proto::ops::{Transaction, Watch};
use proto::peer::frame::Frame;
use proto::peer::versions::Versions;
use proto::peer::{ForwardedWrite, Message};
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;
use worker::io::Input;

const COORDINATOR: NodeId = NodeId(CLIENT as u64 + 1);
const POSITION: ChannelPosition = ChannelPosition {
    coordinator: CoordinatorId(COORDINATOR.0),
    incarnation: Incarnation(1),
    number: 1,
    previous: 0,
    acknowledged: 0,
};

fn part(line: &str) -> Transaction {
    let steps = parse(&words(line)).expect("a command").into_step().into_iter().collect();
    Transaction { steps, ..Transaction::default() }
}

/// Delivers the coordinator's message to a node, and gives the cluster time to apply it.
fn deliver(cluster: &mut Cluster, to: usize, message: Message) {
    let frame = Frame {
        version: Versions::OURS.oldest - 1,
        source: COORDINATOR,
        destination: NodeId(to as u64 + 1),
        cores: Default::default(),
        hops_left: 0,
        first_sent_ms: 0,
        messages: vec![message],
    };
    cluster.inputs.push_back((to, Input::Frame { from: COORDINATOR, bytes: frame.encode() }));
    cluster.pass(20);
}

fn forward(cluster: &mut Cluster, to: usize, action: EntryAction) {
    let forward = ForwardedWrite {
        users_revision: 0,
        series: Default::default(),
        position: POSITION,
        deadline_ms: 2_000,
        session: Timestamp::ZERO,
        client: None,
        action,
    };
    deliver(cluster, to, Message::ForwardWrite { group: group(to), forward });
}

fn prepare(cluster: &mut Cluster, transaction: Transaction) -> TransactionId {
    let id = TransactionId {
        coordinator: POSITION.coordinator,
        incarnation: POSITION.incarnation,
        number: 1,
        decider: group(A),
        latest: Timestamp::from_wall_ms(cluster.now.wall_ms + 60_000),
    };
    forward(cluster, B, EntryAction::LegacyPrepare(Box::new(Prepare { id, transaction })));
    id
}

fn commit(cluster: &mut Cluster, id: TransactionId) {
    let commit = Commit { id, participants: vec![group(B)], transaction: part("INCR a") };
    forward(cluster, A, EntryAction::LegacyCommit(Box::new(commit)));
}

/// Commits `INCR b` and `INCR a`. The shard of `b` does not have the outcome yet.
fn commit_both(cluster: &mut Cluster) -> TransactionId {
    let id = prepare(cluster, part("INCR b"));
    commit(cluster, id);
    assert_eq!(cluster.call(A, "GET a"), text("1"));
    id
}

fn version(cluster: &mut Cluster, line: &str) -> Timestamp {
    match cluster.outcome(A, line) {
        Outcome::Done { certificate, .. } => certificate.version,
        Outcome::Failed(failure) => panic!("{failure:?}"),
    }
}

#[test]
fn a_commit_is_rejected_after_a_participant_received_an_abort() {
    story(Planted::AbortNotLogged, |cluster| {
        let id = prepare(cluster, part("INCR b"));
        cluster.pass(500);
        commit(cluster, id);
        in_the_end(cluster, "MGET a b") == Reply::Array(vec![Reply::Nil; 2])
    });
}

#[test]
fn a_commit_is_remembered_until_all_have_it() {
    story(Planted::ForgottenEarly, |cluster| {
        commit_both(cluster);
        in_the_end(cluster, "GET b") == text("1")
    });
}

#[test]
fn no_part_is_earlier_than_its_commit() {
    story(Planted::TimestampPerShard, |cluster| {
        cluster.ahead_ms[A] = 200;
        cluster.lost = Some(Box::new(|message| is_news(message, A, B)));
        let id = commit_both(cluster);
        let committed = version(cluster, "GET a");
        let step = TwoPhaseStep::Decided { id, committed: Some(committed) };
        deliver(cluster, B, Message::TwoPhase { group: group(B), step });
        cluster.lost = None;
        committed <= version(cluster, "GET b")
    });
}

#[test]
fn writes_wait_for_the_outcome_of_a_prepared_part() {
    for write in ["APPEND b later", "APPEND@eventual b later"] {
        story(Planted::WriteThroughLock, |cluster| {
            commit_both(cluster);
            cluster.call(A, write);
            in_the_end(cluster, "GET b") == text("1later")
        });
    }
}

#[test]
fn linearizable_reads_wait_for_it_too() {
    for bug in [Planted::PreparedKeyRead, Planted::OldPartLocksNothing] {
        story(bug, |cluster| {
            commit_both(cluster);
            cluster.call(B, "GET b") == text("1")
        });
    }
}

#[test]
fn a_key_that_is_only_watched_stays_as_it_is_until_the_commit() {
    story(Planted::WatchedNotLocked, |cluster| {
        let watches = vec![Watch { key: "b".into(), version: None, as_of: Timestamp::ZERO }];
        let id = prepare(cluster, Transaction { watches, ..Transaction::default() });
        cluster.call(A, "SET b 1");
        commit(cluster, id);
        in_the_end(cluster, "GET a") == Reply::Nil
    });
}

#[test]
fn a_batch_waits_for_the_outcome_of_a_prepared_part() {
    let mut cluster = super::each_leads_its_shard(Planted::Nothing);
    commit_both(&mut cluster);
    let request = cluster.send_request(A, crate::cluster::lines::transaction(vec![], &["INCR a", "INCR b"]));
    assert_eq!(cluster.reply_to(A, request), Reply::Array(vec![Reply::Int(2); 2]));
}

// The other rules are those of one state machine.

fn id() -> TransactionId {
    TransactionId { latest: Timestamp(100), ..TransactionId::default() }
}

fn entry(at: u64, action: EntryAction) -> LogEntry {
    LogEntry::Write { proposed: Timestamp(at), position: POSITION, client: None, action }
}

fn prepared() -> LogEntry {
    entry(10, EntryAction::LegacyPrepare(Box::new(Prepare { id: id(), transaction: part("INCR a") })))
}

fn decided(committed: Option<Timestamp>) -> LogEntry {
    LogEntry::LegacyDecided { proposed: Timestamp(30), id: id(), committed }
}

#[test]
fn a_commit_is_too_late_once_its_abort_record_is_dropped() {
    let commit = EntryAction::LegacyCommit(Box::new(Commit {
        id: id(),
        participants: Vec::new(),
        transaction: part("INCR a"),
    }));
    let entries = [decided(None), entry(200, commit)];
    only_without(Planted::PreparesTooLate, |planted| after(planted, &entries).freeze().keys() == 0);
}

#[test]
fn a_snapshot_has_the_prepared_part() {
    let entries = [prepared(), decided(Some(Timestamp(15)))];
    only_without(Planted::LocksNotInSnapshot, |planted| after(planted, &entries).freeze().keys() == 1);
}

/// A leader may change meanwhile, and its own entries move the time on.
#[test]
fn until_its_outcome_a_prepared_part_holds_the_safe_time_back() {
    let entries = [prepared(), LogEntry::Empty { proposed: Timestamp(20) }, decided(Some(Timestamp(15)))];
    only_without(Planted::SafeTimeShowsHalf, |planted| {
        [1, 2, 3].map(|count| after(planted, &entries[..count]).safe_time().0) == [9, 9, 30]
    });
}
