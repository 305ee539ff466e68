//! One node's bootstrap state machine. The parent module describes the protocol and its safety
//! argument.
//!
//! Invariants:
//!
//! * The driver stores at most one set as confirmed.
//! * No message contains `Confirmed` or `Bootstrapped` before the driver has returned `Stored`.
//! * A set is bootstrapped only when every member's own confirmation has arrived, or a member has
//!   reported it as bootstrapped.

mod choose;
mod diagnostics;
mod receive;
mod send;

use super::message::BootstrapMessage;
use super::restore_plan::RestorePlan;
use super::set::{BootstrapNode, BootstrapSet, StoredBootstrap};
use crate::address::Address;
use proto::ids::ClusterId;
use proto::limits::{MAX_NODES, MAX_REPLICAS, MAX_SHARDS};
use proto::time::Mono;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

/// Interval between views.
const ROUND: Duration = Duration::from_millis(200);
/// A peer's view echoes the newest round that it received from this node. The peer is unreachable
/// if the echo is older than this many rounds.
const FRESH_ROUNDS: u64 = 10;
/// Received views and addresses expire after this many rounds.
const KEPT_ROUNDS: u64 = 50;
/// A view at most this many rounds behind the newest was reordered in transit. If it is further
/// behind, the sender has restarted.
const REORDERED_ROUNDS: u64 = 1_000;
/// Maximum number of this node's aliases that are kept for each peer.
const MAX_ALIASES_PER_PEER: usize = 8;
/// Minimum interval between status messages.
const STATUS_INTERVAL: Duration = Duration::from_secs(1);

/// The operator's options for the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BootstrapOptions {
    /// The number of initial members, this node included. 1 to `MAX_NODES`.
    pub expect: usize,
    /// Peer addresses of some of the others; may name this node too.
    pub join: Vec<Address>,
    /// Replicas of each shard. 1 to `MAX_REPLICAS`. A smaller cluster has fewer until it grows.
    pub replicas: u32,
    /// Number of shards. 1 to `MAX_SHARDS`.
    pub shards: u32,
    /// The plan for these numbers, if the cluster begins with the data of a backup.
    pub restore: Option<RestorePlan>,
}

/// Random values that the driver generates at every start. The cluster adopts them if this node
/// proposes the set.
#[derive(Clone, PartialEq, Eq)]
pub struct ProposedIdentity {
    /// The id that the cluster would get.
    pub cluster: ClusterId,
    /// The key with which the cluster would sign tokens.
    pub token_key: [u8; 32],
}

/// An input of the state machine.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::large_enum_variant)] // there are only a few each second, and callers read better without a box
pub enum Input {
    /// A bootstrap message arrived. It contains the sender's id and reply address.
    Message(BootstrapMessage),
    /// A timer tick, about every 100 ms.
    Tick,
    /// The driver has made the latest [`Output::Store`] durable.
    Stored,
}

/// An output of the state machine. The driver handles outputs in order.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::large_enum_variant)] // there are only a few each second, and callers read better without a box
pub enum Output {
    /// Send this message; it may be lost.
    Send {
        /// The address to connect to.
        to: Address,
        /// The message.
        message: BootstrapMessage,
    },
    /// Persist this, then return [`Input::Stored`]. Messages that depend on it, and the next
    /// `Store`, follow only after that input.
    Store(StoredBootstrap),
    /// The cluster exists, and that fact is durable. Emitted once per start. The driver must keep
    /// passing in messages, so that slower nodes get replies.
    Bootstrapped(BootstrapSet),
    /// The cluster already exists without this data directory. Join it through these peer addresses
    /// (`joining`). Nothing follows.
    Join(Vec<Address>),
    /// A status message that explains the wait. At most one a second, and only if it changed.
    Waiting(String),
    /// Bootstrap failed with this error. Nothing follows.
    Failed(String),
}

/// One node's bootstrap state machine.
pub struct BootstrapRound {
    me: BootstrapNode,
    options: BootstrapOptions,
    identity: ProposedIdentity,
    /// The first round of this start; random, so that echoes of an earlier start never count.
    first_round: u64,
    round: u64,
    next_round_at: Option<Mono>,
    /// The newest view from each peer address.
    heard: BTreeMap<Address, PeerView>,
    /// Addresses learned from peers' views, each with the local round in which it was last seen.
    learned_addresses: BTreeMap<Address, u64>,
    /// Other addresses of this node or of known peers, each with the local round in which it was
    /// last seen.
    aliases: BTreeMap<Address, u64>,
    /// Whether `--join` names this node, under any of its addresses.
    is_listed: bool,
    /// The local round in which another node last claimed this node's address.
    address_conflict_round: Option<u64>,
    /// The contents of the bootstrap file.
    stored: Option<StoredBootstrap>,
    /// The `Store` output that is not durable yet.
    storing: Option<StoredBootstrap>,
    /// Members of the stored set whose confirmation has arrived.
    confirmed_by: BTreeSet<u128>,
    /// The choice that was last sent to all.
    sent_choice: Vec<u128>,
    has_reported_completion: bool,
    /// The last output was `Join` or `Failed`.
    is_over: bool,
    status: String,
    status_at: Option<Mono>,
    outputs: VecDeque<Output>,
}

