//! Commands about the whole node, which has several workers (`docs/internals/workers.md`, *Commands
//! about the whole node*).
//!
//! Such a command is *parked* until it has what it `needs`, and later commands of its connection
//! wait. Statistics need the workers' `figures`, which `rounds` of messages bring up to date. Only
//! rare commands wait until the driver has *borrowed* all workers. The same holds for the commands
//! that other nodes have `relayed`.
//!
//! Invariant: statistics include every command whose reply was sent before they were requested,
//! except at a worker that is running a slow command.

pub(crate) mod figures;
pub(crate) mod needs;
pub(crate) mod relayed;
pub(crate) mod rounds;

use proto::ids::ConnectionId;
use relayed::Forwarded;

/// What waits for other workers.
#[derive(Debug)]
pub(crate) enum Parked {
    /// The next command of a connection.
    Client(ConnectionId),
    Relayed(Forwarded),
    /// [`crate::RespFrontend::request_figures`].
    Driver,
}
