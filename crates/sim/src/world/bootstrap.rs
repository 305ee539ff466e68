//! Bootstraps a simulated cluster, and prepares a node for each start.
//!
//! Either the bootstrap set is prepared in advance, or the nodes agree on one by messages, subject
//! to all network faults. In both cases a node starts as under the real driver: read the identity
//! from the data directory, increment the incarnation, write the identity back, and start the core.
//!
//! Invariant: node number `n` (from 0) has the address `node-n`, so bootstrap assigns it the id `n
//! + 1`.

use crate::params::Params;
use crate::world::random::Random;
use metadata::Address;
use metadata::bootstrap::{
    BootstrapNode, BootstrapOptions, BootstrapSet, Pattern, ProposedIdentity, StoredBootstrap,
};
use metadata::state::Member;
use proto::ids::{ClusterId, Incarnation, NodeId};
use storage::disk::{Disk, DiskError};
use storage::identity::Identity;

/// The file in which an initial member stores the set that it has confirmed. File names determine
/// the order of random draws in a crash, so changing this one changes every seed.
const BOOTSTRAP_FILE: &str = "founding";
const BOOTSTRAP_TEMPORARY_FILE: &str = "founding.tmp";

/// The peer address of a node.
pub fn peer_address(node: usize) -> Address {
    Address::new(format!("node-{node}"), 7_201)
}

/// The node that has this address.
pub fn node_at(address: &Address) -> Option<usize> {
    address.host.strip_prefix("node-")?.parse().ok()
}

/// A node as an initial member.
pub fn initial_member(node: usize) -> BootstrapNode {
    BootstrapNode {
        id: 1_000 + node as u128,
        peer: peer_address(node),
        resp: Address::new(format!("node-{node}"), 7_001),
        http: Address::new(format!("node-{node}"), 7_101),
    }
}

/// The prepared bootstrap set, for runs that do not bootstrap by messages.
pub fn ready_set(params: &Params) -> BootstrapSet {
    BootstrapSet {
        cluster: ClusterId(u128::from(params.seed).to_le_bytes()),
        token_key: [7; 32],
        members: (0..params.initial_members()).map(initial_member).collect(),
        replicas: params.replicas as u32,
        shards: params.shards,
        pattern: Pattern::choose(params.initial_members(), params.replicas as u32),
    }
}

/// The bootstrap settings of an initial member: the addresses of all nodes, or only of the first.
pub fn wanted(params: &Params, random: &mut Random) -> BootstrapOptions {
    let known = if random.chance(1, 2) { params.initial_members() } else { 1 };
    BootstrapOptions {
        expect: params.initial_members(),
        join: (0..known).map(peer_address).collect(),
        replicas: params.replicas as u32,
        shards: params.shards,
        restore: None,
    }
}

/// The random values that an initial member draws at startup.
pub fn drawn(random: &mut Random) -> ProposedIdentity {
    let mut cluster = [0; 16];
    cluster[..8].copy_from_slice(&random.bits().to_le_bytes());
    ProposedIdentity { cluster: ClusterId(cluster), token_key: [9; 32] }
}

/// The stored bootstrap record, if there is one.
pub fn load_stored(disk: &mut dyn Disk) -> Option<StoredBootstrap> {
    let length = disk.len_bytes(BOOTSTRAP_FILE).expect("a simulated disk reads")?;
    let bytes = disk.read(BOOTSTRAP_FILE, 0, length).expect("a simulated disk reads");
    Some(StoredBootstrap::decode(&bytes).expect("a renamed file is complete"))
}

/// Durably stores the bootstrap record.
///
/// # Errors
/// The disk failed.
pub fn store(disk: &mut dyn Disk, stored: &StoredBootstrap) -> Result<(), DiskError> {
    disk.create(BOOTSTRAP_TEMPORARY_FILE, 0)?;
    disk.write(BOOTSTRAP_TEMPORARY_FILE, 0, &stored.encode())?;
    disk.sync(BOOTSTRAP_TEMPORARY_FILE)?;
    disk.rename(BOOTSTRAP_TEMPORARY_FILE, BOOTSTRAP_FILE)
}

/// Increments and stores the identity of a bootstrapped node for its next start. `None` if the node
/// has not bootstrapped yet.
///
/// # Errors
/// The identity cannot be read or written. Unless the disk is full, that is a safety failure,
/// because only crashes have affected the disk.
pub fn next_start(
    disk: &mut dyn Disk,
    node: usize,
    ready: Option<&BootstrapSet>,
) -> Result<Option<(Identity, BootstrapSet)>, String> {
    let found = storage::identity::load(disk).map_err(|error| error.to_string())?;
    let (mut identity, set) = match (found, ready) {
        (Some(identity), _) => {
            let stored =
                StoredBootstrap::decode(&identity.bootstrap_record).map_err(|error| error.to_string())?;
            (identity, stored.set)
        }
        (None, Some(set)) => {
            let node = set
                .node_id_of(initial_member(node).id)
                .ok_or("an initial member is missing from its bootstrap set")?;
            let bootstrap_record = StoredBootstrap { set: set.clone(), bootstrapped: true }.encode();
            let fresh = Identity {
                cluster: set.cluster,
                node,
                incarnation: Incarnation(0),
                cores: 1,
                bootstrap_record,
            };
            (fresh, set.clone())
        }
        (None, None) => return Ok(None),
    };
    identity.incarnation.0 += 1;
    storage::identity::store(disk, &identity).map_err(|error| error.to_string())?;
    Ok(Some((identity, set)))
}

/// A node's entry in the cluster metadata, for one incarnation.
pub fn member(node: usize, id: NodeId, incarnation: Incarnation) -> Member {
    let BootstrapNode { peer, resp, http, .. } = initial_member(node);
    Member { node: id, incarnation, peer, resp, http }
}
