//! The first worker's part in stable reads: it combines the workers' reports into the node's cut,
//! makes that durable, and tells the other nodes when clients make causal requests.
//!
//! A cut is first *announced* to the workers, and *published* once it is in the WAL. So every
//! worker knows a cut before any session can have seen it. Likewise, the region peers (`site`)
//! first tell each other how far they could serve, and the stable time follows the earliest of
//! these horizons.
//!
//! Invariants: until stable reads restart, neither the time nor the dots of the cut decrease. A
//! published cut is durable, and so is the applied index of every shard that it was computed from.
//! So is a report that a region peer has.

use super::StableContext;
use super::site::{RegionReports, Site};
use super::switch::{Conditions, Switch, USE_LASTS};
use instruments::Planted;
use instruments::marks::{Mark, reached};
use metadata::settings::StableReadsMode;
use proto::hlc::Timestamp;
use proto::ids::{CoreId, LogIndex, NodeId};
use proto::log::tentative::{Dot, Dots, Origin};
use proto::peer::{GroupBits, Message, NodeReport, RegionMessage};
use proto::time::Mono;
use std::collections::BTreeSet;
use std::time::Duration;
use worker::levels::{Cut, Publication, RestartCause, ShardsReport, StableStatus, meet};

/// The shortest time between two cuts, unless a request waits.
const CUT_INTERVAL: Duration = Duration::from_millis(20);
/// How often a node tells its peers that its clients use the causal level.
const USE_INTERVAL: Duration = Duration::from_secs(5);
/// How often it repeats its report to its region peers.
const REPORT_INTERVAL: Duration = Duration::from_millis(500);
/// How often it tells the leaders of a commit that its cut has not reached.
const REMINDER_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Debug, Default)]
pub(super) struct Publisher {
    switch: Switch,
    mode: StableReadsMode,
    /// Whether a port or a user has a default level that includes `causal`.
    expects_use: bool,
    /// When a client of this node last made a causal request, and when to tell the peers again.
    used_at: Option<Mono>,
    next_notice: Mono,
    /// The newest report of each worker.
    reports: Vec<Option<ShardsReport>>,
    /// The journal entry of the announced cut, until it is durable.
    unsynced: Option<LogIndex>,
    next_cut: Mono,
    site: Site,
    region_peers: RegionReports,
    /// The node's report as of the announced cut, and the last durable one.
    announced_report: Option<NodeReport>,
    report: Option<NodeReport>,
    next_report: Mono,
    next_reminder: Mono,
    restarts: u64,
}

impl Publisher {
    pub(super) fn new(workers: usize) -> Publisher {
        Publisher { reports: vec![None; workers], ..Publisher::default() }
    }

    pub(super) fn configure(&mut self, mode: StableReadsMode, expects_use: bool, site: Site) {
        self.mode = mode;
        self.expects_use = expects_use;
        self.site = site;
    }

    pub(super) fn take_peer_report(&mut self, from: NodeId, report: Option<NodeReport>, now: Mono) {
        self.region_peers.record(from, report, now);
    }

    fn report_to_region(&mut self, ctx: &mut StableContext<'_>) {
        self.next_report = ctx.facts.now.mono + REPORT_INTERVAL;
        for peer in &self.site.region_peers {
            ctx.outbox.send(*peer, Message::Region(Box::new(RegionMessage::Report(self.report.clone()))));
        }
    }

    /// Records a causal request of this node's clients.
    pub(super) fn note_own_use(&mut self, now: Mono) {
        self.used_at = Some(now);
        self.switch.note_use(now, Duration::ZERO);
    }

    /// Records that a node had a causal request this long ago.
    pub(super) fn note_use(&mut self, now: Mono, age: Duration) {
        self.switch.note_use(now, age);
    }

    /// Whether this node's clients have made a causal request lately.
    pub(super) fn is_used(&self, now: Mono) -> bool {
        self.used_at.is_some_and(|at| now - at < USE_LASTS)
    }

    pub(super) fn take_report(&mut self, from: CoreId, report: ShardsReport) {
        self.reports[from.index()] = Some(report);
    }

    /// The size of all workers' earlier versions.
    pub(super) fn version_bytes(&self) -> u64 {
        self.reports.iter().flatten().map(|report| report.version_bytes).sum()
    }

    /// The time of the newest entry of any shard.
    pub(super) fn newest(&self) -> Timestamp {
        self.reports.iter().flatten().map(|report| report.newest).max().unwrap_or_default()
    }

