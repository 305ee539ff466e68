//! The oracle: after each log entry, a weak write's key must have the value, the expiry and the
//! conflict records that a reference interpreter computes from the whole log.
//!
//! The interpreter shares no code with `shard::arbitration`. It runs commands with `datatypes`, and
//! has its own `table` of what they write. It trusts what the origin has logged, so the actors and
//! `contract` check that.
//!
//! The product may differ only where `summaries` allows it. The oracle counts that, and continues
//! from the product's value.

mod execution;
mod interpreter;
mod summaries;
mod table;
mod values;

pub(crate) use execution::{picture, state_at};
pub(crate) use interpreter::{Key, Record, Weak};
pub(crate) use values::{Picture, element, names};

use super::excuses::Excuse;
use super::used_ids::{Attempt, UsedIds, is_probable_duplicate};
use crate::runner::verdict::Failure;
use bytes::Bytes;
use execution::{Part, Step, alive, execute};
use group::{AppliedEntry, Decision};
use interpreter::Outcome;
use proto::hlc::Timestamp;
use proto::ids::{GroupId, LogIndex};
use proto::log::entry::{ClientRequestId, EntryAction, LogEntry};
use proto::log::lifetime::Supplied;
use proto::log::tentative::{Operation, SupersedeReason};
use proto::ops::{HashWrite, Write, single_key};
use proto::peer::versions::Versions;
use proto::request::conflict_record::Loss;
use proto::values::database::Database;
use shard::arbitration::Verdict;
use std::collections::BTreeMap;
use storage::state::decode_logged_item;
use summaries::Doubts;

/// The name of what the oracle checks.
pub(crate) const INVARIANT: &str = "weak writes follow the rule of parts";

/// The oracle of all shards.
#[derive(Default)]
pub(crate) struct Oracle {
    shards: BTreeMap<GroupId, Shard>,
    /// The cluster had data before this checker started.
    pub(super) began_before: bool,
    /// How many weak writes were compared.
    pub(crate) compared: u64,
}

#[derive(Default)]
struct Shard {
    place: (LogIndex, u32),
    /// The checker has missed an entry, or a migration has held the expiries.
    is_lost: bool,
    /// When it got the rule of parts.
    since: Option<Timestamp>,
    /// The histories up to this time were compacted before protocol 17. `None` until that begins.
    legacy_until: Option<Timestamp>,
    keys: BTreeMap<Bytes, Key>,
    /// Up to this time, the interpreter may have other writes of a key than the product.
    unsure: BTreeMap<Bytes, Timestamp>,
    ids: UsedIds,
    /// When the weak write with each request ID was resolved.
    first_attempts: BTreeMap<ClientRequestId, Timestamp>,
    /// The writes of the sub-batch that awaits its outcome.
    prepared: Vec<Write>,
    /// The flushes, each with its entry's time and its commit time.
    flushes: Vec<(Option<Database>, Timestamp, Timestamp)>,
    /// How many sub-batches it has applied, and the fewest commit times that it had room for.
    batches: u64,
    commit_time_room: Option<u64>,
}

impl Oracle {
    /// Takes an entry that a replica has applied.
    pub(crate) fn applied(&mut self, entry: &AppliedEntry) -> Result<(), Failure> {
        let Some(data) = &entry.data else { return Ok(()) };
        if entry.group.shard().is_none() || self.began_before {
            return Ok(());
        }
        let first = || Shard { place: (LogIndex(entry.index.0 - 1), 0), ..Shard::default() };
        let shard = self.shards.entry(entry.group).or_insert_with(first);
        if entry.place() <= shard.place || shard.is_lost {
            return Ok(());
        }
        shard.is_lost = Excuse::MissedEntry.applies(entry.index.0 > shard.place.0.0 + 1);
        shard.place = entry.place();
        let Ok(decoded) = postcard::from_bytes::<LogEntry>(data) else { return Ok(()) };
        if shard.is_lost {
            return Ok(());
        }
        let checked = shard.apply(entry, &decoded);
        for after in &entry.keys {
            shard.key(&after.key).item.clone_from(&after.value);
        }
        self.compared += u64::from(checked == Ok(true));
        checked.map(drop).map_err(|why| {
            Failure::safety(INVARIANT, format!("group {} index {}: {why}", entry.group, entry.index))
        })
    }

