//! Checks the keys of `workload::offline` before and after each log entry. The checker has no
//! histories, filters or copies; it remembers every element and every request ID.
//!
//! * A request takes effect at most once, and no element is in a value twice.
//! * No removed element returns, and a write that does not follow a strong write does not undo it.
//! * A write expires only with its value, and counts in none that began after its own had ended.
//! * An addition loses only if the log has a write that can win against it.
//! * A transaction adds all its elements or none, except in a field that a rival has overwritten.
//! * Each element that is not added, and each that a late expiry removes, has a record.
//! * No limiter is permanent in the end.

use super::precedence::{follows, follows_compacted};
use super::records::{self, Records};
use super::resolved::Resolved;
use super::used_ids::{Attempt, UsedIds};
use crate::checkers::excuses::Excuse;
use crate::runner::verdict::Failure;
use crate::workload::offline::elements::{
    Element, elements_in, elements_of, elements_of_item, is_offline_key,
};
use bytes::Bytes;
use group::{AppliedEntry, Decision};
use proto::hlc::Timestamp;
use proto::ids::{GroupId, LogIndex};
use proto::log::entry::{EntryAction, LogEntry};
use proto::log::tentative::{Dot, Operation, Origin, SupersedeReason};
use proto::ops::{HashWrite, ListWrite, StringWrite, WeakSemantics, Write};
use proto::request::conflict_record::Loss;
use shard::arbitration::Verdict;
use std::collections::{BTreeMap, BTreeSet};
use storage::state::{Item, Value};

const ONCE: &str = "a request takes effect at most once";
const NO_RETURN: &str = "nothing returns over a removal or an unseen strong write";
const LIFETIME: &str = "a weak write lives as long as its value";

/// What the checks need of a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Contents {
    /// Sorted, unless the value has an order.
    pub(super) elements: Vec<Element>,
    pub(super) expires_at_ms: Option<u64>,
}

impl Contents {
    pub(super) fn of(key: &[u8], item: &Item) -> Contents {
        let mut elements = elements_of_item(key, item);
        if !matches!(item.value, Value::String(_) | Value::List(_)) {
            elements.sort_unstable();
        }
        Contents { elements, expires_at_ms: item.expires_at_ms() }
    }

    pub(super) fn lives_at(&self, at: Timestamp) -> bool {
        self.expires_at_ms.is_none_or(|ms| ms > at.wall_ms())
    }
}

/// The first entry with an element.
#[derive(Clone, Copy)]
struct Addition {
    time: Timestamp,
    at: Timestamp,
    is_strong: bool,
}

#[derive(Default)]
struct Key {
    contents: Option<Contents>,
    /// Its present value began no earlier.
    began_ms: u64,
    /// Its newest strong write, and whether it has existed ever since.
    strong: Timestamp,
    exists_since_strong: bool,
    /// The newest strong write that has set the expiry of its present value.
    strong_expiry: Timestamp,
    /// Its newest strong write, even if that changed nothing.
    strong_attempt: Timestamp,
    /// The last entry that has left it absent.
    deleted: Timestamp,
    /// All of those that have found a value, with the origin of a tentative one. Later entries may
    /// have changed nothing.
    emptied: Vec<(Timestamp, Option<Origin>)>,
    /// Whether any write has replaced or removed anything.
    has_removals: bool,
    /// The time and the result of each weak change of its expiry, which an older `SET` keeps.
    renewals: Vec<(Timestamp, Option<u64>)>,
    added: BTreeMap<Element, Addition>,
    removed: BTreeSet<Element>,
    /// The fields that an `HDEL` has named, even before they were added. It is a rival for them.
    deleted_fields: BTreeSet<Element>,
    /// The last entry after which each element was in the value, and the value's expiry then.
    last_present: BTreeMap<Element, (Timestamp, Option<u64>)>,
    /// Its tentative writes, in the order of the log.
    writes: Vec<Dot>,
}

