//! One step of CI or of the soak. The lists of steps are in `checks.rs` and `soak.rs`.
//!
//! A command is split at whitespace and may contain these placeholders:
//!
//! | placeholder | value |
//! |---|---|
//! | `{target}` | the target directory |
//! | `{tools}` | the directory into which `.ci/run` installs tools |
//! | `{xtask}` | this program |
//! | `{seed}` | a random seed |
//! | `{tests:ci}`, `{tests:soak}` | a nextest filter for the ignored tests of that tier |
//! | `{scripts:py}`, `{scripts:js}`, `{scripts:sh}` | the scripts to lint, one argument each |
//!
//! Every command has `PYTHONPATH`, `NODE_PATH` and `REDIS_SOURCE` in its environment. A step with a
//! [`Build`] also has `QUARTET_BIN`. If a script ends with the line `N passed, N failed, N
//! skipped`, its counts are added to the summary.

use std::time::Duration;

use super::tools::Tool;

/// A named list of commands.
#[derive(Clone, Copy)]
pub(super) struct Step {
    pub(super) name: &'static str,
    /// The step is skipped if one of these is missing.
    pub(super) tools: &'static [Tool],
    /// Brought up to date before the commands run, so that any step can run alone.
    pub(super) build: Option<Build>,
    pub(super) environment: &'static [(&'static str, &'static str)],
    /// Run in order. The first failure ends the step.
    pub(super) commands: &'static [&'static str],
    /// A failure ends the whole run. This is set for lints and builds.
    pub(super) is_fatal: bool,
    /// The time after which a command is terminated and counts as failed.
    pub(super) timeout: Duration,
}

impl Step {
    pub(super) const DEFAULT: Step = Step {
        name: "",
        tools: &[],
        build: None,
        environment: &[],
        commands: &[],
        is_fatal: false,
        timeout: Duration::from_secs(30 * 60),
    };
    pub(super) const FATAL: Step = Step { is_fatal: true, ..Step::DEFAULT };
    /// A step that uses the build of `cargo test --workspace`.
    pub(super) const TEST: Step = Step { build: Some(Build::Test), ..Step::DEFAULT };

    /// The build command, if there is one, followed by the step's own commands.
    pub(super) fn all_commands(&self) -> impl Iterator<Item = &'static str> {
        self.build.map(Build::command).into_iter().chain(self.commands.iter().copied())
    }
}

/// A build that several steps share.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Build {
    /// What `cargo test --workspace` builds: the binaries, the examples and most test programs.
    Test,
    /// The optimised binary and simulator, with assertions. It includes the planted bugs, so that
    /// all steps share one build. They change nothing unless a bug is selected.
    Soak,
    /// The binary that users get.
    Release,
}

impl Build {
    pub(super) fn command(self) -> &'static str {
        match self {
            Build::Test => "cargo test --workspace --locked --no-run --quiet",
            Build::Soak => "cargo build --profile soak --locked -p quartet -p sim --bins --features planted",
            Build::Release => "cargo build --release --locked -p quartet",
        }
    }

    /// The path of the `quartet` binary in the target directory.
    pub(super) fn binary(self) -> &'static str {
        match self {
            Build::Test => "debug/quartet",
            Build::Soak => "soak/quartet",
            Build::Release => "release/quartet",
        }
    }
}
