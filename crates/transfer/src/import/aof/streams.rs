//! Replays the forms of stream commands that Redis logs and that a node does not accept.
//!
//! * An approximate trim is logged as an exact one, but keeps its `LIMIT`, which no longer applies.
//! * `DELREF` and `ACKED` make a trim depend on the consumer groups.
//! * `IDMP` names the producer of an entry. Redis also logs a duplicate, which added nothing: only
//!   then is the ID still `*`.
//! * `XNACK` releases pending entries. As from an RDB file, they get a consumer with an empty name.

use super::numbers;
use super::replay::{FROZEN, is, number};
use proto::ops::{References, StreamWrite, TrimStrategy, Write};
use proto::stream_id::StreamId;
use quartet_client::Bytes;
use storage::state::{Collection, Group, ShardState, Stream};

/// A logged XADD or XTRIM.
pub(crate) struct Trimming {
    /// The command without the options that a node rejects.
    pub(crate) command: Vec<Bytes>,
    /// What the consumer groups mean for the trim.
    pub(crate) references: References,
    /// Whether it is from an idempotent producer.
    pub(crate) has_producer: bool,
}

impl Trimming {
    /// Splits the options of a command. `command` has at least a name and a key.
    pub(crate) fn of(command: &[Bytes]) -> Trimming {
        let (head, mut rest) = command.split_at(2);
        let mut logged =
            Trimming { command: head.to_vec(), references: References::Keep, has_producer: false };
        while let [option, after @ ..] = rest {
            let (length, is_kept) = match &option.to_ascii_lowercase()[..] {
                b"nomkstream" => (1, true),
                b"maxlen" | b"minid" if matches!(after, [sign, _, ..] if sign == "=" || sign == "~") => {
                    (3, true)
                }
                b"maxlen" | b"minid" => (2, true),
                b"limit" => (2, false),
                b"keepref" => (1, false),
                word @ (b"delref" | b"acked") => {
                    logged.references =
                        if word == b"acked" { References::Respect } else { References::Delete };
                    (1, false)
                }
                word @ (b"idmp" | b"idmpauto") => {
                    logged.has_producer = true;
                    (if word == b"idmp" { 3 } else { 2 }, false)
                }
                _ => break,
            };
            let Some(words) = rest.split_off(..length) else { break };
            logged.command.extend(words.iter().filter(|_| is_kept).map(numbers::id));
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
        Write::Stream(StreamWrite::SetId { key, .. }) => (key, None),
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

/// Trims with `DELREF` or `ACKED`. The latter passes over the entries that a group still needs.
pub(super) fn trim(state: &mut ShardState, key: &[u8], kept: TrimStrategy, references: References) {
    edit(state, key, |stream| {
        let (counters, mut at) = (stream.counters(), 0);
        let names: Vec<_> = stream.groups().map(Group::name).cloned().collect();
        while let Some(id) = stream.at(at).map(|entry| entry.id) {
            let is_done = match kept {
                TrimStrategy::Newest(length) => stream.len() as u64 <= length,
                TrimStrategy::From(first) => id >= first,
            };
            let respects = references == References::Respect;
            // No later entry was delivered to that group either.
            if is_done || respects && stream.groups().any(|group| group.last < id) {
                break;
            }
            if respects && stream.groups().any(|group| group.pending_entry(id).is_some()) {
                at += 1;
                continue;
            }
            for name in &names {
                stream.edit_group(name.as_slice(), |group| group.remove_pending(id));
            }
            stream.remove(id);
        }
        // A trim does not count as a deletion.
        stream.set_counters(counters);
    });
}

/// `XNACK key group SILENT|FAIL|FATAL IDS count id… [RETRYCOUNT count] [FORCE]`
pub(super) fn release(state: &mut ShardState, arguments: &[Bytes]) -> Result<(), String> {
    let malformed = || "syntax error".to_owned();
    let [key, name, mode, options @ ..] = arguments else { return Err(malformed()) };
    let deliveries: fn(u64) -> u64 = match &mode.to_ascii_lowercase()[..] {
        b"silent" => |times| times.saturating_sub(1),
        b"fail" => |times| times,
        b"fatal" => |_| i64::MAX.unsigned_abs(),
        _ => return Err(malformed()),
    };
    let (mut rest, mut ids, mut retry_count, mut is_forced) = (options, Vec::new(), None, false);
    while let Some(option) = rest.split_off_first() {
        if is(option, "force") {
            is_forced = true;
            continue;
        }
        let count = number(rest.split_off_first().ok_or_else(malformed)?)?;
        if is(option, "retrycount") {
            retry_count = Some(count);
        } else if is(option, "ids") {
            let words = usize::try_from(count).ok().and_then(|count| rest.split_off(..count));
            let parsed = words.and_then(|words| words.iter().map(|id| StreamId::parse(id, 0)).collect());
            ids = parsed.ok_or_else(malformed)?;
        } else {
            return Err(malformed());
        }
    }
    let stream = state.get(key).and_then(|item| Stream::of(item.value.outside_page()?));
    stream.and_then(|stream| stream.group(name)).ok_or("the stream or its group is missing")?;
    edit(state, key, |stream| {
        for id in ids {
            let may_create = is_forced && stream.get(id).is_some();
            stream.edit_group(name, |group| {
                let before = group.pending_entry(id).map(|given| given.times).or(may_create.then_some(0));
                if let Some(before) = before {
                    group.touch_consumer(b"", 0, false);
                    group.deliver(id, b"", 0, retry_count.unwrap_or(deliveries(before)));
                }
            });
        }
    });
    Ok(())
}
