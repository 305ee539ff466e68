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
                "python3 -m mypy --strict --cache-dir {tools}/mypy tests/differential",
                "env MYPYPATH=tests/differential python3 -m mypy --strict --cache-dir {tools}/mypy tests/mixing",
                "env MYPYPATH=tests/differential python3 -m mypy --strict --cache-dir {tools}/mypy tests/scale",
                "python3 -m mypy --strict --cache-dir {tools}/mypy tests/kubernetes",
                "python3 -m mypy --strict --cache-dir {tools}/mypy --follow-imports=silent --allow-untyped-calls benches/compare/encryption.py benches/compare/cache.py benches/compare/watches.py benches/compare/memory.py benches/compare/cpu.py benches/compare/disk.py benches/compare/limit.py benches/compare/pipelines.py benches/compare/shapes.py",
                "env MYPYPATH=tests/endurance:tests/differential:tests/monitoring python3 -m mypy --strict --cache-dir {tools}/mypy --follow-imports=silent --allow-untyped-calls benches/compare/regions.py",
                "python3 -m mypy --strict --cache-dir {tools}/mypy tests/monitoring tests/differential/resp.py",
                "python3 -m mypy --strict --cache-dir {tools}/mypy tests/endurance tests/differential/resp.py tests/differential/servers.py tests/differential/partitioned.py tests/monitoring/waiting.py",
                "python3 -m mypy --strict --cache-dir {tools}/mypy --follow-imports=silent --allow-untyped-calls --ignore-missing-imports tests/applications/programs.py tests/applications/sessions.py tests/differential/partitioned.py tests/clients/run_go.py tests/packages",
                "python3 -m mypy --strict --cache-dir {tools}/mypy --follow-imports=silent --allow-untyped-calls --ignore-missing-imports tests/failover",
                "python3 -m mypy --strict --cache-dir {tools}/mypy --follow-imports=silent --allow-untyped-calls --ignore-missing-imports tests/upgrade/below_14.py tests/upgrade/held.py tests/upgrade/record.py tests/upgrade/record_conflicts.py",
                "python3 -m mypy --strict --cache-dir {tools}/mypy tests/instructions/scaling.py",
                "env MYPYPATH=tests/upgrade:tests/differential python3 -m mypy --strict --cache-dir {tools}/mypy --follow-imports=silent --allow-untyped-calls --ignore-missing-imports tests/upgrade/mixed.py",
                "python3 -m ruff check --no-cache clients/python examples",
                "python3 -m mypy --config-file clients/python/pyproject.toml --cache-dir {tools}/mypy clients/python/src clients/python/tests/usage_types.py examples/shop/shop.py",
            ],
            ..Step::FATAL
        },
        Step {
            name: "lint-monitoring",
            tools: &[PYTHON],
            commands: &["python3 tests/monitoring/references.py"],
            ..Step::FATAL
        },
        Step {
            name: "lint-javascript",
            tools: &[Tool::Program("node"), Tool::NodeModule("eslint"), Tool::NodeModule("typescript")],
            commands: &[
                "{tools}/node/node_modules/.bin/eslint --config .ci/eslint.config.js {scripts:js}",
                "{tools}/node/node_modules/.bin/tsc --project tests/dashboard",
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
            commands: &["cargo clippy --locked --workspace --all-targets -- -D warnings"],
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
                "cargo nextest run --workspace --locked --profile ci --run-ignored only -E {tests:ci}",
            ],
            ..Step::TEST
        },
        Step {
            name: "instructions",
            tools: &[PYTHON, Tool::Program("valgrind")],
            commands: &["python3 tests/instructions/run.py {target}/debug/examples/hot_paths"],
            ..Step::TEST
        },
        Step { name: "fixed-seeds", commands: &["{target}/debug/sim --seeds 150"], ..Step::TEST },
    ]
}

fn external_tests() -> Vec<Step> {
    vec![
        Step { name: "clients", tools: CLIENTS, commands: &["python3 tests/clients/run.py"], ..Step::TEST },
        Step {
            name: "client-packages",
            tools: CLIENT_PACKAGES,
            commands: &["python3 tests/packages/run.py"],
            ..Step::TEST
        },
        Step {
            name: "tls-clients",
            tools: TLS_CLIENTS,
            commands: &["python3 tests/clients/run_tls.py"],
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
                "python3 tests/differential/self_test.py",
                "python3 tests/differential/command_table.py",
                "python3 tests/differential/config_values.py",
                "python3 tests/differential/exact_replies.py",
                "python3 tests/differential/topologies.py",
                // A busy machine can make a node miss a message from another node.
                "python3 tests/differential/run.py --seed 1 --commands 20000 --without pubsub-nodes",
                "python3 tests/differential/offline.py --seed 1 --windows 3",
                "python3 tests/differential/mixed_levels.py --seed 1 --rounds 3",
            ],
            ..Step::TEST
        },
        Step {
            name: "migration",
            tools: DIFFERENTIAL,
            commands: &[
                "python3 tests/migration/migrate.py --server redis --parallel round_trip renewed_keys_applied_late obstacles followed_replica",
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
            assert!(!line.contains("differential/run.py") || line.contains("--seed "), "{line}");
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
