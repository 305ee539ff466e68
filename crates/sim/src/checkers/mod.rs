//! The simulator's invariant checkers, one per file.
//!
//! Each core is inspected after every step, and state digests are compared every few entries. The
//! whole cluster is checked during the liveness phase, and the clients' history at the end of the
//! run. Checkers that do not depend on `node` are in the crate `checker`; the modules here feed
//! them.
//!
//! * After every step: `one_leader`, `holders`, `progress`, `entries`, `fates`, `replicas`,
//!   `contents`, `oracle`, `lifetimes`, `users`. They share `used_ids` and `precedence`.
//!   At bootstrap: `one_cluster`. On every reply: `read_order`, `availability`.
//! * After healing: `convergence`, `bookkeeping`, `durability`, `records`, and `renewals` and
//!   `single_origin`, which read the `resolved` writes. Last of all, on slow links: `traffic`.
//! * On the history: `linearizability`, `sequentiality`, `sessions`, `weak`. `commit_times`
//!   prepares it for them.
//! * On the replies of actors: `contract`. On pipelines across shards: `connection_order`.
//! * `excuses`: the reasons for which any check may skip or accept a case.
//!
//! Invariant: checking does not change the run.

pub(crate) mod availability;
mod bookkeeping;

mod commit_times;
pub(crate) mod connection_order;
mod contents;
pub(crate) mod contract;
mod convergence;
mod durability;
mod entries;
pub mod excuses;
mod fates;
mod holders;
pub(crate) mod lifetimes;
mod linearizability;
mod lost_replies;
mod memory_limits;
mod one_cluster;
mod one_leader;
pub(crate) mod oracle;
mod precedence;
mod progress;
pub(crate) mod read_order;
pub(crate) mod records;
pub(crate) mod renewals;
mod replicas;
mod resolved;
mod retried;
mod sequentiality;
mod sessions;
pub(crate) mod sick_node;
pub(crate) mod single_origin;
mod traffic;
mod used_ids;
pub(crate) mod users;
pub(crate) mod watches;
mod weak;

use crate::checkers::excuses::Excuse;
use crate::coverage::Family;
use crate::faults::Kind;
use crate::params::aims::Aim;
use crate::runner::verdict::Failure;
use crate::world::cores::Node;
use crate::world::schedule::Instant;
use crate::world::{World, id_of, number_of};
use checker::{Fate, History, OpName, Record, Status};
use group::AppliedEntry;
use instruments::marks::Mark;
use metadata::bootstrap::BootstrapSet;
use node::Core;
use proto::ids::{GroupId, LogIndex};
use proto::log::tentative::Dot;
use std::collections::BTreeSet;

pub use fates::{NAMES as VERDICTS, Verdicts};
pub use linearizability::CheckedCounts;

/// A digest is expensive, so replicas are compared only at indexes that are multiples of this.
/// Nearly every replica stops at nearly every index.
const DIGEST_EVERY: u64 = 16;
/// How many of the keys that were changed last are remembered.
const CHANGED_KEYS: usize = 32;
/// More pending events than this indicate a message storm.
const MAX_EVENTS: usize = 200_000;
/// The size limit for one data directory. An idle group may keep the oldest WAL segment until the
/// WAL is 128 MiB long, and the data is far smaller than the remainder.
const MAX_DISK_BYTES: u64 = 192 << 20;

/// All checkers.
pub struct Checkers {
    changed_keys: Vec<bytes::Bytes>,
    one_cluster: one_cluster::OneCluster,
    one_leader: one_leader::OneLeader,
    holders: holders::Holders,
    progress: progress::Progress,
    replicas: replicas::Replicas,
    entries: entries::Entries,
    fates: fates::Fates,
    contents: contents::Contents,
    lost_replies: lost_replies::LostReplies,
    oracle: oracle::Oracle,
    commit_times: commit_times::CommitTimes,
    pub(crate) lifetimes: lifetimes::Lifetimes,
    pub(crate) records: records::Records,
    pub(crate) users: users::UserHistory,
    pub(crate) writes: watches::CommittedWrites,
    /// Whether some shard has given up the exact time of a compacted write.
    pub(crate) has_undated_writes: bool,
    pub(crate) watched_changes: u64,
    pub(crate) replayed_shards: u64,
    availability: Option<availability::Availability>,
    burst_bytes: u64,
}

