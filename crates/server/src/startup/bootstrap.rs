//! The event loop before the node is a member. It bootstraps or joins a cluster, and stores the
//! small files of both steps.
//!
//! `ID_FILE` contains the data directory's random id, and `BOOTSTRAP_FILE` the one set that it
//! confirmed. `metadata::bootstrap` makes the decisions; this module persists them and sends the
//! messages. Meanwhile Redis clients get `-LOADING`, and HTTP data requests get 503.

use crate::driver::runtime::{Body, LINKS, RESP};
use crate::config::Config;
use crate::disk::FolderDisk;
use crate::frontends::resp::EarlyClients;
use crate::links::{LinkEvent, Links};
use crate::error::Refusal;
use metadata::Address;
use metadata::bootstrap::{
    Drawn, Founder, Founding, FoundingMessage, FoundingSet, Input, Joined, Joining, Output, StoredFounding,
    Wanted, Welcome,
};
use mio::{Interest, Token};
use proto::ids::ClusterId;
use proto::time::Mono;
use std::time::Duration;
use storage::disk::{Disk, DiskError};

/// The file with this data directory's id.
pub(crate) const ID_FILE: &str = "founder";
/// The file with the set that this node confirmed.
const FOUNDING_FILE: &str = "founding";
const TICK: Duration = Duration::from_millis(100);
/// How long a node listens before it bootstraps alone. Peers retry a lost member once a second.
const ALONE_AFTER: Duration = Duration::from_millis(1100);

fn unreadable(file: &str, why: impl std::fmt::Display) -> Refusal {
    Refusal::new(format!("cannot use the file `{file}` in the data directory: {why}"))
}

/// Replaces a small file atomically and durably.
pub(crate) fn replace(disk: &mut FolderDisk, file: &str, bytes: &[u8]) -> Result<(), DiskError> {
    let temporary = format!("{file}.tmp");
    disk.create(&temporary, 0)?;
    disk.write(&temporary, 0, bytes)?;
    disk.sync(&temporary)?;
    disk.rename(&temporary, file)?;
    disk.sync_folder()
}

fn whole(disk: &mut FolderDisk, file: &str) -> Result<Option<bytes::Bytes>, Refusal> {
    let result = match disk.len_bytes(file) {
        Ok(None) => Ok(None),
        Ok(Some(length)) => disk.read(file, 0, length).map(Some),
        Err(error) => Err(error),
    };
    result.map_err(|error| unreadable(file, error))
}

/// This data directory's id, which is generated and stored at the first start.
pub(crate) fn founder_id(disk: &mut FolderDisk) -> Result<u128, Refusal> {
    if let Some(bytes) = whole(disk, ID_FILE)? {
        let text = std::str::from_utf8(&bytes).ok().map(str::trim);
        return match text.and_then(|text| u128::from_str_radix(text, 16).ok()) {
            Some(id) if text.is_some_and(|text| text.len() == 32) => Ok(id),
            _ => {
                Err(unreadable(ID_FILE, "it is damaged; restore the data directory, or start with an empty one"))
            }
        };
    }
    let id = u128::from_le_bytes(crate::os::random::bytes());
    replace(disk, ID_FILE, format!("{id:032x}\n").as_bytes())
        .map_err(|error| unreadable(ID_FILE, error))?;
    Ok(id)
}

/// The set that this node confirmed at an earlier start, if there is one.
fn stored(disk: &mut FolderDisk) -> Result<Option<StoredFounding>, Refusal> {
    let Some(bytes) = whole(disk, FOUNDING_FILE)? else { return Ok(None) };
    StoredFounding::decode(&bytes).map(Some).map_err(|error| unreadable(FOUNDING_FILE, error))
}

/// Whether this node confirmed a set at an earlier start.
pub(crate) fn has_confirmed(disk: &mut FolderDisk) -> Result<bool, Refusal> {
    Ok(stored(disk)?.is_some())
}

