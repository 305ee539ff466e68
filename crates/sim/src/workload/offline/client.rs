//! The client at one node. Each of its keys and requests has a task, so none waits for another, and
//! each pipeline has a connection of its own.

use super::OfflineClients;
use super::commands::{Source, has_careless_id};
use crate::clients::call::Call;
use crate::clients::raw::RawClient;
use crate::clients::sockets::{Response, SocketId};
use crate::clients::tasks::{Signal, TaskId};
use crate::runner::verdict::Failure;
use proto::ids::NodeId;
use proto::log::tentative::Dot;
use proto::request::error::ErrorKind;
use proto::request::level::Level;
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;
use proto::values::stored_errors::REQUEST_ID_REUSED;
use resp::Port;
use std::cell::RefMut;
use std::collections::BTreeMap;
use std::rc::Rc;

const DEADLINE_MS: u64 = 500;

/// A successful reply with its metadata.
pub(super) struct Served {
    pub(super) reply: Reply,
    pub(super) by: NodeId,
    pub(super) as_of_ms: u64,
    pub(super) dot: Option<Dot>,
    pub(super) token: Option<String>,
}

/// How a request has ended.
pub(super) enum Ended {
    Served(Served),
    /// It had no effect.
    Rejected,
    /// It may have an effect, now or later.
    Unknown,
}

impl Ended {
    /// `None` for a reply that no valid request can get.
    fn of(call: &Call, Response { outcome, achieved, .. }: &Response) -> Option<Ended> {
        match outcome {
            Outcome::Done { reply, .. } if reply.is_error() => None,
            Outcome::Done { reply, certificate } => Some(Ended::Served(Served {
                reply: reply.clone(),
                by: certificate.served_by,
                as_of_ms: certificate.as_of.wall_ms(),
                dot: achieved.dot,
                token: achieved.token.clone(),
            })),
            Outcome::Failed(failure) => match failure.kind {
                _ if has_careless_id(call) && failure.message.ends_with(REQUEST_ID_REUSED) => {
                    Some(Ended::Rejected)
                }
                ErrorKind::Invalid | ErrorKind::Level => None,
                ErrorKind::Unknown | ErrorKind::Closed => Some(Ended::Unknown),
                _ => Some(Ended::Rejected),
            },
        }
    }
}

/// The result of a pipeline.
pub(super) struct Exchanged {
    /// One for each call.
    pub(super) ends: Vec<Ended>,
    /// The lowest reading of its node's wall clock while it was in flight.
    pub(super) earliest_ms: u64,
}

/// A pipeline in flight.
struct InFlight {
    node: usize,
    earliest_ms: u64,
}

/// The requests of all clients.
#[derive(Default)]
pub(super) struct Requests {
    /// Numbers the tasks.
    tasks: u64,
    /// The tasks that will send in the next turn of their node's client, oldest first.
    waiting: Vec<(usize, TaskId)>,
    in_flight: BTreeMap<SocketId, InFlight>,
    pub(super) acknowledged: Vec<Dot>,
}

impl Requests {
    /// Whether a node's client has a request in flight, or has yet to send one.
    pub(super) fn is_busy(&self, node: usize) -> bool {
        self.waiting.iter().any(|(at, _)| *at == node) || self.in_flight.values().any(|it| it.node == node)
    }

    pub(super) fn sockets(&self) -> Vec<SocketId> {
        self.in_flight.keys().copied().collect()
    }

    /// Records a reading of a node's wall clock.
    pub(super) fn see_clock(&mut self, node: usize, reading_ms: u64) {
        for pipeline in self.in_flight.values_mut().filter(|pipeline| pipeline.node == node) {
            pipeline.earliest_ms = pipeline.earliest_ms.min(reading_ms);
        }
    }
}

/// One task's access to its client.
pub(super) struct OfflineClient {
    pub(super) raw: RawClient,
    pub(super) all: Rc<OfflineClients>,
    pub(super) node: usize,
}

impl OfflineClient {
    /// What all clients draw from.
    pub(super) fn source(&self) -> RefMut<'_, Source> {
        self.all.source.borrow_mut()
    }

    fn requests(&self) -> RefMut<'_, Requests> {
        self.all.requests.borrow_mut()
    }

    /// Starts another task of this client, and runs it until it must wait.
    pub(super) async fn spawn(&self, program: impl AsyncFnOnce(OfflineClient) + 'static) {
        let all = self.all.clone();
        let node = self.node;
        self.requests().tasks += 1;
        let task = TaskId::Offline { node, number: self.requests().tasks };
        let start = move |raw| program(OfflineClient { raw, all, node });
        self.raw.with_world(move |world| world.spawn_raw(task, start)).await;
    }

    /// Waits until the client ends a turn, which may be the present one.
    pub(super) async fn await_turn(&self) {
        self.requests().waiting.push((self.node, self.raw.task()));
        self.raw.park().await;
    }

    /// Resumes the tasks that wait for that.
    pub(super) async fn end_turn(&self) {
        let waiting: Vec<_> =
            self.requests().waiting.extract_if(.., |(node, _)| *node == self.node).collect();
        for (_, task) in waiting {
            self.raw.wake(task).await;
        }
    }

    /// Sends one call.
    pub(super) async fn call(&self, call: Call) -> Ended {
        match self.exchange(&[call]).await {
            Some(mut exchanged) => exchanged.ends.swap_remove(0),
            None => Ended::Rejected,
        }
    }

    /// Sends a pipeline, and waits for all replies or the end of its connection. Returns `None` if
    /// the node does not serve.
    pub(super) async fn exchange(&self, calls: &[Call]) -> Option<Exchanged> {
        let socket = self.raw.connect(self.node, Port::default()).await?;
        for mut call in calls.iter().cloned() {
            call.wants_meta = call.weakest() == Level::Causal;
            self.raw.send(socket, call.within_ms(DEADLINE_MS)).await;
        }
        self.requests().in_flight.insert(socket, InFlight { node: self.node, earliest_ms: u64::MAX });
        let mut ends = Vec::new();
        for call in calls {
            let Signal::Response(response) = self.raw.next_signal().await else { break };
            let Some(ended) = Ended::of(call, &response) else {
                let explanation = format!("connection {} got {:?}", socket.0, response.outcome);
                self.raw.fail(Failure::safety("replies are valid", explanation)).await;
                break;
            };
            ends.push(ended);
        }
        ends.resize_with(calls.len(), || Ended::Unknown);
        self.raw.close(socket).await;
        let mut requests = self.requests();
        for ended in &ends {
            if let Ended::Served(served) = ended {
                requests.acknowledged.extend(served.dot);
            }
        }
        let pipeline = requests.in_flight.remove(&socket).expect("each connection has a pipeline");
        Some(Exchanged { ends, earliest_ms: pipeline.earliest_ms })
    }
}
