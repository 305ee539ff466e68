//! The loads of `quartet bench`: reads and writes of one kind of mix, as fast as they are answered
//! or at a fixed rate.
//!
//! At a fixed rate a request is *due* at a certain moment, whatever the servers do, and its latency
//! counts from then. So a server that stands still makes all requests slow that would have come
//! meanwhile, and not only those that were on their way (*coordinated omission*).
//!
//! A connection that breaks ends the run, because a figure with a gap in it means nothing.

use crate::connection::Connection;
use crate::histogram::Histogram;
use crate::keys::{Spread, key, value};
use crate::processes;
use crate::session::{Outcome, Session};
use crate::zipf::{Zipf, scattered};
use mio::{Events, Poll, Token};
use proto::slots::slot_of;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

/// Servers that say nothing for so long end the run.
const PATIENCE: Duration = Duration::from_secs(30);
/// Requests that are on their way on each connection while the keys are written.
const LOADED_AT_ONCE: usize = 16;
/// Requests that may be due and not sent. Beyond that the servers cannot do what is asked.
const MAX_DUE: u64 = 1_000_000;
/// A range has up to so many keys, as in YCSB.
const LONGEST_SCAN: u64 = 100;

/// Which keys come how often.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Choice {
    /// Each as often as the others.
    Uniform,
    /// A few very often.
    Zipfian,
    /// The newest very often. New keys are added.
    Latest,
}

/// A load.
#[derive(Clone, Debug)]
pub struct Load {
    /// The connections are spread over them in turn.
    pub addresses: Vec<SocketAddr>,
    /// For each slot the place of its leader among the addresses. Unless this is empty, a
    /// connection draws uniform keys of its own node, as a client does that follows `CLUSTER
    /// SLOTS`.
    pub leaders: Vec<usize>,
    /// How many connections.
    pub connections: usize,
    /// Requests on their way on each of them.
    pub pipeline: usize,
    /// How much is read, from 0 to 1.
    pub reads: f64,
    /// Whether a write first reads its key.
    pub reads_before_writes: bool,
    /// Whether a read is of a range of keys, and a write of a new one.
    pub scans: bool,
    /// Which keys.
    pub choice: Choice,
    /// So many keys are there at the beginning.
    pub keys: u64,
    /// The length of each value.
    pub value_bytes: u32,
    /// Requests a second; `None` for as many as are answered.
    pub rate: Option<f64>,
    /// Time that does not count, and time that does.
    pub spans: (Duration, Duration),
}

/// What was done.
#[derive(Debug)]
pub struct Figures {
    /// The time that counts.
    pub span: Duration,
    /// Latencies of reads.
    pub reads: Histogram,
    /// Latencies of writes.
    pub writes: Histogram,
    /// Reads that found nothing.
    pub absent: u64,
    /// Requests that were refused.
    pub errors: u64,
    /// What the first of them was told.
    pub first_error: Option<String>,
    /// Processor time of this process.
    pub own: Duration,
    /// For each second: how many requests were answered, and the 99th percentile in microseconds.
    pub seconds: Vec<(u64, f64)>,
}

/// A request that is on its way.
#[derive(Clone, Copy, Debug)]
struct Asked {
    due: Instant,
    number: u64,
    /// The read before a write.
    then_writes: bool,
}

struct Run<'a> {
    load: &'a Load,
    connections: Vec<Connection>,
    poll: Poll,
    /// By the tag of the request.
    asked: Vec<Asked>,
    free: Vec<usize>,
    spread: Spread,
    zipf: Zipf,
    /// For each address the keys that it leads.
    led: Vec<Vec<u64>>,
    /// Keys that are there, with those that were added.
    keys: u64,
}

