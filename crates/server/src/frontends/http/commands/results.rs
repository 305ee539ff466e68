//! Converts the replies of an exchange to JSON, or passes them on in RESP2.

use super::Shape;
use crate::frontends::http::problem::Problem;
use axum::http::StatusCode;
use base64::Engine;
use bytes::BytesMut;
use proto::resp::{ReplyDecoder, Version, encode};
use proto::values::reply::Reply;
use proto::values::stored_errors::REQUEST_ID_REUSED;
use resp::Replies;

const NOT_TEXT: &str = "ERR the reply is not UTF-8; send the header Upstash-Encoding: base64";
const WRITTEN_NOT_TEXT: &str = "UNKNOWN a write may have been applied, but the reply is not UTF-8; send the header Upstash-Encoding: base64";
const NOT_RUN: &str = "TRYAGAIN this command was not run: the earlier replies are too large, the node is stopping, or the user was deleted";
const INTERRUPTED: &str = "UNKNOWN this command may have run, but its reply was dropped because the replies are too large; request less at once";

/// How replies are returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Encoding {
    /// As JSON, whose strings must be UTF-8.
    Text,
    /// As JSON, with encoded strings.
    Base64,
    Resp2,
}

impl Encoding {
    pub(super) fn media_type(self) -> &'static str {
        if self == Encoding::Resp2 { "application/octet-stream" } else { "application/json" }
    }
}

/// The body of the response. `errors` has an element for each command: its error if it was not
/// sent. So has `writes`: whether it may have changed data, or its transaction may have.
pub(super) fn body<'a>(
    replies: &mut Replies,
    shape: Shape,
    errors: impl ExactSizeIterator<Item = Option<&'a str>>,
    writes: &[bool],
    encoding: Encoding,
) -> Result<Vec<u8>, Problem> {
    let count = errors.len();
    let mut out = Vec::with_capacity(replies.encoded.len() * 4 / 3 + 16 * count);
    let mut next = || match ReplyDecoder::default().decode(&mut replies.encoded) {
        Ok(Some(reply)) => reply,
        Ok(None) if !replies.is_interrupted => Reply::error(NOT_RUN),
        Ok(None) | Err(_) => {
            replies.encoded = Default::default();
            replies.is_interrupted = true;
            Reply::error(INTERRUPTED)
        }
    };
    match shape {
        _ if encoding == Encoding::Resp2 => {
            let mut encoded = BytesMut::new();
            for error in errors {
                encode(&error.map_or_else(&mut next, Reply::error), Version::Resp2, &mut encoded);
            }
            out = encoded.into();
        }
        Shape::Single => put_result(&next(), writes.contains(&true), encoding, &mut out).map_err(problem)?,
        Shape::Pipeline | Shape::DryRun => put_all(
            errors.map(|error| error.map_or_else(&mut next, Reply::error)),
            writes,
            encoding,
            &mut out,
        ),
        Shape::Transaction => {
            // The replies of MULTI and of queueing have the cause of an abort.
            for _ in 0..=count {
                if let Reply::Error(cause) = next() {
                    return Err(aborted(&cause));
                }
            }
            match next() {
                Reply::Array(replies) => put_all(replies.into_iter(), writes, encoding, &mut out),
                Reply::Error(text) => return Err(problem(&text)),
                _ => return Err(problem(&format!("ERR {REQUEST_ID_REUSED}"))),
            }
        }
    }
    Ok(out)
}

fn aborted(cause: &str) -> Problem {
    let Problem { status, code, .. } = problem(cause);
    Problem::new(status, code, format!("EXECABORT Transaction discarded because of: {cause}"))
}

/// An error reply, with the status and code that `/kvs` has for its kind.
fn problem(error: &str) -> Problem {
    let (status, code) = match error.split(' ').next().unwrap_or_default() {
        "NOPERM" => (StatusCode::FORBIDDEN, "forbidden"),
        "READONLY" => (StatusCode::CONFLICT, "read_only"),
        "LEVEL" => (StatusCode::BAD_REQUEST, "level"),
        "NOQUORUM" | "CLUSTERDOWN" => (StatusCode::SERVICE_UNAVAILABLE, "no_quorum"),
        "BEHIND" => (StatusCode::SERVICE_UNAVAILABLE, "behind"),
        "TRYAGAIN" => (StatusCode::SERVICE_UNAVAILABLE, "busy"),
        "OOM" => (StatusCode::INSUFFICIENT_STORAGE, "out_of_memory"),
        "DISKFULL" => (StatusCode::INSUFFICIENT_STORAGE, "disk_full"),
        "UNKNOWN" => (StatusCode::GATEWAY_TIMEOUT, "unknown"),
        _ if error.starts_with("ERR expired: ") => (StatusCode::CONFLICT, "expired"),
        _ if error.starts_with("ERR request ID reused: ") => (StatusCode::UNPROCESSABLE_ENTITY, "reused"),
        _ => (StatusCode::BAD_REQUEST, "refused"),
    };
    Problem { maybe_applied: code == "unknown", ..Problem::new(status, code, error) }
}

