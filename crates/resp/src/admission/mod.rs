//! Admission control: which clients may connect, and which commands start now, wait, or are shed.
//! It keeps an overloaded node working (`docs/internals/workers.md`, *Admission control*).
//!
//! * `port`: the kinds of port. `accept`: admits or rejects clients. `rejected_client`: a client
//!   that connects before the node has a frontend.
//! * `queues`: the order in which connections are served. `parking`: commands that must wait.
//! * `lagging`: sequential reads that wait for their replicas.
//! * `waves`: lets pipelined writes start together.
//! * This file: the concurrency limit and load shedding. The limits of a single connection are in
//!   `connection::pipeline`.
//!
//! Rules:
//!
//! * A connection may always have one command in flight, so a client that does not pipeline never
//!   waits behind those that do.
//! * Beyond that, all connections share one *concurrency limit*. A connection that finds it reached
//!   joins a queue, which is served round-robin, a few commands at a time.
//! * A command's deadline does not run while it waits behind earlier commands of its connection, as
//!   long as those are being served. A pipeline may therefore have any length.
//! * If they are not being served, the later commands would fail the same way after another full
//!   deadline. So a command is rejected with `TRYAGAIN` when its turn comes, if it has waited for
//!   half of its deadline since the connection was last served from the state. Nothing was applied.
//!   This is how the node sheds load. With the default deadline, a slow command restarts that wait.
//! * The frontend reads ahead only up to a connection's share of `MAX_READ_AHEAD_BYTES`. The rest
//!   stays in the socket, which applies backpressure to bulk senders.
//!
//! **The limit.** Excess commands in flight delay clients that do not pipeline, so the limit is
//! only as high as needed to keep the cluster busy. By Little's law, that is the number of commands
//! that would be in flight without queueing. It is computed from recent commands, each weighted
//! with the unloaded latency of its kind. The limit is a small multiple of that number, with a
//! floor that keeps WAL batches large enough to amortize the fsync.
//!
//! **Cross-shard batches.** The sequencer runs one batch at a time, and each costs two log entries
//! per shard. So the floor rises to the batched commands that complete in one window, up to a full
//! batch. Slow commands do not raise it: their deadlines would expire at the sequencer.
//!
//! **Unloaded latency.** The minimum observed latency is used, and decays slowly. While commands
//! are queued, the frontend periodically lowers the limit for one window (a *probe*) to measure it
//! again. A kind is a command, a level and the node that served it: a local read says nothing about
//! the latency of a read in another region.
//!
//! Each node counts for itself, including the commands that it forwards: all wait for the same
//! leaders.

pub(super) mod accept;
pub(super) mod lagging;
pub(super) mod parking;
pub(super) mod port;
pub(super) mod queues;
pub(super) mod rejected_client;
mod waves;

use crate::limits::{MAX_COMMANDS_IN_FLIGHT, MAX_CONNECTION_READ_AHEAD_BYTES, MAX_READ_AHEAD_BYTES};
use proto::ids::NodeId;
use proto::limits::{MAX_DEADLINE_MS, MAX_NODES};
use proto::request::error::{ErrorKind, Failure};
use proto::request::level::Level;
use proto::time::Mono;
use std::time::Duration;
use waves::Waves;
use worker::limits::{DEFAULT_DEADLINE_MS, MAX_BATCH_REQUESTS};

/// Commands that one connection starts before the next is served.
pub(crate) const COMMANDS_PER_VISIT: usize = 16;
/// The reads of a departed client that count as one command, because they are only parsed.
pub(crate) const SKIPS_PER_COMMAND: usize = 32;
/// Commands that all pipelining connections start in one turn of the event loop.
pub(crate) const COMMANDS_PER_TURN: usize = 128;
/// Commands that connections with nothing in flight start in one turn of the event loop.
pub(crate) const IDLE_COMMANDS_PER_TURN: usize = 1_024;
/// Further commands in a turn, for connections that add to a wave.
pub(crate) const WAVE_COMMANDS_PER_TURN: usize = 256;

