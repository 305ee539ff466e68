//! Checks that run before a start is recorded in the data directory.
//!
//! Two keep it from serving as a second cluster:
//!
//! * A restored node checks the nodes of `--join` (`metadata::bootstrap` decides).
//! * A member whose peer address has changed checks that its original is not running at the old
//!   one. The other members reject a single copy, but copies of all members accept each other.
//!
//! The third keeps it unchanged while the previous release holds an upgrade of its own.

use crate::config::Config;
use crate::disk::DataDirDisk;
use crate::driver::runtime::Runtime;
use crate::error::ServerError;
use crate::links::LocalIdentity;
use crate::startup::bootstrap::{self, StartupAction, before_serving};
use metadata::MetadataState;
use metadata::bootstrap::{BootstrapSet, Probe, RestoreCheck, RestoreCheckOutput};
use proto::ids::NodeId;
use proto::versions::{Versions, held_too_early};
use storage::disk::{Disk, DiskError};
use storage::identity::Identity;

/// Exists from a failed check of a restored node until a check passes.
const CONFLICT_FILE: &str = "restore-conflict";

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
    // Other restored nodes must see in the handshake that this one has data.
    let cluster = Some(identity.cluster);
    let start = crate::os::random::number();
    runtime.links.set_identity(LocalIdentity {
        cluster,
        node: identity.node,
        start,
        ..LocalIdentity::default()
    });
    let me = set.members[0].clone();
    let mut check = RestoreCheck::new(me, set.clone(), &config.join, config.bootstrap_expect, had_conflict);
    before_serving(
        runtime,
        "this restored node is checking the nodes of --join",
        false,
        |links, now, message| {
            let outputs = check.step(now, message.as_ref(), |address| links.probe(address, now));
            let action = |output| match output {
                RestoreCheckOutput::Send { to, message } => Ok(StartupAction::Send(to, message)),
                RestoreCheckOutput::Waiting(reason) => Ok(StartupAction::Wait(reason)),
                RestoreCheckOutput::Passed => Ok(StartupAction::End(())),
                RestoreCheckOutput::Conflict(error) => {
                    bootstrap::replace(disk, CONFLICT_FILE, b"").map_err(failed)?;
                    Err(ServerError::new(error))
                }
            };
            outputs.into_iter().map(action).collect()
        },
    )?;
    disk.remove(CONFLICT_FILE).map_err(failed)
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
    before_serving(runtime, "this node is checking its previous address", false, |links, now, _| match links
        .probe(old, now)
    {
        Probe::Pending => Ok(Vec::new()),
        Probe::Member { cluster, node } if (cluster, node) == (identity.cluster, identity.node) => {
            Err(ServerError::new(format!(
                "node {node} is already running at {old}, so this data directory is a copy; a copy must not run beside its original. To clone a cluster, use `quartet backup` and `quartet restore`"
            )))
        }
        _ => Ok(vec![StartupAction::End(())]),
    })
}

/// Fails if the cluster's protocol version is too old for this build, and a running member holds it
/// there. `me` is this node.
pub(crate) fn not_held(
    runtime: &mut Runtime,
    me: NodeId,
    metadata: &MetadataState,
) -> Result<(), ServerError> {
    let mut pending: Vec<_> = metadata.members.values().filter(|member| member.node != me).collect();
    if metadata.protocol() >= Versions::OURS.oldest || pending.is_empty() {
        return Ok(());
    }
    hide_identity(runtime);
    before_serving(runtime, "this node is checking whether an upgrade is held", false, |links, now, _| {
        for member in std::mem::take(&mut pending) {
            match links.probe(&member.peer, now) {
                Probe::Pending => pending.push(member),
                Probe::Member { cluster, node }
                    if cluster == metadata.cluster && links.holds_earlier_upgrade(&member.peer, now) =>
                {
                    return Err(ServerError::new(held_too_early(format_args!("node {node}"))));
                }
                _ => {}
            }
        }
        Ok(if pending.is_empty() { vec![StartupAction::End(())] } else { Vec::new() })
    })
}

/// Without a cluster in the handshake, no member takes this process for the real node.
fn hide_identity(runtime: &mut Runtime) {
    runtime
        .links
        .set_identity(LocalIdentity { start: crate::os::random::number(), ..LocalIdentity::default() });
}
