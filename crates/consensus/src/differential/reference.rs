//! A replica that leaves to the Raft library everything that `replication` and `work` do.
//!
//! The library accepts the proposals, handles every message, builds the appends, and reports its
//! work in a `Ready`. This file decides only *when* a follower is sent an append.

use crate::work::take_library_work;
use crate::{LibraryWork, Replica, Tail, translate};
use bytes::Bytes;
use proto::ids::{LogIndex, NodeId, ReplicaId, Term};
use proto::peer::{ConsensusEntry, ConsensusKind, ConsensusMessage};
use raft::{ProgressState, RawNode, StateRole};
use storage::log::HardState;

/// The content of one work, in a form that both kinds of replica can produce.
#[derive(Debug, Default)]
pub(super) struct Output {
    /// The number under which it is reported as durable.
    pub(super) number: Option<u64>,
    pub(super) entries: Vec<ConsensusEntry>,
    pub(super) hard_state: Option<HardState>,
    pub(super) committed: Vec<ConsensusEntry>,
    pub(super) lagging: Vec<NodeId>,
    /// Everything else, including appends and acknowledgements.
    pub(super) rest: LibraryWork,
}

/// The replica. Steady replication must be turned off.
pub(super) struct Reference(pub(super) Replica);

impl Reference {
    fn node(&mut self) -> &mut RawNode<Tail> {
        self.0.raft.as_mut().expect("the replica is running")
    }

    /// Like `Replica::propose`.
    pub(super) fn propose(&mut self, entries: &[Bytes]) -> bool {
        if !self.0.view().leads {
            return false;
        }
        // The library would send each entry at once. They are sent with the next work instead.
        let node = self.node();
        let before = (node.raft.prs().clone(), node.raft.msgs.clone());
        let is_accepted = entries.iter().all(|data| node.propose(Vec::new(), data.to_vec()).is_ok());
        (*node.raft.mut_prs(), node.raft.msgs) = before;
        self.0.backlog.must_replicate |= is_accepted;
        self.0.commit_unsent &= !is_accepted;
        self.0.refresh_view();
        is_accepted
    }

    /// Like `Replica::take_work`. A follower lags if its node is `congested`, or if it was not sent
    /// an entry that is committed.
    pub(super) fn take_work(&mut self, congested: Option<NodeId>) -> Option<Output> {
        let backlog = &mut self.0.backlog;
        let must_replicate = std::mem::take(&mut backlog.must_replicate);
        let has_unsent = std::mem::take(&mut backlog.has_unsent);
        if self.0.frozen() || !(must_replicate || has_unsent || self.node().has_ready()) {
            return None;
        }
        let mut output = self.take_ready();
        let mut appends = Vec::new();
        if (must_replicate || has_unsent) && self.0.view().leads {
            let raft = &self.node().raft;
            let followers: Vec<u64> =
                raft.prs().iter().map(|(id, _)| *id).filter(|id| *id != raft.id).collect();
            for to in followers.into_iter().map(ReplicaId) {
                if self.may_get_entries(to) {
                    let raft = &self.node().raft;
                    let is_behind =
                        raft.prs().get(to.0).is_some_and(|known| known.next_idx <= raft.raft_log.committed);
                    if is_behind || congested == Some(to.node()) {
                        output.lagging.push(to.node());
                        continue;
                    }
                    while self.may_get_entries(to) {
                        appends.extend(self.append(to));
                    }
                } else if must_replicate && self.is_streaming(to) {
                    appends.extend(self.append(to));
                } else if must_replicate {
                    self.probe(to);
                }
            }
        }
        let LibraryWork { now, snapshots, after_persist, .. } = take_library_work(self.node());
        output.rest = LibraryWork { now, snapshots, after_persist, ..output.rest };
        for (_, message) in &mut output.rest.now {
            if message.kind == ConsensusKind::Heartbeat {
                message.index = self.0.replicated_everywhere;
            }
        }
        output.rest.now.extend(appends);
        self.0.refresh_view();
        Some(output)
    }

    /// Takes the library's `Ready` and stores its entries. The messages stay queued.
    fn take_ready(&mut self) -> Output {
        let node = self.node();
        let messages = std::mem::take(&mut node.raft.msgs);
        let mut ready = node.ready();
        let state = node.raft.hard_state();
        let term = Term(state.term);
        let vote = ReplicaId(state.vote);
        let commit = LogIndex(state.commit);
        let output = Output {
            number: Some(ready.number()),
            entries: ready.take_entries().into_iter().map(translate::entry_in).collect(),
            hard_state: ready.must_sync().then_some(HardState { term, vote, commit }),
            committed: ready.take_committed_entries().into_iter().map(translate::entry_in).collect(),
            lagging: Vec::new(),
            rest: LibraryWork {
                reads: ready.take_read_states().into_iter().filter_map(translate::read_state).collect(),
                restore: (!ready.snapshot().is_empty()).then(|| translate::snapshot_in(ready.snapshot())),
                ..LibraryWork::default()
            },
        };
        if let Some(point) = &output.rest.restore {
            node.mut_store().restore(point.clone());
        }
        for entry in &output.entries {
            node.mut_store().push(entry.clone());
        }
        let restoring = output.rest.restore.as_ref().map(|point| (ready.number(), point.index.0));
        node.advance_append_async(ready);
        node.raft.msgs = messages;
        self.0.backlog.restoring = restoring;
        output
    }

    /// Like `Replica::persisted`.
    pub(super) fn persisted(&mut self, number: u64) {
        self.node().on_persist_ready(number);
        if let Some((_, index)) = self.0.backlog.restoring.take_if(|(of, _)| *of <= number) {
            self.node().advance_apply_to(index);
        }
        self.0.refresh_view();
    }

    /// Like `Replica::catch_up`, without limits.
    pub(super) fn catch_up(&mut self, to: ReplicaId) -> Option<(ReplicaId, ConsensusMessage)> {
        if self.may_get_entries(to) { self.append(to) } else { None }
    }

    /// Whether this replica leads, and has the entries that the follower expects without delay.
    fn is_streaming(&mut self, to: ReplicaId) -> bool {
        let raft = &self.node().raft;
        if raft.state != StateRole::Leader || raft.id == to.0 {
            return false;
        }
        raft.prs().get(to.0).is_some_and(|progress| {
            progress.state == ProgressState::Replicate
                && !progress.is_paused()
                && progress.next_idx >= raft.raft_log.first_index()
        })
    }

    fn may_get_entries(&mut self, to: ReplicaId) -> bool {
        let last = self.0.view().last.0;
        self.is_streaming(to) && self.node().raft.prs().get(to.0).is_some_and(|known| known.next_idx <= last)
    }

    /// The library's next append for a follower, with entries.
    fn append(&mut self, to: ReplicaId) -> Option<(ReplicaId, ConsensusMessage)> {
        let node = self.node();
        let queued = std::mem::take(&mut node.raft.msgs);
        node.mut_store().fills_appends = true;
        node.raft.send_append(to.0);
        node.mut_store().fills_appends = false;
        let append = take_library_work(node).now.pop();
        node.raft.msgs = queued;
        append
    }

    /// Queues an empty append or a snapshot. The library pauses a probe only if it has entries.
    fn probe(&mut self, to: ReplicaId) {
        let raft = &mut self.node().raft;
        raft.send_append(to.0);
        if let Some(probed) = raft.mut_prs().get_mut(to.0).filter(|known| known.state == ProgressState::Probe)
        {
            probed.pause();
        }
    }
}
