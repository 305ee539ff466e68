//! The `sim` command: runs simulation seeds and prints the results. `runner::arguments` defines the
//! options and lists the exit codes.
//!
//! This is the only file in the crate that reads the real time, to measure speed and enforce time
//! limits. Real time never affects a run.

use sim::runner::arguments::Invocation;
use sim::runner::batch::{Sum, run_seeds};
use sim::params::overrides::Overrides;
use sim::runner::{Ended, Options, run_changed};
use sim::world::schedule::SECOND;
use sim::runner::shrink::shrink;
use sim::runner::verdict::Class;
use std::io::{Write, stderr, stdout};
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

/// The same allocator as in `quartet`. The system allocator took a tenth of the run time.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The exit code of a batch that did not reach what it should have.
const UNREACHED: u8 = 14;

fn main() -> ExitCode {
    let wanted = Invocation::parse_from(std::env::args_os()).unwrap_or_else(|error| error.exit());
    #[cfg(feature = "planted")]
    if let Some(bugs) = &wanted.planted_table {
        let is_over = |since: Instant| since.elapsed().as_secs() >= wanted.seconds;
        sim::runner::planted_table::print(
            bugs,
            &wanted.starts,
            wanted.seeds.unwrap_or(2_000),
            wanted.threads,
            || {
                let began = Instant::now();
                move || is_over(began)
            },
        );
        return ExitCode::SUCCESS;
    }
    ExitCode::from(match wanted.seed {
        Some(seed) if wanted.shrink => smallest(seed, wanted),
        Some(seed) => one(seed, &wanted),
        None => many(&wanted),
    })
}

/// Writes to stdout, ignoring a closed pipe.
fn say(text: &str) {
    let _ = stdout().write_all(text.as_bytes());
}

fn say_aside(text: &str) {
    let _ = stderr().write_all(text.as_bytes());
}

fn one(seed: u64, wanted: &Invocation) -> u8 {
    let options = wanted.options;
    let ended = run_changed(seed, &wanted.overrides, options);
    if options.with_shiviz {
        say(&ended.shiviz);
        return report(&ended, &wanted.overrides, options);
    }
    say(&format!("{}\n", ended.params));
    say(&ended.lines);
    let mut sum = Sum::default();
    sum.add(&ended);
    say(&format!("{sum}  fingerprint {:016x}\n", ended.fingerprint));
    if ended.failure.is_some() {
        return report(&ended, &wanted.overrides, options);
    }
    if !options.with_lines && run_changed(seed, &wanted.overrides, options).fingerprint != ended.fingerprint {
        say_aside(&format!("seed {seed}: two runs differ, so the core or the simulator is not deterministic\n"));
        return 13;
    }
    0
}

/// Shrinks a failing seed and prints the remaining world.
fn smallest(seed: u64, wanted: Invocation) -> u8 {
    let began = Instant::now();
    let is_over = || began.elapsed().as_secs() >= wanted.seconds;
    let options = Options { with_lines: false, with_shiviz: false, ..wanted.options };
    let before = run_changed(seed, &wanted.overrides, options);
    let Some(found) = shrink(seed, wanted.overrides, options, wanted.threads, &is_over) else {
        say(&format!("seed {seed} passes, so there is nothing to shrink\n"));
        return 0;
    };
    say(&format!(
        "before: {}\nafter:  {}\n  {} runs in {:.0} s\n\n",
        size(&before),
        size(&found.ended),
        found.tries,
        began.elapsed().as_secs_f64()
    ));
    report(&found.ended, &found.overrides, options)
}

