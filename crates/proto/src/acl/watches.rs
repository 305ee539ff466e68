//! The permissions of a watch. The name of a change stream is not a key, so it needs no key rule.
//! The user instead gets only the changes of the keys that it may read, and their values only if it
//! may `GET` them.

use super::Rights;
use super::selector::{Access, Selector};
use crate::commands::{Family, Row, inner_command, resolve};
use crate::values::database::Database;
use crate::watch::WatchTarget;
use bytes::Bytes;

/// What a user may see of a watch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WatchRights {
    /// The selectors that allow the watch's command, and all that allow its database.
    keys: Vec<Selector>,
    values: Vec<Selector>,
}

impl WatchRights {
    /// Whether it gets the changes of this key, in the watch's database.
    pub fn shows_key(&self, key: &[u8]) -> bool {
        self.keys.iter().any(|selector| selector.allows_key(key, Access::READ))
    }

    /// Whether those include the value.
    pub fn shows_value(&self, key: &Bytes) -> bool {
        let argv = [Bytes::from_static(b"GET"), key.clone()];
        let Ok(get) = resolve(&argv) else { return false };
        self.values.iter().any(|it| it.allows_command(get, &argv) && it.allows_key(key, Access::READ))
    }
}

impl Rights {
    /// If a command reads only change streams and the user may run it, returns the rights that
    /// filter the changes. The command must then run as a watch: only [`Rights::check`] allows
    /// reading stored keys with these names.
    pub fn for_watch(&self, row: &Row, argv: &[Bytes], database: Database) -> Option<WatchRights> {
        let argv = if matches!(row.family, Family::Wrapper) { inner_command(argv)? } else { argv };
        let row = resolve(argv).ok().filter(|row| matches!(row.name, "xread" | "xrange" | "xinfo|stream"))?;
        let values: Vec<Selector> =
            self.selectors.iter().filter(|it| it.allows_database(database)).cloned().collect();
        let keys = values.iter().filter(|selector| selector.allows_command(row, argv)).cloned().collect();
        let rights = WatchRights { keys, values };
        let is_allowed = |at: &usize| match WatchTarget::of_stream(&argv[*at]) {
            Some(WatchTarget::Key(key)) => rights.shows_key(&key),
            Some(WatchTarget::Prefix(_)) => !rights.keys.is_empty(),
            None => false,
        };
        let names = row.key_positions(argv);
        (!names.is_empty() && names.iter().all(is_allowed)).then_some(rights)
    }
}
