//! Checks what watchers have received against the keys as each committed entry left them.
//!
//! * IDs increase, and name the same change for all watchers of a scope.
//! * Once a watcher is in sync, its copy equals the store after every commit time. It gets a change
//!   for every new version, and none that no entry has made.
//! * No write is committed before the position of a watch that was already ready.
//!
//! An expiry is reported when the item is removed, so an expired item counts as absent here.

use crate::checkers::excuses::Excuse;
use crate::runner::verdict::Failure;
use crate::world::schedule::Instant;
use bytes::Bytes;
use group::{AppliedEntry, KeyAfterEntry};
use proto::hlc::Timestamp;
use proto::ids::{GroupId, LogIndex};
use proto::values::stream_id::StreamId;
use proto::watch::{Change, ItemSummary, Scope, WatchEvent, position};
use std::collections::{BTreeMap, BTreeSet};

/// What one watcher has received.
pub(crate) struct Received {
    pub(crate) scope: Scope,
    pub(crate) events: Vec<WatchEvent>,
    /// The present times that nodes have returned, and when.
    pub(crate) presents: Vec<(Timestamp, Instant)>,
}

/// The writes of all shards.
#[derive(Default)]
pub(crate) struct CommittedWrites {
    places: BTreeMap<GroupId, (LogIndex, u32)>,
    /// In log order for each key, with the moment at which the first replica applied them.
    writes: BTreeMap<Bytes, Vec<(KeyAfterEntry, Instant)>>,
    /// The checker has missed an entry.
    is_incomplete: bool,
}

impl CommittedWrites {
    pub(super) fn applied(&mut self, entry: &mut AppliedEntry, now: Instant) {
        let known = self.places.get(&entry.group).copied();
        if entry.data.is_none() || entry.group.shard().is_none() || Some(entry.place()) <= known {
            return;
        }
        self.is_incomplete |= known.is_some_and(|(index, _)| entry.index.0 > index.0 + 1);
        self.places.insert(entry.group, entry.place());
        for write in entry.keys.drain(..) {
            self.writes.entry(write.key.clone()).or_default().push((write, now));
        }
    }

    fn under<'a>(&'a self, scope: &'a Scope) -> impl Iterator<Item = &'a (KeyAfterEntry, Instant)> {
        self.writes.iter().filter(|(key, _)| scope.contains(key)).flat_map(|(_, writes)| writes)
    }

    /// The commit time of the newest write under a scope.
    pub(crate) fn newest(&self, scope: &Scope) -> Timestamp {
        self.under(scope).map(|(write, _)| write.committed).max().unwrap_or_default()
    }

    /// Checks all watchers. Returns the number of changes that it has compared.
    pub(crate) fn check<'a>(&self, watchers: impl Iterator<Item = &'a Received>) -> Result<u64, Failure> {
        let mut by_id = BTreeMap::new();
        for watcher in watchers {
            if Excuse::MissedEntry.applies(self.is_incomplete) {
                continue;
            }
            let fail = |invariant, why| Failure::safety(invariant, format!("{:?}: {why}", watcher.scope));
            self.check_presents(watcher).map_err(|why| fail("a watch reports every later write", why))?;
            let mut replay = Replay::new(self, &watcher.scope);
            for event in &watcher.events {
                replay.take(event).map_err(|why| fail("a watch reports the committed changes", why))?;
                if let Some((id, WatchEvent::Change(change))) = event.id().zip(Some(event))
                    && let Some(other) =
                        by_id.insert((&watcher.scope, id), change).filter(|other| *other != change)
                {
                    return Err(fail("all watchers get the same IDs", format!("{change:?} and {other:?}")));
                }
            }
        }
        Ok(by_id.len() as u64)
    }

    fn check_presents(&self, watcher: &Received) -> Result<(), String> {
        for (write, applied) in self.under(&watcher.scope) {
            if let Some((present, _)) =
                watcher.presents.iter().find(|(present, told)| write.committed <= *present && told < applied)
            {
                return Err(format!("{write:?} was applied after the present was {present:?}"));
            }
        }
        Ok(())
    }
}

