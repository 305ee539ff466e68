//! Decodes text as Windows, spreadsheets and editors save it: UTF-8 or UTF-16, with or without a
//! byte order mark, with LF, CR LF or CR line endings, and with quoted cells.
//!
//! All user-written files are read through this module: request files, secrets, settings and
//! histories. Legacy code pages cannot be told apart, so a line in one is rejected with its number.

use std::borrow::Cow;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

const UTF8_MARK: &[u8] = b"\xef\xbb\xbf";

/// The text of a file; `-` is stdin.
pub fn read(file: &Path) -> io::Result<String> {
    text(&read_bytes(file)?).map_err(|why| io::Error::new(ErrorKind::InvalidData, why))
}

/// The bytes of a file; `-` is stdin.
pub fn read_bytes(file: &Path) -> io::Result<Vec<u8>> {
    if file != Path::new("-") {
        return std::fs::read(file);
    }
    let mut bytes = Vec::new();
    io::stdin().read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Returns all lines, each terminated by LF, or an error that names the first invalid line.
pub fn text(bytes: &[u8]) -> Result<String, String> {
    let mut text = String::with_capacity(bytes.len());
    for (number, line) in lines(&utf8(bytes)) {
        let line = std::str::from_utf8(line)
            .map_err(|_| format!("line {number} is not valid UTF-8; save the file in that encoding"))?;
        text.push_str(line);
        text.push('\n');
    }
    Ok(text)
}

/// Converts to UTF-8 and removes the byte order mark. Invalid input stays invalid.
pub fn utf8(bytes: &[u8]) -> Cow<'_, [u8]> {
    let little = |pair: &[u8]| u16::from_le_bytes([pair[0], pair[1]]);
    let big = |pair: &[u8]| u16::from_be_bytes([pair[0], pair[1]]);
    match bytes {
        [0xff, 0xfe, rest @ ..] => Cow::Owned(from_utf16(rest, little)),
        [0xfe, 0xff, rest @ ..] => Cow::Owned(from_utf16(rest, big)),
        [1..=255, 0, ..] => Cow::Owned(from_utf16(bytes, little)),
        [0, 1..=255, ..] => Cow::Owned(from_utf16(bytes, big)),
        _ => Cow::Borrowed(bytes.strip_prefix(UTF8_MARK).unwrap_or(bytes)),
    }
}

/// Whether text that starts with these bytes is UTF-16. A byte order mark or a NUL indicates it:
/// every ASCII character has a NUL in UTF-16, and other text has none.
pub fn is_utf16(bytes: &[u8]) -> bool {
    matches!(bytes, [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [1..=255, 0, ..] | [0, 1..=255, ..])
}

fn from_utf16(bytes: &[u8], unit: impl Fn(&[u8]) -> u16) -> Vec<u8> {
    let (pairs, odd) = bytes.split_at(bytes.len() / 2 * 2);
    let mut text = Vec::with_capacity(bytes.len());
    for letter in char::decode_utf16(pairs.chunks(2).map(unit)) {
        match letter {
            Ok(letter) => text.extend_from_slice(letter.encode_utf8(&mut [0; 4]).as_bytes()),
            // This byte is invalid in UTF-8, so the line stays invalid.
            Err(_) => text.push(0xff),
        }
    }
    if !odd.is_empty() {
        text.push(0xff);
    }
    text
}

/// Returns the lines without their endings, numbered from 1. A lone CR ends a line only if the text
/// has no LF; otherwise it is part of a value.
pub fn lines(text: &[u8]) -> impl Iterator<Item = (usize, &[u8])> {
    let end = if text.contains(&b'\n') { b'\n' } else { b'\r' };
    let text = text.strip_suffix(&[end]).unwrap_or(text);
    let lines = text.split(move |&byte| byte == end);
    lines.enumerate().map(|(index, line)| (index + 1, line.strip_suffix(b"\r").unwrap_or(line)))
}

/// Splits a spreadsheet row into cells. A cell may be quoted, with doubled quotes inside it.
/// Returns `None` for any other use of quotes, which are then part of the text.
pub fn cells(line: &str, separator: char) -> Option<Vec<Cow<'_, str>>> {
    let mut cells = Vec::new();
    let mut rest = line;
    loop {
        let (cell, after) = match rest.strip_prefix('"') {
            Some(inside) => quoted(inside)?,
            None => {
                let (cell, after) = rest.split_at(rest.find(separator).unwrap_or(rest.len()));
                (Cow::Borrowed(cell), after)
            }
        };
        cells.push(cell);
        if after.is_empty() {
            return Some(cells);
        }
        rest = after.strip_prefix(separator)?;
    }
}

/// Parses a cell after its opening quote. Returns the cell and the text after its closing quote.
fn quoted(mut inside: &str) -> Option<(Cow<'_, str>, &str)> {
    let mut cell = String::new();
    loop {
        let (text, after) = inside.split_once('"')?;
        cell.push_str(text);
        match after.strip_prefix('"') {
            Some(more) => {
                cell.push('"');
                inside = more;
            }
            None => return Some((Cow::Owned(cell), after)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WRITTEN: &str = "ein\nzwölf\n\n€ 4 𝄞\n";

    fn utf16(text: &str, bytes: impl Fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn all_encodings_and_line_endings_give_the_same_text() {
        let marked = |mark: &[u8], text: Vec<u8>| [mark, &text].concat();
        let crlf = WRITTEN.replace('\n', "\r\n");
        let saved = [
            WRITTEN.as_bytes().to_vec(),
            crlf.as_bytes().to_vec(),
            WRITTEN.replace('\n', "\r").into_bytes(),
            WRITTEN.trim_end().as_bytes().to_vec(),
            marked(UTF8_MARK, crlf.clone().into_bytes()),
            marked(b"\xff\xfe", utf16(&crlf, u16::to_le_bytes)),
            marked(b"\xfe\xff", utf16(WRITTEN, u16::to_be_bytes)),
            utf16(WRITTEN, u16::to_le_bytes),
            utf16(&crlf, u16::to_be_bytes),
        ];
        for bytes in saved {
            assert_eq!(text(&bytes).as_deref(), Ok(WRITTEN), "{bytes:?}");
        }
    }

    #[test]
    fn invalid_text_is_reported_with_its_line_number() {
        for bytes in [&b"a\nzw\xf6lf\n"[..], b"\xff\xfea\0\n\0\0\xd8", b"\xff\xfea\0\n\0b"] {
            assert!(text(bytes).unwrap_err().starts_with("line 2 "), "{bytes:?}");
        }
        assert_eq!(text(b"").as_deref(), Ok("\n"));
    }

    #[test]
    fn a_lone_cr_is_kept_in_a_file_with_lf() {
        assert_eq!(text(b"a\rb\r\nc").as_deref(), Ok("a\rb\nc\n"));
    }

    #[test]
    fn only_spreadsheet_quotes_are_removed() {
        let shown = |line, separator| cells(line, separator).map(|cells| cells.join("|"));
        assert_eq!(shown("1,\"a, \"\"b\"\"\",,c\"d", ','), Some("1|a, \"b\"||c\"d".to_owned()));
        assert_eq!(shown("1;2\t3", '\t'), Some("1;2|3".to_owned()));
        assert_eq!(shown("", ','), Some(String::new()));
        assert_eq!(shown("1,\"k\" ::: \"v\"", ','), None);
        assert_eq!(shown("1,\"k", ','), None);
    }
}
