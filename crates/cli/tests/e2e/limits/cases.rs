//! The limits on stored data, and the commands that reach each of them.

use super::content::Content;
use proto::limits::{
    MAX_FIELD_EXPIRY_MS, MAX_KEY_BYTES, MAX_LARGE_VALUE_BYTES, MAX_STRING_BYTES, MAX_VALUE_BYTES,
};
use proto::values::database::TAG_BYTES;
use quartet_client::Reply;

pub(super) type Words = Vec<String>;

/// Splits a command, with `key` in place of `K` and `long` in place of `?`.
pub(super) fn words(line: &str, key: &str, long: &str) -> Words {
    let word = |word| match word {
        "K" => key,
        "?" => long,
        other => other,
    };
    line.split(' ').map(word).map(str::to_owned).collect()
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Limit {
    Key,
    KeyInDatabase,
    String,
    EditedString,
    ListElement,
    SetMember,
    ScoredMember,
    Field,
    FieldValue,
    FieldExpiry,
    StreamEntry,
    GroupName,
    ConsumerName,
    Library,
}

impl Limit {
    pub(super) const ALL: [Limit; 14] = [
        Limit::Key,
        Limit::KeyInDatabase,
        Limit::String,
        Limit::EditedString,
        Limit::ListElement,
        Limit::SetMember,
        Limit::ScoredMember,
        Limit::Field,
        Limit::FieldValue,
        Limit::FieldExpiry,
        Limit::StreamEntry,
        Limit::GroupName,
        Limit::ConsumerName,
        Limit::Library,
    ];

    /// The largest size that is accepted.
    pub(super) fn edge(self) -> usize {
        match self {
            Limit::Key | Limit::GroupName | Limit::ConsumerName => MAX_KEY_BYTES,
            Limit::KeyInDatabase => MAX_KEY_BYTES - TAG_BYTES,
            Limit::EditedString => MAX_STRING_BYTES,
            Limit::FieldExpiry => MAX_FIELD_EXPIRY_MS as usize,
            // The field and its value count with four more bytes each.
            Limit::StreamEntry => MAX_VALUE_BYTES - "f".len() - 8,
            // Each function is stored with a first line of its own.
            Limit::Library => MAX_VALUE_BYTES + "#!lua name=l".len() - "w#!lua call=f flags=".len(),
            Limit::String | Limit::FieldValue => MAX_LARGE_VALUE_BYTES,
            Limit::ListElement | Limit::SetMember | Limit::ScoredMember | Limit::Field => MAX_VALUE_BYTES,
        }
    }

    /// Whether Redis has the limit too. Its error then does not abort a transaction.
    pub(super) fn is_of_redis(self) -> bool {
        matches!(self, Limit::EditedString | Limit::FieldExpiry)
    }

    /// The commands that create the old value, the alternative writes, and the read. The first
    /// write is the one that a weak level may support.
    fn commands(self) -> [&'static str; 3] {
        const STREAM: &str = "XADD K 1-0 f old|XGROUP CREATE K g 0";
        match self {
            Limit::Key | Limit::KeyInDatabase => {
                ["SET source v", "SET K v|APPEND K v|MSET K v|COPY source K", "GET K"]
            }
            Limit::String => ["SET K old", "SET K ?", "GET K"],
            Limit::EditedString => ["SET K old", "SETBIT K ? 1|BITFIELD K SET u1 ? 1", "STRLEN K"],
            Limit::ListElement => {
                ["RPUSH K old", "RPUSH K ?|LPUSHX K new ?|LSET K 0 ?|LINSERT K AFTER old ?", "LRANGE K 0 -1"]
            }
            Limit::SetMember => ["SADD K old", "SADD K new ?", "SMEMBERS K"],
            Limit::ScoredMember => {
                ["ZADD K 1 old", "ZADD K 2 new 3 ?|ZINCRBY K 1 ?|GEOADD K 1 1 ?", "ZRANGE K 0 -1"]
            }
            Limit::Field => [
                "HSET K old 1",
                "HSET K ? 1|HSETNX K ? 1|HINCRBY K ? 1|HINCRBYFLOAT K ? 1|HSETEX K EX 99999 FIELDS 1 ? 1",
                "HGETALL K",
            ],
            Limit::FieldValue => [
                "HSET K old 1",
                "HSET K new 1 old ?|HMSET K f ?|HSETNX K f ?|HSETEX K EX 99999 FIELDS 1 f ?",
                "HGETALL K",
            ],
            Limit::FieldExpiry => [
                "HSET K f 1",
                "HPEXPIREAT K ? FIELDS 1 f|HSETEX K PXAT ? FIELDS 1 f 2|HGETEX K PXAT ? FIELDS 1 f",
                "HPEXPIRETIME K FIELDS 1 f",
            ],
            Limit::StreamEntry => [STREAM, "XADD K 2-0 f ?", "XRANGE K - +"],
            Limit::GroupName => [STREAM, "XGROUP CREATE K ? 0", "XINFO GROUPS K"],
            Limit::ConsumerName => [
                STREAM,
                "XGROUP CREATECONSUMER K g ?|XREADGROUP GROUP g ? STREAMS K >",
                "XINFO CONSUMERS K g",
            ],
            Limit::Library => ["PING", "FUNCTION LOAD REPLACE ?", "FCALL f 0"],
        }
    }
}

/// An attempt to store something of one size.
pub(super) struct Case {
    pub(super) limit: Limit,
    pub(super) size: usize,
    pub(super) database: u8,
    pub(super) key: String,
    /// The argument that has the size, or states it.
    pub(super) long: String,
    /// A part of the reply to the read, once the write is accepted.
    pub(super) expected: Reply,
}

impl Case {
    /// `name` must be unique.
    pub(super) fn new(limit: Limit, size: usize, name: &str) -> Case {
        let padded = |head: &str| head.to_owned() + &"x".repeat(size - head.len());
        let mut key = name.to_owned();
        let (long, expected) = match limit {
            Limit::Key | Limit::KeyInDatabase => {
                key = padded(name);
                ("v".to_owned(), Reply::bulk("v"))
            }
            Limit::EditedString => ((8 * (size - 1)).to_string(), Reply::Int(size as i64)),
            Limit::FieldExpiry => (size.to_string(), Reply::Int(size as i64)),
            Limit::Library => {
                let code =
                    format!("#!lua name=l\nredis.register_function('f', function() return {size} end) --");
                (padded(&code), Reply::Int(size as i64))
            }
            _ => (padded(name), Reply::bulk(padded(name))),
        };
        Case { limit, size, database: u8::from(limit == Limit::KeyInDatabase), key, long, expected }
    }

    fn expand(&self, lines: &str) -> Vec<Words> {
        lines.split('|').map(|line| words(line, &self.key, &self.long)).collect()
    }

    pub(super) fn setup(&self) -> Vec<Words> {
        self.expand(self.limit.commands()[0])
    }

    pub(super) fn writes(&self) -> Vec<Words> {
        self.expand(self.limit.commands()[1])
    }

    pub(super) fn read(&self) -> Words {
        words(self.limit.commands()[2], &self.key, "")
    }

    /// The whole value after the write. It has the old elements too, because an import replaces a
    /// collection by the elements that fit.
    pub(super) fn content(&self) -> Content {
        let texts = |line| words(line, "", &self.long);
        let stream = |values, group: &str, consumer: &str| Content::Stream {
            values: texts(values),
            group: group.to_owned(),
            consumer: consumer.to_owned(),
        };
        match self.limit {
            Limit::Key | Limit::KeyInDatabase | Limit::String => Content::String(self.long.clone()),
            Limit::ListElement => Content::List(texts("old ?")),
            Limit::SetMember => Content::Set(texts("old ?")),
            Limit::ScoredMember => Content::SortedSet(texts("old 1 ? 2")),
            Limit::Field => Content::Hash(texts("old 1 ? 1")),
            Limit::FieldValue => Content::Hash(texts("old 1 f ?")),
            Limit::StreamEntry => stream("old ?", "g", "c"),
            Limit::GroupName => stream("old", &self.long, "c"),
            Limit::ConsumerName => stream("old", "g", &self.long),
            Limit::Library => Content::Library(self.long.clone()),
            Limit::EditedString | Limit::FieldExpiry => unreachable!("it has no such form"),
        }
    }
}
