//! Logging to stderr, one line per record. Stdout is reserved for data.
//!
//! `QUARTET_LOG` sets the filter: a level (`info` by default), or levels per module, such as
//! `server=debug,info`. The program has no spans, so it needs neither span filters nor the regex
//! library that they require.
//!
//! Every field is escaped here, so no caller can forge a line or print the password of a URL.

use std::fmt;
use std::io::IsTerminal;
use tracing::field::Field;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::fmt::format::{Writer, debug_fn};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

/// The environment variable that sets the log filter.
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
        // Stderr may be a closed terminal or pipe. The library would report that on stderr, and
        // panic.
        .log_internal_errors(false);
    let targets = chosen.clone().unwrap_or_else(default);
    let begun = tracing_subscriber::registry().with(lines).with(targets).try_init();
    if begun.is_ok() && chosen.is_none() {
        tracing::warn!(
            "{LOG_VARIABLE} is '{text}', which is invalid and ignored; use a level, or levels per module such as server=debug,info"
        );
    }
}

fn write_field(line: &mut Writer<'_>, field: &Field, value: &dyn fmt::Debug) -> fmt::Result {
    let text = proto::values::printable::message(&format!("{value:?}"));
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

/// Parses a log filter; `None` if it is invalid.
fn chosen(text: &str) -> Option<Targets> {
    let targets: Targets = if text.trim().is_empty() { default() } else { text.parse().ok()? };
    // `server` includes the Redis frontend, unless that has a level of its own.
    let level_of = |module| targets.iter().find_map(|(name, level)| (name == module).then_some(level));
    let frontend = level_of("resp").or(level_of("server"));
    Some(targets.with_targets(frontend.map(|level| ("resp", level))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_level_of_the_server_applies_to_the_redis_frontend() {
        let logs = |text| chosen(text).unwrap().would_enable("resp::failover", &Level::WARN);
        assert_eq!(
            ["server=debug", "server=off,info", "server=off,resp=info"].map(logs),
            [true, false, true]
        );
    }
    use tracing::Level;

    #[test]
    fn filters_apply_globally_or_per_module() {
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
