//! The metadata group's replicated state: members, shard map, settings, users and each group's
//! replicas.
//!
//! `apply` is infallible and deterministic: every replica rejects the same changes. The initial
//! state is computed from the bootstrap set, so all initial members start from the same bytes
//! without a transfer.
//!
//! The state is encoded as version 1 until the first membership change. From then on it is version
//! 2, which appends [`Membership`]. After the first change of users it is version 3, which also
//! appends [`Users`]. Once a node has had a region it is version 4, which also appends [`Regions`].

use crate::address::Address;
use crate::bootstrap::{BootstrapSet, Pattern};
use crate::limits::{MAX_SETTING_NAME_BYTES, MAX_SETTINGS};
use crate::map::ShardMap;
use crate::placement::{Placement, ReplicaSet};
use crate::regions::Regions;
use crate::users::Users;
use bytes::Bytes;
use proto::ids::{ClusterId, GroupId, Incarnation, NodeId, ReplicaId, ReplicaNumber};
use proto::limits::{MAX_METADATA_BYTES, MAX_NODES, MAX_REPLICAS, MAX_SETTING_VALUE_BYTES, MAX_ZONE_BYTES};
use proto::peer::versions::Versions;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

pub use crate::change::{Change, ChangeOutcome, Rejection};

/// The first byte of a state that still has its initial membership.
const INITIAL_VERSION: u8 = 1;
/// The first byte of any other state that has never had users.
const MEMBERSHIP_VERSION: u8 = 2;
/// The first byte of a state with users and without regions.
const USERS_VERSION: u8 = 3;
/// The first byte of a state with regions. Higher versions are rejected.
const REGIONS_VERSION: u8 = 4;

/// The setting with the version of the protocol that the cluster uses.
pub const PROTOCOL_SETTING: &str = "protocol";
/// The setting with the protocol version under which the cluster first served. A cluster that began
/// under 16 or earlier has none.
pub const INITIAL_PROTOCOL_SETTING: &str = "initial-protocol";
/// The setting that is `slot` if the commands of cluster clients keep their order only by slot.
pub const PIPELINE_ORDER_SETTING: &str = "cluster-pipeline-order";

/// A node of the cluster, as it last started.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// Its permanent id.
    pub node: NodeId,
    /// Its newest recorded incarnation; 0 before the first start is recorded.
    pub incarnation: Incarnation,
    /// The address for its peers.
    pub peer: Address,
    /// The address for Redis clients.
    pub resp: Address,
    /// The address for HTTP clients.
    pub http: Address,
}

/// The state that the metadata group replicates.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MetadataState {
    /// The cluster's permanent id.
    pub cluster: ClusterId,
    /// The key that signs session tokens. Secret: never printed.
    pub token_key: [u8; 32],
    /// All nodes, by id.
    pub members: BTreeMap<NodeId, Member>,
    /// The slots and the nodes of each shard.
    pub map: ShardMap,
    /// Settings of the whole cluster, by name.
    pub settings: BTreeMap<String, String>,
    /// The id that the next node gets; ids are never reused.
    pub next_node_id: NodeId,
    /// Membership changes since bootstrap, and the replicas of each group.
    #[serde(skip)]
    pub membership: Membership,
    /// The users. They are shared, because the state is copied often.
    #[serde(skip)]
    pub users: Arc<Users>,
    /// The regions of the nodes.
    #[serde(skip)]
    pub regions: Regions,
}

/// The part of the metadata that changes when nodes and replicas are added or removed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Membership {
    /// The replicas of each group, the metadata group included.
    pub groups: BTreeMap<GroupId, Placement>,
    /// The number that the next new replica gets; numbers are never reused.
    pub next_replica: ReplicaNumber,
    /// The data directory ids of the nodes that joined after bootstrap.
    pub newcomers: BTreeMap<NodeId, u128>,
    /// The zone of each node that has one.
    pub zones: BTreeMap<NodeId, String>,
    /// Nodes that get no new replicas and are handing over their own.
    pub draining: BTreeSet<NodeId>,
    /// Nodes that are removed and whose replicas are still being replaced.
    pub removed: BTreeSet<NodeId>,
}

