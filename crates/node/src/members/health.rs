//! Exchanges health reports with the peers, and decides the standing of every node
//! (`worker::health`). Only the first worker does this.

use super::local_metadata::outdated_members;
use crate::mesh::Mesh;
use crate::outputs::Outputs;
use maps::SmallMap;
use proto::ids::NodeId;
use proto::peer::{HealthReport, Message, SlowCause, SlowPeer, Vitals};
use proto::status::{HealthStatus, SlownessStatus};
use proto::time::Mono;
use std::time::Duration;
use worker::event::Event;
use worker::facts::Facts;
use worker::health::{
    Condition, Detector, Measurements, OwnPast, Standing, Standings, Tally, Waits, is_disk_slowness_shared,
    slow_causes,
};
use worker::network::Outbox;

/// The measurements and reports of all members.
#[derive(Debug, Default)]
pub(crate) struct Health {
    cpu_waits: Waits,
    timer_delays: Waits,
    own_past: OwnPast,
    /// The latest of each member, this node included.
    vitals: SmallMap<NodeId, Vitals>,
    slow_peers: Detector,
    slow_nodes: Tally,
}

impl Health {
    /// Records that the process was kept from running.
    pub(crate) fn cpu_waited(&mut self, span: Duration, now: Mono) {
        self.cpu_waits.record(span, now);
    }

    /// Records how late a timer has fired.
    pub(crate) fn timer_fired(&mut self, delay: Duration, now: Mono) {
        self.timer_delays.record(delay, now);
    }

    /// Handles a peer's report.
    pub(crate) fn reported(&mut self, facts: &mut Facts, from: NodeId, report: HealthReport) {
        if facts.metadata.members.contains_key(&from) {
            self.vitals.insert(from, report.vitals);
            facts.peers.reported_outdated(from, report.outdated);
            self.record_slow_peers(from, report.slow_peers, facts.now.mono);
        }
    }

    /// A report that is withdrawn counts until it expires, like one whose sender has restarted.
    fn record_slow_peers(&mut self, from: NodeId, slow_peers: Vec<SlowPeer>, now: Mono) {
        if !slow_peers.is_empty() {
            self.slow_nodes.record(from, slow_peers, now);
        }
    }

    /// Measures this node, compares all members, sends the report, and updates the standings. Runs
    /// with each announcement.
    pub(crate) fn review(
        &mut self,
        facts: &mut Facts,
        mesh: &mut Mesh,
        outputs: &mut Outputs,
        is_busy: impl Fn(NodeId) -> bool,
    ) {
        let now = facts.now.mono;
        self.vitals.retain(|node, _| facts.metadata.members.contains_key(node) && facts.answers(*node));
        let vitals = self.measure(facts);
        self.vitals.insert(facts.me, vitals);
        self.compare(facts, mesh, &outputs.outbox, is_busy);

        let slow_peers: Vec<SlowPeer> = self.slow_peers.reported(now).collect();
        let outdated = outdated_members(facts, &outputs.outbox);
        let report = HealthReport { vitals, slow_peers: slow_peers.clone(), outdated };
        outputs.outbox.send_to_peers(&Message::Health(report));
        self.record_slow_peers(facts.me, slow_peers, now);

        let geography = facts.routing.geography();
        let is_active = |node: &NodeId| !facts.metadata.is_replaced(*node);
        let mut regions: Vec<Vec<NodeId>> = geography.by_region().into_values().collect();
        for nodes in &mut regions {
            nodes.retain(is_active);
        }
        let voters: Vec<NodeId> = geography.voting_members().filter(is_active).collect();
        self.slow_nodes.count(facts.me, &regions, &voters, now, &mut outputs.events);
        mesh.set_lossy_links(self.slow_nodes.lossy_links());
        self.check_own_disk(facts, vitals);
        self.update_standings(facts, outputs);
    }

    fn measure(&self, facts: &Facts) -> Vitals {
        let now = facts.now.mono;
        let cpu_wait = self.cpu_waits.total(now);
        // The core notices the end of an fsync only after its current turn, which on average delays
        // a timer by half its length.
        let turn = 2 * self.timer_delays.typical(now).unwrap_or_default();
        Vitals {
            fsync: facts.disk_health.fsync(now).map(|fsync| fsync.saturating_sub(turn).into()),
            cpu_wait: cpu_wait.into(),
            lateness: self.timer_delays.longest(now).into(),
            log: facts.disk_health.progress(now),
        }
    }

