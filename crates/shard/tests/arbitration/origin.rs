//! The details that an origin gives a weak write of one command.
//!
//! This follows `weak/tentative/drafts.rs`, whose crate depends on this one. It leaves out the
//! commands that an origin rewrites, and no renewal moves the lifetimes of earlier writes.

use bytes::Bytes;
use proto::log::entry::Fingerprint;
use proto::log::lifetime::{Details, Found, Lifetime, Renewal};
use proto::log::tentative::Operation;
use proto::ops::{WeakSemantics, Write, single_key};
use shard::ShardMachine;
use shard::arbitration::overlay::{Fate, OverlayWrite};
use shard::arbitration::{KeyView, Supply, is_there};
use storage::state::{ItemRef, ShardState};
use xxhash_rust::xxh3::xxh3_64;

/// Stands for the frontend's hash of a command, which comes with its request ID.
pub(super) fn fingerprint(write: &Write) -> Option<Fingerprint> {
    Fingerprint::from_bits(xxh3_64(&postcard::to_vec(write).expect("encoding to memory cannot fail")))
}

/// A `SET` without options needs no trial.
pub(super) fn details_of_plain_set() -> (Details, Renewal) {
    (Details { removes: true, ..Details::default() }, Renewal::None)
}

/// Tries a write on what its origin sees: this replica, with those of the `others` that it holds.
pub(super) fn details<'a>(
    replica: &ShardMachine,
    others: impl Iterator<Item = &'a Operation>,
    operation: &Operation,
) -> (Details, Renewal) {
    let write = &operation.write;
    let key = single_key(write).expect("a weak write has one key");
    let is_due = write.deadline_ms().is_some_and(|at_ms| at_ms <= operation.time.wall_ms());
    assert!(!is_due && !write.is_decided_by_origin(), "an origin may rewrite {write:?}");

    let mut state = visible(replica, others, key, operation);
    let found = state
        .get(key)
        .map(|item| Found { born_ms: item.past.born_ms(), expires_at_ms: item.expires_at_ms() });
    let before = found.map(|found| found.expires_at_ms);
    let removes = match write.weak_semantics() {
        Some(WeakSemantics::Assigns) => !write.changes_only_expiry(),
        Some(WeakSemantics::AssignsElements(names) | WeakSemantics::ImprovesElements(names)) => {
            write.removes_elements() || names.iter().any(|name| is_there(&state, key, name))
        }
        _ => write.removes_elements(),
    };
    let at = state.last();
    let reply = datatypes::apply(&mut state, at, write).reply;
    assert!(!reply.is_error(), "an origin does not log {write:?}, which gets {reply:?}");

    let after = state.get(key).map(ItemRef::expires_at_ms);
    let shortens = before
        .zip(after)
        .is_some_and(|(before, after)| after.unwrap_or(u64::MAX) < before.unwrap_or(u64::MAX));
    let renews = write.changes_only_expiry() && found.is_some();
    let found = if write.replaces_value() { None } else { found };
    let until_ms = after.unwrap_or(found.and_then(|found| found.expires_at_ms));
    let details = Details {
        lifetime: Lifetime { until_ms, renewed_by: None },
        found,
        removes: removes || shortens,

        reply: (write.changes_only_expiry() && operation.client.is_some()).then_some(reply),
        ..Details::default()
    };
    (details, if renews { Renewal::Unconditional } else { Renewal::None })
}

/// A state with the key as the origin sees it just before the write.
fn visible<'a>(
    replica: &ShardMachine,
    others: impl Iterator<Item = &'a Operation>,
    key: &Bytes,
    operation: &Operation,
) -> ShardState {
    let mut held = Vec::new();
    for other in others {
        let is_unresolved = other.dot.number > replica.resolved().of(other.dot.origin);
        if is_unresolved && operation.comes_after(other.dot) && single_key(&other.write) == Some(key) {
            held.push(OverlayWrite { operation: other, lifetime: other.lifetime(), fate: Fate::NoEffectYet });
        }
    }
    held.sort_by_key(|held| held.operation.stamp());
    KeyView::new(replica.into(), key, operation.time.wall_ms(), &held, &|_| Supply::Nothing).scratch()
}
