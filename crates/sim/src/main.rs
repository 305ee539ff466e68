//! The `sim` command: runs simulation seeds and prints the results. `runner::arguments` defines the
//! options and lists the exit codes.
//!
//! This is the only file in the crate that reads the real time, to measure speed and enforce time
//! limits. Real time never affects a run.

use sim::params::overrides::Overrides;
use sim::runner::arguments::Invocation;
use sim::runner::batch::{Summary, run_seeds};
use sim::runner::progress::Progress;
#[cfg(feature = "planted")]
use sim::runner::search::{Finding, search};
use sim::runner::shrink::shrink;
#[cfg(feature = "planted")]
use sim::runner::targets::Target;
use sim::runner::verdict::Class;
use sim::runner::{Options, RunResult, run_with_overrides};
use sim::world::schedule::SECOND;
use std::io::{Write, stderr, stdout};
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

/// The allocator that `quartet` uses. The system allocator took a tenth of the run time.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The exit code of a usage error.
const USAGE: u8 = 2;
/// The exit code of a batch that missed the expected coverage.
const UNREACHED: u8 = 14;
/// The exit code of a search that exceeded its budget.
#[cfg(feature = "planted")]
const MISSED: u8 = 15;

fn main() -> ExitCode {
    let invocation = Invocation::parse_from(std::env::args_os()).unwrap_or_else(|error| error.exit());
    #[cfg(feature = "planted")]
    if let Some(targets) = &invocation.search {
        return ExitCode::from(search_all(targets, &invocation));
    }
    if !invocation.cases.is_empty() {
        return ExitCode::from(cases(invocation));
    }
    ExitCode::from(match invocation.seed {
        Some(seed) if invocation.shrink => smallest(seed, invocation),
        Some(seed) => one(seed, &invocation),
        None => many(&invocation),
    })
}

/// Runs the seeds of each endurance case, even if an earlier case has failed.
fn cases(mut invocation: Invocation) -> u8 {
    let mut codes = Vec::new();
    for endurance in std::mem::take(&mut invocation.cases) {
        invocation.options.endurance = Some(endurance);
        codes.push(invocation.seed.map_or_else(|| many(&invocation), |seed| one(seed, &invocation)));
    }
    let mut by_gravity = [Class::Safety, Class::Crash, Class::Liveness].map(Class::exit_code).into_iter();
    by_gravity.find(|code| codes.contains(code)).or(codes.into_iter().max()).unwrap_or(0)
}

/// Writes to stdout, ignoring a closed pipe.
fn print(text: &str) {
    let _ = stdout().write_all(text.as_bytes());
}

fn print_error(text: &str) {
    let _ = stderr().write_all(text.as_bytes());
}

fn one(seed: u64, invocation: &Invocation) -> u8 {
    let options = invocation.options;
    let result = run_with_overrides(seed, &invocation.overrides, options);
    if options.with_shiviz {
        print(&result.shiviz);
        return report(&result, &invocation.overrides, options);
    }
    print(&format!("{}\n", result.params));
    print(&result.lines);
    print(&result.report);
    let mut summary = Summary::default();
    summary.add(&result);
    print(&format!("{summary}  fingerprint {:016x}\n", result.fingerprint));
    if result.failure.is_some() {
        return report(&result, &invocation.overrides, options);
    }
    if !options.with_lines
        && run_with_overrides(seed, &invocation.overrides, options).fingerprint != result.fingerprint
    {
        print_error(&format!(
            "seed {seed}: two runs differ, so the core or the simulator is not deterministic\n"
        ));
        return 13;
    }
    0
}

/// Searches for each planted bug from each start, and prints one line for each search.
#[cfg(feature = "planted")]
fn search_all(targets: &[Target], invocation: &Invocation) -> u8 {
    let began = Instant::now();
    let mut caught = 0;
    let mut gravest = None;
    for &Target { bug, aim, budget } in targets {
        let aim = invocation.options.aim.unwrap_or(aim);
        let budget = invocation.seeds.unwrap_or(budget);
        let options = Options { aim: Some(aim), ..invocation.options };
        for &start in &invocation.starts {
            let began = Instant::now();
            let result = match search(Target { bug, aim, budget }, start, invocation.threads, options) {
                Finding::Caught { seed, failure } => {
                    caught += 1;
                    let needed = seed.wrapping_sub(start) + 1;
                    format!("{needed} of {budget} seeds; seed {seed} violates \"{}\"", failure.invariant)
                }
                Finding::FailsAnyway(result) => {
                    report(&result, &Overrides::default(), options);
                    gravest = gravest.max(result.failure.map(|failure| failure.class));
                    format!("FAILED: seed {} also fails without the bug", result.params.seed)
                }
                Finding::Missed => format!("MISSED by {budget} seeds from {start}"),
            };
            let name = format!("{bug:?}");
            let seconds = began.elapsed().as_secs_f64();
            print(&format!("{name:26} {:16} {seconds:5.1} s  {result}\n", aim.word()));
        }
    }
    let searches = targets.len() * invocation.starts.len();
    let seconds = began.elapsed().as_secs_f64();
    print(&format!("sim: {caught} of {searches} searches caught their bug, in {seconds:.1} s\n"));
    gravest.map_or(if caught < searches { MISSED } else { 0 }, Class::exit_code)
}

