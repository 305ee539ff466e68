//! The periodic announcement to every peer. It shows that the node is alive, and carries the groups
//! that it leads, its clock and its watermark.
//!
//! With each announcement the core also updates everything that depends on its peers'
//! announcements: which peers are silent or slow, which nodes may lead, which leaderships to
//! transfer, and whether the cluster metadata has this incarnation of the node.
//!
//! `peer_messages` and `worker::peers` handle received announcements.

use crate::Core;
use bytes::Bytes;
use instruments::Planted;
use metadata::state::Change;
use proto::ids::{CoreId, GroupId, NodeId};
use proto::peer::{Announce, ClockReading, Message};
use proto::tentative::Watermark;
use worker::event::Event;
use worker::siblings::messages::{Report, WorkerMessage};

impl Core {
    /// Checks peers and leaderships, then sends the announcement. Only the first worker sends it;
    /// the others report to that worker. Without `visits_groups`, their last reports stand.
    pub(crate) fn announce(&mut self, visits_groups: bool) {
        let now = self.now.mono;
        if self.layout.is_first() {
            let geography = self.routing.geography();
            let (members, counts) = (geography.active_voting_members(), |node| geography.may_vote(node));
            let news = self.time.compare_clocks(now, members, counts, self.clock.newest());
            self.events.extend(news);
            self.check_contact();
            self.outbox.round_trips_mut().retain(|node| self.metadata.members.contains_key(&node));
            let fresh = self.mesh.fresh();
            self.send_link_states(&fresh);
            self.outbox.fell_silent(self.peers.tick(now, self.config.silence, &mut self.events));
            self.find_slow_nodes();
            self.sent_view.outdate();
        }
        self.require_revocation(false);
        let mut eligible = self.peers.eligible();
        eligible.retain(|node| self.outbox.reaches(*node));
        if self.stopping.is_none() && self.may_lead() {
            eligible.insert(self.me);
        }
        let fast = eligible.difference(self.slow_nodes.marked()).copied().collect();
        let by_region = self.leader_regions.rank(
            self.me,
            &fast,
            self.routing.geography(),
            self.config.region_settle,
            now,
        );
        self.leadership.update(
            eligible,
            fast,
            by_region,
            &self.routing,
            &self.metadata.metadata_replicas(),
            now,
        );
        if visits_groups {
            self.review_groups();
        }
        if !self.layout.is_first() {
            return;
        }
        self.register();
        self.register_region();
        if visits_groups {
            self.reconcile_cluster();
        }
        self.send_announcement();
        if visits_groups {
            self.report_usage();
        }
    }

    /// Moves this worker's leaderships and replicas, and reports on them.
    fn review_groups(&mut self) {
        let now = self.now.mono;
        let (outbox, busy) = (&self.outbox, &self.busy);
        let at_once = self.stopping.is_some() || !self.may_lead();
        // A new leader would begin the snapshot again.
        let may_wait = !at_once && !self.slow_nodes.marked().contains(&self.me);
        let stays = |group| may_wait && self.transfers.is_fetched(group);
        let begun = self.leadership.hand_over(
            self.me,
            at_once,
            self.config.settle,
            now,
            &mut self.groups,
            |group, node| outbox.reaches(node) && !busy.has(node, now) && !stays(group),
        );
        for (group, to) in begun {
            self.dirty.insert(group);
            self.events.push(Event::TransferBegun { group, to });
        }
        self.reconcile_replicas();
        if self.config.planted.is(Planted::CoverageOutsideTheStream) {
            self.with_tentative(|tentative, ctx| tentative.send_coverage(ctx));
        }
        let led = || self.groups.iter().filter(|(_, group)| group.view().leads);
        let led_shards = led().filter(|(id, _)| id.shard().is_some());
        let report = Report {
            is_routine: self.sleep.rests() && now >= self.next_review,
            metadata: self.metadata_index,
            leads: led().map(|(id, group)| (*id, group.view().term)).collect(),
            shard_weights: led_shards.clone().map(|(id, group)| (*id, group.machine.bytes())).collect(),
            shard_bytes: led_shards.map(|(id, group)| (*id, group.machine.allocated_bytes())).collect(),
            taking_over: self.replica_changes.takeover.missing_votes(),
            catching_up: self.replica_changes.catch_up.awaited(),
            has_caught_up: self.replica_changes.catch_up.is_complete(),
            is_ready: self.are_replicas_ready(),
            is_empty: self.groups.keys().next().is_none() && self.tentative.held() == 0,
            closed: self.with_tentative(|tentative, ctx| tentative.closed_origin_watermarks(ctx)),
        };
        if !self.layout.is_first() {
            return self.outbox.post(CoreId::FIRST, WorkerMessage::Report(report));
        }
        self.cores[0].report = report;
    }

