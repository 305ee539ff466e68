//! Applies one feed's commands exactly once.
//!
//! Each transaction also stores the feed's position, and watches that and the plan. So after any
//! failure the position tells what was applied, and neither a second follower nor a delayed
//! transaction can apply anything again, or after the end.
//!
//! A command can fail inside a transaction that commits. That marks its keys (`marks`). If the
//! replies are lost, the keys become *unchecked*, and `finish` compares them.

use super::marks::{Marks, UsedKeys};
use super::records::{self, Key, Plan, Position, Record, StreamPoint};
use super::rejected;
use super::target::{Executed, Target, select};
use super::translate::{failure_of, keys_of};
use crate::import::commands::Step;
use crate::limits::{MAX_MIGRATION_BATCH_BYTES, MAX_MIGRATION_BATCH_COMMANDS, MAX_MIGRATION_MARKED_KEYS};
use console::terminal::exit::{Exit, Failure};
use proto::commands::long_arguments::long_bytes;
use proto::limits::{MAX_COMMAND_BYTES, MAX_LARGE_VALUE_BYTES, MAX_TRANSACTION_COMMANDS};
use quartet_client::{Bytes, Reply};
use std::hash::{BuildHasher, RandomState};

/// A killed follower can have one transaction in flight. More changes show a running one.
const CLAIM_ATTEMPTS: usize = 3;

/// Commands that are never separated.
struct Entry {
    database: u8,
    step: Step,
    /// Where the stream resumes after them.
    point: StreamPoint,
    /// Whether no transaction of the source is open after them.
    is_boundary: bool,
    /// Whether it is one command of the stream, and not a part of a copy.
    is_streamed: bool,
}

pub(super) struct Writer {
    target: Target,
    feed: usize,
    round: u64,
    /// As stored.
    position: Position,
    /// The next transaction stores them.
    marks: Marks,
    queue: Vec<Entry>,
    queued_commands: usize,
    queued_bytes: usize,
    /// The part of those bytes that is in large values.
    queued_large_bytes: usize,
    is_in_transaction: bool,
}

/// The error for a follower whose plan is no longer in force.
pub(super) fn check_plan(plan: Option<Plan>, round: u64) -> Result<Plan, Failure> {
    match plan {
        None => Err(rejected("the migration was aborted")),
        Some(plan) if plan.is_aborted => Err(rejected(
            "the migration was aborted; if `quartet migrate abort` was interrupted, run it again",
        )),
        Some(plan) if plan.is_finished => Err(Failure::new(Exit::Done, "the migration is finished")),
        Some(plan) if plan.round != round => Err(taken_over()),
        Some(plan) => Ok(plan),
    }
}

fn taken_over() -> Failure {
    rejected("another `quartet migrate follow` is running, so this one ends")
}

impl Writer {
    /// Takes a feed over.
    pub(super) fn claim(target: Target, feed: usize, round: u64) -> Result<Writer, Failure> {
        let position = Position::default();
        let queue = Vec::new();
        let mut writer = Writer {
            target,
            feed,
            round,
            position,
            marks: Marks::default(),
            queue,
            queued_commands: 0,
            queued_bytes: 0,
            queued_large_bytes: 0,
            is_in_transaction: false,
        };
        let mut attempts = 1..CLAIM_ATTEMPTS;
        loop {
            writer.position = writer.target.position(feed)?;
            let kept =
                Some(writer.position.clone()).filter(|stored| stored.round == round).unwrap_or_default();
            if let Some(why) = &kept.stopped {
                return Err(records::stopped(why));
            }
            writer.marks = Marks::of(&kept);
            match writer.store(Position { round, owner: RandomState::new().hash_one(feed), ..kept }) {
                Err(_) if attempts.next().is_some() => {}
                claimed => return claimed.map(|()| writer),
            }
        }
    }

    pub(super) fn target(&mut self) -> &mut Target {
        &mut self.target
    }

    pub(super) fn position(&self) -> &Position {
        &self.position
    }

    pub(super) fn marks(&mut self) -> &mut Marks {
        &mut self.marks
    }

    /// Records that the feed's keys are those of this replication ID at this point, or of none.
    pub(super) fn set_replid(&mut self, replid: Option<String>, point: StreamPoint) -> Result<(), Failure> {
        assert!(self.queue.is_empty(), "commands of another history are queued");
        if replid.is_none() {
            self.marks = Marks::default();
        }
        self.store(Position { replid, applied: point, confirmed: point, ..self.position.clone() })
    }

    /// Records why the feed cannot continue, so that a restart does not skip the cause.
    pub(super) fn stop(&mut self, why: &str) -> Failure {
        let stored = self.store(Position { stopped: Some(why.to_owned()), ..self.position.clone() });
        stored.err().unwrap_or_else(|| records::stopped(why))
    }

