//! The keys that a command reads and writes, as far as its arguments show them.

use bytes::Bytes;
use proto::ops::{KeyWrite, Read, Step, Write, keys_of_read};
use proto::request::command::Command;
use proto::values::database::Database;

/// One effect of a command on a client-side cache. Keys have their stored names.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Access {
    /// The client may cache what the reply shows of this key.
    Read(Bytes),
    /// The command may change this key.
    Write(Bytes),
    /// It empties a database, or all of them.
    Flush,
    /// It runs a script, which may write any key.
    Script,
    /// It runs a script, which may read any key. Its reply lists them.
    ScriptReads,
}

impl Access {
    pub(super) fn is_read(&self) -> bool {
        matches!(self, Access::Read(_) | Access::ScriptReads)
    }
}

/// The accesses of a command, in the order in which it makes them.
pub(super) fn of(command: &Command) -> Vec<Access> {
    match command {
        Command::Read { read, .. } => of_read(read),
        Command::Write { write, .. } => of_write(write),
        Command::MGet { keys } | Command::Exists { keys } => keys.iter().cloned().map(Access::Read).collect(),
        Command::MSet { pairs } => pairs.iter().map(|(key, _)| Access::Write(key.clone())).collect(),
        Command::Del { keys } => keys.iter().cloned().map(Access::Write).collect(),
        Command::FlushAll | Command::FlushMain => vec![Access::Flush],
        Command::Transaction { commands, .. } => commands.iter().flat_map(of).collect(),
        Command::Across(across) => match &across.step {
            Step::Read(read) => of_read(read),
            step => written_by(step),
        },
        // Clients do not cache the results of blocking commands.
        Command::Blocking(blocking) => blocking.tries.iter().flat_map(|(_, step)| written_by(step)).collect(),
        Command::Script(script) if script.database == Database::SCRIPTS => Vec::new(),
        // It probably reads the keys that it declares.
        Command::Script(script) => {
            let reads = script.keys.iter().map(|key| Access::Read(script.database.stored(key)));
            script
                .may_write
                .then_some(Access::Script)
                .into_iter()
                .chain([Access::ScriptReads])
                .chain(reads)
                .collect()
        }
        Command::DbSize
        | Command::Keys { .. }
        | Command::Scan { .. }
        | Command::RandomKey
        | Command::Watch { .. }
        | Command::Items { .. }
        | Command::Changes(_)
        | Command::ToSubscribers(_)
        | Command::SessionToken
        | Command::SessionResume { .. }
        | Command::Wait { .. } => Vec::new(),
    }
}

fn of_read(read: &Read) -> Vec<Access> {
    keys_of_read(read).into_iter().flatten().filter(is_of_clients).cloned().map(Access::Read).collect()
}

fn written_by(step: &Step) -> Vec<Access> {
    if let Step::Write(write) = step { of_write(write) } else { Vec::new() }
}

fn of_write(write: &Write) -> Vec<Access> {
    match write {
        Write::Key(KeyWrite::FlushDatabase { database: Database::SCRIPTS }) => Vec::new(),
        Write::Key(KeyWrite::Flush | KeyWrite::FlushDatabase { .. }) => vec![Access::Flush],
        _ => write.scope().keys().into_iter().filter(is_of_clients).cloned().map(Access::Write).collect(),
    }
}

/// Stored scripts are keys too, but no client sees them.
fn is_of_clients(key: &&Bytes) -> bool {
    Database::of(key) != Database::SCRIPTS
}
