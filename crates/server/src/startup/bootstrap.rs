//! The event loop before the node is a member. It bootstraps or joins a cluster, and stores the
//! small files of both steps.
//!
//! `metadata::bootstrap` makes the decisions; this module persists them and sends the messages.
//! Meanwhile Redis clients get `-LOADING`, and HTTP data requests get 503.

use crate::backup::RestoreSource;
use crate::config::Config;
use crate::disk::DataDirDisk;
use crate::driver::runtime::{LINKS, RESP, Runtime};
use crate::error::ServerError;
use crate::frontends::redis::EarlyClients;
use crate::links::LinkEvent;
use crate::startup::open_node;
use metadata::Address;
use metadata::bootstrap::{
    BootstrapMessage, BootstrapNode, BootstrapOptions, BootstrapRound, BootstrapSet, Input, JoinOutput,
    Joining, Output, ProposedIdentity, StoredBootstrap, Welcome,
};
use mio::{Interest, Token};
use proto::ids::{ClusterId, NodeId};
use proto::limits::MAX_BOOTSTRAP_ADDRESSES;
use proto::peer::versions::{Versions, unfinished_upgrade};
use proto::time::Mono;
use std::collections::BTreeMap;
use std::time::Duration;
use storage::disk::{Disk, DiskError};

/// The file with this data directory's id.
pub(crate) const ID_FILE: &str = "founder";
/// The file with the set that this node confirmed.
const BOOTSTRAP_FILE: &str = "founding";
/// The file with the protocol versions that the initial members have offered.
const OFFERS_FILE: &str = "offers";
const TICK: Duration = Duration::from_millis(100);
/// How long a node listens before it bootstraps alone. Peers retry a lost member once a second.
const ALONE_AFTER: Duration = Duration::from_millis(1100);

fn unreadable(file: &str, why: impl std::fmt::Display) -> ServerError {
    ServerError::new(format!("cannot use the file `{file}` in the data directory: {why}"))
}

/// Replaces a small file atomically and durably.
pub(crate) fn replace(disk: &mut DataDirDisk, file: &str, bytes: &[u8]) -> Result<(), DiskError> {
    let temporary = format!("{file}.tmp");
    disk.create(&temporary, 0)?;
    disk.write(&temporary, 0, bytes)?;
    disk.sync(&temporary)?;
    disk.rename(&temporary, file)?;
    disk.sync_dir()
}

fn whole(disk: &mut DataDirDisk, file: &str) -> Result<Option<bytes::Bytes>, ServerError> {
    let result = match disk.len_bytes(file) {
        Ok(None) => Ok(None),
        Ok(Some(length)) => disk.read(file, 0, length).map(Some),
        Err(error) => Err(error),
    };
    result.map_err(|error| unreadable(file, error))
}

/// This data directory's id, which is generated and stored at the first start.
pub(crate) fn data_dir_id(disk: &mut DataDirDisk) -> Result<u128, ServerError> {
    if let Some(bytes) = whole(disk, ID_FILE)? {
        let text = std::str::from_utf8(&bytes).ok().map(str::trim);
        return match text.and_then(|text| u128::from_str_radix(text, 16).ok()) {
            Some(id) if text.is_some_and(|text| text.len() == 32) => Ok(id),
            _ => Err(unreadable(
                ID_FILE,
                "it is damaged; restore the data directory, or start with an empty one",
            )),
        };
    }
    let id = u128::from_le_bytes(crate::os::random::bytes());
    replace(disk, ID_FILE, format!("{id:032x}\n").as_bytes()).map_err(|error| unreadable(ID_FILE, error))?;
    Ok(id)
}

/// The set that this node confirmed at an earlier start, if there is one.
fn stored(disk: &mut DataDirDisk) -> Result<Option<StoredBootstrap>, ServerError> {
    let Some(bytes) = whole(disk, BOOTSTRAP_FILE)? else { return Ok(None) };
    StoredBootstrap::decode(&bytes).map(Some).map_err(|error| unreadable(BOOTSTRAP_FILE, error))
}