#[derive(Default)]
struct Shard {
    place: (LogIndex, u32),
    ids: UsedIds,
}

/// The model of all shards.
#[derive(Default)]
pub(crate) struct Lifetimes {
    shards: BTreeMap<GroupId, Shard>,
    keys: BTreeMap<Bytes, Key>,
    resolved: BTreeMap<Dot, Resolved>,
    /// The elements that must be in a record of a write.
    losses: Vec<(Dot, Element)>,
    /// The checker has missed an entry.
    pub(super) is_incomplete: bool,
    quotas: u32,
}

/// One entry's change of one key.
struct Change {
    at: Timestamp,
    before: Option<Contents>,
    after: Option<Contents>,
    old: BTreeSet<Element>,
    new: BTreeSet<Element>,
}

type Broken = (&'static str, &'static str);

fn require(holds: bool, invariant: &'static str, otherwise: &'static str) -> Result<(), Broken> {
    if holds { Ok(()) } else { Err((invariant, otherwise)) }
}

fn removes_by_name(write: &Write) -> bool {
    matches!(write, Write::Hash(HashWrite::Delete { .. }))
        || matches!(write.weak_semantics(), Some(WeakSemantics::RemovesElements(_)))
}

fn replaces(write: &Write) -> bool {
    write.replaces_value() || matches!(write, Write::String(StringWrite::GetDel { .. }))
}

/// Whether it is an `EXPIRE NX` that finds no permanent value in the log, or an expiry that found
/// no key at its origin and has ignored a later one.
fn is_unmet(operation: &Operation, change: &Change) -> bool {
    let is_stray = operation.found().is_none() && change.before == change.after;
    let is_alone = operation.writes().all(Write::changes_only_expiry);
    is_alone && (is_stray || is_unmet_condition(&operation.write, change))
}

fn is_unmet_condition(write: &Write, change: &Change) -> bool {
    write.is_expire_nx() && change.before.as_ref().is_none_or(|it| it.expires_at_ms.is_some())
}

/// Whether a write asks for this expiry. Its lifetime differs from its own deadline if its origin
/// has found no key, or if a later `EXPIRE NX` has moved it.
fn asks_for(operation: &Operation, expires_at_ms: Option<u64>) -> bool {
    let lifetime = operation.lifetime();
    let own = if lifetime.renewed_by.is_none() { operation.writes().last() } else { None };
    expires_at_ms == lifetime.until_ms || own.is_some_and(|write| write.deadline_ms() == expires_at_ms)
}

/// Whether it assigns a field that other requests assign too. Any other is named after its element.
fn assigns_shared_field(write: &Write) -> bool {
    matches!(write, Write::Hash(HashWrite::Set { fields, .. }) if fields.iter().any(|(name, _)| elements_in(name).is_empty()))
}

/// The elements that these writes leave in their key.
fn added_by<'a>(writes: impl Iterator<Item = &'a Write>) -> BTreeSet<Element> {
    let mut added = BTreeSet::new();
    for write in writes.filter(|write| !removes_by_name(write)) {
        if replaces(write) {
            added.clear();
        }
        added.extend(elements_of(write));
    }
    added
}

impl Key {
    fn change(&mut self, at: Timestamp, after: Option<Contents>) -> Change {
        let before = std::mem::replace(&mut self.contents, after.clone()).filter(|it| it.lives_at(at));
        let [old, new]: [BTreeSet<Element>; 2] =
            [&before, &after].map(|it| it.iter().flat_map(|it| &it.elements).copied().collect());
        let expires_at_ms = after.as_ref().and_then(|it| it.expires_at_ms);
        self.last_present.extend(new.iter().map(|element| (*element, (at, expires_at_ms))));
        self.exists_since_strong &= before.is_some();
        if after.is_none() {
            self.deleted = at;
            if before.is_some() {
                self.emptied.push((at, None));
            }
        }
        Change { at, before, after, old, new }
    }

