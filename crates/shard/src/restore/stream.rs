//! Builds the stream of a RESTORE payload.
//!
//! Ordinary commands cannot set the times of consumers, or make a deleted entry pending. So the
//! stream is built here, with the checks that those commands would make.

use super::{Rejected, within};
use crate::limits::MAX_RESTORED_STREAM_BYTES;
use bytes::Bytes;
use proto::commands::SizeLimit;
use proto::hlc::Timestamp;
use proto::limits::{MAX_KEY_BYTES, MAX_VALUE_BYTES};
use proto::values::stream_id::StreamId;
use rdb::Damaged;
use storage::state::{Blob, Collection, Entry, Group, Item, Stream, encode_item};

/// An upper bound for the encoding of an entry, group, consumer or pending entry, without names.
const PART_BYTES: usize = 48;
/// Replies show counters as signed numbers.
const MAX_COUNTER: u64 = i64::MAX.unsigned_abs();

/// A stream while its payload is being read.
#[derive(Debug, Default)]
pub(crate) struct RestoredStream {
    stream: Stream,
    pub(crate) counters: Option<rdb::Counters>,
    /// A payload is compressed, so its size says little about that of the stream.
    bytes: usize,
}

fn require(holds: bool, otherwise: &str) -> Result<(), Damaged> {
    if holds { Ok(()) } else { Err(Damaged(otherwise.to_owned())) }
}

impl RestoredStream {
    fn count(&mut self, bytes: usize) -> Result<(), Rejected> {
        self.bytes += PART_BYTES + bytes;
        within(self.bytes <= MAX_RESTORED_STREAM_BYTES, SizeLimit::RestoredValue)
    }

    pub(crate) fn add_entry(&mut self, id: StreamId, pieces: &[Bytes]) -> Result<(), Rejected> {
        let bytes = pieces.iter().map(|piece| piece.len() + 4).sum();
        within(bytes <= MAX_VALUE_BYTES, SizeLimit::StreamEntry)?;
        require(id > self.stream.counters().last, "the entries of the stream are out of order")?;
        self.count(bytes)?;
        self.stream.add(Entry::new(
            id,
            pieces.as_chunks::<2>().0.iter().map(|[name, value]| (&name[..], &value[..])),
        ));
        Ok(())
    }

    pub(crate) fn add_group(&mut self, mut read: rdb::Group) -> Result<(), Rejected> {
        within(read.name.len() <= MAX_KEY_BYTES, SizeLimit::ConsumerName)?;
        require(self.stream.group(&read.name).is_none(), "two consumer groups have the same name")?;
        self.count(read.name.len())?;
        // The format of Redis 6 has no counters, so they are derived from the remaining entries.
        let has_no_counters = matches!(self.counters, Some(rdb::Counters { more: None, .. }));
        let delivered = || read.last.next().map_or(self.stream.len(), |next| self.stream.place(next)) as u64;
        let entries_read = read.read.or_else(|| has_no_counters.then(delivered));
        let mut group = Group::new(Blob::from(&read.name[..]), read.last, entries_read);
        for entry in read.take_released() {
            self.count(read.name.len())?;
            group.release(entry.id, entry.deliveries.min(MAX_COUNTER));
        }
        for rdb::Consumer { name, seen_ms, active_ms, pending } in read.consumers {
            within(name.len() <= MAX_KEY_BYTES, SizeLimit::ConsumerName)?;
            require(group.consumer(&name).is_none(), "two consumers have the same name")?;
            self.count(read.name.len() + name.len())?;
            if let Some(active_ms) = active_ms {
                group.touch_consumer(&name, active_ms, true);
            }
            group.touch_consumer(&name, seen_ms, false);
            for entry in pending {
                self.count(read.name.len() + name.len())?;
                group.deliver(entry.id, &name, entry.delivered_ms, entry.deliveries.min(MAX_COUNTER));
            }
        }
        self.stream.add_group(group);
        Ok(())
    }

    /// The item for `KeyWrite::Restore`. It has no key, which every record would repeat.
    pub(crate) fn encode(mut self) -> Result<Bytes, Damaged> {
        let mut counters = self.stream.counters();
        if let Some(rdb::Counters { last, more }) = self.counters {
            require(last >= counters.last, "the last ID of the stream is below its last entry")?;
            counters.last = last;
            if let Some((added, newest_deleted)) = more {
                let is_possible = (counters.added..=MAX_COUNTER).contains(&added);
                require(is_possible, "the count of added entries does not match the stream")?;
                counters.added = added;
                counters.newest_deleted = newest_deleted;
            }
        }
        self.stream.set_counters(counters);
        Ok(encode_item(&[], &Item::new(self.stream.into_value(), Timestamp::ZERO, None)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stream_that_commands_could_not_make_is_rejected() {
        let id = |ms| StreamId { ms, number: 0 };
        let pieces = [Bytes::from("f"), Bytes::from("v")];
        let with_entry = || {
            let mut stream = RestoredStream::default();
            stream.add_entry(id(5), &pieces).unwrap();
            stream
        };
        assert!(with_entry().add_entry(id(5), &pieces).is_err());
        assert!(RestoredStream::default().add_entry(StreamId::ZERO, &pieces).is_err());
        assert!(with_entry().add_entry(id(6), &["f".into(), vec![0; MAX_VALUE_BYTES].into()]).is_err());
        let mut full = RestoredStream { bytes: MAX_RESTORED_STREAM_BYTES, ..with_entry() };
        assert!(full.add_entry(id(6), &pieces).is_err());

        for (last, added, is_valid) in [(5, 1, true), (4, 1, false), (5, 0, false), (5, u64::MAX, false)] {
            let counters = Some(rdb::Counters { last: id(last), more: Some((added, StreamId::ZERO)) });
            let encoded = RestoredStream { counters, ..with_entry() }.encode();
            assert_eq!(encoded.is_ok(), is_valid, "{last} {added}");
        }

        let group = |name: Bytes, consumers| rdb::Group { name, last: id(5), read: None, consumers };
        let mut stream = with_entry();
        stream.add_group(group("g".into(), vec![])).unwrap();
        assert!(stream.add_group(group("g".into(), vec![])).is_err());
        assert!(stream.add_group(group("h".into(), vec![rdb::Consumer::default(); 2])).is_err());
        assert!(stream.add_group(group(vec![0; MAX_KEY_BYTES + 1].into(), vec![])).is_err());
    }
}
