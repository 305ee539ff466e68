//! The Wing and Gong search, with Lowe's cache of failed states. Its lists remove an operation in
//! constant time.
//!
//! The search places one operation at a time. An operation may come next if no unplaced operation
//! completed before it began, and if its reply is possible in the key's state. If none may, the
//! search backtracks.
//!
//! Four rules prune the choices without ever excluding the only legal order:
//! * A reply that changes neither the value nor the bounds of its version is placed as soon as it
//!   fits.
//! * Versions increase, so only the versioned write with the lowest version can come next, and only
//!   when no reply with an older version remains. No reply with its version or a newer one precedes
//!   it.
//! * An operation of unknown outcome is tried last, and the next operation must use the resulting
//!   state. Otherwise it need not have happened.
//! * If the search has already failed with the same operations placed, the same state, and no more
//!   unknown operations consumed, it fails again.
//!
//! A 128-bit checksum represents the set of placed operations. A collision is less likely than a
//! memory fault.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::guesses::{CandidateStates, Guesses, Used};
use super::order::Order;
use super::state::VersionedState;
use crate::register::{Action, Operation, State};

/// The steps and bytes that are left.
#[derive(Debug)]
pub(super) struct Budget {
    pub(super) steps: u64,
    pub(super) bytes: u64,
}

/// Whether there is a legal order, or `None` if the budget ran out first.
pub(super) fn exists_legal_order(operations: &[Operation], budget: &mut Budget) -> Option<bool> {
    Walk::new(operations).walk(budget)
}

#[derive(Clone, Copy)]
enum Placed {
    /// A completed operation, by its place.
    Completed(usize),
    /// An operation of unknown outcome, by its kind.
    Guessed(usize),
}

/// The state of the search, besides the operations that are placed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Now {
    key: VersionedState,
    /// The last operation was a guess, and no other has used its state yet.
    is_idle: bool,
}

/// A choice point of the search.
struct Fork {
    now: Now,
    /// How many operations were placed by then.
    placed: usize,
    /// The operations that may come next, the likeliest last.
    ways: Vec<(Placed, Now)>,
    /// Whether `ways` already has the guesses.
    guessed: bool,
}

struct Walk<'a> {
    completed: Vec<&'a Operation>,
    guesses: Guesses,
    /// All completed operations, by the time of their replies.
    by_end: Order,
    /// Writes with a version, by that version.
    writes: Order,
    /// Replies with a version that changed nothing, by that version.
    versions_seen: Order,
    /// All operations but `writes`, by the time at which they began.
    others: Order,
    left: usize,
    /// The sum of the placed operations.
    sum: u128,
    trail: Vec<Placed>,
    failed: BTreeMap<Point, Vec<Failed>>,
}

/// The placed operations, and the key's state after them.
type Point = (u128, State, Option<u64>, bool);

/// A state from which the search failed.
struct Failed {
    bounds: (u64, u64),
    used: Used,
}

