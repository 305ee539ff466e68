//! Reads and writes values in the format of Redis's RDB files and `DUMP` payloads.
//!
//! * `input` reads numbers and strings and computes the checksum, `packed` decodes compact
//!   encodings, `stream` reads streams, `bitmap` compressed bitmaps, `templates` hashes that share
//!   their field names, `document` has JSON documents, `foreign` skips types that Quartet lacks,
//!   `output` writes payloads, and `file` whole files.
//! * `dialect` has the families of the format, and what a type byte means in each. `back_length`
//!   has a difference between servers that the format's versions do not show.
//! * [`read`] decodes a collection and passes each element to an [`Elements`] sink.
//!
//! No existing crate can read a collection of any size in parts and report which elements it skips
//! (`docs/dependencies.md`), hence this reader.
//!
//! Invariants: memory is allocated only for bytes that have arrived, and for one element or packed
//! string at a time, apart from a bitmap and from what the keys of a file share. Every loop
//! iteration reads at least one byte, so a false count ends with the input.
//!
//! `transfer::import::rdb` reads the keys and databases of a file.

mod back_length;
mod bitmap;
mod dialect;
pub mod document;
pub mod file;
pub mod foreign;
mod input;
pub mod output;
mod packed;
mod stream;
mod templates;

pub use back_length::BackLength;
pub use bitmap::Bitmap;
pub use dialect::{Dialect, Format, open_payload};
pub use input::{Input, Text, crc};
pub use stream::{Consumer, Counters, Group, Pending};
pub use templates::Templates;

use bytes::Bytes;
use foreign::Foreign;
use packed::{Encoding, Packed};
use proto::commands::number::parse_u64;
use proto::limits::MAX_LARGE_VALUE_BYTES;
use proto::limits::{MAX_IMPORT_PACKED_BYTES, MAX_VALUE_BYTES};
use proto::values::stream_id::StreamId;
use std::io::BufRead;
use stream::StreamVersion;
use templates::Names;

/// Why bytes could not be read, and where.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damaged(pub String);

/// The types of values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A string.
    String,
    /// A list.
    List,
    /// A set.
    Set,
    /// A hash.
    Hash,
    /// A sorted set.
    SortedSet,
    /// A stream.
    Stream,
    /// A module value, which can only be skipped unless it is a JSON document.
    Module,
    /// A [`Bitmap`] of Redis 8.12.
    Bitmap,
    /// A set of Redis 8.12 whose members may expire. [`read_lasting_members`] reads it.
    ExpiringSet,
    /// A type that can only be skipped.
    Foreign(Foreign),
}

/// Receives the elements of a collection, one at a time.
pub trait Elements {
    /// The error that aborts reading.
    type Error: From<Damaged>;

    /// Whether the elements are pairs: fields with values, members with scores.
    fn has_pairs(&self) -> bool;

    /// An element, or both halves of a pair.
    ///
    /// # Errors
    /// Ends the reading.
    fn add(&mut self, first: Text, second: Option<Text>) -> Result<(), Self::Error>;

    /// A stream entry, with alternating field names and values.
    ///
    /// # Errors
    /// Ends the reading.
    fn add_entry(&mut self, id: StreamId, pieces: Vec<Bytes>) -> Result<(), Self::Error>;

    /// All entries of a stream have been read.
    fn end_entries(&mut self, counters: Counters);

    /// A consumer group of a stream.
    ///
    /// # Errors
    /// Ends the reading.
    fn add_group(&mut self, group: Group) -> Result<(), Self::Error>;

    /// The stream has records of idempotent producers (`XADD IDMP`), which were skipped.
    ///
    /// # Errors
    /// Ends the reading.
    fn skip_producers(&mut self) -> Result<(), Self::Error>;

    /// A packed string of this many bytes was skipped because it is too long.
    ///
    /// # Errors
    /// Ends the reading.
    fn skip_packed(&mut self, bytes: u64) -> Result<(), Self::Error>;

    /// The next field expires at this time, in milliseconds since the Unix epoch.
    fn expiry(&mut self, field: Bytes, at_ms: u64);
}