/// One watcher's copy, as its events build it.
struct Replay<'a> {
    committed: &'a CommittedWrites,
    by_time: BTreeMap<Timestamp, Vec<&'a KeyAfterEntry>>,
    copy: BTreeMap<&'a Bytes, &'a ItemSummary>,
    position: Option<StreamId>,
    /// The time up to which the copy was compared.
    compared: Timestamp,
    /// The changes since then.
    changed: BTreeSet<(Timestamp, &'a Bytes)>,
}

impl<'a> Replay<'a> {
    fn new(committed: &'a CommittedWrites, scope: &'a Scope) -> Replay<'a> {
        let mut by_time = BTreeMap::<_, Vec<_>>::new();
        for (write, _) in committed.under(scope) {
            by_time.entry(write.committed).or_default().push(write);
        }
        let (copy, changed) = Default::default();
        Replay { committed, by_time, copy, position: None, compared: Timestamp::ZERO, changed }
    }

    fn take(&mut self, event: &'a WatchEvent) -> Result<(), String> {
        match event {
            WatchEvent::Ready(None) | WatchEvent::Reset => {
                (self.copy, self.position, self.compared) = Default::default()
            }
            WatchEvent::Change(change) => self.change(change)?,
            WatchEvent::Ready(_) | WatchEvent::Synced(_) | WatchEvent::Progress(_) => {}
        }
        if let Some(id) = event.id().filter(|id| position::ends_time(*id)) {
            self.compare(position::time_of(id))?;
        }
        self.position = self.position.max(event.id());
        Ok(())
    }

    fn change(&mut self, change: &'a Change) -> Result<(), String> {
        let before = match &change.item {
            Some(item) => self.copy.insert(&change.key, item),
            None => self.copy.remove(&change.key),
        };
        let Some(at) = change.id.map(position::time_of) else { return Ok(()) };
        self.changed.insert((at, &change.key));
        let is_written = self.by_time.get(&at).into_iter().flatten().any(|write| write.key == change.key);
        let expiry = |item: Option<&ItemSummary>| item?.expires_at_ms;
        let fault = match change.event.as_str() {
            _ if change.id <= self.position => "is out of order",
            "expired" if before.is_some_and(|item| !has_expired(item, at)) => "is early",
            "expired" => return Ok(()),
            _ if !is_written => "has no entry",
            // These keys have only strong writes, and often expire under a lock.
            "incrby" if change.key.ends_with(b"lease") && expiry(before) != expiry(change.item.as_ref()) => {
                "is on the wrong side of an expiry"
            }
            _ => return Ok(()),
        };
        Err(format!("{change:?} {fault}; before it: {before:?}"))
    }

    /// Compares the keys that were written since the last call.
    fn compare(&mut self, time: Timestamp) -> Result<(), String> {
        let times = self.by_time.range(self.compared.next()..).take_while(|(at, _)| **at <= time);
        for write in times.flat_map(|(_, writes)| writes) {
            let new = write.item.as_ref().filter(|(version, _)| *version == write.applied);
            let is_missing = new.is_some()
                && self.position.is_some()
                && !self.changed.contains(&(write.committed, &write.key));
            let is_stream = new.is_some_and(|(_, item)| item.type_name == "stream");
            if !Excuse::StreamVersion.applies(is_missing && is_stream) && is_missing {
                return Err(format!("{write:?} is missing before {time:?}"));
            }
            let mut all = self.committed.writes[&write.key].iter().map(|(write, _)| write);
            let newest = all.rfind(|write| write.committed <= time).unwrap_or(write);
            let is_live = |item: &&ItemSummary| !has_expired(item, time.max(newest.applied));
            let copy = self.copy.get(&write.key).copied();
            if copy.filter(is_live) != newest.item.as_ref().map(|(_, item)| item).filter(is_live) {
                return Err(format!("at {time:?} the copy has {copy:?} instead of {newest:?}"));
            }
        }
        self.compared = self.compared.max(time);
        self.changed.clear();
        Ok(())
    }
}

fn has_expired(item: &ItemSummary, at: Timestamp) -> bool {
    item.expires_at_ms.is_some_and(|ms| ms <= at.wall_ms())
}
