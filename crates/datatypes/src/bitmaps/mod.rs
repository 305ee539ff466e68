//! Bitmap commands. The first bit of a byte is its most significant one, as in Redis.

pub(crate) mod cost;
pub(crate) mod footprint;
mod hyperloglog;
mod words;

use crate::collection::either;
use crate::report::{Event, Transfer};
use crate::strings::{SET, content, replace};
use crate::writer::Writer;
use bytes::Bytes;
use proto::ops::{BitField, BitOperation, BitRange, BitStep, BitmapRead, BitmapWrite, Overflow};
use proto::reply::Reply;
use storage::state::{Blob, Item, ShardState, Value};

const PFADD: Event = Event::string("pfadd");

pub(crate) fn apply(state: &mut Writer<'_>, write: &BitmapWrite) -> Reply {
    either(match write {
        BitmapWrite::Set { key, offset, bit } => set(state, key, *offset, *bit),
        BitmapWrite::Fields { key, steps } => fields(state, key, steps),
        BitmapWrite::Combine { to, keys, operation } => combine(state, to, keys, *operation),
        BitmapWrite::HyperLogLogAdd { key, elements } => hyperloglog::add(state, key, elements),
        BitmapWrite::HyperLogLogMerge { to, keys } => hyperloglog::merge(state, to, keys),
    })
}

/// The events of a write that stores a result.
pub(crate) fn transfer(write: &BitmapWrite) -> Option<Transfer> {
    match write {
        BitmapWrite::Combine { .. } => Some(Transfer::of_result(SET)),
        BitmapWrite::HyperLogLogMerge { .. } => Some(Transfer::of_result(PFADD)),
        BitmapWrite::Set { .. } | BitmapWrite::Fields { .. } | BitmapWrite::HyperLogLogAdd { .. } => None,
    }
}

pub(crate) fn read(state: &ShardState, read: &BitmapRead) -> Reply {
    either(match read {
        BitmapRead::Get { key, offset } => {
            string(state, key).map(|bytes| Reply::Int(bit_at(bytes, *offset).into()))
        }
        BitmapRead::Count { key, range } => {
            let range = range.unwrap_or(BitRange { start: 0, end: None, in_bits: false });
            string(state, key).map(|bytes| Reply::Int(count_ones(bytes, range) as i64))
        }
        BitmapRead::Position { key, bit, range } => {
            let is_absent = state.get(key).is_none();
            string(state, key).map(|bytes| match position(bytes, *bit, *range) {
                // An absent key is an infinite sequence of zeros.
                _ if is_absent => Reply::Int(if *bit { -1 } else { 0 }),
                Some(at) => Reply::Int(at as i64),
                None => Reply::Int(-1),
            })
        }
        BitmapRead::Fields { key, steps } => string(state, key).map(|bytes| {
            let got = |step: &BitStep| match step {
                BitStep::Get(field) | BitStep::Set(field, ..) | BitStep::IncrBy(field, ..) => {
                    Reply::Int(number_at(bytes, *field) as i64)
                }
            };
            Reply::Array(steps.iter().map(got).collect())
        }),
        BitmapRead::HyperLogLogCount { keys } => hyperloglog::count(state, keys),
    })
}

/// The bytes of a key; none if it is absent, and an error if it holds something else.
pub(crate) fn string<'a>(state: &'a ShardState, key: &[u8]) -> Result<&'a [u8], Reply> {
    match state.get(key) {
        None => Ok(&[]),
        Some(item) if matches!(item.value, Value::String(_)) => Ok(content(item)),
        Some(_) => Err(Reply::wrong_type()),
    }
}

fn bit_at(bytes: &[u8], offset: u64) -> bool {
    let byte = usize::try_from(offset / 8).ok().and_then(|at| bytes.get(at)).copied().unwrap_or(0);
    byte >> (7 - offset % 8) & 1 == 1
}

