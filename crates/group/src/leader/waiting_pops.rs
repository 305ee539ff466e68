//! The leader's queues of clients blocked on a shard's keys.
//!
//! The leader inspects values, never commands: after every entry that touches an awaited key, and
//! whenever a client registers. So a move, a script or a resolved weak write wakes clients just as
//! a push does. It wakes as many clients as there are elements, in FIFO order. A stream entry wakes
//! every client that reads the stream without a consumer group. An absent key wakes the first
//! client that waits to set it. A pending stream entry becomes claimable without any entry in the
//! log, so its key is inspected again at that time.
//!
//! A woken client keeps its turn until its coordinator responds, however far away that node is. The
//! leader also wakes the next client only if the node is unreachable or silent, or after
//! `MAX_TURN`. The first client keeps its position even then, so at worst one of the two finds
//! nothing.
//!
//! The clients' own nodes track them (`coordinator::tasks`), so a leader can drop this state
//! when it loses leadership. Its successor wakes no client until they have registered again
//! (`registration_round`).

use crate::leader::registration_round::RegistrationRound;
use crate::leader::supply::Supply;
use bytes::Bytes;
use proto::ids::{CoordinatorId, CoreId, GroupId, Incarnation, Term};
use proto::limits::MAX_CORES;
use proto::peer::Message;
use proto::peer::blocking::{Awaited, WaitingStep};
use proto::peer::changed_keys::Touched;
use proto::time::Mono;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use storage::state::ShardState;
use worker::limits::DEFAULT_DEADLINE_MS;
use worker::network::{Outbox, ResendTimer};

/// The longest time for which a client on a reachable node reserves an element. By then its pop has
/// normally succeeded or missed its deadline.
const MAX_TURN: Duration = Duration::from_millis(2 * DEFAULT_DEADLINE_MS);
/// The interval at which the leader checks the open turns.
const CHECK_INTERVAL: Duration = Duration::from_millis(25);

/// A client: its coordinator, that node's incarnation, and its wait ID there.
type Client = (CoordinatorId, Incarnation, u64);
/// A position in a queue: the millisecond in which the client blocked, then the order of arrival.
type Position = ((u64, u64), Client);

#[derive(Debug)]
struct Wait {
    keys: Vec<(Bytes, Awaited)>,
    since_ms: u64,
    /// The number of its first registration with this leader.
    arrival: u64,
}

/// The turn of a woken client whose coordinator has not responded yet.
#[derive(Debug)]
struct Turn {
    began: Mono,
    /// When to repeat the wake-up, because it or its response can be lost.
    wake_up: ResendTimer,
    /// Whether an element is reserved for the client.
    reserves: bool,
}

/// The blocked clients of one shard.
#[derive(Debug, Default)]
pub(crate) struct WaitingPops {
    waits: BTreeMap<Client, Wait>,
    /// For each key, one queue for each kind of awaited value.
    queues: BTreeMap<Bytes, BTreeMap<Awaited, BTreeSet<Position>>>,
    turns: BTreeMap<Client, Turn>,
    registrations: u64,
    next_check: Mono,
    touched: BTreeSet<Bytes>,
    /// For awaited streams, the cluster time at which a pending entry becomes claimable.
    claimable_at_ms: BTreeMap<Bytes, u64>,
    /// Until the queues are known to have the clients of the previous leader.
    round: Option<RegistrationRound>,
}

impl WaitingPops {
    /// Whether no client is blocked.
    pub(crate) fn is_empty(&self) -> bool {
        self.waits.is_empty()
    }

    /// Drops all clients, when leadership changes. `leads` is the term that this replica now leads.
    pub(crate) fn reset(&mut self, leads: Option<Term>, now: Mono, announce_interval: Duration) {
        let round = leads.map(|term| RegistrationRound::new(term, now + MAX_TURN, announce_interval));
        *self = WaitingPops { round, ..WaitingPops::default() };
    }

    /// An entry has touched these keys. Removals count too, because they end consumer groups.
    pub(crate) fn touched(&mut self, Touched { keys, expired, is_everything, .. }: Touched) {
        let queues = &self.queues;
        if is_everything {
            self.touched.extend(queues.keys().cloned());
        }
        self.touched.extend(keys.into_iter().chain(expired).filter(|key| queues.contains_key(key)));
    }

    /// Registers or unregisters a blocked client.
    pub(crate) fn step(&mut self, coordinator: CoordinatorId, step: WaitingStep) -> Option<WaitingStep> {
        match step {
            WaitingStep::Wanted { incarnation, wait, since_ms, keys } => {
                let client = (coordinator, incarnation, wait);
                if let Some(round) = self.round.as_mut()
                    && keys.is_empty()
                {
                    round.replied(coordinator);
                }
                self.registrations += 1;
                let arrival = self.waits.get(&client).map_or(self.registrations, |wait| wait.arrival);
                self.remove(client);
                // Clients of an earlier incarnation are gone.
                let all = (0..MAX_CORES).map(|core| CoordinatorId::of(coordinator.node(), CoreId(core)));
                let stale =
                    all.flat_map(|one| self.waits.range((one, Incarnation(0), 0)..(one, incarnation, 0)));
                let stale: Vec<Client> = stale.map(|(client, _)| *client).collect();
                for client in stale {
                    self.remove(client);
                }
                for (key, what) in &keys {
                    let queues = self.queues.entry(key.clone()).or_default();
                    queues.entry(what.clone()).or_default().insert(((since_ms, arrival), client));
                    self.touched.insert(key.clone());
                }
                self.waits.insert(client, Wait { keys, since_ms, arrival });
                Some(WaitingStep::Noted { incarnation, wait })
            }
            WaitingStep::Over { incarnation, wait } => {
                self.remove((coordinator, incarnation, wait));
                None
            }
            WaitingStep::Noted { .. } | WaitingStep::Ready { .. } => None,
        }
    }