/// The versions that the members of a set have offered at this start or an earlier one.
pub(crate) fn offers(
    runtime: &Runtime,
    disk: &mut DataDirDisk,
    set: &BootstrapSet,
) -> Result<BTreeMap<NodeId, u8>, ServerError> {
    let mut offers = match whole(disk, OFFERS_FILE)? {
        Some(bytes) => serde_json::from_slice(&bytes).map_err(|error| unreadable(OFFERS_FILE, error))?,
        None => BTreeMap::new(),
    };
    let heard = runtime.bootstrap_versions.iter();
    offers.extend(heard.filter_map(|(id, version)| Some((set.node_id_of(*id)?, *version))));
    Ok(offers)
}

/// Stores a set that this node confirms. The offers come first, so that no start finds only the
/// set. They include this node's own, so that a sole member has one too.
fn store(
    runtime: &Runtime,
    config: &Config,
    disk: &mut DataDirDisk,
    stored: &StoredBootstrap,
) -> Result<(), ServerError> {
    let mut offers = offers(runtime, disk, &stored.set)?;
    let own = if config.holds_upgrade { Versions::OURS.oldest } else { Versions::OURS.newest };
    offers.extend(stored.set.node_id_of(data_dir_id(disk)?).map(|me| (me, own)));
    let offers = serde_json::to_vec(&offers).expect("it has only numbers");
    replace(disk, OFFERS_FILE, &offers).map_err(|error| unreadable(OFFERS_FILE, error))?;
    replace(disk, BOOTSTRAP_FILE, &stored.encode()).map_err(|error| unreadable(BOOTSTRAP_FILE, error))
}

/// Whether this node confirmed a set at an earlier start.
pub(crate) fn has_confirmed(disk: &mut DataDirDisk) -> Result<bool, ServerError> {
    Ok(stored(disk)?.is_some())
}

/// Random bytes for a cluster that this node might propose.
pub(crate) fn proposed_identity() -> ProposedIdentity {
    ProposedIdentity { cluster: ClusterId(crate::os::random::bytes()), token_key: crate::os::random::bytes() }
}

/// This node, with the addresses at which its peers and clients reach it.
pub(crate) fn local_node(config: &Config, id: u128) -> BootstrapNode {
    let [peer, resp, http] = config.advertised();
    BootstrapNode { id, peer, resp, http }
}

/// The result of bootstrap.
pub(crate) enum BootstrapResult {
    /// This node is an initial member. The state machine keeps replying to the other ones.
    Bootstrapped(BootstrapSet, Box<BootstrapRound>),
    /// The cluster exists without this node, which can join it at these addresses.
    Exists(Vec<Address>),
}

