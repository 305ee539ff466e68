//! Errors, in as few kinds as a program can act on.
//!
//! Each kind names the next step. `Unknown` never becomes part of another kind: a write that may
//! have been applied must not look as if it had failed.

use proto::printable::escape;
use std::fmt;

/// The kinds of errors. Each one names the next step.
///
/// After every kind but `Unknown`, nothing was applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ErrorKind {
    /// The request makes no sense, passes a limit, or has a wrong password. Correct it.
    Invalid,
    /// The data, or a full memory or disk, did not allow it: a value of another type, or one that
    /// is no number. Decide anew.
    Refused,
    /// A node could be reached, but no majority answered by the deadline. Try again later.
    NoQuorum,
    /// By the deadline no replica was as new as the session, or the staleness bound, asks for. Try
    /// again later, ask for less, or begin a new session.
    Behind,
    /// The client handed the write over and got no answer: it was applied, or will be, or never.
    /// Read before you repeat it.
    Unknown,
    /// The client reached no node by the deadline. Look at the addresses and the network.
    Unreachable,
    /// The operating system gave no random bits when the client was made. Nothing was sent.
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

/// An operation that did not succeed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    /// For the program: it names the next step.
    pub kind: ErrorKind,
    /// For people: one sentence.
    pub message: String,
}

impl Error {
    /// An error of this kind, with its sentence.
    pub fn new(kind: ErrorKind, message: impl Into<String>) -> Error {
        Error { kind, message: message.into() }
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
