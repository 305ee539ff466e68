//! Records a strong write until its shard has the rules of protocol 16.
//!
//! From protocol 15 on, a *partial* write leaves the other elements of its key as they are. A key
//! without a history counts as written whole at its version. So a write of named elements, or of a
//! collection's expiry, starts a history, which keeps the version from before the write. It marks
//! only what it names, even if it creates or empties the key. Every other write counts for the
//! whole key, and all count for the expiry.

use crate::arbitration::Arbitration;
use crate::arbitration::key_histories::{ElementMark, KeyHistory, Located};
use crate::arbitration::strong::{StrongWrite, reads_keys, reveals_presence, was_changed, was_stored};
use bytes::Bytes;
use datatypes::Applied;
use datatypes::footprint::{Names, Part, footprint};
use instruments::Planted;
use proto::hlc::Timestamp;
use proto::log::tentative::Dots;
use proto::ops::{KeyWrite, SetWrite, StringWrite, Write, WriteScope, single_key};
use proto::values::reply::Reply;
use storage::state::ShardState;

impl StrongWrite<'_> {
    /// Applies and records a write of some keys.
    pub(in crate::arbitration) fn apply_as_legacy(&mut self) -> (Applied, Dots) {
        self.apply_partial().unwrap_or_else(|| self.apply_whole())
    }

    /// Applies a write that counts for all elements of its keys.
    fn apply_whole(&mut self) -> (Applied, Dots) {
        let at = self.at;
        let is_permanent =
            |state: &ShardState, key| state.get(key).is_some_and(|it| it.expires_at_ms().is_none());
        let result = match self.write {
            Write::Key(KeyWrite::ExpireAfter { key, .. } | KeyWrite::ExpireAt { key, .. })
            | Write::String(StringWrite::GetEx { key, .. })
                if !self.arbitration.has_legacy_bookkeeping() && is_permanent(self.state, key) =>
            {
                let result = self.apply_to_keys();
                if !is_permanent(self.state, key) {
                    self.arbitration.keys.update(
                        key,
                        || KeyHistory::strongly(at),
                        |history| history.provenance.timed = at,
                    );
                }
                result
            }
            _ => self.apply_to_keys(),
        };
        for key in self.report.transient_keys().cloned().collect::<Vec<_>>() {
            self.note_write(&key, true);
            self.state.note_absence(&key, at);
        }
        result
    }

    fn apply_to_keys(&mut self) -> (Applied, Dots) {
        let at = self.at;
        // Most others are of one key, which has no history.
        if !self.arbitration.keys.has_indexed()
            && let Some(key) = single_key(self.write)
            && self.arbitration.keys.get(key).is_none()
        {
            let len = self.state.len();
            let applied = self.run();
            if self.state.len() < len {
                self.arbitration.keys.put(key, KeyHistory::strongly(at));
            } else if !was_stored(self.state, key, at, &applied) && self.counts_as_write(key, &applied) {
                self.note_assertion(key);
            }
            let mut dots = Dots::NONE;
            let looks = || {
                matches!(self.write.scope(), WriteScope::Key(_)) && reads_keys(self.write)
                    || reveals_presence(self.write)
            };
            if !self.arbitration.slots.is_empty() && looks() {
                self.arbitration.join_dependencies(key, &mut dots, &mut Timestamp::default());
            }
            return (applied, dots);
        }
        match self.write.scope() {
            WriteScope::Key(key) if reads_keys(self.write) => self.one(key),
            WriteScope::Key(key) => self.several(&[key], false),
            scope => self.several(&scope.keys(), reads_keys(self.write)),
        }
    }

    /// Applies a write that reads its single key.
    fn one(&mut self, key: &Bytes) -> (Applied, Dots) {
        let len = self.state.len();
        let applied = self.run();
        let mut dots = Dots::NONE;
        self.arbitration.join_dependencies(key, &mut dots, &mut Timestamp::default());
        if self.state.len() < len {
            note_deletion(self.arbitration, key, self.at);
        } else if was_changed(self.state, key, self.at) {
            if self.arbitration.keys.get(key).is_some() && !self.is_spared(key) {
                self.note_write(key, true);
            }
        } else if self.counts_as_write(key, &applied) {
            self.note_assertion(key);
        }
        (applied, dots)
    }

    /// Applies a multi-key or blind write. A key's new content can come from any of the other keys,
    /// so each key gets the dots of all, if the write read them.
    fn several(&mut self, keys: &[&Bytes], looks: bool) -> (Applied, Dots) {
        let at = self.at;
        let were_there: Vec<bool> = keys.iter().map(|key| self.state.get(key).is_some()).collect();
        let applied = self.run();
        let mut dots = Dots::NONE;
        let mut folded = Timestamp::ZERO;
        let mut answered = Dots::NONE;
        for key in keys {
            if looks || reveals_presence(self.write) {
                self.arbitration.join_dependencies(key, &mut answered, &mut Timestamp::default());
            }
            if looks && let Some(mark) = self.arbitration.keys.get(key) {
                dots.join(&mark.dots);
                folded = folded.max(mark.folded);
            }
        }
        for (key, was_there) in keys.iter().zip(were_there) {
            let mark = || KeyHistory { dots: dots.clone(), folded, ..KeyHistory::strongly(at) };
            if self.state.get(key).is_none() && (was_there || self.counts_as_write(key, &applied)) {
                let (timed, modified_at) = self
                    .arbitration
                    .keys
                    .get(key)
                    .map(|it| (it.provenance.timed, it.modified_at()))
                    .unwrap_or_default();
                let mut tombstone = mark();
                tombstone.provenance.timed = timed;
                if !was_there && !self.arbitration.has_legacy_bookkeeping() {
                    tombstone.resolved_at = modified_at;
                    tombstone.advance(at, false);
                }
                self.arbitration.keys.put(key, tombstone);
                self.state.note_absence(key, at);
            } else if was_changed(self.state, key, at) && !(looks && self.is_spared(key)) {
                if dots.is_empty() && folded == Timestamp::ZERO {
                    self.arbitration.keys.take(key);
                } else {
                    self.arbitration.keys.put(key, mark());
                }
            }
        }
        (applied, answered)
    }

    /// Whether a key has its version from a partial write earlier in this entry, and this write has
    /// only read it.
    fn is_spared(&self, key: &Bytes) -> bool {
        let is_source = || match (self.write, self.write.scope()) {
            (_, WriteScope::Into(to, _)) | (Write::Key(KeyWrite::Copy { .. }), WriteScope::FromTo(_, to)) => {
                to != key
            }
            _ => false,
        };
        !self.arbitration.has_legacy_order()
            && (!self.report.has_changes() || is_source())
            && self
                .arbitration
                .keys
                .get(key)
                .is_some_and(|history| history.strong == self.at && history.whole < self.at)
    }

    /// Records a write that changed nothing and counts as a write.
    fn note_assertion(&mut self, key: &Bytes) {
        self.note_write(key, self.arbitration.has_legacy_bookkeeping() || self.state.get(key).is_some());
        self.state.note_absence(key, self.at);
    }

    /// Records a strong write in its key's history.
    fn note_write(&mut self, key: &Bytes, is_modified: bool) {
        let at = self.at;
        let gc_floor = self.arbitration.gc_floor;
        let mut history = self
            .arbitration
            .keys
            .take(key)
            .unwrap_or_else(|| self.arbitration.implied_history(self.state, key));
        history.parts = None;
        history.strong = at;
        history.advance(at, is_modified);
        let part = footprint(self.write).part;
        if let Part::Named(names) = part {
            names.visit(|name| {
                // An origin that has seen this write has seen all earlier adds of the element.
                history.elements.put(name, ElementMark::strongly(at));
                history.elements.forget_some(name, gc_floor);
            });
        } else {
            history.whole = at;
            if !matches!(part, Part::Unnamed) || self.state.get(key).is_none() {
                history.elements.clear();
            }
        }
        self.arbitration.keys.put(key, history);
    }
}

