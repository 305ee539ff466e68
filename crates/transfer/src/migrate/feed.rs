//! Follows one primary: copies its data if necessary, applies its commands, and reconnects.

use super::marks::UsedKeys;
use super::records::{Key, Plan, StreamPoint};
use super::repair::{Reading, Repairs};
use super::resharding::Listing;
use super::source::{Info, Source, items};
use super::spool::Spool;
use super::stream::{self, Start};
use super::target::DATABASES;
use super::translate::{Action, Filter, failure_of, selectable};
use super::writer::{Writer, keys_in};
use super::{link, rejected, rounding, unreachable};
use crate::import::collector::KeyInfo;
use crate::import::connection::Connection;
use crate::import::item::{ImportItem, Sink, Subject};
use crate::import::stream_order::StreamOrder;
use crate::import::{commands, rdb};
use crate::limits::MAX_MIGRATION_COPIES;
use crate::parts::{Kind, Part, words};
use console::terminal::exit::{Exit, Failure};
use console::terminal::output;
use quartet_client::{Bytes, Reply};
use std::io::BufReader;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The least time between transactions that are not full. Each costs every shard two entries.
const BATCH_INTERVAL: Duration = Duration::from_millis(40);
const RECONNECT_INTERVAL: Duration = Duration::from_millis(250);
const BUFFER_BYTES: usize = 64 * 1024;

type Input = BufReader<Spool>;

/// What a feed shares with the thread that reports on it.
#[derive(Clone, Default)]
pub(super) struct Observed(Arc<Mutex<Observations>>);

#[derive(Default)]
pub(super) struct Observations {
    /// The primary, and the spool of the link to it.
    pub(super) link: Option<(String, Spool)>,
    /// Why the last link has ended, until there is a new one.
    pub(super) outage: Option<String>,
    /// The replication ID, once the copy is complete.
    pub(super) replid: Option<String>,
    pub(super) applied: u64,
    pub(super) copied_keys: u64,
    /// The copies since the feed was last seen to have caught up.
    pub(super) copies: u32,
    /// The numbers of marked keys and of stale slots.
    pub(super) unrepaired: (usize, usize),
    /// Set when another plan replaces that of the feed, which must then end.
    is_retired: bool,
}

impl Observed {
    pub(super) fn lock(&self) -> MutexGuard<'_, Observations> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Makes the feed end, once it has applied what it has received.
    pub(super) fn retire(&self) {
        let mut observed = self.lock();
        observed.is_retired = true;
        if let Some((_, spool)) = &observed.link {
            spool.close("the plan has changed");
        }
    }
}

pub(super) struct Feed<'a> {
    pub(super) plan: &'a Plan,
    pub(super) number: usize,
    pub(super) source: Source,
    pub(super) writer: Writer,
    pub(super) observed: Observed,
    pub(super) spool_bytes: u64,
    pub(super) psync: String,
    /// Whether its latest server rounds the numbers of documents (`rounding`).
    pub(super) rounds_numbers: bool,
}

impl<'a> Feed<'a> {
    /// Runs until the migration ends or cannot continue.
    pub(super) fn run(mut self) -> Failure {
        loop {
            let Err(failure) = self.connect().and_then(|input| self.read(input));
            if let Some((_, spool)) = self.observed.lock().link.take() {
                spool.close("");
            }
            if failure.exit != Exit::Unreachable || self.observed.lock().is_retired {
                return failure;
            }
            self.observed.lock().outage = failure.message;
            std::thread::sleep(RECONNECT_INTERVAL);
        }
    }