    pub(super) fn is_in_transaction(&self) -> bool {
        self.is_in_transaction
    }

    /// Begins or ends a transaction of the source.
    pub(super) fn set_in_transaction(&mut self, is_open: bool) {
        self.is_in_transaction = is_open;
    }

    /// Queues commands, and applies the queue if it is full. A transaction of the source is divided
    /// only at the cluster's limits.
    pub(super) fn push(&mut self, database: u8, step: Step, point: StreamPoint) -> Result<(), Failure> {
        self.add(Entry { database, step, point, is_boundary: !self.is_in_transaction, is_streamed: false })
    }

    /// Queues a command of the stream, as `push` does. If it fails, its keys are repaired.
    pub(super) fn push_streamed(
        &mut self,
        database: u8,
        words: Vec<Bytes>,
        point: StreamPoint,
    ) -> Result<(), Failure> {
        self.add(Entry {
            database,
            step: vec![words],
            point,
            is_boundary: !self.is_in_transaction,
            is_streamed: true,
        })
    }

    fn add(&mut self, entry: Entry) -> Result<(), Failure> {
        self.queued_commands += entry.step.len().max(1);
        self.queued_bytes +=
            entry.step.iter().flatten().map(|word| word.len() + size_of::<Bytes>()).sum::<usize>();
        self.queued_large_bytes += entry.step.iter().map(|words| long_bytes(words)).sum::<usize>();
        self.queue.push(entry);
        let mut commands = MAX_MIGRATION_BATCH_COMMANDS;
        let mut bytes = MAX_MIGRATION_BATCH_BYTES;
        if self.is_in_transaction {
            commands += MAX_TRANSACTION_COMMANDS;
            bytes += MAX_COMMAND_BYTES + self.queued_large_bytes.min(MAX_LARGE_VALUE_BYTES);
        }
        if self.queued_commands >= commands || self.queued_bytes >= bytes { self.flush() } else { Ok(()) }
    }

    /// Whether a flush would change nothing.
    pub(super) fn is_settled(&self) -> bool {
        self.queue.is_empty()
            && self.position.confirmed == self.position.applied
            && self.position.marked == *self.marks.keys()
            && self.position.stale_slots == *self.marks.stale_slots()
    }

    /// Applies the queue, and confirms what was applied before.
    pub(super) fn flush(&mut self) -> Result<(), Failure> {
        let mut entries = std::mem::take(&mut self.queue);
        self.queued_commands = 0;
        self.queued_bytes = 0;
        self.queued_large_bytes = 0;
        self.apply(&mut entries)
    }

    /// After the stream has broken off: applies and confirms all but an incomplete transaction.
    pub(super) fn settle(&mut self) -> Result<(), Failure> {
        while self.queue.pop_if(|entry| !entry.is_boundary).is_some() {}
        self.is_in_transaction = false;
        while !self.is_settled() {
            self.flush()?;
        }
        Ok(())
    }

    fn apply(&mut self, entries: &mut [Entry]) -> Result<(), Failure> {
        for entry in entries.iter_mut().filter(|entry| entry.is_streamed) {
            entry.step.retain(|words| self.marks.admit(entry.database, words));
        }
        if self.marks.keys().len() > MAX_MIGRATION_MARKED_KEYS {
            self.marks = Marks::default();
            return Err(self.stop(&format!(
                "the cluster cannot run the commands of more than {MAX_MIGRATION_MARKED_KEYS} keys"
            )));
        }
        let commands = with_databases(entries);
        let mut next = self.position.clone();
        next.applied = entries.last().map_or(next.applied, |entry| entry.point);
        next.confirmed = if commands.is_empty() { next.applied } else { self.position.applied };
        for Sent { words, .. } in
            commands.iter().filter(|sent| !sent.words[0].eq_ignore_ascii_case(b"select"))
        {
            *if may_be_expiry(words) { &mut next.deletions } else { &mut next.writes } += 1;
        }
        match self.commit(&commands, next)? {
            Executed::Done(replies) => {
                // The commands after a failure may have read its keys.
                for (sent, reply) in commands.iter().zip(replies).skip_while(|(_, reply)| !is_failure(reply))
                {
                    match &reply {
                        Reply::Error(why) if is_failure(&reply) => self.mark_failed(sent, why)?,
                        _ if sent.is_streamed => drop(self.marks.admit(sent.database, &sent.words)),
                        _ => {}
                    }
                }
                Ok(())
            }
            Executed::Unknown => {
                let keys: Vec<Key> =
                    commands.iter().flat_map(|sent| keys_in(sent.database, &sent.words)).collect();
                self.target.set_unchecked(&keys, true)
            }
            Executed::Rejected(why) if !why.starts_with("ERR") || commands.is_empty() => {
                Err(not_applied(&why))
            }
            Executed::Rejected(_) if entries.len() > 1 => {
                let distance = |at: &usize| (!entries[at - 1].is_boundary, at.abs_diff(entries.len() / 2));
                let (first, second) =
                    entries.split_at_mut((1..entries.len()).min_by_key(distance).unwrap_or(1));
                self.apply(first).and_then(|()| self.apply(second))
            }
            Executed::Rejected(why) => {
                self.mark_failed(&commands[commands.len() / 2], &why)?;
                entries[0].step.clear();
                self.apply(entries)
            }
        }
    }