    /// Records that an expiry was over when the log got it, so that no stored value has shown it.
    fn note_late_expiry(&mut self, change: &Change, end_ms: u64) {
        for element in change.old.difference(&change.new) {
            self.last_present.entry(*element).and_modify(|(_, end)| *end = Some(end_ms));
        }
    }

    /// Records the removals of writes of this `time`, which follow the log up to `seen`.
    fn note_removals(&mut self, writes: &[&Write], change: &Change, time: Timestamp, seen: Timestamp) {
        let is_older = |element: &Element| self.added.get(element).is_some_and(|it| it.time < time);
        for write in writes {
            if matches!(write, Write::Hash(HashWrite::Delete { .. })) {
                self.deleted_fields.extend(elements_of(write));
            }
            if replaces(write) {
                self.removed.extend(self.added.keys().copied().filter(is_older));
            } else if removes_by_name(write) {
                let was_seen = |element: &Element| self.added.get(element).is_some_and(|it| it.at <= seen);
                self.removed.extend(elements_of(write).into_iter().filter(was_seen));
            }
            // What a cap or an expiry removes depends on the order, which differs in a copy.
            if matches!(write, Write::Hash(_) | Write::Set(_) | Write::SortedSet(_)) && change.after.is_some()
            {
                self.removed.extend(change.old.difference(&change.new));
            }
            self.has_removals |= replaces(write) || removes_by_name(write);
        }
    }

    fn note_additions(&mut self, elements: &BTreeSet<Element>, addition: Addition) {
        for element in elements {
            self.added.entry(*element).or_insert(addition);
        }
    }

    fn strong(&mut self, writes: &[&Write], change: &Change, has_new_version: bool) {
        let at = change.at;
        self.strong_attempt = at;
        self.note_removals(writes, change, at, at);
        self.note_additions(&added_by(writes.iter().copied()), Addition { time: at, at, is_strong: true });
        let is_replaced = writes.iter().any(|write| replaces(write));
        if has_new_version || is_replaced || change.before.is_some() && change.after.is_none() {
            self.strong = at;
            self.exists_since_strong = has_new_version;
        }
        let expiry = |it: &Option<Contents>| it.as_ref().and_then(|it| it.expires_at_ms);
        if change.after.is_some() && (is_replaced || expiry(&change.before) != expiry(&change.after)) {
            self.strong_expiry = at;
        } else if change.before.is_none() {
            self.strong_expiry = Timestamp::ZERO;
        }
        if change.before.is_none() || is_replaced {
            self.began_ms = if change.before.is_none() { at.wall_ms() } else { 0 };
        }
    }

    /// Checks that a tentative write has brought back only what it may.
    fn check_returns(&self, operation: &Operation, change: &Change) -> Result<(), Broken> {
        let Change { before, after, old, new, .. } = change;
        let own = added_by(operation.writes());
        let returned: Vec<_> = new.difference(old).filter(|element| !own.contains(element)).collect();
        require(
            after.as_ref().is_none_or(|it| it.elements.len() == new.len()),
            ONCE,
            "an element is doubled",
        )?;
        require(
            !returned.iter().any(|it| self.removed.contains(it)),
            NO_RETURN,
            "a removed element is back",
        )?;
        if self.strong <= operation.seen {
            return Ok(());
        }
        require(returned.is_empty(), NO_RETURN, "a value is restored over a strong write")?;
        if self.strong <= follows(operation, change.at) {
            return Ok(());
        }
        let names_elements = |write: &Write| matches!(write, Write::Hash(_)) || removes_by_name(write);
        let keeps_expiry =
            before.as_ref().zip(after.as_ref()).is_none_or(|(a, b)| a.expires_at_ms == b.expires_at_ms);
        let is_intact = if !operation.is_legacy() {
            let followed = follows(operation, change.at);
            let is_rivals = |element: &Element| {
                self.added.get(element).is_some_and(|it| it.is_strong && it.at > followed)
            };
            // An expiry that found no key at its origin has a deadline, but no lifetime.
            let now_ms = change.at.wall_ms();
            let has_ended = operation.lifetime().is_over_at(now_ms)
                || operation.unforeseen_deadline_ms().is_some_and(|ms| ms <= now_ms);
            let keeps_elements =
                !old.difference(new).any(is_rivals) || operation.writes().any(names_elements) || has_ended;
            let is_trim = |write: &Write| matches!(write, Write::List(ListWrite::Trim { .. }));
            let keeps_elements = Excuse::LateTrim.applies(!keeps_elements && operation.writes().any(is_trim))
                || keeps_elements;
            keeps_elements && (keeps_expiry || self.strong_expiry <= followed)
        } else {
            require(!operation.replaces_value() || before == after, NO_RETURN, "it replaces a strong write")?;
            keeps_expiry && (old.is_subset(new) || operation.writes().any(names_elements))
        };
        require(is_intact || !self.exists_since_strong, NO_RETURN, "it undoes a part of a strong write")
    }

