//! Simulated worlds take every fast path unless it is turned off.

use instruments::fast_paths::FastPaths;
use instruments::marks::Mark;
use sim::coverage::Family;
use sim::params::Params;
use sim::params::aims::Aim;
use sim::params::overrides::Overrides;
use sim::runner::{Options, run_with};
use sim::world::schedule::SECOND;

const MARKS: [Mark; 6] = [
    Mark::SteadyAppend,
    Mark::SteadyAcknowledgement,
    Mark::RequestCompletesOnShortPath,
    Mark::ReadAnsweredDirectly,
    Mark::ReadAnsweredInBurst,
    Mark::ForwardedReadAnsweredDirectly,
];

/// How often a short world with these overrides reaches each of `MARKS`.
fn counts(overrides: &str) -> [u64; 6] {
    let mut params = Params::usual(6);
    params.nodes = 3;
    params.replicas = 3;
    params.shards = 2;
    params.max_cores = 2;
    params.warm_up_ns = 3 * SECOND;
    params.fast_paths = FastPaths::default();
    params.lease = true;
    params.safety_ns = 4 * SECOND;
    params.workload.deadline_ms = 2_000;
    Overrides::parse(overrides).expect(overrides).apply(&mut params);
    let result = run_with(params, Options::default());
    assert_eq!(result.failure, None);
    let branches = result.coverage.of(Family::Branches);
    MARKS.map(|mark| branches[mark as usize].1)
}

#[test]
fn a_world_takes_every_fast_path() {
    let counts = counts("");
    assert!(counts.iter().all(|count| *count >= 10), "{MARKS:?}: {counts:?}");
}

#[test]
fn a_world_passes_without_the_fast_paths() {
    assert_eq!(counts("--no steady-replication,short-path,direct-reads"), [0; 6], "{MARKS:?}");
}

#[test]
fn transactors_read_in_bundles() {
    let marks = [Mark::BundledReadCompletes, Mark::ReadUnbundled, Mark::BundleLegWaits];
    let mut counts = [0; 3];
    for seed in 0..3 {
        let mut params = Params::aimed(seed, Aim::Sequencers);
        params.fast_paths = FastPaths::default();
        params.lease = true;
        let result = run_with(params, Options::default());
        assert_eq!(result.failure, None);
        let branches = result.coverage.of(Family::Branches);
        for (count, mark) in counts.iter_mut().zip(marks) {
            *count += branches[mark as usize].1;
        }
    }
    assert!(counts.iter().all(|count| *count > 0), "{marks:?}: {counts:?}");
}