fn put_bit(bytes: &mut [u8], offset: u64, bit: bool) {
    let (byte, mask) = (&mut bytes[(offset / 8) as usize], 0x80 >> (offset % 8));
    *byte = if bit { *byte | mask } else { *byte & !mask };
}

/// A copy with room for this many bits.
fn copy(bytes: &[u8], bits: u64) -> Vec<u8> {
    let mut copy = Vec::with_capacity(bytes.len().max(bits.div_ceil(8) as usize));
    copy.extend_from_slice(bytes);
    copy.resize(copy.capacity(), 0);
    copy
}

fn put(state: &mut Writer<'_>, key: &[u8], bytes: Vec<u8>, has_changed_bits: bool) {
    let old = state.get(key);
    let is_changed = has_changed_bits || old.is_none_or(|old| content(old).len() < bytes.len());
    let item =
        Item::new(Value::String(Blob::from(bytes)), state.ts(), old.and_then(Item::expires_at_ms)).edited();
    if is_changed {
        state.put_changed(key, item, Event::string("setbit"));
    } else {
        state.put_unchanged(key, item);
    }
}

fn set(state: &mut Writer<'_>, key: &[u8], offset: u64, bit: bool) -> Result<Reply, Reply> {
    let old = string(state, key)?;
    let before = bit_at(old, offset);
    let mut bytes = copy(old, offset + 1);
    put_bit(&mut bytes, offset, bit);
    put(state, key, bytes, before != bit);
    Ok(Reply::Int(before.into()))
}

/// The bit offsets that a range selects.
fn selected(bytes: &[u8], range: BitRange) -> std::ops::Range<u64> {
    let unit = if range.in_bits { 1 } else { 8 };
    let len = bytes.len() as i64 * if range.in_bits { 8 } else { 1 };
    let (start, end) = (range.start, range.end.unwrap_or(-1));
    let from_front = |at: i64| if at < 0 { at.saturating_add(len).max(0) } else { at };
    let (start, end) = (from_front(start), from_front(end).min(len - 1));
    if start > end { 0..0 } else { start as u64 * unit..(end as u64 + 1) * unit }
}

/// BITCOUNT treats reversed negative indexes as an empty range. BITPOS clamps them first.
fn count_ones(bytes: &[u8], range: BitRange) -> u64 {
    let is_reversed = range.start < 0 && range.start > range.end.unwrap_or(-1);
    if is_reversed { 0 } else { ones(bytes, selected(bytes, range)) }
}

fn ones(bytes: &[u8], range: std::ops::Range<u64>) -> u64 {
    if range.is_empty() {
        return 0;
    }
    let (first, last) = ((range.start / 8) as usize, ((range.end - 1) / 8) as usize);
    let all = words::count_ones(&bytes[first..=last]);
    let before = u64::from((u16::from(bytes[first]) >> (8 - range.start % 8)).count_ones());
    let behind = range.end.next_multiple_of(8) - range.end;
    let after = (bytes[last] & ((1_u16 << behind) - 1) as u8).count_ones();
    all - before - u64::from(after)
}

fn position(bytes: &[u8], bit: bool, range: BitRange) -> Option<u64> {
    let within = selected(bytes, range);
    let whole = if bit { 0 } else { 0xFF };
    let mut at = within.start;
    while at < within.end {
        if at.is_multiple_of(8) && bytes[(at / 8) as usize] == whole {
            let rest = &bytes[(at / 8) as usize..within.end.div_ceil(8) as usize];
            at += 8 * words::count_leading(rest, whole) as u64;
        } else if bit_at(bytes, at) == bit {
            return Some(at);
        } else {
            at += 1;
        }
    }
    // Bits after the last byte are zero, unless the client gave an end.
    let is_open = !bit && range.end.is_none() && !within.is_empty();
    is_open.then_some(bytes.len() as u64 * 8)
}

