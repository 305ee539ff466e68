//! No acknowledged write is lost: after quiescence, every replica holds each key at the newest
//! acknowledged version, or a newer one (`checker::Durability`).

use crate::runner::verdict::Failure;
use crate::world::World;
use checker::{Dot, Durability, Ending, Fate, KeyVersion, Level, OpName, Record, Status};
use std::collections::BTreeMap;

fn wrote(record: &Record) -> bool {
    let wrote = match record.op {
        OpName::Get => false,
        OpName::Set | OpName::Incr | OpName::Append => true,
        OpName::Cas | OpName::Del => record.swapped == Some(true),
    };
    wrote && record.status == Status::Ok
}

pub(super) fn check(world: &World) -> Result<(), Failure> {
    let mut checker = Durability::default();
    let made = |fate: &Fate| {
        if fate.ending != Ending::Committed {
            return None;
        }
        Some((vec![fate.dot.clone()], fate.decided_version?))
    };
    let resolved: BTreeMap<Vec<Dot>, u64> = world.checkers.fates().filter_map(made).collect();
    let mut names: BTreeMap<&str, u64> = BTreeMap::new();
    for record in world.workload.history() {
        let next = names.len() as u64;
        let key = *names.entry(&record.key).or_insert(next);
        // The reply to a weak write carries the version of the value beneath. The write's own
        // version is in its fate.
        let made = match record.level.as_deref().map(str::parse) {
            Some(Ok(Level::Causal | Level::Eventual)) => resolved.get(&record.dots).copied(),
            _ => record.version,
        };
        if let (true, Some(version)) = (wrote(record), made) {
            checker.acknowledged(KeyVersion { key, version });
        }
    }
    for (node, machine) in world.machines.iter().enumerate() {
        let Some(core) = machine.core() else { continue };
        for (name, key) in &names {
            let Some(local) = core.locate_key(name.as_bytes()).local else { continue };
            checker.holds(node as u64 + 1, KeyVersion { key: *key, version: local.version }).map_err(
                |broken| Failure::safety("no acknowledged write is lost", format!("{name}: {broken}")),
            )?;
        }
    }
    Ok(())
}
