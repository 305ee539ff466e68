//! The steps of the soak: tests that are too slow for CI, need root, or depend on random seeds.
//!
//! Only the last steps wait for the release build. The others use builds that are quick to repeat.

use std::time::Duration;

use super::step::{Build, Step};
use super::tools::{
    APPLICATIONS, BROWSER, CLIENT_PACKAGES, CLIENTS, DIFFERENTIAL, NEXTEST, PYTHON, REDIS_UNITS, TLS_CLIENTS,
    Tool,
};

const LONG: Step = Step { timeout: Duration::from_secs(2 * 60 * 60), ..Step::DEFAULT };
const OPTIMISED: Step = Step { build: Some(Build::Soak), ..LONG };
const RELEASE: Step = Step { build: Some(Build::Release), ..LONG };
const TEST: Step = Step { build: Some(Build::Test), ..LONG };
const THREE_CORES: &[(&str, &str)] = &[("QUARTET_CORES", "3")];

/// Every step of the soak.
pub(super) fn steps() -> Vec<Step> {
    [behaviour(), test_build(), three_cores(), one_shard(), platforms(), simulation(), release_binary()]
        .concat()
}

fn behaviour() -> Vec<Step> {
    vec![
        Step { name: "soak-build", is_fatal: true, ..OPTIMISED },
        Step {
            name: "large-commands",
            tools: &[PYTHON],
            commands: &["python3 -m tests.endurance.large_commands"],
            ..OPTIMISED
        },
        Step { name: "crowds", tools: &[PYTHON], commands: &["python3 -m tests.crowds.run"], ..OPTIMISED },
        Step { name: "clients", tools: CLIENTS, commands: &["python3 -m tests.clients.run"], ..OPTIMISED },
        Step {
            name: "client-packages",
            tools: CLIENT_PACKAGES,
            commands: &["python3 -m tests.packages.run --slow"],
            ..OPTIMISED
        },
        Step {
            name: "tls-clients",
            tools: TLS_CLIENTS,
            commands: &["python3 -m tests.clients.run_tls"],
            ..OPTIMISED
        },
        Step {
            name: "tls-versions",
            tools: &[PYTHON, Tool::Program("sslscan")],
            commands: &["python3 -m tests.clients.run_tls --scan"],
            ..OPTIMISED
        },
        Step { name: "dashboard", tools: BROWSER, commands: &["node tests/dashboard/soak.js"], ..OPTIMISED },
        Step {
            name: "applications",
            tools: APPLICATIONS,
            commands: &["python3 -m tests.applications.run"],
            ..OPTIMISED
        },
        Step {
            name: "go-redis",
            tools: &[PYTHON, Tool::Directory("go"), Tool::Directory("go-redis")],
            commands: &["python3 -m tests.clients.run_go"],
            ..OPTIMISED
        },
        Step {
            name: "failover",
            tools: &[PYTHON, Tool::Program("node"), Tool::Directory("applications"), Tool::Directory("go")],
            commands: &["python3 -m tests.failover.run"],
            ..OPTIMISED
        },
        Step {
            name: "upgrade",
            tools: &[PYTHON, Tool::Program("git")],
            commands: &[
                "python3 -m tests.upgrade.run",
                "python3 -m tests.upgrade.run --nodes 5",
                "python3 -m tests.upgrade.held",
                "python3 -m tests.upgrade.below_oldest",
                "python3 -m tests.upgrade.mixed",
            ],
            ..OPTIMISED
        },
        Step {
            name: "holders",
            tools: &[PYTHON, Tool::Program("git")],
            commands: &["python3 -m tests.holders.run"],
            ..OPTIMISED
        },
        Step {
            name: "containers",
            tools: &[PYTHON, Tool::Root, Tool::Program("git")],
            commands: &["python3 -m tests.containers.run"],
            ..OPTIMISED
        },
        Step {
            name: "large-values",
            tools: &[PYTHON, Tool::Root, Tool::Program("ccache"), Tool::Program("cc")],
            commands: &["python3 -m tests.large_values.run"],
            ..OPTIMISED
        },
        Step {
            name: "monitoring",
            tools: &[PYTHON, Tool::Root, Tool::Directory("prometheus"), Tool::Program("prlimit")],
            commands: &["python3 -m tests.monitoring.run"],
            ..OPTIMISED
        },
        Step {
            name: "sick-nodes",
            tools: &[PYTHON, Tool::Root, Tool::Program("prlimit"), Tool::Program("redis-benchmark")],
            commands: &["python3 -m tests.sick.run", "python3 -m tests.sick.saturation --minutes 5"],
            ..OPTIMISED
        },
        Step {
            name: "kubernetes",
            tools: &[
                PYTHON,
                Tool::Root,
                Tool::Directory("kubernetes"),
                Tool::Program("bwrap"),
                Tool::Program("git"),
                Tool::Program("openssl"),
                Tool::NodeModule("s3rver"),
            ],
            commands: &["python3 -m tests.kubernetes.run"],
            ..OPTIMISED
        },
        Step {
            name: "openapi",
            tools: &[PYTHON, Tool::PythonModule("schemathesis")],
            commands: &["python3 -m tests.api.run"],
            ..OPTIMISED
        },
        Step { name: "redis-units", tools: REDIS_UNITS, commands: &["bash tests/redis/run.sh"], ..OPTIMISED },
        Step {
            name: "tls-redis-units",
            tools: &[Tool::TclPackage("tls"), Tool::Directory("redis")],
            // SOAK adds the tests of blocking commands.
            environment: &[("SOAK", "1")],
            commands: &[
                "bash tests/redis/run.sh --tls type/string type/list protocol pubsub multi tracking acl acl-v2",
            ],
            ..OPTIMISED
        },
        Step {
            name: "slow-redis-units",
            tools: REDIS_UNITS,
            environment: &[("SOAK", "1")],
            commands: &[
                "bash tests/redis/run.sh type/list-2 type/list-3 geo hyperloglog sort type/list type/hash type/set type/zset scan maxmemory other introspection info latency-monitor",
            ],
            ..OPTIMISED
        },
        Step {
            name: "differential",
            tools: DIFFERENTIAL,
            commands: &[
                "python3 -m tests.differential.run --commands 200000",
                "env QUARTET_CORES=2 python3 -m tests.differential.run --nodes 5 --commands 100000",
                "python3 -m tests.differential.small_limits --seeds 10 --thorough",
                "python3 -m tests.differential.small_limits --seeds 10 --thorough --nodes 5",
                "python3 -m tests.differential.large_values",
                "python3 -m tests.differential.aof --seed 1 --seeds 200",
                "python3 -m tests.differential.offline --seeds 20 --windows 10",
                "python3 -m tests.differential.offline --seeds 20 --cores 2",
            ],
            ..OPTIMISED
        },
        Step {
            name: "mixed-levels",
            tools: DIFFERENTIAL,
            commands: &[
                "python3 -m tests.mixing.run",
                "python3 -m tests.mixing.programs",
                "python3 -m tests.mixing.programs --layout five-far --programs 1000",
                "python3 -m tests.differential.mixed_levels --seeds 6",
                "python3 -m tests.differential.mixed_levels --seeds 2 --nodes 5",
                "python3 -m tests.differential.mixed_levels --seeds 2 --round-trip 20",
            ],
            ..OPTIMISED
        },
        Step { name: "scale", tools: DIFFERENTIAL, commands: &["python3 -m tests.scale.run"], ..OPTIMISED },
        Step {
            name: "archives",
            tools: &[
                PYTHON,
                Tool::Root,
                Tool::Program("node"),
                Tool::NodeModule("s3rver"),
                Tool::Directory("minio"),
                Tool::Program("curl"),
                Tool::Program("systemd-analyze"),
            ],
            commands: &["env LARGE_MIB=1024 OUTAGE_S=600 LIMIT_S=900 python3 -m tests.archive.run"],
            ..OPTIMISED
        },
        Step {
            name: "migration",
            tools: &[
                PYTHON,
                Tool::Directory("redis-server"),
                Tool::Directory("valkey"),
                Tool::Directory("applications"),
                Tool::Program("sidekiq"),
            ],
            commands: &[
                "python3 -m tests.differential.valkey_forms",
                "env SEEDS=30 python3 -m tests.migration.migrate",
            ],
            ..OPTIMISED
        },
    ]
}

