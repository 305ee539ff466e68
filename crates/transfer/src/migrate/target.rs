//! A connection to the target cluster that may write during a migration, and that moves to another
//! node when its own fails.

use super::records::{self, Key, Plan, Position, Record};
use super::source::{is_temporary, items};
use super::{rejected, unreachable};
use crate::import::address::Address;
use crate::import::live::page;
use crate::parts::{now_ms, words};
use console::connect::access::Access;
use console::connect::{self, Member};
use console::terminal::exit::Failure;
use console::terminal::output;
use proto::commands::long_arguments::long_bytes;
use proto::limits::MAX_DEADLINE_MS;
use proto::log::migration::Stage;
use quartet_client::blocking::Connection;
use quartet_client::{Bytes, Connector, Error, ErrorKind, Reply};
use std::collections::VecDeque;
use std::time::{Duration, Instant};

pub(super) const DATABASES: u8 = 16;
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(10);
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// A command waits for at least an election and a new connection.
const MIN_TIMEOUT: Duration = Duration::from_secs(15);
/// A transaction gets time to transfer its large values at this rate.
const LARGE_BYTES_PER_SECOND: usize = 512 * 1024;
const KEYS_PER_COMMAND: usize = 256;

/// The outcome of a transaction.
pub(super) enum Executed {
    Done(Vec<Reply>),
    /// Its records show whether it was applied.
    Unknown,
    /// It was not applied, and would fail again.
    Rejected(String),
}

pub(super) struct Target {
    access: Access,
    connector: Connector,
    /// The node in use is first.
    nodes: Vec<String>,
    connection: Option<Connection>,
    stage: Stage,
    /// Whether it waits for the cluster without a limit.
    is_patient: bool,
    failing_since: Option<Instant>,
    /// The time that the deadline of the connection has for large values.
    transfer_time: Duration,
}

impl Target {
    pub(super) fn open(access: &Access) -> Result<Target, Failure> {
        let view = connect::status(access)?;
        let connector = connect::connector(access)?;
        let mut members = Member::all_up(access, &view)?;
        let mut nodes = connect::addresses(access)?;
        let direct = connect::in_parallel(&mut members, |member| member.direct_address());
        let others: Vec<String> =
            direct.into_iter().flatten().filter(|address| !nodes.contains(address)).collect();
        nodes.extend(others);
        Ok(Target {
            access: access.clone(),
            connector,
            nodes,
            connection: None,
            stage: view.migration,
            is_patient: false,
            failing_since: None,
            transfer_time: Duration::ZERO,
        })
    }

    /// Another connection, for a thread that outlasts any outage.
    pub(super) fn patient(&self) -> Target {
        let access = self.access.clone();
        let connector = self.connector.clone();
        let nodes = self.nodes.clone();
        Target { access, connector, nodes, connection: None, is_patient: true, ..*self }
    }

    /// The address of its node, for the readers of `import`.
    pub(super) fn address(&self) -> Address {
        let Connector { user, password, tls, .. } = self.connector.clone();
        Address {
            at: self.nodes[0].clone(),
            user,
            password: Some(password.unwrap_or_default()),
            database: None,
            tls,
        }
    }

    pub(super) fn other_nodes(&self) -> VecDeque<String> {
        self.nodes[1..].iter().cloned().collect()
    }

    pub(super) fn is_migrating(&self) -> bool {
        self.stage.is_migrating()
    }

    /// The migration whose records it uses.
    pub(super) fn migration(&self) -> Stage {
        self.stage.latest_migration()
    }

    /// Sets the bytes of large values in the transactions that begin from now on.
    pub(super) fn allow_for(&mut self, large_bytes: usize) {
        let time = Duration::from_secs((large_bytes / LARGE_BYTES_PER_SECOND) as u64);
        if std::mem::replace(&mut self.transfer_time, time) != time {
            self.connection = None;
        }
    }

    fn send(&mut self, commands: &[Vec<Bytes>]) -> Result<Vec<Reply>, Error> {
        let deadline = self.access.deadline + self.transfer_time;
        let deadline_ms = deadline.as_millis().min(MAX_DEADLINE_MS.into()).to_string();
        let sends_large_values = commands.iter().any(|words| long_bytes(words) > 0);
        let timeout = if sends_large_values { deadline } else { self.access.deadline } + CONNECT_TIMEOUT;
        if let Some(connection) = &mut self.connection {
            return connection.pipeline(commands, timeout);
        }
        let mut connection = Connection::open_with(&self.nodes[0], &self.connector, CONNECT_TIMEOUT)?;
        let level = words(&[b"CONSISTENCY", b"linearizable", b"DEADLINE", deadline_ms.as_bytes()]);
        checked(connection.pipeline(&[words(&[b"QUARTET", b"MIGRATION", b"ATTACH"]), level], timeout)?)?;
        self.connection.insert(connection).pipeline(commands, timeout)
    }

