//! Rows and parsers of the bitmap and HyperLogLog commands.

use super::arguments::{is, read, syntax, write};
use super::number::parse_i64;
use super::sets::{read_of_keys, write_to_keys};
use super::{Family, Levels, Row};
use crate::limits::MAX_STRING_BYTES;
use crate::ops::{BitField, BitOperation, BitRange, BitStep, BitmapRead, BitmapWrite, Overflow, Read, Write};
use crate::request::command::Command;
use crate::values::reply::Reply;
use bytes::Bytes;

type ParseResult = Result<Command, Reply>;

pub(super) const ROWS: &[Row] = &[
    Row::new("bitcount", -2, &["readonly"], Family::Data(bitcount))
        .docs("bitmap", "2.6.0", "Counts the 1 bits in a bitmap.")
        .syntax("key [start [end [BYTE | BIT]]]")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("bitfield", -2, &["write", "denyoom"], Family::Data(bitfield))
        .docs("bitmap", "3.2.0", "Reads and updates integer fields in a bitmap.")
        .syntax(
            "key [GET encoding offset | [OVERFLOW (WRAP | SAT | FAIL)] (SET encoding offset value | \
             INCRBY encoding offset increment)]...",
        )
        .keys(1, 1, 1, &["RW access update variable_flags"])
        .levels(Levels::Strong),
    Row::new("bitfield_ro", -2, &["readonly", "fast"], Family::Data(bitfield_ro))
        .docs("bitmap", "6.0.0", "Reads integer fields in a bitmap.")
        .syntax("key [GET encoding offset]...")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("bitop", -4, &["write", "denyoom"], Family::Data(bitop))
        .docs("bitmap", "2.6.0", "Combines bitmaps and stores the result.")
        .syntax("(AND | OR | XOR | NOT | DIFF | DIFF1 | ANDOR | ONE) destkey key...")
        .keys(2, -1, 1, &["OW update", "RO access"])
        .levels(Levels::Strong),
    Row::new("bitpos", -3, &["readonly"], Family::Data(bitpos))
        .docs("bitmap", "2.8.7", "Finds the first 0 or 1 bit in a bitmap.")
        .syntax("key bit [start [end [BYTE | BIT]]]")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("getbit", 3, &["readonly", "fast"], Family::Data(getbit))
        .docs("bitmap", "2.2.0", "Returns one bit of a bitmap.")
        .syntax("key offset")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("pfadd", -2, &["write", "denyoom", "fast"], Family::Data(pfadd))
        .docs("hyperloglog", "2.8.9", "Records elements in a HyperLogLog.")
        .syntax("key [element...]")
        .keys(1, 1, 1, &["RW insert"])
        .levels(Levels::All),
    Row::new("pfcount", -2, &["readonly"], Family::Data(pfcount))
        .docs("hyperloglog", "2.8.9", "Estimates the distinct elements in HyperLogLogs.")
        .syntax("key...")
        .keys(1, -1, 1, &["RW access"])
        .levels(Levels::All),
    Row::new("pfmerge", -2, &["write", "denyoom"], Family::Data(pfmerge))
        .docs("hyperloglog", "2.8.9", "Stores the union of HyperLogLogs.")
        .syntax("destkey [sourcekey...]")
        .keys(1, -1, 1, &["RW access insert", "RO access"])
        .levels(Levels::Strong),
    Row::new("setbit", 4, &["write", "denyoom"], Family::Data(setbit))
        .docs("bitmap", "2.2.0", "Sets one bit of a bitmap to 0 or 1.")
        .syntax("key offset value")
        .keys(1, 1, 1, &["RW access update"])
        .levels(Levels::AllFor("the value `1`")),
];

fn offset(argument: &[u8]) -> Result<u64, Reply> {
    parse_i64(argument)
        .and_then(|bits| u64::try_from(bits).ok())
        .filter(|bits| bits / 8 < MAX_STRING_BYTES as u64)
        .ok_or_else(|| Reply::error("ERR bit offset is not an integer or out of range"))
}

