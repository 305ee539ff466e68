//! Exit codes and failures. Scripts rely on the codes, which `docs/reference/cli.md` and `--help`
//! document.

use quartet_client::ErrorKind;
use std::process::ExitCode;

/// The table at the end of `--help`.
pub const TABLE: &str = "\
Exit codes:
  0  success
  1  key not found
  2  invalid usage or input, or a node cannot start
  3  rejected: a condition failed, the value has the wrong type, or memory or
     disk is full
  4  outcome unknown: the write may have been applied, or may still be; read
     before retrying
  5  unavailable: no node or quorum is reachable, or no replica is recent
     enough for the session or --max-staleness
  6  the history violates its consistency level
  7  the check of the history was inconclusive";

/// The exit code of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Exit {
    /// Success.
    Done = 0,
    /// The key does not exist.
    NotFound = 1,
    /// Invalid usage or input, or a node cannot start or continue.
    BadInput = 2,
    /// The request was rejected: a failed condition, a wrong type, or a memory or disk limit.
    Rejected = 3,
    /// The write may have been applied, or may still be.
    Unknown = 4,
    /// No node or quorum is reachable, or no replica is recent enough. Nothing was applied, and a
    /// retry may succeed.
    Unreachable = 5,
    /// The history violates its consistency level.
    Violation = 6,
    /// The check of the history was inconclusive.
    Inconclusive = 7,
}

impl Exit {
    /// The status of the process.
    pub fn code(self) -> ExitCode {
        ExitCode::from(self as u8)
    }
}

impl From<ErrorKind> for Exit {
    fn from(kind: ErrorKind) -> Exit {
        match kind {
            ErrorKind::Invalid => Exit::BadInput,
            ErrorKind::Refused => Exit::Rejected,
            ErrorKind::Unknown => Exit::Unknown,
            ErrorKind::NoQuorum | ErrorKind::Behind | ErrorKind::Unreachable | ErrorKind::Closed => {
                Exit::Unreachable
            }
        }
    }
}

/// A failed command: its exit code, and a message unless that was already printed.
#[derive(Debug)]
pub struct Failure {
    /// The exit code.
    pub exit: Exit,
    /// What failed, why, and what to do.
    pub message: Option<String>,
}

impl From<rdb::Damaged> for Failure {
    fn from(rdb::Damaged(why): rdb::Damaged) -> Failure {
        Failure::bad_input(why)
    }
}

impl Failure {
    /// A temporary file could not be created or written.
    pub fn temporary_file(error: &std::io::Error) -> Failure {
        let dir = std::env::temp_dir();
        Failure::bad_input(format!("cannot use a temporary file in {}: {error}; set TMPDIR", dir.display()))
    }

    /// A failure whose message has not been printed.
    pub fn new(exit: Exit, message: impl Into<String>) -> Failure {
        Failure { exit, message: Some(message.into()) }
    }

    /// A failure for invalid usage or input, whose message has not been printed.
    pub fn bad_input(message: impl Into<String>) -> Failure {
        Failure::new(Exit::BadInput, message)
    }
}
