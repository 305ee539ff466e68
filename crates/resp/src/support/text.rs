//! Keys, values and replies as JSON, whatever their bytes.

use base64::Engine;
use proto::values::reply::Reply;
use serde::Serialize;
use serde_json::Value;

/// A key or a value.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Text {
    /// The content. Invalid UTF-8 is replaced by `�`.
    text: String,
    /// The exact bytes; present only if they are not valid UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    base64: Option<String>,
    /// Present if this is only the beginning.
    #[serde(skip_serializing_if = "Option::is_none")]
    truncated: Option<bool>,
    /// The full length, if it is truncated.
    #[serde(skip_serializing_if = "Option::is_none")]
    bytes: Option<usize>,
}

impl Text {
    /// At most the first `limit` bytes.
    pub fn new(all: &[u8], limit: usize) -> Text {
        let is_truncated = all.len() > limit;
        let mut shown = &all[..all.len().min(limit)];
        // A character that the limit has split does not make the text binary.
        if let Err(error) = std::str::from_utf8(shown)
            && is_truncated
            && error.error_len().is_none()
        {
            shown = &shown[..error.valid_up_to()];
        }
        Text {
            text: String::from_utf8_lossy(shown).into_owned(),
            base64: std::str::from_utf8(shown)
                .is_err()
                .then(|| base64::engine::general_purpose::STANDARD.encode(shown)),
            truncated: is_truncated.then_some(true),
            bytes: is_truncated.then_some(all.len()),
        }
    }
}

/// A reply as a client shows it with RESP2: null, a number, a string or an array.
pub fn json_of(reply: &Reply) -> Value {
    let mut encoded = bytes::BytesMut::new();
    proto::resp::encode(reply, proto::resp::Version::Resp2, &mut encoded);
    let simple = proto::resp::ReplyDecoder::default().decode(&mut encoded).ok().flatten();
    simple.as_ref().map_or(Value::Null, simple_json)
}

fn simple_json(reply: &Reply) -> Value {
    match reply {
        Reply::Int(number) => (*number).into(),
        Reply::Bulk(bytes) => String::from_utf8_lossy(bytes).into(),
        Reply::Simple(text) => (*text).into(),
        Reply::Status(text) | Reply::Error(text) | Reply::Abort(text) => text.as_str().into(),
        Reply::Array(replies) => replies.iter().map(simple_json).collect(),
        _ => Value::Null,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn binary_and_long_values_are_marked() {
        let json = |bytes: &[u8]| serde_json::to_string(&Text::new(bytes, 4)).unwrap();
        assert_eq!(json(b"<b>"), r#"{"text":"<b>"}"#);
        assert_eq!(json(b"a\xff"), r#"{"text":"a�","base64":"Yf8="}"#);
        assert_eq!(json("abcé".as_bytes()), r#"{"text":"abc","truncated":true,"bytes":5}"#);
    }
}
