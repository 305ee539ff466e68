//! Builds and caches the views of keys as a request sees them through its lens (`crate::stable`).
//!
//! Such a view starts from the key's earlier state. It has the writes that are unresolved or were
//! resolved since, as far as the lens shows them. A cached view lasts as long as its lens, and is
//! extended by newer writes.
//!
//! Invariant: all cached views were made through `lens`.

use super::overlays::{CACHED_WRITES, Pace, Source, Viewer};
use super::weak_requests::MissingDependency;
use crate::stable::Lens;
use bytes::Bytes;
use instruments::Planted;
use instruments::marks::{Mark, reached};
use proto::hlc::Timestamp;
use proto::log::entry::ClientRequestId;
use proto::log::tentative::{Dot, Dots, Operation};
use proto::request::session::Session;
use shard::Committed;
use shard::arbitration::overlay::OverlayWrite;
use shard::arbitration::{KeptValue, KeyView, Supply, attached_copy, is_duplicate};
use std::collections::BTreeMap;

/// What such views are made of.
#[derive(Clone, Copy)]
pub(super) struct StableSource<'a> {
    pub(super) newest: Source<'a>,
    pub(super) committed: Committed<'a>,
    pub(super) lens: &'a Lens,
}

/// How far the writes of a key were examined.
#[derive(Debug, Default)]
struct Progress {
    dots: Dots,
    /// The time of the shard's last entry.
    as_of: Timestamp,
    count: usize,
    /// A cut that covers this shows the writes that the lens hides.
    hidden: Session,
}

/// A key's view through a lens.
#[derive(Debug)]
pub(super) struct StableView {
    pub(super) view: KeyView,
    progress: Progress,
}

impl StableView {
    /// A cut that covers this shows the writes that the lens hides.
    pub(super) fn hidden(&self) -> &Session {
        &self.progress.hidden
    }
}

impl<'a> StableSource<'a> {
    /// The writes of a key that were resolved after this time.
    fn resolved_after(
        self,
        key: &'a Bytes,
        time: Timestamp,
    ) -> impl Iterator<Item = (OverlayWrite<'a>, Timestamp)> {
        let is_omitted = self.committed.arbitration.planted().is(Planted::ResolvedWritesOmitted);
        let versions = if is_omitted { None } else { self.newest.machine.earlier_versions() };
        versions.into_iter().flat_map(move |versions| versions.writes_after(key, time))
    }

