//! A test cluster: several cores in one thread, with reliable disks and a reliable network that can
//! be partitioned.
//!
//! It is for tests that need single messages or inputs. All others use the world of the simulator
//! (`crates/sim`), which has faults and checkers.

#![allow(dead_code)] // the fuzz targets use only a part of it

pub(crate) mod lines;
mod workers;

use bytes::Bytes;
use instruments::Planted;
use instruments::fast_paths::FastPaths;
use metadata::address::Address;
use metadata::bootstrap::{BootstrapNode, BootstrapSet, Pattern};
use metadata::state::MetadataState;
use node::{Core, StartError};
use proto::ids::{ClusterId, ConnectionId, CoreId, GroupId, Incarnation, NodeId, RequestId};
use proto::peer::Message;
use proto::peer::changed_keys::Change;
use proto::peer::frame::Frame;
use proto::peer::versions::Versions;
use proto::request::command::Request;
use proto::request::conflict_record::ConflictRecord;
use proto::request::error::ErrorKind;
use proto::request::outcome::{Achieved, Outcome};
use proto::time::{Mono, Now};
use proto::values::reply::Reply;
use proto::values::slots::slot_of;
use scripts::{BudgetSetting, LuaScripts};
use std::collections::{BTreeMap, VecDeque};
use storage::data_dir::{self, DataDirState, Phase};
use storage::disk::{Disk, DiskError, DiskOp, Lane};
use storage::identity::Identity;
use worker::config::Config;
use worker::event::Event;
use worker::io::{Input, Output};

/// An in-memory data directory, with an optional file size limit.
#[derive(Clone, Default)]
pub(crate) struct MemoryDisk(BTreeMap<String, Vec<u8>>, pub(crate) Option<u64>);

impl Disk for MemoryDisk {
    fn list(&mut self) -> Result<Vec<String>, DiskError> {
        Ok(self.0.keys().cloned().collect())
    }
    fn len_bytes(&mut self, file: &str) -> Result<Option<u64>, DiskError> {
        Ok(self.0.get(file).map(|bytes| bytes.len() as u64))
    }
    fn read(&mut self, file: &str, offset: u64, len_bytes: u64) -> Result<Bytes, DiskError> {
        let bytes = &self.0[file];
        let from = (offset as usize).min(bytes.len());
        let to = (offset.saturating_add(len_bytes) as usize).min(bytes.len());
        Ok(Bytes::copy_from_slice(&bytes[from..to]))
    }
    fn create(&mut self, file: &str, len_bytes: u64) -> Result<(), DiskError> {
        if self.1.is_some_and(|limit| len_bytes > limit) {
            let message = "File too large (os error 27)".to_owned();
            return Err(DiskError { place: file.to_owned(), message, full: true, sync: false });
        }
        self.0.insert(file.to_owned(), vec![0; len_bytes as usize]);
        Ok(())
    }
    fn write(&mut self, file: &str, offset: u64, data: &[u8]) -> Result<(), DiskError> {
        let bytes = self.0.entry(file.to_owned()).or_default();
        let end = offset as usize + data.len();
        if bytes.len() < end {
            bytes.resize(end, 0);
        }
        bytes[offset as usize..end].copy_from_slice(data);
        Ok(())
    }
    fn sync(&mut self, _file: &str) -> Result<(), DiskError> {
        Ok(())
    }
    fn rename(&mut self, from: &str, to: &str) -> Result<(), DiskError> {
        let bytes = self.0.remove(from).expect("the file is there");
        self.0.insert(to.to_owned(), bytes);
        Ok(())
    }
    fn remove(&mut self, file: &str) -> Result<(), DiskError> {
        self.0.remove(file);
        Ok(())
    }
    fn sync_dir(&mut self) -> Result<(), DiskError> {
        Ok(())
    }
}

