//! Stable reads: a node serves its clients' causal requests from a *cut* that all its shards have
//! reached (`docs/internals/weak-writes.md`, *Stable reads*).
//!
//! Shards stop at different times in a partition. A session that had read the newest state of one
//! could not use the others. A session that sees only the cut can use all of them, for as long as
//! the partition lasts.
//!
//! Each worker reports how far its shards are, and the first worker combines the reports
//! (`publisher`), with those of the region's other nodes if it needs them (`site`). `switch`
//! decides whether the node does this at all. A request sees its shard through a lens (`cut`). The
//! shards keep the earlier versions of their keys (`shard::earlier_versions`), and
//! `tentative::at_cut` serves the requests.
//!
//! Invariants:
//! * While a worker serves from a cut, each of its shards has all earlier versions after that cut's
//!   time.
//! * No session has seen more of a cut than every worker knows as announced.

mod cut;
mod publisher;
mod site;
mod switch;

pub(crate) use cut::Lens;

use crate::limits::MAX_EARLIER_VERSION_BYTES;
use crate::tentative::Tentative;
use group::{Group, Replicas};
use instruments::Planted;
use instruments::marks::{Mark, reached};
use maps::GroupMap;
use metadata::state::MetadataState;
use proto::hlc::Timestamp;
use proto::ids::{CoreId, GroupId, LogIndex, NodeId};
use proto::log::tentative::{Dots, Origin};
use proto::peer::{Message, RegionMessage};
use proto::request::level::Level;
use proto::request::session::Session;
use proto::time::{Mono, Now};
use publisher::Publisher;
use shard::VersionBudget;
use site::Site;
use std::time::Duration;
use worker::disk::SharedLog;
use worker::facts::Facts;
use worker::levels::{
    Cut, Publication, ShardsReport, StableMessage, StableReport, StableStatus, are_within, meet,
};
use worker::memory::Memory;
use worker::network::Outbox;
use worker::siblings::{Layout, WorkerMessage};

/// How often a worker tells the first that its clients make causal requests.
const USE_REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// A cluster is local if no round trip is longer.
const LOCAL_ROUND_TRIP: Duration = Duration::from_millis(10);
/// A worker is busy once more keys than this have changed while requests waited for the cut, and
/// until fewer change in one tick.
const BUSY_CHANGES: u64 = 4;

/// The parts of the node that stable reads can access.
pub struct StableContext<'a> {
    /// What the worker knows.
    pub facts: &'a Facts,
    /// The replicas of this worker.
    pub replicas: &'a mut Replicas,
    /// The unresolved writes, and the journal that stores the cut.
    pub tentative: &'a mut Tentative,
    /// The log that all groups share.
    pub log: &'a mut SharedLog,
    /// Messages to send.
    pub outbox: &'a mut Outbox,
    /// The node's memory limit, and how its workers share it.
    pub memory: &'a Memory,
}

/// Requests wait for the cut.
#[derive(Debug)]
struct Hurry {
    target: Session,
    until: Mono,
    /// The time for which the shards' leaders were last asked.
    asked: Timestamp,
    /// The number of earlier versions at its start.
    changes: u64,
}

/// One worker's state of stable reads.
#[derive(Debug)]
pub struct StableReads {
    layout: Layout,
    own: Origin,
    seed: u64,
    planted: Planted,
    state: Publication,
    site: Site,
    budget: VersionBudget,
    /// Only the first worker has one.
    publisher: Option<Publisher>,
    /// The last report, and whether the next flush makes another.
    reported: Option<ShardsReport>,
    is_due: bool,
    hurry: Option<Hurry>,
    /// Whether the siblings have yet to learn of `hurry`.
    has_new_target: bool,
    /// Whether some shard lacks a quorum here, so that waiting cannot advance the cut.
    is_isolated: bool,
    is_local: bool,
    is_busy: bool,
    /// The number of earlier versions at the last tick.
    changes: u64,
    next_use_report: Mono,
}

