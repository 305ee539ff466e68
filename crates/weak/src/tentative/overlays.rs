//! Builds the views of keys with unresolved writes, and caches those that replay many.
//!
//! A cached view is extended by newer writes, so a request costs the same however many writes its
//! key has. A key can have two views: readers see only durable writes, and writers also see this
//! origin's writes that are still being written.
//!
//! When the log advances, small views are dropped. Large ones follow the applied entries if they
//! can (`KeyView::follow`). Building very large ones is paced, so that one key cannot occupy the
//! node.
//!
//! Invariant: all cached views belong to the committed state at `as_of`.

use super::kept_values::KeptValues;
use super::unresolved::Unresolved;
use super::weak_requests::MissingDependency;
use super::withheld::Withheld;
use bytes::Bytes;
use instruments::marks::{Mark, reached};
use proto::hlc::Timestamp;
use proto::log::entry::ClientRequestId;
use proto::log::tentative::{Dots, Operation, Origin};
use proto::time::Mono;
use shard::arbitration::overlay::OverlayWrite;
use shard::arbitration::{KeyView, Supply};
use shard::{Followed, ShardMachine};
use std::collections::BTreeMap;
use std::time::Duration;

/// A view of this many writes is cached.
pub(super) const CACHED_WRITES: usize = 8;
/// A view of more writes follows the log.
const FOLLOWING_WRITES: usize = 256;
/// After a view of more writes is built, the next such view waits for `PAUSE_PER_WRITE` for each.
const PACED_WRITES: usize = 16_384;
const PAUSE_PER_WRITE: Duration = Duration::from_micros(1);

/// Whose view it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Viewer {
    Reader,
    Writer,
}

/// What views are made of.
#[derive(Clone, Copy)]
pub(super) struct Source<'a> {
    pub(super) machine: &'a ShardMachine,
    pub(super) holdings: &'a Unresolved,
    pub(super) withheld: Option<&'a Withheld>,
    pub(super) kept: &'a KeptValues,
    pub(super) own: Origin,
    pub(super) now: Mono,
    /// The node's clock, no earlier than the state's last entry.
    pub(super) now_ms: u64,
}

impl Source<'_> {
    /// An origin uses whatever it has. Another custodian may lack a part of what the origin saw.
    fn supply(&self, operation: &Operation) -> Supply {
        let copy = self.kept.copy_for(Some(self.machine), self.holdings, operation);
        if operation.dot.origin == self.own {
            copy.map_or(Supply::Nothing, Supply::Value)
        } else {
            copy.filter(|copy| KeptValues::is_complete(copy, operation))
                .map_or(Supply::Missing, Supply::Value)
        }
    }

    pub(super) fn unsure(&self, viewer: Viewer) -> Option<Origin> {
        (viewer == Viewer::Writer).then_some(self.own)
    }

    /// The writes of a key after these dots that a viewer sees, in the order of their stamps.
    fn visible(&self, key: &Bytes, after: &Dots, viewer: Viewer) -> Vec<OverlayWrite<'_>> {
        let last_of = |origin| self.withheld.map_or(u64::MAX, |withheld| withheld.last_visible(origin));
        self.holdings.visible_up_to(key, after, self.unsure(viewer), last_of)
    }

    /// Adds the newer writes to a view. Returns `false` if it must be built again.
    fn update(&self, key: &Bytes, viewer: Viewer, view: &mut KeyView) -> bool {
        if self.withheld.is_some_and(|withheld| withheld.overlaps(view.included())) {
            return false;
        }
        let mut after = view.included().clone();
        after.join(self.machine.resolved());
        self.visible(key, &after, viewer)
            .into_iter()
            .all(|held| view.extend(self.machine.into(), held, self.now_ms, &|it| self.supply(it)))
            && view.advance(self.now_ms)
    }
}

/// Until when no very large view is built.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Pace(Mono);

impl Pace {
    /// Fails if it is too early to build a view of this key.
    pub(super) fn check(self, source: Source<'_>, key: &Bytes) -> Result<(), MissingDependency> {
        let must_wait = source.now < self.0 && source.holdings.has_more_of_key(key, PACED_WRITES);
        if must_wait { Err(MissingDependency::Overlay) } else { Ok(()) }
    }

    /// Records that a view of this many writes was built.
    pub(super) fn built(&mut self, now: Mono, writes: usize) {
        if writes > PACED_WRITES {
            self.0 = now + PAUSE_PER_WRITE * writes as u32;
        }
    }
}

