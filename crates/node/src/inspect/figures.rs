//! A copy of one core's part of the node's status and statistics.
//!
//! Each worker takes its own, so the parts are from different moments. The first worker's is a
//! whole status, to which the others add their replicas. Taking one visits no key.

use super::info_stats::InfoStats;
use crate::Core;
use proto::ids::NodeId;
use proto::time::Now;
use worker::status::{BookkeepingStatus, ShardStatus, Status, TransferStatus};

/// See the module documentation.
#[derive(Debug)]
pub struct CoreFigures {
    part: Part,
    stats: InfoStats,
}

#[derive(Debug)]
enum Part {
    First(Box<Status>),
    Further(Box<Addition>),
}

/// What a further worker adds to the fields of [`Status`] with the same names.
#[derive(Debug)]
struct Addition {
    ready: bool,
    rebuilding: usize,
    taking_over: usize,
    catching_up: usize,
    data_bytes: u64,
    weight_bytes: u64,
    unresolved_bytes: u64,
    keys: u64,
    requests_under_way: usize,
    undecided: usize,
    hints: usize,
    bookkeeping: BookkeepingStatus,
    transfers: Vec<TransferStatus>,
    shards: Vec<ShardStatus>,
    /// The size of the send window to each member, and the bytes in flight.
    windows: Vec<(NodeId, (usize, usize))>,
}

impl Core {
    /// This worker's current figures.
    pub fn figures(&self, now: Now) -> CoreFigures {
        let taking_over = self.replica_changes.takeover.missing_votes();
        let catching_up = self.replica_changes.catch_up.awaited();
        let own = self.routing.map().shards.iter().filter(|it| self.layout.has(it.shard.group()));
        let members = self.metadata.members.keys();
        let part = match self.layout.is_first() {
            true => Part::First(Box::new(Status { taking_over, catching_up, ..self.status(now) })),
            false => Part::Further(Box::new(Addition {
                ready: self.are_replicas_ready(),
                rebuilding: self.rebuilding.len(),
                taking_over,
                catching_up,
                data_bytes: self.allocated_bytes() + self.unresolved_bytes(),
                weight_bytes: self.data_bytes(),
                unresolved_bytes: self.unresolved_bytes(),
                keys: self.keys(),
                requests_under_way: self.coordinator.in_progress(),
                undecided: self.held_operations(),
                hints: self.held_hints(),
                bookkeeping: self.bookkeeping(),
                transfers: self.transfers.in_progress(now.mono),
                shards: own.map(|placement| self.shard_status(placement)).collect(),
                windows: members.map(|node| (*node, self.outbox.window_usage(*node))).collect(),
            })),
        };
        CoreFigures { part, stats: self.info_stats(now) }
    }
}

impl CoreFigures {
    /// The status and statistics of a node.
    ///
    /// # Panics
    /// Unless these are the figures of its workers, in their order.
    pub fn combine<'a>(workers: impl IntoIterator<Item = &'a CoreFigures>) -> (Status, InfoStats) {
        let add = |all, worker: &CoreFigures| match (all, &worker.part) {
            (None, Part::First(status)) => Some((Status::clone(status), worker.stats)),
            (Some((status, stats)), Part::Further(addition)) => {
                Some((addition.added_to(status), InfoStats::with(stats, worker.stats)))
            }
            _ => None,
        };
        let (mut status, stats) = workers.into_iter().fold(None, add).expect("the workers are in order");
        for node in &mut status.nodes {
            node.leads = status.shards.iter().filter(|shard| shard.leader == Some(node.id)).count();
        }
        (status, stats)
    }
}

impl Addition {
    fn added_to(&self, mut all: Status) -> Status {
        all.ready &= self.ready;
        all.rebuilding += self.rebuilding;
        all.taking_over += self.taking_over;
        all.catching_up += self.catching_up;
        all.data_bytes += self.data_bytes;
        all.weight_bytes += self.weight_bytes;
        all.unresolved_bytes += self.unresolved_bytes;
        all.keys += self.keys;
        all.requests_under_way += self.requests_under_way;
        all.undecided += self.undecided;
        all.hints += self.hints;
        all.bookkeeping = all.bookkeeping.join(self.bookkeeping);
        all.transfers.extend_from_slice(&self.transfers);
        for (id, (window_bytes, in_flight_bytes)) in &self.windows {
            let at = all.nodes.binary_search_by_key(id, |node| node.id).ok();
            if let Some(link) = at.and_then(|at| all.nodes[at].round_trip.as_mut()) {
                link.window_bytes += *window_bytes as u64;
                link.in_flight_bytes += *in_flight_bytes as u64;
            }
        }
        for shard in &self.shards {
            all.shards[shard.shard as usize].clone_from(shard);
        }
        all
    }
}
