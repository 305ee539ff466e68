//! The weak writes of this node's clients: to which replica the coordinator hands each of them.
//!
//! A weak write becomes a tentative write at the replica that takes it, so two replicas must never
//! take one. The coordinator hands it to this node's own replica if there is one, because nothing
//! is lost on that way. Otherwise it chooses a replica that it reaches. It tries another only after
//! a refusal. Each forward has a number of its own, and a replica accepts a number once
//! (`resources::seen_forwards`), so a refusal is final. If no answer comes, the client gets *unknown*.
//!
//! A replica has a little less time than the client. So if it is too far behind for the session,
//! its refusal arrives before the deadline, and another rung may still be tried.
//!
//! An eventual write may become a *hint*, which this node keeps itself (`tentative::hints`). It
//! does if this node has no replica of the shard and has reached none for a while, or if the time
//! is almost over. The node waits first because links return, and a hint is the weakest write: its
//! assignment loses to any strong write. A write with ACKS above 1 never becomes a hint. Nor does
//! one that would overtake another of its connection.
//!
//! Invariants: at most one node has a write at a time. The writes of one group leave for a node in
//! the order in which the clients sent them.

use crate::coordinator::in_flight::behind;
use crate::coordinator::reads::next_replica;
use crate::coordinator::streams::PartId;
use crate::marks::{Mark, reached};
use crate::resources::outbox::Outbox;
use directory::routing::Routing;
use proto::error::{ErrorKind, Failure};
use proto::ids::{ConnectionId, GroupId, Incarnation, NodeId};
use proto::log_entry::ClientNumber;
use proto::ops::Write;
use proto::peer::Message;
use proto::session::Session;
use proto::time::Mono;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// After a refusal the coordinator waits for so long before the next attempt.
const BREATH: Duration = Duration::from_millis(10);
/// A replica has so much less time than the client, but at most a quarter less.
const MARGIN: Duration = Duration::from_millis(60);
/// A node that has reached no replica of a shard for so long keeps hints for it.
const HINT_PATIENCE: Duration = Duration::from_millis(250);

/// A weak write of a client.
#[derive(Debug)]
pub(crate) struct Asked {
    /// The part that waits for the answer.
    pub(crate) part: PartId,
    /// The connection of the client.
    pub(crate) connection: ConnectionId,
    /// The group of its shard.
    pub(crate) group: GroupId,
    /// The write itself.
    pub(crate) write: Write,
    /// The session on which it depends. `None` for an eventual write.
    pub(crate) session: Option<Session>,
    /// The number that the client gave to the write.
    pub(crate) client: Option<ClientNumber>,
    /// On how many nodes it must be durable before the answer.
    pub(crate) acks: u8,
    /// The end of its rung.
    pub(crate) until: Mono,
}

#[derive(Debug)]
struct Entry {
    asked: Asked,
    /// The node that was sent the write and has not refused it.
    holder: Option<NodeId>,
    /// The node that refused it last.
    refused_by: Option<NodeId>,
    /// Whether a replica has answered that it cannot be as new as the session in time.
    is_behind: bool,
    send_at: Mono,
}

/// All weak writes of this node's clients without an answer.
#[derive(Debug, Default)]
pub(crate) struct FrontTentative {
    entries: BTreeMap<u64, Entry>,
    unsent: BTreeSet<u64>,
    newest: u64,
    /// When the coordinator first looked for links.
    started: Option<Mono>,
    /// Since when a node cannot be reached, if it ever could.
    down_since: BTreeMap<NodeId, Mono>,
}

impl FrontTentative {
    /// Adds a write and returns its number. It leaves with the next `send`.
    pub(crate) fn ask(&mut self, asked: Asked) -> u64 {
        self.insert(Entry { asked, holder: None, refused_by: None, is_behind: false, send_at: Mono(0) })
    }

    fn insert(&mut self, entry: Entry) -> u64 {
        self.newest += 1;
        self.unsent.insert(self.newest);
        self.entries.insert(self.newest, entry);
        self.newest
    }

    /// A node can be reached.
    pub(crate) fn link_up(&mut self, node: NodeId) {
        self.down_since.remove(&node);
    }

    /// A node cannot be reached any more.
    pub(crate) fn link_down(&mut self, node: NodeId, now: Mono) {
        self.down_since.entry(node).or_insert(now);
    }

    /// Since when none of these nodes could be reached. At present none can.
    fn cut_off_since(&self, replicas: &[NodeId]) -> Mono {
        let started = self.started.unwrap_or_default();
        let since = |node| self.down_since.get(node).copied().unwrap_or(started);
        replicas.iter().map(since).max().unwrap_or(started)
    }