/// These steps package the binary, measure its speed, or need it to sustain a rate of requests.
fn release_binary() -> Vec<Step> {
    vec![
        Step { name: "release-build", is_fatal: true, ..RELEASE },
        Step {
            name: "packages",
            tools: &[PYTHON, Tool::Program("dpkg-deb"), Tool::Program("systemd-analyze")],
            commands: &[
                "{xtask} package",
                "bash packaging/verify-packages.sh",
                "bash packaging/verify-unit.sh",
            ],
            ..RELEASE
        },
        Step {
            name: "endurance",
            tools: &[PYTHON, Tool::Root, Tool::Program("ip")],
            commands: &["python3 -m tests.endurance.run"],
            ..RELEASE
        },
        Step {
            name: "weak-targets",
            tools: &[PYTHON],
            commands: &[
                "python3 -m tests.endurance.targets",
                "python3 -m tests.endurance.targets --stable-reads",
                "python3 -m tests.endurance.idempotency_keys",
            ],
            ..RELEASE
        },
        Step {
            name: "watch-targets",
            tools: &[PYTHON],
            commands: &["python3 -m tests.endurance.watches"],
            ..RELEASE
        },
    ]
}

fn test_build() -> Vec<Step> {
    vec![
        Step {
            name: "soak-tests",
            tools: &[
                NEXTEST,
                Tool::Root,
                Tool::Program("ip"),
                Tool::Program("xfs_io"),
                Tool::Program("redis-server"),
            ],
            commands: &[
                "cargo nextest run --workspace --locked --lib --bins --test * --profile soak --run-ignored only -E {tests:soak}",
            ],
            ..TEST
        },
        // The pages wait for fixed times, as a reader does.
        Step {
            name: "manual",
            tools: &[
                PYTHON,
                Tool::Root,
                Tool::Program("ip"),
                Tool::Program("redis-cli"),
                Tool::Program("curl"),
            ],
            commands: &["python3 -m tests.manual.run"],
            ..TEST
        },
        Step {
            name: "extreme-commands",
            tools: &[PYTHON, Tool::Program("valgrind")],
            commands: &[
                "python3 -m tests.instructions.extremes --seed {seed} --memory-draws 24 --work-draws 6",
            ],
            ..TEST
        },
        Step {
            name: "command-costs",
            tools: &[PYTHON, Tool::Program("valgrind")],
            commands: &["python3 -m tests.instructions.scaling"],
            ..TEST
        },
    ]
}

