//! Checks the contract for mixed levels (`docs/reference/guarantees.md`) on one key, whose requests
//! were sent one after another:
//!
//! * Writes through one node take effect in order. On a healthy cluster, a write through any node
//!   follows all that was committed before it.
//! * A weak write loses only the parts that a rival has written, which it does not follow.
//! * It does lose to a strong rival on the other side of a long partition.
//!
//! The checker searches for an order of the requests (`steps`) that keeps these `promises`, and in
//! which one Redis server gives the same reads and the same final value. An exception counts as an
//! excuse only if there is no such order without it. The search is exponential, so a key has only a
//! few requests.
//!
//! Invariant: it uses only replies and the times of faults, and never a verdict or a conflict
//! record. Not here: that strong clients need only a quorum (`availability`).

mod promises;
pub(crate) mod steps;

use super::excuses::Excuse;
use crate::faults::timeline::Timeline;
use promises::Promises;
use steps::{Action, Scope, Step, Value};

const ONE_NODE: &str = "writes of a key through one node take effect in order";
const ANY_NODE: &str = "a write follows what a healthy cluster has committed before it";
const ONLY_RIVALS: &str = "a weak write loses only to a rival";
const STRONG_WINS: &str = "a weak write loses to a strong rival beyond a long partition";

const EXCEPTIONS: [Excuse; 7] = [
    Excuse::ClockSkew,
    Excuse::LateWrite,
    Excuse::WaitEnded,
    Excuse::RestartForgets,
    Excuse::LastOriginLost,
    Excuse::ReplicaState,
    Excuse::FalseMatch,
];

/// The invariant that these requests and the final value of their key violate, if any. Only the
/// last request may be unacknowledged. If several invariants could be the cause, it names one.
pub(crate) fn violation(steps: &[Step], end: &Value, timeline: &Timeline) -> Option<&'static str> {
    if Excuse::NewCluster.applies(steps.first().is_some_and(|first| !timeline.has_rules(first.sent))) {
        return None;
    }
    let is_explained = |excuses: &[Excuse], waived: &[&str]| {
        let search = Search { steps, end, promises: Promises { timeline, excuses }, waived };
        search.completes(&[], &Value::default())
    };
    let mut needed = if is_explained(&[], &[]) { Vec::new() } else { EXCEPTIONS.to_vec() };
    if !is_explained(&needed, &[]) {
        let suspects: [&[&str]; 4] = [&[STRONG_WINS], &[ONE_NODE], &[ANY_NODE], &[ONE_NODE, ANY_NODE]];
        let waived = suspects.into_iter().find(|waived| is_explained(&EXCEPTIONS, waived));
        return Some(waived.map_or(ONLY_RIVALS, |waived| waived[0]));
    }
    for excuse in EXCEPTIONS {
        let others: Vec<Excuse> = needed.iter().copied().filter(|it| *it != excuse).collect();
        if !excuse.applies(!needed.is_empty() && !is_explained(&others, &[])) {
            needed = others;
        }
    }
    None
}

/// A search for an order. Steps are identified by their indexes.
struct Search<'a> {
    steps: &'a [Step],
    end: &'a Value,
    promises: Promises<'a>,
    /// The invariants that it ignores, to find out which one is violated.
    waived: &'a [&'a str],
}

