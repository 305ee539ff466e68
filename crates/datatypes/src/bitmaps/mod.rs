//! Bitmap commands. The first bit of a byte is its most significant one, as in Redis.

mod combining;
pub(crate) mod cost;
pub(crate) mod footprint;
mod hyperloglog;
mod words;

use crate::collection::either;
use crate::report::{Event, Transfer};
use crate::strings::SET;
use crate::strings::edits::max_len;
use crate::writer::Writer;
use bytes::Bytes;
use proto::ops::{BitField, BitOperation, BitRange, BitStep, BitmapRead, BitmapWrite, Overflow};
use proto::values::reply::Reply;
use std::ops::Range;
use storage::state::{Item, ShardState, TextEditor, TextRef, Value};

const SETBIT: Event = Event::string("setbit");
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
pub(crate) fn string<'a>(state: &'a ShardState, key: &[u8]) -> Result<TextRef<'a>, Reply> {
    state.get(key).map_or(Ok(TextRef::EMPTY), |item| item.value.text().ok_or_else(Reply::wrong_type))
}

/// The byte with this bit. It is zero beyond the end.
fn byte_at(bytes: TextRef<'_>, offset: u64) -> u8 {
    let mut byte = [0];
    bytes.copy_to(usize::try_from(offset / 8).unwrap_or(usize::MAX), &mut byte);
    byte[0]
}

fn bit_at(bytes: TextRef<'_>, offset: u64) -> bool {
    byte_at(bytes, offset) >> (7 - offset % 8) & 1 == 1
}

/// Changes the bits of a key, which has at least `bits` afterwards.
fn edit(
    state: &mut Writer<'_>,
    key: &[u8],
    bits: u64,
    change: impl FnOnce(&mut TextEditor) -> (Reply, bool),
) -> Result<Reply, Reply> {
    string(state, key)?;
    // The last field of a BITFIELD may begin within the limit and end beyond it.
    if bits.div_ceil(8) > max_len(state) + if state.rules().has_legacy_values() { 8 } else { 0 } {
        return Err(Reply::error("ERR bit offset is not an integer or out of range"));
    }
    Ok(state.edit_string(key, bits.div_ceil(8) as usize, SETBIT, change))
}

fn set(state: &mut Writer<'_>, key: &[u8], offset: u64, bit: bool) -> Result<Reply, Reply> {
    edit(state, key, offset.saturating_add(1), |bytes| {
        let byte = byte_at(bytes.view(), offset);
        let mask = 0x80 >> (offset % 8);
        bytes.write((offset / 8) as usize, &[if bit { byte | mask } else { byte & !mask }]);
        let before = byte & mask != 0;
        (Reply::Int(before.into()), before != bit)
    })
}

/// The bit offsets that a range selects.
fn selected(bytes: TextRef<'_>, range: BitRange) -> Range<u64> {
    let unit = if range.in_bits { 1 } else { 8 };
    let len = bytes.len() as i64 * if range.in_bits { 8 } else { 1 };
    let start = range.start;
    let end = range.end.unwrap_or(-1);
    let from_front = |at: i64| if at < 0 { at.saturating_add(len).max(0) } else { at };
    let start = from_front(start);
    let end = from_front(end).min(len - 1);
    if start > end { 0..0 } else { start as u64 * unit..(end as u64 + 1) * unit }
}

/// BITCOUNT treats reversed negative indexes as an empty range. BITPOS clamps them first.
fn count_ones(bytes: TextRef<'_>, range: BitRange) -> u64 {
    let is_reversed = range.start < 0 && range.start > range.end.unwrap_or(-1);
    if is_reversed { 0 } else { ones(bytes, selected(bytes, range)) }
}

/// The bytes that have some of these bits.
fn bytes_with(bits: &Range<u64>) -> Range<usize> {
    (bits.start / 8) as usize..bits.end.div_ceil(8) as usize
}

fn ones(bytes: TextRef<'_>, range: Range<u64>) -> u64 {
    if range.is_empty() {
        return 0;
    }
    let all: u64 = bytes.runs(bytes_with(&range)).map(|(_, run)| words::count_ones(run)).sum();
    let before = u64::from((u16::from(byte_at(bytes, range.start)) >> (8 - range.start % 8)).count_ones());
    let behind = range.end.next_multiple_of(8) - range.end;
    let after = (byte_at(bytes, range.end - 1) & ((1_u16 << behind) - 1) as u8).count_ones();
    all - before - u64::from(after)
}

