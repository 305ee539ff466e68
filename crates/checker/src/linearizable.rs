//! The version checker: checks that the history of one key is linearizable in version order.
//!
//! Every reply carries the version that it wrote or read, so the order is given. One pass over the
//! operations, sorted by version, checks that:
//!
//! 1. The versions of writes are unique.
//! 2. Each reply is possible in the state that the key had at that point.
//! 3. The order respects real time: no operation is ordered after one that began after it
//!    completed.
//!
//! Sorting is the only step that is not linear.
//!
//! A read is ordered after the write of its version and before the next write. A reply about an
//! absent key, including a failed CAS, has the version of its slot's newest deletion, which may be
//! another key's. It is ordered after every write of this key up to that version. Several such
//! replies with no write between them may be in any order.
//!
//! An operation of unknown outcome may take effect once at any time after it began, or never. It is
//! placed only if an observed state has no other explanation (`hidden`). If several explanations
//! consume different operations, all are tracked in parallel. Beyond a limit, only those that
//! consume the fewest are kept. One that reaches the end still proves the history legal; if none
//! does, the verdict is *undecided*.
//!
//! Invariants: *legal* means that a legal order exists, so a brute-force search must find one too.
//! *Violation* means that no placement of the unknown operations works. The checker is stricter
//! than linearizability in one way: the order must be the version order, as the store guarantees.
//!
//! Not here: keys whose replies lack versions (undecided; `search` checks them), and the other
//! levels.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::hidden::{
    Chain, Effort, Hidden, Newest, OutOfEffort, Used, Window, exact_states_of_number, exact_states_of_text,
};
use crate::register::{Action, DisplayValue, Operation, State, number};
use crate::verdict::{Rule, Verdict, Violation};

/// The maximum number of explanations tracked in parallel.
const MAX_CANDIDATES: usize = 512;

/// How many it keeps when there are more.
const KEPT_CANDIDATES: usize = 64;

/// The maximum number of counters across all explanations. Each explanation has one counter per
/// kind of unknown operation, so many kinds allow fewer explanations.
const MAX_COUNTERS: usize = 32 * 1024;

/// Checks the operations of one key that began absent.
pub fn check(operations: &[Operation]) -> Verdict {
    let unversioned = operations.iter().find(|op| !op.is_unknown() && op.version.is_none());
    if let Some(op) = unversioned {
        return Verdict::Undecided(format!("line {} is ok but has no `version`", op.line));
    }
    match (Walk { operations, groups: groups(operations) }).walk() {
        Ok(()) => Verdict::Legal,
        Err(Stop::Violation(violation)) => Verdict::Violation(violation),
        Err(Stop::OutOfEffort) => Verdict::Undecided(
            "operations of unknown outcome can explain the replies in too many ways to check them all".into(),
        ),
    }
}

/// The completed operations of one version.
struct Group {
    version: u64,
    writers: Vec<usize>,
    observers: Vec<usize>,
    /// The earliest reply in this group or a later one. Operations ordered before it must have
    /// begun by then.
    deadline_ns: u64,
}

/// One explanation of everything so far.
#[derive(Clone)]
struct Candidate {
    state: State,
    used: Used,
    /// The operation that began last, of those up to and including the last write.
    before_write: Newest,
    /// The operation that began last, of all so far.
    so_far: Newest,
    /// The index of the last write, if there is one.
    writer: Option<usize>,
}

enum Stop {
    Violation(Box<Violation>),
    OutOfEffort,
}

impl From<OutOfEffort> for Stop {
    fn from(_: OutOfEffort) -> Stop {
        Stop::OutOfEffort
    }
}

/// An operation that completed before `behind` began, but is ordered after it.
#[derive(Clone, Copy)]
struct TooLate {
    operation: usize,
    behind: usize,
}

struct Walk<'a> {
    operations: &'a [Operation],
    groups: Vec<Group>,
}

fn groups(operations: &[Operation]) -> Vec<Group> {
    let mut by_version: BTreeMap<u64, Group> = BTreeMap::new();
    for (index, op) in operations.iter().enumerate().filter(|(_, op)| !op.is_unknown()) {
        let version = op.version.unwrap_or_default();
        let group = by_version.entry(version).or_insert_with(|| Group {
            version,
            writers: Vec::new(),
            observers: Vec::new(),
            deadline_ns: u64::MAX,
        });
        group.deadline_ns = group.deadline_ns.min(op.end_ns());
        if op.action.writes() { group.writers.push(index) } else { group.observers.push(index) }
    }
    let mut groups: Vec<Group> = by_version.into_values().collect();
    let mut deadline_ns = u64::MAX;
    for group in groups.iter_mut().rev() {
        deadline_ns = deadline_ns.min(group.deadline_ns);
        group.deadline_ns = deadline_ns;
    }
    groups
}

