//! A request in flight: its parts, its session, and its position on the ladder.
//!
//! If a read is not answered within the time of its rung, the coordinator sends all of it again at
//! the next rung. So an answer is of one level. A write steps down only if no node may have any
//! part of it, because a write that was handed to a log or to a replica must not be tried in
//! another way.
//!
//! For writes, linearizable and sequential are the same. Levels at which a command has no meaning
//! are no rungs of its ladder.

use crate::coordinator::transactions::optimistic::ScriptHash;
use crate::coordinator::connections::Nature;
use crate::coordinator::plan::Gather;
use crate::coordinator::reads::AnsweredRead;
use proto::command::Command;
use proto::error::{ErrorKind, Failure};
use proto::ids::{ConnectionId, GroupId, RequestId};
use proto::level::{Ladder, Level, MAX_RUNGS, Rung};
use proto::log_entry::ClientNumber;
use proto::ops::Read;
use proto::outcome::{Lookups, Outcome, State};
use proto::session::Session;
use proto::tentative::Dot;
use proto::time::Mono;
use std::time::Duration;

/// A part of a request, at one group.
#[derive(Debug)]
pub(crate) struct Part {
    pub(crate) group: GroupId,
    pub(crate) what: What,
    pub(crate) outcome: Option<Outcome>,
    /// An answer that came before those of earlier reads.
    pub(crate) early: Option<Box<AnsweredRead>>,
}

/// The operation of a part.
#[derive(Debug)]
pub(crate) enum What {
    /// A write through the log, by its number in the group's stream. 0 if the stream had no room
    /// for it.
    Write(u64),
    /// A weak write, by the number of its newest forward.
    Tentative(u64),
    /// A read in the group's stream, between its connection's writes, by its number there.
    Placed(u64),
    /// A read, the write of its connection that it must see, and the number under which it was last
    /// sent.
    Read { read: Read, after_write: u64, id: u64 },
}

impl What {
    /// The read, if the part is one that is not in the stream.
    pub(crate) fn read_mut(&mut self) -> Option<&mut Read> {
        match self {
            What::Read { read, .. } => Some(read),
            What::Write(_) | What::Tentative(_) | What::Placed(_) => None,
        }
    }
}

/// A request in flight.
#[derive(Debug)]
pub(crate) struct RequestInFlight {
    pub(crate) connection: ConnectionId,
    pub(crate) request: RequestId,
    pub(crate) gather: Gather,
    pub(crate) parts: Vec<Part>,
    /// Parts of a SCAN that are not sent yet.
    pub(crate) later: Vec<Part>,
    /// Parts without an outcome.
    pub(crate) missing: usize,
    /// When the request ends at the latest.
    pub(crate) deadline: Mono,
    /// When its present rung ends.
    pub(crate) until: Mono,
    /// By how much its deadline may still be extended (`busy`).
    pub(crate) extension_left: Duration,
    pub(crate) climb: LadderPosition,
    /// How others of its connection wait for it.
    pub(crate) nature: Nature,
    /// Its session when it began.
    pub(crate) session: Session,
    /// Whether the session came with the request and is not that of its connection.
    pub(crate) has_own_session: bool,
    pub(crate) max_staleness_ms: Option<u64>,
    pub(crate) acks: u8,
    /// The number that the client gave to the write. A lower rung sends the write with the same
    /// number.
    pub(crate) client: Option<ClientNumber>,
    /// Its scripts, if they may use other shards than they say.
    pub(crate) scripts: Option<ScriptHash>,
    pub(crate) wants_token: bool,
    /// Whether it is a write that returns an old value. That counts as a lookup.
    pub(crate) answers_old_value: bool,
    /// All that its answers have shown.
    pub(crate) saw: Saw,
}

/// All that the answers of the present rung have shown, over all parts.
#[derive(Debug, Default)]
pub(crate) struct Saw {
    /// The session joins this: a committed time, and dots.
    pub(crate) session: Session,
    pub(crate) state: State,
    pub(crate) dot: Option<Dot>,
    pub(crate) age_ms: u64,
    pub(crate) lookups: Lookups,
}

