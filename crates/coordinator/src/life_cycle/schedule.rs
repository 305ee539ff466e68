//! The deadline of a request, and how the steps of its ladder divide the time until then.
//!
//! The time counts from the request's arrival, or from the last success of its connection before
//! its first step; `setbacks` has the rules for failures. A default deadline waits for slow
//! commands (`worker::time::deadline`), but a step that ends before the deadline does not.

use crate::write_channel::WriteChannel;
use proto::limits::{MAX_DEADLINE_MS, MAX_VALUE_BYTES};
use proto::ops::{BitmapWrite, JsonChange, JsonWrite, KeyWrite, ListWrite, SortedSetWrite, Step, Write};
use proto::request::command::{Command, Request};
use proto::request::error::{ErrorKind, Failure};
use proto::request::level::{Ladder, LadderStep, Level, MAX_LADDER_STEPS};
use proto::time::Mono;
use smallvec::SmallVec;
use std::time::Duration;
use worker::limits::DEFAULT_DEADLINE_MS;
use worker::time::{Deadline, Excused};

/// A reading of the worker's clocks.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Clock {
    pub(crate) now: Mono,
    pub(crate) excused: Excused,
}

/// The time of one request.
#[derive(Debug)]
pub(crate) struct Schedule {
    arrived: Mono,
    counts_from: Mono,
    timeout: Duration,
    deadline: Deadline,
    /// Empty until the request is planned.
    steps: SmallVec<LadderStep, MAX_LADDER_STEPS>,
    /// The number of steps that have begun.
    begun: usize,
    /// The end of the current step, if that is before the deadline.
    step_end: Option<Mono>,
    /// Whether the request had to stay at that step beyond its end.
    is_overdue: bool,
}

impl Schedule {
    /// The schedule of a request that arrives now.
    pub(crate) fn of(body: &Request, clock: Clock) -> Schedule {
        let timeout_ms = match body.command {
            // Their own timeouts start when all earlier requests have completed.
            Command::Wait { .. } | Command::Blocking(_) | Command::Changes(_) => MAX_DEADLINE_MS,
            _ => body.deadline_ms.unwrap_or(DEFAULT_DEADLINE_MS).min(MAX_DEADLINE_MS),
        };
        Schedule::new(timeout_ms, body.deadline_ms.is_none(), clock)
    }

    /// A schedule that ends after this time, whatever happens.
    pub(crate) fn fixed(timeout_ms: u64, clock: Clock) -> Schedule {
        Schedule::new(timeout_ms, false, clock)
    }

    pub(crate) fn new(timeout_ms: u64, is_default: bool, Clock { now, excused }: Clock) -> Schedule {
        let timeout = Duration::from_millis(timeout_ms);
        let deadline = Deadline::of_request(is_default, now + timeout, excused);
        Schedule {
            arrived: now,
            counts_from: now,
            timeout,
            deadline,
            steps: SmallVec::new(),
            begun: 0,
            step_end: None,
            is_overdue: false,
        }
    }

    /// Counts the time from this moment if it is later, unless a step has begun.
    pub(super) fn count_from(&mut self, served: Clock) {
        if self.begun == 0 && served.now > self.counts_from {
            self.counts_from = served.now;
            self.deadline =
                Deadline::of_request(!self.deadline.is_fixed(), served.now + self.timeout, served.excused);
        }
    }

    /// Counts a default deadline from now, because a large value of its connection has advanced.
    pub(crate) fn allow_for_transfer(&mut self, clock: Clock) {
        let is_young = clock.now + self.timeout - self.arrived < Duration::from_millis(MAX_DEADLINE_MS);
        if !self.deadline.is_fixed() && is_young {
            self.deadline = Deadline::of_request(true, clock.now + self.timeout, clock.excused);
        }
    }

    /// Takes over the allowance for slow commands that the request has in this channel.
    pub(super) fn follow(&mut self, channel: &WriteChannel) {
        self.deadline = channel.deadline_of(self.deadline);
    }

    /// Leaves the request no more time.
    pub(crate) fn expire(&mut self, clock: Clock) {
        self.timeout = Duration::ZERO;
        self.deadline = Deadline::fixed(clock.now);
        self.step_end = None;
    }

    pub(super) fn arrived(&self) -> Mono {
        self.arrived
    }

    pub(crate) fn deadline(&self) -> Deadline {
        self.deadline
    }

    pub(crate) fn due(&self, clock: Clock) -> Mono {
        self.deadline.due(clock.excused)
    }

    pub(crate) fn is_late(&self, clock: Clock) -> bool {
        clock.now >= self.due(clock)
    }

