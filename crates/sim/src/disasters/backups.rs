//! Takes backups of a running cluster, as `quartet backup` does.
//!
//! All nodes are asked for a point-in-time snapshot slightly in the future. The backup is complete
//! once some node has captured each shard. It then joins the history as a session that reads many
//! keys as of that time, so the `sequential` checker verifies that it is consistent across the
//! cluster. It must keep the invariants of the cross-shard requests (`workload::transacting`).
//! Replicas that capture the same shard must capture the same state.
//!
//! Not here: backup files and their transfer (`server::backup`, the command `backup`).

use super::archives::Archive;
use crate::coverage::Incident;
use crate::runner::verdict::Failure;
use crate::workload::transacting::State;
use crate::world::random::Random;
use crate::world::schedule::{Instant, MILLISECOND, SECOND};
use crate::world::{Event, World, id_of};
use bytes::Bytes;
use checker::{Level, OpName, Record, Status};
use group::snapshots::{CapturedState, PointInTimeSnapshot};
use metadata::map::ShardPlacement;
use node::restore::empty_shard;
use proto::hlc::Timestamp;
use proto::ids::ShardId;
use proto::ops::{Read, StringRead, keys_of_read};
use proto::values::reply::Reply;
use shard::{StateMachine, query};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use worker::io::Input;

/// How far in the future the backup's timestamp is, so that all nodes receive the request in time.
const LEAD: Duration = Duration::from_millis(500);
/// How often the nodes are polled for captured shards, in nanoseconds.
const POLL_INTERVAL_NS: u64 = 200 * MILLISECOND;
/// After this long a backup is abandoned, because a clock may have been wrong. Another starts
/// later.
const TIMEOUT_NS: u64 = 5 * SECOND;
/// The safety phase is about this many times as long as a pause between two backups.
const PAUSES: u64 = 16;
/// How many keys of a backup are read into the history.
const MAX_KEYS: usize = 60;

/// A whole backup.
#[derive(Clone)]
pub(super) struct Backup {
    /// Its time.
    pub(super) at: Timestamp,
    pub(super) shards: BTreeMap<ShardId, (ShardPlacement, CapturedState)>,
}

/// A backup that is being taken.
struct PendingBackup {
    backup: Backup,
    count: usize,
    begun: Instant,
    /// The states that were compared, by node.
    compared: BTreeSet<(usize, ShardId)>,
}

/// The backups of a world.
pub(crate) struct Backups {
    random: Random,
    in_progress: Option<PendingBackup>,
    /// The newest whole one.
    newest: Option<Backup>,
    taken: u64,
    archive: Archive,
    /// The history records of the reads from backups.
    records: Vec<Record>,
    /// Whether a shard has lost all its replicas, and with them its part of every transaction.
    pub(super) has_lost_shard: bool,
}

impl Backup {
    /// The state machines of the shards, in order.
    pub(super) fn machines(&self) -> impl Iterator<Item = (&ShardPlacement, StateMachine)> {
        self.shards.values().map(|(place, kept)| {
            let mut machine = empty_shard(place);
            let slots = kept.content.slots.iter().cloned().collect();
            assert!(machine.restore(slots, &kept.content.tables), "a node encoded these tables");
            (place, machine)
        })
    }
}

impl Backups {
    /// No backups yet.
    pub(crate) fn new(random: Random) -> Backups {
        Backups {
            archive: Archive::new(random.fork("archive", 0)),
            random,
            in_progress: None,
            newest: None,
            taken: 0,
            records: Vec::new(),
            has_lost_shard: false,
        }
    }

    /// The newest whole one.
    pub(super) fn newest(&self) -> Option<&Backup> {
        self.newest.as_ref()
    }

    /// The history records of the reads from backups.
    pub(crate) fn records(&self) -> &[Record] {
        &self.records
    }

    /// Forgets what was read, because another history begins.
    pub(super) fn forget(&mut self) {
        self.records.clear();
    }
}

impl World {
    /// Starts a backup, or polls the one in progress.
    pub(crate) fn backs_up(&mut self) {
        let mut wait_ns = POLL_INTERVAL_NS;
        if self.params.disasters.has_archive {
            self.follow_logs();
        }
        match self.backups.in_progress.take() {
            None => self.begin_backup(),
            Some(mut in_progress) => match self.gather(&mut in_progress) {
                Err(failure) => return self.fail(failure),
                Ok(is_whole) => {
                    let is_over = is_whole || self.now() >= in_progress.begun.after(TIMEOUT_NS);
                    let at = in_progress.backup.at;
                    if is_whole {
                        if let Err(failure) = self.compare_with_archive(&in_progress.backup) {
                            return self.fail(failure);
                        }
                        self.read_backup(&in_progress);
                        self.backups.newest = Some(in_progress.backup);
                    } else if !is_over {
                        self.backups.in_progress = Some(in_progress);
                    }
                    if is_over {
                        for node in 0..self.nodes() {
                            self.enqueue(node, Input::ReleasePointInTime { at });
                        }
                        if self.plan.is_none() {
                            return;
                        }
                        wait_ns = self.backups.random.span(self.params.safety_ns / PAUSES);
                    }
                }
            },
        }
        self.schedule.after(wait_ns, Event::BacksUp);
    }