/// Reads the collection that follows a type byte which [`Format::kind_of`] has accepted.
///
/// # Errors
/// Those of the bytes, and of `to`.
pub fn read<R: BufRead, E: Elements>(
    input: &mut Input<R>,
    dialect: Dialect,
    byte: u8,
    templates: &Templates,
    to: &mut E,
) -> Result<(), E::Error> {
    match byte {
        1 | 2 => elements(input, to),
        3 => scores_as_text(input, to),
        4 => pairs(input, to),
        5 => scores_as_doubles(input, to),
        9 => unpack(input, Encoding::Zipmap, to),
        10 | 12 | 13 => unpack(input, Encoding::Ziplist, to),
        11 => unpack(input, Encoding::Intset, to),
        14 => (0..input.number()?).try_for_each(|_| unpack(input, Encoding::Ziplist, to)),
        15 => stream::read(input, StreamVersion::First, to),
        16 | 17 | 20 => unpack(input, Encoding::Listpack, to),
        18 => quicklist(input, to),
        19 => stream::read(input, StreamVersion::Second, to),
        21 => stream::read(input, StreamVersion::Third, to),
        26 => stream::read(input, StreamVersion::Fourth, to),
        27 => stream::read(input, StreamVersion::Fifth, to),
        22 if dialect == Dialect::Valkey => valkey_expiring_pairs(input, to),
        // Hashes with field TTLs. Since the release of Redis 7.4, they begin with the earliest
        // time.
        22 => expiring_pairs(input, 1, to),
        23 => unpack_with(input, Encoding::Listpack, true, to),
        24 => {
            let first_ms = u64::from_le_bytes(input.array()?);
            expiring_pairs(input, first_ms, to)
        }
        25 => {
            input.skip(8)?;
            unpack_with(input, Encoding::Listpack, true, to)
        }
        29 => templates.read_packed_hash(input, Names::Own, to),
        30 => templates.read_packed_hash(input, Names::Shared, to),
        31 => templates.read_hash(input, Names::Own, to),
        32 => templates.read_hash(input, Names::Shared, to),
        _ => Err(input.damaged(&format!("type {byte} is not a collection type")).into()),
    }
}

/// Reads a [`Kind::ExpiringSet`]. It adds only the members without an expiry, and returns the
/// number of the others, which would become permanent.
///
/// # Errors
/// Those of the bytes, and of `to`.
pub fn read_lasting_members<R: BufRead, E: Elements>(
    input: &mut Input<R>,
    byte: u8,
    to: &mut E,
) -> Result<u64, E::Error> {
    const PACKED: u8 = 34;
    let mut expiring = 0;
    // In both encodings, an expiry of 0 is none.
    let mut add = |expiry: u64, member: Text, to: &mut E| {
        expiring += u64::from(expiry != 0);
        if expiry == 0 { to.add(member, None) } else { Ok(()) }
    };
    // The earliest expiry.
    input.skip(8)?;
    if byte != PACKED {
        for _ in 0..input.number()? {
            add(input.number()?, input.string(MAX_VALUE_BYTES)?, to)?;
        }
        return Ok(expiring);
    }
    let bytes = match input.string(MAX_IMPORT_PACKED_BYTES)? {
        Text::Whole(bytes) => bytes,
        Text::TooLong(length) => return to.skip_packed(length).map(|()| 0),
    };
    let damaged = || input.damaged("a packed collection has an unknown encoding");
    let mut packed = Packed::new(Encoding::Listpack, &bytes).ok_or_else(damaged)?;
    while let Some(member) = packed.next().map_err(|()| damaged())? {
        let expiry = packed.next().ok().flatten().and_then(|time| parse_u64(&time));
        add(expiry.ok_or_else(damaged)?, Text::Whole(member), to)?;
    }
    Ok(expiring)
}

fn elements<R: BufRead, E: Elements>(input: &mut Input<R>, to: &mut E) -> Result<(), E::Error> {
    (0..input.number()?).try_for_each(|_| to.add(input.string(MAX_VALUE_BYTES)?, None))
}

fn pairs<R: BufRead, E: Elements>(input: &mut Input<R>, to: &mut E) -> Result<(), E::Error> {
    for _ in 0..input.number()? {
        let field = input.string(MAX_VALUE_BYTES)?;
        let value = input.string(MAX_LARGE_VALUE_BYTES)?;
        to.add(field, Some(value))?;
    }
    Ok(())
}