/// The fixed pseudo-random bits that an index contributes to the checksum.
fn weight(place: usize) -> u128 {
    let mix = |seed: u64| {
        let mut bits = seed.wrapping_mul(0x9E37_79B9_7F4A_7C15);
        bits = (bits ^ (bits >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        bits = (bits ^ (bits >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        bits ^ (bits >> 31)
    };
    let place = 2 * place as u64 + 1;
    (u128::from(mix(place)) << 64) | u128::from(mix(place + 1))
}

/// Whether the operation leaves the same state whatever was there.
fn is_blind(action: &Action) -> bool {
    matches!(action, Action::Set { .. } | Action::Erase)
}

impl<'a> Walk<'a> {
    fn new(operations: &'a [Operation]) -> Walk<'a> {
        let completed: Vec<&Operation> = operations.iter().filter(|op| !op.is_unknown()).collect();
        let size = completed.len();
        let sorted = |is_in: &dyn Fn(&Operation) -> bool, by: &dyn Fn(&Operation) -> u64| {
            let mut places: Vec<usize> = (0..size).filter(|place| is_in(completed[*place])).collect();
            places.sort_by_key(|place| by(completed[*place]));
            Order::new(size, places)
        };
        let is_versioned_write = |op: &Operation| op.action.writes() && op.version.is_some();
        let version = |op: &Operation| op.version.unwrap_or_default();
        Walk {
            guesses: Guesses::new(operations),
            by_end: sorted(&|_| true, &Operation::end_ns),
            writes: sorted(&is_versioned_write, &version),
            versions_seen: sorted(&|op| !op.action.writes() && op.version.is_some(), &version),
            others: sorted(&|op| !is_versioned_write(op), &|op| op.invoke_ns),
            left: size,
            sum: 0,
            trail: Vec::with_capacity(size),
            failed: BTreeMap::new(),
            completed,
        }
    }

    fn walk(&mut self, budget: &mut Budget) -> Option<bool> {
        let mut forks: Vec<Fork> = Vec::new();
        let mut now = Now { key: VersionedState::absent(), is_idle: false };
        loop {
            self.place_what_changes_nothing(&mut now);
            if self.left == 0 {
                return Some(true);
            }
            let is_known = self.has_failed(&now);
            let ways = if is_known { Vec::new() } else { self.replies(&now) };
            forks.push(Fork { now, placed: self.trail.len(), ways, guessed: is_known });
            now = loop {
                let Some(fork) = forks.last_mut() else { return Some(false) };
                budget.steps = budget.steps.checked_sub(1)?;
                if let Some((placed, next)) = fork.ways.pop() {
                    self.take_back(fork.placed);
                    self.place(placed);
                    break next;
                }
                self.take_back(fork.placed);
                if !fork.guessed {
                    fork.guessed = true;
                    fork.ways = self.ways_by_guess(&fork.now, budget)?;
                    continue;
                }
                let fork = forks.pop()?;
                self.remember(&fork.now, budget)?;
            };
        }
    }

    /// The earliest reply of those still to be placed. An operation that began later cannot come
    /// next.
    fn until_ns(&self) -> u64 {
        self.by_end.first().map_or(u64::MAX, |place| self.completed[place].end_ns())
    }

    /// Those of `others` that may come next by their times.
    fn others_that_may(&self) -> impl Iterator<Item = usize> {
        let until_ns = self.until_ns();
        let all = std::iter::successors(self.others.first(), |place| self.others.after(*place));
        all.take_while(move |place| self.completed[*place].invoke_ns <= until_ns)
    }

    /// The write with a version that may come next.
    fn write_that_may(&self) -> Option<usize> {
        let place = self.writes.first()?;
        let write = self.completed[place];
        let is_too_new =
            self.versions_seen.first().is_some_and(|seen| self.completed[seen].version < write.version);
        (!is_too_new && write.invoke_ns <= self.until_ns()).then_some(place)
    }

    fn place_what_changes_nothing(&mut self, now: &mut Now) {
        let mut next = self.others.first();
        while let Some(place) = next {
            let op = self.completed[place];
            if op.invoke_ns > self.until_ns() {
                break;
            }
            next = self.others.after(place);
            let fits = !op.action.writes() && op.action.check_reply(&now.key.state).is_some();
            if fits && now.key.observed(op.version).as_ref() == Some(&now.key) {
                self.place(Placed::Completed(place));
                now.is_idle = false;
            }
        }
    }

    /// The completed operations that may come next. A reply that fixes a version is likelier than a
    /// write.
    fn replies(&self, now: &Now) -> Vec<(Placed, Now)> {
        let mut writes = Vec::new();
        let mut seen = Vec::new();
        let next_version = self.writes.first().and_then(|place| self.completed[place].version);
        let is_for_later = |op: &Operation| {
            !op.action.writes()
                && next_version.is_some_and(|next| op.version.is_some_and(|seen| seen >= next))
        };
        for place in self.others_that_may().chain(self.write_that_may()) {
            let op = self.completed[place];
            if (now.is_idle && is_blind(&op.action)) || is_for_later(op) {
                continue;
            }
            let Some(state) = op.action.check_reply(&now.key.state) else { continue };
            let (ways, key) = if op.action.writes() {
                (&mut writes, now.key.written(state, op.version))
            } else {
                (&mut seen, now.key.observed(op.version))
            };
            ways.extend(key.map(|key| (Placed::Completed(place), Now { key, is_idle: false })));
        }
        writes.reverse();
        writes.extend(seen.into_iter().rev());
        writes
    }

    /// The operations of unknown outcome that may come next and could help.
    fn ways_by_guess(&self, now: &Now, budget: &mut Budget) -> Option<Vec<(Placed, Now)>> {
        let mut wanted = CandidateStates::default();
        for place in self.others_that_may().chain(self.write_that_may()) {
            wanted.by(&self.completed[place].action);
        }
        let kinds = self.guesses.that_help(wanted);
        budget.steps = budget.steps.checked_sub(kinds.len() as u64)?;
        let until_ns = self.until_ns();
        let mut ways = Vec::new();
        for kind in kinds.into_iter().rev() {
            let Some(action) = self.guesses.next(kind, until_ns) else { continue };
            let erases = matches!(action, Action::Del { .. } | Action::Erase);
            if (now.is_idle && (erases || is_blind(action))) || (erases && now.key.state.is_none()) {
                continue;
            }
            let key = action.effect(&now.key.state).and_then(|state| now.key.written(state, None));
            ways.extend(key.map(|key| (Placed::Guessed(kind), Now { key, is_idle: true })));
        }
        // The search tries the last one first.
        ways.sort_by_key(|(placed, _)| match placed {
            Placed::Guessed(kind) => Some(Reverse(self.guesses.missed(*kind))),
            Placed::Completed(_) => None,
        });
        Some(ways)
    }

    fn place(&mut self, placed: Placed) {
        match placed {
            Placed::Completed(place) => {
                for order in [&mut self.by_end, &mut self.writes, &mut self.versions_seen, &mut self.others] {
                    order.take_out(place);
                }
                self.left -= 1;
                self.sum ^= weight(place);
            }
            Placed::Guessed(kind) => self.guesses.take_out(kind),
        }
        self.trail.push(placed);
    }

    /// Backtracks until `left` operations are placed.
    fn take_back(&mut self, left: usize) {
        while self.trail.len() > left {
            match self.trail.pop() {
                Some(Placed::Completed(place)) => {
                    for order in
                        [&mut self.by_end, &mut self.writes, &mut self.versions_seen, &mut self.others]
                    {
                        order.put_back(place);
                    }
                    self.left += 1;
                    self.sum ^= weight(place);
                }
                Some(Placed::Guessed(kind)) => self.guesses.put_back(kind),
                None => {}
            }
        }
    }

    fn point(&self, now: &Now) -> Point {
        let (value, version) = now.key.value_and_version();
        (self.sum, value, version, now.is_idle)
    }

    fn has_failed(&self, now: &Now) -> bool {
        if self.failed.is_empty() {
            return false;
        }
        let (least, floor) = now.key.bounds();
        let allowed_more = |failed: &Failed| {
            failed.bounds.0 <= least && failed.bounds.1 <= floor && self.guesses.have_used(&failed.used)
        };
        self.failed.get(&self.point(now)).is_some_and(|all| all.iter().any(allowed_more))
    }

    /// Records that the search failed from this state.
    fn remember(&mut self, now: &Now, budget: &mut Budget) -> Option<()> {
        const BYTES: u64 = 200;
        /// The maximum number of entries for one point. Comparing with more costs more than it
        /// saves.
        const MAX_ENTRIES: usize = 32;
        let used = self.guesses.used();
        let point = self.point(now);
        let all = self.failed.entry(point).or_default();
        if all.len() < MAX_ENTRIES {
            budget.bytes = budget.bytes.checked_sub(BYTES + 16 * used.len() as u64)?;
            all.push(Failed { bounds: now.key.bounds(), used });
        }
        Some(())
    }
}
