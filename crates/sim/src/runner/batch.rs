//! Runs many seeds on a few threads. Each run uses one thread, and runs share nothing.
//!
//! Seeds start in order. Results arrive in completion order, which does not affect the summary.
//!
//! Not here: time. The caller decides when to stop.

use crate::coverage::Coverage;
use crate::drills::DrillCounts;
use crate::runner::{Options, RunResult, run};
use crate::world::schedule::SECOND;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Mutex;
use std::sync::mpsc;
use std::thread;

/// Runs these seeds, and takes each from the iterator only when a thread is free. It passes every
/// result to `each` on the calling thread, which returns whether to continue.
pub fn run_seeds(
    seeds: impl Iterator<Item = u64> + Send,
    threads: usize,
    options: Options,
    mut each: impl FnMut(RunResult) -> bool,
) {
    if threads == 1 {
        // A second thread would begin another run before `each` can stop it.
        seeds.map(|seed| run(seed, options)).all(each);
        return;
    }
    let next = Mutex::new(Some(seeds.fuse()));
    let (results, inbox) = mpsc::sync_channel(threads);
    thread::scope(|scope| {
        for _ in 0..threads {
            let next = &next;
            let results = results.clone();
            scope.spawn(move || {
                loop {
                    let seed = next
                        .lock()
                        .expect("no thread panics with the lock held")
                        .as_mut()
                        .and_then(Iterator::next);
                    if seed.is_none_or(|seed| results.send(run(seed, options)).is_err()) {
                        return;
                    }
                }
            });
        }
        drop(results);
        for result in inbox {
            if !each(result) {
                *next.lock().expect("no thread panics with the lock held") = None;
            }
        }
    });
}

/// The summary of a batch.
#[derive(Clone, Debug, Default)]
pub struct Summary {
    /// How many runs there were.
    pub runs: u64,
    /// Operations that clients began.
    pub operations: u64,
    /// The runs and their events, by kind of world.
    aims: BTreeMap<&'static str, (u64, u64)>,
    /// Virtual time, in nanoseconds.
    pub virtual_ns: u64,
    acknowledged: u64,
    failed: u64,
    unknown: u64,
    repeats: u64,
    events: u64,
    comparisons: u64,
    places: u64,
    numbered: u64,
    contents: u64,
    keys: u64,
    keys_by_one: u64,
    keys_by_none: u64,
    sequential_reads: u64,
    weak: u64,
    weak_replies: u64,
    batches: Vec<u64>,
    contended: u64,
    drills: DrillCounts,
    actor_commands: u64,
    actor_successes: u64,
    user_changes: Vec<u64>,
    watched_changes: Vec<u64>,
    healing_ns: Vec<u64>,
    elections: Vec<u64>,
    /// The kinds of things that the runs have reached.
    pub coverage: Coverage,
}

impl Summary {
    /// Adds a run.
    pub fn add(&mut self, result: &RunResult) {
        let stats = &result.stats;
        self.runs += 1;
        self.virtual_ns += result.virtual_ns;
        self.operations += stats.operations;
        self.acknowledged += stats.acknowledged;
        self.failed += stats.failed;
        self.unknown += stats.unknown;
        self.repeats += stats.repeats;
        self.events += result.events;
        self.comparisons += result.evidence.comparisons;
        self.places += result.evidence.places;
        self.numbered += result.evidence.numbered;
        self.contents += result.evidence.contents;
        self.keys += result.checked.keys;
        self.keys_by_one += result.checked.by_one;
        self.keys_by_none += result.checked.by_none;
        self.sequential_reads += result.checked.sequential_reads;
        self.weak += stats.weak;
        self.weak_replies += result.checked.weak_replies;
        self.batches.push(stats.batches);
        self.contended += u64::from(stats.has_contended);
        self.actor_commands += result.usage.commands;
        self.actor_successes += result.usage.successes;
        self.drills.add(stats.drills);
        self.user_changes.push(result.evidence.user_changes);
        self.watched_changes.push(result.evidence.watched_changes);
        self.healing_ns.push(result.healing_ns);
        self.elections.push(result.coverage.elections);
        self.coverage.merge(&result.coverage);
        let kind = result.params.endurance.map_or(result.params.aim.word(), |it| it.case.name);
        let (runs, events) = self.aims.entry(kind).or_default();
        *runs += 1;
        *events += result.events;
    }
}

fn median(values: &[u64]) -> u64 {
    let mut sorted = values.to_vec();
    sorted.sort_unstable();
    sorted.get(sorted.len() / 2).copied().unwrap_or_default()
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "  {} runs, {} virtual seconds, {} events",
            self.runs,
            self.virtual_ns / SECOND,
            self.events
        )?;
        let share = |events: u64| 100 * events / self.events.max(1);
        let aims =
            self.aims.iter().map(|(aim, (runs, events))| format!("{aim} {runs} ({} %)", share(*events)));
        writeln!(f, "  worlds, with their share of the events: {}", aims.collect::<Vec<_>>().join(", "))?;
        writeln!(
            f,
            "  operations: {} started, {} acknowledged ({} below sequential), {} failed, {} unknown, {} retries",
            self.operations, self.acknowledged, self.weak, self.failed, self.unknown, self.repeats
        )?;
        writeln!(
            f,
            "  checked: {} keys ({} by one checker only, {} by none), {} sequential reads, {} weak replies, {} log entries, {} idempotent writes, {} replica comparisons, {} collection comparisons",
            self.keys,
            self.keys_by_one,
            self.keys_by_none,
            self.sequential_reads,
            self.weak_replies,
            self.places,
            self.numbered,
            self.comparisons,
            self.contents
        )?;
        writeln!(
            f,
            "  medians: {} elections, {}.{:03} s from healing to quiescence",
            median(&self.elections),
            median(&self.healing_ns) / SECOND,
            median(&self.healing_ns) % SECOND / 1_000_000
        )?;
        writeln!(
            f,
            "  sequencer: {} batches committed under faults in {} runs, waiting times checked in {} runs",
            self.batches.iter().sum::<u64>(),
            self.batches.iter().filter(|batches| **batches > 0).count(),
            self.contended
        )?;
        writeln!(f, "  actors: {} commands, {} successful calls", self.actor_commands, self.actor_successes)?;
        let DrillCounts { large_values, outages, lost_shards, full_memory, migrations } = self.drills;
        writeln!(
            f,
            "  drills: {large_values} with a large value, {outages} outages of {lost_shards} shards, {migrations} with a migration, {full_memory} at the memory limit"
        )?;
        writeln!(
            f,
            "  users: {} changes acknowledged in {} runs",
            self.user_changes.iter().sum::<u64>(),
            self.user_changes.iter().filter(|changes| **changes > 0).count()
        )?;
        writeln!(
            f,
            "  watches: {} changes checked in {} runs",
            self.watched_changes.iter().sum::<u64>(),
            self.watched_changes.iter().filter(|changes| **changes > 0).count()
        )?;
        self.coverage.fmt(f)
    }
}
