//! The clients: their connections, requests and history.
//!
//! Each client has one connection to one node, with one request in flight, or several if it
//! pipelines. The outcomes form a history (`checker`): a reply, a certain failure, or *unknown* if
//! there was no reply or the reply was UNKNOWN. Some clients send idempotent writes and retry them,
//! through another node if necessary, until the outcome is certain. Such a write is one operation
//! in the history, however often it was sent.
//!
//! * `operations`: keys and kinds of operations. `tentative_mix`: the use of weak levels.
//! * `together`: wraps some commands in transactions. `transacting`: separate clients for
//!   cross-shard requests.
//! * `administrators`: separate clients that change users. `watchers`: those that watch keys.
//! * `stats`: operation counts.
//!
//! Invariants: an operation is recorded when it is first sent. An unknown outcome can become *ok*
//! through a retry with the same request ID, but never *failed*. Not here: delivering requests and
//! replies (`world::client_transport`).

pub(crate) mod administrators;
pub mod operations;
mod request_ids;
pub mod stats;
pub mod tentative_mix;
pub(crate) mod together;
pub(crate) mod transacting;
pub(crate) mod watchers;

use crate::checkers::read_order::{self, ReadOrder};
use crate::coverage::Coverage;
use crate::params::WorkloadParams;
use crate::workload::operations::{Chooser, ClientReply, ClientRequest, ReplyMeaning};
use crate::workload::stats::WorkloadStats;
use crate::world::random::Random;
use crate::world::schedule::{Instant, MILLISECOND};
use bytes::Bytes;
use checker::{Record, Status};
use proto::command::{Command, InSession, Request};
use proto::error::ErrorKind;
use proto::ids::{ConnectionId, RequestId};
use proto::level::{Ladder, Level};
use proto::log_entry::ClientRequestId;
use proto::outcome::{Achieved, Outcome};
use proto::tentative::Dot;
use request_ids::RequestIds;
use std::collections::{BTreeMap, VecDeque};

/// How often an idempotent write is sent before its client gives up on it, while faults are on.
const MAX_ATTEMPTS: u32 = 12;

/// The ladder's last step: the weakest level that the reply may have.
fn weakest(ladder: &Ladder) -> Level {
    ladder.steps().last().map_or(Level::Linearizable, |step| step.level)
}

