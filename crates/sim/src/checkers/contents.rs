//! Checks that every entry appended to a stream exists and was delivered to a consumer, and that
//! every acknowledged push took effect once.
//!
//! The first replica to apply an entry is checked at once. The other replicas are checked for
//! equality with it (`replicas`).
//!
//! Not here: replies to clients, and the results of weak writes (`oracle`).

use super::used_ids::{Attempt, UsedIds};
use crate::actors::is_actor_key;
use crate::checkers::excuses::Excuse;
use crate::drills::is_drill_key;
use crate::runner::verdict::Failure;
use bytes::Bytes;
use group::AppliedEntry;
use node::Core;
use proto::ids::{GroupId, LogIndex};
use proto::log::entry::{EntryAction, LogEntry};
use proto::ops::{ListWrite, Read, StreamRead, StreamWrite, Write};
use proto::values::reply::Reply;
use shard::arbitration::Verdict;
use std::collections::{BTreeMap, BTreeSet};

/// How often each value was pushed to each list, whether or not it is still there.
type Pushes = BTreeMap<(Bytes, Bytes), u64>;

/// One shard, up to the newest entry that any replica has applied.
#[derive(Default)]
struct Shard {
    applied: LogIndex,
    /// The position of the last applied entry in its run.
    offset: u32,
    ids: UsedIds,
    pushes: Pushes,
    /// The pushes that were superseded by a false match of their request IDs.
    mistaken_pushes: Pushes,
    /// How many entries each stream got.
    entries: BTreeMap<Bytes, usize>,
    /// The streams appended to since the last check.
    appended: BTreeSet<Bytes>,
    /// The writes of the prepared part of a cross-shard transaction, until its outcome is known.
    prepared: Vec<Write>,
    /// The entries that have carried such a part out.
    outcomes: BTreeSet<LogIndex>,
    /// The checker missed an entry, so later contents cannot be verified.
    is_lost: bool,
}

impl Shard {
    /// Operations that have taken effect together. Only the random workloads deliver each entry of
    /// their streams at once.
    fn atomic<'a>(&mut self, writes: impl Iterator<Item = &'a Write>, checks_streams: bool) {
        for write in writes {
            if let Write::Stream(StreamWrite::Add { key, .. }) = write
                && checks_streams
                && !is_actor_key(key)
                && !is_drill_key(key)
            {
                *self.entries.entry(key.clone()).or_default() += 1;
                self.appended.insert(key.clone());
            }
            count(&mut self.pushes, write);
        }
    }
}

fn count(pushes: &mut Pushes, write: &Write) {
    if let Write::List(ListWrite::Push { key, values, .. }) = write {
        for value in values {
            *pushes.entry((key.clone(), value.clone())).or_default() += 1;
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
    /// Clients may send any command, so their streams are not those of the random workloads.
    pub(super) has_any_command: bool,
}

fn wrong(explanation: String) -> Failure {
    Failure::safety("collections match the log", explanation)
}

impl Contents {
    /// Records an entry that a replica has applied.
    pub(super) fn applied(&mut self, entry: &AppliedEntry) {
        if self.began_before {
            return;
        }
        let Some(data) = &entry.data else { return };
        let shard = match self.shards.get_mut(&entry.group) {
            Some(shard) => shard,
            None if entry.group.shard().is_some() => {
                let applied = LogIndex(entry.index.0 - 1);
                self.shards.entry(entry.group).or_insert(Shard { applied, ..Shard::default() })
            }
            None => return,
        };
        if entry.place() <= (shard.applied, shard.offset) || shard.is_lost {
            return;
        }
        shard.is_lost = entry.offset == 0 && entry.index.0 != shard.applied.0 + 1;
        (shard.applied, shard.offset) = entry.place();
        let decoded = if data.is_empty() { None } else { postcard::from_bytes::<LogEntry>(data).ok() };
        self.moved.insert(entry.group);
        let checks_streams = !self.has_any_command;
        if entry.fresh
            && let Some(decoded) = &decoded
        {
            shard.ids.follow_batches(decoded);
        }
        match (decoded, entry.decision) {
            (Some(LogEntry::Write { client, action, .. }), _) if entry.fresh => {
                if let Some(id) = &client {
                    shard.ids.strong(id);
                }
                match &action {
                    EntryAction::Apply(write) => count(&mut shard.pushes, write),
                    EntryAction::Atomic(transaction) if !entry.is_aborted => {
                        shard.atomic(transaction.writes(), checks_streams)
                    }
                    _ => {}
                }
            }
            (Some(LogEntry::BatchPrepare { sub_batch, .. }), _)
                if entry.fresh && sub_batch.chunk.is_none() =>
            {
                shard.prepared = sub_batch.writes().cloned().collect()
            }
            (Some(LogEntry::BatchCommit { .. } | LogEntry::BatchOutcome { .. }), _) if entry.fresh => {
                shard.outcomes.insert(entry.index);
                let writes = std::mem::take(&mut shard.prepared);
                shard.atomic(writes.iter(), checks_streams);
            }
            (Some(LogEntry::Quota { .. }), _) => shard.ids.has_quota = true,
            (Some(LogEntry::Tentative { operation, .. }), Some(decision))
                if matches!(
                    decision.verdict,
                    Verdict::Applied | Verdict::Superseded(_) | Verdict::Expired
                ) =>
            {
                match shard.ids.tentative(&operation, decision.verdict, decision.at) {
                    Attempt::First if decision.verdict == Verdict::Applied => {
                        count(&mut shard.pushes, &operation.write)
                    }
                    Attempt::Mistaken => count(&mut shard.mistaken_pushes, &operation.write),
                    Attempt::First | Attempt::Duplicate => {}
                }
            }
            _ => {}
        }
    }

    /// Compares a node that has just applied entries before all others.
    pub(super) fn look(&mut self, core: &Core) -> Result<(), Failure> {
        for group in std::mem::take(&mut self.moved) {
            let Some(shard) = self.shards.get_mut(&group).filter(|shard| !shard.is_lost) else { continue };
            for key in std::mem::take(&mut shard.appended) {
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
            let push = (key.clone(), value.clone());
            let count: u64 = self.shards.values().filter_map(|shard| shard.pushes.get(&push)).sum();
            let is_mistaken = || self.shards.values().any(|shard| shard.mistaken_pushes.contains_key(&push));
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

    /// How often a stream was compared.
    pub(super) fn compared(&self) -> u64 {
        self.compared
    }
}
