//! What a connection's next command waits for.
//!
//! Invariant: a command starts only while nothing is awaited, so there is one reason at a time.

use super::Connection;
use super::blocked::Blocked;
use super::input::{ParsedCommand, Progress};
use super::rejected::Setting;
use super::stream::ClientSide;
use crate::commands::scripts::ScriptCache;
use bytes::Bytes;
use proto::ids::RequestId;
use proto::request::outcome::Outcome;
use proto::time::Mono;

#[derive(Debug, Default)]
pub(super) enum Wait {
    #[default]
    Nothing,
    /// The reply to this request.
    Reply(RequestId, Awaited),
    /// The frontend resumes it: with the other workers, after a pause or a lag, or when its
    /// login is due.
    Parked,
    /// After RESET: the end of all earlier commands, so that the core can drop the session.
    NewSession,
    /// After SYNC: no command starts again.
    File,
}

/// The kind of request whose reply the connection's next command waits for.
#[derive(Debug)]
pub(crate) enum Awaited {
    /// SESSION RESUME, which determines whether later commands may run in that session.
    Session {
        /// Whether the client receives the reply.
        sends_reply: bool,
    },
    /// WATCH, which returns the versions that EXEC compares.
    Versions {
        /// The keys, as they are stored.
        keys: Vec<Bytes>,
    },
    /// A blocking command.
    Element(Blocked),
    /// A pop or stream read over several slots that never blocks.
    Attempt,
    /// A change of users or settings, or another command for all nodes.
    Cluster,
    /// A transaction that changes its connection or has deferred commands, or the deferred command
    /// at this position.
    Exec(Option<usize>),
    /// The read of the script for the next command, an EVALSHA.
    Script {
        /// Its SHA-1.
        name: Bytes,
    },
    /// The read of the function for the next command, an FCALL.
    Function {
        /// Whether it looks only for this spelling of the name.
        is_exact: bool,
    },
    /// The read of the stored scripts' names for the next command, a SCRIPT FLUSH inside MULTI.
    ScriptNames,
}

impl Connection {
    /// Starts no further command until this request has completed.
    pub(crate) fn await_reply(&mut self, request: RequestId, awaited: Awaited) {
        debug_assert!(matches!(self.wait, Wait::Nothing) || self.awaited_request() == Some(request));
        self.wait = Wait::Reply(request, awaited);
    }

    /// That request.
    #[inline]
    pub(crate) fn awaited_request(&self) -> Option<RequestId> {
        if let Wait::Reply(request, _) = self.wait { Some(request) } else { None }
    }

    /// Makes this the next command.
    pub(crate) fn put_back(&mut self, command: ParsedCommand) {
        debug_assert!(self.input.head.is_none(), "a command would be lost");
        self.input.head = Some(command);
    }

    /// Starts no command until `unpark`.
    pub(crate) fn park(&mut self) {
        debug_assert!(matches!(self.wait, Wait::Nothing) && self.input.head.is_some());
        self.wait = Wait::Parked;
    }

    pub(crate) fn unpark(&mut self) {
        debug_assert!(matches!(self.wait, Wait::Parked));
        self.wait = Wait::Nothing;
    }

    /// Dedicates the connection to a file.
    pub(crate) fn await_file(&mut self) {
        debug_assert!(matches!(self.wait, Wait::Nothing) && self.pipeline.is_empty());
        self.wait = Wait::File;
    }

    /// Sends bytes of that file, or closes the connection if its client has gone.
    pub(crate) fn send_file_part(&mut self, bytes: Bytes, now: Mono) {
        debug_assert!(matches!(self.wait, Wait::File));
        self.last_command = now;
        self.last_read = now;
        if self.client == ClientSide::Gone { self.close() } else { self.out.push_shared(bytes) }
    }

    /// Lets the next command begin a new session.
    pub(crate) fn end_session(&mut self) {
        debug_assert!(matches!(self.wait, Wait::Nothing));
        self.wait = Wait::NewSession;
    }

    /// Whether no command has started since then.
    #[inline]
    pub(crate) fn is_between_sessions(&self) -> bool {
        matches!(self.wait, Wait::NewSession)
    }

    /// Records that the core has dropped the old session.
    pub(crate) fn session_dropped(&mut self) {
        debug_assert!(self.is_between_sessions() && self.pipeline.is_empty());
        self.wait = Wait::Nothing;
    }

    /// Handles an outcome that the next command may be waiting for. Returns the outcome for the
    /// client.
    #[inline]
    pub(crate) fn arrived(
        &mut self,
        request: RequestId,
        outcome: Outcome,
        scripts: &mut ScriptCache,
    ) -> Outcome {
        if self.awaited_request() != Some(request) {
            return outcome;
        }
        let Wait::Reply(_, awaited) = std::mem::take(&mut self.wait) else { return outcome };
        match awaited {
            Awaited::Session { sends_reply } => {
                let is_given = matches!(&outcome, Outcome::Done { reply, .. } if !reply.is_error());
                self.session.rejections.setting(Setting::Session, !is_given, sends_reply);
            }
            Awaited::Attempt | Awaited::Cluster => {}
            Awaited::Exec(at) => {
                if let Some(exec) = &mut self.session.transaction.deferred {
                    exec.record(at, &outcome);
                }
            }
            Awaited::Element(blocked) => return self.unblocked(request, blocked, outcome),
            Awaited::Versions { keys } => return self.session.transaction.watch(keys, outcome),
            Awaited::Function { is_exact } => self.resume(self.found_function(&outcome, is_exact)),
            Awaited::ScriptNames => self.resume(self.found_stored(
                &outcome,
                "ERR cannot list the stored scripts; send SCRIPT FLUSH outside MULTI",
            )),
            Awaited::Script { name } => self.resume(self.found_script(name, &outcome, scripts)),
        }
        outcome
    }

    fn resume(&mut self, progress: Progress) {
        if let Some(head) = &mut self.input.head {
            head.progress = Some(Box::new(progress));
        }
    }
}
