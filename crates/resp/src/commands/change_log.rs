//! Logs who has flushed a database or changed a setting of the cluster. Missing keys show neither
//! the cause nor its time.
//!
//! A direct command is logged before it runs. One within a transaction or a script is logged with
//! its reply.

use crate::connection::Connection;
use proto::commands::Row;
use proto::values::database::Database;
use proto::values::printable::escape;

/// Logs this command if it is a flush. `database` is `None` within a script, which may have
/// selected another.
#[inline]
pub(crate) fn flush(connection: &Connection, row: &Row, database: Option<Database>) {
    let command = match (row.name, database) {
        ("flushall", Some(_)) => "FLUSHALL".to_owned(),
        ("flushdb", Some(database)) => format!("FLUSHDB for database {}", database.number()),
        ("flushall" | "flushdb", None) => format!("a script that called {}", row.name.to_uppercase()),
        _ => return,
    };
    log(connection, &command);
}

/// Logs a `CONFIG SET` of these settings of the cluster. Each node logs their values.
pub(crate) fn settings(connection: &Connection, settings: &[(String, String)]) {
    let names: Vec<&str> = settings.iter().map(|(name, _)| name.as_str()).collect();
    log(connection, &format!("CONFIG SET for {}", names.join(", ")));
}

fn log(connection: &Connection, command: &str) {
    let client = connection.peer().remote;
    let user = escape(connection.user());
    tracing::info!("client {client} (user `{user}`) has sent {command}");
}
