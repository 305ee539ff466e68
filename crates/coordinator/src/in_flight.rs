//! A request in flight: its parts, its session and its position on the ladder.
//!
//! If a read does not complete within its ladder step, the coordinator resends all its parts at the
//! next step, so a reply always has a single level. A write steps down only if no node can have any
//! part of it: a write that reached a log or a replica must not be retried by another path.
//!
//! For writes, linearizable and sequential are equivalent. Levels that a command does not support
//! are dropped from its ladder.

use crate::atomic_reads::AtomicRead;
use crate::connections::OrderingClass;
use crate::plan::Gather;
use crate::precedence::WaitLimit;
use crate::reads::ReadReply;
use crate::returns::Retry;
use crate::transactions::homes::ScriptHash;
use proto::command::{Command, Request};
use proto::error::{ErrorKind, Failure};
use proto::hlc::Timestamp;
use proto::ids::{ConnectionId, GroupId, RequestId, Slot};
use proto::level::{Ladder, LadderStep, Level, MAX_LADDER_STEPS};
use proto::log_entry::{ClientRequestId, EntryAction};
use proto::ops::{BitmapWrite, KeyWrite, ListWrite, Read, SortedSetWrite, Write};
use proto::outcome::{Lookups, Outcome, State, WrittenKey};
use proto::session::Session;
use proto::tentative::Dot;
use proto::time::Mono;
use std::time::Duration;
use worker::deadline::{Deadline, Excused};

/// A part of a request, at one group.
#[derive(Debug)]
pub(crate) struct Part {
    pub(crate) group: GroupId,
    pub(crate) what: PartOperation,
    pub(crate) outcome: Option<Outcome>,
    /// A reply that arrived before those of earlier reads.
    pub(crate) early: Option<Box<ReadReply>>,
}

/// The operation of a part.
#[derive(Debug)]
pub(crate) enum PartOperation {
    /// A write through the log, by its sequence number in the group's write channel. 0 if the
    /// channel was full.
    Write(u64),
    /// A weak write, by the number of its newest forward.
    Tentative(u64),
    /// A read placed between its connection's writes, by its sequence number in the write channel.
    Placed(u64),
    /// A read, the write of its connection that it must see, and the number under which it was last
    /// sent.
    Read { read: Read, after_write: u64, id: u64 },
}

impl PartOperation {
    /// The read, if this part is a read outside the write channel.
    pub(crate) fn read_mut(&mut self) -> Option<&mut Read> {
        match self {
            PartOperation::Read { read, .. } => Some(read),
            _ => None,
        }
    }
}

/// What is kept of a request in flight, in case it is returned.
#[derive(Debug)]
#[allow(clippy::large_enum_variant)] // nearly all are of the large kind
pub(crate) enum Body {
    Whole(Request),
    /// A request of the short path, without its operation.
    Short {
        slot: Slot,
        level: Level,
        orders_writes: bool,
        deadline_ms: Option<u64>,
    },
}

impl Body {
    /// The request, whose only operation is this action.
    pub(crate) fn into_request(self, action: EntryAction) -> Request {
        let (slot, level, orders_writes, deadline_ms) = match self {
            Body::Whole(request) => return request,
            Body::Short { slot, level, orders_writes, deadline_ms } => {
                (slot, level, orders_writes, deadline_ms)
            }
        };
        let command = match action {
            EntryAction::Apply(write) => Command::Write { slot, write },
            EntryAction::Read(read) => Command::Read {
                slot,
                read: EntryAction::decode_read(&read).expect("this node has encoded it"),
            },
            _ => unreachable!("the short path has only single reads and writes"),
        };
        Request { ladder: Ladder::of(level), orders_writes, deadline_ms, ..Request::new(command) }
    }
}