    fn follow_logs(&mut self) {
        if self.backups.in_progress.is_none()
            && let Some(at) = self.backups.archive.maybe_renew_base()
        {
            self.send_to_serving_nodes(|| Input::ReleasePointInTime { at });
        }
        let cores = self.machines.iter().filter_map(|machine| machine.core()).collect();
        for order in self.backups.archive.follow(cores) {
            self.send_to_serving_nodes(|| Input::Archive(Box::new(order.clone())));
        }
    }

    fn compare_with_archive(&mut self, backup: &Backup) -> Result<(), Failure> {
        #[cfg(feature = "planted")]
        let planted = self.planted;
        #[cfg(not(feature = "planted"))]
        let planted = instruments::Planted::default();
        self.checkers.replayed_shards += self.backups.archive.compare(backup, planted)?;
        Ok(())
    }

    /// Gives an input to each node that is running.
    fn send_to_serving_nodes(&mut self, input: impl Fn() -> Input) {
        for node in 0..self.nodes() {
            if self.machines[node].core().is_some() {
                self.enqueue(node, input());
            }
        }
    }

    fn begin_backup(&mut self) {
        let Some(first) = (0..self.nodes()).find(|node| self.machines[*node].core().is_some()) else {
            return;
        };
        let core = self.machines[first].core().expect("it serves");
        let at = core.first().next_point_in_time(LEAD);
        let count = core.first().metadata().map.shards.len();
        self.note(first, "backup", || format!("as of {at}"));
        self.send_to_serving_nodes(|| Input::KeepPointInTime { at });
        let backup = Backup { at, shards: BTreeMap::new() };
        let compared = BTreeSet::new();
        self.backups.in_progress = Some(PendingBackup { backup, count, begun: self.now(), compared });
    }

    /// Collects the shards that the nodes have captured. Returns whether the backup is complete.
    fn gather(&self, in_progress: &mut PendingBackup) -> Result<bool, Failure> {
        let PendingBackup { backup, count, compared, .. } = in_progress;
        for (node, machine) in self.machines.iter().enumerate() {
            let Some(core) = machine.core() else { continue };
            for place in &core.first().metadata().map.shards {
                let Some(PointInTimeSnapshot::Kept(kept)) = core.point_in_time_of(place.shard, backup.at)
                else {
                    continue;
                };
                if !compared.insert((node, place.shard)) {
                    continue;
                }
                let (_, first) =
                    backup.shards.entry(place.shard).or_insert_with(|| (place.clone(), (**kept).clone()));
                if first.content.digest() != kept.content.digest() {
                    return Err(Failure::safety(
                        "all replicas capture the same state for a backup",
                        format!(
                            "as of {}, shard {}: node {} has applied up to {}, another up to {}",
                            backup.at,
                            place.shard,
                            id_of(node),
                            kept.point.index,
                            first.point.index
                        ),
                    ));
                }
            }
        }
        Ok(backup.shards.len() == *count)
    }

    /// Reads some keys of a backup.
    fn read_backup(&mut self, in_progress: &PendingBackup) {
        self.coverage.incident(Incident::BackedUp);
        self.backups.taken += 1;
        let session = format!("backup {}", self.backups.taken);
        let names: BTreeSet<&String> = self.workload.history().iter().map(|record| &record.key).collect();
        let mut names: Vec<&String> = names.into_iter().collect();
        self.backups.random.shuffle(&mut names);
        names.truncate(MAX_KEYS);
        let at = in_progress.backup.at;
        let now = self.now();
        let machines: Vec<_> = in_progress.backup.machines().collect();
        let read = |read: &Read| {
            let slot = proto::values::slots::slot_of(keys_of_read(read)?.first()?);
            let (_, machine) = machines.iter().find(|(place, _)| place.holds(slot))?;
            Some(query::read(machine.as_shard()?.state(), at.wall_ms(), read).reply)
        };
        if !self.backups.has_lost_shard
            && let Err(why) = State(&read).check_invariants()
        {
            let explanation = format!("as of {at}: {why}");
            return self.fail(Failure::safety("a backup has all of a transaction or nothing", explanation));
        }
        for name in names {
            let slot = proto::values::slots::slot_of(name.as_bytes());
            let Some((place, machine)) = machines.iter().find(|(place, _)| place.holds(slot)) else {
                continue;
            };
            let Some(shard) = machine.as_shard() else { continue };
            // The shard also includes its part of a cross-shard transaction that had committed by
            // then, although that part was applied slightly later.
            let index = in_progress.backup.shards[&place.shard].1.point.index;
            let has_late_part = self.checkers.may_be_outcome(place.shard.group(), index);
            let as_of = if has_late_part { at.max(shard.last()) } else { at };
            let read = Read::String(StringRead::Get { key: Bytes::from(name.clone()) });
            let value = match query::read(shard.state(), at.wall_ms(), &read).reply {
                Reply::Nil => None,
                Reply::Bulk(bytes) => Some(String::from_utf8_lossy(&bytes).into_owned()),
                _ => continue,
            };
            let mut record = Record::invoked(session.clone(), OpName::Get, name.clone(), in_progress.begun.0);
            record.status = Status::Ok;
            record.return_ns = Some(now.0);
            record.value = value;
            record.version = Some(shard.state().version_of(name.as_bytes()).0);
            record.as_of = Some(as_of.0);
            record.level = Some(Level::Sequential.as_str().to_owned());
            record.session = Some(session.clone());
            self.backups.records.push(record);
        }
    }
}
