//! Writes JSON as normal text (`proto::values::json`), so that its size is that of the stored
//! document.
//!
//! Invariant: the text never exceeds `MAX_VALUE_BYTES`, which is checked before each write.

use super::Unreadable;
use proto::limits::MAX_VALUE_BYTES;
use proto::values::json::Number;
use std::fmt::{self, Display, Write};

/// The text of a document so far.
#[derive(Default)]
pub(super) struct BoundedText(String);

impl BoundedText {
    pub(super) fn room_bytes(&self) -> usize {
        MAX_VALUE_BYTES - self.0.len()
    }

    pub(super) fn into_bytes(self) -> Vec<u8> {
        self.0.into_bytes()
    }

    /// Appends something that needs no escapes.
    pub(super) fn push(&mut self, token: impl Display) -> Result<(), Unreadable> {
        write!(self, "{token}").map_err(|fmt::Error| Unreadable::TooLarge)
    }

    /// A float that is not finite becomes `null`, as in Redis.
    pub(super) fn push_number(&mut self, number: Number) -> Result<(), Unreadable> {
        if number.to_f64().is_finite() { self.push(number) } else { self.push("null") }
    }

    pub(super) fn push_string(&mut self, mut content: &str) -> Result<(), Unreadable> {
        self.push('"')?;
        while let Some(at) = content.bytes().position(|byte| matches!(byte, b'"' | b'\\' | ..b' ')) {
            self.push(&content[..at])?;
            match content.as_bytes()[at] {
                b'"' => self.push("\\\""),
                b'\\' => self.push("\\\\"),
                b'\x08' => self.push("\\b"),
                b'\x0c' => self.push("\\f"),
                b'\n' => self.push("\\n"),
                b'\r' => self.push("\\r"),
                b'\t' => self.push("\\t"),
                control => self.push(format_args!("\\u{control:04x}")),
            }?;
            content = &content[at + 1..];
        }
        self.push(content)?;
        self.push('"')
    }
}

impl Write for BoundedText {
    fn write_str(&mut self, piece: &str) -> fmt::Result {
        if piece.len() > self.room_bytes() {
            return Err(fmt::Error);
        }
        self.0.write_str(piece)
    }
}
