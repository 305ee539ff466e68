//! The endurance cases with their shortest outage. The soak runs all of them at full length.

use instruments::Planted;
use sim::endurance::cases::Case;
use sim::endurance::{Endurance, OUTAGES_NS};
use sim::runner::verdict::Failure;
use sim::runner::{Options, run};

fn failure_of(name: &str, planted: Planted) -> Option<Failure> {
    let endurance = Endurance { case: Case::named(name).unwrap(), outage_ns: *OUTAGES_NS.start() };
    run(1, Options { endurance: Some(endurance), planted, ..Options::default() }).failure
}

#[test]
#[ignore = "ci: slow"]
fn applications_endure_the_isolation_of_a_node() {
    assert_eq!(failure_of("cut-off", Planted::Nothing), None);
}

#[test]
#[ignore = "soak: slow"]
fn the_cases_catch_planted_bugs() {
    for (name, bug) in [
        ("cut-off", Planted::IdForgotten),
        ("cut-off", Planted::CopyNotRestored),
        ("deletions", Planted::QuotaNotEnforced),
        ("backlog-far", Planted::HeldWritesNotCounted),
    ] {
        assert_eq!(failure_of(name, Planted::Nothing), None, "{name}");
        assert!(failure_of(name, bug).is_some(), "{name} passes with {bug:?}");
    }
}
