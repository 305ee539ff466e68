//! The commands that write a part of a key.
//!
//! XCLAIM makes an entry pending only if the stream has it, but a pending entry may have been
//! deleted. So groups are written first, into the empty stream (`stream_order`): each pending ID is
//! added as a placeholder and claimed, and then the stream is emptied and its last ID reset. A
//! migration runs that as one atomic step, so no reader sees a placeholder.

use crate::parts::{Content, Kind, groups};
use proto::limits::{MAX_KEY_BYTES, MAX_VALUE_BYTES};
use quartet_client::Bytes;
use rdb::{Counters, Pending};

/// The approximate maximum size of one command, in bytes and in arguments.
const COMMAND_BYTES: usize = 1024 * 1024;
const COMMAND_WORDS: usize = 16_384;
/// Pending entries of one step.
const STEP_PENDING: usize = 32;

/// Commands that must take effect together.
pub(crate) type Step = Vec<Vec<Bytes>>;

/// The steps that add this content to a key, and how many elements are too long to be written.
/// `is_first`: the key does not exist yet.
pub(crate) fn of(key: &Bytes, content: Content, is_first: bool) -> (Vec<Step>, u64) {
    let steps = match content {
        Content::List(all) => return fill("RPUSH", Kind::List, key, all.into_iter().map(|it| (it, None))),
        Content::Set(all) => return fill("SADD", Kind::Set, key, all.into_iter().map(|it| (it, None))),
        Content::Hash(all) => {
            return fill("HSET", Kind::Hash, key, all.into_iter().map(|(field, value)| (field, Some(value))));
        }
        Content::SortedSet(all) => {
            return fill(
                "ZADD",
                Kind::SortedSet,
                key,
                all.into_iter().map(|(member, score)| (text(score), Some(member))),
            );
        }
        Content::String(value) => vec![vec![command("SET", key, [value])]],
        Content::Document(text) => vec![vec![command("JSON.SET", key, [word("$"), text])]],
        Content::Ranges(ranges) => {
            let step = |(offset, bytes)| vec![command("SETRANGE", key, [text(offset), bytes])];
            ranges.into_iter().map(step).collect()
        }
        Content::Stream(entries) => {
            let (fitting, too_long): (Vec<_>, Vec<_>) =
                entries.into_iter().partition(|(_, pieces)| entry_fits(pieces));
            let step = |(id, pieces)| vec![command("XADD", key, [id].into_iter().chain(pieces))];
            return (fitting.into_iter().map(step).collect(), too_long.len() as u64);
        }
        Content::Groups(all) => all
            .iter()
            .flat_map(|group| make_group(key, groups::parse(group).expect("the source validated the group")))
            .collect(),
        Content::Counters(counters) => vec![set_counters(key, counters, is_first)],
        Content::Expiries(fields) => expire_fields(key, fields),
    };
    (steps, 0)
}

/// Whether a stream can have an entry with these names and values.
pub(super) fn entry_fits(pieces: &[Bytes]) -> bool {
    pieces.iter().map(|piece| piece.len() + 4).sum::<usize>() <= MAX_VALUE_BYTES
}

/// Whether the content has a consumer or a group whose name is too long.
pub(super) fn has_long_name(content: &Content) -> bool {
    let Content::Groups(all) = content else { return false };
    all.iter().flat_map(|(name, flat)| flat.iter().chain([name])).any(|name| name.len() > MAX_KEY_BYTES)
}

fn word(text: &'static str) -> Bytes {
    Bytes::from_static(text.as_bytes())
}

fn text(value: impl ToString) -> Bytes {
    Bytes::from(value.to_string())
}

fn command(name: &'static str, key: &Bytes, arguments: impl IntoIterator<Item = Bytes>) -> Vec<Bytes> {
    [word(name), key.clone()].into_iter().chain(arguments).collect()
}

