//! The keys that only one node writes, and that `checkers::single_origin` compares with one server.
//!
//! Each node uses several in turn, for up to a few dozen requests. A key gets any commands, or is a
//! *sliding* one that every request renews. Most are renewed for a day in the end, so their values
//! must outlast any outage. Requests come in pipelines, and acknowledged writes are sent again with
//! their request IDs, as by a client that has missed the reply.
//!
//! Invariant: a key has at most one pipeline in flight.

use super::client::{Ended, Exchanged, OfflineClient};
use super::commands::Source;
use super::elements::KEY_PREFIX;
use crate::checkers::excuses::Excuse;
use crate::checkers::single_origin::{Exchange, PrivateKey};
use crate::clients::call::Call;
use crate::clients::tasks::TaskId;
use crate::world::{World, id_of};
use proto::ids::GroupId;
use proto::request::level::Level;
use std::cell::RefMut;
use std::collections::VecDeque;
use weak::limits::MAX_SPARE_COPY_BYTES;

/// Large values begin with these sizes. The second one grows past the limit of a spare copy.
const LARGE_BYTES: [usize; 3] =
    [MAX_SPARE_COPY_BYTES - 2_000, MAX_SPARE_COPY_BYTES - 150, MAX_SPARE_COPY_BYTES + 300];
const LAST_TTL_MS: u64 = 24 * 3_600_000;
/// One of this many newest writes is retried.
const RETRIED_WRITES: usize = 3;

/// Gives the client's next key a turn, unless that is still waiting for replies.
pub(super) async fn use_next_key(client: &OfflineClient) {
    let node = client.node;
    let is_whole = move |world: &mut World| {
        world.machines[node].core().is_some_and(|core| core.rebuilding().next().is_none())
    };
    if !client.raw.with_world(is_whole).await {
        return;
    }
    if client.all.private.borrow_mut().retain_used(node) < client.all.params.private_keys {
        client.spawn(use_new_key).await;
    }
    let next = client.all.private.borrow_mut().rotate(node);
    if let Some(task) = next {
        client.raw.wake(task).await;
    }
}

/// The task of one key. It ends at once if it finds no name for which its node has a replica.
async fn use_new_key(client: OfflineClient) {
    let Some(mut writer) = Writer::draw(&client).await else { return };
    let turns = client.source().random.between(3, client.all.params.key_turns);
    for turns_left in (0..turns).rev() {
        writer.key(&client).waiting = Some(client.raw.task());
        client.raw.park().await;
        let wall_ms = client.raw.wall_ms(client.node).await;
        let requests = writer.draw_requests(&mut client.source(), wall_ms, turns_left == 0);
        let calls: Vec<Call> = requests.iter().map(|request| request.call.clone()).collect();
        let Exchanged { ends, earliest_ms } = client.exchange(&calls).await.expect("the node serves");
        let has_lead = has_clock_lead(&client).await;
        for (request, ended) in requests.into_iter().zip(ends) {
            // The reference runs in the cluster's time, and the command was converted.
            let ended = if Excuse::UnknownTime.applies(has_lead) { Ended::Unknown } else { ended };
            writer.record(&client, request, ended, earliest_ms);
        }
    }
    writer.key(&client).is_finished = true;
}

async fn has_clock_lead(client: &OfflineClient) -> bool {
    let node = client.node;
    let has_lead = move |world: &mut World| {
        world.machines[node].core().is_some_and(|core| core.first().clock_lead().ends_at_ms().is_some())
    };
    client.raw.with_world(has_lead).await
}

struct Request {
    call: Call,
    is_retry: bool,
}

/// The state of a key's task.
struct Writer {
    name: String,
    /// Its place in [`PrivateKeys`].
    index: usize,
    is_sliding: bool,
    has_ids: bool,
    /// The size of its first element, until that is sent.
    large_bytes: Option<usize>,
    /// The session of its causal requests. A cut may hide their writes from other sessions.
    token: Option<String>,
    /// Its acknowledged writes that have used their request IDs. One that logs nothing does not.
    retriable: Vec<Call>,
}

impl Writer {
    async fn draw(client: &OfflineClient) -> Option<Writer> {
        let node = client.node;
        let number = client.source().next_number();
        let find_name = move |world: &mut World| {
            let core = world.machines[node].core()?;
            let mut names = (0..8).map(|nth| format!("{KEY_PREFIX}private-{number}-{nth}}}"));
            let name = names.find(|name| core.replica_key(&bytes::Bytes::from(name.clone())).is_some())?;
            Some((world.group_of(&name), name))
        };
        let (group, name) = client.raw.with_world(find_name).await?;
        let has_room = client.raw.with_world(|world| world.params.memory_limit_bytes.is_none()).await;
        let random = &mut client.source().random;
        let is_large = has_room && random.chance(1, 12);
        Some(Writer {
            index: client.all.private.borrow_mut().add(&name, node, group),
            name,
            is_sliding: is_large || random.chance(1, 2),
            has_ids: random.chance(1, 2),
            large_bytes: is_large.then(|| *random.pick(&LARGE_BYTES)),
            token: None,
            retriable: Vec::new(),
        })
    }