    /// Checks the verdict on the first attempt of a tentative write.
    fn check_verdict(
        &self,
        operation: &Operation,
        verdict: Verdict,
        change: &Change,
        entry: &AppliedEntry,
    ) -> Result<(), Broken> {
        let Change { at, before, after, old, new } = change;
        let own = added_by(operation.writes());
        let lifetime = operation.lifetime();
        let added = own.iter().filter(|element| new.contains(element) && !old.contains(element)).count();
        require(verdict == Verdict::Applied || added == 0, ONCE, "it has an effect despite its verdict")?;
        let can_lose = self.strong > Timestamp::ZERO || self.has_removals;
        match verdict {
            Verdict::Applied if is_unmet(operation, change) => {
                // A later renewal may have extended its lifetime, and it then restores the value.
                let is_restored = before.is_none()
                    && lifetime.renewed_by.is_some()
                    && after.as_ref().is_some_and(|it| it.expires_at_ms == lifetime.until_ms);
                require(before == after || is_restored, LIFETIME, "it ignores its condition")
            }
            Verdict::Applied => {
                // The rule of parts lets it lose a field that a rival has overwritten. The oracle
                // checks that there was such a rival.
                let shared = added_by(operation.writes().filter(|it| assigns_shared_field(it)));
                let may_lose = |it: &Element| shared.contains(it) || self.deleted_fields.contains(it);
                let is_whole = own.iter().all(|it| new.contains(it) && !old.contains(it) || may_lose(it));
                require(added == 0 || is_whole, "a weak transaction is atomic", "a part is lost")?;
                let is_its_value = operation.found().is_some_and(|found| found.born_ms == self.began_ms);
                let continues = before.is_some() && !operation.replaces_value();
                require(
                    !continues || is_its_value || !lifetime.is_over_at(self.began_ms),
                    LIFETIME,
                    "it counts in a later value",
                )?;
                let spares = !old.is_disjoint(new);
                let created = if continues || spares { None } else { after.as_ref() };
                let is_followed = |time: Timestamp| operation.seen < time && time <= follows(operation, *at);
                // A write also follows the deletions that its own origin has made since.
                let by_others = self.emptied.iter().rfind(|(_, by)| *by != Some(operation.dot.origin));
                let follows_deletion = is_followed(self.deleted)
                    || self.emptied.last().into_iter().chain(by_others).any(|(time, _)| is_followed(*time));
                let is_newer =
                    |(time, _): &&(Timestamp, _)| *time >= operation.time && operation.replaces_value();
                // A later EXPIRE NX extends the lifetime of a SET, and then gives the value its
                // expiry itself.
                let is_permanent = follows_deletion
                    || operation.replaces_value()
                        && lifetime.renewed_by.is_none()
                        && operation.writes().all(|write| write.deadline_ms().is_none());
                // After a deletion that it follows, it inherits nothing and has its own deadline.
                let own_ms = if follows_deletion {
                    operation.writes().filter_map(Write::deadline_ms).next_back()
                } else {
                    None
                };
                let has_rival = self.strong_expiry > follows(operation, *at);
                let rivals_ms = if has_rival { before.as_ref().map(|it| it.expires_at_ms) } else { None };
                let follows_parts = |end_ms: Option<u64>| {
                    end_ms.is_none() && is_permanent
                        || end_ms.is_some() && end_ms == own_ms
                        || Some(end_ms) == rivals_ms
                };
                let is_kept = |end_ms: Option<u64>| {
                    follows_parts(end_ms)
                        || self.renewals.iter().filter(is_newer).any(|(_, ms)| *ms == end_ms)
                };
                let differs = created
                    .is_some_and(|it| it.expires_at_ms != lifetime.until_ms && !is_kept(it.expires_at_ms));
                // A summary can take an earlier claim on the expiry for a later one.
                let has_lost_to_summary = follows_compacted(operation, *at) < entry.undated
                    && before.as_ref().map(|it| it.expires_at_ms) == created.map(|it| it.expires_at_ms)
                    && entry
                        .losses
                        .iter()
                        .any(|it| matches!(it, Loss::Superseded(_, SupersedeReason::Floor(_))));
                require(
                    !differs || Excuse::FalseMatch.applies(has_lost_to_summary),
                    LIFETIME,
                    "the expiry differs",
                )
            }
            Verdict::Expired => require(lifetime.is_over_at(at.wall_ms()), LIFETIME, "it has not expired"),
            Verdict::Superseded(SupersedeReason::Strong(_)) => {
                let can_lose = can_lose || self.strong_attempt > follows(operation, *at);
                require(can_lose, "additions of several origins merge", "the key had no strong write")
            }
            Verdict::Superseded(SupersedeReason::Newer { .. }) => {
                let is_named = |write: &Write| match write {
                    Write::Hash(HashWrite::Set { .. }) => !assigns_shared_field(write),
                    other => other.is_effect(),
                };
                let only_adds = operation.writes().all(is_named);
                require(
                    can_lose || !only_adds,
                    "additions of several origins merge",
                    "nothing has replaced it",
                )
            }
            _ => Ok(()),
        }
    }

