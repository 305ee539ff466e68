//! A custodian's own state of one key, from which it makes the copy that a write may need.
//!
//! It begins as a committed value with its history, or as nothing. The custodian then adds
//! tentative writes by the usual rules. Time stands still here: a value ends only when a write's
//! origin found it expired, and that write did more than change the expiry of the absent key.
//!
//! Invariant: the value has every strong write up to `as_of`, and every tentative write of its key
//! that `includes` covers. The log relies on this when it decides whether a copy may be restored.

use super::commit_times::CommitTimes;
use super::copies::Supply;
use super::key_histories::KeyHistory;
use super::overlay::{Fate, OverlayWrite};
use super::parts::StoredParts;
use super::provenance::Provenance;
use super::resolver::{Context, Scene, rule};
use super::resolving::unseen_attempt;
use super::retries::FirstAttempt;
use super::{Arbitration, legacy};
use crate::origin_filters::{OriginFilters, Trace};
use crate::{Committed, ShardMachine};
use bytes::Bytes;
use datatypes::Report;
use datatypes::json::members;
use instruments::Planted;
use proto::hlc::Timestamp;
use proto::log::lifetime::ValueCopy;
use proto::log::tentative::{Dot, Dots, Operation};
use proto::ops::{KeyWrite, Write};
use proto::peer::versions::Rules;
use std::collections::{BTreeMap, BTreeSet};
use storage::state::{Expired, Item, ItemRef, ShardState, Value, decode_item, encode_item};

/// The time of the state to which writes are added. No expiry is that early.
const STANDSTILL: Timestamp = Timestamp(1);

/// A key's value and history, with some unresolved writes added.
#[derive(Clone, Debug)]
pub struct KeptValue {
    item: Option<Item>,
    history: KeyHistory,
    /// The commit times of the batches that wrote the key last, in part and whole.
    commit_times: CommitTimes,
    /// The shard's rules, and since when it mixes levels.
    rules: (Rules, Timestamp),
    gc_floor: Timestamp,
    horizon: Timestamp,
    as_of: Timestamp,
    includes: Dots,
    /// The writes beyond `includes` that must not be added: those that it has already, and those
    /// whose request IDs other attempts have used. A snapshot that resolves them does not tell
    /// that.
    duplicates: BTreeSet<Dot>,
}

/// The encoding in the journal. From the shard's first `LogEntry::Rules` on, it is followed by
/// the rules, the strong marks, the commit times and the retries. What the rule of parts has
/// recorded comes last.
type Stored = (Option<Bytes>, KeyHistory, Provenance, [Timestamp; 3], Dots, BTreeSet<Dot>);

impl KeptValue {
    /// A key's committed value, even if it is overdue.
    pub fn of(shard: &ShardMachine, key: &[u8]) -> Option<KeptValue> {
        let item = shard.state.stored(key)?.to_item();
        Some(KeptValue::of_item(&shard.arbitration, key, item, shard.state.last()))
    }

    /// A key's committed value before the entry that is being applied at this time.
    pub(crate) fn before_entry(shard: &ShardMachine, key: &[u8], at: Timestamp) -> Option<KeptValue> {
        let item = shard.state.get(key)?.to_item();
        Some(KeptValue::of_item(&shard.arbitration, key, item, Timestamp(at.0 - 1)))
    }

    /// A key's value in an earlier state, which has the tentative writes that `includes` covers.
    pub fn earlier(committed: Committed<'_>, key: &[u8], includes: Dots) -> KeptValue {
        let as_of = committed.time.max(super::strong_time(committed, key));
        match committed.state.stored(key) {
            Some(item) => KeptValue {
                includes,
                ..KeptValue::of_item(committed.arbitration, key, item.to_item(), as_of)
            },
            None => KeptValue::absent(as_of, includes),
        }
    }

    /// The value in a copy from which the log has restored a key.
    pub fn of_copy(copy: ValueCopy<Item>) -> KeptValue {
        let ValueCopy { item, as_of, includes, dots, folded } = copy;
        let history = KeyHistory { dots, folded, ..KeyHistory::default() };
        KeptValue { item: Some(item), history, ..KeptValue::absent(as_of, includes) }
    }

