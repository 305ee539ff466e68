//! Routes the weak writes of this node's clients to a replica.
//!
//! A weak write becomes a tentative write at the replica that accepts it, so at most one replica
//! may accept it. The coordinator prefers the local replica, because that path loses no messages.
//! Otherwise it picks the nearest replica, and tries another only after a rejection. Each forward
//! has its own number, and a replica accepts a number only once (`seen_forwards`), so a rejection
//! is final. If no reply arrives, the client gets *unknown*.
//!
//! The replica's deadline is slightly earlier than the client's. If the replica is too far behind
//! the session, its rejection therefore arrives in time to try the next ladder step. The local
//! replica, where pipelines wait, also gets the deadline's allowance for slow commands.
//! A write that a replica gives up too early is sent again, unless that could reorder its pipeline.
//!
//! An eventual write can become a *hint*, which this node stores itself (`tentative::hints`). That
//! happens if this node has no replica of the shard, and either has reached none for a while or the
//! deadline is close. The node waits first because links recover, and no read shows a hint. A write
//! with ACKS above 1 never becomes a hint, nor does one that must read its key, or that would
//! overtake another write of its connection.
//!
//! Only the writes of one origin keep their order. So a write goes to the origin that has this
//! node's unresolved writes of its key, or waits for those (`Entry::behind`).
//!
//! Invariants: at most one node has a write at a time. The writes of one group are sent to a node
//! in the order in which the clients sent them.

use crate::life_cycle::attempt::LegId;
use crate::nearest::{Purpose, Rejections, next_replica};
use crate::precedence::{Precedence, WaitLimit};
use instruments::marks::{Mark, reached};
use maps::SmallMap;
use metadata::routing::Routing;
use proto::hlc::Timestamp;
use proto::ids::{ConnectionId, GroupId, Incarnation, NodeId};
use proto::log::entry::{ClientRequestId, EntryAction};
use proto::log::tentative::Dot;
use proto::peer::Message;
use proto::request::error::{ErrorKind, Failure};
use proto::request::session::Session;
use proto::time::Mono;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use worker::levels::{HeardTimes, WeakAction};
use worker::network::Outbox;
use worker::outcomes::behind;
use worker::time::Deadline;

/// The delay before retrying after a rejection.
const RETRY_DELAY: Duration = Duration::from_millis(10);
/// How much earlier the replica's deadline is than the client's, capped at a quarter of the
/// remaining time.
const DEADLINE_MARGIN: Duration = Duration::from_millis(60);
/// A write that has timed out at a replica is sent again only with this much time left. With less,
/// the margin would shrink, and a second rejection could arrive too late.
const MIN_TIME_AFTER_TIMEOUT: Duration = DEADLINE_MARGIN.saturating_mul(4);
/// How long all replicas of a shard must be unreachable before this node stores hints for it.
const HINT_DELAY: Duration = Duration::from_millis(250);

/// What another node learns from this one before it gets a weak write.
pub(crate) struct TimesToShare<'a> {
    /// The times that this node has heard of each shard.
    pub(crate) heard: &'a HeardTimes,
    /// This node's newest stamp.
    pub(crate) clock: Timestamp,
}

/// A weak write of a client.
#[derive(Debug)]
pub(crate) struct WeakWrite {
    /// The leg that waits for the reply.
    pub(crate) leg: LegId,
    /// The connection of the client.
    pub(crate) connection: ConnectionId,
    /// The group of its shard.
    pub(crate) group: GroupId,
    /// The command or the transaction.
    pub(crate) action: WeakAction,
    /// The session on which it depends. `None` for an eventual write.
    pub(crate) session: Option<Session>,
    /// The client's request ID.
    pub(crate) client: Option<ClientRequestId>,
    /// The number of nodes on which it must be durable before the reply.
    pub(crate) acks: u8,
    /// The end of its ladder step.
    pub(crate) until: Deadline,
}

#[derive(Debug)]
struct Entry {
    asked: WeakWrite,
    /// The node that was sent the write and has not rejected it.
    recipient: Option<NodeId>,
    /// The node that rejected it last.
    rejected_by: Option<NodeId>,
    /// Whether a replica has reported that it cannot catch up with the session in time.
    is_behind: bool,
    /// Whether its deadline has passed at a replica.
    has_timed_out: bool,
    rejections: Rejections,
    send_at: Mono,
    /// How long it waits for an earlier write at another origin.
    wait_limit: WaitLimit,
}

impl WeakWrite {
    fn can_be_hint(&self) -> bool {
        self.session.is_none() && self.acks <= 1 && !self.action.reads_at_origin()
    }
}