    /// A key of a shard as it is at this time.
    pub(crate) fn key_at(&self, group: GroupId, key: &[u8], at: Timestamp) -> Key {
        let mut state =
            self.shards.get(&group).and_then(|shard| shard.keys.get(key)).cloned().unwrap_or_default();
        expire(key, &mut state, at);
        state
    }
}

pub(crate) fn expire(key: &[u8], state: &mut Key, at: Timestamp) {
    if state.item.is_some() {
        state.item = alive(key, state.item.take(), at);
        if state.item.is_none() {
            state.end();
        }
    }
}

fn deletion() -> Step {
    let parts = [Part::Whole, Part::Expiry].into();
    Step {
        parts,
        kind: table::Kind::Assigns,
        started: None,
        is_range: false,
        adds: false,
        before: None,
        after: None,
        is_change: true,
    }
}

fn is_flushed(database: Option<Database>, key: &[u8]) -> bool {
    database.is_none_or(|database| database == Database::of(key))
}

/// `None` for a record that the rules do not ask for. `renewals` checks those.
fn record_of(loss: &Loss) -> Option<Record> {
    Some(match loss {
        Loss::Superseded(_, SupersedeReason::Rejected) => Record::Error,
        Loss::Superseded(_, SupersedeReason::MissedExpiry) => Record::MissedExpiry,
        Loss::Superseded(..) | Loss::NotRestored(_) => Record::Rival,
        Loss::Expired(_) => Record::Expired,
        Loss::Duplicate(_) => Record::Duplicate,
        Loss::LateExpiry(_) => Record::LateExpiry,
        Loss::ExpiredValue { .. } => return None,
    })
}

impl Shard {
    fn key(&mut self, key: &Bytes) -> &mut Key {
        self.keys.entry(key.clone()).or_insert_with(|| {
            let mut new = Key::default();
            for (_, applied, committed) in
                self.flushes.iter().filter(|(database, ..)| is_flushed(*database, key))
            {
                new.strong(&deletion(), *applied, *committed);
            }
            new
        })
    }