pub(crate) struct Cluster {
    pub(crate) now: Now,
    /// How far each node's wall clock is ahead of `now`.
    pub(crate) ahead_ms: Vec<i64>,
    /// The events that nodes reported about clocks.
    pub(crate) clock_events: Vec<(usize, Event)>,
    pub(crate) set: BootstrapSet,
    pub(crate) data_dirs: Vec<MemoryDisk>,
    pub(crate) starts: Vec<u64>,
    /// The first worker of each running node. It gets all `inputs`.
    pub(crate) cores: Vec<Option<Core>>,
    other_workers: Vec<workers::Worker>,
    /// Changes the settings of each node from its next start on.
    pub(crate) configure: fn(&mut Config),
    /// The setting `script-budget` of all nodes.
    pub(crate) script_budget: BudgetSetting,
    /// A peer that reports the removal of a node stops it. With this, that does not fail the test.
    pub(crate) allows_intended_stops: bool,
    pub(crate) inputs: VecDeque<(usize, Input)>,
    pub(crate) answers: BTreeMap<(usize, u64), Outcome>,
    pub(crate) next_request: u64,
    /// What the nodes have recorded for their conflict files.
    pub(crate) conflicts: Vec<(usize, ConflictRecord)>,
    /// Messages to subscribers: the node, the connection, and the message.
    pub(crate) pushed: Vec<(usize, u64, Reply)>,
    /// The key changes reported to nodes that follow them.
    pub(crate) changed: Vec<(usize, Change)>,
    /// The result of the newest request beside its reply.
    pub(crate) achieved: Achieved,
    /// The result of each request in `answers`, beside its reply.
    pub(crate) achieved_by: BTreeMap<(usize, u64), Achieved>,
    /// A node that is partitioned from all others.
    pub(crate) cut: Option<usize>,
    /// Nodes that are partitioned together from the others.
    pub(crate) apart: Vec<usize>,
    /// How long a frame travels between two nodes. `delayed` has the frames with their arrival
    /// times.
    pub(crate) delay_ms: u64,
    delayed: VecDeque<(u64, usize, Input)>,
    /// A node whose disk does not respond. `hung` has its jobs.
    pub(crate) hanging: Option<usize>,
    pub(crate) hung: Vec<storage::disk::DiskJob>,
    /// Selects the messages that are lost on the way.
    pub(crate) lost: Option<Lost>,
    pub(crate) memory_limit_bytes: Option<u64>,
    /// The memory for entries at each node's next start, in place of the default.
    pub(crate) startup_entry_bytes: Option<usize>,
    /// The largest job that was no log batch.
    pub(crate) largest_job_bytes: usize,
    /// The newest version of the protocol that each node speaks from its next start on.
    pub(crate) speaks: Vec<u8>,
    /// The node that holds the upgrade from its next start on.
    pub(crate) upgrade_holder: Option<usize>,
    /// The fast paths that each node may take from its next start on.
    pub(crate) fast_paths: FastPaths,
    /// The bug that is planted in every node.
    pub(crate) planted: Planted,
    /// Changes messages on the way to a node, counted from 0, like damaged memory. The checksums
    /// are made afterwards and fit.
    pub(crate) tampers: Option<Tampers>,
    /// Instructions are being counted, so invariants are not checked and `achieved_by` stays empty.
    pub(crate) is_measured: bool,
}

pub(crate) type Lost = Box<dyn FnMut(&Message) -> bool>;
pub(crate) type Tampers = Box<dyn FnMut(usize, &mut Message)>;

impl Cluster {
    pub(crate) fn new(nodes: u16, shards: u32) -> Cluster {
        Cluster::with(nodes, shards, None, Planted::Nothing)
    }

    /// The group of this key's shard.
    pub(crate) fn group_of(&self, key: &str) -> GroupId {
        let core = self.cores.iter().flatten().next().expect("some node is running");
        core.routing().shard_of(slot_of(key.as_bytes())).group()
    }

    pub(crate) fn with_bug(nodes: u16, shards: u32, planted: Planted) -> Cluster {
        Cluster::with(nodes, shards, None, planted)
    }

