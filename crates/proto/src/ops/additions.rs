//! The operations that the previous release cannot decode.
//!
//! They are rejected until the whole cluster has their protocol version. An operation leaves this
//! file when `Versions::OURS.oldest` reaches that version.

use crate::peer::versions::Versions;
use crate::request::command::Command;

impl Command {
    /// The oldest of this build's peer protocol versions that supports the command. Nodes on an
    /// earlier version could not decode it in a message or a log entry, or could not apply it.
    #[inline]
    pub fn protocol(&self) -> u8 {
        Versions::OURS.oldest
    }
}
