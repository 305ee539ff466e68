//! The `HELLO` handshake that starts every connection.

use super::Failed;
use bytes::Bytes;
use proto::peer::versions::OWN_CLIENT_NAME;
use proto::values::reply::Reply;

/// The error message for an address at which an HTTP server replies. This usually means that the
/// node's HTTP port was given instead of its Redis protocol port.
pub const HTTP_ANSWERS: &str = "this is an HTTP port; use the node's Redis protocol port";

/// Whether `bytes` starts like an HTTP response. No RESP reply does.
pub(crate) fn is_http(bytes: &[u8]) -> bool {
    bytes.starts_with(b"HTTP/")
}

/// The first command that a driver sends on every connection, for the user `default`.
pub fn greeting(password: Option<&str>) -> Vec<Bytes> {
    greeting_as(None, password)
}

/// The first command that a driver sends on every connection, for any user. A user whom the client
/// certificate names needs no password.
pub fn greeting_as(user: Option<&str>, password: Option<&str>) -> Vec<Bytes> {
    let login = ["HELLO", "3", "AUTH", user.unwrap_or("default"), password.unwrap_or("")];
    let count = if user.or(password).is_some() { login.len() } else { 2 };
    login[..count]
        .iter()
        .chain(&["SETNAME", OWN_CLIENT_NAME])
        .map(|word| Bytes::copy_from_slice(word.as_bytes()))
        .collect()
}

/// Checks the reply to the handshake.
///
/// # Errors
/// `Denied` if a retry cannot succeed, as with a wrong password, and `NotSent` for any other error.
/// The message is the node's.
pub fn greeted(reply: &Reply) -> Result<(), (Failed, String)> {
    match reply {
        Reply::Error(text) => {
            let denied = ["WRONGPASS", "NOAUTH", "DENIED", "NOPROTO", "NOPERM", "ERR this port requires TLS"]
                .iter()
                .any(|word| text.starts_with(word));
            Err((if denied { Failed::Denied } else { Failed::NotSent }, without_arguments(text).to_owned()))
        }
        _ => Ok(()),
    }
}

/// Strips the quoted arguments from a server error. A server that does not support `HELLO` or
/// `AUTH` would otherwise echo the password.
pub fn without_arguments(error: &str) -> &str {
    error.split_once(", with args beginning with").map_or(error, |(error, _)| error)
}