impl Search<'_> {
    /// Whether the remaining steps can lead from this value to the final one.
    fn completes(&self, done: &[usize], value: &Value) -> bool {
        let remaining = || (0..self.steps.len()).filter(|at| !done.contains(at));
        if value == self.end && remaining().all(|at| !self.steps[at].is_acknowledged) {
            return true;
        }
        let is_due =
            |at: &usize| !remaining().any(|it| self.follows(*at, it) || self.is_cut_off_from(*at, it));
        remaining().filter(is_due).any(|at| {
            self.results(at, done, value).iter().any(|next| self.completes(&[done, &[at]].concat(), next))
        })
    }

    fn follows(&self, at: usize, other: usize) -> bool {
        let later = &self.steps[at];
        let earlier = &self.steps[other];
        let invariant = if later.node == earlier.node { ONE_NODE } else { ANY_NODE };
        let is_waived = self.waived.contains(&invariant) && (later.is_weak() || earlier.is_weak());
        other < at && !is_waived && self.promises.follows(later, earlier)
    }

    fn is_cut_off_from(&self, at: usize, other: usize) -> bool {
        !self.waived.contains(&STRONG_WINS)
            && self.promises.is_cut_off_from(&self.steps[at], &self.steps[other])
    }

    /// Whether a weak write is certainly newer than another weak write.
    fn is_newer(&self, at: usize, other: usize) -> bool {
        self.follows(at, other) || self.promises.is_newer(&self.steps[at], &self.steps[other])
    }

    /// The values that a step may leave if it comes next.
    fn results(&self, at: usize, done: &[usize], value: &Value) -> Vec<Value> {
        let step = &self.steps[at];
        let applied = step.action.apply(value);
        match &step.action {
            Action::Read(elements) if *elements != value.elements => return Vec::new(),
            _ if !step.is_weak() => return vec![applied],
            _ if self.must_lose(at, done) => return vec![value.clone()],
            Action::Delete => return self.remainders(at, done, value),
            _ => {}
        }
        let with_days = |days: Option<u8>| Value {
            days: if applied.elements.is_empty() { None } else { days },
            ..applied.clone()
        };
        let mut results: Vec<Value> = self.expiries(at, done, value).into_iter().map(with_days).collect();
        if done.iter().any(|other| self.may_lose(at, *other)) || self.may_misread(at, done, value) {
            results.push(value.clone());
        }
        results.dedup();
        results
    }

    /// The values that a weak deletion may leave: the elements of its rivals, with their expiry.
    fn remainders(&self, at: usize, done: &[usize], value: &Value) -> Vec<Value> {
        let mut results = vec![value.clone()];
        for name in value.elements.keys() {
            let writers =
                || done.iter().copied().filter(|it| self.steps[*it].action.scope() == Scope::Element(*name));
            let without = |mut value: Value| {
                value.elements.remove(name);
                if value.elements.is_empty() {
                    value.days = None;
                }
                value
            };
            let removed: Vec<Value> = results.iter().cloned().map(without).collect();
            results.retain(|_| writers().any(|other| self.may_be_rival(at, other)));
            if !writers().any(|other| self.is_cut_off_from(at, other)) {
                results.extend(removed);
            }
        }
        results.extend(done.iter().any(|other| self.may_lose(at, *other)).then(|| value.clone()));
        results
    }

    fn may_be_rival(&self, at: usize, other: usize) -> bool {
        // A removal spares even an older addition that it has not observed.
        let can_win = !self.steps[other].is_weak()
            || !self.is_newer(at, other)
            || matches!(self.steps[at].action, Action::Remove(_));
        can_win && !self.follows(at, other)
            || self.promises.may_match_falsely(&self.steps[at], &self.steps[other])
    }

    fn may_lose(&self, at: usize, other: usize) -> bool {
        let step = &self.steps[at];
        let rival = &self.steps[other];
        step.competes_with(rival) && self.may_be_rival(at, other)
            || self.promises.may_match_falsely(step, rival)
    }

    fn must_lose(&self, at: usize, done: &[usize]) -> bool {
        let step = &self.steps[at];
        // These may still apply to what weak writes have added since the strong one.
        let is_relative = matches!(step.action, Action::Remove(_)) || step.action.scope() == Scope::Expiry;
        let mut rivals =
            done.iter().rev().take_while(|other| !(is_relative && self.steps[**other].is_weak()));
        rivals.any(|other| step.competes_with(&self.steps[*other]) && self.is_cut_off_from(at, *other))
    }

    /// Whether a weak write may have no effect because its replica had another state.
    fn may_misread(&self, at: usize, done: &[usize], value: &Value) -> bool {
        let step = &self.steps[at];
        let has_expiry = |steps: &[Step]| steps.iter().any(|it| it.action.days().is_some());
        match step.action.scope() {
            // It has found no key, and the value may have been created after all that it follows.
            Scope::Expiry => {
                step.found_nothing
                    && (done.iter().any(|other| !self.follows(at, *other))
                        || self.promises.allows(Excuse::ReplicaState))
            }
            // It has found a permanent value, which has since got an expiry and been deleted.
            _ => {
                self.promises.allows(Excuse::ReplicaState)
                    && at > 0
                    && value.elements.is_empty()
                    && !step.action.replaces()
                    && has_expiry(self.steps)
            }
        }
    }

    /// The expiries that a key may have after a weak write that takes effect.
    fn expiries(&self, at: usize, done: &[usize], value: &Value) -> Vec<Option<u8>> {
        let action = &self.steps[at].action;
        let days_of = |other: usize| self.steps[other].action.days();
        let is_renewal =
            |it: &usize| self.steps[*it].is_weak() && self.steps[*it].action.scope() == Scope::Expiry;
        let mut all = vec![action.apply(value).days];
        let rivals = || done.iter().copied().filter(|it| self.steps[*it].action.scope() == Scope::Expiry);
        if action.replaces() && !value.elements.is_empty() {
            let has_set = |other: &usize| days_of(*other) == value.days;
            let must_yield = |other: usize| {
                self.is_cut_off_from(at, other) || is_renewal(&other) && self.is_newer(other, at)
            };
            all.retain(|_| !rivals().filter(has_set).any(must_yield));
            all.extend(rivals().any(|other| self.may_be_rival(at, other)).then_some(value.days));
        }
        let creates = value.elements.is_empty() && !action.replaces();
        if creates || action.replaces() || action.scope() == Scope::Expiry {
            // A renewal also extends the unresolved writes before it.
            all.extend((at + 1..self.steps.len()).filter(is_renewal).map(days_of));
        }
        if self.promises.allows(Excuse::ReplicaState) && creates {
            all.extend((0..at).map(days_of));
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::steps::Action::{Assign, Increment, Renew, Set};
    use super::*;
    use crate::world::id_of;
    use crate::world::schedule::{Instant, MILLISECOND, SECOND};
    use proto::log::tentative::Origin;
    use proto::request::level::Level::{self, Eventual, Linearizable};

    fn step(at_ms: u64, node: usize, level: Level, action: Action) -> Step {
        Step {
            action,
            text: String::new(),
            level,
            node,
            session: None,
            sent: Instant(at_ms * MILLISECOND),
            ended: Instant((at_ms + 1) * MILLISECOND),
            is_acknowledged: true,
            found_nothing: false,
            is_script_without_keys: false,
            origin: level.is_weak().then(|| Origin::first_of(id_of(node))),
        }
    }

    /// The verdict if node 2 is isolated from second 5 to second 10.
    fn verdict(steps: &[Step], elements: &[(u8, i64)], days: Option<u8>) -> Option<&'static str> {
        let timeline = Timeline::with_partition(Instant(5 * SECOND)..Instant(10 * SECOND));
        violation(steps, &Value { elements: elements.iter().copied().collect(), days }, &timeline)
    }

    #[test]
    fn the_winner_of_two_assignments_depends_on_their_nodes_and_the_partition() {
        for (strong_ms, node, weak_ms, expected) in [
            (2_000, 0, 2_001, [Some(ANY_NODE), None]),
            (4_990, 0, 4_999, [None, None]),
            (4_990, 2, 5_001, [Some(ONE_NODE), None]),
            (2_000, 0, 7_000, [Some(ANY_NODE), None]),
            (5_010, 0, 5_020, [None, Some(STRONG_WINS)]),
            (7_000, 0, 9_990, [None, Some(STRONG_WINS)]),
        ] {
            let steps =
                [step(strong_ms, node, Linearizable, Set(1, None)), step(weak_ms, 2, Eventual, Set(2, None))];
            assert_eq!([1, 2].map(|end| verdict(&steps, &[(0, end)], None)), expected, "{steps:?}");
        }
    }

    #[test]
    fn only_a_strong_write_of_another_node_may_overtake_a_weak_one() {
        for (node, expected) in [(0, Some(ONE_NODE)), (1, None)] {
            let steps = [step(2_000, 0, Eventual, Set(5, None)), step(2_001, node, Linearizable, Increment)];
            assert_eq!([1, 6].map(|end| verdict(&steps, &[(0, end)], None)), [expected, None]);
        }
    }

    #[test]
    fn a_strong_write_passes_a_forwarded_weak_one_at_once_only_after_a_failed_wait_of_its_node() {
        let at = |ms| Instant(ms * MILLISECOND);
        let cases = [
            (1, 0, 7_000, true),
            (1, 1, 7_000, false),
            (1, 0, 6_500, false),
            // The node has stored the weak write itself.
            (0, 0, 7_000, false),
        ];
        for (origin, waiting_node, wait_ended_ms, may_pass) in cases {
            let mut timeline = Timeline::with_partition(at(5_000)..at(10_000));
            timeline.note_strong_request(waiting_node, at(6_000), at(wait_ended_ms));
            let origin = Some(Origin::first_of(id_of(origin)));
            let weak = Step { origin, ..step(7_001, 0, Eventual, Increment) };
            let strong = step(7_002, 0, Linearizable, Set(5, None));
            let promises = Promises { timeline: &timeline, excuses: &[Excuse::WaitEnded] };
            assert_eq!(!promises.follows(&strong, &weak), may_pass, "{weak:?}, {wait_ended_ms} ms");
        }
    }

    #[test]
    fn another_field_and_a_renewal_are_no_rivals() {
        let fields = [step(6_000, 0, Linearizable, Assign(0, 1)), step(7_000, 2, Eventual, Assign(1, 2))];
        assert_eq!(verdict(&fields, &[(0, 1), (1, 2)], None), None);
        assert_eq!(verdict(&fields, &[(0, 1)], None), Some(ONLY_RIVALS));
        let renewal = [
            step(2_000, 0, Linearizable, Set(1, None)),
            step(6_000, 2, Eventual, Set(2, Some(1))),
            step(7_000, 0, Eventual, Renew(9)),
        ];
        assert_eq!(verdict(&renewal, &[(0, 2)], Some(9)), None);
        assert!(verdict(&renewal, &[(0, 1)], Some(9)).is_some());
        assert!(verdict(&renewal, &[(0, 2)], Some(1)).is_some());
    }
}