/// The lowest limit. Below it, batches are so small that throughput drops for every client.
const MIN_LIMIT: usize = 256;
/// The limit during a probe.
const PROBE_LIMIT: usize = 16;
/// The limit as a multiple of the commands that would be in flight without queueing.
const GAIN: usize = 4;
/// How often the limit is recomputed.
const WINDOW: Duration = Duration::from_millis(100);
/// While commands are queued, one window is a probe if there was none for this long.
const PROBE_INTERVAL: Duration = Duration::from_secs(10);
/// The recorded latency of a kind may grow by 1/256 per window, or about 50% between probes.
const DECAY_DIVISOR: u32 = 256;

/// The latency of one kind of command.
#[derive(Clone, Copy, Debug)]
struct KindLatency {
    /// The node that serves it.
    node: NodeId,
    /// The estimated unloaded latency.
    unloaded: Duration,
    /// The minimum latency in this window.
    shortest: Duration,
}

/// Adds the first measurement for a node. Former members eventually make room.
#[cold]
fn add_kind(kinds: &mut Vec<KindLatency>, node: NodeId, took: Duration) {
    if kinds.len() > MAX_NODES {
        kinds.remove(0);
    }
    kinds.push(KindLatency { node, unloaded: Duration::MAX, shortest: took });
}

/// How many commands are in flight, and how many may be.
#[derive(Debug)]
pub(crate) struct Admission {
    limit: usize,
    in_flight: usize,
    waves: Waves,
    /// By row and level, one for each node that has served such a command.
    kinds: Vec<[Vec<KindLatency>; Level::ALL.len()]>,
    window_began: Mono,
    /// The total unloaded latency of the commands completed in this window.
    volume: Duration,
    /// The commands that the sequencer has executed in this window.
    batched: u32,
    /// Commands that would be in flight without queueing.
    busy: usize,
    /// The start of the last probe, or the end of the last window without queued commands.
    last_probe: Mono,
}

impl Admission {
    /// `rows` is the size of the command table.
    pub(crate) fn new(rows: usize) -> Admission {
        Admission {
            limit: MIN_LIMIT,
            in_flight: 0,
            waves: Waves::default(),
            kinds: vec![Default::default(); rows],
            window_began: Mono::default(),
            volume: Duration::ZERO,
            batched: 0,
            busy: 0,
            last_probe: Mono::default(),
        }
    }

    /// Whether a queued command may start.
    pub(crate) fn has_room(&self) -> bool {
        self.waves.admits(self.in_flight, self.limit)
    }

    /// Whether a connection with `own` commands in flight, `counted` of them already accounted for,
    /// may start another.
    pub(crate) fn admits(&self, own: usize, counted: usize) -> bool {
        own == 0 || self.waves.admits(self.in_flight + own - counted, self.limit)
    }

    /// Updates a connection's commands in flight from `counted` to `own`.
    pub(crate) fn count(&mut self, own: usize, counted: usize) {
        self.in_flight = self.in_flight + own - counted;
    }

    /// Updates a connection's commands that belong to a wave from `counted` to `own`.
    pub(crate) fn count_in_wave(&mut self, own: usize, counted: usize) {
        self.waves.count(own, counted);
    }

    /// Records the latency of a command that `node` has served from its state.
    pub(crate) fn record(&mut self, row: usize, level: Level, node: NodeId, took: Duration) {
        let kinds = &mut self.kinds[row][level as usize];
        // A kind that was never measured is assumed not to have queued.
        self.volume += match kinds.iter_mut().find(|kind| kind.node == node) {
            Some(kind) => {
                kind.shortest = kind.shortest.min(took);
                kind.unloaded.min(took)
            }
            None => {
                add_kind(kinds, node, took);
                took
            }
        };
    }

    /// Records that the sequencer has executed a command.
    pub(crate) fn record_batched(&mut self) {
        self.batched = self.batched.saturating_add(1);
    }

    /// Precedes the commands of a turn. `has_queue`: commands wait for admission.
    pub(crate) fn begin_turn(&mut self, has_queue: bool, now: Mono) {
        self.tick(has_queue, now);
        self.waves.begin_turn(self.limit, now);
    }

