//! The configuration changes that reduce a group to one replica in a forced recovery.
//!
//! No leader proposes these. A node writes them to its log at startup, after permanent quorum loss.

use super::Reconfiguration;
use super::translate::{configuration_change, reconfiguration};
use bytes::Bytes;
use proto::ids::ReplicaId;
use proto::peer::{Configuration, ConsensusEntry};
use protobuf::Message as _;
use std::collections::BTreeSet;

/// The changes, in order, that leave only `replica` in the group, whatever configuration is active
/// after these entries.
pub fn sole_voter_changes(
    replica: ReplicaId,
    point: &Configuration,
    entries: &[ConsensusEntry],
) -> [Bytes; 3] {
    let changed = entries.iter().filter_map(configuration_change);
    let changed = changed.flat_map(|change| change.changes.into_iter().map(|single| single.node_id));
    let named = [&point.voters, &point.voters_outgoing, &point.learners, &point.learners_next];
    let others: BTreeSet<ReplicaId> =
        named.into_iter().flatten().copied().chain(changed.map(ReplicaId)).collect();
    let others = others.into_iter().filter(|other| *other != replica).map(Reconfiguration::Remove);
    let steps: Vec<Reconfiguration> =
        std::iter::once(Reconfiguration::AddVoter(replica)).chain(others).collect();
    // The first change has no effect unless the configuration is joint.
    [(&[][..], false), (&steps[..], true), (&[][..], false)].map(|(steps, is_joint)| {
        let change = reconfiguration(steps, is_joint);
        Bytes::from(change.write_to_bytes().expect("writing to memory cannot fail"))
    })
}
