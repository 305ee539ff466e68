//! The gate's steps, as data. To add one, add a row.
//!
//! Builds cost most, so there are few. `--profile ci` builds once for lints and docs (metadata
//! only), once for all tests, the simulator and the binary that is tried from outside, and the
//! crates that have planted bugs once more. The release binary, whose build takes longest, belongs
//! to the soak (`cargo xtask ci --soak`), with what else takes long.
//!
//! In a command, `{target}` is the target folder, `{seed}` a number drawn from the tree under test,
//! `{xtask}` this program, and `~` a blank inside one argument. Every command finds in its
//! environment:
//!
//! * `QUARTET_BIN`: the binary, in the soak the release binary (built before the steps that use
//!   it);
//! * `QUARTET_SKIPS`: a file; a test that cannot run here appends a line with the reason, and
//!   passes;
//! * `PYTHONPATH`, `NODE_PATH`, `REDIS_SOURCE`: what `.ci/run` installed below `target/gate`.
//!
//! A script's closing line `N passed, N failed, N skipped` is added to the gate's own.

use std::time::Duration;

use super::tools::Tool;

/// One row of the gate.
#[derive(Clone, Copy)]
pub(super) struct Step {
    pub(super) name: &'static str,
    /// If this file is missing, there is nothing to run, and the step is skipped with that reason.
    pub(super) path: Option<&'static str>,
    /// If one of these is missing, the step is skipped with that reason.
    pub(super) tools: &'static [Tool],
    pub(super) environment: &'static [(&'static str, &'static str)],
    /// Run in order; the first failure ends the step.
    pub(super) commands: &'static [&'static str],
    /// Commands to run instead if the tool is missing.
    pub(super) fallback: Option<(Tool, &'static [&'static str])>,
    /// The time for each command. At its end the command is ended, and has failed.
    pub(super) limit: Duration,
}

impl Step {
    pub(super) const DEFAULT: Step = Step {
        name: "",
        path: None,
        tools: &[],
        environment: &[],
        commands: &[],
        fallback: None,
        limit: Duration::from_secs(20 * 60),
    };
}

const NEXTEST: Tool = Tool::Program("cargo-nextest");
const DIFFERENTIAL_TOOLS: &[Tool] = &[Tool::Program("python3"), Tool::Folder("redis-server")];

/// Every step of the gate, cheap ones first.
pub(super) fn gate() -> Vec<Step> {
    let mut steps = from_source();
    steps.extend(from_outside());
    steps
}

/// What takes too long for each change: the binary that users get, tried in the same ways, Redis's
/// slow test units, a long differential test, and half an hour of simulations on fresh seeds.
pub(super) fn soak() -> Vec<Step> {
    let mut steps = vec![Step {
        name: "release binary",
        commands: &["cargo build --release --locked -p quartet"],
        ..Step::DEFAULT
    }];
    steps.extend(from_outside());
    steps.push(Step {
        name: "end to end, three cores in each node",
        tools: &[NEXTEST, Tool::Folder("applications"), Tool::Folder("redis")],
        environment: &[("QUARTET_CORES", "3")],
        commands: &[
            "cargo nextest run --cargo-profile ci --locked --workspace -E package(quartet)~&~kind(test)",
            "python3 tests/clients/run.py",
            "python3 tests/applications/run.py",
            "bash tests/redis/run.sh",
        ],
        limit: Duration::from_secs(60 * 60),
        ..Step::DEFAULT
    });
    steps.push(Step {
        name: "end to end, Redis's slow test units",
        tools: &[Tool::Program("tclsh"), Tool::Program("redis-cli"), Tool::Folder("redis")],
        environment: &[("SOAK", "1")],
        commands: &["bash tests/redis/run.sh type/list-2 type/list-3 geo hyperloglog sort type/list type/set type/zset scan"],
        limit: Duration::from_secs(60 * 60),
        ..Step::DEFAULT
    });
    steps.push(Step {
        name: "differential test against Redis, fresh seeds",
        tools: DIFFERENTIAL_TOOLS,
        commands: &["python3 tests/differential/run.py --commands 200000"],
        limit: Duration::from_secs(60 * 60),
        ..Step::DEFAULT
    });
    // Any change of timing gives each seed another run, so these cannot judge a single change.
    steps.push(Step {
        name: "planted bugs are caught by pinned seeds",
        tools: &[NEXTEST],
        commands: &[
            "cargo nextest run --cargo-profile ci --locked -p sim -p node --features sim/planted,node/planted --test simulation -E test(/^planted::/)",
        ],
        limit: Duration::from_secs(90 * 60),
        ..Step::DEFAULT
    });
    steps.push(Step {
        name: "simulation at length",
        commands: &["cargo run --profile soak --locked -p sim -- --from {seed} --minutes 30"],
        limit: Duration::from_secs(60 * 60),
        ..Step::DEFAULT
    });
    steps
}