/// The suites with other projects' clients, on clusters of one shard.
fn one_shard() -> Vec<Step> {
    let names = [
        ("clients", "one-shard-clients"),
        ("client-packages", "one-shard-client-packages"),
        ("tls-clients", "one-shard-tls-clients"),
        ("applications", "one-shard-applications"),
        ("go-redis", "one-shard-go-redis"),
        ("failover", "one-shard-failover"),
        ("redis-units", "one-shard-redis-units"),
    ];
    let usual = behaviour();
    let mut steps = Vec::new();
    for (usual_name, name) in names {
        let step = usual.iter().find(|step| step.name == usual_name).expect("the soak has this step");
        steps.push(Step { name, environment: &[("TEST_SHARDS", "1")], ..*step });
    }
    steps
}

/// By default a node on a small machine has one worker thread. These steps give each node three.
fn three_cores() -> Vec<Step> {
    vec![
        Step {
            name: "three-cores-e2e",
            tools: &[NEXTEST, Tool::Root, Tool::Program("ip"), Tool::Program("xfs_io")],
            environment: THREE_CORES,
            commands: &[
                "cargo nextest run --workspace --locked --profile soak --test e2e* --run-ignored all -E {tests:ci}|{tests:soak}",
            ],
            ..TEST
        },
        Step {
            name: "three-cores-clients",
            tools: CLIENTS,
            environment: THREE_CORES,
            commands: &["python3 -m tests.clients.run"],
            ..OPTIMISED
        },
        Step {
            name: "three-cores-applications",
            tools: APPLICATIONS,
            environment: THREE_CORES,
            commands: &["python3 -m tests.applications.run"],
            ..OPTIMISED
        },
        Step {
            name: "three-cores-redis-units",
            tools: REDIS_UNITS,
            environment: THREE_CORES,
            commands: &["bash tests/redis/run.sh"],
            ..OPTIMISED
        },
    ]
}

