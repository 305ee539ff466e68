//! The consumer groups and counters of a stream.
//!
//! A group is transferred as its name and a flat list. The list begins with the last ID delivered
//! to the group and the number of entries that it has read, which may be empty. Its consumers
//! follow: the name, the number of pending entries, and for each entry the ID, the delivery time
//! (in milliseconds since 1970) and the delivery count.

use super::{Content, ReadError, field, now_ms, words};
use console::terminal::exit::Failure;
use proto::commands::number::parse_u64;
use proto::values::stream_id::StreamId;
use quartet_client::{Bytes, Reply};
use rdb::{Consumer, Counters, Pending};
use std::collections::BTreeMap;

/// The number of pending entries per request.
const PAGE: usize = 1_000;

/// The name of a group, and its flat list.
pub(crate) type Group = (Bytes, Vec<Bytes>);

/// Sends a command to a server.
type SendCommand<'a> = dyn FnMut(Vec<Bytes>) -> Result<Reply, Failure> + 'a;

fn text(value: impl ToString) -> Bytes {
    Bytes::from(value.to_string())
}

/// Makes the flat list of a group.
pub(crate) fn flat(group: rdb::Group) -> Group {
    let mut flat = vec![text(group.last), group.read.map_or_else(Bytes::new, text)];
    for Consumer { name, pending, .. } in group.consumers {
        flat.extend([name, text(pending.len())]);
        for Pending { id, delivered_ms, deliveries } in pending {
            flat.extend([text(id), text(delivered_ms), text(deliveries)]);
        }
    }
    (group.name, flat)
}

/// The group of a flat list. `None` if the list is malformed.
pub(crate) fn parse((name, flat): &Group) -> Option<rdb::Group> {
    let mut flat = flat.iter();
    let last = StreamId::parse(flat.next()?, 0)?;
    let read = flat.next()?;
    let read = if read.is_empty() { None } else { Some(parse_u64(read)?) };
    let mut consumers = Vec::new();
    while let Some(name) = flat.next() {
        let mut pending = Vec::new();
        for _ in 0..parse_u64(flat.next()?)? {
            let id = StreamId::parse(flat.next()?, 0)?;
            let delivered_ms = parse_u64(flat.next()?)?;
            let deliveries = parse_u64(flat.next()?)?;
            pending.push(Pending { id, delivered_ms, deliveries });
        }
        consumers.push(Consumer { name: name.clone(), pending, ..Consumer::default() });
    }
    Some(rdb::Group { name: name.clone(), last, read, consumers })
}

/// The groups and counters of a stream, as a server reports them.
#[derive(Debug, Default)]
pub(crate) struct State {
    /// The groups, if there are any, and the counters. Empty if the stream has been deleted.
    pub(crate) contents: Vec<Content>,
    /// Whether it has records of `XADD IDMP`, which no command returns.
    pub(crate) has_producers: bool,
}

/// The requests that [`read`] sends for every stream.
pub(crate) fn requests(key: &Bytes) -> [Vec<Bytes>; 2] {
    [words(&[b"XINFO", b"GROUPS", key]), words(&[b"XINFO", b"STREAM", key])]
}

/// Reads the groups and counters of a stream from a server that speaks the Redis protocol. Call it
/// after the entries were read, so that the counters cover them.
pub(crate) fn read(key: &Bytes, send: &mut SendCommand<'_>) -> Result<State, ReadError> {
    let mut groups = Vec::new();
    for group in list(&[b"XINFO", b"GROUPS", key], send)? {
        let name = field(&group, "name").ok_or_else(malformed)?;
        let last = id(&group, "last-delivered-id").ok_or_else(malformed)?;
        let read = count(&group, "entries-read");
        let consumers = consumers(key, &name, send)?;
        groups.push(flat(rdb::Group { name, last, read, consumers }));
    }
    let Some(info) = reply(&[b"XINFO", b"STREAM", key], send)? else { return Ok(State::default()) };
    let last = id(&info, "last-generated-id").ok_or_else(malformed)?;
    let more = count(&info, "entries-added").zip(id(&info, "max-deleted-entry-id"));
    let groups = (!groups.is_empty()).then_some(Content::Groups(groups));
    Ok(State {
        contents: groups.into_iter().chain([Content::Counters(Counters { last, more })]).collect(),
        has_producers: count(&info, "iids-tracked").is_some_and(|records| records > 0),
    })
}

