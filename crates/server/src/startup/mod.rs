//! Node startup: lock the data directory, bind the ports, load the identity or bootstrap or join a
//! cluster, recover, and serve.

mod advertised;
pub(crate) mod bootstrap;
mod preflight;
mod removal;
pub(crate) mod stored_settings;

use crate::driver::runtime::{Body, RESP};
use crate::config::Config;
use crate::workers::OtherCores;
use crate::disk::FolderDisk;
use crate::disk::threads::DiskThreads;
use crate::driver::Driver;
use crate::faults::FaultView;
use bootstrap::Bootstrap;
use crate::frontends::resp::{
    Buffers, ClientCaches, Latency, Listener, Rates, RespFrontend, ScriptCache, Settings, Shared, SlowLog,
};
use crate::driver::discovery::Greeter;
use crate::links::Me;
use crate::disk::lock::FolderLock;
use crate::disk::rebuild;
use crate::error::Refusal;
use crate::trace::Trace;
use metadata::bootstrap::{Founding, FoundingSet, StoredFounding, Wanted, Welcome};
use metadata::{Address, Member};
use node::core::Core;
use node::core::inspect::info_stats::Figures;
use proto::commands::consistency::Consistency;
use proto::ids::{Incarnation, NodeId};
use std::mem::ManuallyDrop;
use std::sync::Arc;
use storage::metadata_copy;
use storage::identity::{self, Identity};

/// The number of write-ahead logs in a data directory. All workers share one.
const LOGS: u16 = 1;

/// Runs a node until a signal stops it or it leaves its cluster; both count as success. Once the
/// node serves, `/readyz` returns 200 and a log line names its addresses.
///
/// # Errors
/// The node cannot start, or had to stop.
pub fn run(mut config: Config) -> Result<(), Refusal> {
    config.check()?;
    // The operating system releases the lock when the last thread of this process has exited. A
    // disk thread may still be writing when this function returns.
    let _lock = ManuallyDrop::new(FolderLock::take(&config.data)?);
    crate::disk::restore_target::check_finished(&config.data)?;
    if let Some(done) = rebuild::finish(&config.data)? {
        tracing::warn!(
            "the data directory was emptied and will be rebuilt from the other nodes; its {} old files are in {}",
            done.files,
            done.aside.display()
        );
    }
    let mut disk = FolderDisk::new(&config.data);
    // Reject an unusable data directory before anything else is written or bound.
    let known = identity::load(&mut disk).map_err(|error| Refusal::new(error.to_string()))?;
    let mut body = Body::new(&config)?;
    let has_served = known.as_ref().is_some_and(|identity| identity.incarnation > Incarnation(0));
    let (identity, set, founding) = match known {
        Some(identity) => again(&mut body, &mut config, &mut disk, identity)?,
        None => {
            advertised::settle(&mut config, None)?;
            match config.expected_nodes() {
                None if !bootstrap::has_confirmed(&mut disk)? => {
                    joined(&mut body, &config, &mut disk, config.join.clone())?
                }
                expect => match bootstrap::run(&mut body, &config, &mut disk, expect.unwrap_or_default())? {
                    Bootstrap::Founded(set, founding) => first(&mut disk, set, founding)?,
                    Bootstrap::Exists(at) => {
                        tracing::info!("the cluster is already bootstrapped; joining it as a new node");
                        joined(&mut body, &config, &mut disk, at)?
                    }
                },
            }
        }
    };
    body.links.set_me(Me {
        cluster: Some(identity.cluster),
        node: identity.node,
        incarnation: identity.incarnation,
        start: crate::os::random::number(),
        peer: Some(bootstrap::founder(&config, 0).peer),
    });
    tracing::info!("node {} of cluster {}, start {}", identity.node, identity.cluster, identity.incarnation);
    let own = bootstrap::founder(&config, bootstrap::founder_id(&mut disk)?);
    let greeter = Greeter::new(own.clone(), &config.join, config.zone.clone());
    let member = Member {
        node: identity.node,
        incarnation: identity.incarnation,
        peer: own.peer,
        resp: own.resp,
        http: own.http,
    };
    let me = member.node;
    let served = format!("serves Redis clients at {} and HTTP at {}", member.resp, member.http);
    let cores = start_cores(&config, &mut disk, &body, identity, set, member)?;
    stored_settings::tell_ignored(&config, cores[0].metadata(), has_served);
    let lanes = DiskThreads::start(&config.data, &body.waker, &body.metrics).map_err(cannot_start)?;
    let cores = with_fronts(cores, &config, &mut body)
        .and_then(|cores| OtherCores::start(cores, &body))
        .map_err(cannot_start)?;
    let ended = Driver::new(body, cores, founding, greeter, lanes, me, config.stop_delay)
        .run(|| tracing::info!("{served}"));
    if let Err(refusal) = &ended
        && let Some(was_member) = refusal.removal()
    {
        return removal::finish(&config, &mut disk, refusal.clone(), was_member);
    }
    if let Some(refusal) = ended.as_ref().err().filter(|refusal| refusal.starts_again()) {
        if refusal.empties_folder() {
            rebuild::mark(&config.data)?;
        }
        tracing::warn!("{refusal}");
    }
    ended
}

