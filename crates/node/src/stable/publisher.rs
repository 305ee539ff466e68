//! The first worker's part in stable reads: it combines the workers' reports into the node's cut,
//! makes that durable, and tells the other nodes when clients make causal requests.
//!
//! A cut is first *announced* to the workers, and *published* once it is in the WAL. So every
//! worker knows a cut before any session can have seen it.
//!
//! Invariants: while stable reads stay on, neither part of the cut decreases. A published cut is
//! durable, and so is the applied index of every shard that it was computed from.

use super::cut::{Cut, meet};
use super::switch::{Conditions, StableStatus, Switch, USE_LASTS};
use super::{Publication, ShardsReport, StableContext};
use crate::marks::{Mark, reached};
use crate::planted::Planted;
use metadata::settings::StableReadsMode;
use proto::hlc::Timestamp;
use proto::ids::{CoreId, LogIndex, NodeId};
use proto::limits::MAX_IMAGE_BYTES;
use proto::peer::Message;
use proto::tentative::Dots;
use proto::time::Mono;
use proto::versions::Versions;
use std::time::Duration;

/// The shortest time between two cuts, unless a request waits.
const CUT_INTERVAL: Duration = Duration::from_millis(20);
/// How often a node tells its peers that its clients use the causal level.
const USE_INTERVAL: Duration = Duration::from_secs(5);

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
}

impl Publisher {
    pub(super) fn new(workers: usize) -> Publisher {
        Publisher { reports: vec![None; workers], ..Publisher::default() }
    }

    pub(super) fn configure(&mut self, mode: StableReadsMode, expects_use: bool) {
        (self.mode, self.expects_use) = (mode, expects_use);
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

    /// The size of all workers' images.
    pub(super) fn image_bytes(&self) -> u64 {
        self.reports.iter().flatten().map(|report| report.image_bytes).sum()
    }

    /// The time of the newest entry of any shard.
    pub(super) fn newest(&self) -> Timestamp {
        self.reports.iter().flatten().map(|report| report.newest).max().unwrap_or_default()
    }

    /// Switches stable reads on or off in `state`. Called once per tick.
    pub(super) fn tick(&mut self, ctx: &mut StableContext<'_>, state: &mut Publication, is_isolated: bool) {
        let (now, me, has_protocol) =
            (ctx.now.mono, ctx.outbox.me(), ctx.routing.protocol() >= Versions::STABLE_READS);
        if self.expects_use {
            self.switch.note_use(now, Duration::ZERO);
        }
        let age = if self.expects_use { Some(Duration::ZERO) } else { self.used_at.map(|at| now - at) };
        if let Some(age) = age.filter(|age| *age < USE_LASTS && now >= self.next_notice && has_protocol) {
            let peers: Vec<NodeId> = ctx.outbox.reachable().collect();
            // A peer whose link is about to come up need not wait for the whole interval.
            self.next_notice = now + if ctx.outbox.has_absences() { USE_INTERVAL / 10 } else { USE_INTERVAL };
            for peer in peers {
                ctx.outbox.send(peer, Message::CausalUse { age_ms: age.as_millis() as u64 });
            }
        }
        let limit_bytes = ctx.memory_limit_bytes.map_or(MAX_IMAGE_BYTES, |it| MAX_IMAGE_BYTES.min(it / 10));
        let conditions = Conditions {
            mode: self.mode,
            has_protocol,
            has_all_shards: ctx.routing.map().shards.iter().all(|shard| shard.replicas.contains(&me)),
            is_isolated,
            are_images_too_large: self.image_bytes() > limit_bytes,
            newest: self.newest(),
            cut: state.cut.time,
        };
        match self.switch.update(now, conditions) {
            None if !state.keeps_images() => {
                *state = Publication {
                    epoch: state.epoch + 1,
                    status: StableStatus::Starting,
                    ..Publication::default()
                }
            }
            None => {}
            Some(status) => {
                if state.keeps_images() && matches!(status, StableStatus::TooLarge | StableStatus::Stalled) {
                    reached(Mark::StableReadsPaused);
                }
                *state = Publication { epoch: state.epoch, status, ..Publication::default() };
                self.reports.fill(None);
                self.unsynced = None;
                if ctx.takes_entries && ctx.tentative.recorded_cut().is_some() {
                    ctx.tentative.record_cut(ctx.log, None);
                }
            }
        }
    }

    /// The stable dots that follow from the reports, with `covered` in place of the first worker's.
    pub(super) fn dots_with(&self, covered: Option<&Dots>, state: &Publication) -> Dots {
        let mut dots = state.announced.dots.clone();
        if self.reports[1..].iter().all(Option::is_some) {
            let all = self.reports[1..].iter().flatten().filter_map(|report| report.covered.as_ref());
            dots.join(
                &all.chain(covered).cloned().reduce(|one, other| meet(&one, &other)).unwrap_or_default(),
            );
        }
        dots
    }

    /// Announces a new cut in `state` and appends it to the journal, if one is due. Returns whether
    /// it did.
    pub(super) fn announce(
        &mut self,
        ctx: &mut StableContext<'_>,
        state: &mut Publication,
        hurries: bool,
    ) -> bool {
        let is_due =
            self.unsynced.is_none() && ctx.takes_entries && (hurries || ctx.now.mono >= self.next_cut);
        let Some(first) = self.reports[0].as_ref().filter(|_| is_due) else { return false };
        let times = self.reports.iter().map(|report| report.as_ref().map_or(Timestamp::ZERO, |it| it.time));
        let time = times.min().unwrap_or_default().max(state.announced.time);
        let cut = Cut { time, dots: self.dots_with(first.covered.as_ref(), state) };
        if cut == state.announced {
            return false;
        }
        let is_recorded =
            (state.is_serving || self.reaches_bases(time)) && !ctx.planted.is(Planted::CutNotDurable);
        self.unsynced = Some(ctx.tentative.record_cut(ctx.log, is_recorded.then(|| cut.clone())));
        (self.next_cut, state.announced) = (ctx.now.mono + CUT_INTERVAL, cut);
        true
    }

    fn reaches_bases(&self, time: Timestamp) -> bool {
        self.reports.iter().all(|report| report.as_ref().is_some_and(|report| report.base <= time))
    }

    /// Publishes the announced cut in `state`, if the journal is durable up to it.
    pub(super) fn synced(&mut self, journal: LogIndex, state: &mut Publication) {
        if self.unsynced.take_if(|at| *at <= journal).is_some() {
            reached(Mark::CutPublished);
            state.cut = state.announced.clone();
            self.update_status(state);
        }
    }

    /// Notes in `state` whether the cut has reached every base.
    pub(super) fn update_status(&self, state: &mut Publication) {
        if state.keeps_images() && self.reports.iter().all(Option::is_some) {
            let has_reached = state.cut.time > Timestamp::ZERO && self.reaches_bases(state.cut.time);
            state.status = if has_reached { StableStatus::On } else { StableStatus::Starting };
            state.is_serving |= has_reached;
        }
    }
}
