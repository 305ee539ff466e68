//! Node startup: lock the data directory, bind the ports, load the identity or bootstrap or join a
//! cluster, recover, and serve.

mod advertised;
pub(crate) mod bootstrap;
mod load_watch;
mod memory_limit;
pub(crate) mod open_node;
mod preflight;
mod removal;
pub(crate) mod restore;
pub(crate) mod stored_settings;

use crate::backup::RestoreSource;
use crate::config::Config;
use crate::disk::lock::DataDirLock;
use crate::disk::threads::DiskThreads;
use crate::disk::{DataDirDisk, rebuild};
use crate::driver::Driver;
use crate::driver::discovery::Discovery;
use crate::driver::runtime::Runtime;
use crate::error::ServerError;
use crate::links::LocalIdentity;
use crate::os::clock::Clock;
use crate::workers::WorkerThreads;
use bootstrap::BootstrapResult;
use load_watch::LoadWatch;
use memory_limit::StartingLimit;
use metadata::bootstrap::{BootstrapOptions, BootstrapRound, BootstrapSet, StoredBootstrap, Welcome};
use metadata::{Address, Member};
use node::Core;
use proto::ids::{Incarnation, NodeId};
use proto::request::level::Level;
use resp::{NodeSetup, RespFrontend};
use restore::OpenBackup;
use std::mem::ManuallyDrop;
use storage::identity::{self, Identity};
use storage::metadata_copy;

/// The number of write-ahead logs in a data directory. All workers share one.
const LOGS: u16 = 1;

/// Runs a node until a signal stops it or it leaves its cluster; both count as success. Once the
/// node serves, `/readyz` returns 200 and a log line names its addresses.
///
/// # Errors
/// The node cannot start, or had to stop.
pub fn run(mut config: Config, backup: Option<OpenBackup<'_>>) -> Result<(), ServerError> {
    config.check()?;
    // Otherwise the first allocation of each thread would take 2 MiB.
    crate::workers::compactor::pause_huge_pages(0);
    // The operating system releases the lock when the last thread of this process has exited. A
    // disk thread may still be writing when this function returns.
    let _lock = ManuallyDrop::new(DataDirLock::take(&config.data)?);
    crate::disk::restore_target::check_finished(&config.data)?;
    if let Some(done) = rebuild::finish(&config.data)? {
        tracing::warn!(
            "the data directory was emptied and will be rebuilt from the other nodes; its {} old files are in {}",
            done.files,
            done.aside.display()
        );
    }
    let mut disk = DataDirDisk::new(&config.data);
    restore::settle(&mut disk)?;
    // Reject an unusable data directory before anything else is written or bound.
    let known = identity::load(&mut disk).map_err(|error| ServerError::new(error.to_string()))?;
    let mut runtime = Runtime::new(&config)?;
    let limit = StartingLimit::read(&config, &mut disk, known.as_ref())?;
    let (identity, set, bootstrap) = match known {
        Some(identity) => {
            if backup.is_some() {
                tracing::info!("--restore-from has no effect, because the node already belongs to a cluster");
            }
            restart(&mut runtime, &mut config, &mut disk, identity)?
        }
        None => become_member(&mut runtime, &mut config, &mut disk, backup)?,
    };
    runtime.links.set_identity(LocalIdentity {
        cluster: Some(identity.cluster),
        node: identity.node,
        incarnation: identity.incarnation,
        start: crate::os::random::number(),
        peer: Some(bootstrap::local_node(&config, 0).peer),
    });
    runtime.links.faults().set_distances(identity.node, &config.simulated_distances);
    tracing::info!("node {} of cluster {}, start {}", identity.node, identity.cluster, identity.incarnation);
    let own = bootstrap::local_node(&config, bootstrap::data_dir_id(&mut disk)?);
    let discovery = Discovery::new(own.clone(), &config.join, config.zone.clone());
    let member = Member {
        node: identity.node,
        incarnation: identity.incarnation,
        peer: own.peer,
        resp: own.resp,
        http: own.http,
    };
    let me = member.node;
    runtime.conflicts.owner.get_or_init(|| (identity.cluster, me));
    let host = runtime.host.clone();
    host.audit.set_node(me);
    let mut hosts = vec![member.resp.host.as_str(), member.http.host.as_str()];
    hosts.dedup();
    host.certificates.check_hosts(&hosts);
    let served = format!("serves Redis clients at {} and HTTP at {}", member.resp, member.http);
    let load_watch = LoadWatch::start().map_err(cannot_start)?;
    let cores = start_cores(&config, &mut disk, &runtime, limit, identity, set, member)?;
    stored_settings::log_ignored(&config, cores[0].metadata());
    let lanes = DiskThreads::start(runtime.conflicts.clone(), &runtime.waker).map_err(cannot_start)?;
    let cores =
        WorkerThreads::start(with_frontends(cores, &config, &runtime), &mut runtime).map_err(cannot_start)?;
    let ended = Driver::new(runtime, cores, bootstrap, discovery, lanes, me, config.stop_delay).run(|| {
        drop(load_watch);
        tracing::info!("{served}");
    });
    host.audit.finish();
    if let Err(error) = &ended
        && let Some(was_member) = error.removal()
    {
        return removal::finish(&config, &mut disk, error.clone(), was_member);
    }
    if let Some(error) = ended.as_ref().err().filter(|error| error.starts_again()) {
        if error.empties_data_dir() {
            rebuild::mark(&config.data)?;
        }
        tracing::warn!("{error}");
    }
    ended
}

