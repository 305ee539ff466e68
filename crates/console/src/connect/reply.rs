//! Extracts text and JSON from a node's replies.

use quartet_client::Reply;

/// The text of a reply, if it has one. Invalid UTF-8 is replaced.
pub fn text_of(reply: &Reply) -> Option<String> {
    match reply {
        Reply::Bulk(bytes) => Some(String::from_utf8_lossy(bytes).into_owned()),
        Reply::Status(text)
        | Reply::Verbatim(_, text)
        | Reply::BigNumber(text)
        | Reply::Error(text)
        | Reply::Abort(text) => Some(text.clone()),
        Reply::Simple(text) => Some((*text).to_owned()),
        Reply::Int(number) => Some(number.to_string()),
        _ => None,
    }
}

/// The JSON in the reply to a `QUARTET …` command.
pub fn json_of(reply: &Reply) -> Result<&str, String> {
    match reply {
        Reply::Bulk(bytes) => std::str::from_utf8(bytes)
            .map_err(|error| format!("the node's reply is not valid UTF-8: {error}")),
        Reply::Status(text) | Reply::Verbatim(_, text) | Reply::Error(text) => Ok(text),
        other => Err(format!("unexpected reply from the node: {other:?}")),
    }
}