    /// The writes of a key beyond `progress` that the lens shows, in the order of their stamps.
    fn examine(self, key: &'a Bytes, viewer: Viewer, progress: &mut Progress) -> Vec<OverlayWrite<'a>> {
        let Source { machine, holdings, .. } = self.newest;
        let lens = self.lens;
        let mut shown = Vec::new();
        let mut after = progress.dots.clone();
        for (write @ OverlayWrite { operation, .. }, at) in
            self.resolved_after(key, lens.time().max(progress.as_of))
        {
            if operation.dot.number > after.of(operation.dot.origin) {
                progress.count += 1;
                if lens.shows(operation) {
                    shown.push(write);
                } else {
                    progress.hidden.see(at);
                }
            }
        }
        after.join(machine.resolved());
        progress.dots.join(&after);
        progress.as_of = machine.last();
        for held in
            holdings.visible_up_to(key, &after, self.newest.unsure(viewer), |origin| lens.last_of(origin))
        {
            progress.count += 1;
            progress.dots.add(held.operation.dot);
            if lens.shows(held.operation) {
                shown.push(held);
            } else {
                progress.hidden.join(&session_of(held.operation));
            }
        }
        for newest in
            holdings.newest_after(key, &after).filter(|it| it.dot.number > lens.last_of(it.dot.origin))
        {
            progress.hidden.join(&session_of(newest));
        }
        if !progress.hidden.is_empty() {
            reached(Mark::WriteHiddenByCut);
        }
        shown.sort_unstable_by_key(|held| held.operation.stamp());
        shown
    }

    /// The value that a write has found and that has expired by the node's clock, without anything
    /// that the lens hides.
    fn supply(self, key: &'a Bytes, operation: &Operation) -> Supply {
        let Source { machine, kept, own, .. } = self.newest;
        let time = self.lens.time();
        let mut held = operation.held.clone();
        held.add(Dot { origin: operation.dot.origin, number: operation.predecessor });
        let mut writes = self.examine(key, Viewer::Writer, &mut Progress::default());
        writes.retain(|it| it.operation.dot.number <= held.of(it.operation.dot.origin));
        let is_retry = |write: &&OverlayWrite<'_>| is_duplicate(self.committed, write.operation);
        let add_writes = |value: &mut KeptValue| {
            value.exclude(writes.iter().filter(is_retry).map(|retry| retry.operation.dot));
            value.add(key, Some(machine), &writes, &held);
        };
        let mut includes = machine.resolved().clone();
        let mut hides_resolved = false;
        for (OverlayWrite { operation: later, .. }, _) in self.resolved_after(key, time) {
            hides_resolved |= !self.lens.shows(later);
            let Dot { origin, number } = later.dot;
            if number <= includes.of(origin) {
                includes.retain(|dot| dot.origin != origin);
                includes.add(Dot { origin, number: number - 1 });
            }
        }
        let born_ms = operation.found().map(|found| found.born_ms);
        let is_found = |value: &KeptValue| value.item().map(|item| item.past.born_ms()) == born_ms;
        let is_stable =
            |value: &KeptValue| !hides_resolved && value.item().is_some_and(|it| it.version <= time);
        let mut value = KeptValue::earlier(self.committed, key, includes);
        if let Some(kept) =
            kept.get(key).filter(|kept| !is_found(&value) && is_found(kept) && is_stable(kept))
        {
            value = kept.clone();
        }
        add_writes(&mut value);
        let is_resolved = operation.dot.number <= machine.resolved().of(operation.dot.origin);
        let attached = self.logged_copy(operation);
        // An earlier write may have restored the value after the cut, and have expired since.
        let restored = |earlier: &OverlayWrite<'_>| match self.logged_copy(earlier.operation) {
            Supply::Value(copy) => Some(KeptValue::of_copy(copy)).filter(is_found),
            Supply::Missing | Supply::Nothing => None,
        };
        if !is_found(&value)
            && !matches!(attached, Supply::Value(_))
            && let Some(restored) = writes.iter().rev().filter(|write| !is_retry(write)).find_map(restored)
        {
            value = restored;
            add_writes(&mut value);
        }
        // Without the value that the write found, the earlier writes alone have made another one.
        let is_whole = is_found(&value);
        match (value.into_copy(operation), attached) {
            (_, attached @ Supply::Value(_)) if !is_whole => attached,
            (Some(copy), _) => Supply::Value(copy),
            (None, Supply::Missing) if is_resolved || operation.dot.origin == own => Supply::Nothing,
            (None, Supply::Missing) if born_ms.is_some_and(|at| self.is_created_later(key, at)) => {
                Supply::Nothing
            }
            (None, attached) => attached,
        }
    }

    /// The copy that a write has in the log, unless the lens hides a part of it.
    fn logged_copy(self, operation: &Operation) -> Supply {
        // A spare copy may be from a later state than this replica's.
        if operation.dot.number > self.newest.machine.resolved().of(operation.dot.origin) {
            return Supply::Missing;
        }
        // The log's copy was made from all that its maker had, and may depend on hidden writes.
        match attached_copy(operation) {
            Supply::Value(copy) if !self.lens.allows(copy.folded, &copy.dots) => Supply::Missing,
            attached => attached,
        }
    }

    /// Whether the value with this time of birth was not in the log by the lens's time. The writes
    /// that the lens shows are then all that its sessions can know of it.
    fn is_created_later(self, key: &'a Bytes, born_ms: u64) -> bool {
        let Source { machine, holdings, .. } = self.newest;
        let time = self.lens.time();
        let creates = |write: &Operation| {
            write.time.wall_ms() == born_ms && write.found().is_none_or(|it| it.born_ms != born_ms)
        };
        born_ms >= time.wall_ms()
            || self.resolved_after(key, time).any(|(write, _)| creates(write.operation))
            || holdings.visible(key, machine.resolved(), None).iter().any(|it| creates(it.operation))
    }
}

