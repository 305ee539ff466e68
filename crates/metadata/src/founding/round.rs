//! One node's bootstrap state machine. The parent module describes the protocol and its safety
//! argument.
//!
//! Invariants:
//!
//! * The driver stores at most one set as confirmed.
//! * No message contains `Confirmed` or `Bootstrapped` before the driver has returned `Stored`.
//! * A set is bootstrapped only when every member's own confirmation has arrived, or a member has
//!   reported it as bootstrapped.

use super::message::{FoundingMessage, Stage};
use super::sentences;
use super::set::{Founder, FoundingSet, StoredFounding};
use crate::address::Address;
use proto::ids::ClusterId;
use proto::limits::{MAX_BOOTSTRAP_ADDRESSES, MAX_NODES, MAX_REPLICAS, MAX_SHARDS};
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
const OVERTAKEN_ROUNDS: u64 = 1_000;
/// Maximum number of this node's aliases that are kept for each peer.
const ALIASES_PER_FOUNDER: usize = 8;
/// Minimum interval between status messages.
const SENTENCE: Duration = Duration::from_secs(1);

/// The operator's options for the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wanted {
    /// The number of initial members, this node included. 1 to `MAX_NODES`.
    pub expect: usize,
    /// Peer addresses of some of the others; may name this node too.
    pub join: Vec<Address>,
    /// Replicas of each shard. 1 to `MAX_REPLICAS`. A smaller cluster has fewer until it grows.
    pub replicas: u32,
    /// Number of shards. 1 to `MAX_SHARDS`.
    pub shards: u32,
}

/// Random values that the driver generates at every start. The cluster adopts them if this node
/// proposes the set.
#[derive(Clone, PartialEq, Eq)]
pub struct Drawn {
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
    Message(FoundingMessage),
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
        message: FoundingMessage,
    },
    /// Persist this, then return [`Input::Stored`]. Messages that depend on it, and the next
    /// `Store`, follow only after that input.
    Store(StoredFounding),
    /// The cluster exists, and that fact is durable. Emitted once per start. The driver must keep
    /// passing in messages, so that slower nodes get replies.
    Founded(FoundingSet),
    /// The cluster already exists without this data directory. Join it through these peer addresses
    /// (`joining`). Nothing follows.
    Join(Vec<Address>),
    /// A status message that explains the wait. At most one a second, and only if it changed.
    Waiting(String),
    /// Bootstrap failed with this error. Nothing follows.
    Refused(String),
}

/// One node's bootstrap state machine.
pub struct Founding {
    pub(super) me: Founder,
    pub(super) wanted: Wanted,
    drawn: Drawn,
    /// The first round of this start; random, so that echoes of an earlier start never count.
    first_round: u64,
    round: u64,
    next_round_at: Option<Mono>,
    /// The newest view from each peer address.
    pub(super) heard: BTreeMap<Address, Heard>,
    /// Addresses learned from peers' views, each with the local round in which it was last seen.
    rumours: BTreeMap<Address, u64>,
    /// Other addresses of this node or of known peers, each with the local round in which it was
    /// last seen.
    aliases: BTreeMap<Address, u64>,
    /// Whether `--join` names this node, under any of its addresses.
    is_listed: bool,
    /// The local round in which another node last claimed this node's address.
    rival_at_round: Option<u64>,
    /// The contents of the bootstrap file.
    pub(super) stored: Option<StoredFounding>,
    /// The `Store` output that is not durable yet.
    storing: Option<StoredFounding>,
    /// Members of the stored set whose confirmation has arrived.
    pub(super) confirmed_by: BTreeSet<u128>,
    /// The choice that was last sent to all.
    told_choice: Vec<u128>,
    said_founded: bool,
    /// The last output was `Join` or `Failed`.
    is_over: bool,
    sentence: String,
    sentence_at: Option<Mono>,
    outputs: VecDeque<Output>,
}

/// The newest view from one peer address.
pub(super) struct Heard {
    pub(super) view: FoundingMessage,
    /// The local round in which it arrived.
    at_round: u64,
    /// The newest of this node's rounds that the sender had received.
    echo: Option<u64>,
    /// Aliases at which the sender reached this node, each with the local round of its last use.
    dialed: BTreeMap<Address, u64>,
}