/// How large a world was, up to its failure.
fn size(ended: &Ended) -> String {
    let left = &ended.params.left;
    let faults = match &left.only_faults {
        Some(only) => only.iter().filter(|fault| **fault > 0 && **fault <= ended.faults).count() as u64,
        None => ended.faults,
    };
    let clients = left.only_clients.as_ref().map_or(ended.params.workload.clients, |only| only.len());
    format!(
        "{} nodes, {} shards, {faults} faults, {clients} clients, {} operations, {} events, {}.{:03} s",
        ended.params.nodes,
        ended.params.shards,
        ended.story.operations,
        ended.events,
        ended.virtual_ns / SECOND,
        ended.virtual_ns % SECOND / 1_000_000
    )
}

fn many(wanted: &Invocation) -> u8 {
    let began = Instant::now();
    let budget = wanted.minutes.map(|minutes| Duration::from_secs(60 * minutes));
    let count = wanted.seeds.unwrap_or(u64::MAX);
    let stop =
        move |handed_out| handed_out >= count || budget.is_some_and(|budget| began.elapsed() >= budget);
    let mut sum = Sum::default();
    let mut gravest = None;
    let mut failed = Vec::new();
    run_seeds(wanted.from, wanted.threads, wanted.options, stop, |ended| {
        sum.add(&ended);
        if let Some(failure) = &ended.failure {
            failed.push(ended.params.seed);
            gravest = gravest.max(Some(failure.class));
            report(&ended, &wanted.overrides, wanted.options);
        }
        if sum.runs.is_multiple_of(100) {
            say_aside(&format!("sim: {} seeds, {} failed\n", sum.runs, failed.len()));
        }
        gravest.is_none() || wanted.keep_going
    });
    let seconds = began.elapsed().as_secs_f64();
    say(&format!("sim: seeds from {}, {seconds:.1} s on {} threads\n{sum}", wanted.from, wanted.threads));
    say(&format!(
        "  speed: {:.0} seeds a minute, {:.0} virtual seconds and {:.0} operations a second\n",
        sum.runs as f64 * 60.0 / seconds,
        sum.virtual_ns as f64 / SECOND as f64 / seconds,
        sum.operations as f64 / seconds
    ));
    if !failed.is_empty() {
        say_aside(&format!("{} of {} seeds failed: {failed:?}\n", failed.len(), sum.runs));
    }
    // Worlds with prescribed options, and cores with planted bugs, need not reach everything.
    if gravest.is_none() && wanted.options.is_general() {
        let complaints = sum.coverage.complaints(sum.runs);
        if !complaints.is_empty() {
            let list = complaints.join("\n  ");
            say_aside(&format!("coverage check failed after {} seeds:\n  {list}\n", sum.runs));
            return UNREACHED;
        }
    }
    gravest.map_or(0, Class::exit_code)
}

/// Prints a run's failure and the command that reproduces it. Returns the exit code.
fn report(ended: &Ended, overrides: &Overrides, options: Options) -> u8 {
    let Some(failure) = &ended.failure else { return 0 };
    let seed = ended.params.seed;
    let weak = options.weak_percent.map_or(String::new(), |percent| format!(" --weak {percent}"));
    let weak = options.most_cores.map_or(weak.clone(), |cores| format!("{weak} --cores {cores}"));
    let weak = if options.is_short { weak + " --short" } else { weak };
    let weak = options.aim.map_or(weak.clone(), |aim| format!("{weak} --aim {aim}"));
    #[cfg(feature = "planted")]
    let weak = format!("{weak} --planted {:?}", options.planted);
    let commit = Command::new("git").args(["rev-parse", "--short", "HEAD"]).output();
    let commit = commit.ok().filter(|output| output.status.success()).map_or_else(
        || "unknown".to_owned(),
        |output| String::from_utf8_lossy(&output.stdout).trim().to_owned(),
    );
    say_aside(&format!(
        "{}\n{failure}\n  at {}.{:03} virtual seconds; commit {commit}; reproduce with: cargo run --release -p sim -- --seed {seed}{weak}{overrides} --trace\n\n",
        ended.params,
        ended.virtual_ns / SECOND,
        ended.virtual_ns % SECOND / 1_000_000,
    ));
    failure.class.exit_code()
}