fn shards(groups: &mut GroupMap<Group>) -> impl Iterator<Item = &mut Group> {
    groups.values_mut().filter(|group| group.id() != GroupId::METADATA)
}

fn changes_in(groups: &GroupMap<Group>) -> u64 {
    groups.values().filter_map(|group| Some(group.shard()?.earlier_versions()?.taken())).sum()
}

impl StableReads {
    /// Continues from the cut that the journal has `recorded`. Call it before the groups apply
    /// their logs, which rebuilds the earlier versions.
    pub fn recover(
        layout: Layout,
        own: Origin,
        seed: u64,
        planted: Planted,
        recorded: Option<Cut>,
        groups: &mut GroupMap<Group>,
        now: Mono,
    ) -> StableReads {
        let mut stable = StableReads {
            layout,
            own,
            seed,
            planted,
            state: Publication::default(),
            site: Site::default(),
            budget: VersionBudget::new(MAX_EARLIER_VERSION_BYTES),
            publisher: layout.is_first().then(|| Publisher::new(layout.count())),
            reported: None,
            is_due: false,
            hurry: None,
            has_new_target: false,
            is_isolated: recorded.is_some(),
            is_local: false,
            is_busy: false,
            changes: 0,
            next_use_report: now,
        };
        if let Some(cut) = recorded {
            reached(Mark::CutRecovered);
            let status = StableStatus::Starting;
            let announced = cut.clone();
            stable.state =
                Publication { epoch: 1, status, restart_cause: None, is_serving: true, cut, announced };
            stable.update_versions(groups);
            if let Some(publisher) = &mut stable.publisher {
                publisher.note_use(now, Duration::ZERO);
            }
        }
        stable
    }

    /// Applies the cluster's setting. `expects_causal` is that of the node's configuration.
    pub fn configure(&mut self, metadata: &MetadataState, expects_causal: bool) {
        self.site = Site::of(metadata, self.own.node);
        if let Some(publisher) = &mut self.publisher {
            let expects_use = expects_causal || metadata.users.start_with(Level::Causal);
            publisher.configure(metadata.stable_reads(), expects_use, self.site.clone());
        }
    }

    /// Limits the earlier versions to this worker's part of what the node may keep.
    pub fn follow_memory(&mut self, memory: &Memory) {
        let node_bytes = memory.limit_bytes().map_or(u64::MAX, |it| it / 10).min(MAX_EARLIER_VERSION_BYTES);
        let workers = self.layout.count();
        let have_all_reported = memory.workers().siblings().count() + 1 == workers;
        self.budget.set_limit(if have_all_reported {
            memory.workers().share_of(node_bytes)
        } else {
            node_bytes / workers as u64
        });
    }

    /// The cut from which this worker serves requests, if it does.
    #[inline]
    pub fn cut(&self) -> Option<&Cut> {
        self.state.is_serving.then_some(&self.state.cut)
    }

    /// Whether the requests of this coordinator are served from the cut.
    pub(crate) fn serves(&self, coordinator: NodeId) -> bool {
        coordinator == self.own.node || self.site.region_peers.contains(&coordinator)
    }

    /// Whether the cut is about to start again, because a region peer has left.
    pub fn has_former_peer(&self) -> bool {
        self.site.has_former_peer(&self.state.announced.dots)
    }

    /// The other nodes that share the cut.
    pub fn region_peers(&self) -> &[NodeId] {
        &self.site.region_peers
    }

    /// Whether a session has seen nothing beyond the cuts of this node and its region peers.
    pub fn admits(&self, session: &Session) -> bool {
        self.cut_for(session).is_some_and(|cut| cut.admits(session, self.own))
    }

