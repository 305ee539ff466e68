//! The client's error type. Each kind calls for a different action by the caller.
//!
//! `Unknown` is never merged into another kind: a write that may have been applied must not appear
//! to have failed.

use proto::values::printable::escape;
use std::fmt;

/// The category of an [`Error`].
///
/// For every kind except `Unknown`, the operation was not applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ErrorKind {
    /// The request is malformed, exceeds a limit, or has a wrong password. Correct the request.
    Invalid,
    /// The cluster rejected the command, because of the stored value (such as a wrong type) or
    /// because memory or disk is full. A retry fails until that changes.
    Refused,
    /// A node was reachable, but no quorum was available before the deadline. Retry later.
    NoQuorum,
    /// No replica satisfied the session or the staleness bound before the deadline. Retry later,
    /// relax the bound, or start a new session.
    Behind,
    /// The write was sent, but no reply arrived. It may have been applied, or may be applied later.
    /// Read the key before you repeat the write.
    Unknown,
    /// No node was reachable before the deadline. Check the addresses and the network.
    Unreachable,
    /// The operating system's random number generator failed when the client was created. Nothing
    /// was sent.
    Closed,
}

impl fmt::Display for ErrorKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ErrorKind::Invalid => "invalid request",
            ErrorKind::Refused => "refused",
            ErrorKind::NoQuorum => "no quorum",
            ErrorKind::Behind => "behind",
            ErrorKind::Unknown => "outcome unknown",
            ErrorKind::Unreachable => "unreachable",
            ErrorKind::Closed => "closed",
        })
    }
}

/// The error of a failed operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    /// The category, for programs to match on.
    pub kind: ErrorKind,
    /// A human-readable description.
    pub message: String,
}

impl Error {
    /// Creates an error.
    pub fn new(kind: ErrorKind, message: impl Into<String>) -> Error {
        Error { kind, message: message.into() }
    }

    /// Whether a watch cannot continue, because the history lacks changes after its position.
    pub fn is_too_old(&self) -> bool {
        proto::watch::is_too_old(&self.message)
    }

    /// Whether the cluster was unavailable, so that the same request may succeed later.
    pub fn is_temporary(&self) -> bool {
        matches!(self.kind, ErrorKind::NoQuorum | ErrorKind::Behind | ErrorKind::Unreachable)
    }

    pub(crate) fn invalid(message: impl Into<String>) -> Error {
        Error::new(ErrorKind::Invalid, message)
    }
}

/// Control characters in the message, which may come from a server, are escaped.
impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.kind, escape(&self.message))
    }
}

impl std::error::Error for Error {}
