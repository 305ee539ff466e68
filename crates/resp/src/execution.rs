//! Dispatches one command: to the core, to the connection's transaction queue, or to a handler in
//! the frontend.

use super::access::audit::Audited;
use super::access::exec_aborted;
use super::commands::transactions::Queued;
use super::commands::{
    acl, cluster, cluster_settings, cluster_wide, connection_commands, debug, monitor, node_scope, pubsub,
    sentinel, server_commands, standalone, with_multi,
};
use super::connection::dispatch::{CommandMeta, Dispatch};
use super::connection::pipeline::ReplyTransform;
use super::connection::rejected::{self, Setting};
use super::connection::{Awaited, Connection, ParsedCommand, Progress, ReplyMode};
use super::node_wide::needs::Need;
use super::state::context::Context;
use super::state::hot_keys::HotKeys;
use super::{RespFrontend, STOPPING, Sibling, row_number};
use bytes::Bytes;
use node::Core;
use observe::metrics::OutcomeClass;
use proto::command::Command;
use proto::commands::{
    AclCommand, ConnectionCommand, Family, ParsedRequest, Row, ScriptCommand, ServerCommand, StoredCall,
    lookup, parse_request_in, resolve, table,
};
use proto::reply::Reply;
use proto::script_calls::Ending;
use proto::time::Now;
use proto::watch::WatchRequest;
use std::time::Duration;
use worker::io::Input;