/// What the source tree and its own tests can show.
fn from_source() -> Vec<Step> {
    vec![
        Step { name: "format", commands: &["cargo fmt --all --check"], ..Step::DEFAULT },
        Step { name: "tidy", commands: &["{xtask} tidy"], ..Step::DEFAULT },
        Step {
            name: "lints",
            commands: &["cargo clippy --profile ci --locked --workspace --all-targets -- -D warnings"],
            ..Step::DEFAULT
        },
        Step {
            name: "lints of Python",
            tools: &[Tool::Program("python3"), Tool::PythonModule("ruff")],
            commands: &[
                "python3 -m ruff check --no-cache --select E4,E7,E9,F,B benches tests/applications tests/differential tests/instructions",
            ],
            ..Step::DEFAULT
        },
        Step {
            name: "types of Python",
            tools: &[Tool::Program("python3"), Tool::PythonModule("mypy")],
            commands: &["python3 -m mypy --strict --cache-dir {target}/gate/mypy tests/differential"],
            ..Step::DEFAULT
        },
        Step {
            name: "documentation",
            environment: &[("RUSTDOCFLAGS", "-D warnings")],
            commands: &["cargo doc --profile ci --locked --workspace --no-deps"],
            ..Step::DEFAULT
        },
        Step {
            name: "build for tests",
            commands: &["cargo build --profile ci --locked --workspace --all-targets"],
            ..Step::DEFAULT
        },
        Step {
            name: "unit and scenario tests",
            commands: &[
                "cargo nextest run --cargo-profile ci --locked --workspace -E not~(package(quartet)~&~kind(test))~-~package(fuzz)",
            ],
            fallback: Some((
                NEXTEST,
                &[
                    "cargo test --profile ci --locked --workspace --exclude quartet --exclude fuzz --all-targets",
                ],
            )),
            ..Step::DEFAULT
        },
        Step {
            name: "fuzz targets, their corpora and a bounded number of mutations",
            path: Some("fuzz/tests/corpus.rs"),
            commands: &["cargo nextest run --cargo-profile ci --locked --workspace -E package(fuzz)"],
            fallback: Some((NEXTEST, &["cargo test --profile ci --locked -p fuzz"])),
            ..Step::DEFAULT
        },
        Step {
            name: "documentation tests",
            commands: &["cargo test --profile ci --locked --workspace --doc"],
            ..Step::DEFAULT
        },
        Step {
            name: "budget of instructions",
            tools: &[Tool::Program("python3"), Tool::Program("valgrind")],
            commands: &["python3 tests/instructions/run.py {target}/ci/examples/hot_paths"],
            ..Step::DEFAULT
        },
        Step {
            name: "simulation",
            path: Some("crates/sim/src/main.rs"),
            commands: &["{target}/ci/sim --seeds 150"],
            ..Step::DEFAULT
        },
        Step {
            name: "planted bugs are caught by stories",
            path: Some("crates/sim/tests/planted_stories.rs"),
            commands: &[
                "cargo nextest run --cargo-profile ci --locked -p sim -p node --features sim/planted,node/planted --test simulation --test scenarios -E test(/^planted_stories::/)~|~package(node)",
            ],
            fallback: Some((
                NEXTEST,
                &[
                    "cargo test --profile ci --locked -p sim -p node --features sim/planted,node/planted --test simulation --test scenarios -- --skip planted::",
                ],
            )),
            ..Step::DEFAULT
        },
        Step {
            name: "end to end, real processes",
            path: Some("crates/cli/tests"),
            commands: &[
                "cargo nextest run --cargo-profile ci --locked --workspace -E package(quartet)~&~kind(test)",
            ],
            fallback: Some((
                NEXTEST,
                &["cargo test --profile ci --locked -p quartet --test * -- --test-threads=1"],
            )),
            ..Step::DEFAULT
        },
    ]
}

