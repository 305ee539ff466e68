//! Offers the servers more requests than they can serve. Measures the latency of a probe client,
//! the rejections, the servers' memory, and how soon throughput recovers.
//!
//! 1. The probe runs alone.
//! 2. A closed loop of pipelined requests measures the capacity.
//! 3. An open loop offers a multiple of the capacity at a constant rate, while the probe runs.
//! 4. The closed loop runs again until throughput has recovered.
//!
//! The open loop models clients that do not wait for replies. If a socket is full, its connection
//! buffers requests up to a limit. Further requests are skipped and counted.
//!
//! The probe has its own thread, so that a busy generator does not add to the measured latency.

use super::probe::Probe;
use super::{Stats, Target, new_poll, poll_events};
use crate::connection::{Connection, Reply};
use crate::keys::{key, value};
use crate::processes;
use crate::session::Outcome;
use mio::{Events, Poll};
use seeded::Random;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// The limit of the send buffer of each connection.
const MAX_UNSENT_BYTES: usize = 1024 * 1024;
/// The closed loop measures throughput in windows of this length.
const WINDOW: Duration = Duration::from_millis(500);
/// Throughput has recovered when it reaches this fraction of the capacity.
const RECOVERED_FRACTION: f64 = 0.9;
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(30);
/// The longest wait for replies, and so the interval between batches of the open loop.
const POLL_INTERVAL: Duration = Duration::from_millis(1);
const MEMORY_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The probe's pause between a reply and its next request.
const PROBE_PAUSE: Duration = Duration::from_millis(2);

/// The parameters of the scenario.
#[derive(Clone, Debug)]
pub struct Options {
    /// The number of connections, without the probe.
    pub connections: usize,
    /// Requests in flight per connection in the closed loop.
    pub pipeline: usize,
    /// The offered load, as a multiple of the capacity.
    pub factor: f64,
    /// Whether to send reads instead of writes. The keys must exist.
    pub reads: bool,
    /// The number of distinct keys.
    pub keys: u64,
    /// The size of each value.
    pub value_bytes: u32,
    /// The unmeasured time before the capacity is measured.
    pub warmup: Duration,
    /// The duration of each of the first three phases.
    pub duration: Duration,
    /// Local server processes whose memory is measured.
    pub pids: Vec<u32>,
}

/// The results of the scenario.
#[derive(Debug)]
pub struct Results {
    /// The median throughput of the closed loop, in requests per second.
    pub capacity: f64,
    /// The probe without other load.
    pub probe_idle: Stats,
    /// The probe during the overload.
    pub probe_loaded: Stats,
    /// The resident memory of the servers before the overload.
    pub resident_mib_before: f64,
    /// The overload phase.
    pub flood: Flood,
    /// The time from the end of the overload until throughput recovered. `None` if it did not
    /// recover within 30 s.
    pub recovery: Option<Duration>,
}

/// The counters of the overload phase.
#[derive(Debug, Default)]
pub struct Flood {
    /// The measured time.
    pub duration: Duration,
    /// Requests that were queued for sending.
    pub offered: u64,
    /// Requests that were skipped because a send buffer was full.
    pub skipped: u64,
    /// Successful requests.
    pub completed: u64,
    /// The number of error replies by message.
    pub rejections: BTreeMap<String, u64>,
    /// Requests that were still in flight at the end.
    pub in_flight: usize,
    /// The peak resident memory of the servers.
    pub peak_resident_mib: f64,
}

/// Runs the scenario.
///
/// # Errors
/// A connection failed, or the probe timed out or read a wrong value.
pub fn run(target: &Target, options: &Options) -> Result<Results, String> {
    let (probe_idle, ()) = with_probe(target, options, || {
        std::thread::sleep(options.duration);
        Ok(())
    })?;
    let capacity = Pool::connect(target, options)?.capacity()?;
    let resident_mib_before = processes::resident_mib(&options.pids);
    let (probe_loaded, flood) =
        with_probe(target, options, || Pool::connect(target, options)?.flood(capacity * options.factor))?;
    let recovery = Pool::connect(target, options)?.recovery(capacity)?;
    Ok(Results { capacity, probe_idle, probe_loaded, resident_mib_before, flood, recovery })
}

/// Runs `phase` while the probe sends requests from another thread.
fn with_probe<T>(
    target: &Target,
    options: &Options,
    phase: impl FnOnce() -> Result<T, String>,
) -> Result<(Stats, T), String> {
    let stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let probe = scope.spawn(|| run_probe(target, options, &stop));
        let result = phase();
        stop.store(true, Ordering::Relaxed);
        let stats = probe.join().map_err(|_| "the probe thread panicked".to_owned())?;
        Ok((stats?, result?))
    })
}

fn run_probe(target: &Target, options: &Options, stop: &AtomicBool) -> Result<Stats, String> {
    let mut probe = Probe::connect(target, options.value_bytes)?;
    let mut rng = Random::new(0);
    loop {
        let number = rng.below(options.keys);
        probe.request(!options.reads, &key(&[], number), number)?;
        if stop.load(Ordering::Relaxed) {
            return Ok(probe.stats);
        }
        std::thread::sleep(PROBE_PAUSE);
    }
}