fn expiring_pairs<R: BufRead, E: Elements>(
    input: &mut Input<R>,
    first_ms: u64,
    to: &mut E,
) -> Result<(), E::Error> {
    for _ in 0..input.number()? {
        // 0 is no expiry, and 1 is `first_ms`.
        let later_ms = input.number()?.checked_sub(1);
        let field = input.string(MAX_VALUE_BYTES)?;
        let value = input.string(MAX_LARGE_VALUE_BYTES)?;
        if let (Some(later_ms), Text::Whole(field)) = (later_ms, &field) {
            to.expiry(field.clone(), first_ms.saturating_add(later_ms));
        }
        to.add(field, Some(value))?;
    }
    Ok(())
}

/// A hash of Valkey 9: each field and value is followed by its expiry, or by -1.
fn valkey_expiring_pairs<R: BufRead, E: Elements>(input: &mut Input<R>, to: &mut E) -> Result<(), E::Error> {
    for _ in 0..input.number()? {
        let field = input.string(MAX_VALUE_BYTES)?;
        let value = input.string(MAX_LARGE_VALUE_BYTES)?;
        let at_ms = u64::try_from(i64::from_le_bytes(input.array()?));
        if let (Ok(at_ms), Text::Whole(field)) = (at_ms, &field) {
            to.expiry(field.clone(), at_ms);
        }
        to.add(field, Some(value))?;
    }
    Ok(())
}

fn scores_as_text<R: BufRead, E: Elements>(input: &mut Input<R>, to: &mut E) -> Result<(), E::Error> {
    for _ in 0..input.number()? {
        let member = input.string(MAX_VALUE_BYTES)?;
        let score = match input.byte()? {
            253 => Bytes::from_static(b"nan"),
            254 => Bytes::from_static(b"inf"),
            255 => Bytes::from_static(b"-inf"),
            length => Bytes::from(input.bytes(u64::from(length))?),
        };
        to.add(member, Some(Text::Whole(score)))?;
    }
    Ok(())
}

fn scores_as_doubles<R: BufRead, E: Elements>(input: &mut Input<R>, to: &mut E) -> Result<(), E::Error> {
    for _ in 0..input.number()? {
        let member = input.string(MAX_VALUE_BYTES)?;
        // The shortest digits that read back as the same double.
        let score = format!("{:?}", f64::from_le_bytes(input.array()?));
        to.add(member, Some(Text::Whole(Bytes::from(score))))?;
    }
    Ok(())
}

/// Reads the nodes of a list. Each is one long element or a listpack.
fn quicklist<R: BufRead, E: Elements>(input: &mut Input<R>, to: &mut E) -> Result<(), E::Error> {
    for _ in 0..input.number()? {
        match input.number()? {
            1 => to.add(input.string(MAX_VALUE_BYTES)?, None)?,
            2 => unpack(input, Encoding::Listpack, to)?,
            _ => return Err(input.damaged("a list node has an unknown encoding").into()),
        }
    }
    Ok(())
}

fn unpack<R: BufRead, E: Elements>(input: &mut Input<R>, form: Encoding, to: &mut E) -> Result<(), E::Error> {
    unpack_with(input, form, false, to)
}

/// Adds all elements of a packed string. With `has_expiries`, each pair is followed by its expiry
/// time, or 0.
fn unpack_with<R: BufRead, E: Elements>(
    input: &mut Input<R>,
    form: Encoding,
    has_expiries: bool,
    to: &mut E,
) -> Result<(), E::Error> {
    let bytes = match input.string(MAX_IMPORT_PACKED_BYTES)? {
        Text::Whole(bytes) => bytes,
        Text::TooLong(length) => return to.skip_packed(length),
    };
    let damaged = || input.damaged("a packed collection has an unknown encoding");
    let mut packed = Packed::new(form, &bytes).ok_or_else(damaged)?;
    while let Some(first) = packed.next().map_err(|()| damaged())? {
        let mut more = || packed.next().ok().flatten().ok_or_else(damaged);
        let second = if to.has_pairs() { Some(Text::Whole(more()?)) } else { None };
        if has_expiries && let at_ms @ 1.. = parse_u64(&more()?).ok_or_else(damaged)? {
            to.expiry(first.clone(), at_ms);
        }
        to.add(Text::Whole(first), second)?;
    }
    Ok(())
}