    /// Recreates the nodes, before the first round, so that they speak at most this protocol
    /// version.
    pub(crate) fn speaking(mut self, newest: u8) -> Cluster {
        self.speaks.fill(newest);
        self.inputs.clear();
        for core in &mut self.cores {
            *core = None;
        }
        self.data_dirs.fill(MemoryDisk::default());
        self.starts.fill(0);
        for at in 0..self.cores.len() {
            self.start(at);
        }
        self
    }

    /// Recreates the nodes, before the first round, with these settings.
    pub(crate) fn configured(mut self, configure: fn(&mut Config)) -> Cluster {
        self.configure = configure;
        let newest = self.speaks[0];
        self.speaking(newest)
    }

    pub(crate) fn with_memory(nodes: u16, shards: u32, memory_limit_bytes: Option<u64>) -> Cluster {
        Cluster::with(nodes, shards, memory_limit_bytes, Planted::Nothing)
    }

    pub(crate) fn with(
        nodes: u16,
        shards: u32,
        memory_limit_bytes: Option<u64>,
        planted: Planted,
    ) -> Cluster {
        let mut cluster = Cluster::stopped(nodes, shards);
        cluster.memory_limit_bytes = memory_limit_bytes;
        cluster.planted = planted;
        for at in 0..cluster.cores.len() {
            cluster.start(at);
        }
        cluster
    }

    /// A cluster in which no node has started yet.
    pub(crate) fn stopped(nodes: u16, shards: u32) -> Cluster {
        let address = |port| Address::new("127.0.0.1", port);
        let members = (1..=nodes)
            .map(|i| BootstrapNode {
                id: u128::from(i),
                peer: address(7200 + i),
                resp: address(7000 + i),
                http: address(7100 + i),
            })
            .collect();
        let set = BootstrapSet {
            cluster: ClusterId([7; 16]),
            token_key: [1; 32],
            members,
            replicas: u32::from(nodes.min(3)),
            shards,
            pattern: Pattern::Ring,
        };
        let count = usize::from(nodes);
        Cluster {
            now: Now { mono: Mono(1_000_000_000), wall_ms: 1_700_000_000_000 },
            ahead_ms: vec![0; count],
            clock_events: Vec::new(),
            set,
            data_dirs: (0..count).map(|_| MemoryDisk::default()).collect(),
            starts: vec![0; count],
            cores: (0..count).map(|_| None).collect(),
            other_workers: Vec::new(),
            configure: |_| {},
            script_budget: BudgetSetting::default(),
            allows_intended_stops: false,
            inputs: VecDeque::new(),
            answers: BTreeMap::new(),
            next_request: 1,
            pushed: Vec::new(),
            conflicts: Vec::new(),
            changed: Vec::new(),
            achieved: Achieved::default(),
            achieved_by: BTreeMap::new(),
            cut: None,
            apart: Vec::new(),
            delay_ms: 0,
            delayed: VecDeque::new(),
            hanging: None,
            hung: Vec::new(),
            lost: None,
            memory_limit_bytes: None,
            startup_entry_bytes: None,
            largest_job_bytes: 0,
            speaks: vec![Versions::OURS.newest; count],
            upgrade_holder: None,
            fast_paths: FastPaths::default(),
            planted: Planted::Nothing,
            tampers: None,
            is_measured: false,
        }
    }

    pub(crate) fn start(&mut self, at: usize) {
        let mut cores = self.begin_workers(at).expect("starts");
        for core in &mut cores {
            core.run_scripts_with(Box::new(LuaScripts::new(self.script_budget.clone(), None)));
        }
        self.set_workers(at, cores);
        let node = NodeId(at as u64 + 1);
        for other in 0..self.cores.len() {
            if other != at && self.cores[other].is_some() {
                self.inputs.push_back((at, Input::LinkUp { node: NodeId(other as u64 + 1) }));
                self.inputs.push_back((other, Input::LinkUp { node }));
            }
        }
    }

    /// Starts a core on this node's data directory.
    pub(crate) fn begin(&mut self, at: usize) -> Result<Core, StartError> {
        Ok(self.begin_workers(at)?.remove(0))
    }