/// A request in flight.
#[derive(Debug)]
pub(crate) struct RequestInFlight {
    pub(crate) connection: ConnectionId,
    pub(crate) request: RequestId,
    pub(crate) body: Body,
    pub(crate) retry: Option<Box<Retry>>,
    /// Whether it has gone to the sequencer by choice.
    pub(crate) is_passenger: bool,
    /// Whether its reply ends with the keys that it has read.
    pub(crate) lists_reads: bool,
    pub(crate) gather: Gather,
    pub(crate) parts: Vec<Part>,
    /// Parts of a SCAN that are not sent yet, or of a read that has gone to the sequencer instead.
    pub(crate) later: Vec<Part>,
    /// Parts without an outcome.
    pub(crate) missing: usize,
    /// When the request ends at the latest.
    pub(crate) deadline: Deadline,
    /// The end of its current ladder step.
    pub(crate) until: Deadline,
    /// Its key in `Coordinator::deadlines`: when `until` was due as the timer was set.
    pub(crate) timer: Mono,
    pub(crate) ladder_position: LadderPosition,
    /// Its ordering class.
    pub(crate) ordering: OrderingClass,
    /// Its session at the start.
    pub(crate) session: Session,
    /// Whether the session came with the request and is not that of its connection.
    pub(crate) has_own_session: bool,
    /// How long it waits for the dots of a session that has made no causal request.
    pub(crate) wait_limit: WaitLimit,
    pub(crate) max_staleness_ms: Option<u64>,
    pub(crate) acks: u8,
    /// The client's request ID. A retry at a lower ladder step uses the same ID.
    pub(crate) client: Option<ClientRequestId>,
    /// Its scripts, if they can access shards that they do not declare.
    pub(crate) scripts: Option<ScriptHash>,
    /// Its progress, if it is a read of several shards.
    pub(crate) atomic_read: Option<Box<AtomicRead>>,
    pub(crate) wants_token: bool,
    /// Whether it is a write that returns an old value. That counts as a lookup.
    pub(crate) returns_old_value: bool,
    /// What its parts have observed.
    pub(crate) observed: Observed,
}

/// What the parts of a request have observed at the current ladder step.
#[derive(Debug, Default)]
pub(crate) struct Observed {
    /// The commit timestamp and dots that the session joins.
    pub(crate) session: Session,
    pub(crate) state: State,
    pub(crate) dot: Option<Dot>,
    pub(crate) age_ms: u64,
    pub(crate) lookups: Lookups,
    /// The shards that a request has written through the sequencer, for `Achieved::commits`.
    pub(crate) commits: Vec<(GroupId, Timestamp)>,
    /// For `Achieved::batched_keys`.
    pub(crate) batched_keys: Vec<WrittenKey>,
}

impl RequestInFlight {
    /// Lets its ladder step end at `until`, and returns the time for its timer.
    pub(crate) fn wait_until(&mut self, until: Deadline, excused: Excused) -> Mono {
        self.timer = until.due(excused);
        self.until = until;
        self.timer
    }

    /// The session after the request completes. An eventual request does not change it.
    pub(crate) fn session_after(&self, before: &Session) -> Session {
        let mut after = before.clone();
        if self.ladder_position.level() != Level::Eventual {
            after.join(&self.observed.session);
        }
        after
    }
}

impl Part {
    /// The ordering class of this part, given that of its request. A placed read counts as a write.
    pub(crate) fn ordering(&self, of_flight: OrderingClass) -> OrderingClass {
        if matches!(self.what, PartOperation::Placed(_)) { OrderingClass::Strong } else { of_flight }
    }

    /// Whether it changes nothing.
    pub(crate) fn is_read(&self) -> bool {
        matches!(self.what, PartOperation::Read { .. } | PartOperation::Placed(_))
    }
}

/// The position of a request on its ladder.
#[derive(Clone, Debug)]
pub(crate) struct LadderPosition {
    steps: [LadderStep; MAX_LADDER_STEPS],
    /// The number of steps that have started.
    begun: usize,
    count: usize,
    /// Whether steps of the client's ladder were dropped or merged.
    was_longer: bool,
    deadline: Deadline,
}

impl LadderPosition {
    /// Sets the deadline, unless the first step has started.
    pub(crate) fn lasts_until(&mut self, deadline: Deadline) {
        if self.begun == 0 {
            self.deadline = deadline;
        }
    }

    /// When the request ends at the latest.
    pub(crate) fn deadline(&self) -> Deadline {
        self.deadline
    }

