//! The keys that an operation accesses.

use super::{
    HashRead, HashWrite, KeyRead, KeyWrite, ListRead, ListWrite, Read, SelectionRead, SetRead, SetWrite,
    SortedSetRead, SortedSetWrite, StringRead, StringWrite, Write,
};
use bytes::Bytes;

/// The part of the state that a read accesses.
#[derive(Debug)]
pub enum ReadScope<'a> {
    /// These keys.
    Keys(&'a [Bytes]),
    /// Two keys.
    Pair(&'a Bytes, &'a Bytes),
    /// Any key.
    KeySpace,
}

/// The keys that a read accesses.
pub fn scope_of(read: &Read) -> ReadScope<'_> {
    let one = |key| ReadScope::Keys(std::slice::from_ref(key));
    match read {
        Read::String(read) => match read {
            StringRead::Get { key }
            | StringRead::StrLen { key }
            | StringRead::Digest { key }
            | StringRead::GetRange { key, .. } => one(key),
            StringRead::MGet { keys } => ReadScope::Keys(keys),
            StringRead::Lcs { first, second, .. } => ReadScope::Pair(first, second),
        },
        Read::Key(read) => match read {
            KeyRead::Exists { keys } | KeyRead::Versions { keys } | KeyRead::Items { keys, .. } => {
                ReadScope::Keys(keys)
            }
            KeyRead::Type { key }
            | KeyRead::Ttl { key, .. }
            | KeyRead::Object { key, .. }
            | KeyRead::RevisedEncoding { key }
            | KeyRead::MemoryUsage { key }
            | KeyRead::Conflicts { key } => one(key),
            KeyRead::Count
            | KeyRead::Keys { .. }
            | KeyRead::Scan { .. }
            | KeyRead::RandomKey { .. }
            | KeyRead::CountInSlot { .. }
            | KeyRead::KeysInSlot { .. }
            | KeyRead::Database { .. } => ReadScope::KeySpace,
        },
        Read::Set(read) => match read {
            SetRead::Members { key }
            | SetRead::IsMember { key, .. }
            | SetRead::AreMembers { key, .. }
            | SetRead::Card { key }
            | SetRead::RandomMember { key, .. }
            | SetRead::Scan { key, .. } => one(key),
            SetRead::Combine { keys, .. } | SetRead::InterCard { keys, .. } => ReadScope::Keys(keys),
        },
        Read::Hash(read) => match read {
            HashRead::Get { key, .. }
            | HashRead::MGet { key, .. }
            | HashRead::GetAll { key }
            | HashRead::Keys { key }
            | HashRead::Values { key }
            | HashRead::Len { key }
            | HashRead::Exists { key, .. }
            | HashRead::StrLen { key, .. }
            | HashRead::Scan { key, .. }
            | HashRead::ScanNames { key, .. }
            | HashRead::Ttl { key, .. }
            | HashRead::RandomField { key, .. } => one(key),
        },
        Read::List(read) => match read {
            ListRead::Range { key, .. }
            | ListRead::Len { key }
            | ListRead::Index { key, .. }
            | ListRead::Position { key, .. } => one(key),
        },
        Read::SortedSet(read) => match read {
            SortedSetRead::Score { key, .. }
            | SortedSetRead::Scores { key, .. }
            | SortedSetRead::Card { key }
            | SortedSetRead::Count { key, .. }
            | SortedSetRead::Range { key, .. }
            | SortedSetRead::Rank { key, .. }
            | SortedSetRead::Scan { key, .. }
            | SortedSetRead::RevisedScan { key, .. }
            | SortedSetRead::RandomMember { key, .. } => one(key),
            SortedSetRead::Combine { combination, .. } => ReadScope::Keys(&combination.keys),
            SortedSetRead::InterCard { keys, .. } => ReadScope::Keys(keys),
        },
        Read::Stream(read) => ReadScope::Keys(read.keys()),
        Read::Bitmap(read) => ReadScope::Keys(read.keys()),
        // The elements may name any key.
        Read::Selection(SelectionRead::Sorted { query, .. }) if query.reads_other_keys() => {
            ReadScope::KeySpace
        }
        Read::Selection(read) => one(read.key()),
    }
}

/// The key of a write of one key; `None` for all others.
pub fn single_key(write: &Write) -> Option<&Bytes> {
    match write {
        Write::String(write) => match write {
            StringWrite::Set { key, .. }
            | StringWrite::Put { key, .. }
            | StringWrite::GetEx { key, .. }
            | StringWrite::GetDel { key }
            | StringWrite::DelIfEq { key, .. }
            | StringWrite::DelEx { key, .. }
            | StringWrite::Append { key, .. }
            | StringWrite::SetRange { key, .. }
            | StringWrite::IncrBy { key, .. }
            | StringWrite::IncrByFloat { key, .. } => Some(key),
            StringWrite::MSet { pairs }
            | StringWrite::MSetNx { pairs }
            | StringWrite::MSetEx { pairs, .. } => match &pairs[..] {
                [(key, _)] => Some(key),
                _ => None,
            },
        },
        Write::Key(write) => match write {
            KeyWrite::Delete { key, .. }
            | KeyWrite::ExpireAfter { key, .. }
            | KeyWrite::ExpireAt { key, .. }
            | KeyWrite::Persist { key }
            | KeyWrite::Restore { key, .. } => Some(key),
            KeyWrite::Del { keys } => match &keys[..] {
                [key] => Some(key),
                _ => None,
            },
            KeyWrite::Rename { .. }
            | KeyWrite::Move { .. }
            | KeyWrite::Copy { .. }
            | KeyWrite::Flush
            | KeyWrite::FlushDatabase { .. } => None,
        },
        Write::Set(write) => match write {
            SetWrite::Add { key, .. } | SetWrite::Remove { key, .. } | SetWrite::Pop { key, .. } => Some(key),
            SetWrite::Move { .. } | SetWrite::Store { .. } => None,
        },
        Write::Hash(write) => match write {
            HashWrite::Set { key, .. }
            | HashWrite::SetNx { key, .. }
            | HashWrite::SetEx { key, .. }
            | HashWrite::GetEx { key, .. }
            | HashWrite::GetDel { key, .. }
            | HashWrite::Expire { key, .. }
            | HashWrite::Persist { key, .. }
            | HashWrite::Delete { key, .. }
            | HashWrite::IncrBy { key, .. }
            | HashWrite::IncrByFloat { key, .. } => Some(key),
        },
        Write::List(write) => match write {
            ListWrite::Push { key, .. }
            | ListWrite::Pop { key, .. }
            | ListWrite::Set { key, .. }
            | ListWrite::Remove { key, .. }
            | ListWrite::Trim { key, .. }
            | ListWrite::Insert { key, .. } => Some(key),
            ListWrite::MultiPop { .. } | ListWrite::PopFirst { .. } | ListWrite::Move { .. } => None,
        },
        Write::SortedSet(write) => match write {
            SortedSetWrite::Add { key, .. }
            | SortedSetWrite::Remove { key, .. }
            | SortedSetWrite::RemoveRange { key, .. }
            | SortedSetWrite::Pop { key, .. } => Some(key),
            SortedSetWrite::MultiPop { .. }
            | SortedSetWrite::PopFirst { .. }
            | SortedSetWrite::StoreRange { .. }
            | SortedSetWrite::Store { .. } => None,
        },
        Write::Stream(write) => write.key(),
        Write::Bitmap(write) => {
            Some(write.keys()).filter(|(_, others)| others.is_empty()).map(|(key, _)| key)
        }
        Write::Selection(_) => None,
    }
}
