//! The permissions of a watch. The name of a change stream is not a key, so it needs no key rule.
//! The user instead gets only the changes of the keys that it may read.

use super::Rights;
use super::selector::Selector;
use crate::commands::{Family, Row, inner_command, resolve};
use crate::database::Database;
use crate::watch::WatchTarget;
use bytes::Bytes;

impl Rights {
    /// If a command reads only change streams and the user may run it, returns the rights that
    /// filter the changes. The command must then run as a watch: only [`Rights::check`] allows
    /// reading stored keys with these names.
    pub fn for_watch(&self, row: &Row, argv: &[Bytes], database: Database) -> Option<Rights> {
        let argv = if matches!(row.family, Family::Wrapper) { inner_command(argv)? } else { argv };
        let row = resolve(argv).ok().filter(|row| matches!(row.name, "xread" | "xrange" | "xinfo|stream"))?;
        let applies =
            |selector: &&Selector| selector.allows_command(row, argv) && selector.allows_database(database);
        let selectors = self.selectors.iter().filter(applies).cloned().collect();
        let rights = Rights { user: self.user.clone(), selectors };
        let is_allowed = |at: &usize| match WatchTarget::of_stream(&argv[*at]) {
            Some(WatchTarget::Key(key)) => rights.may_read(database, &key),
            Some(WatchTarget::Prefix(_)) => !rights.selectors.is_empty(),
            None => false,
        };
        let names = row.key_positions(argv);
        (!names.is_empty() && names.iter().all(is_allowed)).then_some(rights)
    }
}
