//! Which options of a request allow which fast path.
//!
//! [`Shortcut::level_for`] names every field of [`Request`], so a new option does not compile until
//! it is classified there. Each path then checks the command, and whether it would have to wait.

use metadata::routing::Routing;
use proto::limits::MAX_DEADLINE_MS;
use proto::request::command::{InSession, Request};
use proto::request::level::Level;
use worker::limits::DEFAULT_DEADLINE_MS;

/// A request with a shorter deadline could miss it before it has a timer. The frontend leaves a
/// command that it has queued at least this much of the default deadline.
const MIN_DEADLINE_MS: u64 = DEFAULT_DEADLINE_MS / 2;

/// A fast path, on which a request starts without `examine`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shortcut {
    /// A local replica serves a read without a record (`node::direct_reads`).
    DirectRead,
    /// A command within one shard is sent with a compact record (`life_cycle::short_path`).
    ShortPath,
    /// A read of several shards is sent in one message for each leader (`bundled_reads`).
    BundledRead,
}

impl Shortcut {
    /// The level at which a request takes this path, or `None` if its options or the cluster's
    /// protocol version rule the path out.
    #[inline(always)] // Each caller names one path, so only the checks of that path remain.
    pub fn level_for(self, request: &Request, routing: &Routing) -> Option<Level> {
        // Do not add `..` to this pattern.
        let Request {
            command,
            ladder,
            max_staleness_ms,
            session,
            wants_token,
            deadline_ms,
            acks,
            client,
            shards,
            // Each path keeps the order of the connection itself.
            is_ordered_by_slot: _,
            // It matters only for the order of cross-shard requests.
            ignores_version: _,
            // It selects the error that the frontend or a blocking command reports.
            level_chosen: _,
            // The core records the use of the keys before it chooses a path.
            touches: _,
            // Scripts take no fast path.
            lists_reads: _,
            lists_calls: _,
        } = request;
        let (first, later) = ladder.steps().split_first()?;
        let level = first.level;
        // A compact record has one level, no timer, no request ID and no token.
        let fits_compact_record = || {
            later.is_empty()
                && first.patience_ms.is_none()
                && deadline_ms.is_none_or(|ms| (MIN_DEADLINE_MS..=MAX_DEADLINE_MS).contains(&ms))
                && client.is_none()
                && !wants_token
        };
        let is_allowed = match self {
            // It is served at once or not at all, so later steps and longer deadlines do not
            // matter.
            Shortcut::DirectRead => max_staleness_ms.is_none() && *deadline_ms != Some(0),
            // These two read only at the linearizable level, which meets any limit on staleness.
            Shortcut::ShortPath => fits_compact_record() && (!level.is_weak() || acks.is_none()),
            Shortcut::BundledRead => {
                level == Level::Linearizable && fits_compact_record() && shards.is_none()
            }
        };
        let is_plain =
            is_allowed && *session == InSession::Connection && command.protocol() <= routing.protocol();
        is_plain.then_some(level)
    }
}
