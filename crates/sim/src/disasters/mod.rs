//! Backup, restore and forced recovery in random worlds.
//!
//! Some worlds take backups while clients write and nodes fail (`backups`). Once the cluster is
//! quiescent, some lose all nodes and restore a new cluster from a backup (`restored`). Others
//! permanently lose a majority and force recovery (`quorum_loss`). New clients then write their own
//! keys and are checked as in any run.
//!
//! Not here: disk faults that a cluster repairs by itself (`faults::disk`).

mod archives;
mod backups;
mod quorum_loss;
mod restored;

use crate::checkers::check_history;
use crate::runner::verdict::Failure;
use crate::workload::Workload;
use crate::world::World;
use crate::world::random::Random;
use crate::world::schedule::{MILLISECOND, SECOND};
use std::fmt;

pub(crate) use backups::Backups;

/// How long clients write after a disaster, in nanoseconds.
const WORK_NS: u64 = 4 * SECOND;
/// How long a cluster may take until it serves again, in nanoseconds.
const TIMEOUT_NS: u64 = 60 * SECOND;

/// What happens when a run is over and the cluster is quiescent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Disaster {
    /// Nothing.
    None,
    /// All nodes are lost. A new cluster begins with a backup.
    AllLost,
    /// A majority of the nodes is lost.
    MajorityLost,
}

/// The disaster parameters of a world.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DisasterParams {
    /// Whether backups are taken while clients write.
    pub has_backups: bool,
    /// Whether an archive follows the logs, and is compared with those backups.
    pub has_archive: bool,
    /// What happens at the end.
    pub at_end: Disaster,
}

impl DisasterParams {
    /// No backups and no disaster.
    pub const NONE: DisasterParams =
        DisasterParams { has_backups: false, has_archive: false, at_end: Disaster::None };

    /// Draws them for a cluster of this many nodes.
    pub fn draw(random: &mut Random, nodes: usize) -> DisasterParams {
        let has_backups = random.chance(1, 4);
        let at_end = match random.below(8) {
            0 if nodes >= 3 => Disaster::MajorityLost,
            1..=4 if has_backups => Disaster::AllLost,
            _ => Disaster::None,
        };
        DisasterParams { has_backups, has_archive: false, at_end }
    }
}

impl fmt::Display for DisasterParams {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.has_backups { ", backups" } else { "" })?;
        f.write_str(if self.has_archive { ", an archive" } else { "" })?;
        f.write_str(match self.at_end {
            Disaster::None => "",
            Disaster::AllLost => ", all nodes lost at the end",
            Disaster::MajorityLost => ", a majority lost at the end",
        })
    }
}

/// Runs the world's disaster, if it has one. Any failure in it fails the run.
pub(crate) fn run(world: &mut World) {
    let mut random = Random::new(world.params.seed).fork("disaster", world.params.limits.variant);
    match world.params.disasters.at_end {
        Disaster::None => {}
        Disaster::AllLost => restored::run(world, &mut random),
        Disaster::MajorityLost => quorum_loss::run(world, &mut random),
    }
}

/// Runs the world until the condition holds, and fails it on timeout.
fn until(world: &mut World, invariant: &'static str, mut is_true: impl FnMut(&mut World) -> bool) {
    let end = world.now().after(TIMEOUT_NS);
    while world.failure.is_none() && !is_true(world) {
        if world.now() >= end {
            return world.fail(Failure::liveness(invariant, "timed out after one minute"));
        }
        world.run_until(world.next_event_at().after(100 * MILLISECOND));
    }
}

/// Lets new clients write for a while, and checks their history.
fn work(world: &mut World, random: &Random) {
    for client in 0..world.workload.clients() {
        world.hang_up(client);
    }
    let mut params = world.params.workload;
    params.starts_after_disaster = true;
    params.checks_expiry = false;
    // Some shards have only one replica now.
    params.weak.acks_percent = 0;
    world.workload = Workload::new(params, world.nodes(), random.fork("later clients", 0));
    world.client_plans = vec![false; world.workload.clients()];
    let all_go_on = |world: &mut World| {
        for client in 0..world.workload.clients() {
            world.schedule_client(client);
        }
    };
    all_go_on(world);
    world.run_until(world.now().after(WORK_NS));
    world.workload.close();
    all_go_on(world);
    until(world, "clients receive their replies after a disaster", |world| {
        world.workload.is_done() && world.workload.acknowledged().all(|dot| world.checkers.knows(dot))
    });
    if world.failure.is_none()
        && let Err(failure) = check_history(&world.history(), world.has_ended_waits())
    {
        world.fail(failure);
    }
}
