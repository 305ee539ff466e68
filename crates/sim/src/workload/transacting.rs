//! Transaction clients that run beside the main workload, and their checks.
//!
//! Some increment three counters atomically, which are in several shards if the world has several,
//! with a transaction or with a script that reads and then writes. They also read all three at
//! once, and one at a time in a session. Each transaction pushes an element to one of two queues,
//! on which other clients block without a timeout.
//!
//! * No client sees the counters differ, and a session never sees one lag behind another.
//! * The counters include every acknowledged increment once, and none that was rejected.
//! * No element is delivered twice, and at the end none remains while a client is blocked.
//!
//! Not here: plain commands wrapped in transactions (`together`).

use crate::runner::verdict::Failure;
use crate::world::random::Random;
use crate::world::schedule::MILLISECOND;
use crate::world::{Event, World};
use bytes::Bytes;
use node::io::Input;
use proto::command::{Command, Request};
use proto::commands::number::parse_i64;
use proto::commands::parse_request;
use proto::error::ErrorKind;
use proto::ids::{ConnectionId, RequestId};
use proto::outcome::Outcome;
use proto::reply::Reply;
use proto::script::{Data, Interpreter, Script};
use std::collections::BTreeSet;

const COUNTERS: [&str; 3] = ["{a}raised", "{b}raised", "{c}raised"];
const QUEUES: [&str; 2] = ["{a}job-queue", "{b}job-queue"];
const RAISERS: usize = 2;
const WORKERS: usize = 2;
/// Their connections have numbers from here on.
const FIRST_CONNECTION: u64 = 1 << 40;

/// What a client has asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RequestKind {
    Raise,
    ReadAll,
    ReadOne,
    Element,
}

#[derive(Debug)]
struct Client {
    node: usize,
    process: u64,
    connection: ConnectionId,
    /// The number of its newest request. A reply from a paused node is seen twice.
    request: RequestId,
    /// Its request, and the least that the reply may show.
    awaits: Option<(RequestKind, i64)>,
    /// The maximum counter value that its session has seen.
    seen: i64,
}

/// All these clients.
pub(crate) struct Transacting {
    random: Random,
    clients: [Option<Client>; RAISERS + WORKERS],
    /// Numbers connections, requests and elements.
    count: u64,
    /// Raises that were sent and not rejected.
    possible: i64,
    /// The values to which acknowledged raises have led.
    raised: BTreeSet<i64>,
    handed_out: BTreeSet<Bytes>,
}

fn words(line: &str) -> Vec<Bytes> {
    line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect()
}

fn request(line: &str) -> Request {
    parse_request(&words(line)).expect("it is a command").request
}

fn number(reply: &Reply) -> Option<i64> {
    match reply {
        Reply::Nil => Some(0),
        Reply::Int(number) => Some(*number),
        Reply::Bulk(digits) => parse_i64(digits),
        _ => None,
    }
}

impl Transacting {
    fn draw(&mut self) -> (RequestKind, Request) {
        let transaction = |name: &str, more: Option<String>| {
            let lines = COUNTERS.iter().map(|key| format!("{name} {key}")).chain(more);
            Request::new(Command::Transaction {
                watches: Vec::new(),
                commands: lines.map(|line| request(&line).command).collect(),
            })
        };
        let declared = &COUNTERS[..1 + self.random.index(COUNTERS.len())];
        let script = |name: &str| request(&format!("EVAL {name} {} {}", declared.len(), declared.join(" ")));
        match self.random.below(8) {
            0 => (
                RequestKind::Raise,
                transaction("INCR", Some(format!("RPUSH {} {}", self.random.pick(&QUEUES), self.count))),
            ),
            1 => (RequestKind::Raise, script("raise")),
            2 if self.random.chance(1, 2) => (RequestKind::ReadAll, transaction("GET", None)),
            2 => (RequestKind::ReadAll, script("read")),
            _ => {
                let level = *self.random.pick(&["linearizable", "sequential", "causal"]);
                (RequestKind::ReadOne, request(&format!("GET@{level} {}", self.random.pick(&COUNTERS))))
            }
        }
    }

    /// Checks a reply, if it is for one of these clients.
    pub(crate) fn answered(
        &mut self,
        request: RequestId,
        connection: ConnectionId,
        outcome: &Outcome,
    ) -> Result<(), Failure> {
        let Some(client) = self.clients.iter_mut().flatten().find(|client| client.connection == connection)
        else {
            return Ok(());
        };
        let Some((asked, least)) = client.awaits.take_if(|_| client.request == request) else {
            return Ok(());
        };
        let replies = match outcome {
            Outcome::Done { reply: Reply::Array(replies), .. } => &replies[..],
            Outcome::Done { reply, .. } => std::slice::from_ref(reply),
            Outcome::Failed(failure) => {
                self.possible -= i64::from(asked == RequestKind::Raise && failure.kind != ErrorKind::Unknown);
                return Ok(());
            }
        };
        if asked == RequestKind::Element {
            return match replies {
                [_, Reply::Bulk(element)] if self.handed_out.insert(element.clone()) => Ok(()),
                _ => Err(Failure::safety("an element is delivered once", format!("{replies:?}"))),
            };
        }
        let values: BTreeSet<Option<i64>> = replies.iter().take(COUNTERS.len()).map(number).collect();
        match values.first() {
            Some(&Some(value))
                if values.len() == 1
                    && (least..=self.possible).contains(&value)
                    && (asked != RequestKind::Raise || self.raised.insert(value)) =>
            {
                client.seen = value;
                Ok(())
            }
            _ => Err(Failure::safety(
                "transactions are atomic and applied once",
                format!("{asked:?} got {replies:?}; {least} to {} were possible", self.possible),
            )),
        }
    }
}

