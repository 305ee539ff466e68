//! The keys that this coordinator's cross-shard scripts have just declared.
//!
//! A direct write of such a key outdates the sequencer's copy, and a whole batch must run and
//! prepare again. That is common: a script with one shared key and one key per user has both in the
//! same shard now and then. So a script that declares such a key goes to the sequencer too.
//!
//! Keys are recorded only while the sequencer completes requests. When it fails, scripts within one
//! shard return to the direct path.

use crate::limits::MAX_HOT_SCRIPT_KEYS;
use bytes::Bytes;
use proto::request::command::Command;
use proto::time::Mono;
use proto::values::database::Database;
use std::time::Duration;
use xxhash_rust::xxh3::xxh3_64;

/// How long a key stays hot, from the sequencer's last reply before its use.
const HOT_FOR: Duration = Duration::from_millis(100);

/// A direct-mapped table of key hashes. A collision only changes the path of a script.
#[derive(Debug, Default)]
pub(crate) struct HotKeys {
    /// Each hash with its expiry. Empty until the first key is recorded.
    entries: Vec<(u64, Mono)>,
    /// The expiry of the keys that are recorded now.
    until: Mono,
}

impl HotKeys {
    /// The sequencer has completed a request.
    pub(crate) fn sequencer_replied(&mut self, now: Mono) {
        self.until = now + HOT_FOR;
    }

    /// Records the keys of a command that needs the sequencer.
    pub(crate) fn record(&mut self, command: &Command, now: Mono) {
        if now >= self.until {
            return;
        }
        for (index, hash) in declared_keys(command) {
            self.entries.resize(MAX_HOT_SCRIPT_KEYS, Default::default());
            self.entries[index] = (hash, self.until);
        }
    }

    /// Whether the command is a script that declares a hot key.
    pub(crate) fn are_used_by(&self, command: &Command, now: Mono) -> bool {
        now < self.until
            && declared_keys(command).any(|(index, hash)| {
                self.entries.get(index).is_some_and(|&(known, until)| known == hash && now < until)
            })
    }
}

/// The table index and the hash of each key that a script of database 0 declares.
fn declared_keys(command: &Command) -> impl Iterator<Item = (usize, u64)> {
    let keys: &[Bytes] = match command {
        Command::Script(script) if script.database == Database::MAIN => &script.keys,
        _ => &[],
    };
    keys.iter().map(|key| xxh3_64(key)).map(|hash| (hash as usize % MAX_HOT_SCRIPT_KEYS, hash))
}