impl Membership {
    /// The membership right after bootstrap.
    fn initial(members: &BTreeMap<NodeId, Member>, map: &ShardMap) -> Membership {
        let initial_replica = |node: &NodeId| ReplicaId::of(ReplicaNumber::INITIAL, *node);
        let metadata = members.keys().take(MAX_REPLICAS).map(initial_replica);
        let mut groups = BTreeMap::from([(GroupId::METADATA, Placement::initial(metadata))]);
        for placement in &map.shards {
            let replicas = placement.replicas.iter().map(initial_replica);
            groups.insert(placement.shard.group(), Placement::initial(replicas));
        }
        Membership { groups, next_replica: ReplicaNumber(1), ..Membership::default() }
    }

    /// Whether a group has or will get a replica on this node.
    pub fn has_replicas(&self, node: NodeId) -> bool {
        self.groups.values().any(|placement| placement.on(node).is_some() || placement.now.on(node).is_some())
    }
}

/// Why bytes cannot be decoded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DecodeError {
    /// Longer than the limit for this kind.
    TooLong,
    /// Written by a newer build.
    Version(u8),
    /// The bytes do not decode.
    Damaged,
    /// The decoded value violates an invariant.
    Broken(String),
}

impl fmt::Display for DecodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            DecodeError::TooLong => f.write_str("longer than the limit"),
            DecodeError::Version(version) => {
                write!(f, "format version {version} is newer than this build; upgrade this node")
            }
            DecodeError::Damaged => f.write_str("the data is damaged"),
            DecodeError::Broken(why) => f.write_str(why),
        }
    }
}

impl std::error::Error for DecodeError {}

impl Member {
    fn addresses(&self) -> [&Address; 3] {
        [&self.peer, &self.resp, &self.http]
    }
}

impl MetadataState {
    /// The initial state, which is the same on every initial member: node ids from 1 in peer
    /// address order, shards assigned by the set's pattern, epoch 1.
    ///
    /// # Panics
    /// If the set breaks its invariants ([`BootstrapSet::check`]).
    pub fn genesis(set: &BootstrapSet) -> MetadataState {
        set.check().unwrap_or_else(|why| panic!("invalid bootstrap set: {why}"));
        let members: BTreeMap<NodeId, Member> = set
            .members
            .iter()
            .zip(1..)
            .map(|(initial_member, number)| {
                let node = NodeId(number);
                let member = Member {
                    node,
                    incarnation: Incarnation(0),
                    peer: initial_member.peer.clone(),
                    resp: initial_member.resp.clone(),
                    http: initial_member.http.clone(),
                };
                (node, member)
            })
            .collect();
        let nodes: Vec<NodeId> = members.keys().copied().collect();
        let map = ShardMap::initial(&set.pattern, &nodes, set.replicas, set.shards);
        // Earlier releases cannot read such a set, so the cluster must never seem open to them.
        let protocol = (set.pattern == Pattern::Striped)
            .then(|| (PROTOCOL_SETTING.to_owned(), Versions::STRIPED_SHARDS.to_string()));
        MetadataState {
            cluster: set.cluster,
            token_key: set.token_key,
            settings: protocol.into_iter().collect(),
            next_node_id: NodeId(nodes.len() as u64 + 1),
            membership: Membership::initial(&members, &map),
            users: Arc::default(),
            regions: Regions::default(),
            map,
            members,
        }
    }

    /// The peer protocol version that the cluster uses. It never decreases.
    pub fn protocol(&self) -> u8 {
        let known = self.settings.get(PROTOCOL_SETTING).and_then(|version| version.parse().ok());
        known.unwrap_or(Versions::FIRST)
    }

