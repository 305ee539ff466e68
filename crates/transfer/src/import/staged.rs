//! Builds a key that needs several requests under a temporary name, and then renames it.
//!
//! The temporary name is in the key's slot, so the rename is atomic and moves no data. It begins
//! with the key's name, so that a user's key patterns cover it.
//!
//! Each request renews a short expiry of the temporary key, which removes it if the import is
//! killed. A temporary key without an expiry was lost and begun again, for example by an eviction,
//! and is never renamed. A hash has an extra field meanwhile, because it would otherwise disappear
//! when all its fields so far have expired.

use super::keys::Key;
use super::target::{self, Written, denies, expire, key_position, word};
use crate::limits::MAX_IMPORT_PAUSE_MS;
use crate::parts::{Kind, quoted};
use proto::values::slots::slot_of;
use quartet_client::blocking::Client;
use quartet_client::core::{Access, Command};
use quartet_client::{Bytes, Error, ErrorKind, Reply};
use std::hash::{BuildHasher, RandomState};
use std::io::Write;

/// The approximate maximum size of one request, in bytes and in commands.
const REQUEST_BYTES: usize = 1024 * 1024;
const REQUEST_COMMANDS: usize = 1_024;
/// The bytes of a key's name that its temporary name repeats.
const PREFIX_BYTES: usize = 1_024;

/// A key under its temporary name.
pub(super) struct StagedKey {
    client: Client,
    key: Key,
    temporary: Bytes,
    keeps_existing: bool,
    /// Whether a request may have created the temporary key.
    has_begun: bool,
    uses_transactions: bool,
}

impl StagedKey {
    /// Returns `None` if the key exists and is to be kept.
    pub(super) fn begin(
        client: &Client,
        key: &Key,
        keeps_existing: bool,
    ) -> Result<Option<StagedKey>, Error> {
        let client = client.in_database(key.database);
        if keeps_existing {
            let exists = Command::new(vec![word("EXISTS"), key.name.clone()], 1, Access::Read)?;
            if client.perform(exists)?.truth()? {
                return Ok(None);
            }
        }
        Ok(Some(StagedKey {
            client,
            key: key.clone(),
            temporary: temporary_name(&key.name, RandomState::new().hash_one(&key.name)),
            keeps_existing,
            has_begun: false,
            uses_transactions: true,
        }))
    }

    /// Runs these commands for the key on the temporary key instead.
    pub(super) fn add(&mut self, commands: Vec<Vec<Bytes>>) -> Result<(), Error> {
        let mut request = Vec::new();
        let mut bytes = 0;
        for mut words in commands {
            let key_at = key_position(&words);
            words[key_at] = self.temporary.clone();
            bytes += words.iter().map(Bytes::len).sum::<usize>();
            request.push(words);
            if bytes >= REQUEST_BYTES || request.len() >= REQUEST_COMMANDS {
                self.extend(std::mem::take(&mut request))?;
                bytes = 0;
            }
        }
        if request.is_empty() { Ok(()) } else { self.extend(request) }
    }

    fn extend(&mut self, mut commands: Vec<Vec<Bytes>>) -> Result<(), Error> {
        let is_first = !std::mem::replace(&mut self.has_begun, true);
        if is_first {
            // Without a transaction, the expiry must follow the creation as closely as it can.
            commands.insert(1, self.renewal(None));
            if self.key.kind == Kind::Hash {
                commands.insert(2, self.command("HSET", [self.temporary.clone(), Bytes::new()]));
            }
        }
        let check_at = commands.len();
        commands.extend([self.renewal(Some("XX")), self.renewal(None)]);
        let replies = self.run(commands).map_err(|error| self.explain(error))?;
        first_error(&replies)?;
        if replies[check_at] == Reply::Int(0) { Err(lost()) } else { Ok(()) }
    }