    fn absent(as_of: Timestamp, includes: Dots) -> KeptValue {
        let history = KeyHistory::default();
        let zero = Timestamp::ZERO;
        let duplicates = BTreeSet::new();
        let commit_times = CommitTimes::default();
        KeptValue {
            item: None,
            history,
            commit_times,
            rules: (Rules::Quotas, zero),
            gc_floor: zero,
            horizon: zero,
            as_of,
            includes,
            duplicates,
        }
    }

    /// A value that was just removed from a state that has no write after `as_of`.
    pub(crate) fn expired(
        arbitration: &Arbitration,
        expired: &Expired,
        as_of: Timestamp,
    ) -> Option<KeptValue> {
        Some(KeptValue::of_item(arbitration, &expired.key, expired.item.clone()?, as_of))
    }

    fn of_item(arbitration: &Arbitration, key: &[u8], item: Item, as_of: Timestamp) -> KeptValue {
        let implied =
            || arbitration.history_of_version(key, item.version, item.past, item.expires_at_ms().is_some());
        let mut history = arbitration.keys.get(key).map_or_else(implied, KeyHistory::clone);
        arbitration.join_dependencies(key, &mut history.dots, &mut history.folded);
        let flushed = arbitration.flush_of_database(key);
        history.strong = history.strong.max(flushed);
        history.whole = history.whole.max(flushed);
        let gc_floor = arbitration.gc_floor;
        let horizon = arbitration.horizon();
        let mut commit_times = CommitTimes::default();
        for applied in [history.strong, history.whole] {
            let committed = arbitration.commit_time(applied);
            if committed < applied {
                commit_times.insert(applied, committed);
            }
        }
        KeptValue {
            item: Some(item),
            commit_times,
            rules: (arbitration.rules.max(Rules::Quotas), arbitration.mixed_since),
            history,
            gc_floor,
            horizon,
            as_of,
            includes: arbitration.resolved.clone(),
            duplicates: BTreeSet::new(),
        }
    }

    /// The state before a write that found no value or replaces it. `None` for any other write, and
    /// for a repeat.
    pub fn before(first: &Operation) -> Option<KeptValue> {
        let mut includes = first.held.clone();
        includes.add(Dot { origin: first.dot.origin, number: first.predecessor });
        begins_value(first).then(|| KeptValue::absent(first.seen, includes))
    }

    /// The value, unless the key is absent.
    pub fn item(&self) -> Option<&Item> {
        self.item.as_ref()
    }

    /// The time of the committed state on which it is based.
    pub fn as_of(&self) -> Timestamp {
        self.as_of
    }

    /// The tentative writes that it has.
    pub fn includes(&self) -> &Dots {
        &self.includes
    }

    /// Records writes that must never be added. Returns whether one of them is new to it.
    pub fn exclude(&mut self, duplicates: impl Iterator<Item = Dot>) -> bool {
        let known = self.duplicates.len();
        self.duplicates.extend(duplicates.filter(|dot| dot.number > self.includes.of(dot.origin)));
        self.duplicates.len() > known
    }