    /// The version under which the cluster first served, or `Versions::FIRST` if that is not known.
    pub fn initial_protocol(&self) -> u8 {
        let known = self.settings.get(INITIAL_PROTOCOL_SETTING).and_then(|version| version.parse().ok());
        known.unwrap_or(Versions::FIRST)
    }

    /// The nodes that replicate the metadata group. Bootstrap chooses at most the first seven: more
    /// would slow its elections without adding safety.
    pub fn metadata_replicas(&self) -> Vec<NodeId> {
        let placement = self.membership.groups.get(&GroupId::METADATA);
        placement.into_iter().flat_map(|placement| placement.now.iter().map(ReplicaId::node)).collect()
    }

    /// The shard map with voters only.
    pub fn voting_map(&self) -> ShardMap {
        let mut map = self.map.clone();
        for placement in &mut map.shards {
            let group = self.membership.groups.get(&placement.shard.group());
            let learners = group.map_or(&[][..], |group| &group.now.learners);
            placement.replicas.retain(|node| learners.iter().all(|learner| learner.node() != *node));
        }
        map
    }

    /// Whether this node was a member and has been removed.
    pub fn is_former(&self, node: NodeId) -> bool {
        node.0 > 0 && node < self.next_node_id && !self.members.contains_key(&node)
    }

    /// Applies one change of the log.
    pub fn apply(&mut self, change: &Change) -> ChangeOutcome {
        match change {
            Change::MemberStarted { member } => self.member_started(member),
            Change::Setting { name, value } => self.set(name, value),
            Change::Settings(settings) => self.set_all(settings),
            Change::Admit { newcomer } => self.admit(newcomer),
            Change::Zone { node, zone } => self.set_zone(*node, zone),
            Change::Region { node, region } => self.set_region(*node, region),
            Change::Move { group, from, voters, learners } => self.begin_move(*group, from, voters, learners),
            Change::CancelMove { group, next } => self.cancel_move(*group, next),
            Change::Configured { group, at, replicas } => self.configured(*group, *at, replicas),
            Change::Drain { node, drains } => self.drain(*node, *drains),
            Change::Remove { node, force } => self.remove(*node, *force),
            Change::Recover { group, from, node } => self.recover(*group, from, *node),
            Change::Restore { state } => self.restore(state),
            Change::Users(change) => Arc::make_mut(&mut self.users).apply(change),
        }
    }

    fn member_started(&mut self, member: &Member) -> ChangeOutcome {
        let node = member.node;
        if member.addresses().iter().any(|address| address.check().is_err()) {
            return ChangeOutcome::Rejected(Rejection::BadAddress(node));
        }
        let Some(known) = self.members.get_mut(&node) else {
            return ChangeOutcome::Rejected(Rejection::UnknownNode(node));
        };
        if member.incarnation < known.incarnation {
            return ChangeOutcome::Rejected(Rejection::OldIncarnation { node, known: known.incarnation });
        }
        if known == member {
            return ChangeOutcome::Unchanged;
        }
        if member.incarnation == known.incarnation {
            return ChangeOutcome::Rejected(Rejection::DuplicateNode(node));
        }
        *known = member.clone();
        ChangeOutcome::Applied
    }

    /// Applies all settings, or none.
    fn set_all(&mut self, settings: &[(String, String)]) -> ChangeOutcome {
        let mut changed = self.clone();
        for (name, value) in settings {
            if let rejected @ ChangeOutcome::Rejected(_) = changed.set(name, value) {
                return rejected;
            }
        }
        if std::mem::replace(self, changed) == *self {
            ChangeOutcome::Unchanged
        } else {
            ChangeOutcome::Applied
        }
    }

