//! Executes the commands that a script calls, with Redis's rules for scripts.

use super::{ELSEWHERE, Run};
use crate::scripts::server_commands;
use crate::unix_time::Conversion;
use bytes::Bytes;
use proto::commands::number::parse_i64;
use proto::commands::{Family, Row, lookup, parse_in, resolve};
use proto::ops::Step;
use proto::peer::subscribers::ToSubscribers;
use proto::peer::versions::UPGRADE_INCOMPLETE;
use proto::request::command::Command;
use proto::request::script::{Budget, Data, Exceeded, NODE_COMMAND, Script};
use proto::request::script_calls::Ending;
use proto::resp::Version;
use proto::values::database::Database;
use proto::values::reply::Reply;
use shard::dump;
use shard::restore::{self, Restore};
use worker::notifications::SubscriberCounts;

/// The data as one script of a program sees it.
pub(super) struct ScriptData<'a, 'b> {
    run: &'a mut Run<'b>,
    script: &'a Script,
    subscribers: &'a SubscriberCounts,
    /// The database that it has selected.
    database: Database,
    calls: u64,
}

/// DUMP and RESTORE convert a value several times.
const DUMPED_BYTE_UNITS: u64 = 4;
/// Examining one subscription.
const SUBSCRIPTION_UNITS: u64 = 10;
/// Describing one command, or searching the table, for COMMAND.
const DESCRIPTION_UNITS: u64 = 5_000;
const READ_ONLY: &str = "ERR Write commands are not allowed from read-only scripts.";
const UNSUPPORTED: &str = "ERR not supported yet";
const NOT_ALLOWED: &str = "ERR This Redis command is not allowed from script";

impl<'a, 'b> ScriptData<'a, 'b> {
    pub(super) fn new(run: &'a mut Run<'b>, script: &'a Script, subscribers: &'a SubscriberCounts) -> Self {
        ScriptData { run, script, subscribers, database: script.database, calls: 0 }
    }

    /// Executes a command that the script's user may run.
    fn execute(&mut self, row: &Row, argv: &[Bytes], version: Version) -> Reply {
        if let Some(reply) = self.own(row, argv) {
            return reply;
        }
        match parse_in(self.database, argv) {
            // It cannot wait, and no copy of the script's writes exists yet.
            Ok(Command::Wait { .. }) if argv.len() == 3 => Reply::Int(0),
            Ok(Command::Wait { .. }) => Reply::Array(vec![Reply::Int(0); 2]),
            Ok(Command::ToSubscribers(request)) => self.pubsub(request),
            Ok(mut command) => {
                command.reply_in(version);
                let placeholders = self.run.placeholders;
                let reply = self.run_command(command);
                self.run.sandbox.improve_placeholder(&argv[0], reply, self.run.placeholders > placeholders)
            }
            Err(rejection) => to_script_error(rejection),
        }
    }

    fn run_command(&mut self, mut command: Command) -> Reply {
        if command.protocol() > self.run.sandbox.protocol {
            return Reply::Abort(format!("TRYAGAIN {UPGRADE_INCOMPLETE}"));
        }
        if !self.run.has(command.slots()) {
            self.run.is_elsewhere = true;
            self.run.budget.exceed(Exceeded::Stopped);
            return Reply::error(ELSEWHERE);
        }
        let sandbox = &self.run.sandbox;
        let conversion = Conversion::new(sandbox.lead, sandbox.at.wall_ms());
        let times = if conversion.is_needed() { conversion.command(&mut command) } else { None };
        let Some(step) = command.into_step() else {
            return Reply::error(NOT_ALLOWED);
        };
        if matches!(step, Step::Write(_)) && !self.script.may_write {
            return self.read_only_error();
        }
        self.calls += 1;
        let mut reply = self.run.run_charged(step.seeded(self.script.seed.wrapping_add(self.calls)));
        if let Some(times) = times {
            conversion.reply(&times, &mut reply);
        }
        reply
    }

    fn read_only_error(&self) -> Reply {
        Reply::error(if self.run.sandbox.state.holds_expiry() {
            proto::log::migration::READ_ONLY
        } else {
            READ_ONLY
        })
    }

    fn dump(&mut self, key: &Bytes) -> Reply {
        let item = dump::read(self.database, key).map_or_else(|error| error, |read| self.run_command(read));
        self.run.budget.spend(DUMPED_BYTE_UNITS * item.weight_bytes() as u64);
        self.run.budget.error().unwrap_or_else(|| dump::dumped(item))
    }