    fn begin_workers(&mut self, at: usize) -> Result<Vec<Core>, StartError> {
        let config = self.next_config(at);
        let now = self.clocks_of(at);
        Core::start_all(&config, &mut self.data_dirs[at], now)
    }

    /// The settings for this node's next start.
    fn next_config(&mut self, at: usize) -> Config {
        self.starts[at] += 1;
        let node = NodeId(at as u64 + 1);
        let identity = Identity {
            cluster: self.set.cluster,
            node,
            incarnation: Incarnation(self.starts[at]),
            cores: 1,
            bootstrap_record: Bytes::new(),
        };
        let mut member = MetadataState::genesis(&self.set).members[&node].clone();
        member.incarnation = identity.incarnation;
        let mut config = Config::new(identity, self.set.clone(), member, 42);
        config.memory_limit_bytes = self.memory_limit_bytes;
        config.startup_entry_bytes = self.startup_entry_bytes.unwrap_or(config.startup_entry_bytes);
        config.fast_paths = self.fast_paths;
        config.planted = self.planted;
        config.speaks = self.speaks[at];
        config.holds_upgrade = self.upgrade_holder == Some(at);
        (self.configure)(&mut config);
        config
    }

    /// The time that a node's clocks show.
    fn clocks_of(&self, at: usize) -> Now {
        let wall_ms = self.now.wall_ms.checked_add_signed(self.ahead_ms[at]).expect("after 1970");
        Now { wall_ms, ..self.now }
    }

    pub(crate) fn kill(&mut self, at: usize) {
        self.set_workers(at, Vec::new());
        for other in 0..self.cores.len() {
            self.inputs.push_back((other, Input::LinkDown { node: NodeId(at as u64 + 1) }));
        }
    }

    /// Empties the data directory of a stopped node, as `quartet rebuild` does.
    pub(crate) fn empty_data_dir(&mut self, at: usize) {
        assert!(self.cores[at].is_none());
        let disk = &mut self.data_dirs[at];
        let stored = data_dir::load(disk).expect("it is intact").expect("the node has run").emptied(7);
        for file in data_dir::to_set_aside(disk).expect("in-memory operations cannot fail") {
            disk.remove(&file).expect("in-memory operations cannot fail");
        }
        data_dir::store(disk, &DataDirState { phase: Phase::Empty, ..stored })
            .expect("in-memory operations cannot fail");
    }

    /// One round: steps all queued inputs, and flushes every core once.
    pub(crate) fn round(&mut self) {
        self.now.mono.0 += 1_000_000;
        self.now.wall_ms += 1;
        let due = self.delayed.iter().take_while(|(arrival, ..)| *arrival <= self.now.wall_ms).count();
        self.inputs.extend(self.delayed.drain(..due).map(|(_, to, input)| (to, input)));
        self.step_and_flush();
    }

    /// A round in which no time passes.
    pub(crate) fn step_and_flush(&mut self) {
        for (at, input) in std::mem::take(&mut self.inputs) {
            let now = self.clocks_of(at);
            if let Some(core) = &mut self.cores[at] {
                core.step(now, input);
            }
        }
        let mut again = Vec::new();
        for at in 0..self.cores.len() {
            let now = self.clocks_of(at);
            let Some(core) = &mut self.cores[at] else { continue };
            let outputs = core.flush(now);
            if !self.is_measured {
                // The clock counts the rounds.
                core.sample_invariants(self.now.mono.0 / 1_000_000);
            }
            self.carry_out(at, CoreId::FIRST, outputs, &mut again);
        }
        self.run_other_workers(&mut again);
        for at in again {
            self.kill(at);
            // Inputs in flight are lost with the process.
            self.inputs.retain(|(to, _)| *to != at);
            self.start(at);
        }
    }