    fn key<'a>(&self, client: &'a OfflineClient) -> RefMut<'a, Key> {
        RefMut::map(client.all.private.borrow_mut(), |all| &mut all.keys[self.index])
    }

    /// The requests of one turn.
    fn draw_requests(&mut self, source: &mut Source, wall_ms: u64, is_last_turn: bool) -> Vec<Request> {
        let count = if source.random.chance(1, 6) { source.random.between(2, 4) } else { 1 };
        let mut requests = Vec::new();
        for left in (0..count).rev() {
            let is_last = is_last_turn && left == 0 && source.random.chance(7, 8);
            let mut commands = source.commands(&self.name, Some(wall_ms));
            let lines = match self.large_bytes.take() {
                Some(bytes) => commands.of_large_value(bytes),
                None if is_last => vec![commands.expire(LAST_TTL_MS)],
                None if self.is_sliding => commands.of_sliding(),
                None => commands.any(),
            };
            let mut call = Call::of_lines(&lines).at(Level::Eventual);
            call.id = (self.has_ids && !call.is_read()).then(|| source.new_id(&self.name));
            requests.push(Request { call, is_retry: false });
        }
        if source.random.chance(1, 3) {
            let retry = self.retriable.iter().rev().nth(source.random.index(RETRIED_WRITES));
            let at = source.random.index(requests.len() + 1);
            requests.splice(at..at, retry.map(|call| Request { call: call.clone(), is_retry: true }));
        }
        // Requests that carry the same token would be concurrent.
        if let [Request { call, .. }] = &mut requests[..]
            && source.weak_level() == Level::Causal
        {
            *call = call.clone().at(Level::Causal).after(self.token.clone());
        }
        requests
    }

    /// Adds a request to the key's history. The node's wall clock was at least at `earliest_ms`.
    fn record(&mut self, client: &OfflineClient, request: Request, ended: Ended, earliest_ms: u64) {
        let Request { call, is_retry } = request;
        let mut key = self.key(client);
        Excuse::UnknownOutcome.applies(matches!(ended, Ended::Unknown));
        match ended {
            Ended::Rejected => {}
            // A stored reply names the node that had applied the first attempt.
            Ended::Served(served) if is_retry && served.dot.is_none() => {}
            Ended::Served(served)
                if !Excuse::SecondOrigin.applies(served.by != id_of(key.node)) && !key.is_abandoned =>
            {
                let reply = served.reply;
                let dot = served.dot;
                let latest_ms = client.all.latest_ms.get().max(served.as_of_ms);
                let exchange =
                    Exchange { command: call.parsed(), reply, dot, is_retry, earliest_ms, latest_ms };
                key.is_abandoned = !key.history.record(exchange);
                if call.weakest() == Level::Causal && served.token.is_some() {
                    self.token = served.token;
                }
                if call.id.is_some() && dot.is_some() && !is_retry {
                    self.retriable.push(call.at(Level::Eventual).after(None));
                }
            }
            _ if call.is_read() => {}
            _ => {
                key.history.lose_track();
                key.is_abandoned = true;
            }
        }
    }
}

/// What the client and the world know of a key.
struct Key {
    node: usize,
    group: GroupId,
    history: PrivateKey,
    /// Its task, while that waits for a turn.
    waiting: Option<TaskId>,
    /// Whether it has had all its turns and replies.
    is_finished: bool,
    /// Whether its node's replica or clock has changed so that further replies cannot be checked.
    /// It then gets no more turns.
    is_abandoned: bool,
}

/// The private keys of all nodes.
pub(super) struct PrivateKeys {
    keys: Vec<Key>,
    /// For each node, the indexes of the keys that it uses, in the order of their turns.
    turns: Vec<VecDeque<usize>>,
}

impl PrivateKeys {
    pub(super) fn new(nodes: usize) -> PrivateKeys {
        PrivateKeys { keys: Vec::new(), turns: vec![VecDeque::new(); nodes] }
    }

    /// Adds a key to those that a node uses, and returns its index.
    fn add(&mut self, name: &str, node: usize, group: GroupId) -> usize {
        let index = self.keys.len();
        let history = PrivateKey::new(name.to_owned().into());
        self.keys.push(Key { node, group, history, waiting: None, is_finished: false, is_abandoned: false });
        self.turns[node].push_back(index);
        index
    }

    /// Drops the keys that a node no longer uses from its turns. Returns how many remain.
    fn retain_used(&mut self, node: usize) -> usize {
        self.turns[node].retain(|index| !self.keys[*index].is_abandoned && !self.keys[*index].is_finished);
        self.turns[node].len()
    }

    /// Moves on to a node's next key. Returns its task, if that waits for a turn.
    fn rotate(&mut self, node: usize) -> Option<TaskId> {
        let index = self.turns[node].pop_front()?;
        self.turns[node].push_back(index);
        self.keys[index].waiting.take()
    }

    /// Ends the keys of a node whose time differs from its wall clock. The log then does not show
    /// the time at which a write ran, or the wall clock that of a read.
    pub(super) fn clock_is_off(&mut self, node: usize) {
        for index in self.turns[node].drain(..) {
            self.keys[index].is_abandoned = Excuse::UnknownTime.applies(true);
        }
    }

    /// Ends the keys of a replica that begins or ends, because another origin may get their writes.
    pub(super) fn replica_changes(&mut self, node: usize, group: GroupId) {
        for key in self.keys.iter_mut().filter(|key| (key.node, key.group) == (node, group)) {
            key.is_abandoned = true;
            key.history.lose_replica();
        }
    }

    pub(super) fn histories(&self) -> impl Iterator<Item = &PrivateKey> {
        self.keys.iter().map(|key| &key.history)
    }
}
