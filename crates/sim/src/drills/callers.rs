//! The clients of the drills. Each has one request in flight at most.

use crate::clients::call::Call;
use crate::clients::sockets::{Owner, SocketId, level_port};
use crate::runner::verdict::Failure;
use crate::world::World;
use crate::world::schedule::MILLISECOND;
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;

/// The deadline of a request that has none of its own. It is far above every bound of the drills.
const DEADLINE_MS: u64 = 30_000;

/// A connection to one node.
#[derive(Clone, Copy, Debug)]
pub(super) struct Caller(SocketId);

impl Caller {
    pub(super) fn connect(world: &mut World, node: usize) -> Caller {
        Caller(world.connect_to(node, level_port(DEADLINE_MS), Owner::Controller).expect("the node serves"))
    }

    pub(super) fn send(self, world: &mut World, mut call: Call) {
        call.consistency.deadline_ms.get_or_insert(DEADLINE_MS);
        if world.sockets.is_open(self.0) {
            world.send_call(self.0, &call);
        } else {
            world.fail(Failure::liveness(
                "requests succeed without faults",
                format!("the connection for {call} was closed"),
            ));
        }
    }

    /// The outcome of the last request, once it has come.
    pub(super) fn take_outcome(self, world: &mut World) -> Option<Outcome> {
        world.sockets.take_response(|socket| socket == self.0).map(|response| response.outcome)
    }

    /// Sends a request, and runs the world until it has an outcome.
    pub(super) fn attempt(self, world: &mut World, call: Call) -> Result<Outcome, Failure> {
        self.send(world, call);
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

    /// Sends a request that must succeed, and runs the world until it has a reply.
    pub(super) fn call(self, world: &mut World, call: Call) -> Result<Reply, Failure> {
        let command = call.to_string();
        success(self.attempt(world, call)?).map_err(|why| {
            Failure::liveness("requests succeed without faults", format!("{command:.300} got {why}"))
        })
    }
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