    /// Records the first attempt of a tentative write. Returns the elements that it has lost.
    fn tentative(&mut self, operation: &Operation, verdict: Verdict, change: &Change) -> Vec<Element> {
        let own = added_by(operation.writes());
        let lifetime = operation.lifetime();
        let writes: Vec<&Write> = operation.writes().collect();
        let is_over = lifetime.is_over_at(change.at.wall_ms());
        let mut lost: Vec<Element> = Vec::new();
        if verdict != Verdict::Applied || !is_over {
            lost.extend(own.difference(&change.new));
        }
        if verdict == Verdict::Applied {
            if writes.iter().any(|write| write.changes_only_expiry()) || lifetime.renewed_by.is_some() {
                let time = lifetime.renewed_by.map_or(operation.time, |(time, _)| time.max(operation.time));
                self.renewals.push((time, lifetime.until_ms));
            }
            if is_over && writes.iter().all(|write| write.changes_only_expiry()) {
                let is_later = |it: &&Element| {
                    // After a jump of the clocks, even the writes before this one are past its
                    // deadline.
                    let is_after =
                        |time: Timestamp| time > operation.time && lifetime.is_over_at(time.wall_ms());
                    self.added.get(*it).is_some_and(|it| is_after(it.time))
                };
                lost.extend(change.old.difference(&change.new).filter(is_later));
            }
            if is_over
                && let Some(end_ms) = lifetime.until_ms
                && writes.last().is_some_and(|write| write.changes_only_expiry())
            {
                self.note_late_expiry(change, end_ms);
            }
            if let Some((_, by)) = self.emptied.last_mut().filter(|(time, _)| *time == change.at) {
                *by = Some(operation.dot.origin);
            }
            // A new attempt may add an element whose first attempt had no effect.
            self.removed.retain(|it| !own.contains(it) || !change.new.contains(it));
            self.note_removals(&writes, change, operation.time, follows(operation, change.at));
            if change.before.is_none() || operation.replaces_value() {
                self.began_ms = if operation.found().is_none() { operation.time.wall_ms() } else { 0 };
            }
        } else if change.before.is_none() {
            self.began_ms = 0;
        }
        self.has_removals |= writes.iter().any(|write| replaces(write) || removes_by_name(write));
        lost
    }
}

