//! Function libraries. Each is transferred as its source code, and belongs to no database.

use super::field;
use quartet_client::{Bytes, Reply};

/// The command that lists all libraries.
pub(crate) const LIST: &[&[u8]] = &[b"FUNCTION", b"LIST", b"WITHCODE"];

/// The source code of each library in the reply to [`LIST`].
pub(crate) fn sources(reply: Reply) -> Result<Vec<Bytes>, String> {
    let sources = match reply {
        Reply::Error(text) => return Err(text),
        Reply::Array(libraries) => libraries.iter().map(|library| field(library, "library_code")).collect(),
        _ => None,
    };
    sources.ok_or_else(|| "unexpected reply to FUNCTION LIST".to_owned())
}

/// The name in a library's first line, `#!lua name=NAME`. It is empty if there is none.
pub(crate) fn name(source: &[u8]) -> &[u8] {
    let first_line = source.split(|byte| *byte == b'\n').next().unwrap_or_default();
    let name = first_line.split(u8::is_ascii_whitespace).find_map(|word| {
        let (option, name) = word.split_at_checked("name=".len())?;
        option.eq_ignore_ascii_case(b"name=").then_some(name)
    });
    match name.unwrap_or_default() {
        [b'"', name @ .., b'"'] | [b'\'', name @ .., b'\''] => name,
        name => name,
    }
}
