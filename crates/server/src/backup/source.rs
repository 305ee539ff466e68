//! Fetches a point-in-time snapshot of all shards from the nodes.
//!
//! All nodes hold a snapshot as of the same time until the [`Source`] is dropped. Each shard is
//! read from a node that has it. If that node fails, or the file does not verify, the shard is read
//! again from another node.

use super::member::{Link, Node, ShardSnapshot, State};
use super::{Manifest, ShardFile, checksum};
use proto::hlc::Timestamp;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::time::{Duration, Instant};

/// Attempts to choose a snapshot time; one fails if a node is already past that time.
const MAX_ATTEMPTS: usize = 5;
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The nodes have their snapshots within this long after the chosen time.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(10);

/// Why a snapshot could not be taken or read.
#[derive(Debug)]
pub enum SourceError {
    /// Nodes have not replied.
    Unreachable(String),
    /// A node or the local disk has returned an error.
    Rejected(String),
}

/// The directory of a fetched file.
#[derive(Clone, Copy, Debug)]
pub enum Place<'a> {
    /// The file is durable there, and gets a checksum.
    Named(&'a Path),
    /// It disappears when it is closed.
    Unnamed(&'a Path),
}

/// The nodes and their snapshots.
pub struct Source {
    cluster: String,
    at: Timestamp,
    nodes: Vec<Node>,
    states: Vec<State>,
    /// The error of the last unreachable node.
    unreachable: Option<String>,
    /// For the base of an archive: the lowest index that each shard's state may have.
    lowest_indexes: Option<Vec<u64>>,
    /// The latest time of a state that was fetched.
    newest: Timestamp,
}

impl std::fmt::Debug for Source {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Source").field("at", &self.at).finish_non_exhaustive()
    }
}

impl Source {
    /// Has all nodes take a snapshot as of one time. It needs two links to each.
    ///
    /// # Errors
    /// Some shard has no snapshot.
    pub fn begin(cluster: String, links: Vec<[Box<dyn Link>; 2]>) -> Result<Source, SourceError> {
        Source::begin_with(cluster, links, None)
    }

    /// Has all nodes keep their current states, for the base of an archive that has the entries
    /// after these indexes of the shards.
    ///
    /// # Errors
    /// No node has some shard at its index or a later one.
    pub fn begin_base(
        cluster: String,
        links: Vec<[Box<dyn Link>; 2]>,
        indexes: Vec<u64>,
    ) -> Result<Source, SourceError> {
        Source::begin_with(cluster, links, Some(indexes))
    }

    fn begin_with(
        cluster: String,
        links: Vec<[Box<dyn Link>; 2]>,
        lowest_indexes: Option<Vec<u64>>,
    ) -> Result<Source, SourceError> {
        let nodes = links.into_iter().map(Node::new).collect();
        let [at, newest] = [Timestamp::ZERO; 2];
        let mut source =
            Source { cluster, at, nodes, states: Vec::new(), unreachable: None, lowest_indexes, newest };
        for _ in 0..MAX_ATTEMPTS {
            if source.take_snapshot()? && source.is_settled() {
                return Ok(source);
            }
        }
        let cause = source.unreachable.take().map(|why| format!(" ({why})")).unwrap_or_default();
        Err(SourceError::Unreachable(format!(
            "no reachable node has the current state of some shard{cause}; check `quartet status`, and try again"
        )))
    }

