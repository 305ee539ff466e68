//! The table of all requests, with its two indexes: by reason, and by time.
//!
//! A request has at most one timer. Setting a later time leaves it as it is, so a timer can fire
//! early. Its handler derives from the record what is due, and sets it again.
//!
//! The record of a request on the `short_path` has a compact form. It is expanded as soon as any
//! other code accesses it, or once it is old. Those of `bundled_reads` are found by their read IDs
//! instead, so code that needs one must unbundle it first.
//!
//! Invariant: only this file changes a request's state, so the indexes agree with the records.

use crate::bundled_reads::BundledReads;
use crate::life_cycle::short_path::ShortRecord;
use crate::life_cycle::{Reason, Record, RecordId, State};
use instruments::impossible;
use instruments::marks::{Mark, reached};
use maps::IdMap;
use proto::time::Mono;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::Duration;

/// A compact record has no timer. It is expanded after one or two of these intervals.
const SWEEP_INTERVAL: Duration = Duration::from_millis(100);

/// A request's state, and its keys in the indexes.
#[derive(Debug)]
pub(super) struct Place {
    state: State,
    /// While it is parked: its position among the requests with the same reason.
    turn: u64,
    timer: Option<Mono>,
}

impl Place {
    pub(super) const QUEUED: Place = Place { state: State::Queued, turn: 0, timer: None };
}

impl Record {
    pub(crate) fn state(&self) -> State {
        self.place.state
    }
}

#[derive(Debug)]
#[allow(clippy::large_enum_variant, reason = "the short form saves the allocation")]
enum Form {
    Short(ShortRecord),
    Full(Box<Record>),
}

/// All requests of a coordinator.
#[derive(Debug, Default)]
pub(crate) struct Requests {
    records: IdMap<RecordId, Form>,
    pub(crate) bundled: BundledReads,
    newest: RecordId,
    parked: BTreeMap<(Reason, u64), RecordId>,
    turns: u64,
    timers: BTreeSet<(Mono, RecordId)>,
    /// The number of requests that are not in flight.
    waiting: usize,
    next_sweep: Mono,
    /// The time of the changes of state.
    now: Mono,
}

impl Requests {
    #[inline]
    pub(crate) fn set_now(&mut self, now: Mono) {
        self.now = now;
    }

    /// Returns an unused ID.
    #[inline]
    pub(crate) fn new_id(&mut self) -> RecordId {
        self.newest.0 += 1;
        self.newest
    }

    /// Adds a queued request.
    pub(crate) fn insert(&mut self, id: RecordId, record: Box<Record>) {
        self.waiting += 1;
        self.records.insert(id, Form::Full(record));
    }

    /// Adds a request that was sent on the short path.
    #[inline]
    pub(super) fn insert_short(&mut self, id: RecordId, short: ShortRecord) {
        self.records.insert(id, Form::Short(short));
    }

    /// Removes a request if its record is compact.
    #[inline]
    pub(super) fn remove_short(&mut self, id: RecordId) -> Option<ShortRecord> {
        match self.records.swap_remove(&id)? {
            Form::Short(short) => return Some(short),
            full => self.records.insert(id, full),
        };
        None
    }

    /// Removes a request whose record is expanded.
    pub(super) fn remove(&mut self, id: RecordId) -> Option<Box<Record>> {
        let Form::Full(record) = self.records.swap_remove(&id)? else { return impossible() };
        let Place { state, turn, timer } = record.place;
        if let State::Parked(reason) = state {
            self.parked.remove(&(reason, turn));
        }
        if let Some(at) = timer {
            self.timers.remove(&(at, id));
        }
        self.waiting -= usize::from(!state.is_in_flight());
        Some(record)
    }

    /// The record of a request, unless it has ended or is on the short path.
    pub(crate) fn peek(&self, id: RecordId) -> Option<&Record> {
        if let Form::Full(record) = self.records.get(&id)? { Some(record) } else { None }
    }

    /// The record of a request, unless it has ended. The request leaves the short path.
    pub(crate) fn get_mut(&mut self, id: RecordId) -> Option<&mut Record> {
        let form = self.records.get_mut(&id)?;
        if let Form::Short(short) = form {
            reached(Mark::RequestLeavesShortPath);
            let (mut record, due) = short.expand();
            record.place = Place { state: State::Sent, turn: 0, timer: Some(due) };
            self.timers.insert((due, id));
            *form = Form::Full(record);
        }
        if let Form::Full(record) = form { Some(record) } else { None }
    }

    /// The records of all requests that are not on the short path.
    pub(crate) fn expanded_mut(&mut self) -> impl Iterator<Item = &mut Record> {
        self.records
            .values_mut()
            .filter_map(|form| if let Form::Full(it) = form { Some(&mut **it) } else { None })
    }

