//! The rule of parts, by which the log resolves a weak write
//! (`docs/internals/arbitration.md`, *Parts*):
//!
//! > A key consists of parts: its expiry, and each field, member or top-level JSON member. A string
//! > or list is one part. A weak write runs once, at its place in the log, as Redis would run it.
//! > But a part that it assigns stays as it is if a rival has written that part.
//!
//! | rule | module |
//! |---|---|
//! | 1. what a write of any level writes | `written` |
//! | 2. rivals | `rivals` |
//! | 3. run the write, and put back what it may not assign | `run`, `trial` |
//! | 4. a removal spares the additions that it does not follow | `trial` |
//! | 5. a write lives as long as the value that it found | `lifetimes` |
//! | 6. an expiry does not end what came after it | `lifetimes` |
//!
//! `strong` and `recording` note strong and weak writes in the key's history, to which `times` adds
//! what these rules need. The simulator compares every result with that of an interpreter which
//! forgets nothing.

mod contents;
mod lifetimes;
mod limits;
mod recording;
mod rivals;
mod run;
mod strong;
mod times;
mod trial;
mod written;

pub(crate) use times::StoredParts;
pub(super) use times::{MarkDetail, PartTimes};

use super::Verdict;
use super::copies::Supply;
use super::resolver::{Context, Resolution, Resolver};
use instruments::marks::Mark;
use lifetimes::{Before, Ending, Start};
use proto::hlc::Timestamp;
use proto::log::lifetime::{Lifetime, ValueCopy};
use proto::log::tentative::SupersedeReason;
use proto::ops::Write;
use proto::request::conflict_record::Loss;
use recording::Outcome;
use run::{Run, Stage};
use storage::state::{Item, ItemRef, Past, encode_item};
use trial::{Kept, Trial};
use written::Written;

impl<'a> Resolver<'a> {
    /// Resolves a write that has this lifetime.
    pub(super) fn resolve_by_parts(
        &mut self,
        lifetime: Lifetime,
        supply: &mut dyn FnMut() -> Supply,
    ) -> Resolution {
        let operation = self.operation;
        let resolution = match self.contest().start(lifetime) {
            Start::Stray => {
                let doubt = self.contest().doubt_about_birth();
                return doubt
                    .map_or_else(Resolution::nothing, |why| Resolution::superseded(operation.writes(), why));
            }
            Start::Over => self.end_with_value(),
            Start::MissedExpiry => Resolution::superseded(operation.writes(), SupersedeReason::MissedExpiry),
            Start::Restoring => match self.usable_copy(supply) {
                Ok(copy) => self.run_from(Start::Restoring, copy, lifetime),
                Err(verdict) => return Resolution { verdict, ..Resolution::nothing() },
            },
            start @ (Start::AsItIs | Start::Inheriting) => self.run_from(start, None, lifetime),
        };
        if lifetime.until_ms.is_some() {
            self.update_history(|history, at| history.provenance.timed = at);
        }
        resolution
    }

    /// The result for a write whose value has expired. That counts as an expiry of the key.
    fn end_with_value(&mut self) -> Resolution {
        if self.known.parts.deleted > Timestamp::ZERO {
            self.update_history(|history, _| {
                if let Some(parts) = &mut history.parts {
                    parts.deleted = Timestamp::ZERO;
                }
            });
        }
        self.expire()
    }

    /// The copy from which the write starts, if any. An error is the verdict on an entry that lacks
    /// one.
    fn usable_copy(
        &mut self,
        supply: &mut dyn FnMut() -> Supply,
    ) -> Result<Option<ValueCopy<Item>>, Verdict> {
        let was_supplied = self.contest().was_supplied();
        let is_asked = !was_supplied || matches!(self.place, Context::Log(_));
        let copy = match if is_asked { supply() } else { Supply::Nothing } {
            Supply::Missing if !was_supplied => return Err(Verdict::LacksCopy),
            Supply::Missing | Supply::Nothing => None,
            Supply::Value(copy) => Some(copy).filter(|copy| self.contest().may_restore(copy)),
        };
        if copy.is_none() && !was_supplied {
            // Otherwise each of the origin's later writes would wait for the same answer.
            self.place.reached(Mark::CopyNotUsable);
            let operation = self.operation;
            self.update_history(|history, _| history.note_supplied(operation));
        }
        Ok(copy)
    }