    fn filter(&self) -> Filter<'a> {
        Filter::new(&self.plan.skip, self.plan.feeds[self.number].as_ref()).with_rounding(self.rounds_numbers)
    }

    fn connect(&mut self) -> Result<Input, Failure> {
        let at = self.source.primaries_of(self.plan)?.swap_remove(self.number);
        let mut server = self.source.connect(&at)?;
        let position = self.writer.position();
        let (replid, offset) = match &position.replid {
            Some(id) if Info::of(&mut server, "replication")?.continues(position) => {
                (id.clone(), (position.confirmed.offset + 1).to_string())
            }
            _ => ("?".to_owned(), "-1".to_owned()),
        };
        self.rounds_numbers = Info::of(&mut server, "server")?.is_at_least(rounding::FIRST_VERSION);
        // All are optional. Valkey sends field expiries only to a replica of version 9.
        for line in
            ["CLIENT SETNAME quartet-migrate", "REPLCONF capa eof capa psync2", "REPLCONF version 9.0.0"]
        {
            server.send(line.split(' ').map(Bytes::from).collect())?;
        }
        let spool = Spool::new(self.spool_bytes)
            .map_err(|error| rejected(format!("cannot create the spool in TMPDIR: {error}")))?;
        self.observed.lock().applied = 0;
        self.observed.lock().link = Some((at, spool.clone()));
        link::start(server.into_stream(), [self.psync.clone(), replid, offset], spool.clone());
        Ok(BufReader::with_capacity(BUFFER_BYTES, spool))
    }

    fn read(&mut self, mut input: Input) -> Result<std::convert::Infallible, Failure> {
        let start = stream::start(&mut input)?;
        let outage = self.observed.lock().outage.take().unwrap_or_default();
        let (replid, mut point) = match (start, self.writer.position().replid.clone()) {
            (Start::Copy { replid, offset }, _) => {
                (replid, StreamPoint { offset, database: self.copy(&mut input, &outage)? })
            }
            (Start::Continue { replid }, Some(known)) => {
                (replid.unwrap_or(known), self.skip_applied(&mut input)?)
            }
            (Start::Continue { .. }, None) => return Err(rejected("the source has not sent its data")),
        };
        self.writer.set_replid(Some(replid.clone()), point)?;
        self.observed.lock().replid = Some(replid.clone());
        let mut due = Instant::now();
        let mut repairs = Repairs::default();
        let mut listing = None;
        loop {
            self.observe_position();
            let has_marks = !self.writer.marks().is_empty();
            let is_between = (has_marks || !self.writer.is_settled()) && !self.writer.is_in_transaction();
            if has_marks && is_between {
                let repaired = if listing.is_some() || self.writer.marks().keys().is_empty() {
                    self.list_stale_slots(&mut listing, &replid, point)
                } else {
                    self.repair(&mut repairs, &replid, point)
                };
                repaired.or_else(|failure| self.writer.settle().and(Err(failure)))?;
            }
            let wait = due.saturating_duration_since(Instant::now());
            if is_between && input.buffer().is_empty() && !input.get_ref().is_readable(wait) {
                due = Instant::now() + BATCH_INTERVAL;
                if !self.writer.is_settled() {
                    self.writer.flush()?;
                }
                continue;
            }
            let before = point;
            match self.next_action(&mut input, &mut point) {
                Ok(Ok(action)) => {
                    self.apply(action, before, point).or_else(|failure| self.settle_after(failure))?
                }
                Ok(Err(why)) => return self.writer.settle().and_then(|()| Err(self.writer.stop(&why))),
                Err(failure) => return self.writer.settle().and(Err(failure)),
            }
        }
    }

    fn observe_position(&self) {
        let mut observed = self.observed.lock();
        let position = self.writer.position();
        observed.applied = position.applied.offset;
        observed.unrepaired = (position.marked.len(), position.stale_slots.len());
    }

    /// Lists some stale slots, and marks their keys once the stream has reached that listing.
    fn list_stale_slots(
        &mut self,
        listing: &mut Option<Listing>,
        replid: &str,
        point: StreamPoint,
    ) -> Result<(), Failure> {
        if listing.is_none() {
            *listing = Some(Listing::read(self.server()?, replid, self.writer.marks().stale_slots())?);
        }
        let Some(listing) = listing.take_if(|listing| listing.offset <= point.offset) else { return Ok(()) };
        self.writer.flush()?;
        let Some(keys) = listing.keys_of_both_sides(self.writer.target())? else {
            self.writer.set_replid(None, StreamPoint::default())?;
            return Err(unreachable("the slots that have moved need a copy of their whole primary"));
        };
        self.writer.marks().add(keys);
        self.writer.marks().set_stale(&listing.slots, false);
        Ok(())
    }

    /// Empties the queue if the feed will connect again after this failure.
    fn settle_after(&mut self, failure: Failure) -> Result<(), Failure> {
        if failure.exit == Exit::Unreachable { self.writer.settle().and(Err(failure)) } else { Err(failure) }
    }

    /// Reads the marked keys if that is due, and replaces those whose readings the stream has
    /// reached.
    fn repair(&mut self, repairs: &mut Repairs, replid: &str, point: StreamPoint) -> Result<(), Failure> {
        if repairs.may_read() {
            let server = self.server()?;
            let is_cluster = self.filter().slots.is_some();
            repairs.read(server, replid, self.writer.marks().begin_read(), is_cluster)?;
        }
        if !repairs.is_due(point.offset) {
            return Ok(());
        }
        // The queued commands may still mark keys.
        self.writer.flush()?;
        let mut replaced = Vec::new();
        while let Some(Reading { key, payload, expires_at_ms, .. }) = repairs.take_due(point.offset) {
            if !self.writer.marks().may_replace(&key) {
                continue;
            }
            self.writer.push(key.database, vec![words(&[b"DEL", &key.name])], point)?;
            if let Some(payload) = payload
                && !self.filter().skips(&key.name)
            {
                let owner = KeyInfo { database: key.database.into(), key: key.name.clone(), expires_at_ms };
                self.load(point, |sink| rdb::read_payload(&payload, owner, sink))?;
            }
            replaced.push(key);
        }
        self.writer.flush()?;
        for key in &replaced {
            self.writer.marks().remove(key);
        }
        Ok(())
    }

    /// A new connection to the server that the feed follows.
    fn server(&self) -> Result<Connection, Failure> {
        let at = self.observed.lock().link.as_ref().map(|(at, _)| at.clone());
        self.source.connect(&at.ok_or_else(|| unreachable("the link has ended"))?)
    }

    /// Marks the keys that a command writes. The source names those of a command that Quartet
    /// lacks.
    fn mark(&mut self, database: u8, command: Vec<Bytes>) -> Result<(), Failure> {
        let keys = match UsedKeys::of(database, &command) {
            Some(used) => used.written,
            None => {
                let names =
                    self.server()?.send([words(&[b"COMMAND", b"GETKEYS"]), command.clone()].concat())?;
                let key =
                    |name| if let Reply::Bulk(name) = name { Some(Key { database, name }) } else { None };
                items(names).into_iter().filter_map(key).collect()
            }
        };
        if keys.is_empty() || keys.iter().any(|key| key.database >= DATABASES) {
            self.writer.settle()?;
            return Err(self.writer.stop(&failure_of(database.into(), &command, "Quartet cannot run it")));
        }
        let filter = self.filter();
        self.writer.marks().add(keys.into_iter().filter(|key| filter.owns(&key.name)));
        Ok(())
    }

    /// Reads a command, and moves the point past it.
    fn next_action(
        &self,
        input: &mut Input,
        point: &mut StreamPoint,
    ) -> Result<Result<Action, String>, Failure> {
        let command = stream::command(input)?;
        point.offset += command.bytes;
        let action = self.filter().translate(point.database, command);
        if let Ok(Action::Select(database)) = action {
            point.database = database;
        }
        Ok(action)
    }

    /// Reads the commands whose replies an earlier follower may not have seen.
    fn skip_applied(&mut self, input: &mut Input) -> Result<StreamPoint, Failure> {
        let mut point = self.writer.position().confirmed;
        let mut keys = Vec::new();
        while point.offset < self.writer.position().applied.offset {
            if let Ok(action) = self.next_action(input, &mut point)? {
                add_keys(action, &mut keys);
            }
        }
        if point != self.writer.position().applied {
            return Err(self.writer.stop("the source's replication stream has changed"));
        }
        self.writer.target().set_unchecked(&keys, true).map(|()| point)
    }

    /// An action of several commands is repeatable, and they keep the point `before` it.
    fn apply(&mut self, action: Action, before: StreamPoint, after: StreamPoint) -> Result<(), Failure> {
        match action {
            Action::Run(database, words) => return self.writer.push_streamed(database, words, after),
            Action::Parts(parts) => {
                parts.into_iter().try_for_each(|part| self.apply(part, before, before))?
            }
            Action::Repair(database, words) => self.mark(database, words)?,
            Action::Nothing | Action::Select(_) => {}
            Action::Transaction(is_open) => self.writer.set_in_transaction(is_open),
            Action::Flush(database) => self.delete_keys(database, before)?,
            Action::Drop(slots) => self.writer.marks().set_stale(&slots, true),
            Action::Restore(owner, payload) => {
                self.writer.push(owner.database as u8, vec![words(&[b"DEL", &owner.key])], before)?;
                self.load(before, |sink| rdb::read_payload(&payload, owner, sink))?;
            }
        }
        self.writer.push(0, Vec::new(), after)
    }

    /// Replaces the feed's keys by those of the RDB file. Returns the database of the next command.
    fn copy(&mut self, input: &mut Input, outage: &str) -> Result<u64, Failure> {
        let mut observed = self.observed.lock();
        observed.replid = None;
        observed.copied_keys = 0;
        observed.copies += 1;
        if observed.copies >= MAX_MIGRATION_COPIES {
            return Err(rejected(format!(
                "the source needs a full copy for the third time in a row, because the link keeps breaking: {outage}; raise --spool-size, or the source's repl-backlog-size and client-output-buffer-limit for replicas"
            )));
        }
        drop(observed);
        let is_first = self.plan.round == 1 && self.writer.position().transactions == 1;
        if self.writer.position().replid.is_some() {
            output::eprint(format_args!(
                "the source has restarted, or its backlog has moved on; replacing the copy with the data that it has now"
            ));
        }
        self.writer.set_replid(None, StreamPoint::default())?;
        if !is_first {
            self.delete_keys(None, StreamPoint::default())?;
            // The primaries of a cluster share their libraries.
            if self.plan.feeds.len() == 1 {
                self.writer.push(0, vec![words(&[b"FUNCTION", b"FLUSH"])], StreamPoint::default())?;
            }
        }
        match (
            self.load(StreamPoint::default(), |sink| stream::snapshot(input, sink)),
            input.get_ref().exhausted(),
        ) {
            // The reader of the file cannot tell a broken link from a damaged file.
            (Err(Failure { exit: Exit::BadInput | Exit::Unreachable, .. }), Some(cause)) => {
                self.writer.settle().and(Err(unreachable(cause)))
            }
            (loaded, _) => loaded.and_then(|database| self.writer.settle().map(|()| database)),
        }
    }

    fn delete_keys(&mut self, only: Option<u8>, point: StreamPoint) -> Result<(), Failure> {
        let filter = self.filter();
        if filter.slots.is_none() {
            let flush = if only.is_some() { "FLUSHDB" } else { "FLUSHALL" };
            return self.writer.push(only.unwrap_or(0), vec![vec![flush.into()]], point);
        }
        self.writer.flush()?;
        for database in (0..DATABASES).filter(|database| only.is_none_or(|only| only == *database)) {
            let mut cursor = None;
            loop {
                for key in self
                    .writer
                    .target()
                    .scan(database, &mut cursor)?
                    .into_iter()
                    .filter(|key| filter.owns(key))
                {
                    self.writer.push(database, vec![vec!["DEL".into(), key]], point)?;
                }
                if cursor.is_none() {
                    break;
                }
            }
        }
        Ok(())
    }

    /// Writes the keys and libraries that `read` produces. The keys must be absent.
    fn load<T>(
        &mut self,
        point: StreamPoint,
        read: impl FnOnce(&mut Sink<'_>) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let mut order = StreamOrder::default();
        let filter = self.filter();
        let result = read(&mut |item| match item {
            ImportItem::Part(part) if filter.skips(&part.key) || !filter.owns(&part.key) => Ok(()),
            ImportItem::Part(part) => order.add(part, &mut |part| self.write(part, point)),
            ImportItem::Library(source) => {
                self.writer.push(0, vec![words(&[b"FUNCTION", b"LOAD", b"REPLACE", &source])], point)
            }
            ImportItem::Issue(issue) if issue.name.as_ref().is_some_and(|name| filter.skips(name)) => Ok(()),
            ImportItem::Issue(notice) if notice.exit == Exit::Done => {
                output::eprint(format_args!("note: {}", notice.text));
                Ok(())
            }
            ImportItem::Issue(issue) => Err(self.writer.stop(&issue.obstacle())),
        })?;
        order.finish(&mut |part| self.write(part, point)).map(|()| result)
    }

    fn write(&mut self, part: Part, point: StreamPoint) -> Result<(), Failure> {
        let Part { database, key, number, expires_at_ms, content, .. } = part;
        let subject = Subject::new(database, &key);
        let database = selectable(database)
            .map_err(|why| self.writer.stop(&subject.issue(Exit::Rejected, why).text))?
            .number();
        let kind = content.kind();
        let (mut steps, too_long) = commands::of(&key, content, number == 1);
        if too_long > 0 {
            return Err(self.writer.stop(&subject.too_long(kind, too_long).obstacle()));
        }
        // An expiry of 0 would delete the key even now.
        if number == 1
            && let Some(at_ms) = expires_at_ms
        {
            let at_ms = Bytes::from(at_ms.max(1).to_string());
            if kind == Kind::String {
                steps[0][0].extend(["PXAT".into(), at_ms]);
            } else {
                steps.push(vec![vec!["PEXPIREAT".into(), key.clone(), at_ms]]);
            }
        }
        self.observed.lock().copied_keys += u64::from(number == 1);
        steps.into_iter().try_for_each(|step| self.writer.push(database, step, point))
    }
}

/// Adds the keys that an action has written itself.
fn add_keys(action: Action, keys: &mut Vec<Key>) {
    match action {
        Action::Run(database, words) => keys.extend(keys_in(database, &words)),
        Action::Parts(parts) => {
            for part in parts {
                add_keys(part, keys);
            }
        }
        Action::Restore(owner, _) => keys.push(Key { database: owner.database as u8, name: owner.key }),
        _ => {}
    }
}
