//! Prints data to stdout and messages to stderr.
//!
//! Human-readable text is always escaped here, so callers need not track which parts are user
//! input. Machine-readable data is escaped only when stdout is a terminal.

use crate::terminal::exit::Failure;
use proto::values::printable::{self, escape, is_control};
use std::fmt::{self, Write as _};
use std::io::{self, ErrorKind, IsTerminal, Write};
use std::process;

/// Prints one message line to stderr. Write errors are ignored.
pub fn eprint(line: fmt::Arguments<'_>) {
    let _gone = writeln!(io::stderr(), "{}", printable::message(&line.to_string()));
}

/// Prints one human-readable line to stdout. Line feeds in it are escaped too.
pub fn print(line: fmt::Arguments<'_>) -> Result<(), Failure> {
    print_bytes(format!("{}\n", escape(&line.to_string())).as_bytes())
}

/// Prints several human-readable lines. The caller must escape line feeds in user input.
pub fn print_lines(text: fmt::Arguments<'_>) -> Result<(), Failure> {
    let lines: String = text.to_string().split('\n').map(|line| escape(line).into_owned() + "\n").collect();
    print_bytes(lines.as_bytes())
}

/// Prints one machine-readable line, such as a path.
pub fn print_data(line: fmt::Arguments<'_>) -> Result<(), Failure> {
    if io::stdout().is_terminal() { print(line) } else { print_bytes(format!("{line}\n").as_bytes()) }
}

/// Prints a JSON value and a line feed.
pub fn print_json(json: impl fmt::Display) -> Result<(), Failure> {
    print_json_lines(format!("{json}\n").as_bytes())
}

/// Prints complete lines of JSON. Encoders leave DEL, C1 and bidirectional controls in strings as
/// they are, so a terminal gets them as `\uNNNN`, which is the same JSON value.
pub fn print_json_lines(lines: &[u8]) -> Result<(), Failure> {
    if !io::stdout().is_terminal() {
        return print_bytes(lines);
    }
    let mut shown = String::with_capacity(lines.len());
    for character in String::from_utf8_lossy(lines).chars() {
        if character != '\n' && is_control(character) {
            write!(shown, "\\u{:04x}", u32::from(character)).expect("writing to a string cannot fail");
        } else {
            shown.push(character);
        }
    }
    print_bytes(shown.as_bytes())
}

/// Prints raw bytes, even to a terminal. The caller must make them safe.
pub fn print_bytes(bytes: &[u8]) -> Result<(), Failure> {
    let mut out = io::stdout().lock();
    written(out.write_all(bytes).and_then(|()| out.flush()))
}

/// Whether to use colours: stdout is a terminal and the user has not opted out (no-color.org).
pub fn has_colours() -> bool {
    let is_set = |name| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    io::stdout().is_terminal()
        && !is_set("NO_COLOR")
        && std::env::var_os("TERM").is_none_or(|term| term != "dumb")
}

/// Exits with success if the reader has closed the pipe, as `head` does.
fn written(result: io::Result<()>) -> Result<(), Failure> {
    match result {
        Ok(()) => Ok(()),
        Err(error) if error.kind() == ErrorKind::BrokenPipe => process::exit(0),
        Err(error) => Err(Failure::bad_input(format!("cannot write to stdout: {error}"))),
    }
}
