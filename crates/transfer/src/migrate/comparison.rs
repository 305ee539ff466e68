//! Compares keys of the source with their copies, while both may change.
//!
//! Invariant: a key counts as different only if it did not change on the source from before it was
//! read there, until after the feed had passed that moment and the copy was read.

use super::digest::Digest;
use super::interruption::Interruption;
use super::reader::Reader;
use super::records::{Key, Plan, Position};
use super::rejected;
use super::source::{Info, Source, require};
use super::target::{POLL_INTERVAL, Target};
use super::translate::Filter;
use super::writer::check_plan;
use crate::import::item::Subject;
use crate::limits::{
    MAX_MIGRATION_DIFFERENCES, MAX_MIGRATION_SWITCH_BYTES, MAX_MIGRATION_SWITCH_KEYS,
    MAX_MIGRATION_UNCHECKED_KEYS,
};
use crate::parts::words;
use console::terminal::exit::{Exit, Failure};
use quartet_client::{Bytes, Reply};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// Larger values are read in parts, so that the source is never blocked for long.
const SMALL_BYTES: i64 = 32 * 1024;
/// The keys that wait for their feed together.
const KEYS_AT_ONCE: usize = 1_024;
/// How often a key is read before it counts as changing.
const ATTEMPTS: usize = 3;
/// How often keys that stay marked are looked up. Most repairs end sooner.
const LOOKUP_INTERVAL: Duration = Duration::from_millis(100);

/// The keys that were not found equal.
#[derive(Default)]
pub(super) struct Findings {
    pub(super) differences: BTreeMap<Key, String>,
    pub(super) changing: BTreeSet<Key>,
    /// For each kind, its number of keys and the first.
    pub(super) warnings: BTreeMap<&'static str, (u64, Key)>,
}

impl Findings {
    /// Whether no more keys are compared.
    pub(super) fn are_full(&self) -> bool {
        self.differences.len() >= MAX_MIGRATION_DIFFERENCES
    }
}

pub(super) fn describe(key: &Key, what: &str) -> String {
    Subject::new(key.database.into(), &key.name).issue(Exit::Rejected, what).text
}

pub(super) struct Comparison {
    pub(super) plan: Plan,
    pub(super) target: Target,
    /// The primary of each feed.
    pub(super) primaries: Vec<(String, Reader)>,
    pub(super) findings: Findings,
    pub(super) interruption: Interruption,
    copy: Reader,
    /// The keys to read again.
    doubtful: BTreeSet<Key>,
    timeout: Duration,
}

impl Comparison {
    pub(super) fn open(source: &mut Source, mut target: Target) -> Result<Comparison, Failure> {
        let plan = target.plan()?.filter(|plan| target.is_migrating() && !plan.is_finished);
        let plan =
            plan.ok_or_else(|| rejected("no migration is in progress; `quartet migrate follow` begins one"))?;
        let plan = check_plan(Some(plan.clone()), plan.round)?;
        let addresses = source.primaries_of(&plan)?;
        let timeout = source.timeout;
        let open = |at: String| Reader::open(&source.address(&at), timeout).map(|reader| (at, reader));
        let primaries = addresses.into_iter().map(open).collect::<Result<_, _>>()?;
        let copy = Reader::of_cluster(&target, timeout)?;
        Ok(Comparison {
            plan,
            target,
            primaries,
            findings: Findings::default(),
            interruption: Interruption::default(),
            copy,
            doubtful: BTreeSet::new(),
            timeout,
        })
    }