    fn set(&mut self, name: &str, value: &str) -> ChangeOutcome {
        if name == crate::settings::REPLICAS && !self.has_legacy_replicas_setting() {
            return self.set_replicas(value);
        }
        // A delayed proposal must not lower the version. Up to 13, released replicas would apply
        // it.
        if name == PROTOCOL_SETTING && self.protocol() > 13 && value.parse().unwrap_or(0) < self.protocol() {
            return ChangeOutcome::Unchanged;
        }
        // A delayed proposal must not change the rules of a cluster that has begun to serve.
        if name == INITIAL_PROTOCOL_SETTING && self.protocol() >= Versions::PARTS {
            return ChangeOutcome::Unchanged;
        }
        if name == proto::log::migration::SETTING
            && !value.parse().is_ok_and(|next| self.migration().precedes(proto::log::migration::Stage(next)))
        {
            return ChangeOutcome::Unchanged;
        }
        if value.is_empty() {
            return match self.settings.remove(name) {
                Some(_) => ChangeOutcome::Applied,
                None => ChangeOutcome::Unchanged,
            };
        }
        let is_new = !self.settings.contains_key(name);
        if name.is_empty()
            || name.len() > MAX_SETTING_NAME_BYTES
            || value.len() > MAX_SETTING_VALUE_BYTES
            || (is_new && self.settings.len() >= MAX_SETTINGS)
        {
            return ChangeOutcome::Rejected(Rejection::SettingTooLarge);
        }
        let former = self.settings.insert(name.to_owned(), value.to_owned());
        if !self.has_legacy_member_list() {
            self.forget_removed();
        }
        if former.as_deref() == Some(value) { ChangeOutcome::Unchanged } else { ChangeOutcome::Applied }
    }

    /// The state's bytes: a version, then `postcard`. Equal states give equal bytes.
    pub fn encode(&self) -> Bytes {
        if self.regions != Regions::default() {
            encode(REGIONS_VERSION, &(self, &self.membership, &*self.users, &self.regions))
        } else if self.users.revision > 0 {
            encode(USERS_VERSION, &(self, &self.membership, &*self.users))
        } else if self.membership != Membership::initial(&self.members, &self.map) {
            encode(MEMBERSHIP_VERSION, &(self, &self.membership))
        } else {
            encode(INITIAL_VERSION, self)
        }
    }

    /// Decodes a state and checks its invariants. Never panics.
    pub fn decode(bytes: &[u8]) -> Result<MetadataState, DecodeError> {
        let (version, payload) = versioned(REGIONS_VERSION, bytes)?;
        let Ok((mut state, rest)) = postcard::take_from_bytes::<MetadataState>(payload) else {
            return Err(DecodeError::Damaged);
        };
        state.membership = match postcard::take_from_bytes::<Membership>(rest) {
            _ if version == INITIAL_VERSION && rest.is_empty() => {
                Membership::initial(&state.members, &state.map)
            }
            Ok((membership, [])) if version == MEMBERSHIP_VERSION => membership,
            Ok((membership, users)) if version == USERS_VERSION => {
                let Ok((users, [])) = postcard::take_from_bytes(users) else {
                    return Err(DecodeError::Damaged);
                };
                state.users = Arc::new(users);
                membership
            }
            Ok((membership, rest)) if version == REGIONS_VERSION => {
                let Ok(((users, regions), [])) = postcard::take_from_bytes(rest) else {
                    return Err(DecodeError::Damaged);
                };
                state.users = Arc::new(users);
                state.regions = regions;
                membership
            }
            _ => return Err(DecodeError::Damaged),
        };
        state.check().map_err(DecodeError::Broken)?;
        Ok(state)
    }

