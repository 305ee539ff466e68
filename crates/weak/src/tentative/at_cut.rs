//! Decides what a request sees of its keys: the newest state, or the node's cut (`crate::stable`).
//!
//! Most keys look the same either way, because they have not changed since the cut, or only by this
//! origin's own writes. A request then uses the newest state and its views (`overlays`). Otherwise
//! it uses the keys' earlier state (`stable_views`).
//!
//! Invariant: a request with a lens sees nothing on which the lens does not let its session depend.

use super::overlays::{CACHED_WRITES, Overlays, Source, Viewer};
use super::stable_views::{StableSource, StableView, StableViews};
use super::weak_requests::MissingDependency;
use crate::stable::Lens;
use bytes::Bytes;
use instruments::marks::{Mark, reached};
use proto::hlc::Timestamp;
use proto::log::entry::ClientRequestId;
use proto::log::tentative::Dots;
use proto::request::session::Session;
use shard::arbitration::KeyView;
use shard::{Committed, PastState};

/// The readers' view of a key is extended when the writers' view has this many more writes.
const MAX_READER_LAG: usize = 4_096;

/// The views of one shard, and what they are made of.
pub(super) struct Views<'a> {
    pub(super) source: Source<'a>,
    pub(super) newest: &'a mut Overlays,
    pub(super) stable: &'a mut StableViews,
}

/// What one request sees.
#[derive(Clone, Copy, Default)]
pub(super) struct Scene<'a> {
    pub(super) lens: Option<&'a Lens>,
    /// Its keys as of the lens's time, unless the newest state serves it.
    pub(super) past: Option<&'a PastState>,
}

/// The view of a key, taken from its cache.
pub(super) enum TakenView {
    Newest(Box<KeyView>),
    Stable(Box<StableView>),
}

impl std::ops::Deref for TakenView {
    type Target = KeyView;

    fn deref(&self) -> &KeyView {
        match self {
            TakenView::Newest(view) => view,
            TakenView::Stable(stable) => &stable.view,
        }
    }
}

