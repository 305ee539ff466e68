//! A shard under today's rules or older ones, and the writes and reads that the tests give it.
//!
//! Times are milliseconds from 0, when the log begins. A strong write commits in the next
//! millisecond, and node 9 is its coordinator. A weak write commits as soon as its own time has
//! come. Its origin is cut off, so the write follows only what it has `seen` or `held`, unless a
//! test says what its node is [`hearing`].

use super::{legacy, origin};
use bytes::Bytes;
use instruments::Planted;
use proto::hlc::Timestamp;
use proto::ids::{CoordinatorId, Incarnation, NodeId, Slot};
use proto::limits::SLOT_COUNT;
use proto::log::entry::{ChannelPosition, ClientRequestId, EntryAction, LogEntry};
use proto::log::lifetime::Supplied;
use proto::log::tentative::{Dot, Dots, Heard, Operation, Origin, SupersedeReason, Watermark};
use proto::ops::{HashRead, KeyWrite, Read, SetRead, StringRead, StringWrite, Write};
use proto::peer::quota::Quota;
use proto::peer::versions::Versions;
use proto::request::command::Command;
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;
use shard::arbitration::{Verdict, overlay};
use shard::query::ReadResult;
use shard::{Applied, ShardMachine, StateMachine};

/// The nodes from 1 to this one have replicas, so their origins are listed.
const REPLICAS: u64 = 8;

/// The rules of a shard, and the form of the weak writes that it gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rules {
    Current,
    /// Those of this protocol.
    Legacy(u8),
}

pub(super) fn ms(wall_ms: u64) -> Timestamp {
    Timestamp::from_wall_ms(wall_ms)
}

pub(super) fn write(text: &str) -> Write {
    let argv: Vec<Bytes> = text.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
    match proto::commands::parse(&argv).expect("a command") {
        Command::Write { write, .. } => write,
        Command::Del { keys } => Write::Key(KeyWrite::Del { keys }),
        Command::MSet { pairs } => Write::String(StringWrite::MSet { pairs }),
        Command::FlushAll => Write::Key(KeyWrite::Flush),
        other => panic!("no write: {other:?}"),
    }
}

pub(super) fn origin(node: u64) -> Origin {
    Origin::first_of(NodeId(node))
}

pub(super) fn dot(node: u64, number: u64) -> Dot {
    Dot { origin: origin(node), number }
}

pub(super) fn dots<const N: usize>(all: [Dot; N]) -> Dots {
    all.into_iter().collect()
}

/// A weak write that a node accepted at this time. It is the node's first in its shard and has seen
/// nothing. [`Shard::accept`] adds its details.
pub(super) fn operation(node: u64, number: u64, time_ms: u64, text: &str) -> Operation {
    let tentative = write(text).into_tentative(time_ms).expect("the command supports weak levels");
    Operation::new(dot(node, number), 0, ms(time_ms), tentative.into_iter().next().expect("of one key"))
}

/// Sets what a write's node knew about the log.
pub(super) fn hearing(heard: Heard, operation: Operation) -> Operation {
    Operation { heard, ..operation }
}

pub(super) fn request_id(number: u64) -> Option<ClientRequestId> {
    Some(ClientRequestId::new("client", number))
}

/// The entry with which a new shard's log begins.
pub(super) fn first_quota() -> LogEntry {
    LogEntry::Quota { proposed: Timestamp::ZERO, quota: Quota::of_budget(1 << 24), seed: 7 }
}

fn empty_machine() -> StateMachine {
    StateMachine::before_log(Slot(0), SLOT_COUNT).with_initial_members((1..=REPLICAS).map(NodeId).collect())
}

pub(super) struct Shard {
    pub(super) machine: StateMachine,
    rules: Rules,
    /// The time of the entries that have set the rules. Every replica has applied those.
    pub(super) began: Timestamp,
    /// All entries with their commit timestamps, for the states of replicas that lag.
    log: Vec<(Timestamp, Bytes)>,
    /// The weak writes that it has resolved, which such a replica may still hold.
    resolved: Vec<Operation>,
    written: u64,
}

impl Shard {
    pub(super) fn new(rules: Rules) -> Shard {
        let mut shard = Shard {
            machine: empty_machine(),
            rules,
            began: Timestamp::ZERO,
            log: Vec::new(),
            resolved: Vec::new(),
            written: 0,
        };
        match rules {
            Rules::Current => {
                shard.enter(&first_quota());
                shard.enter(&LogEntry::Rules { proposed: Timestamp::ZERO, version: Versions::OURS.newest });
            }
            Rules::Legacy(protocol) => legacy::begin_log(&mut shard, protocol),
        }
        shard.began = shard.now();
        shard
    }