    /// Waits until a feed has confirmed all that its primary has written so far.
    pub(super) fn catch_up(&mut self, feed: usize) -> Result<Position, Failure> {
        let (at, primary) = &mut self.primaries[feed];
        let began = Instant::now();
        let info = Info::of(primary.server(), "replication")?;
        info.require_current(at)?;
        loop {
            self.interruption.check()?;
            let position = self.target.position(feed)?;
            if position.following(&self.plan)? == info.text("master_replid")
                && position.confirmed.offset >= info.number("master_repl_offset")
            {
                return Ok(position);
            } else if !info.continues(&position) {
                return Err(rejected(format!(
                    "the cluster's data is not from {at}; name the source that it follows, {}, or wait for `quartet migrate follow` to copy it again",
                    self.plan.source
                )));
            } else if began.elapsed() > self.timeout {
                return Err(rejected(format!(
                    "the cluster has not caught up with {at} within --deadline; check that `quartet migrate follow` is running, or raise --deadline above its lag"
                )));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    pub(super) fn catch_up_all(&mut self) -> Result<Vec<Position>, Failure> {
        (0..self.primaries.len()).map(|feed| self.catch_up(feed)).collect()
    }

    /// Waits until each feed has caught up and has repaired its marked keys, or until the deadline.
    pub(super) fn await_repairs(&mut self) -> Result<Vec<Position>, Failure> {
        let began = Instant::now();
        let mut looked_up = began;
        loop {
            let positions = self.catch_up_all()?;
            let is_late = began.elapsed() > self.timeout;
            if is_late && positions.iter().any(|position| !position.stale_slots.is_empty()) {
                return Err(rejected(
                    "the keys of slots that have moved on the source are still being read; wait until `quartet migrate follow` has caught up again",
                ));
            } else if is_late || positions.iter().all(Position::is_repaired) {
                return Ok(positions);
            }
            if looked_up.elapsed() >= LOOKUP_INTERVAL {
                self.delete_if_expired(positions.into_iter().flat_map(|position| position.marked))?;
                looked_up = Instant::now();
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Makes the primaries delete those of the keys that have expired, by looking them up. A
    /// followed replica hides such keys from a repair, and a primary may take long to notice them
    /// by itself.
    fn delete_if_expired(&mut self, keys: impl Iterator<Item = Key>) -> Result<(), Failure> {
        for ((feed, database), names) in self.by_feed(keys) {
            self.primaries[feed].1.select(database.into())?.each("EXISTS KEY", &names)?;
        }
        Ok(())
    }

    /// Groups keys by their feed and database.
    pub(super) fn by_feed(&self, keys: impl IntoIterator<Item = Key>) -> BTreeMap<(usize, u8), Vec<Bytes>> {
        let mut groups: BTreeMap<_, Vec<Bytes>> = BTreeMap::new();
        for Key { database, name } in keys {
            let feed = self
                .plan
                .feeds
                .iter()
                .position(|slots| slots.as_ref().is_some_and(|slots| slots.has_key(&name)));
            groups.entry((feed.unwrap_or(0), database)).or_default().push(name);
        }
        groups
    }

    /// Compares keys of one feed. The findings are complete after [`Comparison::settle`].
    pub(super) fn compare(&mut self, feed: usize, database: u8, keys: &[Bytes]) -> Result<(), Failure> {
        let primary = self.primaries[feed].1.select(database.into())?;
        let mut small = Vec::new();
        let mut doubtful = Vec::new();
        for (key, size) in keys.iter().zip(primary.each("MEMORY USAGE KEY", keys)?) {
            if matches!(size, Reply::Int(..SMALL_BYTES)) { &mut small } else { &mut doubtful }
                .push(key.clone());
        }
        let pairs = primary
            .small_digests(&small)?
            .into_iter()
            .zip(self.copy.select(database.into())?.small_digests(&small)?);
        doubtful.extend(
            small
                .into_iter()
                .zip(pairs)
                .filter(|(_, (one, other))| !one.is_complete() || one != other)
                .map(|(key, _)| key),
        );
        self.doubtful.extend(doubtful.into_iter().map(|name| Key { database, name }));
        if self.doubtful.len() >= KEYS_AT_ONCE { self.settle() } else { Ok(()) }
    }

    /// Compares the unchecked keys, and stores which keys remain so after all findings.
    pub(super) fn compare_unchecked(&mut self) -> Result<(), Failure> {
        let mut keys = self.target.unchecked()?;
        self.compare_all(self.migrated(&keys))?;
        let Findings { differences, changing, .. } = &self.findings;
        keys.retain(|key| {
            !self.findings.are_full() && !differences.contains_key(key) && !changing.contains(key)
        });
        self.target.set_unchecked(&differences.keys().chain(changing).cloned().collect::<Vec<_>>(), true)?;
        // A replica hides expired keys and fields that may yet be renewed, so `finish` compares
        // again.
        if self.reads_replica()? { Ok(()) } else { self.target.set_unchecked(&keys, false) }
    }

    fn reads_replica(&mut self) -> Result<bool, Failure> {
        for (_, reader) in &mut self.primaries {
            if Info::of(reader.server(), "replication")?.is_replica() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Compares as many unchecked keys as fit into a short pause, the smallest first. Returns the
    /// others, and those that expiries keep changing.
    pub(super) fn compare_unchecked_briefly(&mut self) -> Result<Vec<Key>, Failure> {
        let unchecked = self.target.unchecked()?;
        let mut keys = self.migrated(&unchecked);
        let mut sizes = Vec::new();
        let mut left = keys.split_off(keys.len().min(MAX_MIGRATION_SWITCH_KEYS));
        for ((feed, database), names) in self.by_feed(keys) {
            let replies = self.primaries[feed].1.select(database.into())?.each("MEMORY USAGE KEY", &names)?;
            let bytes = |reply| if let Reply::Int(bytes) = reply { bytes } else { 0 };
            sizes.extend(
                replies.into_iter().map(bytes).zip(names.into_iter().map(|name| Key { database, name })),
            );
        }
        sizes.sort();
        let mut chosen = Vec::new();
        let mut room_bytes = MAX_MIGRATION_SWITCH_BYTES;
        for (bytes, key) in sizes {
            room_bytes -= bytes;
            if room_bytes >= 0 { &mut chosen } else { &mut left }.push(key);
        }
        self.compare_all(chosen)?;
        left.extend(std::mem::take(&mut self.findings.changing));
        Ok(left)
    }

    /// Those of the keys that are not skipped.
    fn migrated(&self, keys: &[Key]) -> Vec<Key> {
        let filter = Filter::new(&self.plan.skip, None);
        keys.iter().filter(|key| !filter.skips(&key.name)).cloned().collect()
    }

    fn compare_all(&mut self, keys: Vec<Key>) -> Result<(), Failure> {
        for ((feed, database), names) in self.by_feed(keys) {
            names.chunks(KEYS_AT_ONCE).try_for_each(|names| self.compare(feed, database, names))?;
        }
        self.settle()
    }

    /// Decides about the keys that were not equal at first sight.
    fn settle(&mut self) -> Result<(), Failure> {
        let doubtful = std::mem::take(&mut self.doubtful);
        for ((feed, database), mut names) in self.by_feed(doubtful) {
            let mut earlier = BTreeMap::new();
            let mut unequal = BTreeMap::new();
            for _ in 0..ATTEMPTS {
                earlier = std::mem::replace(&mut unequal, self.unequal(feed, database, &names)?);
                names.retain(|name| unequal.contains_key(name));
            }
            for (name, (digest, _)) in unequal {
                let is_steady =
                    digest.difference(&earlier[&name].0, false).is_none() || digest == earlier[&name].0;
                if !is_steady {
                    self.findings.changing.insert(Key { database, name });
                } else if !self.findings.are_full() {
                    self.compare_watched(feed, Key { database, name })?;
                }
            }
        }
        if self.findings.changing.len() > MAX_MIGRATION_UNCHECKED_KEYS {
            return Err(rejected(format!(
                "more than {MAX_MIGRATION_UNCHECKED_KEYS} keys change too often to be compared; try again under less load"
            )));
        }
        Ok(())
    }

    /// Reads keys on the source, and when the feed has passed that moment, their copies. Returns
    /// those that differ, with the source's digest and the difference.
    fn unequal(
        &mut self,
        feed: usize,
        database: u8,
        names: &[Bytes],
    ) -> Result<BTreeMap<Bytes, (Digest, String)>, Failure> {
        let mut unequal = BTreeMap::new();
        if names.is_empty() {
            return Ok(unequal);
        }
        let originals = self.primaries[feed].1.select(database.into())?.digests(names)?;
        let read_at_ms =
            Info::of(self.primaries[feed].1.server(), "server")?.number("server_time_usec") / 1_000;
        let marked = self.catch_up(feed)?.marked;
        for ((name, original), copy) in
            names.iter().zip(originals).zip(self.copy.select(database.into())?.digests(names)?)
        {
            // A replica hides an expired key, but sends its deletion only when its primary does.
            if original == Digest::default() && copy.has_expired(read_at_ms) {
                continue;
            }
            if let Some(difference) = original.difference(&copy, self.primaries[feed].1.has_exact_expiries())
            {
                // The source hides an expired field before it sends the deletion.
                let key = Key { database, name: name.clone() };
                if marked.contains(&key) || copy.has_expired_field(read_at_ms) {
                    self.findings.changing.insert(key);
                } else {
                    unequal.insert(key.name, (original, difference));
                }
            } else if let Some(warning) = original.warning(&copy) {
                self.findings
                    .warnings
                    .entry(warning)
                    .or_insert((0, Key { database, name: name.clone() }))
                    .0 += 1;
            }
        }
        Ok(unequal)
    }

    /// Compares a key under `WATCH`, because it may change and change back.
    fn compare_watched(&mut self, feed: usize, key: Key) -> Result<(), Failure> {
        require(self.primaries[feed].1.server(), &[b"WATCH", &key.name])?;
        let reopened = self.primaries[feed].1.server().reopened();
        let found = self.unequal(feed, key.database, std::slice::from_ref(&key.name))?.pop_first();
        let server = self.primaries[feed].1.server();
        let executed = server.send_all(&[words(&[b"MULTI"]), words(&[b"EXEC"])])?.pop();
        if let Some(Reply::Error(text)) = &executed {
            return Err(server.rejection(text));
        }
        let is_same_connection = server.reopened() == reopened;
        match (found, executed) {
            (None, _) => {}
            (Some((_, (_, difference))), Some(Reply::Array(_))) if is_same_connection => {
                drop(self.findings.differences.insert(key, difference))
            }
            (Some(_), _) => drop(self.findings.changing.insert(key)),
        }
        Ok(())
    }
}