fn setbit(_: &Row, argv: &[Bytes]) -> ParseResult {
    let key = argv[1].clone();
    let offset = offset(&argv[2])?;
    let bit = match &argv[3][..] {
        b"0" => false,
        b"1" => true,
        _ => return Err(Reply::error("ERR bit is not an integer or out of range")),
    };
    write(&argv[1], Write::Bitmap(BitmapWrite::Set { key, offset, bit }))
}

fn getbit(_: &Row, argv: &[Bytes]) -> ParseResult {
    let key = argv[1].clone();
    let offset = offset(&argv[2])?;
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

fn bitcount(_: &Row, argv: &[Bytes]) -> ParseResult {
    let to_last_byte = |range: BitRange| BitRange { end: range.end.or(Some(-1)), ..range };
    let key = argv[1].clone();
    let range = range(&argv[2..])?.map(to_last_byte);
    read(&argv[1], Read::Bitmap(BitmapRead::Count { key, range }))
}

fn bitpos(_: &Row, argv: &[Bytes]) -> ParseResult {
    let bit = match super::arguments::integer(&argv[2])? {
        0 => false,
        1 => true,
        _ => return Err(Reply::error("ERR The bit argument must be 1 or 0.")),
    };
    // Unlike BITCOUNT, it reports an invalid unit before an invalid end.
    if let [start, _, unit] = &argv[3..] {
        range(&[start.clone(), start.clone(), unit.clone()])?;
    }
    let range = range(&argv[3..])?.unwrap_or(BitRange { start: 0, end: None, in_bits: false });
    read(&argv[1], Read::Bitmap(BitmapRead::Position { key: argv[1].clone(), bit, range }))
}

fn bitop(_: &Row, argv: &[Bytes]) -> ParseResult {
    let operation = match () {
        () if is(&argv[1], "AND") => BitOperation::And,
        () if is(&argv[1], "OR") => BitOperation::Or,
        () if is(&argv[1], "XOR") => BitOperation::Xor,
        () if is(&argv[1], "NOT") => BitOperation::Not,
        () if is(&argv[1], "DIFF") => BitOperation::Diff,
        () if is(&argv[1], "DIFF1") => BitOperation::Diff1,
        () if is(&argv[1], "ANDOR") => BitOperation::AndOr,
        () if is(&argv[1], "ONE") => BitOperation::One,
        () => return Err(syntax()),
    };
    if operation == BitOperation::Not && argv.len() != 4 {
        return Err(Reply::error("ERR BITOP NOT must be called with a single source key."));
    }
    if matches!(operation, BitOperation::Diff | BitOperation::Diff1 | BitOperation::AndOr) && argv.len() < 5 {
        let name = String::from_utf8_lossy(&argv[1]).to_ascii_uppercase();
        return Err(Reply::error(format!("ERR BITOP {name} must be called with at least two source keys.")));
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

fn fields(argv: &[Bytes], only_reads: bool) -> ParseResult {
    let mut steps = Vec::new();
    let mut overflow = Overflow::Wrap;
    let mut rest = &argv[2..];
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

fn bitfield(_: &Row, argv: &[Bytes]) -> ParseResult {
    fields(argv, false)
}

fn bitfield_ro(_: &Row, argv: &[Bytes]) -> ParseResult {
    fields(argv, true)
}

fn pfadd(_: &Row, argv: &[Bytes]) -> ParseResult {
    let key = argv[1].clone();
    let elements = argv[2..].to_vec();
    write(&argv[1], Write::Bitmap(BitmapWrite::HyperLogLogAdd { key, elements }))
}

fn pfmerge(_: &Row, argv: &[Bytes]) -> ParseResult {
    let merge = BitmapWrite::HyperLogLogMerge { to: argv[1].clone(), keys: argv[2..].to_vec() };
    write_to_keys(argv[1..].iter(), Write::Bitmap(merge))
}

fn pfcount(_: &Row, argv: &[Bytes]) -> ParseResult {
    let count = BitmapRead::HyperLogLogCount { keys: argv[1..].to_vec() };
    read_of_keys(argv[1..].iter(), Read::Bitmap(count))
}