    pub(super) fn with_planted(mut self, bug: Planted) -> Shard {
        self.machine = self.machine.with_planted(bug);
        self
    }

    pub(super) fn shard(&self) -> &ShardMachine {
        self.machine.as_shard().expect("it is a shard")
    }

    pub(super) fn now(&self) -> Timestamp {
        self.machine.last()
    }

    pub(super) fn enter(&mut self, entry: &LogEntry) -> Applied {
        let data = Bytes::from(postcard::to_vec(entry).expect("encoding to memory cannot fail"));
        let applied = self.machine.apply(&data);
        self.log.push((self.now(), data));
        applied
    }

    pub(super) fn strong_write(&mut self, write: Write) -> (Reply, Dots) {
        self.strong_with_id(write, None)
    }

    pub(super) fn strong_with_id(&mut self, write: Write, client: Option<ClientRequestId>) -> (Reply, Dots) {
        let coordinator = NodeId(9);
        let incarnation = Incarnation(1);
        let previous = self.written;
        self.written += 1;
        let position = ChannelPosition {
            coordinator: CoordinatorId(coordinator.0),
            incarnation,
            number: self.written,
            previous,
            acknowledged: previous,
        };
        let action = EntryAction::Apply(write);
        let proposed = ms(self.now().wall_ms() + 1);
        match self.enter(&LogEntry::Write { proposed, position, client, action }) {
            Applied::Write { outcome: Outcome::Done { reply, .. }, dots, .. } => (reply, dots),
            other => panic!("{other:?}"),
        }
    }

    /// Applies a strong write, and returns its commit timestamp.
    pub(super) fn strong(&mut self, text: &str) -> Timestamp {
        self.strong_write(write(text));
        self.now()
    }

    /// The write as its origin would log it. `unresolved` has writes that the origin may hold,
    /// besides those that this shard has resolved.
    pub(super) fn accept(&self, operation: &Operation, unresolved: &[Operation]) -> Operation {
        if let Rules::Legacy(protocol) = self.rules {
            return legacy::accept(operation, protocol);
        }
        let seen = operation.seen.max(self.began);
        let heard = if operation.heard == Heard::default() {
            Heard { time: seen, is_live: false }
        } else {
            operation.heard
        };
        assert!(operation.time > seen.max(heard.time), "an origin's clock is ahead of all that it knows");
        let (details, renewal) = if operation.write.as_plain_set().is_some() {
            origin::details_of_plain_set()
        } else if seen >= self.now() {
            origin::details(self.shard(), unresolved.iter(), operation)
        } else {
            let replica = self.replica_at(seen);
            let replica = replica.as_shard().expect("it is a shard");
            origin::details(replica, self.resolved.iter().chain(unresolved), operation)
        };

        let fingerprint = origin::fingerprint(&operation.write);
        let client = operation.client.clone().map(|id| ClientRequestId { fingerprint, ..id });
        Operation { seen, client, details, heard, renewal, ..operation.clone() }
    }

    fn replica_at(&self, time: Timestamp) -> StateMachine {
        let mut replica = empty_machine();
        for (_, data) in self.log.iter().take_while(|(at, _)| *at <= time) {
            replica.apply(data);
        }
        replica
    }

    /// Has a write accepted by its origin, and resolves it.
    pub(super) fn commit(&mut self, operation: &Operation) -> Verdict {
        let mut operation = self.accept(operation, &[]);
        let verdict = self.resolve(&operation);
        if verdict != Verdict::LacksCopy {
            return verdict;
        }
        // The leader proposes it again, after no holder has supplied the expired value.
        operation.details.copy = Some(Supplied::Nothing);
        self.resolve(&operation)
    }

    /// Resolves a write exactly as it is given.
    pub(super) fn resolve(&mut self, operation: &Operation) -> Verdict {
        if self.rules == Rules::Current {
            assert_eq!(self.shard().rules().version(), Versions::OURS.newest);
            assert!(!operation.is_legacy(), "a legacy resolver would get {operation:?}");
        }
        let entry = LogEntry::Tentative { proposed: operation.time, operation: Box::new(operation.clone()) };
        let Applied::Tentative { verdict, at, .. } = self.enter(&entry) else { panic!("{entry:?}") };
        assert_eq!(at, self.now());
        if !matches!(verdict, Verdict::Repeated | Verdict::TooEarly | Verdict::LacksCopy) {
            self.resolved.push(operation.clone());
        }
        verdict
    }

