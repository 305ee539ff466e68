//! One answer in a few words for a table: the value or the error word, whether it is committed, and
//! how long it took.

use crate::connect::reply::text_of;
use client::blocking::PinnedAnswer;
use client::{Error, Reply, State};
use std::time::Duration;

/// The cell of a write.
pub(super) fn write(answer: &Result<PinnedAnswer, Error>, took: Duration) -> String {
    match answer {
        Ok(answer) => format!("taken, {}, {}", state(answer), span(took)),
        Err(error) => refusal(error, took),
    }
}

/// The cell of a read.
pub(super) fn read(answer: &Result<PinnedAnswer, Error>, took: Duration) -> String {
    match answer {
        Ok(answer) => format!("{}, {}, {}", value(&answer.reply), state(answer), span(took)),
        Err(error) => refusal(error, took),
    }
}

/// A value as people write it.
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
        State::Committed => "decided",
        State::Tentative => "tentative",
    }
}

/// The error word, or the kind of an error without one.
fn refusal(error: &Error, took: Duration) -> String {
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
    use client::{Achieved, ErrorKind};

    const SHORT: Duration = Duration::from_micros(1_300);

    fn answer(reply: Reply, state: State) -> Result<PinnedAnswer, Error> {
        let achieved = Achieved { state, ..Achieved::default() };
        Ok(PinnedAnswer { reply, achieved, dots: Vec::new(), was_resent: false })
    }

    #[test]
    fn a_cell_says_the_answer_its_state_and_its_time() {
        assert_eq!(read(&answer(Reply::bulk("left"), State::Committed), SHORT), "\"left\", decided, 1.3 ms");
        assert_eq!(read(&answer(Reply::Nil, State::Tentative), SHORT), "absent, tentative, 1.3 ms");
        assert_eq!(
            write(&answer(Reply::OK, State::Tentative), Duration::from_millis(14)),
            "taken, tentative, 14 ms"
        );
        let refused = Err(Error::new(ErrorKind::NoQuorum, "NOQUORUM no majority"));
        assert_eq!(read(&refused, SHORT), "NOQUORUM, 1.3 ms");
        let silent = Err(Error::new(ErrorKind::Unreachable, "node 3: hung up"));
        assert_eq!(read(&silent, SHORT), "unreachable, 1.3 ms");
    }

    #[test]
    fn values_of_all_shapes_have_one_line() {
        assert_eq!(value(&Reply::bulk("5")), "5");
        assert_eq!(value(&Reply::Set(vec![Reply::bulk("bob"), Reply::bulk("ann")])), "ann, bob");
    }
}
