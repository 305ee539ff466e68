//! The watchdog: a thread that notices when a worker thread stays in one turn of its loop.
//!
//! A worker that computes for longer than `POLL_INTERVAL` is *busy*, usually with a slow command.
//! The watchdog then sends busy notices to the peers in its place, so that they hold no election
//! (`node::core::busy`). A worker that sleeps in a system call gets no notices, and fails
//! over at once. After `MAX_BUSY_MS` in one turn a worker is *stuck*: the notices stop, and
//! `/healthz` fails.
//!
//! On an overloaded machine, a worker that only waits for a CPU is busy too. It is *slow* once it
//! has spent `SLOW_CPU_TICKS` without producing outputs, or is stuck. Statistics wait for any other
//! worker, so their content does not depend on the scheduler.

use super::cpu_waits;
use crate::links::BusyNotices;
use proto::ids::CoreId;
use proto::limits::{MAX_BUSY_MS, MAX_CORES};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

/// A worker's first notice leaves after one to two of these, well before an election timeout.
const POLL_INTERVAL: Duration = Duration::from_millis(40);
/// Checks are counted and not timed, so that a suspended process does not wake up as stuck.
const CHECKS_UNTIL_STUCK: u64 = MAX_BUSY_MS / POLL_INTERVAL.as_millis() as u64;
/// In hundredths of a second, from the first check that finds a worker busy.
const SLOW_CPU_TICKS: u64 = 3;

/// What the watchdog and one worker share. It has a cache line of its own.
#[derive(Debug, Default)]
#[repr(align(64))]
struct Slot {
    /// Rises at the start and at the end of each turn, so it is odd during one.
    turn: AtomicU64,
    /// How often its core has been flushed.
    flushes: AtomicU64,
    /// One more than the `progress` at which it was last found slow.
    slow_before: AtomicU64,
    /// How often the worker was found busy.
    notices: AtomicU64,
    /// The thread's directory below `/proc`.
    thread: OnceLock<PathBuf>,
}

impl Slot {
    fn progress(&self) -> u64 {
        self.turn.load(Ordering::Relaxed) + self.flushes.load(Ordering::Relaxed)
    }
}

/// The state of all workers of a node.
#[derive(Debug, Default)]
pub(crate) struct Watchdog {
    slots: [Slot; MAX_CORES as usize],
    /// The sum of all slots' notices.
    notices: AtomicU64,
    is_stuck: AtomicBool,
    /// The time that the process has lost (`cpu_waits`), and that the core has not been told of.
    cpu_wait_ns: AtomicU64,
}

impl Watchdog {
    /// Starts the thread. It ends when the result is dropped.
    pub(crate) fn start(peers: BusyNotices) -> io::Result<Arc<Watchdog>> {
        let watchdog = Arc::new(Watchdog::default());
        let weak = Arc::downgrade(&watchdog);
        std::thread::Builder::new().name("quartet-watchdog".into()).spawn(move || watch(&weak, &peers))?;
        Ok(watchdog)
    }

    /// Whether a worker has been in one turn for longer than `MAX_BUSY_MS`.
    pub(crate) fn is_stuck(&self) -> bool {
        self.is_stuck.load(Ordering::Relaxed)
    }

    /// Adds the time that the process has lost in this period. An idle worker is not examined.
    fn count_cpu_wait(&self, samples: &mut [Sample], elapsed: Duration) {
        let queued_in_period = |(slot, seen): (&Slot, &mut Sample)| {
            let is_in_turn = !slot.turn.load(Ordering::Relaxed).is_multiple_of(2);
            let total = match slot.thread.get() {
                Some(thread) if is_in_turn => cpu_waits::time_queued(thread),
                _ => None,
            };
            let before = std::mem::replace(&mut seen.queued, total)?;
            total?.checked_sub(before)
        };
        let queued = self.slots.iter().zip(samples).filter_map(queued_in_period).max().unwrap_or_default();
        let lost = cpu_waits::lost_time(POLL_INTERVAL, elapsed, queued);
        self.cpu_wait_ns.fetch_add(u64::try_from(lost.as_nanos()).unwrap_or(0), Ordering::Relaxed);
    }

