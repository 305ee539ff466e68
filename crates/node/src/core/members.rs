//! Passes new cluster metadata to the components, and adds, removes and rebuilds local replicas.
//! `members::replica_changes` has the rules.

use crate::core::Core;
use crate::members::local_metadata::{outdated, propose_migration};
use crate::members::replica_changes::is_unassigned;
use crate::watches::{has_oversized_history, resize_histories};
use group::rebuild::Admission;
use instruments::marks::{Mark, reached};
use instruments::{Planted, impossible};
use metadata::state::MetadataState;
use proto::ids::{GroupId, LogIndex, NodeId, ReplicaId};
use proto::peer::eviction::EvictionSettings;
use shard::Rebuild;
use storage::log::Record;
use storage::metadata_copy;
use worker::event::Event;
use worker::facts::LocalMetadata;
use worker::io::Output;
use worker::memory::Limit;
use worker::siblings::WorkerMessage;

impl Core {
    /// Advances the addition and removal of this worker's replicas.
    pub(super) fn reconcile_replicas(&mut self) {
        self.cancel_rebuilds();
        let env = &mut self.env;
        self.replica_changes.begin_new_replicas(
            &env.facts,
            &mut env.replicas,
            &env.log,
            &mut env.outputs.events,
            &mut self.coordinator,
        );
        self.request_removals();
        self.change_members();
        let env = &mut self.env;
        self.readiness.count_missing_votes(&env.facts, &env.replicas);
        self.readiness.check_catch_up(&env.facts, &env.replicas, &env.log, &mut env.outputs.outbox);
    }

    /// Force-recovers the cluster metadata from this node's copy, after the loss of these nodes has
    /// cost the metadata group its quorum.
    pub(super) fn recover_metadata(&mut self, lost: &[NodeId]) {
        let env = &mut self.env;
        let mut state = env.facts.metadata.clone();
        state.recover_metadata(env.facts.me, lost);
        let known = env.facts.peers.newest_metadata().max(env.facts.metadata.index());
        self.adopt_metadata(LogIndex(known.0 + 1), state);
    }

    /// Cancels the rebuilds of replicas that are no longer assigned.
    fn cancel_rebuilds(&mut self) {
        let placements = &self.env.facts.metadata.membership.groups;
        let unwanted = self.env.replicas.rebuilding.awaiting_snapshot().filter(|(id, replica)| {
            placements.get(id).is_some_and(|placement| placement.on(self.env.facts.me) != Some(*replica))
                && !self.transfers.streams().receives(*id)
        });
        for (id, replica) in unwanted.collect::<Vec<_>>() {
            if self.env.log.replica(id) != Some(replica) {
                self.env.replicas.rebuilding.remove(id);
            } else if is_unassigned(&self.env.facts, id, replica) {
                // A damaged or diverged replica cannot vote, so it needs no permission to leave.
                self.env.replicas.rebuilding.remove(id);
                self.replica_changes.set_aside_damaged(&mut self.env.outputs, id);
                self.record_removal(id, replica);
            }
        }
    }

    /// Requests permission to delete the local replicas that are no longer assigned.
    fn request_removals(&mut self) {
        let local = self.env.replicas.groups.iter().map(|(id, group)| (*id, group.replica_ref().id()));
        let unwanted: Vec<_> =
            local.filter(|(id, replica)| is_unassigned(&self.env.facts, *id, *replica)).collect();
        for (id, replica) in unwanted {
            if self.env.facts.config.planted.is(Planted::DestroyedAtOnce) {
                self.drop_replica(id, replica);
            } else {
                self.replica_changes.ask_to_leave(&self.env.facts, &mut self.env.outputs.outbox, id, replica);
            }
        }
    }

    /// Handles the leader's permission to delete the local replica.
    pub(super) fn removal_permitted(&mut self, id: GroupId, replica: ReplicaId, at: LogIndex) {
        let Some(group) = self.env.replicas.groups.get(&id) else { return };
        let in_force = group.replica_ref().configuration();
        let is_named_later = group.applied() > at && in_force.has(replica);
        if group.replica_ref().id() == replica && !is_named_later {
            self.drop_replica(id, replica);
        }
    }