fn put_all(replies: impl Iterator<Item = Reply>, writes: &[bool], encoding: Encoding, out: &mut Vec<u8>) {
    out.push(b'[');
    for (at, reply) in replies.enumerate() {
        out.extend((at > 0).then_some(b','));
        let start = out.len();
        if let Err(error) = put_result(&reply, writes.get(at) != Some(&false), encoding, out) {
            out.truncate(start);
            put_json(&serde_json::json!({ "error": error }), out);
        }
    }
    out.push(b']');
}

fn put_result<'a>(
    reply: &'a Reply,
    writes: bool,
    encoding: Encoding,
    out: &mut Vec<u8>,
) -> Result<(), &'a str> {
    out.extend_from_slice(br#"{"result":"#);
    match reply {
        Reply::Error(text) => return Err(text),
        _ if *reply == Reply::OK => put_json(&"OK", out),
        _ => {
            put_value(reply, encoding, out).map_err(|error| if writes { WRITTEN_NOT_TEXT } else { error })?
        }
    }
    out.push(b'}');
    Ok(())
}

/// The decoder limits the depth of a reply.
fn put_value(reply: &Reply, encoding: Encoding, out: &mut Vec<u8>) -> Result<(), &'static str> {
    match reply {
        Reply::Bulk(bytes) => put_string(bytes, encoding, out)?,
        Reply::Simple(text) => put_string(text.as_bytes(), encoding, out)?,
        Reply::Status(text) => put_string(text.as_bytes(), encoding, out)?,
        Reply::Error(text) => put_json(text, out),
        Reply::Int(number) => put_json(number, out),
        Reply::Array(items) => {
            out.push(b'[');
            for (at, item) in items.iter().enumerate() {
                out.extend((at > 0).then_some(b','));
                put_value(item, encoding, out)?;
            }
            out.push(b']');
        }
        // RESP2 has only its two nulls left.
        _ => out.extend_from_slice(b"null"),
    }
    Ok(())
}

fn put_string(bytes: &[u8], encoding: Encoding, out: &mut Vec<u8>) -> Result<(), &'static str> {
    match encoding {
        Encoding::Text | Encoding::Resp2 => put_json(&std::str::from_utf8(bytes).map_err(|_| NOT_TEXT)?, out),
        Encoding::Base64 => put_json(&base64::engine::general_purpose::STANDARD.encode(bytes), out),
    }
    Ok(())
}

fn put_json(value: &impl serde::Serialize, out: &mut Vec<u8>) {
    serde_json::to_writer(out, value).expect("texts and numbers are valid JSON");
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pipeline(encoded: &[u8], count: usize, encoding: Encoding) -> serde_json::Value {
        let mut replies = Replies {
            encoded: encoded.into(),
            counted: resp::ReplyBudget::default().count(0),
            is_interrupted: false,
            served: None,
        };
        serde_json::from_slice(
            &body(&mut replies, Shape::Pipeline, std::iter::repeat_n(None, count), &[false, true], encoding)
                .unwrap(),
        )
        .unwrap()
    }

    #[test]
    fn only_errors_and_a_top_level_ok_are_not_encoded() {
        let results = pipeline(
            b"+OK\r\n$2\r\nOK\r\n*4\r\n+OK\r\n:7\r\n$-1\r\n-ERR a\r\n-ERR b\r\n",
            4,
            Encoding::Base64,
        );
        let expected =
            r#"[{"result":"OK"},{"result":"T0s="},{"result":["T0s=",7,null,"ERR a"]},{"error":"ERR b"}]"#;
        assert_eq!(results.to_string(), expected);
    }

    #[test]
    fn a_command_that_was_not_sent_keeps_its_place() {
        let response = |encoding| {
            let mut replies = Replies {
                encoded: b":1\r\n$1\r\nv\r\n"[..].into(),
                counted: resp::ReplyBudget::default().count(0),
                is_interrupted: false,
                served: None,
            };
            let errors = [None, Some("ERR bad"), None].into_iter();
            String::from_utf8(body(&mut replies, Shape::Pipeline, errors, &[], encoding).unwrap()).unwrap()
        };
        assert_eq!(response(Encoding::Text), r#"[{"result":1},{"error":"ERR bad"},{"result":"v"}]"#);
        assert_eq!(response(Encoding::Resp2), ":1\r\n-ERR bad\r\n$1\r\nv\r\n");
    }

    #[test]
    fn a_binary_or_missing_reply_fails_only_its_own_command() {
        let results = pipeline(b"*1\r\n$1\r\n\xff\r\n:1\r\n", 3, Encoding::Text);
        assert_eq!(
            results,
            serde_json::json!([{ "error": NOT_TEXT }, { "result": 1 }, { "error": NOT_RUN }])
        );
        let results = pipeline(b":1\r\n$1\r\n\xff\r\n", 2, Encoding::Text);
        assert_eq!(results, serde_json::json!([{ "result": 1 }, { "error": WRITTEN_NOT_TEXT }]));
    }
}
