//! The requests that the writers of an import send, and the meaning of their errors.

use quartet_client::blocking::Client;
use quartet_client::core::{Access, Command};
use quartet_client::{Bytes, Error, ErrorKind, Reply};

/// The outcome of writing a key.
#[derive(Clone, Copy, Debug)]
pub(super) enum Written {
    Whole,
    /// The key exists and was kept.
    Kept,
    /// The key, or all its fields, expired before it was complete.
    Expired,
}

pub(super) fn word(text: &'static str) -> Bytes {
    Bytes::from_static(text.as_bytes())
}

/// The position of the key in a command that writes a part.
pub(super) fn key_position(words: &[Bytes]) -> usize {
    if words[0] == "XGROUP" { 2 } else { 1 }
}

pub(super) fn expire(key: &Bytes, at_ms: u64) -> Vec<Bytes> {
    vec![word("PEXPIREAT"), key.clone(), at_ms.to_string().into()]
}

/// Sends one write, with a request ID.
pub(super) fn write(client: &Client, words: Vec<Bytes>) -> Result<Reply, Error> {
    let key_at = key_position(&words);
    Ok(client.perform(Command::new(words, key_at, Access::Numbered)?)?.reply)
}

/// Sends writes of one shard as a transaction with a request ID, and returns the reply of each.
pub(super) fn transaction(client: &Client, commands: &[Vec<Bytes>]) -> Result<Vec<Reply>, Error> {
    match client.transaction(&commands.iter().map(Vec::as_slice).collect::<Vec<_>>())? {
        Reply::Array(replies) if replies.len() == commands.len() => Ok(replies),
        other => Err(Error::new(ErrorKind::Unknown, format!("unexpected reply {other:?}"))),
    }
}

/// Whether the next keys would fail as well.
pub(super) fn is_fatal(error: &Error) -> bool {
    match error.kind {
        ErrorKind::Invalid => false,
        ErrorKind::Refused => ["OOM", "DISKFULL"].iter().any(|word| error.message.starts_with(word)),
        _ => true,
    }
}

/// Whether the user lacks the permission for one of these commands.
pub(super) fn denies(error: &Error, commands: &[&str]) -> bool {
    error.message.starts_with("NOPERM")
        && commands.iter().any(|name| error.message.ends_with(&format!("to run the '{name}' command")))
}
