//! Checks that run before a start is recorded in the data directory.
//!
//! These keep it from serving in another cluster than the one that its options name:
//!
//! * A restored node, and one that has always been alone, must find the nodes of `--join` empty
//!   (`metadata::bootstrap` decides).
//! * Any other member checks that `--join` does not lead only to another cluster.
//! * A member whose peer address has changed checks that its original is not running at the old
//!   one. The other members reject a single copy, but copies of all members accept each other.
//!
//! The last keeps it unchanged while the upgrade to the previous release is unfinished.

use crate::config::Config;
use crate::disk::DataDirDisk;
use crate::driver::runtime::Runtime;
use crate::error::ServerError;
use crate::links::LocalIdentity;
use crate::startup::bootstrap::{self, StartupAction, before_serving};
use metadata::bootstrap::{BootstrapNode, BootstrapSet, JoinCheck, JoinCheckOutput, Probe};
use metadata::{Address, Member, MetadataState};
use proto::ids::NodeId;
use proto::peer::versions::{Versions, unfinished_upgrade};
use storage::disk::{Disk, DiskError};
use storage::identity::Identity;

/// Exists from a failed check of a restored node until a check passes.
const CONFLICT_FILE: &str = "restore-conflict";
const CHECKING_JOIN: &str = "this node is checking the nodes of --join";

/// Runs until a restored node may serve. `set` has this node as its only member.
pub(crate) fn restored(
    runtime: &mut Runtime,
    config: &Config,
    disk: &mut DataDirDisk,
    identity: &Identity,
    set: &BootstrapSet,
) -> Result<(), ServerError> {
    let failed = |error: DiskError| ServerError::new(format!("cannot start the node: {error}"));
    let had_conflict = disk.len_bytes(CONFLICT_FILE).map_err(failed)?.is_some();
    show_cluster(runtime, identity);
    let me = set.members[0].clone();
    let check = JoinCheck::restored(me, set.clone(), &config.join, config.bootstrap_expect, had_conflict);
    if let Some(conflict) = find_conflict(runtime, check)? {
        bootstrap::replace(disk, CONFLICT_FILE, b"").map_err(failed)?;
        return Err(conflict);
    }
    disk.remove(CONFLICT_FILE).map_err(failed)
}

/// Fails if `--join` names another cluster than that of the data directory. `me` is this node.
pub(crate) fn in_named_cluster(
    runtime: &mut Runtime,
    config: &Config,
    me: BootstrapNode,
    identity: &Identity,
    set: &BootstrapSet,
    metadata: &MetadataState,
) -> Result<(), ServerError> {
    let others: Vec<&Address> = config.join.iter().filter(|address| **address != me.peer).collect();
    let is_listed = |member: &Member| member.node != identity.node && others.contains(&&member.peer);
    if config.join.is_empty() || metadata.members.values().any(is_listed) {
        return Ok(());
    }
    show_cluster(runtime, identity);
    let was_always_alone = metadata.next_node_id == NodeId(2);
    if was_always_alone && config.bootstrap_expect != Some(1) {
        let check = JoinCheck::started_alone(me, set.clone(), &config.join, config.bootstrap_expect);
        return find_conflict(runtime, check)?.map_or(Ok(()), Err);
    }
    // The list may be old, and name nodes that have left. So silence is no reason to wait.
    before_serving(runtime, CHECKING_JOIN, false, |Runtime { links, .. }, now, _| {
        let mut foreign = None;
        let mut is_pending = false;
        for address in &others {
            match links.probe(address, now) {
                Probe::Member { cluster, .. } if cluster == identity.cluster => {
                    return Ok(vec![StartupAction::End(())]);
                }
                Probe::Member { cluster, .. } => foreign = Some((address, cluster)),
                Probe::Pending => is_pending = true,
                Probe::Unreachable | Probe::Closed | Probe::Itself | Probe::Empty => {}
            }
        }
        match foreign {
            _ if is_pending => Ok(Vec::new()),
            Some((address, cluster)) => Err(ServerError::new(format!(
                "this data directory belongs to cluster {}, but {address} in --join belongs to cluster {cluster}; list members of this node's cluster in --join, or start with an empty data directory to join the other",
                identity.cluster
            ))),
            None => Ok(vec![StartupAction::End(())]),
        }
    })
}

