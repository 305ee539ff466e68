//! Checks that sets, lists and hashes hold what the log implies (`collections`), and that every
//! entry appended to a stream exists and was delivered to a consumer.
//!
//! The first replica to apply an entry is checked at once: each collection touched since the last
//! check must have the expected contents. The other replicas are checked for equality with it
//! (`replicas`).
//!
//! Not here: replies to clients; registers, counters and strings, which are checked through their
//! replies (`weak`).

use super::collections::{Collections, is_modelled};
use super::precedence::follows_compacted;
use crate::actors::is_actor_key;
use crate::checkers::excuses::Excuse;
use crate::drills::is_drill_key;
use crate::runner::verdict::Failure;
use crate::workload::offline::elements::is_offline_key;
use crate::world::id_of;
use bytes::Bytes;
use group::AppliedEntry;
use node::Core;
use proto::hlc::Timestamp;
use proto::ids::{GroupId, LogIndex};
use proto::log_entry::{ClientRequestId, EntryAction, LogEntry};
use proto::ops::{ListWrite, Read, SetWrite, Step, StreamRead, StreamWrite, Transaction, Write, single_key};
use proto::reply::Reply;
use shard::arbitration::Verdict;
use std::collections::{BTreeMap, BTreeSet};

/// One shard, up to the newest entry that any replica has applied.
#[derive(Default)]
struct Shard {
    applied: LogIndex,
    /// The position of the last applied entry in its run.
    offset: u32,
    last: Timestamp,
    collections: Collections,
    /// How many entries each stream got.
    entries: BTreeMap<Bytes, usize>,
    /// The streams appended to since the last check.
    appended: BTreeSet<Bytes>,
    /// The prepared part of a cross-shard transaction, until its outcome is known.
    prepared: Option<Transaction>,
    /// The entries that have carried such a part out.
    outcomes: BTreeSet<LogIndex>,
    /// The keys that a command outside the model has changed.
    unmodelled: BTreeSet<Bytes>,
    /// The checker missed an entry, so later contents cannot be verified.
    is_lost: bool,
}

impl Shard {
    /// Operations that have taken effect together.
    fn atomic(&mut self, at: Timestamp, client: Option<&ClientRequestId>, transaction: &Transaction) {
        for write in transaction.writes().filter(|write| !is_checked_elsewhere(write)) {
            if let Write::Stream(StreamWrite::Add { key, .. }) = write {
                *self.entries.entry(key.clone()).or_default() += 1;
                self.appended.insert(key.clone());
            }
            self.collections.strong(at, client, write);
        }
    }
}

/// The model of every shard.
#[derive(Default)]
pub(super) struct Contents {
    shards: BTreeMap<GroupId, Shard>,
    moved: BTreeSet<GroupId>,
    compared: u64,
    /// The cluster had data before this checker started, so contents cannot be verified.
    pub(super) began_before: bool,
    /// Clients may send commands that the model lacks, such as `LPOP` or `EXPIRE`. A key is then
    /// checked until one of them changes it.
    pub(super) has_any_command: bool,
}

fn wrong(explanation: String) -> Failure {
    Failure::safety("collections match the log", explanation)
}

/// Elements popped from a queue or a pool are checked through the replies (`workload::atomic`,
/// `workload::transacting`), collections that expire by `lifetimes`, and those of `drills` there.
fn is_checked_elsewhere(write: &Write) -> bool {
    match write {
        _ if single_key(write).is_some_and(|key| is_offline_key(key) || is_drill_key(key)) => true,
        Write::List(ListWrite::Push { key, .. } | ListWrite::Pop { key, .. }) => key.ends_with(b"queue"),
        Write::List(ListWrite::PopFirst { .. }) => true,
        Write::Set(SetWrite::Add { key, .. }) => key.ends_with(b"pool"),
        _ => false,
    }
}

/// Whether an entry is a single write whose effect the model computes.
fn is_modelled_entry(entry: &LogEntry) -> bool {
    match entry {
        LogEntry::Write { action: EntryAction::Apply(write), .. } => is_modelled(write),
        LogEntry::Tentative { operation, .. } => {
            operation.writes().count() == 1 && is_modelled(&operation.write)
        }
        _ => false,
    }
}

