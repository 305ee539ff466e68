//! The approximate size of an operation, for limits on data in flight: its payload plus a constant.

use super::{
    Condition, ElementScan, HashRead, HashWrite, KeyRead, KeySpaceRead, KeyWrite, ListRead, ListWrite,
    NameBound, Range, Read, SetRead, SetWrite, SortedSetRead, SortedSetWrite, StreamRead, StreamWrite,
    StringRead, StringWrite, Write,
};
use bytes::Bytes;

const OPERATION_BYTES: usize = 64;
/// The maximum encoded size of a stream entry ID, including overhead.
const ID_BYTES: usize = 24;

fn all(keys: &[Bytes]) -> usize {
    keys.iter().map(|key| key.len() + 16).sum()
}

fn pairs(pairs: &[(Bytes, Bytes)]) -> usize {
    pairs.iter().map(|(key, value)| key.len() + value.len() + 32).sum()
}

fn condition(condition: &Condition) -> usize {
    match condition {
        Condition::Always | Condition::Absent | Condition::Present => 0,
        Condition::Equals(value) | Condition::NotEquals(value) | Condition::Digest { digest: value, .. } => {
            value.len()
        }
        Condition::AnyVersion(versions)
        | Condition::NoVersion(versions)
        | Condition::Version { versions, .. } => versions.len() * 8,
    }
}

/// A name that bounds a range may be as long as any member.
fn range(range: &Range) -> usize {
    let bound = |bound: &NameBound| match bound {
        NameBound::First | NameBound::Last => 0,
        NameBound::Included(name) | NameBound::Excluded(name) => name.len(),
    };
    match range {
        Range::Rank { .. } | Range::Score { .. } => 0,
        Range::Name { min, max } => bound(min) + bound(max),
    }
}