/// Runs the check until it passes or finds a conflict.
fn find_conflict(runtime: &mut Runtime, mut check: JoinCheck) -> Result<Option<ServerError>, ServerError> {
    before_serving(runtime, CHECKING_JOIN, false, |Runtime { links, .. }, now, message| {
        let outputs = check.step(now, message.as_ref(), |address| links.probe(address, now));
        let action = |output| match output {
            JoinCheckOutput::Send { to, message } => StartupAction::Send(to, message),
            JoinCheckOutput::Waiting(reason) => StartupAction::Wait(reason),
            JoinCheckOutput::Passed => StartupAction::End(None),
            JoinCheckOutput::Conflict(error) => StartupAction::End(Some(ServerError::new(error))),
        };
        Ok(outputs.into_iter().map(action).collect())
    })
}

/// Other nodes that check at the same time must see in the handshake that this one has data. It
/// knows no members yet, so it links with none.
fn show_cluster(runtime: &mut Runtime, identity: &Identity) {
    runtime.links.set_identity(LocalIdentity {
        cluster: Some(identity.cluster),
        node: identity.node,
        incarnation: identity.incarnation,
        start: crate::os::random::number(),
        peer: None,
    });
}

/// Fails if this member has a new peer address and is still reachable at the old one.
pub(crate) fn moved(
    runtime: &mut Runtime,
    config: &Config,
    identity: &Identity,
    metadata: &MetadataState,
) -> Result<(), ServerError> {
    let [own, ..] = config.advertised();
    let Some(old) = metadata.members.get(&identity.node).map(|member| &member.peer) else { return Ok(()) };
    if *old == own || metadata.members.len() == 1 {
        return Ok(());
    }
    hide_identity(runtime);
    before_serving(
        runtime,
        "this node is checking its previous address",
        false,
        |Runtime { links, .. }, now, _| match links.probe(old, now) {
            Probe::Pending => Ok(Vec::new()),
            Probe::Member { cluster, node } if (cluster, node) == (identity.cluster, identity.node) => {
                Err(ServerError::new(format!(
                    "node {node} is already running at {old}, so this data directory is a copy; a copy must not run beside its original. To clone a cluster, use `quartet backup` and `quartet restore`"
                )))
            }
            _ => Ok(vec![StartupAction::End(())]),
        },
    )
}

/// Fails if the protocol version of the metadata is too old for this build, and a member runs the
/// previous release. The links watch for a member that starts later. `me` is this node.
pub(crate) fn upgrade_finished(
    runtime: &mut Runtime,
    me: NodeId,
    metadata: &MetadataState,
) -> Result<(), ServerError> {
    let mut pending: Vec<_> = metadata.members.values().filter(|member| member.node != me).collect();
    if metadata.protocol() >= Versions::OURS.oldest || pending.is_empty() {
        return Ok(());
    }
    runtime.links.expect_full_stop();
    hide_identity(runtime);
    before_serving(
        runtime,
        "this node is checking the releases of its peers",
        false,
        |Runtime { links, .. }, now, _| {
            for member in std::mem::take(&mut pending) {
                match links.probe(&member.peer, now) {
                    Probe::Pending => pending.push(member),
                    Probe::Member { cluster, node }
                        if cluster == metadata.cluster && links.runs_previous_release(&member.peer, now) =>
                    {
                        return Err(ServerError::new(unfinished_upgrade(format_args!("node {node}"))));
                    }
                    _ => {}
                }
            }
            Ok(if pending.is_empty() { vec![StartupAction::End(())] } else { Vec::new() })
        },
    )
}

/// Without a cluster in the handshake, no member takes this process for the real node.
fn hide_identity(runtime: &mut Runtime) {
    runtime
        .links
        .set_identity(LocalIdentity { start: crate::os::random::number(), ..LocalIdentity::default() });
}
