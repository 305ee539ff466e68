//! Fetches a point-in-time snapshot of all shards from the nodes.
//!
//! All nodes hold a snapshot as of the same time until the [`Source`] is dropped. Each shard is
//! read from a node that has it. If that node fails, or the file does not verify, the shard is read
//! again from another node.

use super::node::{Node, ShardSnapshot, SnapshotError, State};
use crate::connect::access::Access;
use crate::connect::view::View;
use crate::connect::{self, Retry};
use crate::terminal::exit::{Exit, Failure};
use proto::hlc::Timestamp;
use server::backup::{Manifest, ShardFile, checksum};
use std::collections::BTreeMap;
use std::io::{BufWriter, Write};
use std::path::Path;
use std::time::{Duration, Instant};

/// Attempts to choose a snapshot time; one fails if a node is already past that time.
const MAX_ATTEMPTS: usize = 5;
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The nodes have their snapshots within this long after the chosen time.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(10);

/// The nodes and their snapshots.
pub(super) struct Source {
    cluster: String,
    at: Timestamp,
    nodes: Vec<Node>,
    states: Vec<State>,
    /// The error of the last unreachable node.
    unreachable: Option<String>,
}

impl Source {
    /// Has all nodes take a snapshot as of one time.
    pub(super) fn begin(access: &Access) -> Result<Source, Failure> {
        let view = View::from_reply(&connect::send(access, &[b"QUARTET", b"STATUS"], Retry::UntilDeadline)?)
            .map_err(Failure::bad_input)?;
        let nodes = Node::all_up(access, &view)?;
        let mut source = Source {
            cluster: view.cluster,
            at: Timestamp::ZERO,
            nodes,
            states: Vec::new(),
            unreachable: None,
        };
        for _ in 0..MAX_ATTEMPTS {
            if source.take_snapshot()? && source.is_settled() {
                return Ok(source);
            }
        }
        let cause = source.unreachable.take().map(|why| format!(" ({why})")).unwrap_or_default();
        Err(Failure::new(
            Exit::Unreachable,
            format!(
                "no reachable node has the current state of some shard{cause}; check `quartet status`, and try again"
            ),
        ))
    }

    /// Has the first node that replies choose a new time, and sends it to the others in parallel,
    /// so that a hanging node cannot make them miss it. Returns whether any node replied.
    fn take_snapshot(&mut self) -> Result<bool, Failure> {
        self.nodes.iter_mut().for_each(Node::release);
        self.unreachable = None;
        let mut note = |kept| match kept {
            Ok(at) => Ok(Some(at)),
            Err(SnapshotError::Rejected(why)) => Err(Failure::new(Exit::Rejected, why)),
            Err(SnapshotError::Unreachable(why)) => {
                self.unreachable = Some(why);
                Ok(None)
            }
        };
        let mut nodes = self.nodes.iter_mut();
        let at = loop {
            let Some(node) = nodes.next() else { return Ok(false) };
            if let Some(at) = note(node.keep(None))? {
                break at;
            }
        };
        std::thread::scope(|scope| {
            let threads: Vec<_> = nodes.map(|node| scope.spawn(move || node.keep(Some(at)))).collect();
            threads
                .into_iter()
                .try_for_each(|thread| note(thread.join().expect("it does not panic")).map(drop))
        })?;
        self.at = at;
        Ok(true)
    }

