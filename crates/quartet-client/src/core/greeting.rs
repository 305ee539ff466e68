//! The greeting: the first command on a connection, and its reply.

use super::Failed;
use bytes::Bytes;
use proto::reply::Reply;

/// The reason why an address failed where an HTTP server answers. It is likely to be the port
/// beside the one that was meant.
pub const HTTP_ANSWERS: &str = "an HTTP server answers there, and no node's port for the Redis protocol";

/// Whether these are the first bytes of an HTTP server's answer. No reply of the Redis protocol
/// begins so.
pub(crate) fn is_http(bytes: &[u8]) -> bool {
    bytes.starts_with(b"HTTP/")
}

/// The first command that a driver sends on every connection.
pub fn greeting(password: Option<&str>) -> Vec<Bytes> {
    let mut words = vec![Bytes::from_static(b"HELLO"), Bytes::from_static(b"3")];
    if let Some(password) = password {
        words.extend([Bytes::from_static(b"AUTH"), Bytes::from_static(b"default")]);
        words.push(Bytes::copy_from_slice(password.as_bytes()));
    }
    words
}

/// Judges the reply to the greeting.
///
/// # Errors
/// `Denied` where another try would be in vain, such as after a wrong password; `NotSent` after any
/// other error. The text is the node's.
pub fn greeted(reply: &Reply) -> Result<(), (Failed, String)> {
    match reply {
        Reply::Error(text) => {
            let denied =
                ["WRONGPASS", "NOAUTH", "NOPROTO", "NOPERM"].iter().any(|word| text.starts_with(word));
            Err((if denied { Failed::Denied } else { Failed::NotSent }, without_arguments(text).to_owned()))
        }
        _ => Ok(()),
    }
}

/// A server's error without the arguments that it quotes. A server that does not know `HELLO` or
/// `AUTH` quotes the password.
pub fn without_arguments(error: &str) -> &str {
    error.split_once(", with args beginning with").map_or(error, |(error, _)| error)
}