impl<'a> Scene<'a> {
    /// The committed state that the request reads.
    pub(super) fn committed(self, source: Source<'a>) -> Committed<'a> {
        source.machine.committed_at(self.lens.map_or(source.machine.last(), Lens::time), self.past)
    }

    /// If the newest state serves the request although own writes have changed a key since the
    /// lens's time: the key's version before them. They still count as tentative.
    pub(super) fn version_beneath(self, source: Source<'_>, key: &[u8]) -> Option<Timestamp> {
        if self.past.is_some() {
            return None;
        }
        source.machine.version_at(key, self.lens?.time())
    }

    /// Joins the dots of those writes. The version that stands for them is later than the lens.
    pub(super) fn join_own_writes(self, source: Source<'_>, key: &[u8], dots: &mut Dots) {
        if self.past.is_none()
            && let Some(lens) = self.lens
            && let Some(versions) = source.machine.earlier_versions()
            && let Some(changes) = versions.after(key, lens.time())
        {
            dots.join(&changes.own_needs.dots);
        }
    }

    fn stable_source(self, newest: Source<'a>) -> Option<StableSource<'a>> {
        let (Some(lens), Some(_)) = (self.lens, self.past) else { return None };
        Some(StableSource { newest, committed: self.committed(newest), lens })
    }

    /// Joins what a cut must cover to show all that this node has of a key.
    pub(super) fn join_hidden(self, source: Source<'_>, key: &Bytes, view: &TakenView, hidden: &mut Session) {
        if let (TakenView::Stable(stable), Some(lens)) = (view, self.lens) {
            hidden.join(stable.hidden());
            if let Some(versions) = source.machine.earlier_versions()
                && let Some(changes) = versions.after(key, lens.time())
                && changes.strong_at > lens.time()
            {
                hidden.see(changes.strong_at);
            }
        }
    }
}

impl Views<'_> {
    /// These keys as of the lens's time, unless the lens hides nothing of their newest state. The
    /// unresolved writes matter only to a request with a `viewer`.
    pub(super) fn past_of(
        &mut self,
        lens: Option<&Lens>,
        keys: &[&Bytes],
        viewer: Option<Viewer>,
    ) -> Result<Option<PastState>, MissingDependency> {
        let Some(lens) = lens else { return Ok(None) };
        for key in keys {
            if !self.is_unchanged(lens, key)
                || !viewer.map_or(Ok(true), |it| self.shows_all(lens, key, it))?
            {
                reached(Mark::ReadFromEarlierVersion);
                return Ok(Some(self.source.machine.past_of(keys, lens.time())));
            }
        }
        Ok(None)
    }

    /// Whether only own writes that the lens shows have changed a key since its time.
    fn is_unchanged(&self, lens: &Lens, key: &Bytes) -> bool {
        let machine = self.source.machine;
        let time = lens.time();
        let changes = machine.earlier_versions().and_then(|versions| versions.after(key, time));
        changes.is_none_or(|it| it.foreign_at <= time && lens.allows(it.own_needs.hlc, &it.own_needs.dots))
            && !machine.is_absent_since_after(key, time)
    }

    /// Whether the lens shows all unresolved writes of a key, and their view lacks no value.
    fn shows_all(&mut self, lens: &Lens, key: &Bytes, viewer: Viewer) -> Result<bool, MissingDependency> {
        let Source { machine, holdings, own, .. } = self.source;
        let resolved = machine.resolved();
        if holdings.is_empty() || !holdings.newest_after(key, resolved).all(|write| lens.shows(write)) {
            return Ok(holdings.is_empty());
        }
        if !holdings.has_more_of_key(key, CACHED_WRITES) {
            let writes = holdings.visible(key, resolved, self.source.unsure(viewer));
            return Ok(writes
                .iter()
                .all(|held| held.operation.dot.origin == own && lens.shows(held.operation)));
        }
        let view = self.newest.take(self.source, key, viewer)?;
        let shows_all = lens.allows(view.needs().hlc, &view.needs().dots) && !view.lacks_copy();
        self.newest.put_back(viewer, view);
        Ok(shows_all)
    }

    /// The current view of a key. Return it with `put_back`.
    pub(super) fn take(
        &mut self,
        scene: Scene<'_>,
        key: &Bytes,
        viewer: Viewer,
    ) -> Result<TakenView, MissingDependency> {
        if viewer == Viewer::Writer
            && self.reader_lags(scene, key)
            && let Ok(view) = self.take(scene, key, Viewer::Reader)
        {
            self.put_back(scene, Viewer::Reader, view);
        }
        match scene.stable_source(self.source) {
            Some(source) => self.stable.take(source, key, viewer).map(TakenView::Stable),
            None => self.newest.take(self.source, key, viewer).map(TakenView::Newest),
        }
    }

    /// Whether the readers' view of a key should catch up with the writers'. Otherwise the first
    /// read after very many writes would replay them all, and stall the node.
    fn reader_lags(&self, scene: Scene<'_>, key: &Bytes) -> bool {
        let writes = |viewer| match scene.stable_source(self.source) {
            Some(source) => self.stable.cached_writes(source.lens, key, viewer),
            None => self.newest.cached_writes(key, viewer),
        };
        self.source.holdings.len() >= MAX_READER_LAG
            && (MAX_READER_LAG..2 * MAX_READER_LAG)
                .contains(&writes(Viewer::Writer).saturating_sub(writes(Viewer::Reader)))
    }

    /// A writer's view of a key, without the attempts that have this request ID.
    pub(super) fn without(
        &mut self,
        scene: Scene<'_>,
        key: &Bytes,
        id: &ClientRequestId,
    ) -> Result<TakenView, MissingDependency> {
        match scene.stable_source(self.source) {
            Some(source) => self.stable.build(source, key, Viewer::Writer, Some(id)).map(TakenView::Stable),
            None => self.newest.build(self.source, key, Viewer::Writer, Some(id)).map(TakenView::Newest),
        }
    }

    /// Returns a view from `take` to its cache.
    pub(super) fn put_back(&mut self, scene: Scene<'_>, viewer: Viewer, view: TakenView) {
        match (view, scene.lens) {
            (TakenView::Newest(view), _) => self.newest.put_back(viewer, view),
            (TakenView::Stable(view), Some(lens)) => self.stable.put_back(lens, viewer, view),
            (TakenView::Stable(_), None) => instruments::impossible(),
        }
    }
}
