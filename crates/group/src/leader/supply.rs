//! What a key has for the clients that are blocked on it.

use proto::peer::blocking::Awaited;
use storage::state::{Group, ShardState, Stream, Value};

/// What a key has for the clients that are blocked on it.
pub(super) struct Supply {
    /// How many clients the key can serve.
    pub(super) clients: usize,
    /// When that number grows without a write, in milliseconds since the Unix epoch.
    pub(super) grows_at_ms: Option<u64>,
}

impl Supply {
    /// For `waiting` clients that wait for `what`. It need not count beyond their number.
    pub(super) fn of(state: &ShardState, key: &[u8], what: &Awaited, waiting: usize, now_ms: u64) -> Supply {
        let clients = match (what, state.get(key).map(|item| item.value.open()).as_deref()) {
            (Awaited::Element, Some(Value::List(list))) => list.len(),
            (Awaited::Member, Some(Value::SortedSet(sorted))) => sorted.len(),
            (Awaited::Entry(after), Some(Value::Stream(stream))) if stream.last_id() > Some(*after) => {
                usize::MAX
            }
            (Awaited::EntryFor(name), Some(Value::Stream(stream)))
                if let Some(group) = stream.group(name) =>
            {
                undelivered(stream, group)
            }
            (Awaited::EntryOrClaim(name, min_idle_ms), Some(Value::Stream(stream)))
                if let Some(group) = stream.group(name) =>
            {
                return Supply::with_claims(stream, group, *min_idle_ms, waiting, now_ms);
            }
            // A client whose consumer group was deleted must be woken.
            (Awaited::EntryFor(_) | Awaited::EntryOrClaim(..), _) => usize::MAX,
            (Awaited::Absence, None) => 1,
            _ => 0,
        };
        Supply { clients, grows_at_ms: None }
    }

    fn with_claims(stream: &Stream, group: &Group, min_idle_ms: u64, waiting: usize, now_ms: u64) -> Supply {
        let mut supply = Supply { clients: undelivered(stream, group), grows_at_ms: None };
        for pending in group.claim_queue() {
            match pending.claimable_in_ms(min_idle_ms, now_ms) {
                _ if supply.clients >= waiting => break,
                0 => supply.clients += usize::from(stream.get(pending.id).is_some()),
                wait_ms => return Supply { grows_at_ms: Some(now_ms.saturating_add(wait_ms)), ..supply },
            }
        }
        supply
    }
}

fn undelivered(stream: &Stream, group: &Group) -> usize {
    group.last.next().map_or(0, |next| stream.len() - stream.place(next))
}