/// Adds elements of one or two arguments each to a collection.
fn fill(
    name: &'static str,
    kind: Kind,
    key: &Bytes,
    elements: impl Iterator<Item = (Bytes, Option<Bytes>)>,
) -> (Vec<Step>, u64) {
    let [first_limit, second_limit] = kind.element_limits();
    let mut steps = Vec::new();
    let mut too_long = 0;
    let mut words = Vec::new();
    let mut bytes = 0;
    for (first, second) in elements {
        if first.len() > first_limit || second.as_ref().is_some_and(|it| it.len() > second_limit) {
            too_long += 1;
            continue;
        }
        bytes += first.len() + second.as_ref().map_or(0, Bytes::len);
        words.push(first);
        words.extend(second);
        if bytes >= COMMAND_BYTES || words.len() >= COMMAND_WORDS {
            steps.push(vec![command(name, key, std::mem::take(&mut words))]);
            bytes = 0;
        }
    }
    if !words.is_empty() {
        steps.push(vec![command(name, key, words)]);
    }
    (steps, too_long)
}

/// One command for the fields that have the same expiry.
fn expire_fields(key: &Bytes, mut fields: Vec<(Bytes, u64)>) -> Vec<Step> {
    fields.sort_by_key(|(_, at_ms)| *at_ms);
    let step = |same: &[(Bytes, u64)]| {
        let head = [text(same[0].1), word("FIELDS"), text(same.len())];
        vec![command("HPEXPIREAT", key, head.into_iter().chain(same.iter().map(|(field, _)| field.clone())))]
    };
    fields.chunk_by(|one, next| one.1 == next.1).flat_map(|all| all.chunks(COMMAND_WORDS)).map(step).collect()
}

/// Makes a group in a stream that has no entries.
fn make_group(key: &Bytes, mut group: rdb::Group) -> Vec<Step> {
    let name = group.name.clone();
    let released = group.take_released();
    let xgroup = |verb, arguments: Vec<Bytes>| {
        vec![[vec![word("XGROUP"), word(verb), key.clone(), name.clone()], arguments].concat()]
    };
    let read = group.read.map_or_else(|| word("-1"), text);
    let mut steps =
        vec![xgroup("CREATE", vec![text(group.last), word("MKSTREAM"), word("ENTRIESREAD"), read])];
    for consumer in group.consumers {
        steps.push(xgroup("CREATECONSUMER", vec![consumer.name.clone()]));
        steps.extend(make_pending(key, consumer.pending, |Pending { id, delivered_ms, deliveries }| {
            let claim = [name.clone(), consumer.name.clone(), word("0"), text(id)];
            let options = [word("TIME"), text(delivered_ms), word("RETRYCOUNT"), text(deliveries)];
            command("XCLAIM", key, claim.into_iter().chain(options).chain(["FORCE", "JUSTID"].map(word)))
        }));
    }
    steps.extend(make_pending(key, released, |Pending { id, deliveries, .. }| {
        let release = [name.clone(), word("FAIL"), word("IDS"), word("1"), text(id)];
        command(
            "XNACK",
            key,
            release.into_iter().chain([word("RETRYCOUNT"), text(deliveries), word("FORCE")]),
        )
    }));
    steps
}

/// Runs a command for each pending entry, while the stream has a placeholder with its ID.
fn make_pending(key: &Bytes, mut pending: Vec<Pending>, make: impl Fn(Pending) -> Vec<Bytes>) -> Vec<Step> {
    pending.sort_by_key(|pending| pending.id);
    let of_entry =
        |entry: &Pending| [command("XADD", key, [text(entry.id), word(""), word("")]), make(*entry)];
    pending
        .chunks(STEP_PENDING)
        .map(|chunk| chunk.iter().flat_map(of_entry).chain(reset(key)).collect())
        .collect()
}

/// Removes the placeholders, and their traces in the counters.
fn reset(key: &Bytes) -> Step {
    vec![
        command("XTRIM", key, ["MAXLEN", "0"].map(word)),
        command("XSETID", key, ["0-0", "ENTRIESADDED", "0"].map(word)),
    ]
}

fn set_counters(key: &Bytes, Counters { last, more }: Counters, is_first: bool) -> Step {
    let mut step = Vec::new();
    if is_first {
        step.push(command("XADD", key, ["0-1", "", ""].map(word)));
        step.extend(reset(key));
    }
    // Redis 7.0 allowed a last ID below the highest deleted one. XSETID cannot recreate that.
    let counters = more.map(|(added, deleted)| {
        [word("ENTRIESADDED"), text(added), word("MAXDELETEDID"), text(deleted.min(last))]
    });
    step.push(command("XSETID", key, [text(last)].into_iter().chain(counters.into_iter().flatten())));
    step
}
