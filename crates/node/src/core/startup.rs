//! Assembles the cores of a node from what `disk::recovery` has read.
//!
//! The last step of startup applies the entries that did not fit into memory when the WAL was
//! opened (`Config::startup_entry_bytes`).
//!
//! They are read a second time, applied as the first flush would apply them, and dropped. So the
//! memory for startup does not depend on the length of the WAL. A follower that needs one of them
//! gets a snapshot. The newest entries stay in memory, and the first flush applies them.
//!
//! The tentative journal, the metadata group and groups in forced recovery are not replayed here,
//! because `recovery` needs all their entries at once.

use crate::agenda::Agenda;
use crate::core::Core;
use crate::core::env::Env;
use crate::disk::damage::with_remedy;
use crate::disk::jobs::DiskJobs;
use crate::disk::recovery::{PendingEntries, RecoveredCore, RecoveredReplicas};
use crate::disk::sealing::WalBatches;
use crate::disk::start_error::StartError;
use crate::members::replica_changes::ReplicaChanges;
use crate::mesh::Mesh;
use crate::outputs::Outputs;
use crate::siblings::Siblings;
use crate::timers::Timers;
use crate::transfers::Transfers;
use coordinator::Coordinator;
use group::Replicas;
use group::eviction::Eviction;
use group::snapshot_transfer::SnapshotTransfers;
use group::snapshots::Snapshots;
use instruments::marks::{Mark, reached};
use metadata::routing::Routing;
use proto::ids::GroupId;
use proto::ops::single_key;
use proto::peer::ConsensusEntry;
use proto::request::session::TokenKey;
use proto::time::Now;
use shard::StateMachine;
use storage::disk::Disk;
use storage::log::LogError;
use storage::state::LazyFree;
use weak::StableReads;
use worker::config::Config;
use worker::disk::DiskHealth;
use worker::facts::{Facts, LocalMetadata};
use worker::memory::Memory;
use worker::network::{Outbox, Peers};
use worker::siblings::Precedents;
use worker::time::ClusterTime;

impl Core {
    /// Recovers all workers of a node, regardless of how many wrote its data directory.
    pub fn start_all(config: &Config, disk: &mut dyn Disk, now: Now) -> Result<Vec<Core>, StartError> {
        let begin = |found| {
            let mut core = Core::assemble(config.clone(), found, now);
            core.refresh_metadata();
            core.env.outputs.events.extend(core.env.replicas.rebuilding.begun(&core.env.facts.routing));
            core
        };
        let (found, pending) =
            RecoveredCore::read(config, disk, now).map_err(|error| with_remedy(error, config, disk))?;
        let mut cores: Vec<Core> = found.into_iter().map(begin).collect();
        pending.replay(&mut cores, disk).map_err(|error| with_remedy(error.into(), config, disk))?;
        Core::recover_precedents(&mut cores);
        Ok(cores)
    }