    /// Tells the detector which peers are slow at this moment.
    fn compare(&mut self, facts: &Facts, mesh: &Mesh, outbox: &Outbox, is_busy: impl Fn(NodeId) -> bool) {
        let now = facts.now.mono;
        let geography = facts.routing.geography();
        let lateness = |node| self.vitals.get(&node).map(|vitals| Duration::from(vitals.lateness));
        let measure = |node: NodeId| {
            let vitals = self.vitals.get(&node);
            let explained = lateness(node)
                .zip(lateness(facts.me))
                .map(|(theirs, own)| facts.config.announce_interval + facts.config.tick + theirs + own);
            // The minimum ignores pauses and short queues. A peer that runs a slow command is not
            // checked, because that work would move with its leaders.
            let round_trip = if node == facts.me {
                Some(Duration::ZERO)
            } else if is_busy(node) {
                None
            } else {
                outbox.round_trips().current_minimum(node, now)
            };
            Measurements {
                cpu_wait: vitals.map(|it| it.cpu_wait.into()),
                fsync: vitals.and_then(|it| it.fsync).map(Duration::from),
                frame_gap: explained.map(|explained| mesh.longest_gap(node, now).saturating_sub(explained)),
                round_trip,
                is_voter: geography.may_vote(node) && geography.may_vote(facts.me),
                is_near: geography.share_region(facts.me, node),
                reported_for: self.slow_peers.lasting_cause(node, now),
            }
        };
        let members =
            facts.metadata.members.keys().copied().filter(|node| !facts.metadata.is_replaced(*node));
        let compared = members.map(|node| (node, measure(node))).filter(|(_, it)| it.is_voter || it.is_near);
        let (nodes, measurements): (Vec<NodeId>, Vec<Measurements>) = compared.unzip();
        let causes = nodes.into_iter().zip(slow_causes(&measurements));
        let of_peers: Vec<_> = causes.filter(|(node, _)| *node != facts.me).collect();
        self.slow_peers.observe(&of_peers, now);
    }

    fn check_own_disk(&mut self, facts: &mut Facts, vitals: Vitals) {
        let fsync = vitals.fsync.map(Duration::from);
        let is_unusual = self.own_past.observe(fsync, vitals.cpu_wait.into(), facts.now.mono);
        let is_marked = self.has_disk_mark(facts.me);
        let geography = facts.routing.geography();
        let others = self.vitals.iter().filter(|(node, _)| **node != facts.me && geography.may_vote(**node));
        let others = others.filter_map(|(_, vitals)| vitals.fsync.map(Duration::from));
        let is_shared = is_disk_slowness_shared(fsync.unwrap_or_default().max(facts.config.stall), others);
        facts.disk_health.set_comparison(is_unusual || is_marked, is_shared);
    }

    fn update_standings(&self, facts: &Facts, outputs: &mut Outputs) {
        let condition_of = |node: NodeId| Condition {
            log: self.vitals.get(&node).map(|vitals| vitals.log),
            is_unfit: if node == facts.me {
                !facts.may_lead()
            } else {
                facts.announcement_of(node).is_some_and(|announce| announce.unfit)
            },
            slowness: self.slow_nodes.mark(node).map(|mark| mark.cause),
        };
        let members = || facts.metadata.members.keys().copied();
        let conditions: SmallMap<NodeId, Condition> =
            members().map(|node| (node, condition_of(node))).collect();
        let applies_entries =
            |node| facts.answers(node) && conditions.get(&node).is_some_and(Condition::applies_entries);
        let has_majority = facts.routing.geography().is_majority(applies_entries);
        let has_worse_disk =
            facts.disk_health.is_low() || self.is_slower_than_forwarding(facts.me, &outputs.outbox);
        let standings = Standings::new(facts.me, &conditions, has_majority, has_worse_disk);
        for node in members().filter(|node| facts.answers(*node)) {
            let is_stuck = standings.of(node) == Standing::Stuck;
            if is_stuck != (outputs.outbox.standings().of(node) == Standing::Stuck) {
                outputs.events.push(Event::NodeStuck { node, is_own: node == facts.me, is_stuck });
            }
        }
        outputs.outbox.set_standings(standings);
    }

    /// Whether this node is marked for its disk, and an fsync takes longer than any round trip.
    fn is_slower_than_forwarding(&self, me: NodeId, outbox: &Outbox) -> bool {
        let fsync = self.vitals.get(&me).and_then(|vitals| vitals.fsync).map(Duration::from);
        self.has_disk_mark(me) && fsync > Some(outbox.round_trips().farthest())
    }

    fn has_disk_mark(&self, node: NodeId) -> bool {
        self.slow_nodes.mark(node).is_some_and(|mark| mark.cause == SlowCause::Disk)
    }

    /// What this node has noticed about itself.
    pub(crate) fn status(&self, outbox: &Outbox, facts: &Facts) -> HealthStatus {
        let us = |span: Duration| u64::try_from(span.as_micros()).unwrap_or(u64::MAX);
        HealthStatus {
            is_stuck: outbox.standings().own() == Standing::Stuck,
            is_disk_hung: facts.disk_health.is_hung(),
            usual_fsync_us: self.own_past.usual_fsync().map(us),
            slow_fsync_us: self.own_past.slow_fsync().map(us),
            cpu_wait_percent: self.own_past.cpu_wait().map(|wait| us(wait) / 10_000),
        }
    }

    /// Why a member is marked as slow, if it is.
    pub(crate) fn slowness_of(&self, node: NodeId) -> Option<SlownessStatus> {
        let mark = self.slow_nodes.mark(node)?;
        Some(SlownessStatus { cause: mark.cause.name().to_owned(), has_recovered: mark.has_recovered })
    }

    /// How long a member's fsyncs take, in microseconds.
    pub(crate) fn fsync_us_of(&self, node: NodeId) -> Option<u64> {
        self.vitals.get(&node)?.fsync.map(|fsync| fsync.0.into())
    }

    #[cfg(debug_assertions)]
    pub(crate) fn check_invariants(&self) {
        self.slow_peers.check_invariants();
        self.slow_nodes.check_invariants();
    }
}
