//! Writes the keys of one thread of an import, each atomically, and counts the outcomes.
//!
//! Small keys wait in a `batch` for their shard. A batch that is rejected is divided, until the key
//! that is the cause is alone. A key that no batch can write is one `SET`, or else `staged`.
//!
//! Only an error that ends the import is returned. Others are reported with their key.

use super::batch::{self, Batch, WholeKey};
use super::commands;
use super::item::Subject;
use super::keys::{Job, Key};
use super::report::Report;
use super::staged::StagedKey;
use super::target::{self, Written, denies, is_fatal, word};
use crate::parts::Content;
use proto::limits::{MAX_KEY_BYTES, MAX_LARGE_VALUE_BYTES};
use quartet_client::blocking::Client;
use quartet_client::{Bytes, Error, ErrorKind, Reply};
use std::collections::BTreeMap;

pub(super) struct Lane {
    client: Client,
    keeps_existing: bool,
    /// Until the user turns out to lack the permission for them.
    uses_batches: bool,
    /// By database and group.
    batches: BTreeMap<(u8, usize), Batch>,
    large: LargeKey,
    report: Report,
}

/// The key that arrives part by part.
enum LargeKey {
    None,
    Staged(Box<StagedKey>),
    /// It has its outcome already, so its remaining parts are ignored.
    Skipped,
}

impl Lane {
    pub(super) fn new(client: Client, keeps_existing: bool) -> Lane {
        Lane {
            client,
            keeps_existing,
            uses_batches: true,
            batches: BTreeMap::new(),
            large: LargeKey::None,
            report: Report::default(),
        }
    }

    /// Does a job, or adds it to a batch. The keys of a database with one `group` are in one shard.
    pub(super) fn take(&mut self, key: Key, job: Job, group: usize) -> Result<(), Error> {
        match job {
            Job::Whole(contents) => self.take_whole(key, contents, group),
            Job::Part(content) => {
                // An earlier value of the same key may still wait.
                self.flush()?;
                let outcome = self.add_part(&key, content).transpose();
                outcome.map_or(Ok(()), |outcome| self.end_large(&key, outcome, LargeKey::Skipped))
            }
            Job::Commit if let LargeKey::Staged(staged) = &mut self.large => {
                let outcome = staged.commit();
                self.end_large(&key, outcome, LargeKey::None)
            }
            Job::Commit | Job::Abandon => {
                self.discard_large();
                Ok(())
            }
        }
    }

    /// Writes the batches that wait.
    pub(super) fn flush(&mut self) -> Result<(), Error> {
        while let Some((_, mut batch)) = self.batches.pop_first() {
            self.write_batch(batch.take())?;
        }
        Ok(())
    }

    pub(super) fn end(mut self) -> Report {
        self.discard_large();
        self.report
    }

    fn take_whole(&mut self, key: Key, contents: Vec<Content>, group: usize) -> Result<(), Error> {
        let mut commands = Vec::new();
        for content in contents {
            match self.commands_of(&key, content, commands.is_empty()) {
                Ok(more) => commands.extend(more),
                Err(error) => return self.count(&key, Err(error)),
            }
        }
        // All its elements were too long, which has been reported.
        if commands.is_empty() {
            return Ok(());
        }
        let whole = WholeKey { key, commands };
        if !self.uses_batches || !whole.fits_batch(self.keeps_existing) {
            self.flush()?;
            return self.write_alone(whole);
        }
        let batch = self.batches.entry((whole.key.database, group)).or_default();
        batch.add(whole);
        if !batch.is_full() {
            return Ok(());
        }
        let keys = batch.take();
        self.write_batch(keys)
    }

    fn write_batch(&mut self, mut keys: Vec<WholeKey>) -> Result<(), Error> {
        let Some(first) = keys.first() else { return Ok(()) };
        if self.uses_batches {
            let client = self.client.in_database(first.key.database);
            let write = if self.keeps_existing { batch::add_absent } else { batch::replace };
            match write(&client, &keys) {
                Ok(results) => {
                    return keys.iter().zip(results).try_for_each(|(it, result)| self.count(&it.key, result));
                }
                Err(error) if is_fatal(&error) => return Err(error),
                Err(error) if denies(&error, &["multi", "exec", "eval"]) => self.uses_batches = false,
                Err(_) if keys.len() > 1 => {
                    let second_half = keys.split_off(keys.len() / 2);
                    self.write_batch(keys)?;
                    return self.write_batch(second_half);
                }
                Err(_) => {}
            }
        }
        keys.into_iter().try_for_each(|whole| self.write_alone(whole))
    }