    /// The highest gc floor that this origin may promise, because it can still accept writes that
    /// have seen only the cut. A new cut will not be used below the shard's `base`, so restarts let
    /// the floor advance while the cut cannot.
    pub(crate) fn highest_promise(&self, base: Timestamp) -> Timestamp {
        let is_limited = self.state.keeps_versions() && !self.planted.is(Planted::PromiseAheadOfCut);
        let limit = self.cut().map_or(self.state.cut.time.max(base), |cut| cut.time);
        if is_limited { limit } else { Timestamp(u64::MAX) }
    }

    /// Whether some shard lacks a quorum here.
    pub fn is_isolated(&self) -> bool {
        self.is_isolated
    }

    /// Whether a request should wait for a change that the cut hides, so that a simple program sees
    /// its writes on all its connections. That is cheap only on a quiet local cluster.
    pub(crate) fn waits_for_changes(&self) -> bool {
        self.is_local && !self.is_busy && !self.is_isolated
    }

    /// Whether the cut covers a session. Not if requests no longer use the cut.
    pub fn covers(&self, session: &Session) -> bool {
        self.cut().is_some_and(|cut| cut.covers(session, self.own))
    }

    /// The cut from which to serve a session. It may have seen the announced one at a sibling.
    pub fn cut_for(&self, session: &Session) -> Option<&Cut> {
        let Publication { announced, .. } = &self.state;
        let has_seen_next = |cut: &Cut| {
            !self.layout.is_alone() && !cut.admits(session, self.own) && announced.admits(session, self.own)
        };
        self.cut().map(|cut| if has_seen_next(cut) { announced } else { cut })
    }

    /// Whether a session has dots that its cut does not cover.
    pub(crate) fn has_unstable_dots(&self, session: &Session) -> bool {
        self.cut_for(session).is_none_or(|cut| !cut.admits_dots(&session.dots, self.own))
    }

    /// The lens of a session on a shard that cannot be read before the time `base`.
    pub(crate) fn lens(&self, session: &Session, id: GroupId, base: Timestamp) -> Option<Lens> {
        Some(Lens::new(self.cut_for(session)?, session, id, base, self.own, self.planted))
    }

    /// Makes the cut cover `target` as soon as possible, for a request that waits until this time.
    pub(crate) fn hurry(&mut self, target: &Session, until: Mono) {
        self.has_new_target |= self.join_hurry(target, until);
    }

    /// Returns whether the target is new.
    fn join_hurry(&mut self, target: &Session, until: Mono) -> bool {
        let asked = Timestamp::ZERO;
        let changes = u64::MAX;
        let hurry = self.hurry.get_or_insert(Hurry { target: Session::default(), until, asked, changes });
        let is_new = !hurry.target.covers(target);
        hurry.target.join(target);
        hurry.until = hurry.until.max(until);
        is_new
    }

    /// Records a causal request of this worker's clients.
    #[inline]
    pub fn note_request(&mut self, now: Mono, outbox: &mut Outbox) {
        if now >= self.next_use_report {
            self.next_use_report = now + USE_REPORT_INTERVAL;
            match &mut self.publisher {
                Some(publisher) => publisher.note_own_use(now),
                None => outbox.post(CoreId::FIRST, WorkerMessage::Stable(StableMessage::Used)),
            }
        }
    }

    /// Records that a peer had a causal request this long ago.
    pub fn note_use_elsewhere(&mut self, now: Mono, age: Duration) {
        if let Some(publisher) = &mut self.publisher {
            publisher.note_use(now, age);
        }
    }

    /// Handles a sibling's message.
    pub fn receive(&mut self, ctx: &mut StableContext<'_>, from: CoreId, message: StableMessage) {
        match (message, &mut self.publisher) {
            (StableMessage::Used, Some(publisher)) => publisher.note_own_use(ctx.facts.now.mono),
            (StableMessage::Report(epoch, report), Some(publisher)) => {
                if epoch == self.state.epoch && self.state.keeps_versions() {
                    publisher.take_report(from, report);
                    self.is_due = true;
                }
            }
            (StableMessage::State(state), None) => self.adopt(ctx, state),
            (StableMessage::Wanted(target, until), _) => _ = self.join_hurry(&target, until),
            _ => instruments::impossible(),
        }
    }