    /// Marks the keys of a command that has failed, or stops the feed if no repair can help.
    fn mark_failed(
        &mut self,
        Sent { database, words, is_streamed }: &Sent,
        why: &str,
    ) -> Result<(), Failure> {
        match UsedKeys::of(*database, words).filter(|used| *is_streamed && !used.written.is_empty()) {
            Some(used) => self.marks.add(used.written),
            None => return Err(self.stop(&failure_of((*database).into(), words, why))),
        }
        Ok(())
    }

    fn store(&mut self, next: Position) -> Result<(), Failure> {
        if let Executed::Rejected(why) = self.commit(&[], next)? { Err(not_applied(&why)) } else { Ok(()) }
    }

    /// `Unknown` means here that the commands were applied, and their replies lost.
    fn commit(&mut self, commands: &[Sent], mut next: Position) -> Result<Executed, Failure> {
        let migration = self.target.migration();
        let own = Record::Position(self.feed);
        next.transactions = self.position.transactions + 1;
        next.marked.clone_from(self.marks.keys());
        next.stale_slots.clone_from(self.marks.stale_slots());
        self.target.allow_for(commands.iter().map(|sent| long_bytes(&sent.words)).sum());
        let executed = loop {
            let stored = self.target.begin(&[Record::Plan, own], &[Record::Plan, own])?;
            let Some(plan) = self.plan_if_unapplied(&stored, &next).inspect_err(|_| self.target.discard())?
            else {
                self.target.discard();
                break Executed::Unknown;
            };
            let ends_following =
                next.stopped.is_some() || next.replid.is_none() && self.position.replid.is_some();
            let records = [own.set(migration, &next)]
                .into_iter()
                .chain(ends_following.then(|| Record::Plan.set(migration, &plan)));
            match self
                .target
                .execute(commands.iter().map(|sent| sent.words.clone()).chain(records).collect())?
            {
                Executed::Unknown => {}
                Executed::Rejected(why) => return Ok(Executed::Rejected(why)),
                done => break done,
            }
        };
        self.position = next;
        Ok(executed)
    }

    fn plan_if_unapplied(&self, stored: &[Reply], next: &Position) -> Result<Option<Plan>, Failure> {
        let plan = check_plan(records::parse(&stored[0])?, self.round)?;
        match records::parse::<Position>(&stored[1])?.unwrap_or_default() {
            position if position == self.position => Ok(Some(plan)),
            position if position == *next => Ok(None),
            _ => Err(taken_over()),
        }
    }
}

/// A command of a transaction.
struct Sent {
    database: u8,
    words: Vec<Bytes>,
    is_streamed: bool,
}

/// The commands of a transaction, which begins and ends in database 0.
fn with_databases(entries: &[Entry]) -> Vec<Sent> {
    let mut commands = Vec::with_capacity(entries.len());
    let mut selected = 0;
    let selection = |database| Sent { database, words: select(database), is_streamed: false };
    for &Entry { database, ref step, is_streamed, .. } in
        entries.iter().filter(|entry| !entry.step.is_empty())
    {
        if std::mem::replace(&mut selected, database) != database {
            commands.push(selection(database));
        }
        commands.extend(step.iter().map(|words| Sent { database, words: words.clone(), is_streamed }));
    }
    commands.extend((selected != 0).then(|| selection(0)));
    commands
}

pub(super) fn keys_in(database: u8, words: &[Bytes]) -> impl Iterator<Item = Key> {
    keys_of(words).into_iter().map(move |name| Key { database, name: name.clone() })
}

fn may_be_expiry(words: &[Bytes]) -> bool {
    ["del", "unlink", "hdel"].iter().any(|name| words[0].eq_ignore_ascii_case(name.as_bytes()))
}

/// Another feed may have deleted a library.
fn is_failure(reply: &Reply) -> bool {
    matches!(reply, Reply::Error(text) if text != "ERR Library not found")
}

fn not_applied(why: &str) -> Failure {
    let remedy = if why.starts_with("OOM") {
        "raise the memory limit of its nodes, or empty it with `quartet migrate abort` and FLUSHALL"
    } else {
        "remove the cause"
    };
    let why = why.trim_end_matches('.');
    rejected(format!("the cluster rejected a write: {why}; {remedy}, and run `quartet migrate follow` again"))
}
