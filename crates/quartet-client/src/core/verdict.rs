//! Judges a node's reply: the call is over, goes on here or elsewhere, or its fate is not known.
//!
//! `docs/reference/redis-protocol.md` has the error words. Any other word ends the call as refused, because another
//! try is not sure to help.

use crate::answer::Answer;
use crate::error::ErrorKind;
use proto::ids::Slot;
use proto::reply::Reply;

/// The meaning of a reply for its call.
#[derive(Debug, PartialEq)]
pub(crate) enum Verdict {
    /// The command was carried out: this is its answer.
    Final(Answer),
    /// The data did not allow the command.
    Refused(String),
    /// The call is over, with an error that does not come from the data.
    Error(ErrorKind, String),
    /// Nothing was applied, and the same node may soon be able to.
    Retry(String),
    /// No replica that this node reaches is new enough.
    Behind(String),
    /// Nothing was applied, and this node will not do it.
    Elsewhere(String),
    /// The node at this address leads the slot.
    Moved(Slot, String),
    /// The write was handed over, and its fate is not known.
    Unknown(String),
}

/// Judges a reply. `wrapped`: the command was sent as `WITH … META DO …`, so success is a pair.
pub(crate) fn judge(reply: Reply, wrapped: bool) -> Verdict {
    let text = match reply {
        Reply::Error(text) => text,
        reply => {
            return match Answer::from_reply(reply, wrapped) {
                // The command's own error may stand inside the pair.
                Ok(Answer { reply: Reply::Error(text), .. }) => judge_error(text),
                Ok(answer) => Verdict::Final(answer),
                Err(message) => Verdict::Unknown(message),
            };
        }
    };
    judge_error(text)
}

fn judge_error(text: String) -> Verdict {
    let (word, rest) = text.split_once(' ').unwrap_or((&text, ""));
    match word {
        "UNKNOWN" => Verdict::Unknown(text),
        "MOVED" => match moved(rest) {
            Some((slot, address)) => Verdict::Moved(slot, address),
            None => Verdict::Elsewhere(text),
        },
        "TRYAGAIN" | "BUSY" => Verdict::Retry(text),
        "BEHIND" => Verdict::Behind(text),
        // Only this node may have the trouble: it stops, or is cut off from a majority that others
        // reach.
        "CLUSTERDOWN" | "NOQUORUM" | "LOADING" | "MASTERDOWN" => Verdict::Elsewhere(text),
        "ERR" if rest.starts_with("max number of clients") => Verdict::Elsewhere(text),
        "ERR" if is_of_the_request(rest) => Verdict::Error(ErrorKind::Invalid, text),
        "NOAUTH" | "WRONGPASS" | "NOPERM" | "NOPROTO" | "CROSSSLOT" | "LEVEL" => {
            Verdict::Error(ErrorKind::Invalid, text)
        }
        // The cluster did not apply this number now, because it is older than those that it
        // remembers. It may have applied it long ago.
        "ERR" if rest.starts_with("expired:") => Verdict::Error(ErrorKind::Unknown, text),
        // The leader refuses before it proposes. So this is no answer from the data, and an earlier
        // try may still take effect.
        "OOM" | "DISKFULL" => Verdict::Error(ErrorKind::Refused, text),
        // The node did not find the script, and so did not look the request ID up. An earlier try
        // may have run at a node that had the script.
        "NOSCRIPT" => Verdict::Error(ErrorKind::Refused, text),
        "ERR" if rest == "Function not found" => Verdict::Error(ErrorKind::Refused, text),
        _ => Verdict::Refused(text),
    }
}

/// Whether the text of an `ERR` is about the words of the command and not about the data.
fn is_of_the_request(rest: &str) -> bool {
    const BEGINNINGS: [&str; 17] = [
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
        "the answer would be larger than",
    ];
    BEGINNINGS.iter().any(|beginning| rest.starts_with(beginning))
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
        judge(Reply::error(text), false)
    }

    #[test]
    fn each_word_has_its_consequence() {
        assert!(matches!(error("UNKNOWN maybe"), Verdict::Unknown(_)));
        assert!(matches!(error("CLUSTERDOWN no leader"), Verdict::Elsewhere(_)));
        assert!(matches!(error("TRYAGAIN busy"), Verdict::Retry(_)));
        assert!(matches!(error("ERR expired: long ago"), Verdict::Error(ErrorKind::Unknown, _)));
        assert!(matches!(error("BEHIND try again"), Verdict::Behind(_)));
        assert!(matches!(
            error("ERR this session token is of another cluster"),
            Verdict::Error(ErrorKind::Invalid, _)
        ));
        assert!(matches!(
            error("ERR ACKS asks for more nodes than replicate the shard"),
            Verdict::Error(ErrorKind::Invalid, _)
        ));
        assert!(matches!(error("LOADING"), Verdict::Elsewhere(_)));
        assert_eq!(error("MOVED 7 h:1"), Verdict::Moved(Slot(7), "h:1".to_owned()));
        assert!(matches!(error("MOVED nonsense"), Verdict::Elsewhere(_)));
        assert!(matches!(error("ERR syntax error"), Verdict::Error(ErrorKind::Invalid, _)));
        assert!(matches!(error("ERR value is not an integer or out of range"), Verdict::Refused(_)));
        assert!(matches!(error("WRONGTYPE …"), Verdict::Refused(_)));
        assert!(matches!(error("OOM …"), Verdict::Error(ErrorKind::Refused, _)));
    }
}
