//! The reference interpreter of the rule of parts: the state of one key as a function of its log.
//!
//! It forgets nothing, and finds a rival by reading all earlier writes. The numbers are those of
//! the rules in `docs/internals/arbitration.md`.

use super::execution::{Part, Step, alive, execute, picture, state_at};
use super::table::{Kind, Parts, row};
use super::values::{Picture, element, names};
use crate::checkers::precedence::{follows, holds};
use bytes::Bytes;
use proto::hlc::Timestamp;
use proto::ids::NodeId;
use proto::log::lifetime::{Lifetime, ValueCopy};
use proto::log::tentative::{Dot, Operation, Origin, Stamp};
use std::collections::{BTreeMap, BTreeSet};
use storage::state::Item;

/// Why something of a weak write is recorded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Record {
    Rival,
    Error,
    Expired,
    MissedExpiry,
    LateExpiry,
    Duplicate,
}

/// A weak write at its place.
pub(crate) struct Weak<'a> {
    pub(crate) operation: &'a Operation,
    pub(crate) lifetime: Lifetime,
    pub(crate) copy: Option<ValueCopy<Item>>,
    /// When it runs, and the time that the log has reached. They differ in an overlay.
    pub(crate) now: Timestamp,
    pub(crate) log_time: Timestamp,
    /// The time that later writes must follow.
    pub(crate) resolved_at: Timestamp,
    /// Whether its shard has the rules of protocol 17.
    pub(crate) has_exact_replies: bool,
}

/// What the rules make of a weak write.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Outcome {
    pub(crate) value: Option<Picture>,
    pub(crate) records: BTreeSet<Record>,
}

/// A write in the log.
#[derive(Clone, Copy, Debug)]
struct Author {
    /// The time of its entry, and its commit time, which is earlier for a batch.
    applied: Timestamp,
    committed: Timestamp,
    /// `None` for a strong write.
    stamp: Option<Stamp>,
}

/// What an applied write has done.
#[derive(Clone, Debug)]
struct Trace {
    author: Author,
    parts: BTreeSet<Part>,
    /// The renewal for which it holds the expiry.
    renewal: Option<Stamp>,
    /// The parts whose new state does not depend on the old one.
    overwrote: BTreeSet<Part>,
    /// Whether it has written elements without overwriting or changing them.
    is_opaque: bool,
    /// Whether a copy without it is outdated.
    removes: bool,
}

/// One key.
#[derive(Clone, Debug, Default)]
pub(crate) struct Key {
    /// Its item, as the product has it.
    pub(crate) item: Option<Item>,
    past: Vec<Trace>,
    /// The traces before this index have no claim on the expiry.
    expiry_from: usize,
    /// When it was deleted or emptied, unless it has existed or expired since.
    deleted: Timestamp,
    /// When it last got an expiry, other than by SET.
    timed: Timestamp,
    additions: BTreeMap<Bytes, Vec<Author>>,
    /// When each first attempt was resolved, with a retry of it.
    pub(super) retries: Vec<(Timestamp, Dot)>,
    /// The nodes through which it was written. The log does not name those of batches.
    pub(super) nodes: BTreeSet<Option<NodeId>>,
}

fn elements(parts: &BTreeSet<Part>) -> impl Iterator<Item = &Bytes> {
    parts.iter().filter_map(|part| if let Part::Element(name) = part { Some(name) } else { None })
}

fn parts_of(steps: &[Step], kinds: &[Kind]) -> BTreeSet<Part> {
    steps.iter().filter(|step| kinds.contains(&step.kind)).flat_map(|step| step.parts.clone()).collect()
}

impl Weak<'_> {
    fn follows(&self) -> Timestamp {
        follows(self.operation, self.log_time)
    }

    /// The stamp with which it competes for the expiry.
    fn expiry_stamp(&self) -> Stamp {
        let renewed = self.lifetime.renewed_by.map(|(time, dot)| (time.min(self.resolved_at), dot));
        renewed.into_iter().fold(self.operation.stamp(), Stamp::max)
    }

    fn author(&self) -> Author {
        Author { applied: self.resolved_at, committed: self.resolved_at, stamp: Some(self.operation.stamp()) }
    }
}

