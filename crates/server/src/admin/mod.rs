//! Administrative requests that involve other members: `QUARTET RELAY` and the health check.
//!
//! An operator often reaches only one node, through a port-forward or a load balancer. That node
//! relays commands to the others in peer frames (`proto::peer::admin`). So a client names a member
//! by its id and never by an address, and the node opens no connection for it.
//!
//! [`Admin`] does no I/O and never blocks. The driver passes it requests and messages, and
//! flushes the first worker's core afterwards. A command for this node is pending like any other,
//! because it may need further workers.
//!
//! * `policy`: which commands may be relayed. `turn`: the connection to the workers.
//! * `fan_out`: commands that cover all members.
//!
//! Invariants:
//!
//! * Every request gets exactly one reply, at the latest when it times out.
//! * A relayed command is never relayed again.
//! * Every queue has a limit (`proto::limits`).

mod fan_out;
mod policy;
mod turn;

pub(crate) use resp::AdminRequest as Request;

use crate::doctor::{CATCH_UP, Survey};
use crate::limits::{MAX_DOCTOR_REQUESTS, MAX_RELAY_WAIT_MS};
use bytes::Bytes;
use fan_out::FanOuts;
use policy::{Caller, authorize};
use proto::commands::Row;
use proto::ids::{ConnectionId, NodeId, RequestId};
use proto::limits::MAX_RELAYED_COMMANDS;
use proto::peer::admin::AdminMessage;
use proto::time::Mono;
use proto::values::reply::Reply;
use resp::limits::MAX_ADMIN_MESSAGES;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::oneshot;

/// How long the health check waits for the status of a member.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);
const RELAY_TIMEOUT: Duration = Duration::from_millis(MAX_RELAY_WAIT_MS);
const NO_STATUS: &str = "TRYAGAIN the workers of this node did not report their status in time";
static STATUS: [Bytes; 2] = [Bytes::from_static(b"QUARTET"), Bytes::from_static(b"STATUS")];

/// Where the reply to a request goes.
#[derive(Debug)]
pub(crate) enum Client {
    Resp(ConnectionId, RequestId),
    Http(oneshot::Sender<Reply>),
}

/// The node on which [`Admin`] works.
trait Host {
    fn me(&self) -> NodeId;
    /// Whether a member is reachable. `None` if the node is not a member.
    fn is_reachable(&self, node: NodeId) -> Option<bool>;
    fn reachable_others(&self) -> Vec<NodeId>;
    /// Begins a command that the policy allows. Its reply goes to [`Admin::completed`].
    fn begin(&mut self, from: NodeId, number: u64, row: &'static Row, words: &[Bytes]);
    fn send(&mut self, to: NodeId, message: AdminMessage);
    fn reply(&mut self, client: Client, reply: Reply);
}

/// A command that was sent to a member.
#[derive(Debug)]
struct Pending {
    to: NodeId,
    until: Mono,
    /// `None` for a status that the health check needs.
    client: Option<Client>,
}

/// The health check in progress.
#[derive(Debug)]
struct Check {
    clients: Vec<Client>,
    /// `None` until this node's own status has arrived.
    survey: Option<Survey>,
    /// When the second survey begins, while the check waits for that.
    resumes: Option<Mono>,
}

/// All administrative requests in progress on one node.
#[derive(Debug)]
pub(crate) struct Admin {
    next_number: u64,
    inbox: Vec<(NodeId, AdminMessage)>,
    /// The replies of commands that have run here, with the members and numbers of their requests.
    completed: Vec<(NodeId, u64, Reply)>,
    pending: BTreeMap<u64, Pending>,
    fan_outs: FanOuts,
    check: Option<Check>,
    /// They share the next check. The running one may have seen a state from before their request.
    waiting: Vec<Client>,
}

impl Admin {
    /// `first_number` must be random, so that a reply for an earlier process matches no request.
    pub(crate) fn new(first_number: u64) -> Admin {
        Admin {
            next_number: first_number,
            inbox: Vec::new(),
            completed: Vec::new(),
            pending: BTreeMap::new(),
            fan_outs: FanOuts::default(),
            check: None,
            waiting: Vec::new(),
        }
    }

