//! The content of an archive (`docs/internals/formats/archive.md`).
//!
//! A *chain* is a base and the objects that follow it. `object` encodes those, and `chain` replays
//! them onto the base. The command line stores the files.

mod chain;
mod object;

pub use chain::ChainReplay;
pub use object::{Object, ObjectBuilder};

use proto::status::archive::LogReply;

/// The name of a base's manifest.
pub const BASE_MANIFEST: &str = "base.json";

/// Decodes a node's reply to `QUARTET BACKUP LOG`.
pub fn log_reply(bytes: &[u8]) -> Option<LogReply> {
    LogReply::decode(bytes)
}
