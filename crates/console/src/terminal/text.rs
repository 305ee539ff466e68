//! Decodes text as Windows, spreadsheets and editors save it: UTF-8, or UTF-16 with a byte order
//! mark, with LF, CR LF or CR line endings, and with quoted cells.
//!
//! User-written files are read through this module: request files, secrets, settings and histories.
//! PEM files are the exception, because `tls` is a lower layer. Legacy code pages cannot be told
//! apart, so a line in one is rejected with its number. So is a line with NUL, which every ASCII
//! character has in UTF-16.
//!
//! Limit: the decoder marks damage with U+FFFD. In a damaged UTF-16 file, a line that already had
//! this character is therefore invalid too.

use encoding_rs::{Encoding, UTF_8};
use std::borrow::Cow;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

const UTF8_MARK: &[u8] = b"\xef\xbb\xbf";

/// Why a line with NUL is rejected. It follows the line's name.
pub const CONTAINS_NUL: &str = "contains NUL, as in UTF-16 without a byte order mark; save the file as UTF-8";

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
        text.push_str(valid_line(line).map_err(|why| format!("line {number} {why}"))?);
        text.push('\n');
    }
    Ok(text)
}

/// Converts to UTF-8 and removes the byte order mark. Invalid input stays invalid, so the caller
/// checks the result with [`valid_line`], or with [`reject_nul`] if it accepts binary values.
pub fn utf8(bytes: &[u8]) -> Cow<'_, [u8]> {
    let (text, encoding, is_damaged) = UTF_8.decode(bytes);
    if encoding == UTF_8 {
        // The original bytes, because a password in an ACL file may be binary.
        return Cow::Borrowed(bytes.strip_prefix(UTF8_MARK).unwrap_or(bytes));
    }
    if is_damaged {
        // This byte is invalid in UTF-8, so the line stays invalid.
        let pieces: Vec<&[u8]> = text.split(char::REPLACEMENT_CHARACTER).map(str::as_bytes).collect();
        return Cow::Owned(pieces.join(&0xff));
    }
    Cow::Owned(text.into_owned().into_bytes())
}

/// Whether these bytes start with a byte order mark of UTF-16.
pub fn is_utf16(bytes: &[u8]) -> bool {
    Encoding::for_bom(bytes).is_some_and(|(encoding, _)| encoding != UTF_8)
}

/// The text of a converted line. An error follows the line's name.
pub fn valid_line(line: &[u8]) -> Result<&str, &'static str> {
    if line.contains(&0) {
        return Err(CONTAINS_NUL);
    }
    std::str::from_utf8(line).map_err(|_| "is not valid UTF-8; save the file in that encoding")
}

/// Fails with the number of the first converted line that contains NUL.
pub fn reject_nul(text: &[u8]) -> Result<(), String> {
    for (number, line) in lines(text) {
        if line.contains(&0) {
            return Err(format!("line {number} {CONTAINS_NUL}"));
        }
    }
    Ok(())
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
    fn nul_is_rejected_with_its_line_number_and_a_hint_at_utf16() {
        for (bytes, line) in [
            (utf16(WRITTEN, u16::to_le_bytes), "line 1 "),
            (utf16(WRITTEN, u16::to_be_bytes), "line 1 "),
            (b"a\nb\0\n".to_vec(), "line 2 "),
            (utf16("\u{feff}a\nb\0\n", u16::to_le_bytes), "line 2 "),
        ] {
            let error = text(&bytes).unwrap_err();
            assert!(error.starts_with(line) && error.contains("UTF-16"), "{error}");
            assert_eq!(reject_nul(&utf8(&bytes)), Err(error));
            assert_eq!(is_utf16(&bytes), bytes.starts_with(b"\xff\xfe"));
        }
    }

    #[test]
    fn a_written_replacement_character_is_valid() {
        for bytes in ["\u{fffd}".as_bytes(), &utf16("\u{feff}\u{fffd}", u16::to_be_bytes)] {
            assert_eq!(text(bytes).as_deref(), Ok("\u{fffd}\n"));
        }
        assert!(text(b"\xef\xbf\xbd\n\xff").unwrap_err().starts_with("line 2 "));
    }

    #[test]
    fn binary_values_keep_their_bytes() {
        let converted = utf8(b"\xef\xbb\xbfuser a >s\xe9same\x80");
        assert_eq!(&*converted, b"user a >s\xe9same\x80");
        assert_eq!(reject_nul(&converted), Ok(()));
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
