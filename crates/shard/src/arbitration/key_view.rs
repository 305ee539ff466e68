//! The overlay of one key: its unresolved writes on top of its committed value, as the log would
//! resolve them now.
//!
//! The writes are applied to a copy of the key, by the same rules as in the log. The copy is cheap,
//! because large values are shared. A view is built in the order of the writes' stamps. So no
//! reader sees a write that is certain to lose, no losing assignment hides an effect, and only a
//! newer write can change what a reader has seen.
//!
//! A view can be extended by later writes and moved forward in time, so that a key with many
//! unresolved writes need not be replayed for each request. Every such method returns `false` if
//! the view must be built again instead.

use super::copies::Supply;
use super::overlay::{Fate, OverlayWrite};
use super::resolver::{Context, Scene, rule};
use super::resolving::{Attempt, attempt_at, unseen_attempt};
use super::retries::FirstAttempt;
use super::{Arbitration, Verdict};
use crate::Committed;
use crate::followed::KeyChange;
use bytes::Bytes;
use datatypes::Report;
use instruments::Planted;
use proto::hlc::Timestamp;
use proto::limits::MAX_FIELDS_EXPIRED_AT_ONCE;
use proto::log::entry::ClientRequestId;
use proto::log::tentative::{Dot, Dots, Operation, Stamp};
use proto::ops::{WeakSemantics, Write};

use proto::request::session::Session;
use std::collections::BTreeMap;
use storage::state::{Item, ItemRef, ShardState};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Supplies the copy that a write needs.
pub(crate) type Supplier<'a> = &'a dyn Fn(&Operation) -> Supply;

/// The memory of a view without its value and history.
const VIEW_BYTES: u64 = 2_048;

/// One key with its unresolved writes applied.
#[derive(Debug)]
pub struct KeyView {
    key: Bytes,
    state: ShardState,
    history: Arbitration,
    /// The size of the committed value. The view shares it unless it is in one piece.
    shared_bytes: u64,
    /// The writes that it has, and how many of them are unresolved.
    included: Dots,
    len: usize,
    /// The hashes of their request IDs, each with the write that has used it.
    ids: BTreeMap<u64, Dot>,
    /// The greatest stamp among them, and among those that replace the value.
    newest: Option<Stamp>,
    replaced: Option<Stamp>,
    /// Whether they are all assignments of the whole key, and whether they are all effects.
    only_assigns: bool,
    only_effects: bool,
    /// The end of their longest lifetime.
    lasts_until_ms: u64,
    /// The end of the latest lifetime that is over.
    ended_ms: Option<u64>,
    /// The time of the sessions whose writes are visible. `None` if no write is.
    shown: Option<Timestamp>,
    lacks_copy: bool,
    /// The sessions in which its writes were made, joined.
    needs: Session,
    /// How many committed changes it has followed.
    followed: usize,
}

fn hash_of(id: &ClientRequestId) -> u64 {
    xxh3_64_with_seed(&id.client, id.number)
}