impl Lifetimes {
    /// Takes an entry that a replica has applied.
    pub(super) fn applied(&mut self, entry: &mut AppliedEntry, records: &mut Records) -> Result<(), Failure> {
        // Holding an item any longer would make the replica copy it.
        let items: Vec<_> = entry.keys.iter_mut().map(|key| key.value.take()).collect();
        let Some(data) = &entry.data else { return Ok(()) };
        if entry.group.shard().is_none() {
            return Ok(());
        }
        let first = || Shard { place: (LogIndex(entry.index.0 - 1), 0), ..Shard::default() };
        let shard = self.shards.entry(entry.group).or_insert_with(first);
        if entry.place() <= shard.place {
            return Ok(());
        }
        self.is_incomplete |= entry.index.0 > shard.place.0.0 + 1;
        shard.place = entry.place();
        let decoded = postcard::from_bytes::<LogEntry>(data).ok();
        if matches!(decoded, Some(LogEntry::Quota { .. })) {
            self.quotas += u32::from(!std::mem::replace(&mut shard.ids.has_quota, true));
        }
        if entry.fresh
            && let Some(decoded) = &decoded
        {
            shard.ids.follow_batches(decoded);
        }
        let mut may_mistake_id = false;
        let mut is_reused = false;
        let (attempt, writes): (Attempt, Vec<&Write>) = match (&decoded, entry.decision) {
            _ if self.is_incomplete => return Ok(()),
            (Some(LogEntry::Write { client, action, .. }), _) if entry.fresh => {
                let is_new = client.as_ref().is_none_or(|id| shard.ids.strong(id));
                let writes = match action {
                    EntryAction::Apply(write) => vec![write],
                    EntryAction::Atomic(transaction) => transaction.writes().collect(),
                    _ => Vec::new(),
                };
                (if is_new { Attempt::First } else { Attempt::Duplicate }, writes)
            }
            (Some(LogEntry::Tentative { operation, .. }), Some(Decision { at, verdict, dot }))
                if matches!(verdict, Verdict::Applied | Verdict::Superseded(_) | Verdict::Expired) =>
            {
                let attempt = shard.ids.tentative(operation, verdict, at);
                if attempt == Attempt::Duplicate {
                    records.require(dot);
                }
                if let Some(id) = &operation.client {
                    let is_missed_by_hint = dot.origin.is_hints() && shard.ids.is_below_window(id);
                    may_mistake_id = entry.has_short_ids || is_missed_by_hint;
                    is_reused = shard.ids.is_reused(id);
                }
                (attempt, operation.writes().collect())
            }
            _ => return Ok(()),
        };
        let Some((after, item)) = entry.keys.iter().zip(items).find(|(it, _)| is_offline_key(&it.key)) else {
            return Ok(());
        };
        let key = self.keys.entry(after.key.clone()).or_default();
        let change = key.change(after.applied, item.as_ref().map(|item| Contents::of(&after.key, item)));
        let has_new_version = item.is_some_and(|item| item.version == change.at);
        let checked = match (&decoded, entry.decision) {
            (Some(LogEntry::Tentative { operation, .. }), Some(Decision { verdict, dot, .. })) => {
                let resolved = Resolved {
                    attempt,
                    found_absent: change.before.is_none(),
                    contents: change.after.clone(),
                    ..Resolved::of(operation, entry)
                };
                self.resolved.insert(dot, resolved);
                key.writes.push(dot);
                let checked = match attempt {
                    _ if verdict == Verdict::Superseded(SupersedeReason::ReusedId) && !is_reused => {
                        require(false, ONCE, "no other write has used its ID")
                    }
                    Attempt::Duplicate => {
                        require(change.before == change.after, ONCE, "a retry has an effect")
                    }
                    Attempt::Mistaken => {
                        require(Excuse::MistakenId.applies(may_mistake_id), ONCE, "its ID was not used")
                    }
                    Attempt::First => key
                        .check_returns(operation, &change)
                        .and_then(|()| key.check_verdict(operation, verdict, &change, entry)),
                };
                if attempt != Attempt::Duplicate && !is_unmet(operation, &change) {
                    self.losses
                        .extend(key.tentative(operation, verdict, &change).into_iter().map(|it| (dot, it)));
                    let sets_expiry = writes.last().is_some_and(|write| {
                        write.changes_only_expiry() && !is_unmet_condition(write, &change)
                    });
                    if sets_expiry
                        && change.after.as_ref().is_some_and(|it| !asks_for(operation, it.expires_at_ms))
                    {
                        records.require(dot);
                    }
                }
                key.note_additions(
                    &added_by(writes.iter().copied()),
                    Addition { time: operation.time, at: change.at, is_strong: false },
                );
                checked
            }
            _ => {
                key.strong(&writes, &change, has_new_version);
                require(attempt == Attempt::First, ONCE, "a strong retry is applied")
            }
        };
        let Err((invariant, why)) = checked else { return Ok(()) };
        let earlier = self.describe(&after.key);
        let Change { before, after, .. } = change;
        let group = entry.group;
        let index = entry.index;
        let decision = entry.decision;
        let explanation = format!(
            "{why}: group {group} index {index} changed {before:?} to {after:?} by {decision:?} on {decoded:?}{earlier}"
        );
        Err(Failure::safety(invariant, explanation))
    }

