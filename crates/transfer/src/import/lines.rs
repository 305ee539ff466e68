//! Reads JSON lines in the format of `export`, one at a time.
//!
//! An invalid line is reported with its number, and reading continues. The lines of one key must be
//! contiguous and in order. If one is missing, the following parts are rejected, because they would
//! extend a different value. A key whose last line announces `more` is reported as incomplete.
//!
//! JSON escapes line endings inside strings as `\n` or `\r`, so either byte ends a line, whichever
//! editor saved the file.

use super::item::{ImportItem, Issue, Sink, Subject};
use crate::parts::line::Line;
use crate::parts::{Kind, Part, line, quoted};
use console::terminal::exit::{Exit, Failure};
use console::terminal::text;
use proto::limits::MAX_IMPORT_LINE_BYTES;
use quartet_client::Bytes;
use std::io::{self, BufRead, Read};

/// Reads all lines.
pub(crate) fn read(mut from: impl BufRead, sink: &mut Sink<'_>) -> Result<(), Failure> {
    if !text::is_utf16(from.fill_buf().map_err(read_error)?) {
        return read_utf8(from, sink);
    }
    // In UTF-16 a CR or LF byte may not be a line ending, so the whole input is read at once.
    let mut bytes = Vec::new();
    from.take(MAX_IMPORT_LINE_BYTES as u64 + 1).read_to_end(&mut bytes).map_err(read_error)?;
    if bytes.len() > MAX_IMPORT_LINE_BYTES {
        return Err(Failure::bad_input("the file is too large to read as UTF-16; save it as UTF-8"));
    }
    read_utf8(&*text::utf8(&bytes), sink)
}

fn read_error(error: io::Error) -> Failure {
    Failure::bad_input(format!("cannot read the input: {error}"))
}

fn read_utf8(from: impl BufRead, sink: &mut Sink<'_>) -> Result<(), Failure> {
    let mut lines = Lines { from, number: 0, ends_in_cr: false };
    let mut bytes = Vec::new();
    // The database, key, type and part number of the previous line.
    let mut before: Option<(u64, Bytes, Kind, u64)> = None;
    // The issue to report if the line that the last part announced is missing.
    let mut incomplete: Option<Issue> = None;
    while let Some(fits) = lines.next(&mut bytes)? {
        let text = if lines.number == 1 { text::utf8(&bytes) } else { (&bytes[..]).into() };
        if fits && text.trim_ascii().is_empty() {
            continue;
        }
        let part = match fits {
            true => line::read_marked(&text),
            false => Err(format!(
                "the line is longer than {MAX_IMPORT_LINE_BYTES} bytes; split the key into parts"
            )),
        };
        let mut cut = None;
        let found = part.and_then(|(line, more)| {
            let part = match line {
                Line::Part(part) => part,
                Line::Library(source) => return Ok(ImportItem::Library(source)),
            };
            let this = (part.database, part.key.clone(), part.content.kind().of_key(), part.number);
            let continues =
                before.take().is_some_and(|(db, key, kind, number)| (db, key, kind, number + 1) == this);
            cut = incomplete.take().filter(|_| !continues);
            if part.number > 1 && !continues {
                return Err(format!(
                    "part {} of {} does not follow part {}; keep the lines of a key together and in order",
                    part.number,
                    quoted(&part.key),
                    part.number - 1
                ));
            }
            before = Some(this);
            incomplete = more.then(|| missing_continuation(&part, lines.number));
            Ok(ImportItem::Part(Part { line: Some(lines.number), ..part }))
        });
        cut.map_or(Ok(()), |issue| sink(ImportItem::Issue(issue)))?;
        sink(found.unwrap_or_else(|why| {
            ImportItem::Issue(Issue::invalid(format!("line {}: {why}", lines.number)))
        }))?;
    }
    incomplete.map_or(Ok(()), |issue| sink(ImportItem::Issue(issue)))
}

fn missing_continuation(part: &Part, line: u64) -> Issue {
    let why = format!(
        "the key is incomplete, because its part {} is missing; import it again from a complete export, without --keep-existing",
        part.number + 1
    );
    Subject { line: Some(line), database: part.database, key: &part.key }.issue(Exit::BadInput, &why)
}

/// A line reader that holds one line in memory.
struct Lines<R> {
    from: R,
    /// The number of the line that was read last.
    number: u64,
    /// Whether it ended in CR, in which case a following LF is part of its ending.
    ends_in_cr: bool,
}

