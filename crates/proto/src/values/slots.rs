//! Maps a key to its hash slot: CRC16/XMODEM modulo 16,384, with `{tag}` (the Redis Cluster rule).
//!
//! The cluster metadata maps slots to shards.

use crate::ids::Slot;
use crate::limits::SLOT_COUNT;

/// The slot of a key. If the key has a non-empty `{tag}`, only the first tag counts, so that keys
/// with one tag are in one slot.
pub fn slot_of(key: &[u8]) -> Slot {
    Slot(crc16(tag_of(key)) % SLOT_COUNT)
}

/// The slot of all keys that match a glob pattern, if its literal beginning has a hash tag.
pub fn slot_of_pattern(pattern: &[u8]) -> Option<Slot> {
    slot_of_prefix(pattern.split(|byte| br"*?[\".contains(byte)).next()?)
}

/// The slot of all keys with this prefix, if it has a hash tag.
pub fn slot_of_prefix(prefix: &[u8]) -> Option<Slot> {
    (tag_of(prefix).len() < prefix.len()).then(|| slot_of(prefix))
}

fn tag_of(key: &[u8]) -> &[u8] {
    // Most keys have no tag, which this finds out eight bytes at a time.
    let has_brace = |bytes: &[u8; 8]| {
        let zero_at_brace = u64::from_ne_bytes(*bytes) ^ u64::from_ne_bytes([b'{'; 8]);
        zero_at_brace.wrapping_sub(u64::from_ne_bytes([1; 8]))
            & !zero_at_brace
            & u64::from_ne_bytes([0x80; 8])
            != 0
    };
    if key.last_chunk().is_some_and(|last| !has_brace(last) && !key.as_chunks().0.iter().any(has_brace)) {
        return key;
    }
    let Some(open) = key.iter().position(|&b| b == b'{') else { return key };
    let rest = &key[open + 1..];
    match rest.iter().position(|&b| b == b'}') {
        Some(close) if close > 0 => &rest[..close],
        _ => key,
    }
}

/// The checksum of each byte with 0 to 7 zeros after it, so that one step takes eight bytes.
static TABLES: [[u16; 256]; 8] =
    [table(0), table(1), table(2), table(3), table(4), table(5), table(6), table(7)];

const fn table(zeros: usize) -> [u16; 256] {
    let mut table = [0; 256];
    let mut byte = 0;
    while byte < 256 {
        let mut crc = (byte as u16) << 8;
        let mut bit = 0;
        while bit < 8 * (zeros + 1) {
            crc = if crc & 0x8000 != 0 { (crc << 1) ^ 0x1021 } else { crc << 1 };
            bit += 1;
        }
        table[byte] = crc;
        byte += 1;
    }
    table
}

fn crc16(mut bytes: &[u8]) -> u16 {
    let [t0, t1, t2, t3, t4, t5, t6, t7] = &TABLES;
    let mut crc = 0u16;
    // Only two lookups of a step wait for the step before it.
    while let &[a, b, c, d, e, f, g, h, ref rest @ ..] = bytes {
        let later = t5[c as usize] ^ t4[d as usize] ^ t3[e as usize];
        let last = t2[f as usize] ^ t1[g as usize] ^ t0[h as usize];
        crc = t7[((crc >> 8) as u8 ^ a) as usize] ^ t6[(crc as u8 ^ b) as usize] ^ later ^ last;
        bytes = rest;
    }
    if let &[a, b, c, d, ref rest @ ..] = bytes {
        let later = t1[c as usize] ^ t0[d as usize];
        crc = t3[((crc >> 8) as u8 ^ a) as usize] ^ t2[(crc as u8 ^ b) as usize] ^ later;
        bytes = rest;
    }
    while let &[a, ref rest @ ..] = bytes {
        crc = (crc << 8) ^ t0[((crc >> 8) as u8 ^ a) as usize];
        bytes = rest;
    }
    crc
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_has_a_slot_only_if_every_match_has_that_slot() {
        assert_eq!(slot_of_pattern(b"cart:{ann}:*"), Some(slot_of(b"ann")));
        for pattern in ["", "cart:*", "*{ann}", "{a?n}*", "{ann*", "{}{ann}*", "\\{ann}", "[a]{ann}"] {
            assert_eq!(slot_of_pattern(pattern.as_bytes()), None, "{pattern}");
        }
    }

    #[test]
    fn a_tag_is_found_at_every_position() {
        for (before, after) in (0..20).flat_map(|before| (0..20).map(move |after| (before, after))) {
            let key = format!("{}{{t}}{}", "z".repeat(before), "|".repeat(after));
            assert_eq!(tag_of(key.as_bytes()), b"t");
            let key = key.replace('{', "z");
            assert_eq!(tag_of(key.as_bytes()), key.as_bytes());
        }
    }

    #[test]
    fn slots_are_those_of_the_redis_cluster_specification() {
        assert_eq!(crc16(b"123456789"), 0x31C3);
        assert_eq!(slot_of(b"foo"), Slot(12_182));
        assert_eq!(slot_of(b"{user1000}.following"), slot_of(b"{user1000}.followers"));
        assert_eq!(slot_of(b"foo{}{bar}"), Slot(crc16(b"foo{}{bar}") % SLOT_COUNT));
        assert_eq!(slot_of(b"foo{{bar}}zap"), slot_of(b"{bar"));
    }
}