    fn check(&self) -> Result<(), String> {
        self.map.check()?;
        if self.members.is_empty() || self.members.len() > MAX_NODES {
            return Err(format!("{} members; expected 1 to {MAX_NODES}", self.members.len()));
        }
        for (&node, member) in &self.members {
            if member.node != node || node.0 == 0 || node >= self.next_node_id {
                return Err(format!("member {} is listed under id {node}", member.node));
            }
            for address in member.addresses() {
                address.check().map_err(|why| format!("node {node}: {why}"))?;
            }
        }
        // A node may have been removed just before a shard's leader reported the change that gave
        // it a replica.
        let is_unknown = |node: &&NodeId| !self.members.contains_key(node) && !self.is_former(**node);
        if let Some(unknown) = self.map.shards.iter().flat_map(|shard| &shard.replicas).find(is_unknown) {
            return Err(format!("the shard map lists node {unknown}, which was never a member"));
        }
        let long = |(name, value): (&String, &String)| {
            name.is_empty()
                || value.is_empty()
                || name.len() > MAX_SETTING_NAME_BYTES
                || value.len() > MAX_SETTING_VALUE_BYTES
        };
        if self.settings.len() > MAX_SETTINGS || self.settings.iter().any(long) {
            return Err(Rejection::SettingTooLarge.to_string());
        }
        if !self.users.is_within_limits() {
            return Err(Rejection::TooManyUsers.to_string());
        }
        if !self.regions.is_valid(|node| self.members.contains_key(&node)) {
            return Err("the regions are invalid".to_owned());
        }
        self.check_membership()
    }

    fn check_membership(&self) -> Result<(), String> {
        let Membership { groups, next_replica, newcomers, zones, draining, removed } = &self.membership;
        let shards = self.map.shards.iter().map(|placement| placement.shard.group());
        if !groups.keys().copied().eq(std::iter::once(GroupId::METADATA).chain(shards)) {
            return Err("the listed groups do not match the shard map".to_owned());
        }
        for (group, placement) in groups {
            for replicas in [Some(&placement.now), placement.next.as_ref()].into_iter().flatten() {
                let is_valid = |replica: ReplicaId| {
                    let node = replica.node();
                    let is_known = self.members.contains_key(&node) || self.is_former(node);
                    is_known && replica.number() < *next_replica
                };
                if !is_valid_set(replicas) || !replicas.iter().all(is_valid) {
                    return Err(format!("group {group} has an invalid configuration"));
                }
            }
        }
        let mut named = newcomers.keys().chain(zones.keys()).chain(draining).chain(removed);
        match named.find(|node| !self.members.contains_key(node)) {
            Some(node) => Err(format!("node {node} is not a member")),
            None if zones.values().any(|zone| zone.len() > MAX_ZONE_BYTES) => {
                Err(Rejection::ZoneTooLong.to_string())
            }
            None => Ok(()),
        }
    }
}

/// Whether a configuration is valid: 1 to `MAX_REPLICAS` voters, and each replica on its own node.
pub(crate) fn is_valid_set(replicas: &ReplicaSet) -> bool {
    let nodes: BTreeSet<NodeId> = replicas.iter().map(ReplicaId::node).collect();
    let count = replicas.voters.len() + replicas.learners.len();
    !replicas.voters.is_empty() && replicas.voters.len() <= MAX_REPLICAS && nodes.len() == count
}

impl fmt::Debug for MetadataState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MetadataState")
            .field("cluster", &self.cluster)
            .field("members", &self.members)
            .field("map", &self.map)
            .field("settings", &self.settings)
            .field("next_node_id", &self.next_node_id)
            .field("membership", &self.membership)
            .field("regions", &self.regions)
            .finish_non_exhaustive()
    }
}

pub(crate) fn encode<T: Serialize>(version: u8, value: &T) -> Bytes {
    let mut out = vec![version];
    postcard::to_extend(value, &mut out).expect("writing to memory cannot fail");
    out.into()
}

pub(crate) fn decode<'a, T: Deserialize<'a>>(version: u8, bytes: &'a [u8]) -> Result<T, DecodeError> {
    let (found, payload) = versioned(version, bytes)?;
    match postcard::take_from_bytes(payload) {
        Ok((value, [])) if found == version => Ok(value),
        _ => Err(DecodeError::Damaged),
    }
}

