//! Reads JSON lines in the format of `export`, one at a time.
//!
//! An invalid line is reported with its number, and reading continues. The lines of one key must be
//! contiguous and in order. If one is missing or invalid, the key is reported as incomplete.
//!
//! JSON escapes line endings inside strings as `\n` or `\r`, so either byte ends a line, whichever
//! editor saved the file. Any line may have a byte order mark, because files can be concatenated.

use super::completeness::Completeness;
use super::item::{ImportItem, Issue, Sink, Subject};
use crate::parts::line::Line;
use crate::parts::marker::Marker;
use crate::parts::{Kind, Part, line, quoted};
use console::terminal::exit::{Exit, Failure};
use console::terminal::text;
use proto::limits::MAX_IMPORT_LINE_BYTES;
use quartet_client::Bytes;
use std::io::{self, BufRead, Read};

const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// Receives the number and the text of a line that is not blank; `None` if it is too long.
type Visit<'a> = dyn FnMut(u64, Option<&[u8]>) -> Result<(), Failure> + 'a;

/// Fails if the input has an export that is truncated, or too new. It parses no keys.
pub(super) fn check(from: impl BufRead) -> Result<(), Failure> {
    let fail = |issue: Option<Issue>| match issue {
        Some(issue) if issue.exit != Exit::Done => Err(Failure::new(issue.exit, issue.text)),
        _ => Ok(()),
    };
    let mut completeness = Completeness::default();
    each_line(from, &mut |number, text| match text.and_then(Marker::parse) {
        Some(marker) => fail(completeness.add(marker, number)?),
        None => Ok(()),
    })?;
    fail(completeness.end())
}

/// Reads all lines.
pub(crate) fn read(from: impl BufRead, sink: &mut Sink<'_>) -> Result<(), Failure> {
    let mut reader = Reader { sink, completeness: Completeness::default(), last: None };
    let mut is_empty = true;
    each_line(from, &mut |number, text| {
        is_empty = false;
        reader.add(number, text)
    })?;
    reader.end_key()?;
    if is_empty {
        let text = "warning: the input is empty; if it comes from an export, check that command's exit code";
        return (reader.sink)(ImportItem::Issue(Issue::notice(text.to_owned())));
    }
    reader.completeness.end().map_or(Ok(()), |issue| (reader.sink)(ImportItem::Issue(issue)))
}

struct Reader<'a, 'b> {
    sink: &'a mut Sink<'b>,
    completeness: Completeness,
    /// The previous part, while its key may continue.
    last: Option<LastPart>,
}

struct LastPart {
    database: u64,
    key: Bytes,
    kind: Kind,
    number: u64,
    line: u64,
    /// Whether its key is known to have another part.
    has_more: bool,
}

impl Reader<'_, '_> {
    fn add(&mut self, number: u64, text: Option<&[u8]>) -> Result<(), Failure> {
        let Some(text) = text else {
            let why =
                format!("the line is longer than {MAX_IMPORT_LINE_BYTES} bytes; split the key into parts");
            return self.reject(number, &why);
        };
        if let Some(marker) = Marker::parse(text) {
            self.end_key()?;
            let issue = self.completeness.add(marker, number)?;
            return issue.map_or(Ok(()), |issue| (self.sink)(ImportItem::Issue(issue)));
        }
        let parsed = if text.contains(&0) {
            Err(format!("the line {}", text::CONTAINS_NUL))
        } else {
            line::read_marked(text)
        };
        match parsed {
            Ok((Line::Part(part), has_more)) => self.add_part(number, part, has_more),
            Ok((Line::Library(source), _)) => (self.sink)(ImportItem::Library(source)),
            Err(why) => {
                // The exports of early releases do not announce a key's next line.
                if let Some(last) = &mut self.last {
                    last.has_more |= line::continues(text, last.database, &last.key);
                }
                self.reject(number, &why)
            }
        }
    }

    fn add_part(&mut self, line: u64, part: Part, has_more: bool) -> Result<(), Failure> {
        let Part { database, number, .. } = part;
        let kind = part.content.kind().of_key();
        if number == 1 {
            self.end_key()?;
            self.completeness.count_key();
        } else {
            let same_key =
                self.last.as_mut().filter(|last| last.database == database && last.key == part.key);
            let continues = same_key.is_some_and(|last| {
                last.has_more = true;
                last.kind == kind && last.number + 1 == number
            });
            if !continues {
                self.end_key()?;
                let why = format!(
                    "part {number} of {} does not follow part {}; keep the lines of a key together and in order",
                    quoted(&part.key),
                    number - 1
                );
                return self.reject(line, &why);
            }
        }
        self.last = Some(LastPart { database, key: part.key.clone(), kind, number, line, has_more });
        (self.sink)(ImportItem::Part(Part { line: Some(line), ..part }))
    }

    /// Reports the previous key if it lacks a part.
    fn end_key(&mut self) -> Result<(), Failure> {
        let Some(last) = self.last.take().filter(|last| last.has_more) else { return Ok(()) };
        let why = format!(
            "the key is incomplete, because its part {} is missing; it was not imported",
            last.number + 1
        );
        let subject = Subject { line: Some(last.line), database: last.database, key: &last.key };
        (self.sink)(subject.incomplete(Exit::BadInput, &why))
    }

    fn reject(&mut self, line: u64, why: &str) -> Result<(), Failure> {
        (self.sink)(ImportItem::Issue(Issue::invalid(format!("line {line}: {why}"))))
    }
}