/// Random bytes for a cluster that this node might propose.
pub(crate) fn drawn() -> Drawn {
    Drawn { cluster: ClusterId(crate::os::random::bytes()), token_key: crate::os::random::bytes() }
}

/// This node, with the addresses at which its peers and clients reach it.
pub(crate) fn founder(config: &Config, id: u128) -> Founder {
    let [peer, resp, http] = config.advertised();
    Founder { id, peer, resp, http }
}

/// The result of bootstrap.
pub(crate) enum Bootstrap {
    /// This node is an initial member. The state machine keeps replying to the other ones.
    Founded(FoundingSet, Box<Founding>),
    /// The cluster exists without this node, which can join it at these addresses.
    Exists(Vec<Address>),
}

/// Runs until the cluster exists.
pub(crate) fn run(
    body: &mut Body,
    config: &Config,
    disk: &mut FolderDisk,
    expect: usize,
) -> Result<Bootstrap, Refusal> {
    let stored = stored(disk)?;
    let expect = stored.as_ref().map_or(expect, |stored| stored.set.members.len());
    let wanted = Wanted {
        expect,
        join: config.join.clone(),
        replicas: config.wanted_replicas(),
        shards: config.wanted_shards(),
    };
    let me = founder(config, founder_id(disk)?);
    let is_new = stored.is_none();
    let mut founding = Founding::new(me, wanted, drawn(), stored);
    if config.is_left_to_itself() && is_new {
        wait_for_others(body)?;
    }
    let end = before_serving(body, "the cluster is not bootstrapped yet", false, |_, now, message| {
        founding.step(now, message.map_or(Input::Tick, Input::Message));
        let mut deeds = Vec::new();
        while let Some(output) = founding.drain() {
            deeds.push(match output {
                Output::Send { to, message } => EntryAction::Send(to, message),
                Output::Store(set) => {
                    replace(disk, FOUNDING_FILE, &set.encode())
                        .map_err(|error| unreadable(FOUNDING_FILE, error))?;
                    founding.step(now, Input::Stored);
                    continue;
                }
                Output::Founded(set) => EntryAction::End(Ok(set)),
                Output::Join(addresses) => EntryAction::End(Err(addresses)),
                Output::Waiting(sentence) => EntryAction::Wait(sentence),
                Output::Refused(sentence) => return Err(Refusal::new(sentence)),
            });
        }
        Ok(deeds)
    })?;
    Ok(end.map_or_else(Bootstrap::Exists, |set| Bootstrap::Founded(set, Box::new(founding))))
}

/// A node without `--join` bootstraps alone, but listens briefly first. If its volume is not
/// mounted, the data directory only appears empty, and the peers of its real cluster will connect.
fn wait_for_others(body: &mut Body) -> Result<(), Refusal> {
    let end = body.clock.mono() + ALONE_AFTER;
    before_serving(body, "this node is about to bootstrap a cluster", true, |_, now, _| {
        Ok(if now >= end { vec![EntryAction::End(())] } else { Vec::new() })
    })
}

/// Runs until an existing cluster has admitted this node.
pub(crate) fn join(
    body: &mut Body,
    config: &Config,
    disk: &mut FolderDisk,
    at: Vec<Address>,
) -> Result<Welcome, Refusal> {
    let mut joining = Joining::new(founder(config, founder_id(disk)?), at);
    before_serving(body, "this node has not joined its cluster yet", false, |_, now, message| {
        let action = |output| match output {
            Joined::Send { to, message } => EntryAction::Send(to, message),
            Joined::Welcome(welcome) => EntryAction::End(welcome),
            Joined::Waiting(sentence) => EntryAction::Wait(sentence),
        };
        Ok(joining.step(now, message).into_iter().map(action).collect())
    })
}

/// An action of a node that is not serving yet.
#[allow(clippy::large_enum_variant)] // there are only a few each second
pub(crate) enum EntryAction<T> {
    /// Send a message.
    Send(Address, FoundingMessage),
    /// Log why the node is waiting, and return that text to clients.
    Wait(String),
    /// End the loop with this result.
    End(T),
}