    /// Carries out the outputs of a worker. Adds its node to `again` if that must restart.
    fn carry_out(&mut self, at: usize, worker: CoreId, outputs: Vec<Output>, again: &mut Vec<usize>) {
        for output in outputs {
            match output {
                Output::Answer { connection: _, request, outcome, achieved, .. } => {
                    self.answers.insert((at, request.0), outcome);
                    if !self.is_measured {
                        self.achieved_by.insert((at, request.0), achieved.clone());
                    }
                    self.achieved = achieved;
                }
                Output::Send { to, frame } | Output::Relay { to, frame } => {
                    let to = to.0 as usize - 1;
                    let frame = match &mut self.lost {
                        Some(lost) => without(&frame, lost),
                        None => frame,
                    };
                    let frame = match &mut self.tampers {
                        Some(tampers) => tampered(&frame, to, tampers),
                        None => frame,
                    };
                    if self.cut.is_none_or(|cut| at != cut && to != cut)
                        && self.apart.contains(&at) == self.apart.contains(&to)
                    {
                        let input = Input::Frame { from: NodeId(at as u64 + 1), bytes: frame };
                        match self.delay_ms {
                            0 => self.inputs.push_back((to, input)),
                            ms => self.delayed.push_back((self.now.wall_ms + ms, to, input)),
                        }
                    }
                }
                Output::Disk(job) if self.hanging == Some(at) => self.hung.push(job),
                Output::Disk(job) => {
                    if job.lane == Lane::Bulk {
                        let written = job.ops.iter().map(|op| match op {
                            DiskOp::Write { data, .. } => data.len(),
                            _ => 0,
                        });
                        self.largest_job_bytes = self.largest_job_bytes.max(written.sum());
                    }
                    let result = storage::disk::run(&mut self.data_dirs[at], &job.ops);
                    self.enqueue(at, worker, Input::DiskDone { job: job.id, result });
                }
                Output::WorkerBatch { to, batch } => self.enqueue(at, to, Input::WorkerBatch(batch)),
                Output::Forgotten { .. } if self.allows_intended_stops => {}
                Output::Fatal { message } | Output::Forgotten { message } => {
                    panic!("node {} failed: {message}", at + 1)
                }
                Output::Admin { .. } => {}
                Output::Conflicts { records } => {
                    self.conflicts.extend(records.into_iter().map(|it| (at, it)))
                }
                Output::StartAgain { .. } => again.push(at),
                Output::Event(event @ (Event::ClockChecked { .. } | Event::ClocksDisputed { .. })) => {
                    self.clock_events.push((at, event));
                }
                Output::Push { to, message, .. } => {
                    self.pushed.extend(to.into_iter().map(|client| (at, client.0, message.clone())));
                }
                Output::Changed { changes } => {
                    self.changed.extend(changes.into_iter().map(|change| (at, change)));
                }
                Output::Event(_) | Output::MembersChanged | Output::Stopped => {}
            }
        }
    }

    /// Partitions these nodes from the others, and heals any earlier partition. All nodes notice
    /// it.
    pub(crate) fn part(&mut self, apart: &[usize]) {
        let before = std::mem::replace(&mut self.apart, apart.to_vec());
        for at in 0..self.cores.len() {
            for other in 0..self.cores.len() {
                let node = NodeId(other as u64 + 1);
                let was_cut = before.contains(&at) != before.contains(&other);
                if apart.contains(&at) != apart.contains(&other) {
                    self.inputs.push_back((at, Input::LinkDown { node }));
                } else if was_cut && self.cores[other].is_some() {
                    self.inputs.push_back((at, Input::LinkUp { node }));
                }
            }
        }
    }

    /// Completes all jobs of the hung disk.
    pub(crate) fn resume_disk(&mut self) {
        let at = self.hanging.take().expect("a disk hangs");
        for job in std::mem::take(&mut self.hung) {
            let result = storage::disk::run(&mut self.data_dirs[at], &job.ops);
            self.inputs.push_back((at, Input::DiskDone { job: job.id, result }));
        }
    }

    /// Lets this much time pass.
    pub(crate) fn pass(&mut self, ms: u64) {
        for _ in 0..ms {
            self.round();
        }
    }

