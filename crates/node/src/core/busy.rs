//! Keeps the cluster stable while a worker runs a slow command and cannot send heartbeats.
//!
//! The driver reports such workers (`Input::Busy`). A report counts as a heartbeat for the groups
//! that the busy node leads, and as a heartbeat response for those that it follows. Requests are
//! not sent to that node again meanwhile, and the time is excused ([`worker::time::deadline`]). So
//! is the time in which the sequencer transfers a large value. The weak writes of a busy worker's
//! siblings stop waiting for it.
//!
//! A large frame on a slow link holds up heartbeats too. Both ends then count each other as alive,
//! but excuse no time. The receiver learns of it from its driver. The sender sees that its peer
//! echoes an old announcement, although it still receives bytes.
//!
//! Invariant: a report changes only waiting times. It grants no lease and proves no read.

use crate::core::Core;
use maps::SmallMap;
use proto::ids::{CoreId, GroupId, NodeId, Term};
use proto::peer::Announce;
use proto::time::Mono;
use std::time::Duration;
use worker::io::{Busy, Input};
use worker::siblings::WorkerMessage;

/// A report covers this much time. The driver repeats it more often.
const REPORT_SPAN: Duration = Duration::from_millis(100);
/// A node that begins a slow command is reported within this time.
const FIRST_REPORT_DELAY: Duration = Duration::from_millis(300);

/// The reports that this worker has received.
#[derive(Debug, Default)]
pub(crate) struct BusyReports {
    /// When each peer was last reported.
    peers: SmallMap<NodeId, Mono>,
    /// When this node was last reported.
    own: Option<Mono>,
    last_flush: Mono,
    /// The count of excused time is complete up to this moment.
    counted_until: Mono,
    /// Since the last flush: whether there was a report, and whether one was about this node.
    is_any_new: bool,
    is_own_new: bool,
}

impl BusyReports {
    /// Whether this peer is busy now.
    pub(crate) fn has(&self, node: NodeId, now: Mono) -> bool {
        self.peers.get(&node).is_some_and(|reported| now - *reported < REPORT_SPAN)
    }

    /// Whether this node was busy so recently that a peer that has begun the same command cannot
    /// have been reported yet.
    pub(crate) fn has_recent_own(&self, round_trip: Duration, now: Mono) -> bool {
        self.own.is_some_and(|reported| now - reported < FIRST_REPORT_DELAY + round_trip)
    }
}

impl Core {
    /// When time was last excused for a slow command on any node.
    #[inline]
    pub fn last_busy(&self) -> Mono {
        self.busy.counted_until
    }

    /// Handles a report.
    pub(super) fn busy(&mut self, busy: Busy) {
        let now = self.env.facts.now.mono;
        self.busy.is_any_new |= !matches!(busy, Busy::Receiving(_) | Busy::Sending(_));
        match busy {
            Busy::Peer(node) => {
                self.busy.peers.insert(node, now);
                self.heard_from(node);
                self.env.outputs.outbox.pass_to_siblings(|| Input::Busy(busy));
                self.hold_elections(node);
                self.env.outputs.outbox.note_held_up(node, now);
                self.coordinator.target_is_busy(node);
            }
            Busy::Sending(node) => self.hold_elections(node),
            Busy::Receiving(node) => {
                self.heard_from(node);
                self.link_is_occupied(node);
            }
            Busy::Sequencer => {}
            Busy::Core(core) => {
                self.busy.own = Some(now);
                self.busy.is_own_new = true;
                self.env.outputs.outbox.note_held_up(self.env.facts.me, now);
                self.coordinator.target_is_busy(self.env.facts.me);
                if core == CoreId::FIRST && !self.env.facts.layout.is_first() {
                    // The first worker has the links, so this one receives no heartbeats either.
                    let peers: Vec<NodeId> = self.env.outputs.outbox.reachable().collect();
                    for node in peers {
                        self.hold_elections(node);
                    }
                }
                if core != CoreId::FIRST && self.env.facts.layout.is_first() {
                    self.with_tentative(|tentative, ctx| tentative.sibling_is_busy(ctx, core));
                }
                if now - self.busy.last_flush > REPORT_SPAN {
                    self.env.facts.time.ignore_echoes_before(now);
                    // The inputs that have piled up must not find a waiting request overdue.
                    self.count_excused_time();
                }
            }
        }
    }