impl Walk<'_> {
    fn walk(&self) -> Result<(), Stop> {
        self.check_versions_of_writes()?;
        let hidden = Hidden::new(self.operations, &self.orphans());
        let mut effort = Effort::new(self.operations.len());
        let mut candidates = vec![Candidate {
            state: None,
            used: hidden.unused(),
            before_write: None,
            so_far: None,
            writer: None,
        }];
        let mut previous_version = 0;
        for group in &self.groups {
            let mut next = Vec::new();
            let mut too_late = None;
            for candidate in &candidates {
                self.step(
                    group,
                    previous_version,
                    candidate,
                    &hidden,
                    &mut effort,
                    &mut next,
                    &mut too_late,
                )?;
            }
            if next.is_empty() {
                return Err(if effort.complete {
                    self.violation(group, &candidates[0], too_late)
                } else {
                    Stop::OutOfEffort
                });
            }
            candidates = without_worse(next);
            let most =
                (MAX_COUNTERS / candidates[0].used.len().max(1)).clamp(KEPT_CANDIDATES, MAX_CANDIDATES);
            if candidates.len() > most {
                effort.complete = false;
                candidates
                    .sort_by_cached_key(|candidate| (candidate.used.iter().sum::<u32>(), candidate.so_far));
                candidates.truncate(KEPT_CANDIDATES);
            }
            previous_version = group.version;
        }
        Ok(())
    }

    fn check_versions_of_writes(&self) -> Result<(), Stop> {
        for group in &self.groups {
            if let [first, second, ..] = group.writers[..] {
                let explanation = format!("two writes of one key claim version {}", group.version);
                return Err(self.stop(Rule::VersionsAreUnique, explanation, [first, second]));
            }
            if group.version == 0
                && let Some(first) = group.writers.first()
            {
                let explanation =
                    "a write claims version 0, which means that nothing was ever written".to_owned();
                return Err(self.stop(Rule::VersionsAreUnique, explanation, [*first]));
            }
        }
        Ok(())
    }

    /// Values that were read at versions which no acknowledged write made, with the first such
    /// version of each.
    fn orphans(&self) -> BTreeMap<Arc<str>, u64> {
        let mut orphans = BTreeMap::new();
        for group in self.groups.iter().filter(|group| group.writers.is_empty()) {
            if let Some(Some(seen)) = self.seen(group) {
                orphans.entry(seen.clone()).or_insert(group.version);
            }
        }
        orphans
    }

    /// The reply of a read of this version, if there was one.
    fn seen(&self, group: &Group) -> Option<&State> {
        group.observers.iter().find_map(|observer| match &self.operations[*observer].action {
            Action::Get { seen } => Some(seen),
            _ => None,
        })
    }

    /// Advances one explanation by one version, and adds every resulting explanation to `next`.
    #[allow(clippy::too_many_arguments)] // one call, one loop; a struct for it would only rename the arguments
    fn step(
        &self,
        group: &Group,
        previous_version: u64,
        candidate: &Candidate,
        hidden: &Hidden,
        effort: &mut Effort,
        next: &mut Vec<Candidate>,
        too_late: &mut Option<TooLate>,
    ) -> Result<(), Stop> {
        let free = group.version - previous_version;
        let mut push = |chain: Chain, writer: Option<usize>| {
            match self.follow(group, candidate, chain, writer) {
                Ok(candidate) => next.push(candidate),
                Err(late) => *too_late = too_late.or(Some(late)),
            };
        };
        let window = |shortest, longest| Window {
            shortest,
            longest,
            deadline_ns: group.deadline_ns,
            version: Some(group.version),
        };

        if let Some(&writer) = group.writers.first() {
            let action = &self.operations[writer].action;
            let fits = |state: &State| {
                action.check_reply(state).is_some_and(|after| self.all_replies_fit(group, &after))
            };
            // The version itself is the writer's. Only those between are free.
            let between = window(0, free - 1);
            let chains = match self.states_before(action, group) {
                Some(targets) => {
                    let mut chains = Vec::new();
                    for target in targets.iter().filter(|target| fits(target)) {
                        chains.extend(hidden.chains_to(
                            &candidate.state,
                            &candidate.used,
                            target,
                            &between,
                            effort,
                        )?);
                    }
                    chains
                }
                // The state before a blind write does not affect the result, so the shortest chain
                // is enough.
                None if matches!(action, Action::Set { .. } | Action::Del { .. } | Action::Erase) => {
                    let longest = if fits(&candidate.state) { 0 } else { 1.min(free - 1) };
                    hidden.chains_from(
                        &candidate.state,
                        &candidate.used,
                        fits,
                        &window(0, longest),
                        effort,
                    )?
                }
                None => hidden.chains_from(&candidate.state, &candidate.used, fits, &between, effort)?,
            };
            for chain in chains {
                push(chain, Some(writer));
            }
            return Ok(());
        }

        let fits = |state: &State| self.all_replies_fit(group, state);
        if fits(&None) {
            let chains =
                hidden.chains_to(&candidate.state, &candidate.used, &None, &window(0, free), effort)?;
            for chain in chains {
                push(chain, None);
            }
        }
        // No acknowledged write made this version, and it has a value. So a hidden write made
        // exactly this version.
        let chains = match self.seen(group) {
            Some(seen @ Some(_)) if fits(seen) => {
                hidden.chains_to(&candidate.state, &candidate.used, seen, &window(1, free), effort)?
            }
            None if group
                .observers
                .iter()
                .all(|&op| matches!(self.operations[op].action, Action::Cas { .. })) =>
            {
                let present = |state: &State| state.is_some() && fits(state);
                hidden.chains_from(&candidate.state, &candidate.used, present, &window(1, free), effort)?
            }
            _ => Vec::new(),
        };
        for chain in chains {
            push(chain, None);
        }
        Ok(())
    }

    /// The states that a write must have found, if its reply or a read of its version determines
    /// them.
    fn states_before(&self, action: &Action, group: &Group) -> Option<Vec<State>> {
        match action {
            Action::Cas { expect, .. } => Some(vec![expect.clone()]),
            Action::Incr { delta, result } => {
                let sum = match (result, self.seen(group)) {
                    (Some(result), _) => *result,
                    (None, Some(seen @ Some(_))) => number(seen)?,
                    (None, _) => return None,
                };
                Some(sum.checked_sub(*delta).map_or(Vec::new(), exact_states_of_number))
            }
            Action::Append { suffix, .. } => {
                let seen = self.seen(group)?.as_deref()?;
                Some(seen.strip_suffix(&**suffix).map_or(Vec::new(), exact_states_of_text))
            }
            Action::Get { .. } | Action::Set { .. } | Action::Del { .. } | Action::Erase => None,
        }
    }

    fn all_replies_fit(&self, group: &Group, state: &State) -> bool {
        group.observers.iter().all(|&observer| self.operations[observer].action.check_reply(state).is_some())
    }

    /// Returns the explanation after this group, if real time allows it.
    fn follow(
        &self,
        group: &Group,
        candidate: &Candidate,
        chain: Chain,
        writer: Option<usize>,
    ) -> Result<Candidate, TooLate> {
        let mut after = Candidate {
            state: chain.after,
            used: chain.used,
            before_write: candidate.before_write,
            so_far: candidate.so_far,
            writer: candidate.writer,
        };
        if chain.last.is_some() {
            after.so_far = after.so_far.max(chain.newest);
            after.before_write = after.so_far;
            after.writer = chain.last;
        }
        if let Some(writer) = writer {
            self.check_time(writer, after.so_far)?;
            let op = &self.operations[writer];
            after.state =
                op.action.check_reply(&after.state).expect("the chain was chosen to fit the writer");
            after.so_far = after.so_far.max(Some((op.invoke_ns, writer)));
            after.before_write = after.so_far;
            after.writer = Some(writer);
        }
        for &observer in &group.observers {
            self.check_time(observer, after.before_write)?;
            after.so_far = after.so_far.max(Some((self.operations[observer].invoke_ns, observer)));
        }
        Ok(after)
    }

    fn check_time(&self, operation: usize, before: Newest) -> Result<(), TooLate> {
        match before {
            Some((begun_ns, behind)) if self.operations[operation].end_ns() < begun_ns => {
                Err(TooLate { operation, behind })
            }
            _ => Ok(()),
        }
    }

    fn stop(&self, rule: Rule, explanation: String, indexes: impl IntoIterator<Item = usize>) -> Stop {
        let indexes: BTreeSet<usize> = indexes.into_iter().collect();
        let operations = indexes.into_iter().map(|index| self.operations[index].clone()).collect();
        Stop::Violation(Box::new(Violation { rule, explanation, operations }))
    }

    fn line(&self, index: usize) -> usize {
        self.operations[index].line
    }

    /// Builds the violation for a group that no explanation can pass.
    fn violation(&self, group: &Group, candidate: &Candidate, too_late: Option<TooLate>) -> Stop {
        if let Some(TooLate { operation, behind }) = too_late {
            let explanation = format!(
                "line {} completed before line {} began, but their versions order it after that line",
                self.line(operation),
                self.line(behind),
            );
            return self.stop(Rule::RealTime, explanation, [operation, behind]);
        }
        let held = match candidate.writer {
            Some(writer) => format!("{} (line {})", DisplayValue(&candidate.state), self.line(writer)),
            None => "nothing yet".to_owned(),
        };
        let version = group.version;
        let mut indexes: Vec<usize> = candidate.writer.into_iter().collect();
        let explanation = if let Some(&writer) = group.writers.first() {
            indexes.push(writer);
            let after = self.operations[writer].action.check_reply(&candidate.state);
            let odd = after.as_ref().and_then(|after| self.misfit(group, after));
            if let (Some(odd), Some(after)) = (odd, after) {
                indexes.push(odd);
                format!(
                    "line {} has an impossible result: line {} wrote version {version} and left {}",
                    self.line(odd),
                    self.line(writer),
                    DisplayValue(&after),
                )
            } else {
                format!(
                    "line {} has an impossible result at version {version}: the key held {held}, and no write of \
                     unknown outcome that had begun in time explains the difference",
                    self.line(writer),
                )
            }
        } else {
            let odd = self.misfit(group, &None).unwrap_or(group.observers[0]);
            indexes.push(odd);
            let op = &self.operations[odd];
            let maker = self.operations.iter().position(|other| match (&op.action, &other.action) {
                (
                    Action::Get { seen: Some(seen) },
                    Action::Set { value } | Action::Cas { value, swapped: true, .. },
                ) => seen == value,
                _ => false,
            });
            let hint = match maker {
                Some(maker) => {
                    indexes.push(maker);
                    match self.operations[maker].version {
                        Some(made) => {
                            format!("; line {} wrote that value, at version {made}", self.line(maker))
                        }
                        None => {
                            format!(
                                "; line {} may have written that value, but began too late or accounts for another version",
                                self.line(maker)
                            )
                        }
                    }
                }
                None => String::new(),
            };
            format!(
                "line {} has an impossible result at version {version}: the key held {held}, no acknowledged write created this \
                 version, and no write of unknown outcome that had begun in time explains it{hint}",
                op.line,
            )
        };
        self.stop(Rule::Legality, explanation, indexes)
    }

    /// An observer that cannot have given its reply in `state`.
    fn misfit(&self, group: &Group, state: &State) -> Option<usize> {
        group.observers.iter().copied().find(|&op| self.operations[op].action.check_reply(state).is_none())
    }
}