/// Splits encoded bytes into the version and the payload.
fn versioned(newest: u8, bytes: &[u8]) -> Result<(u8, &[u8]), DecodeError> {
    if bytes.len() > MAX_METADATA_BYTES {
        return Err(DecodeError::TooLong);
    }
    let (&found, payload) = bytes.split_first().ok_or(DecodeError::Damaged)?;
    if found > newest { Err(DecodeError::Version(found)) } else { Ok((found, payload)) }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::bootstrap::BootstrapNode;

    fn set(ports: &[u16], replicas: u32) -> BootstrapSet {
        let bootstrap_node = |port: &u16| BootstrapNode {
            id: u128::from(*port) << 70 | 5,
            peer: Address::new("127.0.0.1", *port),
            resp: Address::new("127.0.0.1", port + 1_000),
            http: Address::new("127.0.0.1", port + 2_000),
        };
        BootstrapSet {
            cluster: ClusterId([7; 16]),
            token_key: [9; 32],
            members: ports.iter().map(bootstrap_node).collect(),
            replicas,
            shards: 32,
            pattern: Pattern::Ring,
        }
    }

    pub(crate) fn state() -> MetadataState {
        MetadataState::genesis(&set(&[999, 7_201, 7_202], 3))
    }

    fn started(state: &MetadataState, node: u64, incarnation: u64) -> Member {
        Member { incarnation: Incarnation(incarnation), ..state.members[&NodeId(node)].clone() }
    }

    #[test]
    fn ids_follow_ports_and_the_first_map_is_even() {
        let state = state();
        assert_eq!(state.members[&NodeId(1)].peer, Address::new("127.0.0.1", 999));
        assert_eq!(state.members[&NodeId(3)].peer, Address::new("127.0.0.1", 7_202));
        assert_eq!((state.next_node_id, state.map.epoch, state.map.shards.len()), (NodeId(4), 1, 32));
        assert_eq!(state.metadata_replicas(), [NodeId(1), NodeId(2), NodeId(3)]);
        let alone = MetadataState::genesis(&set(&[1], 3));
        assert_eq!((alone.map.replication_factor, alone.map.shards[0].replicas.len()), (3, 1));
        let nine = MetadataState::genesis(&set(&[1, 2, 3, 4, 5, 6, 7, 8, 9], 3));
        assert_eq!(nine.metadata_replicas().len(), MAX_REPLICAS);
    }

    #[test]
    fn an_incarnation_is_registered_once_and_an_older_one_rejected() {
        let mut state = state();
        let mut member = started(&state, 2, 5);
        member.resp = Address::new("elsewhere", 7);
        let change = Change::MemberStarted { member: member.clone() };
        assert_eq!(state.apply(&change), ChangeOutcome::Applied);
        assert_eq!(state.apply(&change), ChangeOutcome::Unchanged);
        assert_eq!(state.members[&NodeId(2)], member);
        let before = state.clone();
        let mut older = member.clone();
        older.incarnation = Incarnation(4);
        let rejection = Rejection::OldIncarnation { node: NodeId(2), known: Incarnation(5) };
        assert_eq!(state.apply(&Change::MemberStarted { member: older }), ChangeOutcome::Rejected(rejection));
        let mut twin = member.clone();
        twin.http.port += 1;
        assert_eq!(
            state.apply(&Change::MemberStarted { member: twin }),
            ChangeOutcome::Rejected(Rejection::DuplicateNode(NodeId(2)))
        );
        let unknown = Member { node: NodeId(4), ..member.clone() };
        assert_eq!(
            state.apply(&Change::MemberStarted { member: unknown }),
            ChangeOutcome::Rejected(Rejection::UnknownNode(NodeId(4)))
        );
        let nowhere = Member { incarnation: Incarnation(9), peer: Address::new("", 1), ..member };
        assert_eq!(
            state.apply(&Change::MemberStarted { member: nowhere }),
            ChangeOutcome::Rejected(Rejection::BadAddress(NodeId(2)))
        );
        assert_eq!(state, before);
    }

    #[test]
    fn settings_are_kept_replaced_removed_and_bounded() {
        let mut state = state();
        let set =
            |name: &str, value: &str| Change::Setting { name: name.to_owned(), value: value.to_owned() };
        assert_eq!(state.apply(&set("a", "1")), ChangeOutcome::Applied);
        assert_eq!(state.apply(&set("a", "1")), ChangeOutcome::Unchanged);
        assert_eq!(state.apply(&set("a", "2")), ChangeOutcome::Applied);
        assert_eq!(state.apply(&set("a", "")), ChangeOutcome::Applied);
        assert_eq!(state.apply(&set("a", "")), ChangeOutcome::Unchanged);
        let rejected = ChangeOutcome::Rejected(Rejection::SettingTooLarge);
        assert_eq!(state.apply(&set("", "1")), rejected);
        assert_eq!(state.apply(&set("a", &"v".repeat(MAX_SETTING_VALUE_BYTES + 1))), rejected);
        for number in 0..MAX_SETTINGS {
            assert_eq!(state.apply(&set(&format!("s{number}"), "1")), ChangeOutcome::Applied);
        }
        assert_eq!(state.apply(&set("one too many", "1")), rejected);
        assert_eq!(state.apply(&set("s0", "2")), ChangeOutcome::Applied);
        assert_eq!(MetadataState::decode(&state.encode()).unwrap(), state);
    }

    #[test]
    fn a_delayed_proposal_does_not_lower_the_protocol_version() {
        let mut state = state();
        let set =
            |version: u8| Change::Setting { name: PROTOCOL_SETTING.to_owned(), value: version.to_string() };
        assert_eq!(state.apply(&set(14)), ChangeOutcome::Applied);
        assert_eq!(state.apply(&set(13)), ChangeOutcome::Unchanged);
        assert_eq!(state.protocol(), 14);
    }

    #[test]
    fn a_removed_node_that_an_earlier_version_kept_as_a_member_is_dropped_by_the_upgrade() {
        let mut state = MetadataState::genesis(&set(&[1, 2, 3, 4, 5, 6, 7, 8], 3));
        let node = NodeId(8);
        state.membership.groups.retain(|_, placement| placement.on(node).is_none());
        state.membership.removed.insert(node);
        for (version, is_member) in [(Versions::FORGETS_REMOVED - 1, true), (Versions::OURS.oldest, false)] {
            state.apply(&Change::Setting { name: PROTOCOL_SETTING.to_owned(), value: version.to_string() });
            assert_eq!(state.members.contains_key(&node), is_member, "version {version}");
        }
    }

    #[test]
    fn encodings_round_trip_and_corrupt_ones_are_rejected() {
        let mut state = state();
        state.apply(&Change::Setting { name: "x".to_owned(), value: "y".to_owned() });
        let bytes = state.encode();
        assert_eq!(MetadataState::decode(&bytes), Ok(state.clone()));
        assert_eq!(MetadataState::decode(&[]), Err(DecodeError::Damaged));
        assert_eq!(MetadataState::decode(&[9]), Err(DecodeError::Version(9)));
        assert_eq!(MetadataState::decode(&vec![1; MAX_METADATA_BYTES + 1]), Err(DecodeError::TooLong));
        for cut in 1..bytes.len() {
            assert!(MetadataState::decode(&bytes[..cut]).is_err());
        }
        for at in 0..bytes.len() {
            for flip in [0x01, 0x80, 0xff] {
                let mut bytes = bytes.to_vec();
                bytes[at] ^= flip;
                if let Ok(state) = MetadataState::decode(&bytes) {
                    state.check().unwrap();
                }
            }
        }
        state.map.shards[0].replicas[0] = NodeId(8);
        std::assert_matches!(MetadataState::decode(&state.encode()), Err(DecodeError::Broken(_)));
        let change = Change::MemberStarted { member: started(&state, 1, 3) };
        assert_eq!(Change::decode(&change.encode()), Ok(change));
        assert_eq!(Change::decode(&[1, 7]), Err(DecodeError::Damaged));
    }

    #[test]
    fn the_token_key_is_never_printed() {
        let printed = format!("{:?} {:?}", state(), set(&[1], 1));
        assert!(!printed.contains("9, 9, 9") && !printed.contains("token_key"), "{printed}");
    }
}