impl RequestInFlight {
    /// The session after the request is answered. An eventual request does not change it.
    pub(crate) fn session_after(&self, before: &Session) -> Session {
        let mut after = before.clone();
        if self.climb.level() != Level::Eventual {
            after.join(&self.saw.session);
        }
        after
    }
}

impl Part {
    /// How others of its connection wait for this part, in a request of this nature. They wait for
    /// a read in the stream as for a write.
    pub(crate) fn nature(&self, of_flight: Nature) -> Nature {
        if matches!(self.what, What::Placed(_)) { Nature::Strong } else { of_flight }
    }

    /// Whether it changes nothing.
    pub(crate) fn is_read(&self) -> bool {
        matches!(self.what, What::Read { .. } | What::Placed(_))
    }
}

/// The position of a request on its ladder.
#[derive(Clone, Debug)]
pub(crate) struct LadderPosition {
    rungs: [Rung; MAX_RUNGS],
    /// How many rungs have begun.
    begun: usize,
    count: usize,
    /// Whether the client named more rungs than are left here.
    was_longer: bool,
    deadline: Mono,
}

impl LadderPosition {
    /// Sets the deadline, unless the first rung has begun.
    pub(crate) fn lasts_until(&mut self, deadline: Mono) {
        if self.begun == 0 {
            self.deadline = deadline;
        }
    }

    /// Moves the deadline.
    pub(crate) fn extend(&mut self, by: Duration) {
        self.deadline = self.deadline + by;
    }

    /// When the request ends at the latest.
    pub(crate) fn deadline(&self) -> Mono {
        self.deadline
    }

    /// The position before the first rung. It leaves out levels at which the command has no
    /// meaning, and returns `None` if no rung is left. For writes, linearizable and sequential
    /// become one rung.
    pub(crate) fn new(
        ladder: &Ladder,
        command: &Command,
        is_read: bool,
        deadline: Mono,
    ) -> Option<LadderPosition> {
        let mut climb = LadderPosition {
            rungs: [Rung::default(); MAX_RUNGS],
            begun: 0,
            count: 0,
            was_longer: false,
            deadline,
        };
        for rung in ladder.rungs().iter().filter(|rung| command.has(rung.level)) {
            match climb.rungs[..climb.count].last_mut() {
                Some(last) if !is_read && !rung.level.is_weak() => {
                    let both = last.patience_ms.zip(rung.patience_ms);
                    last.patience_ms = both.map(|(first, second)| first.saturating_add(second));
                }
                _ => {
                    climb.rungs[climb.count] = *rung;
                    climb.count += 1;
                }
            }
        }
        climb.was_longer = climb.count < ladder.rungs().len();
        (climb.count > 0).then_some(climb)
    }

    /// Its rungs.
    pub(crate) fn rungs(&self) -> &[Rung] {
        &self.rungs[..self.count]
    }

    /// Begins the next rung. Returns its end, or `None` if there is no rung left.
    pub(crate) fn next(&mut self, now: Mono) -> Option<Mono> {
        let left = self.count - self.begun;
        if left == 0 {
            return None;
        }
        let rung = self.rungs[self.begun];
        self.begun += 1;
        let share = (self.deadline - now) / u32::try_from(left).unwrap_or(u32::MAX);
        let span = match rung.patience_ms {
            // If only one of several rungs is left, it has all the time.
            Some(ms) if self.count > 1 || !self.was_longer => Duration::from_millis(ms),
            _ => share,
        };
        Some(self.deadline.min(now + span))
    }

    /// Whether a rung follows the present one.
    pub(crate) fn has_next(&self) -> bool {
        self.begun < self.count
    }

    /// The present rung's level.
    pub(crate) fn level(&self) -> Level {
        self.rungs[self.begun.saturating_sub(1)].level
    }
}

/// The failure if no replica was new enough in time.
pub(crate) fn behind() -> Failure {
    Failure::new(
        ErrorKind::Behind,
        "no replica that could be reached was as new as this session, or the staleness bound, asks for; try again, or ask for a weaker level",
    )
}

