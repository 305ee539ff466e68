//! Exit codes and failures. `docs/reference/cli.md` and `--help` promise the codes, and scripts rest on them.

use client::ErrorKind;
use std::process::ExitCode;

/// The table at the end of `--help`.
pub(crate) const TABLE: &str = "\
Exit codes:
  0  done
  1  the key is absent
  2  bad usage or bad input; or a node cannot start: the sentence says what
     to mend
  3  refused: a condition did not hold, the value has another type, memory or
     disk is full
  4  outcome unknown: the write may have been applied, or may yet be; read
     before you repeat it
  5  no node can be reached, no quorum answers, or no replica is as new as the
     session or --max-staleness asks
  6  the history breaks its consistency level
  7  the history could not be judged";

/// The exit code of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Exit {
    /// Done.
    Done = 0,
    /// The key is absent.
    Absent = 1,
    /// Bad usage, bad input, or a node that cannot start or go on.
    BadInput = 2,
    /// The data refused: a condition, a type, the limit of memory or disk.
    Refused = 3,
    /// The write may have been applied, or may yet be.
    Unknown = 4,
    /// No node answers, no quorum does, or no replica is new enough. Nothing was applied, and a
    /// later try may succeed.
    Unreachable = 5,
    /// The history breaks its consistency level.
    Violation = 6,
    /// The history could not be judged.
    Undecided = 7,
}

impl Exit {
    pub(crate) fn code(self) -> ExitCode {
        ExitCode::from(self as u8)
    }
}

impl From<ErrorKind> for Exit {
    fn from(kind: ErrorKind) -> Exit {
        match kind {
            ErrorKind::Invalid => Exit::BadInput,
            ErrorKind::Refused => Exit::Refused,
            ErrorKind::Unknown => Exit::Unknown,
            ErrorKind::NoQuorum | ErrorKind::Behind | ErrorKind::Unreachable | ErrorKind::Closed => {
                Exit::Unreachable
            }
        }
    }
}

/// Why a command did not succeed: its exit code, and the message, unless it is printed already.
#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) exit: Exit,
    pub(crate) sentence: Option<String>,
}

impl From<rdb::Damaged> for Failure {
    fn from(rdb::Damaged(why): rdb::Damaged) -> Failure {
        Failure::bad_input(why)
    }
}

impl Failure {
    pub(crate) fn new(exit: Exit, sentence: impl Into<String>) -> Failure {
        Failure { exit, sentence: Some(sentence.into()) }
    }

    pub(crate) fn bad_input(sentence: impl Into<String>) -> Failure {
        Failure::new(Exit::BadInput, sentence)
    }
}
