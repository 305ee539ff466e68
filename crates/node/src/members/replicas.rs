//! Quarantines local replicas and reinstates them after a rebuild.
//!
//! If a local replica's state differs from a majority's, the core removes it and restarts it empty
//! (`group::state_digests`). Such replicas, and those of an emptied data directory, are rebuilt
//! from peers (`group::rebuild`). When the rebuild is complete, the core adds the group back.

use crate::Core;
use group::rebuild::{Admission, RebuiltReplica};
use group::snapshot_transfer::WantedSnapshot;
use instruments::impossible;
use proto::ids::{GroupId, NodeId, ReplicaId};
use proto::peer::{ConsensusKind, ConsensusMessage, Message, SnapshotStep};
use shard::StateMachine;
use shard::rebuilds::Rebuild;
use worker::event::Event;

impl Core {
    /// Handles a request to readmit a replica that is being rebuilt. Once the leader has applied
    /// the admission entry, it offers the replica a snapshot that contains it.
    pub(crate) fn rebuild_wanted(&mut self, id: GroupId, replica: ReplicaId, rebuild: Rebuild, base: u64) {
        self.note_rebuilding_peer(id, replica);
        match self.with_group(id, |group, ctx| group.admit(replica, rebuild, base, ctx)) {
            None | Some(Admission::No) => {}
            Some(Admission::Proposed) => self.dirty.insert(id),
            Some(Admission::Applied) => self.offer_rebuild_snapshot(replica, id),
        }
    }

    /// Offers a snapshot to a replica that is being rebuilt, unless one is being sent.
    fn offer_rebuild_snapshot(&mut self, to: ReplicaId, id: GroupId) {
        let Some(group) = self.groups.get(&id) else { return impossible() };
        if group.replica_ref().frozen() || self.transfers.follower(id, to).is_some() {
            return;
        }
        let (term, point, content) = (group.view().term, group.point(), group.machine.freeze());
        self.offer_snapshot(id, WantedSnapshot { to, term, point, content });
    }

    /// Reinstates a local replica whose rebuild is durable.
    pub(crate) fn finish_rebuild(&mut self, id: GroupId) {
        let Some(rebuilt) = self.rebuilding.finish(id, &self.config) else { return };
        let RebuiltReplica { group, from, transfer, fetched_slots, kept_slots } = rebuilt;
        let index = group.applied();
        // As after any snapshot, the leader must learn where the log continues. It would otherwise
        // look for the entries after the replica's lost log, and send another snapshot.
        let response = ConsensusMessage::new(ConsensusKind::AppendResponse, group.view().term, index, index);
        self.outbox.send_consensus(id, (group.replica_ref().id(), from), &response, [].iter());
        self.clock.merge_committed(group.machine.last());
        self.groups.insert(id, group);
        self.dirty.insert(id);
        self.with_tentative(|tentative, ctx| tentative.replica_rebuilt(ctx, id));
        self.events.push(Event::ReplicaRebuilt { group: id, index, fetched_slots, kept_slots });
        self.snapshot_installed(from.node(), id, transfer);
    }

    /// Reports an installed snapshot to the leader that sent it, and removes the partial files of
    /// earlier transfers.
    pub(crate) fn snapshot_installed(&mut self, from: NodeId, id: GroupId, transfer: u64) {
        if let Some(group) = self.groups.get(&id) {
            self.snapshots.installed(group);
        }
        let step = SnapshotStep::Finished { transfer, installed: true };
        self.outbox.send(from, Message::Snapshot { group: id, step });
        let ops = self.transfers.forget_partial(id);
        self.housekeeping(ops);
        self.end_claim(id);
    }

    /// Quarantines the replicas that differ from a majority. A replica stays while a disk operation
    /// in flight needs it.
    pub(crate) fn quarantine_diverged(&mut self) {
        for (id, index) in self.digests.diverged() {
            if self.is_busy_with(id) {
                continue;
            }
            self.digests.forget(id);
            let Some(group) = self.groups.remove(&id) else { continue };
            self.earlier_expired_keys += group.expired_keys;
            self.earlier_superseded_writes += group.superseded_writes;
            let replica = group.replica_ref().id();
            if let StateMachine::Shard(shard) = group.machine {
                self.remains.absorb(&mut shard.state.into_lazy_free());
            }
            self.forget_group(id);
            self.events.push(Event::Quarantined { group: id, index });
            self.begin_rebuild(id, replica);
            // This flush returns the waiting weak requests to their coordinators.
            self.dirty.insert(id);
        }
    }

    /// Whether a disk operation or transfer in flight needs the group's local replica.
    pub(crate) fn is_busy_with(&self, id: GroupId) -> bool {
        let is_busy = self.groups.get(&id).is_some_and(|group| {
            group.replica_ref().frozen() || group.received.is_some() || group.restored.is_some()
        });
        is_busy || self.snapshots.group_being_written() == Some(id) || self.transfers.receives(id)
    }

    /// Clears the pending work of a group whose replica was removed.
    pub(crate) fn forget_group(&mut self, id: GroupId) {
        self.transfers.leadership_lost(id);
        let sets = [&mut self.dirty, &mut self.unsealed, &mut self.awaited, &mut self.commit_unsent];
        for set in sets.into_iter().chain([&mut self.leased, &mut self.postponed]) {
            set.remove(&id);
        }
    }
}
