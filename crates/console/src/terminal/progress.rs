//! Shows the progress of a long command as one line on stderr, if that is a terminal. The line is
//! overwritten in place, and cleared before any other message.

use crate::terminal::output;
use proto::values::printable::escape;
use std::fmt;
use std::io::{self, IsTerminal, Write};
use std::time::{Duration, Instant};

const INTERVAL: Duration = Duration::from_millis(250);
/// Moves the cursor to the start of the line and clears it.
const WIPE: &str = "\r\u{1b}[K";

/// The progress line. Dropping it clears the line.
#[derive(Debug)]
pub struct Progress {
    is_wanted: bool,
    next: Instant,
    is_shown: bool,
}

impl Progress {
    /// `writes_data`: the command writes data to stdout, so the line is hidden if that is a
    /// terminal.
    pub fn new(writes_data: bool) -> Progress {
        let is_wanted = io::stderr().is_terminal() && !(writes_data && io::stdout().is_terminal());
        Progress { is_wanted, next: Instant::now() + INTERVAL, is_shown: false }
    }

    /// Shows this text, a few times a second at most.
    pub fn show(&mut self, text: fmt::Arguments<'_>) {
        if self.is_wanted && Instant::now() >= self.next {
            self.next = Instant::now() + INTERVAL;
            self.is_shown = true;
            let _gone = write!(io::stderr(), "{WIPE}{}", escape(&text.to_string()));
        }
    }

    /// Prints a permanent message.
    pub fn eprint(&mut self, line: fmt::Arguments<'_>) {
        self.wipe();
        output::eprint(line);
    }

    fn wipe(&mut self) {
        if std::mem::take(&mut self.is_shown) {
            let _gone = write!(io::stderr(), "{WIPE}");
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.wipe();
    }
}

/// `1 key`, `2 keys`.
pub fn keys(count: u64) -> String {
    counted(count, "key")
}

/// A number with a noun that has a regular plural.
pub fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// The end of a summary: nothing, `, and 1 function library`, `, and 2 function libraries`.
pub fn and_libraries(count: u64) -> String {
    match count {
        0 => String::new(),
        1 => ", and 1 function library".to_owned(),
        _ => format!(", and {count} function libraries"),
    }
}
