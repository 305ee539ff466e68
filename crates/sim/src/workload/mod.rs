//! The clients: their connections, requests and history.
//!
//! Each client has one connection to one node, with one request in flight, or several if it
//! pipelines. The outcomes form a history (`checker`): a reply, a certain failure, or *unknown* if
//! there was no reply or the reply was UNKNOWN. Some clients send idempotent writes and retry them,
//! through another node if necessary, until the outcome is certain. Such a write is one operation
//! in the history, however often it was sent.
//!
//! * `operations`: keys and kinds of operations. `tentative_mix`: the use of weak levels.
//! * `atomic`: wraps some commands in transactions. `transacting`: separate clients for
//!   cross-shard requests.
//! * `administrators`: separate clients that change users. `watchers`: those that watch keys.
//! * `offline`: separate clients that write keys with short expiries through partitions.
//! * `pinned`: causal sessions that stay on one node, and must stay available.
//! * `bulk`: a client that writes many values and only counts the outcomes.
//! * `lua`: turns command lines into a script. `transport`: sends through the client layer.
//! * `outcomes`: records replies, failures and lost connections. `stats`: operation counts.
//!
//! Invariants: an operation is recorded when it is first sent. An unknown outcome can become *ok*
//! through a retry with the same request ID, but never *failed*.

pub(crate) mod administrators;
pub(crate) mod atomic;
pub(crate) mod bulk;
pub(crate) mod lua;
pub mod offline;
pub mod operations;
mod outcomes;
pub(crate) mod pinned;
mod request_ids;
pub mod stats;
pub mod tentative_mix;
pub(crate) mod transacting;
mod transport;
pub(crate) mod watchers;

use crate::checkers::read_order::ReadOrder;
use crate::clients::call::Call;
use crate::clients::sockets::SocketId;
use crate::coverage::Coverage;
use crate::params::{ClientStyle, WorkloadParams};
use crate::workload::operations::{Chooser, ClientRequest};
use crate::workload::stats::WorkloadStats;
use crate::world::random::Random;
use crate::world::schedule::{Instant, MILLISECOND};
use bytes::Bytes;
use checker::Record;
use outcomes::weak_number;
use proto::commands::consistency::Consistency;
use proto::ids::RequestId;
use proto::log::entry::ClientRequestId;
use proto::log::tentative::Dot;
use proto::request::level::{Ladder, Level};
use request_ids::RequestIds;
use std::collections::{BTreeMap, VecDeque};

/// The ladder's last step: the weakest level that the reply may have.
fn weakest(ladder: &Ladder) -> Level {
    ladder.steps().last().map_or(Level::Linearizable, |step| step.level)
}

/// A client's open connection.
#[derive(Clone, Copy, Debug)]
pub struct Connection {
    /// The node's number, from 0.
    pub node: usize,
    /// Its socket.
    pub id: SocketId,
    next_request: u64,
}

/// An operation that is in flight, or waits to be sent again.
#[derive(Debug)]
struct Operation {
    asked: ClientRequest,
    /// Places in the history, one for each checked key.
    records: Vec<usize>,
    number: Option<ClientRequestId>,
    ladder: Ladder,
    max_staleness_ms: Option<u64>,
    acks: Option<u8>,
    attempts: u32,
    may_have_been_applied: bool,
}

#[derive(Debug)]
struct Client {
    lives: u64,
    connection: Option<Connection>,
    in_flight: BTreeMap<RequestId, Operation>,
    read_order: ReadOrder,
    again: VecDeque<Operation>,
    pipeline: usize,
    uses_request_ids: bool,
    request_ids: RequestIds,
    final_requests: VecDeque<ClientRequest>,
    /// Requests that it sends next, without a pause in between.
    pipelined: VecDeque<ClientRequest>,
    /// It carries its session from connection to connection. The others begin a new one with each.
    carries_session: bool,
    /// Its newest token, and when it came, in nanoseconds.
    token: Option<(Bytes, u64)>,
    /// The sessions whose tokens its connection has imported, with the times of those tokens.
    joins: Vec<(String, u64)>,
    /// The only node to which it connects, after quiescence.
    home: Option<usize>,
}

/// A client's next move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// Send again after this many nanoseconds.
    After(u64),
    /// Open a connection to this node first.
    Connect(usize),
    /// Nothing: the client waits for replies, or is done.
    Waits,
}