    /// When only one of this many equal shares of its time is left.
    pub(super) fn last_share(&self, shares: u32, clock: Clock) -> Mono {
        Mono(self.due(clock).0.saturating_sub((self.timeout / shares).as_nanos() as u64))
    }

    /// Takes the steps of a ladder whose levels the command supports, and returns them. For a
    /// write, linearizable and sequential are one step.
    pub(crate) fn set_steps(&mut self, ladder: &Ladder, command: &Command, is_read: bool) -> &[LadderStep] {
        self.steps.clear();
        for step in ladder.steps().iter().filter(|step| command.has(step.level)) {
            match self.steps.last_mut() {
                Some(last) if !is_read && !step.level.is_weak() => {
                    let both = last.patience_ms.zip(step.patience_ms);
                    last.patience_ms = both.map(|(first, second)| first.saturating_add(second));
                }
                _ => self.steps.push(*step),
            }
        }
        // If only one of several steps remains, it gets all the time.
        if let ([only], [_, _, ..]) = (&mut self.steps[..], ladder.steps()) {
            only.patience_ms = None;
        }
        &self.steps
    }

    /// Begins the first step, unless one has begun.
    pub(crate) fn begin(&mut self, clock: Clock) {
        if self.begun == 0 {
            self.begin_next_step(clock);
        }
    }

    pub(super) fn begin_next_step(&mut self, clock: Clock) {
        let left = &self.steps[self.begun..];
        let due = self.due(clock);
        let span = left[0].patience_ms.map_or((due - clock.now) / left.len() as u32, Duration::from_millis);
        self.begun += 1;
        self.step_end = Some(clock.now + span).filter(|end| *end < due);
        self.is_overdue = false;
    }

    /// Lets the request begin its ladder again, unless it `was_returned` and has several steps.
    pub(crate) fn rewind(&mut self, was_returned: bool) {
        if !was_returned || self.steps.len() == 1 {
            self.begun = 0;
            self.step_end = None;
        }
    }

    /// Keeps the request at its step until the deadline.
    pub(super) fn stay_at_step(&mut self) {
        self.step_end = None;
        self.is_overdue = true;
    }

    /// Keeps the current step from waiting for slow commands. Only a planted bug does that.
    pub(super) fn fix_step_end(&mut self, clock: Clock) {
        self.step_end = Some(self.step_due(clock));
    }

    /// The end of the current step.
    pub(crate) fn step_deadline(&self) -> Deadline {
        self.step_end.map_or(self.deadline, Deadline::fixed)
    }

    pub(crate) fn step_due(&self, clock: Clock) -> Mono {
        self.step_deadline().due(clock.excused)
    }

    /// When the next step is to begin, if it has any time.
    pub(super) fn next_step_at(&self) -> Option<Mono> {
        if self.has_next_step() { self.step_end } else { None }
    }

    pub(super) fn is_overdue(&self) -> bool {
        self.is_overdue
    }

    pub(crate) fn has_next_step(&self) -> bool {
        self.begun < self.steps.len()
    }

    /// Whether its last step is at a weak level.
    pub(super) fn ends_weak(&self) -> bool {
        self.steps.last().is_some_and(|step| step.level.is_weak())
    }

    /// The level of the current step. The request must have a plan.
    pub(crate) fn level(&self) -> Level {
        self.steps[self.begun.saturating_sub(1)].level
    }

    /// The level of the current step, unless the request has no steps: it was not planned, or runs
    /// a task.
    pub(crate) fn level_if_any(&self) -> Option<Level> {
        (!self.steps.is_empty()).then(|| self.level())
    }
}