impl World {
    /// From now on there are such clients.
    pub(crate) fn begin_transacting(&mut self) {
        self.transacting = Some(Transacting {
            random: self.random.fork("transacting", 0),
            clients: Default::default(),
            count: 0,
            possible: 0,
            raised: BTreeSet::new(),
            handed_out: BTreeSet::new(),
        });
        self.transacting_ask();
    }

    /// Each of them that waits for nothing sends a request. After healing only workers do.
    pub(crate) fn transacting_ask(&mut self) {
        let Some(mut all) = self.transacting.take() else { return };
        let first = if self.plan.is_some() { 0 } else { RAISERS };
        for at in first..RAISERS + WORKERS {
            all.count += 1;
            let serves = |node: usize| {
                let process = self.machines[node].process.as_ref().filter(|_| !self.machines[node].is_lost);
                process
                    .filter(|process| process.core().is_some() && !process.stopping)
                    .map(|process| process.number)
            };
            let connected =
                all.clients[at].take().filter(|client| serves(client.node) == Some(client.process));
            let (node, connection) =
                (all.random.index(self.nodes()), ConnectionId(FIRST_CONNECTION + all.count));
            let reconnected = serves(node).map(|process| Client {
                node,
                process,
                connection,
                request: RequestId(0),
                awaits: None,
                seen: 0,
            });
            let Some(mut client) = connected.or(reconnected) else { continue };
            if client.awaits.is_none() {
                let (asked, body) = if at < RAISERS {
                    all.draw()
                } else {
                    (RequestKind::Element, request(&format!("BLPOP {} 0", QUEUES.join(" "))))
                };
                all.possible += i64::from(asked == RequestKind::Raise);
                let acknowledged = all.raised.last().filter(|_| asked != RequestKind::ReadOne);
                client.request = RequestId(all.count);
                client.awaits = Some((asked, client.seen.max(acknowledged.copied().unwrap_or(0))));
                self.note(client.node, "asked", || {
                    format!("connection {}: {:?}", client.connection.0, body.command)
                });
                self.enqueue(
                    client.node,
                    Input::Request { connection: client.connection, request: client.request, body },
                );
            }
            all.clients[at] = Some(client);
        }
        self.schedule.after(all.random.between(10, 300) * MILLISECOND, Event::TransactingAsk);
        self.transacting = Some(all);
    }

    /// Whether the queues are empty, and the counters equal at every replica.
    pub(crate) fn is_transacted(&self) -> Result<(), Failure> {
        let Some(all) = &self.transacting else { return Ok(()) };
        let everywhere = |name: &str, keys: &[&str]| {
            let mut found = BTreeSet::new();
            for key in keys {
                let Command::Read { read, .. } = request(&format!("{name} {key}")).command else { continue };
                let cores = self
                    .machines
                    .iter()
                    .filter(|machine| !machine.is_lost)
                    .filter_map(|machine| machine.core());
                found.extend(cores.filter_map(|core| number(&core.look(&read)?)));
            }
            Vec::from_iter(found)
        };
        let lengths = everywhere("LLEN", &QUEUES);
        if lengths != [0] {
            return Err(Failure::liveness(
                "an element wakes a blocked client",
                format!("queues of {lengths:?}"),
            ));
        }
        let possible = all.raised.last().copied().unwrap_or(0)..=all.possible;
        match &everywhere("GET", &COUNTERS)[..] {
            [value] if possible.contains(value) => Ok(()),
            values => Err(Failure::liveness(
                "transactions complete on all shards",
                format!("{values:?} of {possible:?}"),
            )),
        }
    }
}

/// Runs the scripts of simulated clients: `read`, `raise`, and one without text that does nothing.
pub(crate) struct Scripts;

impl Interpreter for Scripts {
    fn run(&mut self, script: &Script, data: &mut dyn Data) -> Result<Reply, Reply> {
        if script.source.is_empty() {
            return Ok(Reply::Int(1));
        }
        let one = |key| {
            let mut value = number(&data.call(&words(&format!("GET {key}")))).unwrap_or(-1);
            if script.source == "raise" {
                value += 1;
                data.call(&words(&format!("SET {key} {value}")));
            }
            Reply::Int(value)
        };
        Ok(Reply::Array(COUNTERS.map(one).into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::outcome::Certificate;

    /// The checker sees a reply twice if its node is paused while the reply leaves. By the second
    /// time, the client has sent its next request.
    #[test]
    fn a_repeated_reply_is_not_matched_to_the_next_request() {
        let connection = ConnectionId(FIRST_CONNECTION);
        let awaits = Some((RequestKind::Raise, 0));
        let client = Client { node: 0, process: 1, connection, request: RequestId(1), awaits, seen: 0 };
        let mut checker = Transacting {
            random: Random::new(0),
            clients: [Some(client), None, None, None],
            count: 2,
            possible: 2,
            raised: BTreeSet::new(),
            handed_out: BTreeSet::new(),
        };
        let accepts = |checker: &mut Transacting, request, value| {
            let reply = Reply::Array(vec![Reply::Int(value); COUNTERS.len()]);
            let outcome = Outcome::Done { reply, certificate: Certificate::default() };
            checker.answered(RequestId(request), connection, &outcome).is_ok()
        };
        assert!(accepts(&mut checker, 1, 1));
        let client = checker.clients[0].as_mut().expect("it is connected");
        (client.request, client.awaits) = (RequestId(2), Some((RequestKind::Raise, 1)));
        assert!(accepts(&mut checker, 1, 1), "the repeated reply is ignored");
        assert!(!accepts(&mut checker, 2, 1), "the reply to the second request is still checked");
    }
}
