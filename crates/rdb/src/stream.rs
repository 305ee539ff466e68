//! Reads the entries and consumer groups of a stream.
//!
//! Entries are stored in nodes: the ID of the first entry, and a listpack. The listpack starts with
//! the counts of live and deleted entries and the first entry's field names. Entries with the same
//! field names store only their values.

use crate::input::{Input, Text};
use crate::packed::{Encoding, Packed};
use crate::{Damaged, Elements};
use bytes::Bytes;
use proto::limits::{MAX_IMPORT_PACKED_BYTES, MAX_VALUE_BYTES};
use proto::values::stream_id::StreamId;
use std::collections::BTreeMap;
use std::io::BufRead;

/// The ID of a stream's entry, as raw bytes.
const ID_BYTES: usize = 16;
/// The entry was deleted.
const FLAG_DELETED: u64 = 1;
/// It has the fields of the first one.
const FLAG_SAME_FIELDS: u64 = 2;

/// The versions of the stream encoding. Each extends the previous one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum StreamVersion {
    /// Redis 5.
    First,
    /// Redis 7.0.
    Second,
    /// Redis 7.2 and Valkey.
    Third,
    /// Redis 8.6: idempotent producers.
    Fourth,
    /// Redis 8.8: pending entries that `XNACK` has released.
    Fifth,
}

/// The metadata of a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Counters {
    /// The last ID that an entry had.
    pub last: StreamId,
    /// How many entries there ever were, and the highest ID that was deleted. Redis has these since
    /// 7.0.
    pub more: Option<(u64, StreamId)>,
}

/// A consumer group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Group {
    /// Its name.
    pub name: Bytes,
    /// The last ID that was delivered to it.
    pub last: StreamId,
    /// How many entries it has read, if that is known.
    pub read: Option<u64>,
    /// Its consumers. Entries that `XNACK` has released belong to one with an empty name, and have
    /// the delivery time 0. That is how `XINFO` shows them, and how older formats can store them.
    pub consumers: Vec<Consumer>,
}

impl Group {
    /// Removes the released entries from the consumer with an empty name, and that consumer if it
    /// exists only for them.
    pub fn take_released(&mut self) -> Vec<Pending> {
        let Some(at) = self.consumers.iter().position(|consumer| consumer.name.is_empty()) else {
            return Vec::new();
        };
        let unnamed = &mut self.consumers[at];
        let released: Vec<Pending> = unnamed.pending.extract_if(.., |it| it.delivered_ms == 0).collect();
        if !released.is_empty() && unnamed.pending.is_empty() && unnamed.seen_ms == 0 {
            self.consumers.remove(at);
        }
        released
    }

    /// The reverse of [`Group::take_released`].
    pub fn add_released(&mut self, released: Vec<Pending>) {
        match self.consumers.iter_mut().find(|consumer| consumer.name.is_empty()) {
            Some(unnamed) => unnamed.pending.extend(released),
            None if released.is_empty() => {}
            None => self.consumers.push(Consumer { pending: released, ..Consumer::default() }),
        }
    }
}

/// A consumer of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Consumer {
    /// Its name.
    pub name: Bytes,
    /// When it last asked for entries, in milliseconds since the Unix epoch.
    pub seen_ms: u64,
    /// When it last received entries.
    pub active_ms: Option<u64>,
    /// The entries that it has to acknowledge. They may have been deleted from the stream.
    pub pending: Vec<Pending>,
}

/// An entry that a consumer has to acknowledge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pending {
    /// Its ID.
    pub id: StreamId,
    /// When it was delivered last, in milliseconds since the Unix epoch.
    pub delivered_ms: u64,
    /// How often it was delivered.
    pub deliveries: u64,
}

pub(super) fn read<R: BufRead, E: Elements>(
    input: &mut Input<R>,
    form: StreamVersion,
    to: &mut E,
) -> Result<(), E::Error> {
    for _ in 0..input.number()? {
        let first = input.string(ID_BYTES)?;
        match (first, input.string(MAX_IMPORT_PACKED_BYTES)?) {
            (Text::Whole(first), Text::Whole(node)) => {
                let damaged = || input.damaged("the entries of a stream have an unknown encoding");
                for (id, pieces) in entries(&first, &node).ok_or_else(damaged)? {
                    to.add_entry(id, pieces)?;
                }
            }
            (_, Text::TooLong(bytes)) => to.skip_packed(bytes)?,
            _ => return Err(input.damaged("a stream ID has an unknown encoding").into()),
        }
    }
    // How many entries there are.
    input.number()?;
    let last = id(input)?;
    let more = if form >= StreamVersion::Second {
        let _first = id(input)?;
        let newest_deleted = id(input)?;
        Some((input.number()?, newest_deleted))
    } else {
        None
    };
    to.end_entries(Counters { last, more });
    for _ in 0..input.number()? {
        to.add_group(group(input, form)?)?;
    }
    if form >= StreamVersion::Fourth && skip_producers(input)? {
        to.skip_producers()?;
    }
    Ok(())
}

