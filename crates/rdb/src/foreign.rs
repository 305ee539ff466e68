//! Skips what Quartet does not support: the data of modules, and some types of Redis and Valkey.
//! They are skipped piece by piece, because no length precedes them.

use crate::Damaged;
use crate::input::Input;
use std::io::BufRead;

/// The tag that ends a module value, and that of a string in it.
pub(crate) const END: u64 = 0;
pub(crate) const STRING: u64 = 5;
/// The letters of a type's name, in the order of their codes.
const LETTERS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

/// Skips a module value, in which each piece is tagged with its type.
pub fn skip_module<R: BufRead>(input: &mut Input<R>) -> Result<(), Damaged> {
    let tag = input.number()?;
    skip_module_from(input, tag)
}

/// Skips the rest of a module value, after the tag of a piece has been read.
pub(crate) fn skip_module_from<R: BufRead>(input: &mut Input<R>, mut tag: u64) -> Result<(), Damaged> {
    loop {
        match tag {
            END => return Ok(()),
            1 | 2 => drop(input.number()?),
            3 => input.skip(4)?,
            4 => input.skip(8)?,
            STRING => input.skip_string()?,
            _ => return Err(input.damaged("a module value has an unknown encoding")),
        }
        tag = input.number()?;
    }
}

/// The opcode before the metadata of a key, in the dialect of Redis.
pub const KEY_METADATA: u8 = 243;

/// Skips the metadata that modules have attached to the next key, since Redis 8.6.
pub fn skip_key_metadata<R: BufRead>(input: &mut Input<R>) -> Result<(), Damaged> {
    for _ in 0..input.number()? {
        // The name and version of the metadata's class.
        input.skip(4)?;
        skip_module(input)?;
    }
    Ok(())
}

/// A built-in type of another server that Quartet lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Foreign {
    /// An array of Redis 8.8.
    Array,
    /// The state of the command `GCRA`, in Redis.
    RateLimiter,
    /// A path hash of Valkey 9.2, which has a hash for each path.
    PathHash,
}

impl Foreign {
    /// The name that `TYPE` returns.
    pub fn name(self) -> &'static str {
        match self {
            Foreign::Array => "array",
            Foreign::RateLimiter => "gcra",
            Foreign::PathHash => "pathhash",
        }
    }

    /// Skips a value of this type.
    pub fn skip<R: BufRead>(self, input: &mut Input<R>) -> Result<(), Damaged> {
        match self {
            Foreign::Array => skip_array(input),
            Foreign::RateLimiter => input.number().map(drop),
            Foreign::PathHash => skip_path_hash(input),
        }
    }
}

fn skip_path_hash<R: BufRead>(input: &mut Input<R>) -> Result<(), Damaged> {
    for _ in 0..input.number()? {
        // A path, and its fields with their values.
        input.skip_string()?;
        for _ in 0..input.number()? {
            input.skip_string()?;
            input.skip_string()?;
        }
    }
    Ok(())
}

fn skip_array<R: BufRead>(input: &mut Input<R>) -> Result<(), Damaged> {
    let elements = input.number()?;
    // Whether the position of the last insertion follows.
    if input.number()? != 0 {
        input.number()?;
    }
    for _ in 0..elements {
        let _index = input.number()?;
        let encoding = input.number()?;
        match encoding {
            // A long or a short string.
            0 | 3 => input.skip_string()?,
            // An integer or a double.
            1 | 2 => input.skip(8)?,
            _ => return Err(input.damaged("an element of an array has an unknown encoding")),
        }
    }
    Ok(())
}

/// The name of a module's type: nine letters of six bits each, above ten bits for its version.
pub fn module_type(id: u64) -> String {
    let letter = |at: u32| char::from(LETTERS[(id >> (10 + 6 * at) & 63) as usize]);
    (0..9).rev().map(letter).collect()
}

/// The version of that type's encoding.
pub(crate) fn module_encoding(id: u64) -> u64 {
    id & 1_023
}

/// The inverse of [`module_type`] and [`module_encoding`].
pub(crate) fn module_id(name: &str, version: u64) -> u64 {
    let codes = name.bytes().filter_map(|letter| LETTERS.iter().position(|known| *known == letter));
    codes.fold(0, |id, code| id << 6 | code as u64) << 10 | version
}

/// Names a module's type in a message.
pub fn describe(id: u64) -> String {
    format!("{} (of a module)", module_type(id))
}
