//! The steps of CI, cheapest first.
//!
//! They must finish within 25 minutes on two CPUs without a build cache, and give the same result
//! every time. Anything slower, and anything that uses a random seed, belongs in `soak.rs`.
//!
//! Builds take most of the time, so the steps share the build of `cargo test --workspace`.

use super::step::Step;
use super::tools::{
    BROWSER, CLIENT_PACKAGES, CLIENTS, DIFFERENTIAL, NEXTEST, PYTHON, REDIS_UNITS, TLS_CLIENTS, Tool,
};

/// Every step of CI.
pub(super) fn steps() -> Vec<Step> {
    [lints(), rust_tests(), external_tests()].concat()
}

fn lints() -> Vec<Step> {
    vec![
        Step { name: "format", commands: &["cargo fmt --all --check"], ..Step::FATAL },
        Step { name: "tidy", commands: &["{xtask} tidy"], ..Step::FATAL },
        Step {
            name: "lint-python",
            tools: &[PYTHON, Tool::PythonModule("ruff"), Tool::PythonModule("mypy")],
            commands: &[
                "python3 -m ruff check --no-cache --select E4,E7,E9,F,B benches tests/applications tests/instructions {scripts:py}",
                "python3 -m ruff check --no-cache clients/python examples",
                "python3 -m mypy --config-file .ci/mypy.ini --cache-dir {tools}/mypy",
            ],
            ..Step::FATAL
        },
        Step {
            name: "lint-monitoring",
            tools: &[PYTHON],
            commands: &["python3 -m tests.monitoring.references"],
            ..Step::FATAL
        },
        Step {
            name: "lint-javascript",
            tools: &[Tool::Program("node"), Tool::NodeModule("eslint"), Tool::NodeModule("typescript")],
            commands: &[
                "{tools}/node/node_modules/.bin/eslint --config .ci/eslint.config.js {scripts:js}",
                "{tools}/node/node_modules/.bin/tsc --project tests/dashboard",
                "{tools}/node/node_modules/.bin/tsc --project tests/dashboard/keys --typeRoots {tools}/node/node_modules",
            ],
            ..Step::FATAL
        },
        Step {
            name: "lint-shell",
            tools: &[Tool::Program("shellcheck")],
            commands: &["shellcheck {scripts:sh}"],
            ..Step::FATAL
        },
        Step {
            name: "clippy",
            commands: &[
                "cargo clippy --locked --workspace --all-targets -- -D warnings",
                "cargo clippy --locked --workspace --test e2e -- -D warnings",
            ],
            ..Step::FATAL
        },
        Step {
            name: "rustdoc",
            environment: &[("RUSTDOCFLAGS", "-D warnings")],
            commands: &["cargo doc --locked --workspace --no-deps"],
            ..Step::FATAL
        },
    ]
}

fn rust_tests() -> Vec<Step> {
    vec![
        Step { name: "build", is_fatal: true, ..Step::TEST },
        // The command that the README names.
        Step { name: "cargo-test", commands: &["cargo test --workspace --locked"], ..Step::TEST },
        Step {
            name: "ci-tests",
            tools: &[NEXTEST, Tool::Program("redis-server")],
            commands: &[
                "cargo nextest run --workspace --locked --lib --bins --test * --profile ci --run-ignored only -E {tests:ci}",
            ],
            ..Step::TEST
        },
        Step {
            name: "instructions",
            tools: &[PYTHON, Tool::Program("valgrind")],
            commands: &["python3 -m tests.instructions.run"],
            ..Step::TEST
        },
        Step {
            name: "extreme-commands",
            tools: &[PYTHON],
            commands: &["python3 -m tests.instructions.extremes --work-draws 0"],
            ..Step::TEST
        },
        Step { name: "fixed-seeds", commands: &["{target}/debug/sim --seeds 150"], ..Step::TEST },
    ]
}

fn external_tests() -> Vec<Step> {
    vec![
        Step { name: "clients", tools: CLIENTS, commands: &["python3 -m tests.clients.run"], ..Step::TEST },
        Step { name: "options", tools: &[PYTHON], commands: &["python3 -m tests.options.run"], ..Step::TEST },
        Step {
            name: "client-packages",
            tools: CLIENT_PACKAGES,
            commands: &["python3 -m tests.packages.run"],
            ..Step::TEST
        },
        Step {
            name: "tls-clients",
            tools: TLS_CLIENTS,
            commands: &["python3 -m tests.clients.run_tls"],
            ..Step::TEST
        },
        Step { name: "dashboard", tools: BROWSER, commands: &["node tests/dashboard/run.js"], ..Step::TEST },
        Step {
            name: "redis-units",
            tools: REDIS_UNITS,
            commands: &["bash tests/redis/run.sh type/incr keyspace multi acl-v2"],
            ..Step::TEST
        },
        Step {
            name: "differential",
            tools: DIFFERENTIAL,
            commands: &[
                "python3 -m tests.lab.self_test",
                "python3 -m tests.differential.self_test",
                "python3 -m tests.differential.command_table",
                "python3 -m tests.differential.config_values",
                "python3 -m tests.differential.exact_replies",
                "python3 -m tests.differential.topologies",
                // A busy machine can make a node miss a message from another node.
                "python3 -m tests.differential.run --seed 1 --commands 20000 --without pubsub-nodes",
                "python3 -m tests.differential.small_limits --seed 1",
                "python3 -m tests.differential.offline --seed 1 --windows 3",
                "python3 -m tests.differential.mixed_levels --seed 1 --rounds 3",
            ],
            ..Step::TEST
        },
        Step {
            name: "archive",
            tools: &[PYTHON],
            commands: &["python3 -m tests.archive.run flush stopped_nodes stored empty_successor"],
            ..Step::TEST
        },
        Step {
            name: "migration",
            tools: DIFFERENTIAL,
            commands: &[
                "python3 -m tests.migration.migrate --server redis --parallel round_trip renewed_keys_applied_late obstacles followed_replica unknown_commands renewed_after_a_repair undecodable_sample",
            ],
            ..Step::TEST
        },
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A random seed could fail a change because of a bug that was already there.
    #[test]
    fn no_step_uses_a_random_seed() {
        for line in steps().iter().flat_map(|step| step.commands) {
            assert!(!line.contains("{seed}"), "{line}");
            assert!(!line.contains("differential.run") || line.contains("--seed "), "{line}");
        }
    }

    #[test]
    fn the_test_command_of_the_readme_is_a_step() {
        let first_screen: Vec<&str> = include_str!("../../../README.md").lines().take(25).collect();
        let is_command = |line: &&str| line.starts_with("cargo test --workspace ");
        assert!(first_screen.iter().any(is_command));
        assert!(steps().iter().flat_map(|step| step.commands).any(is_command));
    }
}
