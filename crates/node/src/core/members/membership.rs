//! The node's part when replicas come and go.
//!
//! Ten times a second the core compares the directory's copy with what it has:
//!
//! * If the directory gives this node a replica that it does not have, the core begins one without
//!   any state. It is filled like one that has lost its disk (`group::rebuild`).
//! * If the directory does not name a replica here any more, the core asks the group's leader
//!   whether it may go, and then drops it. What it holds of unresolved tentative writes stays
//!   (`tentative::left_behind`).
//! * Where a replica here leads, it takes the next step of a change (`group::membership`).
//! * If this node leads the directory's group, it plans further changes (`metadata::moves`).
//! * If the directory has given a group to a new replica here alone, because the others are lost
//!   for good, the node starts again: the start makes that replica (`refounding`).
//!
//! Invariant: this node's log says which replicas it has (`recovery`). An old copy of the directory
//! never ends a replica by itself, and never makes one again that is gone.

use crate::core::disk::recovery::empty_machine;
use crate::core::members::forced_recovery;
use crate::core::members::takeover::Takeover;
use crate::core::{Core, Purpose};
use crate::event::Event;
use crate::group::membership::Report;
use crate::io::Output;
use crate::marks::{Mark, reached};
use crate::planted::Planted;
use crate::state_machine::StateMachine;
use metadata::capacity::Capacities;
use metadata::moves::{Planned, Situation, plan};
use metadata::state::{Change, MetadataState, PROTOCOL_SETTING};
use proto::ids::{GroupId, LogIndex, NodeId, ReplicaId};
use proto::peer::Message;
use proto::time::Mono;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use storage::log::Record;

/// How often a replica asks again whether it may go, and a leader reports again.
const ASK_AGAIN: Duration = Duration::from_millis(300);
/// How often the leader of the directory plans changes.
const PLAN_AGAIN: Duration = Duration::from_millis(500);
/// The directory's leader proposes the next version of the protocol again after so long.
const RAISE_AGAIN: Duration = Duration::from_millis(100);
/// A node that is to refound groups waits for so long before it starts again.
const REFOUND_AFTER: Duration = Duration::from_secs(1);

/// What the core remembers about replicas that come and go.
#[derive(Debug, Default)]
pub(in crate::core) struct Comings {
    /// When a replica here last asked whether it may go.
    asked: BTreeMap<GroupId, Mono>,
    /// When a leader here last reported its configuration.
    reported: BTreeMap<GroupId, Mono>,
    planned: Mono,
    /// Whether this node was told to leave the cluster (`leaving`).
    pub(in crate::core) is_to_leave: bool,
    /// When this node last proposed the next version of the protocol.
    raised: Mono,
    /// Since when each silent node has been silent.
    silent_since: BTreeMap<NodeId, Mono>,
    /// Since when the node has known of a group that it is to refound.
    refounds_since: Option<Mono>,
    pub(in crate::core) takeover: Takeover,
    /// The last reports of the nodes (`usage`).
    pub(in crate::core) capacities: Capacities,
}

/// Whether it is time to say something about a group again. Notes that it is said now.
fn is_due(said: &mut BTreeMap<GroupId, Mono>, id: GroupId, now: Mono) -> bool {
    let is_due = said.get(&id).is_none_or(|last| now - *last >= ASK_AGAIN);
    if is_due {
        said.insert(id, now);
    }
    is_due
}

impl Core {
    /// Looks at the replicas of this core that are to come or go.
    pub(in crate::core) fn look_at_members(&mut self) {
        self.begin_new_replicas();
        self.ask_to_go();
        self.change_members();
        self.count_missing_votes();
    }

    /// The first core looks at what the whole node or the cluster has to do.
    pub(in crate::core) fn look_at_cluster(&mut self) {
        self.start_again_to_refound();
        self.leave_if_empty();
        self.plan_members();
    }