    /// Handles a region peer's message, at the first worker.
    pub fn handle_region_message(
        &mut self,
        ctx: &mut StableContext<'_>,
        from: NodeId,
        message: RegionMessage,
    ) {
        let Some(publisher) = &mut self.publisher else { return };
        if !self.site.region_peers.contains(&from) {
            return;
        }
        match message {
            RegionMessage::Report(report) => {
                publisher.take_peer_report(from, report, ctx.facts.now.mono);
                self.is_due |= self.is_on();
            }
            RegionMessage::CutWanted { target, within_ms } => {
                let until = ctx.facts.now.mono + Duration::from_millis(within_ms.into());
                if self.is_on() && self.join_hurry(&target, until) {
                    ctx.outbox
                        .post_to_all(|| WorkerMessage::Stable(StableMessage::Wanted(target.clone(), until)));
                }
            }
        }
    }

    /// Lets the first worker change the node's state, and passes the result on.
    fn change(
        &mut self,
        ctx: &mut StableContext<'_>,
        change: impl FnOnce(&mut Publisher, &mut StableContext<'_>, &mut Publication),
    ) {
        let Some(publisher) = &mut self.publisher else { return };
        let mut state = self.state.clone();
        change(publisher, ctx, &mut state);
        if state != self.state {
            ctx.outbox.post_to_all(|| WorkerMessage::Stable(StableMessage::State(state.clone())));
            self.adopt(ctx, state);
        }
    }

    fn adopt(&mut self, ctx: &mut StableContext<'_>, state: Publication) {
        let before = std::mem::replace(&mut self.state, state);
        self.is_due |= before.announced.dots != self.state.announced.dots && self.publisher.is_none();
        if before.epoch != self.state.epoch {
            self.reported = None;
            self.is_due = true;
            self.hurry = None;
            for group in shards(&mut ctx.replicas.groups) {
                group.machine_mut().end_versions();
            }
            self.budget.forget_excess();
        }
        if (before.epoch, before.is_serving, &before.cut)
            != (self.state.epoch, self.state.is_serving, &self.state.cut)
            || !self.state.keeps_versions()
        {
            self.update_versions(&mut ctx.replicas.groups);
            ctx.replicas.dirty.extend(ctx.tentative.shards_with_waiting_requests());
        }
    }

    fn update_versions(&self, groups: &mut GroupMap<Group>) {
        for group in shards(groups) {
            if self.state.keeps_versions() {
                group.machine_mut().begin_versions(self.own, self.seed, &self.budget);
                group.machine_mut().drop_versions(self.state.cut.time);
            } else {
                group.machine_mut().end_versions();
            }
        }
    }

    /// Handles the notice that the first worker's journal is durable up to this index.
    pub fn journal_synced(&mut self, ctx: &mut StableContext<'_>, journal: LogIndex) {
        self.change(ctx, |publisher, ctx, state| publisher.synced(ctx, journal, state));
    }

    /// Whether this worker keeps earlier versions, and so has work after each batch of the WAL.
    #[inline]
    pub fn is_on(&self) -> bool {
        self.state.keeps_versions()
    }

    /// Called once per tick.
    pub fn tick(&mut self, ctx: &mut StableContext<'_>) {
        self.follow_memory(ctx.memory);
        if self.is_on() {
            let lacks_quorum = |id: &GroupId| {
                let voters = ctx.facts.routing.voters(*id).iter();
                voters.filter(|node| ctx.outbox.may_hand_to(**node)).count()
                    < ctx.facts.routing.committed_copies(*id)
            };
            let mut all = ctx.facts.routing.map().shards.iter().map(|placement| placement.shard.group());
            self.is_isolated = ctx.outbox.has_absences() && all.any(|id| lacks_quorum(&id));
            self.is_local = ctx.outbox.round_trips().farthest() <= LOCAL_ROUND_TRIP;
            let changes = changes_in(&ctx.replicas.groups);
            self.is_busy &=
                changes.saturating_sub(std::mem::replace(&mut self.changes, changes)) >= BUSY_CHANGES;
            if let Some(hurry) = &mut self.hurry {
                hurry.asked = Timestamp::ZERO;
            }
            self.is_due = true;
        } else {
            self.is_isolated = false;
        }
        let is_isolated = self.is_isolated;
        self.change(ctx, |publisher, ctx, state| publisher.tick(ctx, state, is_isolated));
    }

    /// Whether there is something for [`StableReads::advance`].
    #[inline]
    pub fn has_work(&self) -> bool {
        self.is_due || self.hurry.is_some()
    }

    /// Reports on this worker's shards, and announces the next cut. Called at the end of a flush.
    /// Returns whether requests wait for the WAL batch with that cut.
    pub fn advance(&mut self, ctx: &mut StableContext<'_>) -> bool {
        self.is_due = false;
        if !self.is_on() {
            self.hurry = None;
            return false;
        }
        self.follow_hurry(ctx);
        let report = self.report(ctx);
        let hurries = self.hurry.is_some();
        let mut is_announced = false;
        if self.reported.as_ref() != Some(&report) {
            self.reported = Some(report.clone());
            match &mut self.publisher {
                Some(publisher) => publisher.take_report(CoreId::FIRST, report),
                None => ctx.outbox.post(
                    CoreId::FIRST,
                    WorkerMessage::Stable(StableMessage::Report(self.state.epoch, report)),
                ),
            }
        }
        let own = self.own;
        self.change(ctx, |publisher, ctx, state| {
            publisher.follow_budgets(ctx, state);
            is_announced = publisher.announce(ctx, own, state, hurries);
            publisher.update_status(state);
        });
        is_announced && hurries
    }

    /// Asks the leaders of the shards that hold the cut back for a later entry.
    fn follow_hurry(&mut self, ctx: &mut StableContext<'_>) {
        let Some(mut hurry) = self.hurry.take() else { return };
        let changes = changes_in(&ctx.replicas.groups);
        hurry.changes = hurry.changes.min(changes);
        self.is_busy |= changes - hurry.changes > BUSY_CHANGES;
        if self.covers(&hurry.target) || ctx.facts.now.mono >= hurry.until {
            return;
        }
        if std::mem::take(&mut self.has_new_target) {
            ctx.outbox.post_to_all(|| {
                WorkerMessage::Stable(StableMessage::Wanted(hurry.target.clone(), hurry.until))
            });
            let within_ms = (hurry.until - ctx.facts.now.mono).as_millis() as u32;
            for peer in &self.site.region_peers {
                let wanted = RegionMessage::CutWanted { target: hurry.target.clone(), within_ms };
                ctx.outbox.send(*peer, Message::Region(Box::new(wanted)));
            }
        }
        // Dots become stable when all shards have reached their watermark.
        let at = ctx.tentative.watermarks.newest().map(|it| it.at).fold(hurry.target.hlc, Timestamp::max);
        if at > hurry.asked
            && shards(&mut ctx.replicas.groups).all(|group| group.machine().safe_time() >= hurry.asked)
        {
            hurry.asked = at;
            for group in shards(&mut ctx.replicas.groups).filter(|group| group.machine().safe_time() < at) {
                if let Some((_, leader)) = ctx.facts.routing.group_leader(group.id()) {
                    ctx.outbox.send(leader, Message::TimeWanted { group: group.id(), at });
                }
            }
        }
        self.hurry = Some(hurry);
    }

    fn report(&self, ctx: &mut StableContext<'_>) -> ShardsReport {
        let never = Timestamp(u64::MAX);
        let zero = Timestamp::ZERO;
        let mut report = ShardsReport {
            shards: self.site.shards.clone(),
            time: never,
            covered: None,
            base: zero,
            newest: zero,
            version_bytes: self.budget.used_bytes(),
            has_exceeded_budget: self.budget.was_exceeded(),
        };
        let all = ctx.facts.routing.map().shards.iter().map(|placement| placement.shard.group());
        for id in all.filter(|id| self.layout.has(*id) && self.site.shards.contains(*id)) {
            let mut covered = Dots::NONE;
            if let Some(group) = ctx.replicas.groups.get_mut(&id) {
                group.machine_mut().begin_versions(self.own, self.seed, &self.budget);
                // A restart must come back to the state that is reported.
                let is_logged = ctx.facts.takes_entries() && group.log_applied(ctx.log);
                let shard = group.shard().expect("the group is a shard's");
                if is_logged {
                    covered = ctx.tentative.coverage(id, shard);
                } else {
                    report.time = zero;
                }
                report.base = report.base.max(shard.base()).max(ctx.tentative.promised(id));
                report.newest = report.newest.max(shard.last());
            } else {
                report.time = zero;
                report.base = never;
            }
            report.covered =
                Some(report.covered.map_or_else(|| covered.clone(), |others| meet(&others, &covered)));
        }
        let stable = match &self.publisher {
            Some(publisher) => publisher.dots_with(report.covered.as_ref(), &self.state),
            None => self.state.announced.dots.clone(),
        };
        for group in shards(&mut ctx.replicas.groups).filter(|group| self.site.shards.contains(group.id())) {
            report.time =
                report.time.min(group.machine_mut().stable_time(|dots| are_within(dots, &stable, self.own)));
        }
        report
    }

    /// The node's status. Only the first worker knows all of it.
    pub fn status(&self, now: Now) -> StableReport {
        let cut_ms = self.cut().map(|cut| cut.time.wall_ms());
        let status = self.state.status;
        let publisher = self.publisher.as_ref();
        let newest_ms = publisher.map_or(0, |publisher| publisher.newest().wall_ms());
        StableReport {
            status,
            is_used: publisher.is_some_and(|publisher| publisher.is_used(now.mono)),
            lag_ms: cut_ms.map_or(0, |ms| newest_ms.saturating_sub(ms)),
            age_ms: cut_ms.map_or(0, |ms| now.wall_ms.saturating_sub(ms)),
            version_bytes: publisher.map_or(0, Publisher::version_bytes),
            restarts: publisher.map_or(0, Publisher::restarts),
            restart_cause: if self.state.is_serving { None } else { self.state.restart_cause },
        }
    }
}

#[cfg(debug_assertions)]
impl StableReads {
    /// Checks that the cut only advances, and that earlier versions exist only while it needs them.
    pub fn check_invariants(&self, groups: &GroupMap<Group>) {
        let Publication { cut, announced, is_serving, .. } = &self.state;
        assert!(
            announced.covers(&Session::new(cut.time, cut.dots.clone()), self.own),
            "the cut would move backward"
        );
        assert!(self.is_on() || !is_serving, "requests use a cut without earlier versions");
        let has_versions =
            groups.values().any(|it| it.shard().is_some_and(|it| it.earlier_versions().is_some()));
        assert!(self.is_on() || !has_versions, "earlier versions would never be dropped");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_that_has_seen_the_announced_cut_at_a_sibling_is_served_from_it() {
        let layout = Layout { me: CoreId(1), last: CoreId(1), shards: 2 };
        let at = |time| Cut { time: Timestamp(time), horizon: Timestamp(time), ..Cut::default() };
        let own = Origin::first_of(NodeId(1));
        let groups = &mut GroupMap::default();
        let mut stable =
            StableReads::recover(layout, own, 0, Planted::Nothing, Some(at(10)), groups, Mono(0));
        stable.state.announced = at(20);
        let cut_for = |time| stable.cut_for(&Session::at(Timestamp(time))).cloned();
        assert_eq!([10, 11, 20, 21].map(cut_for), [10, 20, 20, 10].map(|time| Some(at(time))));
    }
}
