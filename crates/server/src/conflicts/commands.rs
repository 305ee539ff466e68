//! The Redis commands that repeat a record's writes, or restore its value.
//!
//! They are complete, and name the key as a client does in the key's database. The commands for a
//! collection add its elements to whatever the key holds, and set no expiry of the key.

use bytes::Bytes;
use proto::limits::{MAX_LARGE_VALUE_BYTES, MAX_VALUE_BYTES};
use proto::ops::{
    BitmapWrite, End, HashWrite, JsonChange, JsonEdit, JsonWrite, KeyWrite, ListWrite, SetExpiry, SetWrite,
    SortedSetWrite, StringWrite, Write,
};
use proto::request::conflict_record::{ConflictRecord, Loss};
use proto::values::database::plain;
use proto::values::reply::Reply;
use shard::dump;
use storage::state::{TextRef, Value, decode_item};

/// A command of a restored collection ends after this many arguments or bytes.
const COMMAND_ARGUMENTS: usize = 1_000;
const COMMAND_BYTES: usize = 1024 * 1024;

/// A command's name and arguments.
pub(crate) type Words = Vec<Bytes>;

/// The commands of a record; `None` if it has a write or value that no tentative write can have.
pub(crate) fn of(record: &ConflictRecord) -> Option<Vec<Words>> {
    let without_key = match &record.loss {
        Loss::Superseded(writes, _) | Loss::Expired(writes) | Loss::Duplicate(writes) => {
            writes.iter().map(repeating).collect::<Option<_>>()?
        }
        Loss::LateExpiry(item) | Loss::NotRestored(item) | Loss::ExpiredValue { item, .. } => {
            restoring(item)?
        }
    };
    let key = Bytes::copy_from_slice(plain(&record.key));
    let with_key = |(name, arguments): Command| [vec![name.into(), key.clone()], arguments].concat();
    Some(without_key.into_iter().map(with_key).collect())
}