impl Write {
    /// The approximate size in bytes.
    pub fn weight_bytes(&self) -> usize {
        OPERATION_BYTES
            + match self {
                Write::String(write) => match write {
                    StringWrite::Set { key, value, condition: only_if, .. }
                    | StringWrite::Put { key, value, condition: only_if, .. } => {
                        key.len() + value.len() + condition(only_if)
                    }
                    StringWrite::Append { key, value }
                    | StringWrite::DelIfEq { key, value }
                    | StringWrite::SetRange { key, value, .. }
                    | StringWrite::IncrByFloat { key, delta: value } => key.len() + value.len(),
                    StringWrite::GetEx { key, .. }
                    | StringWrite::GetDel { key }
                    | StringWrite::IncrBy { key, .. } => key.len(),
                    StringWrite::DelEx { key, condition: wanted } => key.len() + condition(wanted),
                    StringWrite::MSet { pairs: many }
                    | StringWrite::MSetNx { pairs: many }
                    | StringWrite::MSetEx { pairs: many, .. } => pairs(many),
                },
                Write::Key(write) => match write {
                    KeyWrite::Del { keys } => all(keys),
                    KeyWrite::Delete { key, condition: only_if } => key.len() + condition(only_if),
                    KeyWrite::ExpireAfter { key, .. }
                    | KeyWrite::ExpireAt { key, .. }
                    | KeyWrite::Persist { key } => key.len(),
                    KeyWrite::Rename { from, to, .. }
                    | KeyWrite::Copy { from, to, .. }
                    | KeyWrite::Move { from, to } => from.len() + to.len(),
                    KeyWrite::Flush | KeyWrite::FlushDatabase { .. } => 0,
                    KeyWrite::Restore { key, item } => key.len() + item.len(),
                },
                Write::Set(write) => match write {
                    SetWrite::Add { key, members } | SetWrite::Remove { key, members } => {
                        key.len() + all(members)
                    }
                    SetWrite::Pop { key, .. } => key.len(),
                    SetWrite::Move { from, to, member } => from.len() + to.len() + member.len(),
                    SetWrite::Store { to, keys, .. } => to.len() + all(keys),
                },
                Write::Hash(write) => match write {
                    HashWrite::Set { key, fields, .. } | HashWrite::SetEx { key, fields, .. } => {
                        key.len() + pairs(fields)
                    }
                    HashWrite::SetNx { key, field, value }
                    | HashWrite::IncrByFloat { key, field, delta: value } => {
                        key.len() + field.len() + value.len()
                    }
                    HashWrite::Delete { key, fields }
                    | HashWrite::Expire { key, fields, .. }
                    | HashWrite::Persist { key, fields }
                    | HashWrite::GetEx { key, fields, .. }
                    | HashWrite::GetDel { key, fields } => key.len() + all(fields),
                    HashWrite::IncrBy { key, field, .. } => key.len() + field.len(),
                },
                Write::List(write) => match write {
                    ListWrite::Push { key, values, .. } => key.len() + all(values),
                    ListWrite::Pop { key, .. } | ListWrite::Trim { key, .. } => key.len(),
                    ListWrite::MultiPop { keys, .. } | ListWrite::PopFirst { keys, .. } => all(keys),
                    ListWrite::Set { key, value, .. } | ListWrite::Remove { key, value, .. } => {
                        key.len() + value.len()
                    }
                    ListWrite::Insert { key, pivot, value, .. } => key.len() + pivot.len() + value.len(),
                    ListWrite::Move { from, to, .. } => from.len() + to.len(),
                },
                Write::SortedSet(write) => match write {
                    SortedSetWrite::Add { key, members, .. } => {
                        key.len() + members.iter().map(|(_, member)| member.len() + 24).sum::<usize>()
                    }
                    SortedSetWrite::Remove { key, members } => key.len() + all(members),
                    SortedSetWrite::RemoveRange { key, range: of } => key.len() + range(of),
                    SortedSetWrite::Pop { key, .. } => key.len(),
                    SortedSetWrite::MultiPop { keys, .. } | SortedSetWrite::PopFirst { keys, .. } => {
                        all(keys)
                    }
                    SortedSetWrite::StoreRange { to, from, query } => {
                        to.len() + from.len() + range(&query.range)
                    }
                    SortedSetWrite::Store { to, combination } => {
                        to.len() + all(&combination.keys) + combination.weights.len() * 8
                    }
                },
                Write::Stream(write) => stream_write(write),
                Write::Bitmap(write) => {
                    let (to, keys) = write.keys();
                    to.len() + all(keys) + write.payload_bytes()
                }
                Write::Selection(write) => {
                    let (to, from) = write.keys();
                    to.len() + from.len() + write.payload_bytes()
                }
            }
    }
}

fn stream_write(write: &StreamWrite) -> usize {
    let names = match write {
        StreamWrite::Add { fields, .. } => pairs(fields),
        StreamWrite::Delete { ids, .. } => ids.len() * ID_BYTES,
        StreamWrite::DeleteEx { group, ids, .. } => {
            group.as_ref().map_or(0, Bytes::len) + ids.len() * ID_BYTES
        }
        StreamWrite::Trim { .. }
        | StreamWrite::SetId { .. }
        | StreamWrite::RevisedSetId { .. }
        | StreamWrite::RevisedSetCounters { .. } => 0,
        StreamWrite::CreateGroup { group, .. }
        | StreamWrite::SetGroup { group, .. }
        | StreamWrite::DestroyGroup { group, .. } => group.len(),
        StreamWrite::CreateConsumer { group, consumer, .. }
        | StreamWrite::DeleteConsumer { group, consumer, .. }
        | StreamWrite::AutoClaim { group, consumer, .. } => group.len() + consumer.len(),
        StreamWrite::ReadGroup { keys, after, group, consumer, .. } => {
            all(keys) + after.len() * ID_BYTES + group.len() + consumer.len()
        }
        StreamWrite::Acknowledge { group, ids, .. } => group.len() + ids.len() * ID_BYTES,
        StreamWrite::Claim { group, consumer, ids, .. } => {
            group.len() + consumer.len() + ids.len() * ID_BYTES
        }
    };
    OPERATION_BYTES + names + write.key().map_or(0, Bytes::len)
}