    fn write_alone(&mut self, whole: WholeKey) -> Result<(), Error> {
        if whole.is_plain_string() {
            let mut set = whole.with_expiry().remove(0);
            if self.keeps_existing {
                set.push(word("NX"));
            }
            let reply = target::write(&self.client.in_database(whole.key.database), set);
            let outcome = reply.map(|reply| if reply == Reply::Nil { Written::Kept } else { Written::Whole });
            return self.count(&whole.key, outcome);
        }
        let outcome = self.stage(&whole.key, whole.commands).and_then(|outcome| match &mut self.large {
            LargeKey::Staged(staged) => staged.commit(),
            _ => Ok(outcome.expect("a key that is not staged has its outcome")),
        });
        self.end_large(&whole.key, outcome, LargeKey::None)
    }

    /// Returns the key's outcome if it needs no further parts.
    fn add_part(&mut self, key: &Key, content: Content) -> Result<Option<Written>, Error> {
        if matches!(self.large, LargeKey::Skipped) {
            return Ok(None);
        }
        let commands = self.commands_of(key, content, matches!(self.large, LargeKey::None))?;
        if commands.is_empty() { Ok(None) } else { self.stage(key, commands) }
    }

    /// Runs commands on the temporary key. Returns the key's outcome if it needs no further parts.
    fn stage(&mut self, key: &Key, commands: Vec<Vec<Bytes>>) -> Result<Option<Written>, Error> {
        if matches!(self.large, LargeKey::None) {
            match StagedKey::begin(&self.client, key, self.keeps_existing)? {
                Some(staged) => self.large = LargeKey::Staged(Box::new(staged)),
                None => return Ok(Some(Written::Kept)),
            }
        }
        if let LargeKey::Staged(staged) = &mut self.large {
            staged.add(commands)?;
        }
        Ok(None)
    }

    fn end_large(&mut self, key: &Key, outcome: Result<Written, Error>, next: LargeKey) -> Result<(), Error> {
        if outcome.is_err() {
            self.discard_large();
        }
        self.large = next;
        self.count(key, outcome)
    }

    fn discard_large(&mut self) {
        if let LargeKey::Staged(staged) = std::mem::replace(&mut self.large, LargeKey::None) {
            staged.discard();
        }
    }

    fn count(&mut self, key: &Key, outcome: Result<Written, Error>) -> Result<(), Error> {
        match outcome {
            Ok(Written::Whole) => self.report.imported += 1,
            Ok(Written::Kept) => self.report.kept += 1,
            Ok(Written::Expired) => self.report.expired += 1,
            Err(error) if is_fatal(&error) => return Err(error),
            Err(error) => self.report.add(subject(key).issue(error.kind.into(), &error.message)),
        }
        Ok(())
    }

    /// The commands that write a part. Elements that cannot be stored are reported and left out.
    fn commands_of(&mut self, key: &Key, content: Content, is_first: bool) -> Result<Vec<Vec<Bytes>>, Error> {
        let rejected = |why: String| Err(Error::new(ErrorKind::Refused, why));
        if key.name.len() > MAX_KEY_BYTES {
            return rejected(format!("the key has {} bytes (the limit is {MAX_KEY_BYTES})", key.name.len()));
        }
        if commands::has_long_name(&content) {
            return rejected(format!("the name of a group or consumer is longer than {MAX_KEY_BYTES} bytes"));
        }
        if let Content::String(value) = &content
            && value.len() > MAX_LARGE_VALUE_BYTES
        {
            let bytes = value.len();
            return rejected(format!("the value has {bytes} bytes (the limit is {MAX_LARGE_VALUE_BYTES})"));
        }
        let kind = content.kind();
        let (steps, too_long) = commands::of(&key.name, content, is_first);
        if too_long > 0 {
            self.report.add(subject(key).too_long(kind, too_long));
        }
        Ok(steps.into_iter().flatten().collect())
    }
}

fn subject(key: &Key) -> Subject<'_> {
    Subject { line: key.line, database: key.database.into(), key: &key.name }
}
