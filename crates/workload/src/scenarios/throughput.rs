//! Measures throughput and latency of a mix of reads and writes, in a closed loop or at a fixed
//! rate.
//!
//! At a fixed rate, each request has a scheduled time, and its latency counts from then. A server
//! stall therefore affects every request that was due during it, not only those in flight. This
//! avoids *coordinated omission*.
//!
//! A connection failure ends the run, because the results would be misleading.

use super::{Stats, Target, check_timeout, new_poll, poll_events};
use crate::connection::Connection;
use crate::histogram::Histogram;
use crate::keys::{key, member, set_key, value};
use crate::processes;
use crate::session::Outcome;
use crate::zipf::{Zipf, scramble};
use mio::{Events, Poll};
use proto::values::slots::slot_of;
use seeded::Random;
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// Requests in flight per connection during `fill`, unless their values exceed `FILL_BYTES`.
const FILL_PIPELINE: usize = 16;
const FILL_BYTES: usize = 1024 * 1024;
/// A fixed-rate run fails if more requests than this are overdue.
const MAX_BACKLOG: u64 = 1_000_000;
/// The maximum number of keys in a scan, as in YCSB.
const MAX_SCAN_KEYS: u64 = 100;
const POLL_INTERVAL: Duration = Duration::from_millis(20);
const FIXED_RATE_POLL_INTERVAL: Duration = Duration::from_micros(200);

/// How keys are selected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Distribution {
    /// All keys are equally likely.
    Uniform,
    /// A few keys are very popular.
    Zipfian,
    /// The newest keys are very popular, and writes insert new keys.
    Latest,
}

/// The commands that a run sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operations {
    /// Reads and writes of single keys.
    GetSet,
    /// Like `GetSet`, but each write first reads its key.
    ReadModifyWrite,
    /// Reads of key ranges, and writes that insert new keys.
    Scan,
    /// `SREM` and `SADD` of the members of one set. Not for etcd.
    Toggle,
}

/// The parameters of the scenario.
#[derive(Clone, Debug)]
pub struct Options {
    /// The number of connections.
    pub connections: usize,
    /// Requests in flight per connection.
    pub pipeline: usize,
    /// The commands to send.
    pub operations: Operations,
    /// The fraction of reads, from 0 to 1.
    pub reads: f64,
    /// How keys are selected.
    pub distribution: Distribution,
    /// The initial number of keys, or of set members for `Operations::Toggle`.
    pub keys: u64,
    /// Hash tags that are assigned to the keys round-robin. Scans and `leaders` ignore them.
    pub tags: Vec<String>,
    /// For each slot, the index of its leader among the target's addresses. If not empty, each
    /// connection uses uniform keys that its own node leads, as a cluster client does.
    pub leaders: Vec<usize>,
    /// The size of each value.
    pub value_bytes: u32,
    /// Requests per second, or `None` for a closed loop.
    pub rate: Option<f64>,
    /// The unmeasured time at the start.
    pub warmup: Duration,
    /// The measured time.
    pub duration: Duration,
    /// The run ends early once this file exists.
    pub until: Option<PathBuf>,
    /// Local server processes whose CPU time and memory are measured.
    pub pids: Vec<u32>,
}

impl Options {
    /// Returns options for uniform writes over 16 connections, as needed for [`fill`].
    pub fn new(keys: u64, value_bytes: u32) -> Options {
        Options {
            connections: 16,
            pipeline: 1,
            operations: Operations::GetSet,
            reads: 0.0,
            distribution: Distribution::Uniform,
            keys,
            tags: Vec::new(),
            leaders: Vec::new(),
            value_bytes,
            rate: None,
            warmup: Duration::ZERO,
            duration: Duration::ZERO,
            until: None,
            pids: Vec::new(),
        }
    }
}

/// The results of the scenario.
#[derive(Debug, Default)]
pub struct Results {
    /// The measured time.
    pub duration: Duration,
    /// The replies.
    pub stats: Stats,
    /// For each second, the number of successful requests and their p99 latency in microseconds.
    pub seconds: Vec<(u64, f64)>,
    /// The CPU time of this process, in seconds.
    pub generator_cpu_s: f64,
    /// The CPU time of the processes in `Options::pids`, in seconds.
    pub server_cpu_s: f64,
    /// Their resident memory at the end.
    pub server_resident_mib: f64,
}

/// A measurement in progress.
struct Recorder<'a> {
    pids: &'a [u32],
    start: Instant,
    /// The CPU times hold their values at the start until `finish`.
    results: Results,
    current_second: Histogram,
}