    /// Checks all workers once. Returns whether the peers must get a busy notice.
    fn check(&self, samples: &mut [Sample], mut is_computing: impl FnMut(&Slot, &mut u64) -> bool) -> bool {
        let mut is_busy = false;
        let mut is_stuck = false;
        for (core, (slot, seen)) in self.slots.iter().zip(samples).enumerate() {
            let progress = slot.progress();
            let turn = slot.turn.load(Ordering::Relaxed);
            if turn != seen.turn || turn.is_multiple_of(2) {
                seen.turn = turn;
                seen.checks = 0;
                continue;
            }
            seen.checks += 1;
            if seen.checks == CHECKS_UNTIL_STUCK {
                tracing::error!(
                    "worker {core} has been stuck for {} s: its shards fail over, and /healthz fails; restart this node if it does not recover",
                    MAX_BUSY_MS / 1_000
                );
            }
            if seen.checks >= CHECKS_UNTIL_STUCK {
                is_stuck = true;
            } else if is_computing(slot, &mut seen.cpu_ticks) {
                is_busy = true;
                slot.notices.fetch_add(1, Ordering::Relaxed);
                self.notices.fetch_add(1, Ordering::Release);
            }
            if std::mem::replace(&mut seen.progress, progress) != progress {
                seen.slow_at_ticks = seen.cpu_ticks + SLOW_CPU_TICKS;
            } else if seen.cpu_ticks >= seen.slow_at_ticks || seen.checks >= CHECKS_UNTIL_STUCK {
                slot.slow_before.store(progress + 1, Ordering::Relaxed);
            }
        }
        self.is_stuck.store(is_stuck, Ordering::Relaxed);
        is_busy && !is_stuck
    }
}

/// The watchdog's last sample of one worker.
#[derive(Clone, Copy, Debug, Default)]
struct Sample {
    turn: u64,
    /// Checks that have found it still in that turn.
    checks: u64,
    cpu_ticks: u64,
    /// Its progress in that turn, and the CPU time at which it is slow without more.
    progress: u64,
    slow_at_ticks: u64,
    /// Its time in the run queue, if the last check found it in a turn.
    queued: Option<Duration>,
}

fn watch(watchdog: &Weak<Watchdog>, peers: &BusyNotices) {
    let mut samples = [Sample::default(); MAX_CORES as usize];
    let mut checked = Instant::now();
    loop {
        std::thread::sleep(POLL_INTERVAL);
        let Some(watchdog) = watchdog.upgrade() else { return };
        let elapsed = std::mem::replace(&mut checked, Instant::now()).elapsed();
        watchdog.count_cpu_wait(&mut samples, elapsed);
        if watchdog.check(&mut samples, is_computing) {
            peers.send();
        }
    }
}

/// Whether a thread is runnable, or has used CPU time since the last call. Without `/proc` every
/// thread counts as computing.
fn is_computing(slot: &Slot, cpu_ticks: &mut u64) -> bool {
    let stat = slot.thread.get().and_then(|thread| std::fs::read_to_string(thread.join("stat")).ok());
    let (is_runnable, ticks) =
        stat.as_deref().and_then(parse_stat).unwrap_or((true, *cpu_ticks + SLOW_CPU_TICKS));
    let before = std::mem::replace(cpu_ticks, ticks);
    is_runnable || ticks != before
}

/// Whether a thread is runnable, and its user and system time (`proc_pid_stat(5)`).
fn parse_stat(stat: &str) -> Option<(bool, u64)> {
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace();
    let is_runnable = fields.next()? == "R";
    let user: u64 = fields.nth(10)?.parse().ok()?;
    Some((is_runnable, user + fields.next()?.parse::<u64>().ok()?))
}

/// A worker's end of the watchdog.
#[derive(Debug)]
pub(crate) struct Watched {
    watchdog: Arc<Watchdog>,
    core: CoreId,
    turns: u64,
    /// The notices that `take_busy_cores` has reported: their sum, and those of each core.
    seen_sum: u64,
    seen: [u64; MAX_CORES as usize],
}

impl Watched {
    /// The handle of this core's worker.
    pub(crate) fn new(watchdog: Arc<Watchdog>, core: CoreId) -> Watched {
        Watched { watchdog, core, turns: 0, seen_sum: 0, seen: [0; MAX_CORES as usize] }
    }

    fn slot(&self) -> &Slot {
        &self.watchdog.slots[self.core.index()]
    }

    /// Registers the calling thread as the worker.
    pub(crate) fn attach(&self) {
        if let Ok(thread) = std::fs::read_link("/proc/thread-self") {
            let _ = self.slot().thread.set(Path::new("/proc").join(thread));
        }
    }