/// The newest view from one peer address.
struct PeerView {
    view: BootstrapMessage,
    /// The local round in which it arrived.
    at_round: u64,
    /// The newest of this node's rounds that the sender had received.
    echo: Option<u64>,
    /// Aliases at which the sender reached this node, each with the local round of its last use.
    dialed: BTreeMap<Address, u64>,
}

impl BootstrapRound {
    /// Creates the state machine, resuming from the stored set after a restart. The options apply
    /// only until a set is confirmed. The first step produces the first outputs.
    pub fn new(
        me: BootstrapNode,
        options: BootstrapOptions,
        identity: ProposedIdentity,
        stored: Option<StoredBootstrap>,
    ) -> BootstrapRound {
        let seed: [u8; 8] = identity.cluster.0[..8].try_into().expect("eight bytes");
        let first_round = u64::from_le_bytes(seed) >> 1;
        BootstrapRound {
            confirmed_by: stored.iter().map(|_| me.id).collect(),
            is_listed: options.join.contains(&me.peer),
            me,
            options,
            identity,
            first_round,
            round: first_round,
            next_round_at: None,
            heard: BTreeMap::new(),
            learned_addresses: BTreeMap::new(),
            aliases: BTreeMap::new(),
            address_conflict_round: None,
            stored,
            storing: None,
            sent_choice: Vec::new(),
            has_reported_completion: false,
            is_over: false,
            status: String::new(),
            status_at: None,
            outputs: VecDeque::new(),
        }
    }

    /// Takes one input. Never blocks; drain the outputs afterwards.
    pub fn step(&mut self, now: Mono, input: Input) {
        if self.is_over {
            return;
        }
        if self.next_round_at.is_none() {
            self.begin(now);
        }
        if !self.is_over {
            match input {
                Input::Message(view) => self.on_view(view),
                Input::Stored => self.on_stored(),
                Input::Tick => {}
            }
        }
        if !self.is_over && self.next_round_at.is_some_and(|at| now >= at) {
            self.next_round_at = Some(now + ROUND);
            self.next_round(now);
        }
    }

    /// The next output; `None` when there is none for now.
    pub fn drain(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    /// The bootstrap set, once bootstrap has durably completed on this node.
    pub fn bootstrapped(&self) -> Option<&BootstrapSet> {
        self.stored.as_ref().filter(|stored| stored.bootstrapped).map(|stored| &stored.set)
    }

    fn begin(&mut self, now: Mono) {
        self.next_round_at = Some(now);
        self.status_at = Some(now);
        if let Some(stored) = &self.stored {
            if stored.set.member(self.me.id).is_none() {
                self.fail(diagnostics::foreign_bootstrap_file());
            } else if stored.bootstrapped {
                self.report_completion();
            }
        } else if let Err(why) = self.check_options() {
            self.fail(why);
        }
    }

    fn check_options(&self) -> Result<(), String> {
        let BootstrapOptions { expect, replicas, shards, .. } = self.options;
        self.me.check()?;
        if !(1..=MAX_NODES).contains(&expect) {
            return Err(format!("--bootstrap-expect {expect}: must be between 1 and {MAX_NODES}"));
        }
        if !(1..=MAX_REPLICAS).contains(&(replicas as usize)) {
            return Err(format!("--replicas {replicas}: must be between 1 and {MAX_REPLICAS}"));
        }
        if !(1..=MAX_SHARDS).contains(&shards) {
            return Err(format!("--shards {shards}: must be between 1 and {MAX_SHARDS}"));
        }
        Ok(())
    }

    fn complete_if_all_confirmed(&mut self) {
        let Some(stored) = &self.stored else { return };
        let all = stored.set.members.iter().all(|member| self.confirmed_by.contains(&member.id));
        if all && !stored.bootstrapped && self.storing.is_none() {
            let set = stored.set.clone();
            self.store(StoredBootstrap { set, bootstrapped: true });
        }
    }

    fn store(&mut self, what: StoredBootstrap) {
        assert!(self.storing.is_none(), "a store is already in progress");
        assert!(
            self.stored.as_ref().is_none_or(|stored| stored.set == what.set),
            "a data directory must confirm at most one bootstrap set"
        );
        assert!(what.set.check().is_ok(), "confirming an invalid bootstrap set");
        self.outputs.push_back(Output::Store(what.clone()));
        self.storing = Some(what);
    }

    fn on_stored(&mut self) {
        let Some(what) = self.storing.take() else { return };
        let bootstrapped = what.bootstrapped;
        self.stored = Some(what);
        self.confirmed_by.insert(self.me.id);
        if bootstrapped {
            self.report_completion();
        }
        self.broadcast();
        self.complete_if_all_confirmed();
    }

    fn report_completion(&mut self) {
        if let Some(set) = self.bootstrapped().cloned()
            && !self.has_reported_completion
        {
            self.has_reported_completion = true;
            self.outputs.push_back(Output::Bootstrapped(set));
        }
    }

    fn fail(&mut self, why: String) {
        self.is_over = true;
        self.outputs.push_back(Output::Failed(why));
    }
}

fn ids_of(nodes: &[BootstrapNode]) -> Vec<u128> {
    nodes.iter().map(|node| node.id).collect()
}
