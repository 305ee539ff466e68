//! Decides when a node has caught up since its start, so that another node may be stopped.
//!
//! A follower cannot tell from Raft's messages how far behind it is: a heartbeat carries no commit
//! index beyond the follower's own log, and a snapshot may wait for its turn. So each worker asks,
//! in *rounds*. It sends a linearizable read without keys to the leader of each of its shards. The
//! reply has the timestamp of the leader's last applied entry, which is the replica's *target*. For
//! the cluster metadata, the target is the index that its leader announces.
//!
//! A round ends when every replica has reached its target and no vote is missing (see below).
//! Writes continue meanwhile, so the node is then behind by at most the round's duration. It has
//! caught up after a short round. The allowance grows with each round: a slow link only delays
//! readiness, but a node that falls further and further behind never becomes ready.
//!
//! A group without a leader has nothing to catch up with. The node waits `MAX_LEADER_WAIT_MS` for
//! an election, and then goes on without that group.
//!
//! Invariant: a node that has caught up stays so until it restarts.
//!
//! # Takeover
//!
//! Readiness of a node that replaces another: it is not ready until it votes in the groups that
//! depend on it. So a rollout that waits for readiness never stops the next node too early.
//!
//! A node waits for a vote in a group in two cases:
//!
//! * A silent member with this node's peer address still votes there (`metadata::moves` hands that
//!   vote over).
//! * The node joined the cluster, and since its start the group has had too few voters to tolerate
//!   a failure. This covers a predecessor that was removed first, and growth to three nodes.
//!
//! A vote counts when the metadata lists it and the local replica has left the joint
//! configuration. In the joint configuration the group would still need the old majority.

use crate::limits::MAX_LEADER_WAIT_MS;
use group::{Group, Replicas};
use maps::SmallMap;
use metadata::moves::is_paused;
use metadata::placement::Placement;
use proto::hlc::Timestamp;
use proto::ids::{GroupId, NodeId};
use proto::log::tentative::Dots;
use proto::ops::{KeyRead, Read};
use proto::peer::{Message, ReadRequirement};
use proto::request::outcome::Outcome;
use proto::time::Mono;
use std::time::Duration;
use worker::disk::SharedLog;
use worker::facts::Facts;
use worker::limits::DEFAULT_DEADLINE_MS;
use worker::network::Outbox;

/// The n-th round is short if it takes at most n times this.
const SHORT_ROUND: Duration = Duration::from_secs(1);
/// The IDs of the reads for targets start here, far above those of the coordinator. The other bits
/// hold the round and the group.
pub(crate) const FIRST_READ_ID: u64 = 1 << 63;
/// The smallest number of voters that tolerates a failure.
const TOLERANT_VOTERS: usize = 3;

/// The progress of one worker's replicas since the node started.
#[derive(Debug, Default)]
struct CatchUp {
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

/// The votes that the groups of one worker wait for.
#[derive(Debug, Default)]
struct Takeover {
    /// The time of the first count.
    started: Option<Mono>,
    /// The groups in which the last count found a vote missing.
    missing: Vec<GroupId>,
    /// Whether the last count found nothing to wait for, even if every silent member returned.
    is_complete: bool,
}

/// What one worker's groups wait for before the node is ready.
#[derive(Default)]
pub(crate) struct Readiness {
    catch_up: CatchUp,
    takeover: Takeover,
}

impl Readiness {
    /// Advances the current round. Runs with each announcement.
    pub(crate) fn check_catch_up(
        &mut self,
        facts: &Facts,
        replicas: &Replicas,
        log: &SharedLog,
        outbox: &mut Outbox,
    ) {
        let now = facts.now.mono;
        while !self.catch_up.is_complete {
            if self.catch_up.round.is_some() {
                let awaited = self.poll_groups(facts, replicas, log, outbox);
                let catch_up = &mut self.catch_up;
                catch_up.awaited = awaited.iter().filter(|id| facts.layout.has(**id)).count();
                if !awaited.is_empty() {
                    return;
                }
                if catch_up.is_round_short(now) {
                    *catch_up = CatchUp { is_complete: true, ..CatchUp::default() };
                    return;
                }
            }
            self.catch_up.begin_round(now);
        }
    }

