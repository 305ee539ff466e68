//! The clients that wait for an element in a shard, as its leader knows them.
//!
//! The leader looks into the values, never at commands: after every entry that has touched a key
//! for which somebody waits, and whenever somebody says that he waits. So a move, a script or a
//! resolved weak write wakes as a push does. It wakes as many clients as there are elements, those
//! that came first before the others. An entry of a stream wakes everybody who reads it without a
//! group.
//!
//! A client that was woken and stays silent loses its turn after a moment, and stands behind those
//! that answer. At worst one too many is woken, and finds nothing.
//!
//! Not here: the clients themselves, which their own nodes remember (`coordinator::blocking`). So a
//! leader may forget all this with its leadership.

use crate::core::outbox::Outbox;
use bytes::Bytes;
use proto::blocking::{Awaited, WaitingStep};
use proto::ids::{CoordinatorId, CoreId, GroupId, Incarnation};
use proto::limits::MAX_CORES;
use proto::peer::Message;
use proto::time::Mono;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use storage::state::{ShardState, Value};

/// A client that was woken has its turn for so long.
const TURN: Duration = Duration::from_millis(50);

/// A client: its coordinator, that node's start, and its number there.
type Client = (CoordinatorId, Incarnation, u64);
/// A place in a line: those that have missed their turn stand behind the others.
type Place = (u32, u64, Client);

#[derive(Debug)]
struct Wait {
    keys: Vec<(Bytes, Awaited)>,
    since_ms: u64,
    /// How often it was woken and stayed silent.
    missed: u32,
    woken: Option<Mono>,
}

impl Wait {
    fn place(&self, client: Client) -> Place {
        (self.missed, self.since_ms, client)
    }
}

/// See the module's description.
#[derive(Debug, Default)]
pub struct WaitingPops {
    waits: BTreeMap<Client, Wait>,
    /// For each key, one line for each thing that clients wait for.
    lines: BTreeMap<Bytes, BTreeMap<Awaited, BTreeSet<Place>>>,
    turns: BTreeSet<(Mono, Client)>,
    touched: BTreeSet<Bytes>,
}

impl WaitingPops {
    /// Whether nobody waits.
    pub fn is_empty(&self) -> bool {
        self.waits.is_empty()
    }

    /// Forgets everybody, with the leadership.
    pub fn clear(&mut self) {
        *self = WaitingPops::default();
    }

    /// An entry has touched these keys.
    pub fn touched(&mut self, keys: impl IntoIterator<Item = Bytes>) {
        let lines = &self.lines;
        self.touched.extend(keys.into_iter().filter(|key| lines.contains_key(key)));
    }

    /// A node says that a client waits, or does not any more.
    pub fn step(&mut self, coordinator: CoordinatorId, step: WaitingStep) -> Option<WaitingStep> {
        match step {
            WaitingStep::Wanted { incarnation, wait, since_ms, keys } => {
                let client = (coordinator, incarnation, wait);
                self.remove(client);
                // Of an earlier start nobody waits any more.
                let all = (0..MAX_CORES).map(|core| CoordinatorId::of(coordinator.node(), CoreId(core)));
                let stale =
                    all.flat_map(|one| self.waits.range((one, Incarnation(0), 0)..(one, incarnation, 0)));
                let stale: Vec<Client> = stale.map(|(client, _)| *client).collect();
                stale.into_iter().for_each(|client| self.remove(client));
                for (key, what) in &keys {
                    let lines = self.lines.entry(key.clone()).or_default();
                    lines.entry(what.clone()).or_default().insert((0, since_ms, client));
                    self.touched.insert(key.clone());
                }
                self.waits.insert(client, Wait { keys, since_ms, missed: 0, woken: None });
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
        if let Some(woken) = wait.woken {
            self.turns.remove(&(woken, client));
            // What it did not take may be the next one's.
            self.touched.extend(wait.keys.iter().map(|(key, _)| key.clone()));
        }
        let place = wait.place(client);
        for (key, what) in &wait.keys {
            let Some(lines) = self.lines.get_mut(key) else { continue };
            if let Some(line) = lines.get_mut(what) {
                line.remove(&place);
                if line.is_empty() {
                    lines.remove(what);
                }
            }
            if lines.is_empty() {
                self.lines.remove(key);
            }
        }
    }

    /// Ends the turns of those that stay silent.
    fn end_turns(&mut self, now: Mono) {
        while let Some((woken, client)) =
            self.turns.first().copied().filter(|(woken, _)| now - *woken >= TURN)
        {
            self.turns.remove(&(woken, client));
            let Some(wait) = self.waits.get_mut(&client) else { continue };
            let before = wait.place(client);
            (wait.woken, wait.missed) = (None, wait.missed + 1);
            let after = wait.place(client);
            for (key, what) in &wait.keys {
                if let Some(line) = self.lines.get_mut(key).and_then(|lines| lines.get_mut(what)) {
                    line.remove(&before);
                    line.insert(after);
                }
                self.touched.insert(key.clone());
            }
        }
    }

    /// Wakes those for whom there is something.
    pub fn wake(&mut self, group: GroupId, state: &ShardState, now: Mono, outbox: &mut Outbox) {
        self.end_turns(now);
        for key in std::mem::take(&mut self.touched) {
            let Some(lines) = self.lines.get(&key) else { continue };
            let value = state.get(&key).map(|item| &item.value);
            let first = |(what, line): (&Awaited, &BTreeSet<Place>)| {
                let first = line.iter().take(found(value, what));
                first.map(|(_, _, client)| *client).collect::<Vec<_>>()
            };
            for client in lines.iter().flat_map(first).collect::<Vec<_>>() {
                let wait = self.waits.get_mut(&client).expect("it stands in a line");
                if wait.woken.is_some() {
                    continue;
                }
                wait.woken = Some(now);
                self.turns.insert((now, client));
                let (coordinator, incarnation, wait) = client;
                let step = WaitingStep::Ready { incarnation, wait };
                outbox.answer(coordinator, Message::Waiting { group, step });
            }
        }
    }
}

/// For how many clients that wait for this there is something in the value.
fn found(value: Option<&Value>, what: &Awaited) -> usize {
    match (what, value) {
        (Awaited::Element, Some(Value::List(list))) => list.len(),
        (Awaited::Member, Some(Value::SortedSet(sorted))) => sorted.len(),
        (Awaited::Entry(after), Some(Value::Stream(stream)))
            if stream.last().is_some_and(|entry| entry.id > *after) =>
        {
            usize::MAX
        }
        // A client whose group is gone has to be told.
        (Awaited::EntryFor(group), Some(Value::Stream(stream))) => {
            stream.group(group).map_or(usize::MAX, |group| {
                group.last.next().map_or(0, |next| stream.len() - stream.place(next))
            })
        }
        (Awaited::EntryFor(_), _) => usize::MAX,
        _ => 0,
    }
}