/// All clients and their history.
pub struct Workload {
    params: WorkloadParams,
    nodes: usize,
    random: Random,
    levels: Random,
    pipelining: Random,
    chooser: Chooser,
    clients: Vec<Client>,
    history: Vec<Record>,
    acknowledged: Vec<Dot>,
    /// The pushes to lists that were acknowledged: key and value.
    pushes: Vec<(Bytes, Bytes)>,
    closing: bool,
    settling: bool,
    /// Whether every shard remembers a request ID after its reply is gone.
    pub(crate) ids_outlive_replies: bool,
    /// Whether followers may hold read leases.
    pub(crate) has_leases: bool,
    /// At most this many operations begin before healing.
    max_operations: u64,
    /// Counts of the operations that were executed.
    pub coverage: Coverage,
    /// Counts of the clients' operations.
    pub stats: WorkloadStats,
}

impl Workload {
    /// Clients without connections.
    pub fn new(params: WorkloadParams, nodes: usize, random: Random) -> Workload {
        let has_style = |number: usize, style, remainder| {
            params.style == style || params.style == ClientStyle::Mixed && number % 4 == remainder
        };
        let do_all_pipeline = matches!(params.style, ClientStyle::Pipelining | ClientStyle::Runs);
        let pipelines = |number| do_all_pipeline || has_style(number, ClientStyle::Pipelining, 3);
        let clients = (0..params.clients)
            .map(|number| Client {
                lives: 0,
                connection: None,
                in_flight: BTreeMap::new(),
                read_order: ReadOrder::default(),
                again: VecDeque::new(),
                // A client that carries a token uses the newest. It never pipelines, because
                // several requests in flight would bring several tokens.
                pipeline: if pipelines(number) { params.pipeline } else { 1 },
                // Without IDs, pipelined writes of one key could join a batch. They would share a
                // version, which the history cannot express. `transacting::pipelines` checks those.
                uses_request_ids: number % 2 == 1 || do_all_pipeline,
                request_ids: RequestIds::default(),
                final_requests: VecDeque::new(),
                pipelined: VecDeque::new(),
                carries_session: has_style(number, ClientStyle::Roaming, 2),
                token: None,
                joins: Vec::new(),
                home: None,
            })
            .collect();
        let chooser = Chooser::new(params, random.fork("chooser", 0));
        Workload {
            params,
            nodes,
            levels: random.fork("levels", 0),
            pipelining: random.fork("aheads", 0),
            random,
            chooser,
            clients,
            history: Vec::new(),
            acknowledged: Vec::new(),
            pushes: Vec::new(),
            closing: false,
            settling: false,
            ids_outlive_replies: false,
            has_leases: false,
            max_operations: u64::MAX,
            coverage: Coverage::default(),
            stats: WorkloadStats::default(),
        }
    }

    /// The clients begin no more operations than these before they close.
    pub fn limit(&mut self, max_operations: Option<u64>) {
        self.max_operations = max_operations.unwrap_or(u64::MAX);
    }

    /// How many clients there are.
    pub fn clients(&self) -> usize {
        self.clients.len()
    }

    /// The connection of a client.
    pub fn connection(&self, client: usize) -> Option<Connection> {
        self.clients[client].connection
    }

    /// Records that a client has a connection now.
    pub fn connected(&mut self, client: usize, node: usize, id: SocketId) {
        let client = &mut self.clients[client];
        assert!(
            client.in_flight.is_empty(),
            "the operations of the old connection are already marked unknown"
        );
        client.connection = Some(Connection { node, id, next_request: 1 });
        client.joins.clear();
    }

    /// Records that a client's connection is gone. Requests in flight are unknown, and idempotent
    /// writes will be sent again.
    pub fn disconnected(&mut self, client: usize) {
        self.clients[client].connection = None;
        self.clients[client].read_order = ReadOrder::default();
        let in_flight = std::mem::take(&mut self.clients[client].in_flight);
        for operation in in_flight.into_values() {
            self.no_reply(client, operation);
        }
    }

    /// The next request of a client with its position on the connection, if it has one to send.
    pub fn ask(&mut self, client_index: usize, now: Instant) -> Option<(RequestId, Call)> {
        let client = &self.clients[client_index];
        if client.connection.is_none() || client.in_flight.len() >= client.pipeline {
            return None;
        }
        let mut operation = match self.clients[client_index].again.pop_front() {
            Some(operation) => operation,
            None => self.begin(client_index, now)?,
        };
        operation.attempts += 1;
        self.stats.repeats += u64::from(operation.attempts > 1);
        if operation.attempts > 1 && !self.clients[client_index].carries_session {
            // A retry may use another connection, so the order of its first session no longer
            // applies.
            for record in &operation.records {
                self.history[*record].session = None;
                self.history[*record].joins = Vec::new();
            }
        }
        let client = &mut self.clients[client_index];
        let connection = client.connection.as_mut().expect("checked above");
        let request = RequestId(connection.next_request);
        connection.next_request += 1;
        let mut call = operation.asked.call.clone();
        call.consistency = Consistency {
            ladder: Some(operation.ladder).filter(|ladder| *ladder != Ladder::default()),
            max_staleness_ms: operation.max_staleness_ms,
            deadline_ms: (self.params.style != ClientStyle::Runs).then_some(self.params.deadline_ms),
            acks: operation.acks,
        };
        call.id = operation.number.clone();
        // Only a command with a key can carry a token. The others are not in the history.
        if client.carries_session && call.keys().next().is_some() {
            call.token = client.token.clone().map(|(token, _)| token);
            call.wants_meta = true;
        }
        client.in_flight.insert(request, operation);
        Some((request, call))
    }

