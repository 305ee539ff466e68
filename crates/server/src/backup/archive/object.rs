//! One object of an archive: the next Raft entries of all shards.
//!
//! ```text
//! | "QARC" | version u8 | `Object` in postcard | XXH3-128 of all that, le |
//! ```
//!
//! Each shard is compressed by itself, so that a restore needs only one shard's entries at a time.

use bytes::{BufMut, Bytes};
use proto::hlc::Timestamp;
use proto::ids::{LogIndex, ShardId};
use proto::status::archive::LogPage;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::Range;
use xxhash_rust::xxh3::xxh3_128;

const MAGIC: &[u8] = b"QARC";
const VERSION: u8 = 1;
/// LZ4 cannot expand its input by more than this factor.
const MAX_EXPANSION: usize = 255;

/// The content of an object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Object {
    /// The ID of the cluster.
    pub cluster: String,
    /// The lowest safe time of a shard after its entries.
    pub restorable: Timestamp,
    /// When the shards applied flushes.
    pub flushes: Vec<Timestamp>,
    /// New replica counts, settings and users in JSON, each with the times between which they have
    /// changed.
    pub(super) metadata: Vec<(Range<Timestamp>, String)>,
    pub(super) sections: Vec<Section>,
}

/// Consecutive Raft entries of one shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Section {
    pub(super) shard: ShardId,
    pub(super) first: LogIndex,
    pub(super) count: u64,
    plain_bytes: u64,
    /// An LZ4 block of the entries, each with its length as a `u32 le`.
    compressed: Bytes,
}

impl Section {
    /// The data of its entries; `None` if it is malformed.
    pub(super) fn entries(&self) -> Option<Vec<Bytes>> {
        let size = usize::try_from(self.plain_bytes)
            .ok()
            .filter(|size| *size / MAX_EXPANSION <= self.compressed.len())?;
        let mut plain = vec![0; size];
        lz4_flex::block::decompress_into(&self.compressed, &mut plain)
            .ok()
            .filter(|written| *written == size)?;
        let plain = Bytes::from(plain);
        let mut entries = Vec::new();
        let mut rest = &plain[..];
        while let Some((length, after)) = rest.split_first_chunk() {
            let data;
            (data, rest) = after.split_at_checked(u32::from_le_bytes(*length) as usize)?;
            entries.push(plain.slice_ref(data));
        }
        (rest.is_empty() && entries.len() as u64 == self.count).then_some(entries)
    }
}

impl Object {
    /// Checks and decodes the bytes of an object.
    ///
    /// # Errors
    /// Why they are none.
    pub fn decode(bytes: &[u8]) -> Result<Object, &'static str> {
        let (checked, checksum) = bytes.split_last_chunk().ok_or("it is truncated")?;
        match checked.strip_prefix(MAGIC) {
            Some([version, ..]) if *version > VERSION => {
                Err("its format is newer than this version supports; upgrade Quartet")
            }
            _ if xxh3_128(checked) != u128::from_le_bytes(*checksum) => Err("it does not match its checksum"),
            Some([VERSION, content @ ..]) => {
                postcard::from_bytes(content).map_err(|_| "it cannot be decoded")
            }
            _ => Err("it is no object of an archive"),
        }
    }

    /// Whether the entries of all shards can be decompressed.
    pub fn has_valid_sections(&self) -> bool {
        self.sections.iter().all(|section| section.entries().is_some())
    }

    /// Its bytes.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = [MAGIC, &[VERSION]].concat();
        postcard::to_extend(self, &mut bytes).expect("encoding to memory cannot fail");
        bytes.put_u128_le(xxh3_128(&bytes));
        bytes
    }
}

/// Collects the content of the next object.
#[derive(Debug, Default)]
pub struct ObjectBuilder {
    /// By shard: the index of its first entry, their number, and the entries with their lengths.
    shards: BTreeMap<ShardId, (LogIndex, u64, Vec<u8>)>,
    flushes: Vec<Timestamp>,
    metadata: Vec<(Range<Timestamp>, String)>,
    bytes: usize,
}

impl ObjectBuilder {
    /// The size of its entries.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds the next entries of a shard.
    ///
    /// # Panics
    /// If they do not follow those that it has.
    pub fn add(&mut self, shard: ShardId, page: &LogPage) {
        if page.entries.is_empty() {
            return;
        }
        let first = LogIndex(page.end.index.0 + 1 - page.entries.len() as u64);
        let (start, count, plain) = self.shards.entry(shard).or_insert((first, 0, Vec::new()));
        assert_eq!(start.0 + *count, first.0, "the entries of a shard are not consecutive");
        for data in &page.entries {
            plain.put_u32_le(u32::try_from(data.len()).expect("an entry fits into a frame"));
            plain.extend_from_slice(data);
            self.bytes += size_of::<u32>() + data.len();
        }
        *count += page.entries.len() as u64;
        self.flushes.extend(&page.flushes);
    }

    /// Adds the cluster metadata that has changed between these times.
    pub fn add_metadata(&mut self, between: Range<Timestamp>, json: String) {
        self.metadata.push((between, json));
    }

    /// Compresses the entries.
    pub fn finish(self, cluster: String, restorable: Timestamp) -> Object {
        let section = |(shard, (first, count, plain)): (ShardId, (LogIndex, u64, Vec<u8>))| {
            let compressed = lz4_flex::block::compress(&plain).into();
            Section { shard, first, count, plain_bytes: plain.len() as u64, compressed }
        };
        let sections = self.shards.into_iter().map(section).collect();
        Object { cluster, restorable, flushes: self.flushes, metadata: self.metadata, sections }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::status::archive::LogPosition;

    #[test]
    fn an_object_keeps_its_entries_and_no_changed_byte_goes_unnoticed() {
        let mut builder = ObjectBuilder::default();
        let entries = ["first", "", "third"].map(Bytes::from).to_vec();
        let end = LogPosition { index: LogIndex(9), last: Timestamp(5) };
        builder.add(
            ShardId(3),
            &LogPage { entries: entries.clone(), end, safe_time: end.last, flushes: vec![end.last] },
        );
        let bytes = builder.finish("cluster".to_owned(), Timestamp(4)).encode();
        let object = Object::decode(&bytes).unwrap();
        assert_eq!((object.sections[0].first, object.sections[0].entries()), (LogIndex(7), Some(entries)));
        for at in 0..bytes.len() {
            let mut changed = bytes.clone();
            changed[at] ^= 2;
            assert!(Object::decode(&changed).is_err() && Object::decode(&bytes[..at]).is_err(), "{at}");
        }
    }
}