    /// Deletes a local replica, unless a disk operation in flight needs it. In that case the
    /// request is repeated later.
    fn drop_replica(&mut self, id: GroupId, replica: ReplicaId) {
        if self.is_busy_with(id) {
            return;
        }
        self.with_tentative(|tentative, ctx| tentative.keep_values(ctx, id));
        if self.remove_group(id).is_none() {
            return impossible();
        }
        reached(Mark::ReplicaGone);
        self.record_removal(id, replica);
    }

    /// Releases the WAL records, snapshot and journal entries of a replica that has stopped.
    fn record_removal(&mut self, id: GroupId, replica: ReplicaId) {
        self.env.log.push(Record::ReplicaRemoved { group: id, replica });
        self.snapshots.forget(id);
        self.with_tentative(|tentative, ctx| tentative.replica_gone(ctx, id));
        self.env.outputs.events.push(Event::ReplicaGone { group: id });
        self.coordinator.leader_changed();
        // This flush returns the waiting weak requests to their coordinators.
        self.env.replicas.dirty.insert(id);
    }

    /// Advances membership changes on local leaders, and reports completed ones.
    fn change_members(&mut self) {
        let changing = |(id, group): (&GroupId, &group::Group)| {
            let placement = self.env.facts.metadata.membership.groups.get(id)?;
            let is_settled = placement.next.is_none()
                && placement.force_recovered().is_none()
                && group.replica_ref().has(&placement.now);
            (group.view().leads && !is_settled).then_some(*id)
        };
        let changing: Vec<GroupId> = self.env.replicas.groups.iter().filter_map(changing).collect();
        for id in changing {
            let wanted = self.env.facts.metadata.membership.groups[&id].clone();
            let report = self.with_group(id, |group, ctx| group.change_members(&wanted, ctx));
            self.env.replicas.dirty.insert(id);
            if let Some(report) = report.flatten() {
                self.replica_changes.report_configuration(
                    &self.env.facts,
                    &mut self.env.outputs.outbox,
                    id,
                    report,
                );
            }
        }
    }

    /// Handles a request to readmit a replica that is being rebuilt. Once the leader has applied
    /// the admission entry, it offers the replica a snapshot that contains it.
    pub(super) fn rebuild_wanted(&mut self, id: GroupId, replica: ReplicaId, rebuild: Rebuild, base: u64) {
        self.replica_changes.note_rebuilding_peer(&self.env.facts, id, replica);
        match self.with_group(id, |group, ctx| group.admit(replica, rebuild, base, ctx)) {
            None | Some(Admission::No) => {}
            Some(Admission::Proposed) => self.env.replicas.dirty.insert(id),
            Some(Admission::Applied) => self.transfers.offer_rebuild_snapshot(
                &self.env.facts,
                &mut self.env.replicas,
                &mut self.env.outputs,
                replica,
                id,
            ),
        }
    }

    /// Quarantines the replicas that differ from a majority. A replica stays while a disk operation
    /// in flight needs it.
    pub(super) fn quarantine_diverged(&mut self) {
        for (id, index) in self.replica_changes.diverged() {
            if self.is_busy_with(id) {
                continue;
            }
            let Some(replica) = self.remove_group(id) else { continue };
            self.env.outputs.events.push(Event::Quarantined { group: id, index });
            self.replica_changes.begin_rebuild(
                &self.env.facts,
                &mut self.env.replicas,
                &mut self.coordinator,
                id,
                replica,
            );
            // This flush returns the waiting weak requests to their coordinators.
            self.env.replicas.dirty.insert(id);
        }
    }

    /// Whether a disk operation or transfer in flight needs the group's local replica.
    fn is_busy_with(&self, id: GroupId) -> bool {
        let is_busy = self
            .env
            .replicas
            .groups
            .get(&id)
            .is_some_and(|group| group.replica_ref().frozen() || group.has_offered_snapshot());
        is_busy || self.snapshots.group_being_written() == Some(id) || self.transfers.streams().receives(id)
    }

    /// Removes the local replica of a group, with its pending work. Returns its ID.
    fn remove_group(&mut self, id: GroupId) -> Option<ReplicaId> {
        let replica = self.replica_changes.remove(&mut self.env.replicas, &mut self.env.remains, id)?;
        self.transfers.leadership_lost(id);
        self.env.replicas.dirty.remove(&id);
        self.wal.forget(id);
        self.agenda.forget(id);
        Some(replica)
    }

