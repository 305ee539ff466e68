//! Gets the state of all shards as of one time from the nodes.
//!
//! All nodes keep the state as of the same time. Each shard is read from a node that has it; if
//! that node does not answer any more, the shard begins anew at another.

use crate::access::Access;
use crate::exit::{Exit, Failure};
use crate::reach::{self, Kind, Member};
use crate::reply::json_of;
use crate::view::View;
use client::Reply;
use proto::hlc::Timestamp;
use serde::Deserialize;
use server::backup::{ShardFile, checksum};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::Path;
use std::time::{Duration, Instant};

/// How often the nodes may be asked for another time, because one of them was later already.
const TRIES: usize = 5;
/// After so long without an answer a node counts as gone.
const PATIENCE: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(50);
/// The nodes have their states within this time after it has come.
const SETTLED: Duration = Duration::from_secs(10);

/// The nodes, and what they keep.
pub(super) struct Source {
    cluster: String,
    at: Timestamp,
    nodes: Vec<Member>,
    states: Vec<State>,
}

/// The answer to `QUARTET BACKUP STATE`.
#[derive(Debug, Deserialize)]
struct State {
    shards: Vec<Kept>,
    /// Hints that are in no shard's log yet.
    #[serde(default)]
    hints_left_out: u64,
    replicas: u32,
    count: usize,
}

#[derive(Clone, Debug, Deserialize)]
struct Kept {
    shard: u32,
    first_slot: u16,
    last_slot: u16,
    at: u64,
    state: String,
    #[serde(default)]
    index: u64,
    #[serde(default)]
    keys: u64,
    #[serde(default)]
    digest: String,
    /// Tentative writes that this replica knows, and that were not resolved by then.
    #[serde(default)]
    left_out: u64,
}

/// A shard that some node keeps.
#[derive(Clone, Debug)]
pub(super) struct Shard {
    pub(super) shard: u32,
    pub(super) digest: String,
}

impl Source {
    /// Lets all nodes keep their state as of one time.
    pub(super) fn begin(access: &Access) -> Result<Source, Failure> {
        let view = View::from_reply(&reach::ask(access, &[b"QUARTET", b"STATUS"], Kind::Question)?)
            .map_err(Failure::bad_input)?;
        let (nodes, cluster) = (Member::all_up(access, &view)?, view.cluster);
        let mut source = Source { cluster, at: Timestamp::ZERO, nodes, states: Vec::new() };
        for _ in 0..TRIES {
            if source.cut()? {
                return Ok(source);
            }
        }
        Err(Failure::new(
            Exit::Unreachable,
            "some shard has no node that kept its state; look at `quartet status`, and try again",
        ))
    }

    /// Whether some node has each shard as of a new time.
    fn cut(&mut self) -> Result<bool, Failure> {
        self.at = Timestamp::ZERO;
        for node in 0..self.nodes.len() {
            let at = self.at.0.to_string();
            let mut words: Vec<&[u8]> = vec![b"QUARTET", b"BACKUP", b"BEGIN"];
            if self.at != Timestamp::ZERO {
                words.push(at.as_bytes());
            }
            match self.nodes[node].call(&words, PATIENCE) {
                Ok(Reply::Int(at)) => self.at = Timestamp(at.unsigned_abs()),
                Ok(Reply::Error(text)) => return Err(Failure::new(Exit::Refused, text)),
                Ok(_) | Err(_) => {} // others have the same shards
            }
        }
        let end = Instant::now() + SETTLED;
        loop {
            self.states = (0..self.nodes.len()).map(|node| self.state(node)).collect();
            let count = self.states.iter().map(|state| state.count).max().unwrap_or_default();
            let of_cut = || self.states.iter().flat_map(|state| &state.shards).filter(|k| k.at == self.at.0);
            let (kept, waits) = (self.shards().len(), of_cut().any(|kept| kept.state == "waits"));
            if kept == count && count > 0 {
                return Ok(true);
            }
            if !waits && Instant::now() >= end - SETTLED / 2 || Instant::now() >= end {
                return Ok(false);
            }
            std::thread::sleep(PAUSE);
        }
    }

    /// What a node has; nothing if it does not answer.
    fn state(&mut self, node: usize) -> State {
        let reply = self.nodes[node].call(&[b"QUARTET", b"BACKUP", b"STATE"], PATIENCE);
        let state = reply.ok().and_then(|reply| serde_json::from_str(json_of(&reply).ok()?).ok());
        state.unwrap_or(State { shards: Vec::new(), hints_left_out: 0, replicas: 0, count: 0 })
    }

