//! One operation at nodes that the caller chooses.
//!
//! A [`Call`](super::Call) selects nodes and retries until the deadline. A pinned call instead
//! returns each failure to the caller, which reports it or tries another node.
//!
//! Invariant: once a write has been sent without a reply, it ends with a result or as `Unknown`. A
//! rejection by another node does not remove the ambiguity, because below `sequential` each node
//! accepts writes independently.

use super::command::{Access, Command};
use super::verdict::{Verdict, classify};
use crate::answer::{self, Achieved, Answer};
use crate::error::{Error, ErrorKind};
use crate::terms::Terms;
use bytes::Bytes;
use proto::values::reply::Reply;
use std::time::Duration;

/// The result of an operation in a pinned session.
#[derive(Clone, Debug, PartialEq)]
pub struct PinnedAnswer {
    /// The reply of the command.
    pub reply: Reply,
    /// The metadata of the reply.
    pub achieved: Achieved,
    /// The IDs of the tentative writes that the result depends on, except those that the node has
    /// seen resolved.
    pub dots: Vec<String>,
    /// Whether an earlier attempt got no reply. That node may also have accepted the tentative
    /// write; only one of the two takes effect.
    pub was_resent: bool,
}

/// A failed attempt.
#[derive(Debug, PartialEq)]
pub(crate) struct AttemptError {
    pub error: Error,
    /// Another node would reject the command too.
    pub is_final: bool,
}

/// An operation in progress.
#[derive(Debug)]
pub(crate) struct PinnedCall {
    command: Command,
    terms: Terms,
    /// The request ID of a write, as `NAME:NUMBER`.
    id: Option<String>,
    maybe_applied: bool,
}

impl PinnedCall {
    pub(crate) fn new(command: Command, terms: Terms, id: Option<String>) -> PinnedCall {
        PinnedCall { command, terms, id, maybe_applied: false }
    }

    /// Returns the arguments for an attempt that times out after `left`.
    pub(crate) fn words(&self, left: Duration) -> Vec<Bytes> {
        self.command.words_with_id(&self.terms, self.id.clone(), Some(left))
    }

    /// Handles the reply of a node.
    pub(crate) fn answered(&mut self, reply: Reply) -> Result<PinnedAnswer, AttemptError> {
        let dots = answer::dots(&reply);
        let (kind, message, is_final) = match classify(reply, self.command.wrapped()) {
            Verdict::Final(Answer { reply, achieved }) => {
                let achieved = achieved.unwrap_or_default();
                return Ok(PinnedAnswer { reply, achieved, dots, was_resent: self.maybe_applied });
            }
            Verdict::Refused(message) => (ErrorKind::Refused, message, true),
            Verdict::Error(kind, message) => (kind, message, true),
            Verdict::Behind(message) => (ErrorKind::Behind, message, false),
            Verdict::Retry(message) | Verdict::Elsewhere(message) => (ErrorKind::NoQuorum, message, false),
            Verdict::Moved(slot, address) => {
                (ErrorKind::NoQuorum, format!("MOVED {} {address}", slot.0), false)
            }
            Verdict::Unknown(message) => {
                self.outcome_unknown();
                (ErrorKind::Unknown, message, false)
            }
        };
        Err(self.attempt_error(kind, message, is_final))
    }

    /// Handles a connection failure.
    pub(crate) fn failed(&mut self, node: u64, error: Error) -> AttemptError {
        match error.kind {
            // The node rejected the connection permanently, as for a wrong password.
            ErrorKind::Invalid => return self.attempt_error(error.kind, error.message, true),
            ErrorKind::Unknown => self.outcome_unknown(),
            _ => {}
        }
        self.attempt_error(ErrorKind::Unreachable, format!("node {node}: {}", error.message), false)
    }

    fn outcome_unknown(&mut self) {
        self.maybe_applied |= self.command.access() != Access::Read;
    }