    /// Follows them.
    pub(crate) fn end_turn(&mut self) {
        self.waves.end_turn();
    }

    /// Recomputes the limit if a window has passed.
    fn tick(&mut self, has_queue: bool, now: Mono) {
        let elapsed = now - self.window_began;
        if elapsed < WINDOW {
            return;
        }
        self.window_began = now;
        // The table is large, and an idle worker has nothing in it to update.
        let rows = if self.volume.is_zero() { &mut [] } else { &mut self.kinds[..] };
        for kind in rows.iter_mut().flatten().flatten().filter(|kind| kind.shortest < Duration::MAX) {
            let higher = kind.unloaded.saturating_add(kind.unloaded / DECAY_DIVISOR);
            kind.unloaded = std::mem::replace(&mut kind.shortest, Duration::MAX).min(higher);
        }
        let average = |volume: Duration| {
            usize::try_from(volume.as_nanos() / elapsed.as_nanos()).unwrap_or(MAX_COMMANDS_IN_FLIGHT)
        };
        let batch_floor = average(WINDOW * std::mem::take(&mut self.batched)).min(MAX_BATCH_REQUESTS);
        let busy = average(std::mem::take(&mut self.volume)).max(batch_floor / GAIN);
        // The estimate rises at once and falls slowly.
        self.busy = busy.max(self.busy - self.busy.div_ceil(8));
        if !has_queue {
            self.last_probe = now; // nothing is queued, so no probe is needed
        }
        self.limit = if now - self.last_probe >= PROBE_INTERVAL {
            self.last_probe = now;
            PROBE_LIMIT
        } else {
            self.busy.saturating_mul(GAIN).clamp(MIN_LIMIT, MAX_COMMANDS_IN_FLIGHT)
        };
    }
}

/// How far the frontend reads ahead on each connection, given their number.
pub(crate) fn read_ahead_bytes(connections: usize) -> usize {
    (MAX_READ_AHEAD_BYTES / connections.max(1)).min(MAX_CONNECTION_READ_AHEAD_BYTES)
}

