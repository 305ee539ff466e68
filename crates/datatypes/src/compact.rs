//! Which collections Redis stores in a compact encoding, with its default settings.
//!
//! Programs depend on what follows from it: such a collection is scanned in one call, and integers
//! and scores come in ascending order. The answers depend only on the content, not on how Quartet
//! stores it. Replies depend on them, so they must not change.

use proto::commands::number::parse_i64;
use storage::state::{Hash, Piece, Set, SortedSet};

/// The most members of an intset, and the most fields of a hash in a listpack.
pub(crate) const MAX_ELEMENTS: usize = 512;
/// The most members of a set or a sorted set in a listpack.
const LISTPACK_MEMBERS: usize = 128;
/// The longest element in a listpack.
const LISTPACK_BYTES: usize = 64;

fn is_short(piece: Piece<'_>) -> bool {
    piece.as_slice().len() <= LISTPACK_BYTES
}

/// The members of an intset, in ascending order; `None` for any other set.
pub(crate) fn intset(set: &Set) -> Option<Vec<Piece<'_>>> {
    if set.len() > MAX_ELEMENTS {
        return None;
    }
    let numbered = set.iter().map(|member| Some((parse_i64(member.as_slice())?, member)));
    let mut members = numbered.collect::<Option<Vec<_>>>()?;
    members.sort_unstable_by_key(|(number, _)| *number);
    Some(members.into_iter().map(|(_, member)| member).collect())
}

/// Whether a set fits into a listpack.
pub(crate) fn fits_set(set: &Set) -> bool {
    set.len() <= LISTPACK_MEMBERS && set.iter().all(is_short)
}

/// Whether a hash fits into a listpack.
pub(crate) fn fits_hash(hash: &Hash) -> bool {
    hash.len() <= MAX_ELEMENTS && hash.iter().all(|field| is_short(field.name) && is_short(field.value))
}

/// Whether a sorted set fits into a listpack.
pub(crate) fn fits_sorted_set(sorted: &SortedSet) -> bool {
    sorted.len() <= LISTPACK_MEMBERS && sorted.iter().all(|member| is_short(member.name))
}

/// The most elements that a scan with this count visits, if it returns a compact collection whole.
pub(crate) fn scan_effort(len: usize, count: u32) -> usize {
    (count as usize).max(if len <= MAX_ELEMENTS { len } else { 0 })
}

#[cfg(test)]
mod tests {
    use crate::{apply, read};
    use bytes::Bytes;
    use proto::hlc::Timestamp;
    use proto::legacy::forms;
    use proto::request::command::Command;
    use proto::values::reply::Reply;
    use proto::values::slots::slot_of;
    use storage::state::ShardState;

    /// The texts in the reply to the last read.
    fn run(protocol: u8, lines: &[&str]) -> Vec<String> {
        fn flat(reply: &Reply) -> Vec<String> {
            if let Reply::Array(all) | Reply::Set(all) = reply {
                return all.iter().flat_map(flat).collect();
            }
            let Reply::Bulk(text) = reply else { panic!("{reply:?} is not text") };
            vec![String::from_utf8_lossy(text).into_owned()]
        }
        let mut state = ShardState::new(slot_of(b"k"), 1);
        let mut reply = Reply::Nil;
        for line in lines {
            let words: Vec<Bytes> = line.split_whitespace().map(|word| word.to_owned().into()).collect();
            let command = proto::commands::parse(&words).expect("the line is valid");
            if let Command::Write { write, .. } = command {
                apply(&mut state, Timestamp(1), &write);
            } else if let Command::Read { read: it, .. } = command {
                reply = read(&state, 0, &forms::read_of(protocol, it));
            }
        }
        flat(&reply)
    }

    #[test]
    fn integers_and_scores_ascend_from_protocol_14_on() {
        let set = "SADD k 5 3 1 4 2";
        let sorted = "ZADD k 1 a 2 b 3 c";
        for (lines, legacy, current) in [
            ([set, "SMEMBERS k"], "1 3 5 4 2", "1 2 3 4 5"),
            ([set, "SUNION k {k}absent"], "1 3 5 4 2", "1 2 3 4 5"),
            ([set, "SSCAN k 0 MATCH [2-4]"], "0 3 4 2", "0 2 3 4"),
            ([sorted, "ZSCAN k 0"], "0 b 2 c 3 a 1", "0 a 1 b 2 c 3"),
        ] {
            assert_eq!([13, 14].map(|protocol| run(protocol, &lines).join(" ")), [legacy, current]);
        }
        assert_eq!(run(14, &["SADD k 10 -20 9 -3", "SMEMBERS k"]), ["-20", "-3", "9", "10"]);
    }

    #[test]
    fn a_compact_collection_is_scanned_in_one_call() {
        for (add, element, scan, most, words_each) in [
            ("SADD k", "#", "SSCAN k", 512, 1),
            ("SADD k", "m#", "SSCAN k", 128, 1),
            ("HSET k", "f# v", "HSCAN k", 512, 2),
            ("ZADD k", "# m#", "ZSCAN k", 128, 2),
        ] {
            let filled = |len: usize, prefix: &str| {
                let elements =
                    (0..len).map(|at| element.replace(['m', 'v'], prefix).replace('#', &at.to_string()));
                format!("{add} {}", elements.collect::<Vec<_>>().join(" "))
            };
            let found = |protocol: u8, fill: &str, cursor: u64| {
                (run(protocol, &[fill, &format!("{scan} {cursor} COUNT 2")]).len() - 1) / words_each
            };
            let full = filled(most, "m");
            assert_eq!((found(14, &full, 0), found(13, &full, 0)), (most, 2), "{scan}");
            assert_eq!(found(14, &filled(most + 1, "m"), 0), 2, "{scan} of too many elements");
            assert_eq!(found(14, &full, 1), 2, "{scan} that has begun before the collection shrank");
            assert!(
                element == "#" || found(14, &filled(9, &"x".repeat(65)), 0) == 2,
                "{scan} of long elements"
            );
        }
        assert_eq!(run(14, &["HSET k a 1 b 2 c 3", "HSCAN k 0 COUNT 1 NOVALUES"]).len(), 1 + 3);
    }
}