fn cannot_start(error: impl std::fmt::Display) -> ServerError {
    ServerError::new(format!("cannot start the node: {error}"))
}

/// A node's identity and bootstrap set. An initial member also keeps its bootstrap state machine.
type Membership = (Identity, BootstrapSet, Option<Box<BootstrapRound>>);

/// Bootstraps or joins a cluster, for a data directory without an identity.
fn become_member(
    runtime: &mut Runtime,
    config: &mut Config,
    disk: &mut DataDirDisk,
    backup: Option<OpenBackup<'_>>,
) -> Result<Membership, ServerError> {
    advertised::settle(config, None)?;
    let source = backup.map(|open| restore::open(config, open)).transpose()?;
    let expect = config.expected_nodes();
    if expect.is_none() && !bootstrap::has_confirmed(disk)? {
        return join_cluster(runtime, config, disk, config.join.clone());
    }
    match bootstrap::run(runtime, config, disk, expect.unwrap_or_default(), source.as_ref())? {
        BootstrapResult::Bootstrapped(set, bootstrap) => first_start(disk, set, bootstrap, source),
        BootstrapResult::Exists(at) => {
            tracing::info!("the cluster is already bootstrapped; joining it as a new node");
            if source.is_some() {
                tracing::warn!("--restore-from has no effect, because the cluster already exists");
            }
            join_cluster(runtime, config, disk, at)
        }
    }
}

/// Joins an existing cluster and stores the new identity.
fn join_cluster(
    runtime: &mut Runtime,
    config: &Config,
    disk: &mut DataDirDisk,
    at: Vec<Address>,
) -> Result<Membership, ServerError> {
    let Welcome { set, node, index, metadata } = bootstrap::join(runtime, config, disk, at)?;
    let state = metadata::MetadataState::decode(&metadata).map_err(cannot_start)?;
    preflight::upgrade_finished(runtime, node, &state)?;
    open_node::check_admitted(config, &runtime.security, node, &state)?;
    // Store the metadata first: with an identity but no member list, the node could not find peers.
    storage::disk::run(disk, &metadata_copy::store_ops(index, &metadata)).map_err(cannot_start)?;
    let identity = store_first(disk, &set, node)?;
    Ok((identity, set, None))
}

fn store_first(disk: &mut DataDirDisk, set: &BootstrapSet, node: NodeId) -> Result<Identity, ServerError> {
    let stored = StoredBootstrap { set: set.clone(), bootstrapped: true };
    let identity = Identity {
        cluster: set.cluster,
        node,
        incarnation: Incarnation(1),
        cores: LOGS,
        bootstrap_record: stored.encode(),
    };
    identity::store(disk, &identity).map_err(|error| ServerError::new(error.to_string()))?;
    Ok(identity)
}

/// Stores the identity of an initial member after bootstrap.
fn first_start(
    disk: &mut DataDirDisk,
    set: BootstrapSet,
    bootstrap: Box<BootstrapRound>,
    source: Option<RestoreSource>,
) -> Result<Membership, ServerError> {
    let id = bootstrap::data_dir_id(disk)?;
    let node = set
        .node_id_of(id)
        .ok_or_else(|| ServerError::new("the cluster was bootstrapped without this node"))?;
    restore::write_replicas(disk, &set, node, source)?;
    let identity = store_first(disk, &set, node)?;
    restore::settle(disk)?;
    Ok((identity, set, Some(bootstrap)))
}

/// Starts a node whose data directory already has an identity.
fn restart(
    runtime: &mut Runtime,
    config: &mut Config,
    disk: &mut DataDirDisk,
    mut identity: Identity,
) -> Result<Membership, ServerError> {
    if identity.cores != LOGS {
        return Err(ServerError::new(format!(
            "unsupported data directory: it has {} write-ahead logs, and this version supports {LOGS}; use the version that created it",
            identity.cores
        )));
    }
    let mut stored = StoredBootstrap::decode(&identity.bootstrap_record).map_err(|why| {
        ServerError::new(format!("the file `identity` in the data directory is damaged: {why}"))
    })?;
    removal::check(runtime, config, disk, identity.node)?;
    open_node::check_restart(config, &runtime.security, disk)?;
    let id = bootstrap::data_dir_id(disk)?;
    let known = if stored.set.members.len() > 1 { stored.set.member(id) } else { None };
    advertised::settle(config, known.map(|member| member.peer.host.as_str()))?;
    if identity.incarnation == Incarnation(0) {
        // The directory was restored from a backup. The first start fills in the node's addresses,
        // before any peer can request them.
        stored.set.members = vec![bootstrap::local_node(config, id)];
        identity.bootstrap_record = stored.encode();
        preflight::restored(runtime, config, disk, &identity, &stored.set)?;
    } else {
        let metadata = stored_settings::stored_metadata(disk, &stored.set);
        let me = bootstrap::local_node(config, id);
        preflight::in_named_cluster(runtime, config, me, &identity, &stored.set, &metadata)?;
        preflight::moved(runtime, config, &identity, &metadata)?;
        preflight::upgrade_finished(runtime, identity.node, &metadata)?;
    }
    identity.incarnation = Incarnation(identity.incarnation.0 + 1);
    identity::store(disk, &identity).map_err(|error| ServerError::new(error.to_string()))?;
    let set = stored.set.clone();
    let bootstrap = set.member(id).cloned().map(|me| {
        let expect = set.members.len();
        let replicas = set.replicas;
        let shards = set.shards;
        let wanted = BootstrapOptions { expect, join: Vec::new(), replicas, shards, restore: None };
        Box::new(BootstrapRound::new(me, wanted, bootstrap::proposed_identity(), Some(stored)))
    });
    Ok((identity, set, bootstrap))
}

