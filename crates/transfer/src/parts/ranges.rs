//! Divides a string above 8 MiB into parts: an empty string, the ranges that have more than zeros,
//! and the last byte, which gives the string its length. No part is a large value, so a cluster of
//! any version accepts them.

use super::Content;
use quartet_client::Bytes;

/// The bytes of a string that one part covers.
pub(crate) const WINDOW_BYTES: usize = 1024 * 1024;
/// Shorter runs of zeros stay within their range.
const BLOCK_BYTES: usize = 1024;

/// The part for the bytes at this offset; `None` if they are all zeros.
pub(crate) fn within(offset: usize, bytes: &[u8]) -> Option<Content> {
    let mut ranges = Vec::new();
    let mut start = None;
    let blocks = bytes.chunks(BLOCK_BYTES).chain([&[][..]]).zip((0..).step_by(BLOCK_BYTES));
    for (block, at) in blocks {
        if block.iter().fold(0, |bits, byte| bits | byte) != 0 {
            start.get_or_insert(at);
        } else if let Some(start) = start.take() {
            ranges.push((offset + start, Bytes::copy_from_slice(&bytes[start..at.min(bytes.len())])));
        }
    }
    (!ranges.is_empty()).then_some(Content::Ranges(ranges))
}

/// The part that extends an empty string to this length. It must come before the others.
pub(crate) fn length(len: usize) -> Content {
    Content::Ranges(vec![(len - 1, Bytes::from_static(&[0]))])
}

/// All parts of a string of this length, given its runs of bytes with their offsets.
pub(crate) fn parts<'a>(
    len: usize,
    runs: impl Iterator<Item = (usize, &'a [u8])>,
) -> impl Iterator<Item = Content> {
    let windows =
        runs.flat_map(|(offset, run)| (offset..).step_by(WINDOW_BYTES).zip(run.chunks(WINDOW_BYTES)));
    let mut all = windows.filter_map(|(offset, bytes)| within(offset, bytes));
    // The runs of a chunked string are short, so a part takes several.
    let joined = std::iter::from_fn(move || {
        let mut part = all.next()?;
        let mut bytes = part.weight_bytes();
        while let (Content::Ranges(ranges), true) = (&mut part, bytes < WINDOW_BYTES)
            && let Some(Content::Ranges(more)) = all.next()
        {
            bytes += more.iter().map(|(_, bytes)| bytes.len()).sum::<usize>();
            ranges.extend(more);
        }
        Some(part)
    });
    [Content::String(Bytes::new()), length(len)].into_iter().chain(joined)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parts_rebuild_the_string_without_its_long_runs_of_zeros() {
        for last in [0, 9] {
            let mut string = vec![0; 3 * WINDOW_BYTES + 5];
            string[WINDOW_BYTES - 2_000..WINDOW_BYTES + 1].fill(7);
            string[0] = 1;
            string[3 * WINDOW_BYTES + 4] = last;
            let mut rebuilt = Vec::new();
            let mut sent = 0;
            for part in parts(string.len(), [(0, &string[..])].into_iter()).skip(1) {
                let Content::Ranges(ranges) = part else { panic!("{part:?}") };
                for (offset, bytes) in ranges {
                    rebuilt.resize(rebuilt.len().max(offset + bytes.len()), 0);
                    rebuilt[offset..][..bytes.len()].copy_from_slice(&bytes);
                    sent += bytes.len();
                }
            }
            assert!(rebuilt == string && sent < 5 * BLOCK_BYTES, "{sent} bytes");
        }
    }
}
