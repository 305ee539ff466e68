//! Finds the limit that a transaction would exceed, before any of its writes is applied.
//!
//! A transaction that could exceed one (`datatypes::aborts`) first runs on copies of its keys. The
//! result depends only on the state, so every replica rejects the same transactions.

use crate::{ShardMachine, query};
use datatypes::aborts;
use proto::hlc::Timestamp;
use proto::ops::{KeyRead, Read, Step, keys_of_step};
use proto::values::reply::Reply;
use storage::state::ShardState;

/// Whether a transaction may be rejected whole when it is applied to this state.
pub fn may_be_rejected(state: &ShardState, steps: &[Step]) -> bool {
    !state.rules().has_legacy_aborts() && aborts::may_abort(state, steps)
}

/// The error of the first limit that these steps would exceed.
pub(crate) fn exceeded_limit(shard: &ShardMachine, at: Timestamp, steps: &[Step]) -> Option<Reply> {
    if !may_be_rejected(&shard.state, steps) {
        return None;
    }
    let mut copy = copy_for(&shard.state, at, steps);
    let mut bytes = Reply::Nil.weight_bytes();
    for step in steps {
        let reply = aborts::foresee(&copy, step).unwrap_or_else(|| try_step(shard, &mut copy, at, step));
        if reply.is_abort() {
            return Some(reply);
        }
        bytes += reply.weight_bytes();
        if let Some(error) = aborts::of_replies(bytes) {
            return Some(error);
        }
    }
    None
}

fn try_step(shard: &ShardMachine, copy: &mut ShardState, at: Timestamp, step: &Step) -> Reply {
    match step {
        Step::Read(read @ Read::Key(KeyRead::Conflicts { .. })) => {
            query::answer(shard, at.wall_ms(), read).reply
        }
        Step::Read(read) => query::read(copy, at.wall_ms(), read).reply,
        Step::Write(write) if write.is_flush() => {
            datatypes::flush_copy(copy, at, write);
            Reply::OK
        }
        Step::Write(write) => datatypes::apply(copy, at, write).reply,
        Step::Publish(_) | Step::RequestId(_) => Reply::Int(0),
    }
}

/// A state with the keys of these steps. A view of the whole shard costs a reference for each
/// slot, so only steps that do not name their keys get one.
fn copy_for(state: &ShardState, at: Timestamp, steps: &[Step]) -> ShardState {
    let mut copy = ShardState::sparse(at);
    copy.hold_expiry(state.holds_expiry());
    copy.set_rules(state.rules());
    for step in steps {
        let Some(keys) = keys_of_step(step) else { return state.overlay() };
        for key in keys {
            if let (Some(item), None) = (state.get(key), copy.get(key)) {
                copy.put_with_past(key, item.to_item());
            }
        }
    }
    copy
}