    /// Switches stable reads on or off in `state`. Called once per tick.
    pub(super) fn tick(&mut self, ctx: &mut StableContext<'_>, state: &mut Publication, is_isolated: bool) {
        let now = ctx.facts.now.mono;
        let has_protocol = !ctx.facts.routing.awaits_protocol();
        if self.expects_use {
            self.switch.note_use(now, Duration::ZERO);
        }
        let age = if self.expects_use { Some(Duration::ZERO) } else { self.used_at.map(|at| now - at) };
        if let Some(age) = age.filter(|age| *age < USE_LASTS && now >= self.next_notice) {
            let peers: Vec<NodeId> = ctx.outbox.reachable().collect();
            // A peer whose link is about to come up need not wait for the whole interval.
            self.next_notice = now + if ctx.outbox.has_absences() { USE_INTERVAL / 10 } else { USE_INTERVAL };
            for peer in peers {
                ctx.outbox.send(peer, Message::CausalUse { age_ms: age.as_millis() as u64 });
            }
        }
        let conditions = Conditions {
            mode: self.mode,
            has_protocol,
            has_all_shards: self.site.is_complete,
            is_isolated,
            is_current: ctx.outbox.standings().own().is_current(),
            newest: self.newest(),
            cut: state.cut.time,
        };
        let objection = self.switch.update(now, conditions);
        if objection.is_none() && now >= self.next_report {
            self.report_to_region(ctx);
        }
        // An isolated region keeps its cut, so that a region peer can restart and serve from it
        // again.
        let are_prepared = self.region_peers.are_prepared(&self.site, state.keeps_versions(), now);
        let has_peers = are_prepared && !self.site.has_former_peer(&state.announced.dots) || is_isolated;
        let has_stalled = self.switch.has_stalled(now, conditions);
        match objection.or((!has_peers).then_some(StableStatus::LacksShards)) {
            None if state.keeps_versions() && !has_stalled => {
                self.remind_leaders(ctx, state.announced.time);
            }
            None => self.start(ctx, state, has_stalled.then_some(RestartCause::Stall)),
            Some(status) => {
                *state = Publication { epoch: state.epoch, status, ..Publication::default() };
                self.forget_cut(ctx);
            }
        }
    }

    /// Starts again if a worker has dropped earlier versions for lack of memory.
    pub(super) fn follow_budgets(&mut self, ctx: &mut StableContext<'_>, state: &mut Publication) {
        if self.reports.iter().flatten().any(|report| report.has_exceeded_budget) {
            self.switch.forget_stall();
            self.start(ctx, state, Some(RestartCause::Memory));
        }
    }

    /// Begins the next epoch, in which all shards start from their present state.
    fn start(
        &mut self,
        ctx: &mut StableContext<'_>,
        state: &mut Publication,
        restart_cause: Option<RestartCause>,
    ) {
        if restart_cause.is_some() {
            reached(Mark::StableReadsRestarted);
            self.restarts += 1;
        }
        let epoch = state.epoch + 1;
        *state =
            Publication { epoch, status: StableStatus::Starting, restart_cause, ..Publication::default() };
        self.forget_cut(ctx);
    }

    fn forget_cut(&mut self, ctx: &mut StableContext<'_>) {
        self.reports.fill(None);
        self.unsynced = None;
        self.announced_report = None;
        self.report = None;
        if ctx.facts.takes_entries() && ctx.tentative.recorded_cut().is_some() {
            ctx.tentative.record_cut(ctx.log, None);
        }
    }

    /// How often a stall or a lack of memory has restarted stable reads.
    pub(super) fn restarts(&self) -> u64 {
        self.restarts
    }

    /// A node learns of commits only from its own shards, so a leader elsewhere could hold the cut
    /// back for as long as its shards are idle. An entry in one of them makes the others follow.
    fn remind_leaders(&mut self, ctx: &mut StableContext<'_>, cut: Timestamp) {
        let at = self.newest();
        if !self.site.has_partial_hosts || at <= cut || ctx.facts.now.mono < self.next_reminder {
            return;
        }
        self.next_reminder = ctx.facts.now.mono + REMINDER_INTERVAL;
        let mut informed = BTreeSet::from([ctx.outbox.me()]);
        for group in ctx.facts.routing.map().shards.iter().map(|placement| placement.shard.group()) {
            if let Some((_, leader)) = ctx.facts.routing.group_leader(group)
                && ctx.outbox.reaches(leader)
                && informed.insert(leader)
            {
                ctx.outbox.send(leader, Message::TimeWanted { group, at });
            }
        }
    }

    /// What the node's shards cover, if all workers have reported on them. `first` stands for the
    /// first worker's report.
    fn coverage(&self, first: Option<&Dots>, shards: &GroupBits, state: &Publication) -> Option<Dots> {
        let others = self.reports[1..].iter().map(|report| report.as_ref().filter(|it| it.shards == *shards));
        let others: Vec<&ShardsReport> = others.collect::<Option<_>>()?;
        let all = others.iter().filter_map(|report| report.covered.as_ref()).chain(first);
        let mut covered = all.cloned().reduce(|one, other| meet(&one, &other)).unwrap_or_default();
        if *shards == state.announced.shards {
            covered.join(&state.announced.covered);
        }
        Some(covered)
    }