impl Key {
    /// Notes that the value has expired or was evicted.
    pub(crate) fn end(&mut self) {
        self.item = None;
        self.deleted = Timestamp::ZERO;
    }

    /// Records a command of a strong write.
    pub(super) fn strong(&mut self, step: &Step, applied: Timestamp, committed: Timestamp) {
        let author = Author { applied, committed, stamp: None };
        let replaces = step.parts.contains(&Part::Whole) && step.parts.contains(&Part::Expiry);
        if step.after.is_some() {
            self.deleted = Timestamp::ZERO;
        } else if step.is_change || replaces {
            self.deleted = applied;
        }
        let has_deadline = |value: &Option<Picture>| value.as_ref().map(|it| it.deadline.is_some());
        if replaces && step.after.is_some() {
            self.timed = if has_deadline(&step.after) == Some(true) { applied } else { Timestamp::ZERO };
        } else if (has_deadline(&step.before), has_deadline(&step.after)) == (Some(false), Some(true)) {
            self.timed = applied;
        }
        let added: Vec<&Bytes> = if step.parts.contains(&Part::Whole) {
            names(&step.after).collect()
        } else {
            elements(&step.parts).collect()
        };
        self.additions.extend(added.into_iter().map(|name| (name.clone(), vec![author])));
        let overwrites = matches!(step.kind, Kind::Assigns | Kind::Adds | Kind::Removes);
        self.past.push(Trace {
            author,
            parts: step.parts.clone(),
            renewal: None,
            overwrote: if overwrites { step.parts.clone() } else { BTreeSet::new() },
            is_opaque: step.kind == Kind::Other && elements(&step.parts).next().is_some(),
            removes: true,
        });
    }

    /// This key as a shard sees it that has dropped the commit time of a batch, if that matters:
    /// the write follows the batch's commit, but not its outcome.
    pub(super) fn without_commit_time(&self, write: &Weak<'_>) -> Option<Key> {
        let is_between = |it: &Author| (it.committed..it.applied).contains(&write.follows());
        let mut key = self.past.iter().any(|it| is_between(&it.author)).then(|| self.clone())?;
        let authors =
            key.past.iter_mut().map(|it| &mut it.author).chain(key.additions.values_mut().flatten());
        for author in authors.filter(|it| is_between(it)) {
            author.committed = author.applied;
        }
        Some(key)
    }

    /// Whether the key was written through another node than that of this origin.
    pub(crate) fn is_shared_with_others(&self, origin: Origin) -> bool {
        self.nodes.iter().any(|node| *node != Some(origin.node))
    }

    /// Whether it has had a write that is later than `after`, not later than `compacted`, and not
    /// of this origin.
    pub(super) fn has_compacted_write(&self, origin: Origin, after: Timestamp, compacted: Timestamp) -> bool {
        let mut others =
            self.past.iter().filter(|it| it.author.stamp.is_none_or(|(_, dot)| dot.origin != origin));
        others.any(|it| after < it.author.applied && it.author.applied <= compacted)
    }

    // 2. Rivals

    fn follows_retry_of(&self, write: &Weak<'_>, other: Author) -> bool {
        self.retries
            .iter()
            .any(|(first, retry)| *first == other.applied && write.operation.comes_after(*retry))
    }

    /// Whether a rival is among these writes of a part. A strong one ends the claims before it, and
    /// of the weak ones after it the newest counts.
    fn has_rival(
        &self,
        write: &Weak<'_>,
        stamp: Stamp,
        writes: impl DoubleEndedIterator<Item = Author>,
    ) -> bool {
        let mut newest: Option<Author> = None;
        for author in writes.rev() {
            if author.stamp.is_none() {
                if author.committed > write.follows() {
                    return true;
                }
                break;
            }
            // Of the writes that hold the expiry for one renewal, the last counts.
            newest = newest.filter(|newest| newest.stamp >= author.stamp).or(Some(author));
        }
        let is_own = |it: Author| it.stamp.is_some_and(|(_, dot)| dot.origin == write.operation.dot.origin);
        newest.is_some_and(|it| it.stamp > Some(stamp) && !is_own(it) && !self.follows_retry_of(write, it))
    }