    /// Returns whether it has compared a weak write.
    fn apply(&mut self, entry: &AppliedEntry, decoded: &LogEntry) -> Result<bool, String> {
        let is_outcome = matches!(decoded, LogEntry::BatchCommit { .. } | LogEntry::BatchOutcome { .. });
        let node = match decoded {
            LogEntry::Write { position, .. } => Some(position.coordinator.node()),
            LogEntry::Tentative { operation, .. } => Some(operation.dot.origin.node),
            _ => None,
        };
        for after in &entry.keys {
            let key = self.key(&after.key);
            if node.is_some() || is_outcome {
                key.nodes.insert(node);
            }
            let was_present = key.item.is_some();
            expire(&after.key, key, entry.at);
            // The batch may have run before this expiry.
            if is_outcome && was_present && key.item.is_none() {
                self.unsure.insert(after.key.clone(), entry.at);
            }
        }
        if entry.fresh {
            self.ids.follow_batches(decoded);
        }
        match (decoded, entry.decision) {
            (LogEntry::Write { client, action, .. }, _) if entry.fresh => {
                if let Some(id) = client {
                    self.ids.strong(id);
                }
                match action {
                    EntryAction::Apply(write) => self.strong(entry, [write], false),
                    EntryAction::Atomic(transaction) if !entry.is_aborted => {
                        self.strong(entry, transaction.writes(), false)
                    }
                    _ => {}
                }
            }
            (LogEntry::BatchPrepare { sub_batch, .. }, _) if entry.fresh && sub_batch.chunk.is_none() => {
                self.prepared = sub_batch.writes().cloned().collect()
            }
            (LogEntry::BatchCommit { .. } | LogEntry::BatchOutcome { .. }, _) if entry.fresh => {
                let writes = std::mem::take(&mut self.prepared);
                self.batches += u64::from(!writes.is_empty());
                self.strong(entry, &writes, true);
            }
            (LogEntry::Evict { .. }, _) => {
                for after in entry.keys.iter().filter(|it| it.value.is_none()) {
                    let key = self.key(&after.key);
                    if key.item.is_some() {
                        key.end();
                    }
                }
            }
            (LogEntry::Quota { quota, .. }, _) => {
                self.ids.has_quota = true;
                let room = shard::arbitration::commit_time_room(quota.history_bytes);
                self.commit_time_room = Some(self.commit_time_room.map_or(room, |least| least.min(room)));
            }
            (LogEntry::Rules { version, .. }, _) if *version >= Versions::PARTS => {
                self.since.get_or_insert(entry.at);
                if *version >= Versions::EXACT_REPLIES {
                    self.legacy_until.get_or_insert(entry.horizon);
                }
            }
            (LogEntry::Migration { .. }, _) => self.is_lost = true,
            (LogEntry::Tentative { operation, .. }, Some(Decision { verdict, .. }))
                if matches!(verdict, Verdict::Applied | Verdict::Superseded(_) | Verdict::Expired) =>
            {
                return self.weak(entry, operation, verdict);
            }
            _ => {}
        }
        Ok(false)
    }