    /// The report of each worker, or `None` for one that has not acted on the newest metadata.
    pub(crate) fn reports(&self) -> impl Iterator<Item = Option<&Report>> {
        self.cores
            .iter()
            .map(|core| Some(&core.report).filter(|report| report.metadata == self.metadata_index))
    }

    /// The final watermarks of earlier data directories that the shards of all workers have closed.
    fn closed_everywhere(&self) -> Vec<Watermark> {
        let of_all = |own: &Watermark| {
            self.reports().try_fold(*own, |all, report| {
                let more = report?.closed.iter().find(|more| more.origin == all.origin)?;
                Some(Watermark { at: all.at.max(more.at), ..all })
            })
        };
        self.cores[0].report.closed.iter().filter_map(of_all).collect()
    }

    fn send_announcement(&mut self) {
        let announce = Announce {
            incarnation: self.config.identity.incarnation,
            clock: self.clock.newest(),
            reading: ClockReading::default(),
            leads: self.cores.iter().flat_map(|core| &core.report.leads).copied().collect(),
            stopping: self.stopping.is_some(),
            unfit: !self.may_lead(),
            metadata: self.metadata_index,
            watermark: self.tentative.own_watermark(),
            newest_protocol: self.offered_version(),
        };
        let peers: Vec<NodeId> = self.outbox.reachable().collect();
        let watermarks = self.closed_everywhere();
        if !watermarks.is_empty() {
            self.with_tentative(|tentative, ctx| {
                tentative.folded(ctx, ctx.outbox.me(), watermarks.clone());
            });
        }
        for node in peers {
            let reading = self.time.reading_for(node, self.now.mono);
            self.outbox.send(node, Message::Announce(Announce { reading, ..announce.clone() }));
            if !watermarks.is_empty() {
                self.outbox.send(node, Message::Watermark { watermarks: watermarks.clone() });
            }
        }
    }

    /// Whether this node should lead: its disk is healthy and its wall clock is correct.
    pub(crate) fn may_lead(&self) -> bool {
        self.disk_health.may_lead() && !self.time.is_own_wrong()
    }

    /// This node's region, if the cluster metadata has another.
    pub(crate) fn unrecorded_region(&self) -> Option<&String> {
        self.config.region.as_ref().filter(|region| *region != self.metadata.regions.of(self.me))
    }

    /// Proposes this node's region until the cluster metadata has it.
    fn register_region(&mut self) {
        if let Some(region) = self.unrecorded_region().filter(|_| !self.awaits_protocol()) {
            self.propose_to_metadata(&Change::Region { node: self.me, region: region.clone() });
        }
    }

    /// Proposes this incarnation and its addresses until the cluster metadata has them.
    fn register(&mut self) {
        let member = &self.config.member;
        let known = self.metadata.members.get(&self.me);
        if known.is_some_and(|known| known == member || known.incarnation > member.incarnation) {
            return;
        }
        let change: Bytes = Change::MemberStarted { member: member.clone() }.encode();
        if let Some((_, leader)) = self.routing.group_leader(GroupId::METADATA) {
            self.outbox.send(leader, Message::ProposeMetadata { change });
        }
    }
}