    /// The writes since the last strong write of the whole value, which has ended all claims on it.
    fn since_whole(&self) -> &[Trace] {
        let last =
            self.past.iter().rposition(|it| it.author.stamp.is_none() && it.parts.contains(&Part::Whole));
        &self.past[last.unwrap_or(0)..]
    }

    fn is_contested(&self, write: &Weak<'_>, part: &Part) -> bool {
        if *part == Part::Expiry {
            let claims = self.past[self.expiry_from..].iter().filter_map(|it| match it.renewal {
                Some(stamp) => Some(Author { stamp: Some(stamp), ..it.author }),
                None => it.parts.contains(part).then_some(it.author),
            });
            return self.has_rival(write, write.expiry_stamp(), claims);
        }
        let writes = self.since_whole().iter().filter(|it| it.parts.contains(part));
        self.has_rival(write, write.operation.stamp(), writes.map(|it| it.author))
    }

    fn is_overwritten(&self, write: &Weak<'_>, name: &Bytes) -> bool {
        let part = Part::Element(name.clone());
        self.has_rival(
            write,
            write.operation.stamp(),
            self.since_whole().iter().filter(|it| it.overwrote.contains(&part)).map(|it| it.author),
        )
    }

    fn follows_all(&self, write: &Weak<'_>) -> bool {
        let is_own =
            |it: &Trace| it.author.stamp.is_some_and(|(_, dot)| dot.origin == write.operation.dot.origin);
        self.past.iter().all(|it| is_own(it) || it.author.committed <= write.follows())
    }

    // 3. Run the write, and put back what it may not assign

    /// Resolves a weak write. The caller then stores the product's item.
    pub(crate) fn weak(&mut self, key: &Bytes, write: &Weak<'_>) -> Outcome {
        let operation = write.operation;
        let mut outcome = Outcome { value: self.item.as_ref().map(Picture::of), records: BTreeSet::new() };
        let rows: Vec<_> = operation.writes().map(|it| row(it, 0).0).collect();
        let replaces = rows.contains(&Parts::WholeAndExpiry);
        let inherits = self.item.is_none() && !replaces && !self.is_afresh(write);
        if self.item.is_some()
            && operation.found().is_none()
            && rows.iter().all(|it| *it == Parts::Expiry)
            && self.is_stray(write)
        {
            return outcome;
        }
        if (inherits || self.item.is_some() && !replaces) && self.is_over(write) {
            self.deleted = Timestamp::ZERO;
            self.trace(write, BTreeSet::new(), BTreeSet::new(), false, false);
            outcome.records.insert(Record::Expired);
        } else if inherits && self.has_missed_expiry(write) {
            outcome.records.insert(Record::MissedExpiry);
        } else {
            let copy = write.copy.as_ref().filter(|copy| inherits && self.may_restore(write, copy));
            let start =
                self.item.clone().or_else(|| copy.and_then(|copy| restored(key, &copy.item, write.now)));
            outcome = self
                .run(key, write, start, inherits)
                .unwrap_or(Outcome { records: [Record::Rival].into(), ..outcome });
        }
        if write.lifetime.until_ms.is_some() {
            self.timed = write.resolved_at;
        }
        outcome.value = outcome.value.filter(|value| value.lives_at(write.now.wall_ms()));
        outcome
    }

