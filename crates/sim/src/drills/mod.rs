//! Drills: short experiments that bound the cost of cross-shard requests.
//!
//! They run last, on a converged cluster without other clients or faults, so that every byte and
//! every delay has one possible cause. Their requests are in no history.
//!
//! * `large_values`: the bytes of a request do not depend on the size of a remote value.
//! * `outage`: several nodes fail together, and requests for the remaining shards continue.
//! * `full_memory`: at the memory limit, a script can still move data between shards.
//! * `migration`: nothing expires while the cluster is the target of one.
//! * `callers`: the clients of the drills. `layout`: finds shards, and keys in them.

mod callers;
mod full_memory;
mod large_values;
mod layout;
mod migration;
mod outage;

use crate::runner::run_until_quiescent;
use crate::runner::verdict::Failure;
use crate::world::World;
use crate::world::random::Random;
use layout::Layout;

pub(crate) use layout::is_drill_key;

/// How often each drill has run.
#[derive(Clone, Copy, Debug, Default)]
pub struct DrillCounts {
    /// Drills with a large value that the sequencer's node lacks.
    pub large_values: u64,
    /// Outages.
    pub outages: u64,
    /// The shards that have lost their quorum in them.
    pub lost_shards: u64,
    /// Drills at the memory limit.
    pub full_memory: u64,
    /// Holds on expiry.
    pub migrations: u64,
}

impl DrillCounts {
    /// Adds the counts of another run.
    pub fn add(&mut self, other: DrillCounts) {
        self.large_values += other.large_values;
        self.outages += other.outages;
        self.lost_shards += other.lost_shards;
        self.full_memory += other.full_memory;
        self.migrations += other.migrations;
    }
}

/// A drill. It does nothing if the cluster has no shards that suit it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Drill {
    /// Requests for a large remote value.
    LargeValues,
    /// Several nodes fail together.
    Outage,
    /// A migration holds expiry.
    Migration,
    /// Scripts at the memory limit. Only this drill suits a world with such a limit.
    FullMemory,
}

type Experiment = fn(&mut World, &Layout, &mut Random) -> Result<(), Failure>;

/// Runs the drills of a world in which no fault has effects any more.
pub(crate) fn run(world: &mut World) {
    let mut random = Random::new(world.params.seed).fork("drills", world.params.limits.variant);
    for drill in world.params.drills.clone() {
        let experiment: Experiment = match drill {
            Drill::LargeValues => large_values::run,
            Drill::Outage => outage::run,
            Drill::Migration => migration::run,
            // An override may have removed the limit.
            Drill::FullMemory if world.params.memory_limit_bytes.is_none() => continue,
            Drill::FullMemory => full_memory::run,
        };
        run_one(world, experiment, &mut random);
    }
}

fn run_one(world: &mut World, drill: Experiment, random: &mut Random) {
    let Some(layout) = Layout::of(world) else { return };
    if world.failure.is_some() {
        return;
    }
    if let Err(failure) = drill(world, &layout, random) {
        world.fail(failure);
    }
}

/// Runs until the cluster has converged again.
fn settle(world: &mut World) -> Result<(), Failure> {
    let now = world.now();
    run_until_quiescent(world, now);
    world.failure.clone().map_or(Ok(()), Err)
}