    /// Asks for the missing targets, and returns the groups that the round waits for. Every worker
    /// waits for the metadata, which determines its replicas.
    fn poll_groups(
        &mut self,
        facts: &Facts,
        replicas: &Replicas,
        log: &SharedLog,
        outbox: &mut Outbox,
    ) -> Vec<GroupId> {
        let now = facts.now.mono;
        let has_planner = reachable_leader(facts, replicas, GroupId::METADATA).is_some();
        // Only the leader of the metadata group moves votes.
        let can_get_votes = !self.catch_up.gives_up_on(GroupId::METADATA, has_planner, now);
        let mut awaited = Vec::new();
        for id in facts.metadata.membership.groups.keys().copied().collect::<Vec<_>>() {
            let lacks_vote = can_get_votes && self.takeover.missing.contains(&id);
            if !lacks_vote && id != GroupId::METADATA && !is_listed_in(facts, log, id) {
                continue;
            }
            let leader = reachable_leader(facts, replicas, id);
            if !self.catch_up.gives_up_on(id, leader.is_some(), now)
                && (lacks_vote
                    || !leader
                        .is_some_and(|leader| self.poll_replica(facts, replicas, log, outbox, id, leader)))
            {
                awaited.push(id);
            }
        }
        awaited
    }

    /// Whether this worker has reached its target in a group. Asks the leader if it has none.
    fn poll_replica(
        &self,
        facts: &Facts,
        replicas: &Replicas,
        log: &SharedLog,
        outbox: &mut Outbox,
        id: GroupId,
        leader: NodeId,
    ) -> bool {
        let group = replicas.groups.get(&id);
        let catch_up = &self.catch_up;
        if leader == facts.me {
            return group.is_none_or(|group| group.view().serves);
        }
        if id == GroupId::METADATA {
            return facts.announced_leader(id).is_some_and(|(_, announce)| {
                facts.metadata.index() >= announce.metadata
                    && (!is_listed_in(facts, log, id)
                        || group.is_some_and(|group| group.applied() >= announce.metadata))
            });
        }
        // A replica that is being rebuilt asks once it has its snapshot.
        let Some(group) = group else { return false };
        if let Some(target) = catch_up.targets.get(&id) {
            return group.machine().last() >= *target;
        }
        let read = Message::ForwardRead {
            group: id,
            id: catch_up.read_id(id),
            incarnation: facts.config.identity.incarnation,
            demand: ReadRequirement::Everything { after_write: 0, dots: Dots::NONE },
            deadline_ms: DEFAULT_DEADLINE_MS,
            read: Read::Key(KeyRead::Exists { keys: Vec::new() }),
        };
        outbox.send(leader, read);
        false
    }

    /// Handles a leader's reply to the read for a target.
    #[cold]
    pub(crate) fn target_received(&mut self, facts: &Facts, replicas: &Replicas, reply: &Message) {
        let Message::ReadReply { incarnation, id, outcome: Outcome::Done { certificate, .. }, .. } = *reply
        else {
            return;
        };
        let group = GroupId(id as u32);
        let catch_up = &mut self.catch_up;
        if incarnation == facts.config.identity.incarnation
            && id == catch_up.read_id(group)
            && replicas.groups.contains_key(&group)
        {
            catch_up.targets.entry(group).or_insert(certificate.as_of);
        }
    }

