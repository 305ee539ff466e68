//! Three replicas around one log, with lag and partitions.
//!
//! The state machines, the overlays, the origins' trials and their renewals are the product's. The
//! network, Raft and the delivery of copies are not: each write carries its copy.

use super::commands::write_of;
use super::partition::seen_at;
use crate::checkers::oracle::{self, Oracle, Picture, Weak, expire, picture};
use bytes::Bytes;
use group::{AppliedEntry, EntryId};
use instruments::Planted;
use proto::hlc::Timestamp;
use proto::ids::{CoordinatorId, GroupId, Incarnation, LogIndex, NodeId, ShardId, Term};
use proto::log::entry::{ChannelPosition, EntryAction, LogEntry};
use proto::log::lifetime::{Details, Supplied, ValueCopy};
use proto::log::tentative::{Dot, Heard, Operation, Origin};
use proto::ops::{Step, Transaction, Write};
use proto::peer::quota::Quota;
use proto::peer::versions::Versions;
use proto::request::conflict_record::Loss;
use proto::values::reply::Reply;
use proto::values::slots::slot_of;
use shard::arbitration::overlay::{Fate, OverlayWrite};
use shard::arbitration::{KeyView, Supply, attached_copy};
use shard::{ShardMachine, StateMachine};
use std::cell::Cell;
use storage::state::{Item, ShardState, decode_item, encode_item};
use weak::{Renewals, Trial};

/// The key of every world.
pub(super) const KEY: &str = "{k}";
/// One step of the clock. Ten of them are the second within which a write is prompt.
pub(super) const TICK_MS: u64 = 100;
const BEGINNING_MS: u64 = 1_000_000;

struct Node {
    replica: StateMachine,
    /// The oracle as of the replica's state, which has applied this many entries.
    oracle: Oracle,
    applied: usize,
    heard: Timestamp,
    /// Its writes that the replica has not resolved, of which the first `sent` are in the log.
    held: Vec<Operation>,
    sent: usize,
    numbered: u64,
    /// The number of its strong writes.
    written: u64,
    renewals: Renewals,
}

/// One key, and whatever has happened to it.
pub(super) struct Miniature {
    pub(super) now_ms: u64,
    /// For each node, whether it is cut off.
    pub(super) is_cut_off: [bool; 3],
    nodes: [Node; 3],
    log: Vec<(LogEntry, AppliedEntry)>,
    leader: StateMachine,
    oracle: Oracle,
    /// What has happened, to explain a failure.
    pub(super) story: Vec<String>,
    /// The first difference from the oracle.
    pub(super) difference: Option<String>,
}

fn key() -> Bytes {
    Bytes::from_static(KEY.as_bytes())
}

fn group() -> GroupId {
    ShardId(0).group()
}

fn origin_of(node: usize) -> Origin {
    Origin::first_of(NodeId(node as u64 + 1))
}

fn shard(machine: &StateMachine) -> &ShardMachine {
    machine.as_shard().expect("it was created as a shard")
}

impl Miniature {
    pub(super) fn new(planted: Planted, quota: Quota) -> Miniature {
        let machine = || {
            let members = (0..3).map(|node| origin_of(node).node).collect();
            StateMachine::before_log(slot_of(KEY.as_bytes()), 1)
                .with_planted(planted)
                .with_initial_members(members)
        };
        let node = |()| Node {
            replica: machine(),
            oracle: Oracle::default(),
            applied: 0,
            heard: Timestamp::ZERO,
            held: Vec::new(),
            sent: 0,
            numbered: 0,
            written: 0,
            renewals: Renewals::default(),
        };
        let mut world = Miniature {
            now_ms: BEGINNING_MS,
            is_cut_off: [false; 3],
            nodes: [(); 3].map(node),
            log: Vec::new(),
            leader: machine(),
            oracle: Oracle::default(),
            story: Vec::new(),
            difference: None,
        };
        world.append(|proposed| LogEntry::Quota { proposed, quota, seed: 7 });
        world.append(|proposed| LogEntry::Rules { proposed, version: Versions::EXACT_REPLIES });
        world.settle([0, 1, 2]);
        world
    }

    pub(super) fn tick(&mut self, ticks: u64) -> Timestamp {
        self.now_ms += ticks * TICK_MS;
        Timestamp::from_wall_ms(self.now_ms)
    }

    fn append(&mut self, entry: impl FnOnce(Timestamp) -> LogEntry) {
        let entry = entry(self.tick(1));
        let data = Bytes::from(postcard::to_vec(&entry).expect("encoding to memory cannot fail"));
        let keys = self.leader.keys_changed_by(Some(&entry));
        let applied = self.leader.apply(&data);
        let id = EntryId { group: group(), index: LogIndex(self.log.len() as u64 + 1), term: Term(1) };
        let record = AppliedEntry::of(id, data, Some(&entry), &self.leader, keys, &applied);
        if let Some(decision) = record.decision {
            self.story.push(format!(
                "{}: {} {:?}, {:?}",
                self.now_ms,
                decision.dot,
                decision.verdict,
                self.value()
            ));
        }
        if let Err(failure) = self.oracle.applied(&record) {
            self.difference.get_or_insert(failure.to_string());
        }
        self.log.push((entry, record));
    }

