//! Reads with `DUMP` what the ordinary commands of Redis do not return: the exact floats in the
//! arrays of a document, and a compressed bitmap with its length.
//!
//! The decoder of these dumps also makes the copy of a migration. So that a comparison can find its
//! mistakes, the result is checked against ordinary replies.

use crate::import::collector::KeyInfo;
use crate::import::item::ImportItem;
use crate::import::rdb;
use crate::parts::{Content, words};
use proto::values::json::Number;
use quartet_client::{Bytes, Reply};

/// Redis prints a float of 16 bits with an error below this fraction of its value, or else below
/// the smallest such float.
const PRINTED_RELATIVE_ERROR: f64 = 1.0 / 128.0;
const PRINTED_ABSOLUTE_ERROR: f64 = 6e-8;

pub(super) fn request(key: &[u8]) -> Vec<Bytes> {
    words(&[b"DUMP", key])
}

/// The items in a reply to `DUMP`, which are none if the key is gone.
pub(super) fn decode(reply: Reply, owner: &KeyInfo) -> Result<Vec<ImportItem>, String> {
    let payload = match reply {
        Reply::Nil => return Ok(Vec::new()),
        Reply::Bulk(payload) => payload,
        Reply::Error(text) => return Err(text),
        _ => return Err("unexpected reply to DUMP".to_owned()),
    };
    let mut items = Vec::new();
    let decoded = rdb::read_payload(&payload, owner.clone(), &mut |item| {
        items.push(item);
        Ok(())
    });
    decoded.map(|()| items).map_err(|failure| failure.message.unwrap_or_default())
}

/// Splits the normal text of a document after each `[` and `,`, and before each `]` and `,`. A
/// number in an array is then a piece of its own. So is one between such signs in a string, which
/// costs at most a needless `DUMP`.
fn pieces(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    let is_sign = |byte: &u8| b"[],".contains(byte);
    text.chunk_by(move |one, next| !is_sign(one) && !is_sign(next))
}

fn float(piece: &[u8]) -> Option<f64> {
    if let Some(Number::Float(float)) = Number::parse(piece) { Some(float) } else { None }
}

/// Whether Redis may have printed a number of this document with fewer digits than it has. Since
/// 8.8, it prints the 250.25 of an array of short floats as `250.3`.
pub(super) fn may_lack_digits(text: &[u8]) -> bool {
    text.contains(&b'[') && pieces(text).any(|piece| float(piece).is_some())
}

/// Whether two documents differ only in the digits that Redis omits.
pub(super) fn is_printed_form(printed: &[u8], exact: &[u8]) -> bool {
    let is_near = |one: f64, other: f64| {
        (one - other).abs() <= (other.abs() * PRINTED_RELATIVE_ERROR).max(PRINTED_ABSOLUTE_ERROR)
    };
    let mut exact = pieces(exact);
    let are_alike = pieces(printed).all(|one| match exact.next() {
        Some(other) if one == other => true,
        Some(other) => float(one).zip(float(other)).is_some_and(|(one, other)| is_near(one, other)),
        None => false,
    });
    are_alike && exact.next().is_none()
}

/// The requests whose replies [`bit_summary`] predicts.
pub(super) fn bit_summary_requests(key: &[u8]) -> [Vec<Bytes>; 2] {
    [words(&[b"BITCOUNT", key]), words(&[b"BITPOS", key, b"1"])]
}

/// The number of set bits in the parts of a string, and the offset of the first.
pub(super) fn bit_summary(items: &[ImportItem]) -> [Reply; 2] {
    let mut count = 0;
    let mut first = None;
    let mut add = |offset: usize, bytes: &[u8]| {
        count += bytes.iter().map(|byte| i64::from(byte.count_ones())).sum::<i64>();
        if first.is_none()
            && let Some(at) = bytes.iter().position(|byte| *byte != 0)
        {
            first = Some(8 * (offset + at) as i64 + i64::from(bytes[at].leading_zeros()));
        }
    };
    for item in items {
        let ImportItem::Part(part) = item else { continue };
        match &part.content {
            Content::String(bytes) => add(0, bytes),
            Content::Ranges(ranges) => {
                for (offset, bytes) in ranges {
                    add(*offset, bytes);
                }
            }
            _ => {}
        }
    }
    [Reply::Int(count), Reply::Int(first.unwrap_or(-1))]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_floats_in_arrays_may_differ_and_only_in_their_last_digits() {
        assert!(may_lack_digits(br#"{"a":[1,0.5]}"#));
        assert!(!may_lack_digits(br#"{"a":[1,{"b":0.5}],"c":0.5}"#));
        let printed = br#"{"a":[250.3,0.1,2147483600.0,6e-8],"b":0.5}"#;
        let is_exact_form = |exact: &str| is_printed_form(printed, exact.as_bytes());
        assert!(is_exact_form(r#"{"a":[250.25,0.10009765625,2147483648.0,5.960464477539063e-8],"b":0.5}"#));
        for other in [
            r#"{"a":[254.0,0.1,2147483600.0,6e-8],"b":0.5}"#,
            r#"{"a":[250.3,0.1,2147483600.0,6e-8],"b":0.5001}"#,
            r#"{"a":[250.3,0.1,2147483600.0],"b":0.5}"#,
            r#"{"a":[250.3,0.1,2147483600.0,6e-8],"b":0.5,"c":1}"#,
        ] {
            assert!(!is_exact_form(other), "{other}");
        }
    }
}
