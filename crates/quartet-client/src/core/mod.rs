//! The client's routing and retry logic, without sockets, clocks, threads or randomness.
//!
//! The contract with a driver (blocking, async or simulated):
//!
//! 1. [`Core::begin`] creates a [`Call`] from a [`Command`].
//! 2. The driver calls [`Call::next`] until it returns [`Step::Done`] with the result. On
//!    [`Step::Wait`], it waits until the given time. On [`Step::Attempt`], it sends all commands to
//!    that node on one connection, and passes the replies to [`Call::answered`] or the failure to
//!    [`Call::failed`], no later than the attempt's `until`.
//! 3. The driver passes every call to [`Core::finish`], whether it completed or was cancelled.
//! 4. All calls of one core get their time, as [`Mono`], from the same clock.
//!
//! Retries are safe because every write of keys has a request ID, and the cluster applies
//! each ID at most once. An ID belongs to a *lane*, which has one write in flight at a time, so it
//! cannot fall out of the cluster's deduplication window.
//!
//! The core is deterministic: the same inputs produce the same outputs.

mod call;
mod command;
mod handshake;
mod lanes;
mod page;
mod pinned;
pub(crate) mod routing;
mod verdict;

pub use call::{Attempt, Call, Failed, Step};
pub use command::{Access, Command};
pub(crate) use handshake::is_http;
pub use handshake::{HTTP_ANSWERS, greeted, greeting, greeting_as, without_arguments};
pub(crate) use page::Page;
pub use pinned::PinnedAnswer;
pub(crate) use pinned::{AttemptError, PinnedCall};
pub use routing::Routing;

use crate::error::Error;
use crate::terms::Terms;
use command::Wait;
use lanes::Lanes;
use proto::time::Mono;
use std::time::Duration;

/// The state that the calls of one client share: the slot map, node backoffs and request IDs.
#[derive(Debug)]
pub struct Core {
    routing: Routing,
    lanes: Lanes,
}

impl Core {
    /// Creates a core with these initial addresses (`HOST:PORT`). `name` is the prefix of its
    /// request IDs: 128 random bits from the driver.
    ///
    /// # Errors
    /// `Invalid` if `addresses` is empty or an address is not `HOST:PORT`.
    pub fn new(addresses: &[String], name: u128) -> Result<Core, Error> {
        Ok(Core { routing: Routing::new(addresses)?, lanes: Lanes::new(name) })
    }

    /// Starts a call. It finishes by `now + deadline`, and each attempt takes at most `attempt`.
    pub fn begin(
        &mut self,
        now: Mono,
        command: Command,
        terms: Terms,
        deadline: Duration,
        attempt: Duration,
    ) -> Call {
        let number = command.needs_request_id().then(|| self.lanes.take());
        let wait = if let Wait::Watch(wait) = command.wait() { wait } else { Duration::ZERO };
        // A second node must get its turn after the first has used up the wait.
        let deadline = deadline + 2 * wait;
        let attempt = attempt + wait;
        Call::new(command, terms, number, now + deadline, attempt)
    }

    /// Finishes a call and frees the lane of its request ID.
    pub fn finish(&mut self, call: &mut Call) {
        if let Some(number) = call.take_request_id() {
            self.lanes.release(number);
        }
    }

    /// Returns the known nodes and the slot map.
    pub fn routing(&mut self) -> &mut Routing {
        &mut self.routing
    }
}
