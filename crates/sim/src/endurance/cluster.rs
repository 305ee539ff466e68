//! The cluster of a running case, and the steps that all cases take: start applications, wait for
//! states, and check progress, mechanisms and the final data.

use super::app::{App, AppState, Shared};
use super::bounds::{MemoryBound, Moment};
use super::cases::{Case, Mechanism, SCALE};
use super::{DEFAULT_OUTAGE_NS, Endurance};
use crate::clients::style::Style;
use crate::coverage::Family;
use crate::runner::run_until_quiescent;
use crate::runner::verdict::Failure;
use crate::world::cores::Node;
use crate::world::schedule::{Instant, MILLISECOND, SECOND};
use crate::world::{World, id_of};
use metadata::state::{Change, ChangeOutcome};
use proto::request::level::Level;
use proto::values::slots::slot_of;
use std::rc::Rc;
use std::time::Duration;
use worker::io::Input;
use worker::levels::StableStatus;

/// The end of a state whose end is not known yet.
pub(super) const FOREVER: Instant = Instant(u64::MAX / 2);
/// How long the load runs before the fault, and after the recovery.
pub(super) const CALM_NS: u64 = 5 * SECOND;
/// How long the cluster may take to reach any state.
const WAIT_TIMEOUT_NS: u64 = 60 * SECOND;
const POLL_NS: u64 = 50 * MILLISECOND;
/// Around the fault and the return, applications run at a quarter of their real rates. At the rates
/// of the outage they would miss short failures.
const BUSY_SLOWDOWN_PERCENT: u64 = 400;
/// Under load, some weak writes are always unresolved. Older ones are a backlog.
const BACKLOG_AGE: Duration = Duration::from_secs(3);

pub(super) struct Cluster<'a> {
    pub world: &'a mut World,
    pub case: &'static Case,
    pub outage_ns: u64,
    /// The node whose applications keep to the shards that it has.
    pub victim: Option<usize>,
    shared: Rc<Shared>,
    apps: Vec<Rc<AppState>>,
    memory: MemoryBound,
    backlog_bytes: u64,
    /// The count of each of the case's mechanisms when the fault began.
    reached_before: Vec<u64>,
    report: &'a mut String,
}