    /// Copies the state of the replica here.
    pub(super) fn refresh_metadata(&mut self) {
        let Some(group) = self.env.replicas.groups.get(&GroupId::METADATA) else { return };
        let applied = group.view().applied;
        if let Some(state) = group.machine().as_metadata()
            && applied > self.env.facts.metadata.index()
        {
            let state = state.clone();
            self.adopt_metadata(applied, state);
        }
    }

    /// Replaces the copy by a newer one.
    fn adopt_metadata(&mut self, index: LogIndex, state: MetadataState) {
        let is_late =
            self.revocations.check_contact(&self.env.facts, &self.env.replicas, &self.env.outputs.outbox);
        self.install_metadata(index, state, is_late);
    }

    /// The part of that which every worker does. `is_late`: see `revocations`.
    pub(super) fn install_metadata(&mut self, index: LogIndex, state: MetadataState, is_late: bool) {
        self.env.facts.metadata.advance_to(index);
        let used = state.protocol();
        let spoken = self.env.facts.config.speaks;
        if used > spoken {
            let message = outdated(used, spoken);
            return self.shutdown.abort(&mut self.env.outputs.out, Output::Fatal { message });
        }
        self.env.outputs.outbox.set_version(used);
        if self.env.facts.layout.is_first() {
            self.env
                .outputs
                .outbox
                .post_to_all(|| WorkerMessage::Metadata(index, Box::new(state.clone()), is_late));
        }
        if state != *self.env.facts.metadata {
            // A change of users completes only when all nodes have announced that they have it.
            if state.users != self.env.facts.metadata.users {
                self.timers.announce_soon();
            }
            self.revocations.users_arrived(&self.env.facts, &self.env.outputs.outbox, &state.users, is_late);
            self.env.facts.routing.update(&state);
            self.coordinator.leader_changed();
            self.env.facts.metadata = LocalMetadata::new(index, state);
            propose_migration(&self.env.facts, &mut self.env.replicas);
            self.configure_memory();
            self.stable.configure(&self.env.facts.metadata, self.env.facts.config.expects_causal);
            self.coordinator
                .await_protocol(self.env.facts.routing.awaits_protocol(), &self.env.facts.routing);
            if self.env.facts.layout.is_first() {
                self.env
                    .outputs
                    .housekeeping(metadata_copy::store_ops(index, &self.env.facts.metadata.encode()));
                self.env.outputs.out.push(Output::MembersChanged);
            }
        }
    }

    /// Exempts a starting node from its default memory limit. Every worker must do so.
    pub fn exempt_from_default_limit(&mut self) {
        if let Some(default) = &mut self.env.facts.config.default_memory_limit {
            default.is_exempt = true;
        }
        self.configure_memory();
    }

    /// Applies the metadata's memory limit, eviction policy and placement.
    pub(super) fn configure_memory(&mut self) {
        let mut settings = EvictionSettings::of(&self.env.facts.metadata.settings);
        let limit = Limit::of(&self.env.facts.config, settings.limit_bytes);
        // The source of a migration decides which keys exist.
        settings.policy.take_if(|_| self.env.facts.metadata.stage().is_migrating());
        let old_limit = self.env.memory.limit_bytes();
        if self.with_eviction(|eviction, ctx| eviction.configure(settings, limit, ctx)) {
            self.env.memory.nodes_mut().settings_changed(self.env.facts.metadata.index());
        }
        let env = &mut self.env;
        let members = env.facts.metadata.members.keys();
        let groups = env.facts.metadata.membership.groups.iter();
        env.memory.nodes_mut().place(env.facts.me, members.copied(), groups);
        if env.memory.limit_bytes() != old_limit
            && has_oversized_history(&env.facts, &env.replicas, &env.memory)
        {
            resize_histories(&env.facts, &mut env.replicas, &env.memory, &mut self.watch_sources);
            self.eviction.postpone(env.facts.now.mono);
        }
    }

    /// Handles a copy of the metadata from a peer.
    pub(super) fn metadata_copied(&mut self, from: NodeId, index: LogIndex, state: &[u8]) {
        if index <= self.env.facts.metadata.index() {
            return;
        }
        match MetadataState::decode(state) {
            Ok(state) => {
                reached(Mark::CopyOfMetadataTaken);
                self.adopt_metadata(index, state);
            }
            Err(why) => self.env.outputs.reject(from, format!("invalid cluster metadata: {why}")),
        }
    }
}
