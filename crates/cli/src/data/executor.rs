//! Runs operations on keys with the requested consistency options.
//!
//! With `--meta`, each operation first prints its achieved consistency as a line of JSON on stderr.

use crate::arguments::{KeyOptions, WriteOptions};
use console::connect;
use console::connect::access::{Access, ConsistencyOptions, DurabilityOptions};
use console::terminal::exit::Failure;
use console::terminal::output;
use quartet_client::blocking::Client;
use quartet_client::core::Command;
use quartet_client::{Achieved, Answer, Bytes, Error, operations};
use std::time::Duration;

/// A client configured from the arguments. All its operations share one session.
pub(crate) struct Executor {
    pub(crate) client: Client,
    has_meta: bool,
}

impl Executor {
    pub(crate) fn of(options: &KeyOptions) -> Result<Executor, Failure> {
        Executor::new(&options.access, options.database.number, &options.consistency, Default::default())
    }

    pub(crate) fn for_write(options: &WriteOptions) -> Result<Executor, Failure> {
        Executor::new(&options.access, options.database.number, &options.consistency, options.durability)
    }

    pub(crate) fn new(
        access: &Access,
        database: u8,
        consistency: &ConsistencyOptions,
        durability: DurabilityOptions,
    ) -> Result<Executor, Failure> {
        let addresses = connect::addresses(access)?;
        let mut client = Client::new_with(&addresses, connect::connector(access)?, connect::options(access))?
            .in_database(database)
            .at(consistency.ladder);
        if !consistency.meta {
            // With `--meta`, the first line on stderr is data.
            connect::probe_in_background(&addresses, access.deadline);
        }
        if let Some(nodes) = durability.acks {
            client = client.acks(nodes);
        }
        if let Some(limit) = consistency.max_staleness {
            client = client.max_staleness(limit);
        }
        if let Some(session) = &consistency.session {
            client = client.in_session(session);
        }
        Ok(Executor { client, has_meta: consistency.meta })
    }

    pub(crate) fn perform(&self, command: Result<Command, Error>) -> Result<Answer, Failure> {
        let answer = self.client.perform(command?)?;
        if self.has_meta
            && let Some(achieved) = &answer.achieved
        {
            output::eprint(format_args!("{}", meta(achieved)));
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
