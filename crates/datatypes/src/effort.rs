//! Cheaply estimates how many elements a read will visit.

use crate::collection::look;
use crate::lists::between;
use crate::sorted_sets::selected_len;
use crate::sorted_sets::unions::members;
use bytes::Bytes;
use proto::ops::{
    BitmapRead, HashRead, ItemPart, KeyRead, KeySpaceRead, ListRead, Read, SelectionRead, SetRead,
    SortedSetRead, StreamRead, StringRead,
};
use storage::state::{Hash, List, ShardState, Stream};

/// The approximate number of elements that `read` visits.
pub fn effort(state: &ShardState, read: &Read) -> usize {
    let combined = |keys: &[Bytes]| keys.iter().map(|key| members(state, key)).sum();
    let fields = |key: &Bytes| look::<Hash>(state, key).ok().flatten().map_or(0, |hash| hash.len());
    let list = |key: &Bytes| look::<List>(state, key).ok().flatten().map_or(0, List::len);
    let entries = |key: &Bytes| look::<Stream>(state, key).ok().flatten().map_or(0, Stream::len);
    let drawn = |count: &Option<i64>| count.map_or(1, i64::unsigned_abs) as usize;
    match read {
        Read::String(read) => match read {
            StringRead::MGet { keys } => keys.len(),
            StringRead::Digest { key } => 1 + state.bytes_of(key).unwrap_or(0) as usize / 1_024,
            StringRead::Lcs { first, second, .. } => {
                let bytes = |key: &Bytes| state.bytes_of(key).unwrap_or(0) as usize;
                bytes(first).saturating_mul(bytes(second)) / 64
            }
            _ => 1,
        },
        Read::Key(read) => match read {
            KeyRead::Exists { keys } | KeyRead::Versions { keys } => keys.len(),
            KeyRead::Items { keys, part: ItemPart::Whole } => {
                keys.iter().map(|key| 1 + state.bytes_of(key).unwrap_or(0) as usize / 64).sum()
            }
            KeyRead::Items { keys, .. } => keys.len(),
            KeyRead::Keys { .. } => state.len(),
            KeyRead::Scan { count, .. }
            | KeyRead::KeysInSlot { count, .. }
            | KeyRead::Database { read: KeySpaceRead::Scan { count, .. }, .. } => *count as usize,
            KeyRead::Database { database, read: KeySpaceRead::Keys { .. } } => state.len_in(*database),
            _ => 1,
        },
        Read::Set(read) => match read {
            SetRead::Members { key } => members(state, key),
            SetRead::AreMembers { members, .. } => members.len(),
            SetRead::RandomMember { count, .. } => drawn(count),
            SetRead::Scan { scan, .. } => scan.count as usize,
            SetRead::Combine { keys, .. } | SetRead::InterCard { keys, .. } => combined(keys),
            SetRead::IsMember { .. } | SetRead::Card { .. } => 1,
        },
        Read::Hash(read) => match read {
            HashRead::GetAll { key } | HashRead::Keys { key } | HashRead::Values { key } => fields(key),
            HashRead::MGet { fields, .. } | HashRead::Ttl { fields, .. } => fields.len(),
            HashRead::RandomField { count, .. } => drawn(count),
            HashRead::Scan { scan, .. } | HashRead::ScanNames { scan, .. } => scan.count as usize,
            _ => 1,
        },
        Read::List(read) => match read {
            ListRead::Range { key, start, stop } => between(*start, *stop, list(key)).len(),
            ListRead::Position { key, .. } => list(key),
            ListRead::Len { .. } | ListRead::Index { .. } => 1,
        },
        Read::SortedSet(read) => match read {
            SortedSetRead::Scores { members, .. } => members.len(),
            SortedSetRead::Range { key, query, .. } => selected_len(state, key, query),
            SortedSetRead::RandomMember { count, .. } => drawn(count),
            SortedSetRead::Scan { scan, .. } | SortedSetRead::RevisedScan { scan, .. } => scan.count as usize,
            SortedSetRead::Combine { combination, .. } => combined(&combination.keys),
            SortedSetRead::InterCard { keys, .. } => combined(keys),
            _ => 1,
        },
        Read::Bitmap(read) => {
            let bytes = |key: &Bytes| state.bytes_of(key).unwrap_or(0) as usize;
            match read {
                BitmapRead::Get { .. } | BitmapRead::Fields { .. } => 1,
                _ => read.keys().iter().map(|key| 1 + bytes(key) / 64).sum(),
            }
        }
        Read::Selection(read) => match read {
            SelectionRead::GeoSearch { key, .. } => members(state, key),
            SelectionRead::Sorted { key, query } => {
                members(state, key).max(list(key)).saturating_mul(1 + query.get.len())
            }
            _ => 1,
        },
        Read::Stream(read) => {
            let most = |count: u64| match count {
                0 => read.keys().iter().map(entries).sum(),
                count => count as usize,
            };
            match read {
                StreamRead::Range { count, .. } => most(count.unwrap_or(0)),
                StreamRead::Read { count, .. }
                | StreamRead::FullInfo { count, .. }
                | StreamRead::RevisedFullInfo { count, .. } => most(*count),
                StreamRead::Pending { count, .. } => *count as usize,
                _ => 1,
            }
        }
    }
}
