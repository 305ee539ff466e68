//! QUARTET REPLICA: a key as this node's replica holds it, with its unresolved writes and
//! conflicts. `/admin/replicas` collects this from every replica.

use crate::limits::{MAX_SHOWN_ITEMS, MAX_SHOWN_VALUE_BYTES};
use crate::support::{Text, json_of};
use bytes::Bytes;
use node::Core;
use proto::commands::parse_in;
use proto::ops::Read;
use proto::request::command::Command;
use proto::request::superseded::Superseded;
use proto::values::database::{Database, plain};
use proto::values::json::TYPE_NAME as DOCUMENT;
use proto::values::reply::Reply;
use serde_json::{Value, json};

/// Of one element of a collection.
const MAX_ELEMENT_BYTES: usize = 256;
/// The newest ones are shown.
const MAX_WRITES: usize = 20;

/// `key` is the stored name, which includes the database.
pub(super) fn describe(core: &Core, key: &Bytes) -> Value {
    let location = core.locate_key(key);
    let local = core.replica_key(key).map(|replica| {
        let committed = Reader { key, read: &|read| replica.committed(read) };
        let visible = Reader { key, read: &|read| replica.visible(read) };
        let unresolved = replica.unresolved();
        let count = unresolved.len();
        let version = replica.version.to_string();
        let unresolved = unresolved.skip(count.saturating_sub(MAX_WRITES));
        let unresolved = unresolved.map(|(id, at, write)| json!({ "write": write, "operation": id.to_string(), "taken_ms": at.wall_ms() }));
        let conflicts = Superseded::read(&committed.run("CONFLICTS", "")).unwrap_or_default();
        json!({
            "applied": replica.applied,
            "applied_at_ms": replica.applied_at.wall_ms(),
            "committed": committed.value(&version),
            "visible": visible.value(&version),
            "unresolved": unresolved.collect::<Vec<_>>(),
            "unresolved_count": count,
            "conflicts": conflicts[conflicts.len().saturating_sub(MAX_WRITES)..],
            "conflict_count": conflicts.len(),
        })
    });
    json!({ "slot": location.slot, "shard": location.shard, "leader": location.leader, "replicas": location.replicas, "local": local })
}

/// Runs ordinary read commands on one key.
struct Reader<'a> {
    key: &'a Bytes,
    read: &'a dyn Fn(&Read) -> Reply,
}

impl Reader<'_> {
    fn run(&self, name: &'static str, arguments: &str) -> Reply {
        let mut argv = vec![Bytes::from(name), self.key.slice_ref(plain(self.key))];
        argv.extend(arguments.split_whitespace().map(|word| Bytes::from(word.to_owned())));
        match parse_in(Database::of(self.key), &argv) {
            Ok(Command::Read { read, .. }) => (self.read)(&read),
            _ => Reply::Nil,
        }
    }

    /// The type, the size and the first elements; `None` if the key is absent.
    fn value(&self, version: &str) -> Option<Value> {
        let kind = json_of(&self.run("TYPE", ""));
        let last = MAX_SHOWN_ITEMS - 1;
        let count = format!("COUNT {MAX_SHOWN_ITEMS}");
        let scanned = |name| words(&self.run(name, &format!("0 {count}"))).split_off(1);
        let rows = |words: Vec<Bytes>, width| words.chunks(width).map(<[_]>::to_vec).collect::<Vec<_>>();
        let (length, items) = match kind.as_str()? {
            "string" => ("STRLEN", rows(words(&self.run("GET", "")), 1)),
            "list" => ("LLEN", rows(words(&self.run("LRANGE", &format!("0 {last}"))), 1)),
            "set" => ("SCARD", rows(scanned("SSCAN"), 1)),
            "hash" => ("HLEN", rows(scanned("HSCAN"), 2)),
            "zset" => ("ZCARD", rows(words(&self.run("ZRANGE", &format!("0 {last} WITHSCORES"))), 2)),
            "stream" => match self.run("XRANGE", &format!("- + {count}")) {
                Reply::Array(entries) => ("XLEN", entries.iter().map(words).collect()),
                _ => ("XLEN", Vec::new()),
            },
            DOCUMENT => ("", rows(words(&self.run("JSON.GET", "")), 1)),
            _ => return None,
        };
        let length = match length {
            "" => json!(items.iter().flatten().map(Bytes::len).sum::<usize>()),
            command => json_of(&self.run(command, "")),
        };
        let limit =
            if kind == "string" || kind == DOCUMENT { MAX_SHOWN_VALUE_BYTES } else { MAX_ELEMENT_BYTES };
        let mut room = 3 * MAX_SHOWN_VALUE_BYTES;
        let mut fits =
            |word: &&Bytes| room.checked_sub(word.len().min(limit) + 16).map(|left| room = left).is_some();
        let shown = items.iter().take(MAX_SHOWN_ITEMS).map_while(|row| {
            let texts: Vec<Text> =
                row.iter().take_while(&mut fits).map(|word| Text::new(word, limit)).collect();
            (texts.len() >= row.len().min(2)).then_some(texts)
        });
        Some(json!({
            "type": kind,
            "version": version,
            "expires_at_ms": json_of(&self.run("PEXPIRETIME", "")).as_u64(),
            "length": length,
            "items": shown.collect::<Vec<_>>(),
        }))
    }
}

/// The strings in a reply, without its nesting. There is at least one unless it is an empty array.
fn words(reply: &Reply) -> Vec<Bytes> {
    match reply {
        Reply::Bulk(bytes) => vec![bytes.clone()],
        Reply::Array(replies) | Reply::Set(replies) => replies.iter().flat_map(words).collect(),
        Reply::Map(pairs) | Reply::Pairs(pairs) => {
            pairs.iter().flat_map(|(first, second)| [words(first), words(second)].concat()).collect()
        }
        other => vec![json_of(other).as_str().unwrap_or_default().to_owned().into()],
    }
}
