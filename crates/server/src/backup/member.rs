//! The `QUARTET BACKUP` commands for one node, and the lease on its point-in-time snapshot.
//!
//! A node releases a snapshot whose lease is not renewed. Reading a shard from another node,
//! uploading and verifying can all outlast the lease, so a thread renews it until the backup ends.

use super::source::SourceError;
use proto::hlc::Timestamp;
use proto::values::reply::Reply;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;
use worker::limits::BACKUP_LEASE_MS;

const RENEW_INTERVAL: Duration = Duration::from_millis(BACKUP_LEASE_MS / 6);

/// The reply to `QUARTET BACKUP STATE`.
#[derive(Debug, Default, Deserialize)]
pub(super) struct State {
    pub(super) shards: Vec<ShardSnapshot>,
    /// Hints that are in no shard's log yet.
    #[serde(default)]
    pub(super) hints_left_out: u64,
    pub(super) replicas: u32,
    pub(super) count: usize,
    /// The cluster settings, and the index of this node's cluster metadata.
    pub(super) settings: BTreeMap<String, String>,
    /// The stored users.
    #[serde(default)]
    pub(super) users: BTreeMap<String, metadata::users::Rules>,
    #[serde(rename = "directory_index")]
    pub(super) metadata_index: u64,
    /// See [`super::Manifest::time_ahead_until_ms`].
    #[serde(default)]
    pub(super) time_ahead_until_ms: Option<u64>,
}

/// One shard in that reply.
#[derive(Clone, Debug, Deserialize)]
pub struct ShardSnapshot {
    /// The shard.
    pub shard: u32,
    pub(super) first_slot: u16,
    pub(super) last_slot: u16,
    at: u64,
    pub(super) state: String,
    #[serde(default)]
    pub(super) index: u64,
    #[serde(default)]
    pub(super) keys: u64,
    /// As in [`ShardFile`](super::ShardFile).
    #[serde(default)]
    pub digest: String,
    /// Tentative writes on this replica that were unresolved at the time of the snapshot.
    #[serde(default)]
    pub(super) left_out: u64,
}

/// A way to run commands on one member.
pub trait Link: Send {
    /// The member's ID.
    fn node(&self) -> u64;

    /// Runs an idempotent command.
    ///
    /// # Errors
    /// Why the member has not replied.
    fn send(&mut self, words: &[&[u8]]) -> Result<Reply, String>;
}

pub(super) struct Node {
    link: Box<dyn Link>,
    /// A second connection to the same node, for the thread that renews the lease.
    lease_connection: Option<Arc<Mutex<Node>>>,
    /// Whether the latest command got a reply.
    pub(super) is_reachable: bool,
    /// The thread that renews the lease. Dropping the sender makes it end the backup at the node.
    renewal: Option<(SyncSender<()>, JoinHandle<()>)>,
}

impl Node {
    pub(super) fn new([link, for_lease]: [Box<dyn Link>; 2]) -> Node {
        let node =
            |link, lease_connection| Node { link, lease_connection, is_reachable: true, renewal: None };
        node(link, Some(Arc::new(Mutex::new(node(for_lease, None)))))
    }

    pub(super) fn id(&self) -> u64 {
        self.link.node()
    }

    /// Has the node hold a snapshot as of this time, or a time that it chooses, until
    /// [`Node::release`]. Returns the time. `verb` is KEEP, or BASE for the base of an archive.
    pub(super) fn keep(
        &mut self,
        verb: &'static str,
        at: Option<Timestamp>,
    ) -> Result<Timestamp, SourceError> {
        let time: Vec<u64> = at.iter().map(|at| at.0).collect();
        let reply = self.command(verb, &time);
        let with_node = |text: String| format!("node {}: {text}", self.id());
        let at = match reply {
            Ok(Reply::Int(at)) => Timestamp(at.unsigned_abs()),
            Ok(Reply::Error(text)) => return Err(SourceError::Rejected(with_node(text))),
            Ok(other) => {
                return Err(SourceError::Unreachable(with_node(format!("unexpected reply {other:?}"))));
            }
            Err(why) => return Err(SourceError::Unreachable(with_node(why))),
        };
        let lease_connection = self.lease_connection.clone().expect("a lease connection starts no backup");
        let (stop, stopped) = sync_channel(0);
        let thread = std::thread::spawn(move || {
            let mut lease_connection = lease_connection.lock().expect("no thread has panicked");
            while stopped.recv_timeout(RENEW_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                let _best_effort = lease_connection.command_at(verb, &[], at);
            }
            // If this fails, the lease expires.
            let _best_effort = lease_connection.command_at("END", &[], at);
        });
        self.renewal = Some((stop, thread));
        Ok(at)
    }

    /// Releases the node's snapshot.
    pub(super) fn release(&mut self) {
        if let Some((stop, thread)) = self.renewal.take() {
            drop(stop);
            if self.is_reachable {
                let _panic_was_printed = thread.join();
            }
        }
    }

    /// Returns the node's snapshots as of this time; empty if it does not reply.
    pub(super) fn state(&mut self, at: Timestamp) -> State {
        let Ok(Reply::Bulk(json)) = self.command_at("STATE", &[], at) else { return State::default() };
        let mut state: State = serde_json::from_slice(&json).unwrap_or_default();
        state.shards.retain(|kept| kept.at == at.0);
        state
    }

    /// Reads the next bytes of a shard's file; empty at its end.
    pub(super) fn read(&mut self, at: Timestamp, shard: u32, offset: u64) -> Result<bytes::Bytes, String> {
        match self.command_at("READ", &[shard.into(), offset], at)? {
            Reply::Bulk(bytes) => Ok(bytes),
            Reply::Error(text) => Err(text),
            other => Err(format!("unexpected reply {other:?}")),
        }
    }

    /// Sends a command for the backup as of this time.
    fn command_at(&mut self, name: &str, numbers: &[u64], at: Timestamp) -> Result<Reply, String> {
        self.command(name, &[numbers, &[at.0]].concat())
    }

    fn command(&mut self, name: &str, numbers: &[u64]) -> Result<Reply, String> {
        let numbers: Vec<String> = numbers.iter().map(u64::to_string).collect();
        let words = ["QUARTET", "BACKUP", name].into_iter().chain(numbers.iter().map(String::as_str));
        self.call(&words.map(str::as_bytes).collect::<Vec<_>>())
    }

    fn call(&mut self, words: &[&[u8]]) -> Result<Reply, String> {
        let reply = self.link.send(words);
        self.is_reachable = reply.is_ok();
        reply
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.release();
    }
}