    /// Runs the write on the key or on a copy of its expired value, unless it is skipped whole.
    fn run_from(&mut self, start: Start, copy: Option<ValueCopy<Item>>, lifetime: Lifetime) -> Resolution {
        let operation = self.operation;
        let contest = self.contest();
        let item = contest.item();
        let value = item.or(copy.as_ref().map(|copy| copy.item.view()));
        let before = Before {
            start,
            existed: item.is_some(),
            deadline: value.and_then(ItemRef::expires_at_ms),
            born_ms: value.map(|value| value.past.born_ms()),
            began_ms: item.map_or(0, |item| contest.began_ms(item)),
            is_open: item.is_some_and(|item| item.past.is_open()),
        };
        let trial = contest
            .needs_trial()
            .then(|| contest.trial(operation.writes(), value.map(ItemRef::to_item).as_ref(), lifetime));
        let trial = match trial.transpose() {
            Ok(trial) => trial,
            Err(why) => return Resolution::superseded(operation.writes(), why),
        };
        if limits::exceeds_limit(&contest, value, trial.as_ref()) {
            return Resolution::superseded(operation.writes(), SupersedeReason::Rejected);
        }
        let is_restored = copy.is_some();
        if let Some(copy) = copy {
            self.restore(copy, lifetime);
        }
        let additions =
            self.contest().remaining_additions(trial.as_ref().map_or(&Kept::new(), |trial| &trial.kept));
        self.removes = self.removes || self.contest().replaces_element();
        let Trial { run, kept, keeps_contents, loss, .. } = self.change_value(trial, before);
        self.removes |= run.steps.iter().any(|step| matches!(step.written, Written::Removed));

        let ending = self.contest().ending(&run, before, lifetime);
        let exists = run.exists && kept.is_empty() || self.state.get(self.key).is_some();
        let claim = self.contest().claim(&run, before, ending, lifetime);
        let mut losses: Vec<Loss> = run
            .failed
            .iter()
            .map(|write| Loss::Superseded(vec![(*write).clone()], SupersedeReason::Rejected))
            .chain(loss)
            .collect();
        let is_new = before.born_ms.is_none() || run.replaces_key() && !keeps_contents;
        let replaces = run.replaces_key() && kept.is_empty() && ending.lost.is_none();
        let mut version = None;
        if exists && (is_restored || !run.steps.is_empty()) {
            let born_ms = match before.born_ms {
                Some(born_ms) if !is_new => born_ms,
                _ => operation.time.wall_ms(),
            };
            let past =
                Past::born_at(born_ms).with_open((before.is_open || !before.existed) && claim.is_none());
            version = self.leave_value(past, ending, &run, before, &mut losses);
        }
        if !exists && run.replaces_key() {
            // This still counts as a write of the key: it makes the key absent from now on.
            self.state.note_absence(self.key, self.place.at());
        }
        let verdict = verdict_of(&run, &kept, ending, &losses);
        if !run.steps.is_empty() || is_restored || self.removes {
            let outcome = Outcome {
                run: &run,
                kept: &kept,
                additions,
                existed: before.existed,
                exists,
                claim,
                replaces,
            };
            self.record(outcome);
        }
        let version = version.unwrap_or_else(|| self.state.version_of(self.key));
        Resolution { verdict, reply: run.reply, version, losses, replaces }
    }

    /// Applies what remains after a trial, or all commands if none was needed.
    fn change_value(&mut self, trial: Option<Trial<'a>>, before: Before) -> Trial<'a> {
        let stage = &mut Stage {
            state: self.state,
            report: self.report,
            key: self.key,
            at: self.place.at(),
            lists_removed: false,
        };
        if let Some(trial) = trial {
            for write in &trial.commands {
                stage.apply(write);
            }
            return trial;
        }
        // This is the usual past of a new value. `leave_value` corrects it otherwise.
        let birth = Past::born_at(self.operation.time.wall_ms()).with_open(!self.operation.replaces_value());
        stage.state.set_next_birth(Some(birth));
        let run = Run::of(self.operation.writes(), stage, before.born_ms.map(|_| before.deadline));
        stage.state.set_next_birth(None);
        Trial { run, kept: Kept::new(), keeps_contents: false, commands: Vec::new(), loss: None }
    }

    /// Gives the value its past and its expiry, which may end it at once. Returns its version if
    /// that is known without another lookup.
    fn leave_value(
        &mut self,
        past: Past,
        ending: Ending,
        run: &Run<'_>,
        before: Before,
        losses: &mut Vec<Loss>,
    ) -> Option<Timestamp> {
        let key = self.key;
        let item = self.state.get(key)?;
        if let Some((own, why)) = ending.lost.filter(|(own, _)| *own != ending.deadline) {
            losses.push(Loss::Superseded(vec![Write::expiry(key.clone(), own)], why));
        }
        let is_late = |deadline: u64| {
            before.existed && !run.replaces_key() && self.contest().ends_later_writes(deadline)
        };
        if matches!(self.place, Context::Log(_)) && ending.deadline.is_some_and(is_late) {
            losses.push(Loss::LateExpiry(encode_item(key, item)));
        }
        // An expiry that is set again has an event, as in Redis.
        let is_renewed =
            ending.lost.is_none() && run.steps.iter().any(|step| matches!(step.written, Written::Expiry));
        let changes_expiry = is_renewed || item.expires_at_ms() != ending.deadline;
        self.is_stored = true;
        if !changes_expiry && item.past == past {
            return Some(item.version);
        }
        if changes_expiry {
            self.apply(&Write::expiry(key.clone(), ending.deadline));
        }
        self.state.change_past(key, |_| past);
        None
    }
}

/// A write is superseded if it has lost something, and no part of it has taken effect.
fn verdict_of(run: &Run<'_>, kept: &Kept, ending: Ending, losses: &[Loss]) -> Verdict {
    let has_effect = run.steps.iter().any(|step| match step.written {
        Written::Expiry => ending.lost.is_none(),
        _ => step.names.is_empty() || step.names.iter().any(|name| !kept.contains_key(name)),
    });
    match losses.last() {
        Some(Loss::Superseded(_, why)) if !has_effect => Verdict::Superseded(*why),
        _ => Verdict::Applied,
    }
}
