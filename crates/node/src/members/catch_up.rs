//! Decides when a node has caught up since its start, so that another node may be stopped.
//!
//! A follower cannot tell from Raft's messages how far behind it is: a heartbeat carries no commit
//! index beyond the follower's own log, and a snapshot may wait for its turn. So each worker asks,
//! in *rounds*. It sends a linearizable read without keys to the leader of each of its shards. The
//! reply has the timestamp of the leader's last applied entry, which is the replica's *target*. For
//! the cluster metadata, the target is the index that its leader announces.
//!
//! A round ends when every replica has reached its target and no vote is missing (`takeover`).
//! Writes continue meanwhile, so the node is then behind by at most the round's duration. It has
//! caught up after a short round. The allowance grows with each round: a slow link only delays
//! readiness, but a node that falls further and further behind never becomes ready.
//!
//! A group without a leader has nothing to catch up with. The node waits `MAX_LEADER_WAIT_MS` for
//! an election, and then goes on without that group.
//!
//! Invariant: a node that has caught up stays so until it restarts.

use crate::Core;
use crate::limits::MAX_LEADER_WAIT_MS;
use maps::SmallMap;
use proto::hlc::Timestamp;
use proto::ids::{GroupId, NodeId};
use proto::ops::{KeyRead, Read};
use proto::outcome::Outcome;
use proto::peer::{Message, ReadRequirement};
use proto::tentative::Dots;
use proto::time::Mono;
use std::time::Duration;
use worker::limits::DEFAULT_DEADLINE_MS;

/// The n-th round is short if it takes at most n times this.
const SHORT_ROUND: Duration = Duration::from_secs(1);
/// The IDs of the reads for targets start here, far above those of the coordinator. The other bits
/// hold the round and the group.
pub(crate) const FIRST_READ_ID: u64 = 1 << 63;

/// The progress of one worker's replicas since the node started.
#[derive(Debug, Default)]
pub(crate) struct CatchUp {
    /// The number of the current round, and its start. `None` before the first.
    round: Option<(u32, Mono)>,
    /// The targets that leaders have returned in this round.
    targets: SmallMap<GroupId, Timestamp>,
    /// Since when each group has been without a reachable leader.
    leaderless_since: SmallMap<GroupId, Mono>,
    /// The number of this worker's groups that the round waits for.
    awaited: usize,
    is_complete: bool,
}

impl CatchUp {
    pub(crate) fn is_complete(&self) -> bool {
        self.is_complete
    }

    pub(crate) fn awaited(&self) -> usize {
        self.awaited
    }

    fn begin_round(&mut self, now: Mono) {
        self.round = Some((self.round.map_or(1, |(number, _)| number + 1), now));
        self.targets.clear();
    }

    fn is_round_short(&self, now: Mono) -> bool {
        self.round.is_some_and(|(number, began)| now - began <= SHORT_ROUND * number)
    }

    fn read_id(&self, group: GroupId) -> u64 {
        FIRST_READ_ID | u64::from(self.round.map_or(0, |(number, _)| number)) << 32 | u64::from(group.0)
    }

    /// Records whether a group has a leader. Returns whether the wait for one is over.
    fn gives_up_on(&mut self, group: GroupId, has_leader: bool, now: Mono) -> bool {
        if has_leader {
            self.leaderless_since.remove(&group);
            return false;
        }
        now - *self.leaderless_since.entry(group).or_insert(now) >= Duration::from_millis(MAX_LEADER_WAIT_MS)
    }
}

impl Core {
    /// Whether the node has caught up since its start. Ask the first worker.
    pub fn has_caught_up(&self) -> bool {
        self.replica_changes.catch_up.is_complete
            && self.cores[1..].iter().all(|core| core.report.has_caught_up)
    }

    /// The number of groups in which the node has yet to catch up. Ask the first worker.
    pub fn catching_up(&self) -> usize {
        let siblings: usize = self.cores[1..].iter().map(|core| core.report.catching_up).sum();
        self.replica_changes.catch_up.awaited + siblings
    }