/// Runs until the cluster exists.
pub(crate) fn run(
    runtime: &mut Runtime,
    config: &Config,
    disk: &mut DataDirDisk,
    expect: usize,
    source: Option<&RestoreSource>,
) -> Result<BootstrapResult, ServerError> {
    let stored = stored(disk)?;
    let expect = stored.as_ref().map_or(expect, |stored| stored.set.members.len());
    let wanted = BootstrapOptions {
        expect,
        join: config.join.clone(),
        replicas: config.wanted_replicas(),
        shards: config.wanted_shards(),
        restore: source.map(|source| source.plan(expect, config.wanted_replicas(), config.wanted_shards())),
    };
    let me = local_node(config, data_dir_id(disk)?);
    let is_new = stored.is_none();
    let mut bootstrap = BootstrapRound::new(me, wanted, proposed_identity(), stored);
    let may_bootstrap = match source {
        _ if !is_new => Ok(()),
        Some(source) => open_node::check_member(config, &runtime.security, &source.settings_and_users()?),
        None => open_node::check_new_cluster(config, &runtime.security),
    };
    if config.join.is_empty() {
        may_bootstrap.clone()?;
    } else if may_bootstrap.is_err() {
        tracing::warn!(
            "this node listens beyond loopback without a password, so it can only join a cluster that stores one; to bootstrap a cluster, set --requirepass-file"
        );
    }
    if config.is_standalone() && is_new {
        wait_for_others(runtime)?;
    }
    let end =
        before_serving(runtime, "the cluster is not bootstrapped yet", false, |runtime, now, message| {
            bootstrap.step(now, message.map_or(Input::Tick, Input::Message));
            let mut actions = Vec::new();
            while let Some(output) = bootstrap.drain() {
                actions.push(match output {
                    Output::Send { to, message } => StartupAction::Send(to, message),
                    Output::Store(set) => {
                        may_bootstrap.clone()?;
                        store(runtime, config, disk, &set)?;
                        bootstrap.step(now, Input::Stored);
                        continue;
                    }
                    Output::Bootstrapped(set) => StartupAction::End(Ok(set)),
                    Output::Join(addresses) => StartupAction::End(Err(addresses)),
                    Output::Waiting(message) => StartupAction::Wait(message),
                    Output::Failed(message) => return Err(ServerError::new(message)),
                });
            }
            Ok(actions)
        })?;
    if let Ok(set) = &end {
        check_offers(runtime, set)?;
    }
    Ok(end
        .map_or_else(BootstrapResult::Exists, |set| BootstrapResult::Bootstrapped(set, Box::new(bootstrap))))
}

/// Fails if an initial member holds the new cluster at a version that this build does not support.
fn check_offers(runtime: &Runtime, set: &BootstrapSet) -> Result<(), ServerError> {
    let offer = |member: &BootstrapNode| runtime.bootstrap_versions.get(&member.id).copied();
    match set.members.iter().find(|member| offer(member).is_some_and(|offer| offer < Versions::OURS.oldest)) {
        Some(held_node) => {
            Err(ServerError::new(unfinished_upgrade(format_args!("the node at {}", held_node.peer))))
        }
        None => Ok(()),
    }
}

/// A node without `--join` bootstraps alone, but listens briefly first. If its volume is not
/// mounted, the data directory only appears empty, and the peers of its real cluster will connect.
fn wait_for_others(runtime: &mut Runtime) -> Result<(), ServerError> {
    let end = runtime.clock.mono() + ALONE_AFTER;
    before_serving(runtime, "this node is about to bootstrap a cluster", true, |_, now, _| {
        Ok(if now >= end { vec![StartupAction::End(())] } else { Vec::new() })
    })
}

/// Runs until an existing cluster has admitted this node.
pub(crate) fn join(
    runtime: &mut Runtime,
    config: &Config,
    disk: &mut DataDirDisk,
    at: Vec<Address>,
) -> Result<Welcome, ServerError> {
    let mut joining = Joining::new(local_node(config, data_dir_id(disk)?), at);
    before_serving(runtime, "this node has not joined its cluster yet", false, |_, now, message| {
        let action = |output| match output {
            JoinOutput::Send { to, message } => StartupAction::Send(to, message),
            JoinOutput::Welcome(welcome) => StartupAction::End(welcome),
            JoinOutput::Waiting(message) => StartupAction::Wait(message),
        };
        Ok(joining.step(now, message).into_iter().map(action).collect())
    })
}

/// An action of a node that is not serving yet.
#[allow(clippy::large_enum_variant)] // there are only a few each second
pub(crate) enum StartupAction<T> {
    /// Send a message.
    Send(Address, BootstrapMessage),
    /// Log why the node is waiting, and return that text to clients.
    Wait(String),
    /// End the loop with this result.
    End(T),
}

