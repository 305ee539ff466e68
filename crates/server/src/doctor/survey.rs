//! The statuses of a cluster's members, collected for the checks. It does no I/O.
//!
//! Statuses are taken at different moments, so on a busy cluster some replica always seems to be
//! behind. If one does, the caller waits [`CATCH_UP`] and collects a second survey. A replica lags
//! only if it then still lacks entries that were committed during the first.

use super::group_id::GroupId;
use proto::status::Status;
use std::collections::BTreeMap;
use std::time::Duration;

/// How long replicas get to apply what was committed when the first survey was taken.
pub const CATCH_UP: Duration = Duration::from_millis(500);

/// The statuses of the members, and the reasons why some are missing.
#[derive(Clone, Debug)]
pub struct Survey {
    first: u64,
    pub(super) statuses: BTreeMap<u64, Status>,
    pub(super) errors: BTreeMap<u64, String>,
    /// The commit indexes of the earlier survey, if this is the second.
    earlier: Option<BTreeMap<GroupId, u64>>,
}

/// A group as the first node sees it.
#[derive(Debug)]
pub(super) struct Group {
    pub id: GroupId,
    pub voters: Vec<u64>,
    pub leader: Option<u64>,
}

impl Survey {
    /// Begins with the JSON status of one node. Its view of members and placement is the basis.
    ///
    /// # Errors
    /// The bytes are not a status.
    pub fn new(json: &[u8]) -> Result<Survey, String> {
        parse(json).map(Survey::of)
    }

    pub(super) fn of(status: Status) -> Survey {
        let first = status.node;
        Survey { first, statuses: [(first, status)].into(), errors: BTreeMap::new(), earlier: None }
    }

    /// The other members that are up, whose statuses the checks need.
    pub fn others(&self) -> Vec<u64> {
        let others = self.first().nodes.iter().filter(|member| member.id != self.first && member.is_up());
        others.map(|member| member.id).collect()
    }

    /// Adds the JSON status of a member, or the reason why there is none.
    pub fn add(&mut self, node: u64, json: Result<&[u8], String>) {
        match json.and_then(parse) {
            Ok(status) if status.node == node && status.cluster == self.first().cluster => {
                self.statuses.insert(node, status);
            }
            Ok(_) => drop(self.errors.insert(node, "a different node replied".to_owned())),
            Err(why) => drop(self.errors.insert(node, why)),
        }
    }

    /// Whether a replica seems to be behind, and a second survey must decide.
    pub fn needs_second(&self) -> bool {
        self.earlier.is_none() && !self.lagging().is_empty()
    }

    /// Makes this the second survey.
    pub fn follow(&mut self, earlier: &Survey) {
        self.earlier = Some(earlier.committed());
    }

    pub(super) fn first(&self) -> &Status {
        &self.statuses[&self.first]
    }

    fn committed(&self) -> BTreeMap<GroupId, u64> {
        let newest = |group: GroupId| {
            let replicas = self.statuses.values().filter_map(|status| group.replica_in(status));
            Some((group, replicas.map(|replica| replica.committed).max()?))
        };
        GroupId::all(self.first()).filter_map(newest).collect()
    }

    /// For each node with voting replicas that are behind: their groups, and the entries they lack.
    pub(super) fn lagging(&self) -> BTreeMap<u64, Vec<(GroupId, u64)>> {
        let committed = self.earlier.clone().unwrap_or_else(|| self.committed());
        let mut lagging: BTreeMap<u64, Vec<_>> = BTreeMap::new();
        for group in self.groups() {
            let inspected = group.voters.iter().filter_map(|voter| self.statuses.get(voter));
            for status in inspected.filter(|status| !group.id.is_rebuilding_in(status)) {
                let applied = group.id.replica_in(status).map_or(0, |replica| replica.applied);
                let missing = committed.get(&group.id).map_or(0, |index| index.saturating_sub(applied));
                if missing > 0 {
                    lagging.entry(status.node).or_default().push((group.id, missing));
                }
            }
        }
        lagging
    }

    /// All shards, then the metadata group.
    pub(super) fn groups(&self) -> Vec<Group> {
        let shards = self.first().shards.iter().enumerate().map(|(number, shard)| Group {
            id: GroupId::Shard(number),
            voters: voters(&shard.replicas, &shard.learners),
            leader: shard.leader,
        });
        shards.chain([self.metadata_group()]).collect()
    }

    fn metadata_group(&self) -> Group {
        let placement = &self.first().metadata_placement;
        let voters = voters(&placement.replicas, &placement.learners);
        Group { id: GroupId::Metadata, voters, leader: placement.leader }
    }
}

fn parse(json: &[u8]) -> Result<Status, String> {
    serde_json::from_slice(json).map_err(|error| format!("the status cannot be parsed: {error}"))
}

fn voters(replicas: &[u64], learners: &[u64]) -> Vec<u64> {
    replicas.iter().filter(|node| !learners.contains(node)).copied().collect()
}
