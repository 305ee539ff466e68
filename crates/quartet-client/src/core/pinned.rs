//! One operation at nodes that the caller chooses.
//!
//! A [`Call`](super::Call) chooses its nodes itself and tries until the deadline. Here the refusal
//! of a node comes back to the caller, who takes it as the answer or asks another node.
//!
//! Invariant: once a write was handed over without an answer, it ends with an answer or as unknown.
//! Another node's refusal does not end that doubt: below `sequential` each node takes a write by
//! itself.

use super::command::{Access, Command};
use super::verdict::{Verdict, judge};
use crate::answer::{self, Achieved, Answer};
use crate::error::{Error, ErrorKind};
use crate::terms::Terms;
use bytes::Bytes;
use proto::reply::Reply;
use std::time::Duration;

/// An answer from a node that the caller chose.
#[derive(Clone, Debug, PartialEq)]
pub struct PinnedAnswer {
    /// The reply of the command.
    pub reply: Reply,
    /// The level, version, time and session of the answer.
    pub achieved: Achieved,
    /// The names of the tentative writes that the answer rests on, without those that the node has
    /// found resolved.
    pub dots: Vec<String>,
    /// Whether the operation was sent before to a node that did not answer. That node may have
    /// taken a tentative write too; only one of the two takes effect.
    pub was_resent: bool,
}

/// Why a try brought no answer.
#[derive(Debug, PartialEq)]
pub(crate) struct Refusal {
    pub error: Error,
    /// Another node would refuse too.
    pub is_final: bool,
}

/// One operation under way.
#[derive(Debug)]
pub(crate) struct PinnedCall {
    command: Command,
    terms: Terms,
    /// `NAME:NUMBER` of a write.
    id: Option<String>,
    maybe_applied: bool,
}

impl PinnedCall {
    pub(crate) fn new(command: Command, terms: Terms, id: Option<String>) -> PinnedCall {
        PinnedCall { command, terms, id, maybe_applied: false }
    }

    /// The words to send for a try that ends after `left`.
    pub(crate) fn words(&self, left: Duration) -> Vec<Bytes> {
        self.command.words_with_id(&self.terms, self.id.clone(), left)
    }

    /// Takes the reply of a node.
    pub(crate) fn answered(&mut self, reply: Reply) -> Result<PinnedAnswer, Refusal> {
        let dots = answer::dots(&reply);
        let (kind, message, is_final) = match judge(reply, self.command.wrapped()) {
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
                self.handed_over();
                (ErrorKind::Unknown, message, false)
            }
        };
        Err(self.refusal(kind, message, is_final))
    }

    /// Takes the failure of the connection to a node.
    pub(crate) fn failed(&mut self, node: u64, error: Error) -> Refusal {
        match error.kind {
            // The node refused the connection for good, such as after a wrong password.
            ErrorKind::Invalid => return self.refusal(error.kind, error.message, true),
            ErrorKind::Unknown => self.handed_over(),
            _ => {}
        }
        self.refusal(ErrorKind::Unreachable, format!("node {node}: {}", error.message), false)
    }

    fn handed_over(&mut self) {
        self.maybe_applied |= self.command.access() != Access::Read;
    }

    fn refusal(&self, kind: ErrorKind, message: String, is_final: bool) -> Refusal {
        let kind = if self.maybe_applied { ErrorKind::Unknown } else { kind };
        Refusal { error: Error::new(kind, message), is_final }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::level::Level;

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
        let refusal = call.answered(Reply::error(text)).unwrap_err();
        assert_eq!(refusal.error.message, text);
        (refusal.error.kind, refusal.is_final)
    }

    #[test]
    fn an_answer_has_all_that_the_node_returned() {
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
    fn each_refusal_has_its_kind_and_some_are_final() {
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
    fn a_number_that_the_cluster_has_forgotten_leaves_the_outcome_unknown() {
        let text = "ERR expired: this number is older than the 64 newest of its client";
        assert_eq!(refused(&mut write(), text), (ErrorKind::Unknown, true));
    }

    #[test]
    fn a_write_that_was_handed_over_keeps_its_number_and_its_doubt() {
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
    fn nothing_is_in_doubt_where_nothing_was_handed_over_or_written() {
        let mut unsent = write();
        let refused_there = unsent.failed(3, Error::new(ErrorKind::Unreachable, "refused"));
        assert_eq!(refused_there.error, Error::new(ErrorKind::Unreachable, "node 3: refused"));
        assert_eq!(refused(&mut unsent, "NOQUORUM alone").0, ErrorKind::NoQuorum);
        let mut read = read();
        let silent = read.failed(3, Error::new(ErrorKind::Unknown, "no reply in time"));
        assert_eq!((silent.error.kind, silent.is_final), (ErrorKind::Unreachable, false));
    }
}