    /// All shards that some node has, in order.
    pub(super) fn shards(&self) -> Vec<Shard> {
        let all = self.states.iter().flat_map(|state| &state.shards).filter(|kept| self.has(kept));
        let by_number: BTreeMap<u32, &Kept> = all.map(|kept| (kept.shard, kept)).collect();
        by_number.into_values().map(|kept| Shard { shard: kept.shard, digest: kept.digest.clone() }).collect()
    }

    fn has(&self, kept: &Kept) -> bool {
        kept.state == "kept" && kept.at == self.at.0
    }

    /// Writes the file of a shard. `progress` hears of each piece.
    pub(super) fn fetch(
        &mut self,
        shard: &Shard,
        folder: &Path,
        mut progress: impl FnMut(u64),
    ) -> Result<ShardFile, Failure> {
        let mut why = "no node has it".to_owned();
        // One shard after the other comes from another node.
        let first = shard.shard as usize;
        for step in 0..self.nodes.len() {
            let node = (first + step) % self.nodes.len();
            let kept =
                self.states[node].shards.iter().find(|kept| kept.shard == shard.shard && self.has(kept));
            let Some(kept) = kept.cloned() else { continue };
            let Kept { shard: number, first_slot, last_slot, index, keys, digest, .. } = kept;
            let mut file = ShardFile {
                shard: number,
                first_slot,
                last_slot,
                index,
                keys,
                bytes: 0,
                checksum: String::new(),
                digest,
            };
            let path = folder.join(file.name());
            match self.read(node, number, &path, &mut progress) {
                Ok(()) => {
                    (file.checksum, file.bytes) =
                        checksum(&path).map_err(|error| super::failed(&path, &error))?;
                    return Ok(file);
                }
                Err(Stopped::Here(failure)) => return Err(failure),
                Err(Stopped::There(text)) => why = text,
            }
        }
        Err(Failure::new(
            Exit::Unreachable,
            format!("shard {} cannot be read: {why}; try again", shard.shard),
        ))
    }

    fn read(
        &mut self,
        node: usize,
        shard: u32,
        path: &Path,
        progress: &mut impl FnMut(u64),
    ) -> Result<(), Stopped> {
        let here = |error: std::io::Error| Stopped::Here(super::failed(path, &error));
        let mut file = BufWriter::new(File::create(path).map_err(here)?);
        let (shard, mut offset) = (shard.to_string(), 0_u64);
        loop {
            let from = offset.to_string();
            let words: [&[u8]; 5] = [b"QUARTET", b"BACKUP", b"READ", shard.as_bytes(), from.as_bytes()];
            match self.nodes[node].call(&words, PATIENCE) {
                Ok(Reply::Bulk(bytes)) if bytes.is_empty() => break,
                Ok(Reply::Bulk(bytes)) => {
                    file.write_all(&bytes).map_err(here)?;
                    offset += bytes.len() as u64;
                    progress(bytes.len() as u64);
                }
                Ok(other) => return Err(Stopped::There(format!("{other:?}"))),
                Err(error) => return Err(Stopped::There(error.to_string())),
            }
        }
        file.into_inner().map_err(|error| here(error.into_error()))?.sync_all().map_err(here)
    }

    /// The cluster's id.
    pub(super) fn cluster(&self) -> String {
        self.cluster.clone()
    }

    /// The time of the state.
    pub(super) fn at(&self) -> Timestamp {
        self.at
    }

    /// Wanted copies of each shard.
    pub(super) fn replicas(&self) -> u32 {
        self.states.iter().map(|state| state.replicas).max().unwrap_or(3)
    }

    /// How many tentative writes were taken by then and not resolved. Replicas hold the same ones,
    /// or some of them.
    pub(super) fn undecided(&self) -> u64 {
        let mut by_shard: BTreeMap<u32, u64> = BTreeMap::new();
        for kept in self.states.iter().flat_map(|state| &state.shards).filter(|kept| self.has(kept)) {
            let known = by_shard.entry(kept.shard).or_default();
            *known = kept.left_out.max(*known);
        }
        let hints: u64 = self.states.iter().map(|state| state.hints_left_out).sum();
        by_shard.into_values().sum::<u64>() + hints
    }

    /// The nodes need not keep their states any more.
    pub(super) fn end(&mut self) {
        for node in &mut self.nodes {
            let _lets_go_by_itself = node.call(&[b"QUARTET", b"BACKUP", b"END"], PATIENCE);
        }
    }
}

/// Why a shard was not read to its end.
enum Stopped {
    /// This machine cannot go on.
    Here(Failure),
    /// The node cannot. Another may.
    There(String),
}
