//! Rules 3 and 4: which elements stay as they are, although a weak write has named or replaced
//! them.
//!
//! Most writes have no rival in anything that they assign, and run on their key at once. Any other
//! runs on a copy first. That *trial* shows what the write would do, and so what must be put back.
//! The write then either is skipped whole, or runs without those elements.

use super::contents::Contents;
use super::run::{Run, Stage, Step};
use super::written::{Role, Written, role, written};
use crate::arbitration::contest::Contest;
use crate::arbitration::elements::{is_there, part};
use crate::limits::MAX_COMPARED_ELEMENTS;
use crate::origin_filters::Trace;
use bytes::Bytes;
use datatypes::Report;
use instruments::Planted;
use instruments::marks::Mark;
use proto::log::lifetime::Lifetime;
use proto::log::tentative::SupersedeReason;
use proto::ops::{SortedSetWrite, Write};
use proto::request::conflict_record::Loss;
use std::collections::{BTreeMap, BTreeSet};
use storage::state::{Item, ItemRef, ShardState};

/// The elements that stay as they are, each with the reason.
pub(super) type Kept = BTreeMap<Bytes, SupersedeReason>;

/// The result of a trial that lets the write take effect.
pub(super) struct Trial<'a> {
    pub(super) run: Run<'a>,
    pub(super) kept: Kept,
    /// Whether the key has one of those elements.
    pub(super) keeps_contents: bool,
    /// The commands that bring the key from its start to the result.
    pub(super) commands: Vec<Write>,
    pub(super) loss: Option<Loss>,
}