    /// `None` if the write is skipped whole.
    fn run(&mut self, key: &Bytes, write: &Weak<'_>, start: Option<Item>, inherits: bool) -> Option<Outcome> {
        let mut records = BTreeSet::new();
        // No deadline has passed at this time.
        let mut state = state_at(Timestamp(1));
        if let Some(item) = start {
            state.put(key, item);
        }
        let start = picture(&state, key);
        let mut steps = Vec::new();
        for command in write.operation.writes() {
            match execute(&mut state, command, false) {
                Some(written) => steps.extend(written.into_iter().map(|(_, step)| step)),
                None => _ = records.insert(Record::Error),
            }
        }
        let result = picture(&state, key);
        let assigned = parts_of(&steps, &[Kind::Assigns]);
        let named = steps.iter().flat_map(|step| elements(&step.parts).chain(&step.started));
        let candidates: BTreeSet<&Bytes> = if assigned.contains(&Part::Whole) {
            names(&start).chain(names(&result)).chain(named).collect()
        } else {
            elements(&assigned).collect()
        };
        let is_whole_contested = self.is_contested(write, &Part::Whole);
        let is_lost =
            |name: &&Bytes| is_whole_contested || self.is_contested(write, &Part::Element((*name).clone()));
        let lost: BTreeSet<Bytes> = candidates.into_iter().filter(is_lost).cloned().collect();
        let revives = result.is_some() && self.item.is_none() && self.deleted == Timestamp::ZERO;
        if assigned.contains(&Part::Whole)
            && (is_whole_contested || revives && self.is_contested(write, &Part::Expiry))
        {
            return None;
        }
        let spared = self.spared(write, &steps, &start, &result);
        let kept: BTreeSet<Bytes> = lost.iter().chain(spared.keys()).cloned().collect();
        let has_other_type =
            start.as_ref().zip(result.as_ref()).is_some_and(|(start, result)| start.kind != result.kind);
        if has_other_type && kept.iter().any(|name| element(&start, name).is_some())
            || self.would_tear(write, &steps, &kept)
        {
            return None;
        }
        let (deadline, lost_deadline) = self.deadline(write, &steps, &start, &result, inherits);
        if lost.iter().any(|name| element(&start, name) != element(&result, name))
            || spared.values().any(|is_recorded| *is_recorded)
            || lost_deadline.is_some_and(|own| own != deadline)
        {
            records.insert(Record::Rival);
        }
        let value = put_back(&start, result.clone(), &kept).map(|value| Picture { deadline, ..value });
        let is_restored = self.item.is_none() && start.is_some();
        if value.is_some()
            && !steps.is_empty()
            && !steps.iter().any(replaces_key)
            && deadline.is_some_and(|it| self.ends_later_writes(write, it))
        {
            records.insert(Record::LateExpiry);
        }
        let traces = self.past.len();
        let transition = Transition { start: &start, end: &value };
        self.store(write, &steps, &kept, transition, lost_deadline.is_some(), is_restored);
        if write.has_exact_replies
            && write.lifetime.renewed_by.is_some()
            && let Some(trace) = self.past.get_mut(traces)
            && (trace.parts.contains(&Part::Expiry) || inherits && result.is_some())
        {
            trace.renewal = Some(write.expiry_stamp());
        }
        Some(Outcome { value, records })
    }

    /// Whether a transaction that loses these elements would differ from one that came before its
    /// rivals.
    fn would_tear(&self, write: &Weak<'_>, steps: &[Step], kept: &BTreeSet<Bytes>) -> bool {
        if write.operation.writes().count() < 2 || kept.is_empty() {
            return false;
        }
        let is_opaque = |it: &Trace| it.is_opaque && it.author.committed > write.follows();
        let removed = parts_of(steps, &[Kind::Removes]);
        let removed =
            elements(&removed).filter(|name| self.is_contested(write, &Part::Element((*name).clone())));
        let changed = parts_of(steps, &[Kind::Changes, Kind::Adds]);
        let mut changed = elements(&changed)
            .chain(steps.iter().flat_map(|step| &step.started))
            .filter(|name| !kept.contains(*name));
        self.is_contested(write, &Part::Whole)
            || self.past.iter().any(is_opaque)
            || !kept.iter().chain(removed).all(|name| self.is_overwritten(write, name))
            || changed.any(|name| self.is_overwritten(write, name))
    }

    // 4. Removals of members

    fn unfollowed(&self, write: &Weak<'_>, name: &Bytes) -> Vec<Author> {
        let is_followed = |it: &Author| {
            it.committed <= write.follows()
                || it
                    .stamp
                    .is_some_and(|(_, dot)| holds(write.operation, dot) || self.follows_retry_of(write, *it))
        };
        self.additions.get(name).into_iter().flatten().filter(|it| !is_followed(it)).copied().collect()
    }

    /// The members that removals spare, each with whether that is recorded.
    fn spared(
        &self,
        write: &Weak<'_>,
        steps: &[Step],
        start: &Option<Picture>,
        result: &Option<Picture>,
    ) -> BTreeMap<Bytes, bool> {
        let mut spared = BTreeMap::new();
        for step in steps.iter().filter(|step| step.kind == Kind::Removes) {
            for name in elements(&step.parts)
                .filter(|name| element(start, name).is_some() && element(result, name).is_none())
            {
                let left = self.unfollowed(write, name);
                if !left.is_empty() {
                    *spared.entry(name.clone()).or_default() |=
                        !step.is_range && left.iter().any(|it| it.stamp.is_none());
                }
            }
        }
        spared
    }