impl Entry {
    /// The target of a write whose key has this `earlier` unresolved write at another origin than
    /// the `usual` target. `None` if it must wait.
    fn behind(
        &mut self,
        earlier: Dot,
        usual: Option<NodeId>,
        now: Mono,
        routing: &Routing,
        outbox: &Outbox,
    ) -> Option<NodeId> {
        reached(Mark::WeakFollowsOtherOrigin);
        let asked = &self.asked;
        let node = earlier.origin.node;
        let replicas = routing.replicas(asked.group);
        let is_forwarded = !replicas.contains(&outbox.me());
        let is_usable = replicas.contains(&node) && outbox.is_current(node) && !outbox.is_stopping(node);
        if is_forwarded && is_usable && self.rejected_by.is_none() {
            return Some(node);
        }
        // Becoming a hint at once would keep the order too, but a busy key would stay hinted.
        if now < self.wait_limit.ends(now, asked.until.due(outbox.excused()))
            && outbox.is_available(asked.group, routing)
        {
            return None;
        }
        let follows_hint = is_forwarded && earlier.origin.is_hints();
        if follows_hint && asked.can_be_hint() {
            Some(outbox.me())
        } else if follows_hint && asked.session.is_some() {
            None
        } else {
            usual
        }
    }
}

/// The pending weak writes of this node's clients.
#[derive(Debug, Default)]
pub(crate) struct PendingWeakWrites {
    entries: BTreeMap<u64, Entry>,
    unsent: BTreeSet<u64>,
    newest: u64,
    /// The time of the first `send`.
    started: Option<Mono>,
    /// When each node that was once reachable became unreachable.
    down_since: SmallMap<NodeId, Mono>,
}

impl PendingWeakWrites {
    /// Queues a write for the next `send` and returns its number.
    pub(crate) fn ask(&mut self, asked: WeakWrite) -> u64 {
        self.insert(Entry {
            asked,
            recipient: None,
            rejected_by: None,
            is_behind: false,
            has_timed_out: false,
            rejections: Rejections::default(),
            send_at: Mono(0),
            wait_limit: WaitLimit::default(),
        })
    }

    fn insert(&mut self, entry: Entry) -> u64 {
        self.newest += 1;
        self.unsent.insert(self.newest);
        self.entries.insert(self.newest, entry);
        self.newest
    }

    /// Records that a node is reachable.
    pub(crate) fn link_up(&mut self, node: NodeId) {
        self.down_since.remove(&node);
    }

    /// Records that a node is no longer reachable.
    pub(crate) fn link_down(&mut self, node: NodeId, now: Mono) {
        self.down_since.entry(node).or_insert(now);
    }

    /// Since when all of these nodes have been unreachable. None may be reachable now.
    fn unreachable_since(&self, replicas: &[NodeId]) -> Mono {
        let started = self.started.unwrap_or_default();
        let since = |node| self.down_since.get(node).copied().unwrap_or(started);
        replicas.iter().map(since).max().unwrap_or(started)
    }

