//! Operations of unknown outcome in the search. Each may have taken effect once, at any time after
//! it began.
//!
//! Three rules avoid trying them in every order:
//! * Operations with the same action form one *kind* and are used in invocation order. The earliest
//!   can substitute for any other.
//! * One is tried only if a reply that may come next could use the resulting state
//!   (`CandidateStates`), directly or through other operations.
//! * All values that no reply depends on count as one value.
//!
//! Not here: when they may be used (`walk`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::register::{Action, Operation, State};

/// The states that the next replies could use.
#[derive(Debug, Default)]
pub(super) struct CandidateStates {
    /// Any value, if it is another one.
    any: bool,
    absent: bool,
    values: BTreeSet<Arc<str>>,
}

impl CandidateStates {
    /// Adds the states that a completed operation could use.
    pub(super) fn by(&mut self, action: &Action) {
        let mut state = |state: &State| match state {
            Some(value) => drop(self.values.insert(value.clone())),
            None => self.absent = true,
        };
        match action {
            Action::Get { seen } => state(seen),
            Action::Cas { expect, swapped: true, .. } => state(expect),
            Action::Cas { swapped: false, .. } | Action::Incr { .. } | Action::Append { .. } => {
                self.any = true;
                self.absent = true;
            }
            Action::Del { found: true } => self.any = true,
            Action::Del { found: false } => self.absent = true,
            Action::Set { .. } | Action::Erase => {}
        }
    }
}

/// The kinds with used operations, and how many of each.
pub(super) type Used = Box<[(usize, usize)]>;

struct Kind {
    action: Action,
    /// When its members began, oldest first.
    begun_ns: Vec<u64>,
    used: usize,
    /// Whether a reply depends on exactly the value that it leaves.
    is_asked_for: bool,
}

/// All operations of unknown outcome, by kind.
pub(super) struct Guesses {
    kinds: Vec<Kind>,
    /// By value, the kinds that leave it.
    makers: BTreeMap<Arc<str>, Vec<usize>>,
    /// Deletions.
    erasers: Vec<usize>,
    /// Whether there are kinds that compute the new value from the old one.
    compute: bool,
    /// Whether there are kinds that expect an absent key.
    expect_absence: bool,
}

impl Guesses {
    /// Collects the operations of unknown outcome.
    pub(super) fn new(operations: &[Operation]) -> Guesses {
        let computes = |op: &Operation| matches!(op.action, Action::Incr { .. } | Action::Append { .. });
        let plain = !operations.iter().any(computes);
        let asked_for: BTreeSet<&str> = operations
            .iter()
            .filter_map(|op| match &op.action {
                Action::Get { seen: state } | Action::Cas { expect: state, .. } => state.as_deref(),
                _ => None,
            })
            .collect();
        let mut unread_value: Option<Arc<str>> = None;
        let mut kinds: BTreeMap<Action, Vec<u64>> = BTreeMap::new();
        for op in operations.iter().filter(|op| op.is_unknown()) {
            let mut action = op.action.clone();
            match &mut action {
                Action::Set { value } | Action::Cas { value, .. }
                    if plain && !asked_for.contains(&**value) =>
                {
                    *value = unread_value.get_or_insert_with(|| value.clone()).clone();
                }
                Action::Incr { result, .. } | Action::Append { result, .. } => *result = None,
                _ => {}
            }
            kinds.entry(action).or_default().push(op.invoke_ns);
        }
        let mut guesses = Guesses {
            kinds: Vec::with_capacity(kinds.len()),
            makers: BTreeMap::new(),
            erasers: Vec::new(),
            compute: false,
            expect_absence: false,
        };
        for (number, (action, mut begun_ns)) in kinds.into_iter().enumerate() {
            begun_ns.sort_unstable();
            match &action {
                Action::Set { value } | Action::Cas { value, .. } => {
                    guesses.makers.entry(value.clone()).or_default().push(number);
                }
                Action::Del { .. } | Action::Erase => guesses.erasers.push(number),
                Action::Incr { .. } | Action::Append { .. } | Action::Get { .. } => guesses.compute = true,
            }
            guesses.expect_absence |= matches!(action, Action::Cas { expect: None, .. });
            let is_asked_for = match &action {
                Action::Set { value } | Action::Cas { value, .. } => asked_for.contains(&**value),
                _ => false,
            };
            guesses.kinds.push(Kind { action, begun_ns, used: 0, is_asked_for });
        }
        guesses
    }

    /// The kinds that could lead to a wanted state, directly or through each other.
    pub(super) fn that_help(&self, mut wanted: CandidateStates) -> Vec<usize> {
        if self.compute && (wanted.any || !wanted.values.is_empty()) {
            wanted.any = true;
            wanted.absent = true;
        }
        if wanted.any {
            let all = (0..self.kinds.len()).filter(|kind| {
                wanted.absent || self.expect_absence || self.erasers.binary_search(kind).is_err()
            });
            return all.collect();
        }
        let mut helpful = BTreeSet::new();
        let mut open: Vec<Arc<str>> = wanted.values.into_iter().collect();
        while let Some(value) = open.pop() {
            for &kind in self.makers.get(&value).into_iter().flatten() {
                if !helpful.insert(kind) {
                    continue;
                }
                match &self.kinds[kind].action {
                    Action::Cas { expect: Some(value), .. } => open.push(value.clone()),
                    Action::Cas { expect: None, .. } => wanted.absent = true,
                    _ => {}
                }
            }
        }
        if wanted.absent {
            helpful.extend(&self.erasers);
        }
        helpful.into_iter().collect()
    }

    /// The action of the next operation of a kind, if there is one that had begun by `until_ns`.
    pub(super) fn next(&self, kind: usize, until_ns: u64) -> Option<&Action> {
        let kind = &self.kinds[kind];
        kind.begun_ns.get(kind.used).filter(|begun_ns| **begun_ns <= until_ns).map(|_| &kind.action)
    }

    /// The order in which kinds are used up. A value that no reply depends on goes first. So does
    /// an operation that has an effect in one state only, before one that fits all states.
    pub(super) fn missed(&self, kind: usize) -> (bool, bool) {
        let kind = &self.kinds[kind];
        (kind.is_asked_for, !matches!(kind.action, Action::Cas { .. }))
    }

    pub(super) fn take_out(&mut self, kind: usize) {
        self.kinds[kind].used += 1;
    }

    pub(super) fn put_back(&mut self, kind: usize) {
        self.kinds[kind].used -= 1;
    }

    /// The operations that are used now.
    pub(super) fn used(&self) -> Used {
        let used = self.kinds.iter().enumerate().filter(|(_, kind)| kind.used > 0);
        used.map(|(number, kind)| (number, kind.used)).collect()
    }

    /// Whether all of these are used now, and perhaps more.
    pub(super) fn have_used(&self, used: &Used) -> bool {
        used.iter().all(|(kind, count)| self.kinds[*kind].used >= *count)
    }
}
