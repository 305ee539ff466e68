//! What both sets of rules need to apply a tentative write: where it is resolved, its result, and
//! the entry in its key's history.
//!
//! The overlay applies the same [`rule`]s to a copy, so a replica shows the result that the log
//! would produce.

use super::contest::{Contest, Known};
use super::copies::Supply;
use super::key_histories::KeyHistory;
use super::overlay::Fate;
use super::{Arbitration, Verdict};
use crate::origin_filters::OriginFilters;
use bytes::Bytes;
use datatypes::Report;
use instruments::Planted;
use instruments::marks::{Mark, reached};
use proto::hlc::Timestamp;
use proto::log::lifetime::Lifetime;
use proto::log::tentative::{Dots, Operation, SupersedeReason};
use proto::ops::{Write, single_key};
use proto::request::conflict_record::Loss;
use proto::values::reply::Reply;
use storage::state::ShardState;

/// Where a tentative write is resolved.
#[derive(Clone, Copy, Debug)]
pub(super) enum Context {
    /// In the log, at this commit timestamp.
    Log(Timestamp),
    /// On a copy of the state of time `base`, `at` a time. The real commit timestamp will be later.
    /// `fate` is what the log has done with the write since.
    Overlay { at: Timestamp, base: Timestamp, fate: Fate },
}

impl Context {
    pub(super) fn at(self) -> Timestamp {
        match self {
            Context::Log(at) | Context::Overlay { at, .. } => at,
        }
    }

    /// The time that the log is known to have reached. An overlay does not use the clock for this,
    /// because the log may have resolved the write long ago.
    pub(super) fn log_time(self) -> Timestamp {
        match self {
            Context::Log(at) | Context::Overlay { base: at, .. } => at,
        }
    }

    /// Whether the state can have writes after this time. The filters have no earlier versions, so
    /// they may match writes that the state of an overlay does not have yet.
    pub(super) fn has_writes_after(self, time: Timestamp) -> bool {
        !matches!(self, Context::Overlay { base, .. } if base <= time)
    }

    /// The commit timestamp that later rules compare with what an origin had seen. No origin has
    /// seen an unresolved write as resolved, so in the overlay it is later than any other.
    pub(super) fn resolved_at(self) -> Timestamp {
        match self {
            Context::Log(at) => at,
            Context::Overlay { .. } => Timestamp(u64::MAX),
        }
    }

    /// Records a coverage mark, but only in the log: the overlay is speculative.
    pub(super) fn reached(self, mark: Mark) {
        if matches!(self, Context::Log(_)) {
            reached(mark);
        }
    }
}

/// The result of the rules for a write.
pub(super) struct Resolution {
    pub(super) verdict: Verdict,
    pub(super) reply: Reply,
    pub(super) version: Timestamp,
    /// What did not take effect, and why.
    pub(super) losses: Vec<Loss>,
    /// Whether nothing is left of what the key held before.
    pub(super) replaces: bool,
}

impl Resolution {
    pub(super) fn nothing() -> Resolution {
        let verdict = Verdict::Applied;
        let reply = Reply::Nil;
        let version = Timestamp::ZERO;
        Resolution { verdict, reply, version, losses: Vec::new(), replaces: false }
    }

    pub(super) fn without_effect(verdict: Verdict, loss: Loss) -> Resolution {
        Resolution { verdict, losses: vec![loss], ..Resolution::nothing() }
    }

    pub(super) fn superseded<'a>(
        lost: impl IntoIterator<Item = &'a Write>,
        why: SupersedeReason,
    ) -> Resolution {
        let loss = Loss::Superseded(lost.into_iter().cloned().collect(), why);
        Resolution::without_effect(Verdict::Superseded(why), loss)
    }
}

/// What a tentative write is resolved against: the tables of a shard, or copies for one key.
pub(super) struct Scene<'a> {
    pub(super) state: &'a mut ShardState,
    pub(super) arbitration: &'a mut Arbitration,
    pub(super) filters: &'a OriginFilters,
}