/// The failure if the command has no meaning at any level of the ladder.
pub(crate) fn no_such_level(command: &Command, ladder: &Ladder) -> Failure {
    let why = match command {
        Command::Write { .. }
        | Command::FlushAll
        | Command::FlushMain
        | Command::Transaction { .. }
        | Command::Blocking(_)
        | Command::Across(_)
        | Command::Script(_) => "its answer is a decision, which only the shard's log can make",
        _ => "it sees decided keys only, and could miss what this session has written",
    };
    let levels: Vec<&str> = command.levels().map(Level::name).collect();
    let message = format!("this command has no meaning at '{ladder}': {why}; it has {}", listed(&levels));
    Failure::new(ErrorKind::Level, message)
}

/// `a, b and c`
fn listed(words: &[&str]) -> String {
    match words {
        [] => String::new(),
        [one] => (*one).to_owned(),
        [before @ .., last] => format!("{} and {last}", before.join(", ")),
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

    fn climb(text: &str, line: &str) -> LadderPosition {
        let is_read = line.starts_with("GET") || line.starts_with("KEYS");
        LadderPosition::new(&ladder(text), &command(line), is_read, Mono(1_000 * MS)).expect("it has a rung")
    }

    fn levels(text: &str, line: &str) -> Vec<Level> {
        climb(text, line).rungs().iter().map(|rung| rung.level).collect()
    }

    #[test]
    fn rungs_share_the_deadline_evenly_unless_they_say_otherwise() {
        let mut even = climb("linearizable, sequential", "GET k");
        assert_eq!(even.next(Mono(0)), Some(Mono(500 * MS)));
        assert_eq!(even.level(), Level::Linearizable);
        assert_eq!(even.next(Mono(500 * MS)), Some(Mono(1_000 * MS)));
        assert_eq!(even.level(), Level::Sequential);
        assert_eq!(even.next(Mono(600 * MS)), None);
        let mut said = climb("linearizable;50ms, sequential", "GET k");
        assert_eq!(said.next(Mono(0)), Some(Mono(50 * MS)));
        assert_eq!(said.next(Mono(50 * MS)), Some(Mono(1_000 * MS)));
        let mut alone = climb("sequential;20ms", "GET k");
        assert_eq!(alone.next(Mono(0)), Some(Mono(20 * MS)));
    }

    #[test]
    fn the_strong_rungs_of_a_write_are_one() {
        let mut write = climb("linearizable;50ms, sequential", "SET k v");
        assert_eq!(write.next(Mono(0)), Some(Mono(1_000 * MS)));
        assert_eq!(write.next(Mono(50 * MS)), None);
        assert_eq!(write.level(), Level::Linearizable);
        let mut weak = climb("linearizable;50ms, sequential;30ms, causal;20ms, eventual", "SET k v");
        assert_eq!(weak.next(Mono(0)), Some(Mono(80 * MS)));
        assert_eq!(weak.next(Mono(80 * MS)), Some(Mono(100 * MS)));
        assert_eq!(weak.level(), Level::Causal);
        assert_eq!(weak.next(Mono(100 * MS)), Some(Mono(1_000 * MS)));
    }

    #[test]
    fn levels_at_which_a_command_means_nothing_are_no_rungs() {
        assert_eq!(levels("linearizable, causal", "SET k v NX"), [Level::Linearizable]);
        assert_eq!(levels("causal, eventual", "KEYS *"), [Level::Eventual]);
        assert_eq!(levels("causal, eventual", "INCR k"), [Level::Causal, Level::Eventual]);
        for (text, line) in
            [("causal, eventual", "SET k v NX"), ("causal", "DBSIZE"), ("eventual", "FLUSHALL")]
        {
            assert!(LadderPosition::new(&ladder(text), &command(line), false, Mono(1)).is_none(), "{line}");
        }
        let refused = no_such_level(&command("SPOP k"), &ladder("causal"));
        assert_eq!(refused.kind, ErrorKind::Level);
        assert!(refused.message.ends_with("it has linearizable and sequential"), "{}", refused.message);
        let refused = no_such_level(&command("DBSIZE"), &ladder("causal"));
        assert!(refused.message.ends_with("it has linearizable, sequential and eventual"));
    }
}
