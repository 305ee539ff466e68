//! Tracks which voters of a leaderless group wait to be rebuilt.
//!
//! Such a voter is reachable but cannot vote, so a forced recovery does not count it toward a
//! quorum. It repeats its request to all replicas of its group, and only those know about it.
//!
//! The table has at most one entry for each voter of each group.

use crate::Core;
use proto::ids::{GroupId, NodeId, ReplicaId};
use proto::time::Mono;
use std::collections::BTreeMap;
use std::time::Duration;

/// How long a request shows that its replica is waiting.
const REQUEST_LIFETIME: Duration = Duration::from_secs(5);

/// When each remote voter last asked to be rebuilt.
#[derive(Debug, Default)]
pub(crate) struct RebuildingPeers {
    requests: BTreeMap<GroupId, BTreeMap<ReplicaId, Mono>>,
}

impl Core {
    /// Records a remote replica's request to be rebuilt.
    pub(crate) fn note_rebuilding_peer(&mut self, id: GroupId, replica: ReplicaId) {
        let Some(placement) = self.metadata.membership.groups.get(&id) else { return };
        let requests = self.rebuilding_peers.requests.entry(id).or_default();
        requests.insert(replica, self.now.mono);
        requests.retain(|replica, _| placement.now.voters.contains(replica));
    }

    /// The nodes whose voter of this worker's group waits for a rebuild that no leader can serve.
    pub fn rebuilding_voters(&self, id: GroupId) -> Vec<NodeId> {
        let Some(placement) = self.metadata.membership.groups.get(&id) else { return Vec::new() };
        let is_led = match self.groups.get(&id) {
            Some(group) => group.view().leader.0 != 0,
            None => self.announced_leader(id).is_some(),
        };
        if is_led || placement.force_recovered().is_some() {
            return Vec::new();
        }
        let is_waiting = |voter: &&ReplicaId| {
            let asked = self.rebuilding_peers.requests.get(&id).and_then(|requests| requests.get(voter));
            asked.is_some_and(|asked| self.now.mono - *asked < REQUEST_LIFETIME)
                || self.rebuilding.awaiting_snapshot().any(|local| local == (id, **voter))
        };
        placement.now.voters.iter().filter(is_waiting).map(|voter| voter.node()).collect()
    }
}
