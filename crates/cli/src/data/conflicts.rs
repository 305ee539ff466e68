//! `conflicts KEY`: the newest writes of a key that were superseded, and by what.
//!
//! It is a read like `get`, with levels and sessions. With `--json` it prints the object that
//! `/conflicts/KEY` answers over HTTP.

use crate::connect::access::Safety;
use crate::arguments::Conflicts;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::time::utc;
use crate::data::executor::Operator;
use crate::terminal::output;
use client::operations;
use proto::printable::escape;
use proto::superseded::{Superseded, SupersededBy};
use std::os::unix::ffi::OsStrExt;

pub(crate) fn run(arguments: &Conflicts) -> Result<Exit, Failure> {
    let key = arguments.key.to_string_lossy();
    let command = operations::conflicts(arguments.key.as_bytes());
    let operator = Operator::new(&arguments.access, &arguments.promise, Safety::default())?;
    let reply = operator.perform(command)?.reply;
    let conflicts = Superseded::read(&reply).ok_or_else(|| {
        Failure::bad_input(format!("the node answered in words that this version does not know: {reply:?}"))
    })?;
    if arguments.json {
        let all = serde_json::json!({ "key": key, "conflicts": conflicts });
        return output::print_json(all).map(|()| Exit::Done);
    }
    if conflicts.is_empty() {
        output::say(format_args!("nothing of {key:?} is known to have been superseded"));
    }
    for conflict in &conflicts {
        output::print_lines(format_args!("{}", shown(conflict)))?;
    }
    Ok(Exit::Done)
}

/// One superseded write, for people.
pub(crate) fn shown(conflict: &Superseded) -> String {
    format!(
        "{}\n  taken       {} as {}\n  superseded  {} by {}",
        escape(&conflict.write),
        utc(conflict.taken),
        conflict.operation,
        utc(conflict.decided),
        winner(&conflict.by)
    )
}

/// The write or the rule that superseded it.
pub(crate) fn winner(by: &SupersededBy) -> String {
    match by {
        SupersededBy::StrongWrite { at } => format!("a strong write of {} that it had not seen", utc(*at)),
        SupersededBy::NewerWrite { operation, at } => format!("the newer {operation}, decided {}", utc(*at)),
        SupersededBy::Floor { at } => {
            format!("what is forgotten: deletions up to {}, and it had seen less", utc(*at))
        }
        SupersededBy::Value => by.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::hlc::Timestamp;

    #[test]
    fn a_person_reads_what_was_lost_when_and_to_what() {
        let lost = Superseded {
            key: (&b"lock"[..]).into(),
            write: "SET \"mine\"".to_owned(),
            operation: "n3.0.1:4".to_owned(),
            taken: Timestamp::from_wall_ms(1_000),
            seen: Timestamp::ZERO,
            by: SupersededBy::StrongWrite { at: Timestamp::from_wall_ms(2_000) },
            decided: Timestamp::from_wall_ms(3_000),
        };
        assert_eq!(
            shown(&lost),
            "SET \"mine\"\n  taken       1970-01-01 00:00:01.000 UTC as n3.0.1:4\n  superseded  1970-01-01 00:00:03.000 UTC by a strong write of 1970-01-01 00:00:02.000 UTC that it had not seen"
        );
        let newer = SupersededBy::NewerWrite { operation: "n1.0.1:9".to_owned(), at: Timestamp::ZERO };
        assert_eq!(winner(&newer), "the newer n1.0.1:9, decided 1970-01-01 00:00:00.000 UTC");
    }
}