    /// Starts the node again if that would refound a group. It waits until its copy of the
    /// directory is on the disk, and a moment longer: several groups may be lost, and one start
    /// serves all.
    fn start_again_to_refound(&mut self) {
        let (now, log) = (self.now.mono, &self.log);
        let is_wanted = |id: &GroupId| {
            forced_recovery::wanted(*id, self.me, &self.metadata, (log.replica(*id), log.gone(*id))).is_some()
        };
        if !self.metadata.membership.groups.keys().any(is_wanted) {
            return;
        }
        let since = *self.comings.refounds_since.get_or_insert(now);
        let is_stored = !self.jobs.values().any(|purpose| matches!(purpose, Purpose::Housekeeping));
        if is_stored && now - since >= REFOUND_AFTER && !self.fatal {
            self.fatal = true;
            let message = "starting again, to go on with groups whose other replicas are lost".to_owned();
            self.out.push(Output::StartAgain { message });
        }
    }

    /// Begins the directory anew with this node's copy, because a majority of its replicas is lost
    /// with these nodes.
    pub(in crate::core) fn recover_metadata(&mut self, lost: &[NodeId]) {
        let mut state = self.metadata.clone();
        state.recover_metadata(self.me, lost);
        let known = self.peers.newest_metadata().max(self.metadata_index);
        self.adopt_metadata(LogIndex(known.0 + 1), state);
    }

    /// Whether this node hears another, or is it.
    pub fn answers(&self, node: NodeId) -> bool {
        let heard = self.peers.get(node, self.now.mono);
        node == self.me || heard.is_some_and(|(_, is_silent, _)| !is_silent)
    }

    /// Why a group cannot be recovered by force, as this node sees it. `None` if it can: it has no
    /// leader, and most of its voters are on nodes that do not answer.
    pub fn why_not_recover(&self, id: GroupId) -> Option<String> {
        let name = id.shard().map_or_else(|| "the directory".to_owned(), |shard| format!("shard {shard}"));
        let Some(placement) = self.metadata.membership.groups.get(&id) else {
            return Some(format!("there is no {name}"));
        };
        let voters = &placement.now.voters;
        let answering = voters.iter().filter(|voter| self.answers(voter.node())).count();
        (2 * answering > voters.len()).then(|| {
            format!(
                "{name} is not lost: {answering} of its {} replicas are on nodes that answer",
                voters.len()
            )
        })
    }

    /// Begins the replicas that the directory gives to this node, and forgets those that it has
    /// begun and are not wanted any more.
    fn begin_new_replicas(&mut self) {
        let placements = &self.metadata.membership.groups;
        let unwanted = self.rebuilding.unborn().filter(|(id, replica)| {
            placements.get(id).is_some_and(|placement| placement.on(self.me) != Some(*replica))
        });
        for (id, _) in unwanted.collect::<Vec<_>>() {
            if !self.transfers.receives(id) {
                self.rebuilding.remove(id);
            }
        }
        let mut new = Vec::new();
        for (id, placement) in placements.iter().filter(|(id, _)| self.layout.has(**id)) {
            let Some(replica) = placement.on(self.me) else { continue };
            let is_gone = self.log.gone(*id).is_some_and(|gone| replica <= gone)
                && !self.config.planted.is(Planted::LateCopyMakesReplica);
            if !is_gone && !self.groups.contains_key(id) && !self.rebuilding.contains(*id) {
                new.push((*id, replica));
            }
        }
        for (id, replica) in new {
            self.begin_anew(id, replica);
            self.events.push(Event::ReplicaWanted { group: id });
        }
    }