/// A client's open connection.
#[derive(Clone, Copy, Debug)]
pub struct Connection {
    /// The node's number, from 0.
    pub node: usize,
    /// Its id at that node.
    pub id: ConnectionId,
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
        let clients = (0..params.clients)
            .map(|number| Client {
                lives: 0,
                connection: None,
                in_flight: BTreeMap::new(),
                read_order: ReadOrder::default(),
                again: VecDeque::new(),
                // A client that carries a token uses the newest. It never pipelines, because
                // several requests in flight would bring several tokens.
                pipeline: if number % 4 == 3 { params.pipeline } else { 1 },
                uses_request_ids: number % 2 == 1,
                request_ids: RequestIds::default(),
                final_requests: VecDeque::new(),
                pipelined: VecDeque::new(),
                carries_session: number % 4 == 2,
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
    pub fn connected(&mut self, client: usize, node: usize, id: ConnectionId) {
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

    /// The next request of a client with its id, if the client has one to send.
    pub fn ask(&mut self, client_index: usize, now: Instant) -> Option<(RequestId, Request)> {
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
                (self.history[*record].session, self.history[*record].joins) = (None, Vec::new());
            }
        }
        let client = &mut self.clients[client_index];
        let connection = client.connection.as_mut().expect("checked above");
        let request = RequestId(connection.next_request);
        connection.next_request += 1;
        let token = client.token.clone().filter(|_| client.carries_session);
        let session = token.map(|(token, _)| InSession::Token(token));
        let body = Request {
            ladder: operation.ladder,
            max_staleness_ms: operation.max_staleness_ms,
            session: session.unwrap_or_default(),
            wants_token: client.carries_session,
            deadline_ms: Some(self.params.deadline_ms),
            client: operation.number.clone(),
            acks: operation.acks,
            ..Request::new(operation.asked.command.clone())
        };
        client.in_flight.insert(request, operation);
        Some((request, body))
    }

    fn begin(&mut self, index: usize, now: Instant) -> Option<Operation> {
        if !self.closing && self.stats.operations >= self.max_operations {
            return None;
        }
        let asked = match self.closing {
            true => self.clients[index].final_requests.pop_front()?,
            false => {
                let pipelined = self.next_pipelined(index, now).or_else(|| self.imports_token(index, now));
                pipelined.unwrap_or_else(|| self.chooser.choose(now))
            }
        };
        self.stats.operations += 1;
        let client = &mut self.clients[index];
        let number = (client.uses_request_ids && asked.can_be_idempotent()).then(|| {
            let (name, number) = client.request_ids.next(client.in_flight.values().filter_map(weak_number));
            let prefix = if self.params.starts_after_disaster { "later-" } else { "" };
            ClientRequestId { client: Bytes::from(format!("{prefix}{name:06}-{index}")), number }
        });
        let name = format!("{index}.{}", client.lives);
        let session = match client.connection {
            Some(connection) if !client.carries_session => format!("{index} on {}", connection.id),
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
    /// waiting for replies.
    fn next_pipelined(&mut self, index: usize, now: Instant) -> Option<ClientRequest> {
        let client = &mut self.clients[index];
        if client.pipeline > 1 && client.pipelined.is_empty() && self.pipelining.chance(1, 6) {
            let (hot, count) = (self.pipelining.below(self.params.hot_keys), self.pipelining.between(3, 12));
            client.pipelined = self.chooser.alternating(now, hot, count);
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
        let (token, at_ns) = self.clients[other].token.clone().filter(|_| other != index)?;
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

    /// Records a reply. An error describes a reply that no store could give.
    pub fn answered(
        &mut self,
        client_index: usize,
        request: RequestId,
        outcome: Outcome,
        achieved: Achieved,
        now: Instant,
    ) -> Result<(), String> {
        let Some(mut operation) = self.clients[client_index].in_flight.remove(&request) else {
            return Err(format!(
                "client {client_index} received a duplicate or unexpected reply to request {request}"
            ));
        };
        if let Some(token) = &achieved.token {
            self.clients[client_index].token = Some((Bytes::from(token.clone()), now.0));
        }
        match outcome {
            Outcome::Done { reply, certificate } => {
                if !operation.ladder.steps().iter().any(|step| step.level == achieved.level) {
                    return Err(format!(
                        "requested at {}, but served at {}",
                        operation.ladder, achieved.level
                    ));
                }
                let is_first = operation.attempts == 1;
                if let Some((slot, access)) =
                    read_order::access(&operation.asked.command, &operation.ladder, is_first)
                {
                    self.clients[client_index].read_order.record(request, slot, certificate.as_of, access)?;
                }
                let records: Vec<&mut Record> = {
                    let (first, count) =
                        (operation.records.first().copied().unwrap_or(0), operation.records.len());
                    self.history[first..first + count].iter_mut().collect()
                };
                let (achieved, is_repeated) = (&achieved, operation.may_have_been_applied);
                let client_reply = ClientReply { reply, certificate, achieved, is_repeated };
                match self.chooser.interpret(&operation.asked, client_reply, now.0, records)? {
                    ReplyMeaning::Succeeded => {
                        self.coverage.answered(&operation.asked.command, achieved.level);
                        self.stats.acknowledged += 1;
                        self.stats.weak += u64::from(achieved.level.is_weak());
                        self.acknowledged.extend(achieved.dot);
                        self.pushes.extend(operation.asked.pushes());
                        if operation.may_have_been_applied && weakest(&operation.ladder).is_weak() {
                            self.mark_unknown(&operation);
                        }
                    }
                    ReplyMeaning::Rejected if operation.may_have_been_applied => self.stats.unknown += 1,
                    ReplyMeaning::Rejected => self.failed(&operation),
                }
            }
            Outcome::Failed(failure) => {
                if matches!(operation.asked.command, Command::SessionResume { .. }) {
                    self.clients[client_index].joins.pop();
                }
                self.stats.invalid += u64::from(failure.kind == ErrorKind::Invalid);
                self.stats.out_of_memory +=
                    u64::from(matches!(failure.kind, ErrorKind::OutOfMemory | ErrorKind::DiskFull));
                match failure.kind {
                    ErrorKind::Unknown | ErrorKind::Closed => self.no_reply(client_index, operation),
                    ErrorKind::Expired => {
                        self.stats.unknown += 1;
                        self.clients[client_index].lives += 1;
                    }
                    ErrorKind::Invalid | ErrorKind::Level => {
                        return Err(format!("a valid request was rejected as invalid: {}", failure.message));
                    }
                    ErrorKind::Behind
                    | ErrorKind::NoQuorum
                    | ErrorKind::Retry
                    | ErrorKind::OutOfMemory
                    | ErrorKind::DiskFull => {
                        // Memory may stay full. Every other rejection is transient and must end in
                        // the liveness phase.
                        let passes = failure.kind != ErrorKind::OutOfMemory;
                        let retries = if self.closing { passes } else { operation.attempts < MAX_ATTEMPTS };
                        if retries && (operation.number.is_some() || self.closing) {
                            self.clients[client_index].again.push_back(operation);
                        } else if operation.may_have_been_applied {
                            self.stats.unknown += 1;
                        } else {
                            operation.attempts = 0;
                            self.failed(&operation);
                        }
                    }
                }
            }
        }
        Ok(())
    }

    /// Marks a retried idempotent weak write as unknown. Several nodes may have accepted it. It
    /// takes effect once, but nothing shows under which dot.
    fn mark_unknown(&mut self, operation: &Operation) {
        for place in &operation.records {
            let record = &self.history[*place];
            let mut unknown = Record::invoked(&*record.client, record.op, &*record.key, record.invoke_ns);
            unknown.value.clone_from(&record.value);
            unknown.session.clone_from(&record.session);
            unknown.level = Some(weakest(&operation.ladder).name().to_owned());
            self.history[*place] = unknown;
        }
    }

    fn failed(&mut self, operation: &Operation) {
        self.stats.failed += 1;
        for record in &operation.records {
            self.history[*record].status = Status::Fail;
        }
    }

    /// Ends an attempt whose outcome the client will never learn.
    fn no_reply(&mut self, client_index: usize, mut operation: Operation) {
        let client = &mut self.clients[client_index];
        client.lives += 1;
        operation.may_have_been_applied |= operation.asked.is_write();
        client.request_ids.unanswered.extend(weak_number(&operation));
        if operation.number.is_some() && (operation.attempts < MAX_ATTEMPTS || self.closing) {
            client.again.push_back(operation);
            return;
        }
        self.stats.unknown += 1;
        if self.closing && !operation.asked.is_write() {
            // The client retries the read, because the liveness phase requires a reply to every
            // final request.
            client.final_requests.push_back(operation.asked);
        }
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
    pub fn awaits(&self, client: usize, connection: ConnectionId, request: RequestId) -> bool {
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

/// The number in an operation's request ID, if it may be accepted as a tentative write.
fn weak_number(operation: &Operation) -> Option<u64> {
    Some(operation.number.as_ref()?.number).filter(|_| weakest(&operation.ladder).is_weak())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::params::Params;
    use crate::workload::tentative_mix::WeakParams;
    use proto::error::Failure;
    use proto::hlc::Timestamp;
    use proto::outcome::{Certificate, State};
    use proto::reply::Reply;

    /// Two clients that only write. The second one numbers its writes and has a connection.
    fn writers() -> Workload {
        let mut params = Params::draw(1).workload;
        (params.clients, params.reads_percent, params.sequential_percent) = (2, 0, 0);
        let mut workload = Workload::new(params, 3, Random::new(1));
        workload.connected(1, 0, ConnectionId(1));
        workload
    }

    fn next_idempotent(workload: &mut Workload) -> (RequestId, Request) {
        loop {
            let (request, body) = workload.ask(1, Instant(5)).unwrap();
            if body.client.is_some() && workload.clients[1].in_flight[&request].records.len() == 1 {
                return (request, body);
            }
            let nothing = Outcome::Failed(Failure::new(ErrorKind::NoQuorum, ""));
            workload.answered(1, request, nothing, Achieved::default(), Instant(6)).unwrap();
            workload.clients[1].again.clear();
        }
    }

    #[test]
    fn an_idempotent_write_is_retried_until_its_outcome_is_known() {
        let mut workload = writers();
        let (request, body) = next_idempotent(&mut workload);
        workload
            .answered(1, request, Outcome::Failed(Failure::unknown()), Achieved::default(), Instant(9))
            .unwrap();
        workload.disconnected(1);
        workload.connected(1, 2, ConnectionId(2));
        let (again, same) = workload.ask(1, Instant(20)).unwrap();
        assert_eq!((again, &same), (RequestId(1), &body));
        // A failed retry does not turn an unknown outcome into a failure.
        let no_quorum = Outcome::Failed(Failure::new(ErrorKind::NoQuorum, ""));
        workload.answered(1, again, no_quorum, Achieved::default(), Instant(30)).unwrap();
        let (last, _) = workload.ask(1, Instant(40)).unwrap();
        let certificate = Certificate { version: Timestamp(77), ..Certificate::default() };
        let record = workload.clients[1].in_flight[&last].records[0];
        let reply = match workload.history[record].op {
            checker::OpName::Incr | checker::OpName::Append | checker::OpName::Del => Reply::Int(1),
            _ => Reply::OK,
        };
        workload
            .answered(1, last, Outcome::Done { reply, certificate }, Achieved::default(), Instant(50))
            .unwrap();
        let record = &workload.history[record];
        assert_eq!((record.status, record.invoke_ns, record.return_ns), (Status::Ok, 5, Some(50)));
        assert_eq!(record.version, Some(77));
    }

    /// Three clients of three nodes. Every operation that can be weak is causal, or ends there. The
    /// third client carries its session.
    fn weak(ladder_percent: u64) -> Workload {
        let mut params = Params::draw_with(1, Some(100)).workload;
        (params.clients, params.reads_percent, params.pipeline) = (3, 0, 1);
        let (eventual_percent, deletes_percent, joins_one_in) = (0, 30, 1_000_000);
        params.weak =
            WeakParams { ladder_percent, eventual_percent, deletes_percent, joins_one_in, ..params.weak };
        let mut workload = Workload::new(params, 3, Random::new(1));
        for client in 0..3 {
            workload.connected(client, client, ConnectionId(client as u64 + 1));
        }
        workload
    }

    /// The next checked write of a client that may be taken at a weak level.
    fn next_weak_write(workload: &mut Workload, client: usize) -> (RequestId, Request, usize) {
        loop {
            let (request, body) = workload.ask(client, Instant(5)).unwrap();
            let operation = &workload.clients[client].in_flight[&request];
            if let ([record], true) = (&operation.records[..], weakest(&body.ladder).is_weak()) {
                return (request, body, *record);
            }
            let nothing = Outcome::Failed(Failure::new(ErrorKind::NoQuorum, ""));
            workload.answered(client, request, nothing, Achieved::default(), Instant(5)).unwrap();
            workload.clients[client].again.clear();
        }
    }

    fn dot(number: u64) -> Dot {
        Dot { origin: proto::tentative::Origin::first_of(proto::ids::NodeId(1)), number }
    }

    fn taken(number: u64) -> Achieved {
        let (level, state) = (Level::Causal, State::Tentative);
        Achieved { level, state, dot: Some(dot(number)), ..Achieved::default() }
    }

    /// The reply to a write of this kind.
    fn done(workload: &Workload, record: usize) -> Outcome {
        let reply = match workload.history[record].op {
            checker::OpName::Incr | checker::OpName::Append | checker::OpName::Del => Reply::Int(1),
            _ => Reply::OK,
        };
        let (version, as_of) = (Timestamp(7), Timestamp(9));
        let served_by = proto::ids::NodeId(2);
        Outcome::Done { reply, certificate: Certificate { version, as_of, served_by } }
    }

    #[test]
    fn a_tentative_write_is_recorded_with_its_dot_and_level() {
        let mut workload = weak(100);
        let (request, body, place) = next_weak_write(&mut workload, 0);
        assert!(body.ladder.steps().len() > 1, "{}", body.ladder);
        // Before the reply, the history has the weakest of the levels.
        assert_eq!(workload.history[place].level.as_deref(), Some("causal"));
        let outcome = done(&workload, place);
        workload.answered(0, request, outcome, taken(4), Instant(8)).unwrap();
        let line = workload.history[place].to_line();
        for part in [
            r#""dots":[["n1.0.1",4]]"#,
            r#""state":"tentative""#,
            r#""level":"causal""#,
            r#""version":7"#,
            r#""as_of":9"#,
            r#""node":"n2""#,
            r#""status":"ok""#,
        ] {
            assert!(line.contains(part), "{part} is not in {line}");
        }
        assert_eq!(workload.history[place].validate(), Ok(()));
        assert_eq!(workload.acknowledged().collect::<Vec<_>>(), [dot(4)]);
        assert_eq!(workload.stats.weak, 1);
    }

    #[test]
    fn replies_that_violate_their_level_are_errors() {
        for (achieved, why) in [
            (Achieved { dot: None, ..taken(1) }, "without its dot"),
            (Achieved { state: State::Committed, ..taken(1) }, "reported as committed"),
            (Achieved { level: Level::Eventual, ..taken(1) }, "requested at causal"),
            (Achieved { level: Level::Sequential, ..taken(1) }, "requested at causal"),
        ] {
            let mut workload = weak(0);
            let (request, _, place) = next_weak_write(&mut workload, 0);
            let outcome = done(&workload, place);
            let error = workload.answered(0, request, outcome, achieved, Instant(8)).unwrap_err();
            assert!(error.contains(why), "{error}");
        }
    }

    #[test]
    fn a_retried_weak_write_is_recorded_as_unknown() {
        let mut workload = weak(0);
        let (request, body, place) = loop {
            let (request, body, place) = next_weak_write(&mut workload, 1);
            if body.client.is_some() {
                break (request, body, place);
            }
            let outcome = done(&workload, place);
            workload.answered(1, request, outcome, taken(1), Instant(6)).unwrap();
        };
        workload
            .answered(1, request, Outcome::Failed(Failure::unknown()), Achieved::default(), Instant(9))
            .unwrap();
        let (again, same) = workload.ask(1, Instant(20)).unwrap();
        assert_eq!(body.client, same.client);
        let outcome = done(&workload, place);
        workload.answered(1, again, outcome, taken(5), Instant(30)).unwrap();
        let record = &workload.history[place];
        assert_eq!((record.status, record.return_ns, record.version), (Status::Unknown, None, None));
        assert!(record.dots.is_empty() && record.validate().is_ok());
        // The cluster must resolve it all the same.
        assert!(workload.acknowledged().any(|owed| owed == dot(5)));
    }

    #[test]
    fn an_imported_token_applies_only_to_its_connection() {
        let mut workload = weak(0);
        workload.params.weak.joins_one_in = 1;
        workload.clients[2].token = Some((Bytes::from_static(b"token"), 4));
        let (request, body) = loop {
            let (request, body) = workload.ask(0, Instant(5)).unwrap();
            if matches!(body.command, Command::SessionResume { .. }) {
                break (request, body);
            }
            let nothing = Outcome::Failed(Failure::new(ErrorKind::NoQuorum, ""));
            workload.answered(0, request, nothing, Achieved::default(), Instant(5)).unwrap();
        };
        assert_eq!(body.command, Command::SessionResume { token: Bytes::from_static(b"token") });
        let (reply, certificate) = (Reply::OK, Certificate::default());
        workload
            .answered(0, request, Outcome::Done { reply, certificate }, Achieved::default(), Instant(6))
            .unwrap();
        workload.params.weak.joins_one_in = 1_000_000;
        let (_, _, place) = next_weak_write(&mut workload, 0);
        assert_eq!(workload.history[place].joins, [("2".to_owned(), 4)]);
        workload.disconnected(0);
        workload.connected(0, 1, ConnectionId(9));
        assert!(workload.clients[0].joins.is_empty());
    }

    #[test]
    fn after_quiescence_every_node_is_read_at_every_level() {
        let mut workload = weak(0);
        let (request, _, place) = next_weak_write(&mut workload, 0);
        let outcome = done(&workload, place);
        workload.answered(0, request, outcome, taken(1), Instant(6)).unwrap();
        workload.close();
        workload.clients.iter_mut().for_each(|client| client.final_requests.clear());
        workload.settle(&[0, 1, 2]);
        let key = workload.history[place].key.clone();
        for client in 0..3 {
            assert_eq!(workload.home(client), Some(client));
            let asked: Vec<(Level, String)> = workload.clients[client]
                .final_requests
                .iter()
                .map(|asked| (asked.level.unwrap(), asked.keys().collect()))
                .collect();
            for level in Level::ALL {
                assert!(asked.contains(&(level, key.clone())), "{asked:?}");
            }
        }
        let (request, body) = workload.ask(1, Instant(50)).unwrap();
        assert!(workload.clients[1].in_flight[&request].asked.settled);
        assert_eq!(body.ladder.steps().len(), 1);
        assert!(workload.history.last().is_some_and(|record| record.settled));
    }

    #[test]
    fn a_lost_connection_leaves_operations_unknown() {
        let mut workload = writers();
        workload.connected(0, 0, ConnectionId(1));
        let (request, _) = workload.ask(0, Instant(5)).unwrap();
        let records = workload.clients[0].in_flight[&request].records.clone();
        workload.disconnected(0);
        assert!(records.iter().all(|record| workload.history[*record].status == Status::Unknown));
        assert!(!workload.awaits(0, ConnectionId(1), request));
    }
}