    // 5. Lifetimes

    fn is_afresh(&self, write: &Weak<'_>) -> bool {
        let Operation { dot, seen, .. } = *write.operation;
        let is_unseen = |it: &Trace| {
            it.author.applied > seen && it.author.stamp.is_none_or(|(_, of)| of.origin != dot.origin)
        };
        write.operation.found().is_some()
            && self.deleted > seen
            && self.follows_all(write)
            && (self.past.iter().any(is_unseen) || !write.has_exact_replies)
    }

    /// When the value began. That of a batch has the time of its entry as its birth.
    fn began_ms(&self) -> Option<u64> {
        let born_ms = self.item.as_ref()?.past.born_ms();
        let strong = self.past.iter().rfind(|it| it.author.stamp.is_none()).map(|it| it.author);
        Some(strong.filter(|it| it.applied.wall_ms() == born_ms).map_or(born_ms, |it| it.committed.wall_ms()))
    }

    fn is_over(&self, write: &Weak<'_>) -> bool {
        let is_its_value = self
            .item
            .as_ref()
            .zip(write.operation.found())
            .is_some_and(|(item, found)| item.past.born_ms() == found.born_ms);
        !is_its_value && write.lifetime.is_over_at(self.began_ms().unwrap_or(write.now.wall_ms()))
    }

    fn has_missed_expiry(&self, write: &Weak<'_>) -> bool {
        let Weak { operation, lifetime, .. } = write;
        let found_permanent =
            operation.found().is_some() && lifetime.until_ms.is_none() && !operation.may_need_copy(lifetime);
        found_permanent
            && !operation.dot.origin.is_hints()
            && operation.writes().any(|it| it.may_create_key())
            && self.timed > operation.seen
    }

    fn may_restore(&self, write: &Weak<'_>, copy: &ValueCopy<Item>) -> bool {
        let is_missing = |it: &Trace| match it.author.stamp {
            None => it.author.applied > copy.as_of.min(write.operation.seen),
            Some((_, dot)) => it.removes && dot.number > copy.includes.of(dot.origin),
        };
        write.operation.may_need_copy(&write.lifetime) && !self.past.iter().any(is_missing)
    }

    /// The deadline that the write leaves, and its own if that has lost.
    fn deadline(
        &self,
        write: &Weak<'_>,
        steps: &[Step],
        start: &Option<Picture>,
        result: &Option<Picture>,
        inherits: bool,
    ) -> (Option<u64>, Option<Option<u64>>) {
        let until = write.lifetime.until_ms;
        let old = if inherits { until } else { start.as_ref().and_then(|it| it.deadline) };
        let Some(result) = result else { return (old, None) };
        if !steps.iter().any(|step| step.parts.contains(&Part::Expiry)) {
            let keeps_deadline = self.item.is_some() && until.is_some() && !self.follows_all(write);
            return (if inherits || keeps_deadline { old } else { result.deadline }, None);
        }
        let own = if inherits || write.lifetime.renewed_by.is_some() { until } else { result.deadline };
        let loses = self.item.is_some()
            && (self.is_contested(write, &Part::Expiry)
                || own.is_some_and(|it| self.is_too_late(write, steps, it)));
        if loses { (old, Some(own)) } else { (own, None) }
    }

    // 6. Late deadlines

    /// Whether a deadline has passed, and had when a write at this time was made.
    fn had_passed(write: &Weak<'_>, deadline: u64, at_ms: u64) -> bool {
        deadline <= write.now.wall_ms() && at_ms >= deadline && at_ms > write.operation.time.wall_ms()
    }

    fn is_too_late(&self, write: &Weak<'_>, steps: &[Step], deadline: u64) -> bool {
        let strong =
            self.past.iter().filter(|it| it.author.stamp.is_none()).map(|it| it.author.committed.wall_ms());
        let began_ms = if steps.iter().any(replaces_key) { None } else { self.began_ms() };
        strong.chain(began_ms).any(|at_ms| Key::had_passed(write, deadline, at_ms))
    }