/// How much was checked. A run in which one of these stays 0 proves less than it seems.
#[derive(Clone, Copy, Debug, Default)]
pub struct Evidence {
    /// Replicas that were compared at equal indexes.
    pub comparisons: u64,
    /// Places in logs that were compared.
    pub places: u64,
    /// Idempotent writes that took effect.
    pub numbered: u64,
    /// Streams and weak writes whose results were compared with those that follow from the log.
    pub contents: u64,
    /// Commands that changed users and were acknowledged.
    pub user_changes: u64,
    /// Changes that watchers received and that were compared with the log.
    pub watched_changes: u64,
    /// Shards that were restored from an archive and compared with a backup.
    pub replayed_shards: u64,
    /// Verdicts on tentative writes.
    pub verdicts: Verdicts,
}

#[allow(clippy::new_without_default)] // nothing needs a `Default`
impl Checkers {
    /// Checkers without any observation.
    pub fn new() -> Checkers {
        Checkers {
            changed_keys: Vec::new(),
            one_cluster: one_cluster::OneCluster::default(),
            one_leader: one_leader::OneLeader::default(),
            holders: holders::Holders::default(),
            progress: progress::Progress::default(),
            replicas: replicas::Replicas::default(),
            entries: entries::Entries::default(),
            fates: fates::Fates::default(),
            contents: contents::Contents::default(),
            lost_replies: lost_replies::LostReplies::default(),
            oracle: oracle::Oracle::default(),
            commit_times: commit_times::CommitTimes::default(),
            lifetimes: lifetimes::Lifetimes::default(),
            records: records::Records::default(),
            users: users::UserHistory::default(),
            writes: watches::CommittedWrites::default(),
            has_undated_writes: false,
            watched_changes: 0,
            replayed_shards: 0,
            availability: None,
            burst_bytes: 0,
        }
    }

    /// Checkers for a cluster that already holds data. Clients started after a disaster use no
    /// collections.
    pub(crate) fn for_later_clients(&self) -> Checkers {
        let mut checkers = Checkers::new();
        checkers.contents.began_before = true;
        checkers.oracle.began_before = true;
        checkers.lifetimes.is_incomplete = true;
        checkers.fates.rise_by_shard = self.fates.rise_by_shard;
        checkers
    }

    /// Prepares the checkers for a world in which a wall clock may be hours off, or nodes have
    /// several cores.
    pub(crate) fn expect_times_by_shard(&mut self) {
        self.fates.rise_by_shard = true;
    }

    /// Prepares the checkers for clients whose commands are not those of the random workloads.
    pub(crate) fn expect_any_command(&mut self) {
        self.contents.has_any_command = true;
    }

    /// Whether this entry may have carried out a part of a transaction over several shards.
    pub(crate) fn may_be_outcome(&self, group: GroupId, index: LogIndex) -> bool {
        self.contents.may_be_outcome(group, index)
    }

    /// How many batches of cross-shard requests were committed.
    pub(crate) fn batches(&self) -> u64 {
        self.commit_times.batches
    }

    /// Records that a core has recovered from its disk.
    pub(crate) fn started(&mut self, node: usize, core: &Node) {
        self.progress.restarted(node);
        self.users.restarted(node);
        self.records.restarted(node);
        for (group, _, applied) in core.views() {
            self.entries.restored(node, group, applied);
        }
    }

    /// Records that a node's process has ended, and its read leases with it.
    pub(crate) fn ended(&mut self, node: usize) {
        self.holders.set_leases(node, []);
    }

    /// Records that a node is about to get a new replica of a group, which it may have had before.
    pub(crate) fn replica_wanted(&mut self, node: usize, group: GroupId) {
        self.progress.replaced(node, group);
    }

    /// Records that a node has bootstrapped a cluster. Fails if it differs from the first one.
    pub(crate) fn bootstrapped(&mut self, set: &BootstrapSet) -> Result<(), Failure> {
        self.one_cluster.bootstrapped(set)
    }

    /// How much was checked.
    pub fn evidence(&self) -> Evidence {
        Evidence {
            comparisons: self.replicas.comparisons(),
            places: self.entries.places(),
            numbered: self.entries.numbered(),
            contents: self.contents.compared() + self.oracle.compared,
            user_changes: self.users.acknowledged_count(),
            watched_changes: self.watched_changes,
            replayed_shards: self.replayed_shards,
            verdicts: self.fates.verdicts(),
        }
    }

