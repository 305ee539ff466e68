//! Decides which commands may begin now, which wait for their turn, and which have waited too long.
//! So a node goes on working when clients ask more of it than it can do (`docs/internals/decisions/0041`).
//!
//! * A connection may always have one command in flight. So a client that waits for each answer, as
//!   most do, is never behind those that pipeline.
//! * Beyond that, all connections together may have so many commands in flight as there are
//!   *places*. A connection that finds none waits in line with its commands. It takes its turn with
//!   the others, a few commands at a time.
//! * While a command waits behind earlier ones of its own connection, its deadline does not run, as
//!   long as those are answered. So a pipeline may have any length.
//! * If they are not answered, because the node gets nothing done, the commands behind them would
//!   fail in the same way, after as long again. So a command is refused with `TRYAGAIN` when its
//!   turn comes, if it has waited for half of its deadline since the connection was last answered
//!   from the state. Nothing of it was applied. That is how the node sheds load.
//! * The front reads ahead of a connection's commands only up to its share of
//!   `MAX_READ_AHEAD_BYTES`. The rest waits in the socket, which slows down a client that sends in
//!   bulk.
//!
//! **How many places.** A command that is in flight for longer than it would take alone delays
//! clients that send one at a time. So there are only as many places as keep the cluster busy. By
//! Little's law that is the number of commands that would be in flight if nothing ever waited. It
//! is counted from the commands answered lately, each weighted with the time that its kind takes on
//! a quiet node. There are a few times as many places, and never fewer than keep log batches worth
//! their syncs.
//!
//! **How long a kind takes.** The shortest time seen counts, and is forgotten slowly. While
//! commands wait in line, the front now and then makes a quiet moment with few commands in flight,
//! to measure it again.
//!
//! Every node counts for itself, including commands that it forwards to others: all wait for the
//! same leaders.
//!
//! Not here: the order of the connections (`scheduling`), and the limits of one connection
//! (`pipeline`).

use proto::error::{ErrorKind, Failure};
use proto::level::Level;
use proto::limits::{
    DEFAULT_DEADLINE_MS, MAX_COMMANDS_UNDER_WAY, MAX_CONNECTION_READ_AHEAD_BYTES, MAX_DEADLINE_MS,
    MAX_READ_AHEAD_BYTES,
};
use proto::time::Mono;
use std::time::Duration;

/// Commands of one connection that begin before others have their turn.
pub(super) const COMMANDS_PER_VISIT: usize = 8;
/// Commands of all pipelining connections that begin in one turn of the loop.
pub(super) const COMMANDS_PER_TURN: usize = 64;
/// The same for connections that had nothing in flight.
pub(super) const COMMANDS_OF_THE_RESTED: usize = 1_024;

/// There are always so many places. With fewer, batches are so short that a node does less for
/// every client.
const FEWEST_PLACES: usize = 128;
/// Places in a quiet moment.
const QUIET_PLACES: usize = 16;
/// Places for each command that would be in flight if nothing waited.
const GAIN: usize = 4;
/// How often the places are counted anew.
const WINDOW: Duration = Duration::from_millis(100);
/// While commands wait in line, a quiet moment of one window is made if there was none for so long.
const BETWEEN_QUIET_MOMENTS: Duration = Duration::from_secs(10);
/// In each window the time on record for a kind may grow by one part in so many: by half from one
/// quiet moment to the next.
const FORGETFULNESS: u32 = 256;

/// How long one kind of command takes.
#[derive(Clone, Copy, Debug)]
struct Kind {
    /// On a quiet node, as far as it was measured.
    alone: Duration,
    /// The shortest time in this window.
    shortest: Duration,
}

const UNKNOWN: Kind = Kind { alone: Duration::MAX, shortest: Duration::MAX };

/// How many commands are in flight, and how many may be.
#[derive(Debug)]
pub(super) struct Admission {
    places: usize,
    under_way: usize,
    /// By row and level.
    kinds: Vec<[Kind; Level::ALL.len()]>,
    window_began: Mono,
    /// How long the commands answered since then would have taken on a quiet node, all together.
    volume: Duration,
    /// Commands that would be in flight if nothing ever waited.
    busy: usize,
    /// The start of the last quiet moment, or the end of the last window in which no command waited
    /// in line.
    last_quiet: Mono,
}

impl Admission {
    /// For commands of so many rows.
    pub(super) fn new(rows: usize) -> Admission {
        Admission {
            places: FEWEST_PLACES,
            under_way: 0,
            kinds: vec![[UNKNOWN; Level::ALL.len()]; rows],
            window_began: Mono::default(),
            volume: Duration::ZERO,
            busy: 0,
            last_quiet: Mono::default(),
        }
    }

    /// Whether a place is free.
    pub(super) fn has_room(&self) -> bool {
        self.under_way < self.places
    }

    /// Whether a connection with `own` commands in flight, of which `counted` are counted already,
    /// may begin another.
    pub(super) fn admits(&self, own: usize, counted: usize) -> bool {
        own == 0 || self.under_way + own - counted < self.places
    }

    /// A connection has `own` commands in flight, where `counted` were counted.
    pub(super) fn count(&mut self, own: usize, counted: usize) {
        self.under_way = self.under_way + own - counted;
    }

    /// A command was answered from the state so long after it began.
    pub(super) fn answered(&mut self, row: usize, level: Level, took: Duration) {
        let kind = &mut self.kinds[row][level as usize];
        kind.shortest = kind.shortest.min(took);
        // A kind that was never measured counts as if it had not waited.
        self.volume += kind.alone.min(took);
    }