    fn ends_later_writes(&self, write: &Weak<'_>, deadline: u64) -> bool {
        let mut others = self
            .past
            .iter()
            .filter(|it| it.author.stamp.is_none_or(|(_, dot)| dot.origin != write.operation.dot.origin));
        self.item.is_some() && others.any(|it| Key::had_passed(write, deadline, it.author.applied.wall_ms()))
    }

    fn is_stray(&self, write: &Weak<'_>) -> bool {
        let after =
            if write.operation.dot.origin.is_hints() { write.operation.time } else { write.follows() };
        self.began_ms() > Some(after.wall_ms())
    }

    // Bookkeeping

    fn store(
        &mut self,
        write: &Weak<'_>,
        steps: &[Step],
        kept: &BTreeSet<Bytes>,
        transition: Transition<'_>,
        has_lost_expiry: bool,
        is_restored: bool,
    ) {
        let Transition { start, end } = transition;
        if self.item.is_some() != end.is_some() {
            self.expiry_from = self.past.len();
        }
        if end.is_some() {
            self.deleted = Timestamp::ZERO;
        } else if self.item.is_some() || steps.iter().any(replaces_key) {
            self.deleted = write.resolved_at;
        }
        for step in steps {
            for name in elements(&step.parts)
                .filter(|name| if kept.contains(*name) { step.kind == Kind::Removes } else { step.adds })
            {
                let mut left =
                    if element(start, name).is_some() { self.unfollowed(write, name) } else { Vec::new() };
                left.extend(step.adds.then(|| write.author()));
                self.additions.insert(name.clone(), left);
            }
        }
        let remains = |part: &Part| match part {
            Part::Whole => true,
            Part::Expiry => !has_lost_expiry,
            Part::Element(name) => !kept.contains(name),
        };
        let written = |kinds| parts_of(steps, kinds).into_iter().filter(remains).collect();
        let replaces_element = |step: &Step| {
            step.is_range
                || step.kind != Kind::Adds && elements(&step.parts).any(|name| element(start, name).is_some())
        };
        let removes = steps.iter().filter(|step| step.kind != Kind::Changes).any(replaces_element);
        let parts = written(&[Kind::Assigns, Kind::Changes, Kind::Adds]);
        let overwrote = written(&[Kind::Assigns, Kind::Adds]);
        self.trace(write, parts, overwrote, removes, is_restored || !steps.is_empty());
    }

    /// A write without effect leaves a trace only if it has removed something at its origin.
    fn trace(
        &mut self,
        write: &Weak<'_>,
        parts: BTreeSet<Part>,
        overwrote: BTreeSet<Part>,
        removes: bool,
        has_effect: bool,
    ) {
        let removes = removes || write.operation.details.removes;
        if has_effect || removes {
            let author = write.author();
            self.past.push(Trace { author, parts, renewal: None, overwrote, is_opaque: false, removes });
        }
    }
}

/// The value on which a weak write has run, and the value that it leaves.
struct Transition<'a> {
    start: &'a Option<Picture>,
    end: &'a Option<Picture>,
}

fn replaces_key(step: &Step) -> bool {
    step.parts.contains(&Part::Whole) && step.parts.contains(&Part::Expiry)
}

/// The value of a copy, without the fields that have expired.
fn restored(key: &[u8], item: &Item, now: Timestamp) -> Option<Item> {
    let value = alive(key, Some(Item::new(item.value.clone(), now, None)), now)?.value;
    Some(Item::new(value, now, item.expires_at_ms()))
}

fn put_back(start: &Option<Picture>, result: Option<Picture>, kept: &BTreeSet<Bytes>) -> Option<Picture> {
    let has_result = result.is_some();
    let mut value = result
        .or_else(|| start.clone().map(|it| Picture { elements: BTreeMap::new(), whole: None, ..it }))?;
    value.elements.retain(|name, _| !kept.contains(name));
    value.elements.extend(kept.iter().filter_map(|name| Some((name.clone(), element(start, name)?.clone()))));
    let may_be_empty = has_result && (value.whole.is_some() || value.kind == "object");
    (may_be_empty || !value.elements.is_empty()).then_some(value)
}