    /// Keeps a message of a member for the next turn.
    pub(crate) fn receive(&mut self, from: NodeId, message: AdminMessage) {
        if self.inbox.len() < MAX_ADMIN_MESSAGES {
            self.inbox.push((from, message));
        }
    }

    /// Keeps the reply to a command that has run here for the next turn.
    pub(crate) fn completed(&mut self, from: NodeId, number: u64, reply: Reply) {
        self.completed.push((from, number, reply));
    }

    /// Whether a message has arrived or a time limit has passed.
    pub(crate) fn wants_a_turn(&self, now: Mono) -> bool {
        !self.inbox.is_empty()
            || !self.completed.is_empty()
            || self.fan_outs.is_overdue(now)
            || self.pending.values().any(|pending| now >= pending.until)
            || self.check.as_ref().is_some_and(|check| check.resumes.is_some_and(|at| now >= at))
    }

    fn work(&mut self, requests: Vec<(Client, Request)>, host: &mut impl Host, now: Mono) {
        for (from, message) in std::mem::take(&mut self.inbox) {
            self.handle(from, message, host, now);
        }
        for (from, number, reply) in std::mem::take(&mut self.completed) {
            if from == host.me() {
                self.finish(number, reply, host, now);
            } else {
                host.send(from, AdminMessage::Reply { number, reply });
            }
        }
        let overdue: Vec<u64> =
            self.pending.iter().filter(|(_, p)| now >= p.until).map(|(n, _)| *n).collect();
        for number in overdue {
            let why = format!("UNREACHABLE node {} did not reply in time", self.pending[&number].to);
            self.finish(number, Reply::error(why), host, now);
        }
        for (client, request) in requests {
            match request {
                Request::Relay { to, client: address, words } => {
                    self.relay(client, to, address, words, host, now);
                }
                Request::Everywhere { words, gathered } => self.fan_outs.push(client, words, gathered),
                Request::Doctor if self.waiting.len() < MAX_DOCTOR_REQUESTS => self.waiting.push(client),
                Request::Doctor => {
                    let why = format!(
                        "TRYAGAIN {MAX_DOCTOR_REQUESTS} clients are already waiting for a health check"
                    );
                    host.reply(client, Reply::error(why));
                }
            }
        }
        self.fan_outs.advance(&mut self.next_number, host, now);
        self.advance_check(host, now);
    }

    fn handle(&mut self, from: NodeId, message: AdminMessage, host: &mut impl Host, now: Mono) {
        match message {
            AdminMessage::Request { number, client, words } => {
                self.begin_here(Caller { node: from, client: &client }, number, &words, host);
            }
            // The driver passes these to the frontend.
            AdminMessage::Script(_) | AdminMessage::ForgetScripts => {}
            AdminMessage::Reply { number, reply } => {
                if self.pending.get(&number).is_some_and(|pending| pending.to == from) {
                    self.finish(number, reply, host, now);
                } else {
                    self.fan_outs.receive(from, number, reply);
                }
            }
        }
    }

    fn finish(&mut self, number: u64, reply: Reply, host: &mut impl Host, now: Mono) {
        match (self.pending.remove(&number), &mut self.check) {
            (Some(Pending { client: Some(client), .. }), _) => host.reply(client, reply),
            (Some(Pending { to, .. }), _) if to == host.me() => self.begin_survey(&reply, host, now),
            (Some(Pending { to, .. }), Some(Check { survey: Some(survey), .. })) => {
                survey.add(to.0, json_in(&reply))
            }
            _ => {}
        }
    }

    fn relay(
        &mut self,
        client: Client,
        to: NodeId,
        address: String,
        words: Vec<Bytes>,
        host: &mut impl Host,
        now: Mono,
    ) {
        let caller = Caller { node: host.me(), client: &address };
        if let Err(error) = authorize(caller, to, &words).and_then(|_| check_route(to, host)) {
            return host.reply(client, error);
        }
        let relayed = self.pending.values().filter(|pending| pending.to == to && pending.client.is_some());
        if to != host.me() && relayed.count() >= MAX_RELAYED_COMMANDS {
            let why =
                format!("TRYAGAIN {MAX_RELAYED_COMMANDS} relayed commands are already waiting for node {to}");
            return host.reply(client, Reply::error(why));
        }
        self.send(Pending { to, until: now + RELAY_TIMEOUT, client: Some(client) }, address, words, host);
    }

