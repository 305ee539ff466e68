//! Failures that know whether waiting helps, for a command that runs as a service.

use console::terminal::exit::{Exit, Failure};
use std::io::{self, ErrorKind};
use std::path::Path;

/// Whether a failure ends by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// Something is unreachable or full. It is retried for as long as it lasts.
    Outage,
    /// A login or a permission is missing. Only renewed credentials or an operator can end that.
    Rejection,
    /// No further attempt can succeed.
    Final,
}

/// A failure with its kind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Fault {
    pub(super) kind: Kind,
    /// The exit code of a command that ends with it.
    exit: Exit,
    pub(super) why: String,
}

impl Fault {
    pub(super) fn new(kind: Kind, why: impl Into<String>) -> Fault {
        Fault { kind, exit: Exit::Rejected, why: why.into() }
    }

    /// Keeps the exit code of a failure.
    pub(super) fn of(kind: Kind, failure: Failure) -> Fault {
        Fault { kind, exit: failure.exit, why: failure.message.unwrap_or_default() }
    }

    /// The error of a file in a location. A network volume has many errors that pass, so only those
    /// of permissions are taken as permanent.
    pub(super) fn of_file(path: &Path, error: &io::Error) -> Fault {
        let is_denied = matches!(error.kind(), ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem);
        Fault::of(if is_denied { Kind::Rejection } else { Kind::Outage }, super::failed(path, error))
    }

    /// The error of a temporary file. Only a full disk passes.
    pub(super) fn of_temporary_file(error: &io::Error) -> Fault {
        let is_full = matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded);
        let why = Failure::temporary_file(error).message.unwrap_or_default();
        Fault::new(if is_full { Kind::Outage } else { Kind::Rejection }, why)
    }

    /// Puts a description of what has failed before the reason.
    pub(super) fn during(self, what: &str) -> Fault {
        Fault { why: format!("{what}: {}", self.why), ..self }
    }
}

impl From<Fault> for Failure {
    fn from(fault: Fault) -> Failure {
        Failure::new(fault.exit, fault.why)
    }
}