/// Applies a tentative write by the rules, without checking its order. `copy` is called if the
/// write needs a value that has expired.
pub(super) fn rule(
    scene: Scene<'_>,
    place: Context,
    operation: &Operation,
    lifetime: Lifetime,
    copy: &mut dyn FnMut() -> Supply,
    report: &mut Report,
) -> Resolution {
    let Scene { state, arbitration, filters } = scene;
    let Some(key) = single_key(&operation.write) else { return Resolution::nothing() };
    arbitration.mark_legacy_write(operation);
    if !operation.is_legacy() {
        arbitration.adopt_parts(state, key);
    }
    let known = Known::of(state, arbitration, filters, key, operation);

    let mut resolver = Resolver {
        state,
        arbitration,
        filters,
        place,
        operation,
        key,
        known,
        removes: operation.details.removes,
        is_stored: false,
        restored: None,
        report,
    };
    let records_values = matches!(place, Context::Log(_))
        && !resolver.arbitration.has_legacy_expired_values()
        && !operation.has_legacy_lifetime();
    let doubted = if records_values { resolver.contest().doubted_copy(lifetime) } else { None };
    let mut resolution = if operation.is_legacy() {
        resolver.resolve_as_legacy(lifetime, copy)
    } else {
        resolver.resolve_by_parts(lifetime, copy)
    };
    if records_values
        && resolution.verdict.is_final()
        && let Some(item) = resolver.take_unrestored_value(lifetime).or(doubted)
    {
        resolution.losses.push(Loss::ExpiredValue { item, was_renewed: true });
    }
    resolution
}

/// One write, and the state that it changes.
pub(super) struct Resolver<'a> {
    pub(super) state: &'a mut ShardState,
    pub(super) arbitration: &'a mut Arbitration,
    filters: &'a OriginFilters,
    pub(super) place: Context,
    pub(super) operation: &'a Operation,
    pub(super) key: &'a Bytes,
    pub(super) known: Known,
    /// Whether the write removes or replaces something, so that a copy without it is outdated.
    pub(super) removes: bool,
    /// Whether the key is known to be present.
    pub(super) is_stored: bool,
    /// If it has restored a copy, the tentative writes that the copy had.
    pub(super) restored: Option<Dots>,
    pub(super) report: &'a mut Report,
}

impl<'a> Resolver<'a> {
    pub(super) fn contest(&self) -> Contest<'_> {
        let Resolver { filters, place, operation, key, known, .. } = *self;
        Contest { state: self.state, arbitration: self.arbitration, filters, place, operation, key, known }
    }

    pub(super) fn apply(&mut self, write: &Write) -> Resolution {
        let applied = datatypes::apply_reporting(self.state, self.place.at(), write, self.report);
        Resolution { reply: applied.reply, version: applied.version, ..Resolution::nothing() }
    }

    /// Changes the key's history, which begins with what was known if there is none.
    pub(super) fn update_history(&mut self, change: impl FnOnce(&mut KeyHistory, Timestamp)) {
        let Known { strong, timed, deleted, is_partial, forgotten, parts, .. } = self.known;
        // The legacy rules do not keep these times, so they are estimated again afterwards.
        let has_parts = !self.operation.is_legacy();
        let at = self.place.resolved_at();
        // The history must hold all that hints lose to. A deletion at or below the gc floor may
        // have been forgotten, so it counts as a strong write from now on. Other assignments lose
        // nothing by that: whatever is above the gc floor has seen the deletion.
        let strong = strong.max(deleted.min(self.arbitration.gc_floor));
        let is_modified = self.report.has_changes()
            || !matches!(self.place, Context::Log(_))
            || self.state.rules().has_legacy_versions()
            || self.is_stored
            || self.state.get(self.key).is_some();
        let new = || KeyHistory::new(strong).with_unknown_past(is_partial, forgotten);
        let timed = if self.arbitration.has_legacy_summary() { Timestamp::ZERO } else { timed };
        self.arbitration.keys.update(self.key, new, |history| {
            history.provenance.timed = history.provenance.timed.max(timed);
            history.parts = has_parts.then(|| history.parts.unwrap_or(parts));
            change(history, at);
            history.advance(at, is_modified);
        });
    }

    /// Records in the key's history that the write had an effect. `note` adds what is particular to
    /// it.
    pub(super) fn note_without_winning(&mut self, note: impl FnOnce(&mut KeyHistory, Timestamp)) {
        let operation = self.operation;
        let removes = self.removes;
        let mut dots = operation.dots.clone();
        // Once a write is resolved, the key's version stands for it. Its own dot would make readers
        // wait for unrelated writes of its origin. No replica shows a hint before that.
        let is_resolved = matches!(self.place, Context::Log(_)) && !operation.has_legacy_lifetime();
        if !is_resolved && !operation.dot.origin.is_hints() {
            dots.add(operation.dot);
        }
        if self.arbitration.planted.is(Planted::KeyForgetsDots) {
            dots = Dots::NONE;
        }
        let folded = self.arbitration.strip(&mut dots);
        self.arbitration.kept.join(&dots);
        let has_provenance = !self.state.rules().has_legacy_versions();
        self.update_history(|history, at| {
            if has_provenance {
                history.weak_writes().note(operation.dot, at, removes);
            }
            note(history, at);
            if history.dots.is_empty() {
                history.dots = dots
            } else {
                history.dots.join(&dots)
            }
            history.folded = history.folded.max(folded);
        });
    }
}
