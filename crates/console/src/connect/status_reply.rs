//! Parses the reply to `QUARTET STATUS`, from a node of the previous release or a later one.

use crate::connect::reply::json_of;
use proto::status::Status;
use quartet_client::Reply;

/// The status in a reply.
///
/// # Errors
/// The reply is an error, or not a status that this version can parse.
pub fn parse_status(reply: &Reply) -> Result<Status, String> {
    if let Reply::Error(text) = reply {
        return Err(text.clone());
    }
    serde_json::from_str(json_of(reply)?).map_err(|error| format!("cannot parse the node's status: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    /// A reply of the previous release. `tests/statuses/README.md` describes how it was recorded.
    const RECORDED: &str = include_str!("../../tests/statuses/8c176bfe.json");

    fn parse(json: &str) -> Result<Status, String> {
        parse_status(&Reply::bulk(json.as_bytes().to_vec()))
    }

    /// Asserts that `written` has every value of `recorded`, under the same names.
    fn assert_keeps(written: &Value, recorded: &Value, path: &str) {
        match recorded {
            Value::Object(fields) => {
                for (name, value) in fields {
                    assert_keeps(&written[name], value, &format!("{path}.{name}"));
                }
            }
            Value::Array(items) => {
                for (at, item) in items.iter().enumerate() {
                    assert_keeps(&written[at], item, &format!("{path}[{at}]"));
                }
            }
            _ => assert_eq!(written, recorded, "{path}"),
        }
    }

    #[test]
    fn every_field_of_the_previous_release_is_read() {
        let status = parse(RECORDED).unwrap();
        assert_eq!(status.problem(1), None);
        assert_eq!(status.hosts().filter(|host| host.is_up() && host.may_vote).count(), 3);
        assert_keeps(&json!(status), &serde_json::from_str(RECORDED).unwrap(), "status");
    }

    #[test]
    fn the_recorded_reply_is_written_again_with_all_its_fields_in_their_order() {
        let written = serde_json::to_string(&parse(RECORDED).unwrap()).unwrap();
        let mut pieces = written.split([',', '{', '}', '[', ']']);
        for piece in RECORDED.trim_end().split([',', '{', '}', '[', ']']).filter(|piece| !piece.is_empty()) {
            assert!(pieces.any(|written| written == piece), "{piece}");
        }
    }

    #[test]
    fn a_later_release_may_add_fields_and_states() {
        let mut later: Value = serde_json::from_str(RECORDED).unwrap();
        for part in ["", "/nodes/0", "/shards/0", "/shards/0/local", "/memory", "/process", "/faults"] {
            later.pointer_mut(part).unwrap()["added"] = json!({ "list": [1] });
        }
        let states = ["/disk", "/clock", "/tls", "/nodes/0/state", "/nodes/0/leaving"];
        for state in states.into_iter().chain(["/stable_reads/status", "/stable_reads/restart_cause"]) {
            *later.pointer_mut(state).unwrap() = json!("new");
        }
        let status = parse(&later.to_string()).unwrap();
        assert_eq!([&status.disk, &status.nodes[0].state, &status.stable_reads.status], ["new"; 3]);
    }

    #[test]
    fn other_replies_are_rejected() {
        assert!(parse("{}").unwrap_err().contains("missing field"));
        assert_eq!(parse_status(&Reply::Error("NOAUTH".to_owned())).unwrap_err(), "NOAUTH");
    }
}
