//! Runs simulations. This file takes one seed's world through both phases and returns the result.
//!
//! The safety phase runs with faults enabled. Then all faults are healed and the liveness phase
//! begins: within `LIVENESS_NS` of virtual time every client must have its replies, all replicas
//! must converge, and leaders must be balanced. In worlds with weak levels, every node is then read
//! at every level. Once the bookkeeping has drained, the nodes' contents and the clients' history
//! are checked. The parameters may add contention for two keys before these checks, and `drills`, a
//! disaster (`disasters`) or a check of the traffic after them.
//!
//! * `catch_up`: delays the liveness deadline where sessions are allowed to wait for clocks.
//! * `verdict`: classes of failure and their exit codes.
//! * `batch`: many seeds on several threads. `progress`: resumes such a batch.
//! * `shrink`: minimizes a failing world.
//! * `arguments`: the command line of `sim`.
//! * `search`: finds seeds that catch the planted bugs in the table `targets`.
//! * `write_gaps`: write downtime during partitions.
//!
//! Invariant: a run always ends, because virtual time and the number of events per virtual second
//! are bounded. Any panic in the core is a failure, even one that the core caught.

pub mod arguments;
pub mod batch;
pub(crate) mod catch_up;
pub mod progress;
#[cfg(feature = "planted")]
pub mod search;
pub mod shrink;
#[cfg(feature = "planted")]
pub mod targets;
pub mod verdict;
pub mod write_gaps;

use crate::checkers::{CheckedCounts, Evidence, as_far_as_known, check_history};
use crate::clients::tasks::Usage;
use crate::coverage::Coverage;
use crate::endurance::Endurance;
use crate::params::Params;
use crate::params::aims::Aim;
use crate::params::overrides::Overrides;
use crate::runner::catch_up::{Deadline, unshared_lead_ms};
use crate::runner::verdict::Failure;
use crate::trace::{Filter, TraceParams};
use crate::workload::stats::WorkloadStats;
use crate::world::World;
use crate::world::schedule::{Instant, MILLISECOND, SECOND};
use std::cell::RefCell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Once;

/// How long the cluster has to finish and converge after healing.
const LIVENESS_NS: u64 = 60 * SECOND;
/// How long after healing tentative writes that were acknowledged before it may stay unresolved.
const RESOLUTION_TIMEOUT_NS: u64 = 30 * SECOND;
/// On a wide-area network, both of these grow by this many round trips.
const WIDE_ROUND_TRIPS: u64 = 50;
/// How long the cluster must stay converged.
const REST_NS: u64 = SECOND;

/// The result of a run.
#[derive(Clone, Debug)]
pub struct RunResult {
    /// The parameters that it had.
    pub params: Params,
    /// Why it failed, if it did.
    pub failure: Option<Failure>,
    /// The fingerprint of the trace: the same for every run of this seed.
    pub fingerprint: u64,
    /// How many events the trace has.
    pub events: u64,
    /// Faults of the plan that were due, whether or not they were left out.
    pub faults: u64,
    /// How much virtual time passed, in nanoseconds.
    pub virtual_ns: u64,
    /// Counts of the clients' operations.
    pub stats: WorkloadStats,
    /// Counts of what the run has reached.
    pub coverage: Coverage,
    /// What the actors have sent.
    pub usage: Usage,
    /// How much the checkers had to check.
    pub evidence: Evidence,
    /// Counts of what was checked of the history.
    pub checked: CheckedCounts,
    /// How long it took to become quiescent after healing, in nanoseconds.
    pub healing_ns: u64,
    /// The phases and figures of an endurance case.
    pub report: String,
    /// The trace, if lines were wanted.
    pub lines: String,
    /// The ShiViz log, if requested.
    pub shiviz: String,
}

thread_local! {
    static PANICS: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
    static LISTENS: RefCell<bool> = const { RefCell::new(false) };
}

/// Collects the panics of this thread's runs instead of printing them.
fn listen_to_panics() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let usual = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |info| {
            if LISTENS.with(|listens| *listens.borrow()) {
                PANICS.with(|panics| panics.borrow_mut().push(info.to_string().replace('\n', " ")));
            } else {
                usual(info);
            }
        }));
    });
}