    fn restore(&mut self, argv: &[Bytes]) -> Result<Reply, Reply> {
        if !self.script.may_write {
            return Err(self.read_only_error());
        }
        self.charge(DUMPED_BYTE_UNITS * argv[3].len() as u64)?;
        let Restore { absent, commands } =
            restore::parse(self.database, argv, restore::MAX_REPLICATED_BYTES)?;
        match absent.map(|key| self.run_command(Command::Exists { keys: vec![key] })) {
            None | Some(Reply::Int(0)) => {}
            Some(Reply::Int(_)) => return Err(Reply::error(restore::BUSY)),
            Some(error) => return Err(error),
        }
        Ok(commands?
            .into_iter()
            .map(|command| self.run_command(command))
            .find(Reply::is_error)
            .unwrap_or(Reply::OK))
    }

    /// PUBLISH and PUBSUB. A message is sent after the commit.
    fn pubsub(&mut self, request: ToSubscribers) -> Reply {
        self.run.budget.spend(SUBSCRIPTION_UNITS * self.subscribers.examined(&request) as u64);
        if let ToSubscribers::Publish(message) = &request {
            self.run.run_charged(Step::Publish(message.clone()));
        }
        self.run.budget.error().unwrap_or_else(|| self.subscribers.reply(&request))
    }

    fn charge(&mut self, units: u64) -> Result<(), Reply> {
        self.run.budget.spend(units);
        self.run.budget.error().map_or(Ok(()), Err)
    }

    /// Executes a command that has no parser. Returns `None` for a data command.
    fn own(&mut self, row: &Row, argv: &[Bytes]) -> Option<Reply> {
        match (row.name, argv) {
            ("select", [_, number]) => Some(match parse_i64(number).map(Database::selected) {
                Some(Some(database)) => {
                    self.database = database;
                    Reply::OK
                }
                Some(None) => Reply::error("ERR DB index is out of range"),
                None => Reply::error("ERR value is not an integer or out of range"),
            }),
            ("dump", [_, key]) => Some(self.dump(key)),
            ("restore", _) => Some(self.restore(argv).unwrap_or_else(|error| error)),
            _ if row.flags.contains(&"noscript") => Some(Reply::error(NOT_ALLOWED)),
            _ if matches!(row.family, Family::Data(_)) => None,
            _ if row.container() == Some("command")
                && let Err(error) = self.charge(DESCRIPTION_UNITS * argv.len() as u64) =>
            {
                Some(error)
            }
            _ => Some(server_commands::reply(row, argv, self.time_ms())),
        }
    }
}

/// Converts errors to the texts that Redis returns to scripts, because scripts compare them.
fn to_script_error(rejection: Reply) -> Reply {
    match &rejection {
        Reply::Error(text) if text.starts_with("ERR wrong number of arguments") => {
            Reply::error("ERR Wrong number of args calling Redis command from script")
        }
        Reply::Abort(text) if text.starts_with(UNSUPPORTED) => with_alternative(NOT_ALLOWED, &rejection),
        _ => rejection,
    }
}

/// Appends the explanation of an unsupported command to Redis's error.
fn with_alternative(error: &'static str, rejection: &Reply) -> Reply {
    match rejection {
        Reply::Abort(text) => Reply::Abort(format!("{error}: {}", text.trim_start_matches("ERR "))),
        _ => Reply::error(error),
    }
}

impl Data for ScriptData<'_, '_> {
    fn call(&mut self, argv: &[Bytes], version: Version) -> Reply {
        let row = match resolve(argv) {
            Ok(row) => row,
            Err(rejection) if lookup(&argv[0]).is_none() => {
                return with_alternative("ERR Unknown Redis command called from script", &rejection);
            }
            Err(rejection) => return to_script_error(rejection),
        };
        let rights = self.script.rights.as_deref();
        let database = self.database;
        let denial = rights.and_then(|it| Some(it.check(row, argv, database).err()?.script_reply(it.user())));
        let is_denied = denial.is_some();
        let mut reply = denial.unwrap_or_else(|| self.execute(row, argv, version));
        if let Some(rights) = rights {
            rights.hide_keys(row, database, &mut reply);
        }
        // The node's own scripts maintain the stored ones.
        if let Some(recorder) = self.run.recorder.as_mut()
            && database != Database::SCRIPTS
        {
            match &reply {
                Reply::Error(text) if is_denied || text == READ_ONLY || text == NOT_ALLOWED => {
                    recorder.call(row.name, argv, database, Ending::Rejected, &reply);
                }
                // The driver serves this command.
                Reply::Abort(text) if text.ends_with(NODE_COMMAND) => {}
                _ => recorder.call(row.name, argv, database, Ending::of(&reply), &reply),
            }
        }
        reply
    }

    fn time_ms(&self) -> u64 {
        self.run.sandbox.lead.unix_ms(self.run.sandbox.at.wall_ms())
    }

    fn budget(&mut self) -> &mut Budget {
        &mut self.run.budget
    }
}