impl Contents {
    /// Records an entry that a replica has applied.
    pub(super) fn applied(&mut self, entry: &AppliedEntry) -> Result<(), Failure> {
        let Some(data) = entry.data.as_ref().filter(|_| !self.began_before) else { return Ok(()) };
        let shard = match self.shards.get_mut(&entry.group) {
            Some(shard) => shard,
            None if entry.group.shard().is_some() => {
                let applied = LogIndex(entry.index.0 - 1);
                self.shards.entry(entry.group).or_insert(Shard { applied, ..Shard::default() })
            }
            None => return Ok(()),
        };
        if entry.place() <= (shard.applied, shard.offset) || shard.is_lost {
            return Ok(());
        }
        shard.is_lost = entry.offset == 0 && entry.index.0 != shard.applied.0 + 1;
        (shard.applied, shard.offset) = entry.place();
        let decoded = if data.is_empty() { None } else { postcard::from_bytes::<LogEntry>(data).ok() };
        let proposed = decoded.as_ref().map_or(Timestamp::ZERO, LogEntry::proposed);
        shard.last = proposed.max(shard.last.next());
        self.moved.insert(entry.group);
        let has_any_command = self.has_any_command || entry.keys.iter().any(|it| is_actor_key(&it.key));
        if has_any_command && !decoded.as_ref().is_some_and(is_modelled_entry) {
            shard.unmodelled.extend(entry.keys.iter().map(|changed| changed.key.clone()));
        }
        match (decoded, entry.decision) {
            (Some(LogEntry::Write { action: EntryAction::Apply(write), .. }), _)
                if is_checked_elsewhere(&write) =>
            {
                Ok(())
            }
            (Some(LogEntry::Write { client, action: EntryAction::Apply(write), .. }), _) if entry.fresh => {
                shard.collections.strong(shard.last, client.as_ref(), &write);
                Ok(())
            }
            (Some(LogEntry::Write { client, action: EntryAction::Atomic(transaction), .. }), _)
                if entry.fresh =>
            {
                shard.atomic(shard.last, client.as_ref(), &transaction);
                Ok(())
            }
            (Some(LogEntry::BatchPrepare { part, .. }), _) if entry.fresh && part.chunk.is_none() => {
                let steps = part.writes().cloned().map(Step::Write).collect();
                shard.prepared = Some(Transaction { steps, ..Transaction::default() });
                Ok(())
            }
            (Some(LogEntry::BatchCommit { .. } | LogEntry::BatchOutcome { .. }), _) if entry.fresh => {
                shard.outcomes.insert(entry.index);
                let transaction = shard.prepared.take().unwrap_or_default();
                let committed = entry.keys.first().filter(|_| shard.collections.has_rules_15);
                shard.atomic(committed.map_or(shard.last, |key| key.committed), None, &transaction);
                Ok(())
            }
            (Some(LogEntry::Rules { .. }), _) => {
                shard.collections.has_rules_15 = true;
                Ok(())
            }
            (Some(LogEntry::Quota { .. }), _) => {
                shard.collections.ids.has_quota = true;
                Ok(())
            }
            (Some(LogEntry::Tentative { operation, .. }), _) if is_checked_elsewhere(&operation.write) => {
                Ok(())
            }
            (Some(LogEntry::Tentative { operation, .. }), Some(decision)) => {
                if follows_compacted(&operation, decision.at) < entry.compacted
                    && decision.verdict == Verdict::Applied
                {
                    shard.collections.allow_partial(&operation.write);
                }
                if entry.has_reply {
                    shard.collections.link_attempts(&operation, decision.verdict);
                }
                let checked = shard.collections.tentative(shard.last, &operation, decision.verdict);
                if single_key(&operation.write)
                    .is_some_and(|key| Excuse::UnmodelledCommand.applies(shard.unmodelled.contains(key)))
                {
                    return Ok(());
                }
                checked.map_err(|why| wrong(format!("group {} index {}: {why}", entry.group, entry.index)))
            }
            _ => Ok(()),
        }
    }

    /// Compares a node that has just applied entries before all others.
    pub(super) fn look(&mut self, node: usize, core: &Core) -> Result<(), Failure> {
        for group in std::mem::take(&mut self.moved) {
            let Some(shard) = self.shards.get_mut(&group).filter(|shard| !shard.is_lost) else { continue };
            let is_checked = |key: &Bytes| !Excuse::UnmodelledCommand.applies(shard.unmodelled.contains(key));
            for key in std::mem::take(&mut shard.appended).into_iter().filter(is_checked) {
                let group = Bytes::from_static(b"group");
                let read = Read::Stream(StreamRead::PendingSummary { key: key.clone(), group });
                let given = core.look(&read);
                let length = core.look(&Read::Stream(StreamRead::Len { key: key.clone() }));
                let expected = Reply::Int(shard.entries[&key] as i64);
                let is_given =
                    matches!(&given, Some(Reply::Array(parts)) if parts.first() == Some(&expected));
                if given.is_some() && (!is_given || length.as_ref() != Some(&expected)) {
                    return Err(wrong(format!(
                        "stream {} should have {expected:?} entries, but has {length:?} and delivered {given:?}",
                        key.escape_ascii()
                    )));
                }
                self.compared += 1;
            }
            for (key, read) in shard.collections.take_touched().into_iter().filter(|(key, _)| is_checked(key))
            {
                let Some(reply) = core.look(&read) else { continue };
                self.compared += 1;
                if let Some(why) = shard.collections.differs(&key, &reply) {
                    let node = id_of(node);
                    let key = key.escape_ascii();
                    let index = shard.applied;
                    return Err(wrong(format!(
                        "node {node}, group {group}, index {index}, key {key}: {why}"
                    )));
                }
            }
        }
        Ok(())
    }

    /// After quiescence: each push that was acknowledged took effect once, unless its request ID
    /// had a false match.
    pub(super) fn acknowledged(&self, pushes: &[(Bytes, Bytes)]) -> Result<(), Failure> {
        if Excuse::MissedEntry.applies(self.shards.values().any(|shard| shard.is_lost)) {
            return Ok(());
        }
        for (key, value) in pushes {
            let count: u64 = self.shards.values().map(|shard| shard.collections.pushes(key, value)).sum();
            let is_mistaken = || self.shards.values().any(|shard| shard.collections.was_mistaken(key, value));
            if !Excuse::MistakenId.applies(count == 0 && is_mistaken()) && count != 1 {
                let key = key.escape_ascii();
                let value = value.escape_ascii();
                let explanation = format!("the push of {value} to {key} took effect {count} times");
                return Err(wrong(explanation));
            }
        }
        Ok(())
    }

    /// Whether this entry may have carried out a part of a transaction over several shards.
    pub(super) fn may_be_outcome(&self, group: GroupId, index: LogIndex) -> bool {
        self.shards.get(&group).is_none_or(|shard| shard.is_lost || shard.outcomes.contains(&index))
    }

    /// How often a collection was compared.
    pub(super) fn compared(&self) -> u64 {
        self.compared
    }
}