    /// At the first worker, counts a report as a frame from this peer.
    fn heard_from(&mut self, node: NodeId) {
        if self.env.facts.layout.is_first() {
            self.mesh.frame_received(node, self.env.facts.now.mono);
            self.env.peer_responds(node);
        }
    }

    /// Checks by a peer's announcement whether this node's frames are queued on the link to it.
    pub(super) fn check_link_to(&mut self, node: NodeId, announce: &Announce) {
        let late = self.env.facts.config.announce_interval * 3 / 2;
        let is_held_up = announce.reading.echo.is_some_and(|echo| Duration::from_nanos(echo.kept_ns) > late);
        let is_recent = |ago_ms: u64| {
            Duration::from_millis(ago_ms) < late + self.env.outputs.outbox.round_trips().minimum(node)
        };
        if is_held_up
            && self
                .mesh
                .heard_by(node)
                .iter()
                .any(|(from, ago_ms)| *from == self.env.facts.me && is_recent(*ago_ms))
        {
            // Lost announcements look the same, so resends must not wait. They are small.
            self.env.outputs.outbox.pass_to_siblings(|| Input::Busy(Busy::Sending(node)));
            self.hold_elections(node);
        }
    }

    /// Delays the elections and resends that a large frame from this node would cause.
    fn link_is_occupied(&mut self, node: NodeId) {
        self.env.outputs.outbox.pass_to_siblings(|| Input::Busy(Busy::Receiving(node)));
        self.hold_elections(node);
        self.env.outputs.outbox.note_held_up(node, self.env.facts.now.mono);
    }

    /// Handles `BatchMessage::Transferring`.
    pub(super) fn sequencer_is_busy(&mut self) {
        self.env.outputs.outbox.post_to_all(|| WorkerMessage::Input(Box::new(Input::Busy(Busy::Sequencer))));
        self.busy(Busy::Sequencer);
    }

    /// Counts a node as alive in all groups that it shares with this worker.
    fn hold_elections(&mut self, node: NodeId) {
        // A node that has stepped down must not keep its followers waiting just by being busy.
        let announced =
            self.env.facts.peers.get(node, self.env.facts.now.mono).map(|(_, _, announce)| &announce.leads);
        let leads: SmallMap<GroupId, Term> = announced.into_iter().flatten().copied().collect();
        for (id, group) in self.env.replicas.groups.iter_mut() {
            let view = group.view();
            if view.leads {
                group.replica().count_as_active(node);
            } else if view.leader.node() == node && leads.get(id) == Some(&view.term) {
                group.replica().restart_election_timeout();
            }
        }
    }

    /// Excuses the time that a report covers: at least everything since the last flush.
    fn count_excused_time(&mut self) {
        let now = self.env.facts.now.mono;
        let uncounted = now - std::mem::replace(&mut self.busy.counted_until, now);
        self.env.outputs.outbox.add_excused(uncounted.min((now - self.busy.last_flush).max(REPORT_SPAN)));
        self.coordinator.follow_excused(self.env.outputs.outbox.excused());
    }

    /// Accounts for the reports since the last flush. Called at the start of a flush.
    pub(super) fn credit_busy_time(&mut self) {
        let now = self.env.facts.now.mono;
        if !std::mem::take(&mut self.busy.is_any_new) {
            self.busy.last_flush = now;
            return;
        }
        self.count_excused_time();
        let gap = now - std::mem::replace(&mut self.busy.last_flush, now);
        // This worker checked neither its peers nor its disk during the gap.
        if std::mem::take(&mut self.busy.is_own_new) && gap > REPORT_SPAN {
            self.env.facts.time.ignore_echoes_before(now);
            self.env.facts.peers.excuse(gap, now);
            self.mesh.excuse(gap, now);
            self.env.facts.disk_health.excuse(gap, now);
        }
    }
}