/// Drops dominated explanations. One dominates another if it has the same state, has consumed no
/// more operations, and has none that began later.
fn without_worse(candidates: Vec<Candidate>) -> Vec<Candidate> {
    /// Comparing all pairs is worth it only while there are few.
    const MAX_PAIRED: usize = 128;
    if candidates.len() == 1 {
        return candidates;
    }
    let begun = |newest: Newest| newest.map(|(time_ns, _)| time_ns);
    let mut kept: Vec<Candidate> = Vec::new();
    let paired = candidates.len() <= MAX_PAIRED;
    let mut seen = BTreeSet::new();
    for candidate in candidates {
        if !seen.insert((
            candidate.state.clone(),
            candidate.used.clone(),
            begun(candidate.before_write),
            begun(candidate.so_far),
        )) {
            continue;
        }
        let better = |a: &Candidate, b: &Candidate| {
            a.state == b.state
                && begun(a.before_write) <= begun(b.before_write)
                && begun(a.so_far) <= begun(b.so_far)
                && a.used.iter().zip(&b.used).all(|(a, b)| a <= b)
        };
        if paired {
            if kept.iter().any(|other| better(other, &candidate)) {
                continue;
            }
            kept.retain(|other| !better(&candidate, other));
        }
        kept.push(candidate);
    }
    kept
}