    fn begin(&mut self, index: usize, now: Instant) -> Option<Operation> {
        if !self.closing && self.stats.operations >= self.max_operations {
            return None;
        }
        let asked = if self.closing {
            self.clients[index].final_requests.pop_front()?
        } else {
            let pipelined = self.next_pipelined(index, now).or_else(|| self.imports_token(index, now));
            pipelined.unwrap_or_else(|| self.chooser.choose(now))
        };
        self.stats.operations += 1;
        let client = &mut self.clients[index];
        let number = (client.uses_request_ids && asked.can_be_idempotent()).then(|| {
            let (name, number) = if self.ids_outlive_replies {
                client.request_ids.next_of_same_name()
            } else {
                client.request_ids.next(client.in_flight.values().filter_map(weak_number))
            };
            let prefix = if self.params.starts_after_disaster { "later-" } else { "" };
            ClientRequestId::new(format!("{prefix}{name:06}-{index}"), number)
        });
        let name = format!("{index}.{}", client.lives);
        let session = match client.connection {
            Some(connection) if !client.carries_session => format!("{index} on {}", connection.id.0),
            _ => format!("{index}"),
        };
        let joins = client.joins.clone();
        let (ladder, max_staleness_ms, acks) = self.level_of(&asked);
        if weakest(&ladder).is_weak() {
            self.chooser.mark_weak(&asked);
        }
        let first = self.history.len();
        self.history.extend(asked.records(&name, now.0).map(|record| Record {
            session: Some(session.clone()),
            joins: joins.clone(),
            // If the client never learns more, the write may have been taken at the weakest of its
            // levels.
            level: Some(weakest(&ladder).name().to_owned()),
            ..record
        }));
        Some(Operation {
            asked,
            records: (first..self.history.len()).collect(),
            number,
            ladder,
            max_staleness_ms,
            acks,
            attempts: 0,
            may_have_been_applied: false,
        })
    }

    /// Occasionally a pipelining client sends alternating writes and reads of one counter without
    /// waiting for replies, or a burst of reads.
    fn next_pipelined(&mut self, index: usize, now: Instant) -> Option<ClientRequest> {
        let client = &mut self.clients[index];
        if client.pipeline > 1 && client.pipelined.is_empty() && self.pipelining.chance(1, 6) {
            let hot = self.pipelining.below(self.params.hot_keys);
            let count = self.pipelining.between(3, 12);
            client.pipelined = match self.params.style {
                ClientStyle::Runs => self.chooser.burst_of_reads(now, hot, count),
                _ => self.chooser.alternating(now, hot, count),
            };
        }
        client.pipelined.pop_front()
    }

    /// Occasionally a connection imports another client's session token.
    fn imports_token(&mut self, index: usize, now: Instant) -> Option<ClientRequest> {
        let weak = self.params.weak;
        let client = &self.clients[index];
        if !weak.is_on() || client.carries_session || client.pipeline > 1 {
            return None;
        }
        if !self.levels.chance(1, weak.joins_one_in) {
            return None;
        }
        let other = self.levels.index(self.clients.len());
        if other == index {
            return None;
        }
        let (token, at_ns) = self.clients[other].token.clone()?;
        // The join counts for requests that are sent after the reply. Without a reply the client
        // leaves the connection.
        self.clients[index].joins.push((other.to_string(), at_ns.min(now.0)));
        Some(ClientRequest::resume(token))
    }

    /// Draws an operation's ladder, staleness bound and number of acks. The final requests show how
    /// the run ended, so they are linearizable unless they have a fixed level.
    fn level_of(&mut self, asked: &ClientRequest) -> (Ladder, Option<u64>, Option<u8>) {
        if let Some(level) = asked.level {
            return (Ladder::of(level), None, None);
        }
        let weak = self.params.weak;
        if weak.is_on() && !self.closing && asked.can_be_weak() && self.levels.below(100) < weak.percent {
            let ladder = weak.ladder(&mut self.levels);
            let is_acked = asked.is_write() && self.levels.below(100) < weak.acks_percent;
            let is_bounded = !asked.is_write() && self.levels.chance(1, 16);
            let max_staleness_ms = is_bounded.then(|| self.levels.between(20, 2_000));
            return (ladder, max_staleness_ms, is_acked.then_some(2));
        }
        let (ladder, max_staleness_ms) = self.strong_level_of(asked);
        (ladder, max_staleness_ms, None)
    }