/// Replaces a key's history by a tombstone, after a write that has read and deleted the key.
fn note_deletion(arbitration: &mut Arbitration, key: &[u8], at: Timestamp) {
    let KeyHistory { dots, folded, provenance, .. } = arbitration.keys.take(key).unwrap_or_default();
    let mut tombstone = KeyHistory { dots, folded, ..KeyHistory::strongly(at) };
    tombstone.provenance.timed = provenance.timed;
    arbitration.keys.put(key, tombstone);
}

impl StrongWrite<'_> {
    /// Applies and records the write. Returns `None`, and does nothing, if it is of another kind.
    #[inline]
    fn apply_partial(&mut self) -> Option<(Applied, Dots)> {
        if self.arbitration.has_legacy_order() || self.arbitration.planted.is(Planted::ElementMarksKey) {
            return None;
        }
        let write = self.write;
        match (write, footprint(write).part) {
            (_, Part::Named(names)) => Some(self.write_elements(single_key(write)?, names)),
            (Write::Key(_), Part::Unnamed) => self.change_expiry(single_key(write)?),
            (_, Part::Unnamed) => self.remove_unnamed(single_key(write)?),
            (Write::Set(SetWrite::Move { from, to, member }), _) if from != to => {
                Some(self.move_member([from, to], member))
            }
            _ => None,
        }
    }

    #[inline]
    fn locate(&self, key: &[u8]) -> Located {
        let implied = || Located::New(Box::new(self.arbitration.implied_history(self.state, key)));
        self.arbitration.keys.locate(key).unwrap_or_else(implied)
    }

    #[inline]
    fn execute(&mut self, key: &[u8]) -> (Applied, Dots) {
        let mut dots = Dots::NONE;
        self.arbitration.join_dependencies(key, &mut dots, &mut Timestamp::default());
        (self.run(), dots)
    }

    fn write_elements(&mut self, key: &Bytes, names: Names<'_>) -> (Applied, Dots) {
        let located = self.locate(key);
        let result = self.execute(key);
        if self.report.has_changes() {
            self.mark(key, located, names, true);
            for key in self.report.transient_keys() {
                self.state.note_absence(key, self.at);
            }
        } else if self.counts_as_write(key, &result.0) {
            self.mark(key, located, names, self.state.get(key).is_some());
            self.state.note_absence(key, self.at);
        }
        result
    }

    #[inline]
    fn mark(&mut self, key: &[u8], located: Located, names: Names<'_>, is_modified: bool) {
        let at = self.at;
        let gc_floor = self.arbitration.gc_floor;
        let seed = self.arbitration.keys.seed();
        self.arbitration.keys.write_strongly(key, located, |history| {
            history.parts = None;
            history.strong = at;
            history.advance(at, is_modified);
            names.visit(|name| history.elements.put_strong(name, at, gc_floor, seed));
        });
    }

    /// Applies EXPIRE or PERSIST to a collection. A string has no elements to spare.
    fn change_expiry(&mut self, key: &Bytes) -> Option<(Applied, Dots)> {
        let item = self.state.get(key).filter(|item| item.value.text().is_none())?;
        let was_permanent = item.expires_at_ms().is_none();
        let at = self.at;
        let result = self.write_unnamed(key, self.locate(key), |history, is_changed| {
            if was_permanent && is_changed {
                history.provenance.timed = at;
            }
        });
        Some(result)
    }

    /// Applies a removal such as SPOP, which counts for all elements and so starts no history.
    fn remove_unnamed(&mut self, key: &Bytes) -> Option<(Applied, Dots)> {
        let located = self.arbitration.keys.locate(key)?;
        let at = self.at;
        Some(self.write_unnamed(key, located, |history, _| history.whole = at))
    }

    /// `note` records what is particular to the write, given whether it has changed the key.
    fn write_unnamed(
        &mut self,
        key: &Bytes,
        located: Located,
        note: impl FnOnce(&mut KeyHistory, bool),
    ) -> (Applied, Dots) {
        let len = self.state.len();
        let at = self.at;
        let result = self.execute(key);
        let is_changed = self.report.has_changes();
        if is_changed || self.counts_as_write(key, &result.0) {
            self.arbitration.keys.write_strongly(key, located, |history| {
                history.parts = None;
                history.strong = at;
                history.advance(at, true);
                note(history, is_changed);
            });
        }
        if self.state.len() < len {
            note_deletion(self.arbitration, key, at);
        }
        result
    }

    /// Applies SMOVE, as a removal and an addition. Both keys get the dependencies of both.
    fn move_member(&mut self, keys: [&Bytes; 2], member: &Bytes) -> (Applied, Dots) {
        let located = keys.map(|key| self.locate(key));
        let sources = self.arbitration.sources(&keys.map(Bytes::clone));
        let (applied, mut dots) = self.execute(keys[0]);
        self.arbitration.join_dependencies(keys[1], &mut dots, &mut Timestamp::default());
        if applied.reply == Reply::Int(1) {
            for (key, located) in keys.into_iter().zip(located) {
                self.mark(key, located, Names::Plain(std::slice::from_ref(member)), true);
            }
            if let Some((source_dots, folded)) = sources {
                self.arbitration.made_from(&source_dots, folded, &keys, self.state, self.at);
            }
        }
        (applied, dots)
    }
}
