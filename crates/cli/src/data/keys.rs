//! `keys`, and the printing of keys and values, which `get` shares.
//!
//! Keys are bytes. In a pipe each key is printed unchanged on its own line, or followed by a NUL
//! with `--null`. On a terminal, keys that are not plain text are shell-quoted: `$'caf\xe9'`.

use crate::arguments::Keys;
use console::connect;
use console::connect::scan::{each_page, prefix_pattern};
use console::terminal::exit::{Exit, Failure};
use console::terminal::output;
use proto::values::printable::{escape, is_control};
use quartet_client::Bytes;
use std::io::IsTerminal;
use std::os::unix::ffi::OsStrExt;

pub(crate) fn run(arguments: &Keys) -> Result<Exit, Failure> {
    let client = connect::client(&arguments.access)?.in_database(arguments.database.number);
    let wanted = arguments.wanted.as_ref().map(|wanted| pattern(wanted.as_bytes()));
    let format = Format::of_stdout(arguments.null);
    each_page(&client, wanted.as_deref(), |keys| {
        let mut out = Vec::new();
        for key in keys {
            format.add_key(key, &mut out);
        }
        output::print_bytes(&out)
    })?;
    Ok(Exit::Done)
}

/// Converts an argument to a pattern. An argument with `*`, `?` or `[` is already a pattern; any
/// other is a prefix.
fn pattern(wanted: &[u8]) -> Vec<u8> {
    if wanted.iter().any(|byte| b"*?[".contains(byte)) { wanted.to_vec() } else { prefix_pattern(wanted) }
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

    /// Adds cells that are separated like a key and its value.
    pub(crate) fn add_row(self, cells: &[Bytes], out: &mut Vec<u8>) {
        let Some((last, others)) = cells.split_last() else { return };
        for cell in others {
            self.add(cell, out);
            out.push(if matches!(self, Format::Null) { 0 } else { b'\t' });
        }
        self.add_key(last, out);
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
                for byte in chunk.invalid() {
                    formatted.push_str(&format!("\\x{byte:02x}"));
                }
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