    /// Waits until every shard has a snapshot on some node, or that can no longer be expected.
    fn is_settled(&mut self) -> bool {
        let end = Instant::now() + SNAPSHOT_TIMEOUT;
        loop {
            let state =
                |node: &mut Node| if node.is_reachable { node.state(self.at) } else { State::default() };
            self.states = self.nodes.iter_mut().map(state).collect();
            let count = self.states.iter().map(|state| state.count).max().unwrap_or_default();
            if self.shards().len() == count && count > 0 {
                return true;
            }
            let waits = self.states.iter().flat_map(|state| &state.shards).any(|kept| kept.state == "waits");
            if !waits && Instant::now() >= end - SNAPSHOT_TIMEOUT / 2 || Instant::now() >= end {
                return false;
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    fn kept(&self) -> impl Iterator<Item = &ShardSnapshot> {
        self.states.iter().flat_map(|state| &state.shards).filter(|kept| kept.state == "kept")
    }

    /// All shards that some node has, in order.
    pub(super) fn shards(&self) -> Vec<ShardSnapshot> {
        let by_number: BTreeMap<u32, &ShardSnapshot> = self.kept().map(|kept| (kept.shard, kept)).collect();
        by_number.into_values().cloned().collect()
    }

    /// The manifest, without its files.
    pub(super) fn manifest(&self) -> Manifest {
        let unresolved = self.unresolved();
        let answered = self.states.iter().filter(|state| state.count > 0);
        let newest = answered.max_by_key(|state| state.metadata_index).expect("some node has shards");
        Manifest {
            format: Manifest::format_for(&newest.users),
            cluster: self.cluster.clone(),
            at: self.at.0,
            replicas: newest.replicas,
            undecided: unresolved,
            settings: newest.settings.clone(),
            users: newest.users.clone(),
            shards: Vec::new(),
        }
    }

    /// Writes and verifies the file of a shard. Calls `progress` with the size of each chunk.
    pub(super) fn fetch(
        &mut self,
        shard: u32,
        dir: &Path,
        mut progress: impl FnMut(u64),
    ) -> Result<ShardFile, Failure> {
        let mut why = "no node has it".to_owned();
        // Shards are spread over the nodes in turn. Nodes that have failed are tried last.
        let count = self.nodes.len();
        let mut order: Vec<usize> = (0..count).map(|step| (shard as usize + step) % count).collect();
        order.sort_by_key(|node| !self.nodes[*node].is_reachable);
        for node in order {
            let kept =
                self.states[node].shards.iter().find(|kept| kept.shard == shard && kept.state == "kept");
            let Some(ShardSnapshot { first_slot, last_slot, index, keys, digest, .. }) = kept.cloned() else {
                continue;
            };
            let checksum = String::new();
            let mut file =
                ShardFile { shard, first_slot, last_slot, index, keys, bytes: 0, checksum, digest };
            let node = &mut self.nodes[node];
            match read(node, self.at, &mut file, dir, &mut progress) {
                Ok(()) => return Ok(file),
                Err(ReadError::Local(failure)) => return Err(failure),
                Err(ReadError::Remote(text)) => {
                    why = format!("node {}: {text}", node.id());
                    let _best_effort = std::fs::remove_file(dir.join(file.name()));
                }
            }
        }
        Err(Failure::new(Exit::Unreachable, format!("cannot read shard {shard}: {why}; try again")))
    }

    /// Counts the tentative writes that were accepted but unresolved at the snapshot time. Replicas
    /// hold the same writes, or a subset.
    fn unresolved(&self) -> u64 {
        let mut by_shard: BTreeMap<u32, u64> = BTreeMap::new();
        for kept in self.kept() {
            let known = by_shard.entry(kept.shard).or_default();
            *known = kept.left_out.max(*known);
        }
        let hints: u64 = self.states.iter().map(|state| state.hints_left_out).sum();
        by_shard.into_values().sum::<u64>() + hints
    }
}

/// Why a shard was not read completely.
enum ReadError {
    /// A local failure, which ends the backup.
    Local(Failure),
    /// The node failed; another one may succeed.
    Remote(String),
}

/// Reads a shard's file from one node, and sets its length and checksum.
fn read(
    node: &mut Node,
    at: Timestamp,
    file: &mut ShardFile,
    dir: &Path,
    progress: &mut impl FnMut(u64),
) -> Result<(), ReadError> {
    let path = dir.join(file.name());
    let here = |error: std::io::Error| ReadError::Local(super::failed(&path, &error));
    // Never an existing file: it could be a hard link into an earlier backup.
    let created = server::private::file_options().write(true).create_new(true).open(&path);
    let (mut out, mut offset) = (BufWriter::new(created.map_err(here)?), 0);
    loop {
        let bytes = node.read(at, file.shard, offset).map_err(ReadError::Remote)?;
        if bytes.is_empty() {
            break;
        }
        out.write_all(&bytes).map_err(here)?;
        offset += bytes.len() as u64;
        progress(bytes.len() as u64);
    }
    out.into_inner().map_err(|error| here(error.into_error()))?.sync_all().map_err(here)?;
    (file.checksum, file.bytes) = checksum(&path).map_err(here)?;
    file.check_blocks(dir).map_err(|why| ReadError::Remote(format!("its file failed verification: {why}")))
}
