//! What the workers of a node tell each other without being asked.
//!
//! * Each reports on its groups to the first, which announces them.
//! * The first copies the state that only it maintains to the others, as a *view*. Most changes are
//!   measurements, which come with announcements and disk jobs. Those wake no worker: it reads them
//!   at the start of its next turn, before it can use them.
//! * All share the *precedents* that the next request of any client follows: the commits of which
//!   the node has heard, and its own weak writes.

use crate::outputs::Outputs;
use coordinator::Coordinator;
use proto::ids::{CoreId, NodeId};
use proto::log::tentative::Watermark;
use proto::time::{ClockLead, Mono};
use std::sync::Arc;
use weak::Tentative;
use worker::disk::SharedLog;
use worker::facts::Facts;
use worker::health::Standings;
use worker::io::Output;
use worker::memory::Memory;
use worker::network::Outbox;
use worker::siblings::{Layout, NodeView, Report, WorkerBatch, WorkerMessage};
use worker::time::Clock;

/// The parts of a view for which requests may be waiting.
#[derive(Debug, Default, PartialEq, Eq)]
struct Conditions {
    /// The peers that take requests, and whether each is stopping.
    peers: Vec<(NodeId, bool)>,
    knows_time: [bool; 2],
    lead: ClockLead,
    lacks_space: [bool; 2],
    may_lead: bool,
    standings: Standings,
}

/// The first worker's record of all workers.
#[derive(Default)]
pub(crate) struct Siblings {
    /// Indexed by worker.
    reports: Vec<Report>,
    /// How many of the others have not stopped.
    running: usize,
    /// Those of the last view.
    conditions: Conditions,
    is_view_outdated: bool,
    /// Frames that wait for the end of a release, and since when.
    delayed_frames: Option<(Mono, Vec<Output>)>,
}

impl Siblings {
    pub(crate) fn new(layout: Layout) -> Siblings {
        let reports = (0..layout.count()).map(|_| Report::default()).collect();
        Siblings { reports, running: layout.count() - 1, ..Siblings::default() }
    }

    /// Stores a worker's report. Returns whether its leaderships have changed.
    pub(crate) fn record_report(&mut self, from: CoreId, report: Report) -> bool {
        let known = &mut self.reports[from.index()];
        std::mem::replace(known, report).leads != known.leads
    }

    /// The last report of each worker.
    pub(crate) fn reports(&self) -> &[Report] {
        &self.reports
    }

    /// The report of each worker, or `None` for one that has not acted on the newest metadata.
    pub(crate) fn current_reports(&self, facts: &Facts) -> impl Iterator<Item = Option<&Report>> {
        self.reports.iter().map(|report| (report.metadata == facts.metadata.index()).then_some(report))
    }

    /// The final watermarks of earlier data directories that the shards of all workers have closed.
    pub(crate) fn closed_everywhere(&self, facts: &Facts) -> Vec<Watermark> {
        let of_all = |own: &Watermark| {
            self.current_reports(facts).try_fold(*own, |all, report| {
                let more = report?.closed.iter().find(|more| more.origin == all.origin)?;
                Some(Watermark { at: all.at.max(more.at), ..all })
            })
        };
        self.reports[0].closed.iter().filter_map(of_all).collect()
    }

    pub(crate) fn one_stopped(&mut self) {
        self.running -= 1;
    }

    pub(crate) fn have_stopped(&self) -> bool {
        self.running == 0
    }

    /// Notes a new measurement.
    pub(crate) fn outdate_view(&mut self) {
        self.is_view_outdated = true;
    }

    /// Sends the view if it has changed. Called once per tick.
    pub(crate) fn update_view(&mut self, facts: &Facts, log: &SharedLog, outbox: &mut Outbox) {
        let peers = outbox.reachable().filter(|node| outbox.may_hand_to(*node));
        let conditions = Conditions {
            peers: peers.map(|node| (node, outbox.is_stopping(node))).collect(),
            knows_time: [facts.time.is_known(), facts.time.is_known_for_logs()],
            lead: facts.time.lead(),
            lacks_space: [facts.disk_health.is_low(), facts.disk_health.is_out()],
            may_lead: facts.may_lead(),
            standings: outbox.standings().clone(),
        };
        if self.conditions != conditions {
            self.conditions = conditions;
            self.broadcast_view(facts, log, outbox);
        } else if self.is_view_outdated {
            self.send_view(facts, log, outbox, false);
        }
    }

    /// Sends the view, and wakes the workers so that they act on it.
    pub(crate) fn broadcast_view(&mut self, facts: &Facts, log: &SharedLog, outbox: &mut Outbox) {
        self.send_view(facts, log, outbox, true);
    }

    fn send_view(&mut self, facts: &Facts, log: &SharedLog, outbox: &mut Outbox, is_urgent: bool) {
        self.is_view_outdated = false;
        for core in facts.layout.siblings() {
            let view = NodeView {
                is_urgent,
                time: facts.time.clone(),
                peers: facts.peers.clone(),
                routes: outbox.routes().clone(),
                disk_health: facts.disk_health.clone(),
                log: log.stats_for(Layout { me: core, ..facts.layout }),
            };
            outbox.post(core, WorkerMessage::View(Box::new(view)));
        }
    }

    /// Delays frames during a release (`tentative::shared_origin`), but only briefly, because they
    /// include heartbeats.
    fn delay_frames(&mut self, facts: &Facts, out: &mut Vec<Output>, tentative: &Tentative) {
        if tentative.is_releasing() {
            let (since, held) = self.delayed_frames.get_or_insert((facts.now.mono, Vec::new()));
            if facts.now.mono - *since < facts.config.tick {
                held.extend(out.extract_if(.., |output| matches!(output, Output::Send { .. })));
            } else {
                drop(out.splice(..0, held.drain(..)));
            }
        } else if let Some((_, held)) = self.delayed_frames.take() {
            out.splice(..0, held);
        }
    }

    /// Emits this flush's worker messages. They precede all replies, so they are delivered before a
    /// client's next request.
    pub(crate) fn send_worker_batches(
        &mut self,
        facts: &Facts,
        clock: &Clock,
        memory: &mut Memory,
        outputs: &mut Outputs,
        coordinator: &mut Coordinator,
        tentative: &mut Tentative,
    ) {
        if let Some(state) = memory.eviction_for_siblings() {
            outputs.outbox.post_to_all(|| WorkerMessage::Eviction(state));
        }
        if let Some(bytes) = memory.usage_for_siblings() {
            outputs.outbox.post_to_all(|| WorkerMessage::Memory(bytes));
        }
        if facts.layout.is_first() {
            self.delay_frames(facts, &mut outputs.out, tentative);
        } else {
            let is_for_clients = |output: &Output| {
                matches!(output, Output::Answer { .. } | Output::Push { .. } | Output::Changed { .. })
            };
            for output in outputs.out.extract_if(.., |output| !is_for_clients(output)) {
                outputs.outbox.post(CoreId::FIRST, WorkerMessage::Output(output));
            }
        }
        tentative.tell_siblings(&mut outputs.outbox);
        let from = facts.layout.me;
        let clock = *clock;
        let precedents = coordinator.take_precedents().map(Arc::new);
        let batch = facts.layout.siblings().filter_map(|to| {
            let worker_messages = outputs
                .outbox
                .take_worker_messages(to)
                .or_else(|| precedents.as_ref().map(|_| Vec::new()))?;
            let batch = WorkerBatch { from, clock, precedents: precedents.clone(), worker_messages };
            Some(Output::WorkerBatch { to, batch })
        });
        outputs.out.splice(..0, batch);
    }
}