fn position(bytes: TextRef<'_>, bit: bool, range: BitRange) -> Option<u64> {
    let within = selected(bytes, range);
    let mut at = within.start;
    for (offset, run) in bytes.runs(bytes_with(&within)) {
        let first = 8 * offset as u64;
        if !bit && at < first {
            break;
        }
        let end = within.end.min(first + 8 * run.len() as u64);
        if let Some(found) = position_in(run, bit, at.max(first) - first..end - first) {
            return Some(first + found);
        }
        at = end;
    }
    // The bits between runs are zero. So are those after the last byte, unless the client gave an
    // end.
    (!bit && (at < within.end || range.end.is_none() && !within.is_empty())).then_some(at)
}

/// Whether BITPOS finds its bit at the very beginning of its range.
pub(crate) fn has_bit_early(state: &ShardState, key: &[u8], bit: bool, range: BitRange) -> bool {
    const EARLY_BITS: u64 = 8 * 1024;
    let Ok(bytes) = string(state, key) else { return false };
    let Range { start, end } = selected(bytes, range);
    let last = end.min(start + EARLY_BITS).saturating_sub(1);
    let early = BitRange { start: start as i64, end: Some(last as i64), in_bits: true };
    position(bytes, bit, early).is_some()
}

fn position_in(bytes: &[u8], bit: bool, within: Range<u64>) -> Option<u64> {
    let whole = if bit { 0 } else { 0xFF };
    let mut at = within.start;
    while at < within.end {
        let byte = bytes[(at / 8) as usize];
        if at.is_multiple_of(8) && byte == whole {
            at += 8 * words::count_leading(&bytes[bytes_with(&(at..within.end))], whole) as u64;
        } else if (byte >> (7 - at % 8) & 1 == 1) == bit {
            return Some(at);
        } else {
            at += 1;
        }
    }
    None
}

fn combine(
    state: &mut Writer<'_>,
    to: &[u8],
    keys: &[Bytes],
    operation: BitOperation,
) -> Result<Reply, Reply> {
    let ts = state.ts();
    let sources = keys.iter().map(|key| string(state, key)).collect::<Result<Vec<_>, _>>()?;
    let result = combining::combine(operation, &sources, state.rules().has_legacy_values());
    let len = result.view().len();
    if len == 0 {
        state.remove(to, Event::DEL);
    } else {
        state.put(to, Item::new(Value::String(result), ts, None), &[SET]);
    }
    Ok(Reply::Int(len as i64))
}

/// The bytes from that of a field's first bit on, as one number, and the number of its bits that
/// follow the field.
fn window_of(bytes: TextRef<'_>, field: BitField) -> (u128, u32) {
    let mut window = [0; 16];
    bytes.copy_to((field.offset_bits / 8) as usize, &mut window);
    (u128::from_be_bytes(window), 128 - (field.offset_bits % 8) as u32 - u32::from(field.width_bits))
}

/// The value of a field. An unsigned field has at most 63 bits.
fn number_at(bytes: TextRef<'_>, field: BitField) -> i128 {
    let width = u32::from(field.width_bits);
    let (window, after) = window_of(bytes, field);
    let bits = (window >> after) as i128 & ((1 << width) - 1);
    if field.is_signed && bits >> (width - 1) == 1 { bits - (1 << width) } else { bits }
}

fn put_number(bytes: &mut TextEditor, field: BitField, number: i128) {
    let (window, after) = window_of(bytes.view(), field);
    let mask = ((1_u128 << field.width_bits) - 1) << after;
    let window = window & !mask | (number as u128) << after & mask;
    bytes.write((field.offset_bits / 8) as usize, &window.to_be_bytes()[..16 - after as usize / 8]);
}

