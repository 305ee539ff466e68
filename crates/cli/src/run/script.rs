//! Builds the clients of a run from the command-line arguments. Each file is one client, and all
//! individual requests together are one more.

use super::arguments::Run;
use super::input::Input;
use super::line::{self, Line};
use super::spreadsheet;
use console::terminal::exit::Failure;
use console::terminal::text;
use proto::values::printable::redact_url;
use std::collections::BTreeMap;
use std::io::{IsTerminal, stdin};
use std::path::Path;

/// The client of the single requests.
const COMMAND_LINE: &str = "command line";

/// A line with its number. A malformed line has its error.
pub(super) type NumberedLine = (usize, Result<Line, String>);

/// A client and its lines.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Script {
    /// The file as it was named.
    pub(crate) client: String,
    /// The client's own name, which no other client has.
    pub(crate) name: String,
    pub(crate) lines: Vec<NumberedLine>,
    /// Whether the lines of standard input precede those, which are then numbered from 1.
    reads_input: bool,
}

/// All clients, in the order in which they were named. With `--each` alone there is one at each
/// node.
pub(crate) fn read(arguments: &Run, nodes: usize) -> Result<Vec<Script>, Failure> {
    let mut scripts: Vec<Script> = Vec::new();
    let mut single: Vec<&str> = Vec::new();
    for word in &arguments.what {
        if is_request(word) {
            single.push(word);
            if !scripts.iter().any(|script| script.client == COMMAND_LINE) {
                scripts.push(Script::new(COMMAND_LINE.to_owned(), Vec::new()));
            }
            continue;
        }
        // A recorded run must know all its keys beforehand.
        if word == "-"
            && arguments.record.is_none()
            && arguments.what.iter().filter(|it| *it == "-").count() == 1
        {
            scripts.push(Script { reads_input: true, ..Script::new(word.clone(), Vec::new()) });
            continue;
        }
        let bytes = text::read_bytes(Path::new(word))
            .map_err(|error| Failure::bad_input(format!("cannot read {}: {error}", redact_url(word))))?;
        scripts.push(of_file(word.clone(), &bytes));
    }
    if let Some(index) = scripts.iter().position(|script| script.client == COMMAND_LINE) {
        scripts[index] = of_words(&single);
    }
    if scripts.is_empty() {
        let one = |number| Script::new(format!("client {number}"), Vec::new());
        scripts.extend((1..=nodes).map(one));
    }
    assign_unique_names(&mut scripts);
    for script in &mut scripts {
        let mut number = script.lines.last().map_or(0, |&(number, _)| number);
        for line in &arguments.each {
            number += 1;
            script.lines.push((number, Ok(line.clone())));
        }
    }
    Ok(scripts)
}

impl Script {
    fn new(client: String, lines: Vec<NumberedLine>) -> Script {
        Script { name: client.clone(), client, lines, reads_input: false }
    }

    /// Takes its lines. Those of standard input are read as they are needed.
    pub(super) fn take_lines(&mut self) -> impl Iterator<Item = NumberedLine> + use<> {
        let mut input = self.reads_input.then(|| Input::new(stdin().lock(), stdin().is_terminal()));
        let mut lines = std::mem::take(&mut self.lines).into_iter();
        let mut last = 0;
        std::iter::from_fn(move || match input.as_mut().and_then(Input::next) {
            Some(line) => Some(line).inspect(|(number, _)| last = *number),
            None => lines.next().map(|(number, line)| (last + number, line)),
        })
    }
}

/// Numbers the clients of the same file.
fn assign_unique_names(scripts: &mut [Script]) {
    let mut seen: BTreeMap<String, usize> = BTreeMap::new();
    for script in scripts.iter() {
        *seen.entry(script.client.clone()).or_default() += 1;
    }
    seen.retain(|_, count| *count > 1);
    for script in scripts.iter_mut().rev() {
        if let Some(number) = seen.get_mut(&script.client) {
            script.name = format!("{}#{number}", script.client);
            *number -= 1;
        }
    }
}

/// Whether an argument is a request. An existing file of that name takes precedence.
fn is_request(word: &str) -> bool {
    line::is_line(word) && !Path::new(word).exists()
}