    /// Gives the value its name and its expiry.
    pub(super) fn commit(&mut self) -> Result<Written, Error> {
        let mut commands = vec![self.renewal(Some("XX"))];
        if self.key.kind == Kind::Hash {
            commands.push(self.command("HDEL", [self.temporary.clone()]));
        }
        commands.push(match self.key.expires_at_ms {
            Some(at_ms) => expire(&self.temporary, at_ms),
            None => self.command("PERSIST", []),
        });
        let rename_at = commands.len();
        let rename = if self.keeps_existing { "RENAMENX" } else { "RENAME" };
        commands.push(self.command(rename, [self.key.name.clone()]));
        if self.keeps_existing {
            commands.push(self.command("DEL", []));
        }
        let replies = self.run(commands)?;
        let may_expire = self.key.kind == Kind::Hash || self.key.expires_at_ms.is_some();
        match &replies[rename_at] {
            _ if replies[0] == Reply::Int(0) => Err(lost()),
            Reply::Error(why) if why == "ERR no such key" && may_expire => Ok(Written::Expired),
            Reply::Int(0) => Ok(Written::Kept),
            _ => first_error(&replies).map(|()| Written::Whole),
        }
    }

    /// Deletes the temporary key. If that fails, it expires.
    pub(super) fn discard(self) {
        if self.has_begun {
            let _expires = target::write(&self.client, self.command("DEL", []));
        }
    }

    /// Runs commands as a transaction, or one by one if the user may not run one. A command that
    /// was rejected ends such a sequence, so that no key is renamed after an error.
    fn run(&mut self, commands: Vec<Vec<Bytes>>) -> Result<Vec<Reply>, Error> {
        if self.uses_transactions {
            match target::transaction(&self.client, &commands) {
                Err(error) if denies(&error, &["multi", "exec"]) => self.uses_transactions = false,
                replies => return replies,
            }
        }
        let write = |words| match target::write(&self.client, words) {
            Err(error) if error.message == "ERR no such key" => Ok(Reply::Error(error.message)),
            reply => reply,
        };
        commands.into_iter().map(write).collect()
    }

    /// The user may be allowed to write the key, but not its temporary name.
    fn explain(&self, mut error: Error) -> Error {
        if error.message.starts_with("NOPERM") && error.message.contains("key") {
            error.message += &format!(
                "; it is built as {}, which the user's key patterns must cover",
                quoted(&self.temporary)
            );
        }
        error
    }

    fn renewal(&self, condition: Option<&'static str>) -> Vec<Bytes> {
        let mut words = self.command("PEXPIRE", [MAX_IMPORT_PAUSE_MS.to_string().into()]);
        words.extend(condition.map(word));
        words
    }

    fn command<const N: usize>(&self, name: &'static str, arguments: [Bytes; N]) -> Vec<Bytes> {
        [word(name), self.temporary.clone()].into_iter().chain(arguments).collect()
    }
}

fn first_error(replies: &[Reply]) -> Result<(), Error> {
    match replies.iter().find(|reply| reply.is_error()) {
        Some(Reply::Error(why)) => Err(Error::new(ErrorKind::Refused, why.clone())),
        _ => Ok(()),
    }
}

fn lost() -> Error {
    let why = "its temporary key was deleted, evicted or had expired before it was complete; import it again";
    Error::new(ErrorKind::Refused, why)
}

/// A name in the key's slot. Unless the key has a hash tag, the last number selects the slot.
fn temporary_name(key: &[u8], random: u64) -> Bytes {
    let slot = slot_of(key);
    let mut name = key[..key.len().min(PREFIX_BYTES)].to_vec();
    name.extend(format!(":quartet-import:{random:016x}:").bytes());
    let stem = name.len();
    for number in 0_u64.. {
        name.truncate(stem);
        write!(name, "{number}").expect("writing to memory cannot fail");
        if slot_of(&name) == slot {
            break;
        }
    }
    name.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_temporary_name_has_the_slot_and_the_prefix_of_its_key() {
        let late_tag = format!("{}{{tag}}", "k".repeat(PREFIX_BYTES - 2));
        for key in ["", "app:jobs", "{tag}x", "a{}{b}", "open{", "}", &late_tag] {
            let name = temporary_name(key.as_bytes(), 7);
            assert_eq!(slot_of(&name), slot_of(key.as_bytes()), "{key}");
            assert!(name.starts_with(&key.as_bytes()[..key.len().min(PREFIX_BYTES)]));
        }
    }
}
