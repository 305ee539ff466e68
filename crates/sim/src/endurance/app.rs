//! The client of one application at one node: its level, its pace, and the rule for its errors.
//!
//! Every error is a failure of the case, unless the phase allows it for that node and level. That
//! is stricter than `checkers::availability`, which promises nothing to causal sessions while a
//! node is absent.

use super::ledger::Ledger;
use crate::clients::call::Call;
use crate::clients::client::{CallResult, Client};
use crate::world::schedule::{Instant, MILLISECOND};
use proto::request::level::{Ladder, Level};
use std::cell::{Cell, RefCell};
use std::rc::Rc;

const INVARIANT: &str = "a request fails only during a failover, or while its node is absent";
/// How soon a pausing application notices a new phase.
const POLL_NS: u64 = 250 * MILLISECOND;
/// The size of the values of [`App::create`].
const VALUE_BYTES: usize = 100;

/// What the applications of a case share with each other and with its phases.
#[derive(Default)]
pub(super) struct Shared {
    /// By how much the applications lengthen their intervals, in percent.
    pub slowdown_percent: Cell<u64>,
    pub ledger: RefCell<Ledger>,
}

/// What the phases know about one application, and what they tell it.
pub(super) struct AppState {
    pub name: &'static str,
    pub node: usize,
    pub level: Level,
    pub successes: Cell<u64>,
    /// Calls that it sends before this may fail.
    pub may_fail_until: Cell<Instant>,
    pub must_stop: Cell<bool>,
    pub has_ended: Cell<bool>,
}

/// An application's access to the cluster.
pub(super) struct App {
    pub client: Client,
    pub shared: Rc<Shared>,
    pub ladder: Option<Ladder>,
    state: Rc<AppState>,
    /// A hash tag in each shard that stays available to it.
    tags: Vec<String>,
    steps: u64,
    stepped_at: Instant,
}

impl App {
    pub(super) fn new(client: Client, state: Rc<AppState>, shared: Rc<Shared>, tags: Vec<String>) -> App {
        let ladder = (state.level != Level::Linearizable).then(|| Ladder::of(state.level));
        App { stepped_at: client.now(), client, shared, ladder, state, tags, steps: 0 }
    }

    pub(super) fn level(&self) -> Level {
        self.state.level
    }

    pub(super) fn must_stop(&self) -> bool {
        self.state.must_stop.get()
    }

    /// Waits for the next step of an application whose real interval is this, and returns its
    /// number, from 1. Returns `None` when the load has ended.
    pub(super) async fn next_step(&mut self, interval_ms: u64) -> Option<u64> {
        let interval_ns = self.client.random.between(interval_ms / 2, 3 * interval_ms / 2) * MILLISECOND;
        while !self.must_stop() {
            let due = self.stepped_at.after(interval_ns * self.shared.slowdown_percent.get() / 100);
            if due <= self.client.now() {
                self.steps += 1;
                self.stepped_at = self.client.now();
                return Some(self.steps);
            }
            self.client.sleep(POLL_NS.min(due.0 - self.client.now().0)).await;
        }
        None
    }

    /// A key that no other application has, in any shard.
    pub(super) fn key(&self, number: u64) -> String {
        format!("app:{}:{}:{number}", self.state.name, self.client.number())
    }

    /// A key that no other application has, in a shard that stays available.
    pub(super) fn local_key(&self, number: u64) -> String {
        self.key(number) + &self.tags[number as usize % self.tags.len()]
    }

    /// One such key in each of those shards.
    pub(super) fn local_keys(&self) -> Vec<String> {
        (0..self.tags.len() as u64).map(|number| self.local_key(number)).collect()
    }

    /// Sends a command whose arguments contain no spaces.
    pub(super) async fn send(&mut self, line: String) -> CallResult {
        self.call(Call::new(line)).await
    }

    pub(super) async fn call(&mut self, call: Call) -> CallResult {
        self.pipeline(vec![call]).await.swap_remove(0)
    }

    /// Sends calls at the application's level, and checks their errors.
    pub(super) async fn pipeline(&mut self, mut calls: Vec<Call>) -> Vec<CallResult> {
        for call in &mut calls {
            call.consistency.ladder = self.ladder;
        }
        let sent = self.client.now();
        let results = self.client.call_all(calls.clone()).await;
        self.state.successes.update(|count| count + results.iter().flatten().count() as u64);
        let mut errors = self.client.take_error_texts().into_iter();
        for (call, _) in calls.iter().zip(&results).filter(|(_, result)| result.is_err()) {
            let error = errors.next().unwrap_or_else(|| "no connection".to_owned());
            self.client.check(sent < self.state.may_fail_until.get(), INVARIANT, || {
                format!("{call} of {}, sent at {sent}, got {error}", self.state.name)
            });
            // The session may stay ahead of this node, so the application begins a new one.
            if error.starts_with("BEHIND") {
                self.client.disconnect().await;
            }
        }
        results
    }

    /// Writes keys that are never written again. Returns those that were acknowledged.
    pub(super) async fn create(&mut self, keys: Vec<String>) -> Vec<String> {
        let value = |key: &str| format!("{key:.<VALUE_BYTES$}");
        let calls = keys.iter().map(|key| Call::new(format!("SET {key} {}", value(key)))).collect();
        let results = self.pipeline(calls).await;
        let created: Vec<String> =
            keys.into_iter().zip(results).filter_map(|(key, it)| it.ok().and(Some(key))).collect();
        for key in &created {
            self.expect(key, Some(&value(key)));
        }
        created
    }

    /// Increments counters. Returns how many increments were acknowledged.
    pub(super) async fn increment(&mut self, keys: &[String]) -> usize {
        let results = self.pipeline(keys.iter().map(|key| Call::new(format!("INCR {key}"))).collect()).await;
        for (key, result) in keys.iter().zip(&results) {
            self.count(format!("GET {key}"), result);
        }
        results.iter().flatten().count()
    }

    /// Records the value that a key must have in the end.
    pub(super) fn expect(&self, key: &str, value: Option<&str>) {
        self.shared.ledger.borrow_mut().expect(key, value);
    }

    /// Records an increment of the counter that this command reads.
    pub(super) fn count(&self, read: String, result: &CallResult) {
        self.shared.ledger.borrow_mut().count(read, result);
    }
}