    /// Changes the state of a request. One that is parked for the same reason again keeps its turn.
    pub(crate) fn set_state(&mut self, id: RecordId, state: State) {
        let Some(Form::Full(record)) = self.records.get_mut(&id) else { return impossible() };
        let before = std::mem::replace(&mut record.place.state, state);
        if before == state {
            return;
        }
        record.waits.leave(before, self.now);
        if let State::Parked(reason) = before {
            self.parked.remove(&(reason, record.place.turn));
        }
        if let State::Parked(reason) = state {
            self.turns += 1;
            record.place.turn = self.turns;
            self.parked.insert((reason, self.turns), id);
        }
        self.waiting = self.waiting + usize::from(before.is_in_flight()) - usize::from(state.is_in_flight());
    }

    /// Parks a request until an event wakes it, or until this time.
    pub(crate) fn park(&mut self, id: RecordId, reason: Reason, until: Mono) {
        self.set_state(id, State::Parked(reason));
        self.wake_by(id, until);
    }

    /// Makes the timer of a request fire no later than `at`.
    pub(crate) fn wake_by(&mut self, id: RecordId, at: Mono) {
        let Some(Form::Full(record)) = self.records.get_mut(&id) else { return impossible() };
        if record.place.timer.is_none_or(|set| at < set) {
            if let Some(later) = record.place.timer.replace(at) {
                self.timers.remove(&(later, id));
            }
            self.timers.insert((at, id));
        }
    }

    pub(crate) fn next_timer(&self) -> Option<Mono> {
        self.timers.first().map(|(at, _)| *at)
    }

    /// Expands the old compact records, if a sweep is due. `sent` has all requests with open legs,
    /// so that those which wait cost nothing.
    pub(super) fn sweep(&mut self, sent: impl Iterator<Item = RecordId>, now: Mono) {
        if self.is_idle() || now < self.next_sweep {
            return;
        }
        self.next_sweep = now + SWEEP_INTERVAL;
        for id in sent {
            if matches!(self.records.get(&id), Some(Form::Short(it)) if it.age(now) >= SWEEP_INTERVAL) {
                self.get_mut(id);
            }
        }
    }

    /// Clears the timers that are due, and returns their requests.
    pub(super) fn take_due(&mut self, now: Mono) -> Vec<RecordId> {
        let due = self.timers.extract_if(..=(now, self.newest), |_| true);
        let due: Vec<RecordId> = due.map(|(_, id)| id).collect();
        for id in &due {
            if let Some(record) = self.get_mut(*id) {
                record.place.timer = None;
            }
        }
        due
    }

    /// The requests that are parked for these reasons, by reason and then by turn.
    pub(crate) fn parked(
        &self,
        reasons: RangeInclusive<Reason>,
    ) -> impl Iterator<Item = (RecordId, &Record)> {
        let ids = self.parked.range((*reasons.start(), 0)..=(*reasons.end(), u64::MAX));
        ids.filter_map(|(_, id)| Some((*id, self.peek(*id)?)))
    }

    /// The IDs of the requests that are parked for one reason.
    pub(crate) fn parked_for(&self, reason: Reason) -> Vec<RecordId> {
        self.parked(reason..=reason).map(|(id, _)| id).collect()
    }

    /// The first request that is parked for any reason after this one.
    #[inline]
    pub(super) fn next_parked(&self, after: Option<Reason>) -> Option<(Reason, &Record)> {
        let ((reason, _), id) = match after {
            None => self.parked.first_key_value()?,
            Some(reason) => self.parked.range((reason, u64::MAX)..).next()?,
        };
        Some((*reason, self.peek(*id)?))
    }

    pub(crate) fn len(&self) -> usize {
        self.records.len() + self.bundled.len()
    }

    /// All requests but the bundled reads.
    pub(crate) fn ids(&self) -> impl Iterator<Item = RecordId> {
        self.records.keys().copied()
    }

    /// Whether no request is in flight.
    pub(crate) fn is_idle(&self) -> bool {
        self.len() == self.waiting
    }

    /// Also passes each record to `check`, in its expanded form.
    #[cfg(debug_assertions)]
    pub(crate) fn check_invariants(&self, mut check: impl FnMut(RecordId, State, &Record)) {
        let mut parked = 0;
        let mut timers = 0;
        let mut waiting = 0;
        for (&id, form) in &self.records {
            assert!(id <= self.newest, "a request's ID will be reused");
            let record = match form {
                Form::Full(record) => record,
                Form::Short(short) => {
                    check(id, State::Sent, &short.expand().0);
                    continue;
                }
            };
            let Place { state, turn, timer } = record.place;
            if let State::Parked(reason) = state {
                assert_eq!(
                    self.parked.get(&(reason, turn)),
                    Some(&id),
                    "no event will wake a parked request"
                );
                parked += 1;
            }
            // Other requests, or the watches, have the timers for these.
            let needs_none = matches!(
                state,
                State::Queued | State::Parked(Reason::Returned | Reason::SubRequest | Reason::Changes)
            );
            assert!(
                timer.map_or(needs_none, |at| self.timers.contains(&(at, id))),
                "a request would never time out"
            );
            timers += usize::from(timer.is_some());
            waiting += usize::from(!state.is_in_flight());
            check(id, state, record);
        }
        let counts = (self.parked.len(), self.timers.len(), self.waiting);
        assert_eq!(counts, (parked, timers, waiting), "an index has an entry for a request that has ended");
    }
}