    /// Hands over the writes that no node has, if one can be reached.
    pub(crate) fn send(
        &mut self,
        incarnation: Incarnation,
        now: Mono,
        routing: &Routing,
        outbox: &mut Outbox,
    ) {
        self.started.get_or_insert(now);
        if self.unsent.is_empty() {
            return;
        }
        let mut still_unsent = BTreeSet::new();
        let mut waiting: BTreeSet<(ConnectionId, GroupId)> = BTreeSet::new();
        for id in std::mem::take(&mut self.unsent) {
            let Some(entry) = self.entries.get(&id) else { continue };
            let asked = &entry.asked;
            let replicas = routing.replicas(asked.group);
            let place = (asked.connection, asked.group);
            let is_hint = || {
                let is_patient = now - self.cut_off_since(replicas) >= HINT_PATIENCE;
                asked.session.is_none()
                    && asked.acks <= 1
                    && (is_patient || asked.until - now <= MARGIN)
                    && !waiting.contains(&place)
            };
            let target = next_replica(replicas, entry.refused_by, outbox);
            let target = target.or_else(|| is_hint().then(|| outbox.me()));
            let is_time = now >= entry.send_at && now < asked.until;
            let Some(target) = target.filter(|target| is_time && outbox.may_hand_to(*target)) else {
                still_unsent.insert(id);
                waiting.insert(place);
                continue;
            };
            let entry = self.entries.get_mut(&id).expect("just seen");
            let asked = &entry.asked;
            entry.holder = Some(target);
            let left = asked.until - now;
            let message = Message::ForwardTentative {
                group: asked.group,
                id,
                incarnation,
                deadline_ms: u64::try_from((left - MARGIN.min(left / 4)).as_millis()).unwrap_or(u64::MAX),
                session: asked.session.clone(),
                client: asked.client.clone(),
                acks: asked.acks,
                write: asked.write.clone(),
            };
            outbox.send(target, message);
        }
        self.unsent = still_unsent;
    }

    /// A node did not take a write. The coordinator sends it again under a new number. Returns the
    /// part that waits, its group and that number. `None` if nobody waits for this answer.
    pub(crate) fn refused(&mut self, from: NodeId, id: u64, now: Mono) -> Option<(PartId, GroupId, u64)> {
        let mut entry = self.take_of(from, id)?;
        reached(Mark::WeakWriteAskedAgain);
        entry.send_at = now + BREATH;
        let (part, group) = (entry.asked.part, entry.asked.group);
        Some((part, group, self.insert(entry)))
    }

    /// A replica cannot be as new as the session in time, so it did not take the write. The
    /// coordinator asks no other at this rung. Returns the same as `refused`.
    pub(crate) fn found_behind(&mut self, from: NodeId, id: u64) -> Option<(PartId, GroupId, u64)> {
        let mut entry = self.take_of(from, id)?;
        reached(Mark::WeakWriteFoundBehind);
        (entry.is_behind, entry.send_at) = (true, entry.asked.until);
        let (part, group) = (entry.asked.part, entry.asked.group);
        Some((part, group, self.insert(entry)))
    }

    /// Removes the entry with this number, if `from` has the write.
    fn take_of(&mut self, from: NodeId, id: u64) -> Option<Entry> {
        self.entries.get(&id).filter(|entry| entry.holder == Some(from))?;
        let mut entry = self.entries.remove(&id)?;
        (entry.holder, entry.refused_by) = (None, Some(from));
        Some(entry)
    }

    /// The answer to a write has arrived. Returns the part that waits for it.
    pub(crate) fn answered(&mut self, id: u64) -> Option<PartId> {
        self.unsent.remove(&id);
        self.entries.remove(&id).map(|entry| entry.asked.part)
    }

    /// Whether no node has the write.
    pub(crate) fn can_take_back(&self, id: u64) -> bool {
        self.entries.get(&id).is_some_and(|entry| entry.holder.is_none())
    }

    /// Takes back a write that no node has.
    pub(crate) fn take_back(&mut self, id: u64) -> Option<Write> {
        if !self.can_take_back(id) {
            return None;
        }
        self.unsent.remove(&id);
        self.entries.remove(&id).map(|entry| entry.asked.write)
    }

    /// The deadline of a write has passed. Returns the failure for the client.
    pub(crate) fn expire(&mut self, id: u64) -> Failure {
        self.unsent.remove(&id);
        match self.entries.remove(&id) {
            Some(entry) if entry.holder.is_none() && entry.is_behind => behind(),
            Some(entry) if entry.holder.is_none() => no_replica(),
            _ => taken_unanswered(),
        }
    }
}

/// The failure if no replica took the write.
fn no_replica() -> Failure {
    Failure::new(
        ErrorKind::NoQuorum,
        "no replica of the shard could be reached, or none took the write by the deadline; nothing was applied: try again, or see `quartet status`",
    )
}