/// These steps cross-compile, with builds of their own.
fn platforms() -> Vec<Step> {
    vec![
        Step {
            name: "macos-check",
            tools: &[Tool::RustTarget("aarch64-apple-darwin"), PYTHON, Tool::PythonModule("ziglang")],
            commands: &["bash tests/platforms/macos.sh"],
            ..LONG
        },
        Step {
            name: "aarch64",
            tools: &[
                Tool::RustTarget("aarch64-unknown-linux-gnu"),
                Tool::Program("aarch64-linux-gnu-gcc"),
                Tool::Program("qemu-aarch64"),
            ],
            commands: &["bash tests/platforms/aarch64.sh"],
            ..LONG
        },
    ]
}

/// Any change of timing gives a seed a different run, so these steps cannot assess a single change.
fn simulation() -> Vec<Step> {
    vec![
        // From 3,000 seeds on, the simulator also checks its coverage expectations.
        Step { name: "coverage", commands: &["{target}/soak/sim --seeds 3000"], ..OPTIMISED },
        Step {
            name: "planted-seeds",
            commands: &["{target}/soak/sim --search all --starts {seed}"],
            ..OPTIMISED
        },
        Step {
            name: "fresh-seeds",
            commands: &["{target}/soak/sim --from {seed} --minutes 30"],
            ..OPTIMISED
        },
        Step {
            name: "long-seeds",
            commands: &["{target}/soak/sim --from {seed} --minutes 10 --aim long"],
            ..OPTIMISED
        },
        Step {
            name: "archive-seeds",
            commands: &["{target}/soak/sim --from {seed} --minutes 3 --aim archives"],
            ..OPTIMISED
        },
        Step {
            name: "document-seeds",
            commands: &["{target}/soak/sim --from {seed} --minutes 3 --aim documents"],
            ..OPTIMISED
        },
        Step {
            name: "large-value-seeds",
            commands: &["{target}/soak/sim --from {seed} --minutes 3 --aim large-values"],
            ..OPTIMISED
        },
        Step {
            name: "endurance-seeds",
            commands: &["{target}/soak/sim --case all --from {seed} --seeds 20"],
            ..OPTIMISED
        },
        Step {
            name: "wan-seeds",
            commands: &["{target}/soak/sim --from {seed} --minutes 10 --aim wan"],
            ..OPTIMISED
        },
        Step {
            name: "region-seeds",
            commands: &["{target}/soak/sim --from {seed} --minutes 10 --aim regions"],
            ..OPTIMISED
        },
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The tests run no container engine, so this compares the container file with the soak.
    #[test]
    fn the_container_file_builds_what_the_soak_builds_with_the_same_toolchain() {
        let file = include_str!("../../../packaging/Containerfile");
        let build = file.lines().find_map(|line| line.strip_prefix("RUN cargo ")).expect("it builds");
        assert_eq!(format!("cargo {}", build.replace("--package", "-p")), Build::Release.command());
        let toolchain = include_str!("../../../rust-toolchain.toml");
        let version =
            toolchain.lines().find_map(|line| line.strip_prefix("channel = \"")).expect("a version");
        let image = file.lines().find_map(|line| line.split_once("/rust:")).expect("an image").1;
        assert!(version.starts_with(image.split('-').next().expect("a version")), "{version} is not {image}");
    }
}
