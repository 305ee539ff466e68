//! MULTI, EXEC, DISCARD, WATCH and UNWATCH. The frontend queues commands until EXEC, then submits
//! them to the core as one request.
//!
//! As in Redis, a command that cannot be queued aborts the transaction, and EXEC applies nothing. A
//! command with invalid options is queued, and its error is one of the replies.

use super::cluster_settings;
use crate::frontends::resp::access::exec_aborted;
use crate::frontends::resp::connection::Connection;
use crate::frontends::resp::connection::dispatch::{CommandMeta, Dispatch};
use crate::frontends::resp::connection::pipeline::{HiddenKeys, ReplyTransform};
use crate::frontends::resp::{RespFrontend, Sibling};
use crate::security::users::log::Context;
use bytes::Bytes;
use node::core::Core;
use proto::command::{Command, Request};
use proto::commands::resolve;
use proto::commands::{
    AclCommand, ConnectionCommand, Family, Meta, ParsedRequest, Row, ServerCommand, TransactionCommand,
};
use proto::database::{Database, plain};
use proto::hlc::Timestamp;
use proto::limits::{MAX_COMMAND_BYTES, MAX_TRANSACTION_COMMANDS};
use proto::ops::Watch;
use proto::outcome::Outcome;
use proto::reply::Reply;
use proto::subscribers::ToSubscribers;
use proto::time::Now;

const NOT_ALLOWED: &str = "ERR Command not allowed inside a transaction";

/// A command between MULTI and EXEC.
#[derive(Debug)]
pub(crate) enum Queued {
    /// Runs in the core.
    Data(Command),
    /// Runs in the core, as the translation of a frontend command.
    Translated(Command, ReplyTransform),
    /// SCRIPT FLUSH: empties the caches at EXEC, and deletes the stored scripts in the core.
    ScriptFlush(Command),
    /// Runs in the frontend, at EXEC.
    Own(&'static Row, Vec<Bytes>),
    /// Its reply is already known.
    Known(Reply),
}

/// A queued command as the client sent it. EXEC checks it again, because permissions may change.
#[derive(Debug)]
pub(crate) struct QueuedLine {
    pub position: usize,
    pub row: &'static Row,
    pub argv: Vec<Bytes>,
    pub database: Database,
}

/// The transaction of a connection, and the keys that it watches.
#[derive(Debug, Default)]
pub(crate) struct Transaction {
    queue: Option<Queue>,
    watches: Vec<Watch>,
    /// The versions of a watched key could not be read.
    is_watch_lost: bool,
}

#[derive(Debug, Default)]
struct Queue {
    commands: Vec<Queued>,
    lines: Vec<QueuedLine>,
    bytes: usize,
    is_broken: bool,
    changes_functions: bool,
    /// The database for the next queued command; a queued SELECT changes it.
    database: Database,
}

impl Transaction {
    /// Whether a frontend command that matches the predicate is queued.
    pub(crate) fn has_own(&self, is_such: fn(&Row) -> bool) -> bool {
        self.queue
            .iter()
            .flat_map(|queue| &queue.commands)
            .any(|queued| matches!(queued, Queued::Own(row, _) if is_such(row)))
    }

    /// The queued commands as the client sent them.
    pub(crate) fn lines(&self) -> &[QueuedLine] {
        self.queue.as_ref().map_or(&[], |queue| &queue.lines)
    }

    /// The line that a command would have if it were queued next.
    #[inline]
    pub(crate) fn next_line(&self, row: &'static Row, argv: &[Bytes]) -> Option<QueuedLine> {
        let queue = self.queue.as_ref()?;
        Some(QueuedLine {
            position: queue.commands.len(),
            row,
            argv: argv.to_vec(),
            database: queue.database,
        })
    }

    /// Keeps that line, if its command was queued.
    pub(crate) fn keep_line(&mut self, line: QueuedLine) {
        if let Some(queue) = self.queue.as_mut().filter(|queue| queue.commands.len() > line.position) {
            queue.lines.push(line);
        }
    }