    /// Sends each write that no node has, if a target is reachable. Another node first learns what
    /// this one has `heard`, and its newest stamp.
    pub(crate) fn send(
        &mut self,
        incarnation: Incarnation,
        precedence: &mut Precedence,
        TimesToShare { heard, clock }: TimesToShare<'_>,
        now: Mono,
        routing: &Routing,
        outbox: &mut Outbox,
    ) {
        self.started.get_or_insert(now);
        if self.unsent.is_empty() {
            return;
        }
        let mut still_unsent = BTreeSet::new();
        let mut informed = BTreeSet::new();
        let mut waiting: BTreeSet<(ConnectionId, GroupId)> = BTreeSet::new();
        for id in std::mem::take(&mut self.unsent) {
            let Some(entry) = self.entries.get(&id) else { continue };
            let asked = &entry.asked;
            let replicas = routing.replicas(asked.group);
            let until = asked.until.due(outbox.excused());
            let place = (asked.connection, asked.group);
            let is_hint = || {
                let has_waited = now - self.unreachable_since(replicas) >= HINT_DELAY;
                asked.can_be_hint() && (has_waited || until - now <= DEADLINE_MARGIN)
            };
            // If one replica without a vote is catching up, the others may be too.
            let voters = routing.voters(asked.group);
            let learner = entry.rejected_by.filter(|node| replicas.contains(node) && !voters.contains(node));
            let target = learner.and_then(|_| next_replica(voters, learner, Purpose::WeakWrite, outbox));
            let target =
                target.or_else(|| next_replica(replicas, entry.rejected_by, Purpose::WeakWrite, outbox));
            let earlier =
                target.and_then(|target| precedence.write_elsewhere(asked.group, &asked.action, target));
            let mut target = target.or_else(|| is_hint().then(|| outbox.me()));
            let entry = self.entries.get_mut(&id).expect("the entry was just found");
            if let Some(earlier) = earlier {
                target = entry.behind(earlier, target, now, routing, outbox);
                if target.is_none() {
                    precedence.probe(entry.asked.group, earlier);
                }
            }
            let asked = &entry.asked;
            let needed = if entry.has_timed_out { MIN_TIME_AFTER_TIMEOUT } else { Duration::ZERO };
            let is_time = now >= entry.send_at && now + needed < until && !waiting.contains(&place);
            let Some(target) = target.filter(|target| is_time && outbox.may_hand_to(*target)) else {
                still_unsent.insert(id);
                waiting.insert(place);
                continue;
            };
            entry.recipient = Some(target);
            let left = until - now;
            let deadline_ms =
                u64::try_from((left - DEADLINE_MARGIN.min(left / 4)).as_millis()).unwrap_or(u64::MAX);
            let allowance_ms =
                u16::try_from(asked.until.allowance(outbox.excused()).as_millis()).unwrap_or(u16::MAX);
            let group = asked.group;
            let session = asked.session.clone();
            let client = asked.client.clone();
            let acks = asked.acks;
            if target != outbox.me() && informed.insert((target, group)) {
                outbox
                    .send(target, Message::Heard { group, at: heard.of(group), clock, wants_promise: false });
            }
            let message = match asked.action.clone() {
                WeakAction::Command(write) => Message::ForwardTentative {
                    group,
                    id,
                    incarnation,
                    deadline_ms,
                    allowance_ms,
                    session,
                    client,
                    acks,
                    write,
                },
                WeakAction::Transaction(steps) => Message::ForwardTentativeSteps {
                    group,
                    id,
                    incarnation,
                    deadline_ms,
                    allowance_ms,
                    session,
                    client,
                    acks,
                    steps,
                },
            };
            outbox.send(target, message);
        }
        self.unsent = still_unsent;
    }

    /// Handles a rejection by queueing the write under a new number. Returns the waiting leg, its
    /// group and the new number, or `None` if the rejection matches no pending write.
    pub(crate) fn rejected(&mut self, from: NodeId, id: u64, now: Mono) -> Option<(LegId, GroupId, u64)> {
        let mut entry = self.take_of(from, id)?;
        reached(Mark::WeakWriteAskedAgain);
        entry.send_at = now + RETRY_DELAY;
        let leg = entry.asked.leg;
        let group = entry.asked.group;
        Some((leg, group, self.insert(entry)))
    }

    /// Like `rejected`, for a write whose reply has no room. It is not sent until it is resumed.
    pub(crate) fn deferred(&mut self, from: NodeId, id: u64) -> Option<(LegId, GroupId, u64)> {
        let mut entry = self.take_of(from, id)?;
        entry.rejected_by = None;
        entry.send_at = Mono(u64::MAX);
        let WeakWrite { leg, group, .. } = entry.asked;
        Some((leg, group, self.insert(entry)))
    }

    /// Gives a deferred write its new deadline, and lets it be sent.
    pub(crate) fn resume(&mut self, id: u64, until: Deadline) {
        if let Some(entry) = self.entries.get_mut(&id).filter(|entry| entry.recipient.is_none()) {
            entry.asked.until = until;
            entry.send_at = Mono(0);
        }
    }

    /// Handles a replica's report that it cannot catch up with the session in time. Only excused
    /// time leaves room for another attempt at this ladder step. Returns the same as
    /// `rejected`.
    pub(crate) fn found_behind(&mut self, from: NodeId, id: u64) -> Option<(LegId, GroupId, u64)> {
        let mut entry = self.take_of(from, id)?;
        reached(Mark::WeakWriteFoundBehind);
        entry.is_behind = true;
        entry.has_timed_out = true;
        entry.rejected_by = None;
        let leg = entry.asked.leg;
        let group = entry.asked.group;
        Some((leg, group, self.insert(entry)))
    }

    /// Records that the replica that has a write cannot catch up with its session. If no other
    /// replica is left to ask, takes the write back and returns the waiting leg.
    pub(super) fn refused(
        &mut self,
        from: NodeId,
        id: u64,
        routing: &Routing,
        outbox: &Outbox,
    ) -> Option<LegId> {
        let entry = self.entries.get_mut(&id).filter(|entry| entry.recipient == Some(from))?;
        entry.is_behind = true;
        entry.rejections.add(from, entry.asked.group, routing, outbox).then(|| {
            entry.recipient = None;
            entry.asked.leg
        })
    }

