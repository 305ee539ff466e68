//! Records the strong writes that leave the other elements of their key as they are
//! (`docs/internals/protocol.md`, *Mixed levels*, rule 5).
//!
//! A key without a history counts as written whole at its version. So a write of named elements, or
//! of a collection's expiry, starts a history, which keeps the version from before the write. It
//! marks only what it names, even if it creates or empties the key.

use super::marks::{KeyHistory, Located};
use super::strong::{StrongWrite, note_deletion};
use bytes::Bytes;
use datatypes::Applied;
use datatypes::footprint::{Names, Part, footprint};
use instruments::Planted;
use proto::hlc::Timestamp;
use proto::ops::{SetWrite, Write, single_key};
use proto::reply::Reply;
use proto::tentative::Dots;

impl StrongWrite<'_> {
    /// Applies and records the write. Returns `None`, and does nothing, if it is of another kind.
    #[inline]
    pub(super) fn apply_partial(&mut self) -> Option<(Applied, Dots)> {
        if !self.arbitration.mixes_levels() || self.arbitration.planted.is(Planted::ElementMarksKey) {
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
            self.report.transient_keys().for_each(|key| self.state.note_absence(key, self.at));
        } else if self.counts_as_write(key, &result.0) {
            self.mark(key, located, names, self.state.get(key).is_some());
            self.state.note_absence(key, self.at);
        }
        result
    }

    #[inline]
    fn mark(&mut self, key: &[u8], located: Located, names: Names<'_>, is_modified: bool) {
        let (at, gc_floor, seed) = (self.at, self.arbitration.gc_floor, self.arbitration.keys.seed());
        self.arbitration.keys.write_strongly(key, located, |history| {
            history.strong = at;
            history.advance(at, is_modified);
            let mut mark = |name: &Bytes| history.elements.put_strong(name, at, gc_floor, seed);
            match names {
                Names::Plain(names) => names.iter().for_each(mark),
                Names::WithValues(fields) => fields.iter().for_each(|(field, _)| mark(field)),
                Names::WithScores(members) => members.iter().for_each(|(_, member)| mark(member)),
            }
        });
    }

    /// Applies EXPIRE or PERSIST to a collection. A string has no elements to spare.
    fn change_expiry(&mut self, key: &Bytes) -> Option<(Applied, Dots)> {
        let item = self.state.get(key).filter(|item| item.value.text().is_none())?;
        let (was_permanent, at) = (item.expires_at_ms().is_none(), self.at);
        let result = self.write_unnamed(key, self.locate(key), |history, is_changed| {
            if was_permanent && is_changed {
                history.later.timed = at;
            }
        });
        Some(result)
    }

    /// Applies a removal such as SPOP, which counts for all elements and so starts no history.
    fn remove_unnamed(&mut self, key: &Bytes) -> Option<(Applied, Dots)> {
        let (located, at) = (self.arbitration.keys.locate(key)?, self.at);
        Some(self.write_unnamed(key, located, |history, _| history.whole = at))
    }

    /// `note` records what is particular to the write, given whether it has changed the key.
    fn write_unnamed(
        &mut self,
        key: &Bytes,
        located: Located,
        note: impl FnOnce(&mut KeyHistory, bool),
    ) -> (Applied, Dots) {
        let (len, at) = (self.state.len(), self.at);
        let result = self.execute(key);
        let is_changed = self.report.has_changes();
        if is_changed || self.counts_as_write(key, &result.0) {
            self.arbitration.keys.write_strongly(key, located, |history| {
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
        let (located, sources) =
            (keys.map(|key| self.locate(key)), self.arbitration.sources(&keys.map(Bytes::clone)));
        let (applied, mut dots) = self.execute(keys[0]);
        self.arbitration.join_dependencies(keys[1], &mut dots, &mut Timestamp::default());
        if applied.reply == Reply::Int(1) {
            for (key, located) in keys.into_iter().zip(located) {
                self.mark(key, located, Names::Plain(std::slice::from_ref(member)), true);
            }
            if let Some(sources) = sources {
                self.arbitration.made_from(&sources, &keys, self.state, self.at);
            }
        }
        (applied, dots)
    }
}
