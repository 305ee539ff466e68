//! JSON documents, which Redis and Valkey store as values of the module type `ReJSON-RL`.
//!
//! Such a value is the ID of the type and its encoding, one string, and an end marker.
//!
//! | encoding | written by | the string |
//! |---|---|---|
//! | 2 | early releases of the module | JSON text, followed by the fields of a former index |
//! | 3 | Redis up to 8.6, Valkey, Quartet | JSON text |
//! | 4 | Redis 8.8 to 8.12 | `cbor`, with `typed_array`s, whose floats may have 16 bits |
//! | 5 | the module's development after 8.12 | the same, with `shared_strings` |
//!
//! CBOR is converted to `text` as it is read.

mod cbor;
mod shared_strings;
mod text;
mod typed_array;

pub use cbor::json_of_cbor;
pub use shared_strings::SharedStrings;

use crate::Damaged;
use crate::foreign::{END, STRING, module_encoding, module_id, module_type, skip_module, skip_module_from};
use crate::input::{Input, Text};
use crate::output::Output;
use bytes::Bytes;
use proto::limits::MAX_COMMAND_BYTES;
use proto::values::json::{JsonError, TYPE_NAME};
use std::fmt;
use std::io::BufRead;

const INDEXED_TEXT: u64 = 2;
/// The encoding that is written, because every release of the module since 2.0 reads it.
const TEXT: u64 = 3;
const CBOR: u64 = 4;
const SHARING_CBOR: u64 = 5;

/// The longest stored form. Text may have white space, and CBOR may take eight bytes for `0,`.
const MAX_STORED_BYTES: usize = MAX_COMMAND_BYTES;

const ADVICE: &str = "so copy such documents from the running server, with `quartet import --from-redis`";

/// Why a document was skipped. The data after it can still be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unreadable {
    /// It has an encoding of this number, which is not supported.
    Encoding(u64),
    /// It has something that its encoding is not known to have.
    Content(String),
    /// Its text is longer than `MAX_VALUE_BYTES`.
    TooLarge,
    /// It is nested deeper than `MAX_JSON_DEPTH`.
    TooDeep,
}

impl fmt::Display for Unreadable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Unreadable::Encoding(number) => write!(
                f,
                "Quartet reads type {TYPE_NAME} in the encodings {INDEXED_TEXT} to {SHARING_CBOR}, but not in encoding {number}, {ADVICE}"
            ),
            Unreadable::Content(why) => write!(f, "Quartet cannot decode the document ({why}), {ADVICE}"),
            Unreadable::TooLarge => JsonError::TooLarge.fmt(f),
            Unreadable::TooDeep => JsonError::TooDeep.fmt(f),
        }
    }
}

/// Whether a module value with this ID is a document, in whichever encoding.
pub fn is_document(id: u64) -> bool {
    module_type(id) == TYPE_NAME
}

/// Reads the document that follows this ID to its end, and returns its JSON text. The text is not
/// validated. It may have white space, and so be longer than the document.
///
/// # Errors
/// If the pieces of the value are damaged, so that its end is unknown.
pub fn read<R: BufRead>(
    input: &mut Input<R>,
    id: u64,
    strings: &mut SharedStrings,
) -> Result<Result<Bytes, Unreadable>, Damaged> {
    Ok(read_stored(input, id)?.and_then(|stored| match module_encoding(id) {
        CBOR => json_of_cbor(&stored).map(Bytes::from),
        SHARING_CBOR => strings.json_of(&stored).map(Bytes::from),
        _ => Ok(stored),
    }))
}

/// Skips the document that follows this ID, but keeps the strings that it shares with later ones.
///
/// # Errors
/// As for [`read`].
pub fn skip<R: BufRead>(input: &mut Input<R>, id: u64, strings: &mut SharedStrings) -> Result<(), Damaged> {
    if module_encoding(id) != SHARING_CBOR {
        return skip_module(input);
    }
    if let Ok(stored) = read_stored(input, id)? {
        // If this fails, the later documents that depend on it report that.
        let _unreadable = strings.open(&stored);
    }
    Ok(())
}

/// Reads a value to its end, and returns its string.
fn read_stored<R: BufRead>(input: &mut Input<R>, id: u64) -> Result<Result<Bytes, Unreadable>, Damaged> {
    let encoding = module_encoding(id);
    if !(INDEXED_TEXT..=SHARING_CBOR).contains(&encoding) {
        skip_module(input)?;
        return Ok(Err(Unreadable::Encoding(encoding)));
    }
    let tag = input.number()?;
    if tag != STRING {
        skip_module_from(input, tag)?;
        return Ok(Err(Unreadable::Content("it does not begin with a string".to_owned())));
    }
    let stored = input.string(MAX_STORED_BYTES)?;
    skip_module(input)?;
    Ok(match stored {
        Text::Whole(stored) => Ok(stored),
        Text::TooLong(_) => Err(Unreadable::TooLarge),
    })
}

/// Writes a document, after the type byte of a module value.
pub fn write(text: &[u8], out: &mut dyn Output) {
    out.number(module_id(TYPE_NAME, TEXT));
    out.number(STRING);
    out.text(text);
    out.number(END);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::{Payload, ValueType};

    /// Reads the pieces of a value, and checks that nothing is left of them.
    fn read_whole(encoding: u64, pieces: &[u8]) -> Result<Bytes, Unreadable> {
        let mut input = Input::new(pieces);
        let text = read(&mut input, module_id(TYPE_NAME, encoding), &mut SharedStrings::default())
            .expect("the pieces are sound");
        assert!(input.byte().is_err(), "it was read to its end");
        text
    }

    /// Redis 7.2 with its JSON module writes the same bytes around the text of a document.
    #[test]
    fn a_document_has_the_layout_of_redis() {
        let mut payload = Payload::new(ValueType::Module);
        write(b"[1]", &mut payload);
        let payload = payload.end();
        let (_, value) = crate::open_payload(&payload).expect("it has a checksum");
        assert_eq!(value, b"\x07\x81\x45\xe2\x52\x38\xdf\x91\x2c\x03\x05\x03[1]\x00");
        assert!(is_document(Input::new(&value[1..]).number().unwrap()));
    }

    #[test]
    fn each_encoding_gives_text() {
        assert_eq!(read_whole(2, b"\x05\x03[1]\x02\x00\x00"), Ok("[1]".into()));
        assert_eq!(read_whole(3, b"\x05\x03[1]\x00"), Ok("[1]".into()));
        assert_eq!(read_whole(4, b"\x05\x02\x81\x01\x00"), Ok("[1]".into()));
        assert_eq!(read_whole(5, b"\x05\x03\x00\x81\x01\x00"), Ok("[1]".into()));
    }

    #[test]
    fn an_unknown_encoding_or_layout_is_skipped() {
        assert_eq!(read_whole(6, b"\x05\x03[1]\x00"), Err(Unreadable::Encoding(6)));
        assert_eq!(read_whole(0, b"\x02\x01\x00"), Err(Unreadable::Encoding(0)));
        std::assert_matches!(read_whole(4, b"\x02\x01\x00"), Err(Unreadable::Content(_)));
    }
}