    /// The number of shards that have a quota.
    pub(crate) fn quotas(&self) -> u32 {
        self.quotas
    }

    fn checked_key(&self, key: &[u8]) -> Option<&Key> {
        let key = self.keys.get(key)?;
        if Excuse::MissedEntry.applies(self.is_incomplete) { None } else { Some(key) }
    }

    pub(super) fn resolved(&self, dot: Dot) -> Option<&Resolved> {
        self.resolved.get(&dot)
    }

    /// After quiescence: each lost element is in a record of the write that lost it.
    pub(crate) fn check_losses(&self, records: &Records) -> Result<(), Failure> {
        match self.losses.iter().find(|(dot, element)| !records.has(*dot, *element)) {
            Some((dot, element)) => {
                Err(Failure::safety(records::INVARIANT, format!("no record of {dot} has element {element}")))
            }
            None => Ok(()),
        }
    }

    /// The tentative writes of a key, in the order of the log.
    pub(super) fn writes_of(&self, key: &[u8]) -> impl Iterator<Item = &Resolved> {
        self.keys.get(key).into_iter().flat_map(|key| &key.writes).map(|dot| &self.resolved[dot])
    }

    /// Those writes with a line for each, to explain a failure.
    pub(super) fn describe(&self, key: &[u8]) -> String {
        self.writes_of(key).fold(String::new(), |text, write| text + "\n    " + &write.to_string())
    }

    /// The last entry after which an element was in a key, and the key's expiry then.
    pub(super) fn last_present(&self, key: &[u8], element: Element) -> (Timestamp, Option<u64>) {
        self.keys.get(key).and_then(|key| key.last_present.get(&element)).copied().unwrap_or_default()
    }

    /// After quiescence: a limiter is absent or has an expiry.
    pub(crate) fn check_limiter(&self, name: &str) -> Result<(), Failure> {
        let contents = self.checked_key(name.as_bytes()).and_then(|key| key.contents.as_ref());
        if contents.is_some_and(|contents| contents.expires_at_ms.is_none()) {
            return Err(Failure::safety("no rate limit is permanent", format!("{name} has no expiry")));
        }
        Ok(())
    }
}
