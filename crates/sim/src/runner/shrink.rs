//! Minimizes a failing world: removes faults, clients, nodes, sources of disturbance, operations
//! and time while it still fails in the same way.
//!
//! A run is chaotic: removing one thing changes everything after it. So each smaller world is tried
//! in a few variants (`params::overrides`), and the first that violates the same invariant is kept.
//!
//! The shrinker repeats a list of reductions, from coarse to fine, until none helps or time is up.
//! Sets of faults and clients are halved first and then reduced one by one.
//!
//! Invariant: the result fails with the same class and invariant as the original seed. Not here:
//! clocks. The caller decides when to stop.

use crate::params::Params;
use crate::params::overrides::{Limits, Overrides, Without};
use crate::runner::verdict::Failure;
use crate::runner::{Options, RunResult, run_with_overrides};
use crate::world::schedule::{MILLISECOND, SECOND};
use std::collections::BTreeSet;
use std::thread;

/// Each smaller world is tried in this many variants besides the present one.
const VARIANTS: u64 = 5;

/// The smallest world found so far.
#[derive(Clone, Debug)]
pub struct Smallest {
    /// The changes to the seed's world.
    pub overrides: Overrides,
    /// Its run.
    pub result: RunResult,
    /// Runs that were tried.
    pub tries: u64,
}

/// Whether two runs failed in the same way.
fn is_like(failure: Option<&Failure>, wanted: &Failure) -> bool {
    failure.is_some_and(|failure| (failure.class, failure.invariant) == (wanted.class, wanted.invariant))
}

struct Shrinker<'a> {
    seed: u64,
    options: Options,
    wanted: Failure,
    threads: usize,
    is_over: &'a dyn Fn() -> bool,
    best: Smallest,
}

/// Shrinks the world of a seed that fails with these overrides. `None`: it does not fail.
pub fn shrink(
    seed: u64,
    overrides: Overrides,
    options: Options,
    threads: usize,
    is_over: &dyn Fn() -> bool,
) -> Option<Smallest> {
    let result = run_with_overrides(seed, &overrides, options);
    let wanted = result.failure.clone()?;
    let best = Smallest { overrides, result, tries: 1 };
    let mut shrinker = Shrinker { seed, options, wanted, threads: threads.max(1), is_over, best };
    shrinker.all();
    Some(shrinker.best)
}

