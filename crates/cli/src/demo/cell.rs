//! Formats a reply as a table cell: the value or error code, whether it is committed, and the
//! latency.

use console::connect::reply::text_of;
use quartet_client::blocking::PinnedAnswer;
use quartet_client::{Error, Reply, State};
use std::time::Duration;

/// The cell of a write.
pub(super) fn write(answer: &Result<PinnedAnswer, Error>, took: Duration) -> String {
    match answer {
        Ok(answer) => format!("accepted, {}, {}", state(answer), span(took)),
        Err(error) => error_cell(error, took),
    }
}

/// The cell of a read.
pub(super) fn read(answer: &Result<PinnedAnswer, Error>, took: Duration) -> String {
    match answer {
        Ok(answer) => format!("{}, {}, {}", value(&answer.reply), state(answer), span(took)),
        Err(error) => error_cell(error, took),
    }
}

/// Formats a value for display.
pub(super) fn value(reply: &Reply) -> String {
    match reply {
        Reply::Nil => "absent".to_owned(),
        Reply::Array(items) | Reply::Set(items) => {
            let mut items: Vec<String> = items.iter().filter_map(text_of).collect();
            items.sort();
            items.join(", ")
        }
        Reply::Int(number) => number.to_string(),
        other => match text_of(other) {
            Some(text) if text.parse::<i64>().is_ok() => text,
            Some(text) => format!("{text:?}"),
            None => format!("{other:?}"),
        },
    }
}

fn state(answer: &PinnedAnswer) -> &'static str {
    match answer.achieved.state {
        State::Committed => "committed",
        State::Tentative => "tentative",
    }
}

/// The error code, or the kind of an error that has none.
fn error_cell(error: &Error, took: Duration) -> String {
    let word = error.message.split(' ').next().unwrap_or_default();
    let is_word = !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_uppercase());
    let shown = if is_word { word.to_owned() } else { error.kind.to_string() };
    format!("{shown}, {}", span(took))
}

fn span(took: Duration) -> String {
    match took.as_millis() {
        0..10 => format!("{:.1} ms", took.as_micros() as f64 / 1_000.0),
        ms => format!("{ms} ms"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quartet_client::{Achieved, ErrorKind};

    const SHORT: Duration = Duration::from_micros(1_300);

    fn answer(reply: Reply, state: State) -> Result<PinnedAnswer, Error> {
        let achieved = Achieved { state, ..Achieved::default() };
        Ok(PinnedAnswer { reply, achieved, dots: Vec::new(), was_resent: false })
    }

    #[test]
    fn a_cell_shows_the_reply_its_state_and_its_latency() {
        assert_eq!(
            read(&answer(Reply::bulk("left"), State::Committed), SHORT),
            "\"left\", committed, 1.3 ms"
        );
        assert_eq!(read(&answer(Reply::Nil, State::Tentative), SHORT), "absent, tentative, 1.3 ms");
        assert_eq!(
            write(&answer(Reply::OK, State::Tentative), Duration::from_millis(14)),
            "accepted, tentative, 14 ms"
        );
        let rejected = Err(Error::new(ErrorKind::NoQuorum, "NOQUORUM no majority"));
        assert_eq!(read(&rejected, SHORT), "NOQUORUM, 1.3 ms");
        let silent = Err(Error::new(ErrorKind::Unreachable, "node 3: hung up"));
        assert_eq!(read(&silent, SHORT), "unreachable, 1.3 ms");
    }

    #[test]
    fn values_of_all_types_fit_one_line() {
        assert_eq!(value(&Reply::bulk("5")), "5");
        assert_eq!(value(&Reply::Set(vec![Reply::bulk("bob"), Reply::bulk("ann")])), "ann, bob");
    }
}
