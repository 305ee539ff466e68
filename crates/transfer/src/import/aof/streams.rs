//! Replays the forms of stream commands that Redis logs and that a node does not accept.
//!
//! * An approximate trim is logged as an exact one, but keeps its `LIMIT`, which no longer applies.
//! * `IDMP` names the producer of an entry. Redis also logs a duplicate, which added nothing: only
//!   then is the ID still `*`.

use super::numbers;
use super::replay::FROZEN;
use proto::ops::{StreamWrite, Write};
use quartet_client::Bytes;
use storage::state::{Collection, ShardState, Stream};

/// A logged XADD or XTRIM.
pub(crate) struct Trimming {
    /// The command without the options that a node rejects.
    pub(crate) command: Vec<Bytes>,
    /// Whether it is from an idempotent producer.
    pub(crate) has_producer: bool,
}

impl Trimming {
    /// Splits the options of a command. `command` has at least a name and a key.
    pub(crate) fn of(command: &[Bytes]) -> Trimming {
        let (head, mut rest) = command.split_at(2);
        let mut logged = Trimming { command: head.to_vec(), has_producer: false };
        while let [option, after @ ..] = rest {
            let (length, is_kept) = match &option.to_ascii_lowercase()[..] {
                b"nomkstream" | b"keepref" | b"delref" | b"acked" => (1, true),
                b"maxlen" | b"minid" if matches!(after, [sign, _, ..] if sign == "=" || sign == "~") => {
                    (3, true)
                }
                b"maxlen" | b"minid" => (2, true),
                b"limit" => (2, false),
                word @ (b"idmp" | b"idmpauto") => {
                    logged.has_producer = true;
                    (if word == b"idmp" { 3 } else { 2 }, false)
                }
                _ => break,
            };
            let Some(words) = rest.split_off(..length) else { break };
            if is_kept {
                logged.command.extend(words.iter().map(numbers::id));
            }
        }
        logged.command.extend(rest.split_off_first().map(numbers::id));
        logged.command.extend_from_slice(rest);
        logged
    }
}

fn edit(state: &mut ShardState, key: &[u8], change: impl FnOnce(&mut Stream)) {
    if state.get(key).is_some_and(|item| Stream::of(&item.value.open()).is_some()) {
        state.edit(key, FROZEN, |value| (Stream::of_mut(value).map(change), true));
    }
}

/// After a write that sets them, limits the entries that a group has read to those that were added,
/// as Redis 8 does.
pub(super) fn cap_entries_read(state: &mut ShardState, write: &Write) {
    let (key, only) = match write {
        Write::Stream(
            StreamWrite::CreateGroup { key, group, .. } | StreamWrite::SetGroup { key, group, .. },
        ) => (key, Some(group)),
        Write::Stream(StreamWrite::LegacySetId { key, .. }) => (key, None),
        _ => return,
    };
    edit(state, key, |stream| {
        let added = stream.counters().added;
        let all = || stream.groups().map(|group| group.name().to_bytes()).collect();
        for name in only.map_or_else(all, |name| vec![name.clone()]) {
            stream.edit_group(&name, |group| group.read = group.read.map(|read| read.min(added)));
        }
    });
}
