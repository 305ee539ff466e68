//! Records a strong write by the parts that it writes (rule 1).
//!
//! A key without a history counts as written whole at its version, and its item tells whether that
//! write included the expiry. So INCR and pushes start a history only to remember a recent write of
//! the expiry. A write of elements or of the expiry alone always starts one, which keeps the
//! version from before the write.

use super::times::{PartTimes, has_written_expiry};
use super::written::{Manner, Written, written};
use crate::arbitration::key_histories::{KeyHistory, Located};
use crate::arbitration::strong::{StrongWrite, reads_keys, reveals_presence, was_changed, was_stored};
use crate::limits::MAX_MARKED_MEMBERS;
use bytes::Bytes;
use datatypes::Applied;
use datatypes::footprint::Names;
use instruments::Planted;
use proto::hlc::Timestamp;
use proto::log::tentative::Dots;
use proto::ops::{KeyWrite, SetExpiry, SetWrite, StringWrite, Write, WriteScope, single_key};
use proto::values::reply::Reply;
use std::collections::BTreeSet;
use storage::state::Past;

/// What was known about a key before the write.
enum Prior {
    /// Its history, or the one that it needs if it is written.
    History(Located),
    /// It needs no history, unless the write deletes it or leaves its version as it is.
    Bare {
        /// Whether its value may have been born in the millisecond of the write, and must then be
        /// marked as open.
        may_be_new: bool,
    },
}

/// What a write has done to one key.
#[derive(Clone, Copy)]
struct Effect {
    /// Whether `WATCH` detects it.
    is_modified: bool,
    is_present: bool,
    /// Whether the key now has the write's time as its version.
    has_version: bool,
}