    /// Removes the entry with this number, if `from` has the write.
    fn take_of(&mut self, from: NodeId, id: u64) -> Option<Entry> {
        self.entries.get(&id).filter(|entry| entry.recipient == Some(from))?;
        let mut entry = self.entries.remove(&id)?;
        entry.recipient = None;
        entry.rejected_by = Some(from);
        Some(entry)
    }

    /// All legs that wait for a reply.
    pub(crate) fn waiters(&self) -> impl Iterator<Item = LegId> {
        self.entries.values().map(|entry| entry.asked.leg)
    }

    /// The leg that waits for a write.
    pub(super) fn waiter_of(&self, id: u64) -> Option<LegId> {
        self.entries.get(&id).map(|entry| entry.asked.leg)
    }

    /// Removes a write whose reply has arrived, and returns it.
    pub(crate) fn answered(&mut self, id: u64) -> Option<WeakWrite> {
        self.unsent.remove(&id);
        self.entries.remove(&id).map(|entry| entry.asked)
    }

    /// Whether no node has the write.
    pub(crate) fn can_withdraw(&self, id: u64) -> bool {
        self.entries.get(&id).is_some_and(|entry| entry.recipient.is_none())
    }

    /// Withdraws a write that no node has.
    pub(crate) fn withdraw(&mut self, id: u64) -> Option<EntryAction> {
        if !self.can_withdraw(id) {
            return None;
        }
        self.unsent.remove(&id);
        self.entries.remove(&id).map(|entry| entry.asked.action.into())
    }

    /// Expires a write at its deadline. Returns the error for the client.
    pub(crate) fn expire(&mut self, id: u64) -> Failure {
        self.unsent.remove(&id);
        match self.entries.remove(&id) {
            Some(entry) if entry.recipient.is_none() && entry.is_behind => behind(),
            Some(entry) if entry.recipient.is_none() => no_replica(),
            _ => no_reply_from_replica(),
        }
    }
}

/// The error when no replica accepted the write.
fn no_replica() -> Failure {
    Failure::new(
        ErrorKind::NoQuorum,
        "no replica of the shard was reachable or accepted the write before the deadline; nothing was applied: retry, or check the nodes with `quartet status`",
    )
}

/// The error when a replica may have accepted the write.
fn no_reply_from_replica() -> Failure {
    Failure::new(
        ErrorKind::Unknown,
        "the deadline passed after the write was sent to a replica; it may have been accepted, possibly on fewer nodes than ACKS requires: read the key before retrying, or use a request ID (WITH … ID) to make retries safe",
    )
}

/// The error for a write that cannot be retried in order, because other writes of its connection
/// were already sent.
pub(crate) fn overtaken() -> Failure {
    Failure::new(
        ErrorKind::Retry,
        "the local replica cannot accept this write now, and another would reorder it within its pipeline; nothing was applied: retry, with fewer pipelined writes if this recurs",
    )
}