    fn strong_level_of(&mut self, asked: &ClientRequest) -> (Ladder, Option<u64>) {
        let percent = if asked.is_write() {
            self.params.sequential_percent / 2
        } else {
            self.params.sequential_percent
        };
        if self.closing || self.levels.below(100) >= percent {
            return (Ladder::default(), None);
        }
        let climbs = self.levels.chance(1, 4) && !asked.is_write();
        let ladder = if climbs {
            let timeout_ms = self.levels.between(5, 300);
            Ladder::parse(format!("linearizable;{timeout_ms}ms, sequential").as_bytes())
                .expect("the ladder is valid")
        } else {
            Ladder::of(Level::Sequential)
        };
        let is_bounded = self.levels.chance(1, 8);
        (ladder, is_bounded.then(|| self.levels.between(20, 2_000)))
    }

    /// A client's next move, now that something has happened to it.
    pub fn next(&mut self, client_index: usize) -> Next {
        let done = self.closing
            && self.clients[client_index].again.is_empty()
            && self.clients[client_index].final_requests.is_empty();
        let client = &self.clients[client_index];
        if client.connection.is_none() {
            return match (done, client.home) {
                (true, _) => Next::Waits,
                (false, Some(home)) => Next::Connect(home),
                (false, None) => Next::Connect(self.random.index(self.nodes)),
            };
        }
        if done || client.in_flight.len() >= client.pipeline {
            return Next::Waits;
        }
        if !self.closing && !client.pipelined.is_empty() {
            return Next::After(0);
        }
        let think_ns = match (self.settling, self.closing) {
            (true, _) => MILLISECOND,
            (false, true) => 10 * MILLISECOND,
            (false, false) => self.params.think_ns,
        };
        Next::After(self.random.span(think_ns))
    }

    /// Whether a client closes its working connection now to switch nodes.
    pub fn hops(&mut self, client: usize) -> bool {
        let weak = self.params.weak;
        let one_in = if weak.is_on() && self.clients[client].carries_session {
            weak.hops_one_in
        } else {
            self.params.moves_one_in
        };
        !self.closing && self.random.chance(1, one_in)
    }

    /// Whether this request still waits for its reply on this connection.
    pub fn awaits(&self, client: usize, connection: SocketId, request: RequestId) -> bool {
        let client = &self.clients[client];
        client.connection.is_some_and(|open| open.id == connection) && client.in_flight.contains_key(&request)
    }

    /// Ends the phase of new operations. Idempotent writes are repeated until their outcome is
    /// certain, and every key is read once. The clients share these reads.
    pub fn close(&mut self) {
        self.closing = true;
        let clients = self.clients.len();
        for (number, asked) in self.chooser.final_requests(clients).into_iter().enumerate() {
            self.clients[number % clients].final_requests.push_back(asked);
        }
    }

    /// After quiescence, reads from every node at every level, with one client per node.
    pub fn settle(&mut self, nodes: &[usize]) {
        self.settling = true;
        let asked = self.chooser.settled();
        for (client, node) in self.clients.iter_mut().zip(nodes) {
            client.home = Some(*node);
            client.final_requests = asked.iter().cloned().collect();
        }
    }

    /// The only node to which a client connects now, if there is one.
    pub fn home(&self, client: usize) -> Option<usize> {
        self.clients[client].home
    }

    /// The tentative writes that were acknowledged so far.
    pub fn acknowledged(&self) -> impl Iterator<Item = Dot> + '_ {
        self.acknowledged.iter().copied()
    }

    /// The pushes to lists that were acknowledged: key and value.
    pub fn pushes(&self) -> &[(Bytes, Bytes)] {
        &self.pushes
    }

    /// Whether every client has all its replies.
    pub fn is_done(&self) -> bool {
        self.closing
            && self.clients.iter().all(|client| {
                client.in_flight.is_empty() && client.again.is_empty() && client.final_requests.is_empty()
            })
    }

    /// Describes the outstanding requests.
    pub fn missing(&self) -> String {
        let count = |of: fn(&Client) -> usize| self.clients.iter().map(of).sum::<usize>();
        format!(
            "{} requests in flight, {} idempotent writes to retry, {} final requests unsent",
            count(|client| client.in_flight.len()),
            count(|client| client.again.len()),
            count(|client| client.final_requests.len())
        )
    }

    /// The history so far.
    pub fn history(&self) -> &[Record] {
        &self.history
    }
}

#[cfg(test)]
mod tests;