    /// Whether this command must be queued for EXEC.
    pub(crate) fn must_queue(&self, row: &Row) -> bool {
        let is_kept = match row.family {
            Family::Transaction(_)
            | Family::Connection(ConnectionCommand::Quit | ConnectionCommand::Reset) => false,
            Family::Data(_) => row.name != "watch",
            // Their handlers translate them, and queue the result.
            Family::Payload(_) | Family::Scripts(_) => false,
            _ => true,
        };
        self.queue.is_some() && is_kept
    }

    /// Whether a queued command changes the function libraries.
    pub(crate) fn changes_functions(&self) -> bool {
        self.queue.as_ref().is_some_and(|queue| queue.changes_functions)
    }

    /// Whether the connection is between MULTI and EXEC.
    pub(crate) fn is_open(&self) -> bool {
        self.queue.is_some()
    }

    /// The number of queued commands; `None` outside a transaction.
    pub(crate) fn waiting(&self) -> Option<usize> {
        self.queue.as_ref().map(|queue| queue.commands.len())
    }

    /// Bytes of the queued commands.
    pub(crate) fn bytes(&self) -> usize {
        self.queue.as_ref().map_or(0, |queue| queue.bytes)
    }

    /// Opens a transaction if `is_multi` and none is open.
    pub(crate) fn begin(&mut self, database: Database, is_multi: bool) {
        if is_multi && self.queue.is_none() {
            self.queue = Some(Queue { database, ..Queue::default() });
        }
    }

    /// Makes EXEC fail, because a command could not be queued.
    pub(crate) fn abort(&mut self) {
        if let Some(queue) = &mut self.queue {
            queue.is_broken = true;
        }
    }

    /// The database of the commands that come next.
    pub(crate) fn database(&self) -> Database {
        self.queue.as_ref().map_or(Database::MAIN, |queue| queue.database)
    }

    /// Queues a command and returns its immediate reply.
    pub(crate) fn queue(&mut self, queued: Queued, argv: &[Bytes]) -> Reply {
        let Some(queue) = &mut self.queue else {
            return Reply::error("ERR cannot queue a command without MULTI");
        };
        queue.bytes += argv.iter().map(|word| word.len() + 32).sum::<usize>();
        if let Queued::Translated(Command::Script(script), _) = &queued
            && script.database == Database::SCRIPTS
        {
            queue.bytes += script.weight_bytes();
            queue.changes_functions = true;
        }
        if let Queued::ScriptFlush(Command::Write { write, .. }) = &queued {
            queue.bytes += write.weight_bytes();
        }
        let rejection = match &queued {
            _ if queue.bytes > MAX_COMMAND_BYTES => {
                Some(format!("ERR a transaction can have at most {MAX_COMMAND_BYTES} bytes"))
            }
            _ if queue.commands.len() >= MAX_TRANSACTION_COMMANDS => {
                Some(format!("ERR a transaction can have at most {MAX_TRANSACTION_COMMANDS} commands"))
            }
            Queued::Own(Row { family: Family::Wrapper, .. }, _) => {
                Some("ERR WITH is not allowed inside MULTI; use CONSISTENCY before MULTI".to_owned())
            }
            Queued::Own(row, argv) => rejection_of_own(row, argv, !self.watches.is_empty()),
            Queued::Data(Command::Script(_) | Command::ToSubscribers(_)) => None,
            Queued::Data(command) if command.clone().into_step().is_none() => Some(NOT_ALLOWED.to_owned()),
            _ => None,
        };
        if let Some(rejection) = rejection {
            queue.is_broken = true;
            return Reply::error(rejection);
        }
        if let Queued::Own(Row { family: Family::Connection(ConnectionCommand::Select), .. }, argv) = &queued
        {
            let number = proto::commands::number::parse_i64(&argv[1]);
            queue.database = number.and_then(Database::selected).unwrap_or(queue.database);
        }
        queue.commands.push(queued);
        Reply::Simple("QUEUED")
    }

