//! Log lines. They go to stderr, one line each, because stdout is for data.
//!
//! `QUARTET_LOG` chooses which lines are written: a level (`info` unless set), or levels for parts
//! of the program, as `server=debug,info`. There are no spans, so nothing can be chosen by them,
//! and the program does without the regular expressions that this would take.
//!
//! Every field is escaped here, so no caller can forge a line or print the password of a URL.

use std::fmt;
use std::io::IsTerminal;
use tracing::field::Field;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::fmt::format::{Writer, debug_fn};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

/// The environment variable that chooses the log lines.
pub const LOG_VARIABLE: &str = "QUARTET_LOG";

/// Sends log lines to stderr from now on. A second call changes nothing.
pub fn to_stderr() {
    let text = std::env::var(LOG_VARIABLE).unwrap_or_default();
    let chosen = chosen(&text);
    let lines = tracing_subscriber::fmt::layer()
        .fmt_fields(debug_fn(write_field))
        .with_writer(std::io::stderr)
        .with_ansi(std::io::stderr().is_terminal())
        .with_target(false)
        // The reader of the log may have gone, with a terminal or a pipe. The library would report
        // that on stderr, and panic there.
        .log_internal_errors(false);
    let targets = chosen.clone().unwrap_or_else(default);
    let begun = tracing_subscriber::registry().with(lines).with(targets).try_init();
    if begun.is_ok() && chosen.is_none() {
        tracing::warn!(
            "{LOG_VARIABLE} is '{text}', which says nothing; write a level, or levels as server=debug,info"
        );
    }
}

fn write_field(line: &mut Writer<'_>, field: &Field, value: &dyn fmt::Debug) -> fmt::Result {
    let text = proto::printable::message(&format!("{value:?}"));
    match field.name() {
        "message" => line.write_str(&text),
        // The source location of a record from the `log` crate.
        name if name.starts_with("log.") => Ok(()),
        name => write!(line, " {name}={text}"),
    }
}

fn default() -> Targets {
    Targets::new().with_default(tracing::Level::INFO)
}

/// The levels that a text chooses; `None` if it makes no sense.
fn chosen(text: &str) -> Option<Targets> {
    if text.trim().is_empty() { Some(default()) } else { text.parse().ok() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tracing::Level;

    #[test]
    fn levels_are_chosen_for_all_or_for_parts() {
        let logs =
            |text: &str, target: &str, level| chosen(text).map(|chosen| chosen.would_enable(target, &level));
        assert_eq!(logs("", "server::run", Level::INFO), Some(true));
        assert_eq!(logs("", "server::run", Level::DEBUG), Some(false));
        assert_eq!(logs("debug", "node", Level::DEBUG), Some(true));
        assert_eq!(logs("server=debug,warn", "server::run", Level::DEBUG), Some(true));
        assert_eq!(logs("server=debug,warn", "observe", Level::INFO), Some(false));
        assert_eq!(logs("off", "observe", Level::ERROR), Some(false));
        assert_eq!(logs("server=loud", "server", Level::INFO), None);
    }
}