impl Run<'_> {
    fn open<'a>(load: &'a Load, session: &dyn Fn(SocketAddr) -> Session) -> Result<Run<'a>, String> {
        let poll = Poll::new().map_err(|error| error.to_string())?;
        let addresses = load.addresses.iter().cycle().take(load.connections).enumerate();
        let open = |(index, address): (usize, &SocketAddr)| {
            Connection::open(&poll, Token(index), *address, session(*address))
                .map_err(|error| format!("{address}: {error}"))
        };
        let connections = addresses.map(open).collect::<Result<Vec<_>, _>>()?;
        let (asked, free, spread) = (Vec::new(), Vec::new(), Spread::new());
        let zipf = Zipf::new(if load.choice == Choice::Uniform { 1 } else { load.keys });
        let mut led = vec![Vec::new(); load.addresses.len()];
        for number in (0..load.keys).take_while(|_| !load.leaders.is_empty()) {
            led[load.leaders[usize::from(slot_of(&key(&[], number)).0)]].push(number);
        }
        Ok(Run { led, load, connections, poll, asked, free, spread, zipf, keys: load.keys })
    }

    fn tag(&mut self, asked: Asked) -> u64 {
        let at = self.free.pop().unwrap_or_else(|| {
            self.asked.push(asked);
            self.asked.len() - 1
        });
        self.asked[at] = asked;
        at as u64
    }

    fn write(&mut self, connection: usize, number: u64, due: Instant) {
        let tag = self.tag(Asked { due, number, then_writes: false });
        self.connections[connection].set(&key(&[], number), &value(number, self.load.value_bytes), tag);
    }

    /// Makes the next request on this connection. It was due at this moment.
    fn ask(&mut self, connection: usize, due: Instant) {
        let is_read = (self.spread.below(1 << 32) as f64) < self.load.reads * (1_u64 << 32) as f64;
        let number = match self.load.choice {
            choice if !is_read && (choice == Choice::Latest || self.load.scans) => {
                self.keys += 1;
                self.keys - 1
            }
            Choice::Uniform => match &self.led[connection % self.led.len()][..] {
                [] => self.spread.below(self.keys),
                own => own[self.spread.below(own.len() as u64) as usize],
            },
            Choice::Zipfian => scattered(self.zipf.draw(&mut self.spread), self.load.keys),
            Choice::Latest => self.keys - 1 - self.zipf.draw(&mut self.spread),
        };
        let then_writes = !is_read && self.load.reads_before_writes;
        if is_read || then_writes {
            let tag = self.tag(Asked { due, number, then_writes });
            if self.load.scans {
                let end = self.keys.min(number + 1 + self.spread.below(LONGEST_SCAN));
                return self.connections[connection].scan(number..end, tag);
            }
            self.connections[connection].get(&key(&[], number), tag);
        } else {
            self.write(connection, number, due);
        }
    }

    /// Takes the answers that are there. `each` gets the request, the connection, and the outcome.
    fn answers(
        &mut self,
        wait: Duration,
        mut each: impl FnMut(&mut Self, Asked, usize, Outcome),
    ) -> Result<(), String> {
        let mut events = Events::with_capacity(1024);
        self.poll.poll(&mut events, Some(wait)).map_err(|error| error.to_string())?;
        let mut landed = Vec::new();
        for event in &events {
            let index = event.token().0;
            let address = self.load.addresses[index % self.load.addresses.len()];
            let broke = |words| format!("{address}: {words}");
            self.connections[index].receive(&mut landed).map_err(broke)?;
            for answer in landed.drain(..) {
                let tag = answer.tag as usize;
                self.free.push(tag);
                let asked = self.asked[tag];
                each(self, asked, index, answer.outcome);
            }
            self.connections[index].flush().map_err(broke)?;
        }
        let is_silent = |one: &Connection| one.waits_since().is_some_and(|since| since.elapsed() >= PATIENCE);
        if events.is_empty() && self.connections.iter().any(is_silent) {
            return Err(format!("no answer for {} s", PATIENCE.as_secs()));
        }
        Ok(())
    }
}

/// Writes every key once. `progress` hears how many are written.
///
/// # Errors
/// A connection broke, or a write was refused.
pub fn fill(
    load: &Load,
    session: &dyn Fn(SocketAddr) -> Session,
    mut progress: impl FnMut(u64),
) -> Result<(), String> {
    let mut run = Run::open(load, session)?;
    let (mut next, mut done, mut refused) = (0, 0, None);
    for index in (0..run.connections.len()).cycle().take(run.connections.len() * LOADED_AT_ONCE) {
        if next < load.keys {
            run.write(index, next, Instant::now());
            next += 1;
        }
    }
    while done < load.keys && refused.is_none() {
        run.answers(Duration::from_millis(20), |run, _, index, outcome| {
            done += 1;
            if let Outcome::Refused(words) = outcome {
                refused.get_or_insert(words);
            }
            if next < load.keys {
                run.write(index, next, Instant::now());
                next += 1;
            }
        })?;
        progress(done);
    }
    refused.map_or(Ok(()), Err)
}