    /// The stable dots that follow from the reports, with `first` in place of the first worker's.
    pub(super) fn dots_with(&self, first: Option<&Dots>, state: &Publication) -> Dots {
        let mut dots = state.announced.dots.clone();
        let shards = &self.site.shards;
        if let Some((covered, peers)) =
            self.coverage(first, shards, state).zip(self.region_peers.all(&self.site, shards))
        {
            dots.join(&peers.iter().fold(covered, |all, peer| meet(&all, &peer.covered)));
            for peer in &peers {
                dots.join(&peer.stable);
            }
        }
        dots
    }

    /// The cut that follows from the reports, and the node's own report; `None` until all workers
    /// have reported on the node's present shards.
    fn next_cut(&self, own: Origin, state: &Publication) -> Option<(Cut, NodeReport)> {
        let before = &state.announced;
        let shards = &self.site.shards;
        let first = self.reports[0].as_ref().filter(|report| report.shards == *shards)?.covered.as_ref();
        let covered = self.coverage(first, shards, state)?;
        let reached = self.reports.iter().flatten().map(|report| report.time).min()?;
        let dots = self.dots_with(first, state);
        let mut time = before.time;
        let mut horizon = before.horizon;
        if let Some(peers) = self.region_peers.all(&self.site, shards) {
            horizon = peers.iter().map(|peer| peer.time).fold(reached, Timestamp::min).max(horizon);
            time = peers.iter().map(|peer| peer.horizon).fold(horizon, Timestamp::min).max(time);
        }
        let mut stable = dots.clone();
        stable.add(Dot { origin: own, number: u64::MAX });
        let is_ready = time > Timestamp::ZERO && self.reaches_bases(time);
        let report = NodeReport {
            shards: shards.clone(),
            time: reached,
            covered: covered.clone(),
            stable,
            horizon,
            is_ready,
        };
        Some((Cut { time, dots, horizon, shards: shards.clone(), covered }, report))
    }

    /// Announces a new cut in `state` and appends it to the journal, if one is due. Returns whether
    /// it did.
    pub(super) fn announce(
        &mut self,
        ctx: &mut StableContext<'_>,
        own: Origin,
        state: &mut Publication,
        hurries: bool,
    ) -> bool {
        let is_due = self.unsynced.is_none()
            && ctx.facts.takes_entries()
            && (hurries || ctx.facts.now.mono >= self.next_cut);
        let Some((cut, report)) = is_due.then(|| self.next_cut(own, state)).flatten() else { return false };
        let report = (!self.site.region_peers.is_empty()).then_some(report);
        if cut == state.announced && report == self.announced_report {
            return false;
        }
        let is_recorded = (state.is_serving || self.reaches_bases(cut.time))
            && !ctx.facts.planted().is(Planted::CutNotDurable);
        self.unsynced = Some(ctx.tentative.record_cut(ctx.log, is_recorded.then(|| cut.clone())));
        self.next_cut = ctx.facts.now.mono + CUT_INTERVAL;
        state.announced = cut;
        self.announced_report = report;
        true
    }

    fn reaches_bases(&self, time: Timestamp) -> bool {
        self.reports.iter().all(|report| report.as_ref().is_some_and(|report| report.base <= time))
    }

    /// Publishes the announced cut in `state`, if the journal is durable up to it.
    pub(super) fn synced(&mut self, ctx: &mut StableContext<'_>, journal: LogIndex, state: &mut Publication) {
        if self.unsynced.take_if(|at| *at <= journal).is_some() {
            reached(Mark::CutPublished);
            state.cut = state.announced.clone();
            self.update_status(state);
            self.report.clone_from(&self.announced_report);
            self.report_to_region(ctx);
        }
    }

    /// Notes in `state` whether the cut has reached every base.
    pub(super) fn update_status(&self, state: &mut Publication) {
        if state.keeps_versions() && self.reports.iter().all(Option::is_some) {
            let has_reached = state.cut.time > Timestamp::ZERO && self.reaches_bases(state.cut.time);
            let peers = self.region_peers.all(&self.site, &self.site.shards);
            let are_peers_ready = peers.is_some_and(|all| all.iter().all(|peer| peer.is_ready));
            state.status =
                if has_reached && are_peers_ready { StableStatus::On } else { StableStatus::Starting };
            state.is_serving |= has_reached;
        }
    }
}