/// The options of a run.
#[derive(Clone, Copy, Debug, Default)]
pub struct Options {
    /// Whether trace lines are wanted.
    pub with_lines: bool,
    /// Whether to write a ShiViz log.
    pub with_shiviz: bool,
    /// The part of the run that the trace and the ShiViz log show.
    pub filter: Filter,
    /// Overrides the maximum number of cores in a node.
    pub max_cores: Option<u8>,
    /// Overrides the aim.
    pub aim: Option<Aim>,
    /// Whether a batch runs only the seeds whose worlds have a small budget for bookkeeping.
    pub only_small_budgets: bool,
    /// The endurance case to run instead of the seed's world.
    pub endurance: Option<Endurance>,
    /// The bug that is planted.
    #[cfg(feature = "planted")]
    pub planted: instruments::Planted,
}

impl Options {
    /// Whether no option changes the worlds or the cores.
    pub fn is_general(&self) -> bool {
        #[cfg(feature = "planted")]
        let is_planted = self.planted != instruments::Planted::Nothing;
        #[cfg(not(feature = "planted"))]
        let is_planted = false;
        let is_selective = self.aim.is_some() || self.only_small_budgets;
        !is_selective && self.endurance.is_none() && self.max_cores.is_none() && !is_planted
    }

    /// Whether a batch runs this seed.
    pub fn selects(&self, seed: u64) -> bool {
        !self.only_small_budgets || self.params(seed).budget_per_shard_bytes.is_some()
    }

    fn params(&self, seed: u64) -> Params {
        Params::aimed(seed, self.aim.unwrap_or_else(|| Aim::of(seed)))
    }

    /// The command-line arguments that select these worlds and cores, each after a space.
    pub fn arguments(&self) -> String {
        let arguments = [
            self.max_cores.map(|cores| format!(" --cores {cores}")),
            self.endurance.map(Endurance::arguments),
            self.aim.map(|aim| format!(" --aim {aim}")),
            #[cfg(feature = "planted")]
            (self.planted != instruments::Planted::Nothing).then(|| format!(" --planted {:?}", self.planted)),
        ];
        arguments.into_iter().flatten().collect()
    }
}

/// Runs a seed.
pub fn run(seed: u64, options: Options) -> RunResult {
    run_with_overrides(seed, &Overrides::default(), options)
}

/// Runs a seed with changes to its world.
pub fn run_with_overrides(seed: u64, overrides: &Overrides, options: Options) -> RunResult {
    if let Some(endurance) = options.endurance {
        return run_with(endurance.params(seed), options);
    }
    let mut params = options.params(seed);
    params.max_cores = options.max_cores.unwrap_or(params.max_cores);
    overrides.apply(&mut params);
    run_with(params, options)
}

/// Runs a world of these parameters.
pub fn run_with(params: Params, options: Options) -> RunResult {
    listen_to_panics();
    PANICS.with(|panics| panics.borrow_mut().clear());
    LISTENS.with(|listens| *listens.borrow_mut() = true);
    // An earlier world of this thread may have left counts behind.
    Coverage::default().take_marks();
    let Options { with_lines: lines, with_shiviz: shiviz, filter, .. } = options;
    let trace = TraceParams { lines, shiviz, filter };
    let mut world = match params.endurance {
        Some(endurance) => endurance.world(params.clone(), trace),
        None => World::new(params.clone(), trace),
    };
    #[cfg(feature = "planted")]
    {
        world.planted = options.planted;
    }
    let mut checked = CheckedCounts::default();
    let mut healing_ns = 0;
    let mut report = String::new();
    let run = || {
        healing_ns = match params.endurance {
            Some(endurance) => endurance.run(&mut world, &mut report),
            None => phases(&mut world, &mut checked),
        };
    };
    // After a panic only the trace and the counts of a world are read.
    let unwound = catch_unwind(AssertUnwindSafe(run)).is_err();
    LISTENS.with(|listens| *listens.borrow_mut() = false);
    let panics = PANICS.with(|panics| std::mem::take(&mut *panics.borrow_mut()));
    let mut failure = world.failure.take();
    if let Some(first) = panics.first()
        && failure.as_ref().is_none_or(|failure| unwound || failure.class == verdict::Class::Liveness)
    {
        failure = Some(Failure::crash(first.clone()));
    }
    world.coverage.verdicts(world.checkers.evidence().verdicts);
    world.coverage.merge(&world.workload.coverage);
    world.coverage.take_marks();
    let failure = failure.or_else(|| world.check_rules().err());
    let fingerprint = world.trace.fingerprint();
    let events = world.trace.events();
    let virtual_ns = world.now().0;
    let evidence = world.checkers.evidence();
    let (lines, shiviz) = world.trace.into_text();
    RunResult {
        params,
        failure,
        fingerprint,
        events,
        faults: world.faults_due,
        virtual_ns,
        stats: world.workload.stats,
        coverage: world.coverage,
        usage: world.tasks.usage(),
        evidence,
        checked,
        healing_ns,
        report,
        lines,
        shiviz,
    }
}