/// Makes the load. `progress` hears how much of the time is over, and how many requests were
/// answered in the last second.
///
/// # Errors
/// A connection broke, the servers were silent, or they are much too slow for the rate.
pub fn run(
    load: &Load,
    session: &dyn Fn(SocketAddr) -> Session,
    mut progress: impl FnMut(Duration, u64),
) -> Result<Figures, String> {
    let mut run = Run::open(load, session)?;
    let (warmup, span) = load.spans;
    let mut begun = Instant::now();
    let mut own = processes::cpu_seconds("self");
    let mut figures = Figures::none();
    let (mut second, mut of_second, mut is_warm) = (Histogram::new(), 0, false);
    if load.rate.is_none() {
        for index in 0..run.connections.len() {
            (0..load.pipeline).for_each(|_| run.ask(index, Instant::now()));
        }
    }
    // At a rate: how many requests have been made, and the connection that is next.
    let (first_due, mut made, mut turn) = (Instant::now(), 0_u64, 0);
    loop {
        let mut wait = Duration::from_millis(20);
        if let Some(rate) = load.rate {
            let due = (first_due.elapsed().as_secs_f64() * rate) as u64;
            if due - made > MAX_DUE {
                return Err(format!("the servers do not keep up with {rate} requests a second"));
            }
            let mut busy = 0;
            while made < due && busy < run.connections.len() {
                if run.connections[turn].in_flight() < load.pipeline {
                    run.ask(turn, first_due + Duration::from_secs_f64(made as f64 / rate));
                    made += 1;
                    busy = 0;
                } else {
                    busy += 1;
                }
                turn = (turn + 1) % run.connections.len();
            }
            for connection in &mut run.connections {
                connection.flush()?;
            }
            wait = Duration::from_micros(200);
        }
        let is_closed = load.rate.is_none();
        run.answers(wait, |run, asked, index, outcome| {
            let Asked { due, number, then_writes } = asked;
            if then_writes && !matches!(outcome, Outcome::Refused(_)) {
                return run.write(index, number, due);
            }
            if figures.add(outcome, due.elapsed()) {
                second.record(due.elapsed().as_nanos() as u64);
                of_second += 1;
            }
            if is_closed {
                run.ask(index, Instant::now());
            }
        })?;
        if !is_warm && begun.elapsed() >= warmup {
            (is_warm, begun, own) = (true, Instant::now(), processes::cpu_seconds("self"));
            (figures, second, of_second) = (Figures::none(), Histogram::new(), 0);
        }
        let passed = begun.elapsed();
        let is_over = is_warm && passed >= span;
        if is_warm
            && (passed.as_secs() as usize > figures.seconds.len() || is_over && figures.seconds.is_empty())
        {
            figures.seconds.push((of_second, second.quantile_us(0.99)));
            (second, of_second) = (Histogram::new(), 0);
        }
        if is_warm {
            progress(passed, figures.seconds.last().map_or(of_second, |(count, _)| *count));
        }
        if is_over {
            figures.span = passed;
            figures.own = Duration::from_secs_f64((processes::cpu_seconds("self") - own).max(0.0));
            return Ok(figures);
        }
    }
}

impl Figures {
    fn none() -> Figures {
        Figures {
            span: Duration::ZERO,
            reads: Histogram::new(),
            writes: Histogram::new(),
            absent: 0,
            errors: 0,
            first_error: None,
            own: Duration::ZERO,
            seconds: Vec::new(),
        }
    }

    /// Counts an answer. Returns whether it was one, and no refusal.
    fn add(&mut self, outcome: Outcome, took: Duration) -> bool {
        let ns = took.as_nanos() as u64;
        match outcome {
            Outcome::Refused(words) => {
                self.errors += 1;
                self.first_error.get_or_insert(words);
                return false;
            }
            Outcome::Written => self.writes.record(ns),
            Outcome::Value(_) => self.reads.record(ns),
            Outcome::Absent => {
                self.absent += 1;
                self.reads.record(ns);
            }
        }
        true
    }
}
