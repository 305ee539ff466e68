//! The read fast path (`direct_reads`) for shards on another worker.
//!
//! The sibling serves the read in its next flush or declines it, in which case the read takes the
//! slow path. The coordinator does not see reads at a sibling, so this module preserves the
//! connection's order: only reads of other shards may start meanwhile. After a declined read, the
//! connection's later reads are repeated too. Otherwise they could return an older state than that
//! one.

use crate::Core;
use coordinator::stop_waiting::clear_timeout;
use instruments::marks::{Mark, reached};
use proto::command::{Command, Request};
use proto::ids::{ConnectionId, CoreId, GroupId, RequestId};
use proto::level::Level;
use proto::ops::Read;
use std::collections::{BTreeMap, VecDeque};
use worker::siblings::direct_read::{DirectRead, DirectReadResult};
use worker::siblings::messages::WorkerMessage;

/// The reads that this worker has sent to siblings, and those that they have sent here.
#[derive(Debug, Default)]
pub(super) struct SiblingReads {
    /// Indexed by worker.
    queue: Vec<SiblingQueue>,
    connections: BTreeMap<ConnectionId, ConnectionReads>,
    /// Reads from siblings, which wait for the next clock reading.
    pub(super) arrived: Vec<(CoreId, Vec<(DirectRead, Read)>)>,
}

/// The reads for one sibling, which replies in order.
#[derive(Debug, Default)]
struct SiblingQueue {
    unsent: Vec<(DirectRead, Read)>,
    unanswered: VecDeque<(ConnectionId, RequestId, Request)>,
}

/// A connection with reads at siblings.
#[derive(Debug, Default)]
struct ConnectionReads {
    reads: usize,
    /// See `bit_of`.
    groups: u64,
    was_sent_back: bool,
    /// Later requests, which start when all reads have returned.
    behind: Vec<(RequestId, Request)>,
}

/// A collision between two groups only causes needless waiting.
fn bit_of(group: GroupId) -> u64 {
    1 << (group.0 % 64)
}

impl SiblingReads {
    /// Whether no read is at a sibling.
    pub(super) fn is_empty(&self) -> bool {
        self.connections.is_empty()
    }

    /// Whether no request of this connection may begin now.
    pub(super) fn hold_back(&self, connection: ConnectionId) -> bool {
        self.connections.get(&connection).is_some_and(ConnectionReads::holds_back)
    }

    /// Makes the held-back requests non-blocking (`Input::StopWaiting`). Returns whether one of
    /// them would have blocked.
    pub(super) fn stop_waiting(&mut self, connection: ConnectionId) -> bool {
        let behind = self.connections.get_mut(&connection).into_iter().flat_map(|remote| &mut remote.behind);
        behind.fold(false, |any, (_, body)| any | clear_timeout(body))
    }
}

impl ConnectionReads {
    fn holds_back(&self) -> bool {
        self.was_sent_back || !self.behind.is_empty()
    }
}

impl Core {
    /// Passes a request to the coordinator, as soon as it cannot overtake a read at a sibling.
    pub(super) fn take_slow_path(&mut self, connection: ConnectionId, request: RequestId, body: Request) {
        if let Some(remote) = self.sibling_reads.connections.get_mut(&connection) {
            let is_apart = matches!(body.command, Command::Read { slot, .. } if remote.groups & bit_of(self.routing.shard_of(slot).group()) == 0);
            if remote.holds_back() || !is_apart {
                reached(Mark::RequestBehindSiblingRead);
                return remote.behind.push((request, body));
            }
        }
        self.coordinator.request(connection, request, body, self.now.mono, &self.routing);
    }

    pub(super) fn ask_sibling(
        &mut self,
        read: (DirectRead, Read),
        request: (ConnectionId, RequestId, Request),
    ) {
        let SiblingReads { queue, connections, .. } = &mut self.sibling_reads;
        let remote = connections.entry(request.0).or_default();
        remote.reads += 1;
        remote.groups |= bit_of(read.0.group);
        queue.resize_with(self.layout.count(), SiblingQueue::default);
        let queue = &mut queue[self.layout.core_of(read.0.group).index()];
        queue.unsent.push(read);
        queue.unanswered.push_back(request);
    }

    /// Sends this worker's new reads, and serves those from its siblings.
    pub(super) fn exchange_reads(&mut self) {
        for (queue, core) in
            self.sibling_reads.queue.iter_mut().zip(0..).filter(|(queue, _)| !queue.unsent.is_empty())
        {
            self.outbox.post(CoreId(core), WorkerMessage::Reads(std::mem::take(&mut queue.unsent)));
        }
        for (core, reads) in std::mem::take(&mut self.sibling_reads.arrived) {
            let found = reads.iter().map(|(direct, read)| self.read_directly(*direct, read)).collect();
            self.outbox.post(core, WorkerMessage::ReadResults(found));
        }
    }

    /// Handles a sibling's results for the oldest reads sent to it.
    pub(super) fn found_at_sibling(&mut self, core: CoreId, all: Vec<Option<DirectReadResult>>) {
        self.out.reserve(all.len());
        for found in all {
            let SiblingReads { queue, connections, .. } = &mut self.sibling_reads;
            let (connection, request, body) =
                queue[core.index()].unanswered.pop_front().expect("each result has a pending read");
            let Some(remote) = connections.get_mut(&connection) else { continue };
            remote.reads -= 1;
            remote.was_sent_back |= found.is_none();
            let is_last = remote.reads == 0;
            match found.filter(|_| !remote.was_sent_back) {
                Some(mut found) => {
                    if found.level == Level::Sequential {
                        // Its place follows the reads that have returned since it was sent.
                        let earlier = self.coordinator.session_time(connection).min(found.safe);
                        found.certificate.as_of = found.certificate.as_of.max(earlier);
                    }
                    self.answer_directly(connection, request, body.wants_token, found);
                }
                None => {
                    reached(Mark::SiblingReadSentBack);
                    self.coordinator.request(connection, request, body, self.now.mono, &self.routing);
                }
            }
            if is_last {
                self.release_behind(connection);
            }
        }
    }

    /// Starts a connection's held-back requests, once its reads have returned or it has closed.
    pub(super) fn release_behind(&mut self, connection: ConnectionId) {
        let Some(remote) = self.sibling_reads.connections.remove(&connection) else { return };
        for (request, body) in remote.behind {
            self.coordinator.request(connection, request, body, self.now.mono, &self.routing);
        }
    }
}

#[cfg(debug_assertions)]
impl SiblingReads {
    pub(super) fn check_invariants(&self) {
        for queue in &self.queue {
            assert!(queue.unsent.len() <= queue.unanswered.len(), "an unsent read has no request");
        }
        for (id, connection) in &self.connections {
            let mut reads = 0;
            for queue in &self.queue {
                reads += queue.unanswered.iter().filter(|(of, ..)| of == id).count();
            }
            assert!(reads > 0, "a connection waits without a read at a sibling");
            assert_eq!(connection.reads, reads, "a connection has miscounted its reads at siblings");
        }
    }
}
