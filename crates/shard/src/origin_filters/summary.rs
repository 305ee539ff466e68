//! What remains of compacted histories.
//!
//! A history becomes a few *facts*, such as "a strong write has set this key's expiry", each with
//! its exact time and its author. All origins share that table. A write is therefore compared only
//! with the writes that it really does not follow.
//!
//! When the filters exceed their quota, facts lose their times, and move to the filters of the
//! origins that may not have seen them. A generation of a filter has one time for all its names.
//! That is no loss for the facts that are later than everything that a silent origin has heard of,
//! so those go first.

use super::{OriginFilters, Trace, hash_of_element, speaks_for};
use crate::filter::{Author, Dated, Dates, Name, Subject};
use crate::limits::SILENCE_MARGIN_MS;
use proto::hlc::Timestamp;
use proto::log::tentative::{Dot, Origin};
use serde::{Deserialize, Serialize};

/// What a write has done to a key or an element. The number is its bit in the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fact {
    /// It has written the whole value, or the element.
    Value = 1,
    /// It has a claim on the expiry.
    Expiry = 2,
    /// It has written any part of the key, or it is a weak addition of the member.
    Write = 4,
    /// It has given the key an expiry.
    Timed = 8,
    /// It has deleted or emptied the key, which has not existed since.
    Deletion = 16,
    /// It is later than the key's version, because it has changed nothing.
    Unversioned = 32,
    /// It has overwritten the element. For a key, it may have neither overwritten nor changed some.
    Overwrite = 64,
    /// It is weak, and outdates the copies that lack it.
    Removal = 128,
}

const VALUE: u8 = Fact::Value as u8;
const EXPIRY: u8 = Fact::Expiry as u8;
const WRITE: u8 = Fact::Write as u8;
const TIMED: u8 = Fact::Timed as u8;
const UNVERSIONED: u8 = Fact::Unversioned as u8;
/// In a filter, one hash stands for both facts of a `SET` or `DEL`.
const KEY: u8 = VALUE | EXPIRY;
/// A filter does not tell these apart.
const WRITES: u8 = WRITE | Fact::Overwrite as u8 | Fact::Removal as u8;

/// The facts that still have their times, and what decides which of them keep those.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Summary {
    dates: Dates,
    /// The histories up to this time may have left legacy traces.
    since: Timestamp,
    /// No later fact has lost its time.
    undated: Timestamp,
    /// The origins that have missed the last round of promises, each with the first that it missed.
    silent: Vec<(Origin, Timestamp)>,
}

impl Summary {
    pub(super) fn bytes(&self) -> u64 {
        self.dates.bytes()
    }

    pub(super) fn summarize(&self, out: &mut Vec<u64>) {
        out.extend(self.dates.summary());
        out.extend([self.since.0, self.undated.0]);
        out.extend(self.silent.iter().map(|(_, since)| since.0));
    }

    pub(super) fn restore(&mut self) -> bool {
        self.dates.restore()
    }

    fn silent_since(&self, origin: Origin) -> Option<Timestamp> {
        self.silent.iter().find(|(known, _)| *known == origin).map(|(_, since)| *since)
    }
}

/// The name of some facts in a filter. Its kind differs from those of legacy traces.
fn name_of(subject: &Subject, facts: u8) -> Name<'_> {
    Name { bytes: subject, number: u64::from(facts), kind: 5 }
}

impl Trace<'_> {
    /// The fact that it asks for, and the names in a filter that may stand for that.
    fn facts(self) -> (Fact, &'static [u8]) {
        const ANY: &[u8] = &[KEY, VALUE, WRITE];
        match self {
            Trace::Whole => (Fact::Value, &[KEY, VALUE]),
            Trace::Expiry => (Fact::Expiry, &[KEY, EXPIRY]),
            Trace::Part => (Fact::Write, ANY),
            Trace::Opaque => (Fact::Overwrite, ANY),
            Trace::Removal => (Fact::Removal, ANY),
            Trace::Element(_) | Trace::StrongElement(_) => (Fact::Value, &[VALUE]),
            Trace::Overwritten(_) => (Fact::Overwrite, &[VALUE, WRITE]),
            Trace::Addition(_) => (Fact::Write, &[VALUE, WRITE]),
            Trace::Timed => (Fact::Timed, &[TIMED]),
            Trace::Deletion => (Fact::Deletion, &[]),
            Trace::Unversioned => (Fact::Unversioned, &[UNVERSIONED]),
        }
    }
}

