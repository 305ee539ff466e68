//! Predicts whether a command of a transaction or script exceeds a limit (`Reply::Abort`).
//!
//! A shard cannot undo a write, so it first tries a transaction on copies of its keys.
//! [`may_abort`] spares ordinary transactions that trial: it bounds their replies by the weights of
//! their keys.
//!
//! Invariant: if [`may_abort`] is false, no step aborts, and the replies together are within their
//! limit. An operation that it does not list always gets a trial.

use crate::collection::{bytes_of, expanded_bytes_of};
use crate::reply_limits::ReplyLimits;
use crate::streams;
use crate::strings::content_of;
use proto::commands::number::MAX_FLOAT_BYTES;
use proto::limits::{
    MAX_COLLECTION_REPLY_BYTES, MAX_LARGE_COMMAND_BYTES, MAX_LARGE_VALUE_BYTES, MAX_POPPED_BYTES,
    MAX_TRANSACTION_REPLY_BYTES,
};
use proto::ops::{
    HashRead, HashWrite, ItemPart, KeyRead, KeyWrite, ListRead, ListWrite, Read, SetRead, SetWrite,
    SortedSetRead, SortedSetWrite, Step, StreamRead, StreamWrite, StringRead, StringWrite, Write,
    keys_of_step,
};
use proto::scaling::Limit;
use proto::values::reply::Reply;
use storage::state::ShardState;

/// A reply is at most this many times as heavy as the arguments or values that it is made from.
const REPLY_FACTOR: usize = 2;
/// What any reply may have besides, such as the text of an error.
const REPLY_MARGIN_BYTES: usize = 256;

/// What determines the size of a step's reply, and of the values that it leaves.
#[derive(Clone, Copy)]
enum Bound {
    /// Its arguments bound both.
    Arguments,
    /// The reply is a number or a status, but the value may be much larger than the arguments.
    DerivesValue,
    /// The reply has each part of its keys' values at most this many times.
    Values(usize),
    /// Only running it shows whether it exceeds a limit.
    Unknown,
}

/// Whether these steps could exceed a limit, if they ran on this state.
pub fn may_abort(state: &ShardState, steps: &[Step]) -> bool {
    let mut argument_bytes = 0;
    let mut stored_bytes = 0;
    let mut derived_values = 0;
    let mut all_repeats = 0;
    let mut most_repeats = 0;
    let mut most_popped_repeats = 0;
    for step in steps {
        argument_bytes += step.weight_bytes();
        match bound(step) {
            Bound::Arguments => {}
            Bound::DerivesValue => derived_values += 1,
            Bound::Values(repeats) => {
                for key in keys_of_step(step).unwrap_or_default() {
                    stored_bytes += expanded_bytes_of(state, key) as usize;
                }
                all_repeats += repeats;
                most_repeats = most_repeats.max(repeats);
                if step.as_write().is_some() {
                    most_popped_repeats = most_popped_repeats.max(repeats);
                }
            }
            Bound::Unknown => return true,
        }
    }
    if derived_values > 0 && all_repeats > 0 {
        return true;
    }
    // The steps may gather all of this in one key.
    let value_bytes = REPLY_FACTOR * (stored_bytes + argument_bytes);
    let other_bytes =
        REPLY_FACTOR * argument_bytes + steps.len() * REPLY_MARGIN_BYTES + derived_values * MAX_FLOAT_BYTES;
    // Of the limits on the replies of writes and of reads, these two are the smallest.
    value_bytes.saturating_mul(most_popped_repeats) > Limit::Popped.of(MAX_POPPED_BYTES)
        || value_bytes.saturating_mul(most_repeats) > Limit::CollectionReply.of(MAX_COLLECTION_REPLY_BYTES)
        || of_replies(value_bytes.saturating_mul(all_repeats).saturating_add(other_bytes)).is_some()
}

fn bound(step: &Step) -> Bound {
    match step {
        Step::Read(read) => bound_of_read(read),
        Step::Write(write) => bound_of_write(write),
        Step::Publish(_) | Step::RequestId(_) => Bound::Arguments,
    }
}

