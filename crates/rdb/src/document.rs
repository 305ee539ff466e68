//! JSON documents, which Redis and Valkey store as values of the module type `ReJSON-RL`.
//!
//! Such a value is the ID of the type and its encoding, one string with the JSON text, and an end
//! marker. Encoding 2 has more fields after the text, for an index that no longer exists.

use crate::Damaged;
use crate::foreign::{END, STRING, module_id, skip_module, skip_module_from};
use crate::input::{Input, Text};
use crate::output::Output;
use proto::json::TYPE_NAME;
use proto::limits::MAX_COMMAND_BYTES;
use std::io::BufRead;

const ENCODING: u64 = 3;

/// Whether a module value with this ID is a document that [`read`] supports.
pub fn is_document(id: u64) -> bool {
    [2, ENCODING].into_iter().any(|encoding| id == module_id(TYPE_NAME, encoding))
}

/// Reads the text of a document, which follows its ID. The text is not validated. It may have white
/// space, and so be longer than the document. A value with another layout is skipped, as `None`.
///
/// # Errors
/// If the pieces of the value are damaged.
pub fn read<R: BufRead>(input: &mut Input<R>) -> Result<Option<Text>, Damaged> {
    let tag = input.number()?;
    if tag != STRING {
        return skip_module_from(input, tag).map(|()| None);
    }
    let text = input.string(MAX_COMMAND_BYTES)?;
    skip_module(input)?;
    Ok(Some(text))
}

/// Writes a document, after the type byte of a module value.
pub fn write(text: &[u8], out: &mut dyn Output) {
    out.number(module_id(TYPE_NAME, ENCODING));
    out.number(STRING);
    out.text(text);
    out.number(END);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::{Payload, ValueType};

    /// Redis 7.2 with its JSON module writes the same bytes around the text of a document.
    #[test]
    fn a_document_has_the_layout_of_redis() {
        let mut payload = Payload::new(ValueType::Module);
        write(b"[1]", &mut payload);
        let payload = payload.end();
        let (_, value) = crate::open_payload(&payload).expect("it has a checksum");
        assert_eq!(value, b"\x07\x81\x45\xe2\x52\x38\xdf\x91\x2c\x03\x05\x03[1]\x00");
        let mut input = Input::new(&value[1..]);
        assert!(is_document(input.number().unwrap()));
        assert!(matches!(read(&mut input), Ok(Some(Text::Whole(text))) if text == "[1]"));
        assert!(input.byte().is_err(), "it was read to its end");
    }
}