/// The connections of one phase.
struct Pool<'a> {
    options: &'a Options,
    poll: Poll,
    events: Events,
    connections: Vec<Connection>,
    rng: Random,
    replies: Vec<Reply>,
}

impl<'a> Pool<'a> {
    fn connect(target: &Target, options: &'a Options) -> Result<Pool<'a>, String> {
        let mut poll = new_poll()?;
        let connections = target.connect_all(&mut poll, options.connections)?;
        let events = Events::with_capacity(1024);
        Ok(Pool { options, poll, events, connections, rng: Random::new(0), replies: Vec::new() })
    }

    fn send(&mut self, index: usize) {
        let connection = &mut self.connections[index];
        let number = self.rng.below(self.options.keys);
        if self.options.reads {
            connection.get(&key(&[], number), number);
        } else {
            connection.set(&key(&[], number), &value(number, self.options.value_bytes), number);
        }
    }

    /// Flushes all connections, waits briefly, and passes each reply to `on_reply` with the index
    /// of its connection.
    fn exchange(&mut self, mut on_reply: impl FnMut(usize, Outcome)) -> Result<(), String> {
        self.connections.iter_mut().try_for_each(Connection::flush)?;
        poll_events(&mut self.poll, &mut self.events, POLL_INTERVAL)?;
        for event in &self.events {
            let index = event.token().0;
            self.connections[index].receive(&mut self.replies)?;
            for reply in self.replies.drain(..) {
                on_reply(index, reply.outcome);
            }
        }
        Ok(())
    }

    /// Sends a new request for each reply. `on_window` receives the throughput of each `WINDOW` in
    /// requests per second, and returns whether to stop.
    fn closed_loop(mut self, mut on_window: impl FnMut(f64) -> bool) -> Result<(), String> {
        let pipeline = self.options.pipeline;
        let mut idle: Vec<usize> =
            (0..self.connections.len()).flat_map(|index| std::iter::repeat_n(index, pipeline)).collect();
        let mut window_start = Instant::now();
        let mut completed = 0_u64;
        loop {
            for index in idle.drain(..) {
                self.send(index);
            }
            self.exchange(|index, outcome| {
                idle.push(index);
                completed += u64::from(!matches!(outcome, Outcome::Rejected(_)));
            })?;
            if window_start.elapsed() >= WINDOW {
                if on_window(completed as f64 / window_start.elapsed().as_secs_f64()) {
                    return Ok(());
                }
                window_start = Instant::now();
                completed = 0;
            }
        }
    }

    /// Returns the median throughput after the warmup.
    fn capacity(self) -> Result<f64, String> {
        let start = Instant::now();
        let options = self.options;
        let mut windows = Vec::new();
        self.closed_loop(|rate| {
            let elapsed = start.elapsed();
            if elapsed >= options.warmup {
                windows.push(rate);
            }
            elapsed >= options.warmup + options.duration
        })?;
        windows.sort_by(f64::total_cmp);
        Ok(windows[windows.len() / 2])
    }

    /// Offers `rate` requests per second, regardless of replies.
    fn flood(mut self, rate: f64) -> Result<Flood, String> {
        let pids = &self.options.pids;
        let mut flood = Flood { peak_resident_mib: processes::resident_mib(pids), ..Flood::default() };
        let start = Instant::now();
        let mut memory_checked_at = Instant::now();
        while start.elapsed() < self.options.duration {
            let due = (start.elapsed().as_secs_f64() * rate) as u64;
            for request in flood.offered + flood.skipped..due {
                let index = request as usize % self.connections.len();
                if self.connections[index].unsent_bytes() < MAX_UNSENT_BYTES {
                    self.send(index);
                    flood.offered += 1;
                } else {
                    flood.skipped += 1;
                }
            }
            self.exchange(|_, outcome| match outcome {
                Outcome::Rejected(message) => *flood.rejections.entry(message).or_default() += 1,
                _ => flood.completed += 1,
            })?;
            if memory_checked_at.elapsed() >= MEMORY_POLL_INTERVAL {
                memory_checked_at = Instant::now();
                flood.peak_resident_mib = flood.peak_resident_mib.max(processes::resident_mib(pids));
            }
        }
        flood.duration = start.elapsed();
        flood.in_flight = self.connections.iter().map(Connection::in_flight).sum();
        Ok(flood)
    }

    /// Returns the time until the start of the first window in which throughput has recovered.
    fn recovery(self, capacity: f64) -> Result<Option<Duration>, String> {
        let start = Instant::now();
        let mut recovery = None;
        self.closed_loop(|rate| {
            recovery =
                (rate >= RECOVERED_FRACTION * capacity).then(|| start.elapsed().saturating_sub(WINDOW));
            recovery.is_some() || start.elapsed() >= RECOVERY_TIMEOUT
        })?;
        Ok(recovery)
    }
}
