//! Watches: every committed change of a key or a prefix, once and in one order
//! (`docs/internals/watches.md`). They are unrelated to the `WATCH` command of transactions.
//!
//! * `scope`: the keys of a watch. `position`: the IDs of changes. `change`: their content.
//! * `request`: recognises the stream commands that read a watch.
//! * `pull`: the messages by which a node gets changes from a shard's leader.
//! * `follower`: the client's side, with listing and resuming. `event`: what it reports.

use std::time::Duration;

mod change;
mod event;
mod follower;
pub mod position;
mod pull;
mod request;
mod scope;

pub use change::{Change, ItemSummary, StoredChange};
pub use event::WatchEvent;
pub use follower::{Follower, WatchTarget, is_too_old};
pub use pull::{Page, Pull, PullId, PullKind, Pulled};
pub use request::{ChangeStream, Start, WatchQuery, WatchRequest};
pub use scope::Scope;

/// The beginning of the name of a prefix's change stream.
pub const PREFIX_STREAM: &str = "__changes__:";
/// The beginning of the name of one key's change stream.
pub const KEY_STREAM: &str = "__change__:";
/// The error for a position whose changes are no longer all recorded.
pub const TOO_OLD: &str = "TOOOLD some changes after this ID are not in the history; start again from the present, and list the keys";
/// A leader renews the recording of a watched scope after this long, in milliseconds.
pub const RENEWAL_MS: u64 = 10 * 60_000;
/// A recording lasts at least this long after its renewal, even if other scopes need its room. This
/// is part of the log's semantics.
pub const UNUSED_MS: u64 = 3 * RENEWAL_MS;

/// How long a leader holds a pull for which it has no changes.
pub const HOLD: Duration = Duration::from_millis(800);