    /// Raises the gc floor by a promise of every origin.
    pub(super) fn floor(&mut self, gc_floor: Timestamp, watermarks: Vec<Watermark>) {
        let proposed = watermarks.iter().map(|watermark| watermark.at).fold(gc_floor, Timestamp::max).next();
        let expected = gc_floor.max(self.shard().arbitration().floor());
        if self.rules == Rules::Current {
            let promises = (1..=REPLICAS).map(|node| (origin(node), gc_floor)).collect();
            self.enter(&LogEntry::Promises { proposed, promises, hints: Timestamp::ZERO, watermarks });
        } else {
            self.enter(&LogEntry::GcFloor { proposed, gc_floor, watermarks });
        }
        assert_eq!(self.shard().arbitration().floor(), expected);
    }

    pub(super) fn at(&mut self, wall_ms: u64) {
        self.enter(&LogEntry::Empty { proposed: ms(wall_ms) });
    }

    pub(super) fn answer(&self, read: &Read) -> ReadResult {
        shard::query::answer(self.shard(), self.now().wall_ms(), read)
    }

    pub(super) fn get(&self, key: &str) -> Option<String> {
        text(self.answer(&get(key)).reply)
    }

    /// The commands in the conflict log, without their keys.
    pub(super) fn lost(&self) -> Vec<&str> {
        self.shard().arbitration().conflicts().map(|conflict| &conflict.write[..]).collect()
    }

    /// A weak read at a replica that holds these writes, as soon as all of them were made.
    pub(super) fn shown(&self, operations: &[&Operation], read: &Read) -> ReadResult {
        let now = operations.iter().map(|operation| operation.time).fold(self.now(), Timestamp::max);
        self.shown_at(now.wall_ms(), operations, read)
    }

    /// A weak read at a replica that holds these writes, and whose clock has this time.
    pub(super) fn shown_at(&self, now_ms: u64, operations: &[&Operation], read: &Read) -> ReadResult {
        let mut by_time: Vec<usize> = (0..operations.len()).collect();
        by_time.sort_by_key(|&index| operations[index].stamp());
        let mut accepted = Vec::new();
        for &index in &by_time {
            accepted.push(self.accept(operations[index], &accepted));
        }
        // The overlay gets them in the given order, because it must sort them itself.
        let mut held = operations.to_vec();
        for (index, operation) in by_time.into_iter().zip(&accepted) {
            held[index] = operation;
        }
        overlay::read(self.shard(), &held, now_ms, read)
    }

    /// A state machine made from this one's snapshot.
    pub(super) fn restored(&self) -> Shard {
        let frozen = self.machine.freeze();
        let mut machine = empty_machine();
        assert!(machine.restore(frozen.slots.into_iter().collect(), &frozen.tables));
        Shard { machine, log: self.log.clone(), resolved: self.resolved.clone(), ..*self }
    }
}

pub(super) fn key(name: &str) -> Bytes {
    Bytes::copy_from_slice(name.as_bytes())
}

pub(super) fn get(name: &str) -> Read {
    Read::String(StringRead::Get { key: key(name) })
}

pub(super) fn members(name: &str) -> Read {
    Read::Set(SetRead::Members { key: key(name) })
}

pub(super) fn field(name: &str, field: &str) -> Read {
    Read::Hash(HashRead::Get { key: key(name), field: key(field) })
}

pub(super) fn text(reply: Reply) -> Option<String> {
    match reply {
        Reply::Bulk(bytes) => Some(String::from_utf8(bytes.to_vec()).expect("text")),
        Reply::Nil => None,
        other => panic!("{other:?}"),
    }
}

pub(super) fn superseded_by_strong(verdict: Verdict) -> bool {
    matches!(verdict, Verdict::Superseded(SupersedeReason::Strong(_)))
}

/// Only the rule of parts lets a `DEL` take some fields and leave others.
#[test]
fn the_current_rules_run_the_rule_of_parts() {
    let mut shard = Shard::new(Rules::Current);
    assert_eq!(shard.shard().rules(), proto::peer::versions::Rules::CURRENT);
    assert_eq!(shard.shard().filters().promises().count(), REPLICAS as usize);
    let seen = shard.strong("HSET h seen v");
    shard.strong("HSET h unseen v");
    assert_eq!(shard.commit(&Operation { seen, ..operation(1, 1, 10, "DEL h") }), Verdict::Applied);
    assert_eq!(shard.answer(&field("h", "seen")).reply, Reply::Nil);
    assert_eq!(shard.answer(&field("h", "unseen")).reply, Reply::bulk("v"));
}