/// The event loop of a node that is not serving yet. It calls `step` for each message and tick,
/// until the first [`StartupAction::End`]. With `is_alone` it fails if an existing cluster expects
/// a member at this address.
pub(crate) fn before_serving<T>(
    runtime: &mut Runtime,
    waiting: &str,
    is_alone: bool,
    mut step: impl FnMut(
        &mut Runtime,
        Mono,
        Option<BootstrapMessage>,
    ) -> Result<Vec<StartupAction<T>>, ServerError>,
) -> Result<T, ServerError> {
    if let Some(listener) = &mut runtime.resp_listener {
        let registered = runtime.poll.registry().register(listener, Token(RESP), Interest::READABLE);
        registered.map_err(|error| ServerError::new(format!("cannot start the node: {error}")))?;
    }
    let mut next_tick = Mono::default();
    let mut waiting = waiting.to_owned();
    let mut link_events = Vec::new();
    let mut early = EarlyClients::default();
    loop {
        let now = runtime.clock.mono();
        let mut actions = Vec::new();
        for event in link_events.drain(..) {
            match event {
                LinkEvent::Bootstrap { message, speaks } => {
                    let versions = &mut runtime.bootstrap_versions;
                    if versions.len() < MAX_BOOTSTRAP_ADDRESSES || versions.contains_key(&message.sender.id) {
                        versions.insert(message.sender.id, speaks);
                    }
                    actions.extend(step(runtime, now, Some(*message))?)
                }
                LinkEvent::Outdated(message) | LinkEvent::Removed(message) => {
                    return Err(ServerError::new(message));
                }
                LinkEvent::Expected { cluster, node } if is_alone => {
                    return Err(ServerError::new(format!(
                        "cannot bootstrap: cluster {cluster} expects its node {node} at this address, but the data directory is empty; check that its volume is mounted, or use --join to join that cluster as a new node"
                    )));
                }
                LinkEvent::Expected { .. } => {}
                LinkEvent::Up(_) | LinkEvent::Down(_) | LinkEvent::Receiving(_) | LinkEvent::Frame { .. } => {
                }
                // No client can inject faults before there is a cluster.
                LinkEvent::FaultReplied { .. }
                | LinkEvent::Playground { .. }
                | LinkEvent::ConnectionRefused(_)
                | LinkEvent::Busy(_) => {}
            }
        }
        if now >= next_tick {
            next_tick = now + TICK;
            actions.extend(step(runtime, now, None)?);
        }
        for action in actions {
            match action {
                StartupAction::Send(to, message) => runtime.links.send_bootstrap(&to, &message, now),
                StartupAction::Wait(message) => {
                    tracing::info!("{message}");
                    waiting = message;
                }
                StartupAction::End(result) => {
                    if let Some(listener) = &mut runtime.resp_listener {
                        let _ = runtime.poll.registry().deregister(listener); // the Redis frontend registers it again
                    }
                    return Ok(result);
                }
            }
        }
        runtime.links.flush(now);
        let rest = if runtime.links.wants_a_turn() {
            Duration::ZERO
        } else {
            next_tick.min(runtime.links.deadline(now)) - now
        };
        runtime.wait(rest)?;
        let now = runtime.clock.mono();
        for event in &runtime.events {
            let Token(token) = event.token();
            if (LINKS..RESP).contains(&token) {
                runtime.links.ready(token, crate::os::readiness::of(event));
            }
        }
        // The other ports are not registered with the poll yet. A client that connects to one gets
        // its reply in the next turn.
        let main = runtime.resp_listener.iter().map(|listener| (listener, Default::default()));
        let listeners = main.chain(runtime.more_listeners.iter().map(|more| (&more.listener, more.port)));
        early.turn(listeners, &mut runtime.negotiator, &waiting, now, &mut runtime.scratch);
        runtime.calls.turn_without_core(&waiting);
        runtime.links.turn(runtime.poll.registry(), now, &mut runtime.scratch, &mut link_events);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_data_dir_keeps_its_id() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let mut disk = DataDirDisk::new(dir.path());
        let id = data_dir_id(&mut disk).expect("generated");
        assert_eq!(data_dir_id(&mut disk), Ok(id));
        std::fs::write(dir.path().join(ID_FILE), "nonsense").expect("written");
        assert!(data_dir_id(&mut disk).expect_err("damaged").to_string().contains("damaged"));
    }
}