impl<R: BufRead> Lines<R> {
    /// Reads the next line without its ending. Returns `Some(false)` if it was too long and
    /// skipped.
    fn next(&mut self, line: &mut Vec<u8>) -> Result<Option<bool>, Failure> {
        line.clear();
        self.number += 1;
        let mut fits = true;
        loop {
            let ready = match self.from.fill_buf() {
                Ok(ready) => ready,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Err(error) => return Err(read_error(error)),
            };
            let Some(first) = ready.first() else {
                return Ok((!fits || !line.is_empty()).then_some(fits));
            };
            if std::mem::take(&mut self.ends_in_cr) && *first == b'\n' {
                self.from.consume(1);
                continue;
            }
            let end = ready.iter().position(|byte| matches!(byte, b'\n' | b'\r'));
            let more = &ready[..end.unwrap_or(ready.len())];
            fits &= line.len() + more.len() <= MAX_IMPORT_LINE_BYTES;
            if fits {
                line.extend_from_slice(more);
            }
            self.ends_in_cr = end.is_some_and(|end| ready[end] == b'\r');
            let used = more.len() + usize::from(end.is_some());
            self.from.consume(used);
            if end.is_some() {
                return Ok(Some(fits));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::BufReader;

    fn all(bytes: &[u8]) -> Vec<String> {
        let mut all = Vec::new();
        // A small buffer, so that lines and their endings are split across reads.
        let from = BufReader::with_capacity(3, bytes);
        read(from, &mut |found| {
            all.push(match found {
                ImportItem::Part(part) => format!("{} {:?} {}", part.line.unwrap(), part.key, part.number),
                ImportItem::Library(_) => "library".to_owned(),
                ImportItem::Issue(issue) => issue.text,
            });
            Ok(())
        })
        .unwrap();
        all
    }

    const LINES: &str = r#"{"key":"a","type":"string","value":"\r\n"}

{"key":"b","type":"string","value":"ü"}
"#;

    #[test]
    fn accepts_all_line_endings_and_encodings() {
        let read = ["1 b\"a\" 1", "3 b\"b\" 1"];
        let utf16: Vec<u8> = LINES.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let saved = [
            LINES.as_bytes().to_vec(),
            LINES.trim_end().as_bytes().to_vec(),
            LINES.replace('\n', "\r\n").into_bytes(),
            LINES.replace('\n', "\r").into_bytes(),
            format!("\u{feff}{LINES}").into_bytes(),
            utf16,
        ];
        for bytes in saved {
            assert_eq!(all(&bytes), read, "{:?}", String::from_utf8_lossy(&bytes));
        }
        assert!(all(b"").is_empty());
    }

    #[test]
    fn an_invalid_line_is_reported_and_reading_continues() {
        let read = all(b"{\"key\":\"a\",\"type\":\"set\",\"value\":[\"m\"]}\nSET k v\n\xff\n{\"key\":\"b\",\"type\":\"string\",\"value\":\"v\"}");
        assert_eq!((&*read[0], &*read[3]), ("1 b\"a\" 1", "4 b\"b\" 1"));
        assert!(read[1].starts_with("line 2: ") && read[2].starts_with("line 3: "), "{read:?}");
    }

    #[test]
    fn a_key_whose_announced_line_is_missing_is_reported() {
        let part = |key: &str, number: u64, more: bool| {
            format!(r#"{{"key":"{key}","type":"list","part":{number},"more":{more},"value":["v"]}}"#) + "\n"
        };
        let issues = |lines: &[&str]| -> Vec<String> {
            all(lines.concat().as_bytes()).into_iter().filter(|line| line.starts_with("line ")).collect()
        };
        let first = part("a", 1, true);
        let last = part("a", 2, false);
        let other = part("b", 1, false);
        assert!(issues(&[&first, "\n", &last, &other]).is_empty());
        for next in ["", &other, &last[..20], &part("a", 1, false)] {
            let issues = issues(&[&first, next]);
            let named = issues.last().expect(next);
            assert!(named.starts_with("line 1: \"a\": the key is incomplete"), "{issues:?}");
        }
    }

    #[test]
    fn a_part_without_its_predecessor_is_rejected() {
        let part = |key: &str, number: u64| {
            format!("{{\"key\":\"{key}\",\"type\":\"list\",\"part\":{number},\"value\":[\"v\"]}}\n")
        };
        let lines = [part("a", 1), part("a", 2), part("a", 4), part("a", 5), part("b", 2), part("b", 1)];
        let read = all(lines.concat().as_bytes());
        let is_refused: Vec<bool> = read.iter().map(|line| line.starts_with("line ")).collect();
        assert_eq!(is_refused, [false, false, true, true, true, false], "{read:?}");
        assert!(read[2].contains("does not follow part 3"), "{}", read[2]);
    }
}
