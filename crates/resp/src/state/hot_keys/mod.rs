//! `HOTKEYS`: each worker tracks the keys of its clients' commands.
//!
//! A command's time and bytes are divided among its keys, and `heaviest` keeps the largest sums.
//! `report` merges the workers and the nodes. Without tracking, a command costs one comparison.

mod heaviest;
mod options;
mod report;

pub(crate) use report::Report;

use crate::Host;
use crate::connection::pipeline::Answered;
use bytes::Bytes;
use heaviest::Heaviest;
use options::Options;
use proto::commands::{Family, inner_command, resolve, table};
use proto::time::{Mono, Now};
use proto::values::reply::Reply;
use proto::values::slots::slot_of;
use report::{Totals, add};
use std::time::Duration;

/// One worker's state.
#[derive(Debug, Default)]
pub(crate) struct HotKeys {
    /// It tracks keys until this time.
    until: Mono,
    tracker: Option<Box<Tracker>>,
}

#[derive(Debug)]
struct Tracker {
    options: Options,
    began: Now,
    /// The process's CPU times at the start, and at the end once that is noticed.
    cpu_ms: ([u64; 2], Option<[u64; 2]>),
    commands: u64,
    totals: Totals,
    keys: [Heaviest; 2],
}

fn cpu_ms(host: &dyn Host) -> [u64; 2] {
    <[f64; 2]>::from(host.cpu_s()).map(|seconds| (seconds * 1_000.0) as u64)
}

impl HotKeys {
    #[inline]
    pub(crate) fn is_tracking(&self, now: Mono) -> bool {
        now < self.until
    }

    /// Records a command that has taken this long.
    #[inline]
    pub(crate) fn record(&mut self, command: &Answered, took: Duration, now: Mono) {
        if self.is_tracking(now)
            && let Some(tracker) = &mut self.tracker
        {
            tracker.record(command, took);
        }
    }

    /// Notices the end of the tracking.
    pub(crate) fn poll(&mut self, host: &dyn Host, now: Mono) {
        if let Some(tracker) = &mut self.tracker
            && now >= self.until
        {
            tracker.cpu_ms.1.get_or_insert_with(|| cpu_ms(host));
        }
    }

    /// Runs a subcommand on all workers of a node. `GET` returns a part for [`Report::reply`].
    pub(crate) fn run(mut workers: Vec<&mut HotKeys>, argv: &[Bytes], host: &dyn Host, now: Now) -> Reply {
        match (&argv[1].to_ascii_lowercase()[..], now.mono < workers[0].until) {
            (b"start", true) => return Reply::error("ERR hotkey tracking session already in progress"),
            (b"start", false) => match Options::parse(&argv[2..]) {
                Ok(options) => {
                    for worker in workers {
                        worker.start(options.clone(), host, now);
                    }
                }
                Err(why) => return Reply::error(format!("ERR {why}")),
            },
            (b"stop", true) => {
                for worker in &mut workers {
                    worker.until = now.mono;
                }
                workers[0].poll(host, now.mono);
            }
            (b"stop", false) => return Reply::Nil,
            (b"reset", true) => {
                return Reply::error("ERR hotkey tracking session in progress, stop tracking first");
            }
            (b"reset", false) => {
                for worker in workers {
                    worker.tracker = None;
                }
            }
            _ => {
                let reports = workers.iter().filter_map(|worker| worker.report(host, now.mono));
                // The workers are one process.
                let all = reports.reduce(|all, next| all.join(Report { cpu_ms: [0; 2], ..next }));
                return all.map_or(Reply::Nil, Report::encode);
            }
        }
        Reply::OK
    }

    fn start(&mut self, options: Options, host: &dyn Host, began: Now) {
        self.until =
            options.duration_s.map_or(Mono(u64::MAX), |seconds| began.mono + Duration::from_secs(seconds));
        let (commands, totals, keys) = Default::default();
        self.tracker =
            Some(Box::new(Tracker { options, began, cpu_ms: (cpu_ms(host), None), commands, totals, keys }));
    }

    fn report(&self, host: &dyn Host, now: Mono) -> Option<Report> {
        let Tracker { options, began, cpu_ms: (first, last), totals, keys, .. } = self.tracker.as_deref()?;
        let last = last.unwrap_or_else(|| cpu_ms(host));
        Some(Report {
            options: options.clone(),
            is_active: now < self.until,
            start_ms: began.wall_ms,
            duration_ms: (now.min(self.until) - began.mono).as_millis() as u64,
            cpu_ms: [0, 1].map(|at| last[at].saturating_sub(first[at])),
            totals: *totals,
            keys: keys.each_ref().map(|keys| keys.sums().map(|(key, sum)| (key.clone(), sum)).collect()),
        })
    }
}

impl Tracker {
    fn record(&mut self, command: &Answered, took: Duration) {
        let queued = command.inner.iter().flat_map(|(calls, _)| &calls.queued);
        let queued_bytes: usize = queued.clone().flat_map(|line| &line.argv).map(Bytes::len).sum();
        let amounts = [took.as_micros() as u64, (command.bytes + queued_bytes) as u64];
        add(&mut self.totals.all, amounts);
        self.commands += 1;
        // A fixed stride could fall in step with an application's commands.
        let is_sampled =
            xxhash_rust::xxh3::xxh3_64(&self.commands.to_le_bytes()).is_multiple_of(self.options.sample);
        if command.words.is_empty() || !is_sampled && self.options.slots.is_empty() {
            return;
        }
        let own = match &table()[command.row] {
            row if !matches!(row.family, Family::Wrapper) => Some((row, &command.words[..])),
            _ => inner_command(&command.words).and_then(|argv| Some((resolve(argv).ok()?, argv))),
        };
        let own = own.map(|(row, argv)| (row, argv, command.database));
        let mut keys: Vec<Bytes> = Vec::new();
        for (row, argv, database) in queued.map(|line| (line.row, &line.argv[..], line.database)).chain(own) {
            keys.extend(row.key_positions(argv).into_iter().map(|at| database.stored(&argv[at])));
        }
        let shares = amounts.map(|amount| amount.div_ceil(keys.len().max(1) as u64));
        let Options { slots, metrics, .. } = &self.options;
        for key in keys.iter().filter(|key| slots.is_empty() || slots.contains(&slot_of(key).0)) {
            add(&mut self.totals.selected, shares);
            if is_sampled {
                add(&mut self.totals.sampled, shares);
                for at in (0..2).filter(|at| metrics[*at]) {
                    self.keys[at].add(key, shares[at]);
                }
            }
        }
    }
}
