//! Facts about keys and elements, each with its exact time. An entry takes a twentieth of the
//! memory of a history.
//!
//! The entries are divided by hash into pages, so each page is a random sample of all times. When
//! memory is short, one page after another gives up the entries that are least likely to be needed.
//!
//! Invariants: each page is sorted and not empty. It has all entries from its first subject up to
//! that of the next page. An author has at most one time for each fact of a subject.

use crate::limits::DATED_SPAN_MS;
use proto::hlc::Timestamp;
use proto::log::tentative::Origin;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A page with more entries is split, and one with less than half as many is merged.
const PAGE_ENTRIES: usize = 128;
/// The memory of an entry with its share of a page.
const ENTRY_BYTES: u64 = 20;
/// The memory of the number of a dot.
const NUMBER_BYTES: u64 = 40;
/// A page that must shrink gives up this fraction of its entries.
const SHED_SHARE: usize = 8;

/// The codes of the authors without an origin. Those of the origins follow.
const STRONG: u8 = 0;
const UNKNOWN: u8 = 1;
const FIRST_ORIGIN: u8 = 2;

/// The keyed hash of a key, or of a key and one of its elements.
pub(crate) type Subject = [u8; 6];

/// Who has made a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Author {
    /// A strong write, or one that counts as such.
    Strong,
    /// A weak write of this origin.
    Origin(Origin),
    /// A weak write of any origin.
    Unknown,
}