/// The event loop of a node that is not serving yet. It calls `step` for each message and tick,
/// until the first [`EntryAction::End`]. With `is_alone` it fails if an existing cluster expects a member
/// at this address.
pub(crate) fn before_serving<T>(
    body: &mut Body,
    waiting: &str,
    is_alone: bool,
    mut step: impl FnMut(&mut Links, Mono, Option<FoundingMessage>) -> Result<Vec<EntryAction<T>>, Refusal>,
) -> Result<T, Refusal> {
    if let Some(listener) = &mut body.resp_listener {
        let registered = body.poll.registry().register(listener, Token(RESP), Interest::READABLE);
        registered.map_err(|error| Refusal::new(format!("cannot start the node: {error}")))?;
    }
    let mut next_tick = Mono::default();
    let mut waiting = waiting.to_owned();
    let mut link_events = Vec::new();
    let mut early = EarlyClients::default();
    loop {
        let now = body.clock.mono();
        let mut deeds = Vec::new();
        for event in link_events.drain(..) {
            match event {
                LinkEvent::Founding(message) => deeds.extend(step(&mut body.links, now, Some(*message))?),
                LinkEvent::Outdated(sentence) | LinkEvent::Removed(sentence) => {
                    return Err(Refusal::new(sentence));
                }
                LinkEvent::Expected { cluster, node } if is_alone => {
                    return Err(Refusal::new(format!(
                        "cannot bootstrap: cluster {cluster} expects its node {node} at this address, but the data directory is empty; check that its volume is mounted, or use --join to join that cluster as a new node"
                    )));
                }
                LinkEvent::Expected { .. } => {}
                LinkEvent::Up(_) | LinkEvent::Down(_) | LinkEvent::Frame { .. } => {}
                // No client can inject faults before there is a cluster.
                LinkEvent::FaultAnswer { .. } | LinkEvent::NobodyThere(_) | LinkEvent::Busy(_) => {}
            }
        }
        if now >= next_tick {
            next_tick = now + TICK;
            deeds.extend(step(&mut body.links, now, None)?);
        }
        for action in deeds {
            match action {
                EntryAction::Send(to, message) => body.links.send_founding(&to, &message, now),
                EntryAction::Wait(sentence) => {
                    tracing::info!("{sentence}");
                    waiting = sentence;
                }
                EntryAction::End(result) => {
                    if let Some(listener) = &mut body.resp_listener {
                        let _ = body.poll.registry().deregister(listener); // the Redis frontend registers it again
                    }
                    return Ok(result);
                }
            }
        }
        body.links.flush(now);
        let rest = if body.links.wants_a_turn() {
            Duration::ZERO
        } else {
            next_tick.min(body.links.deadline(now)) - now
        };
        body.wait(rest)?;
        let now = body.clock.mono();
        for event in &body.events {
            let Token(token) = event.token();
            if (LINKS..RESP).contains(&token) {
                body.links.ready(token, event.into());
            }
        }
        // The level ports are not registered with the poll yet. A client that connects to one gets
        // its reply in the next turn.
        let doors =
            body.resp_listener.iter().chain(body.level_listeners.iter().map(|(_, listener)| listener));
        early.turn(doors, &waiting, now, &mut body.scratch);
        body.calls.turn_without_core(&waiting);
        body.links.turn(body.poll.registry(), now, &mut body.scratch, &mut link_events);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_keeps_its_founder_id() {
        let folder = tempfile::tempdir().expect("a folder");
        let mut disk = FolderDisk::new(folder.path());
        let id = founder_id(&mut disk).expect("generated");
        assert_eq!(founder_id(&mut disk), Ok(id));
        std::fs::write(folder.path().join(ID_FILE), "nonsense").expect("written");
        assert!(founder_id(&mut disk).expect_err("damaged").to_string().contains("damaged"));
    }
}