impl KeyView {
    /// The view at this time of these writes, which are in the order of their stamps.
    pub fn new(
        shard: Committed<'_>,
        key: &Bytes,
        now_ms: u64,
        writes: &[OverlayWrite<'_>],
        supply: Supplier<'_>,
    ) -> KeyView {
        let state = shard.state.excerpt(&[key]);

        let mut view = KeyView {
            key: key.clone(),
            shared_bytes: state.allocated_bytes(),
            state,
            history: shard.arbitration.excerpt(key),
            included: Dots::NONE,
            len: 0,
            ids: BTreeMap::new(),
            newest: None,
            replaced: None,
            only_assigns: true,
            only_effects: true,
            lasts_until_ms: 0,
            ended_ms: None,
            shown: None,
            lacks_copy: false,
            needs: Session::default(),
            followed: 0,
        };
        // An expired key whose item is still there gets the history that it would have after the
        // removal.
        super::note_expired(&mut view.history, shard.state.overdue(key).into_iter().collect());
        view.advance(now_ms);
        view.ended_ms = None;
        for held in writes {
            view.add(shard, *held, supply);
        }
        view
    }

    /// The key.
    pub fn key(&self) -> &Bytes {
        &self.key
    }

    /// Moves the view forward to this time. It fails if the value expires before one of the writes.
    pub fn advance(&mut self, now_ms: u64) -> bool {
        if now_ms <= self.state.last().wall_ms() || self.history.planted.is(Planted::WeakReadBySafeTime) {
            return true;
        }
        self.state.advance(Timestamp::from_wall_ms(now_ms));
        for hash in self.state.sweep_fields(MAX_FIELDS_EXPIRED_AT_ONCE) {
            super::note_expired_fields(&mut self.history, &hash);
        }
        let Some(expired) = self.state.settle(&self.key) else { return true };
        self.ended_ms = expired.item.as_ref().and_then(Item::expires_at_ms).max(self.ended_ms);
        super::note_expired(&mut self.history, vec![expired]);
        self.lasts_until_ms <= now_ms
    }

    /// Adds a write that arrived later. It fails if the order of the stamps would give another
    /// result. The write's time may come from a fast clock, so the view does not move beyond
    /// `now_ms`.
    pub fn extend(
        &mut self,
        shard: Committed<'_>,
        held: OverlayWrite<'_>,
        now_ms: u64,
        supply: Supplier<'_>,
    ) -> bool {
        // The view has no commit times of the writes that it has followed, so it cannot tell which
        // of them a retry belongs to.
        let fits = (self.followed == 0 || unseen_attempt(shard.shard, held.operation).is_none())
            && self.fits(held.operation)
            && self.advance(held.operation.time.wall_ms().min(now_ms));
        if fits {
            self.add(shard, held, supply);
        }
        fits
    }

    fn fits(&self, operation: &Operation) -> bool {
        Some(operation.stamp()) > if operation.replaces_value() { self.newest } else { self.replaced }
    }

    fn add(&mut self, shard: Committed<'_>, held: OverlayWrite<'_>, supply: Supplier<'_>) {
        let operation = held.operation;
        let holds_all =
            |dot: Dot| dot.origin == operation.dot.origin || dot.number <= operation.held.of(dot.origin);
        let is_latest = self.included.iter().all(holds_all);
        self.included.add(operation.dot);
        self.len += 1;
        self.needs.see(operation.dep_hlc);
        self.needs.dots.join(&operation.dots);
        let takes_effect = self.use_id(shard, operation);
        self.only_assigns &=
            operation.writes().all(|write| write.weak_semantics() == Some(WeakSemantics::Assigns));
        if !takes_effect {
            return;
        }
        let verdict = self.resolve(shard, held, supply);
        let (until_ms, ends_ms) = if operation.has_legacy_lifetime() {
            (self.item().and_then(ItemRef::expires_at_ms), operation.write.deadline_ms())
        } else {
            (held.lifetime.until_ms, held.lifetime.until_ms.or(operation.unforeseen_deadline_ms()))
        };
        // A change of the expiry moves the lifetimes of the writes that it held.
        let sets_lifetimes = operation.replaces_value() || operation.sets_expiry();
        if is_latest && sets_lifetimes && verdict == Verdict::Applied {
            self.lasts_until_ms = 0;
        }
        self.lasts_until_ms = self.lasts_until_ms.max(until_ms.unwrap_or(u64::MAX));
        let now_ms = self.state.last().wall_ms();
        self.ended_ms = ends_ms.filter(|at| *at <= now_ms).max(self.ended_ms);
    }

    /// Returns whether a write is the first attempt with its request ID, and otherwise records it
    /// as a retry.
    fn use_id(&mut self, shard: Committed<'_>, operation: &Operation) -> bool {
        let first = match (attempt_at(shard, operation), &operation.client) {
            (Attempt::Untracked, _) | (_, None) => return true,
            (Attempt::First, Some(id)) => match *self.ids.entry(hash_of(id)).or_insert(operation.dot) {
                dot if dot == operation.dot => return true,
                dot => Some(FirstAttempt::InOverlay(dot)),
            },
            (Attempt::Duplicate | Attempt::ProbablyDuplicate, _) => unseen_attempt(shard.shard, operation),
            (Attempt::Reused, _) => None,
        };
        if let Some(first) = first {
            self.history.note_retry(&self.state, &self.key, first, operation.dot);
        }
        false
    }

    fn resolve(
        &mut self,
        shard: Committed<'_>,
        OverlayWrite { operation, lifetime, fate }: OverlayWrite<'_>,
        supply: Supplier<'_>,
    ) -> Verdict {
        self.newest = self.newest.max(Some(operation.stamp()));
        self.only_effects &= operation.writes().all(Write::is_effect);
        self.history.pass_legacy_rules(&mut self.state, operation, shard);
        let place = Context::Overlay { at: self.state.last(), base: shard.time, fate };
        let copy = &mut || match supply(operation) {
            Supply::Missing => {
                self.lacks_copy = true;
                Supply::Nothing
            }
            answer => answer,
        };
        let scene =
            Scene { state: &mut self.state, arbitration: &mut self.history, filters: &shard.shard.filters };
        let resolution = rule(scene, place, operation, lifetime, copy, &mut Report::new(false));
        if resolution.replaces {
            self.replaced = self.newest;
            self.shown = None;
            self.lacks_copy = false;
        }
        if matches!(resolution.verdict, Verdict::Applied | Verdict::Expired) {
            self.shown = self.shown.max(Some(operation.dep_hlc));
        }
        resolution.verdict
    }

    /// Follows what the log has done to the key.
    ///
    /// The log may order concurrent effects differently. So that this cannot last, the call fails
    /// once the view has followed more changes than building it again would replay.
    pub fn follow(&mut self, shard: Committed<'_>, change: &KeyChange) -> bool {
        self.followed += 1;
        let is_followed = match change {
            KeyChange::Resolved(operation, _)
                if operation.dot.number <= self.included.of(operation.dot.origin) =>
            {
                self.len = self.len.saturating_sub(1);
                !operation.replaces_value() || self.included.len() == 1
            }
            KeyChange::Resolved(operation, _)
                if operation.client.as_ref().is_some_and(|id| self.has_id(id)) =>
            {
                false
            }
            KeyChange::Resolved(operation, false) => unseen_attempt(shard.shard, operation).is_none(),
            KeyChange::Resolved(operation, true) => {
                let continues =
                    self.replaced.is_none() && !operation.replaces_value() && self.item().is_some();
                let held = OverlayWrite { fate: Fate::Applied, ..OverlayWrite::of(operation) };
                continues && self.resolve(shard, held, &|_| Supply::Nothing) == Verdict::Applied
            }
            KeyChange::Strong(write) => {
                let at = self.state.last();
                self.only_effects
                    && write.is_effect()
                    && self.item().is_some()
                    && !datatypes::apply(&mut self.state, at, write).reply.is_error()
            }
            KeyChange::Other => false,
        };
        is_followed && self.followed <= self.len
    }

    /// The visible value.
    pub(crate) fn item(&self) -> Option<ItemRef<'_>> {
        self.state.get(&self.key)
    }

