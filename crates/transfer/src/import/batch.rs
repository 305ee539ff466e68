//! Writes several whole keys of one shard with one request, which has a request ID.
//!
//! A transaction replaces keys. A script writes only those that are absent, because a transaction
//! has no conditions.
//!
//! Invariant: a key is written completely or not at all. A transaction continues after an error, so
//! it gets only commands that cannot fail. The script deletes a key again whose command has failed.

use super::keys::Key;
use super::target::{Written, expire, word};
use crate::limits::{MAX_IMPORT_BATCH_BYTES, MAX_IMPORT_BATCH_COMMANDS, MAX_IMPORT_WHOLE_KEY_BYTES};
use crate::parts::Kind;
use proto::hlc::Timestamp;
use proto::ops::Step;
use proto::values::slots::slot_of;
use quartet_client::blocking::Client;
use quartet_client::core::{Access, Command};
use quartet_client::{Bytes, Error, ErrorKind, Reply};
use storage::state::ShardState;

/// The commands of one key in a batch.
const MAX_KEY_COMMANDS: usize = 8_192;
/// The words of a command that Lua's `unpack` can return.
const MAX_SCRIPT_WORDS: usize = 7_000;
/// `ARGV` has the commands of each key, after their total number of words. Each command is preceded
/// by its own number. The result for a key is 0 if it was written, 1 if it exists, or an error.
const WRITE_IF_ABSENT: &str = "local at, results = 1, {}
for n, key in ipairs(KEYS) do
  local stop = at + ARGV[at]
  at = at + 1
  results[n] = redis.call('EXISTS', key)
  while results[n] == 0 and at <= stop do
    local last = at + ARGV[at]
    local reply = redis.pcall(unpack(ARGV, at + 1, last))
    if type(reply) == 'table' and reply.err then
      redis.call('DEL', key)
      results[n] = reply.err
    end
    at = last + 1
  end
  at = stop + 1
end
return results";

/// A key with the commands that build its value from nothing.
pub(super) struct WholeKey {
    pub(super) key: Key,
    pub(super) commands: Vec<Vec<Bytes>>,
}

impl WholeKey {
    fn bytes(&self) -> usize {
        self.commands.iter().flatten().map(Bytes::len).sum()
    }

    /// Whether one `SET` writes it.
    pub(super) fn is_plain_string(&self) -> bool {
        self.key.kind == Kind::String && self.commands.len() == 1
    }

    /// Whether a batch can write it atomically.
    pub(super) fn fits_batch(&self, keeps_existing: bool) -> bool {
        if self.commands.len() > MAX_KEY_COMMANDS || self.bytes() > MAX_IMPORT_WHOLE_KEY_BYTES {
            return false;
        }
        if keeps_existing {
            return self.commands.iter().all(|words| words.len() <= MAX_SCRIPT_WORDS);
        }
        // Only the commands of streams and long strings depend on the ones before them.
        !matches!(self.key.kind, Kind::Stream | Kind::String)
            || self.is_plain_string()
            || self.succeeds_here()
    }

    /// Runs its commands on an empty state in this process.
    fn succeeds_here(&self) -> bool {
        let mut state = ShardState::new(slot_of(&self.key.name), 1);
        self.commands.iter().all(|words| {
            let Ok(command) = proto::commands::parse_with_any_elements(words) else { return false };
            let Some(Step::Write(write)) = command.into_step() else { return false };
            !datatypes::apply(&mut state, Timestamp(1), &write).reply.is_error()
        })
    }

    /// Its commands, and the one that sets its expiry.
    pub(super) fn with_expiry(&self) -> Vec<Vec<Bytes>> {
        let mut commands = self.commands.clone();
        match self.key.expires_at_ms {
            Some(at_ms) if self.is_plain_string() => {
                commands[0].extend([word("PXAT"), at_ms.to_string().into()])
            }
            Some(at_ms) => commands.push(expire(&self.key.name, at_ms)),
            None => {}
        }
        commands
    }
}

/// The keys of one request.
#[derive(Default)]
pub(super) struct Batch {
    keys: Vec<WholeKey>,
    commands: usize,
    bytes: usize,
}

impl Batch {
    pub(super) fn add(&mut self, key: WholeKey) {
        self.commands += key.commands.len();
        self.bytes += key.bytes();
        self.keys.push(key);
    }

    pub(super) fn is_full(&self) -> bool {
        self.commands >= MAX_IMPORT_BATCH_COMMANDS || self.bytes >= MAX_IMPORT_BATCH_BYTES
    }

    pub(super) fn take(&mut self) -> Vec<WholeKey> {
        std::mem::take(self).keys
    }
}

/// The result for each key of a batch. After an outer error, no key was written, unless the outcome
/// is unknown.
type Results = Result<Vec<Result<Written, Error>>, Error>;

/// Writes these keys, whether or not they exist.
pub(super) fn replace(client: &Client, keys: &[WholeKey]) -> Results {
    let mut commands = Vec::new();
    let mut ends = Vec::new();
    for whole in keys {
        if whole.key.kind != Kind::String {
            commands.push(vec![word("DEL"), whole.key.name.clone()]);
        }
        commands.extend(whole.with_expiry());
        ends.push(commands.len());
    }
    let replies = super::target::transaction(client, &commands)?;
    let mut start = 0;
    let result = |end: usize| {
        for reply in &replies[std::mem::replace(&mut start, end)..end] {
            if let Reply::Error(why) = reply {
                return Err(Error::new(ErrorKind::Refused, format!("{why}; the key may be incomplete")));
            }
        }
        Ok(Written::Whole)
    };
    Ok(ends.into_iter().map(result).collect())
}

/// Writes those of these keys that do not exist.
pub(super) fn add_absent(client: &Client, keys: &[WholeKey]) -> Results {
    let number = |count: usize| Bytes::from(count.to_string());
    let mut words = vec![word("EVAL"), word(WRITE_IF_ABSENT), number(keys.len())];
    words.extend(keys.iter().map(|whole| whole.key.name.clone()));
    for whole in keys {
        let commands = whole.with_expiry();
        words.push(number(commands.iter().map(|command| command.len() + 1).sum()));
        for command in commands {
            words.push(number(command.len()));
            words.extend(command);
        }
    }
    let result = |reply| match reply {
        Reply::Int(0) => Ok(Written::Whole),
        Reply::Int(_) => Ok(Written::Kept),
        Reply::Bulk(why) => Err(Error::new(ErrorKind::Refused, String::from_utf8_lossy(&why))),
        other => Err(Error::new(ErrorKind::Unknown, format!("unexpected reply {other:?}"))),
    };
    match client.perform(Command::new(words, 3, Access::Numbered)?)?.reply {
        Reply::Array(replies) if replies.len() == keys.len() => Ok(replies.into_iter().map(result).collect()),
        other => Err(Error::new(ErrorKind::Unknown, format!("unexpected reply {other:?}"))),
    }
}