/// The cached views of one shard.
#[derive(Debug, Default)]
pub(super) struct Overlays {
    views: BTreeMap<(Bytes, Viewer), Box<KeyView>>,
    as_of: Timestamp,
    bytes: u64,
    /// The number of views that follow the log.
    following: usize,
    pace: Pace,
}

impl Overlays {
    /// The current view of a key. Return it with `put_back`.
    pub(super) fn take(
        &mut self,
        source: Source<'_>,
        key: &Bytes,
        viewer: Viewer,
    ) -> Result<Box<KeyView>, MissingDependency> {
        if self.as_of != source.machine.last() {
            self.clear();
            self.as_of = source.machine.last();
        }
        if let Some(mut view) = self.remove(&(key.clone(), viewer))
            && source.update(key, viewer, &mut view)
        {
            reached(Mark::OverlayExtended);
            return Ok(view);
        }
        self.build(source, key, viewer, None)
    }

    /// A new view of a key, without the attempts that have the request ID `except`.
    pub(super) fn build(
        &mut self,
        source: Source<'_>,
        key: &Bytes,
        viewer: Viewer,
        except: Option<&ClientRequestId>,
    ) -> Result<Box<KeyView>, MissingDependency> {
        self.pace.check(source, key)?;
        let mut writes = source.visible(key, source.machine.resolved(), viewer);
        writes.retain(|held| except.is_none() || held.operation.client.as_ref() != except);
        self.pace.built(source.now, writes.len());
        Ok(Box::new(KeyView::new(source.machine.into(), key, source.now_ms, &writes, &|it| {
            source.supply(it)
        })))
    }

    /// Caches a view from `take`, if that is worth its memory.
    pub(super) fn put_back(&mut self, viewer: Viewer, mut view: Box<KeyView>) {
        if view.write_count() >= CACHED_WRITES {
            view.tidy();
            self.bytes += view.bytes();
            self.following += usize::from(view.write_count() > FOLLOWING_WRITES);
            self.views.insert((view.key().clone(), viewer), view);
        }
    }

    /// The number of writes in a key's cached view.
    pub(super) fn cached_writes(&self, key: &Bytes, viewer: Viewer) -> usize {
        self.views.get(&(key.clone(), viewer)).map_or(0, |view| view.write_count())
    }

    fn remove(&mut self, place: &(Bytes, Viewer)) -> Option<Box<KeyView>> {
        let view = self.views.remove(place)?;
        self.bytes -= view.bytes();
        self.following -= usize::from(view.write_count() > FOLLOWING_WRITES);
        Some(view)
    }

    /// Whether `follow` needs the writes of the applied entries.
    pub(super) fn wants_writes(&self) -> bool {
        self.following > 0
    }

    /// Moves the views to the machine's present state.
    pub(super) fn follow(&mut self, machine: &ShardMachine, followed: &Followed) {
        let before = std::mem::replace(&mut self.as_of, machine.last());
        if before == self.as_of {
            return;
        }
        if followed.since != Some(before) || self.following == 0 {
            return self.clear();
        }
        if self.views.len() > self.following {
            self.views.retain(|_, view| view.write_count() > FOLLOWING_WRITES);
            self.bytes = self.views.values().map(|view| view.bytes()).sum();
        }
        for (key, change) in &followed.changes {
            for viewer in [Viewer::Reader, Viewer::Writer] {
                if let Some(mut view) = self.remove(&(key.clone(), viewer))
                    && view.follow(machine.into(), change)
                    && view.write_count() > FOLLOWING_WRITES
                {
                    self.put_back(viewer, view);
                }
            }
        }
    }

    pub(super) fn clear(&mut self) {
        if !self.views.is_empty() {
            *self = Overlays { as_of: self.as_of, pace: self.pace, ..Overlays::default() };
        }
    }

    /// About how much memory the views occupy.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }
}

#[cfg(debug_assertions)]
impl Overlays {
    pub(super) fn check_invariants(&self) {
        let bytes: u64 = self.views.values().map(|view| view.bytes()).sum();
        assert_eq!(self.bytes, bytes, "the views have miscounted their bytes");
        let following = self.views.values().filter(|view| view.write_count() > FOLLOWING_WRITES).count();
        assert_eq!(self.following, following, "a view would not follow the log");
    }
}