impl Contest<'_> {
    /// Whether the write may lose a part of the value, so that it needs a trial.
    pub(super) fn needs_trial(&self) -> bool {
        self.operation.writes().any(|write| {
            let written = written(write);
            let mut may_lose = false;
            match (role(write, written), written) {
                (Role::Changes, _) | (_, Written::Expiry | Written::Nothing) => {}
                (Role::Assigns, Written::Elements(names, _)) => {
                    may_lose = self.rival_of_whole().is_some();
                    names.visit(|name| may_lose = may_lose || self.rival_of_element(name).is_some());
                }
                (Role::Removes, Written::Elements(names, _)) => {
                    let may_be_there =
                        |name: &[u8]| self.item().is_none() || is_there(self.state, self.key, name);
                    names.visit(|name| {
                        may_lose = may_lose || self.unfollowed_addition(name).is_some() && may_be_there(name)
                    });
                }
                (_, Written::Key | Written::Value | Written::Removed) => may_lose = self.compares_elements(),
            }
            may_lose
        })
    }

    /// Runs these commands of the write on a copy of its `start`. An error says why it is skipped
    /// whole.
    pub(super) fn trial<'w>(
        &self,
        writes: impl Iterator<Item = &'w Write>,
        start: Option<&Item>,
        lifetime: Lifetime,
    ) -> Result<Trial<'w>, SupersedeReason> {
        let (run, result) = self.run_on_copy(writes, start);
        let old = Contents::of(start);
        let new = Contents::of(result.as_ref());
        if let Some(why) = run.assigns_whole().then(|| self.rival_of_replacement(&run, lifetime)).flatten() {
            return Err(why);
        }
        let mut kept = self.lost_elements(&run, &old, &new)?;
        let undone = kept.iter().filter(|(name, _)| !old.agrees_with(&new, name));
        let mut undone: Kept = undone.map(|(name, why)| (name.clone(), *why)).collect();
        for (step, name, why) in self.spared_members(&run, &old, &new) {
            // A member that another node has added weakly is spared in every order, so nothing is
            // lost. A summary can spare one by mistake.
            let is_named = matches!(step.written, Written::Elements(..));
            let is_doubtful =
                matches!(why, SupersedeReason::Floor(_)) && !self.arbitration.has_legacy_summary();
            if is_doubtful || is_named && !matches!(why, SupersedeReason::Newer { .. }) {
                undone.entry(name.clone()).or_insert(why);
            }
            kept.entry(name.clone()).or_insert(why);
        }
        let kept_content = kept.iter().find(|(name, _)| old.has(name)).map(|(_, why)| *why);
        if let Some(why) = kept_content
            && !old.fits_in(&new)
        {
            return Err(why);
        }
        if let Some(why) = self.tear(&run, &kept) {
            return Err(why);
        }
        let loss = undone
            .values()
            .next()
            .map(|why| Loss::Superseded(self.lost_commands(&run, &undone, &old, &new), *why));
        if !kept.is_empty() {
            self.place.reached(Mark::ElementsLostInPart);
        }
        let keeps_contents = kept_content.is_some();
        let commands = self.remaining_commands(&run, &kept, keeps_contents.then_some(&old), &new);
        Ok(Trial { run, kept, keeps_contents, commands, loss })
    }

    fn run_on_copy<'w>(
        &self,
        writes: impl Iterator<Item = &'w Write>,
        start: Option<&Item>,
    ) -> (Run<'w>, Option<Item>) {
        let at = self.place.at();
        let mut state = ShardState::sparse(at);
        state.set_rules(self.state.rules());
        // The value of a copy has expired, and the run keeps its deadline.
        if let Some(item) = start {
            state.put(self.key, Item::new(item.value.clone(), at, None));
        }
        let stage = &mut Stage {
            state: &mut state,
            report: &mut Report::new(false),
            key: self.key,
            at,
            lists_removed: true,
        };
        let run = Run::of(writes, stage, start.map(Item::expires_at_ms));
        (run, state.get(self.key).map(ItemRef::to_item))
    }

    /// Why a write that assigns the whole value cannot stand beside what its rivals have left.
    fn rival_of_replacement(&self, run: &Run<'_>, lifetime: Lifetime) -> Option<SupersedeReason> {
        let revives = run.exists && self.item().is_none() && self.known.parts.deleted == Default::default();
        let yields_to_expiry = revives || self.arbitration.planted.is(Planted::RenewalSupersedesValue);
        let yields_to_any = self.arbitration.has_legacy_summary();
        self.rival_of_whole()
            .or_else(|| yields_to_any.then(|| self.compacted(Trace::Part)).flatten())
            .or_else(|| yields_to_expiry.then(|| self.rival_of_expiry(lifetime, false)).flatten())
    }

    /// The elements that the write assigns and that a rival has written (rule 3).
    fn lost_elements(
        &self,
        run: &Run<'_>,
        old: &Contents<'_>,
        new: &Contents<'_>,
    ) -> Result<Kept, SupersedeReason> {
        let may_compare_all = run.assigns_whole() && self.compares_elements();
        if run.is_incomplete || may_compare_all && old.len() > MAX_COMPARED_ELEMENTS {
            return Err(SupersedeReason::Rejected);
        }
        let names: Vec<Bytes> = if may_compare_all {
            [old.names(), new.names()]
                .into_iter()
                .flatten()
                .chain(run.steps.iter().flat_map(|step| step.names.clone()))
                .collect()
        } else {
            run.names(Role::Assigns).cloned().collect()
        };
        let of_whole = self.rival_of_whole();
        let lost = names
            .into_iter()
            .filter_map(|name| of_whole.or_else(|| self.rival_of_element(&name)).map(|why| (name, why)));
        Ok(lost.collect())
    }

    /// The members that the write has removed despite an addition that it does not follow (rule 4).
    fn spared_members<'r>(
        &self,
        run: &'r Run<'_>,
        old: &Contents<'_>,
        new: &Contents<'_>,
    ) -> Vec<(&'r Step<'r>, &'r Bytes, SupersedeReason)> {
        let removals = run.steps.iter().filter(|step| step.role == Role::Removes);
        let removed = removals.flat_map(|step| step.names.iter().map(move |name| (step, name)));
        let removed = removed.filter(|(_, name)| old.has(name) && !new.has(name));
        let spared: Vec<_> =
            removed.filter_map(|(step, name)| Some((step, name, self.unfollowed_addition(name)?))).collect();
        if !spared.is_empty() {
            self.place.reached(Mark::AddWins);
        }
        spared
    }

    /// Why a transaction is skipped whole: without these elements, its result would not be that of
    /// a transaction which came before its rivals.
    fn tear(&self, run: &Run<'_>, kept: &Kept) -> Option<SupersedeReason> {
        let why = *kept.values().next()?;
        if self.operation.writes().nth(1).is_none()
            || self.arbitration.planted.is(Planted::TransactionInParts)
        {
            return None;
        }
        let is_unclear = self
            .rival_of_whole()
            .or_else(|| self.compacted(Trace::Opaque))
            .or_else(|| self.unseen(self.known.parts.opaque))
            .is_some();
        let removed = run.names(Role::Removes).filter(|name| self.rival_of_element(name).is_some());
        let misses_a_part = kept.keys().chain(removed).any(|name| !self.is_overwritten(name));
        let mut changed = run.names(Role::Changes).filter(|name| !kept.contains_key(*name));
        let changes_too_late = changed
            .any(|name| self.is_overwritten(name) || self.compacted(Trace::Overwritten(name)).is_some());
        let is_torn = is_unclear || misses_a_part || changes_too_late;
        self.place.reached(if is_torn { Mark::TransactionSkipped } else { Mark::TransactionLosesElements });
        is_torn.then_some(why)
    }

    /// The commands that would repeat what was undone.
    fn lost_commands(
        &self,
        run: &Run<'_>,
        undone: &Kept,
        old: &Contents<'_>,
        new: &Contents<'_>,
    ) -> Vec<Write> {
        let is_undone = |name: &[u8]| undone.contains_key(name);
        let last = run.steps.iter().rposition(Step::assigns_whole);
        let later = &run.steps[last.map_or(0, |last| last + 1)..];
        let commands = later.iter().filter_map(|step| self.only(step, is_undone));
        if last.is_none() {
            return commands.collect();
        }
        if old.is_document() || new.is_document() {
            let edits: Option<_> = undone.keys().map(|name| new.member_edit(self.key, name)).collect();
            return edits.unwrap_or_else(|| self.operation.writes().cloned().collect());
        }
        // A needless removal could empty the key, which would end its expiry.
        let assigned: BTreeSet<&[u8]> = later
            .iter()
            .filter(|step| step.role == Role::Assigns)
            .flat_map(|step| &step.names)
            .map(|name| &name[..])
            .collect();
        let is_removed = |name: &[u8]| is_undone(name) && !assigned.contains(name);
        let removes = undone.keys().any(|name| old.has(name) && is_removed(name));
        removes.then(|| old.removal(self.key, |name| !is_removed(name))).into_iter().chain(commands).collect()
    }

    /// The commands without the kept elements. `old` is given if it has one of those.
    fn remaining_commands(
        &self,
        run: &Run<'_>,
        kept: &Kept,
        old: Option<&Contents<'_>>,
        new: &Contents<'_>,
    ) -> Vec<Write> {
        let is_kept = |name: &[u8]| kept.contains_key(name);
        let without_kept = |steps: &[Step<'_>]| -> Vec<Write> {
            let of_value = steps.iter().filter(|step| !matches!(step.written, Written::Expiry));
            let is_intact = |step: &Step<'_>| !step.names.iter().any(|name| is_kept(name));
            // Without a kept member, a cap would select others than it has in the trial.
            let is_as_sent = |step: &Step<'_>| {
                is_intact(step) && (kept.is_empty() || !matches!(step.written, Written::Removed))
            };
            of_value
                .filter_map(|step| {
                    if is_as_sent(step) {
                        Some(step.write.clone())
                    } else {
                        self.only(step, |name| !is_kept(name))
                    }
                })
                .collect()
        };
        // The value of a root may have members that its command does not name.
        let sets_root = |step: &Step<'_>| {
            step.assigns_whole() || matches!(step.written, Written::Nothing) && step.names.is_empty()
        };
        let last = match run.steps.iter().rposition(sets_root) {
            Some(last) if !kept.is_empty() => last,
            _ => return without_kept(&run.steps),
        };
        let nothing = Contents::of(None);
        match old {
            Some(old) if old.is_document() => vec![new.merged(self.key, old, is_kept)],
            Some(old) => {
                [vec![old.removal(self.key, is_kept)], without_kept(&run.steps[last + 1..])].concat()
            }
            None if new.has_members() => {
                [without_kept(&run.steps[..=last]), vec![new.merged(self.key, &nothing, is_kept)]].concat()
            }
            None => without_kept(&run.steps),
        }
    }

    /// A step's command for some of its elements, if it has any of them.
    fn only(&self, step: &Step<'_>, is_selected: impl Fn(&[u8]) -> bool) -> Option<Write> {
        let members: Vec<Bytes> = step.names.iter().filter(|name| is_selected(name)).cloned().collect();
        (!members.is_empty()).then(|| match step.written {
            Written::Removed => Write::SortedSet(SortedSetWrite::Remove { key: self.key.clone(), members }),
            _ => part(step.write, is_selected),
        })
    }
}