    /// Adds those of these writes that it lacks, which are in the order of their stamps. From then
    /// on it claims to have all that `complete` covers. Returns the values that a write found
    /// expired.
    pub fn add(
        &mut self,
        key: &[u8],
        shard: Option<&ShardMachine>,
        writes: &[OverlayWrite<'_>],
        complete: &Dots,
    ) -> Vec<Item> {
        let rules = legacy::rules_of_copy(self.rules.0, shard, writes);
        let mut state = ShardState::sparse(STANDSTILL).with_rules(rules);
        if let Some(item) = self.item.take() {
            state.put_with_past(key, item);
        }
        let mut arbitration = Arbitration {
            gc_floor: self.gc_floor,
            compacted: self.horizon,
            rules,
            mixed_since: self.rules.1,
            commit_times: self.commit_times.clone(),
            ..Arbitration::default()
        };

        arbitration.keys.put(key, std::mem::take(&mut self.history));
        let no_filters = OriginFilters::default();
        let filters = shard.map_or(&no_filters, |shard| &shard.filters);
        let mut ids = BTreeMap::new();
        let mut ended = Vec::new();
        for &OverlayWrite { operation, lifetime, fate } in writes {
            if operation.dot.number <= self.includes.of(operation.dot.origin) {
                continue;
            }
            if operation.details.is_repeat || self.duplicates.contains(&operation.dot) {
                if let Some(first) = shard.and_then(|shard| unseen_attempt(shard, operation)) {
                    arbitration.note_retry(&state, key, first, operation.dot);
                }
                continue;
            }
            let first = operation.client.as_ref().map(|id| *ids.entry(id).or_insert(operation.dot));
            if let Some(first) = first.filter(|first| *first != operation.dot) {
                arbitration.note_retry(&state, key, FirstAttempt::InOverlay(first), operation.dot);
                continue;
            }
            if operation.dot.number > complete.of(operation.dot.origin) {
                self.duplicates.insert(operation.dot);
            }
            if state.get(key).is_some_and(|item| has_ended(item, operation)) {
                // Such a write leaves the key absent, so an earlier renewal can still restore it.
                if operation.found().is_none() && operation.writes().all(Write::changes_only_expiry) {
                    continue;
                }
                ended.extend(state.remove(key, STANDSTILL));
            }
            // Its origin had no value either. The origin's promise may pass the earlier time.
            if state.get(key).is_none() && begins_value(operation) {
                self.as_of = self.as_of.max(operation.seen);
            }
            // A false match in a filter must not keep a deleted value. After a true one, the log
            // would not restore the value anyway.
            let fate = if matches!(operation.write, Write::Key(KeyWrite::Del { .. })) {
                Fate::Applied
            } else {
                fate
            };
            let scene = Scene { state: &mut state, arbitration: &mut arbitration, filters };
            rule(
                scene,
                Context::Overlay { at: STANDSTILL, base: self.as_of, fate },
                operation,
                lifetime,
                &mut || Supply::Nothing,
                &mut Report::new(false),
            );
        }
        self.item = state.get(key).map(ItemRef::to_item);
        self.history = arbitration.keys.take(key).unwrap_or_default();
        self.includes.join(complete);
        self.duplicates.retain(|dot| dot.number > self.includes.of(dot.origin));
        ended
    }

    /// Dates it to the shard's present state, if that has certainly had no write of the key that it
    /// lacks. Otherwise the gc floor or a promise could pass it while later writes still need it.
    /// Returns whether that was the case.
    pub fn update_time(&mut self, shard: &ShardMachine, key: &Bytes) -> bool {
        let arbitration = &shard.arbitration;
        let implied = || arbitration.implied_history(&shard.state, key).strong;
        let strong = arbitration.keys.get(key).map_or_else(implied, |history| history.strong);
        let lacks_write = |history: &KeyHistory| {
            history.unattributed() > self.as_of || history.has_removal_outside(&self.includes)
        };
        let is_current = strong.max(arbitration.gc_floor).max(arbitration.flush_of_database(key))
            <= self.as_of
            && self.has_compacted_writes(shard, key)
            && shard.state.stored(key).is_none()
            && !arbitration.keys.get(key).is_some_and(lacks_write);
        if is_current {
            self.as_of = self.as_of.max(shard.safe_time_for_key(key));
        }
        is_current
    }

    /// Whether it certainly has every write of the key that was compacted. An origin's filter omits
    /// that origin's own writes, so it decides only if the value has all of those.
    fn has_compacted_writes(&self, shard: &ShardMachine, key: &[u8]) -> bool {
        let is_only_writer = |Dot { origin, number }| {
            number >= shard.arbitration.resolved_number(origin)
                && !shard.arbitration.planted.is(Planted::CompactionFreezesValues)
                && !shard.filters.may_be_written(origin, key, Trace::Part, self.as_of)
        };
        shard.arbitration.compacted <= self.as_of || self.includes.iter().any(is_only_writer)
    }

    /// Whether the item that a renewal has found is certainly gone because a strong write has
    /// deleted its key.
    pub fn was_deleted(shard: &ShardMachine, key: &[u8], item: &Item, renewal: &Operation) -> bool {
        KeptValue::was_deleted_in(&shard.state, &shard.arbitration, key, item, renewal)
    }

    pub(super) fn was_deleted_in(
        state: &ShardState,
        arbitration: &Arbitration,
        key: &[u8],
        item: &Item,
        renewal: &Operation,
    ) -> bool {
        if arbitration.flushed.max(arbitration.flush_of_database(key)) > renewal.seen {
            return true;
        }
        let Some(history) = arbitration.keys.get(key) else { return false };
        if state.stored(key).is_some() || history.whole <= renewal.seen {
            return false;
        }
        // Taking the last element of a later value leaves the same history as a deletion.
        let may_be_emptied = match item.value {
            Value::String(_) | Value::Document(_) => false,
            Value::Hash(_) if !arbitration.has_legacy_order() && history.whole > arbitration.mixed_since => {
                false
            }
            _ => renewal
                .found()
                .and_then(|it| it.expires_at_ms)
                .is_some_and(|ms| ms <= history.whole.wall_ms()),
        };
        // Under the rule of parts, a write that only empties the key does not write its expiry.
        let may_be_emptied =
            history.parts.map_or(may_be_emptied, |parts| may_be_emptied && parts.expiry < history.whole);
        history.modified_at() < history.whole || history.modified_at() == history.whole && !may_be_emptied
    }

    /// The copy for a write, once the writes that it held are added.
    pub fn into_copy(self, operation: &Operation) -> Option<ValueCopy<Item>> {
        let item = self.item.filter(|item| !has_ended(item.view(), operation))?;
        let KeyHistory { dots, folded, .. } = self.history;
        Some(ValueCopy { item, as_of: self.as_of, includes: self.includes, dots, folded })
    }

    /// Whether another item has all elements of an item. Another string or document must have
    /// the same birth, and begin with this one or have its members.
    pub fn is_contained_in(item: &Item, other: &Item) -> bool {
        let has_same_birth = item.past.born_ms() == other.past.born_ms();
        match (&item.value, &other.value) {
            (Value::Set(own), Value::Set(other)) => own.iter().all(|it| other.contains(it.as_slice())),
            (Value::Hash(own), Value::Hash(other)) => own.iter().all(|it| other.contains(it.name.as_slice())),
            (Value::SortedSet(own), Value::SortedSet(other)) => {
                own.iter().all(|it| other.score(it.name.as_slice()).is_some())
            }
            (Value::List(own), Value::List(other)) => {
                let mut rest = other.iter();
                own.iter().all(|element| rest.any(|it| it == element))
            }
            (Value::Document(own), Value::Document(other)) => {
                let names: BTreeSet<&[u8]> = members(other.view()).collect();
                has_same_birth && members(own.view()).all(|name| names.contains(name))
            }
            (Value::String(own), Value::String(text)) if !text.view().starts_with(own.view()) => false,
            _ => has_same_birth,
        }
    }

    /// About how much memory it occupies.
    pub fn bytes(&self, key: &[u8]) -> usize {
        let duplicates = 2 * size_of::<Dot>() * self.duplicates.len();
        self.history.bytes(key) + self.item.as_ref().map_or(0, Item::heap_bytes) + duplicates
    }

    /// Its encoding, which also claims the writes up to `others`. It must lack none of them.
    pub fn encode(&self, key: &[u8], others: &Dots) -> Bytes {
        let mut includes = self.includes.clone();
        includes.join(others);
        let item = self.item.as_ref().map(|item| encode_item(key, item));
        let times = [self.gc_floor, self.horizon, self.as_of];
        let stored = (item, &self.history, &self.history.provenance, times, &includes, &self.duplicates);
        let parts = StoredParts::of(&self.history);
        let strong = &self.history.elements.strong;
        let rules = (self.rules.0.version(), self.rules.1);
        let mixed = (rules, strong, &self.commit_times, self.history.provenance.retries());
        let encoded = match rules {
            _ if !parts.is_empty() => postcard::to_vec(&(stored, mixed, parts)),
            (0, _) => postcard::to_vec(&stored),
            _ => postcard::to_vec(&(stored, mixed)),
        };
        encoded.expect("encoding to memory cannot fail").into()
    }

    /// Decodes a value from the journal. `None` if the bytes are invalid.
    pub fn decode(bytes: &[u8]) -> Option<KeptValue> {
        let ((item, mut history, mut provenance, [gc_floor, horizon, as_of], includes, duplicates), rest) =
            postcard::take_from_bytes::<Stored>(bytes).ok()?;
        let mut rules = (0, Timestamp::ZERO);
        let mut commit_times = CommitTimes::default();
        if !rest.is_empty() {
            let (retries, parts);
            ((rules, history.elements.strong, commit_times, retries), parts) =
                postcard::take_from_bytes(rest).ok()?;
            provenance.restore_retries(retries);
            if !parts.is_empty() && !postcard::from_bytes::<StoredParts>(parts).ok()?.add_to(&mut history) {
                return None;
            }
        }
        let rules = (Rules::of_version(rules.0), rules.1);
        let item = item.map(|item| decode_item(&item)).transpose().ok()?;
        let history = KeyHistory { provenance, ..history };
        Some(KeptValue { item, history, commit_times, rules, gc_floor, horizon, as_of, includes, duplicates })
    }
}

/// Whether a write found no value or replaces it, and is no repeat.
fn begins_value(operation: &Operation) -> bool {
    operation.found().is_none() && !operation.details.is_repeat && !operation.has_legacy_lifetime()
}

/// Whether this value had expired for a write's origin.
fn has_ended(item: ItemRef<'_>, operation: &Operation) -> bool {
    item.expires_at_ms().is_some_and(|at_ms| at_ms <= operation.time.wall_ms())
        && operation.found().is_none_or(|found| found.born_ms != item.past.born_ms())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::ids::NodeId;
    use proto::log::lifetime::{Details, Lifetime};
    use proto::log::tentative::Origin;
    use proto::ops::StringWrite;

    #[test]
    fn a_write_is_added_once_although_earlier_ones_of_its_origin_may_be_missing() {
        let operation = Operation::new(
            Dot { origin: Origin::first_of(NodeId(1)), number: 7 },
            6,
            Timestamp(5),
            Write::String(StringWrite::Append { key: "k".into(), value: "a".into() }),
        );
        let mut kept = KeptValue::absent(Timestamp::ZERO, Dots::NONE);
        for _ in 0..2 {
            let writes = [OverlayWrite {
                operation: &operation,
                lifetime: operation.lifetime(),
                fate: Fate::NoEffectYet,
            }];
            kept.add(b"k", None, &writes, &Dots::NONE);
            kept = KeptValue::decode(&kept.encode(b"k", &Dots::NONE)).unwrap();
        }
        assert_eq!(kept.item().unwrap().value, Item::string(b"a", Timestamp::ZERO).value);
    }

    #[test]
    fn the_encoding_of_protocol_14_is_unchanged() {
        let dot = |node, number| Dot { origin: Origin::first_of(NodeId(node)), number };
        let mut kept = KeptValue::absent(Timestamp(3), [dot(2, 4)].into_iter().collect());
        for (number, line) in (7..).zip(["HSET k f v g w", "HDEL k g", "PEXPIREAT k 900"]) {
            let words: Vec<Bytes> = line.split(' ').map(Bytes::from).collect();
            let step = proto::commands::parse(&words).unwrap().into_step().unwrap();
            let lifetime = Lifetime { until_ms: Some(900), renewed_by: None };
            let operation = Operation {
                seen: Timestamp(3),
                details: Details { lifetime, ..Details::default() },
                ..Operation::new(
                    dot(1, number),
                    number - 1,
                    Timestamp(10 + number),
                    step.as_write().unwrap().clone(),
                )
            }
            .into_legacy(Rules::Quotas);
            let writes = [OverlayWrite { operation: &operation, lifetime, fate: Fate::NoEffectYet }];
            kept.add(b"k", None, &writes, &Dots::NONE);
        }
        let encoded = kept.encode(b"k", &Dots::NONE);
        assert_eq!(KeptValue::decode(&encoded).unwrap().encode(b"k", &Dots::NONE), encoded);
        let hex: String = encoded.iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(hex, include_str!("../../tests/fixtures/kept-value-14.txt").trim_end());
    }

    #[test]
    fn the_journal_has_the_strong_marks_and_commit_times_of_a_value() {
        let mut kept = KeptValue {
            rules: (Rules::MixedLevels, Timestamp(1)),
            ..KeptValue::absent(Timestamp(9), Dots::NONE)
        };
        kept.history.elements.put_strong(&"f".into(), Timestamp(5), Timestamp::ZERO, 7);
        kept.commit_times.insert(Timestamp(5), Timestamp(4));
        let read = KeptValue::decode(&kept.encode(b"k", &Dots::NONE)).unwrap();
        assert_eq!(
            (read.rules, read.history, read.commit_times),
            (kept.rules, kept.history, kept.commit_times)
        );
    }

    #[test]
    fn a_string_that_was_restored_without_an_appended_part_lacks_it() {
        let string = |text: &str| Item::string(text.as_bytes(), Timestamp::ZERO);
        assert!(KeptValue::is_contained_in(&string("ab"), &string("abc")));
        assert!(!KeptValue::is_contained_in(&string("ab"), &string("ac")));
    }
}