    /// A state with only this key, for trying out writes.
    pub fn scratch(&self) -> ShardState {
        self.state.excerpt(&[&self.key])
    }

    /// The writes that it has.
    pub fn included(&self) -> &Dots {
        &self.included
    }

    /// The sessions in which its writes were made, joined.
    pub fn needs(&self) -> &Session {
        &self.needs
    }

    /// The number of unresolved writes that it has.
    pub fn write_count(&self) -> usize {
        self.len
    }

    /// Whether one of its writes may have this request ID.
    pub fn has_id(&self, id: &ClientRequestId) -> bool {
        self.ids.contains_key(&hash_of(id))
    }

    /// Whether any unresolved write is visible.
    pub fn shows_writes(&self) -> bool {
        self.shown.is_some()
    }

    /// Whether all its writes assign the whole key, so that the result depends on nothing else.
    pub fn only_assigns(&self) -> bool {
        self.only_assigns
    }

    /// Whether a write continues a value that only another node has.
    pub fn lacks_copy(&self) -> bool {
        self.lacks_copy
    }

    /// Whether the lifetime of a write has ended after the time of the committed state.
    pub fn is_ahead_of(&self, shard: Committed<'_>) -> bool {
        self.ended_ms.is_some_and(|at_ms| at_ms > shard.time.wall_ms())
    }

    /// Joins everything on which the key's readers depend, apart from its committed version: the
    /// dots of the writes that made the visible value, the times of their sessions, and an expiry
    /// that the log has reached.
    pub fn join_dependencies(&self, shard: Committed<'_>, dots: &mut Dots, seen: &mut Timestamp) {
        self.history.join_dependencies(&self.key, dots, seen);
        if self.followed > 0 {
            shard.arbitration.join_dependencies(&self.key, dots, seen);
        }
        let ended = if self.is_ahead_of(shard) { None } else { self.ended_ms.map(Timestamp::from_wall_ms) };
        *seen = self.shown.max(ended).unwrap_or_default().max(*seen);
    }

    /// About how much memory it occupies beyond the committed value.
    pub fn bytes(&self) -> u64 {
        let is_shared =
            self.item().and_then(|item| item.value.outside_page()).is_some_and(|it| !it.is_in_one_piece());
        let own = self.state.allocated_bytes().saturating_sub(if is_shared { self.shared_bytes } else { 0 });
        VIEW_BYTES + own + self.history.bytes() + 64 * self.ids.len() as u64
    }

    /// Frees what the view's writes have replaced.
    pub fn tidy(&mut self) {
        *self.state.lazy_free() = Default::default();
    }
}
