//! Runs a shipped call (`proto::peer::shipped`) on a sandbox that has its key, or its whole shard.

use super::Sandbox;
use bytes::Bytes;
use datatypes::{aborts, script_cost, work};
use proto::hlc::Timestamp;
use proto::ops::{Step, keys_of_step};
use proto::peer::shipped::{Call, CallResult};
use proto::peer::versions::Versions;
use shard::query;
use shard::split::apply_split;
use storage::state::{ItemRef, ShardState, decode_item};

impl Sandbox {
    /// A sandbox with a clone of one item, which shares its memory.
    pub fn with_item(key: &Bytes, item: ItemRef<'_>, at: Timestamp, holds_expiry: bool) -> Sandbox {
        let mut sandbox = Sandbox::empty(at, Versions::OURS.oldest).holding_expiry(holds_expiry);
        sandbox.state.load(key, item.to_item());
        sandbox
    }

    /// Runs a call on this key, or on the whole shard. `None` if it cannot be shipped, as with a
    /// result of `large_bytes` or more.
    pub fn call(&mut self, key: Option<&Bytes>, call: &Call, large_bytes: usize) -> Option<CallResult> {
        let others = match key {
            Some(key) => keys_of_step(&call.step)?.into_iter().filter(|other| *other != key).collect(),
            None => Vec::new(),
        };
        for (name, item) in &call.operands {
            self.state.load(name, decode_item(item).ok()?);
        }
        let size = |state: &ShardState| key.and_then(|key| state.bytes_of(key)).unwrap_or(0) as i64;
        let before = size(&self.state);
        let cost = script_cost::estimate(&self.state, &call.step);
        let work = work::of_step(&self.state, &call.step);
        let mut effects = Vec::new();
        let abort = work::rejection(work).or_else(|| aborts::foresee(&self.state, &call.step));
        let reply = match (abort, &call.step) {
            (Some(error), _) => error,
            (None, Step::Read(read)) => query::read(&self.state, self.at.wall_ms(), read).reply,
            (None, Step::Write(write)) if others.is_empty() => self.write(write),
            (None, Step::Write(write)) => {
                let (reply, writes) = apply_split(&mut self.state, self.at, write, large_bytes);
                if writes.iter().any(|split| split.large_item().is_some()) {
                    return None;
                }
                effects.extend(writes.into_iter().map(|split| (split.write, split.cause.is_some())));
                reply
            }
            (None, Step::Publish(_) | Step::RequestId(_)) => return None,
        };
        for other in others {
            self.state.discard(other);
        }
        let units = cost.units.saturating_add(cost.afterwards(&reply, 0));
        Some(CallResult { reply, units, work, grown_bytes: size(&self.state) - before, effects })
    }
}