    pub(crate) fn until(&mut self, what: &str, mut done: impl FnMut(&Cluster) -> bool) {
        for _ in 0..20_000 {
            if done(self) {
                return;
            }
            self.round();
        }
        panic!("timed out after 20 seconds waiting for: {what}");
    }

    pub(crate) fn ready(&mut self) {
        self.until("every node is ready", |cluster| cluster.cores.iter().flatten().all(Core::is_ready));
    }

    /// Runs the cluster until it is ready and at the newest protocol version that all its nodes
    /// speak.
    pub(crate) fn upgraded(mut self) -> Cluster {
        self.ready();
        let newest = self.speaks.iter().copied().min().expect("there are nodes");
        self.until("the newest protocol", |cluster| {
            cluster.cores.iter().flatten().all(|core| core.metadata().protocol() == newest)
        });
        self
    }

    /// The reply to a request that must succeed.
    pub(crate) fn reply_to(&mut self, at: usize, request: u64) -> Reply {
        match self.outcome_of(at, request, "an answer") {
            Outcome::Done { reply, .. } => reply,
            Outcome::Failed(failure) => panic!("{failure:?}"),
        }
    }

    pub(crate) fn send(&mut self, at: usize, line: &str) -> u64 {
        let argv = lines::words(line);
        let body = proto::commands::parse_request(&argv).expect("a data command").request;
        self.send_request(at, body)
    }

    pub(crate) fn send_request(&mut self, at: usize, body: Request) -> u64 {
        self.send_by(at, ConnectionId(1), body)
    }

    /// Sends a request to a node on this connection, and returns its number.
    pub(crate) fn send_by(&mut self, at: usize, connection: ConnectionId, body: Request) -> u64 {
        let request = self.next_request;
        self.next_request += 1;
        let input = Input::Request { connection, request: RequestId(request), body };
        self.inputs.push_back((at, input));
        request
    }

    pub(crate) fn outcome(&mut self, at: usize, line: &str) -> Outcome {
        let request = self.send(at, line);
        self.outcome_of(at, request, line)
    }

    pub(crate) fn outcome_of(&mut self, at: usize, request: u64, line: &str) -> Outcome {
        self.until(line, |cluster| cluster.answers.contains_key(&(at, request)));
        self.answers.remove(&(at, request)).expect("checked above")
    }

    pub(crate) fn call(&mut self, at: usize, line: &str) -> Reply {
        match self.outcome(at, line) {
            Outcome::Done { reply, .. } => reply,
            Outcome::Failed(failure) => panic!("{line}: {failure:?}"),
        }
    }

    pub(crate) fn fails(&mut self, at: usize, line: &str) -> ErrorKind {
        match self.outcome(at, line) {
            Outcome::Done { reply, .. } => panic!("{line}: {reply:?}"),
            Outcome::Failed(failure) => failure.kind,
        }
    }

    pub(crate) fn token(&mut self, at: usize) -> String {
        let Reply::Bulk(token) = self.call(at, "SESSION TOKEN") else { panic!("a token is text") };
        String::from_utf8(token.to_vec()).expect("a token is text")
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if !self.is_measured && !std::thread::panicking() {
            for core in self.workers() {
                core.check_invariants();
            }
        }
    }
}

/// A copy of a frame without the messages that `lost` selects.
fn without(frame: &Bytes, lost: &mut Lost) -> Bytes {
    let mut frame = Frame::decode(frame).expect("a node encoded it");
    frame.messages.retain(|message| !lost(message));
    frame.encode()
}

/// A copy of a frame with the messages as `tampers` has changed them.
fn tampered(frame: &Bytes, to: usize, tampers: &mut Tampers) -> Bytes {
    let mut frame = Frame::decode(frame).expect("a node encoded it");
    for message in &mut frame.messages {
        tampers(to, message);
    }
    frame.encode()
}

pub(crate) fn text(text: &str) -> Reply {
    Reply::bulk(Bytes::copy_from_slice(text.as_bytes()))
}