fn each_line(mut from: impl BufRead, visit: &mut Visit<'_>) -> Result<(), Failure> {
    if !text::is_utf16(from.fill_buf().map_err(read_error)?) {
        return each_utf8_line(from, visit);
    }
    // In UTF-16 a CR or LF byte may not be a line ending, so the whole input is read at once.
    let mut bytes = Vec::new();
    from.take(MAX_IMPORT_LINE_BYTES as u64 + 1).read_to_end(&mut bytes).map_err(read_error)?;
    if bytes.len() > MAX_IMPORT_LINE_BYTES {
        return Err(Failure::bad_input("the file is too large to read as UTF-16; save it as UTF-8"));
    }
    each_utf8_line(&*text::utf8(&bytes), visit)
}

fn each_utf8_line(from: impl BufRead, visit: &mut Visit<'_>) -> Result<(), Failure> {
    let mut lines = Lines { from, number: 0, ends_in_cr: false };
    let mut bytes = Vec::new();
    while let Some(fits) = lines.next(&mut bytes)? {
        if !fits {
            visit(lines.number, None)?;
            continue;
        }
        let text = bytes.strip_prefix(BYTE_ORDER_MARK).unwrap_or(&bytes);
        let (text, joined) = Marker::split_joined(text).unwrap_or((text, b""));
        for text in [text.strip_suffix(BYTE_ORDER_MARK).unwrap_or(text), joined] {
            if !text.trim_ascii().is_empty() {
                visit(lines.number, Some(text))?;
            }
        }
    }
    Ok(())
}

fn read_error(error: io::Error) -> Failure {
    Failure::bad_input(format!("cannot read the input: {error}"))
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
        let utf16: Vec<u8> = format!("\u{feff}{LINES}").encode_utf16().flat_map(u16::to_le_bytes).collect();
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
        std::assert_matches!(&all(b"")[..], [warning] if warning.contains("the input is empty"));
    }

    #[test]
    fn utf16_without_a_byte_order_mark_is_rejected() {
        for unit in [u16::to_le_bytes, u16::to_be_bytes] {
            let read = all(&LINES.encode_utf16().flat_map(unit).collect::<Vec<u8>>());
            assert!(read[0].starts_with("line 1: "), "{read:?}");
            assert!(read.iter().all(|issue| issue.contains("UTF-16")), "{read:?}");
        }
    }

    const EXPORT: &str = r#"{"type":"begin","format":1}
{"key":"a","type":"hash","value":{"type":"begin","format":"1"}}
{"key":"b","type":"string","value":"{\"type\":\"end\",\"keys\":2}"}
{"type":"end","keys":2}
"#;

    #[test]
    fn an_export_that_ends_at_any_byte_before_its_last_line_is_rejected() {
        let first_line = EXPORT.find('\n').unwrap();
        for length in 1..EXPORT.trim_end().len() {
            let cut = &EXPORT[..length];
            for input in [cut.to_owned(), format!("{cut}{EXPORT}"), format!("{EXPORT}{cut}")] {
                let read = all(input.as_bytes());
                if length < first_line {
                    assert!(read.iter().any(|line| line.contains("invalid export line")), "{input}");
                } else {
                    assert!(read.iter().any(|line| line.contains("is incomplete: its last")), "{input}");
                    assert!(check(input.as_bytes()).is_err(), "{input}");
                }
            }
        }
    }

    #[test]
    fn exports_can_be_saved_by_editors_and_concatenated() {
        let saved = [
            EXPORT.to_owned(),
            EXPORT.trim_end().to_owned(),
            format!("\u{feff}{}", EXPORT.replace('\n', "\r\n")),
            EXPORT.replace(r#"{"type":"end","keys":2}"#, r#"{ "keys": 2, "type": "end" }"#),
        ];
        for first in &saved {
            for second in &saved {
                let both = format!("{LINES}{first}{second}");
                check(both.as_bytes()).unwrap();
                assert_eq!(all(both.as_bytes()).len(), 6, "{both}");
            }
        }
    }

    #[test]
    fn a_filtered_export_gets_at_most_a_warning_and_a_newer_one_is_rejected() {
        let without_a: Vec<&str> = EXPORT.lines().filter(|line| !line.contains("\"a\"")).collect();
        check(without_a.join("\n").as_bytes()).unwrap();
        let read = all(without_a.join("\n").as_bytes());
        assert!(read[1].starts_with("warning: line 3: the export had 2 keys, but 1"), "{read:?}");
        assert_eq!(all(without_a[1].as_bytes()), ["1 b\"b\" 1"]);
        let newer = check(EXPORT.replace("\"format\":1", "\"format\":2").as_bytes());
        assert!(newer.unwrap_err().message.unwrap().contains("has format 2"));
    }

    #[test]
    fn a_damaged_line_makes_its_key_incomplete_even_if_it_was_not_announced() {
        let first = r#"{"key":"a","type":"list","expires_at_ms":null,"value":["v"]}"#;
        let cut = r#"{"key":"a","type":"list","expires_at_ms":null,"part":2,"val"#;
        for (next, is_incomplete) in [(cut, true), (&cut.replace("\"a\"", "\"b\""), false)] {
            let read = all(format!("{first}\n{next}").as_bytes());
            assert_eq!(read.iter().any(|line| line.contains("key is incomplete")), is_incomplete, "{read:?}");
        }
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
        assert_eq!(is_refused, [false, false, true, true, true, true, false], "{read:?}");
        assert!(read[2].contains("the key is incomplete") && read[3].contains("does not follow part 3"));
    }
}
