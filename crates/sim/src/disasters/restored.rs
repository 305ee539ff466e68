//! All nodes are lost, and a new cluster is restored from the newest backup.
//!
//! The new cluster has one node and a different number of shards. It must contain every key of the
//! backup, also after new clients have written and the node has crashed.

use super::backups::Backup;
use super::{DisasterParams, until, work};
use crate::checkers::excuses::Excuse;
use crate::coverage::Incident;
use crate::faults::membership::MemberParams;
use crate::faults::replica_moves::MoveParams;
use crate::faults::upgrade::Protocol;
use crate::faults::{FaultParams, Kind};
use crate::params::Params;
use crate::params::overrides::Limits;
use crate::runner::verdict::Failure;
use crate::trace::TraceParams;
use crate::world::disk::SimDisk;
use crate::world::random::Random;
use crate::world::schedule::{MILLISECOND, SECOND};
use crate::world::{World, bootstrap};
use instruments::Planted;
use metadata::bootstrap::BootstrapSet;
use node::restore::{self, RestoreError};
use proto::ids::ClusterId;
use std::collections::BTreeSet;
use std::convert::Infallible;
use storage::log::SegmentSizes;

const INVARIANT: &str = "a restored cluster contains the backup's data";

pub(super) fn run(world: &mut World, random: &mut Random) {
    let Some(backup) = world.backups.newest().cloned() else { return };
    let shards = random.between(1, 8) as u32;
    let params = Params {
        nodes: 1,
        replicas: 1,
        shards,
        bootstraps_by_messages: false,
        moves: MoveParams { is_on: false, ..world.params.moves },
        members: MemberParams::default(),
        disasters: DisasterParams::NONE,
        memory_limit_bytes: None,
        protocol: Protocol::Newest,
        // Its first clients are those of `work`.
        limits: Limits { only_clients: Some(BTreeSet::new()), ..Limits::default() },
        faults: FaultParams {
            kinds: vec![Kind::PowerLoss, Kind::Kill, Kind::GracefulStop],
            calm_ns: SECOND,
            length_ns: 200 * MILLISECOND,
        },
        ..world.params.clone()
    };
    let set = BootstrapSet {
        cluster: ClusterId(u128::from(!params.seed).to_le_bytes()),
        ..bootstrap::ready_set(&params)
    };
    let mut disk = SimDisk::default();
    #[cfg(feature = "planted")]
    let planted = world.planted;
    #[cfg(not(feature = "planted"))]
    let planted = Planted::Nothing;
    if let Err(why) = restore(&backup, &mut disk, set, &params, planted) {
        return world.fail(Failure::safety("a backup can be restored", why));
    }
    let mut new = World::begin(params, TraceParams::default(), world.now());
    new.machines[0].disk = disk;
    #[cfg(feature = "planted")]
    {
        new.planted = planted;
    }
    std::mem::swap(&mut new.trace, &mut world.trace);
    new.coverage.incident(Incident::Restored);
    new.note(0, "restored", || format!("a new cluster of {shards} shards, as of {}", backup.at));
    until(&mut new, "a restored node serves", |new| is_served(new));
    has_all(&mut new, &backup);
    if new.failure.is_none() {
        work(&mut new, random);
    }
    new.plan = None;
    until(&mut new, "a restored node serves", |new| is_served(new));
    has_all(&mut new, &backup);
    world.coverage.merge(&new.coverage);
    std::mem::swap(&mut new.trace, &mut world.trace);
    if let Some(failure) = new.failure {
        world.fail(failure);
    }
}

fn restore(
    backup: &Backup,
    disk: &mut SimDisk,
    set: BootstrapSet,
    params: &Params,
    planted: Planted,
) -> Result<(), String> {
    let sizes = SegmentSizes { first_bytes: params.segment_bytes, largest_bytes: 4 * params.segment_bytes };
    let restored = restore::restore::<Infallible>(disk, set, &[], sizes, |place| {
        let mut new = restore::empty_shard(place).with_planted(planted);
        for (_, old) in backup.machines() {
            new.take_over(&old);
        }
        Ok(new)
    });
    restored.map_err(|error| match error {
        RestoreError::DataDir(why) => why,
    })
}

fn is_served(world: &World) -> bool {
    world.machines[0].core().is_some_and(|core| core.is_ready())
}

/// Compares the state of the only node with the backup, except for keys with a TTL.
fn has_all(new: &mut World, backup: &Backup) {
    let Some(core) = new.machines[0].core() else { return };
    let mut missing = None;
    for (_, machine) in backup.machines() {
        let Some(shard) = machine.as_shard() else { continue };
        for (key, item) in shard
            .state()
            .iter()
            .filter(|(_, item)| !Excuse::ExpiringBackup.applies(item.expires_at_ms().is_some()))
        {
            let local = core.locate_key(key).local;
            if local.as_ref().is_none_or(|local| !local.present || local.version != item.version.0) {
                missing = Some(format!("{}: {} in the backup, {local:?}", key.escape_ascii(), item.version));
            }
        }
    }
    if let Some(why) = missing {
        new.fail(Failure::safety(INVARIANT, why));
    }
}