fn cannot_start(error: impl std::fmt::Display) -> Refusal {
    Refusal::new(format!("cannot start the node: {error}"))
}

/// A node's identity and bootstrap set. An initial member also keeps its bootstrap state machine.
type Known = (Identity, FoundingSet, Option<Box<Founding>>);

/// Joins an existing cluster and stores the new identity.
fn joined(
    body: &mut Body,
    config: &Config,
    disk: &mut FolderDisk,
    at: Vec<Address>,
) -> Result<Known, Refusal> {
    let Welcome { set, node, index, metadata } = bootstrap::join(body, config, disk, at)?;
    // Store the metadata first: with an identity but no member list, the node could not find peers.
    storage::disk::run(disk, &metadata_copy::store_ops(index, &metadata)).map_err(cannot_start)?;
    let identity = store_first(disk, &set, node)?;
    Ok((identity, set, None))
}

fn store_first(disk: &mut FolderDisk, set: &FoundingSet, node: NodeId) -> Result<Identity, Refusal> {
    let stored = StoredFounding { set: set.clone(), founded: true };
    let identity = Identity {
        cluster: set.cluster,
        node,
        incarnation: Incarnation(1),
        cores: LOGS,
        founding: stored.encode(),
    };
    identity::store(disk, &identity).map_err(|error| Refusal::new(error.to_string()))?;
    Ok(identity)
}

/// Stores the identity of an initial member after bootstrap.
fn first(disk: &mut FolderDisk, set: FoundingSet, founding: Box<Founding>) -> Result<Known, Refusal> {
    let founder = bootstrap::founder_id(disk)?;
    let node =
        set.node_id_of(founder).ok_or_else(|| Refusal::new("the cluster was bootstrapped without this node"))?;
    let identity = store_first(disk, &set, node)?;
    Ok((identity, set, Some(founding)))
}