impl OriginFilters {
    /// Switches to facts. The histories up to `compacted` have left legacy traces.
    pub(crate) fn begin_summary(&mut self, compacted: Timestamp) {
        self.summary.get_or_insert(Summary { since: compacted, undated: compacted, ..Summary::default() });
    }

    /// Its part of a snapshot.
    pub(crate) fn summary(&self) -> Option<&Summary> {
        self.summary.as_ref()
    }

    /// No later compacted write lacks its exact time.
    pub fn undated(&self) -> Timestamp {
        self.summary.as_ref().map_or(Timestamp(u64::MAX), |summary| summary.undated)
    }

    /// The subject of a key, or of its element with this `hash_of_element`.
    pub(crate) fn subject(&self, key: &[u8], element: Option<u64>) -> Subject {
        self.subject_named(Name {
            bytes: key,
            number: element.unwrap_or(0),
            kind: u8::from(element.is_some()),
        })
    }

    pub(super) fn facts_of(&self, subject: Subject) -> impl Iterator<Item = Dated> {
        self.summary.iter().flat_map(move |summary| summary.dates.of(subject))
    }

    pub(super) fn subject_named(&self, name: Name<'_>) -> Subject {
        let [_, _, subject @ ..] = name.hash(self.seed).to_le_bytes();
        subject
    }

    fn subject_of(&self, key: &[u8], trace: Trace<'_>) -> Subject {
        self.subject(key, trace.element().map(|name| hash_of_element(name, self.seed)))
    }

    /// Records a fact, unless every origin has seen it.
    pub(crate) fn note(&mut self, subject: Subject, fact: Fact, author: Author, at: Timestamp) {
        self.insert(Dated { subject, facts: fact as u8, author, at, number: 0 });
    }

    /// Records the weak addition of a member. Its dot tells whether a removal has held it.
    pub(crate) fn note_addition(&mut self, subject: Subject, dot: Dot, at: Timestamp) {
        self.insert(Dated {
            subject,
            facts: WRITE,
            author: Author::Origin(dot.origin),
            at,
            number: dot.number,
        });
    }

    fn insert(&mut self, dated: Dated) {
        let is_needed = self.rows().any(|(_, row)| dated.at > row.promise);
        if is_needed && let Some(summary) = &mut self.summary {
            self.bytes -= summary.bytes();
            summary.dates.insert(dated);
            self.bytes += summary.bytes();
        }
    }

    /// Removes a fact that no longer holds, unless it has moved to the filters.
    pub(crate) fn retract(&mut self, subject: Subject, fact: Fact) {
        if let Some(summary) = &mut self.summary {
            self.bytes -= summary.bytes();
            summary.dates.remove(subject, fact as u8);
            self.bytes += summary.bytes();
        }
    }

    /// The compacted writes with this trace that have their times, except those of this origin.
    pub(crate) fn dated(&self, origin: Origin, key: &[u8], trace: Trace<'_>) -> impl Iterator<Item = Dated> {
        let (fact, _) = trace.facts();
        let may_be_weak = !matches!(trace, Trace::StrongElement(_));
        let all = self.summary.as_ref().map(|summary| summary.dates.of(self.subject_of(key, trace)));
        all.into_iter().flatten().filter(move |dated| {
            dated.facts & fact as u8 != 0
                && dated.author != Author::Origin(origin)
                && (may_be_weak || dated.author == Author::Strong)
        })
    }