/// A name, and the arguments after the key.
type Command = (&'static str, Words);

fn text(value: impl ToString) -> Bytes {
    value.to_string().into()
}

fn repeating(write: &Write) -> Option<Command> {
    Some(match write {
        Write::String(StringWrite::Set { value, expiry, .. } | StringWrite::Put { value, expiry, .. }) => {
            match expiry {
                SetExpiry::AtMs(at_ms) => ("SET", vec![value.clone(), text("PXAT"), text(at_ms)]),
                _ => ("SET", vec![value.clone()]),
            }
        }
        Write::String(StringWrite::GetEx { .. }) => (
            "GETEX",
            write.deadline_ms().map_or(vec![text("PERSIST")], |at_ms| vec![text("PXAT"), text(at_ms)]),
        ),
        Write::String(StringWrite::Append { value, .. }) => ("APPEND", vec![value.clone()]),
        Write::String(StringWrite::IncrBy { delta, .. }) => ("INCRBY", vec![text(delta)]),
        Write::String(StringWrite::IncrByFloat { delta, .. }) => ("INCRBYFLOAT", vec![delta.clone()]),
        Write::Key(KeyWrite::Del { .. } | KeyWrite::Delete { .. }) => ("DEL", Vec::new()),
        Write::Key(KeyWrite::ExpireAt { at_ms, condition, .. }) => {
            ("PEXPIREAT", [text(at_ms)].into_iter().chain(condition.nx.then(|| text("NX"))).collect())
        }
        Write::Key(KeyWrite::Persist { .. }) => ("PERSIST", Vec::new()),
        Write::Hash(HashWrite::Set { fields, .. }) => {
            ("HSET", fields.iter().flat_map(|(field, value)| [field.clone(), value.clone()]).collect())
        }
        Write::Hash(HashWrite::Delete { fields, .. }) => ("HDEL", fields.clone()),
        Write::Hash(HashWrite::IncrBy { field, delta, .. }) => ("HINCRBY", vec![field.clone(), text(delta)]),
        Write::Hash(HashWrite::IncrByFloat { field, delta, .. }) => {
            ("HINCRBYFLOAT", vec![field.clone(), delta.clone()])
        }
        Write::Set(SetWrite::Add { members, .. }) => ("SADD", members.clone()),
        Write::Set(SetWrite::Remove { members, .. }) => ("SREM", members.clone()),
        Write::SortedSet(SortedSetWrite::Add { members, options, .. }) => {
            let flags = [("GT", options.gt), ("LT", options.lt), ("INCR", options.incr)];
            let flags = flags.into_iter().filter(|(_, is_set)| *is_set).map(|(flag, _)| text(flag));
            (
                "ZADD",
                flags
                    .chain(members.iter().flat_map(|(it, member)| [score(it.get()), member.clone()]))
                    .collect(),
            )
        }
        Write::SortedSet(SortedSetWrite::Remove { members, .. }) => ("ZREM", members.clone()),
        Write::SortedSet(SortedSetWrite::RemoveRange { range, .. }) => {
            let (name, bounds) = range.removal();
            (name, bounds.into())
        }
        Write::List(ListWrite::Push { values, end, only_if_present: false, .. }) => {
            (if *end == End::Left { "LPUSH" } else { "RPUSH" }, values.clone())
        }
        Write::List(ListWrite::Trim { start, stop, .. }) => ("LTRIM", vec![text(start), text(stop)]),
        Write::Bitmap(BitmapWrite::Set { offset, bit, .. }) => {
            ("SETBIT", vec![text(offset), text(u8::from(*bit))])
        }
        Write::Bitmap(BitmapWrite::HyperLogLogAdd { elements, .. }) => ("PFADD", elements.clone()),
        Write::Json(JsonWrite::Put { value, .. }) => ("JSON.SET", vec![text("$"), value.clone()]),
        Write::Json(JsonWrite::Edit { edit, .. }) => editing(edit)?,
        _ => return None,
    })
}

fn editing(edit @ JsonEdit { path, change, .. }: &JsonEdit) -> Option<Command> {
    let name = match change {
        JsonChange::Set(..) => "JSON.SET",
        JsonChange::Delete => "JSON.DEL",
        JsonChange::Increment(_) => "JSON.NUMINCRBY",
        JsonChange::Concatenate(_) => "JSON.STRAPPEND",
        JsonChange::Append(_) => "JSON.ARRAPPEND",
        _ => return None,
    };
    Some((
        name,
        [&path.text]
            .into_iter()
            .chain(change.values())
            .cloned()
            .chain(edit.is_empty_start().then(|| text("NX")))
            .collect(),
    ))
}

/// The shortest text that parses to the same number.
fn score(score: f64) -> Bytes {
    let text = format!("{score:?}");
    Bytes::copy_from_slice(text.trim_end_matches(".0").as_bytes())
}

/// A long string that is stored in chunks gets its length first, and then those that are not zero.
fn setting(content: TextRef<'_>) -> Vec<Command> {
    let max_bytes = if content.as_slice().is_some() { MAX_LARGE_VALUE_BYTES } else { MAX_VALUE_BYTES };
    if let Some(bytes) = content.to_bytes(max_bytes) {
        return vec![("SET", vec![bytes])];
    }
    let ranges = [(content.len() - 1, &[0][..])].into_iter().chain(content.runs(0..content.len()));
    let ranges = ranges.map(|(at, bytes)| ("SETRANGE", vec![text(at), Bytes::copy_from_slice(bytes)]));
    [("SET", vec![Bytes::new()])].into_iter().chain(ranges).collect()
}

fn restoring(encoded: &Bytes) -> Option<Vec<Command>> {
    let word = Bytes::copy_from_slice;
    Some(match &decode_item(encoded).ok()?.value {
        Value::String(content) => setting(content.view()),
        Value::List(list) => divided("RPUSH", list.iter().map(|element| [word(element.as_slice())])),
        Value::Set(set) => divided("SADD", set.iter().map(|member| [word(member.as_slice())])),
        Value::Hash(hash) => {
            let fields = hash.iter().map(|field| [word(field.name.as_slice()), word(field.value.as_slice())]);
            let expiries = hash.iter().filter_map(|field| {
                let name = field.name.as_slice();
                Some(("HPEXPIREAT", vec![text(hash.expiry_ms(name)?), text("FIELDS"), text(1), word(name)]))
            });
            divided("HSET", fields).into_iter().chain(expiries).collect()
        }
        Value::SortedSet(set) => {
            divided("ZADD", set.iter().map(|it| [score(it.score.get()), word(it.name.as_slice())]))
        }
        Value::Document(document) => vec![("JSON.SET", vec![text("$"), document.view().to_bytes()])],
        // No other command recreates the consumer groups.
        Value::Stream(_) => {
            match dump::dumped(Reply::Array(vec![Reply::Array(vec![Reply::Bulk(encoded.clone())])])) {
                Reply::Bulk(payload) => vec![("RESTORE", vec![text(0), payload])],
                _ => return None,
            }
        }
    })
}

/// Divides elements among commands that are small enough for any node to accept.
fn divided<const N: usize>(name: &'static str, elements: impl Iterator<Item = [Bytes; N]>) -> Vec<Command> {
    let mut commands = Vec::<Command>::new();
    let mut bytes = 0;
    for element in elements {
        let element_bytes = element.iter().map(Bytes::len).sum();
        bytes += element_bytes;
        match commands
            .last_mut()
            .filter(|(_, words)| words.len() < COMMAND_ARGUMENTS && bytes <= COMMAND_BYTES)
        {
            Some((_, words)) => words.extend(element),
            None => {
                commands.push((name, element.into()));
                bytes = element_bytes;
            }
        }
    }
    commands
}