    /// Whether the fate of a tentative write is known.
    pub fn knows(&self, dot: Dot) -> bool {
        self.fates.knows(dot)
    }

    /// The keys that entries have changed last.
    pub(crate) fn changed_keys(&self) -> &[bytes::Bytes] {
        &self.changed_keys
    }

    /// The fates of tentative writes.
    pub fn fates(&self) -> impl Iterator<Item = &Fate> {
        self.fates.all()
    }

    fn look(
        &mut self,
        node: usize,
        core: &mut Core,
        applied: Vec<AppliedEntry>,
        now: Instant,
    ) -> Result<(), Failure> {
        for mut entry in applied {
            self.changed_keys.extend(entry.keys.iter().map(|it| it.key.clone()));
            self.changed_keys.drain(..self.changed_keys.len().saturating_sub(CHANGED_KEYS));
            self.has_undated_writes |= entry.undated > proto::hlc::Timestamp::ZERO;
            self.records.applied(node, &entry);
            let logged = entry.data.clone();
            used_ids::make_commit_plain(&mut entry);
            self.lost_replies.applied(&mut entry);
            self.oracle.applied(&entry)?;
            self.lifetimes.applied(&mut entry, &mut self.records)?;
            self.fates.applied(node, &entry, now)?;
            self.contents.applied(&entry);
            self.writes.applied(&mut entry, now);
            self.commit_times.applied(&entry);
            self.entries.applied(node, AppliedEntry { data: logged, ..entry })?;
        }
        self.contents.look(core)?;
        for (group, view, applied) in core.views() {
            self.one_leader.look(node, group, view)?;
            self.holders.look(core, group, view);
            let moved = self.progress.look(node, group, view, applied)?;
            if moved && applied.0.is_multiple_of(DIGEST_EVERY) {
                let digest = core.digest(group).unwrap_or_default();
                self.replicas.look(node, group, applied, digest)?;
            }
        }
        Ok(())
    }
}

impl World {
    /// Lets the WALs hold this many more bytes, which clients write faster than any snapshot
    /// follows.
    pub fn expect_write_burst(&mut self, bytes: u64) {
        self.checkers.burst_bytes = bytes;
    }

    /// Checks a node that has just stepped.
    pub(crate) fn check_node(&mut self, node: usize) {
        let now = self.now();
        let machine = &mut self.machines[node];
        let Some(process) = &mut machine.process else { return };
        let crate::world::machine::Program::Core(core) = &mut process.program else { return };
        let mut seen =
            core.take_applied().try_for_each(|(core, applied)| self.checkers.look(node, core, applied, now));
        seen = seen.and_then(|()| self.checkers.users.look(node, &core.node));
        // A scripted node may have a large limit, and as much data in its snapshots and its WAL.
        let data_bytes = core.node.first().memory_limit_bytes().unwrap_or(0);
        if machine.disk.bytes() > MAX_DISK_BYTES + data_bytes + self.checkers.burst_bytes {
            seen = Err(Failure::safety(
                "disks stay bounded",
                format!("node {} uses {} bytes", id_of(node), machine.disk.bytes()),
            ));
        }
        if self.schedule.waiting() > MAX_EVENTS {
            seen = Err(Failure::safety(
                "queues stay bounded",
                format!("{} events are pending", self.schedule.waiting()),
            ));
        }
        if let Err(failure) = seen.and_then(|()| self.check_holders(node)) {
            self.fail(failure);
        }
    }

    fn check_holders(&mut self, node: usize) -> Result<(), Failure> {
        let now = self.now();
        let machine = &self.machines[node];
        // In other worlds, and after healing, wall clocks are stepped.
        let has_steady_clocks = matches!(self.params.aim, Aim::Holders | Aim::Successions)
            && !self.params.faults.kinds.contains(&Kind::ClockLeap)
            && self.plan.is_some();
        let holders = &mut self.checkers.holders;
        let mut leases = Vec::new();
        for core in machine.core().into_iter().flat_map(Node::cores) {
            for (group, end, time_ms) in core.read_leases(machine.clocks.now(now)) {
                let leader = Some(group.view().leader).filter(|leader| leader.0 != 0 && has_steady_clocks);
                let leader_ms = leader.map(|it| self.machines[number_of(it.node())].clocks.now(now).wall_ms);
                time_ms.map_or(Ok(()), |time_ms| holders.check_time(node, group.id(), time_ms, leader_ms))?;
                leases.push(holders::Lease::of(node, group, machine.clocks.instant_of(end)));
            }
        }
        holders.set_leases(node, leases);
        holders.check(now)
    }