    /// Drops the histories that no write needs, and replaces the leader's state by its snapshot.
    pub(super) fn forget(&mut self) {
        let oldest = |node: &Node| node.held.get(node.sent).map_or(node.replica.last(), |write| write.seen);
        let promises: Vec<_> = (0..3).map(origin_of).zip(self.nodes.iter().map(oldest)).collect();
        self.story.push(format!("{}: the promises are {promises:?}", self.now_ms));
        let hints = Timestamp::ZERO;
        self.append(|proposed| LogEntry::Promises { proposed, promises, hints, watermarks: Vec::new() });
        if let Err(why) = self.leader.reload() {
            self.difference.get_or_insert(why);
        }
    }

    /// Sends a strong request through a node, after that node's own writes.
    pub(super) fn strong(&mut self, node: usize, lines: &[String]) {
        self.deliver(node, usize::MAX);
        let steps = lines.iter().filter_map(|line| write_of(line)).map(Step::Write).collect();
        let action = EntryAction::Atomic(Box::new(Transaction { steps, ..Transaction::default() }));
        let previous = self.nodes[node].written;
        self.nodes[node].written += 1;
        let position = ChannelPosition {
            coordinator: CoordinatorId(origin_of(node).node.0),
            incarnation: Incarnation(1),
            number: previous + 1,
            previous,
            acknowledged: previous,
        };
        self.append(|proposed| LogEntry::Write { proposed, position, client: None, action });
        self.nodes[node].heard = self.leader.last();
        self.story.push(format!("{}: node {node} strongly {lines:?}, {:?}", self.now_ms, self.value()));
    }

    /// Sends a weak request to a node. Returns the commands that were acknowledged.
    pub(super) fn weak(&mut self, at: usize, lines: &[String]) -> Vec<String> {
        let time = self.tick(1);
        let key = key();
        let state = self.overlay(at);
        let found = state.get(&key).map(|item| item.to_item());
        let mut trial = Trial::new(&key, state);
        let absolute =
            |line: &String| write_of(line).and_then(|write| write.into_tentative(time.wall_ms())?.pop());
        let replies: Vec<Reply> =
            lines.iter().filter_map(absolute).map(|write: Write| trial.write(write)).collect();
        let acknowledged: Vec<String> = lines
            .iter()
            .zip(replies)
            .filter(|(_, reply)| !reply.is_error())
            .map(|(line, _)| line.clone())
            .collect();
        let node = &mut self.nodes[at];
        let seen = node.replica.last();
        self.story.push(format!(
            "{}: node {at} weakly {acknowledged:?}, seen {}",
            self.now_ms,
            seen.wall_ms()
        ));
        let Some(draft) = trial.finish(None) else { return acknowledged };
        let origin = origin_of(at);
        let mut includes = shard(&node.replica).resolved().clone();
        includes.add(Dot { origin, number: node.numbered });
        let copy = |item: Item| ValueCopy {
            item: encode_item(&key, &item),
            as_of: seen,
            includes,
            dots: Default::default(),
            folded: Timestamp::ZERO,
        };
        let copy = Some(found.map(copy).map_or(Supplied::Nothing, |copy| Supplied::Value(Box::new(copy))));
        let heard = Heard { time: seen.max(node.heard), is_live: !self.is_cut_off[at] };
        let heard = if draft.removes_range { Heard::default() } else { heard };
        node.numbered += 1;
        let first =
            Operation::new(Dot { origin, number: node.numbered }, node.numbered - 1, time, draft.write);
        let operation = Operation {
            seen,
            heard,
            renewal: draft.renewal,
            details: Details { copy, ..draft.details },
            ..first
        };
        if operation.is_renewal() {
            let unsent = &node.held[node.sent..];
            node.renewals
                .renew(&key, &operation, origin, |up_to| unsent.iter().rfind(|it| it.dot.number <= up_to));
        }
        node.held.push(operation);
        acknowledged
    }

