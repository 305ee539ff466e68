//! Applies one feed's commands exactly once.
//!
//! Each transaction also stores the feed's position, and watches that and the plan. So after any
//! failure the position tells what was applied, and neither a second follower nor a delayed
//! transaction can apply anything again, or after the end.
//!
//! A command can fail inside a transaction that commits. If the replies are lost, the keys become
//! *unchecked*, and `finish` compares them.

use super::records::{self, Key, Plan, Position, Record, StreamPoint};
use super::rejected;
use super::target::{Executed, Target, select};
use super::translate::{failure_of, keys_of};
use crate::import::commands::Step;
use crate::limits::{MAX_MIGRATION_BATCH_BYTES, MAX_MIGRATION_BATCH_COMMANDS};
use console::terminal::exit::{Exit, Failure};
use proto::limits::{MAX_COMMAND_BYTES, MAX_TRANSACTION_COMMANDS};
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
}

pub(super) struct Writer {
    target: Target,
    feed: usize,
    round: u64,
    /// As stored.
    position: Position,
    queue: Vec<Entry>,
    queued_commands: usize,
    queued_bytes: usize,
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
        let (position, queue) = (Position::default(), Vec::new());
        let mut writer = Writer {
            target,
            feed,
            round,
            position,
            queue,
            queued_commands: 0,
            queued_bytes: 0,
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

    /// Records that the feed's keys are those of this replication ID at this point, or of none.
    pub(super) fn set_replid(&mut self, replid: Option<String>, point: StreamPoint) -> Result<(), Failure> {
        assert!(self.queue.is_empty(), "commands of another history are queued");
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
        self.queued_commands += step.len().max(1);
        self.queued_bytes += step.iter().flatten().map(|word| word.len() + size_of::<Bytes>()).sum::<usize>();
        self.queue.push(Entry { database, step, point, is_boundary: !self.is_in_transaction });
        let (mut commands, mut bytes) = (MAX_MIGRATION_BATCH_COMMANDS, MAX_MIGRATION_BATCH_BYTES);
        if self.is_in_transaction {
            (commands, bytes) = (commands + MAX_TRANSACTION_COMMANDS, bytes + MAX_COMMAND_BYTES);
        }
        if self.queued_commands >= commands || self.queued_bytes >= bytes { self.flush() } else { Ok(()) }
    }

    /// Whether a flush would change nothing.
    pub(super) fn is_settled(&self) -> bool {
        self.queue.is_empty() && self.position.confirmed == self.position.applied
    }

    /// Applies the queue, and confirms what was applied before.
    pub(super) fn flush(&mut self) -> Result<(), Failure> {
        let entries = std::mem::take(&mut self.queue);
        (self.queued_commands, self.queued_bytes) = (0, 0);
        self.apply(&entries)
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

    fn apply(&mut self, entries: &[Entry]) -> Result<(), Failure> {
        let (commands, mut next) = (with_databases(entries), self.position.clone());
        next.applied = entries.last().map_or(next.applied, |entry| entry.point);
        next.confirmed = if commands.is_empty() { next.applied } else { self.position.applied };
        next.writes += commands.iter().filter(|(_, words)| !may_be_expiry(words)).count() as u64;
        let (failed, why) = match self.commit(&commands, next)? {
            Executed::Done(replies) => {
                match commands.iter().zip(replies).find(|(_, reply)| is_failure(reply)) {
                    Some((command, Reply::Error(why))) => (command, why),
                    _ => return Ok(()),
                }
            }
            Executed::Unknown => {
                let keys: Vec<Key> =
                    commands.iter().flat_map(|(database, words)| keys_in(*database, words)).collect();
                return self.target.set_unchecked(&keys, true);
            }
            Executed::Rejected(why) if !why.starts_with("ERR") || commands.is_empty() => {
                return Err(not_applied(&why));
            }
            Executed::Rejected(_) if entries.len() > 1 => {
                let distance = |at: &usize| (!entries[at - 1].is_boundary, at.abs_diff(entries.len() / 2));
                let (first, second) = entries.split_at((1..entries.len()).min_by_key(distance).unwrap_or(1));
                return self.apply(first).and_then(|()| self.apply(second));
            }
            Executed::Rejected(why) => (&commands[commands.len() / 2], why),
        };
        Err(self.stop(&failure_of(failed.0.into(), &failed.1, &why)))
    }

    fn store(&mut self, next: Position) -> Result<(), Failure> {
        if let Executed::Rejected(why) = self.commit(&[], next)? { Err(not_applied(&why)) } else { Ok(()) }
    }

    /// `Unknown` means here that the commands were applied, and their replies lost.
    fn commit(&mut self, commands: &[(u8, Vec<Bytes>)], mut next: Position) -> Result<Executed, Failure> {
        let (migration, own) = (self.target.migration(), Record::Position(self.feed));
        next.transactions = self.position.transactions + 1;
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
                .execute(commands.iter().map(|(_, words)| words.clone()).chain(records).collect())?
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

/// The commands of a transaction, which begins and ends in database 0.
fn with_databases(entries: &[Entry]) -> Vec<(u8, Vec<Bytes>)> {
    let (mut commands, mut selected) = (Vec::with_capacity(entries.len()), 0);
    for Entry { database, step, .. } in entries.iter().filter(|entry| !entry.step.is_empty()) {
        if std::mem::replace(&mut selected, *database) != *database {
            commands.push((selected, select(selected)));
        }
        commands.extend(step.iter().map(|words| (selected, words.clone())));
    }
    commands.extend((selected != 0).then(|| (0, select(0))));
    commands
}

pub(super) fn keys_in(database: u8, words: &[Bytes]) -> impl Iterator<Item = Key> {
    keys_of(words).into_iter().map(move |name| Key { database, name: name.clone() })
}

fn may_be_expiry(words: &[Bytes]) -> bool {
    ["del", "unlink", "hdel", "select"].iter().any(|name| words[0].eq_ignore_ascii_case(name.as_bytes()))
}

/// Another feed may have deleted a library, and no reply is needed.
fn is_failure(reply: &Reply) -> bool {
    matches!(reply, Reply::Error(text) if text != "ERR Library not found" && !text.starts_with("ERR the command ran"))
}

fn not_applied(why: &str) -> Failure {
    let remedy = match why.starts_with("OOM") {
        true => "raise the memory limit of its nodes, or empty it with `quartet migrate abort` and FLUSHALL",
        false => "remove the cause",
    };
    let why = why.trim_end_matches('.');
    rejected(format!("the cluster rejected a write: {why}; {remedy}, and run `quartet migrate follow` again"))
}
