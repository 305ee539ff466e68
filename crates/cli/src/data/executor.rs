//! Runs operations on keys with the requested consistency options.
//!
//! With `--meta`, each operation first prints its achieved consistency as a line of JSON on stderr.

use crate::connect::access::{Access, Promise, Safety};
use crate::terminal::exit::Failure;
use crate::terminal::output; use crate::connect;
use client::blocking::Client;
use client::core::Command;
use client::{Achieved, Answer, Bytes, Error, operations};
use std::time::Duration;

/// A client configured from the arguments. All its operations share one session.
pub(crate) struct Operator {
    pub(crate) client: Client,
    has_meta: bool,
}

impl Operator {
    pub(crate) fn new(access: &Access, promise: &Promise, safety: Safety) -> Result<Operator, Failure> {
        let addresses = connect::addresses(access)?;
        let mut client = Client::new(&addresses, connect::options(access)?)?.at(promise.ladder);
        if !promise.meta {
            // With `--meta`, the first line on stderr is data.
            connect::tell_if_nobody_listens(&addresses, access.deadline);
        }
        if let Some(nodes) = safety.acks {
            client = client.acks(nodes);
        }
        if let Some(most) = promise.max_staleness {
            client = client.max_staleness(most);
        }
        if let Some(session) = &promise.session {
            client = client.in_session(session);
        }
        Ok(Operator { client, has_meta: promise.meta })
    }

    pub(crate) fn perform(&self, command: Result<Command, Error>) -> Result<Answer, Failure> {
        let answer = self.client.perform(command?)?;
        if let Some(achieved) = answer.achieved.as_ref().filter(|_| self.has_meta) {
            output::say(format_args!("{}", meta(achieved)));
        }
        Ok(answer)
    }

    pub(crate) fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Failure> {
        Ok(self.perform(operations::get(key))?.value()?)
    }

    pub(crate) fn del(&self, key: &[u8]) -> Result<bool, Failure> {
        Ok(self.perform(operations::del(key))?.truth()?)
    }
}

/// The output of `--meta`. Versions are strings, because many JSON parsers would lose digits.
fn meta(achieved: &Achieved) -> serde_json::Value {
    serde_json::json!({
        "level": achieved.level.name(),
        "session": achieved.token,
        "age_ms": (achieved.age < Duration::MAX).then(|| u64::try_from(achieved.age.as_millis()).unwrap_or(u64::MAX)),
        "state": achieved.state.name(),
        "dot": achieved.dot,
        "node": achieved.served_by.0,
        "version": achieved.version.to_string(),
        "as_of": achieved.as_of.to_string(),
    })
}