    /// Stores the versions that WATCH read. Returns the outcome for the client.
    pub(crate) fn watch(&mut self, keys: Vec<Bytes>, outcome: Outcome) -> Outcome {
        let Outcome::Done { reply: Reply::Array(seen), certificate } = outcome else {
            self.is_watch_lost = true;
            return outcome;
        };
        let time = |reply: &Reply| match reply {
            Reply::Int(time) => Some(Timestamp(*time as u64)),
            _ => None,
        };
        for (key, seen) in keys.into_iter().zip(seen) {
            if let Reply::Array(seen) = seen
                && let [version, as_of] = &seen[..]
                && !self.watches.iter().any(|watch| watch.key == key)
            {
                self.watches.push(Watch {
                    key,
                    version: time(version),
                    as_of: time(as_of).unwrap_or_default(),
                });
            }
        }
        Outcome::Done { reply: Reply::OK, certificate }
    }

    fn unwatch(&mut self) {
        (self.watches, self.is_watch_lost) = (Vec::new(), false);
    }
}

/// The error for a command that the frontend cannot run as part of EXEC. It runs them before the
/// core checks the watched keys, and without waiting for other nodes.
fn rejection_of_own(row: &Row, argv: &[Bytes], has_watches: bool) -> Option<String> {
    const IN_METADATA: &str = "users and cluster-wide settings cannot change atomically with keys";
    let why = match row.family {
        Family::Acl(AclCommand::SetUser | AclCommand::DelUser | AclCommand::Apply) => IN_METADATA,
        Family::Server(ServerCommand::ConfigSet) if cluster_settings::is_named(argv) => IN_METADATA,
        _ if has_watches && changes_the_node(row, argv) => {
            "it would take effect even if a watched key has changed"
        }
        Family::Acl(_)
        | Family::Connection(_)
        | Family::Server(ServerCommand::BgSave | ServerCommand::BgRewriteAof | ServerCommand::Monitor) => {
            return None;
        }
        _ if matches!(row.container(), Some("config" | "latency" | "module" | "slowlog")) => return None,
        _ => return row.flags.contains(&"admin").then(|| NOT_ALLOWED.to_owned()),
    };
    Some(format!("{NOT_ALLOWED}: {why}; send '{}' separately", row.name))
}

fn changes_the_node(row: &Row, argv: &[Bytes]) -> bool {
    use ConnectionCommand::{ClientKill, ClientPause, ClientUnblock, ClientUnpause};
    use ServerCommand::{ConfigResetStat, ConfigSet, LatencyReset, SlowlogReset};
    match row.family {
        Family::Subscription(_)
        | Family::Server(ConfigSet | ConfigResetStat | LatencyReset | SlowlogReset)
        | Family::Connection(ClientKill | ClientPause | ClientUnblock | ClientUnpause) => true,
        Family::Acl(AclCommand::Log) => argv[2..].iter().any(|word| word.eq_ignore_ascii_case(b"reset")),
        _ => false,
    }
}

/// What remains of a transaction after the frontend has done its part. The numbers are positions in
/// the reply of EXEC.
#[derive(Default)]
struct Prepared {
    commands: Vec<Command>,
    known: Vec<(usize, Reply)>,
    transforms: Vec<(usize, ReplyTransform)>,
    /// Of a subscription command's confirmations, all but the first follow the reply of EXEC.
    confirmations: Vec<Reply>,
}

impl RespFrontend {
    /// MULTI, EXEC, DISCARD, UNWATCH.
    pub(crate) fn transaction(
        &mut self,
        connection: &mut Connection,
        command: TransactionCommand,
        meta: CommandMeta,
        core: &mut Core,
        others: &mut [Sibling<'_>],
        now: Now,
    ) -> Dispatch {
        let database = connection.session.database;
        let transaction = &mut connection.session.transaction;
        Dispatch::Reply(match (command, transaction.is_open()) {
            (TransactionCommand::Multi, true) => Reply::error("ERR MULTI calls can not be nested"),
            (TransactionCommand::Multi, false) => {
                transaction.begin(database, true);
                Reply::OK
            }
            (TransactionCommand::Unwatch, true) => transaction.queue(Queued::Known(Reply::OK), &[]),
            (TransactionCommand::Unwatch, false) => {
                transaction.unwatch();
                Reply::OK
            }
            (TransactionCommand::Discard, true) => {
                *transaction = Transaction::default();
                Reply::OK
            }
            (TransactionCommand::Exec, true) => return self.exec(connection, meta, core, others, now),
            (TransactionCommand::Discard, false) => Reply::error("ERR DISCARD without MULTI"),
            (TransactionCommand::Exec, false) => Reply::error("ERR EXEC without MULTI"),
        })
    }

    fn exec(
        &mut self,
        connection: &mut Connection,
        meta: CommandMeta,
        core: &mut Core,
        others: &mut [Sibling<'_>],
        now: Now,
    ) -> Dispatch {
        let Transaction { queue, watches, is_watch_lost } =
            std::mem::take(&mut connection.session.transaction);
        let queue = queue.unwrap_or_default();
        if queue.is_broken || is_watch_lost {
            let why = if is_watch_lost { "WATCH failed" } else { "of previous errors" };
            return Dispatch::Reply(Reply::error(format!("EXECABORT Transaction discarded because {why}.")));
        }
        for QueuedLine { row, argv, database, .. } in &queue.lines {
            if let Err(denied) = self.check(connection, (row, argv, *database), Context::Transaction, now) {
                return Dispatch::Reply(exec_aborted(denied));
            }
        }
        for watch in connection.restrictions().map_or(&[][..], |_| &watches) {
            let argv = [Bytes::from_static(b"WATCH"), watch.key.slice_ref(plain(&watch.key))];
            let command = (resolve(&argv).expect("WATCH has one key"), &argv[..], Database::of(&watch.key));
            if let Err(denied) = self.check(connection, command, Context::Transaction, now) {
                return Dispatch::Reply(exec_aborted(denied));
            }
        }
        // A queued AUTH takes effect below. The other commands were checked for this user.
        let (account, restrictions) =
            (connection.session.account.clone(), connection.restrictions().cloned());
        let Prepared { commands, known, transforms, confirmations } =
            self.prepare(connection, queue.commands, core, others, now);
        let finish = |connection: &mut Connection, reply: Option<Reply>| match reply {
            Some(reply) if confirmations.is_empty() => Dispatch::Reply(reply),
            _ => connection
                .reply_all(reply.filter(|_| !meta.is_silent).into_iter().chain(confirmations).collect(), now),
        };
        if commands.is_empty() && watches.is_empty() {
            return finish(
                connection,
                Some(Reply::Array(known.into_iter().map(|(_, reply)| reply).collect())),
            );
        }
        let mut request = Request::new(Command::Transaction { watches, commands });
        connection.session.consistency.fill(&mut request);
        let parsed = ParsedRequest { request, meta: Meta::Off };
        let mut transform = ReplyTransform::Transaction { own: known, transforms };
        if let Some(rights) = restrictions {
            let listings = queue.lines.iter().filter(|line| line.row.lists_keys());
            let listings = listings.map(|line| (Some(line.position), line.row, line.database)).collect();
            transform = ReplyTransform::HideKeys(Box::new(HiddenKeys { rights, listings, first: transform }));
        }
        let next_account = std::mem::replace(&mut connection.session.account, account);
        let submitted = self.submit(connection, parsed, meta, transform, core, now);
        connection.session.account = next_account;
        finish(connection, submitted.err())
    }

    /// Runs the queued commands of the frontend, and collects those of the core.
    fn prepare(
        &mut self,
        connection: &mut Connection,
        queue: Vec<Queued>,
        core: &mut Core,
        others: &mut [Sibling<'_>],
        now: Now,
    ) -> Prepared {
        let mut prepared = Prepared::default();
        let Prepared { commands, known, transforms, confirmations } = &mut prepared;
        for (queued, at) in queue.into_iter().zip(0..) {
            match queued {
                Queued::Data(Command::ToSubscribers(request)) => {
                    let reply = core.subscriber_counts().reply(&request);
                    if let ToSubscribers::Publish(_) = request {
                        commands.push(Command::ToSubscribers(request));
                        transforms.push((at, ReplyTransform::Replace(reply)));
                    } else {
                        known.push((at, reply));
                    }
                }
                Queued::Data(command) => {
                    if let Command::Script(script) = &command
                        && self.keep_script(&script.source)
                    {
                        self.share_script(&script.source, core, now);
                    }
                    commands.push(command);
                }
                Queued::Translated(command, transform) => {
                    commands.push(command);
                    transforms.push((at, transform));
                }
                Queued::Known(reply) => known.push((at, reply)),
                Queued::ScriptFlush(delete) => {
                    self.forget_scripts_everywhere(core, now);
                    commands.push(delete);
                    transforms.push((at, ReplyTransform::Replace(Reply::OK)));
                }
                Queued::Own(row @ Row { family: Family::Subscription(command), .. }, argv) => {
                    let replies = self.subscribe(connection, *command, row, &argv, core, now);
                    let mut replies = replies.unwrap_or_else(|error| vec![error]).into_iter();
                    known.extend(replies.next().map(|first| (at, first)));
                    confirmations.extend(replies);
                }
                Queued::Own(row, argv) => {
                    let reply = match self.run_local(connection, row, &argv, core, others, now) {
                        Dispatch::Reply(reply) | Dispatch::ForcedReply(reply) => reply,
                        Dispatch::ReplyAndClose(reply) => {
                            connection.is_closing = true;
                            reply
                        }
                        Dispatch::NoReply => Reply::OK,
                    };
                    known.push((at, reply));
                }
            }
        }
        prepared
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::commands::parse;
    use proto::outcome::Certificate;

    fn argv(line: &str) -> Vec<Bytes> {
        line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect()
    }

    fn queue(transaction: &mut Transaction, line: &str) -> bool {
        let argv = argv(line);
        let row = resolve(&argv).expect(line);
        assert!(transaction.must_queue(row), "{line}");
        let queued = match parse(&argv) {
            Ok(command) => Queued::Data(command),
            Err(_) => Queued::Own(row, argv.clone()),
        };
        !transaction.queue(queued, &argv).is_error()
    }

    #[test]
    fn all_commands_are_queued_except_transaction_control() {
        let mut transaction = Transaction::default();
        let row = |line: &str| resolve(&argv(line)).expect("a command");
        assert!(!transaction.must_queue(row("SET k v")));
        transaction.begin(Database::MAIN, true);
        for line in ["SET k v", "PING", "SELECT 3", "EVAL x 0", "INFO"] {
            assert!(queue(&mut transaction, line), "{line}");
        }
        assert_eq!(
            (transaction.waiting(), transaction.database()),
            (Some(5), Database::selected(3).expect("3"))
        );
        for line in ["EXEC", "DISCARD", "MULTI", "WATCH k", "RESET", "QUIT"] {
            assert!(!transaction.must_queue(row(line)), "{line}");
        }
        assert!(!transaction.queue.as_ref().expect("open").is_broken);
        for line in ["SAVE", "SESSION TOKEN", "ACL DELUSER ann", "CONFIG SET maxmemory 1"] {
            assert!(!queue(&mut transaction, line), "{line}");
        }
        assert!(transaction.queue.as_ref().expect("open").is_broken);
    }

    #[test]
    fn with_aborts_the_transaction() {
        let mut transaction = Transaction::default();
        transaction.begin(Database::MAIN, true);
        let argv = argv("WITH k linearizable DO SET k v");
        let queued = Queued::Own(resolve(&argv).expect("a command"), argv.clone());
        assert!(transaction.queue(queued, &argv).is_error());
        assert!(transaction.queue.as_ref().expect("open").is_broken);
    }

    #[test]
    fn a_key_is_watched_from_the_first_time_on() {
        let mut transaction = Transaction::default();
        let seen = |version, as_of| Reply::Array(vec![version, Reply::Int(as_of)]);
        let done = |seen| Outcome::Done { reply: Reply::Array(seen), certificate: Certificate::default() };
        let keys = || argv("a b");
        transaction.watch(keys(), done(vec![seen(Reply::Int(5), 9), seen(Reply::Nil, 9)]));
        let again = transaction.watch(keys(), done(vec![seen(Reply::Int(7), 12), seen(Reply::Int(8), 12)]));
        assert!(matches!(again, Outcome::Done { reply, .. } if reply == Reply::OK));
        let versions: Vec<_> = transaction.watches.iter().map(|watch| (watch.version, watch.as_of)).collect();
        assert_eq!(versions, [(Some(Timestamp(5)), Timestamp(9)), (None, Timestamp(9))]);
        let lost = Outcome::Failed(proto::error::Failure::unknown());
        transaction.watch(keys(), lost);
        assert!(transaction.is_watch_lost);
    }
}