/// What a user of the binary sees.
fn from_outside() -> Vec<Step> {
    vec![
        Step {
            name: "packages",
            tools: &[Tool::Program("dpkg-deb"), Tool::Program("python3")],
            commands: &["{xtask} package", "bash packaging/verify-packages.sh"],
            ..Step::DEFAULT
        },
        Step {
            name: "systemd unit",
            tools: &[Tool::Program("systemd-analyze")],
            commands: &["bash packaging/verify-unit.sh"],
            ..Step::DEFAULT
        },
        Step {
            name: "end to end, clients of other languages",
            path: Some("tests/clients/run.py"),
            tools: &[
                Tool::Program("python3"),
                Tool::PythonModule("redis"),
                Tool::Program("node"),
                Tool::NodeModule("ioredis"),
                Tool::NodeModule("redis"),
                Tool::Program("redis-cli"),
                Tool::Program("redis-benchmark"),
                Tool::Program("curl"),
            ],
            commands: &["python3 tests/clients/run.py"],
            ..Step::DEFAULT
        },
        Step {
            name: "end to end, applications that use Redis",
            path: Some("tests/applications/run.py"),
            tools: &[Tool::Program("python3"), Tool::Program("node"), Tool::Folder("applications")],
            commands: &["python3 tests/applications/run.py"],
            ..Step::DEFAULT
        },
        Step {
            name: "end to end, the API document",
            path: Some("tests/api/run.py"),
            tools: &[Tool::Program("python3"), Tool::PythonModule("schemathesis")],
            commands: &["python3 tests/api/run.py"],
            ..Step::DEFAULT
        },
        Step {
            name: "end to end, Redis's own test units",
            path: Some("tests/redis/run.sh"),
            tools: &[Tool::Program("tclsh"), Tool::Program("redis-cli"), Tool::Folder("redis")],
            commands: &["bash tests/redis/run.sh"],
            ..Step::DEFAULT
        },
        Step {
            name: "differential test against Redis, fixed seeds",
            path: Some("tests/differential/run.py"),
            tools: DIFFERENTIAL_TOOLS,
            commands: &[
                "python3 tests/differential/self_test.py",
                "python3 tests/differential/run.py --seed 1 --commands 20000",
            ],
            ..Step::DEFAULT
        },
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_unique_and_every_step_does_something() {
        for steps in [gate(), soak()] {
            let names: std::collections::BTreeSet<&str> = steps.iter().map(|step| step.name).collect();
            assert_eq!(names.len(), steps.len());
            assert!(steps.iter().all(|step| !step.commands.is_empty()));
        }
    }

    /// A fresh seed could fail a change for a bug that it did not bring.
    #[test]
    fn only_the_soak_draws_fresh_seeds() {
        let draws = |steps: Vec<Step>| {
            steps.iter().flat_map(|step| step.commands).any(|line| line.contains("{seed}"))
        };
        assert!(!draws(gate()) && draws(soak()));
    }

    #[test]
    fn nothing_but_the_format_check_may_touch_the_lock_file() {
        let cargo = gate().into_iter().chain(soak()).flat_map(|step| step.commands);
        let cargo = cargo.filter(|line| line.starts_with("cargo "));
        for line in cargo.filter(|line| !line.contains("fmt")) {
            assert!(line.contains("--locked"), "{line}");
        }
    }

    /// No container engine runs here, so the test compares the container file with the soak's own
    /// build.
    #[test]
    fn the_container_file_builds_what_the_soak_builds_with_the_same_toolchain() {
        let read = |path: &str| {
            let path = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path);
            std::fs::read_to_string(path).expect("it is there")
        };
        let file = read("packaging/Containerfile");
        let build = file.lines().find_map(|line| line.strip_prefix("RUN cargo ")).expect("it builds");
        let ours = format!("cargo {}", build.replace("--package", "-p"));
        assert!(soak().iter().any(|step| step.commands.contains(&ours.as_str())), "{ours}");
        let toolchain = read("rust-toolchain.toml");
        let version =
            toolchain.lines().find_map(|line| line.strip_prefix("channel = \"")).expect("a version");
        let image = file.lines().find_map(|line| line.split_once("/rust:")).expect("an image").1;
        assert!(version.starts_with(image.split('-').next().expect("a version")), "{version} is not {image}");
    }
}