fn stream_read(read: &StreamRead) -> usize {
    let names = match read {
        StreamRead::Read { after, .. } => after.len() * ID_BYTES,
        StreamRead::PendingSummary { group, .. } | StreamRead::Consumers { group, .. } => group.len(),
        StreamRead::Pending { group, consumer, .. } => group.len() + consumer.as_ref().map_or(0, Bytes::len),
        _ => 0,
    };
    OPERATION_BYTES + names + all(read.keys())
}

impl Read {
    /// The approximate size in bytes.
    pub fn weight_bytes(&self) -> usize {
        let scan = |step: &ElementScan| step.pattern.as_ref().map_or(0, Bytes::len);
        OPERATION_BYTES
            + match self {
                Read::String(read) => match read {
                    StringRead::Get { key }
                    | StringRead::StrLen { key }
                    | StringRead::Digest { key }
                    | StringRead::GetRange { key, .. } => key.len(),
                    StringRead::MGet { keys } => all(keys),
                    StringRead::Lcs { first, second, .. } => first.len() + second.len(),
                },
                Read::Key(read) => match read {
                    KeyRead::Exists { keys } | KeyRead::Versions { keys } | KeyRead::Items { keys, .. } => {
                        all(keys)
                    }
                    KeyRead::Type { key }
                    | KeyRead::Ttl { key, .. }
                    | KeyRead::Object { key, .. }
                    | KeyRead::RevisedEncoding { key }
                    | KeyRead::MemoryUsage { key }
                    | KeyRead::Conflicts { key } => key.len(),
                    KeyRead::Keys { pattern }
                    | KeyRead::Database { read: KeySpaceRead::Keys { pattern }, .. } => pattern.len(),
                    KeyRead::Scan { pattern, .. }
                    | KeyRead::Database { read: KeySpaceRead::Scan { pattern, .. }, .. } => {
                        pattern.as_ref().map_or(0, Bytes::len)
                    }
                    KeyRead::Count
                    | KeyRead::RandomKey { .. }
                    | KeyRead::CountInSlot { .. }
                    | KeyRead::KeysInSlot { .. }
                    | KeyRead::Database { .. } => 0,
                },
                Read::Set(read) => match read {
                    SetRead::Members { key } | SetRead::Card { key } | SetRead::RandomMember { key, .. } => {
                        key.len()
                    }
                    SetRead::IsMember { key, member } => key.len() + member.len(),
                    SetRead::AreMembers { key, members } => key.len() + all(members),
                    SetRead::Scan { key, scan: step } => key.len() + scan(step),
                    SetRead::Combine { keys, .. } | SetRead::InterCard { keys, .. } => all(keys),
                },
                Read::Hash(read) => match read {
                    HashRead::Get { key, field }
                    | HashRead::Exists { key, field }
                    | HashRead::StrLen { key, field } => key.len() + field.len(),
                    HashRead::MGet { key, fields } | HashRead::Ttl { key, fields, .. } => {
                        key.len() + all(fields)
                    }
                    HashRead::GetAll { key }
                    | HashRead::Keys { key }
                    | HashRead::Values { key }
                    | HashRead::Len { key }
                    | HashRead::RandomField { key, .. } => key.len(),
                    HashRead::Scan { key, scan: step } | HashRead::ScanNames { key, scan: step } => {
                        key.len() + scan(step)
                    }
                },
                Read::List(read) => match read {
                    ListRead::Range { key, .. } | ListRead::Len { key } | ListRead::Index { key, .. } => {
                        key.len()
                    }
                    ListRead::Position { key, value, .. } => key.len() + value.len(),
                },
                Read::SortedSet(read) => match read {
                    SortedSetRead::Score { key, member } | SortedSetRead::Rank { key, member, .. } => {
                        key.len() + member.len()
                    }
                    SortedSetRead::Scores { key, members } => key.len() + all(members),
                    SortedSetRead::Card { key } | SortedSetRead::RandomMember { key, .. } => key.len(),
                    SortedSetRead::Count { key, range: of } => key.len() + range(of),
                    SortedSetRead::Range { key, query, .. } => key.len() + range(&query.range),
                    SortedSetRead::Scan { key, scan: step }
                    | SortedSetRead::RevisedScan { key, scan: step } => key.len() + scan(step),
                    SortedSetRead::Combine { combination, .. } => {
                        all(&combination.keys) + combination.weights.len() * 8
                    }
                    SortedSetRead::InterCard { keys, .. } => all(keys),
                },
                Read::Stream(read) => stream_read(read),
                Read::Bitmap(read) => all(read.keys()) + read.payload_bytes(),
                Read::Selection(read) => read.key().len() + read.payload_bytes(),
            }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::Command;
    use crate::commands::parse_request;

    /// Frames, queues and proposals are bounded by weights, so an operation must not be longer than
    /// its weight.
    #[test]
    fn no_operation_is_longer_than_it_weighs() {
        let lines = "SET k v IFEQ x|SET k v EX 9|SETRANGE k 5 v|APPEND k v|INCRBYFLOAT k 1|GETDEL k|LCS {k}1 {k}2\
            |COPY {k}1 {k}2|RENAME {k}1 {k}2|SADD k a b|SREM k a b|SMISMEMBER k a b|SISMEMBER k a|SSCAN k 0 MATCH a\
            |SUNIONSTORE {k}1 {k}2 {k}3|SINTERCARD 2 {k}1 {k}2|HSET k f v|HMGET k f g|HDEL k f g|HSETNX k f v|HSCAN k 0 MATCH a\
            |RPUSH k a b|LPOS k a|LREM k 0 a|LSET k 0 a|LINSERT k BEFORE a b|LMOVE {k}1 {k}2 LEFT LEFT\
            |ZADD k 1 a 2 b|ZREM k a b|ZMSCORE k a b|ZRANK k a|ZSCORE k a|ZSCAN k 0 MATCH a|ZLEXCOUNT k [a [b\
            |ZRANGE k [a [b BYLEX|ZRANGESTORE {k}1 {k}2 [a [b BYLEX|ZREMRANGEBYLEX k [a [b\
            |SETBIT k 1 1|BITOP AND {k}1 {k}2 {k}3|PFADD k a b|PFMERGE {k}1 {k}2|PFCOUNT {k}1 {k}2|BITFIELD k GET u8 0\
            |GEOPOS k a b|GEODIST k a b|GEOSEARCH k FROMMEMBER a BYRADIUS 1 m|SORT k GET #|SORT k STORE k\
            |XADD k MAXLEN 5 1-1 f v|XDEL k 1 2|XGROUP CREATE k g 0|XACK k g 1 2|XCLAIM k g c 0 1 2|XREADGROUP GROUP g c STREAMS {k}1 {k}2 > 5\
            |XREAD STREAMS {k}1 {k}2 0 5|XPENDING k g - + 5 c|ZUNIONSTORE {k}1 2 {k}2 {k}3 WEIGHTS 1 2|ZUNION 2 {k}1 {k}2 WEIGHTS 1 2";
        let mut seen = 0;
        for line in lines.split('|') {
            let words: Vec<&str> = line.split_whitespace().collect();
            for at in 1..words.len() {
                let longer = |(number, word): (usize, &&str)| {
                    let rest = if number == at { 1_000 } else { 0 };
                    Bytes::from([word.as_bytes(), &vec![b'x'; rest]].concat())
                };
                let argv: Vec<Bytes> = words.iter().enumerate().map(longer).collect();
                let (weight, encoded) = match parse_request(&argv).map(|parsed| parsed.request.command) {
                    Ok(Command::Read { read, .. }) => (read.weight_bytes(), postcard::to_stdvec(&read)),
                    Ok(Command::Write { write, .. }) => (write.weight_bytes(), postcard::to_stdvec(&write)),
                    _ => continue,
                };
                seen += 1;
                let encoded_bytes = encoded.expect("encoding to memory cannot fail").len();
                assert!(encoded_bytes <= weight, "{line}: {encoded_bytes} bytes weigh {weight}");
            }
        }
        assert!(seen > 60, "only {seen} had a longer argument");
    }
}