    /// Counts the groups of this worker in which the node must still get a vote.
    pub(crate) fn count_missing_votes(&mut self, facts: &Facts, replicas: &Replicas) {
        let takeover = &mut self.takeover;
        let is_in_progress = !takeover.is_complete;
        let started = *takeover.started.get_or_insert(facts.now.mono);

        let metadata = &facts.metadata;
        let predecessors: Vec<NodeId> =
            metadata.sharing_address(facts.me).filter(|node| !facts.answers(*node)).collect();
        let geography = facts.routing.geography();
        let is_joining = is_in_progress
            && geography.may_vote(facts.me)
            && metadata.membership.newcomers.contains_key(&facts.me)
            && !is_paused(metadata);
        if predecessors.is_empty() && !is_joining || !metadata.takes_replicas(facts.me) {
            self.takeover.missing.clear();
            self.takeover.is_complete = true;
            return;
        }

        // Right after startup, a peer may be up although nothing has arrived from it.
        let may_be_up = |node: NodeId| facts.answers(node) || facts.now.mono - started < facts.config.silence;
        let hosts = || geography.voting_members().filter(|node| metadata.takes_replicas(*node));
        let running = hosts().filter(|node| may_be_up(*node)).count();
        let possible = hosts().filter(|node| may_be_up(*node) || !metadata.is_replaced(*node)).count();
        let is_missing = |id: &GroupId, placement: &Placement, hosts: usize| {
            let voters = || placement.now.voters.iter().map(|voter| voter.node());
            if voters().any(|node| node == facts.me) {
                return is_in_progress && !votes_in(replicas, *id);
            }
            let wanted = match id.shard() {
                Some(_) => TOLERANT_VOTERS.min(metadata.map.replication_factor as usize),
                None => TOLERANT_VOTERS,
            };
            let staying = voters().filter(|node| !metadata.membership.removed.contains(node)).count();
            voters().any(|node| predecessors.contains(&node))
                || is_joining && staying < wanted && hosts >= wanted
        };
        let missing_with = |hosts: usize| -> Vec<GroupId> {
            let own = metadata.membership.groups.iter().filter(|(id, _)| facts.layout.has(**id));
            own.filter(|(id, placement)| is_missing(id, placement, hosts)).map(|(id, _)| *id).collect()
        };
        // A peer that is silent for a moment must not end the wait for the votes that follow.
        let missing = missing_with(running);
        let is_complete = missing_with(possible).is_empty();
        self.takeover.missing = missing;
        self.takeover.is_complete = is_complete;
    }

    /// See `Core::are_replicas_ready`.
    pub(crate) fn are_replicas_ready(&self, replicas: &Replicas) -> bool {
        let mut views = replicas.groups.values().map(Group::view);
        replicas.all_have_state()
            && self.missing_votes() == 0
            && views.all(|view| view.leader.0 != 0 && (!view.leads || view.serves))
    }

    pub(crate) fn missing_votes(&self) -> usize {
        self.takeover.missing.len()
    }

    pub(crate) fn groups_behind(&self) -> usize {
        self.catch_up.awaited
    }

    pub(crate) fn is_caught_up(&self) -> bool {
        self.catch_up.is_complete
    }
}

/// Whether a group's current configuration has a replica of this worker that was not deleted.
fn is_listed_in(facts: &Facts, log: &SharedLog, id: GroupId) -> bool {
    let listed = facts.metadata.membership.groups[&id].now.on(facts.me);
    facts.layout.has(id) && listed.is_some_and(|replica| log.gone(id).is_none_or(|gone| replica > gone))
}

fn reachable_leader(facts: &Facts, replicas: &Replicas, id: GroupId) -> Option<NodeId> {
    let leads = match replicas.groups.get(&id) {
        Some(group) => group.view().leads,
        // No message reports that another worker has stopped leading.
        None => {
            !facts.layout.has(id)
                && facts.routing.group_leader(id).is_some_and(|(_, leader)| leader == facts.me)
                && facts.reaches_majority()
        }
    };
    if leads { Some(facts.me) } else { facts.announced_leader(id).map(|(leader, _)| leader) }
}

/// Whether the local replica is a voter of a configuration that is not joint.
fn votes_in(replicas: &Replicas, id: GroupId) -> bool {
    replicas.groups.get(&id).map(|group| group.replica_ref()).is_some_and(|replica| {
        let configuration = replica.configuration();
        configuration.voters.contains(&replica.id()) && configuration.voters_outgoing.is_empty()
    })
}