    /// Whether this origin's filter may have a write with this trace after a time.
    pub(super) fn matches(&self, origin: Origin, key: &[u8], trace: Trace<'_>, after: Timestamp) -> bool {
        let Some(row) = self.row(origin) else { return false };
        let filter = if matches!(trace, Trace::Timed) { &row.timed } else { &row.written };
        let has_trace = || trace.legacy_names(key, self.seed).any(|name| filter.matches(name, after));
        let Some(summary) = &self.summary else { return has_trace() };
        if after >= summary.undated {
            return false;
        }
        let subject = self.subject_of(key, trace);
        trace.facts().1.iter().any(|facts| filter.matches(name_of(&subject, *facts), after))
            || after < summary.since && has_trace()
    }

    /// Records which origins have missed the round of promises at this time.
    pub(super) fn note_silence(&mut self, promises: &[(Origin, Timestamp)], at: Timestamp) {
        // An entry without promises is only for the request IDs of hints.
        if promises.is_empty() {
            return;
        }
        let is_silent = |origin: &Origin| !promises.iter().any(|(of, _)| speaks_for(*of, *origin));
        let silent: Vec<Origin> = self.promises().map(|(origin, _)| origin).filter(is_silent).collect();
        if let Some(summary) = &mut self.summary {
            summary.silent =
                silent.into_iter().map(|it| (it, summary.silent_since(it).unwrap_or(at))).collect();
        }
    }

    /// Drops the facts that every origin has seen, and counts the memory again.
    pub(super) fn release_facts(&mut self) {
        if let Some(lowest) = self.promises().map(|(_, promise)| promise).min()
            && let Some(summary) = &mut self.summary
        {
            summary.dates.release(lowest);
        }
        self.recount();
    }

    /// The promises, each with the time since which its origin has been silent.
    pub(crate) fn promises_and_silence(
        &self,
    ) -> impl Iterator<Item = (Origin, Timestamp, Option<Timestamp>)> {
        let silent_since = |origin: Origin| self.summary.as_ref()?.silent_since(origin);
        self.promises().map(move |(origin, promise)| (origin, promise, silent_since(origin)))
    }

    /// Moves some facts to the origins' filters, unless they are likely to be needed and fit in
    /// their share of this quota. Returns whether it has moved any.
    pub(crate) fn undate(&mut self, quota_bytes: u64) -> bool {
        let Some(summary) = self.summary.as_ref().filter(|summary| summary.bytes() > 0) else { return false };
        // The filters of a silent origin keep growing, and need the room.
        let share_bytes = if summary.silent.is_empty() { quota_bytes / 2 } else { quota_bytes / 4 };
        let must_shrink = summary.bytes() > share_bytes;
        let newest_ms = self.promises().map(|(_, promise)| promise.wall_ms()).max().unwrap_or(0);
        let lagging = self.promises().filter(|(origin, promise)| {
            summary.silent_since(*origin).is_some() || promise.wall_ms() + SILENCE_MARGIN_MS < newest_ms
        });
        let promises: Vec<Timestamp> = lagging.map(|(_, promise)| promise).collect();
        let Some(summary) = &mut self.summary else { return false };
        let shed = summary.dates.shed(&promises, must_shrink);
        summary.undated = shed.iter().map(|dated| dated.at).fold(summary.undated, Timestamp::max);
        for dated in &shed {
            self.add_to_filters(dated);
        }
        self.recount();
        !shed.is_empty()
    }

    fn add_to_filters(&mut self, dated: &Dated) {
        let Dated { subject, facts, author, at, .. } = *dated;
        let write = if facts & VALUE == 0 && facts & WRITES != 0 { WRITE } else { 0 };
        for (origin, row) in self.origins.iter_mut().chain(&mut self.hint_origins) {
            if at <= row.promise || author == Author::Origin(*origin) {
                continue;
            }
            for facts in [facts & KEY, write, facts & UNVERSIONED].into_iter().filter(|facts| *facts != 0) {
                row.written.insert(self.seed, name_of(&subject, facts), at);
            }
            // A hint has found no committed value, so it cannot have missed an expiry.
            if facts & TIMED != 0 && !origin.is_hints() {
                row.timed.insert(self.seed, name_of(&subject, TIMED), at);
            }
        }
    }
}