/// The failure if a replica may have taken the write.
fn taken_unanswered() -> Failure {
    Failure::new(
        ErrorKind::Unknown,
        "the deadline passed after a replica was given the write; it may have been taken, on fewer nodes than ACKS asked for or on none: read before you repeat it, or number your writes (WITH … ID)",
    )
}

/// The failure of a write that others of its connection have overtaken. It cannot be tried again in
/// its place.
pub(crate) fn overtaken() -> Failure {
    Failure::new(
        ErrorKind::Retry,
        "the replica has too many tentative writes under way, and later ones of this connection are behind this one; nothing of it was applied: slow down and try again",
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use directory::address::Address;
    use directory::founding::{Founder, FoundingSet};
    use directory::state::DirectoryState;
    use proto::ids::{ClusterId, ShardId};
    use proto::ops::StringWrite;

    const INCARNATION: Incarnation = Incarnation(1);

    /// Four nodes and one shard, which nodes 1 to 3 replicate.
    fn routing() -> Routing {
        let founder = |port: u16| Founder {
            id: u128::from(port),
            peer: Address::new("h", port),
            resp: Address::new("h", port + 1_000),
            http: Address::new("h", port + 2_000),
        };
        Routing::new(&DirectoryState::genesis(&FoundingSet {
            cluster: ClusterId([1; 16]),
            token_key: [2; 32],
            members: vec![founder(1), founder(2), founder(3), founder(4)],
            replicas: 3,
            shards: 1,
        }))
    }

    fn asked() -> Asked {
        Asked {
            part: PartId { flight: 1, part: 0 },
            connection: ConnectionId(1),
            group: ShardId(0).group(),
            write: Write::String(StringWrite::IncrBy { key: Bytes::from_static(b"k"), delta: 1 }),
            session: Some(Session::default()),
            client: None,
            acks: 1,
            until: Mono(1_000_000_000),
        }
    }

    /// The outbox of node `me`, which reaches the nodes of `linked`.
    fn outbox(me: u64, linked: &[u64]) -> Outbox {
        let mut outbox = Outbox::new(NodeId(me));
        outbox.set_hops(&linked.iter().map(|node| (NodeId(*node), NodeId(*node))).collect());
        outbox
    }

    #[test]
    fn what_nobody_has_can_be_taken_back_and_what_somebody_has_cannot() {
        let (routing, mut tentative) = (routing(), FrontTentative::default());
        let mut cut_off = outbox(4, &[]);
        let id = tentative.ask(asked());
        tentative.send(INCARNATION, Mono(1), &routing, &mut cut_off);
        assert!(tentative.can_take_back(id));
        tentative.send(INCARNATION, Mono(2), &routing, &mut outbox(4, &[3]));
        assert!(!tentative.can_take_back(id));
        assert_eq!(tentative.take_back(id), None);
        assert_eq!(tentative.expire(id).kind, ErrorKind::Unknown);
        let id = tentative.ask(asked());
        assert_eq!(tentative.expire(id).kind, ErrorKind::NoQuorum);
    }

    #[test]
    fn a_refused_write_is_handed_over_again_under_another_number() {
        let (routing, mut tentative) = (routing(), FrontTentative::default());
        let mut own = outbox(1, &[2]);
        let id = tentative.ask(asked());
        tentative.send(INCARNATION, Mono(1), &routing, &mut own);
        assert!(own.next_loopback().is_some(), "our own replica is asked first");
        assert_eq!(tentative.refused(NodeId(2), id, Mono(2)), None, "who has not got it cannot refuse it");
        let (_, _, again) = tentative.refused(NodeId(1), id, Mono(2)).expect("somebody waits");
        assert!(again != id && tentative.can_take_back(again));
        assert_eq!(tentative.refused(NodeId(1), id, Mono(2)), None, "a second copy of the refusal");
        tentative.send(INCARNATION, Mono(3), &routing, &mut own);
        assert!(tentative.can_take_back(again), "not at once");
        tentative.send(INCARNATION, Mono(20_000_000), &routing, &mut own);
        assert_eq!(tentative.entries[&again].holder, Some(NodeId(2)));
        assert_eq!(tentative.answered(id), None);
        assert!(tentative.answered(again).is_some());
    }

    #[test]
    fn a_replica_that_is_behind_leaves_the_write_to_the_next_rung() {
        let (routing, mut tentative) = (routing(), FrontTentative::default());
        let mut own = outbox(1, &[2]);
        let id = tentative.ask(asked());
        tentative.send(INCARNATION, Mono(1), &routing, &mut own);
        let (_, _, id) = tentative.found_behind(NodeId(1), id).expect("somebody waits");
        tentative.send(INCARNATION, Mono(999_999_999), &routing, &mut own);
        assert!(tentative.can_take_back(id));
        assert_eq!(tentative.expire(id).kind, ErrorKind::Behind);
    }
}