/// The entries of a node that were not deleted.
fn entries(first: &[u8], node: &[u8]) -> Option<Vec<(StreamId, Vec<Bytes>)>> {
    let (ms, number) = first.split_at_checked(8)?;
    let first = (u64::from_be_bytes(ms.try_into().ok()?), u64::from_be_bytes(number.try_into().ok()?));
    let mut packed = Packed::new(Encoding::Listpack, node)?;
    let mut next = || packed.next().ok().flatten();
    let count = |bytes: Bytes| std::str::from_utf8(&bytes).ok()?.parse::<i64>().ok();
    let all = count(next()?)?.checked_add(count(next()?)?)?;
    let names = (0..count(next()?)?).map(|_| next()).collect::<Option<Vec<Bytes>>>()?;
    next()?;
    let mut entries = Vec::new();
    for _ in 0..all {
        let flags = count(next()?)? as u64;
        let ms = count(next()?)? as u64;
        let number = count(next()?)? as u64;
        let pieces = if flags & FLAG_SAME_FIELDS == 0 {
            (0..count(next()?)?.checked_mul(2)?).map(|_| next()).collect::<Option<Vec<_>>>()?
        } else {
            let with_value = |name: &Bytes| Some([name.clone(), next()?]);
            names.iter().map(with_value).collect::<Option<Vec<_>>>()?.concat()
        };
        if pieces.is_empty() {
            return None;
        }
        // How many parts it had.
        next()?;
        if flags & FLAG_DELETED == 0 {
            let id = StreamId { ms: first.0.wrapping_add(ms), number: first.1.wrapping_add(number) };
            entries.push((id, pieces));
        }
    }
    Some(entries)
}

fn group<R: BufRead>(input: &mut Input<R>, form: StreamVersion) -> Result<Group, Damaged> {
    let group_name = name(input)?;
    let last = id(input)?;
    let read = if form >= StreamVersion::Second { Some(input.number()?) } else { None };
    let mut unowned = BTreeMap::new();
    for _ in 0..input.number()? {
        let id = raw_id(input)?;
        let delivered_ms = time(input)?.unwrap_or(0);
        unowned.insert(id, Pending { id, delivered_ms, deliveries: input.number()? });
    }
    let mut consumers = Vec::new();
    for _ in 0..input.number()? {
        let name = name(input)?;
        let seen_ms = time(input)?.unwrap_or(0);
        // Redis makes the same assumption for the earlier forms.
        let active_ms = if form >= StreamVersion::Third { time(input)? } else { Some(seen_ms) };
        consumers.push(Consumer { name, seen_ms, active_ms, pending: owned(input, &mut unowned)? });
    }
    // An unknown number of entries that were read is -1.
    let read = read.filter(|read| i64::try_from(*read).is_ok());
    let mut group = Group { name: group_name, last, read, consumers };
    if form >= StreamVersion::Fifth {
        group.add_released(owned(input, &mut unowned)?);
    }
    if !unowned.is_empty() {
        return Err(input.damaged("a pending entry belongs to no consumer"));
    }
    Ok(group)
}

/// Reads the IDs of one consumer, and takes their entries out of the group's pending list.
fn owned<R: BufRead>(
    input: &mut Input<R>,
    unowned: &mut BTreeMap<StreamId, Pending>,
) -> Result<Vec<Pending>, Damaged> {
    let mut own = Vec::new();
    for _ in 0..input.number()? {
        let pending = unowned.remove(&raw_id(input)?);
        own.push(pending.ok_or_else(|| input.damaged("a consumer has an entry that is not pending"))?);
    }
    Ok(own)
}

/// Skips the state of `XADD IDMP`. Returns whether it has any records.
fn skip_producers<R: BufRead>(input: &mut Input<R>) -> Result<bool, Damaged> {
    let _duration = input.number()?;
    let _most_records = input.number()?;
    let mut has_records = false;
    for _ in 0..input.number()? {
        input.skip_string()?;
        for _ in 0..input.number()? {
            input.skip_string()?;
            id(input)?;
            has_records = true;
        }
    }
    let _added = input.number()?;
    let _duplicates = input.number()?;
    Ok(has_records)
}

/// Milliseconds since the Unix epoch, or -1 for never.
fn time<R: BufRead>(input: &mut Input<R>) -> Result<Option<u64>, Damaged> {
    Ok(u64::try_from(i64::from_le_bytes(input.array()?)).ok())
}

fn name<R: BufRead>(input: &mut Input<R>) -> Result<Bytes, Damaged> {
    match input.string(MAX_VALUE_BYTES)? {
        Text::Whole(name) => Ok(name),
        Text::TooLong(_) => Err(input.damaged("a group or consumer name is too long")),
    }
}

fn id<R: BufRead>(input: &mut Input<R>) -> Result<StreamId, Damaged> {
    Ok(StreamId { ms: input.number()?, number: input.number()? })
}

fn raw_id<R: BufRead>(input: &mut Input<R>) -> Result<StreamId, Damaged> {
    Ok(StreamId { ms: u64::from_be_bytes(input.array()?), number: u64::from_be_bytes(input.array()?) })
}