    fn send(&mut self, pending: Pending, client: String, words: Vec<Bytes>, host: &mut impl Host) {
        let number = self.next_number;
        self.next_number = number.wrapping_add(1);
        if pending.to == host.me() {
            self.begin_here(Caller { node: pending.to, client: &client }, number, &words, host);
        } else {
            host.send(pending.to, AdminMessage::Request { number, client, words });
        }
        self.pending.insert(number, pending);
    }

    fn begin_here(&mut self, caller: Caller<'_>, number: u64, words: &[Bytes], host: &mut impl Host) {
        match authorize(caller, host.me(), words) {
            Ok(row) => host.begin(caller.node, number, row, words),
            Err(error) => self.completed(caller.node, number, error),
        }
    }

    /// Advances the health checks as far as possible without waiting.
    fn advance_check(&mut self, host: &mut impl Host, now: Mono) {
        while self.pending.values().all(|pending| pending.client.is_some()) {
            match self.check.take() {
                None if self.waiting.is_empty() => return,
                None => {
                    let clients = std::mem::take(&mut self.waiting);
                    self.check = Some(Check { clients, survey: None, resumes: None });
                    self.request_status(host.me(), now + RELAY_TIMEOUT, host);
                }
                Some(check @ Check { resumes: Some(at), .. }) if now >= at => {
                    self.check = Some(Check { resumes: None, ..check });
                    self.request_status(host.me(), now + RELAY_TIMEOUT, host);
                }
                Some(mut check) if check.survey.as_ref().is_some_and(Survey::needs_second) => {
                    check.resumes.get_or_insert(now + CATCH_UP);
                    self.check = Some(check);
                    return;
                }
                Some(Check { clients, survey, .. }) => {
                    let json =
                        |it: Survey| serde_json::to_vec(&it.report()).expect("the report serializes to JSON");
                    let reply = survey.map(json).map_or_else(|| Reply::error(NO_STATUS), Reply::bulk);
                    for client in clients {
                        host.reply(client, reply.clone());
                    }
                }
            }
        }
    }

    fn request_status(&mut self, to: NodeId, until: Mono, host: &mut impl Host) {
        self.send(Pending { to, until, client: None }, String::new(), STATUS.to_vec(), host);
    }

    /// Takes this node's status, and requests the other members'.
    fn begin_survey(&mut self, own: &Reply, host: &mut impl Host, now: Mono) {
        let Some(mut check) = self.check.take() else { return };
        let earlier = std::mem::replace(&mut check.survey, json_in(own).and_then(Survey::new).ok());
        if let Some(survey) = &mut check.survey {
            if let Some(earlier) = &earlier {
                survey.follow(earlier);
            }
            for to in survey.others().into_iter().map(NodeId) {
                match check_route(to, host) {
                    Ok(()) => self.request_status(to, now + STATUS_TIMEOUT, host),
                    Err(error) => survey.add(to.0, json_in(&error)),
                }
            }
        }
        self.check = Some(check);
    }
}

/// Whether a request can be sent to this node now.
fn check_route(to: NodeId, host: &impl Host) -> Result<(), Reply> {
    let why = match host.is_reachable(to) {
        _ if to == host.me() => return Ok(()),
        None => format!("the cluster has no node {to}"),
        Some(false) => format!("node {} cannot reach node {to}", host.me()),
        Some(true) => return Ok(()),
    };
    Err(Reply::error(format!("UNREACHABLE {why}")))
}

/// The JSON in a reply, or the text of its error.
fn json_in(reply: &Reply) -> Result<&[u8], String> {
    match reply {
        Reply::Bulk(json) => Ok(json),
        Reply::Error(text) => Err(text.strip_prefix("UNREACHABLE ").unwrap_or(text).to_owned()),
        _ => Err("the reply is not a status".to_owned()),
    }
}

#[cfg(test)]
mod tests;