impl<'a> Cluster<'a> {
    pub(super) fn new(world: &'a mut World, endurance: Endurance, report: &'a mut String) -> Cluster<'a> {
        let Endurance { case, outage_ns } = endurance;
        let shared = Rc::new(Shared { slowdown_percent: BUSY_SLOWDOWN_PERCENT.into(), ..Shared::default() });
        let memory = MemoryBound::new(case.nodes, case.memory_limit_bytes);
        let (victim, apps, backlog_bytes, reached_before) = Default::default();
        Cluster {
            world,
            case,
            outage_ns,
            victim,
            shared,
            apps,
            memory,
            backlog_bytes,
            reached_before,
            report,
        }
    }

    /// Gives the links the distances between these sites. The third site is the farthest.
    pub(super) fn place(&mut self, site_of: impl Fn(usize) -> usize) {
        for (from, to) in self.directions() {
            let round_trip_us = match (site_of(from).min(site_of(to)), site_of(from).max(site_of(to))) {
                (one, other) if one == other => {
                    self.world.wires.get(from, to).set_rate(None);
                    400
                }
                (0, 2) => 150_000,
                (1, 2) => 230_000,
                _ => 70_000,
            };
            self.world.network.set_latency(from, to, round_trip_us * 1_000 / 2);
        }
    }

    fn directions(&self) -> Vec<(usize, usize)> {
        (0..self.case.nodes).flat_map(|from| (0..self.case.nodes).map(move |to| (from, to))).collect()
    }

    /// Cuts all links between these sides.
    pub(super) fn split(&mut self, side_of: impl Fn(usize) -> usize) {
        let mut directions = self.directions();
        directions.retain(|(from, to)| side_of(*from) != side_of(*to));
        self.world.network.cut_directions(directions);
        self.world.update_links();
    }

    /// A node that runs.
    pub(super) fn node(&self, node: usize) -> &Node {
        self.world.machines[node].core().expect("only the phases of a case stop a node")
    }

    /// How many peers a node does not count as up.
    pub(super) fn silent_peers(&self, node: usize) -> usize {
        let core = self.node(node).first();
        core.status(core.latest_time()).nodes.iter().filter(|peer| peer.state != "up").count()
    }

    /// Adds a line to the report and the trace.
    pub(super) fn note(&mut self, line: &str) -> Moment {
        let now = self.world.now();
        self.report.push_str(&format!("  {:6.1} s: {line}\n", now.0 as f64 / SECOND as f64));
        self.world.trace.add(now, None, "case", &[], || line.to_owned());
        Moment::of(self.world)
    }

    /// Lets time pass, and checks the memory meanwhile.
    pub(super) fn run_for(&mut self, span_ns: u64) -> Result<(), Failure> {
        (0..span_ns.div_ceil(POLL_NS)).try_for_each(|_| {
            self.world.run_for(POLL_NS)?;
            self.memory.check(self.world)
        })
    }

    pub(super) fn wait_until(
        &mut self,
        state: &str,
        mut holds: impl FnMut(&mut Self) -> bool,
    ) -> Result<(), Failure> {
        let end = self.world.now().after(WAIT_TIMEOUT_NS);
        while !holds(self) {
            if self.world.now() >= end {
                return Err(Failure::liveness(
                    "each phase of a case ends",
                    format!("still waiting until {state}"),
                ));
            }
            self.run_for(POLL_NS)?;
        }
        Ok(())
    }

    pub(super) fn converge(&mut self) -> Result<(), Failure> {
        run_until_quiescent(self.world, self.world.now());
        self.world.verdict()
    }

    /// Changes the cluster metadata through the first node.
    pub(super) fn change(&mut self, change: &Change) -> Result<(), Failure> {
        self.wait_until("the metadata has changed", |cluster| {
            let is_applied =
                cluster.node(0).first().metadata().clone().apply(change) == ChangeOutcome::Unchanged;
            if !is_applied {
                cluster.world.enqueue(0, Input::Change { change: change.clone() });
            }
            is_applied
        })
    }

    /// Starts an application.
    pub(super) fn spawn<F: Future<Output = ()>>(
        &mut self,
        name: &'static str,
        node: usize,
        level: Level,
        program: impl FnOnce(App) -> F + 'static,
    ) -> Rc<AppState> {
        let (successes, may_fail_until, must_stop, has_ended) = Default::default();
        let state = Rc::new(AppState { name, node, level, successes, may_fail_until, must_stop, has_ended });
        let own = state.clone();
        let shared = self.shared.clone();
        let tags = self.tags(node);
        self.world.spawn(node, Style::PLAIN, |client| async move {
            program(App::new(client, own.clone(), shared, tags)).await;
            own.has_ended.set(true);
        });
        self.apps.push(state.clone());
        state
    }

    fn tags(&self, node: usize) -> Vec<String> {
        let routing = self.node(node).first().routing();
        let tag_in = |shard| {
            (0..u16::MAX)
                .map(|it| format!("{{{it}}}"))
                .find(|tag| routing.shard_of(slot_of(tag.as_bytes())) == shard)
        };
        let shards = routing.map().shards.iter();
        let available = shards.filter(|it| self.victim != Some(node) || it.replicas.contains(&id_of(node)));
        available.filter_map(|it| tag_in(it.shard)).collect()
    }

    /// Waits until these applications have ended.
    pub(super) fn join(&mut self, state: &str, apps: &[Rc<AppState>]) -> Result<(), Failure> {
        self.wait_until(state, |_| apps.iter().all(|app| app.has_ended.get()))
    }

    /// From now on, the calls of these applications may fail.
    pub(super) fn allow_errors(&self, applies: impl Fn(&AppState) -> bool) {
        for app in self.apps.iter().filter(|app| applies(app)) {
            app.may_fail_until.set(FOREVER);
        }
    }

    /// From now on, the new calls of these applications must succeed.
    pub(super) fn forbid_errors(&self, applies: impl Fn(&AppState) -> bool) {
        for app in self.apps.iter().filter(|app| applies(app)) {
            app.may_fail_until.update(|until| until.min(self.world.now()));
        }
    }

    /// Records the start of the fault, after a random part of a tick.
    pub(super) fn begin_fault(&mut self, line: &str) -> Result<Moment, Failure> {
        let delay_ns = self.world.random.below(POLL_NS);
        self.world.run_for(delay_ns)?;
        self.reached_before = self.reached();
        Ok(self.note(line))
    }

    /// The slowdown with which an outage of any length has the same number of commands.
    fn slowdown_percent(&self) -> u64 {
        100 * SCALE * self.outage_ns / DEFAULT_OUTAGE_NS
    }

    /// Lets time pass at the slow pace. Each application that may not fail must make progress,
    /// because one without errors could also hang.
    pub(super) fn endure(&mut self, span_ns: u64) -> Result<(), Failure> {
        let is_served = |app: &&Rc<AppState>| !app.has_ended.get() && app.may_fail_until.get() != FOREVER;
        let before: Vec<_> =
            self.apps.iter().filter(is_served).map(|app| (app.clone(), app.successes.get())).collect();
        self.shared.slowdown_percent.set(self.slowdown_percent().max(BUSY_SLOWDOWN_PERCENT));
        self.run_for(span_ns)?;
        self.shared.slowdown_percent.set(BUSY_SLOWDOWN_PERCENT);
        // Retries have no work while the first attempts hang at a frozen node.
        match before.iter().find(|(app, count)| app.successes.get() == *count && app.name != "retries") {
            Some((app, _)) => {
                let explanation = format!("{} at node {} had no success", app.name, id_of(app.node));
                Err(Failure::liveness("applications make progress during an outage", explanation))
            }
            None => Ok(()),
        }
    }

    /// Heals the links of these nodes, and waits until all nodes are ready and have no backlog.
    /// Returns the moment of the return, and how long the recovery took.
    pub(super) fn recover(&mut self, absent: impl Iterator<Item = usize>) -> Result<(Moment, u64), Failure> {
        self.backlog_bytes = absent.map(|node| self.memory.allow_backlog(self.world, node)).sum();
        let returned = self.note(&format!("the outage ends with a backlog of {} bytes", self.backlog_bytes));
        self.world.network.heal();
        self.world.update_links();
        self.wait_until("the cluster has recovered", |it| {
            (0..it.case.nodes).all(|node| it.has_recovered(node))
        })?;
        self.memory.end_backlogs();
        self.forbid_errors(|_| true);
        Ok((returned, self.note("the cluster has recovered").at.0 - returned.at.0))
    }

    /// Lets the load run on. In the second half of that time, each node that can have stable reads
    /// must have them. A compaction may interrupt them briefly.
    fn await_stable_reads(&mut self) -> Result<(), Failure> {
        self.run_for(CALM_NS / 2)?;
        let mut nodes = Vec::from_iter(0..self.case.nodes);
        for _ in 0..CALM_NS / 2 / POLL_NS {
            self.run_for(POLL_NS)?;
            let status = |node: usize| self.node(node).first().stable_reads().status;
            nodes.retain(|node| !matches!(status(*node), StableStatus::On | StableStatus::LacksShards));
        }
        let Some(&node) = nodes.first() else { return Ok(()) };
        let explanation = format!("node {} has {:?}", id_of(node), self.node(node).first().stable_reads());
        Err(Failure::liveness("stable reads are on once a returned node has caught up", explanation))
    }

    fn has_recovered(&self, node: usize) -> bool {
        let cores = self.node(node);
        cores.is_ready()
            && self.silent_peers(node) == 0
            && cores.info_stats(cores.first().latest_time()).oldest_unresolved < BACKLOG_AGE
    }

    /// Ends the load once the leaders have been balanced under it, and waits for convergence.
    pub(super) fn finish(&mut self) -> Result<Moment, Failure> {
        self.await_stable_reads()?;
        if self.case.is_far {
            // Leaders take longer to return to a distant node.
            self.endure((self.outage_ns / 4).max(CALM_NS))?;
        }
        for app in &self.apps {
            app.must_stop.set(true);
        }
        self.converge()?;
        Ok(self.note(&format!("the cluster has converged; a node had at most {}", self.memory.figures())))
    }

    /// Reads all data at these nodes and levels, and checks that the case reached its mechanisms.
    pub(super) fn verify(
        &mut self,
        readers: impl IntoIterator<Item = (usize, Level)>,
    ) -> Result<(), Failure> {
        self.world.check_contents()?;
        for (node, level) in readers {
            let ledger = self.shared.ledger.borrow().clone();
            self.world.spawn(node, Style::PLAIN, |client| ledger.verify(client, level));
        }
        self.world.verify_tasks();
        self.world.verdict()?;
        for machine in &self.world.machines {
            machine.check_invariants();
        }
        let is_light = self.case.bursts.is_empty() && self.outage_ns < DEFAULT_OUTAGE_NS;
        for (nth, count) in self.reached().into_iter().enumerate() {
            let mechanism = self.case.reaches[nth];
            if count == self.reached_before[nth] && !(is_light && mechanism == Mechanism::Snapshot) {
                return Err(Failure::liveness(
                    "a case reaches its mechanisms",
                    format!("it missed {mechanism:?}"),
                ));
            }
        }
        Ok(())
    }

    fn reached(&mut self) -> Vec<u64> {
        self.world.coverage.take_marks();
        let count = |family, name: &str| {
            self.world.coverage.of(family).into_iter().find(|it| it.0 == name).expect("it is counted").1
        };
        let of = |mechanism: &Mechanism| match *mechanism {
            Mechanism::Branch(mark) => count(Family::Branches, mark.text()),
            Mechanism::Snapshot => count(Family::Events, "snapshot installed"),
            Mechanism::Backlog(bytes) => self.backlog_bytes / bytes,
        };
        self.case.reaches.iter().map(of).collect()
    }
}
