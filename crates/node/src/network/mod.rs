//! Messages between this core and other nodes or workers.
//!
//! * `peer_messages`, `key_ownership`: dispatch and validation of peer messages.
//! * `forwarded_writes`: strong writes, for a leader or the sequencer.
//! * `batch_messages`: messages between the sequencer and the shards. `early_messages` keeps
//!   them for a new leader.
//! * `worker_messages`: dispatch of messages from the node's other workers.
//! * `node_view`: the state that the first worker copies to the others.
//! * `announce`: periodic announcements to all peers.
//! * `relay`: link states, and relaying of frames around broken links.
//! * `bulk`: backlogs and snapshots, which yield to other messages.
//! * `snapshot_offers`: which offered snapshots the node fetches, and when.
//! * `busy`: nodes that are running a slow command, and links that carry a large frame.
//! * `admin`: relayed administrative commands.

mod admin;
mod announce;
pub(super) mod batch_messages;
pub(super) mod bulk;
pub(super) mod busy;
pub(super) mod early_messages;
mod forwarded_writes;
mod key_ownership;
pub(super) mod memory_reports;
pub(super) mod node_view;
mod peer_messages;
mod pulls;
mod relay;
mod snapshot_offers;
pub(super) mod worker_messages;