/// The session of a write's readers.
fn session_of(write: &Operation) -> Session {
    let mut session = Session::new(write.dep_hlc, write.dots.clone());
    session.dots.add(write.dot);
    session
}

/// The cached views of one shard.
#[derive(Debug, Default)]
pub(super) struct StableViews {
    lens: Option<Lens>,
    views: BTreeMap<(Bytes, Viewer), Box<StableView>>,
    bytes: u64,
    pace: Pace,
}

impl StableViews {
    /// The current view of a key. Return it with `put_back`.
    pub(super) fn take(
        &mut self,
        source: StableSource<'_>,
        key: &Bytes,
        viewer: Viewer,
    ) -> Result<Box<StableView>, MissingDependency> {
        if self.lens.as_ref() == Some(source.lens)
            && let Some(mut cached) = self.views.remove(&(key.clone(), viewer))
        {
            self.bytes -= cached.view.bytes();
            let StableView { view, progress } = &mut *cached;
            let mut newer = source.examine(key, viewer, progress).into_iter();
            if newer.all(|held| {
                view.extend(source.committed, held, source.newest.now_ms, &|it| source.supply(key, it))
            }) && view.advance(source.newest.now_ms)
            {
                return Ok(cached);
            }
        }
        self.build(source, key, viewer, None)
    }

    /// A new view of a key, without the attempts that have the request ID `except`.
    pub(super) fn build(
        &mut self,
        source: StableSource<'_>,
        key: &Bytes,
        viewer: Viewer,
        except: Option<&ClientRequestId>,
    ) -> Result<Box<StableView>, MissingDependency> {
        self.pace.check(source.newest, key)?;
        let mut progress = Progress::default();
        let mut writes = source.examine(key, viewer, &mut progress);
        writes.retain(|held| except.is_none() || held.operation.client.as_ref() != except);
        self.pace.built(source.newest.now, progress.count);
        let view =
            KeyView::new(source.committed, key, source.newest.now_ms, &writes, &|it| source.supply(key, it));
        Ok(Box::new(StableView { view, progress }))
    }

    /// Caches a view from `take`, if that is worth its memory.
    pub(super) fn put_back(&mut self, lens: &Lens, viewer: Viewer, mut cached: Box<StableView>) {
        if !lens.is_shared() || cached.progress.count < CACHED_WRITES {
            return;
        }
        if self.lens.as_ref() != Some(lens) {
            self.clear();
            self.lens = Some(lens.clone());
        }
        cached.view.tidy();
        self.bytes += cached.view.bytes();
        self.views.insert((cached.view.key().clone(), viewer), cached);
    }

    /// The number of writes that a key's cached view has examined.
    pub(super) fn cached_writes(&self, lens: &Lens, key: &Bytes, viewer: Viewer) -> usize {
        match self.views.get(&(key.clone(), viewer)) {
            Some(cached) if self.lens.as_ref() == Some(lens) => cached.progress.count,
            _ => 0,
        }
    }

    /// Drops the views, unless they belong to the node's cut at this time.
    pub(super) fn follow_cut(&mut self, time: Option<Timestamp>) {
        if self.lens.as_ref().is_some_and(|lens| Some(lens.cut().time) != time) {
            self.clear();
        }
    }

    fn clear(&mut self) {
        *self = StableViews { pace: self.pace, ..StableViews::default() };
    }

    /// About how much memory the views occupy.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }
}

#[cfg(debug_assertions)]
impl StableViews {
    pub(super) fn check_invariants(&self) {
        let bytes: u64 = self.views.values().map(|cached| cached.view.bytes()).sum();
        assert_eq!(self.bytes, bytes, "the views have miscounted their bytes");
        assert!(self.lens.is_some() || self.views.is_empty(), "a view would never be dropped");
    }
}
