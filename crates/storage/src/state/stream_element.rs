//! The encoding of a stream.
//!
//! Snapshots and digests treat a stream as a sequence of elements: its counters, then its entries,
//! then each group with its consumers and pending entries.
//!
//! ```text
//! element   | u8 | bytes                          an id: ms u64 le, number u64 le; a name: u32 le n, n bytes
//! counters  | 1  | last id | entries added u64 le | newest deleted id
//!           | 6  | the same | modified at u64 le, not 0
//! entry     | 2  | id | fields and values, each u32 le n, n bytes, as one name
//! group     | 3  | name | last delivered id | entries read u64 le, u64::MAX if unknown
//! consumer  | 4  | group | name | last seen ms u64 le | last active ms u64 le, 0 if never
//! pending   | 5  | group | consumer | id | delivered at ms u64 le | delivery count u64 le
//! released  | 7  | group | id | turn u64 le | delivery count u64 le
//! ```

use super::blob::Blob;
use super::item_decoding::{ItemError, number, piece};
use super::item_encoding::put_piece;
use super::stream::Counters;
use super::stream_entry::{ENTRY_TAG, Entry};
use super::stream_group::{Ownership, PendingEntry};
use bytes::{BufMut, BytesMut};
use proto::hlc::Timestamp;
use proto::values::stream_id::StreamId;
use xxhash_rust::xxh3::xxh3_128;

/// A unit of a stream's encoding in snapshots and digests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum StreamElement {
    Counters(Counters, Timestamp),
    Entry(Entry),
    Group { name: Blob, last: StreamId, read: Option<u64> },
    Consumer { group: Blob, name: Blob, seen_ms: u64, active_ms: Option<u64> },
    PendingEntry { group: Blob, pending: PendingEntry },
}

fn put_id(out: &mut BytesMut, id: StreamId) {
    out.put_u64_le(id.ms);
    out.put_u64_le(id.number);
}

fn take_id(input: &mut &[u8]) -> Result<StreamId, ItemError> {
    Ok(StreamId { ms: number::<8>(input)?, number: number::<8>(input)? })
}

fn take_counters(input: &mut &[u8]) -> Result<Counters, ItemError> {
    Ok(Counters { last: take_id(input)?, added: number::<8>(input)?, newest_deleted: take_id(input)? })
}

impl StreamElement {
    pub(super) fn encode(&self, out: &mut BytesMut) {
        match self {
            StreamElement::Counters(counters, modified_at) => {
                let has_time = *modified_at != Timestamp::ZERO;
                out.put_u8(if has_time { 6 } else { 1 });
                put_id(out, counters.last);
                out.put_u64_le(counters.added);
                put_id(out, counters.newest_deleted);
                if has_time {
                    out.put_u64_le(modified_at.0);
                }
            }
            StreamElement::Entry(entry) => entry.view().encode(out),
            StreamElement::Group { name, last, read } => {
                out.put_u8(3);
                put_piece(out, name.as_slice());
                put_id(out, *last);
                out.put_u64_le(read.unwrap_or(u64::MAX));
            }
            StreamElement::Consumer { group, name, seen_ms, active_ms } => {
                out.put_u8(4);
                put_piece(out, group.as_slice());
                put_piece(out, name.as_slice());
                out.put_u64_le(*seen_ms);
                out.put_u64_le(active_ms.unwrap_or(0));
            }
            StreamElement::PendingEntry { group, pending } => {
                let (Ownership::Consumer { since_ms: number, .. } | Ownership::Released { turn: number }) =
                    pending.ownership;
                out.put_u8(if pending.consumer().is_some() { 5 } else { 7 });
                put_piece(out, group.as_slice());
                if let Some(name) = pending.consumer() {
                    put_piece(out, name.as_slice());
                }
                put_id(out, pending.id);
                out.put_u64_le(number);
                out.put_u64_le(pending.times);
            }
        }
    }

    pub(super) fn decode(input: &mut &[u8]) -> Result<StreamElement, ItemError> {
        let name = |input: &mut &[u8]| piece(input).map(Blob::from);
        Ok(match number::<1>(input)? {
            1 => StreamElement::Counters(take_counters(input)?, Timestamp::ZERO),
            6 => match (take_counters(input)?, number::<8>(input)?) {
                (_, 0) => return Err(ItemError::Flags),
                (counters, modified_at) => StreamElement::Counters(counters, Timestamp(modified_at)),
            },
            tag if tag == u64::from(ENTRY_TAG) => {
                StreamElement::Entry(Entry { id: take_id(input)?, content: Blob::from(piece(input)?) })
            }
            3 => StreamElement::Group {
                name: name(input)?,
                last: take_id(input)?,
                read: Some(number::<8>(input)?).filter(|read| *read != u64::MAX),
            },
            4 => StreamElement::Consumer {
                group: name(input)?,
                name: name(input)?,
                seen_ms: number::<8>(input)?,
                active_ms: Some(number::<8>(input)?).filter(|ms| *ms > 0),
            },
            5 => {
                let group = name(input)?;
                let consumer = name(input)?;
                let id = take_id(input)?;
                let ownership = Ownership::Consumer { name: consumer, since_ms: number::<8>(input)? };
                StreamElement::PendingEntry {
                    group,
                    pending: PendingEntry { id, ownership, times: number::<8>(input)? },
                }
            }
            7 => {
                let group = name(input)?;
                let id = take_id(input)?;
                let ownership = Ownership::Released { turn: number::<8>(input)? };
                StreamElement::PendingEntry {
                    group,
                    pending: PendingEntry { id, ownership, times: number::<8>(input)? },
                }
            }
            _ => return Err(ItemError::Flags),
        })
    }

    pub(super) fn digest(&self) -> u128 {
        let mut bytes = BytesMut::with_capacity(64);
        self.encode(&mut bytes);
        xxh3_128(&bytes)
    }
}
