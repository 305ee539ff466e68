//! Rows and parsers of the bitmap and HyperLogLog commands.

use super::Row;
use super::arguments::{is, read, syntax, write};
use super::number::parse_i64;
use super::sets::{read_of_keys, write_to_keys};
use crate::command::Command;
use crate::limits::MAX_VALUE_BYTES;
use crate::ops::{BitField, BitOperation, BitRange, BitStep, BitmapRead, BitmapWrite, Overflow, Read, Write};
use crate::reply::Reply;
use bytes::Bytes;

type Parsed = Result<Command, Reply>;

fn offset(argument: &[u8]) -> Result<u64, Reply> {
    parse_i64(argument)
        .and_then(|bits| u64::try_from(bits).ok())
        .filter(|bits| bits / 8 < MAX_VALUE_BYTES as u64)
        .ok_or_else(|| Reply::error("ERR bit offset is not an integer or out of range"))
}

pub(super) fn setbit(_: &Row, argv: &[Bytes]) -> Parsed {
    let (key, offset) = (argv[1].clone(), offset(&argv[2])?);
    let bit = match &argv[3][..] {
        b"0" => false,
        b"1" => true,
        _ => return Err(Reply::error("ERR bit is not an integer or out of range")),
    };
    write(&argv[1], Write::Bitmap(BitmapWrite::Set { key, offset, bit }))
}

pub(super) fn getbit(_: &Row, argv: &[Bytes]) -> Parsed {
    let (key, offset) = (argv[1].clone(), offset(&argv[2])?);
    read(&argv[1], Read::Bitmap(BitmapRead::Get { key, offset }))
}

fn range(arguments: &[Bytes]) -> Result<Option<BitRange>, Reply> {
    let integer = super::arguments::integer;
    let in_bits = |unit: &[u8]| match () {
        () if is(unit, "BIT") => Ok(true),
        () if is(unit, "BYTE") => Ok(false),
        () => Err(syntax()),
    };
    Ok(match arguments {
        [] => None,
        [start] => Some(BitRange { start: integer(start)?, end: None, in_bits: false }),
        [start, end] => Some(BitRange { start: integer(start)?, end: Some(integer(end)?), in_bits: false }),
        [start, end, unit] => {
            Some(BitRange { start: integer(start)?, end: Some(integer(end)?), in_bits: in_bits(unit)? })
        }
        _ => return Err(syntax()),
    })
}

pub(super) fn bitcount(_: &Row, argv: &[Bytes]) -> Parsed {
    if argv.len() == 3 {
        return Err(syntax());
    }
    let (key, range) = (argv[1].clone(), range(&argv[2..])?);
    read(&argv[1], Read::Bitmap(BitmapRead::Count { key, range }))
}

pub(super) fn bitpos(_: &Row, argv: &[Bytes]) -> Parsed {
    let bit = match super::arguments::integer(&argv[2])? {
        0 => false,
        1 => true,
        _ => return Err(Reply::error("ERR The bit argument must be 1 or 0.")),
    };
    let range = range(&argv[3..])?.unwrap_or(BitRange { start: 0, end: None, in_bits: false });
    read(&argv[1], Read::Bitmap(BitmapRead::Position { key: argv[1].clone(), bit, range }))
}

pub(super) fn bitop(_: &Row, argv: &[Bytes]) -> Parsed {
    let operation = match () {
        () if is(&argv[1], "AND") => BitOperation::And,
        () if is(&argv[1], "OR") => BitOperation::Or,
        () if is(&argv[1], "XOR") => BitOperation::Xor,
        () if is(&argv[1], "NOT") => BitOperation::Not,
        () => return Err(syntax()),
    };
    if operation == BitOperation::Not && argv.len() != 4 {
        return Err(Reply::error("ERR BITOP NOT must be called with a single source key."));
    }
    let combine = BitmapWrite::Combine { to: argv[2].clone(), keys: argv[3..].to_vec(), operation };
    write_to_keys(argv[2..].iter(), Write::Bitmap(combine))
}

fn field(kind: &[u8], at: &[u8]) -> Result<BitField, Reply> {
    let invalid = || {
        Reply::error(
            "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.",
        )
    };
    let (sign, width) = kind.split_first().ok_or_else(invalid)?;
    let is_signed = match sign {
        b'i' => true,
        b'u' => false,
        _ => return Err(invalid()),
    };
    let most = if is_signed { 64 } else { 63 };
    let width = parse_i64(width).filter(|width| (1..=most).contains(width)).ok_or_else(invalid)?;
    // `#3` is the offset of the fourth field of this width.
    let offset_bits = match at {
        [b'#', nth @ ..] => {
            let bits = parse_i64(nth).and_then(|nth| nth.checked_mul(width));
            offset(bits.unwrap_or(-1).to_string().as_bytes())?
        }
        plain => offset(plain)?,
    };
    Ok(BitField { is_signed, width_bits: width as u8, offset_bits })
}

fn fields(argv: &[Bytes], only_reads: bool) -> Parsed {
    let (mut steps, mut overflow, mut rest) = (Vec::new(), Overflow::Wrap, &argv[2..]);
    let integer = super::arguments::integer;
    while let [word, after @ ..] = rest {
        rest = match after {
            [kind, at, after @ ..] if is(word, "GET") => {
                steps.push(BitStep::Get(field(kind, at)?));
                after
            }
            [kind, at, value, after @ ..] if is(word, "SET") => {
                steps.push(BitStep::Set(field(kind, at)?, integer(value)?, overflow));
                after
            }
            [kind, at, by, after @ ..] if is(word, "INCRBY") => {
                steps.push(BitStep::IncrBy(field(kind, at)?, integer(by)?, overflow));
                after
            }
            [what, after @ ..] if is(word, "OVERFLOW") => {
                overflow = match () {
                    () if is(what, "WRAP") => Overflow::Wrap,
                    () if is(what, "SAT") => Overflow::Saturate,
                    () if is(what, "FAIL") => Overflow::Fail,
                    () => return Err(Reply::error("ERR Invalid OVERFLOW type specified")),
                };
                after
            }
            _ => return Err(syntax()),
        };
    }
    let key = argv[1].clone();
    if steps.iter().all(|step| matches!(step, BitStep::Get(_))) {
        return read(&argv[1], Read::Bitmap(BitmapRead::Fields { key, steps }));
    }
    if only_reads {
        return Err(Reply::error("ERR BITFIELD_RO only supports the GET subcommand"));
    }
    write(&argv[1], Write::Bitmap(BitmapWrite::Fields { key, steps }))
}

pub(super) fn bitfield(_: &Row, argv: &[Bytes]) -> Parsed {
    fields(argv, false)
}

pub(super) fn bitfield_ro(_: &Row, argv: &[Bytes]) -> Parsed {
    fields(argv, true)
}

pub(super) fn pfadd(_: &Row, argv: &[Bytes]) -> Parsed {
    let (key, elements) = (argv[1].clone(), argv[2..].to_vec());
    write(&argv[1], Write::Bitmap(BitmapWrite::AddToSketch { key, elements }))
}

pub(super) fn pfmerge(_: &Row, argv: &[Bytes]) -> Parsed {
    let merge = BitmapWrite::MergeSketches { to: argv[1].clone(), keys: argv[2..].to_vec() };
    write_to_keys(argv[1..].iter(), Write::Bitmap(merge))
}

pub(super) fn pfcount(_: &Row, argv: &[Bytes]) -> Parsed {
    let count = BitmapRead::CountDifferent { keys: argv[1..].to_vec() };
    read_of_keys(argv[1..].iter(), Read::Bitmap(count))
}
