//! The approximate size of an operation, for limits on data in flight: its payload plus a constant.

use super::{Read, Write};
use bytes::Bytes;

pub(super) const OPERATION_BYTES: usize = 64;
/// The maximum encoded size of a stream entry ID, including overhead.
pub(super) const ID_BYTES: usize = 24;

pub(super) fn all(keys: &[Bytes]) -> usize {
    keys.iter().map(|key| key.len() + 16).sum()
}

pub(super) fn pairs(pairs: &[(Bytes, Bytes)]) -> usize {
    pairs.iter().map(|(key, value)| key.len() + value.len() + 32).sum()
}

impl Write {
    /// The approximate size in bytes.
    pub fn weight_bytes(&self) -> usize {
        OPERATION_BYTES + for_type!(Write, self, write => write.payload_bytes())
    }
}

impl Read {
    /// The approximate size in bytes.
    pub fn weight_bytes(&self) -> usize {
        OPERATION_BYTES + for_type!(Read, self, read => read.payload_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::parse_request;
    use crate::request::command::Command;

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
                    Ok(Command::Read { read, .. }) => (read.weight_bytes(), postcard::to_vec(&read)),
                    Ok(Command::Write { write, .. }) => (write.weight_bytes(), postcard::to_vec(&write)),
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