impl Founding {
    /// Creates the state machine, resuming from the stored set after a restart. The options apply
    /// only until a set is confirmed. The first step produces the first outputs.
    pub fn new(me: Founder, wanted: Wanted, drawn: Drawn, stored: Option<StoredFounding>) -> Founding {
        let seed: [u8; 8] = drawn.cluster.0[..8].try_into().expect("eight bytes");
        let first_round = u64::from_le_bytes(seed) >> 1;
        Founding {
            confirmed_by: stored.iter().map(|_| me.id).collect(),
            is_listed: wanted.join.contains(&me.peer),
            me,
            wanted,
            drawn,
            first_round,
            round: first_round,
            next_round_at: None,
            heard: BTreeMap::new(),
            rumours: BTreeMap::new(),
            aliases: BTreeMap::new(),
            rival_at_round: None,
            stored,
            storing: None,
            told_choice: Vec::new(),
            said_founded: false,
            is_over: false,
            sentence: String::new(),
            sentence_at: None,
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
                Input::Message(view) => self.hear(view),
                Input::Stored => self.is_stored(),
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
    pub fn founded(&self) -> Option<&FoundingSet> {
        self.stored.as_ref().filter(|stored| stored.founded).map(|stored| &stored.set)
    }

    fn begin(&mut self, now: Mono) {
        self.next_round_at = Some(now);
        self.sentence_at = Some(now);
        if let Some(stored) = &self.stored {
            if stored.set.member(self.me.id).is_none() {
                self.refuse(sentences::foreign_founding_file());
            } else if stored.founded {
                self.say_founded();
            }
        } else if let Err(why) = self.check_wishes() {
            self.refuse(why);
        }
    }

    fn check_wishes(&self) -> Result<(), String> {
        let Wanted { expect, replicas, shards, .. } = self.wanted;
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

    // ---- receiving ----

    fn hear(&mut self, view: FoundingMessage) {
        if view.founder.id == self.me.id {
            self.hear_own_id(&view);
            return;
        }
        if view.stage.is_about_joining() {
            // The reply shows the sender that there is no cluster yet.
            return self.tell(&view.founder.peer);
        }
        let is_new =
            self.heard.get(&view.founder.peer).is_none_or(|heard| heard.view.founder.id != view.founder.id);
        let answer_at_once = if self.founded().is_some() { !view.stage.is_founded() } else { is_new };
        self.note(&view);
        match &view.stage {
            Stage::Seeking { .. }
            | Stage::Joining
            | Stage::Welcome { .. }
            | Stage::TurnedAway { .. }
            | Stage::Looking => {}
            Stage::Confirmed { set } => self.hear_confirmed(view.founder.id, set),
            Stage::Founded { set } => self.hear_founded(view.founder.id, set),
            Stage::Elsewhere { cluster, members, founded } => match &self.stored {
                // The sender mistakes this node for the previous owner of its address, but its
                // information about the set is valid.
                Some(stored) if stored.set.cluster == *cluster => {
                    let set = stored.set.clone();
                    if *founded {
                        self.hear_founded(view.founder.id, &set)
                    } else {
                        self.hear_confirmed(view.founder.id, &set)
                    }
                }
                _ => self.hear_elsewhere(view.founder.id, members, *founded),
            },
        }
        if self.is_over {
            return;
        }
        if answer_at_once && view.founder.peer != self.me.peer {
            self.tell(&view.founder.peer);
        }
        self.decide();
        // Send a changed choice without waiting for the next round.
        if self.stored.is_none() && self.told_choice != ids_of(&self.choice()) {
            self.tell_all();
        }
    }

    fn hear_own_id(&mut self, view: &FoundingMessage) {
        if view.founder.peer == self.me.peer {
            // Our own message came back, so the address that it was sent to is ours.
            if (self.first_round..=self.round).contains(&view.round) && view.dialed != self.me.peer {
                self.aliases.insert(view.dialed.clone(), self.round);
                self.is_listed |= self.wanted.join.contains(&view.dialed);
            }
        } else if self.founded().is_some() {
            self.tell(&view.founder.peer); // so the clone learns that the cluster exists, and stops
        } else {
            self.refuse(sentences::copied_folder(&view.founder.peer));
        }
    }

    /// Records the view, unless a newer one from the same node is already recorded.
    fn note(&mut self, view: &FoundingMessage) {
        let peer = &view.founder.peer;
        if *peer == self.me.peer {
            self.rival_at_round = Some(self.round);
            return;
        }
        for asked in view.answers.iter().filter(|asked| *asked != peer) {
            if self.aliases.len() < MAX_BOOTSTRAP_ADDRESSES || self.aliases.contains_key(asked) {
                self.aliases.insert(asked.clone(), self.round);
            }
        }
        for address in &view.knows {
            if self.rumours.len() < MAX_BOOTSTRAP_ADDRESSES || self.rumours.contains_key(address) {
                self.rumours.insert(address.clone(), self.round);
            }
        }
        let overtaken = self.heard.get(peer).is_some_and(|heard| {
            heard.view.founder.id == view.founder.id
                && (1..=OVERTAKEN_ROUNDS).contains(&heard.view.round.saturating_sub(view.round))
        });
        if overtaken || (!self.heard.contains_key(peer) && self.heard.len() >= MAX_BOOTSTRAP_ADDRESSES) {
            return;
        }
        let echo = view.heard.iter().find(|(id, _)| *id == self.me.id).map(|&(_, round)| round);
        let mut dialed = self.heard.remove(peer).map(|heard| heard.dialed).unwrap_or_default();
        dialed.retain(|_, at| self.round - *at <= KEPT_ROUNDS);
        if view.dialed != self.me.peer && dialed.len() < ALIASES_PER_FOUNDER {
            dialed.insert(view.dialed.clone(), self.round);
        }
        self.heard.insert(peer.clone(), Heard { view: view.clone(), at_round: self.round, echo, dialed });
    }

    fn hear_confirmed(&mut self, from: u128, set: &FoundingSet) {
        match &self.stored {
            Some(stored) if stored.set == *set => {
                self.confirmed_by.insert(from);
                self.founded_if_all_confirmed();
            }
            Some(_) => {}
            None if self.storing.is_none() && self.may_confirm(set) => {
                self.store(StoredFounding { set: set.clone(), founded: false });
            }
            None => {}
        }
    }

    /// Whether the set matches this node's options and its view of the members.
    fn may_confirm(&self, set: &FoundingSet) -> bool {
        set.member(self.me.id) == Some(&self.me)
            && set.members.len() == self.wanted.expect
            && set.replicas == self.wanted.replicas
            && set.shards == self.wanted.shards
            // No member's data directory has been replaced. A replacement would never confirm the
            // set, and this node cannot withdraw its confirmation.
            && set.members.iter().all(|member| {
                self.fresh(&member.peer).is_none_or(|heard| heard.view.founder.id == member.id)
            })
    }

    fn hear_founded(&mut self, from: u128, set: &FoundingSet) {
        match &self.stored {
            Some(stored) if stored.set == *set => {
                self.confirmed_by.extend(set.members.iter().map(|member| member.id));
                self.founded_if_all_confirmed();
            }
            _ => self.hear_elsewhere(from, &set.members, true),
        }
    }

    fn hear_elsewhere(&mut self, from: u128, members: &[Founder], founded: bool) {
        if !founded || self.founded().is_some() {
            return;
        }
        // A set that this node confirmed can still complete, unless one of its members belongs to
        // the other cluster.
        let is_taken = |id: u128| id == from || members.iter().any(|other| other.id == id);
        let mine = self.stored.as_ref().or(self.storing.as_ref());
        if mine.is_some_and(|mine| !mine.set.members.iter().any(|member| is_taken(member.id))) {
            return;
        }
        if members.iter().any(|member| member.id == self.me.id) {
            return self.refuse(sentences::old_copy(members));
        }
        let all: BTreeSet<Address> = self.targets().into_iter().chain(self.wanted.join.clone()).collect();
        self.is_over = true;
        self.outputs.push_back(Output::Join(all.into_iter().take(MAX_BOOTSTRAP_ADDRESSES).collect()));
    }

    // ---- deciding ----

    /// Proposes the set if this node has the lowest address and all members agree.
    fn decide(&mut self) {
        if self.stored.is_some() || self.storing.is_some() {
            return;
        }
        let choice = self.choice();
        let ids = ids_of(&choice);
        let mine_to_propose = ids.first() == Some(&self.me.id);
        let all_agree = choice.iter().skip(1).all(|founder| {
            self.fresh(&founder.peer)
                .is_some_and(|heard| matches!(&heard.view.stage, Stage::Seeking { choice } if *choice == ids))
        });
        if mine_to_propose && all_agree {
            let set = FoundingSet {
                cluster: self.drawn.cluster,
                token_key: self.drawn.token_key,
                members: choice,
                replicas: self.wanted.replicas,
                shards: self.wanted.shards,
            };
            self.store(StoredFounding { set, founded: false });
        }
    }

    /// This node's preferred initial members, in address order. Empty while there are too few, or
    /// while waiting is safer.
    pub(super) fn choice(&self) -> Vec<Founder> {
        let expect = self.wanted.expect;
        if self.stored.is_some() || self.bound_elsewhere().next().is_some() || self.waits_for_every_address()
        {
            return Vec::new();
        }
        let mut candidates: Vec<Founder> = self.candidates().cloned().collect();
        candidates.push(self.me.clone());
        candidates.sort_by(|a, b| a.peer.cmp(&b.peer));
        candidates.truncate(expect);
        if candidates.len() < expect { Vec::new() } else { candidates }
    }

    /// Reachable peers that have confirmed no set and have the same options as this node.
    pub(super) fn candidates(&self) -> impl Iterator<Item = &Founder> {
        self.here()
            .filter(|view| self.wants_the_same(view) && !self.runs_twice(view.founder.id))
            .filter_map(|view| matches!(view.stage, Stage::Seeking { .. }).then_some(&view.founder))
    }

    /// Reachable peers that confirmed a set without this node.
    pub(super) fn bound_elsewhere(&self) -> impl Iterator<Item = &FoundingMessage> {
        self.here().filter(|view| match &view.stage {
            Stage::Seeking { .. }
            | Stage::Joining
            | Stage::Welcome { .. }
            | Stage::TurnedAway { .. }
            | Stage::Looking => false,
            Stage::Elsewhere { members, .. } => members.iter().all(|member| member.id != self.me.id),
            Stage::Confirmed { set } | Stage::Founded { set } => set.member(self.me.id).is_none(),
        })
    }

    /// Whether every known address must reply before this node chooses, and one has not.
    pub(super) fn waits_for_every_address(&self) -> bool {
        (self.is_crowded() || self.is_additional())
            && self.targets().iter().any(|address| self.fresh(address).is_none())
    }

    /// With twice the expected number of addresses or more, two sets can be disjoint.
    pub(super) fn is_crowded(&self) -> bool {
        self.targets().len() + 1 >= 2 * self.wanted.expect
    }

    /// Whether `--join` names exactly the expected number of nodes, and this is not one of them.
    /// Those nodes may have formed the cluster long ago.
    fn is_additional(&self) -> bool {
        !self.is_listed && self.wanted.join.iter().collect::<BTreeSet<_>>().len() == self.wanted.expect
    }

    pub(super) fn wants_the_same(&self, view: &FoundingMessage) -> bool {
        view.expect as usize == self.wanted.expect
            && view.replicas == self.wanted.replicas
            && view.shards == self.wanted.shards
    }

    /// Whether two addresses reply with the same data directory id.
    pub(super) fn runs_twice(&self, founder: u128) -> bool {
        self.here().filter(|view| view.founder.id == founder).count() > 1
    }

    /// Whether another node recently claimed this node's address.
    pub(super) fn has_rival(&self) -> bool {
        self.rival_at_round.is_some_and(|at| self.round - at <= FRESH_ROUNDS)
    }

    /// The views of peers that recently received from this node, in address order.
    pub(super) fn here(&self) -> impl Iterator<Item = &FoundingMessage> {
        self.heard.values().filter(|heard| self.is_fresh(heard)).map(|heard| &heard.view)
    }

    pub(super) fn fresh(&self, peer: &Address) -> Option<&Heard> {
        self.heard.get(peer).filter(|heard| self.is_fresh(heard))
    }

    fn is_fresh(&self, heard: &Heard) -> bool {
        heard.echo.is_some_and(|echo| {
            (self.first_round..=self.round).contains(&echo) && self.round - echo <= FRESH_ROUNDS
        })
    }

    fn founded_if_all_confirmed(&mut self) {
        let Some(stored) = &self.stored else { return };
        let all = stored.set.members.iter().all(|member| self.confirmed_by.contains(&member.id));
        if all && !stored.founded && self.storing.is_none() {
            let set = stored.set.clone();
            self.store(StoredFounding { set, founded: true });
        }
    }

    // ---- storing ----

    fn store(&mut self, what: StoredFounding) {
        assert!(self.storing.is_none(), "a store is already in progress");
        assert!(
            self.stored.as_ref().is_none_or(|stored| stored.set == what.set),
            "a data directory must confirm at most one bootstrap set"
        );
        assert!(what.set.check().is_ok(), "confirming an invalid bootstrap set");
        self.outputs.push_back(Output::Store(what.clone()));
        self.storing = Some(what);
    }

    fn is_stored(&mut self) {
        let Some(what) = self.storing.take() else { return };
        let founded = what.founded;
        self.stored = Some(what);
        self.confirmed_by.insert(self.me.id);
        if founded {
            self.say_founded();
        }
        self.tell_all();
        self.founded_if_all_confirmed();
    }

    fn say_founded(&mut self) {
        if let Some(set) = self.founded().cloned()
            && !self.said_founded
        {
            self.said_founded = true;
            self.outputs.push_back(Output::Founded(set));
        }
    }

    fn refuse(&mut self, why: String) {
        self.is_over = true;
        self.outputs.push_back(Output::Refused(why));
    }

    // ---- sending ----

    fn next_round(&mut self, now: Mono) {
        self.round += 1;
        let round = self.round;
        let kept = |at: u64| round - at <= KEPT_ROUNDS;
        self.heard.retain(|_, heard| kept(heard.at_round));
        self.rumours.retain(|_, at| kept(*at));
        self.aliases.retain(|_, at| kept(*at));
        if self.founded().is_some() {
            return; // from now on this node only replies
        }
        self.decide();
        self.founded_if_all_confirmed(); // a cluster of one that was stopped between its two stores
        self.tell_all();
        if self.sentence_at.is_some_and(|at| now - at >= SENTENCE) {
            let sentence = sentences::waiting(self);
            if sentence != self.sentence {
                self.sentence_at = Some(now);
                self.sentence.clone_from(&sentence);
                self.outputs.push_back(Output::Waiting(sentence));
            }
        }
    }

    /// The sorted addresses to which views are sent, without this node's own and without aliases.
    pub(super) fn targets(&self) -> Vec<Address> {
        let members =
            self.stored.iter().flat_map(|stored| stored.set.members.iter().map(|member| &member.peer));
        let all: BTreeSet<&Address> = self
            .wanted
            .join
            .iter()
            .chain(members)
            .chain(self.rumours.keys())
            .chain(self.heard.keys())
            .collect();
        all.into_iter()
            .filter(|address| **address != self.me.peer && !self.aliases.contains_key(address))
            .take(MAX_BOOTSTRAP_ADDRESSES)
            .cloned()
            .collect()
    }

    fn tell_all(&mut self) {
        self.told_choice = ids_of(&self.choice());
        for address in self.targets() {
            self.tell(&address);
        }
    }

    fn tell(&mut self, to: &Address) {
        let message = self.view_for(to);
        self.outputs.push_back(Output::Send { to: to.clone(), message });
    }

    fn view_for(&self, to: &Address) -> FoundingMessage {
        let heard = self.heard.get(to);
        let stage = match &self.stored {
            None => Stage::Seeking { choice: ids_of(&self.choice()) },
            Some(StoredFounding { set, founded }) => {
                // An address alone does not make a member: its data directory may have been replaced.
                let belongs = match heard {
                    Some(heard) => set.member(heard.view.founder.id).is_some(),
                    None => set.members.iter().any(|member| member.peer == *to),
                };
                match (belongs, founded) {
                    (false, &founded) => {
                        Stage::Elsewhere { cluster: set.cluster, members: set.members.clone(), founded }
                    }
                    (true, false) => Stage::Confirmed { set: set.clone() },
                    (true, true) => Stage::Founded { set: set.clone() },
                }
            }
        };
        FoundingMessage {
            founder: self.me.clone(),
            expect: u32::try_from(self.wanted.expect).unwrap_or(u32::MAX),
            replicas: self.wanted.replicas,
            shards: self.wanted.shards,
            round: self.round,
            dialed: to.clone(),
            answers: heard.map(|heard| heard.dialed.keys().cloned().collect()).unwrap_or_default(),
            heard: self.heard.values().map(|heard| (heard.view.founder.id, heard.view.round)).collect(),
            knows: self.heard.keys().cloned().collect(),
            stage,
        }
    }
}

fn ids_of(founders: &[Founder]) -> Vec<u128> {
    founders.iter().map(|founder| founder.id).collect()
}