    /// Moves to the next node after a temporary error, unless such errors have lasted too long.
    fn retry_after(&mut self, error: Error) -> Result<(), Failure> {
        self.connection = None;
        if matches!(error.kind, ErrorKind::Invalid | ErrorKind::Refused) {
            return Err(error.into());
        }
        if self.failing_since.get_or_insert_with(Instant::now).elapsed()
            > self.access.deadline.max(MIN_TIMEOUT)
        {
            self.failing_since = None;
            if !self.is_patient {
                return Err(unreachable(format!("the cluster does not reply: {error}")));
            }
            output::eprint(format_args!("waiting for the cluster: {error}"));
        }
        self.nodes.rotate_left(1);
        std::thread::sleep(RETRY_INTERVAL);
        Ok(())
    }

    /// Runs repeatable commands that must succeed.
    pub(super) fn repeat(&mut self, commands: &[Vec<Bytes>]) -> Result<Vec<Reply>, Failure> {
        loop {
            match self.send(commands).and_then(checked) {
                Ok(replies) => return Ok(replies),
                Err(error) => self.retry_after(error)?,
            }
        }
    }

    /// Runs a repeatable command that must succeed.
    pub(super) fn call(&mut self, command: Vec<Bytes>) -> Result<Reply, Failure> {
        self.call_in(0, command)
    }

    /// Runs a repeatable command that must succeed in a database. Between calls, database 0 is
    /// selected.
    pub(super) fn call_in(&mut self, database: u8, command: Vec<Bytes>) -> Result<Reply, Failure> {
        let reply = self.repeat(&[select(database), command, select(0)])?.swap_remove(1);
        self.failing_since = None;
        Ok(reply)
    }

    /// A page of a database's keys. `cursor` is `None` before the first and after the last.
    pub(super) fn scan(&mut self, database: u8, cursor: &mut Option<Bytes>) -> Result<Vec<Bytes>, Failure> {
        let (next, keys) = page(
            self.call_in(database, words(&[b"SCAN", cursor.as_deref().unwrap_or(b"0"), b"COUNT", b"512"]))?,
        )?;
        *cursor = Some(next).filter(|next| next != "0");
        Ok(keys)
    }

    pub(super) fn has_keys(&mut self) -> Result<bool, Failure> {
        (0..DATABASES).try_fold(false, |found, database| {
            Ok(found || self.call_in(database, words(&[b"DBSIZE"]))? != Reply::Int(0))
        })
    }

    /// Watches and reads records, and opens a transaction. That is a round trip of its own, so that
    /// no command can run outside of it.
    pub(super) fn begin(&mut self, watched: &[Record], read: &[Record]) -> Result<Vec<Reply>, Failure> {
        let watches = watched.iter().map(|record| record.command(self.migration(), "WATCH", []));
        let reads = read.iter().map(|record| record.command(self.migration(), "GET", []));
        let commands: Vec<_> = watches.chain(reads).chain([words(&[b"MULTI"])]).collect();
        Ok(self.repeat(&commands)?.into_iter().skip(watched.len()).take(read.len()).collect())
    }

    /// Drops that transaction.
    pub(super) fn discard(&mut self) {
        self.connection = None;
    }

    /// Runs commands in that transaction.
    pub(super) fn execute(&mut self, mut commands: Vec<Vec<Bytes>>) -> Result<Executed, Failure> {
        assert!(self.connection.is_some(), "the commands would run without their transaction");
        commands.push(words(&[b"EXEC"]));
        let executed = match self.send(&commands).and_then(checked).map(|mut replies| replies.pop()) {
            Ok(Some(Reply::Array(replies))) => Executed::Done(replies),
            Ok(_) => Executed::Unknown,
            Err(error) if error.kind == ErrorKind::Refused => {
                self.discard();
                Executed::Rejected(error.message)
            }
            Err(error) => return self.retry_after(error).map(|()| Executed::Unknown),
        };
        self.failing_since = None;
        Ok(executed)
    }

    pub(super) fn plan(&mut self) -> Result<Option<Plan>, Failure> {
        records::parse(&self.call(Record::Plan.command(self.migration(), "GET", []))?)
    }

    pub(super) fn position(&mut self, feed: usize) -> Result<Position, Failure> {
        Ok(records::parse(&self.call(Record::Position(feed).command(self.migration(), "GET", []))?)?
            .unwrap_or_default())
    }

    /// Changes the plan, given the positions of the first `feeds`. A feed writes the plan when it
    /// stops or copies again, so neither can happen unseen. `change` must be repeatable.
    pub(super) fn change_plan(
        &mut self,
        feeds: usize,
        change: impl Fn(Option<Plan>, &[Position]) -> Result<Option<Plan>, Failure>,
    ) -> Result<Option<Plan>, Failure> {
        let read: Vec<Record> = [Record::Plan].into_iter().chain((0..feeds).map(Record::Position)).collect();
        let changed = |stored: Vec<Reply>| {
            let positions = stored[1..].iter().map(|it| records::parse(it).map(Option::unwrap_or_default));
            change(records::parse(&stored[0])?, &positions.collect::<Result<Vec<_>, _>>()?)
        };
        loop {
            let plan = changed(self.begin(&[Record::Plan], &read)?).inspect_err(|_| self.discard())?;
            let write = match &plan {
                Some(plan) => Record::Plan.set(self.migration(), plan),
                None => Record::Plan.command(self.migration(), "DEL", []),
            };
            match self.execute(vec![write])? {
                Executed::Done(replies) => return Ok(checked(replies).map(|_| plan)?),
                Executed::Unknown => {}
                Executed::Rejected(why) => return Err(rejected(why)),
            }
        }
    }