fn of_file(name: String, bytes: &[u8]) -> Script {
    Script::new(name, parse_file(bytes))
}

/// Parses the lines of a file in any supported encoding.
pub(super) fn parse_file(bytes: &[u8]) -> Vec<NumberedLine> {
    let bytes = text::utf8(bytes);
    let lines: Vec<(usize, Result<&str, &str>)> =
        text::lines(&bytes).map(|(number, line)| (number, text::valid_line(line))).collect();
    // In concatenated files, any line may start with a byte order mark.
    let texts: Vec<&str> =
        lines.iter().map(|(_, line)| line.unwrap_or_default().trim_start_matches('\u{feff}')).collect();
    let normalized = spreadsheet::normalize(&texts);
    let parsed = lines.iter().zip(normalized).filter_map(|((number, line), text)| {
        let request = match line {
            Ok(_) => line::parse(text.as_str()).transpose()?,
            Err(why) => Err(format!("the line {why}")),
        };
        Some((*number, request))
    });
    parsed.collect()
}

/// Parses the requests on the command line. An argument may have several lines, as in `quartet run
/// "$(cat FILE)"`.
fn of_words(words: &[&str]) -> Script {
    let parsed = words.iter().flat_map(|word| word.split('\n')).enumerate();
    let parsed = parsed.filter_map(|(index, line)| Some((index + 1, line::parse(line).transpose()?)));
    Script::new(COMMAND_LINE.to_owned(), parsed.collect())
}

/// Parses the lines of a file and checks that each request round-trips, for the fuzz targets.
pub(super) fn read_all(bytes: &[u8]) {
    for (_, line) in of_file(String::new(), bytes).lines {
        let Ok(Line::Request(request)) = line else { continue };
        let level = request.level.name();
        let op = request.op();
        let key = &request.key;
        let again = match request.value() {
            Some(value) => format!("{level}, {op}, {key} ::: {value}"),
            None => format!("{level}, {op}, {key}"),
        };
        assert_eq!(line::parse(&again), Ok(Some(Line::Request(request))));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn utf16_needs_a_byte_order_mark() {
        let bytes: Vec<u8> = "\u{feff}1,2,a\n1,2,b\n".encode_utf16().flat_map(u16::to_be_bytes).collect();
        assert_eq!(parse_file(&bytes), parse_file(b"1,2,a\n1,2,b\n"));
        let rejected = |number| (number, Err(format!("the line {}", text::CONTAINS_NUL)));
        assert_eq!(parse_file(&bytes[2..]), [rejected(1), rejected(2)]);
    }

    #[test]
    fn lines_keep_their_numbers_and_a_bad_one_does_not_hide_the_others() {
        let script = of_file("f".to_owned(), b"1, 2, a\n\n9, 2, b\n\xff\n4,2,c\r\n");
        let shown: Vec<_> = script
            .lines
            .iter()
            .map(|(number, line)| match line {
                Ok(Line::Request(request)) => (*number, Some(&*request.key)),
                _ => (*number, None),
            })
            .collect();
        assert_eq!(shown, [(1, Some("a")), (3, None), (4, None), (5, Some("c"))]);
    }

    #[test]
    fn clients_of_the_same_file_get_distinct_names() {
        let mut scripts = ["a", "b", "a"].map(|client| Script::new(client.to_owned(), Vec::new()));
        assign_unique_names(&mut scripts);
        assert_eq!(scripts.map(|script| script.name), ["a#1", "b", "a#2"]);
    }

    #[test]
    fn a_multiline_argument_is_several_requests() {
        let script = of_words(&["1, 1, a ::: b\n\n1, 2, a\r\n", "1, 2, b"]);
        let read: Vec<_> = script.lines.iter().map(|(number, line)| (*number, line.is_ok())).collect();
        assert_eq!(read, [(1, true), (3, true), (5, true)]);
    }

    #[test]
    fn an_argument_with_a_comma_is_a_request_unless_it_is_a_file() {
        assert!(is_request("1, 2, k"));
        assert!(is_request("sleep 2") && !is_request("requests.txt"));
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("a,b");
        std::fs::write(&file, "").unwrap();
        assert!(!is_request(file.to_str().unwrap()));
    }
}