    /// Has the first node that replies choose a new time, and sends it to the others in parallel,
    /// so that a hanging node cannot make them miss it. Returns whether any node replied.
    fn take_snapshot(&mut self) -> Result<bool, SourceError> {
        for node in &mut self.nodes {
            node.release();
        }
        self.unreachable = None;
        let verb = if self.lowest_indexes.is_some() { "BASE" } else { "KEEP" };
        let mut note = |kept| match kept {
            Ok(at) => Ok(Some(at)),
            Err(SourceError::Rejected(why)) => Err(SourceError::Rejected(why)),
            Err(SourceError::Unreachable(why)) => {
                self.unreachable = Some(why);
                Ok(None)
            }
        };
        let mut nodes = self.nodes.iter_mut();
        let at = loop {
            let Some(node) = nodes.next() else { return Ok(false) };
            if let Some(at) = note(node.keep(verb, None))? {
                break at;
            }
        };
        std::thread::scope(|scope| {
            let threads: Vec<_> = nodes.map(|node| scope.spawn(move || node.keep(verb, Some(at)))).collect();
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
            if let Some(lowest) = &self.lowest_indexes {
                let is_recent = |kept: &ShardSnapshot| {
                    lowest.get(kept.shard as usize).is_some_and(|it| kept.index >= *it)
                };
                for state in &mut self.states {
                    state.shards.retain(is_recent);
                }
            }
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
    pub fn shards(&self) -> Vec<ShardSnapshot> {
        let by_number: BTreeMap<u32, &ShardSnapshot> = self.kept().map(|kept| (kept.shard, kept)).collect();
        by_number.into_values().cloned().collect()
    }

    /// The manifest, without its files.
    pub fn manifest(&self) -> Manifest {
        let unresolved = self.unresolved();
        let answered = self.states.iter().filter(|state| state.count > 0);
        let newest = answered.max_by_key(|state| state.metadata_index).expect("some node has shards");
        Manifest {
            format: super::versions::format(&newest.settings, !newest.users.is_empty()),
            cluster: self.cluster.clone(),
            at: self.at.0,
            time_ahead_until_ms: self.states.iter().filter_map(|state| state.time_ahead_until_ms).max(),
            replicas: newest.replicas,
            undecided: unresolved,
            settings: newest.settings.clone(),
            users: newest.users.clone(),
            shards: Vec::new(),
        }
    }

    /// The manifest of a base, after all its files were fetched. It is restorable from the latest
    /// of their times.
    pub fn base_manifest(&self, shards: Vec<ShardFile>) -> Manifest {
        Manifest {
            format: super::versions::FORMAT_OF_BASE,
            at: self.newest.0,
            undecided: 0,
            shards,
            ..self.manifest()
        }
    }

    /// Writes and verifies the file of a shard. Calls `progress` with the size of each chunk.
    ///
    /// # Errors
    /// No node could send it, or the disk has failed.
    pub fn fetch(
        &mut self,
        shard: u32,
        place: Place<'_>,
        mut progress: impl FnMut(u64),
    ) -> Result<(ShardFile, File), SourceError> {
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
            match read(node, self.at, &mut file, place, &mut progress) {
                Ok((opened, time)) => {
                    self.newest = self.newest.max(time);
                    return Ok((file, opened));
                }
                Err(ReadError::Local(failure)) => return Err(failure),
                Err(ReadError::Remote(text)) => {
                    why = format!("node {}: {text}", node.id());
                    if let Place::Named(dir) = place {
                        let _best_effort = std::fs::remove_file(dir.join(file.name()));
                    }
                }
            }
        }
        Err(SourceError::Unreachable(format!("cannot read shard {shard}: {why}; try again")))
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
    Local(SourceError),
    /// The node failed; another one may succeed.
    Remote(String),
}

/// Reads a shard's file from one node, and sets its length and checksum. Also returns the time of
/// its state.
fn read(
    node: &mut Node,
    at: Timestamp,
    file: &mut ShardFile,
    place: Place<'_>,
    progress: &mut impl FnMut(u64),
) -> Result<(File, Timestamp), ReadError> {
    let (Place::Named(dir) | Place::Unnamed(dir)) = place;
    let path = dir.join(file.name());
    let here = |error| ReadError::Local(SourceError::Rejected(format!("{}: {error}", path.display())));
    let created = match place {
        // Never an existing file: it could be a hard link into an earlier backup.
        Place::Named(_) => crate::private::file_options().read(true).write(true).create_new(true).open(&path),
        Place::Unnamed(_) => tempfile::tempfile_in(dir),
    };
    let mut out = created.map_err(here)?;
    loop {
        let bytes = node.read(at, file.shard, file.bytes).map_err(ReadError::Remote)?;
        if bytes.is_empty() {
            break;
        }
        out.write_all(&bytes).map_err(here)?;
        file.bytes += bytes.len() as u64;
        progress(bytes.len() as u64);
    }
    if matches!(place, Place::Named(_)) {
        (file.checksum, _) = out.sync_all().and_then(|()| checksum(&path)).map_err(here)?;
    }
    let time = file
        .check_content(&out)
        .map_err(|why| ReadError::Remote(format!("its file failed verification: {why}")))?;
    Ok((out, time))
}
