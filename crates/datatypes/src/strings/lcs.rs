//! LCS: the longest common subsequence of two strings, by dynamic programming. The traceback
//! matches Redis's, because it is visible in the reply to IDX.

use crate::limits::MAX_LCS_CELLS;
use proto::scaling::Limit;
use proto::values::reply::Reply;

/// The error for strings of these lengths, if their table would be too large.
pub(super) fn rejection(first: usize, second: usize) -> Option<Reply> {
    ((first + 1).saturating_mul(second + 1) > Limit::Lcs.of(MAX_LCS_CELLS)).then(|| {
        Limit::Lcs.abort("ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len")
    })
}

/// The reply for strings without a [`rejection`].
pub(super) fn reply(
    first: &[u8],
    second: &[u8],
    len_only: bool,
    idx: bool,
    min_match_len: u64,
    with_match_len: bool,
) -> Reply {
    let table = Table::of(first, second);
    let length = table.length;
    if len_only && !idx {
        return Reply::Int(length.into());
    }

    let mut common = vec![0; length as usize];
    let mut matches = Vec::new();
    let mut substring: Option<Substring> = None;
    let mut emit = |substring: Substring| {
        if substring.length >= min_match_len as usize {
            let pair = |start: usize| {
                Reply::Array(vec![
                    Reply::Int(start as i64),
                    Reply::Int((start + substring.length - 1) as i64),
                ])
            };
            let mut parts = vec![pair(substring.first), pair(substring.second)];
            if with_match_len {
                parts.push(Reply::Int(substring.length as i64));
            }
            matches.push(Reply::Array(parts));
        }
    };
    let mut at = common.len();
    let mut a = first.len();
    let mut b = second.len();
    while a > 0 && b > 0 {
        if first[a - 1] == second[b - 1] {
            at -= 1;
            a -= 1;
            b -= 1;
            common[at] = first[a];
            substring = match substring {
                Some(substring) if substring.first == a + 1 && substring.second == b + 1 => {
                    Some(Substring { first: a, second: b, length: substring.length + 1 })
                }
                other => {
                    other.map(&mut emit);
                    Some(Substring { first: a, second: b, length: 1 })
                }
            };
        } else {
            substring.take().map(&mut emit);
            if table.shortens_first(a - 1, b - 1) {
                a -= 1;
            } else {
                b -= 1;
            }
        }
    }
    substring.map(&mut emit);
    if !idx {
        return Reply::bulk(common);
    }
    Reply::Map(vec![
        (Reply::bulk("matches"), Reply::Array(matches)),
        (Reply::bulk("len"), Reply::Int(length.into())),
    ])
}

/// A stretch that both strings share, with its start in each.
struct Substring {
    first: usize,
    second: usize,
    length: usize,
}

/// What the traceback needs: one bit for each pair of prefixes.
struct Table {
    /// The length of the longest common subsequence.
    length: u32,
    /// The rows follow each other without a gap.
    bits: Vec<u64>,
    width: usize,
}

impl Table {
    fn of(first: &[u8], second: &[u8]) -> Table {
        let width = second.len();
        let mut bits = vec![0; (first.len() * width).div_ceil(64)];
        // The lengths of one row. Those to the right of the current cell are still of the row
        // above.
        let mut lengths = vec![0_u32; if first.is_empty() { 0 } else { width }];
        let mut cell = 0;
        for byte in first {
            let mut left = 0;
            let mut above_left = 0;
            for (length, other) in lengths.iter_mut().zip(second) {
                let above = *length;
                bits[cell / 64] |= u64::from(above > left) << (cell % 64);
                left = if byte == other { above_left + 1 } else { above.max(left) };
                *length = left;
                above_left = above;
                cell += 1;
            }
        }
        Table { length: lengths.last().copied().unwrap_or(0), bits, width }
    }

    /// For the prefixes that end at these indexes: whether more is common without the last byte of
    /// the first than without that of the second.
    fn shortens_first(&self, first: usize, second: usize) -> bool {
        let cell = first * self.width + second;
        self.bits[cell / 64] >> (cell % 64) & 1 == 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pair(start: i64, end: i64) -> Reply {
        Reply::Array(vec![Reply::Int(start), Reply::Int(end)])
    }

    #[test]
    fn the_example_of_the_redis_documentation() {
        let a = &b"ohmytext"[..];
        let b = &b"mynewtext"[..];
        assert_eq!(reply(a, b, false, false, 0, false), Reply::bulk("mytext"));
        assert_eq!(reply(a, b, true, false, 0, false), Reply::Int(6));
        let expected = |matches| {
            Reply::Map(vec![
                (Reply::bulk("matches"), Reply::Array(matches)),
                (Reply::bulk("len"), Reply::Int(6)),
            ])
        };
        let long = Reply::Array(vec![pair(4, 7), pair(5, 8)]);
        let short = Reply::Array(vec![pair(2, 3), pair(0, 1)]);
        assert_eq!(reply(a, b, false, true, 0, false), expected(vec![long.clone(), short]));
        assert_eq!(reply(a, b, false, true, 4, false), expected(vec![long]));
        let with_length = Reply::Array(vec![pair(4, 7), pair(5, 8), Reply::Int(4)]);
        assert_eq!(reply(a, b, false, true, 4, true), expected(vec![with_length]));
    }

    #[test]
    fn nothing_is_common_with_nothing() {
        assert_eq!(reply(b"", b"abc", false, false, 0, false), Reply::bulk(""));
        assert_eq!(reply(b"abc", b"", true, false, 0, false), Reply::Int(0));
    }

    #[test]
    fn long_strings_are_rejected_before_allocating() {
        assert!(rejection(100_000, 100_000).is_some() && rejection(4_000, 4_000).is_none());
    }
}
