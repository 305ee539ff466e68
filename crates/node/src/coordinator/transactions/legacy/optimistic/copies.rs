//! The read set: copies of keys at the client's node, and the transaction that commits only if they
//! are still current.

use crate::state_machine::arbitration::keys_of;
use crate::state_machine::types::keys::too_large;
use bytes::Bytes;
use proto::command::Command;
use proto::hlc::Timestamp;
use proto::limits::MAX_COPIED_BYTES;
use proto::ops::{Step, Watch};
use proto::reply::Reply;
use proto::slots::slot_of;
use proto::subscribers::ToSubscribers;
use storage::state::{Item, ShardState, decode_item};

/// What tells one state of a key from another.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Seen {
    /// It has this version.
    Present(Timestamp),
    /// It is absent, and this is the newest deletion in its slot.
    Absent(Timestamp),
}

/// A key as one state of its shard had it.
#[derive(Clone, Debug)]
pub(super) struct Copy {
    pub(super) seen: Seen,
    pub(super) as_of: Timestamp,
    /// As much of the value as was asked for.
    pub(super) item: Option<Item>,
}

impl Copy {
    /// From a replica of this node. It shares the value, so it costs the same whatever its size.
    pub(super) fn of(state: &ShardState, key: &[u8]) -> Copy {
        let (item, version) = (state.get(key).cloned(), state.version_of(key));
        let seen = if item.is_some() { Seen::Present(version) } else { Seen::Absent(version) };
        Copy { seen, as_of: state.last(), item }
    }

    /// From the answer to `Command::Items`. The error is the answer for the client.
    pub(super) fn all_of(reply: &Reply) -> Result<Vec<Copy>, Reply> {
        if reply.weight_bytes() > MAX_COPIED_BYTES {
            return Err(too_large(MAX_COPIED_BYTES));
        }
        let time = |reply: &Reply| match reply {
            Reply::Int(time) => Some(Timestamp(time.unsigned_abs())),
            _ => None,
        };
        let one = |reply: &Reply| {
            let Reply::Array(parts) = reply else { return None };
            let [version, deletion, as_of, content] = &parts[..] else { return None };
            let item = match content {
                Reply::Bulk(bytes) => Some(decode_item(bytes).ok()?),
                _ => None,
            };
            let seen = time(version).map_or(Seen::Absent(time(deletion)?), Seen::Present);
            Some(Copy { seen, as_of: time(as_of)?, item })
        };
        let all = if let Reply::Array(all) = reply { all.iter().map(one).collect() } else { None };
        all.ok_or_else(|| Reply::error("ERR internal error: a shard returned malformed values for a cross-shard command; nothing was applied: retry, and report this as a bug"))
    }

    /// The condition that the key is still like this.
    pub(super) fn watch(&self, key: &Bytes) -> Watch {
        let version = if let Seen::Present(version) = self.seen { Some(version) } else { None };
        Watch { key: key.clone(), version, as_of: self.as_of }
    }
}

/// The transaction of these messages and writes, each of which is of one key.
pub(super) fn transaction(watches: Vec<Watch>, steps: impl IntoIterator<Item = Step>) -> Command {
    let command = |step| match step {
        Step::Write(write) => Some(Command::Write { slot: slot_of(keys_of(&write).first()?), write }),
        Step::Publish(message) => Some(Command::ToSubscribers(ToSubscribers::Publish(message))),
        Step::Read(_) => None,
    };
    Command::Transaction { watches, commands: steps.into_iter().filter_map(command).collect() }
}
