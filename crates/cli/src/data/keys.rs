//! `keys`, and support for `get` and `del` on several keys: scans by prefix or pattern, processes
//! keys in parallel, and prints them.
//!
//! Keys are bytes. In a pipe each key is printed unchanged on its own line, or followed by a NUL
//! with `--null`. On a terminal, keys that are not plain text are shell-quoted: `$'caf\xe9'`.

use crate::arguments::Keys;
use crate::connect;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output;
use proto::printable::{escape, is_control};
use quartet_client::Bytes;
use quartet_client::blocking::Client;
use std::io::IsTerminal;
use std::os::unix::ffi::OsStrExt;

/// The COUNT of each SCAN, which bounds the keys in memory.
const PAGE: usize = 1_024;
/// Maximum number of requests in flight.
const WORKERS: usize = 16;

pub(crate) fn run(arguments: &Keys) -> Result<Exit, Failure> {
    let client = connect::client(&arguments.access)?.in_database(arguments.database.number);
    let wanted = arguments.wanted.as_ref().map(|wanted| pattern(wanted.as_bytes()));
    let format = Format::of_stdout(arguments.null);
    each_page(&client, wanted.as_deref(), |keys| {
        let mut out = Vec::new();
        keys.iter().for_each(|key| format.add_key(key, &mut out));
        output::print_bytes(&out)
    })?;
    Ok(Exit::Done)
}

/// Converts an argument to a pattern. An argument with `*`, `?` or `[` is already a pattern; any
/// other is a prefix.
fn pattern(wanted: &[u8]) -> Vec<u8> {
    match wanted.iter().any(|byte| b"*?[".contains(byte)) {
        true => wanted.to_vec(),
        false => prefix_pattern(wanted),
    }
}

/// The pattern of all keys that begin with exactly these bytes.
pub(crate) fn prefix_pattern(prefix: &[u8]) -> Vec<u8> {
    let mut pattern = Vec::with_capacity(prefix.len() + 1);
    for &byte in prefix {
        if b"*?[]\\".contains(&byte) {
            pattern.push(b'\\');
        }
        pattern.push(byte);
    }
    pattern.push(b'*');
    pattern
}

/// Calls `visit` with each page of matching keys. A key that exists throughout the scan is returned
/// exactly once.
pub(crate) fn each_page(
    client: &Client,
    pattern: Option<&[u8]>,
    mut visit: impl FnMut(&[Bytes]) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let mut cursor = 0;
    loop {
        let (next, keys) = client.scan(cursor, pattern, PAGE)?;
        if !keys.is_empty() {
            visit(&keys)?;
        }
        if next == 0 {
            return Ok(());
        }
        cursor = next;
    }
}

/// Runs `work` for each key in parallel. The results are in the order of the keys.
pub(crate) fn for_each_key<K: AsRef<[u8]> + Sync, T: Send>(
    keys: &[K],
    work: impl Fn(&[u8]) -> T + Sync,
) -> Vec<T> {
    let (share, work) = (keys.len().div_ceil(WORKERS).max(1), &work);
    std::thread::scope(|scope| {
        let workers: Vec<_> = keys
            .chunks(share)
            .map(|keys| scope.spawn(move || keys.iter().map(|key| work(key.as_ref())).collect::<Vec<T>>()))
            .collect();
        workers.into_iter().flat_map(|worker| worker.join().expect("a worker panicked")).collect()
    })
}

/// The format of keys and values on stdout.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Format {
    /// A line for each key, with a tab before its value.
    Lines,
    /// Like `Lines`, but quoted for a terminal.
    Terminal,
    /// A NUL after each key and each value.
    Null,
}

impl Format {
    pub(crate) fn of_stdout(null: bool) -> Format {
        match (null, std::io::stdout().is_terminal()) {
            (_, true) => Format::Terminal,
            (true, false) => Format::Null,
            (false, false) => Format::Lines,
        }
    }

    fn add_key(self, key: &[u8], out: &mut Vec<u8>) {
        self.add(key, out);
        out.push(if matches!(self, Format::Null) { 0 } else { b'\n' });
    }

    pub(crate) fn add_pair(self, key: &[u8], value: &[u8], out: &mut Vec<u8>) {
        self.add(key, out);
        out.push(if matches!(self, Format::Null) { 0 } else { b'\t' });
        self.add_key(value, out);
    }

    fn add(self, bytes: &[u8], out: &mut Vec<u8>) {
        match self {
            Format::Terminal => out.extend_from_slice(shell_quoted(bytes).as_bytes()),
            Format::Lines | Format::Null => out.extend_from_slice(bytes),
        }
    }
}

/// Prints one value. A pipe or file gets the raw bytes. A terminal gets text with its line feeds
/// and tabs, anything else quoted, and a final line feed.
pub(crate) fn print_value(value: &[u8]) -> Result<(), Failure> {
    if !std::io::stdout().is_terminal() {
        return output::print_bytes(value);
    }
    let formatted = match std::str::from_utf8(value) {
        Ok(text) if !text.split(['\n', '\t']).any(|part| part.contains(is_control)) => text.to_owned(),
        _ => shell_quoted(value),
    };
    output::print_bytes(format!("{}\n", formatted.strip_suffix('\n').unwrap_or(&formatted)).as_bytes())
}

/// Returns plain text unchanged, and anything else in shell quoting.
pub(crate) fn shell_quoted(bytes: &[u8]) -> String {
    match std::str::from_utf8(bytes) {
        Ok(text) if !text.is_empty() && !text.contains(is_control) => text.to_owned(),
        _ => {
            let mut formatted = "$'".to_owned();
            for chunk in bytes.utf8_chunks() {
                formatted.push_str(&escape(&chunk.valid().replace('\\', "\\\\").replace('\'', "\\'")));
                chunk.invalid().iter().for_each(|byte| formatted.push_str(&format!("\\x{byte:02x}")));
            }
            formatted + "'"
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefixes_are_escaped_and_patterns_are_not() {
        assert_eq!(pattern(b"user:"), b"user:*");
        assert_eq!(pattern(b"user:?"), b"user:?");
        assert_eq!(prefix_pattern(b"a*b\\[\xff"), b"a\\*b\\\\\\[\xff*");
        assert_eq!(prefix_pattern(b""), b"*");
    }

    #[test]
    fn results_keep_the_order_of_their_keys() {
        let keys: Vec<String> = (0..1_000).map(|number| number.to_string()).collect();
        let doubled =
            for_each_key(&keys, |key| std::str::from_utf8(key).unwrap().parse::<u32>().unwrap() * 2);
        assert_eq!(doubled, (0..1_000).map(|number| number * 2).collect::<Vec<_>>());
        assert!(for_each_key(&[] as &[String], <[u8]>::len).is_empty());
    }

    #[test]
    fn terminal_output_shell_quotes_binary_keys() {
        assert_eq!(shell_quoted("zwölf äpfel".as_bytes()), "zwölf äpfel");
        assert_eq!(shell_quoted(b"caf\xe9"), "$'caf\\xe9'");
        assert_eq!(shell_quoted(b"it's\n\x1b[31m\\"), "$'it\\'s\\n\\x1b[31m\\\\'");
        assert_eq!(shell_quoted(b""), "$''");
    }

    #[test]
    fn piped_output_is_raw() {
        let mut out = Vec::new();
        Format::Lines.add_pair(b"a", b"1", &mut out);
        Format::Null.add_pair(b"b\n", b"\xff", &mut out);
        Format::Null.add_key(b"c", &mut out);
        assert_eq!(out, b"a\t1\nb\n\0\xff\0c\0");
    }
}