/// The settings of the cores that do not depend on the node's options.
fn default_settings(
    clock: Clock,
    identity: Identity,
    set: BootstrapSet,
    member: Member,
) -> worker::config::Config {
    let mut settings = worker::config::Config::new(identity, set, member, crate::os::random::number());
    if !clock.counts_sleep() {
        tracing::info!("this system has no clock that counts sleep, so linearizable reads use no leases");
        settings.lease = false;
    }
    settings
}

fn start_cores(
    config: &Config,
    disk: &mut DataDirDisk,
    runtime: &Runtime,
    limit: StartingLimit,
    identity: Identity,
    set: BootstrapSet,
    member: Member,
) -> Result<Vec<Core>, ServerError> {
    let mut settings = default_settings(runtime.clock, identity, set, member);
    settings.initial_versions = bootstrap::offers(runtime, disk, &settings.bootstrap_set)?;
    settings.execution_clock = proto::request::timing::ExecutionClock::new(crate::os::clock::monotonic_us);
    settings.holds_upgrade = config.holds_upgrade;
    limit.configure(&mut settings);
    let volume = crate::disk::volume::Volume::of(&config.data);
    settings.segment_sizes = volume.segment_sizes();
    settings.disk_reserve_bytes = volume.reserve_bytes();
    settings.region.clone_from(&config.region);
    let mut defaults = config.level_ports.iter().map(|(ladder, _)| ladder).chain([&config.http_level]);
    settings.expects_causal = config.expects_causal || defaults.any(|ladder| ladder.has(Level::Causal));
    settings.cores = config.wanted_cores();
    let mut cores = Core::start_all(&settings, disk, runtime.clock.now())
        .map_err(|error| ServerError::new(error.to_string()))?;
    if let Some(region) = &config.region {
        cores[0].metadata().check_region(cores[0].node(), region).map_err(ServerError::new)?;
    }
    limit.settle(&mut cores, disk)?;
    Ok(cores)
}

/// Gives each core its Redis frontend and script interpreter.
fn with_frontends(mut cores: Vec<Core>, config: &Config, runtime: &Runtime) -> Vec<(Core, RespFrontend)> {
    let setup = NodeSetup {
        host: runtime.host.clone(),
        security: runtime.security.clone(),
        sentinel: runtime.sentinel.clone(),
        metrics: runtime.metrics.clone(),
        budgets: runtime.budgets.clone(),
        open: runtime.open.clone(),
        max_clients: runtime.max_clients,
        max_lingering: crate::os::descriptors::share_of_reserve(resp::MAX_LINGERING),
        bind: (config.listen.clone(), config.resp_port),
        listening: runtime.resp_address,
        has_password: config.password.is_some(),
        allows_debug: config.allow_faults,
        script_budget: config.script_budget,
    };
    let frontends = setup.start(&mut cores, runtime.clock.mono());
    cores.into_iter().zip(frontends).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use group::reads::LeaseTerms;
    use metadata::bootstrap::Pattern;
    use proto::ids::ClusterId;

    fn uses_leases(clock: Clock) -> bool {
        let cluster = ClusterId([1; 16]);
        let node = NodeId(1);
        let incarnation = Incarnation(1);
        let identity =
            Identity { cluster, node, incarnation, cores: LOGS, bootstrap_record: Default::default() };
        let set = BootstrapSet {
            cluster,
            token_key: [2; 32],
            replicas: 1,
            shards: 1,
            members: Vec::new(),
            pattern: Pattern::Ring,
        };
        let [peer, resp, http] = [7201, 7001, 7101].map(|port| Address::new("127.0.0.1", port));
        let member = Member { node, incarnation, peer, resp, http };
        LeaseTerms::of(&default_settings(clock, identity, set, member)).enabled
    }

    #[test]
    fn only_a_clock_that_counts_sleep_permits_leases() {
        assert!(!uses_leases(Clock::start_with(false)));
        assert_eq!(uses_leases(Clock::start()), cfg!(any(target_os = "linux", target_os = "macos")));
    }
}