fn combine(
    state: &mut Writer<'_>,
    to: &[u8],
    keys: &[Bytes],
    operation: BitOperation,
) -> Result<Reply, Reply> {
    let ts = state.ts();
    let sources = keys.iter().map(|key| string(state, key)).collect::<Result<Vec<_>, _>>()?;
    let result = words::combine(operation, &sources);
    let len = result.len();
    if len == 0 {
        state.remove(to, Event::DEL);
    } else {
        state.put(to, Item::new(Value::String(Blob::from(result)), ts, None), &[SET]);
    }
    Ok(Reply::Int(len as i64))
}

/// The value of a field. An unsigned field has at most 63 bits.
fn number_at(bytes: &[u8], field: BitField) -> i128 {
    let width = u64::from(field.width_bits);
    let bits = (field.offset_bits..field.offset_bits + width)
        .fold(0_i128, |number, at| number << 1 | i128::from(bit_at(bytes, at)));
    if field.is_signed && bits >> (width - 1) == 1 { bits - (1 << width) } else { bits }
}

fn put_number(bytes: &mut [u8], field: BitField, number: i128) {
    for nth in 0..u64::from(field.width_bits) {
        let bit = number >> (u64::from(field.width_bits) - 1 - nth) & 1 == 1;
        put_bit(bytes, field.offset_bits + nth, bit);
    }
}

/// Applies the overflow mode to a number; `None` if the field must stay unchanged.
fn fitted(field: BitField, number: i128, overflow: Overflow) -> Option<i128> {
    let width = u32::from(field.width_bits);
    let (least, most) = match field.is_signed {
        true => (-(1_i128 << (width - 1)), (1_i128 << (width - 1)) - 1),
        false => (0, (1_i128 << width) - 1),
    };
    if (least..=most).contains(&number) {
        return Some(number);
    }
    match overflow {
        Overflow::Fail => None,
        Overflow::Saturate => Some(number.clamp(least, most)),
        Overflow::Wrap => Some((number - least).rem_euclid(1 << width) + least),
    }
}

fn fields(state: &mut Writer<'_>, key: &[u8], steps: &[BitStep]) -> Result<Reply, Reply> {
    let end = |field: &BitField| field.offset_bits + u64::from(field.width_bits);
    let written = steps.iter().filter_map(|step| match step {
        BitStep::Set(field, ..) | BitStep::IncrBy(field, ..) => Some(end(field)),
        BitStep::Get(_) => None,
    });
    let mut bytes = copy(string(state, key)?, written.max().unwrap_or(0));
    let (mut replies, mut has_changed_bits) = (Vec::with_capacity(steps.len()), false);
    for step in steps {
        let (field, wanted, answers_old, overflow) = match *step {
            BitStep::Get(field) => {
                replies.push(Reply::Int(number_at(&bytes, field) as i64));
                continue;
            }
            // A negative value overflows an unsigned field upwards.
            BitStep::Set(field, value, overflow) if !field.is_signed => {
                (field, i128::from(value as u64), true, overflow)
            }
            BitStep::Set(field, value, overflow) => (field, value.into(), true, overflow),
            BitStep::IncrBy(field, by, overflow) => {
                (field, number_at(&bytes, field) + i128::from(by), false, overflow)
            }
        };
        let old = number_at(&bytes, field);
        let new = fitted(field, wanted, overflow);
        if let Some(new) = new {
            put_number(&mut bytes, field, new);
            has_changed_bits |= new != old;
        }
        let shown = if answers_old { new.map(|_| old) } else { new };
        replies.push(shown.map_or(Reply::Nil, |number| Reply::Int(number as i64)));
    }
    put(state, key, bytes, has_changed_bits);
    Ok(Reply::Array(replies))
}