fn phases(world: &mut World, checked: &mut CheckedCounts) -> u64 {
    if world.params.limits.only_clients.is_none() && world.params.has_transactors {
        world.begin_transacting();
    }
    world.begin_actors(&world.params.actors.clone());
    world.begin_administrators();
    world.begin_watchers();
    world.begin_offline_clients();
    world.begin_pinned_sessions();
    world.run_until(Instant(world.params.safety_ns));
    let healed_at = world.now();
    if let Err(failure) = crate::checkers::sick_node::check_diagnosis(world) {
        world.fail(failure);
    }
    if world.failure.is_none() {
        world.workload.stats.batches = world.checkers.batches();
        world.heal();
    }
    run_until_quiescent(world, healed_at);
    let healing_ns = world.now().0.saturating_sub(healed_at.0);
    if world.failure.is_none() && world.params.workload.weak.is_on() && world.workload.clients() > 0 {
        world.settle();
        let settles_at = world.now();
        // The cluster has just rested, and these clients only read.
        run_until_rested(world, settles_at, 0);
    }
    world.verify_tasks();
    let is_timed = world.params.has_contention || !world.params.drills.is_empty();
    let is_undisturbed = is_timed && world.params.shards > 1 && check_waiting_times(world);
    world.await_bookkeeping();
    if world.failure.is_none()
        && let Err(failure) = world.check_contents().and_then(|()| world.check_memory_limits())
    {
        world.fail(failure);
    }
    world.check_offline_clients();
    if world.failure.is_none() {
        world.end_watchers();
    }
    // A violation in the history explains more than a liveness failure, so it takes precedence.
    let history = match &world.failure {
        None => world.history(),
        Some(_) => as_far_as_known(world.history()),
    };
    match check_history(&history, world.has_ended_waits()) {
        Ok(found) => *checked = found,
        Err(failure) => {
            if world.failure.as_ref().is_none_or(|known| known.class == verdict::Class::Liveness) {
                world.failure = Some(failure);
            }
        }
    }
    if world.failure.is_none() {
        world.tasks.cancel_raw();
        world.transacting = None;
        world.offline = None;
        world.pinned = None;
        if is_undisturbed {
            crate::drills::run(world);
        }
        let stats = world.workload.stats;
        crate::disasters::run(world);
        if world.failure.is_none() && world.params.checks_traffic {
            world.check_traffic();
        }
        world.workload.stats = stats;
    }
    if world.failure.is_none() {
        for machine in &world.machines {
            machine.check_invariants();
        }
    }
    healing_ns
}

/// Ends the random delays in a cluster that has converged, and lets clients contend if the world
/// has that phase. Returns `false` instead if a fault still has effects.
fn check_waiting_times(world: &mut World) -> bool {
    while world.failure.is_none() && !world.prepare_contention() {
        let stopped_at = world.now();
        run_until_quiescent(world, stopped_at);
    }
    if world.failure.is_some() || !world.is_undisturbed() {
        return false;
    }
    // A write that overtakes its predecessor would wait for a resend. TCP does not reorder.
    world.network.is_steady = true;
    if world.params.has_contention && world.contend() {
        world.workload.stats.has_contended = true;
        let ended_at = world.now();
        run_until_quiescent(world, ended_at);
    }
    true
}

/// Runs the world until it is quiescent and stays so, or until it fails.
pub(crate) fn run_until_quiescent(world: &mut World, since: Instant) {
    run_until_rested(world, since, REST_NS);
}

