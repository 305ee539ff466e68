//! Reads text as Windows, spreadsheets and editors save it: with a byte order mark or without, in
//! UTF-8 or UTF-16, with LF, CR LF or CR at the ends of lines, in quoted cells.
//!
//! Every file that a person may have written comes through here: request files, secrets, settings,
//! histories. Old code pages look alike. So a line in one of them is refused, with its number, and
//! not guessed.

use std::borrow::Cow;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

const UTF8_MARK: &[u8] = b"\xef\xbb\xbf";

/// The text of a file; `-` is stdin.
pub(crate) fn read(file: &Path) -> io::Result<String> {
    text(&read_bytes(file)?).map_err(|why| io::Error::new(ErrorKind::InvalidData, why))
}

/// The bytes of a file; `-` is stdin.
pub(crate) fn read_bytes(file: &Path) -> io::Result<Vec<u8>> {
    if file != Path::new("-") {
        return std::fs::read(file);
    }
    let mut bytes = Vec::new();
    io::stdin().read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// All lines, each with an LF behind it; or the number of the first line that is no text.
pub(crate) fn text(bytes: &[u8]) -> Result<String, String> {
    let mut text = String::with_capacity(bytes.len());
    for (number, line) in lines(&utf8(bytes)) {
        let line = std::str::from_utf8(line)
            .map_err(|_| format!("line {number} is not written in UTF-8; save the file in that encoding"))?;
        text.push_str(line);
        text.push('\n');
    }
    Ok(text)
}

/// The bytes in UTF-8 and without a mark. Bytes that are no text do not become text.
pub(crate) fn utf8(bytes: &[u8]) -> Cow<'_, [u8]> {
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

/// Whether text that begins with these bytes is in UTF-16. A mark shows it, or a NUL: in UTF-16
/// each letter of ASCII has one, and no other text has any.
pub(crate) fn is_utf16(bytes: &[u8]) -> bool {
    matches!(bytes, [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [1..=255, 0, ..] | [0, 1..=255, ..])
}

fn from_utf16(bytes: &[u8], unit: impl Fn(&[u8]) -> u16) -> Vec<u8> {
    let (pairs, odd) = bytes.split_at(bytes.len() / 2 * 2);
    let mut text = Vec::with_capacity(bytes.len());
    for letter in char::decode_utf16(pairs.chunks(2).map(unit)) {
        match letter {
            Ok(letter) => text.extend_from_slice(letter.encode_utf8(&mut [0; 4]).as_bytes()),
            // UTF-8 has no such byte, so the line stays no text.
            Err(_) => text.push(0xff),
        }
    }
    if !odd.is_empty() {
        text.push(0xff);
    }
    text
}

/// Lines without their ends, numbered from 1. A CR alone ends a line only if no line ends in LF;
/// else it belongs to a value.
pub(crate) fn lines(text: &[u8]) -> impl Iterator<Item = (usize, &[u8])> {
    let end = if text.contains(&b'\n') { b'\n' } else { b'\r' };
    let text = text.strip_suffix(&[end]).unwrap_or(text);
    let lines = text.split(move |&byte| byte == end);
    lines.enumerate().map(|(index, line)| (index + 1, line.strip_suffix(b"\r").unwrap_or(line)))
}

/// The cells of a line that a spreadsheet wrote. A cell may stand in quotes, and quotes inside it
/// are doubled. `None` if the quotes stand otherwise: then they are part of the text.
pub(crate) fn cells(line: &str, separator: char) -> Option<Vec<Cow<'_, str>>> {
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

/// The rest of a cell behind its first quote, and the text behind its last one.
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
    fn however_it_was_saved_it_is_the_same_text() {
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
    fn what_is_no_text_is_named_by_its_line() {
        for bytes in [&b"a\nzw\xf6lf\n"[..], b"\xff\xfea\0\n\0\0\xd8", b"\xff\xfea\0\n\0b"] {
            assert!(text(bytes).unwrap_err().starts_with("line 2 "), "{bytes:?}");
        }
        assert_eq!(text(b"").as_deref(), Ok("\n"));
    }

    #[test]
    fn a_cr_within_a_line_that_ends_in_lf_belongs_to_it() {
        assert_eq!(text(b"a\rb\r\nc").as_deref(), Ok("a\rb\nc\n"));
    }

    #[test]
    fn cells_lose_their_quotes_only_where_these_are_a_spreadsheets() {
        let shown = |line, separator| cells(line, separator).map(|cells| cells.join("|"));
        assert_eq!(shown("1,\"a, \"\"b\"\"\",,c\"d", ','), Some("1|a, \"b\"||c\"d".to_owned()));
        assert_eq!(shown("1;2\t3", '\t'), Some("1;2|3".to_owned()));
        assert_eq!(shown("", ','), Some(String::new()));
        assert_eq!(shown("1,\"k\" ::: \"v\"", ','), None);
        assert_eq!(shown("1,\"k", ','), None);
    }
}