    /// The worker begins a turn.
    pub(crate) fn begin_turn(&mut self) {
        self.turns += 1;
        self.slot().turn.store(2 * self.turns - 1, Ordering::Relaxed);
    }

    /// The worker is about to wait.
    pub(crate) fn end_turn(&self) {
        self.slot().turn.store(2 * self.turns, Ordering::Relaxed);
    }

    /// The core has been flushed. A slow command thereby ends before any client has its reply.
    pub(crate) fn flushed(&self) {
        let flushes = &self.slot().flushes;
        flushes.store(flushes.load(Ordering::Relaxed) + 1, Ordering::Relaxed);
    }

    /// Whether a worker of this node is known to be running a slow command now.
    pub(crate) fn is_slow(&self, worker: CoreId) -> bool {
        let slot = &self.watchdog.slots[worker.index()];
        slot.progress() < slot.slow_before.load(Ordering::Relaxed)
    }

    /// The time that the process has lost since the last call, if any. Only the first worker asks.
    #[inline]
    pub(crate) fn take_cpu_wait(&self) -> Option<Duration> {
        let lost = &self.watchdog.cpu_wait_ns;
        (lost.load(Ordering::Relaxed) > 0).then(|| Duration::from_nanos(lost.swap(0, Ordering::Relaxed)))
    }

    /// The cores of this node that were found busy since the last call.
    pub(crate) fn take_busy_cores(&mut self) -> Vec<CoreId> {
        let sum = self.watchdog.notices.load(Ordering::Acquire);
        if std::mem::replace(&mut self.seen_sum, sum) == sum {
            return Vec::new();
        }
        let is_new = |((slot, seen), core): ((&Slot, &mut u64), u8)| {
            let notices = slot.notices.load(Ordering::Relaxed);
            (std::mem::replace(seen, notices) != notices).then_some(CoreId(core))
        };
        self.watchdog.slots.iter().zip(&mut self.seen).zip(0..).filter_map(is_new).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_turn_is_busy_and_then_stuck_until_it_ends() {
        let watchdog = Arc::new(Watchdog::default());
        let mut samples = [Sample::default(); 2];
        let mut check = |is_computing: bool| watchdog.check(&mut samples, |_, _| is_computing);
        let mut first = Watched::new(watchdog.clone(), CoreId(0));
        let mut second = Watched::new(watchdog.clone(), CoreId(1));
        assert!(!check(true) && !check(true), "idle");
        for _ in 0..3 {
            second.begin_turn();
            assert!(!check(true), "short turns");
        }
        assert!(!check(false), "asleep in a system call");
        assert_eq!(first.take_busy_cores(), []);
        assert!((2..CHECKS_UNTIL_STUCK).all(|_| check(true) && !watchdog.is_stuck()));
        assert_eq!((first.take_busy_cores(), first.take_busy_cores()), (vec![CoreId(1)], vec![]));
        assert!(!check(true) && watchdog.is_stuck());
        second.end_turn();
        assert!(!check(true) && !watchdog.is_stuck());
    }

    #[test]
    fn a_worker_is_slow_by_its_cpu_time_and_only_until_its_flush_ends() {
        let watchdog = Arc::new(Watchdog::default());
        let mut samples = [Sample::default()];
        let mut worker = Watched::new(watchdog.clone(), CoreId(0));
        worker.begin_turn();
        let mut is_slow_after = |spent: u64| {
            watchdog.check(&mut samples, |_, ticks| {
                *ticks += spent;
                true
            });
            worker.is_slow(CoreId(0))
        };
        assert!(!is_slow_after(500) && !is_slow_after(500), "the time of earlier turns");
        assert!((0..100).all(|_| !is_slow_after(0)), "it waits for a CPU");
        assert!(is_slow_after(SLOW_CPU_TICKS));
        worker.flushed();
        assert!(!worker.is_slow(CoreId(0)) && !is_slow_after(1));
    }

    #[test]
    fn the_state_and_cpu_time_of_a_thread_are_read() {
        let stat = "77 (a) b) S 1 2 3 4 5 6 7 8 9 10 110 12 13 14";
        assert_eq!(parse_stat(stat), Some((false, 122)));
        let watched = Watched::new(Arc::default(), CoreId(0));
        watched.attach();
        let own = std::fs::read_to_string(watched.slot().thread.get().expect("Linux has it").join("stat"))
            .expect("readable");
        std::assert_matches!(parse_stat(&own), Some((true, _)), "this thread is running");
    }
}
