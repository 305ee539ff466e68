//! Builds the JSON text of a reply, within the limit on its size.

use super::node::{Node, string_end};
use crate::collection::too_large;
use proto::limits::MAX_STRING_REPLY_BYTES;
use proto::ops::JsonFormat;
use proto::scaling::Limit;
use proto::values::reply::Reply;

/// The text of a reply so far.
#[derive(Default)]
pub(super) struct Printer(Vec<u8>);

impl Printer {
    pub(super) fn put(&mut self, text: &[u8]) -> Result<(), Reply> {
        if self.0.len() + text.len() > Limit::JsonReply.of(MAX_STRING_REPLY_BYTES) {
            return Err(too_large(Limit::JsonReply, MAX_STRING_REPLY_BYTES));
        }
        self.0.extend_from_slice(text);
        Ok(())
    }

    /// Adds an array of these values.
    pub(super) fn put_array(&mut self, values: &[Node<'_>]) -> Result<(), Reply> {
        self.0.reserve(values.first().map_or(0, |value| value.text().len()) + 2);
        self.put(b"[")?;
        for (index, value) in values.iter().enumerate() {
            self.put(if index > 0 { b"," } else { b"" })?;
            self.put(value.text())?;
        }
        self.put(b"]")
    }

    /// Adds a string in quotes.
    pub(super) fn put_string(&mut self, content: &[u8]) -> Result<(), Reply> {
        self.put(b"\"")?;
        content.iter().try_for_each(|&byte| match byte {
            b'"' | b'\\' => self.put(&[b'\\', byte]),
            ..b' ' => self.put(format!("\\u{byte:04x}").as_bytes()),
            _ => self.put(&[byte]),
        })?;
        self.put(b"\"")
    }

    /// The reply, with the white space of a format.
    pub(super) fn finish(self, format: Option<&JsonFormat>) -> Result<Reply, Reply> {
        let Some(format) = format else { return Ok(Reply::bulk(self.0)) };
        let text = &self.0;
        let mut out = Printer::default();
        let mut depth = 0_usize;
        let mut at = 0;
        while at < text.len() {
            let end = match text[at..] {
                [b'"', ..] => string_end(text, at),
                [b'{', b'}', ..] | [b'[', b']', ..] => at + 2,
                _ => at + 1,
            };
            let token = &text[at..end];
            if let b"}" | b"]" = token {
                depth = depth.saturating_sub(1);
                out.break_line(format, depth)?;
            }
            out.put(token)?;
            depth += usize::from(matches!(token, b"{" | b"["));
            match token {
                b"{" | b"[" | b"," => out.break_line(format, depth)?,
                b":" => out.put(&format.space)?,
                _ => {}
            }
            at = end;
        }
        out.finish(None)
    }

    fn break_line(&mut self, format: &JsonFormat, depth: usize) -> Result<(), Reply> {
        self.put(&format.newline)?;
        (0..if format.indent.is_empty() { 0 } else { depth }).try_for_each(|_| self.put(&format.indent))
    }
}
