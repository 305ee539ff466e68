//! A simulated network for bootstrap. Links drop, duplicate and reorder messages, or fail. Nodes
//! crash at any moment, restart, or lose their disks.
//!
//! The seed determines the run. Safety is checked at every step. Liveness is checked after the
//! links have healed and all nodes are up.

use crate::address::Address;
use crate::bootstrap::*;
use proto::ids::{ClusterId, LogIndex, NodeId};
use proto::time::Mono;
use seeded::Random;
use std::collections::{BTreeMap, BTreeSet};

const TICK_MS: u64 = 100;

pub(super) struct Node {
    pub(super) address: Address,
    /// Kept on disk.
    pub(super) id: u128,
    pub(super) stored: Option<StoredBootstrap>,
    /// The cluster that has admitted it.
    pub(super) joined: Option<BootstrapSet>,
    pub(super) is_up: bool,
    /// Set from the end of its bootstrap attempt until it is admitted.
    pub(super) joining: Option<Joining>,
    /// `None` while the node is down, is joining or has joined.
    pub(super) running: Option<BootstrapRound>,
    /// A store that is not durable yet.
    pub(super) storing: Option<StoredBootstrap>,
    pub(super) bootstrapped: Option<BootstrapSet>,
    pub(super) failure: Option<String>,
    pub(super) waiting: String,
    pub(super) status_times_ms: Vec<u64>,
}

pub(super) struct World {
    pub(super) random: Random,
    pub(super) now_ms: u64,
    pub(super) wanted: BootstrapOptions,
    pub(super) joins: Vec<Vec<Address>>,
    pub(super) nodes: Vec<Node>,
    /// The time of arrival, the sending node, the address, the bytes.
    pub(super) wire: Vec<(u64, usize, Address, Vec<u8>)>,
    pub(super) cut: BTreeSet<(usize, usize)>,
    pub(super) loss: u64,
    pub(super) duplication: u64,
    pub(super) delay_ms: u64,
    /// Every durable confirmation so far.
    pub(super) confirmations: BTreeMap<u128, BootstrapSet>,
    pub(super) bootstrapped: Vec<BootstrapSet>,
    /// The ids of lost data directories.
    pub(super) wiped: BTreeSet<u128>,
    /// Aliases of node 0's address.
    pub(super) names_of_first: Vec<Address>,
}

pub(super) fn at(port: u16) -> Address {
    Address::new("10.0.0.1", port)
}

pub(super) fn bootstrap_node(id: u128, peer: &Address) -> BootstrapNode {
    BootstrapNode {
        id,
        peer: peer.clone(),
        resp: Address::new(peer.host.clone(), peer.port + 100),
        http: Address::new(peer.host.clone(), peer.port + 200),
    }
}

impl Node {
    /// The cluster that it has bootstrapped or joined.
    pub(super) fn cluster(&self) -> Option<&BootstrapSet> {
        self.bootstrapped.as_ref().or(self.joined.as_ref())
    }
}

impl World {
    pub(super) fn new(seed: u64, count: usize, expect: usize) -> World {
        let mut random = Random::new(seed);
        let mut ports: Vec<u16> = (0..count).map(|at| 995 + 3 * u16::try_from(at).unwrap()).collect();
        for at in (1..ports.len()).rev() {
            ports.swap(at, random.below(at as u64 + 1) as usize);
        }
        let nodes: Vec<Node> = ports
            .iter()
            .map(|&port| Node {
                address: at(port),
                id: u128::from(random.bits()) << 64 | u128::from(random.bits()),
                stored: None,
                joined: None,
                is_up: false,
                joining: None,
                running: None,
                storing: None,
                bootstrapped: None,
                failure: None,
                waiting: String::new(),
                status_times_ms: Vec::new(),
            })
            .collect();
        // Either every node has all addresses, or each has one: of its neighbour in a ring, or of
        // node 0.
        let shape = random.below(3);
        let joins = (0..count)
            .map(|me| match shape {
                0 => nodes.iter().map(|node| node.address.clone()).collect(),
                1 => vec![nodes[(me + 1) % count].address.clone()],
                _ => vec![nodes[0].address.clone()],
            })
            .collect();
        World {
            random,
            now_ms: 5_000,
            wanted: BootstrapOptions { expect, join: Vec::new(), replicas: 3, shards: 8, restore: None },
            joins,
            nodes,
            wire: Vec::new(),
            cut: BTreeSet::new(),
            loss: 0,
            duplication: 0,
            delay_ms: 20,
            confirmations: BTreeMap::new(),
            bootstrapped: Vec::new(),
            wiped: BTreeSet::new(),
            names_of_first: Vec::new(),
        }
    }

    pub(super) fn start(&mut self, at: usize) {
        let join = self.joins[at].clone();
        let wanted = BootstrapOptions { join, ..self.wanted.clone() };
        self.start_with(at, wanted);
    }