    /// The position before the first step. Drops the levels that the command does not support, and
    /// returns `None` if no step remains. For writes, merges linearizable and sequential into one
    /// step.
    pub(crate) fn new(
        ladder: &Ladder,
        command: &Command,
        is_read: bool,
        deadline: Deadline,
    ) -> Option<LadderPosition> {
        let mut ladder_position = LadderPosition {
            steps: [LadderStep::default(); MAX_LADDER_STEPS],
            begun: 0,
            count: 0,
            was_longer: false,
            deadline,
        };
        for step in ladder.steps().iter().filter(|step| command.has(step.level)) {
            match ladder_position.steps[..ladder_position.count].last_mut() {
                Some(last) if !is_read && !step.level.is_weak() => {
                    let both = last.patience_ms.zip(step.patience_ms);
                    last.patience_ms = both.map(|(first, second)| first.saturating_add(second));
                }
                _ => {
                    ladder_position.steps[ladder_position.count] = *step;
                    ladder_position.count += 1;
                }
            }
        }
        ladder_position.was_longer = ladder_position.count < ladder.steps().len();
        (ladder_position.count > 0).then_some(ladder_position)
    }

    /// The position at the only step of a ladder.
    pub(crate) fn at_only_step(level: Level, deadline: Deadline) -> LadderPosition {
        let steps = [LadderStep { level, patience_ms: None }; MAX_LADDER_STEPS];
        LadderPosition { steps, begun: 1, count: 1, was_longer: false, deadline }
    }

    /// The steps of the ladder.
    pub(crate) fn steps(&self) -> &[LadderStep] {
        &self.steps[..self.count]
    }

    /// Starts the next step. Returns its end, or `None` if no step remains.
    pub(crate) fn next(&mut self, now: Mono, excused: Excused) -> Option<Deadline> {
        let left = self.count - self.begun;
        if left == 0 {
            return None;
        }
        let step = self.steps[self.begun];
        self.begun += 1;
        let share = (self.deadline.due(excused) - now) / u32::try_from(left).unwrap_or(u32::MAX);
        let span = match step.patience_ms {
            // If only one of several steps remains, it gets all the time.
            Some(ms) if self.count > 1 || !self.was_longer => Duration::from_millis(ms),
            _ => share,
        };
        Some(self.deadline.at_most(now + span, excused))
    }

    /// Whether its last step is at a weak level.
    pub(crate) fn ends_weak(&self) -> bool {
        self.steps().last().is_some_and(|step| step.level.is_weak())
    }

    /// Whether a step follows the current one.
    pub(crate) fn has_next(&self) -> bool {
        self.begun < self.count
    }

    /// The level of the current step.
    pub(crate) fn level(&self) -> Level {
        self.steps[self.begun.saturating_sub(1)].level
    }
}

/// The error when the command supports no level of the ladder.
pub(crate) fn unsupported_level(command: &Command, ladder: &Ladder) -> Failure {
    let why = match command {
        Command::Transaction { watches, .. } if !watches.is_empty() => {
            "a causal or eventual transaction cannot use WATCH"
        }
        Command::Transaction { commands, .. } if commands.iter().all(|it| it.has(Level::Causal)) => {
            "all commands of a causal or eventual transaction must have the same single key"
        }
        Command::Transaction { .. } => "one of the transaction's commands needs a strong level",
        Command::Write { write, .. } if has_weak_forms(write) => {
            "with these arguments, its result must be determined by the shard's Raft log"
        }
        Command::Write { .. }
        | Command::FlushAll
        | Command::FlushMain
        | Command::Blocking(_)
        | Command::Across(_)
        | Command::Script(_) => "its result must be determined by the shard's Raft log",
        _ => "it reads only committed keys and could miss this session's own writes",
    };
    let levels: Vec<&str> = command.levels().map(Level::name).collect();
    let message = format!("this command does not support level '{ladder}': {why}; use {}", listed(&levels));
    Failure::new(ErrorKind::Level, message)
}

/// Whether the same command supports the weak levels with other arguments.
fn has_weak_forms(write: &Write) -> bool {
    matches!(
        write,
        Write::Bitmap(BitmapWrite::Set { .. })
            | Write::List(ListWrite::Trim { .. })
            | Write::SortedSet(SortedSetWrite::Add { .. })
            | Write::Key(KeyWrite::ExpireAt { .. } | KeyWrite::ExpireAfter { .. })
    )
}