#[allow(clippy::wildcard_enum_match_arm, reason = "the default case is safe for any operation")]
fn bound_of_read(read: &Read) -> Bound {
    match read {
        Read::String(StringRead::StrLen { .. } | StringRead::Digest { .. })
        | Read::Key(KeyRead::Exists { .. } | KeyRead::Type { .. } | KeyRead::Ttl { .. })
        | Read::List(ListRead::Len { .. })
        | Read::Set(SetRead::IsMember { .. } | SetRead::AreMembers { .. } | SetRead::Card { .. })
        | Read::Hash(
            HashRead::Len { .. } | HashRead::Exists { .. } | HashRead::StrLen { .. } | HashRead::Ttl { .. },
        )
        | Read::SortedSet(
            SortedSetRead::Score { .. }
            | SortedSetRead::Scores { .. }
            | SortedSetRead::Card { .. }
            | SortedSetRead::Count { .. }
            | SortedSetRead::Rank { .. },
        )
        | Read::Stream(StreamRead::Len { .. })
        | Read::Bitmap(_) => Bound::Arguments,
        Read::String(StringRead::Get { .. } | StringRead::GetRange { .. })
        | Read::List(ListRead::Range { .. } | ListRead::Index { .. } | ListRead::Position { .. })
        | Read::Set(SetRead::LegacyMembers { .. } | SetRead::Members { .. })
        | Read::Hash(
            HashRead::Get { .. } | HashRead::GetAll { .. } | HashRead::Keys { .. } | HashRead::Values { .. },
        )
        | Read::SortedSet(SortedSetRead::Range { .. }) => Bound::Values(1),
        Read::String(StringRead::MGet { keys }) => Bound::Values(keys.len()),
        Read::Hash(HashRead::MGet { fields, .. }) => Bound::Values(fields.len()),
        _ => Bound::Unknown,
    }
}

#[allow(clippy::wildcard_enum_match_arm, reason = "the default case is safe for any operation")]
fn bound_of_write(write: &Write) -> Bound {
    match write {
        Write::String(
            StringWrite::Set { get: false, .. }
            | StringWrite::Put { .. }
            | StringWrite::Append { .. }
            | StringWrite::IncrBy { .. }
            | StringWrite::MSet { .. }
            | StringWrite::MSetNx { .. }
            | StringWrite::MSetEx { .. }
            | StringWrite::DelIfEq { .. }
            | StringWrite::DelEx { .. },
        )
        | Write::Key(
            KeyWrite::Del { .. }
            | KeyWrite::Delete { .. }
            | KeyWrite::ExpireAfter { .. }
            | KeyWrite::ExpireAt { .. }
            | KeyWrite::Persist { .. }
            | KeyWrite::Flush
            | KeyWrite::LegacyFlushDatabase { .. }
            | KeyWrite::FlushDatabase { .. },
        )
        | Write::List(
            ListWrite::Push { .. }
            | ListWrite::Set { .. }
            | ListWrite::Remove { .. }
            | ListWrite::Trim { .. }
            | ListWrite::Insert { .. },
        )
        | Write::Set(SetWrite::Add { .. } | SetWrite::Remove { .. } | SetWrite::Move { .. })
        | Write::SortedSet(
            SortedSetWrite::Add { .. } | SortedSetWrite::Remove { .. } | SortedSetWrite::RemoveRange { .. },
        )
        | Write::Hash(
            HashWrite::Set { .. }
            | HashWrite::SetNx { .. }
            | HashWrite::SetEx { .. }
            | HashWrite::SetExIf { .. }
            | HashWrite::Delete { .. }
            | HashWrite::IncrBy { .. }
            | HashWrite::Expire { .. }
            | HashWrite::Persist { .. },
        )
        | Write::Stream(
            StreamWrite::Add { .. }
            | StreamWrite::Delete { .. }
            | StreamWrite::DeleteEx { .. }
            | StreamWrite::Trim { .. }
            | StreamWrite::Acknowledge { .. },
        ) => Bound::Arguments,
        Write::String(StringWrite::SetRange { .. } | StringWrite::IncrByFloat { .. })
        | Write::Key(
            KeyWrite::Rename { .. }
            | KeyWrite::Copy { .. }
            | KeyWrite::Move { .. }
            | KeyWrite::Restore { .. }
            | KeyWrite::Create(_),
        )
        | Write::Hash(HashWrite::IncrByFloat { .. })
        | Write::Bitmap(_) => Bound::DerivesValue,
        Write::String(StringWrite::Set { .. } | StringWrite::GetEx { .. } | StringWrite::GetDel { .. })
        | Write::List(
            ListWrite::Pop { .. }
            | ListWrite::MultiPop { .. }
            | ListWrite::PopFirst { .. }
            | ListWrite::Move { .. },
        )
        | Write::Set(SetWrite::Pop { .. })
        | Write::SortedSet(
            SortedSetWrite::Pop { .. } | SortedSetWrite::MultiPop { .. } | SortedSetWrite::PopFirst { .. },
        ) => Bound::Values(1),
        Write::Hash(HashWrite::GetEx { fields, .. } | HashWrite::GetDel { fields, .. }) => {
            Bound::Values(fields.len())
        }
        _ => Bound::Unknown,
    }
}

