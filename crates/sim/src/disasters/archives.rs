//! Follows the logs of a running cluster, as `quartet backup --follow` does.
//!
//! The base and each page of entries come from any replica that has them. Whenever a backup is
//! complete, the base and its entries, cut at the backup's time, must equal it in every shard.
//!
//! Not here: the archive's objects and their store (`server::backup::archive`).

use super::backups::Backup;
use crate::runner::verdict::Failure;
use crate::world::cores::Node;
use crate::world::random::Random;
use bytes::Bytes;
use group::snapshots::{CapturedState, PointInTimeSnapshot};
use instruments::Planted;
use metadata::map::ShardPlacement;
use node::restore::empty_shard;
use proto::hlc::Timestamp;
use proto::ids::ShardId;
use proto::status::archive::{ArchiveLease, ArchiveOrder, LogPosition};
use shard::StateMachine;
use shard::replay::Replay;
use std::collections::BTreeMap;

/// The archive begins again with a base before one in this many backups.
const BACKUPS_PER_BASE: u64 = 3;
/// Pages are small, so that the entries of a chain come from many replicas.
const PAGE_BYTES: usize = 2_048;

/// A shard's base, and the entries after it.
struct Chain {
    base: CapturedState,
    entries: Vec<Bytes>,
    end: LogPosition,
}

/// The archive of a world.
pub(super) struct Archive {
    random: Random,
    /// The name under which the nodes keep the base. It is earlier than the time of any backup.
    name: Timestamp,
    chains: BTreeMap<ShardId, Chain>,
}

fn machine_of(place: &ShardPlacement, base: &CapturedState) -> StateMachine {
    let mut machine = empty_shard(place);
    let slots = base.content.slots.iter().cloned().collect();
    assert!(machine.restore(slots, &base.content.tables), "a node encoded these tables");
    machine
}

impl Archive {
    /// An archive without a base.
    pub(super) fn new(random: Random) -> Archive {
        Archive { random, name: Timestamp(1), chains: BTreeMap::new() }
    }

    /// Fetches what the running nodes have, and returns the orders that each of them must get.
    pub(super) fn follow(&mut self, mut cores: Vec<&Node>) -> Vec<ArchiveOrder> {
        let Archive { random, name, chains } = self;
        random.shuffle(&mut cores);
        let mut lacks_base = false;
        for core in &cores {
            for place in &core.first().metadata().map.shards {
                if let Some(PointInTimeSnapshot::Kept(base)) = core.point_in_time_of(place.shard, *name) {
                    chains.entry(place.shard).or_insert_with(|| {
                        let end =
                            LogPosition { index: base.point.index, last: machine_of(place, base).last() };
                        Chain { base: (**base).clone(), entries: Vec::new(), end }
                    });
                }
                lacks_base |= !chains.contains_key(&place.shard);
            }
        }
        for (shard, chain) in chains.iter_mut() {
            loop {
                random.shuffle(&mut cores);
                let mut pages = cores.iter().filter_map(|core| {
                    core.first().routing().placement(*shard)?;
                    core.of(shard.group()).shard_log(*shard, Some(chain.end), PAGE_BYTES)?.page
                });
                let Some(page) = pages.find(|page| page.end != chain.end) else { break };
                chain.entries.extend(page.entries);
                chain.end = page.end;
            }
        }
        let received = chains.iter().map(|(shard, chain)| (*shard, chain.end.index)).collect();
        let lease = ArchiveLease { archiver: 1, received, wants_time: false };
        let base = lacks_base.then_some(ArchiveOrder::KeepBase(*name));
        [ArchiveOrder::KeepEntries(lease)].into_iter().chain(base).collect()
    }

    /// Sometimes drops the chains, and returns the name of the base that the nodes may release.
    pub(super) fn maybe_renew_base(&mut self) -> Option<Timestamp> {
        let name = self.name;
        self.random.chance(1, BACKUPS_PER_BASE).then(|| {
            self.name = name.next();
            self.chains.clear();
            name
        })
    }

    /// Compares the backup with each shard whose chain covers its time, and returns their number.
    pub(super) fn compare(&self, backup: &Backup, planted: Planted) -> Result<u64, Failure> {
        let mut count = 0;
        for (shard, (place, kept)) in &backup.shards {
            let Some(chain) = self.chains.get(shard) else { continue };
            let machine = machine_of(place, &chain.base).with_planted(planted);
            let Some(mut replay) = Replay::new(machine, backup.at) else { continue };
            let failure = |why: String| {
                let base = chain.base.point.index;
                let end = chain.end.index;
                let explanation =
                    format!("as of {}, shard {shard}, entries {base} to {end}: {why}", backup.at);
                Failure::safety(
                    "an archive that is cut at a time equals the backup of that time",
                    explanation,
                )
            };
            for data in &chain.entries {
                replay.apply(data, &mut drop).map_err(|bad| failure(format!("{bad:?}")))?;
            }
            if !replay.is_complete() {
                continue;
            }
            count += 1;
            if replay.finish().freeze().digest() != kept.content.digest() {
                return Err(failure("the states differ".to_owned()));
            }
        }
        Ok(count)
    }
}
