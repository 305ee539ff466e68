//! Keys and values. A value is derived from its key's number, so the generator can verify a read
//! without storing its writes.

/// Returns `key:` and twelve digits (16 bytes), prefixed with one of `tags`, assigned round-robin.
pub fn key(tags: &[String], number: u64) -> Vec<u8> {
    match tags.get((number % tags.len().max(1) as u64) as usize) {
        None => format!("key:{number:012}").into_bytes(),
        Some(tag) => format!("{{{tag}}}key:{number:012}").into_bytes(),
    }
}

/// Returns the key of the set for the toggle workload, with the first of `tags`, if any.
pub fn set_key(tags: &[String]) -> Vec<u8> {
    tags.first().map_or("key:set".to_owned(), |tag| format!("{{{tag}}}key:set")).into_bytes()
}

/// Returns a set member: `m` and eight digits.
pub fn member(number: u64) -> Vec<u8> {
    format!("m{number:08}").into_bytes()
}

/// Returns the number as 16 digits, padded to `bytes`.
pub fn value(number: u64, bytes: u32) -> Vec<u8> {
    let mut value = format!("{number:016}").into_bytes();
    value.resize(bytes as usize, b'v');
    value
}