#[cfg(debug_assertions)]
impl PendingWeakWrites {
    /// Returns the number of legs that wait.
    pub(super) fn check_invariants(&self) -> usize {
        let mut unsent = 0;
        for (id, entry) in &self.entries {
            assert!(*id <= self.newest, "a weak write's number is reused");
            assert!(
                entry.recipient.is_none() == self.unsent.contains(id),
                "a weak write is sent twice or never"
            );
            unsent += usize::from(entry.recipient.is_none());
        }
        assert_eq!(self.unsent.len(), unsent, "a weak write that has ended is still queued");
        self.entries.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use metadata::address::Address;
    use metadata::bootstrap::{BootstrapNode, BootstrapSet, Pattern};
    use metadata::state::MetadataState;
    use proto::ids::{ClusterId, ShardId};
    use proto::ops::{StringWrite, Write};

    const INCARNATION: Incarnation = Incarnation(1);

    /// Four nodes and one shard, which nodes 1 to 3 replicate.
    fn routing() -> Routing {
        let initial_member = |port: u16| BootstrapNode {
            id: u128::from(port),
            peer: Address::new("h", port),
            resp: Address::new("h", port + 1_000),
            http: Address::new("h", port + 2_000),
        };
        Routing::new(&MetadataState::genesis(&BootstrapSet {
            cluster: ClusterId([1; 16]),
            token_key: [2; 32],
            members: vec![initial_member(1), initial_member(2), initial_member(3), initial_member(4)],
            replicas: 3,
            shards: 1,
            pattern: Pattern::Ring,
        }))
    }

    fn asked() -> WeakWrite {
        WeakWrite {
            leg: LegId::default(),
            connection: ConnectionId(1),
            group: ShardId(0).group(),
            action: WeakAction::Command(Write::String(StringWrite::IncrBy {
                key: Bytes::from_static(b"k"),
                delta: 1,
            })),
            session: Some(Session::default()),
            client: None,
            acks: 1,
            until: Deadline::fixed(Mono(1_000_000_000)),
        }
    }

    /// The outbox of node `me`, which reaches the nodes of `linked`.
    fn outbox(me: u64, linked: &[u64]) -> Outbox {
        let mut outbox = Outbox::new(NodeId(me));
        outbox.set_hops(&linked.iter().map(|node| (NodeId(*node), NodeId(*node))).collect());
        outbox
    }

    #[test]
    fn only_an_unsent_write_can_be_withdrawn() {
        let routing = routing();
        let mut tentative = PendingWeakWrites::default();
        let mut cut_off = outbox(4, &[]);
        let id = tentative.ask(asked());
        tentative.send(
            INCARNATION,
            &mut Precedence::default(),
            TimesToShare { heard: &HeardTimes::default(), clock: Timestamp::ZERO },
            Mono(1),
            &routing,
            &mut cut_off,
        );
        assert!(tentative.can_withdraw(id));
        tentative.send(
            INCARNATION,
            &mut Precedence::default(),
            TimesToShare { heard: &HeardTimes::default(), clock: Timestamp::ZERO },
            Mono(2),
            &routing,
            &mut outbox(4, &[3]),
        );
        assert!(!tentative.can_withdraw(id));
        assert_eq!(tentative.withdraw(id), None);
        assert_eq!(tentative.expire(id).kind, ErrorKind::Unknown);
        let id = tentative.ask(asked());
        assert_eq!(tentative.expire(id).kind, ErrorKind::NoQuorum);
    }

    #[test]
    fn a_rejected_write_is_resent_under_a_new_number() {
        let routing = routing();
        let mut tentative = PendingWeakWrites::default();
        let mut own = outbox(1, &[2]);
        let id = tentative.ask(asked());
        tentative.send(
            INCARNATION,
            &mut Precedence::default(),
            TimesToShare { heard: &HeardTimes::default(), clock: Timestamp::ZERO },
            Mono(1),
            &routing,
            &mut own,
        );
        assert!(own.next_loopback().is_some(), "the local replica is tried first");
        assert_eq!(tentative.rejected(NodeId(2), id, Mono(2)), None, "only its recipient can reject it");
        let (_, _, again) = tentative.rejected(NodeId(1), id, Mono(2)).expect("the write is pending");
        assert!(again != id && tentative.can_withdraw(again));
        assert_eq!(tentative.rejected(NodeId(1), id, Mono(2)), None, "a duplicate rejection");
        tentative.send(
            INCARNATION,
            &mut Precedence::default(),
            TimesToShare { heard: &HeardTimes::default(), clock: Timestamp::ZERO },
            Mono(3),
            &routing,
            &mut own,
        );
        assert!(tentative.can_withdraw(again), "the retry is delayed");
        tentative.send(
            INCARNATION,
            &mut Precedence::default(),
            TimesToShare { heard: &HeardTimes::default(), clock: Timestamp::ZERO },
            Mono(20_000_000),
            &routing,
            &mut own,
        );
        assert_eq!(tentative.entries[&again].recipient, Some(NodeId(2)));
        assert!(tentative.answered(id).is_none());
        assert!(tentative.answered(again).is_some());
    }

    #[test]
    fn a_lagging_replica_leaves_the_write_to_the_next_ladder_step() {
        let routing = routing();
        let mut tentative = PendingWeakWrites::default();
        let mut own = outbox(1, &[2]);
        let id = tentative.ask(asked());
        tentative.send(
            INCARNATION,
            &mut Precedence::default(),
            TimesToShare { heard: &HeardTimes::default(), clock: Timestamp::ZERO },
            Mono(1),
            &routing,
            &mut own,
        );
        let (_, _, id) = tentative.found_behind(NodeId(1), id).expect("the write is pending");
        tentative.send(
            INCARNATION,
            &mut Precedence::default(),
            TimesToShare { heard: &HeardTimes::default(), clock: Timestamp::ZERO },
            Mono(999_999_999),
            &routing,
            &mut own,
        );
        assert!(tentative.can_withdraw(id));
        assert_eq!(tentative.expire(id).kind, ErrorKind::Behind);
    }
}