    /// The key as a node shows it, which must be what the oracle makes of the same writes.
    fn overlay(&mut self, at: usize) -> ShardState {
        let key = key();
        let node = &self.nodes[at];
        let now = Timestamp::from_wall_ms(self.now_ms);
        let lifetime = |it: &Operation| node.renewals.moved(&key, it.dot).unwrap_or(it.lifetime());
        let writes: Vec<_> = node
            .held
            .iter()
            .map(|operation| OverlayWrite {
                operation,
                lifetime: lifetime(operation),
                fate: Fate::NoEffectYet,
            })
            .collect();
        let copied = Cell::new(None);
        let supply = |operation: &Operation| {
            copied.set(Some(operation.dot));
            attached_copy(operation)
        };
        let view =
            |writes| KeyView::new(shard(&node.replica).into(), &key, self.now_ms, writes, &supply).scratch();
        let mut reference = node.oracle.key_at(group(), &key, now);
        // The oracle's checks of the log cover the writes to which a summary may make a difference.
        let replica = shard(&node.replica);
        let compacted = replica.arbitration().compacted();
        let is_exact = compacted == Timestamp::ZERO
            || !reference.is_shared_with_others(origin_of(at))
                && replica.filters().undated() == Timestamp::ZERO;
        let compared = if is_exact { &writes[..] } else { &[] };
        for (at, &OverlayWrite { operation, lifetime, .. }) in compared.iter().enumerate() {
            let state = view(&writes[..=at]);
            // An origin that had no usable copy of a value is not asked for it again.
            let copy = match attached_copy(operation) {
                Supply::Value(copy) if copied.take() == Some(operation.dot) => Some(copy),
                _ => None,
            };
            let write = Weak {
                operation,
                lifetime,
                copy,
                now,
                log_time: node.replica.last(),
                resolved_at: Timestamp(u64::MAX),
                has_exact_replies: true,
            };
            let expected = reference.weak(&key, &write).value;
            let found = picture(&state, &key);
            if found != expected {
                let why = format!(
                    "{}: the overlay of {} shows {found:?} instead of {expected:?}",
                    oracle::INVARIANT,
                    operation.dot
                );
                self.difference.get_or_insert(why);
            }
            reference.item = state.get(&key).map(|item| item.to_item());
            expire(&key, &mut reference, now);
        }
        view(&writes)
    }

    /// What a weak read at a node returns.
    pub(super) fn view(&mut self, node: usize) -> Option<Picture> {
        picture(&self.overlay(node), KEY.as_bytes())
    }

    /// The committed value.
    pub(super) fn value(&self) -> Option<Picture> {
        seen_at(shard(&self.leader).state().get(KEY.as_bytes()).map(|item| item.to_item()), self.now_ms)
    }

    /// Whether a node's replica has all writes of others.
    pub(super) fn is_current(&self, node: usize) -> bool {
        let is_own = |entry: &LogEntry| matches!(entry, LogEntry::Tentative { operation, .. } if operation.dot.origin.node.0 == node as u64 + 1);
        self.log[self.nodes[node].applied..].iter().all(|(entry, _)| is_own(entry))
    }

    /// The number of conflict records, and of the transactions among them that were skipped whole.
    pub(super) fn records(&self) -> (usize, usize) {
        let is_skipped = |(entry, record): &&(LogEntry, AppliedEntry)| {
            matches!(entry, LogEntry::Tentative { operation, .. } if operation.writes().count() > 1)
                && record
                    .decision
                    .is_some_and(|it| matches!(it.verdict, shard::arbitration::Verdict::Superseded(_)))
        };
        (
            self.log.iter().map(|(_, record)| record.losses.len()).sum(),
            self.log.iter().filter(is_skipped).count(),
        )
    }

    /// The expired values that the log has recorded.
    pub(super) fn recorded_values(&self) -> Vec<Picture> {
        let value = |loss: &Loss| match loss {
            Loss::ExpiredValue { item, .. } => decode_item(item).ok().as_ref().map(Picture::of),
            _ => None,
        };
        self.log.iter().flat_map(|(_, record)| &record.losses).filter_map(value).collect()
    }

    /// Appends up to this many of a node's writes to the log.
    pub(super) fn deliver(&mut self, at: usize, count: usize) {
        for _ in 0..count {
            let node = &mut self.nodes[at];
            let Some(mut operation) = node.held.get(node.sent).cloned() else { return };
            node.sent += 1;
            if let Some(lifetime) = node.renewals.moved(&key(), operation.dot) {
                operation.details.lifetime = lifetime;
            }
            self.append(|proposed| LogEntry::Tentative { proposed, operation: Box::new(operation) });
        }
    }

    /// Applies up to this many entries to a node's replica.
    pub(super) fn catch_up(&mut self, at: usize, count: usize) {
        let node = &mut self.nodes[at];
        for (_, record) in self.log[node.applied..].iter().take(count) {
            node.replica.apply(record.data.as_deref().unwrap_or_default());
            node.applied += 1;
            // The leader's oracle has reported any difference.
            _ = node.oracle.applied(record);
        }
        let resolved = shard(&node.replica).resolved();
        node.sent -= node.held.extract_if(.., |it| it.dot.number <= resolved.of(it.dot.origin)).count();
    }

    /// Heals all partitions, and delivers the writes of the nodes in this order.
    pub(super) fn settle(&mut self, order: [usize; 3]) -> Option<Picture> {
        self.is_cut_off = [false; 3];
        for node in order {
            self.deliver(node, usize::MAX);
        }
        for node in order {
            self.catch_up(node, usize::MAX);
        }
        self.value()
    }
}