    /// Asks for the replicas here that the directory does not name any more.
    fn ask_to_go(&mut self) {
        let membership = &self.metadata.membership;
        let is_unwanted = |id: &GroupId, replica: ReplicaId| {
            // A copy that does not know this number yet says nothing about the replica.
            replica.number() < membership.next_replica
                && membership.groups.get(id).is_some_and(|placement| !placement.has(replica))
        };
        let unwanted: Vec<(GroupId, ReplicaId)> = self
            .groups
            .iter()
            .map(|(id, group)| (*id, group.replica_ref().id()))
            .filter(|(id, replica)| is_unwanted(id, *replica))
            .collect();
        for (id, replica) in unwanted {
            if self.config.planted.is(Planted::DestroyedAtOnce) {
                self.drop_replica(id, replica);
                continue;
            }
            if !is_due(&mut self.comings.asked, id, self.now.mono) {
                continue;
            }
            let placement = &self.metadata.membership.groups[&id];
            let peers: BTreeSet<NodeId> = placement.now.voters.iter().map(|voter| voter.node()).collect();
            for peer in peers {
                self.outbox.send(peer, Message::MayGo { group: id, replica });
            }
        }
    }

    /// A replica elsewhere asks whether it may go.
    pub(in crate::core) fn may_go(&mut self, from: NodeId, id: GroupId, replica: ReplicaId) {
        let Some(group) = self.groups.get_mut(&id) else { return };
        match group.may_go(replica) {
            Some(at) => self.outbox.send(from, Message::Go { group: id, replica, at }),
            None => self.dirty.insert(id),
        }
    }

    /// The leader of a group says that the replica here may go.
    pub(in crate::core) fn go(&mut self, id: GroupId, replica: ReplicaId, at: LogIndex) {
        let Some(group) = self.groups.get(&id) else { return };
        let in_force = group.replica_ref().configuration();
        let is_named_later = group.applied() > at && in_force.has(replica);
        if group.replica_ref().id() == replica && !is_named_later {
            self.drop_replica(id, replica);
        }
    }

    /// Drops the replica of a group here, unless a part of it is on its way to the disk and needs
    /// it. Then it asks again.
    fn drop_replica(&mut self, id: GroupId, replica: ReplicaId) {
        if self.is_busy_with(id) {
            return;
        }
        let Some(group) = self.groups.remove(&id) else { return };
        self.earlier_expired_keys += group.expired_keys;
        reached(Mark::ReplicaGone);
        self.digests.forget(id);
        if let StateMachine::Shard(shard) = group.machine {
            self.remains.absorb(&mut shard.state.into_remains());
        }
        self.forget_group(id);
        self.log.push(Record::Gone { group: id, replica });
        self.snapshots.forget(id);
        self.with_tentative(|tentative, ctx| tentative.replica_gone(ctx, id));
        self.events.push(Event::ReplicaGone { group: id });
        self.coordinator.leader_changed();
        // This drain sends the weak requests that wait here back to their coordinators.
        self.dirty.insert(id);
    }

    /// Leaders here take the next steps of changes, and report those that are done.
    fn change_members(&mut self) {
        let changing = |(id, group): (&GroupId, &crate::group::Group)| {
            let placement = self.metadata.membership.groups.get(id)?;
            let is_settled = placement.next.is_none()
                && placement.force_recovered().is_none()
                && group.replica_ref().has(&placement.now);
            (group.view().leads && !is_settled).then_some(*id)
        };
        let changing: Vec<GroupId> = self.groups.iter().filter_map(changing).collect();
        for id in changing {
            let wanted = self.metadata.membership.groups[&id].clone();
            let report = self.with_group(id, |group, ctx| group.change_members(&wanted, ctx));
            self.dirty.insert(id);
            if let Some(Report { at, seats }) = report.flatten()
                && is_due(&mut self.comings.reported, id, self.now.mono)
            {
                self.propose_to_metadata(&Change::Configured { group: id, at, replicas: seats });
            }
        }
    }

    /// Sends a change to the node that leads the directory's group.
    pub(in crate::core) fn propose_to_metadata(&mut self, change: &Change) {
        if let Some((_, leader)) = self.routing.group_leader(GroupId::METADATA) {
            self.outbox.send(leader, Message::ProposeMetadata { change: change.encode() });
        }
    }