/// Formats `a, b or c`.
fn listed(words: &[&str]) -> String {
    match words {
        [] => String::new(),
        [one] => (*one).to_owned(),
        [before @ .., last] => format!("{} or {last}", before.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use proto::commands::parse_request;

    const MS: u64 = 1_000_000;

    fn command(line: &str) -> Command {
        let argv: Vec<Bytes> = line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
        parse_request(&argv).expect(line).request.command
    }

    fn ladder(text: &str) -> Ladder {
        Ladder::parse(text.as_bytes()).expect(text)
    }

    fn ladder_position(text: &str, line: &str) -> LadderPosition {
        let is_read = line.starts_with("GET") || line.starts_with("KEYS");
        LadderPosition::new(&ladder(text), &command(line), is_read, Deadline::fixed(Mono(1_000 * MS)))
            .expect("a step remains")
    }

    fn next_ms(position: &mut LadderPosition, now_ms: u64) -> Option<u64> {
        let excused = Excused::default();
        position.next(Mono(now_ms * MS), excused).map(|until| until.due(excused).0 / MS)
    }

    fn levels(text: &str, line: &str) -> Vec<Level> {
        ladder_position(text, line).steps().iter().map(|step| step.level).collect()
    }

    #[test]
    fn ladder_steps_share_the_deadline_evenly_by_default() {
        let mut even = ladder_position("linearizable, sequential", "GET k");
        assert_eq!(next_ms(&mut even, 0), Some(500));
        assert_eq!(even.level(), Level::Linearizable);
        assert_eq!(next_ms(&mut even, 500), Some(1_000));
        assert_eq!(even.level(), Level::Sequential);
        assert_eq!(next_ms(&mut even, 600), None);
        let mut said = ladder_position("linearizable;50ms, sequential", "GET k");
        assert_eq!(next_ms(&mut said, 0), Some(50));
        assert_eq!(next_ms(&mut said, 50), Some(1_000));
        let mut alone = ladder_position("sequential;20ms", "GET k");
        assert_eq!(next_ms(&mut alone, 0), Some(20));
    }

    #[test]
    fn the_strong_steps_of_a_write_are_merged() {
        let mut write = ladder_position("linearizable;50ms, sequential", "SET k v");
        assert_eq!(next_ms(&mut write, 0), Some(1_000));
        assert_eq!(next_ms(&mut write, 50), None);
        assert_eq!(write.level(), Level::Linearizable);
        let mut weak =
            ladder_position("linearizable;50ms, sequential;30ms, causal;20ms, eventual", "SET k v");
        assert_eq!(next_ms(&mut weak, 0), Some(80));
        assert_eq!(next_ms(&mut weak, 80), Some(100));
        assert_eq!(weak.level(), Level::Causal);
        assert_eq!(next_ms(&mut weak, 100), Some(1_000));
    }

    #[test]
    fn unsupported_levels_are_dropped_from_the_ladder() {
        assert_eq!(levels("linearizable, causal", "SET k v NX"), [Level::Linearizable]);
        assert_eq!(levels("causal, eventual", "KEYS *"), [Level::Eventual]);
        assert_eq!(levels("causal, eventual", "INCR k"), [Level::Causal, Level::Eventual]);
        for (text, line) in
            [("causal, eventual", "SET k v NX"), ("causal", "DBSIZE"), ("eventual", "FLUSHALL")]
        {
            assert!(
                LadderPosition::new(&ladder(text), &command(line), false, Deadline::fixed(Mono(1))).is_none(),
                "{line}"
            );
        }
        let rejected = unsupported_level(&command("SPOP k"), &ladder("causal"));
        assert_eq!(rejected.kind, ErrorKind::Level);
        assert!(rejected.message.ends_with("use linearizable or sequential"), "{}", rejected.message);
        let rejected = unsupported_level(&command("DBSIZE"), &ladder("causal"));
        assert!(rejected.message.ends_with("use linearizable, sequential or eventual"));
    }
}