    /// Counts the places anew if a window has passed. `is_waited_for`: commands wait in line.
    pub(super) fn tick(&mut self, is_waited_for: bool, now: Mono) {
        let elapsed = now - self.window_began;
        if elapsed < WINDOW {
            return;
        }
        self.window_began = now;
        for kind in self.kinds.iter_mut().flatten().filter(|kind| kind.shortest < Duration::MAX) {
            let higher = kind.alone.saturating_add(kind.alone / FORGETFULNESS);
            kind.alone = std::mem::replace(&mut kind.shortest, Duration::MAX).min(higher);
        }
        let volume = std::mem::take(&mut self.volume);
        let busy = usize::try_from(volume.as_nanos() / elapsed.as_nanos()).unwrap_or(MAX_COMMANDS_UNDER_WAY);
        // The estimate rises at once and falls slowly.
        self.busy = busy.max(self.busy - self.busy.div_ceil(8));
        if !is_waited_for {
            self.last_quiet = now; // no command waits: there is no need to measure
        }
        self.places = if now - self.last_quiet >= BETWEEN_QUIET_MOMENTS {
            self.last_quiet = now;
            QUIET_PLACES
        } else {
            self.busy.saturating_mul(GAIN).clamp(FEWEST_PLACES, MAX_COMMANDS_UNDER_WAY)
        };
    }
}

/// How far the front reads ahead on each of so many connections.
pub(super) fn read_ahead_bytes(connections: usize) -> usize {
    (MAX_READ_AHEAD_BYTES / connections.max(1)).min(MAX_CONNECTION_READ_AHEAD_BYTES)
}

/// The rest of a deadline after a wait in which the connection was not answered.
///
/// # Errors
/// If too little is left, the command is refused.
pub(super) fn after_waiting(deadline_ms: Option<u64>, waited: Duration) -> Result<Option<u64>, Failure> {
    let waited_ms = u64::try_from(waited.as_millis()).unwrap_or(u64::MAX);
    if waited_ms == 0 {
        return Ok(deadline_ms);
    }
    let whole_ms = deadline_ms.unwrap_or(DEFAULT_DEADLINE_MS).min(MAX_DEADLINE_MS);
    if waited >= Duration::from_millis(whole_ms) / 2 {
        return Err(Failure::new(
            ErrorKind::Retry,
            "overloaded: half of the deadline passed before the turn of this command came, and nothing before it was answered; nothing was applied: try again later, or ask for less at once",
        ));
    }
    Ok(Some(whole_ms - waited_ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);
    const STRONG: Level = Level::Linearizable;

    /// Windows in which so many commands are answered in each millisecond, after so long.
    fn windows(
        admission: &mut Admission,
        now: &mut Mono,
        windows: usize,
        per_ms: u32,
        took: Duration,
        is_waited_for: bool,
    ) {
        for _ in 0..windows * 100 {
            *now = *now + MS;
            (0..per_ms).for_each(|_| admission.answered(0, STRONG, took));
            admission.tick(is_waited_for, *now);
        }
    }

    #[test]
    fn as_many_are_under_way_as_keep_the_cluster_busy_and_no_more() {
        let (mut admission, mut now) = (Admission::new(1), Mono(0));
        windows(&mut admission, &mut now, 1, 1, 10 * MS, false);
        windows(&mut admission, &mut now, 5, 50, 90 * MS, true);
        let expected = GAIN * 500;
        let places = admission.places;
        assert!(
            (expected..expected + expected / 20).contains(&places),
            "{places}: 50 each millisecond, 10 ms each, whatever they take now"
        );
        windows(&mut admission, &mut now, 50, 1, 90 * MS, true);
        assert_eq!(admission.places, FEWEST_PLACES);
    }

    #[test]
    fn a_quiet_moment_is_made_when_there_was_none_for_long_and_only_while_somebody_waits() {
        let (mut admission, mut now) = (Admission::new(1), Mono(0));
        windows(&mut admission, &mut now, 300, 1, MS, false);
        assert_eq!(admission.places, FEWEST_PLACES);
        let mut quiet = 0;
        for _ in 0..300 {
            windows(&mut admission, &mut now, 1, 1, MS, true);
            quiet += usize::from(admission.places == QUIET_PLACES);
        }
        assert_eq!(quiet, 3, "every ten seconds of thirty");
    }

    #[test]
    fn everybody_may_have_one_under_way_and_more_only_where_there_is_a_place() {
        let mut admission = Admission { places: 3, ..Admission::new(1) };
        assert!(admission.admits(1, 0));
        admission.count(3, 0);
        assert!(admission.admits(0, 0), "the first of another connection");
        assert!(!admission.has_room() && !admission.admits(3, 3) && !admission.admits(1, 0));
        admission.count(1, 3);
        assert!(admission.has_room() && admission.admits(1, 1) && !admission.admits(3, 1), "two more fit");
    }

    #[test]
    fn a_wait_shortens_the_deadline_and_half_of_it_is_too_much() {
        assert_eq!(after_waiting(None, Duration::from_micros(900)), Ok(None));
        assert_eq!(after_waiting(None, 300 * MS), Ok(Some(DEFAULT_DEADLINE_MS - 300)));
        assert_eq!(after_waiting(Some(100), 49 * MS), Ok(Some(51)));
        assert_eq!(after_waiting(Some(100), 50 * MS).map_err(|failure| failure.kind), Err(ErrorKind::Retry));
        assert!(after_waiting(None, Duration::from_millis(DEFAULT_DEADLINE_MS / 2)).is_err());
    }
}