    fn assemble(config: Config, found: RecoveredCore, now: Now) -> Core {
        let RecoveredCore { data_dir, layout, log, metadata, marks, bases, replicas, tentative, cut, clock } =
            found;
        let RecoveredReplicas { mut groups, rebuilding, damaged, events, partials } = replicas;
        let me = config.identity.node;
        let incarnation = config.identity.incarnation;
        let key = TokenKey::new(config.identity.cluster, config.bootstrap_set.token_key);
        let mut outbox = Outbox::of_core(me, layout);
        outbox.set_version(metadata.1.protocol());
        outbox.set_chunking(incarnation, config.chunking);
        let seed = config.seed.wrapping_add(layout.me.0.into());
        let options = coordinator::Options {
            seed,
            node_seed: config.seed,
            has_siblings: !layout.is_alone(),
            shards: layout.shards,
            chunking: config.chunking,
            fast_paths: config.fast_paths,
            planted: config.planted,
        };
        let mut coordinator = Coordinator::new(outbox.coordinator(), incarnation, key, options);
        coordinator.set_now(now);
        let snapshots = Snapshots::new(&marks, &bases, &groups, now.mono);
        let origin = tentative.own().origin;
        let stable = StableReads::recover(layout, origin, seed, config.planted, cut, &mut groups, now.mono);
        let memory = Memory::new(config.memory_limit_bytes);
        let facts = Facts {
            config,
            me,
            layout,
            now,
            stepped_at: now.mono,
            clock_may_stop: false,
            time: ClusterTime::new(me, incarnation, now),
            routing: Routing::new(&metadata.1),
            metadata: LocalMetadata::new(metadata.0, metadata.1),
            peers: Peers::default(),
            disk_health: DiskHealth::default(),
        };
        let env = Env {
            facts,
            replicas: Replicas::new(groups, rebuilding),
            clock,
            log,
            memory,
            archive: Default::default(),
            remains: LazyFree::default(),
            outputs: Outputs {
                outbox,
                jobs: DiskJobs::new(layout),
                events,
                out: Vec::new(),
                client_times: Default::default(),
            },
            health: Default::default(),
            local_reads: Default::default(),
            leader_counts: Default::default(),
            batch_stats: Default::default(),
            work: Default::default(),
        };
        let mut core = Core {
            coordinator,
            reads: Default::default(),
            tentative,
            stable,
            sequencer: Default::default(),
            participant: Default::default(),
            scripts: None,
            pubsub: Default::default(),
            tracking: Default::default(),
            watch_sources: Default::default(),
            eviction: Eviction::new(env.facts.config.seed ^ me.0),
            budgets: Default::default(),
            wal: WalBatches::new(now.mono),
            snapshots,
            transfers: Transfers::new(SnapshotTransfers::new(incarnation.0, partials)),
            backups: Default::default(),
            mesh: Mesh::new(me, incarnation, env.facts.config.announce_interval, env.facts.config.silence),
            bulk: Default::default(),
            busy: Default::default(),
            siblings: Siblings::new(layout),
            planner: Default::default(),
            replica_changes: ReplicaChanges::new(data_dir, damaged),
            leaders: Default::default(),
            readiness: Default::default(),
            revocations: Default::default(),
            agenda: Agenda::new(&env.facts.config),
            timers: Timers::new(&env.facts.config, now.mono),
            shutdown: Default::default(),
            env,
        };
        core.configure_memory();
        core.stable.follow_memory(&core.env.memory);
        core.stable.configure(&core.env.facts.metadata, core.env.facts.config.expects_causal);
        core.coordinator.follow_cut(core.stable.cut().map(|cut| cut.time), core.stable.is_isolated());
        core.coordinator.await_protocol(core.awaits_protocol(), &core.env.facts.routing);
        core
    }

    /// Gives the workers of a starting node what its journal has.
    fn recover_precedents(cores: &mut [Core]) {
        let mut all = Precedents::default();
        for Core { tentative, coordinator, env, .. } in cores.iter() {
            all.heard.extend(tentative.journaled_times());
            for (group, write) in
                tentative.writes().filter(|(_, write)| write.dot.origin.node == env.facts.me)
            {
                all.writes.extend(
                    single_key(&write.write).map(|key| coordinator.describe_write(group, write.dot, key)),
                );
            }
        }
        for core in cores {
            core.coordinator.learn_precedents(&all);
        }
    }

    fn replay(&mut self, id: GroupId, entries: Vec<ConsensusEntry>) {
        self.with_group(id, |group, ctx| group.replay(entries, ctx));
        if let Some(StateMachine::Shard(shard)) =
            self.env.replicas.groups.get_mut(&id).map(|group| group.machine_mut())
        {
            self.env.remains.absorb(shard.lazy_free());
        }
    }

    fn finish_replay(&mut self, id: GroupId, newest: Vec<ConsensusEntry>) {
        reached(Mark::DeferredEntriesReplayed);
        self.with_group(id, |group, _| group.finish_replay(newest));
        // A weak request can arrive before the first flush, and must not find resolved writes.
        if self.tentative.is_busy_with(id) {
            self.with_tentative(|tentative, ctx| tentative.tentative_applied(ctx, id));
        }
    }
}

impl PendingEntries {
    /// Completes the logs of the replicas. `cores` are all workers of the node, in order.
    fn replay(self, cores: &mut [Core], disk: &mut dyn Disk) -> Result<(), LogError> {
        let layout = cores[0].env.facts.layout;
        self.deferred.read(disk, |id, entries| cores[layout.core_of(id).index()].replay(id, entries))?;
        for (id, newest) in self.newest {
            cores[layout.core_of(id).index()].finish_replay(id, newest);
        }
        Ok(())
    }
}