impl<'a> Recorder<'a> {
    fn start(pids: &'a [u32]) -> Recorder<'a> {
        let results = Results {
            generator_cpu_s: processes::own_cpu_seconds(),
            server_cpu_s: processes::cpu_seconds(pids),
            ..Results::default()
        };
        Recorder { pids, results, current_second: Histogram::default(), start: Instant::now() }
    }

    fn record(&mut self, outcome: Outcome, latency: Duration) {
        if self.results.stats.record(outcome, latency) {
            self.current_second.record(latency);
        }
    }

    /// Closes the current second if it is over. Returns the elapsed time.
    fn tick(&mut self) -> Duration {
        let elapsed = self.start.elapsed();
        if elapsed.as_secs() as usize > self.results.seconds.len() {
            self.close_second();
        }
        elapsed
    }

    fn close_second(&mut self) {
        let second = std::mem::take(&mut self.current_second);
        self.results.seconds.push((second.count(), second.quantile_us(0.99)));
    }

    fn finish(mut self) -> Results {
        let duration = self.tick();
        if self.results.seconds.is_empty() {
            self.close_second();
        }
        Results {
            duration,
            generator_cpu_s: (processes::own_cpu_seconds() - self.results.generator_cpu_s).max(0.0),
            server_cpu_s: (processes::cpu_seconds(self.pids) - self.results.server_cpu_s).max(0.0),
            server_resident_mib: processes::resident_mib(self.pids),
            ..self.results
        }
    }
}

/// A request in flight.
#[derive(Clone, Copy, Debug)]
struct Request {
    due: Instant,
    number: u64,
    /// Whether this is the read of a read-modify-write.
    then_writes: bool,
}

struct Generator<'a> {
    options: &'a Options,
    connections: Vec<Connection>,
    poll: Poll,
    /// Indexed by request tag.
    requests: Vec<Request>,
    free_tags: Vec<usize>,
    rng: Random,
    zipf: Zipf,
    /// For each address, the keys that its node leads.
    keys_by_leader: Vec<Vec<u64>>,
    /// For each connection, the set member that it has removed and adds next.
    removed_members: Vec<Option<u64>>,
    /// The number of keys, including inserted ones.
    keys: u64,
}

