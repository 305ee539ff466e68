//! Classifies a reply: final, retryable at the same or another node, or of unknown outcome.
//!
//! `docs/reference/errors.md` lists the error codes. Any other code ends the call as
//! `Refused`, because a retry may not help.

use crate::answer::Answer;
use crate::error::ErrorKind;
use proto::ids::Slot;
use proto::values::reply::Reply;

/// The meaning of a reply for its call.
#[derive(Debug, PartialEq)]
pub(crate) enum Verdict {
    /// The command succeeded.
    Final(Answer),
    /// The command was executed and returned an error.
    Refused(String),
    /// The call ends with an error that is not a result of executing the command.
    Error(ErrorKind, String),
    /// Nothing was applied, and a retry at the same node may succeed.
    Retry(String),
    /// The node cannot reach a sufficiently recent replica.
    Behind(String),
    /// Nothing was applied, and the retry should use another node.
    Elsewhere(String),
    /// The node at this address leads the slot.
    Moved(Slot, String),
    /// The write was submitted, and its outcome is unknown.
    Unknown(String),
}

/// Classifies a reply. If `wrapped`, the command was sent as `WITH … META DO …`, so a successful
/// reply is a pair.
pub(crate) fn classify(reply: Reply, wrapped: bool) -> Verdict {
    let text = match reply {
        Reply::Error(text) => text,
        reply => {
            return match Answer::from_reply(reply, wrapped) {
                // The pair may contain a command error.
                Ok(Answer { reply: Reply::Error(text), .. }) => classify_error(text),
                Ok(answer) => Verdict::Final(answer),
                Err(message) => Verdict::Unknown(message),
            };
        }
    };
    classify_error(text)
}

fn classify_error(text: String) -> Verdict {
    let (word, rest) = text.split_once(' ').unwrap_or((&text, ""));
    match word {
        "UNKNOWN" => Verdict::Unknown(text),
        "MOVED" => match moved(rest) {
            Some((slot, address)) => Verdict::Moved(slot, address),
            None => Verdict::Elsewhere(text),
        },
        "TRYAGAIN" | "BUSY" => Verdict::Retry(text),
        "BEHIND" => Verdict::Behind(text),
        // The problem may be local to this node: it is shutting down, or is partitioned from a
        // quorum that other nodes can reach.
        "CLUSTERDOWN" | "NOQUORUM" | "LOADING" | "MASTERDOWN" => Verdict::Elsewhere(text),
        "ERR" if rest.starts_with("max number of clients") => Verdict::Elsewhere(text),
        "ERR" if is_invalid_request(rest) => Verdict::Error(ErrorKind::Invalid, text),
        "NOAUTH" | "DENIED" | "WRONGPASS" | "NOPERM" | "NOPROTO" | "CROSSSLOT" | "LEVEL" => {
            Verdict::Error(ErrorKind::Invalid, text)
        }
        // The request ID is older than the deduplication window. The write was not applied now, but
        // may have been applied earlier.
        "ERR" if rest.starts_with("expired:") => Verdict::Error(ErrorKind::Unknown, text),
        // The leader rejects the write before proposing it, so an earlier attempt may still take
        // effect.
        "OOM" | "DISKFULL" => Verdict::Error(ErrorKind::Refused, text),
        // The node did not find the script, and so did not look the request ID up. An earlier
        // attempt may have run at a node that had the script.
        "NOSCRIPT" => Verdict::Error(ErrorKind::Refused, text),
        "ERR" if rest == "Function not found" => Verdict::Error(ErrorKind::Refused, text),
        _ => Verdict::Refused(text),
    }
}

/// Whether the node applied nothing because this write cannot have a request ID, or because the
/// shard cannot check this one.
pub(crate) fn rejects_request_id(message: &str) -> bool {
    const PREFIXES: [&str; 5] = [
        "ERR ID requires",
        "ERR a write with a request ID",
        "TRYAGAIN a write with a request ID",
        "ERR a causal or eventual write with a request ID",
        "ERR this script uses a key of another shard",
    ];
    PREFIXES.iter().any(|prefix| message.starts_with(prefix))
}

/// Whether an `ERR` message describes an invalid request rather than the state of the data.
fn is_invalid_request(rest: &str) -> bool {
    const PREFIXES: [&str; 19] = [
        "request ID reused",
        "unknown command",
        "unknown subcommand",
        "wrong number of arguments",
        "syntax error",
        "not supported yet",
        "transactions are not supported yet",
        "key is longer than",
        "value is longer than",
        "command is longer than",
        "command has more than",
        "Protocol error",
        "invalid expire time",
        "invalid cursor",
        "this is no session token",
        "this session token",
        "ACKS ",
        "DO MULTI ",
        "the answer would be larger than",
    ];
    PREFIXES.iter().any(|prefix| rest.starts_with(prefix))
        || rest.contains("too long")
        || rest.contains("too large")
}

/// Reads `3999 127.0.0.1:6381`.
fn moved(rest: &str) -> Option<(Slot, String)> {
    let (slot, address) = rest.split_once(' ')?;
    Some((Slot(slot.parse().ok()?), address.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error(text: &str) -> Verdict {
        classify(Reply::error(text), false)
    }

    #[test]
    fn error_codes_are_classified() {
        std::assert_matches!(error("UNKNOWN maybe"), Verdict::Unknown(_));
        std::assert_matches!(error("CLUSTERDOWN no leader"), Verdict::Elsewhere(_));
        std::assert_matches!(error("TRYAGAIN busy"), Verdict::Retry(_));
        std::assert_matches!(error("ERR expired: long ago"), Verdict::Error(ErrorKind::Unknown, _));
        assert!(matches!(error("ERR request ID reused: by another"), Verdict::Error(ErrorKind::Invalid, _)));
        std::assert_matches!(error("BEHIND try again"), Verdict::Behind(_));
        assert!(matches!(
            error("ERR this session token is of another cluster"),
            Verdict::Error(ErrorKind::Invalid, _)
        ));
        assert!(matches!(
            error("ERR ACKS asks for more nodes than replicate the shard"),
            Verdict::Error(ErrorKind::Invalid, _)
        ));
        std::assert_matches!(error("LOADING"), Verdict::Elsewhere(_));
        assert_eq!(error("MOVED 7 h:1"), Verdict::Moved(Slot(7), "h:1".to_owned()));
        std::assert_matches!(error("MOVED nonsense"), Verdict::Elsewhere(_));
        std::assert_matches!(error("ERR syntax error"), Verdict::Error(ErrorKind::Invalid, _));
        std::assert_matches!(error("ERR value is not an integer or out of range"), Verdict::Refused(_));
        std::assert_matches!(error("WRONGTYPE …"), Verdict::Refused(_));
        std::assert_matches!(error("OOM …"), Verdict::Error(ErrorKind::Refused, _));
    }
}
