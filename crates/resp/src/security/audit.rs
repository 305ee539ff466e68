//! The records of the audit log, and which commands get one.
//!
//! Invariant: no record contains a password or its hash.

use super::secrets::first_secret;
use crate::Host;
use crate::limits::{MAX_AUDIT_ARGUMENT_BYTES, MAX_AUDIT_ARGUMENTS};
use bytes::Bytes;
use core::net::SocketAddr;
use proto::acl::{User, file, redact};
use proto::commands::{AclCommand, Categories, Family, Row};
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;
use serde::Serialize;
use std::sync::Arc;

const REDACTED: &str = "(redacted)";

/// Passes records to the host, if the node has an audit log.
#[derive(Debug)]
pub struct Audit(pub(super) Option<Arc<dyn Host>>);

impl Audit {
    /// Whether the node has one.
    #[inline]
    pub fn is_on(&self) -> bool {
        self.0.is_some()
    }

    /// Writes a record, which is built only if it is needed.
    pub fn write(&self, record: impl FnOnce() -> Record) {
        if let Some(host) = &self.0 {
            host.audit(record());
        }
    }
}

/// The kind of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Event {
    /// A login, successful or not.
    Login,
    /// A command that its user may not run.
    Denial,
    /// A change of users.
    Users,
    /// Any other command in `@admin`.
    Admin,
    /// The deletion of all keys, scripts or functions.
    Flush,
    /// A change of the stored functions.
    Function,
}

impl Event {
    /// The kind of record that a command gets when it runs.
    #[inline]
    pub fn of(row: &Row) -> Option<Event> {
        match row.family {
            Family::Acl(
                AclCommand::SetUser
                | AclCommand::DelUser
                | AclCommand::Apply
                | AclCommand::Block
                | AclCommand::Unblock,
            ) => Some(Event::Users),
            _ if row.categories().intersects(Categories::ADMIN) => Some(Event::Admin),
            _ if matches!(row.name, "function|load" | "function|delete" | "function|restore") => {
                Some(Event::Function)
            }
            _ => matches!(row.name, "flushall" | "flushdb" | "function|flush" | "script|flush")
                .then_some(Event::Flush),
        }
    }
}

/// One event, without its time and node.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize)]
pub struct Record {
    event: Event,
    /// Empty if the client has not logged in.
    user: String,
    address: Option<SocketAddr>,
    command: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    arguments: Vec<String>,
    /// The users that an ACL file has deleted.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    deleted: Vec<String>,
    outcome: &'static str,
    #[serde(skip_serializing_if = "String::is_empty")]
    detail: String,
}

impl Record {
    /// A record with the outcome `ok`.
    pub fn new(event: Event, user: &str, address: Option<SocketAddr>, command: &str) -> Record {
        let user = user.to_owned();
        let command = command.to_owned();
        let (arguments, deleted, detail) = Default::default();
        Record { event, user, address, command, arguments, deleted, outcome: "ok", detail }
    }

    /// Adds an explanation.
    pub fn with_detail(self, detail: &str) -> Record {
        Record { detail: detail.to_owned(), ..self }
    }

    /// Adds the arguments of a command, without those that may be secret.
    pub fn with_arguments(self, row: &Row, argv: &[Bytes]) -> Record {
        let name_words = 1 + usize::from(row.container().is_some());
        let words = &argv[name_words..];
        if matches!(row.family, Family::Acl(AclCommand::Apply)) {
            let describe = |user: &User| {
                let rules = user.rules().into_iter().map(|rule| redact(rule.as_bytes()));
                let line: String = rules.fold(user.name().to_owned(), |line, rule| line + " " + &rule);
                line[..line.floor_char_boundary(MAX_AUDIT_ARGUMENT_BYTES)].to_owned()
            };
            let users = file::parse(&words[0]).unwrap_or_default();
            let dry_run = words.get(1).map(|_| "DRYRUN".to_owned());
            return Record {
                arguments: dry_run.into_iter().chain(users.values().map(describe)).collect(),
                ..self
            };
        }
        let first_secret = first_secret(row, argv).unwrap_or(argv.len());
        let shown = |(at, word): (usize, &Bytes)| {
            let word = &word[..word.len().min(MAX_AUDIT_ARGUMENT_BYTES)];
            match row.family {
                Family::Acl(AclCommand::SetUser) if at > 0 => redact(word),
                _ if name_words + at >= first_secret => REDACTED.to_owned(),
                // Code may contain secrets. The first line of a library has its name.
                _ if row.name == "function|restore" && at == 0 => REDACTED.to_owned(),
                _ if row.name == "function|load" => {
                    String::from_utf8_lossy(word).lines().next().unwrap_or_default().to_owned()
                }
                _ => String::from_utf8_lossy(word).into_owned(),
            }
        };
        let mut arguments: Vec<String> =
            words.iter().enumerate().take(MAX_AUDIT_ARGUMENTS).map(shown).collect();
        if words.len() > MAX_AUDIT_ARGUMENTS {
            arguments.push(format!("({} more)", words.len() - MAX_AUDIT_ARGUMENTS));
        }
        Record { arguments, ..self }
    }

    /// Sets the outcome: `ok`, `failed`, `denied` or `unknown`.
    pub fn ended(self, outcome: &'static str) -> Record {
        Record { outcome, ..self }
    }

    /// Sets the outcome from a reply. The text of an error is left out, because it may quote an
    /// argument.
    pub(crate) fn ended_with(self, reply: &Reply) -> Record {
        match reply {
            Reply::Error(text) if text.starts_with("UNKNOWN") => self.ended("unknown"),
            // A nil array is an EXEC whose watched key has changed.
            Reply::Error(_) | Reply::Abort(_) | Reply::NilArray => self.ended("failed"),
            Reply::Array(changes) if self.command == "quartet|users" => {
                let name = |change: &Reply| match change {
                    Reply::Bulk(line) => {
                        Some(String::from_utf8_lossy(line.strip_prefix(b"delete ")?).into_owned())
                    }
                    _ => None,
                };
                Record { deleted: changes.iter().filter_map(name).collect(), ..self }
            }
            _ => self,
        }
    }

    /// Sets the outcome from the core's.
    pub(crate) fn ended_as(self, outcome: &Outcome) -> Record {
        match outcome {
            Outcome::Done { reply, .. } => self.ended_with(reply),
            Outcome::Failed(failure) if failure.kind == proto::request::error::ErrorKind::Unknown => {
                self.ended("unknown")
            }
            Outcome::Failed(_) => self.ended("failed"),
        }
    }

    /// The record under which repetitions are counted. A failing client may reconnect each time, so
    /// its port is 0 there.
    pub fn merged(&self) -> Record {
        let mut merged = self.clone();
        if let Some(address) = &mut merged.address
            && self.outcome != "ok"
        {
            address.set_port(0);
        }
        merged
    }

    /// Whether any client can cause it: a login or a denial.
    pub fn is_attempt(&self) -> bool {
        matches!(self.event, Event::Login | Event::Denial)
    }

    /// The record under which the attempts of its user are counted, or those of all users.
    pub fn summary(&self, of_all_users: bool) -> Record {
        let user = if of_all_users { "(several)" } else { &self.user };
        Record::new(self.event, user, None, "").ended(self.outcome).with_detail("too many to list")
    }

    /// Whether repetitions may be counted instead of written. Changes keep their order.
    pub fn may_be_merged(&self) -> bool {
        self.is_attempt() || self.event == Event::Admin && self.arguments.is_empty()
    }
}
