//! MULTI, EXEC, DISCARD, WATCH and UNWATCH. The frontend queues commands until EXEC, then submits
//! them to the core as one request.
//!
//! As in Redis, a command that cannot be queued aborts the transaction, and EXEC applies nothing. A
//! command with invalid options is queued, and its error is one of the replies. An error that Redis
//! does not have aborts the transaction instead, because no client expects the other commands to
//! run: any `Reply::Abort`, and a misplaced or invalid level.

use super::deferred::{DeferredExec, Risk, is_deferred};
use super::queued_scripts::QueuedScripts;
use super::rollback::Uncommitted;
use super::{functions, pause};
use crate::connection::Connection;
use crate::connection::dispatch::Dispatch;
use crate::connection::pipeline::ReplyTransform;
use bytes::Bytes;
use proto::commands::consistency::Consistency;
use proto::commands::long_arguments::long_bytes;
use proto::commands::{AclCommand, ConnectionCommand, Family, Row, ServerCommand, SizeLimit};
use proto::hlc::Timestamp;
use proto::limits::{
    MAX_COMMAND_BYTES, MAX_LARGE_COMMAND_BYTES, MAX_PARSED_PATH_BYTES, MAX_TRANSACTION_COMMANDS,
};
use proto::ops::{KeyWrite, Watch, Write};
use proto::request::command::Command;
use proto::request::outcome::Outcome;
use proto::scaling::Limit;
use proto::time::Now;
use proto::values::database::Database;
use proto::values::reply::Reply;

const NOT_ALLOWED: &str = "ERR Command not allowed inside a transaction";

