//! The mutations that CI runs: small changes to corpus files, generated from fixed seeds so that
//! every machine runs the same ones. Longer, coverage-guided runs use libFuzzer.

use seeded::Random;

/// Boundary values and delimiters that often trip up decoders.
const ODD: &[&[u8]] = &[
    b"\0",
    b"\x7f",
    b"\x80",
    b"\xff",
    b"\xff\xff",
    b"\xff\xff\xff\xff",
    b"\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01",
    b"\x80\x80\x80\x80\x10",
    b"\0\0\0\x80",
    b"-1",
    b"9223372036854775807",
    b"18446744073709551615",
    b"1e308",
    b"nan",
    b"\r\n",
    b"\n",
    b" ",
    b"%",
    b"%00",
    b",",
    b":::",
    b"{\"",
    b"null",
    b"*",
    b"$",
    b"~",
];

/// A file of the corpus, changed in a few places.
pub fn mutated(rng: &mut Random, corpus: &[Vec<u8>], longest_bytes: usize) -> Vec<u8> {
    let mut bytes = corpus.get(rng.index(corpus.len())).cloned().unwrap_or_default();
    for _ in 0..1 + rng.index(5) {
        let at = rng.index(bytes.len() + 1);
        match rng.index(9) {
            0 | 1 => {
                if let Some(byte) = bytes.get_mut(at) {
                    *byte ^= 1 << rng.index(8);
                }
            }
            2 => {
                let new = rng.bits() as u8;
                if let Some(byte) = bytes.get_mut(at) {
                    *byte = new;
                }
            }
            3 => {
                let odd = ODD[rng.index(ODD.len())];
                bytes.splice(at..at, odd.iter().copied());
            }
            4 => {
                let odd = ODD[rng.index(ODD.len())];
                let end = (at + odd.len()).min(bytes.len());
                bytes.splice(at..end, odd.iter().copied());
            }
            5 => {
                let end = (at + rng.index(16)).min(bytes.len());
                bytes.drain(at..end);
            }
            6 => {
                let end = (at + rng.index(40)).min(bytes.len());
                let part = bytes[at..end].to_vec();
                let to = rng.index(bytes.len() + 1);
                bytes.splice(to..to, part);
            }
            7 => {
                let other = corpus.get(rng.index(corpus.len())).cloned().unwrap_or_default();
                let from = rng.index(other.len() + 1);
                let end = (from + rng.index(200)).min(other.len());
                bytes.splice(at..at, other[from..end].iter().copied());
            }
            _ => bytes.truncate(at),
        }
    }
    bytes.truncate(longest_bytes);
    bytes
}