/// Shrinks a failing seed and prints the remaining world.
fn smallest(seed: u64, invocation: Invocation) -> u8 {
    let began = Instant::now();
    let is_over = || began.elapsed().as_secs() >= invocation.seconds;
    let options = Options { with_lines: false, with_shiviz: false, ..invocation.options };
    let before = run_with_overrides(seed, &invocation.overrides, options);
    let Some(found) = shrink(seed, invocation.overrides, options, invocation.threads, &is_over) else {
        print(&format!("seed {seed} passes, so there is nothing to shrink\n"));
        return 0;
    };
    print(&format!(
        "before: {}\nafter:  {}\n  {} runs in {:.0} s\n\n",
        size(&before),
        size(&found.result),
        found.tries,
        began.elapsed().as_secs_f64()
    ));
    report(&found.result, &found.overrides, options)
}

/// How large a world was, up to its failure.
fn size(result: &RunResult) -> String {
    let limits = &result.params.limits;
    let faults = match &limits.only_faults {
        Some(only) => only.iter().filter(|fault| **fault > 0 && **fault <= result.faults).count() as u64,
        None => result.faults,
    };
    let clients = limits.only_clients.as_ref().map_or(result.params.clients(), |only| only.len());
    format!(
        "{} nodes, {} shards, {faults} faults, {clients} clients, {} operations, {} events, {}.{:03} s",
        result.params.nodes,
        result.params.shards,
        result.stats.operations + result.usage.commands,
        result.events,
        result.virtual_ns / SECOND,
        result.virtual_ns % SECOND / 1_000_000
    )
}

fn many(invocation: &Invocation) -> u8 {
    let began = Instant::now();
    let budget = invocation.minutes.map(|minutes| Duration::from_secs(60 * minutes));
    let mut progress = None;
    if let Some(path) = &invocation.progress {
        match Progress::open(path, &invocation.options.arguments()) {
            Ok(opened) => progress = Some(opened),
            Err(error) => {
                print_error(&format!("sim: cannot use '{}': {error}; name another file\n", path.display()));
                return USAGE;
            }
        }
    }
    let passed = progress.as_ref().map(|progress| progress.passed.clone()).unwrap_or_default();
    let from = invocation.from;
    let count = invocation.seeds.unwrap_or(u64::MAX);
    let skipped = passed.iter().filter(|seed| seed.wrapping_sub(from) < count).count();
    if skipped > 0 {
        print(&format!("sim: skipping {skipped} seeds that have passed\n"));
    }
    let seeds = (0..count)
        .map(|offset| from.wrapping_add(offset))
        .take_while(|_| budget.is_none_or(|budget| began.elapsed() < budget))
        .filter(|seed| !passed.contains(seed) && invocation.options.selects(*seed));
    let mut summary = Summary::default();
    let mut gravest = None;
    let mut failed = Vec::new();
    run_seeds(seeds, invocation.threads, invocation.options, |result| {
        summary.add(&result);
        if let Some(endurance) = result.params.endurance {
            print(&format!("{}, seed {}:\n{}", endurance.case.name, result.params.seed, result.report));
        }
        if let Some(file) = &mut progress
            && let Err(error) = file.record(result.params.seed, result.failure.is_none())
        {
            print_error(&format!("sim: cannot record the progress: {error}; continuing without it\n"));
            progress = None;
        }
        if let Some(failure) = &result.failure {
            failed.push(result.params.seed);
            gravest = gravest.max(Some(failure.class));
            report(&result, &invocation.overrides, invocation.options);
        }
        if summary.runs.is_multiple_of(100) {
            print_error(&format!("sim: {} seeds, {} failed\n", summary.runs, failed.len()));
        }
        gravest.is_none() || invocation.keep_going
    });
    let seconds = began.elapsed().as_secs_f64();
    print(&format!(
        "sim: seeds from {}, {seconds:.1} s on {} threads\n{summary}",
        invocation.from, invocation.threads
    ));
    print(&format!(
        "  speed: {:.0} seeds a minute, {:.0} virtual seconds and {:.0} operations a second\n",
        summary.runs as f64 * 60.0 / seconds,
        summary.virtual_ns as f64 / SECOND as f64 / seconds,
        summary.operations as f64 / seconds
    ));
    if !failed.is_empty() {
        let count = failed.len();
        let runs = summary.runs;
        print_error(&format!("{count} of {runs} seeds failed, as reported above the summary: {failed:?}\n"));
    }
    // Worlds with prescribed options, and cores with planted bugs, need not reach everything.
    if gravest.is_none() && invocation.options.is_general() {
        let problems = summary.coverage.problems(summary.runs);
        if !problems.is_empty() {
            let list = problems.join("\n  ");
            print_error(&format!("coverage check failed after {} seeds:\n  {list}\n", summary.runs));
            return UNREACHED;
        }
    }
    gravest.map_or(0, Class::exit_code)
}

/// Prints a run's failure and the command that reproduces it. Returns the exit code.
fn report(result: &RunResult, overrides: &Overrides, options: Options) -> u8 {
    let Some(failure) = &result.failure else { return 0 };
    let seed = result.params.seed;
    let arguments = options.arguments();
    let commit = Command::new("git").args(["rev-parse", "--short", "HEAD"]).output();
    let commit = commit.ok().filter(|output| output.status.success()).map_or_else(
        || "unknown".to_owned(),
        |output| String::from_utf8_lossy(&output.stdout).trim().to_owned(),
    );
    print_error(&format!(
        "{}\n{failure}\n  at {}.{:03} virtual seconds; commit {commit}; reproduce with: cargo run --profile soak -p sim -- --seed {seed}{arguments}{overrides} --trace\n\n",
        result.params,
        result.virtual_ns / SECOND,
        result.virtual_ns % SECOND / 1_000_000,
    ));
    failure.class.exit_code()
}
