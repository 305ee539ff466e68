//! A leader with holders commits what Raft would commit on a network that delays acknowledgements
//! until every holder has their entries: no more, and no less.

use crate::group::Group;
use bytes::Bytes;
use instruments::fast_paths::{FastPath, FastPaths};
use proto::ids::{LogIndex, ReplicaId};
use proto::peer::ConsensusKind;
use std::collections::BTreeMap;

/// What the leader has been told, and what follows from it.
#[derive(Default)]
struct Model {
    acknowledged: BTreeMap<ReplicaId, LogIndex>,
    receipts: BTreeMap<ReplicaId, LogIndex>,
}

impl Model {
    fn has(&self, follower: ReplicaId) -> LogIndex {
        self.acknowledged[&follower].max(self.receipts.get(&follower).copied().unwrap_or_default())
    }

    /// The leader's own log is always durable, so two of its four followers complete a quorum.
    fn committed(&self) -> LogIndex {
        let mut acknowledged: Vec<LogIndex> = self.acknowledged.values().copied().collect();
        acknowledged.sort();
        self.receipts.keys().map(|holder| self.has(*holder)).fold(acknowledged[2], LogIndex::min)
    }
}

/// Returns how often an acknowledgement was waiting.
fn compare(seed: u64, fast_paths: FastPaths) -> usize {
    let mut draws = 0_u64;
    let mut below = |limit: usize| {
        draws += 1;
        xxhash_rust::xxh3::xxh3_64_with_seed(&draws.to_le_bytes(), seed) as usize % limit
    };
    let mut group = Group::new(5, fast_paths);
    let leader = group.elect();
    let followers: Vec<ReplicaId> = (1..=5).map(ReplicaId).filter(|id| *id != leader).collect();
    let last = group.replica(leader).view().last;
    let mut model =
        Model { acknowledged: followers.iter().map(|id| (*id, last)).collect(), ..Model::default() };
    let mut waits = 0;
    for step in 0..600 {
        let follower = followers[below(4)];
        match below(20) {
            0 | 1 => assert!(group.replica(leader).propose([Bytes::from_static(b"entry")])),
            2 => {
                model.receipts.remove(&follower);
                group.replica(leader).remove_holder(follower);
            }
            3..6 => {
                let receipt = group.replica(follower).view().last;
                if model.receipts.contains_key(&follower)
                    || model.acknowledged.values().all(|it| *it <= receipt)
                {
                    model.receipts.insert(follower, receipt);
                    group.replica(leader).set_holder(follower, receipt);
                }
            }
            _ if group.messages.is_empty() => {}
            _ => {
                let (from, to, message) = group.messages.remove(below(group.messages.len().min(6)));
                if message.kind == ConsensusKind::AppendResponse && !message.reject {
                    model.acknowledged.entry(from).and_modify(|known| *known = message.index.max(*known));
                }
                group.replica(to).step(from, message).expect("a replica sent it");
                while group.work(to, true).is_some() {}
            }
        }
        while group.work(leader, true).is_some() {}
        let replica = group.replica(leader);
        assert_eq!(replica.view().committed, model.committed(), "seed {seed}, step {step}");
        waits += usize::from(replica.holds_back_acknowledgements());
    }
    waits
}

#[test]
fn a_leader_commits_exactly_what_a_quorum_has_acknowledged_and_every_holder_has() {
    for fast_paths in [FastPaths::default(), FastPaths::default().without(FastPath::SteadyReplication)] {
        let waits: usize = (0..30).map(|seed| compare(seed, fast_paths)).sum();
        assert!(waits > 500, "acknowledgements have waited in only {waits} steps");
    }
}
