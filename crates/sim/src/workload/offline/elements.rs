//! The unique elements that these clients add to their keys. An element has the same text in a
//! command, a reply, a value of any type and a conflict record, so one search finds it in all.

use proto::ops::Write;
use storage::state::{Item, encode_item};

/// The number of an element. No two requests add the same one, except for retries.
pub(crate) type Element = u64;

/// All keys of these clients begin with this.
pub(crate) const KEY_PREFIX: &str = "{offline-";

const OPENING: &[u8] = b"element<";

/// Whether a key belongs to these clients.
pub(crate) fn is_offline_key(key: &[u8]) -> bool {
    key.starts_with(KEY_PREFIX.as_bytes())
}

pub(super) fn text_of(element: Element) -> String {
    format!("element<{element}>")
}

/// The elements in an encoding, in their order and with repetitions.
pub(crate) fn elements_in(bytes: &[u8]) -> Vec<Element> {
    let number_at = |rest: &[u8]| {
        let digits = rest.strip_prefix(OPENING)?.split(|byte| *byte == b'>').next()?;
        std::str::from_utf8(digits).ok()?.parse().ok()
    };
    (0..bytes.len())
        .filter(|start| bytes[*start] == OPENING[0])
        .filter_map(|start| number_at(&bytes[start..]))
        .collect()
}

/// The elements that a write adds or removes by name.
pub(crate) fn elements_of(write: &Write) -> Vec<Element> {
    elements_in(&postcard::to_vec(write).expect("encoding to memory cannot fail"))
}

/// The elements in a value. The encoding of a long string has chunks, which can divide one.
pub(crate) fn elements_of_item(key: &[u8], item: &Item) -> Vec<Element> {
    let text = item.view().value.text().and_then(|text| text.to_bytes(usize::MAX));
    elements_in(&text.unwrap_or_else(|| encode_item(key, item)))
}