impl RespFrontend {
    /// Starts a command. `others` is empty unless the workers are borrowed.
    pub(super) fn execute(
        &mut self,
        connection: &mut Connection,
        mut head: ParsedCommand,
        core: &mut Core,
        others: &mut [Sibling<'_>],
        now: Now,
    ) {
        if connection.session().users_generation != self.shared.security.users.generation() {
            self.reauthorize(connection, core, now);
        }
        if connection.is_closing() && connection.session().account.is_none() {
            return;
        }
        if let Some(exec) = connection.session_mut().transaction.deferred.take() {
            return self.continue_exec(connection, exec, core, others, now);
        }
        if connection.is_between_sessions() {
            core.step(now, Input::ConnectionClosed { connection: connection.id() });
            connection.session_dropped();
        }
        let row = resolve(&head.argv);
        if let Ok(Row {
            family: Family::Connection(ConnectionCommand::Auth | ConnectionCommand::Hello),
            ..
        }) = row
        {
            let Some(undelayed) = self.delay_login(connection, head, now) else { return };
            head = undelayed;
        }
        if self.shared.pause.is_active(now.mono)
            && row.as_ref().is_ok_and(|row| self.shared.pause.delays(connection, row, &head.argv))
        {
            return self.hold_paused(connection, head);
        }
        if let Ok(row) = row
            && !matches!(row.family, Family::Data(_))
            && others.is_empty()
            && let Some(need) = self.unmet_need(connection, row, &head.argv, core)
        {
            connection.put_back(head);
            return self.park_client(connection, need);
        }
        self.shared.counts.commands_processed += 1;
        let is_skipped = connection.session().replies == ReplyMode::SkipNext;
        if is_skipped {
            connection.session_mut().replies = ReplyMode::On;
        }
        let is_silent =
            |connection: &Connection| is_skipped || connection.session().replies == ReplyMode::Off;
        let setting = Setting::of(&head.argv);
        let mut is_harmless = false;
        let dispatch = match row {
            _ if self.drains_until.is_some() && connection.has_commands() => {
                Dispatch::Reply(Reply::error(STOPPING))
            }
            _ if self.drains_until.is_some() => Dispatch::ReplyAndClose(Reply::error(STOPPING)),
            Err(_) if rejected::is_http(&head.argv) && !connection.is_exchange() => {
                return self.reject_http(connection, now.mono);
            }
            Err(rejection) => Dispatch::Reply(self.reject_unresolved(connection, &head.argv, rejection)),
            Ok(row) => {
                let is_silent = is_silent(connection);
                let meta =
                    CommandMeta { row: row_number(row), bytes: head.bytes, arrived: head.arrived, is_silent };
                self.reject_forbidden(connection, meta.row, &head.argv, now).unwrap_or_else(|| {
                    // As in Redis, these fail inside a transaction without aborting it.
                    is_harmless = matches!(row.name, "multi" | "watch");
                    self.call(connection, head, meta, core, others, now)
                })
            }
        };
        // A command that was put back will be executed again.
        if is_skipped && connection.head().is_some() {
            connection.session_mut().replies = ReplyMode::SkipNext;
        }
        let sends_reply = matches!(dispatch, Dispatch::ForcedReply(_)) || !is_silent(connection);
        if matches!(dispatch, Dispatch::ReplyAndClose(_)) {
            connection.close();
        }
        if let Dispatch::Reply(reply) | Dispatch::ForcedReply(reply) | Dispatch::ReplyAndClose(reply) =
            dispatch
        {
            if let Some(setting) = setting {
                connection.session_mut().rejections.setting(setting, reply.is_error(), sends_reply);
            }
            if reply.is_error() && !is_harmless {
                connection.reject(reply, sends_reply, now.mono);
            } else if sends_reply {
                connection.reply(reply, now.mono);
            }
        }
        if connection.session().users_generation == 0 {
            self.reauthorize(connection, core, now);
        }
    }

    /// The error for an unknown command, or for one with a wrong number of arguments.
    #[cold]
    fn reject_unresolved(&mut self, connection: &mut Connection, argv: &[Bytes], rejection: Reply) -> Reply {
        if let Some(row) = lookup(&argv[0]).filter(|row| row.subcommands().is_empty()) {
            self.shared.command_stats.count(row_number(row), Ending::Rejected, 1);
        }
        if argv[0].eq_ignore_ascii_case(b"EXEC") {
            connection.session_mut().transaction = Default::default();
            return exec_aborted(Reply::error("wrong number of arguments for 'exec' command"));
        }
        standalone::rejection_of_unsupported(connection.peer().port, argv).unwrap_or(rejection)
    }

    /// Begins a command. Returns its error if the connection may not run it.
    #[inline]
    fn reject_forbidden(
        &mut self,
        connection: &mut Connection,
        number: usize,
        argv: &[Bytes],
        now: Now,
    ) -> Option<Dispatch> {
        let (row, unmet) = (&table()[number], connection.begin_command(number, now.mono));
        let rejection = self.authorize(connection, row, argv, now).or(unmet)?;
        self.shared.command_stats.count(number, Ending::Rejected, 1);
        // The commands of an exchange must not run outside of their transaction.
        let is_last = connection.is_exchange() && row.name == "multi";
        Some(if is_last { Dispatch::ReplyAndClose(rejection) } else { Dispatch::Reply(rejection) })
    }

    /// Dispatches a command, and records what has become of it.
    fn call(
        &mut self,
        connection: &mut Connection,
        head: ParsedCommand,
        meta: CommandMeta,
        core: &mut Core,
        others: &mut [Sibling<'_>],
        now: Now,
    ) -> Dispatch {
        let row = &table()[meta.row];
        let (database, request) = (connection.session().database, connection.pipeline().next_request());
        let line = self
            .is_monitored()
            .then(|| monitor::client_line(&*self.shared.host, connection, (row, &head.argv, database)))
            .flatten();
        // Other commands of the frontend are too short to be worth a clock reading.
        let began =
            matches!(row.family, Family::Server(ServerCommand::Debug)).then(|| self.shared.host.mono());
        let words = (began.is_some() || self.shared.slow_log.keeps_all()).then(|| head.argv.clone());
        let queued = connection.session().transaction.next_line(row, &head.argv);
        let is_audited = self.shared.security.audit.is_on();
        let audited = is_audited.then(|| Audited::of(connection, row, &head.argv)).flatten();
        let dispatch = self.dispatch_command(connection, head, meta, core, others, now);
        let took = began
            .map(|began| self.shared.host.mono() - began)
            .inspect(|took| self.shared.latency.record(*took, self.shared.host.wall_ms()))
            .unwrap_or_default();
        // It is recorded when it runs.
        if queued.is_some_and(|line| connection.session_mut().transaction.keep_line(line)) {
            return dispatch;
        }
        if let Some(audited) = audited {
            self.audit_dispatched(connection, audited, &dispatch);
        }
        if let Some(line) = line {
            self.show(connection, row, request, line);
            self.send_to_monitors(core, now);
        }
        if let (Some(words), false) = (words, matches!(dispatch, Dispatch::NoReply)) {
            self.shared.slow_log.record(connection, row, &words, took, self.shared.host.wall_ms());
        }
        // A command that the core runs is counted when it completes.
        let ending = match &dispatch {
            Dispatch::Reply(reply) | Dispatch::ForcedReply(reply) | Dispatch::ReplyAndClose(reply) => {
                Some(Ending::of(reply))
            }
            Dispatch::NoReply => matches!(row.family, Family::Subscription(_)).then_some(Ending::Succeeded),
        };
        ending.into_iter().for_each(|ending| self.shared.command_stats.count_timed(meta.row, ending, took));
        dispatch
    }

    fn dispatch_command(
        &mut self,
        connection: &mut Connection,
        head: ParsedCommand,
        meta: CommandMeta,
        core: &mut Core,
        others: &mut [Sibling<'_>],
        now: Now,
    ) -> Dispatch {
        let row = &table()[meta.row];
        if let Some(Progress::Rejected(rejection)) = head.progress.as_deref() {
            return Dispatch::Reply(rejection.clone());
        }
        if connection.peer().port.is_sentinel()
            && let Some(rejection) = sentinel::rejection(row)
        {
            return Dispatch::Reply(rejection);
        }
        // WITH is not allowed in a transaction, so its script is not looked up.
        let is_wrapper_in_multi =
            matches!(row.family, Family::Wrapper) && connection.session().transaction.is_open();
        if !is_wrapper_in_multi && let Some(call) = StoredCall::of(row, &head.argv) {
            return match pubsub::restriction_error(connection, row) {
                Some(rejection) => Dispatch::Reply(rejection),
                None => self.call_stored(connection, head, call, meta, core, now),
            };
        }
        if let Some(rejection) = standalone::rejection(connection.peer().port, row) {
            return Dispatch::Reply(match connection.session().transaction.is_open() {
                true => connection.queue_known(rejection),
                false => pubsub::restriction_error(connection, row).unwrap_or(rejection),
            });
        }
        if connection.session().transaction.must_queue(row) {
            return Dispatch::Reply(connection.queue(row, &head.argv));
        }
        let argv = &head.argv[..];
        if let Some(rejection) = pubsub::restriction_error(connection, row) {
            return Dispatch::Reply(rejection);
        }
        connection.usage_mut().record_command(row);
        match row.family {
            Family::Wrapper if let Some(words) = with_multi::queued_words(argv) => {
                let dispatch = self.with_multi(connection, (argv, words), meta, core, now);
                connection.keep_arguments(head.argv, &dispatch);
                dispatch
            }
            Family::Data(_) | Family::Wrapper => {
                let dispatch = self.data_command(connection, argv, meta, core, now);
                connection.keep_arguments(head.argv, &dispatch);
                dispatch
            }
            Family::Transaction(command) => {
                let dispatch = self.transaction(connection, command, meta, core, others, now);
                connection.keep_arguments(head.argv, &dispatch);
                dispatch
            }
            Family::Scripts(ScriptCommand::Flush) => self.flush_scripts(connection, head, meta, core, now),
            Family::Scripts(command) => self.script_command(connection, command, argv, meta, core, now),
            Family::Payload(command) => self.payload_command(connection, command, argv, meta, core, now),
            Family::Subscription(command) => {
                let subscribed = self.subscribe(connection, command, row, argv, core, now);
                subscribed.map_or_else(Dispatch::Reply, |replies| connection.reply_all(replies, now))
            }
            Family::Server(ServerCommand::QuartetFault) => {
                self.fault(connection, argv, meta).map_or(Dispatch::NoReply, Dispatch::Reply)
            }
            Family::Server(ServerCommand::QuartetDoctor | ServerCommand::QuartetRelay) => {
                self.submit_admin(connection, argv, meta)
            }
            Family::Server(ServerCommand::ConfigSet) if cluster_settings::is_named(argv) => {
                self.set_cluster_settings(connection, argv, meta, core, now)
            }
            Family::Server(ServerCommand::Debug) => {
                Dispatch::Reply(debug::run(argv, &self.shared, core, others))
            }
            Family::Server(ServerCommand::QuartetMigration) => {
                Dispatch::Reply(self.migration_command(connection, argv, core))
            }
            Family::Server(ServerCommand::QuartetFeed) => {
                self.feed_command(connection, argv, meta, core, now)
            }
            Family::Server(ServerCommand::ReplConf) => {
                Dispatch::Reply(connection.session_mut().sync.set(&argv[1..]))
            }
            Family::Server(ServerCommand::Sync) => self.begin_rdb_transfer(connection, core, now),
            Family::Server(ServerCommand::Monitor) => Dispatch::Reply(self.monitor(connection)),
            Family::Acl(command @ (AclCommand::SetUser | AclCommand::DelUser | AclCommand::Apply)) => {
                self.change_users(connection, command, argv, meta, core, now)
            }
            Family::Server(_) if let Some(Need::Worker(worker)) = Need::of(row, argv, core) => {
                self.forward(worker, connection, argv, meta)
            }
            _ if cluster_wide::is_cluster_wide(connection.peer().port, row) => {
                self.run_everywhere(connection, argv, meta, core, others, now)
            }
            Family::Acl(_) | Family::Connection(_) | Family::Server(_) | Family::Cluster(_) => {
                self.run_local(connection, row, argv, core, others, now)
            }
        }
    }

    /// Runs a command that the frontend completes at once.
    pub(super) fn run_local(
        &mut self,
        connection: &mut Connection,
        row: &'static Row,
        argv: &[Bytes],
        core: &mut Core,
        others: &mut [Sibling<'_>],
        now: Now,
    ) -> Dispatch {
        match row.family {
            Family::Connection(ConnectionCommand::Tracking(command)) => {
                return Dispatch::Reply(self.tracking_command(connection, command, argv, others));
            }
            Family::Acl(command) => {
                return Dispatch::Reply(acl::run(connection, command, row, argv, &self.shared.security));
            }
            Family::Connection(ConnectionCommand::ClientKill) => {
                return self.client_kill(Some(connection), argv, core, others, now);
            }
            Family::Server(ServerCommand::HotKeys) => {
                return Dispatch::Reply(self.hot_keys(argv, others, now));
            }
            Family::Connection(ConnectionCommand::ClientUnblock) => {
                return self.client_unblock(argv, core, others, now);
            }
            Family::Connection(ConnectionCommand::ClientPause) => {
                return Dispatch::Reply(self.shared.pause.extend(argv, now.mono));
            }
            Family::Connection(ConnectionCommand::ClientUnpause) => {
                self.shared.pause = Default::default();
                return Dispatch::Reply(Reply::OK);
            }
            Family::Connection(ConnectionCommand::Reset) => {
                self.stop_tracking(connection.id());
                pubsub::unsubscribe_all(connection, core, now);
            }
            _ => {}
        }
        let mut context = Context {
            now,
            port: connection.peer().port,
            core,
            connections: &self.connections,
            siblings: others,
            shared: &mut self.shared,
        };
        match row.family {
            Family::Connection(command) => connection_commands::run(connection, command, row, argv, &context),
            Family::Cluster(command) => Dispatch::Reply(cluster::run(command, argv, &context, self.me)),
            _ => Dispatch::Reply(server_commands::run(row, argv, &mut context)),
        }
    }

    /// This node's part of HOTKEYS.
    pub(super) fn hot_keys(&mut self, argv: &[Bytes], others: &mut [Sibling<'_>], now: Now) -> Reply {
        let others = others.iter_mut().map(|other| &mut other.frontend.shared.hot_keys);
        HotKeys::run(others.chain([&mut self.shared.hot_keys]).collect(), argv, &*self.shared.host, now)
    }

    /// Parses and submits a command on keys.
    pub(super) fn data_command(
        &mut self,
        connection: &mut Connection,
        argv: &[Bytes],
        meta: CommandMeta,
        core: &mut Core,
        now: Now,
    ) -> Dispatch {
        let mut parsed = match parse_request_in(connection.session().database, argv) {
            Ok(parsed) => parsed,
            Err(rejection) => {
                self.tally_of(connection).count(table()[meta.row].name, OutcomeClass::Error, Duration::ZERO);
                if table()[meta.row].name == "watch" {
                    connection.session_mut().transaction.lose_watch();
                }
                return Dispatch::Reply(rejection);
            }
        };
        if let Some(mut watch) = WatchRequest::of(&parsed.request.command) {
            connection.restrict_watch(&mut watch, &table()[meta.row], argv);
            parsed.request.command = Command::Changes(watch);
        }
        connection.fill(&mut parsed.request, now.mono);
        let awaited = match &parsed.request.command {
            Command::Watch { keys } => return self.watch_keys(connection, keys.clone(), meta, core, now),
            // Later commands do not start until it completes.
            Command::Blocking(blocking) if blocking.timeout_ms == Some(0) => Some(Awaited::Attempt),
            Command::Changes(watch) if !watch.blocks() => Some(Awaited::Attempt),
            Command::Blocking(_) | Command::Changes(_) => Some(Awaited::Element(Default::default())),
            Command::SessionResume { .. } => Some(Awaited::Session { sends_reply: !meta.is_silent }),
            Command::Script(script) => {
                if self.keep_script(&script.source) && !table()[meta.row].calls_stored_script() {
                    self.share_script(&script.source, core, now);
                }
                None
            }
            _ => None,
        };
        self.shared.trace.record_command(connection.trace_number(), argv);
        let row = &table()[meta.row];
        let transform = match parsed.request.command {
            Command::Wait { .. } if row.name == "waitaof" => ReplyTransform::WaitAof,
            _ => connection.hiding_keys(row, node_scope::limit(&mut parsed.request, connection, core)),
        };
        match self.submit(connection, parsed, meta, transform, core, now) {
            Ok(request) => {
                if let Some(awaited) = awaited {
                    connection.await_reply(request, awaited);
                }
                Dispatch::NoReply
            }
            Err(rejection) => Dispatch::Reply(rejection),
        }
    }

    /// WATCH of keys with these stored names.
    pub(super) fn watch_keys(
        &mut self,
        connection: &mut Connection,
        keys: Vec<Bytes>,
        meta: CommandMeta,
        core: &mut Core,
        now: Now,
    ) -> Dispatch {
        if connection.session().transaction.is_open() {
            return Dispatch::Reply(Reply::error("ERR WATCH inside MULTI is not allowed"));
        }
        let submitted =
            self.submit_linearizable(connection, Command::Watch { keys: keys.clone() }, meta, core, now);
        if submitted.is_err() {
            connection.session_mut().transaction.lose_watch();
        }
        submitted.map_or_else(Dispatch::Reply, |request| {
            connection.await_reply(request, Awaited::Versions { keys });
            Dispatch::NoReply
        })
    }
}

impl Connection {
    /// Keeps the arguments of the command just dispatched, if it is in flight.
    pub(super) fn keep_arguments(&mut self, words: Vec<Bytes>, dispatch: &Dispatch) {
        if matches!(dispatch, Dispatch::NoReply) {
            self.keep_submitted(words);
        }
    }

    /// Sends several replies to one command.
    pub(super) fn reply_all(&mut self, replies: Vec<Reply>, now: Now) -> Dispatch {
        replies.into_iter().for_each(|reply| self.reply(reply, now.mono));
        Dispatch::NoReply
    }

    /// Queues a command for EXEC.
    pub(super) fn queue(&mut self, row: &'static Row, argv: &[Bytes]) -> Reply {
        let (port, transaction) = (self.peer().port, &mut self.session_mut().transaction);
        let queued = match row.family {
            Family::Data(_) => match parse_request_in(transaction.database(), argv) {
                Ok(ParsedRequest { request, .. }) if request.level_chosen => Queued::Known(Reply::error(
                    "ERR a command inside MULTI cannot choose its own consistency level; use CONSISTENCY before MULTI",
                )),
                // It cannot wait, and no copy of the transaction's writes exists yet.
                Ok(parsed) if matches!(parsed.request.command, Command::Wait { .. }) => {
                    let none = Reply::Int(0);
                    Queued::Known(if row.name == "wait" { none } else { Reply::Array(vec![none; 2]) })
                }
                Ok(ParsedRequest { request, .. }) => Queued::Data(request.command),
                Err(rejection) => Queued::Known(rejection),
            },
            _ if cluster_wide::is_cluster_wide(port, row) => Queued::Deferred(row, argv.to_vec()),
            _ => Queued::Own(row, argv.to_vec()),
        };
        transaction.queue(queued, argv)
    }

    /// Queues a reply that is already known for EXEC.
    pub(super) fn queue_known(&mut self, reply: Reply) -> Reply {
        self.session_mut().transaction.queue(Queued::Known(reply), &[])
    }
}
