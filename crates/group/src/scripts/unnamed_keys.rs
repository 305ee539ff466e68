//! Prepares and executes, at the sequencer, the commands that do not name all their keys: `SORT`
//! with patterns, the commands that list or count keys, and the flushes.

use super::Run;
use bytes::Bytes;
use datatypes::selections::sort;
use proto::limits::MAX_SCRIPT_KEY_BYTES;
use proto::ops::{SortQuery, Step};
use proto::request::script::Exceeded;
use proto::scaling::Limit;
use proto::values::database::Database;
use proto::values::reply::Reply;

impl Run<'_> {
    /// Brings the keys of a `SORT` with patterns into the sandbox.
    pub(super) fn prepare_sort(&mut self, key: &Bytes, query: &SortQuery) -> Result<(), Reply> {
        self.look_at_values(std::slice::from_ref(key));
        let mut left = MAX_SCRIPT_KEY_BYTES;
        let counted = |name: Bytes| {
            left = left.checked_sub(name.len() + 16)?;
            Some(name)
        };
        let names: Option<Vec<Bytes>> =
            sort::named_keys(&self.sandbox.state, key, query).map(counted).collect();
        let names = names.ok_or_else(|| self.exceed(Limit::ScriptKeys, MAX_SCRIPT_KEY_BYTES))?;
        self.look_at_values(&names);
        Ok(())
    }

    /// Like `look_at`, for keys that cannot be remote.
    pub(super) fn look_at_values<'k>(&mut self, keys: impl IntoIterator<Item = &'k Bytes> + Clone) {
        self.look_at(keys.clone());
        let Some(originals) = self.source.originals_mut().filter(|it| it.has_remote_keys()) else { return };
        for key in keys {
            if originals.is_remote(key) {
                originals.require_copy(key);
                self.lacks_reply = true;
            }
        }
    }

    /// Executes a listing or a flush. All shards are locked, and the batch has no other program.
    pub(super) fn execute_on_all_keys(&mut self, step: Step) -> Reply {
        let Some(originals) = self.source.originals_mut() else { return self.execute_here(step) };
        let flushed = match &step {
            Step::Read(read) => {
                let Some(result) = originals.list(&self.steps, read) else {
                    // A placeholder would only make a scan repeat itself.
                    self.budget.exceed(Exceeded::Stopped);
                    return Reply::Nil;
                };
                self.charge_for(&result);
                return result.reply;
            }
            Step::Write(write) if let Some(database) = write.flushed_database() => Flush::Database(database),
            _ => Flush::All,
        };
        for key in self.looked_at.iter().filter(|key| flushed.deletes(key)) {
            originals.overwrite(key);
            self.sandbox.state.discard(key);
        }
        if !self.flushes.contains(&flushed) {
            self.flushes.push(flushed);
        }
        self.steps.push(step);
        Reply::OK
    }
}

/// A flush that a program has made. It also deletes the keys that are not loaded yet.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Flush {
    All,
    Database(Database),
}

impl Flush {
    pub(super) fn deletes(self, key: &[u8]) -> bool {
        match self {
            Flush::All => Database::of(key) != Database::SCRIPTS,
            Flush::Database(database) => Database::of(key) == database,
        }
    }
}