/// Applies the overflow mode to a number; `None` if the field must stay unchanged.
fn fitted(field: BitField, number: i128, overflow: Overflow) -> Option<i128> {
    let width = u32::from(field.width_bits);
    let (least, most) = if field.is_signed {
        (-(1_i128 << (width - 1)), (1_i128 << (width - 1)) - 1)
    } else {
        (0, (1_i128 << width) - 1)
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
    edit(state, key, written.max().unwrap_or(0), |bytes| run_steps(bytes, steps))
}

/// Returns the reply, and whether a bit has changed.
fn run_steps(bytes: &mut TextEditor, steps: &[BitStep]) -> (Reply, bool) {
    let mut replies = Vec::with_capacity(steps.len());
    let mut has_changed_bits = false;
    for step in steps {
        let (field, wanted, answers_old, overflow) = match *step {
            BitStep::Get(field) => {
                replies.push(Reply::Int(number_at(bytes.view(), field) as i64));
                continue;
            }
            // A negative value overflows an unsigned field upwards.
            BitStep::Set(field, value, overflow) if !field.is_signed => {
                (field, i128::from(value as u64), true, overflow)
            }
            BitStep::Set(field, value, overflow) => (field, value.into(), true, overflow),
            BitStep::IncrBy(field, by, overflow) => {
                (field, number_at(bytes.view(), field) + i128::from(by), false, overflow)
            }
        };
        let old = number_at(bytes.view(), field);
        let new = fitted(field, wanted, overflow);
        if let Some(new) = new {
            put_number(bytes, field, new);
            has_changed_bits |= new != old;
        }
        let shown = if answers_old { new.map(|_| old) } else { new };
        replies.push(shown.map_or(Reply::Nil, |number| Reply::Int(number as i64)));
    }
    (Reply::Array(replies), has_changed_bits)
}

/// Replaces the value of a HyperLogLog and keeps its expiry.
pub(crate) fn put_hyperloglog(state: &mut Writer<'_>, key: &[u8], bytes: Vec<u8>) {
    state.replace_string(key, &bytes, PFADD);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random::SeededRandom;

    /// A string that is chunked if it is long.
    fn text(bytes: &[u8]) -> TextEditor {
        let mut text = TextEditor::new(Default::default(), bytes.len(), true);
        text.write(0, bytes);
        text
    }

    fn range(start: i64, end: i64, in_bits: bool) -> BitRange {
        BitRange { start, end: Some(end), in_bits }
    }

    #[test]
    fn bits_are_counted_and_found_in_every_range() {
        let foobar = text(b"foobar");
        let bytes = foobar.view();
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
        assert_eq!(position(text(&[0xFF; 3]).view(), false, open), Some(24));
        assert_eq!(position(text(&[0xFF; 3]).view(), false, range(0, -1, false)), None);
    }

    #[test]
    fn long_runs_are_counted_and_searched_as_by_single_bits() {
        for seed in 0..1_000 {
            let mut random = SeededRandom::new(seed);
            let mut bytes =
                vec![[0, 0xFF][random.below(2)]; 1 + random.below([400, 5_000][seed as usize % 2])];
            for _ in 0..[0, 1, 3, 200][random.below(4)] {
                let at = random.below(bytes.len());
                bytes[at] ^= 1 << random.below(8);
            }
            if seed % 4 == 1 {
                for byte in bytes.iter_mut().skip(1_024).take(2_048) {
                    *byte = 0;
                }
            }
            let stored = text(&bytes);
            let in_bits = random.below(2) == 0;
            let bit_at =
                |at: u64| bytes.get(at as usize / 8).is_some_and(|byte| byte >> (7 - at % 8) & 1 == 1);
            let span = bytes.len() * if in_bits { 8 } else { 1 } + 2;
            let mut index = || random.below(2 * span) as i64 - span as i64;
            let range = BitRange { start: index(), end: (seed % 3 > 0).then_some(index()), in_bits };
            let within = selected(stored.view(), range);
            let slow = within.clone().filter(|at| bit_at(*at)).count() as u64;
            assert_eq!(ones(stored.view(), within.clone()), slow, "seed {seed}");
            for bit in [false, true] {
                // An open range includes the first bit of the padding.
                let end = within.end + u64::from(range.end.is_none() && !within.is_empty());
                let slow = (within.start..end).find(|at| bit_at(*at) == bit);
                assert_eq!(position(stored.view(), bit, range), slow, "seed {seed}");
            }
        }
    }

    #[test]
    fn a_reversed_negative_range_is_clamped_by_bitpos_but_not_by_bitcount() {
        assert_eq!(position(text(b"a").view(), true, range(-2, -100, false)), Some(1));
        assert_eq!(count_ones(text(b"a").view(), range(-2, -100, false)), 0);
        assert_eq!(count_ones(text(b"a").view(), range(0, -100, false)), 3);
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
            let mut bytes = text(&[0xA5; 10]);
            put_number(&mut bytes, field, wrapped);
            assert_eq!(number_at(bytes.view(), field), wrapped);
        }
    }
}
