//! Rewrites the commands with which Redis 8.12 tells its AOF and its replicas to compress a bitmap.
//! In Quartet, every bitmap is a string.

use super::replay::is;
use crate::parts::words;
use quartet_client::Bytes;

/// The command that has the same effect on strings. Any other command is returned unchanged.
pub(crate) fn plain(mut command: Vec<Bytes>) -> Vec<Bytes> {
    match &mut command[..] {
        // It also creates a missing key.
        [name, key] if is(name, "bitconvert") => return words(&[b"SET", key, b"", b"NX"]),
        [name, ..] if is(name, "bitroarop") => *name = Bytes::from_static(b"BITOP"),
        _ => {}
    }
    command
}