/// A command between MULTI and EXEC.
#[derive(Debug)]
pub(crate) enum Queued {
    /// Runs in the core.
    Data(Command),
    /// Runs in the core, as the translation of a frontend command.
    Translated(Command, ReplyTransform),
    /// SCRIPT FLUSH: deletes the stored scripts in the core, and empties the caches after the
    /// commit. It has no command if an earlier one has deleted them all.
    ScriptFlush(Option<Command>),
    /// Runs in the frontend, at EXEC.
    Own(&'static Row, Vec<Bytes>),
    /// Runs in the frontend, after the commit.
    Deferred(&'static Row, Vec<Bytes>),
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
    /// Whether it runs a script.
    pub is_script: bool,
    /// Whether it has become a request of its own, which the statistics have counted.
    pub is_counted: bool,
}

impl QueuedLine {
    pub(crate) fn new(position: usize, row: &'static Row, argv: &[Bytes], database: Database) -> QueuedLine {
        QueuedLine { position, row, argv: argv.to_vec(), database, is_script: false, is_counted: false }
    }
}

/// The content of a transaction at EXEC.
pub(crate) struct Executable {
    pub commands: Vec<Queued>,
    pub lines: Vec<QueuedLine>,
    pub watches: Vec<Watch>,
}

/// The transaction of a connection, and the keys that it watches.
#[derive(Debug, Default)]
pub(crate) struct Transaction {
    queue: Option<Queue>,
    watches: Vec<Watch>,
    /// The versions of a watched key could not be read.
    is_watch_lost: bool,
    /// The EXEC in progress, if it has deferred commands.
    pub(crate) deferred: Option<Box<DeferredExec>>,
    /// How to undo the EXEC in progress, if it has changed the connection.
    pub(crate) uncommitted: Option<Box<Uncommitted>>,
}

#[derive(Debug, Default)]
struct Queue {
    commands: Vec<Queued>,
    lines: Vec<QueuedLine>,
    bytes: usize,
    /// The part of those bytes that is in large values.
    large_bytes: usize,
    /// `bytes` as of the last command that was not rejected.
    kept_bytes: usize,
    /// The memory of the commands' parsed JSON paths.
    path_bytes: usize,
    is_broken: bool,
    library_changes: Vec<Vec<Bytes>>,
    scripts: QueuedScripts,
    /// The number of lines before the last SCRIPT FLUSH.
    script_flush: Option<usize>,
    has_deferred: bool,
    /// Whether a command for the core is queued.
    has_data: bool,
    /// The database for the next queued command; a queued SELECT changes it.
    database: Database,
}

impl Queue {
    /// Marks the commands from this position on that must run after the commit.
    fn defer_from(&mut self, position: usize, risk: Risk) {
        let mut follows_deferred = self.has_deferred && position > 0;
        for queued in &mut self.commands[position..] {
            if let Queued::Own(row, argv) = queued
                && is_deferred(row, argv, risk, follows_deferred)
            {
                *queued = Queued::Deferred(row, std::mem::take(argv));
            }
            follows_deferred |= matches!(queued, Queued::Deferred(..));
        }
        self.has_deferred = follows_deferred;
    }
}

impl Transaction {
    /// The queued commands that the frontend runs before the commit.
    pub(crate) fn own(&self) -> impl Iterator<Item = (&'static Row, &[Bytes])> {
        let commands = self.queue.iter().flat_map(|queue| &queue.commands);
        commands.filter_map(|it| if let Queued::Own(row, argv) = it { Some((*row, &argv[..])) } else { None })
    }

    /// The queued commands as the client sent them.
    pub(crate) fn lines(&self) -> &[QueuedLine] {
        self.queue.as_ref().map_or(&[], |queue| &queue.lines)
    }

    /// Those that run before or with the commit.
    pub(crate) fn undeferred_lines(&self) -> impl Iterator<Item = &QueuedLine> {
        self.queue.iter().flat_map(|queue| {
            queue.lines.iter().filter(|line| !matches!(queue.commands[line.position], Queued::Deferred(..)))
        })
    }

    /// The line that a command would have if it were queued next.
    #[inline]
    pub(crate) fn next_line(&self, row: &'static Row, argv: &[Bytes]) -> Option<QueuedLine> {
        let queue = self.queue.as_ref()?;
        Some(QueuedLine::new(queue.commands.len(), row, argv, queue.database))
    }

    /// Keeps that line, if its command was queued. Returns whether it was.
    pub(crate) fn keep_line(&mut self, line: QueuedLine) -> bool {
        let Some(queue) = self.queue.as_mut().filter(|queue| queue.commands.len() > line.position) else {
            return false;
        };
        let is_script = matches!(
            queue.commands[line.position],
            Queued::Data(Command::Script(_)) | Queued::Translated(Command::Script(_), _)
        );
        queue.lines.push(QueuedLine { is_script, ..line });
        true
    }

    /// Whether this command must be queued for EXEC.
    pub(crate) fn must_queue(&self, row: &Row) -> bool {
        let is_kept = match row.family {
            Family::Transaction(_)
            | Family::Connection(ConnectionCommand::Quit | ConnectionCommand::Reset) => false,
            Family::Data(_) => row.name != "watch",
            // Their handlers translate them, and queue the result.
            Family::Payload(_) | Family::Scripts(_) | Family::Server(ServerCommand::QuartetFeed) => false,
            _ => true,
        };
        self.queue.is_some() && is_kept
    }

    /// The error for a command that cannot be queued because of a consistency level: one of its
    /// own, in either spelling, or an invalid one for the connection.
    #[inline]
    pub(crate) fn level_rejection(&self, row: &Row, argv: &[Bytes]) -> Option<Reply> {
        match row.family {
            _ if !self.is_open() => None,
            _ if argv[0].contains(&b'@') => Some(Reply::error(
                "ERR a command inside MULTI cannot choose its own consistency level; use CONSISTENCY before MULTI",
            )),
            Family::Wrapper => {
                Some(Reply::error("ERR WITH is not allowed inside MULTI; use CONSISTENCY before MULTI"))
            }
            Family::Connection(ConnectionCommand::Consistency) if argv.len() > 1 => {
                Consistency::parse(&argv[1..]).err()
            }
            _ => None,
        }
    }

    /// The arguments of each queued change of the function libraries.
    pub(crate) fn library_changes(&self) -> &[Vec<Bytes>] {
        self.queue.as_ref().map_or(&[], |queue| &queue.library_changes)
    }

    /// Whether a SCRIPT FLUSH is queued, and no later command loads this script.
    pub(crate) fn flushes_script(&self, source: &Bytes) -> bool {
        let loads = |line: &QueuedLine| match line.row.name {
            "script|load" => line.argv[2] == source,
            "eval" | "eval_ro" => line.argv[1] == source,
            _ => false,
        };
        self.lines_after_script_flush().is_some_and(|lines| !lines.iter().any(loads))
    }

    /// The source of a queued EVAL that has this SHA-1, in lower case.
    pub(crate) fn queued_script(&mut self, name: &[u8]) -> Option<Bytes> {
        let queue = self.queue.as_mut()?;
        queue.scripts.find(&queue.lines, name)
    }

    /// The lines from the last queued SCRIPT FLUSH on, if there is one.
    pub(crate) fn lines_after_script_flush(&self) -> Option<&[QueuedLine]> {
        let queue = self.queue.as_ref()?;
        Some(&queue.lines[queue.script_flush?..])
    }

    /// Whether the connection is between MULTI and EXEC.
    pub(crate) fn is_open(&self) -> bool {
        self.queue.is_some()
    }

    /// The number of queued commands; `None` outside a transaction.
    pub(crate) fn waiting(&self) -> Option<usize> {
        self.queue.as_ref().map(|queue| queue.commands.len())
    }

    /// The number of watched keys.
    pub(crate) fn watched(&self) -> usize {
        self.watches.len()
    }

    /// Bytes of the queued commands.
    pub(crate) fn bytes(&self) -> usize {
        self.queue.as_ref().map_or(0, |queue| queue.kept_bytes)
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
        let sent_bytes = argv.iter().map(|word| word.len() + 32).sum::<usize>();
        // The payload of RESTORE may be compressed.
        if let Queued::Translated(
            command @ Command::Write { write: write @ Write::Key(KeyWrite::Create(_)), .. },
            _,
        ) = &queued
        {
            queue.bytes += sent_bytes.max(write.weight_bytes());
            queue.large_bytes += command.large_value_bytes();
        } else {
            queue.bytes += sent_bytes;
            queue.large_bytes += long_bytes(argv);
        }
        if let Queued::Translated(Command::Script(script), _) = &queued
            && script.database == Database::SCRIPTS
        {
            queue.bytes += script.weight_bytes();
        }
        if let Queued::ScriptFlush(delete) = &queued {
            if let Some(Command::Write { write, .. }) = delete {
                queue.bytes += write.weight_bytes();
            }
            queue.script_flush = Some(queue.lines.len());
        }
        if let Queued::Data(command) = &queued {
            queue.path_bytes += command.path_bytes();
        }
        if queue.path_bytes > Limit::ParsedPaths.of(MAX_PARSED_PATH_BYTES) {
            queue.is_broken = true;
            return SizeLimit::ParsedPaths.error();
        }
        let rejection = match &queued {
            _ if queue.bytes - queue.large_bytes > Limit::TransactionBytes.of(MAX_COMMAND_BYTES) => Some(
                Limit::TransactionBytes
                    .marked(format!("ERR a transaction can have at most {MAX_COMMAND_BYTES} bytes")),
            ),
            _ if queue.bytes > MAX_LARGE_COMMAND_BYTES => Some(format!(
                "ERR a transaction can have at most {MAX_LARGE_COMMAND_BYTES} bytes with its large values"
            )),
            _ if queue.commands.len() >= Limit::TransactionCommands.of(MAX_TRANSACTION_COMMANDS) => {
                let text = format!("ERR a transaction can have at most {MAX_TRANSACTION_COMMANDS} commands");
                Some(Limit::TransactionCommands.marked(text))
            }
            Queued::Known(Reply::Abort(text)) => Some(text.clone()),
            // These two run after the commit, which would be too late for their errors.
            Queued::Own(Row { family: Family::Connection(ConnectionCommand::ClientPause), .. }, argv)
                if let Some(Reply::Abort(text)) = pause::exceeded_limit(argv) =>
            {
                Some(text)
            }
            Queued::Own(Row { family: Family::Acl(AclCommand::SetUser), .. }, argv)
                if let Some(why) = proto::acl::exceeded_limit(&argv[2], &argv[3..]) =>
            {
                Some(format!("ERR {why}"))
            }
            Queued::Own(row, _) if !is_allowed(row) => Some(NOT_ALLOWED.to_owned()),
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
        if let Queued::Translated(Command::Script(script), _) = &queued
            && functions::is_change(script)
        {
            queue.library_changes.push(script.arguments.clone());
        }
        let is_data = matches!(queued, Queued::Data(_) | Queued::Translated(..) | Queued::ScriptFlush(_));
        // The first such command puts the earlier ones at risk too.
        let first_affected = if is_data && !queue.has_data { 0 } else { queue.commands.len() };
        queue.has_data |= is_data;
        queue.kept_bytes = queue.bytes;
        queue.commands.push(queued);
        let risk = match (self.watches.is_empty(), queue.has_data) {
            (false, _) => Risk::Conflict,
            (true, true) => Risk::Failure,
            (true, false) => Risk::None,
        };
        queue.defer_from(first_affected, risk);
        Reply::Simple("QUEUED")
    }

    /// Stores the versions that WATCH read. Returns the outcome for the client.
    pub(crate) fn watch(&mut self, keys: Vec<Bytes>, outcome: Outcome) -> Outcome {
        let Outcome::Done { reply: Reply::Array(seen), certificate } = outcome else {
            self.lose_watch();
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

    /// Makes the next EXEC fail, because the keys of a WATCH are not watched.
    pub(crate) fn lose_watch(&mut self) {
        self.is_watch_lost = true;
    }

    /// Ends it for EXEC. Returns its content, or the error if it was aborted.
    pub(crate) fn take(&mut self) -> Result<Executable, Reply> {
        let Transaction { queue, watches, is_watch_lost, .. } = std::mem::take(self);
        let Queue { commands, lines, is_broken, .. } = queue.unwrap_or_default();
        if is_broken || is_watch_lost {
            let why = if is_watch_lost { "WATCH failed" } else { "of previous errors" };
            return Err(Reply::error(format!("EXECABORT Transaction discarded because {why}.")));
        }
        Ok(Executable { commands, lines, watches })
    }

    pub(crate) fn unwatch(&mut self) {
        self.watches = Vec::new();
        self.is_watch_lost = false;
    }
}

/// Whether the frontend can run a command as part of EXEC.
fn is_allowed(row: &Row) -> bool {
    use ServerCommand::{BgRewriteAof, BgSave, Monitor};
    matches!(
        row.family,
        Family::Acl(_) | Family::Connection(_) | Family::Server(BgSave | BgRewriteAof | Monitor)
    ) || matches!(row.container(), Some("config" | "latency" | "module" | "slowlog"))
        || !row.flags.contains(&"admin")
}

impl Connection {
    /// Sends the reply of EXEC, unless deferred commands must run first.
    pub(crate) fn finish_exec(&mut self, exec: DeferredExec, now: Now) -> Dispatch {
        if exec.has_work() {
            self.defer(Box::new(exec));
            return Dispatch::NoReply;
        }
        if exec.confirmations.is_empty() {
            return Dispatch::Reply(exec.reply);
        }
        let reply = (!exec.meta.is_silent).then_some(exec.reply);
        self.reply_all(reply.into_iter().chain(exec.confirmations).collect(), now)
    }

    /// The result of a queued command as an element of the reply of EXEC.
    pub(crate) fn reply_in_exec(&mut self, dispatch: Dispatch) -> Reply {
        if matches!(dispatch, Dispatch::ReplyAndClose(_)) {
            self.close();
        }
        match dispatch {
            Dispatch::Reply(reply) | Dispatch::ForcedReply(reply) | Dispatch::ReplyAndClose(reply) => reply,
            Dispatch::NoReply => Reply::OK,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::commands::{parse, resolve, table};
    use proto::request::outcome::Certificate;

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
        for line in ["SAVE", "SESSION TOKEN"] {
            assert!(!queue(&mut transaction, line), "{line}");
        }
        assert!(transaction.queue.as_ref().expect("open").is_broken);
    }

    #[test]
    fn no_command_is_queued_with_a_level_suffix() {
        let mut transaction = Transaction::default();
        transaction.begin(Database::MAIN, true);
        for row in table().iter().filter(|row| row.takes_level()) {
            let name = row.container().unwrap_or(row.name);
            assert_eq!(transaction.level_rejection(row, &argv(name)), None, "{name}");
            for suffix in ["@linearizable", "@strong", "@"] {
                let line = format!("{name}{suffix}");
                assert!(transaction.level_rejection(row, &argv(&line)).is_some(), "{line}");
                assert_eq!(Transaction::default().level_rejection(row, &argv(&line)), None, "{line}");
            }
        }
    }

    #[test]
    fn an_error_aborts_the_transaction_only_if_redis_lacks_it() {
        let aborts = |argv: Vec<Bytes>| {
            let mut transaction = Transaction::default();
            transaction.begin(Database::MAIN, true);
            transaction.queue(Queued::Known(parse(&argv).expect_err("it is invalid")), &argv);
            transaction.take().is_err()
        };
        let reserved = Database::selected(1).expect("it exists").stored(&"k".into());
        assert!(aborts(vec!["GET".into(), reserved]));
        assert!(aborts(argv("XADD s IDMPAUTO shop * f v")));
        assert!(!aborts(argv("INCRBY k many")));
    }

    #[test]
    #[ignore = "ci: slow"]
    fn the_parsed_paths_of_all_commands_count_together() {
        let mut transaction = Transaction::default();
        transaction.begin(Database::MAIN, true);
        let line = format!("JSON.GET k ${}", ".a".repeat(2_000));
        let queued = (0..4_000).take_while(|_| queue(&mut transaction, &line)).count();
        assert!((2_000..4_000).contains(&queued), "{queued}");
        assert!(transaction.take().is_err());
    }

    #[test]
    fn a_key_is_watched_from_the_first_time_on() {
        let mut transaction = Transaction::default();
        let seen = |version, as_of| Reply::Array(vec![version, Reply::Int(as_of)]);
        let done = |seen| Outcome::Done { reply: Reply::Array(seen), certificate: Certificate::default() };
        let keys = || argv("a b");
        transaction.watch(keys(), done(vec![seen(Reply::Int(5), 9), seen(Reply::Nil, 9)]));
        let again = transaction.watch(keys(), done(vec![seen(Reply::Int(7), 12), seen(Reply::Int(8), 12)]));
        std::assert_matches!(again, Outcome::Done { reply, .. } if reply == Reply::OK);
        let versions: Vec<_> = transaction.watches.iter().map(|watch| (watch.version, watch.as_of)).collect();
        assert_eq!(versions, [(Some(Timestamp(5)), Timestamp(9)), (None, Timestamp(9))]);
        let lost = Outcome::Failed(proto::request::error::Failure::unknown());
        transaction.watch(keys(), lost);
        assert!(transaction.is_watch_lost);
    }
}
