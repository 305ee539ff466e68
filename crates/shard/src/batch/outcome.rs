//! Applies the part of a committed batch.
//!
//! The clients already have the replies of the trial run, at the batch's time. The writes are
//! applied like any strong write, for arbitration and keyspace notifications. If the time that has
//! passed could make a difference, the trial run is repeated, and its result replaces the keys.

use super::PreparedPart;
use super::trial::{Trial, is_changed_only_quietly, written_keys};
use crate::{ShardMachine, arbitration};
use bytes::Bytes;
use datatypes::Report;
use datatypes::footprint::footprint;
use instruments::Planted;
use instruments::marks::{Mark, reached};
use proto::batch::Effect;
use proto::hlc::Timestamp;
use proto::ops::{KeyWrite, Step, Write};
use proto::tentative::Dots;
use storage::state::{Item, ItemRef, ShardState};

impl ShardMachine {
    pub(super) fn apply_part(&mut self, at: Timestamp, prepared: &PreparedPart) {
        let part = &prepared.part;
        let time_matters =
            !prepared.saved.is_empty() || part.writes().any(|write| footprint(write).depends_on_time);
        let copies = (time_matters && !self.arbitration.planted.is(Planted::LockedKeyExpires)).then(|| {
            let mut trial = Trial::new(self, prepared);
            part.effects.iter().for_each(|effect| trial.effect(effect));
            part.steps.iter().filter_map(Step::as_write).for_each(|write| drop(trial.write(write)));
            trial.copies
        });
        for effect in &part.effects {
            self.apply_effect(at, effect, prepared);
        }
        if !part.sources.is_empty() {
            let effects = part.effects.iter().flat_map(|effect| arbitration::keys_of(&effect.write));
            self.arbitration.inherit(&part.sources, &effects.collect::<Vec<_>>(), &self.state, at);
        }
        for step in &part.steps {
            if let Step::Write(write) = step {
                self.apply_write(at, write, &mut Dots::default());
            }
        }
        if let Some(copies) = copies {
            written_keys(prepared).into_iter().for_each(|key| self.install(at, key, &copies));
        }
    }

    fn apply_effect(&mut self, at: Timestamp, effect: &Effect, prepared: &PreparedPart) {
        let Effect { write, cause, .. } = effect;
        self.observing(write, cause.as_deref(), |shard, report| {
            arbitration::apply_strong(&mut shard.state, &mut shard.arbitration, at, write, report);
            prepared.staged.replace_placeholder(&mut shard.state, effect);
        });
    }

    /// Gives a key the value that the trial run has left.
    fn install(&mut self, at: Timestamp, key: &Bytes, copies: &ShardState) {
        let is_written_here = self.state.get(key).is_some_and(|item| item.version == at);
        let item = match copies.get(key) {
            Some(item) if is_written_here || item.version == copies.last() => item,
            Some(item)
                if self.state.get(key).is_none() && !has_expired(item, self.state.expired_by_ms(at)) =>
            {
                item
            }
            Some(_) => return self.keep_unchanged(key),
            None if self.state.get(key).is_none() => return,
            None => {
                reached(Mark::TrialResultInstalled);
                let delete = Write::Key(KeyWrite::Del { keys: vec![key.clone()] });
                arbitration::apply_strong(
                    &mut self.state,
                    &mut self.arbitration,
                    at,
                    &delete,
                    &mut Report::new(false),
                );
                return;
            }
        };
        if !is_written_here {
            reached(Mark::TrialResultInstalled);
            self.arbitration.note_replaced(key, at);
        }
        let quiet =
            self.state.get(key).filter(|item| item.past.is_quiet() && is_changed_only_quietly(copies, key));
        let modified_at = quiet.map(ItemRef::modified_at);
        self.state.put(key, with_version(item, at));
        if let Some(version) = modified_at {
            self.state.set_modified_at(key, version);
        }
        if has_expired(item, self.state.expired_by_ms(at)) {
            self.state.note_absence(key, at);
            self.batches.expired_ms = at.wall_ms();
        }
    }

    /// Lets the keys that expired under the lock count as changed now. The batch saw them
    /// unexpired, so a read that sees the expiry is ordered after the batch.
    pub(super) fn date_expiries(&mut self, at: Timestamp, prepared: &PreparedPart) {
        for key in prepared.saved.keys() {
            match self.state.get(key).map(|item| with_version(item, at)) {
                Some(item) => self.state.put_changed(key, item),
                None => self.state.note_absence(key, at),
            }
        }
    }
}

fn has_expired(item: ItemRef<'_>, by_ms: u64) -> bool {
    item.expires_at_ms().is_some_and(|ms| ms <= by_ms)
}

fn with_version(item: ItemRef<'_>, version: Timestamp) -> Item {
    Item::new(item.value.to_value(), version, item.expires_at_ms())
}