/// The deadline that remains after a wait in which the connection was not served. The default
/// deadline stays whole, because the core extends no other during a slow command.
///
/// # Errors
/// Rejects the command if half of the deadline has passed.
pub(crate) fn after_waiting(deadline_ms: Option<u64>, waited: Duration) -> Result<Option<u64>, Failure> {
    let waited_ms = u64::try_from(waited.as_millis()).unwrap_or(u64::MAX);
    if waited_ms == 0 {
        return Ok(deadline_ms);
    }
    let whole_ms = deadline_ms.unwrap_or(DEFAULT_DEADLINE_MS).min(MAX_DEADLINE_MS);
    if waited >= Duration::from_millis(whole_ms) / 2 {
        return Err(Failure::new(
            ErrorKind::Retry,
            "overloaded: this command was queued for half of its deadline and no earlier command completed; nothing was applied; retry later or pipeline fewer commands",
        ));
    }
    Ok(deadline_ms.map(|_| whole_ms - waited_ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);
    const STRONG: Level = Level::Linearizable;

    /// Simulates `windows` windows in which `per_ms` commands complete per millisecond, each with
    /// latency `took`.
    fn windows(
        admission: &mut Admission,
        now: &mut Mono,
        windows: usize,
        per_ms: u32,
        took: Duration,
        has_queue: bool,
    ) {
        for _ in 0..windows * 100 {
            *now = *now + MS;
            for _ in 0..per_ms {
                admission.record(0, STRONG, NodeId(1), took);
            }
            admission.tick(has_queue, *now);
        }
    }

    #[test]
    fn the_limit_follows_throughput_and_unloaded_latency() {
        let mut admission = Admission::new(1);
        let mut now = Mono(0);
        windows(&mut admission, &mut now, 1, 1, 10 * MS, false);
        windows(&mut admission, &mut now, 5, 50, 90 * MS, true);
        let expected = GAIN * 500;
        let limit = admission.limit;
        assert!(
            (expected..expected + expected / 20).contains(&limit),
            "{limit}: 50 per millisecond at an unloaded latency of 10 ms"
        );
        windows(&mut admission, &mut now, 50, 1, 90 * MS, true);
        assert_eq!(admission.limit, MIN_LIMIT);
    }

    #[test]
    fn each_destination_has_its_own_unloaded_latency() {
        let mut admission = Admission::new(1);
        let mut now = Mono(0);
        for queued in [0, 0, 200, 200, 200] {
            for _ in 0..100 {
                now = now + MS;
                for (node, unloaded) in [(1, 0), (2, 70), (3, 150)] {
                    admission.record(0, STRONG, NodeId(node), (unloaded + queued) * MS);
                }
                admission.tick(queued > 0, now);
            }
            let expected = GAIN * (70 + 150);
            assert!((expected..expected + expected / 20).contains(&admission.limit), "{}", admission.limit);
        }
        for node in 0..1_000 {
            admission.record(0, STRONG, NodeId(node), MS);
        }
        assert_eq!(admission.kinds[0][STRONG as usize].len(), MAX_NODES + 1);
    }

    #[test]
    fn only_fast_batched_commands_raise_the_limit_and_at_most_to_one_batch() {
        for (count, elapsed, limit) in [
            (100, WINDOW, MIN_LIMIT),
            (600, WINDOW, 600),
            (600, 10 * WINDOW, MIN_LIMIT),
            (9_000, WINDOW, MAX_BATCH_REQUESTS),
        ] {
            let mut admission = Admission::new(1);
            let mut now = Mono(0) + elapsed;
            for _ in 0..count {
                admission.record_batched();
            }
            admission.tick(true, now);
            assert_eq!(admission.limit, limit);
            windows(&mut admission, &mut now, 20, 1, MS, true);
            assert_eq!(admission.limit, MIN_LIMIT);
        }
    }

    #[test]
    fn probes_run_periodically_and_only_while_commands_are_queued() {
        let mut admission = Admission::new(1);
        let mut now = Mono(0);
        windows(&mut admission, &mut now, 300, 1, MS, false);
        assert_eq!(admission.limit, MIN_LIMIT);
        let mut probes = 0;
        for _ in 0..300 {
            windows(&mut admission, &mut now, 1, 1, MS, true);
            probes += usize::from(admission.limit == PROBE_LIMIT);
        }
        assert_eq!(probes, 3, "every ten seconds of thirty");
    }

    #[test]
    fn a_first_command_is_always_admitted_and_more_only_below_the_limit() {
        let mut admission = Admission { limit: 3, ..Admission::new(1) };
        assert!(admission.admits(1, 0));
        admission.count(3, 0);
        assert!(admission.admits(0, 0), "the first of another connection");
        assert!(!admission.has_room() && !admission.admits(3, 3) && !admission.admits(1, 0));
        admission.count(1, 3);
        assert!(admission.has_room() && admission.admits(1, 1) && !admission.admits(3, 1), "two more fit");
    }

    #[test]
    fn only_pipelined_commands_wait_for_a_wave() {
        let mut admission = Admission::new(1);
        admission.count(MIN_LIMIT - 1, 0);
        assert!(admission.has_room() && admission.admits(1, 1), "other commands delay no wave");
        admission.count_in_wave(MIN_LIMIT - 2, 0);
        assert!(!admission.has_room() && !admission.admits(1, 1));
        assert!(admission.admits(0, 0));
    }

    #[test]
    fn a_wait_shortens_an_explicit_deadline_and_half_of_it_is_too_much() {
        assert_eq!(after_waiting(None, Duration::from_micros(900)), Ok(None));
        assert_eq!(after_waiting(None, 300 * MS), Ok(None));
        assert_eq!(after_waiting(Some(100), 49 * MS), Ok(Some(51)));
        assert_eq!(after_waiting(Some(100), 50 * MS).map_err(|failure| failure.kind), Err(ErrorKind::Retry));
        assert!(after_waiting(None, Duration::from_millis(DEFAULT_DEADLINE_MS / 2)).is_err());
    }
}