    fn strong<'a>(
        &mut self,
        entry: &AppliedEntry,
        writes: impl IntoIterator<Item = &'a Write>,
        is_batch: bool,
    ) {
        let mut state = state_at(entry.at);
        for after in &entry.keys {
            if let Some(item) = &self.key(&after.key).item {
                state.put_with_past(&after.key, item.clone());
            }
        }
        for write in writes {
            if write.is_flush() {
                let database = write.flushed_database();
                self.flushes.push((database, entry.at, entry.committed));
                for (name, key) in self.keys.iter_mut().filter(|(name, _)| is_flushed(database, name)) {
                    key.item = None;
                    key.strong(&deletion(), entry.at, entry.committed);
                    state.remove(name, entry.at);
                }
                continue;
            }
            for (key, step) in execute(&mut state, write, true).unwrap_or_default() {
                self.key(&key).strong(&step, entry.at, entry.committed);
            }
        }
        if !is_batch {
            return;
        }
        // A batch ran at its commit time, on keys that may have expired under its lock.
        for after in &entry.keys {
            let content =
                |value: Option<Picture>| value.map(|it| Picture { deadline: it.deadline.map(|_| 0), ..it });
            if content(picture(&state, &after.key)) != content(after.value.as_ref().map(Picture::of)) {
                self.unsure.insert(after.key.clone(), entry.at);
            }
        }
    }

    /// Resolves a first attempt. A shard that had more batches than room for their commit times may
    /// count one at its outcome. Its result must then be exactly the one that follows from that.
    fn resolve(&mut self, key: &Bytes, write: &Weak<'_>, found: &Outcome) -> Outcome {
        let is_full = self.commit_time_room.is_some_and(|room| self.batches > room);
        let state = self.key(key);
        if !is_full {
            return state.weak(key, write);
        }
        let Some(mut without) = state.without_commit_time(write) else {
            return state.weak(key, write);
        };
        let expected = state.weak(key, write);
        let expected_without = without.weak(key, write);
        if Excuse::CommitTimeDropped.applies(*found != expected && *found == expected_without) {
            *state = without;
            return expected_without;
        }
        expected
    }

    fn weak(
        &mut self,
        entry: &AppliedEntry,
        operation: &Operation,
        verdict: Verdict,
    ) -> Result<bool, String> {
        let (Some(key), [after]) = (single_key(&operation.write), &entry.keys[..]) else { return Ok(false) };
        let found = Outcome {
            value: after.value.as_ref().map(Picture::of),
            records: entry.losses.iter().filter_map(record_of).collect(),
        };
        let before = self.key(key).item.as_ref().map(Picture::of);
        let changed_ms = self.key(key).item.as_ref().map_or(0, |item| item.version.wall_ms());
        let mut expected = match self.ids.tentative(operation, verdict, entry.at) {
            Attempt::Duplicate => {
                let first = operation.client.as_ref().and_then(|id| self.first_attempts.get(id)).copied();
                let first = first.filter(|first| entry.has_reply && operation.seen < *first);
                self.key(key).retries.extend(first.map(|first| (first, operation.dot)));
                // A shard that has only a filter of the IDs cannot be sure, and says so.
                let is_lost = is_probable_duplicate(verdict, entry.at)
                    || verdict == Verdict::Superseded(SupersedeReason::ReusedId);
                let record = if is_lost { Record::Rival } else { Record::Duplicate };
                Outcome { value: before.clone(), records: [record].into() }
            }
            Attempt::Mistaken => return Ok(false),
            Attempt::First => {
                self.first_attempts.extend(operation.client.clone().map(|id| (id, entry.at)));
                let lifetime = operation.lifetime();
                let copy = match &operation.details.copy {
                    Some(Supplied::Value(copy)) => {
                        decode_logged_item(&copy.item).ok().map(|item| copy.with_item(item))
                    }
                    Some(Supplied::Nothing) | None => None,
                };
                let write = Weak {
                    operation,
                    lifetime,
                    copy,
                    now: entry.at,
                    log_time: entry.at,
                    resolved_at: entry.at,
                    has_exact_replies: self.legacy_until.is_some(),
                };
                self.resolve(key, &write, &found)
            }
        };
        let doubts = Doubts::of(entry, operation, &self.keys[key], self.legacy_until, before.is_some());
        // The later writes that a late expiry ends may all have changed nothing. Protocol 16 does
        // not keep those when it compacts a history, and nothing is lost.
        let ends_no_change = operation.lifetime().until_ms.is_some_and(|ms| changed_ms < ms);
        if ends_no_change && doubts.is_legacy() && !found.records.contains(&Record::LateExpiry) {
            expected.records.remove(&Record::LateExpiry);
        }
        let unsure = self.unsure.get(key).copied().max(self.since);
        let is_excused = Excuse::UninterpretedWrite.applies(found != expected && Some(doubts.known) < unsure)
            || doubts.excuse(found != expected);
        // What the product has skipped for that reason is no rival there, even if the interpreter's
        // result is the same. An assignment that would have changed nothing is skipped without a
        // sign.
        let is_skipped = doubts.exist()
            && (matches!(verdict, Verdict::Superseded(SupersedeReason::Floor(_)))
                || assigns_in_vain(operation, &before, &found.value));
        if is_excused || is_skipped && found == expected {
            self.unsure.insert(key.clone(), entry.at);
        } else if found != expected {
            let state = &self.keys[key];
            return Err(format!(
                "{key:?} was {before:?}, and is {found:?} instead of {expected:?}, at {:?}, by {operation:?}, with {state:?}",
                entry.at
            ));
        }
        Ok(true)
    }
}

/// Whether a write deletes an absent field, or assigns the expiry that the value has.
fn assigns_in_vain(operation: &Operation, before: &Option<Picture>, after: &Option<Picture>) -> bool {
    let deletes_field = operation.writes().any(|it| matches!(it, Write::Hash(HashWrite::Delete { .. })));
    let keeps_deadline = before.as_ref().zip(after.as_ref()).is_some_and(|(a, b)| a.deadline == b.deadline);
    deletes_field && before == after || operation.sets_expiry() && keeps_deadline
}