/// Some facts that one author has caused at one time. Each is a bit of `facts`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Dated {
    pub(crate) subject: Subject,
    pub(crate) facts: u8,
    pub(crate) author: Author,
    pub(crate) at: Timestamp,
    /// The number of the write's dot, or 0. It is kept only for the addition of a member.
    pub(crate) number: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Entry {
    subject: Subject,
    author: u8,
    at: Timestamp,
    facts: u8,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Dates {
    /// By the first subject of their range.
    pages: BTreeMap<Subject, Vec<Entry>>,
    origins: Vec<Origin>,
    /// The numbers of some writes, by their times. Each goes with the first of its entries to go.
    numbers: BTreeMap<Timestamp, u64>,
    /// The subject at which shrinking continues.
    cursor: Subject,
    /// No entry is as old as this.
    released: Timestamp,
    /// The sum of the hashes and times of all insertions.
    checksum: u64,
    /// Derived: the number of entries.
    #[serde(skip)]
    len: u64,
}

impl Dates {
    /// The entries of a subject.
    pub(crate) fn of(&self, subject: Subject) -> impl Iterator<Item = Dated> {
        let page = self.pages.range(..=subject).next_back().map_or(&[][..], |(_, page)| page);
        let first = page.partition_point(|entry| entry.subject < subject);
        page[first..].iter().take_while(move |entry| entry.subject == subject).map(|entry| self.dated(*entry))
    }

    fn dated(&self, entry: Entry) -> Dated {
        let author = match entry.author {
            STRONG => Author::Strong,
            UNKNOWN => Author::Unknown,
            code => Author::Origin(self.origins[usize::from(code - FIRST_ORIGIN)]),
        };
        let number = self.numbers.get(&entry.at).copied().unwrap_or(0);
        Dated { subject: entry.subject, facts: entry.facts, author, at: entry.at, number }
    }

    fn code_of(&mut self, author: Author) -> u8 {
        let origin = match author {
            Author::Strong => return STRONG,
            Author::Unknown => return UNKNOWN,
            Author::Origin(origin) => origin,
        };
        let place = self.origins.iter().position(|known| *known == origin).unwrap_or(self.origins.len());
        let Ok(code) = u8::try_from(place + usize::from(FIRST_ORIGIN)) else { return UNKNOWN };
        if place == self.origins.len() {
            self.origins.push(origin);
        }
        code
    }

    /// Records facts, except those for which the author already has a later time.
    pub(crate) fn insert(&mut self, new: Dated) {
        let Dated { subject, mut facts, at, number, .. } = new;
        let author = self.code_of(new.author);
        let hash = subject.iter().fold(u64::from(facts), |hash, byte| hash << 8 | u64::from(*byte));
        self.checksum = self.checksum.wrapping_add(hash).wrapping_add(at.0);
        self.edit(subject, |entries| {
            for entry in entries.iter_mut().filter(|entry| entry.author == author) {
                if entry.at < at {
                    entry.facts &= !new.facts;
                } else if entry.at > at {
                    facts &= !entry.facts;
                } else {
                    facts |= std::mem::take(&mut entry.facts);
                }
            }
            entries.push(Entry { subject, author, at, facts });
        });
        if number > 0 && self.of(subject).any(|dated| dated.at == at) {
            self.numbers.insert(at, number);
        }
    }

    /// Removes these facts of a subject.
    pub(crate) fn remove(&mut self, subject: Subject, facts: u8) {
        if self.of(subject).any(|dated| dated.facts & facts != 0) {
            self.edit(subject, |entries| {
                for entry in entries {
                    entry.facts &= !facts;
                }
            });
        }
    }

    /// Changes the entries of a subject, and drops those that have no fact left.
    fn edit(&mut self, subject: Subject, change: impl FnOnce(&mut Vec<Entry>)) {
        let start = self.pages.range(..=subject).next_back().map_or([0; 6], |(start, _)| *start);
        let page = self.pages.entry(start).or_default();
        let first = page.partition_point(|entry| entry.subject < subject);
        let end = page.partition_point(|entry| entry.subject <= subject);
        let mut entries = page[first..end].to_vec();
        change(&mut entries);
        entries.retain(|entry| entry.facts != 0);
        for old in page[first..end].iter().filter(|old| entries.iter().all(|entry| entry.at != old.at)) {
            self.numbers.remove(&old.at);
        }
        entries.sort_unstable();
        self.len = self.len + entries.len() as u64 - (end - first) as u64;
        if page.len() + entries.len() > page.capacity() {
            page.reserve_exact(page.len() / 8 + entries.len());
        }
        page.splice(first..end, entries);
        if page.is_empty() {
            self.pages.remove(&start);
        } else if page.len() > PAGE_ENTRIES {
            let middle = page[page.len() / 2].subject;
            let place = page.partition_point(|entry| entry.subject < middle);
            if place > 0 {
                let upper = page.split_off(place);
                page.shrink_to_fit();
                self.pages.insert(middle, upper);
            }
        }
    }

    /// Drops the entries up to this time.
    pub(crate) fn release(&mut self, up_to: Timestamp) {
        if up_to <= self.released {
            return;
        }
        self.released = up_to;
        self.numbers.retain(|at, _| *at > up_to);
        self.pages.retain(|_, page| {
            page.retain(|entry| entry.at > up_to);
            page.shrink_to(page.len() + page.len() / 8);
            !page.is_empty()
        });
        self.len = self.pages.values().map(|page| page.len() as u64).sum();
        if self.pages.is_empty() {
            self.origins.clear();
        }
    }

    /// Removes some entries of the next page, and returns them. A write needs the exact times only
    /// around the newest commit that its node had heard of. That is recent, or just after one of
    /// these `promises`. Entries go if they are far from both. If none is, and the table
    /// `must_shrink`, the farthest go.
    pub(crate) fn shed(&mut self, promises: &[Timestamp], must_shrink: bool) -> Vec<Dated> {
        let Some((start, mut page)) = self.take_next_page() else { return Vec::new() };
        page.sort_by_key(|entry| entry.at);
        let newest_ms = page.last().map_or(0, |entry| entry.at.wall_ms());
        let mut ranked = Vec::with_capacity(page.len());
        let mut far = 0;
        for (place, entry) in page.iter().enumerate() {
            let promise = promises.iter().copied().filter(|promise| *promise < entry.at).max();
            let first = page.partition_point(|other| Some(other.at) <= promise);
            let at_ms = entry.at.wall_ms();
            let is_far = (at_ms - page[first].at.wall_ms()).min(newest_ms - at_ms) > DATED_SPAN_MS;
            far += usize::from(is_far);
            ranked.push((is_far, (place - first).min(page.len() - 1 - place), *entry));
        }
        ranked.sort_unstable();
        let count = if far == 0 && must_shrink { page.len().div_ceil(SHED_SHARE) } else { far };
        let (kept, shed) = ranked.split_at(page.len() - count);
        let mut page: Vec<Entry> = kept.iter().map(|ranked| ranked.2).collect();
        page.sort_unstable();
        if !page.is_empty() {
            self.pages.insert(start, page);
        }
        self.len -= count as u64;
        for (.., entry) in shed {
            self.numbers.remove(&entry.at);
        }
        shed.iter().map(|ranked| self.dated(ranked.2)).collect()
    }

    /// Takes the page at the cursor, with the following ones if it is small.
    fn take_next_page(&mut self) -> Option<(Subject, Vec<Entry>)> {
        let next = |pages: &BTreeMap<Subject, Vec<Entry>>, from| pages.range(from..).next().map(|it| *it.0);
        let start = next(&self.pages, self.cursor).or_else(|| next(&self.pages, [0; 6]))?;
        let mut page = self.pages.remove(&start)?;
        while page.len() < PAGE_ENTRIES / 2
            && let Some(following) = next(&self.pages, start)
        {
            page.extend(self.pages.remove(&following)?);
        }
        self.cursor = next(&self.pages, start).unwrap_or_default();
        Some((start, page))
    }

    /// About how much memory it occupies.
    pub(crate) fn bytes(&self) -> u64 {
        ENTRY_BYTES * self.len + NUMBER_BYTES * self.numbers.len() as u64
    }

    /// Stands for the content in a state digest, without reading it.
    pub(crate) fn summary(&self) -> [u64; 2] {
        [self.checksum, self.bytes()]
    }

    /// Completes a table that was just deserialized. Returns `false` if it breaks an invariant.
    pub(crate) fn restore(&mut self) -> bool {
        self.len = self.pages.values().map(|page| page.len() as u64).sum();
        let codes = self.origins.len() + usize::from(FIRST_ORIGIN);
        let ends = self.pages.keys().skip(1).map(Some).chain([None]);
        self.pages.iter().zip(ends).all(|((start, page), end)| {
            let is_valid = |entry: &Entry| {
                usize::from(entry.author) < codes
                    && entry.subject >= *start
                    && end.is_none_or(|end| entry.subject < *end)
            };
            !page.is_empty() && page.is_sorted() && page.iter().all(is_valid)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(number: u64, facts: u8, at_ms: u64) -> Dated {
        let [_, _, subject @ ..] = xxhash_rust::xxh3::xxh3_64(&number.to_le_bytes()).to_le_bytes();
        Dated { subject, facts, author: Author::Strong, at: Timestamp::from_wall_ms(at_ms), number: 0 }
    }

    #[test]
    fn each_fact_keeps_its_latest_time() {
        let mut dates = Dates::default();
        for (facts, at_ms) in [(0b0111, 5), (0b0010, 9), (0b1010, 7), (0b0100, 9)] {
            dates.insert(written(1, facts, at_ms));
        }
        let expected = [written(1, 0b0001, 5), written(1, 0b1000, 7), written(1, 0b0110, 9)];
        assert_eq!(dates.of(expected[0].subject).collect::<Vec<_>>(), expected);
        dates.release(Timestamp::from_wall_ms(7));
        dates.remove(expected[0].subject, 0b0110);
        assert_eq!(dates.bytes(), 0);
    }

    #[test]
    fn a_number_lasts_only_as_long_as_an_entry() {
        let mut dates = Dates::default();
        for at_ms in 1..=100 {
            dates.insert(Dated { number: 7 * at_ms, ..written(1, 1, at_ms) });
        }
        let numbers: Vec<u64> = dates.of(written(1, 1, 0).subject).map(|dated| dated.number).collect();
        assert_eq!((numbers, dates.bytes()), (vec![700], ENTRY_BYTES + NUMBER_BYTES));
        dates.shed(&[], true);
        assert_eq!(dates.bytes(), 0);
    }

    #[test]
    fn a_full_table_keeps_the_newest_entries_and_the_first_after_each_promise() {
        let mut dates = Dates::default();
        let promises = [0, 5_000].map(Timestamp::from_wall_ms);
        let mut shed = 0;
        for number in 1..=10_000 {
            dates.insert(written(number, 1, number));
            while dates.len > 3_000 {
                shed += dates.shed(&promises, true).len() as u64;
            }
        }
        assert_eq!(shed + dates.len, 10_000);
        for number in (1..200).chain(5_001..5_200).chain(9_800..=10_000) {
            let entry = written(number, 1, number);
            assert_eq!(dates.of(entry.subject).next(), Some(entry));
        }
        let mut restored: Dates = postcard::from_bytes(&postcard::to_vec(&dates).unwrap()).unwrap();
        assert!(restored.restore() && restored == dates);
    }
}
