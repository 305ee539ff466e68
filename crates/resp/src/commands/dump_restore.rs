//! DUMP and RESTORE: values in Redis's serialization format.
//!
//! `shard::dump` encodes values, and `shard::restore` decodes them. RESTORE becomes a
//! transaction that requires an absent key. Inside MULTI that condition must not affect the other
//! commands, so it becomes a script, or one operation if it has large values.

use crate::connection::Connection;
use crate::connection::dispatch::Planned;
use crate::connection::pipeline::ReplyTransform;
use bytes::Bytes;
use node::Core;
use proto::commands::long_arguments::long_bytes;
use proto::commands::{PayloadCommand, parse_in};
use proto::hlc::Timestamp;
use proto::ops::{Creation, KeyWrite, Watch, Write};
use proto::request::command::Command;
use proto::values::database::Database;
use proto::values::reply::Reply;
use proto::values::slots::slot_of;
use shard::restore::{BUSY, Restore};
use shard::{dump, restore};

const AS_SCRIPT: [&str; 3] = ["EVAL", "return redis.pcall('restore', KEYS[1], unpack(ARGV))", "1"];

/// The reply to RESTORE with an invalid payload, given the reply to EXISTS.
pub(crate) fn invalid_payload_reply(rejection: Reply, found: &Reply) -> Reply {
    if *found == Reply::Int(0) { rejection } else { Reply::error(BUSY) }
}

/// The reply to RESTORE, given that of its transaction.
pub(crate) fn restored(reply: Reply) -> Reply {
    match reply {
        Reply::Nil | Reply::NilArray => Reply::error(BUSY),
        Reply::Array(replies) => replies.into_iter().find(Reply::is_error).unwrap_or(Reply::OK),
        reply => reply,
    }
}

fn as_transaction(Restore { absent, commands }: Restore) -> Planned {
    match (commands, absent) {
        (Ok(commands), absent) => {
            // The key must be absent now; its history does not matter.
            let watches =
                Vec::from_iter(absent.map(|key| Watch { key, version: None, as_of: Timestamp(u64::MAX) }));
            Ok((Command::Transaction { watches, commands }, ReplyTransform::Restored))
        }
        (Err(invalid), Some(key)) => {
            Ok((Command::Exists { keys: vec![key] }, ReplyTransform::ErrorUnlessExists(invalid)))
        }
        (Err(invalid), None) => Err(invalid),
    }
}

/// DUMP and RESTORE.
pub(crate) fn plan(connection: &Connection, command: PayloadCommand, argv: &[Bytes], core: &Core) -> Planned {
    let transaction = &connection.session().transaction;
    let database = if transaction.is_open() { transaction.database() } else { connection.session().database };
    if command == PayloadCommand::Dump {
        dump::read(database, &argv[1]).map(|read| (read, ReplyTransform::Dumped))
    } else if !transaction.is_open() {
        let is_alone = core.metadata().members.len() == 1;
        let max_bytes =
            if is_alone { restore::MAX_UNREPLICATED_BYTES } else { restore::MAX_REPLICATED_BYTES };
        restore::parse(database, argv, max_bytes).and_then(as_transaction)
    } else {
        plan_in_transaction(database, argv)
    }
}

fn plan_in_transaction(database: Database, argv: &[Bytes]) -> Planned {
    let is_long = long_bytes(argv) > 0;
    match restore::parse(database, argv, restore::MAX_REPLICATED_BYTES) {
        Ok(Restore { commands: Err(error), .. }) if error.is_abort() => return Err(error),
        Ok(Restore { commands: Ok(commands), .. }) => {
            if let Some(command) = as_creation(database.stored(&argv[1]), commands) {
                return Ok((command, ReplyTransform::Restored));
            }
        }
        // A script would carry the whole payload to the shard, only to reject it.
        invalid if is_long => return invalid.and_then(as_transaction),
        _ => {}
    }
    let eval = [&AS_SCRIPT.map(Bytes::from), &argv[1..]].concat();
    parse_in(database, &eval).map(|script| (script, ReplyTransform::Unchanged))
}

/// The commands of a RESTORE as one, if they have a large value.
fn as_creation(key: Bytes, commands: Vec<Command>) -> Option<Command> {
    if commands.iter().all(|command| command.large_value_bytes() == 0) {
        return None;
    }
    let write_of = |command: Command| command.into_step()?.as_write().cloned();
    let writes: Vec<Write> = commands.into_iter().map(write_of).collect::<Option<_>>()?;
    let slot = slot_of(&key);
    Some(Command::Write { slot, write: Write::Key(KeyWrite::Create(Box::new(Creation::of(key, writes)?))) })
}
