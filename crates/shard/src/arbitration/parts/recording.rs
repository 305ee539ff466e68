//! Records a weak write in its key's history, by the parts that it has written.

use super::run::{Run, Step};
use super::times::PartTimes;
use super::trial::Kept;
use super::written::{Manner, Role, Written, adds_members, written};
use crate::arbitration::contest::{Contest, has_observed};
use crate::arbitration::elements::is_there;
use crate::arbitration::key_histories::{ElementMark, KeyHistory, newest};
use crate::arbitration::resolver::Resolver;
use bytes::Bytes;
use instruments::Planted;
use proto::hlc::Timestamp;
use proto::log::tentative::{Dot, Dots, Stamp};
use std::collections::BTreeMap;

/// The additions of a member that a write does not follow: the strong one, and the weak ones.
type Additions = (Timestamp, Vec<(Dot, Timestamp)>);

/// What a write has done to its key.
pub(super) struct Outcome<'a, 'w> {
    pub(super) run: &'a Run<'w>,
    pub(super) kept: &'a Kept,
    /// For each present member that it names, the additions that remain.
    pub(super) additions: BTreeMap<Bytes, Additions>,
    pub(super) existed: bool,
    /// Whether it has left a value, which may expire at once.
    pub(super) exists: bool,
    /// The stamp with which it holds the expiry.
    pub(super) claim: Option<Stamp>,
    /// Whether nothing is left of what the key held before.
    pub(super) replaces: bool,
}

impl Contest<'_> {
    /// The additions that outlast the write, of the present members that it adds or spares. Call it
    /// before the write changes the value.
    pub(super) fn remaining_additions(&self, kept: &Kept) -> BTreeMap<Bytes, Additions> {
        let mut additions = BTreeMap::new();
        let mut add = |name: &Bytes| {
            if is_there(self.state, self.key, name) {
                additions.insert(name.clone(), self.unfollowed(name));
            }
        };
        for write in self.operation.writes().filter(|write| adds_members(write)) {
            if let Written::Elements(names, _) = written(write) {
                names.visit(&mut add);
            }
        }
        if !kept.is_empty() && self.item().is_some_and(|item| item.value.document().is_none()) {
            for name in kept.keys() {
                add(name);
            }
        }
        additions
    }

    fn unfollowed(&self, name: &[u8]) -> Additions {
        let strong = Some(self.strong_addition(name)).filter(|at| self.unseen(*at).is_some());
        let follows = self.follows();
        let mark = self.history().and_then(|history| history.elements.named(name));
        let weak = mark.iter().flat_map(|mark| &mark.adds).copied();
        (
            strong.unwrap_or_default(),
            weak.filter(|&(dot, at)| !has_observed(self.operation, follows, self.retries(), dot, at))
                .collect(),
        )
    }

    /// Whether the write replaces or removes an element that the key has.
    pub(super) fn replaces_element(&self) -> bool {
        let mut replaces = false;
        for write in self.operation.writes().filter(|write| !write.is_effect()) {
            if let Written::Elements(names, Manner::Overwrites) = written(write) {
                names.visit(|name| replaces = replaces || is_there(self.state, self.key, name));
            }
        }
        replaces
    }
}

impl Resolver<'_> {
    pub(super) fn record(&mut self, outcome: Outcome<'_, '_>) {
        let stamp = self.operation.stamp();
        let gc_floor = self.arbitration.gc_floor;
        let planted = self.arbitration.planted;
        let no_claim =
            if self.arbitration.may_have_facts() { PartTimes::CLAIMS_ENDED } else { Timestamp::ZERO };
        self.note_without_winning(|history, at| {
            note_key(history, &outcome, no_claim, at);
            if let Some(claim) = outcome.claim {
                newest(&mut history.weak_writes().expiry_winner, claim, at);
            }
            if outcome.replaces && planted.is(Planted::StrongTimeForgotten) {
                (history.strong, history.whole) = Default::default();
                history.parts = Some(Default::default());
            }
            for step in &outcome.run.steps {
                let writes_whole = match step.written {
                    Written::Key | Written::Value => true,
                    Written::Expiry => planted.is(Planted::ExpirySupersedesFields),
                    Written::Elements(..) | Written::Removed | Written::Nothing => false,
                };
                if writes_whole {
                    newest(&mut history.whole_winner, stamp, at);
                    newest(&mut history.winner, stamp, at);
                }
                for name in &step.names {
                    note_element(history, &outcome, step, name, stamp, at);
                    history.elements.forget_some(name, gc_floor);
                }
            }
        });
    }
}

fn note_key(history: &mut KeyHistory, outcome: &Outcome<'_, '_>, no_claim: Timestamp, at: Timestamp) {
    let Outcome { existed, exists, replaces, .. } = *outcome;
    let mut parts = history.parts.unwrap_or_default();
    if exists {
        parts.deleted = Timestamp::ZERO;
    } else if existed || outcome.run.replaces_key() {
        parts.deleted = at;
    }
    // The claims on the expiry were those of another value.
    if existed != exists {
        parts.expiry = no_claim;
        history.weak_writes().expiry_winner = None;
    }
    history.parts = Some(parts);
    if replaces {
        history.dots = Dots::NONE;
        history.folded = Timestamp::ZERO;
    }
}

fn note_element(
    history: &mut KeyHistory,
    outcome: &Outcome<'_, '_>,
    step: &Step<'_>,
    name: &Bytes,
    stamp: Stamp,
    at: Timestamp,
) {
    let is_kept = outcome.kept.contains_key(name);
    let is_spared = is_kept && step.role == Role::Removes && outcome.additions.contains_key(name);
    let manner = match step.written {
        Written::Elements(_, manner) if !is_kept && step.role != Role::Removes => Some(manner),
        _ if is_spared => None,
        _ => return,
    };
    let mut mark: ElementMark = history.elements.take(name).unwrap_or_default();
    let mut detail = mark.detail();
    if is_spared || adds_members(step.write) {
        (detail.added, mark.adds) = outcome.additions.get(name).cloned().unwrap_or_default();
    }
    if let Some(manner) = manner {
        if adds_members(step.write) {
            mark.added(stamp.1, at);
        }
        if manner == Manner::Overwrites {
            newest(&mut detail.overwriter, stamp, at);
        }
        newest(&mut mark.winner, stamp, at);
        newest(&mut history.winner, stamp, at);
    }
    history.elements.put(name, mark.with_detail(detail));
}