impl Shrinker<'_> {
    fn all(&mut self) {
        loop {
            let before = self.best.overrides.clone();
            self.time();
            self.faults();
            self.calm();
            self.time();
            self.clients();
            self.troubles();
            self.cluster();
            self.operations();
            let without_variant = |overrides: &Overrides| Overrides {
                limits: Limits { variant: 0, ..overrides.limits.clone() },
                ..overrides.clone()
            };
            if (self.is_over)() || without_variant(&before) == without_variant(&self.best.overrides) {
                return;
            }
        }
    }

    /// Tries a smaller world, and keeps it if one of its variants fails in the same way.
    fn attempt(&mut self, smaller: Overrides) -> bool {
        if smaller == self.best.overrides || (self.is_over)() {
            return false;
        }
        let present = smaller.limits.variant;
        let mut variants: Vec<u64> = vec![present];
        variants.extend((0..=VARIANTS).filter(|variant| *variant != present).take(VARIANTS as usize));
        for some in variants.chunks(self.threads) {
            let worlds = some.iter().map(|variant| Overrides {
                limits: Limits { variant: *variant, ..smaller.limits.clone() },
                ..smaller.clone()
            });
            let worlds: Vec<Overrides> = worlds.collect();
            let seed = self.seed;
            let options = self.options;
            let result: Vec<RunResult> = thread::scope(|scope| {
                let runs: Vec<_> = worlds
                    .iter()
                    .map(|world| scope.spawn(move || run_with_overrides(seed, world, options)))
                    .collect();
                runs.into_iter().map(|run| run.join().expect("a run catches its panics")).collect()
            });
            self.best.tries += result.len() as u64;
            let found = worlds
                .into_iter()
                .zip(result)
                .find(|(_, result)| is_like(result.failure.as_ref(), &self.wanted));
            if let Some((overrides, result)) = found {
                self.best.overrides = overrides;
                self.best.result = result;
                return true;
            }
        }
        false
    }

    fn time(&mut self) {
        // A world that has not failed by then need not run on. This makes all later tries short.
        let failed_ns = self.best.result.virtual_ns + 10 * MILLISECOND;
        if failed_ns < self.best.result.params.safety_ns {
            self.attempt(Overrides { until_ns: Some(failed_ns), ..self.best.overrides.clone() });
        }
        loop {
            let until_ns = self.best.result.params.safety_ns.min(self.best.result.virtual_ns);
            let parts = [(1, 2), (3, 4)];
            let shorter = parts.into_iter().any(|(times, of)| {
                let until_ns = (until_ns * times / of) / (100 * MILLISECOND) * (100 * MILLISECOND);
                until_ns >= SECOND
                    && self.attempt(Overrides { until_ns: Some(until_ns), ..self.best.overrides.clone() })
            });
            if !shorter {
                return;
            }
        }
    }

    fn with_limits(&self, change: impl FnOnce(&mut Limits)) -> Overrides {
        let mut overrides = self.best.overrides.clone();
        change(&mut overrides.limits);
        overrides
    }

    fn faults(&mut self) {
        // All faults that can have begun: the plan numbers them from 1.
        let all = || (1..=self.best.result.faults).collect();
        let present: BTreeSet<u64> = self.best.overrides.limits.only_faults.clone().unwrap_or_else(all);
        self.thin(present, |limits, only| limits.only_faults = Some(only));
    }

    /// Shortens the calm interval before the remaining faults.
    fn calm(&mut self) {
        if self.best.overrides.limits.only_faults.is_some() {
            [2 * SECOND, SECOND, SECOND / 4].into_iter().all(|calm_ns| {
                let is_sooner = self.best.overrides.limits.calm_ns.is_none_or(|calm| calm_ns < calm);
                !is_sooner || self.attempt(self.with_limits(|limits| limits.calm_ns = Some(calm_ns)))
            });
        }
    }

    fn clients(&mut self) {
        let all = || (0..self.best.result.params.clients()).collect();
        let present: BTreeSet<usize> = self.best.overrides.limits.only_clients.clone().unwrap_or_else(all);
        self.thin(present, |limits, only| limits.only_clients = Some(only));
    }

    /// Tries to take members out of a set: all of them, halves, quarters, and so on down to single
    /// ones.
    fn thin<T: Ord + Copy>(&mut self, mut present: BTreeSet<T>, set: impl Fn(&mut Limits, BTreeSet<T>)) {
        let mut chunk = present.len();
        while chunk > 0 {
            let members: Vec<T> = present.iter().copied().collect();
            for some in members.chunks(chunk) {
                let fewer: BTreeSet<T> = present.iter().copied().filter(|one| !some.contains(one)).collect();
                if fewer.len() < present.len()
                    && self.attempt(self.with_limits(|limits| set(limits, fewer.clone())))
                {
                    present = fewer;
                }
            }
            chunk /= 2;
        }
    }

    fn troubles(&mut self) {
        let mut all = self.best.overrides.clone();
        all.without.extend(Without::ALL);
        if self.attempt(all) {
            return;
        }
        for without in Without::ALL {
            let mut less = self.best.overrides.clone();
            if less.without.insert(without) {
                self.attempt(less);
            }
        }
    }

    fn cluster(&mut self) {
        let Params { nodes, shards, workload, .. } = self.best.result.params.clone();
        for fewer in (1..nodes).rev() {
            if !self.attempt(Overrides { nodes: Some(fewer), ..self.best.overrides.clone() }) {
                break;
            }
        }
        for fewer in [1, shards / 2, shards - 1] {
            if fewer >= 1
                && fewer < shards
                && self.attempt(Overrides { shards: Some(fewer), ..self.best.overrides.clone() })
            {
                break;
            }
        }
        if workload.hot_keys > 1 {
            self.attempt(Overrides { hot_keys: Some(1), ..self.best.overrides.clone() });
        }
    }

    fn operations(&mut self) {
        loop {
            let begun = self.best.result.stats.operations;
            let most = self.best.overrides.limits.max_operations.unwrap_or(begun).min(begun);
            let fewer = [most / 4, most / 2, most * 3 / 4, most * 9 / 10];
            let is_smaller = fewer.into_iter().any(|fewer| {
                fewer < most && self.attempt(self.with_limits(|limits| limits.max_operations = Some(fewer)))
            });
            if !is_smaller {
                return;
            }
        }
    }
}