/// Replaces the value of a HyperLogLog and keeps its expiry.
pub(crate) fn put_hyperloglog(state: &mut Writer<'_>, key: &[u8], bytes: Vec<u8>) {
    replace(state, key, Blob::from(bytes), PFADD);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random::SeededRandom;

    fn range(start: i64, end: i64, in_bits: bool) -> BitRange {
        BitRange { start, end: Some(end), in_bits }
    }

    #[test]
    fn bits_are_counted_and_found_in_every_range() {
        let bytes = b"foobar";
        for start in -50..50 {
            for end in -50..50 {
                let range = range(start, end, true);
                let within = selected(bytes, range);
                let slow = within.clone().filter(|at| bit_at(bytes, *at)).count() as u64;
                assert_eq!(ones(bytes, within.clone()), slow, "{start} {end}");
                for bit in [false, true] {
                    let slow = within.clone().find(|at| bit_at(bytes, *at) == bit);
                    assert_eq!(position(bytes, bit, range), slow, "{start} {end} {bit}");
                }
            }
        }
        assert_eq!(ones(bytes, selected(bytes, range(0, -1, false))), 26);
        assert_eq!(ones(bytes, selected(bytes, range(1, 1, false))), 6);
        let open = BitRange { start: 0, end: None, in_bits: false };
        assert_eq!(position(&[0xFF; 3], false, open), Some(24));
        assert_eq!(position(&[0xFF; 3], false, range(0, -1, false)), None);
    }

    #[test]
    fn long_runs_are_counted_and_searched_as_by_single_bits() {
        for seed in 0..2_000 {
            let mut random = SeededRandom::new(seed);
            let mut bytes = vec![[0, 0xFF][random.below(2)]; 1 + random.below(400)];
            for _ in 0..[0, 1, 3, 200][random.below(4)] {
                let at = random.below(bytes.len());
                bytes[at] ^= 1 << random.below(8);
            }
            let in_bits = random.below(2) == 0;
            let span = bytes.len() * if in_bits { 8 } else { 1 } + 2;
            let mut index = || random.below(2 * span) as i64 - span as i64;
            let range = BitRange { start: index(), end: Some(index()).filter(|_| seed % 3 > 0), in_bits };
            let within = selected(&bytes, range);
            let slow = within.clone().filter(|at| bit_at(&bytes, *at)).count() as u64;
            assert_eq!(ones(&bytes, within.clone()), slow, "seed {seed}");
            for bit in [false, true] {
                // An open range includes the first bit of the padding.
                let end = within.end + u64::from(range.end.is_none() && !within.is_empty());
                let slow = (within.start..end).find(|at| bit_at(&bytes, *at) == bit);
                assert_eq!(position(&bytes, bit, range), slow, "seed {seed}");
            }
        }
    }

    #[test]
    fn a_reversed_negative_range_is_clamped_by_bitpos_but_not_by_bitcount() {
        assert_eq!(position(b"a", true, range(-2, -100, false)), Some(1));
        assert_eq!(count_ones(b"a", range(-2, -100, false)), 0);
        assert_eq!(count_ones(b"a", range(0, -100, false)), 3);
    }

    #[test]
    fn numbers_fit_into_their_fields() {
        let field = |is_signed, width_bits| BitField { is_signed, width_bits, offset_bits: 3 };
        for (field, number, wrapped, saturated) in [
            (field(true, 8), 128, -128, 127),
            (field(true, 8), -129, 127, -128),
            (field(false, 8), 256, 0, 255),
            (field(false, 8), -1, 255, 0),
            (field(true, 64), i128::from(i64::MAX) + 1, i128::from(i64::MIN), i128::from(i64::MAX)),
        ] {
            assert_eq!(fitted(field, number, Overflow::Wrap), Some(wrapped));
            assert_eq!(fitted(field, number, Overflow::Saturate), Some(saturated));
            assert_eq!(fitted(field, number, Overflow::Fail), None);
            let mut bytes = vec![0xA5; 10];
            put_number(&mut bytes, field, wrapped);
            assert_eq!(number_at(&bytes, field), wrapped);
        }
    }
}
