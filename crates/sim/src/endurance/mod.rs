//! Endurance cases: applications run at every node, while some nodes are absent for minutes.
//!
//! A case fixes the cluster, the load and the fault, and has the timeouts of production. Its seed
//! varies the timing, the clocks and the elections. Loads, budgets and link rates are those of a
//! small real cluster divided by `cases::SCALE`, so that they meet the same limits.
//!
//! * `cases`: the table of cases.
//! * `outage`, `head_office`: the phases of a case. `cluster`: the steps that they share.
//! * `app`: an application's client, with its pace and the rule for its errors.
//! * `mix`, `bursts`: the applications. `ledger`: the data that they are owed in the end.
//! * `bounds`: the limits on memory and traffic.
//!
//! Invariant: a phase that waits for the cluster ends with a state, and fails after a time limit.

mod app;
mod bounds;
mod bursts;
pub mod cases;
mod cluster;
mod head_office;
mod ledger;
mod mix;
mod outage;

use crate::params::Params;
use crate::trace::{Trace, TraceParams};
use crate::world::World;
use crate::world::schedule::{MILLISECOND, SECOND};
use crate::world::timing::Timing;
use cases::{Case, Fault, SCALE};
use cluster::Cluster;
use std::ops::RangeInclusive;
use worker::config::CatchUpBudgets;
use worker::limits::MIN_CATCH_UP_BUDGET_BYTES;

/// How long an outage lasts by default, after the failover.
pub const DEFAULT_OUTAGE_NS: u64 = 180 * SECOND;
/// The possible lengths of an outage. A shorter one would not outlast the sessions.
pub const OUTAGES_NS: RangeInclusive<u64> = 15 * SECOND..=1_800 * SECOND;

const FAR_BITS_PER_SECOND: u64 = 20_000_000 / SCALE;
/// The log that each of the 32 shards of production keeps for an absent follower, scaled down.
const TAIL_BYTES: u64 = MIN_CATCH_UP_BUDGET_BYTES / 32 / SCALE;

/// A case with the length of its outage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Endurance {
    /// The case.
    pub case: &'static Case,
    /// How long the outage lasts after the failover.
    pub outage_ns: u64,
}

impl Endurance {
    /// The command-line arguments that select it, each after a space.
    pub fn arguments(self) -> String {
        format!(" --case {} --outage {}s", self.case.name, self.outage_ns / SECOND)
    }

    pub(crate) fn params(self, seed: u64) -> Params {
        let case = self.case;
        let mut params = Params::scripted(case.nodes, case.shards);
        params.seed = seed;
        params.max_cores = case.workers;
        params.endurance = Some(self);
        params.safety_ns = self.outage_ns;
        params.drift_ppm = 100;
        params.wall_offset_ms = 5;
        params.memory_limit_bytes = Some(case.memory_limit_bytes);
        params.disk.operation_ns = case.disk_operation_ns;
        params.snapshot_log_bytes /= SCALE;
        params.network.latency_ns = if case.is_far { 77 * MILLISECOND } else { MILLISECOND / 5 };
        params.network.bits_per_second = case.is_far.then_some(FAR_BITS_PER_SECOND);
        if case.fault == Fault::ShopsCutOff {
            params.members.newcomers = case.nodes - head_office::OFFICE.len();
        }
        params
    }

    /// Its world, in which no node runs yet.
    pub(crate) fn world(self, params: Params, trace: TraceParams) -> World {
        let budgets = CatchUpBudgets::scaled(TAIL_BYTES, params.shards);
        let mut world = World::scripted(params, move |config| config.catch_up = budgets);
        world.timing = Timing::Drawn;
        world.trace = Trace::new(self.case.nodes, trace);
        world.workload.close();
        world
    }

    /// Runs the case, and appends a line to `report` for each phase and bound. Returns how long the
    /// cluster took to recover from the outage, in nanoseconds.
    pub(crate) fn run(self, world: &mut World, report: &mut String) -> u64 {
        let mut cluster = Cluster::new(world, self, report);
        let result = match self.case.fault {
            Fault::ShopsCutOff => head_office::run(&mut cluster),
            Fault::Killed | Fault::Frozen | Fault::CutOff => outage::run(&mut cluster),
        };
        result.unwrap_or_else(|failure| {
            if world.failure.is_none() {
                world.fail(failure);
            }
            0
        })
    }
}
