//! `conflicts KEY`: lists a key's most recent superseded writes and what superseded them.
//!
//! It is a read like `get`, with levels and sessions. With `--json` it prints the object that
//! `/conflicts/KEY` returns over HTTP.

use crate::arguments::Conflicts;
use crate::data::executor::Executor;
use console::connect::access::DurabilityOptions;
use console::terminal::exit::{Exit, Failure};
use console::terminal::output;
use console::terminal::time::utc;
use proto::request::superseded::{Superseded, SupersededBy};
use proto::values::printable::escape;
use quartet_client::operations;
use std::os::unix::ffi::OsStrExt;

pub(crate) fn run(arguments: &Conflicts) -> Result<Exit, Failure> {
    let key = match &arguments.key {
        Some(key) if !arguments.all => key,
        _ => return super::conflict_files::run(arguments),
    };
    let command = operations::conflicts(key.as_bytes());
    let key = key.to_string_lossy();
    let executor = Executor::new(
        &arguments.access,
        arguments.db.unwrap_or(0),
        &arguments.consistency,
        DurabilityOptions::default(),
    )?;
    let reply = executor.perform(command)?.reply;
    let conflicts = Superseded::read(&reply)
        .ok_or_else(|| Failure::bad_input(format!("unexpected reply from the node: {reply:?}")))?;
    if arguments.json {
        let all = serde_json::json!({ "key": key, "conflicts": conflicts });
        return output::print_json(all).map(|()| Exit::Done);
    }
    if conflicts.is_empty() {
        output::eprint(format_args!(
            "no superseded writes are recorded for {key:?}; `quartet conflicts --all` also lists lost values"
        ));
    }
    for conflict in &conflicts {
        output::print_lines(format_args!("{}", formatted(conflict)))?;
    }
    Ok(Exit::Done)
}

/// Formats one superseded write.
pub(crate) fn formatted(conflict: &Superseded) -> String {
    format!(
        "{}\n  accepted    {} as {}\n  superseded  {} by {}",
        escape(&conflict.write),
        utc(conflict.taken),
        conflict.operation,
        utc(conflict.decided),
        winner(&conflict.by)
    )
}

/// Describes the write or rule that superseded a write.
pub(crate) fn winner(by: &SupersededBy) -> String {
    match by {
        SupersededBy::StrongWrite { at } => format!("a concurrent strong write at {}", utc(*at)),
        SupersededBy::NewerWrite { operation, at } => {
            format!("the newer write {operation}, resolved at {}", utc(*at))
        }
        SupersededBy::Floor { at } => {
            format!(
                "a possible write of the key or use of its request ID up to {}, of which the shard has no exact record",
                utc(*at)
            )
        }
        SupersededBy::Expiry => "an expiry that it had not seen".to_owned(),
        SupersededBy::Value | SupersededBy::RequestId => by.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::hlc::Timestamp;

    #[test]
    fn output_shows_the_write_its_times_and_the_winner() {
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
            formatted(&lost),
            "SET \"mine\"\n  accepted    1970-01-01 00:00:01.000 UTC as n3.0.1:4\n  superseded  1970-01-01 00:00:03.000 UTC by a concurrent strong write at 1970-01-01 00:00:02.000 UTC"
        );
        let newer = SupersededBy::NewerWrite { operation: "n1.0.1:9".to_owned(), at: Timestamp::ZERO };
        assert_eq!(winner(&newer), "the newer write n1.0.1:9, resolved at 1970-01-01 00:00:00.000 UTC");
    }
}