fn consumers(key: &Bytes, group: &Bytes, send: &mut SendCommand<'_>) -> Result<Vec<Consumer>, ReadError> {
    let mut consumers: BTreeMap<Bytes, Vec<Pending>> = BTreeMap::new();
    for consumer in list(&[b"XINFO", b"CONSUMERS", key, group], send)? {
        consumers.insert(field(&consumer, "name").ok_or_else(malformed)?, Vec::new());
    }
    let mut next = Some(StreamId::ZERO);
    while let Some(from) = next {
        let page = list(&[b"XPENDING", key, group, &text(from), b"+", &text(PAGE)], send)?;
        let now_ms = now_ms();
        next = None;
        for entry in &page {
            let Reply::Array(parts) = entry else { return Err(malformed()) };
            let [Reply::Bulk(id), Reply::Bulk(consumer), Reply::Int(idle_ms), Reply::Int(deliveries)] =
                &parts[..]
            else {
                return Err(malformed());
            };
            let id = StreamId::parse(id, 0).ok_or_else(malformed)?;
            // An entry that XNACK has released is idle for -1, and can be claimed at once.
            let delivered_ms = u64::try_from(*idle_ms).map_or(0, |idle_ms| now_ms.saturating_sub(idle_ms));
            let pending = Pending { id, delivered_ms, deliveries: deliveries.unsigned_abs() };
            consumers.entry(consumer.clone()).or_default().push(pending);
            next = if page.len() >= PAGE { id.next() } else { None };
        }
    }
    Ok(consumers
        .into_iter()
        .map(|(name, pending)| Consumer { name, pending, ..Consumer::default() })
        .collect())
}

/// The reply to a command; `None` if the stream or group has been deleted meanwhile.
fn reply(command: &[&[u8]], send: &mut SendCommand<'_>) -> Result<Option<Reply>, ReadError> {
    match send(words(command))? {
        Reply::Error(text) if text.starts_with("ERR no such key") || text.starts_with("NOGROUP") => Ok(None),
        Reply::Error(text) => Err(ReadError::Rejected(text)),
        reply => Ok(Some(reply)),
    }
}

fn list(command: &[&[u8]], send: &mut SendCommand<'_>) -> Result<Vec<Reply>, ReadError> {
    match reply(command, send)? {
        Some(Reply::Array(items)) => Ok(items),
        None | Some(Reply::NilArray) => Ok(Vec::new()),
        Some(_) => Err(malformed()),
    }
}

fn id(map: &Reply, name: &str) -> Option<StreamId> {
    StreamId::parse(&field(map, name)?, 0)
}

fn count(map: &Reply, name: &str) -> Option<u64> {
    parse_u64(&field(map, name)?)
}

fn malformed() -> ReadError {
    ReadError::Rejected("unexpected reply to XINFO or XPENDING".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_is_parsed_from_its_flat_list_unless_that_is_malformed() {
        let list: Vec<Bytes> = "2-0 5 ann 1 1-1 70 2 bob 0".split(' ').map(Bytes::from).collect();
        let group = parse(&("g".into(), list.clone())).expect("it is well formed");
        let pending = Pending { id: StreamId { ms: 1, number: 1 }, delivered_ms: 70, deliveries: 2 };
        assert_eq!(group.consumers[0].pending, [pending]);
        assert_eq!(flat(group), ("g".into(), list.clone()));
        assert_eq!(parse(&("g".into(), list[..6].to_vec())), None, "an entry is truncated");
    }
}