    pub(super) fn start_with(&mut self, at: usize, wanted: BootstrapOptions) {
        let mut drawn = ProposedIdentity { cluster: ClusterId::default(), token_key: [0; 32] };
        for byte in drawn.cluster.0.iter_mut().chain(&mut drawn.token_key) {
            *byte = self.random.bits() as u8;
        }
        let node = &mut self.nodes[at];
        // The stored set goes through its bytes, as on a real disk.
        let stored = node.stored.as_ref().map(|stored| StoredBootstrap::decode(&stored.encode()).unwrap());
        let me = bootstrap_node(node.id, &node.address);
        node.running = node.joined.is_none().then(|| BootstrapRound::new(me, wanted, drawn, stored));
        node.is_up = true;
        node.joining = None;
        node.storing = None;
        node.bootstrapped = None;
        node.failure = None;
        node.waiting.clear();
        node.status_times_ms.clear();
    }

    pub(super) fn crash(&mut self, at: usize) {
        let becomes_durable = self.random.percent(50);
        if let Some(storing) = self.nodes[at].storing.take()
            && becomes_durable
        {
            self.make_durable(at, storing);
        }
        let node = &mut self.nodes[at];
        node.running = None;
        node.joining = None;
        node.is_up = false;
    }

    pub(super) fn wipe(&mut self, at: usize) {
        self.crash(at);
        let fresh = u128::from(self.random.bits());
        let node = &mut self.nodes[at];
        self.wiped.insert(std::mem::replace(&mut node.id, fresh));
        node.stored = None;
        node.bootstrapped = None;
        node.joined = None;
    }

    fn make_durable(&mut self, at: usize, what: StoredBootstrap) {
        let node = &mut self.nodes[at];
        let former = self.confirmations.insert(node.id, what.set.clone());
        assert!(former.is_none_or(|former| former == what.set), "one data directory confirmed two sets");
        assert_eq!(
            what.set.member(node.id),
            Some(&bootstrap_node(node.id, &node.address)),
            "confirmed a set without itself"
        );
        node.stored = Some(what);
    }

    pub(super) fn step(&mut self, at: usize, input: Input) {
        let now = Mono(self.now_ms * 1_000_000);
        if let Input::Message(message) = &input
            && self.reply_as_member(at, message)
        {
            return;
        }
        if self.nodes[at].joining.is_some() {
            return self.step_joining(at, now, input);
        }
        let Some(running) = &mut self.nodes[at].running else { return };
        running.step(now, input);
        while let Some(output) = self.nodes[at].running.as_mut().and_then(BootstrapRound::drain) {
            assert!(self.nodes[at].failure.is_none(), "output after a failure");
            match output {
                Output::Send { to, message } => self.post(at, to, &message),
                Output::Store(what) => {
                    assert!(self.nodes[at].storing.is_none(), "two things to store at once");
                    self.nodes[at].storing = Some(what);
                }
                Output::Bootstrapped(set) => self.check_bootstrapped(at, set),
                Output::Join(addresses) => {
                    let node = &mut self.nodes[at];
                    assert!(node.bootstrapped.is_none() && !self.bootstrapped.is_empty(), "nothing to join");
                    assert_eq!(node.running.take().unwrap().drain(), None);
                    node.joining = Some(Joining::new(bootstrap_node(node.id, &node.address), addresses));
                }
                Output::Waiting(status) => {
                    assert!(status.ends_with('.') && status != self.nodes[at].waiting);
                    self.nodes[at].waiting = status;
                    let now_ms = self.now_ms;
                    let said = &mut self.nodes[at].status_times_ms;
                    assert!(
                        said.last().is_none_or(|last| now_ms - last >= 1_000),
                        "more than one status message a second"
                    );
                    said.push(now_ms);
                }
                Output::Failed(why) => {
                    assert!(self.nodes[at].bootstrapped.is_none(), "failed after bootstrap completed: {why}");
                    self.nodes[at].failure = Some(why);
                }
            }
        }
    }

    /// Replies like a serving node. Returns false if the message is for the bootstrap state
    /// machine.
    fn reply_as_member(&mut self, at: usize, message: &BootstrapMessage) -> bool {
        let node = &self.nodes[at];
        if !node.is_up {
            return false;
        }
        let Some(set) = node.cluster().cloned() else { return false };
        let me = bootstrap_node(node.id, &node.address);
        let to = message.sender.peer.clone();
        let is_for_round = node.running.is_some() && set.member(message.sender.id).is_some();
        let answer = if message.stage == Stage::Joining {
            let node = NodeId(99);
            let index = LogIndex(1);
            let metadata = Default::default();
            BootstrapMessage::about_joining(me, to.clone(), Stage::Welcome { set, node, index, metadata })
        } else if message.stage.is_bootstrapping() && !is_for_round {
            BootstrapMessage::cluster_exists(me, to.clone(), &set)
        } else {
            return false;
        };
        self.post(at, to, &answer);
        true
    }

    fn step_joining(&mut self, at: usize, now: Mono, input: Input) {
        let message = if let Input::Message(message) = input { Some(message) } else { None };
        for output in self.nodes[at].joining.as_mut().unwrap().step(now, message) {
            match output {
                JoinOutput::Send { to, message } => self.post(at, to, &message),
                JoinOutput::Waiting(status) => self.nodes[at].waiting = status,
                JoinOutput::Welcome(welcome) => {
                    let node = &mut self.nodes[at];
                    let is_initial_member = self.bootstrapped.iter().any(|set| set.member(node.id).is_some());
                    assert!(!is_initial_member, "an initial member has joined as a new node");
                    node.joining = None;
                    node.joined = Some(welcome.set);
                }
            }
        }
    }

