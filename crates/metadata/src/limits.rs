//! The limits that this crate enforces. The unit is bytes unless the name has another one.

use proto::limits::MAX_METADATA_BYTES;

/// One bootstrap or join message. A joining node receives the whole cluster metadata.
pub const MAX_BOOTSTRAP_MESSAGE_BYTES: usize = 256 * 1024 + MAX_METADATA_BYTES;
/// Settings in the cluster metadata.
pub const MAX_SETTINGS: usize = 256;
/// The longest name of a setting.
pub const MAX_SETTING_NAME_BYTES: usize = 64;
/// Groups whose replicas change at the same time. Further ones wait.
pub const MAX_MOVES: usize = 4;
/// The smallest value of the setting `replace-after`, the time after which an unreachable node is
/// considered lost.
pub const MIN_REPLACE_AFTER_MS: u64 = 1_000;
/// The largest value of the setting `replace-after`: 365 days.
pub const MAX_REPLACE_AFTER_MS: u64 = 365 * 24 * 60 * 60 * 1_000;
/// The longest name of a region.
pub const MAX_REGION_BYTES: usize = 63;

/// The names and rules of all users.
pub const MAX_USERS_BYTES: usize = 1024 * 1024;
/// Changes of users whose outcome the cluster remembers. A command whose node misses more of them
/// ends as UNKNOWN.
pub const MAX_RECENT_USER_CHANGES: usize = 256;

/// The smallest value of the setting `watch-history`, the size of each shard's history of changes.
pub const MIN_WATCH_HISTORY_BYTES: u64 = 64 * 1024;
/// The largest value of the setting `watch-history`.
pub const MAX_WATCH_HISTORY_BYTES: u64 = 256 * 1024 * 1024;