fn run_until_rested(world: &mut World, since: Instant, rest_ns: u64) {
    let round_trip_ns = world.params.network.wide_round_trip_ns();
    let travel_ns = WIDE_ROUND_TRIPS * round_trip_ns;
    let rest_ns = rest_ns + round_trip_ns;
    let mut rests_since = None;
    let mut deadline = Deadline::new(since, LIVENESS_NS + travel_ns, world.params.drift_ppm);
    while world.failure.is_none() {
        world.run_until(world.next_event_at().after(100 * MILLISECOND));
        match world.is_converged() {
            Ok(()) if rests_since.is_some_and(|since: u64| world.now().0 >= since + rest_ns) => {
                return world.compare_replicas();
            }
            Ok(()) => {
                rests_since.get_or_insert(world.now().0);
            }
            Err(failure) => {
                rests_since = None;
                deadline.observe(world.now(), unshared_lead_ms(world));
                if world.now() >= deadline.at() {
                    world.fail(failure);
                } else if world.now() >= since.after(RESOLUTION_TIMEOUT_NS + travel_ns)
                    && let Err(failure) = world.is_resolved()
                {
                    world.fail(failure);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::params::WorkloadParams;
    use crate::workload::Workload;
    use crate::world::random::Random;

    #[test]
    fn liveness_waits_for_the_clocks_to_catch_up_with_an_unreplicated_shard() {
        assert!((1..=10).any(waits_for_the_clocks), "no run needed to wait");
    }

    /// A world in which every node has the only replica of a shard, and clients can contend.
    fn unreplicated_world() -> World {
        let mut world = World::idle(1, 3);
        let begun = world.now();
        run_until_quiescent(&mut world, begun);
        world.begin_transacting();
        world.params.has_contention = true;
        world
    }

    #[test]
    fn waiting_times_are_checked_only_after_a_stopped_node_has_restarted() {
        let [mut rehearsal, mut world] = [(); 2].map(|()| unreplicated_world());
        rehearsal.stop_gracefully(0, 5 * SECOND);
        while rehearsal.machines[0].process.is_some() {
            rehearsal.run_until(rehearsal.next_event_at().after(MILLISECOND));
        }
        // The process ends just after the check has begun.
        world.stop_gracefully(0, 5 * SECOND);
        world.run_until(Instant(rehearsal.now().0 - 20 * MILLISECOND));
        check_waiting_times(&mut world);
        assert!(world.failure.is_none(), "{:?}", world.failure);
        assert!(world.workload.stats.has_contended);
    }

    #[test]
    fn waiting_times_are_not_checked_while_a_node_is_behind_its_clock() {
        let mut world = unreplicated_world();
        for machine in &mut world.machines {
            machine.clocks.jump_wall(30_000);
        }
        check_waiting_times(&mut world);
        assert!(!world.workload.stats.has_contended, "the nodes have not followed the jump");

        world.run_until(world.now().after(10 * SECOND));
        check_waiting_times(&mut world);
        assert!(world.failure.is_none(), "{:?}", world.failure);
        assert!(world.workload.stats.has_contended);
    }

    /// Runs a world in which one log gets a time far ahead, and checks it. Returns whether its
    /// liveness phase was extended.
    fn waits_for_the_clocks(seed: u64) -> bool {
        let mut params = Params::usual(seed);
        params.use_weak_levels(&mut Random::new(seed));
        params.workload.think_ns = 100 * MILLISECOND;
        params.nodes = 2;
        params.replicas = 1;
        params.shards = 2;
        params.max_cores = 1;
        params.network.loss_ppm = 0;
        params.bootstraps_by_messages = false;
        params.workload.clients = 4;
        params.workload.checks_expiry = false;
        params.workload.weak.acks_percent = 0;
        let mut world = World::new(params, TraceParams::default());
        world.plan = None;
        // With other timing the second node leads the metadata group, whose log passes its time on.
        world.atomic.stays_in_shards = true;
        world.run_until(Instant(3 * SECOND));
        world.heal();
        run_until_quiescent(&mut world, Instant(3 * SECOND));

        // The second node restarts alone, so nothing contradicts its clock. The lead is longer than
        // the timeout: a session that sees that time once cannot finish within it.
        world.crash_for(0, false, 3_600 * SECOND);
        world.crash_for(1, false, SECOND);
        world.machines[1].clocks.jump_wall(75_000);
        // New clients write meanwhile, so that the log and their sessions get that time.
        let params = WorkloadParams { starts_after_disaster: true, ..world.params.workload };
        for client in 0..params.clients {
            world.hang_up(client);
        }
        world.workload = Workload::new(params, 2, Random::new(1));
        for client in 0..params.clients {
            world.schedule_client(client);
        }
        world.run_until(world.now().after(12 * SECOND));
        world.heal();
        let healed_at = world.now();
        run_until_quiescent(&mut world, healed_at);

        assert!(world.failure.is_none(), "{:?}", world.failure);
        world.check_contents().unwrap();
        check_history(&world.history(), world.has_ended_waits()).unwrap();
        world.now() > healed_at.after(LIVENESS_NS + 2 * REST_NS)
    }
}