    /// Safety: every member durably confirmed the set, and no data directory is in two clusters.
    fn check_bootstrapped(&mut self, at: usize, set: BootstrapSet) {
        assert_eq!(
            self.nodes[at].stored,
            Some(StoredBootstrap { set: set.clone(), bootstrapped: true }),
            "bootstrapped, but not on disk"
        );
        for member in &set.members {
            assert_eq!(
                self.confirmations.get(&member.id),
                Some(&set),
                "{} is in a set that it never confirmed",
                member.peer
            );
            let has_joined = self.nodes.iter().any(|node| node.id == member.id && node.joined.is_some());
            assert!(!has_joined, "{} has joined one cluster and bootstraps another", member.peer);
        }
        for other in self.bootstrapped.iter().filter(|other| **other != set) {
            let shared = other.members.iter().find(|member| set.member(member.id).is_some());
            assert!(shared.is_none(), "two clusters share {shared:?}");
            let common_address = other.members.iter().any(|a| set.members.iter().any(|b| a.peer == b.peer));
            assert!(common_address || self.nodes.len() >= 2 * self.wanted.expect, "two clusters");
        }
        self.nodes[at].bootstrapped = Some(set.clone());
        if !self.bootstrapped.contains(&set) {
            self.bootstrapped.push(set);
        }
    }

    fn post(&mut self, from: usize, to: Address, message: &BootstrapMessage) {
        let bytes = message.encode();
        assert_eq!(BootstrapMessage::decode(&bytes).as_ref(), Ok(message));
        if self.random.percent(self.loss) {
            return;
        }
        for _ in 0..=u64::from(self.random.percent(self.duplication)) {
            let due = self.now_ms + 1 + self.random.below(self.delay_ms);
            self.wire.push((due, from, to.clone(), bytes.to_vec()));
        }
    }

    fn node_at(&self, address: &Address) -> Option<usize> {
        if self.names_of_first.contains(address) {
            return Some(0);
        }
        self.nodes.iter().position(|node| node.address == *address)
    }

    /// Advances all nodes by 100 ms.
    pub(super) fn tick(&mut self) {
        self.now_ms += TICK_MS;
        let now_ms = self.now_ms;
        let (mut due, rest): (Vec<_>, Vec<_>) =
            std::mem::take(&mut self.wire).into_iter().partition(|m| m.0 <= now_ms);
        self.wire = rest;
        due.sort_by_key(|message| message.0);
        for (_, from, to, bytes) in due {
            let Some(to) = self.node_at(&to) else { continue };
            if !self.cut.contains(&(from, to)) {
                self.step(to, Input::Message(BootstrapMessage::decode(&bytes).unwrap()));
            }
        }
        for at in 0..self.nodes.len() {
            self.step(at, Input::Tick);
            if self.nodes[at].running.is_some()
                && self.random.percent(70)
                && let Some(what) = self.nodes[at].storing.take()
            {
                self.make_durable(at, what);
                self.step(at, Input::Stored);
            }
        }
    }

    pub(super) fn run(&mut self, ticks: usize) {
        for _ in 0..ticks {
            self.tick();
        }
    }

    pub(super) fn start_all(&mut self) {
        for at in 0..self.nodes.len() {
            self.start(at);
        }
    }

    pub(super) fn inject_fault(&mut self, wipes: bool) {
        let count = self.nodes.len() as u64;
        let at = self.random.below(count) as usize;
        match self.random.below(100) {
            0..=5 => self.crash(at),
            6..=15 if !self.nodes[at].is_up => self.start(at),
            16..=17 if wipes => self.wipe(at),
            18..=22 => {
                let other = self.random.below(count) as usize;
                self.cut.insert((at, other));
            }
            23..=27 => {
                self.cut.pop_first();
            }
            28 => self.cut.clear(),
            _ => {}
        }
    }

    pub(super) fn heal(&mut self) {
        self.cut.clear();
        self.loss = 0;
        self.duplication = 0;
        self.delay_ms = 20;
        for at in 0..self.nodes.len() {
            if !self.nodes[at].is_up {
                self.start(at);
            }
        }
    }

    /// Restarts the nodes that have stopped, or are still trying to join.
    pub(super) fn restart_outsiders(&mut self) {
        for at in 0..self.nodes.len() {
            if self.nodes[at].failure.is_some() || self.nodes[at].joining.is_some() {
                self.start(at);
            }
        }
    }

    /// A node has confirmed or joined a set that has lost a disk.
    pub(super) fn is_stuck(&self) -> bool {
        let confirmed = self.nodes.iter().filter_map(|node| Some(&node.stored.as_ref()?.set));
        let mut sets = confirmed.chain(self.nodes.iter().filter_map(|node| node.joined.as_ref()));
        sets.any(|set| set.members.iter().any(|member| self.wiped.contains(&member.id)))
    }
}
