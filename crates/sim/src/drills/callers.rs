//! The clients of the drills. Each has one request in flight at most.

use crate::runner::verdict::Failure;
use crate::world::schedule::{Instant, MILLISECOND};
use crate::world::{Answer, World};
use node::io::Input;
use proto::command::{Command, Request};
use proto::ids::{ConnectionId, RequestId};
use proto::outcome::Outcome;
use proto::reply::Reply;
use std::collections::BTreeMap;

/// Their connections have numbers from here on, above those of all others.
const FIRST_CONNECTION: u64 = 1 << 57;
/// The deadline of a request that has none of its own. It is far above every bound of the drills.
const DEADLINE_MS: u64 = 30_000;

/// A connection to one node.
#[derive(Clone, Copy, Debug)]
pub(super) struct Caller {
    node: usize,
    connection: ConnectionId,
}

/// All these clients.
#[derive(Debug, Default)]
pub(crate) struct Callers {
    /// Numbers connections and requests.
    count: u64,
    /// The outcomes that have not been taken.
    outcomes: BTreeMap<ConnectionId, Outcome>,
    /// When the sequencer last began to transfer its leadership.
    handover_at: Option<Instant>,
}

impl Callers {
    /// Records that the sequencer has begun to transfer its leadership.
    pub(crate) fn sequencer_hands_over(&mut self, now: Instant) {
        self.handover_at = Some(now);
    }

    /// Keeps a reply if it is for one of these clients. Returns whether it was.
    pub(crate) fn receives(&mut self, answer: &Answer) -> bool {
        let is_ours = answer.connection.0 >= FIRST_CONNECTION;
        if is_ours {
            self.outcomes.insert(answer.connection, answer.outcome.clone());
        }
        is_ours
    }

    fn next_number(&mut self) -> u64 {
        self.count += 1;
        self.count
    }
}

fn callers(world: &mut World) -> &mut Callers {
    world.callers.as_mut().expect("a drill is running")
}

/// Whether the sequencer has begun to transfer its leadership since this moment.
pub(super) fn has_handover_since(world: &World, since: Instant) -> bool {
    world.callers.as_ref().is_some_and(|callers| callers.handover_at >= Some(since))
}

impl Caller {
    pub(super) fn connect(world: &mut World, node: usize) -> Caller {
        Caller { node, connection: ConnectionId(FIRST_CONNECTION + callers(world).next_number()) }
    }

    pub(super) fn send(self, world: &mut World, mut body: Request) {
        body.deadline_ms.get_or_insert(DEADLINE_MS);
        let (connection, request) = (self.connection, RequestId(callers(world).next_number()));
        world.note(self.node, "asked", || format!("connection {}: {}", connection.0, briefly(&body.command)));
        world.enqueue(self.node, Input::Request { connection, request, body });
    }

    /// The outcome of the last request, once it has come.
    pub(super) fn take_outcome(self, world: &mut World) -> Option<Outcome> {
        callers(world).outcomes.remove(&self.connection)
    }

    /// Sends a request, and runs the world until it has an outcome.
    pub(super) fn attempt(self, world: &mut World, body: Request) -> Result<Outcome, Failure> {
        self.send(world, body);
        let end = world.now().after(2 * DEADLINE_MS * MILLISECOND);
        while world.now() < end {
            world.run_until(world.next_event_at());
            if let Some(failure) = &world.failure {
                return Err(failure.clone());
            }
            if let Some(outcome) = self.take_outcome(world) {
                return Ok(outcome);
            }
        }
        Err(Failure::liveness("clients receive their replies", "a drill's request is past its deadline"))
    }

    /// The same for a request that must succeed.
    pub(super) fn call(self, world: &mut World, body: Request) -> Result<Reply, Failure> {
        let command = body.command.clone();
        success(self.attempt(world, body)?).map_err(|why| {
            Failure::liveness("requests succeed without faults", format!("{} got {why}", briefly(&command)))
        })
    }
}

/// The beginning of a command, which may have a large value.
fn briefly(command: &Command) -> String {
    format!("{command:?}").chars().take(300).collect()
}

/// The reply, unless the request or one of its commands has failed.
pub(super) fn success(outcome: Outcome) -> Result<Reply, String> {
    match outcome {
        Outcome::Done { reply: Reply::Array(replies), .. } if replies.iter().any(Reply::is_error) => {
            Err(format!("{replies:?}"))
        }
        Outcome::Done { reply, .. } if reply.is_error() => Err(format!("{reply:?}")),
        Outcome::Done { reply, .. } => Ok(reply),
        Outcome::Failed(failure) => Err(format!("{failure:?}")),
    }
}