/// The error when the command supports no level of the ladder.
pub(crate) fn unsupported_level(command: &Command, ladder: &Ladder) -> Failure {
    if command.large_value_bytes() > 0 {
        let message = format!(
            "this value is too large for level '{ladder}': a value of a causal or eventual write has at most {} MiB; use linearizable or sequential",
            MAX_VALUE_BYTES >> 20
        );
        return Failure::new(ErrorKind::Level, message);
    }
    let why = match command {
        Command::Transaction { watches, .. } if !watches.is_empty() => {
            "a causal or eventual transaction cannot use WATCH"
        }
        Command::Transaction { commands, .. } if commands.iter().all(|it| it.has(Level::Causal)) => {
            "all commands of a causal or eventual transaction must have the same single key"
        }
        Command::Transaction { .. } => "one of the transaction's commands needs a strong level",
        Command::Write { write, .. } if weak_forms(write).is_some() => {
            "with these arguments, its result must be determined by the shard's Raft log"
        }
        Command::Across(across) if matches!(across.step, Step::Read(_)) => {
            "it combines keys of different hash slots"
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
    let forms = match command {
        Command::Write { write, .. } => weak_forms(write),
        _ => None,
    };
    let hint = forms.map(|forms| format!(" (a weak write {forms})")).unwrap_or_default();
    let message =
        format!("this command does not support level '{ladder}': {why}{hint}; use {}", listed(&levels));
    Failure::new(ErrorKind::Level, message)
}

/// The arguments with which the same command supports the weak levels, if there are any.
fn weak_forms(write: &Write) -> Option<&'static str> {
    Some(match write {
        Write::Bitmap(BitmapWrite::Set { .. }) => "can only set a bit to 1",
        Write::List(ListWrite::Trim { .. }) => "can only keep the first or the last items",
        Write::SortedSet(SortedSetWrite::Add { .. }) => "cannot have NX or XX, or INCR with GT or LT",
        Write::Key(KeyWrite::ExpireAt { .. } | KeyWrite::ExpireAfter { .. }) => {
            "can have no condition but NX"
        }
        Write::Json(JsonWrite::Edit { edit, .. }) if edit.change.has_weak_forms() => match edit.change {
            JsonChange::Set(..) => {
                "sets the root or a top-level member, without XX, and with NX only to 0, \"\", [] or an object of those"
            }
            JsonChange::Delete => "deletes the root or a top-level member",
            _ => "needs a path of names",
        },
        _ => return None,
    })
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
    use proto::request::level::Level::{Causal, Eventual, Linearizable, Sequential};

    fn command(line: &str) -> Command {
        let argv: Vec<Bytes> = line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
        parse_request(&argv).expect(line).request.command
    }

    fn ladder(text: &str) -> Ladder {
        Ladder::parse(text.as_bytes()).expect(text)
    }

    /// The level of each step and its end in milliseconds, with a deadline of one second.
    fn steps(text: &str, line: &str) -> Vec<(Level, u64)> {
        let mut clock = Clock::default();
        let mut schedule = Schedule::fixed(1_000, clock);
        schedule.set_steps(
            &ladder(text),
            &command(line),
            line.starts_with("GET") || line.starts_with("KEYS"),
        );
        let mut steps = Vec::new();
        while schedule.has_next_step() {
            schedule.begin_next_step(clock);
            clock.now = schedule.step_due(clock);
            steps.push((schedule.level(), clock.now.0 / 1_000_000));
        }
        steps
    }

    #[test]
    fn ladder_steps_share_the_deadline_evenly_by_default() {
        assert_eq!(steps("linearizable, sequential", "GET k"), [(Linearizable, 500), (Sequential, 1_000)]);
        assert_eq!(
            steps("linearizable;50ms, sequential", "GET k"),
            [(Linearizable, 50), (Sequential, 1_000)]
        );
        assert_eq!(steps("sequential;20ms", "GET k"), [(Sequential, 20)]);
    }

    #[test]
    fn the_strong_steps_of_a_write_are_merged() {
        assert_eq!(steps("linearizable;50ms, sequential", "SET k v"), [(Linearizable, 1_000)]);
        let all = "linearizable;50ms, sequential;30ms, causal;20ms, eventual";
        assert_eq!(steps(all, "SET k v"), [(Linearizable, 80), (Causal, 100), (Eventual, 1_000)]);
    }

    #[test]
    fn unsupported_levels_are_dropped_from_the_ladder() {
        assert_eq!(steps("linearizable;50ms, causal", "SET k v NX"), [(Linearizable, 1_000)]);
        assert_eq!(steps("causal, eventual", "KEYS *"), [(Eventual, 1_000)]);
        assert_eq!(steps("causal, eventual", "INCR k"), [(Causal, 500), (Eventual, 1_000)]);
        assert_eq!(steps("causal, eventual", "SET k v NX"), []);
        assert_eq!(steps("causal", "DBSIZE"), []);
        assert_eq!(steps("eventual", "FLUSHALL"), []);
        let rejected = unsupported_level(&command("SPOP k"), &ladder("causal"));
        assert_eq!(rejected.kind, ErrorKind::Level);
        assert!(rejected.message.ends_with("use linearizable or sequential"), "{}", rejected.message);
        let rejected = unsupported_level(&command("DBSIZE"), &ladder("causal"));
        assert!(rejected.message.ends_with("use linearizable, sequential or eventual"));
    }

    #[test]
    fn a_read_that_is_rejected_only_because_of_its_keys_says_so() {
        let reason = |line| unsupported_level(&command(line), &ladder("causal")).message;
        assert!(command("SUNION {a}1 {a}2").has(Causal));
        assert!(reason("SUNION a b").contains("keys of different hash slots"));
        assert!(reason("SUNIONSTORE c a b").contains("Raft log"));
    }
}