    fn remove(&mut self, client: Client) {
        let Some(wait) = self.waits.remove(&client) else { return };
        if self.turns.remove(&client).is_some() {
            // An element that it did not take may be available to the next client.
            self.touched.extend(wait.keys.iter().map(|(key, _)| key.clone()));
        }
        let place = ((wait.since_ms, wait.arrival), client);
        for (key, what) in &wait.keys {
            let Some(queues) = self.queues.get_mut(key) else { continue };
            if let Some(queue) = queues.get_mut(what) {
                queue.remove(&place);
                if queue.is_empty() {
                    queues.remove(what);
                }
            }
            if queues.is_empty() {
                self.queues.remove(key);
                self.claimable_at_ms.remove(key);
            }
        }
    }

    /// Releases the elements of clients that cannot respond, and repeats wake-ups.
    fn check_turns(
        &mut self,
        group: GroupId,
        state: &ShardState,
        now: Mono,
        now_ms: u64,
        outbox: &mut Outbox,
    ) {
        self.turns.retain(|client, turn| {
            let keys = &self.waits[client].keys;
            let reserves = outbox.may_hand_to(client.0.node()) && now - turn.began < MAX_TURN;
            let has_changed = std::mem::replace(&mut turn.reserves, reserves) != reserves;
            if has_changed {
                self.touched.extend(keys.iter().map(|(key, _)| key.clone()));
            }
            if !(turn.wake_up.is_due(now) || has_changed && reserves) {
                return true;
            }
            let has_element =
                keys.iter().any(|(key, what)| Supply::of(state, key, what, 1, now_ms).clients > 0);
            if has_element {
                turn.wake_up.start(now, outbox.round_trips().request_timeout(client.0.node()));
                send_ready(group, *client, outbox);
            }
            has_element
        });
    }

    /// Wakes the clients for which an element is available.
    pub(crate) fn wake(
        &mut self,
        group: GroupId,
        serves: bool,
        state: &ShardState,
        now: Mono,
        now_ms: u64,
        outbox: &mut Outbox,
    ) {
        self.round.take_if(|round| round.advance(group, serves, now, outbox));
        if self.round.is_some() {
            return;
        }
        if now >= self.next_check {
            self.next_check = now + CHECK_INTERVAL;
            self.check_turns(group, state, now, now_ms, outbox);
            let due = self.claimable_at_ms.extract_if(.., |_, at_ms| *at_ms <= now_ms);
            self.touched.extend(due.map(|(key, _)| key));
        }
        for key in std::mem::take(&mut self.touched) {
            for (what, queue) in self.queues.get(&key).into_iter().flatten() {
                let Supply { clients: mut unreserved, grows_at_ms } =
                    Supply::of(state, &key, what, queue.len(), now_ms);
                if let Some(at_ms) = grows_at_ms {
                    let earliest = self.claimable_at_ms.entry(key.clone()).or_insert(at_ms);
                    *earliest = at_ms.min(*earliest);
                }
                for (_, client) in queue {
                    if unreserved == 0 {
                        break;
                    }
                    let turn = self.turns.entry(*client).or_insert_with(|| {
                        send_ready(group, *client, outbox);
                        Turn {
                            began: now,
                            wake_up: ResendTimer::started(
                                now,
                                outbox.round_trips().request_timeout(client.0.node()),
                            ),
                            reserves: outbox.may_hand_to(client.0.node()),
                        }
                    });
                    unreserved -= usize::from(turn.reserves);
                }
            }
        }
    }
}

fn send_ready(group: GroupId, (coordinator, incarnation, wait): Client, outbox: &mut Outbox) {
    outbox.answer(coordinator, Message::Waiting { group, step: WaitingStep::Ready { incarnation, wait } });
}

#[cfg(debug_assertions)]
impl WaitingPops {
    pub(crate) fn check_invariants(&self) {
        for (client, wait) in &self.waits {
            for (key, what) in &wait.keys {
                let queue = self.queues.get(key).and_then(|queues| queues.get(what));
                assert!(
                    queue.is_some_and(|it| it.contains(&((wait.since_ms, wait.arrival), *client))),
                    "a key's queue lacks a client"
                );
            }
        }
        for queues in self.queues.values() {
            assert!(!queues.is_empty(), "a key is awaited by no client");
            for queue in queues.values() {
                assert!(!queue.is_empty(), "a key has an empty queue");
                for (_, client) in queue {
                    assert!(self.waits.contains_key(client), "a key's queue has a client that has left");
                }
            }
        }
        assert!(self.round.is_none() || self.turns.is_empty(), "a client may have overtaken another");
        for client in self.turns.keys() {
            assert!(self.waits.contains_key(client), "a client that has left reserves an element");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::ids::NodeId;

    #[test]
    fn clients_that_block_in_one_millisecond_keep_the_order_of_their_first_registrations() {
        let mut pops = WaitingPops::default();
        let [first, second] = [1, 0].map(|core| CoordinatorId::of(NodeId(1), CoreId(core)));
        for coordinator in [first, second, first] {
            let keys = vec![(Bytes::from("k"), Awaited::Element)];
            pops.step(
                coordinator,
                WaitingStep::Wanted { incarnation: Incarnation(1), wait: 0, since_ms: 7, keys },
            );
        }
        let queue = &pops.queues[&b"k"[..]][&Awaited::Element];
        assert_eq!(queue.iter().map(|(_, client)| client.0).collect::<Vec<_>>(), [first, second]);
    }
}
