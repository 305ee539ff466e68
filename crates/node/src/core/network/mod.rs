//! Messages between this core and other nodes or workers.
//!
//! * `peer_messages`, `key_ownership`: dispatch and validation of peer messages.
//! * `worker_messages`: dispatch of messages from the node's other workers.
//! * `announce`: periodic announcements to all peers.
//! * `relay`: link states, and relaying of frames around broken links.
//! * `busy`: nodes that are running a slow command.
//! * `admin`: relayed administrative commands.

mod admin;
mod announce;
pub(super) mod busy;
mod key_ownership;
mod peer_messages;
mod relay;
pub(super) mod worker_messages;