impl StrongWrite<'_> {
    /// Applies and records a write of some keys.
    #[inline]
    pub(in crate::arbitration) fn apply_by_parts(&mut self) -> (Applied, Dots) {
        let written = match written(self.write) {
            Written::Elements(..) if self.arbitration.planted.is(Planted::ElementMarksKey) => Written::Value,
            Written::Removed if self.arbitration.planted.is(Planted::PopWritesAllMembers) => Written::Value,
            written => written,
        };
        match single_key(self.write) {
            Some(key) => self.write_key(key, written),
            None => self.write_keys(written),
        }
    }

    #[inline]
    fn write_key(&mut self, key: &Bytes, written: Written<'_>) -> (Applied, Dots) {
        let mut dots = Dots::NONE;
        self.join_dependencies(key, &mut dots);
        let mut prior = self.prior(key, written);
        if let Prior::Bare { may_be_new: true } = prior {
            self.state.set_next_birth(Some(Past::born_at(self.at.wall_ms()).with_open(true)));
            prior = Prior::Bare { may_be_new: false };
        }
        let was_permanent = matches!(written, Written::Expiry)
            && self.state.get(key).is_some_and(|item| item.expires_at_ms().is_none());
        let len = self.state.len();
        let shows_by_version = self.shows_by_version(key);
        if matches!(written, Written::Removed) {
            self.report.begin_listing(MAX_MARKED_MEMBERS, false);
        }
        let applied = self.run();
        self.state.set_next_birth(None);
        let removed =
            matches!(written, Written::Removed).then(|| self.report.end_listing().removed).flatten();
        let is_changed = self.report.has_changes()
            || shows_by_version
                && !applied.reply.is_error()
                && was_stored(self.state, key, self.at, &applied);
        let effect = if is_changed {
            let is_present = self.state.len() >= len && self.report.transient_keys().next().is_none();
            let is_present = is_present
                && (!matches!(written, Written::Key) || was_stored(self.state, key, self.at, &applied));
            Effect { is_modified: true, is_present, has_version: is_present }
        } else if self.asserts(key, &applied, written) {
            self.apply_assertion(key, written)
        } else {
            return (applied, dots);
        };
        match written {
            Written::Expiry if effect.is_present => {
                self.record_expiry(key, prior, was_permanent && is_changed)
            }
            _ => self.record(key, prior, written, removed.as_deref(), effect),
        }
        (applied, dots)
    }

    /// A key's new content can come from any of the other keys, so each key that the write changes
    /// gets the dependencies of all, if it has read them.
    fn write_keys(&mut self, written: Written<'_>) -> (Applied, Dots) {
        let keys: BTreeSet<&Bytes> = self.write.scope().keys().into_iter().collect();
        let mut dots = Dots::NONE;
        for key in &keys {
            self.join_dependencies(key, &mut dots);
        }
        let sources = (reads_keys(self.write) && self.arbitration.keys.has_indexed())
            .then(|| keys.iter().copied().cloned().collect::<Vec<_>>())
            .and_then(|keys| self.arbitration.sources(&keys));
        let priors: Vec<(Prior, bool)> =
            keys.iter().map(|key| (self.prior(key, written), self.shows_by_version(key))).collect();
        self.report.begin_listing(MAX_MARKED_MEMBERS, true);
        let applied = self.run();
        let listing = self.report.end_listing();
        let changed: BTreeSet<&Bytes> = listing.keys.iter().flatten().collect();
        let mut recorded = Vec::new();
        for (key, (prior, shows_by_version)) in keys.into_iter().zip(priors) {
            let effect = if changed.contains(key)
                || shows_by_version && !applied.reply.is_error() && was_changed(self.state, key, self.at)
            {
                let is_present = self.state.get(key).is_some();
                Effect { is_modified: true, is_present, has_version: is_present }
            } else if self.asserts(key, &applied, written) {
                self.apply_assertion(key, written)
            } else {
                continue;
            };
            // Recording the earlier keys may have moved this one's history.
            let prior = self.arbitration.keys.locate(key).map_or(prior, Prior::History);
            self.record(key, prior, written, listing.removed.as_deref(), effect);
            recorded.push(key);
        }
        if let Some((source_dots, folded)) = sources {
            self.arbitration.made_from(&source_dots, folded, &recorded, self.state, self.at);
        }
        (applied, dots)
    }

    #[inline]
    fn join_dependencies(&self, key: &[u8], dots: &mut Dots) {
        if !self.arbitration.is_bare() && (reads_keys(self.write) || reveals_presence(self.write)) {
            self.arbitration.join_dependencies(key, dots, &mut Timestamp::default());
        }
    }

    /// Whether the key's version will tell if the write has changed it. The groups of a stream can
    /// change without an event. A version from an earlier command of the same
    /// transaction does not count.
    #[inline]
    fn shows_by_version(&self, key: &[u8]) -> bool {
        matches!(self.write, Write::Stream(_))
            && (self.arbitration.has_legacy_stream_marks() || !was_changed(self.state, key, self.at))
    }

    #[inline]
    fn prior(&mut self, key: &[u8], written: Written<'_>) -> Prior {
        if matches!(written, Written::Key) {
            // A deletion must remember that the value had an expiry, which only the item may tell.
            let is_needed = !self.stores_string()
                && self.arbitration.keys.get(key).is_none()
                && self.state.get(key).is_some_and(|item| item.expires_at_ms().is_some());
            return if is_needed { self.implied(key) } else { Prior::Bare { may_be_new: false } };
        }
        if let Some(located) = self.arbitration.keys.locate(key) {
            if !self.arbitration.keys.has_parts(key, &located) {
                self.arbitration.adopt_parts(self.state, key);
            }
            return Prior::History(located);
        }
        let arbitration = &*self.arbitration;
        if matches!(written, Written::Value) {
            let has_compacted = arbitration.compacted > arbitration.gc_floor;
            let Some(item) = self.state.get(key) else {
                return if has_compacted { self.implied(key) } else { Prior::Bare { may_be_new: true } };
            };
            let has_claim =
                has_written_expiry(item.version, item.past) || item.version <= arbitration.parts_since;
            if !(has_claim && item.version > arbitration.gc_floor
                || has_compacted && item.past.is_compacted())
            {
                return Prior::Bare {
                    may_be_new: self.stores_string() || item.past.born_ms() == self.at.wall_ms(),
                };
            }
        }
        self.implied(key)
    }

    #[inline]
    fn stores_string(&self) -> bool {
        matches!(
            self.write,
            Write::String(StringWrite::Set { .. } | StringWrite::Put { .. } | StringWrite::MSetEx { .. })
        )
    }

    fn implied(&self, key: &[u8]) -> Prior {
        Prior::History(Located::New(self.implied_history(key)))
    }

    fn implied_history(&self, key: &[u8]) -> Box<KeyHistory> {
        Box::new(self.arbitration.implied_history_with_parts(self.state, key))
    }

    /// Whether a write that has not changed a key still counts as a write of it.
    fn asserts(&self, key: &Bytes, applied: &Applied, written: Written<'_>) -> bool {
        let is_asserted = match (self.write, self.write.scope()) {
            (Write::String(StringWrite::GetEx { expiry: SetExpiry::Never, .. }), _) => {
                self.state.get(key).is_some()
            }
            (Write::Set(SetWrite::Move { from, to, .. }), _) => from != to && applied.reply == Reply::Int(1),
            // An empty result has deleted its absent destination.
            (write, WriteScope::Into(to, _) | WriteScope::FromTo(_, to))
                if !matches!(write, Write::Key(_)) =>
            {
                matches!(written, Written::Key) && to == key
            }
            _ => self.counts_as_write(key, applied),
        };
        is_asserted && !applied.reply.is_error()
    }

    /// The effect of such a write. If it has a claim on the expiry, the item is no longer open: a
    /// new version would say so, and the key's history may be compacted.
    fn apply_assertion(&mut self, key: &[u8], written: Written<'_>) -> Effect {
        let is_present = self.state.get(key).is_some();
        if is_present && matches!(written, Written::Key | Written::Expiry) {
            self.state.change_past(key, |past| past.with_open(false));
        }
        Effect { is_modified: is_present, is_present, has_version: false }
    }

    #[inline]
    fn record(
        &mut self,
        key: &[u8],
        prior: Prior,
        written: Written<'_>,
        removed: Option<&[Bytes]>,
        effect: Effect,
    ) {
        if !effect.is_present {
            self.state.note_absence(key, self.at);
        }
        match (written, removed) {
            (Written::Key | Written::Expiry, _) => self.record_key(key, prior, effect),
            (Written::Value, _) | (Written::Removed, None) => self.record_value(key, prior, effect),
            (Written::Removed, Some(members)) => {
                self.record_elements(key, prior, Names::Plain(members), Manner::Overwrites, effect)
            }
            (Written::Elements(names, manner), _) => self.record_elements(key, prior, names, manner, effect),
            (Written::Nothing, _) => self.update(key, prior, effect, |_, _| ()),
        }
    }

    /// Records a write of the whole value and the expiry, which makes all earlier ones irrelevant.
    fn record_key(&mut self, key: &[u8], prior: Prior, effect: Effect) {
        let at = self.at;
        let old = match prior {
            Prior::History(Located::New(implied)) => Some(*implied),
            _ => self.arbitration.keys.take(key),
        };
        let reads = || reads_keys(self.write) && !matches!(self.write, Write::Key(KeyWrite::Del { .. }));
        let has_dependencies = old.as_ref().is_some_and(|old| old.has_dependencies() && reads());
        if effect.has_version && !has_dependencies {
            return;
        }
        let old = old.unwrap_or_default();
        let deleted = if effect.is_present { Timestamp::ZERO } else { at };
        let parts = Some(PartTimes { expiry: at, deleted, opaque: Timestamp::ZERO });
        let mut history = KeyHistory { parts, resolved_at: old.modified_at(), ..KeyHistory::new(at) };
        history.advance(at, effect.is_modified);
        if !effect.is_present {
            history.provenance.timed = old.provenance.timed;
        } else if self.state.get(key).is_some_and(|item| item.expires_at_ms().is_some()) {
            history.provenance.timed = at;
        }
        if has_dependencies {
            history.dots = old.dots;
            history.folded = old.folded;
        }
        self.arbitration.keys.put(key, history);
    }

    /// Records a write of the whole value. The key keeps a history only while that has more to
    /// tell.
    #[inline]
    fn record_value(&mut self, key: &[u8], prior: Prior, effect: Effect) {
        let may_be_new = match prior {
            Prior::Bare { may_be_new } if effect.has_version => may_be_new,
            prior => {
                let at = self.at;
                let gc_floor = self.arbitration.gc_floor;
                let compacted = self.arbitration.compacted;
                let mut is_needed = true;
                self.update(key, prior, effect, |history, parts| {
                    history.whole = at;
                    history.elements.clear();
                    history.winner = None;
                    history.whole_winner = None;
                    let renewed = history.expiry_winner().map_or(Timestamp::ZERO, |winner| winner.at);
                    is_needed = !effect.has_version
                        || history.has_dependencies()
                        || parts.expiry.max(renewed).max(history.provenance.timed) > gc_floor
                        || history.provenance.coverage.is_partial && compacted > gc_floor;
                });
                !is_needed && self.arbitration.keys.take(key).is_some()
            }
        };
        if may_be_new {
            let now_ms = self.at.wall_ms();
            self.state.change_past(key, |past| past.with_open(past.born_ms() == now_ms));
        }
    }

    #[inline]
    fn record_elements(
        &mut self,
        key: &[u8],
        prior: Prior,
        names: Names<'_>,
        manner: Manner,
        effect: Effect,
    ) {
        let at = self.at;
        let gc_floor = self.arbitration.gc_floor;
        let seed = self.arbitration.keys.seed();
        self.update(key, prior, effect, |history, parts| {
            match manner {
                Manner::Overwrites => {
                    names.visit(|name| history.elements.put_strong(name, at, gc_floor, seed))
                }
                Manner::Changes | Manner::Opaque => {
                    names.visit(|name| history.elements.put_changed(name, at, gc_floor, seed))
                }
            }
            if manner == Manner::Opaque {
                parts.opaque = at;
            }
        });
    }

    /// `is_first` is set if it has given a permanent key an expiry.
    fn record_expiry(&mut self, key: &[u8], prior: Prior, is_first: bool) {
        let at = self.at;
        let effect = Effect { is_modified: true, is_present: true, has_version: false };
        let has_written_value = self.arbitration.planted.is(Planted::ExpiryWritesValue);
        self.update(key, prior, effect, |history, parts| {
            parts.expiry = at;
            if history.has_weak_writes() {
                history.weak_writes().expiry_winner = None;
            }
            if is_first {
                history.provenance.timed = at;
            }
            if has_written_value {
                history.whole = at;
            }
        });
    }

    /// Changes a key's history for this write. `note` adds what is particular to it.
    #[inline]
    fn update(
        &mut self,
        key: &[u8],
        prior: Prior,
        effect: Effect,
        note: impl FnOnce(&mut KeyHistory, &mut PartTimes),
    ) {
        let at = self.at;
        let located = match prior {
            Prior::History(located) => located,
            Prior::Bare { .. } => Located::New(self.implied_history(key)),
        };
        self.arbitration.keys.write_strongly(key, located, |history| {
            let mut parts = history.parts.unwrap_or_default();
            if effect.is_modified {
                parts.deleted = if effect.is_present { Timestamp::ZERO } else { at };
            }
            history.strong = at;
            history.advance(at, effect.is_modified);
            note(history, &mut parts);
            history.parts = Some(parts);
        });
    }
}