    /// Replaces the plan, and in the same transaction the positions of its feeds.
    pub(super) fn replace_plan(
        &mut self,
        plan: &Plan,
        next: &Plan,
        change: impl Fn(&[Position]) -> Vec<Position>,
    ) -> Result<(), Failure> {
        let all: Vec<Record> =
            [Record::Plan].into_iter().chain((0..plan.feeds.len()).map(Record::Position)).collect();
        let migration = self.migration();
        let writes = |stored: Vec<Reply>| match records::parse::<Plan>(&stored[0])? {
            Some(found) if found == *next => Ok(Vec::new()),
            Some(found) if found == *plan => {
                let positions =
                    stored[1..].iter().map(|it| records::parse(it).map(Option::unwrap_or_default));
                let changed = change(&positions.collect::<Result<Vec<_>, _>>()?);
                let sets =
                    changed.iter().enumerate().map(|(feed, it)| Record::Position(feed).set(migration, it));
                Ok(sets.chain([Record::Plan.set(migration, next)]).collect())
            }
            _ => Err(rejected("another `quartet migrate` has just changed the migration; try again")),
        };
        loop {
            let writes = writes(self.begin(&all, &all)?).inspect_err(|_| self.discard())?;
            match self.execute(writes)? {
                Executed::Done(replies) => return Ok(checked(replies).map(drop)?),
                Executed::Unknown => {}
                Executed::Rejected(why) => return Err(rejected(why)),
            }
        }
    }

    /// The keys that `finish` must compare.
    pub(super) fn unchecked(&mut self) -> Result<Vec<Key>, Failure> {
        let members = items(self.call(Record::Unchecked.command(self.migration(), "SMEMBERS", []))?);
        Ok(members
            .iter()
            .filter_map(|it| if let Reply::Bulk(member) = it { Key::of_member(member) } else { None })
            .collect())
    }

    /// Adds keys to those, or removes them.
    pub(super) fn set_unchecked(&mut self, keys: &[Key], are_unchecked: bool) -> Result<(), Failure> {
        let name = if are_unchecked { "SADD" } else { "SREM" };
        keys.chunks(KEYS_PER_COMMAND).try_for_each(|keys| {
            self.call(Record::Unchecked.command(self.migration(), name, keys.iter().map(Key::member)))
                .map(drop)
        })
    }

    /// Begins or ends a migration, and waits until all shards and all reachable nodes know.
    pub(super) fn set_migrating(&mut self, is_migrating: bool) -> Result<(), Failure> {
        let began = Instant::now();
        let next = self.stage.next(now_ms()).0.to_string();
        let status = self.call(words(&[b"QUARTET", b"STATUS"]))?;
        let mut members = Member::all_up(&self.access, &connect::parse_status(&status).map_err(rejected)?)?;
        while began.elapsed() < self.access.deadline.max(MIN_TIMEOUT) {
            if self.is_migrating() != is_migrating {
                self.call(words(&[b"QUARTET", b"MIGRATION", b"STAGE", next.as_bytes()]))?;
            }
            std::thread::sleep(2 * POLL_INTERVAL);
            let views: Vec<_> = connect::in_parallel(&mut members, |member| member.view(CONNECT_TIMEOUT))
                .into_iter()
                .flatten()
                .collect();
            self.stage = views.iter().map(|view| view.migration).fold(self.stage, Stage::max);
            let has_it = |shard: usize| {
                views
                    .iter()
                    .filter_map(|view| view.shards[shard].local.as_ref())
                    .any(|it| it.migration.unwrap_or_default() == self.stage)
            };
            if self.is_migrating() == is_migrating
                && views.iter().all(|view| view.migration == self.stage || !view.ready)
                && views.first().is_some_and(|view| (0..view.shards.len()).all(has_it))
            {
                return Ok(());
            }
        }
        Err(unreachable(
            "not all shards have confirmed the change; check `quartet doctor`, and run this command again",
        ))
    }
}

pub(super) fn select(database: u8) -> Vec<Bytes> {
    words(&[b"SELECT", database.to_string().as_bytes()])
}

/// The replies, or the first error among them.
fn checked(replies: Vec<Reply>) -> Result<Vec<Reply>, Error> {
    match replies.iter().find(|reply| reply.is_error()) {
        Some(Reply::Error(text)) if is_temporary(text) => Err(Error::new(ErrorKind::Unknown, text)),
        Some(Reply::Error(text)) => Err(Error::new(ErrorKind::Refused, text)),
        _ => Ok(replies),
    }
}