    /// Advances the current round. Runs with each announcement.
    pub(crate) fn check_catch_up(&mut self) {
        let now = self.now.mono;
        while !self.replica_changes.catch_up.is_complete {
            if self.replica_changes.catch_up.round.is_some() {
                let awaited = self.poll_groups();
                let catch_up = &mut self.replica_changes.catch_up;
                catch_up.awaited = awaited.iter().filter(|id| self.layout.has(**id)).count();
                if !awaited.is_empty() {
                    return;
                }
                if catch_up.is_round_short(now) {
                    *catch_up = CatchUp { is_complete: true, ..CatchUp::default() };
                    return;
                }
            }
            self.replica_changes.catch_up.begin_round(now);
        }
    }

    /// Asks for the missing targets, and returns the groups that the round waits for. Every worker
    /// waits for the metadata, which determines its replicas.
    fn poll_groups(&mut self) -> Vec<GroupId> {
        let now = self.now.mono;
        let has_planner = self.reachable_leader(GroupId::METADATA).is_some();
        // Only the leader of the metadata group moves votes.
        let can_get_votes = !self.replica_changes.catch_up.gives_up_on(GroupId::METADATA, has_planner, now);
        let mut awaited = Vec::new();
        for id in self.metadata.membership.groups.keys().copied().collect::<Vec<_>>() {
            let lacks_vote = can_get_votes && self.replica_changes.takeover.lacks_vote(id);
            if !lacks_vote && id != GroupId::METADATA && !self.is_listed_in(id) {
                continue;
            }
            let leader = self.reachable_leader(id);
            if !self.replica_changes.catch_up.gives_up_on(id, leader.is_some(), now)
                && (lacks_vote || !leader.is_some_and(|leader| self.poll_replica(id, leader)))
            {
                awaited.push(id);
            }
        }
        awaited
    }

    /// Whether a group's current configuration has a replica of this worker that was not deleted.
    fn is_listed_in(&self, id: GroupId) -> bool {
        let listed = self.metadata.membership.groups[&id].now.on(self.me);
        self.layout.has(id)
            && listed.is_some_and(|replica| self.log.gone(id).is_none_or(|gone| replica > gone))
    }

    fn reachable_leader(&self, id: GroupId) -> Option<NodeId> {
        let leads = match self.groups.get(&id) {
            Some(group) => group.view().leads,
            // No message reports that another worker has stopped leading.
            None => {
                !self.layout.has(id)
                    && self.routing.group_leader(id).is_some_and(|(_, leader)| leader == self.me)
                    && self.reaches_majority()
            }
        };
        if leads { Some(self.me) } else { self.announced_leader(id).map(|(leader, _)| leader) }
    }

    /// Whether this worker has reached its target in a group. Asks the leader if it has none.
    fn poll_replica(&mut self, id: GroupId, leader: NodeId) -> bool {
        let (group, catch_up) = (self.groups.get(&id), &self.replica_changes.catch_up);
        if leader == self.me {
            return group.is_none_or(|group| group.view().serves);
        }
        if id == GroupId::METADATA {
            return self.announced_leader(id).is_some_and(|(_, announce)| {
                self.metadata_index >= announce.metadata
                    && (!self.is_listed_in(id)
                        || group.is_some_and(|group| group.applied() >= announce.metadata))
            });
        }
        // A replica that is being rebuilt asks once it has its snapshot.
        let Some(group) = group else { return false };
        if let Some(target) = catch_up.targets.get(&id) {
            return group.machine.last() >= *target;
        }
        let read = Message::ForwardRead {
            group: id,
            id: catch_up.read_id(id),
            incarnation: self.config.identity.incarnation,
            demand: ReadRequirement::Everything { after_write: 0, dots: Dots::NONE },
            deadline_ms: DEFAULT_DEADLINE_MS,
            read: Read::Key(KeyRead::Exists { keys: Vec::new() }),
        };
        self.outbox.send(leader, read);
        false
    }

    /// Handles a leader's reply to the read for a target.
    #[cold]
    pub(crate) fn target_received(&mut self, reply: &Message) {
        let Message::ReadReply { incarnation, id, outcome: Outcome::Done { certificate, .. }, .. } = *reply
        else {
            return;
        };
        let group = GroupId(id as u32);
        let catch_up = &mut self.replica_changes.catch_up;
        if incarnation == self.config.identity.incarnation
            && id == catch_up.read_id(group)
            && self.groups.contains_key(&group)
        {
            catch_up.targets.entry(group).or_insert(certificate.as_of);
        }
    }
}
