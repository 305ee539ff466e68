//! BITOP on strings of any form. Chunks that are zeros in every source are not visited.

use super::words;
use proto::limits::MAX_VALUE_BYTES;
use proto::ops::BitOperation;
use storage::state::{CHUNK_BYTES, Text, TextEditor, TextRef};

/// The result of BITOP. See [`words::combine`].
pub(super) fn combine(operation: BitOperation, sources: &[TextRef<'_>], is_legacy: bool) -> Text {
    let len = sources.iter().map(|source| source.len()).max().unwrap_or(0);
    if let Some(slices) = sources.iter().map(|source| source.as_slice()).collect::<Option<Vec<_>>>() {
        return Text::of_vec(words::combine(operation, &slices), is_legacy);
    }
    let fills = operation == BitOperation::Not;
    let is_dense = fills || sources.iter().map(|source| source.stored_bytes()).sum::<usize>() >= len / 2;
    // A dense result is cheaper to build in one piece.
    let mut result = TextEditor::new(Text::default(), len, !is_dense || len > MAX_VALUE_BYTES);
    let mut rests: Vec<_> = sources.iter().map(|source| source.chunks_from(0).peekable()).collect();
    let mut chunks = Vec::with_capacity(sources.len());
    let mut index = 0;
    loop {
        if !fills {
            index = rests.iter_mut().filter_map(|rest| Some(rest.peek()?.0)).min().unwrap_or(len);
        }
        let Some(left) = len.checked_sub(index * CHUNK_BYTES).filter(|left| *left > 0) else { break };
        let zeros = &[0; CHUNK_BYTES][..left.min(CHUNK_BYTES)];
        chunks.clear();
        chunks.extend(
            rests.iter_mut().map(|rest| rest.next_if(|next| next.0 == index).map_or(zeros, |it| it.1)),
        );
        result.write(index * CHUNK_BYTES, &words::combine(operation, &chunks));
        index += 1;
    }
    result.finish_as_new()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random::SeededRandom;

    #[test]
    fn chunked_sources_are_combined_as_their_bytes_are() {
        for seed in 0..200 {
            let mut random = SeededRandom::new(seed);
            let mut source = || {
                let len = 1 + random.below(20_000);
                let mut text = TextEditor::new(Text::default(), len, random.below(4) > 0);
                for _ in 0..random.below(30) {
                    text.write(random.below(len), &[random.below(256) as u8]);
                }
                text.finish()
            };
            let texts = [source(), source(), source()];
            let bytes = texts.each_ref().map(|text| text.view().slice(0..text.view().len()));
            use BitOperation::*;
            for operation in [And, Or, Xor, Not, Diff, Diff1, AndOr, One] {
                let count = if operation == Not { 1 } else { 3 };
                let expected = words::combine(operation, &bytes.each_ref().map(|bytes| &bytes[..])[..count]);
                let result = combine(operation, &texts.each_ref().map(Text::view)[..count], true);
                assert!(result.view().equals(&expected), "seed {seed}: {operation:?}");
            }
        }
    }
}