    /// Plans further changes, if this node leads the directory's group.
    fn plan_members(&mut self) {
        let now = self.now.mono;
        let leads = self.groups.get(&GroupId::METADATA).is_some_and(|group| group.view().serves);
        self.note_silence();
        if leads && now - self.comings.raised >= RAISE_AGAIN {
            self.comings.raised = now;
            self.raise_version();
        }
        if !leads || now - self.comings.planned < PLAN_AGAIN || !self.config.moves_replicas {
            return;
        }
        self.comings.planned = now;
        for planned in self.plan() {
            self.events.push(Event::MovePlanned { why: planned.why });
            self.propose_to_metadata(&planned.change);
        }
    }

    /// Lets the cluster go on to the next version of the protocol, if every member speaks it.
    fn raise_version(&mut self) {
        if self.is_going_on() {
            let (name, value) = (PROTOCOL_SETTING.to_owned(), (self.metadata.protocol() + 1).to_string());
            self.propose_to_metadata(&Change::Setting { name, value });
        }
    }

    /// Whether every member speaks a later version of the protocol than the cluster uses. It will
    /// use that soon.
    fn is_going_on(&self) -> bool {
        // Earlier versions may keep a removed node as a member. It will never say what it speaks,
        // and neither will a replaced one.
        let membership = &self.metadata.membership;
        let is_gone = |node: NodeId| {
            membership.removed.contains(&node) && !membership.has_replicas(node)
                || self.metadata.is_replaced(node)
        };
        let mut members = self.metadata.members.keys();
        self.may_go_on() && members.all(|node| self.spoken_by(*node).is_some() || is_gone(*node))
    }

    /// Whether no member is known to speak no later version of the protocol than the cluster uses.
    pub fn may_go_on(&self) -> bool {
        let next = self.metadata.protocol() + 1;
        let is_gone = |node: NodeId| self.metadata.is_replaced(node) && !self.answers(node);
        let mut members = self.metadata.members.keys();
        members.all(|node| self.spoken_by(*node).is_none_or(|newest| newest >= next) || is_gone(*node))
    }

    /// The newest version that a member speaks, if it has said so.
    fn spoken_by(&self, node: NodeId) -> Option<u8> {
        if node == self.me { Some(self.config.speaks) } else { self.peers.speaks(node) }
    }

    /// Notes which nodes do not answer, and since when.
    fn note_silence(&mut self) {
        let (now, me) = (self.now.mono, self.me);
        for node in self.metadata.members.keys().filter(|node| **node != me) {
            if self.peers.get(*node, now).is_some_and(|(_, is_silent, _)| !is_silent) {
                self.comings.silent_since.remove(node);
            } else {
                self.comings.silent_since.entry(*node).or_insert(now);
            }
        }
        self.comings.silent_since.retain(|node, _| self.metadata.members.contains_key(node));
    }

    /// The changes of replicas that come next, as this node sees the cluster.
    pub fn plan(&self) -> Vec<Planned> {
        plan(&self.metadata, &self.situation())
    }

    /// The time after which a silent node counts as lost.
    pub fn replace_after(&self) -> Duration {
        self.metadata.replace_after().unwrap_or(self.config.replace_after)
    }

    /// The state of the nodes, as the first core sees it.
    pub fn situation(&self) -> Situation {
        let (silent, replace_after) = (&self.comings.silent_since, self.replace_after());
        let is_lost = |since: &Mono| self.now.mono - *since >= replace_after;
        Situation {
            silent: silent.keys().copied().collect(),
            lost: silent.iter().filter(|(_, since)| is_lost(since)).map(|(node, _)| *node).collect(),
            capacities: self.capacities(),
        }
    }

    /// Begins the group's replica here anew, with an empty state machine.
    pub(in crate::core) fn begin_anew(&mut self, id: GroupId, replica: ReplicaId) {
        let genesis = MetadataState::genesis(&self.config.founding);
        let machine = empty_machine(id, &genesis, self.config.planted);
        self.rebuilding.forget((id, replica), machine, &self.config, &self.folder);
        self.coordinator.leader_changed();
    }
}
