//! The error with which a node fails to start or stops: a message with the cause and the remedy.
//!
//! It is not an enum, because no program branches on it: an operator reads it on stderr, and the
//! exit code is always the same.

use std::fmt;

/// An error message for the operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerError {
    message: String,
    next: Next,
}

/// What happens to the node after the error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Next {
    Nothing,
    StartsAgain,
    StartsAgainEmptied,
    /// It is no longer a member. `was_member` is whether it still was one during this start.
    Removed {
        was_member: bool,
    },
}

impl ServerError {
    /// Creates an error from a message without a final period.
    pub fn new(message: impl Into<String>) -> ServerError {
        ServerError { message: message.into(), next: Next::Nothing }
    }

    /// An error that an immediate restart resolves.
    pub(crate) fn until_next_start(message: impl Into<String>) -> ServerError {
        ServerError { message: message.into(), next: Next::StartsAgain }
    }

    /// An error that a restart resolves after the data directory has been emptied.
    pub(crate) fn until_emptied(message: impl Into<String>) -> ServerError {
        ServerError { message: message.into(), next: Next::StartsAgainEmptied }
    }

    /// The node is no longer a member of its cluster.
    pub(crate) fn removed(message: impl Into<String>, was_member: bool) -> ServerError {
        ServerError { message: message.into(), next: Next::Removed { was_member } }
    }

    /// If the node was removed: whether it still was a member during this start.
    pub(crate) fn removal(&self) -> Option<bool> {
        if let Next::Removed { was_member } = self.next { Some(was_member) } else { None }
    }

    /// Whether the data directory must be emptied before the next start.
    pub(crate) fn empties_data_dir(&self) -> bool {
        self.next == Next::StartsAgainEmptied
    }

    /// Whether to restart the node immediately, as a new process.
    pub fn starts_again(&self) -> bool {
        matches!(self.next, Next::StartsAgain | Next::StartsAgainEmptied)
    }
}

impl fmt::Display for ServerError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for ServerError {}