impl<'a> Generator<'a> {
    fn connect(target: &Target, options: &'a Options) -> Result<Generator<'a>, String> {
        let mut poll = new_poll()?;
        let connections = target.connect_all(&mut poll, options.connections)?;
        let mut keys_by_leader = vec![Vec::new(); target.addresses.len()];
        for number in (0..options.keys).take_while(|_| !options.leaders.is_empty()) {
            keys_by_leader[options.leaders[usize::from(slot_of(&key(&[], number)).0)]].push(number);
        }
        Ok(Generator {
            options,
            connections,
            poll,
            requests: Vec::new(),
            free_tags: Vec::new(),
            rng: Random::new(0),
            zipf: Zipf::new(if options.distribution == Distribution::Uniform { 1 } else { options.keys }),
            keys_by_leader,
            removed_members: vec![None; options.connections],
            keys: options.keys,
        })
    }

    fn tag(&mut self, request: Request) -> u64 {
        let at = self.free_tags.pop().unwrap_or_else(|| {
            self.requests.push(request);
            self.requests.len() - 1
        });
        self.requests[at] = request;
        at as u64
    }

    fn write(&mut self, connection: usize, number: u64, due: Instant) {
        let options = self.options;
        let tag = self.tag(Request { due, number, then_writes: false });
        self.connections[connection].set(
            &key(&options.tags, number),
            &value(number, options.value_bytes),
            tag,
        );
    }

    /// Removes a member from the set, or adds the last removed one again. Each connection uses its
    /// own members, so every request changes the set.
    fn toggle(&mut self, connection: usize, due: Instant) {
        let stride = self.connections.len() as u64;
        let removed = self.removed_members[connection].take();
        let number =
            removed.unwrap_or_else(|| self.rng.below(self.keys) / stride * stride + connection as u64);
        self.removed_members[connection] = removed.is_none().then_some(number);
        let set = set_key(&self.options.tags);
        let tag = self.tag(Request { due, number, then_writes: false });
        self.connections[connection].toggle(&set, &member(number), removed.is_some(), tag);
    }

    /// Queues the next request on a connection. `due` is its scheduled time.
    fn send(&mut self, connection: usize, due: Instant) {
        let options = self.options;
        if options.operations == Operations::Toggle {
            return self.toggle(connection, due);
        }
        let scans = options.operations == Operations::Scan;
        let is_read = (self.rng.below(1 << 32) as f64) < options.reads * (1_u64 << 32) as f64;
        let number = match options.distribution {
            distribution if !is_read && (distribution == Distribution::Latest || scans) => {
                self.keys += 1;
                self.keys - 1
            }
            Distribution::Uniform => match &self.keys_by_leader[connection % self.keys_by_leader.len()][..] {
                [] => self.rng.below(self.keys),
                own => own[self.rng.below(own.len() as u64) as usize],
            },
            Distribution::Zipfian => scramble(self.zipf.sample(&mut self.rng), options.keys),
            Distribution::Latest => self.keys - 1 - self.zipf.sample(&mut self.rng),
        };
        let then_writes = !is_read && options.operations == Operations::ReadModifyWrite;
        if !is_read && !then_writes {
            return self.write(connection, number, due);
        }
        let tag = self.tag(Request { due, number, then_writes });
        if scans {
            let end = self.keys.min(number + 1 + self.rng.below(MAX_SCAN_KEYS));
            self.connections[connection].scan(number..end, tag);
        } else {
            self.connections[connection].get(&key(&options.tags, number), tag);
        }
    }

    /// Waits up to `timeout` for replies. `on_reply` receives the request, the index of its
    /// connection, and the outcome.
    fn receive(
        &mut self,
        timeout: Duration,
        mut on_reply: impl FnMut(&mut Self, Request, usize, Outcome),
    ) -> Result<(), String> {
        let mut events = Events::with_capacity(1024);
        let mut replies = Vec::new();
        poll_events(&mut self.poll, &mut events, timeout)?;
        for event in &events {
            let index = event.token().0;
            self.connections[index].receive(&mut replies)?;
            for reply in replies.drain(..) {
                let tag = reply.tag as usize;
                self.free_tags.push(tag);
                let request = self.requests[tag];
                on_reply(self, request, index, reply.outcome);
            }
            self.connections[index].flush()?;
        }
        if events.is_empty() { self.connections.iter().try_for_each(check_timeout) } else { Ok(()) }
    }
}

/// Writes every key once. `progress` receives the number of keys written so far.
///
/// # Errors
/// A connection failed, or a write was rejected or timed out.
pub fn fill(target: &Target, options: &Options, mut progress: impl FnMut(u64)) -> Result<Results, String> {
    let mut generator = Generator::connect(target, options)?;
    let mut recorder = Recorder::start(&options.pids);
    let mut unwritten = 0..options.keys;
    let pipeline = (FILL_BYTES / options.value_bytes.max(1) as usize).clamp(1, FILL_PIPELINE);
    let connections = (0..options.connections).cycle().take(options.connections * pipeline);
    for (index, number) in connections.zip(unwritten.by_ref()) {
        generator.write(index, number, Instant::now());
    }
    let mut written = 0;
    while written < options.keys {
        generator.receive(POLL_INTERVAL, |generator, request, index, outcome| {
            written += 1;
            recorder.record(outcome, request.due.elapsed());
            if let Some(number) = unwritten.next() {
                generator.write(index, number, Instant::now());
            }
        })?;
        if let Some(message) = &recorder.results.stats.first_error {
            return Err(format!("cannot write the keys: {message}"));
        }
        recorder.tick();
        progress(written);
    }
    Ok(recorder.finish())
}

/// Runs the scenario. `progress` receives the measured time so far, and the number of requests that
/// succeeded in the last second.
///
/// # Errors
/// A connection failed, a request timed out, or the servers fell far behind the fixed rate.
pub fn run(
    target: &Target,
    options: &Options,
    mut progress: impl FnMut(Duration, u64),
) -> Result<Results, String> {
    let mut generator = Generator::connect(target, options)?;
    let mut recorder = Recorder::start(&options.pids);
    let mut is_warm = false;
    if options.rate.is_none() {
        for index in 0..options.connections {
            for _ in 0..options.pipeline {
                generator.send(index, Instant::now());
            }
        }
    }
    let start = Instant::now();
    let mut sent = 0_u64;
    let mut next_connection = 0;
    loop {
        let mut timeout = POLL_INTERVAL;
        if let Some(rate) = options.rate {
            let due = (start.elapsed().as_secs_f64() * rate) as u64;
            if due - sent > MAX_BACKLOG {
                return Err(format!("the servers cannot sustain {rate} requests per second; lower the rate"));
            }
            let mut busy = 0;
            while sent < due && busy < options.connections {
                if generator.connections[next_connection].in_flight() < options.pipeline {
                    generator.send(next_connection, start + Duration::from_secs_f64(sent as f64 / rate));
                    sent += 1;
                    busy = 0;
                } else {
                    busy += 1;
                }
                next_connection = (next_connection + 1) % options.connections;
            }
            generator.connections.iter_mut().try_for_each(Connection::flush)?;
            timeout = FIXED_RATE_POLL_INTERVAL;
        }
        generator.receive(timeout, |generator, request, index, outcome| {
            let Request { due, number, then_writes } = request;
            if then_writes && !matches!(outcome, Outcome::Rejected(_)) {
                return generator.write(index, number, due);
            }
            recorder.record(outcome, due.elapsed());
            if options.rate.is_none() {
                generator.send(index, Instant::now());
            }
        })?;
        if !is_warm {
            if start.elapsed() >= options.warmup {
                recorder = Recorder::start(&options.pids);
                is_warm = true;
            }
            continue;
        }
        let elapsed = recorder.tick();
        let last_second = recorder.results.seconds.last();
        progress(elapsed, last_second.map_or(recorder.current_second.count(), |(count, _)| *count));
        if elapsed >= options.duration || options.until.as_ref().is_some_and(|file| file.exists()) {
            return Ok(recorder.finish());
        }
    }
}
