//! Dispatches one command: to the core, to the connection's transaction queue, or to a handler in
//! `commands`.

use super::STOPPING;
use crate::access::audit::Audited;
use crate::access::exec_aborted;
use crate::commands::admin::{AdminRequest, check_relayed_size};
use crate::commands::client_kill::NO_SUCH_CLIENT;
use crate::commands::cluster_wide::Gathered;
use crate::commands::transactions::Queued;
use crate::commands::{
    acl, admin, client_kill, cluster, cluster_settings, cluster_wide, connection_commands, debug,
    dump_restore, migration, monitor, pubsub, scripts, sentinel, server_commands, standalone, tracking,
    with_multi,
};
use crate::connection::dispatch::{CommandMeta, Dispatch};
use crate::connection::rejected::Setting;
use crate::connection::{Awaited, Connection, ParsedCommand, Progress, ReplyMode, rejected};
use crate::node_wide::needs::Need;
use crate::node_wide::relayed::{self, Caller};
use crate::state::context::Context;
use crate::state::hot_keys::HotKeys;
use crate::state::slow_log::{LoggedCommand, Spent};
use crate::{RespFrontend, Sibling, access, row_number};
use bytes::Bytes;
use node::Core;
use proto::commands::{
    AclCommand, ConnectionCommand, Family, ParsedRequest, Row, ScriptCommand, ServerCommand, StoredCall,
    lookup, parse_request_in, resolve, table,
};
use proto::request::command::Command;
use proto::request::script_calls::Ending;
use proto::time::Now;
use proto::values::reply::Reply;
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
        let row = head.row.map_or_else(|| resolve(&head.argv), Ok);
        if let Ok(Row {
            family: Family::Connection(ConnectionCommand::Auth | ConnectionCommand::Hello),
            ..
        }) = row
        {
            let Some(undelayed) = self.parking.delay_login(connection, head, &self.shared.security, now)
            else {
                return;
            };
            head = undelayed;
        }
        if self.shared.pause.is_active(now.mono)
            && row.as_ref().is_ok_and(|row| self.shared.pause.delays(connection, row, &head.argv))
        {
            return self.parking.pause(connection, head);
        }
        if let Ok(row) = row
            && !matches!(row.family, Family::Data(_))
            && others.is_empty()
            && self.shared.statistics.round().is_none()
            && let Some(need) = Need::of_client(connection, row, &head.argv, core)
        {
            connection.put_back(head);
            return self.park_client(connection, need);
        }
        self.shared.statistics.count_command();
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
                return self.acceptor.reject_http(connection, now.mono);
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
            self.shared.statistics.count_calls(row_number(row), Ending::Rejected, 1);
        }
        if argv[0].eq_ignore_ascii_case(b"EXEC") {
            connection.session_mut().transaction = Default::default();
            let Reply::Error(why) = &rejection else { return rejection };
            return exec_aborted(Reply::error(why.trim_start_matches("ERR ").to_owned()));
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
        let row = &table()[number];
        let unmet = connection.begin_command(number, now.mono);
        let rejection = access::authorize(&self.shared.security, connection, row, argv, now).or(unmet)?;
        self.shared.statistics.count_calls(number, Ending::Rejected, 1);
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
        let database = connection.session().database;
        let request = connection.pipeline().next_request();
        let line = self
            .monitors
            .is_active()
            .then(|| monitor::client_line(&*self.shared.host, connection, row, &head.argv, database))
            .flatten();
        // Other commands of the frontend are too short to be worth a clock reading.
        let began =
            matches!(row.family, Family::Server(ServerCommand::Debug)).then(|| self.shared.host.mono());
        let words =
            (began.is_some() || self.shared.statistics.slow_log().keeps_all()).then(|| head.argv.clone());
        let queued = connection.session().transaction.next_line(row, &head.argv);
        let is_audited = self.shared.security.audit.is_on();
        let audited = is_audited.then(|| Audited::of(connection, row, &head.argv)).flatten();
        let dispatch = self.dispatch_command(connection, head, meta, core, others, now);
        let took = began
            .map(|began| self.shared.host.mono() - began)
            .inspect(|took| self.shared.statistics.record_latency(*took, self.shared.host.wall_ms()))
            .unwrap_or_default();
        // It is recorded when it runs.
        if queued.is_some_and(|line| connection.session_mut().transaction.keep_line(line)) {
            return dispatch;
        }
        if let Some(audited) = audited {
            self.audits.dispatched(connection, audited, &dispatch);
        }
        if let Some(line) = line {
            self.monitors.show(connection, row, request, line);
            self.send_to_monitors(core, now);
        }
        if let (Some(words), false) = (words, matches!(dispatch, Dispatch::NoReply)) {
            let spent = Spent { execution: took, ..Spent::default() };
            self.shared.statistics.slow_log().record(
                LoggedCommand::of(connection, row, &words),
                spent,
                self.shared.host.wall_ms(),
            );
        }
        // A command that the core runs is counted when it completes.
        let ending = match &dispatch {
            Dispatch::Reply(reply) | Dispatch::ForcedReply(reply) | Dispatch::ReplyAndClose(reply) => {
                Some(Ending::of(reply))
            }
            Dispatch::NoReply => matches!(row.family, Family::Subscription(_)).then_some(Ending::Succeeded),
        };
        if let Some(ending) = ending {
            self.shared.statistics.count_timed_call(meta.row, ending, took);
        }
        dispatch
    }

    fn dispatch_command(
        &mut self,
        connection: &mut Connection,
        mut head: ParsedCommand,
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
        if let Some(rejection) = connection.session().transaction.level_rejection(row, &head.argv) {
            return Dispatch::Reply(rejection);
        }
        if let Some(call) = StoredCall::of(row, &head.argv) {
            return match pubsub::restriction_error(connection, row) {
                Some(rejection) => Dispatch::Reply(rejection),
                None => {
                    let step = scripts::call(connection, &mut head, call, &self.shared.scripts);
                    self.continue_script(connection, head, step, meta, core, now)
                }
            };
        }
        if let Some(rejection) = standalone::rejection(connection.peer().port, row) {
            return Dispatch::Reply(if connection.session().transaction.is_open() {
                connection.queue_known(rejection)
            } else {
                pubsub::restriction_error(connection, row).unwrap_or(rejection)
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
                let dispatch = self.with_multi(connection, argv, words, meta, core, now);
                connection.keep_arguments(head.argv, &dispatch);
                dispatch
            }
            Family::Data(_) | Family::Wrapper => {
                let dispatch = self.data_command(connection, row, argv, meta, core, now);
                connection.keep_arguments(head.argv, &dispatch);
                dispatch
            }
            Family::Transaction(command) => {
                let dispatch = self.transaction(connection, command, meta, core, others, now);
                connection.keep_arguments(head.argv, &dispatch);
                dispatch
            }
            Family::Scripts(ScriptCommand::Flush) => {
                let cache = &mut self.shared.scripts;
                let step = scripts::flush(connection, &mut head, cache, &mut self.outbox, core, now);
                self.continue_script(connection, head, step, meta, core, now)
            }
            Family::Scripts(command) => {
                let cache = &mut self.shared.scripts;
                let planned = scripts::plan(connection, command, argv, cache, &mut self.outbox, core);
                self.submit_planned(connection, argv, planned, meta, core, now)
            }
            Family::Payload(command) => {
                let planned = dump_restore::plan(connection, command, argv, core);
                self.submit_planned(connection, argv, planned, meta, core, now)
            }
            Family::Subscription(command) => {
                let subscribed = pubsub::subscribe(connection, command, row, argv, core, now);
                subscribed.map_or_else(Dispatch::Reply, |replies| connection.reply_all(replies, now))
            }
            Family::Server(ServerCommand::QuartetFault) => {
                admin::submit_fault(connection, argv, meta, &*self.shared.host, &mut self.outbox)
            }
            Family::Server(ServerCommand::QuartetDoctor | ServerCommand::QuartetRelay) => {
                admin::submit(connection, argv, meta, &mut self.outbox)
            }
            Family::Server(ServerCommand::ConfigSet) if cluster_settings::is_named(argv) => {
                self.set_cluster_settings(connection, argv, meta, core, now)
            }
            Family::Server(ServerCommand::Debug) => Dispatch::Reply(debug::run(
                argv,
                self.shared.startup.allows_debug(),
                &*self.shared.host,
                core,
                others,
            )),
            Family::Server(ServerCommand::QuartetMigration) => {
                Dispatch::Reply(migration::run(connection, argv, core, &mut self.shared.core_inputs))
            }
            Family::Server(ServerCommand::QuartetFeed) => {
                self.feed_command(connection, argv, meta, core, now)
            }
            Family::Server(ServerCommand::ReplConf) => {
                Dispatch::Reply(connection.session_mut().sync.set(&argv[1..]))
            }
            Family::Server(ServerCommand::Sync) => {
                self.rdb_transfers.begin(connection, &self.shared.security, &*self.shared.host, core, now)
            }
            Family::Server(ServerCommand::Monitor) => {
                Dispatch::Reply(self.monitors.add(connection, &mut self.outbox))
            }
            Family::Acl(command @ (AclCommand::SetUser | AclCommand::DelUser | AclCommand::Apply)) => {
                self.change_users(connection, command, argv, meta, core, now)
            }
            Family::Server(_) if let Some(Need::Worker(worker)) = Need::of(row, argv, core) => {
                relayed::forward(worker, connection, argv, meta, &mut self.outbox)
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
                return client_kill::unblock(argv, &self.connections, core, others, now);
            }
            Family::Connection(ConnectionCommand::ClientPause) => {
                return Dispatch::Reply(self.shared.pause.extend(argv, now.mono));
            }
            Family::Connection(ConnectionCommand::ClientUnpause) => {
                self.shared.pause = Default::default();
                return Dispatch::Reply(Reply::OK);
            }
            Family::Connection(ConnectionCommand::Reset) => {
                self.shared.tracking(&mut self.queues).stop(connection.id());
                pubsub::unsubscribe_all(connection, core, now);
            }
            _ => {}
        }
        let context = Context {
            now,
            port: connection.peer().port,
            core,
            connections: &self.connections,
            siblings: others,
        };
        match row.family {
            Family::Connection(ConnectionCommand::Tracking(command)) => Dispatch::Reply(tracking::run(
                connection,
                command,
                argv,
                &context,
                &mut self.shared.tracking(&mut self.queues),
            )),
            Family::Connection(command) => connection_commands::run(
                connection,
                command,
                row,
                argv,
                &context,
                &self.shared.security,
                self.shared.statistics.board(),
            ),
            Family::Cluster(command) => {
                Dispatch::Reply(cluster::run(connection, command, argv, &context, &self.shared, self.me))
            }
            _ => Dispatch::Reply(server_commands::run(row, argv, &context, &mut self.shared)),
        }
    }

    /// This node's part of HOTKEYS.
    pub(super) fn hot_keys(&mut self, argv: &[Bytes], others: &mut [Sibling<'_>], now: Now) -> Reply {
        let others = others.iter_mut().map(|other| &mut other.frontend.shared.hot_keys);
        HotKeys::run(others.chain([&mut self.shared.hot_keys]).collect(), argv, &*self.shared.host, now)
    }

    /// Runs a command of `cluster_wide`. Later commands of its connection wait for it.
    pub(super) fn run_everywhere(
        &mut self,
        connection: &mut Connection,
        argv: &[Bytes],
        meta: CommandMeta,
        core: &mut Core,
        others: &mut [Sibling<'_>],
        now: Now,
    ) -> Dispatch {
        let row = &table()[meta.row];
        if let Err(error) = check_relayed_size(argv) {
            return Dispatch::Reply(error);
        }
        let dispatch = self.run_local(connection, row, argv, core, others, now);
        let own = connection.reply_in_exec(dispatch);
        if matches!(&own, Reply::Error(text) if text != NO_SUCH_CLIENT) {
            return Dispatch::Reply(own);
        }
        let gathered = Gathered::new(row, connection.restrictions().cloned(), own);
        let request = connection.reserve_reply(meta);
        connection.await_reply(request, Awaited::Cluster);
        let everywhere = AdminRequest::Everywhere { words: argv.to_vec(), gathered };
        self.outbox.queue_admin((connection.id(), request, everywhere));
        Dispatch::NoReply
    }

    /// CONFIG SET that includes cluster settings.
    pub(super) fn set_cluster_settings(
        &mut self,
        connection: &mut Connection,
        argv: &[Bytes],
        meta: CommandMeta,
        core: &mut Core,
        now: Now,
    ) -> Dispatch {
        cluster_settings::prepare(argv, core, |pairs| self.shared.set(pairs)).map_or_else(
            Dispatch::Reply,
            |settings| {
                crate::commands::change_log::settings(connection, &settings);
                self.setting_changes.add(
                    Caller::waiting(connection, meta),
                    settings,
                    self.users_generation,
                    now.mono,
                );
                self.poll_pending_settings(core, now);
                Dispatch::NoReply
            },
        )
    }

    pub(super) fn poll_pending_settings(&mut self, core: &mut Core, now: Now) {
        for (caller, reply) in self.setting_changes.poll(&self.shared.security, core, now) {
            self.reply_to(caller, reply, now.mono);
        }
    }

    /// Starts a change of users.
    pub(super) fn change_users(
        &mut self,
        connection: &mut Connection,
        command: AclCommand,
        argv: &[Bytes],
        meta: CommandMeta,
        core: &Core,
        now: Now,
    ) -> Dispatch {
        self.user_changes.prepare(command, argv, &self.shared.security, &*self.shared.host, core).map_or_else(
            Dispatch::Reply,
            |proposal| {
                let caller = Caller::waiting(connection, meta);
                self.user_changes.add(caller, command, proposal, self.users_generation, now.mono);
                Dispatch::NoReply
            },
        )
    }
}

impl Connection {
    /// Keeps the arguments of the command just dispatched, if it is in flight.
    pub(crate) fn keep_arguments(&mut self, words: Vec<Bytes>, dispatch: &Dispatch) {
        if matches!(dispatch, Dispatch::NoReply) {
            self.keep_submitted(words);
        }
    }

    /// Sends several replies to one command.
    pub(crate) fn reply_all(&mut self, replies: Vec<Reply>, now: Now) -> Dispatch {
        for reply in replies {
            self.reply(reply, now.mono);
        }
        Dispatch::NoReply
    }

    /// Queues a command for EXEC.
    pub(crate) fn queue(&mut self, row: &'static Row, argv: &[Bytes]) -> Reply {
        let port = self.peer().port;
        let transaction = &mut self.session_mut().transaction;
        let queued = match row.family {
            Family::Data(_) => match parse_request_in(transaction.database(), argv) {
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
    pub(crate) fn queue_known(&mut self, reply: Reply) -> Reply {
        self.session_mut().transaction.queue(Queued::Known(reply), &[])
    }
}