    fn attempt_error(&self, kind: ErrorKind, message: String, is_final: bool) -> AttemptError {
        let kind = if self.maybe_applied { ErrorKind::Unknown } else { kind };
        AttemptError { error: Error::new(kind, message), is_final }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::request::level::Level;

    fn call(words: &[&'static str], access: Access) -> PinnedCall {
        let words = words.iter().map(|word| Bytes::from_static(word.as_bytes())).collect();
        let id = (access != Access::Read).then(|| "me:7".to_owned());
        PinnedCall::new(Command::unchecked(words, access), Terms::default(), id)
    }

    fn write() -> PinnedCall {
        call(&["SET", "k", "v"], Access::Numbered)
    }

    fn read() -> PinnedCall {
        call(&["GET", "k"], Access::Read)
    }

    fn refused(call: &mut PinnedCall, text: &str) -> (ErrorKind, bool) {
        let rejection = call.answered(Reply::error(text)).unwrap_err();
        assert_eq!(rejection.error.message, text);
        (rejection.error.kind, rejection.is_final)
    }

    #[test]
    fn result_includes_all_metadata() {
        let meta = Reply::Map(vec![
            (Reply::bulk("level"), Reply::bulk("causal")),
            (Reply::bulk("dot"), Reply::bulk("n2.0.1:5")),
            (Reply::bulk("dots"), Reply::Array(vec![Reply::bulk("n3.0.1:7")])),
        ]);
        let answer = read().answered(Reply::Array(vec![Reply::Nil, meta])).unwrap();
        assert_eq!((answer.reply, answer.achieved.level), (Reply::Nil, Level::Causal));
        assert_eq!(answer.achieved.dot.as_deref(), Some("n2.0.1:5"));
        assert_eq!((answer.dots, answer.was_resent), (vec!["n3.0.1:7".to_owned()], false));
    }

    #[test]
    fn error_codes_map_to_kind_and_finality() {
        assert_eq!(refused(&mut write(), "NOQUORUM alone"), (ErrorKind::NoQuorum, false));
        assert_eq!(refused(&mut write(), "TRYAGAIN busy"), (ErrorKind::NoQuorum, false));
        assert_eq!(refused(&mut read(), "BEHIND you"), (ErrorKind::Behind, false));
        assert_eq!(refused(&mut write(), "UNKNOWN maybe"), (ErrorKind::Unknown, false));
        assert_eq!(refused(&mut write(), "LEVEL no"), (ErrorKind::Invalid, true));
        for beyond_a_limit in ["ERR key is longer than 65536 bytes", "ERR the answer would be larger than …"]
        {
            assert_eq!(refused(&mut read(), beyond_a_limit), (ErrorKind::Invalid, true));
        }
        let inner = Reply::Array(vec![Reply::wrong_type(), Reply::Map(Vec::new())]);
        assert_eq!(read().answered(inner).unwrap_err().error.kind, ErrorKind::Refused);
        assert_eq!(read().answered(Reply::OK).unwrap_err().error.kind, ErrorKind::Unknown);
    }

    #[test]
    fn expired_request_id_ends_as_unknown() {
        let text = "ERR expired: this number is older than the 64 newest of its client";
        assert_eq!(refused(&mut write(), text), (ErrorKind::Unknown, true));
    }

    #[test]
    fn ambiguous_write_keeps_its_request_id_and_stays_unknown() {
        let mut call = write();
        let words = call.words(Duration::from_secs(1));
        assert!(words.windows(2).any(|pair| pair[0] == "ID" && pair[1] == "me:7"), "{words:?}");
        let silent = call.failed(3, Error::new(ErrorKind::Unknown, "no reply in time"));
        assert_eq!(silent.error, Error::new(ErrorKind::Unknown, "node 3: no reply in time"));
        assert_eq!(call.words(Duration::from_secs(1)), words);
        for text in ["NOQUORUM alone", "OOM full", "WRONGTYPE no"] {
            assert_eq!(refused(&mut call, text).0, ErrorKind::Unknown, "{text}");
        }
        let denied = call.failed(1, Error::new(ErrorKind::Invalid, "WRONGPASS no"));
        assert_eq!((denied.error.kind, denied.is_final), (ErrorKind::Unknown, true));
        let answer = call.answered(Reply::Array(vec![Reply::OK, Reply::Map(Vec::new())])).unwrap();
        assert!(answer.was_resent);
    }

    #[test]
    fn reads_and_unsent_writes_are_never_unknown() {
        let mut unsent = write();
        let refused_there = unsent.failed(3, Error::new(ErrorKind::Unreachable, "refused"));
        assert_eq!(refused_there.error, Error::new(ErrorKind::Unreachable, "node 3: refused"));
        assert_eq!(refused(&mut unsent, "NOQUORUM alone").0, ErrorKind::NoQuorum);
        let mut read = read();
        let silent = read.failed(3, Error::new(ErrorKind::Unknown, "no reply in time"));
        assert_eq!((silent.error.kind, silent.is_final), (ErrorKind::Unreachable, false));
    }
}