/// The error for a transaction whose replies have this weight, if that exceeds their limit.
#[inline]
pub fn of_replies(bytes: usize) -> Option<Reply> {
    (bytes > Limit::TransactionReply.of(MAX_TRANSACTION_REPLY_BYTES)).then(replies_too_large)
}

/// That error.
#[cold]
pub fn replies_too_large() -> Reply {
    Limit::TransactionReply
        .abort("ERR the replies would be too large together; ask for fewer keys or elements at once")
}

/// The error for a step that would run, but fail its client: a read of streams that returns only
/// some of their entries, or a DUMP that the frontend cannot encode.
pub fn foresee(state: &ShardState, step: &Step) -> Option<Reply> {
    if step.drains_streams() && streams::draining::is_cut_short(state, step) {
        return Some(Limit::StreamRead.abort(
            "ERR the streams have more entries than one reply can hold; read them in parts, with COUNT",
        ));
    }
    of_dump(state, step)
}

/// The part of [`foresee`] that also applies outside transactions and scripts.
pub fn of_dump(state: &ShardState, step: &Step) -> Option<Reply> {
    let Step::Read(Read::Key(KeyRead::Items { keys, part: ItemPart::Whole })) = step else { return None };
    let [key] = &keys[..] else { return None };
    let is_too_large = bytes_of(state, key) as usize > Limit::Dump.of(ReplyLimits::of(state).dump)
        || content_of(state, key).len() > MAX_LARGE_VALUE_BYTES;
    is_too_large.then(dump_too_large)
}

/// The error of DUMP for a value above its limit.
pub fn dump_too_large() -> Reply {
    Limit::Dump.abort(format!(
        "ERR the value is larger than {MAX_LARGE_COMMAND_BYTES} bytes, the limit of DUMP; copy it with `quartet export`"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use proto::hlc::Timestamp;

    fn step(line: &str) -> Step {
        let words: Vec<Bytes> = line.split(' ').map(|word| Bytes::from(word.to_owned())).collect();
        proto::commands::parse(&words).expect(line).into_step().expect(line)
    }

    #[test]
    fn only_a_transaction_that_could_reach_a_limit_needs_a_trial() {
        let mut state = ShardState::sparse(Timestamp(1));
        for line in ["RPUSH list a b", "HSET hash f v", "SETRANGE long 70000000 x"] {
            crate::apply(&mut state, Timestamp(2), step(line).as_write().expect(line));
        }
        let needs_trial = |lines: &str| may_abort(&state, &lines.split(',').map(step).collect::<Vec<_>>());
        assert!(!needs_trial("INCR n,EXPIRE n 60,GET n"));
        assert!(!needs_trial("LRANGE list 0 -1,DEL list,HGETALL hash,LPOP list"));
        assert!(!needs_trial("APPEND long x,RENAME long other"));
        assert!(needs_trial("SET k v,GET long"));
        assert!(needs_trial("RENAME long k,GET k"));
        assert!(needs_trial("SETRANGE k 70000000 x,GETDEL k"));
        assert!(needs_trial("DEL k,SUNIONSTORE {a}1 {a}2"));
    }
}
