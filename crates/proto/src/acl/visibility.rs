//! Hides the names of keys that a user may not read, in listings and keyspace notifications. Redis
//! shows all names.

use super::Rights;
use super::selector::Access;
use crate::commands::Row;
use crate::commands::number::parse_i64;
use crate::values::database::Database;
use crate::values::reply::Reply;

impl Row {
    /// Whether its reply names keys that its arguments do not.
    pub fn lists_keys(&self) -> bool {
        matches!(self.name, "keys" | "scan" | "randomkey" | "cluster|getkeysinslot")
    }
}

impl Rights {
    /// Whether any selector allows reading this key.
    pub fn may_read(&self, database: Database, key: &[u8]) -> bool {
        let mut selectors = self.selectors.iter();
        selectors.any(|selector| selector.allows_database(database) && selector.allows_key(key, Access::READ))
    }

    /// Whether one selector allows reading every key that starts with `prefix`.
    pub fn may_read_prefix(&self, database: Database, prefix: &[u8]) -> bool {
        let mut selectors = self.selectors.iter().filter(|selector| selector.allows_database(database));
        selectors.any(|selector| selector.allows_prefix(prefix, Access::READ))
    }

    /// Removes the keys that the user may not read from the reply of a command that
    /// [lists keys](Row::lists_keys). RANDOMKEY returns nil instead of such a key. The replies of
    /// other commands are not changed.
    pub fn hide_keys(&self, row: &Row, database: Database, reply: &mut Reply) {
        if !row.lists_keys() {
            return;
        }
        let database = if row.container().is_some() { Database::MAIN } else { database };
        let is_visible = |key: &Reply| !matches!(key, Reply::Bulk(key) if !self.may_read(database, key));
        match reply {
            Reply::Array(page) if row.name == "scan" => {
                if let [_, Reply::Array(keys)] = &mut page[..] {
                    keys.retain(is_visible);
                }
            }
            Reply::Array(keys) => keys.retain(is_visible),
            key if !is_visible(key) => *key = Reply::Nil,
            _ => {}
        }
    }

    /// Whether a subscriber may receive a message: it is not a notification about a key that the
    /// user may not read.
    pub fn may_receive(&self, message: &Reply) -> bool {
        let Reply::Push(parts) = message else { return true };
        let [.., Reply::Bulk(channel), Reply::Bulk(payload)] = &parts[..] else { return true };
        let event = match (channel.strip_prefix(b"__keyspace@"), channel.strip_prefix(b"__keyevent@")) {
            (Some(rest), _) => split_database(rest),
            (_, Some(rest)) => split_database(rest).map(|(database, _)| (database, &payload[..])),
            _ => None,
        };
        event.is_none_or(|(database, key)| self.may_read(database, key))
    }
}

/// Splits `NUMBER__:rest`.
fn split_database(text: &[u8]) -> Option<(Database, &[u8])> {
    let (number, rest) = text.split_at(text.iter().position(|byte| *byte == b'_')?);
    Some((Database::selected(parse_i64(number)?)?, rest.strip_prefix(b"__:")?))
}