    /// Whether every shard has a quota, and with it the current rules.
    pub(crate) fn has_all_quotas(&self) -> bool {
        self.checkers.lifetimes.quotas() == self.params.shards
    }

    /// Whether the cluster is quiescent after healing. An error names what is missing.
    pub fn is_converged(&self) -> Result<(), Failure> {
        self.tasks.are_idle()?;
        convergence::check(self)?;
        self.are_watchers_current()?;
        self.are_offline_clients_done()?;
        self.is_transacted()
    }

    /// Fails the run if two replicas differ at the same index.
    pub(crate) fn compare_replicas(&mut self) {
        for node in 0..self.nodes() {
            for probe in self.machines[node].core().map(Node::probes).unwrap_or_default() {
                if let Err(failure) =
                    self.checkers.replicas.look(node, probe.group, probe.applied, probe.digest)
                {
                    return self.fail(failure);
                }
            }
        }
    }

    /// Checks the contents of the nodes after quiescence.
    pub fn check_contents(&self) -> Result<(), Failure> {
        durability::check(self)?;
        let mut running = (0..self.nodes()).filter(|node| self.machines[*node].core().is_some());
        running.try_for_each(|node| self.checkers.records.check(node))?;
        self.checkers.contents.acknowledged(self.workload.pushes())
    }
}

impl World {
    /// Whether a session without causal requests has stopped waiting for its dots.
    pub fn has_ended_waits(&mut self) -> bool {
        self.coverage.take_marks();
        self.coverage.of(Family::Branches)[Mark::SessionForgetsDots as usize].1 > 0
    }

    /// The clients' operations, and the fates of their tentative writes.
    pub fn history(&self) -> History {
        let records = self.workload.history().iter().chain(self.backups.records()).cloned().enumerate();
        let mut history =
            History { records: records.map(|(at, record)| (at + 1, record)).collect(), fates: Vec::new() };
        let first = history.records.len() + 1;
        history.fates =
            self.checkers.fates().cloned().enumerate().map(|(at, fate)| (first + at, fate)).collect();
        self.checkers.commit_times.adjust(&mut history);
        history
    }
}

/// Adapts a history to a run that did not reach quiescence: acknowledged writes without a fate may
/// take effect later, or never.
pub fn as_far_as_known(mut history: History) -> History {
    let known: BTreeSet<_> = history.fates.iter().map(|(_, fate)| fate.dot.clone()).collect();
    for (_, record) in &mut history.records {
        if record.op != OpName::Get && record.dots.iter().any(|dot| !known.contains(dot)) {
            record.status = Status::Unknown;
            record.return_ns = None;
            record.dots.clear();
        }
    }
    history
}

/// A read that went through the sequencer has no version, and only the search can check it. Returns
/// the history without such reads, and the whole history of their keys.
fn split_batched_reads(history: &History) -> (History, History) {
    let is_batched = |record: &Record| {
        let is_read = record.op == OpName::Get && record.status == Status::Ok;
        is_read && record.version.is_none() && !record.key.starts_with("several-")
    };
    let records = || history.records.iter().map(|(_, record)| record);
    let keys: BTreeSet<&String> =
        records().filter(|record| is_batched(record)).map(|record| &record.key).collect();
    let with = |keeps: &dyn Fn(&Record) -> bool| History {
        records: history.records.iter().filter(|(_, record)| keeps(record)).cloned().collect(),
        fates: history.fates.clone(),
    };
    (with(&|record| !is_batched(record)), with(&|record| keys.contains(&record.key)))
}

/// Checks the clients' history, given [`World::has_ended_waits`].
///
/// # Errors
/// The history violates a consistency level.
pub fn check_history(history: &History, has_ended_waits: bool) -> Result<CheckedCounts, Failure> {
    let operations = history.records.len();
    let (history, of_batched_reads) = split_batched_reads(history);
    let mut checked = linearizability::check(&history)?;
    linearizability::check(&of_batched_reads)?;
    let history = sequentiality::without_several(&history);
    for nth in 0..operations {
        Excuse::NoVersion.applies(nth >= history.records.len());
    }
    checked.sequential_reads = sequentiality::check(&history)?;
    sessions::check(&history)?;
    checked.weak_replies = weak::check(&history, has_ended_waits)?;
    Ok(checked)
}
