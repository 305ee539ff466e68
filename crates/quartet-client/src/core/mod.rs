//! The client's decisions, without sockets, clocks, threads or random numbers.
//!
//! The contract with a driver (blocking, async, or simulated):
//!
//! 1. [`Core::begin`] makes a [`Call`] from a [`Command`]. The driver asks [`Call::next`] for the
//!    next step until the call is done:
//!    * [`Step::Attempt`]: send all its commands to that node on one connection. Pass the replies
//!      to [`Call::answered`], or the failure to [`Call::failed`], at the latest at its `until`.
//!    * [`Step::Wait`]: ask again at that time.
//!    * [`Step::Done`]: return the result to the caller.
//! 2. The driver passes every call that was begun to [`Core::finish`], whether done or dropped.
//! 3. Time comes in as [`Mono`], from one clock for all calls of a core.
//!
//! Why it is safe to send a write again: every write to one slot carries a number, and the cluster
//! applies each number once. A number belongs to a *lane*, and a lane has one write under way at a
//! time. So no number falls below the window of replies that the cluster remembers.
//!
//! Same inputs, same outputs, byte for byte.

mod call;
mod command;
mod greeting;
mod lanes;
mod pinned;
mod routing;
mod verdict;

pub use call::{Attempt, Call, Failed, Step};
pub use command::{Access, Command};
pub(crate) use greeting::is_http;
pub use greeting::{HTTP_ANSWERS, greeted, greeting, without_arguments};
pub use pinned::PinnedAnswer;
pub(crate) use pinned::{PinnedCall, Refusal};
pub use routing::Routing;

use crate::error::Error;
use crate::terms::Terms;
use lanes::Lanes;
use proto::time::Mono;
use std::time::Duration;

/// All that the calls of one client share: the map of leaders, the nodes to avoid, the numbers of
/// writes.
#[derive(Debug)]
pub struct Core {
    routing: Routing,
    lanes: Lanes,
}

impl Core {
    /// A core that begins with these addresses (`HOST:PORT`) and numbers its writes under `name`:
    /// 128 random bits, which the driver draws.
    ///
    /// # Errors
    /// `Invalid` if there is no address, or one is not `HOST:PORT`.
    pub fn new(addresses: &[String], name: u128) -> Result<Core, Error> {
        Ok(Core { routing: Routing::new(addresses)?, lanes: Lanes::new(name) })
    }

    /// Begins a call on these terms. It ends by `now + deadline`, and each try takes at most
    /// `attempt`.
    pub fn begin(
        &mut self,
        now: Mono,
        command: Command,
        terms: Terms,
        deadline: Duration,
        attempt: Duration,
    ) -> Call {
        let number = command.wants_number().then(|| self.lanes.take());
        Call::new(command, terms, number, now + deadline, attempt)
    }

    /// Ends a call. The next write may then use the lane of its number.
    pub fn finish(&mut self, call: &mut Call) {
        if let Some(number) = call.take_number() {
            self.lanes.put_back(number);
        }
    }

    /// The nodes and the map of leaders.
    pub fn routing(&mut self) -> &mut Routing {
        &mut self.routing
    }
}
