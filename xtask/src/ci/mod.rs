//! `cargo xtask ci`: runs the steps of CI (`checks.rs`) or of the soak (`soak.rs`).
//!
//! A failed lint or build ends the run. After a failed test the run continues, so that it shows
//! every failure. A step whose tools are missing is skipped; with `--strict`, which `.ci/run` uses,
//! it fails. The run ends with the result and the duration of each step.
//!
//! Nothing is written outside the target directory.

mod checks;
mod context;
mod counts;
mod options;
mod process;
mod progress;
mod soak;
mod step;
mod tools;

use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::Result;

use context::Context;
use counts::Counts;
pub(crate) use options::Options;
use progress::Progress;
use step::Step;

/// How one step ended.
#[derive(Debug, PartialEq, Eq)]
enum Outcome {
    Passed,
    /// `--resume` found that it had passed on the same source.
    PassedBefore,
    Failed(String),
    Skipped(String),
    /// A fatal step before it failed.
    NotRun,
}

/// One line of the summary.
struct Row {
    name: &'static str,
    outcome: Outcome,
    duration: Duration,
}

/// Runs the selected steps. The exit code is 0 if none failed.
pub(crate) fn run(root: &Path, target: &Path, options: &Options) -> Result<ExitCode> {
    let steps = options.steps()?;
    let context = Context::new(root.to_owned(), target.to_owned(), crate::files::load(root)?);
    if options.list {
        list(&steps, &context);
        return Ok(ExitCode::SUCCESS);
    }
    let tier = if options.soak { "soak" } else { "ci" };
    let progress = Progress::new(target.join("gate/passed").join(tier), root, &context.files);
    let mut counts = Counts::default();
    let rows = run_steps(&steps, &context, options, &progress, &mut counts)?;
    println!("\n=== {tier}: {}", format_duration(rows.iter().map(|row| row.duration).sum()));
    for row in &rows {
        println!("{row}");
    }
    println!("{counts}");
    let has_failed = rows.iter().any(|row| matches!(row.outcome, Outcome::Failed(_)));
    Ok(if has_failed { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

fn run_steps(
    steps: &[Step],
    context: &Context,
    options: &Options,
    progress: &Progress,
    counts: &mut Counts,
) -> Result<Vec<Row>> {
    let mut rows = Vec::new();
    let mut is_stopped = false;
    for (index, step) in steps.iter().enumerate() {
        let is_done = options.resume && progress.has_passed(step.name);
        if is_stopped || is_done {
            let outcome = if is_done { Outcome::PassedBefore } else { Outcome::NotRun };
            rows.push(Row { name: step.name, outcome, duration: Duration::ZERO });
            continue;
        }
        println!("\n=== {}/{} {}", index + 1, steps.len(), step.name);
        progress.record(step.name, false)?;
        let begin = Instant::now();
        let mut step_counts = Counts::default();
        let outcome = match run_step(step, context, &mut step_counts) {
            Outcome::Skipped(reason) if options.strict => Outcome::Failed(reason),
            outcome => outcome,
        };
        // A step that reports no counts is one test.
        match outcome {
            Outcome::Passed => step_counts.passed = step_counts.passed.max(1),
            Outcome::Failed(_) => step_counts.failed = step_counts.failed.max(1),
            _ => step_counts.skipped += 1,
        }
        *counts += step_counts;
        progress.record(step.name, outcome == Outcome::Passed)?;
        is_stopped = step.is_fatal && matches!(outcome, Outcome::Failed(_));
        let row = Row { name: step.name, outcome, duration: begin.elapsed() };
        println!("--- {row}");
        rows.push(row);
    }
    Ok(rows)
}

fn run_step(step: &Step, context: &Context, counts: &mut Counts) -> Outcome {
    if let Some(missing) = step.tools.iter().find(|tool| !tool.is_installed(context)) {
        return Outcome::Skipped(format!("needs {missing}; see .ci/run"));
    }
    let environment = context.environment(step);
    for command in step.all_commands() {
        // The expanded filters of tests are too long to read.
        let arguments = context.expand(command);
        println!("$ {}", if command.contains("{tests:") { command.to_owned() } else { arguments.join(" ") });
        let result =
            process::run(&arguments, &environment, &context.root, step.timeout, |line| counts.read(line));
        if let Err(error) = result {
            return Outcome::Failed(format!("{error:#}"));
        }
    }
    Outcome::Passed
}

fn list(steps: &[Step], context: &Context) {
    for step in steps {
        println!("{}", step.name);
        for command in step.all_commands() {
            println!("    $ {command}");
        }
        for tool in step.tools {
            println!("    needs {tool}{}", if tool.is_installed(context) { "" } else { " (missing)" });
        }
    }
}

fn format_duration(duration: Duration) -> String {
    match duration.as_secs() {
        0..60 => format!("{:.1} s", duration.as_secs_f64()),
        seconds => format!("{}:{:02} min", seconds / 60, seconds % 60),
    }
}

impl std::fmt::Display for Row {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (word, reason) = match &self.outcome {
            Outcome::Passed => ("ok", None),
            Outcome::PassedBefore => ("ok", Some("passed in an earlier run")),
            Outcome::Failed(reason) => ("FAILED", Some(reason.as_str())),
            Outcome::Skipped(reason) => ("skipped", Some(reason.as_str())),
            Outcome::NotRun => ("not run", None),
        };
        write!(formatter, "{word:8}{:>10}  {}", format_duration(self.duration), self.name)?;
        reason.map_or(Ok(()), |reason| write!(formatter, ": {reason}"))
    }
}

#[cfg(test)]
mod tests {
    use super::tools::Tool;
    use super::*;

    const PASSES: Step = Step { name: "passes", commands: &["true"], ..Step::DEFAULT };
    const FAILS: Step = Step { name: "fails", commands: &["true", "false"], ..Step::DEFAULT };

    fn outcomes(steps: &[Step], flag: Option<&str>, directory: &Path) -> Vec<Outcome> {
        let options = Options::parse(flag.map(str::to_owned).as_slice()).unwrap();
        let context = Context::of(&[]);
        let progress = Progress::new(directory.to_owned(), directory, &context.files);
        let rows = run_steps(steps, &context, &options, &progress, &mut Counts::default()).unwrap();
        rows.into_iter().map(|row| row.outcome).collect()
    }

    #[test]
    fn only_a_failed_fatal_step_ends_the_run() {
        let directory = tempfile::tempdir().unwrap();
        let steps = [FAILS, Step { is_fatal: true, ..PASSES }, Step { is_fatal: true, ..FAILS }, PASSES];
        assert!(matches!(
            outcomes(&steps, None, directory.path())[..],
            [Outcome::Failed(_), Outcome::Passed, Outcome::Failed(_), Outcome::NotRun]
        ));
    }

    #[test]
    fn a_missing_tool_skips_a_step_unless_the_run_is_strict() {
        let directory = tempfile::tempdir().unwrap();
        let steps = [Step { tools: &[Tool::Program("no-such-program")], ..PASSES }];
        assert!(matches!(outcomes(&steps, None, directory.path())[..], [Outcome::Skipped(_)]));
        assert!(matches!(outcomes(&steps, Some("--strict"), directory.path())[..], [Outcome::Failed(_)]));
    }

    #[test]
    fn resuming_repeats_only_the_steps_that_have_not_passed() {
        let directory = tempfile::tempdir().unwrap();
        let run = |flag| outcomes(&[PASSES, FAILS], flag, directory.path());
        assert!(matches!(run(Some("--resume"))[..], [Outcome::Passed, Outcome::Failed(_)]));
        assert!(matches!(run(Some("--resume"))[..], [Outcome::PassedBefore, Outcome::Failed(_)]));
        assert!(matches!(run(None)[..], [Outcome::Passed, Outcome::Failed(_)]));
    }
}