/// Starts a node whose data directory already has an identity.
fn again(
    body: &mut Body,
    config: &mut Config,
    disk: &mut FolderDisk,
    mut identity: Identity,
) -> Result<Known, Refusal> {
    if identity.cores != LOGS {
        return Err(Refusal::new(format!(
            "unsupported data directory: it has {} write-ahead logs, and this version supports {LOGS}; use the version that created it",
            identity.cores
        )));
    }
    let mut stored = StoredFounding::decode(&identity.founding)
        .map_err(|why| Refusal::new(format!("the file `identity` in the data directory is damaged: {why}")))?;
    removal::check(body, config, disk, identity.node)?;
    let id = bootstrap::founder_id(disk)?;
    let known = stored.set.member(id).filter(|_| stored.set.members.len() > 1);
    advertised::settle(config, known.map(|member| member.peer.host.as_str()))?;
    if identity.incarnation == Incarnation(0) {
        // The directory was restored from a backup. The first start fills in the node's addresses,
        // before any peer can request them.
        stored.set.members = vec![bootstrap::founder(config, id)];
        identity.founding = stored.encode();
        preflight::restored(body, config, disk, &identity, &stored.set)?;
    } else {
        preflight::moved(body, config, &identity, &stored_settings::stored_metadata(disk, &stored.set))?;
    }
    identity.incarnation = Incarnation(identity.incarnation.0 + 1);
    identity::store(disk, &identity).map_err(|error| Refusal::new(error.to_string()))?;
    let set = stored.set.clone();
    let founding = set.member(id).cloned().map(|me| {
        let (expect, replicas, shards) = (set.members.len(), set.replicas, set.shards);
        let wanted = Wanted { expect, join: Vec::new(), replicas, shards };
        Box::new(Founding::new(me, wanted, bootstrap::drawn(), Some(stored)))
    });
    Ok((identity, set, founding))
}

fn start_cores(
    config: &Config,
    disk: &mut FolderDisk,
    body: &Body,
    identity: Identity,
    set: FoundingSet,
    member: Member,
) -> Result<Vec<Core>, Refusal> {
    let mut settings = node::config::Config::new(identity, set, member, crate::os::random::number());
    settings.memory_limit_bytes = config.memory_limit_bytes;
    settings.has_password = config.password.is_some();
    settings.cores = config.wanted_cores(settings.founding.shards);
    Core::start_all(&settings, disk, body.clock.now()).map_err(|error| Refusal::new(error.to_string()))
}

/// Gives each core its Redis frontend and script interpreter. The first frontend owns the ports.
fn with_fronts(
    mut cores: Vec<Core>,
    config: &Config,
    body: &mut Body,
) -> std::io::Result<Vec<(Core, RespFrontend)>> {
    let listener = body.resp_listener.take().expect("the frontends are created once");
    let run_id: [u8; 20] = crate::os::random::bytes();
    let settings = Settings::new(
        config.listen.clone(),
        config.resp_port,
        config.memory_limit_bytes,
        config.password.is_some(),
        body.max_clients,
    );
    let budget = settings.script_budget();
    budget.set(config.script_budget);
    cores
        .iter_mut()
        .for_each(|core| core.run_scripts_with(Box::new(scripts::LuaScripts::new(budget.clone()))));
    let (slow_log, buffers) = (SlowLog::new(&settings), Buffers::default());
    let shared = || Shared {
        password: body.password.clone(),
        slow_log: slow_log.clone(),
        buffers: buffers.clone(),
        latency: Latency::default(),
        client_caches: ClientCaches::default(),
        settings: settings.clone(),
        max_clients: body.max_clients,
        metrics: body.metrics.clone(),
        started: body.clock.mono(),
        run_id: run_id.iter().map(|byte| format!("{byte:02x}")).collect(),
        listening: body.resp_address,
        counts: Default::default(),
        counts_before: Default::default(),
        rates: Rates::default(),
        figures_before: Figures::default(),
        faults: Arc::new(FaultView::default()),
        scripts: ScriptCache::default(),
        trace: Trace::default(),
        backups: Default::default(),
        core_inputs: Vec::new(),
    };
    let mut doors = vec![Listener { listener, consistency: Consistency::default() }];
    for (ladder, listener) in body.level_listeners.drain(..) {
        doors.push(Listener {
            listener,
            consistency: Consistency { ladder: Some(ladder), ..Consistency::default() },
        });
    }
    let with_front = |core| {
        let doors = std::mem::take(&mut doors);
        let front = RespFrontend::new(doors, RESP, body.poll.registry(), &core, body.open.clone(), shared())?;
        Ok((core, front))
    };
    cores.into_iter().map(with_front).collect()
}
