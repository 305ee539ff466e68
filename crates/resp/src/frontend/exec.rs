//! Runs a transaction: the commands of the frontend, then the request for the core, and then the
//! `deferred` commands or a `rollback`. `commands::transactions` has its queue.

use crate::access::audit::Audited;
use crate::access::exec_aborted;
use crate::calls::InnerCalls;
use crate::commands::deferred::{DeferredCommand, DeferredExec, changes_the_node};
use crate::commands::own_replies::OwnReplies;
use crate::commands::rollback::{Checkpoint, RolledBack, Uncommitted};
use crate::commands::transactions::{Executable, Queued, QueuedLine, Transaction};
use crate::commands::{cluster_settings, cluster_wide, pubsub};
use crate::connection::dispatch::{CommandMeta, Dispatch};
use crate::connection::pipeline::{HiddenKeys, ReplyTransform};
use crate::connection::{Awaited, Connection, ReplyMode};
use crate::limits::MAX_REPLY_BYTES;
use crate::node_wide::needs::Need;
use crate::security::users::log::Context;
use crate::{RespFrontend, Sibling, access, row_number};
use bytes::Bytes;
use node::Core;
use proto::commands::{
    AclCommand, Family, Meta, ParsedRequest, Row, ServerCommand, TransactionCommand, resolve,
};
use proto::peer::subscribers::ToSubscribers;
use proto::request::command::{Command, Request};
use proto::time::Now;
use proto::values::database::{Database, plain};
use proto::values::reply::Reply;
use std::collections::VecDeque;
use worker::io::Input;

/// What remains of a transaction after the frontend has done its part. The numbers are positions in
/// the reply of EXEC.
#[derive(Default)]
struct Prepared {
    commands: Vec<Command>,
    known: Vec<(usize, Reply)>,
    transforms: Vec<(usize, ReplyTransform)>,
    /// Of a subscription command's confirmations, all but the first follow the reply of EXEC.
    confirmations: Vec<Reply>,
    deferred: VecDeque<DeferredCommand>,
    scripts_after_flush: Option<Vec<Bytes>>,
    own_replies: OwnReplies,
}

/// A queued command that the frontend runs itself.
#[derive(Clone, Copy)]
struct OwnCommand<'a> {
    row: &'static Row,
    argv: &'a [Bytes],
}

impl RespFrontend {
    /// MULTI, EXEC, DISCARD, UNWATCH.
    pub(super) fn transaction(
        &mut self,
        connection: &mut Connection,
        command: TransactionCommand,
        meta: CommandMeta,
        core: &mut Core,
        others: &mut [Sibling<'_>],
        now: Now,
    ) -> Dispatch {
        let database = connection.session().database;
        let transaction = &mut connection.session_mut().transaction;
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
        let queued_bytes = connection.session().transaction.bytes();
        let Executable { commands, lines, watches } = match connection.session_mut().transaction.take() {
            Ok(content) => content,
            Err(aborted) => return Dispatch::Reply(aborted),
        };
        for QueuedLine { row, argv, database, .. } in &lines {
            if let Err(denied) = access::check(
                &self.shared.security,
                connection,
                row,
                argv,
                *database,
                Context::Transaction,
                now,
            ) {
                return Dispatch::Reply(exec_aborted(denied));
            }
        }
        for watch in connection.restrictions().map_or(&[][..], |_| &watches) {
            let argv = [Bytes::from_static(b"WATCH"), watch.key.slice_ref(plain(&watch.key))];
            let row = resolve(&argv).expect("WATCH has one key");
            let database = Database::of(&watch.key);
            if let Err(denied) = access::check(
                &self.shared.security,
                connection,
                row,
                &argv,
                database,
                Context::Transaction,
                now,
            ) {
                return Dispatch::Reply(exec_aborted(denied));
            }
        }
        // A queued AUTH takes effect below. The other commands were checked for this user.
        let account = connection.session().account.clone();
        let restrictions = connection.restrictions().cloned();
        let own = commands.iter().filter_map(|queued| match queued {
            Queued::Own(row, _) => Some(*row),
            _ => None,
        });
        let checkpoint = Checkpoint::take(&self.shared.client_caches, connection, own);
        let Prepared {
            commands,
            known,
            transforms,
            confirmations,
            deferred,
            scripts_after_flush,
            own_replies,
        } = match self.prepare(connection, commands, core, others, now) {
            Ok(prepared) => prepared,
            Err(error) => return self.roll_back(connection, checkpoint, error),
        };
        let mut exec = DeferredExec {
            meta,
            commands: deferred,
            scripts_after_flush,
            transform: ReplyTransform::Unchanged,
            level_chosen: false,
            reply: Reply::Nil,
            confirmations,
            calls: InnerCalls { queued: lines, ..InnerCalls::default() },
            own_replies,
        };
        if commands.is_empty() && watches.is_empty() {
            exec.reply = Reply::Array(known.into_iter().map(|(_, reply)| reply).collect());
            if !exec.has_work() {
                std::mem::take(&mut exec.calls).record(
                    connection,
                    &exec.reply,
                    &*self.shared.host,
                    &mut self.shared.statistics,
                    &mut self.monitors,
                );
            }
            return connection.finish_exec(exec, now);
        }
        let mut request = Request::new(Command::Transaction { watches, commands });
        connection.fill(&mut request, now.mono);
        let parsed = ParsedRequest { request, meta: Meta::Off };
        let mut transform = ReplyTransform::Transaction { own: known, transforms };
        if let Some(rights) = restrictions {
            let listings = exec.calls.queued.iter().filter(|line| line.row.lists_keys());
            let listings = listings.map(|line| (Some(line.position), line.row, line.database)).collect();
            transform = ReplyTransform::HideKeys(Box::new(HiddenKeys { rights, listings, first: transform }));
        }
        let is_deferred = exec.has_work();
        if is_deferred {
            exec.transform = std::mem::take(&mut transform);
            exec.level_chosen = parsed.request.level_chosen;
        }
        let meta = CommandMeta { is_silent: meta.is_silent || is_deferred, ..meta };
        let next_account = std::mem::replace(&mut connection.session_mut().account, account);
        let submitted = self.submit(connection, parsed, meta, transform, core, now);
        connection.session_mut().account = next_account;
        let checkpoint = checkpoint.filter(|checkpoint| checkpoint.is_needed(connection.session()));
        let request = match submitted {
            Ok(request) => request,
            Err(rejection) => return self.roll_back(connection, checkpoint, rejection),
        };
        connection.pipeline_mut().count_queued(queued_bytes);
        if is_deferred || checkpoint.is_some() {
            connection.await_reply(request, Awaited::Exec(None));
        }
        let confirmations = if is_deferred { 0 } else { exec.confirmations.len() };
        connection.session_mut().transaction.uncommitted =
            checkpoint.map(|checkpoint| Box::new(Uncommitted { checkpoint, confirmations }));
        if is_deferred {
            connection.finish_exec(exec, now)
        } else {
            if let Some(calls) = connection.pipeline_mut().inner_calls(request) {
                *calls = exec.calls;
            }
            connection.reply_all(exec.confirmations, now)
        }
    }

    /// Ends a transaction with this error, before the core has got it.
    fn roll_back(
        &mut self,
        connection: &mut Connection,
        checkpoint: Option<Checkpoint>,
        error: Reply,
    ) -> Dispatch {
        if let Some(checkpoint) = checkpoint {
            self.rollbacks.restore(connection, checkpoint, &mut self.shared.tracking(&mut self.queues));
        }
        Dispatch::Reply(error)
    }

    /// Runs the queued commands of the frontend, and collects those of the core. An error is the
    /// reply of EXEC.
    fn prepare(
        &mut self,
        connection: &mut Connection,
        queue: Vec<Queued>,
        core: &mut Core,
        others: &mut [Sibling<'_>],
        now: Now,
    ) -> Result<Prepared, Reply> {
        let added = |queued: &Queued| match queued {
            Queued::Own(row, argv) | Queued::Deferred(row, argv) => pubsub::added_subscriptions(row, argv),
            _ => 0,
        };
        pubsub::check_room(connection, queue.iter().map(added).sum())
            .map_err(|it| it.discarding("transaction"))?;
        let mut prepared = Prepared::default();
        let Prepared {
            commands,
            known,
            transforms,
            confirmations,
            deferred,
            scripts_after_flush,
            own_replies,
        } = &mut prepared;
        for (queued, at) in queue.into_iter().zip(0..) {
            match queued {
                Queued::Data(Command::ToSubscribers(request)) => {
                    let reply = core.subscriber_counts().reply(&request);
                    if let ToSubscribers::Publish(_) = request {
                        commands.push(Command::ToSubscribers(request));
                        transforms.push((at, ReplyTransform::Replace(reply)));
                    } else {
                        known.push((at, own_replies.admit(reply)?));
                    }
                }
                Queued::Data(command) => {
                    if let Command::Script(script) = &command {
                        match scripts_after_flush {
                            Some(sources) => sources.push(script.source.clone()),
                            None => self.shared.scripts.keep_everywhere(
                                &script.source,
                                &mut self.outbox,
                                core,
                                now,
                            ),
                        }
                    }
                    commands.push(command);
                }
                Queued::Translated(command, transform) => {
                    commands.push(command);
                    transforms.push((at, transform));
                }
                Queued::Known(reply) => known.push((at, reply)),
                Queued::ScriptFlush(delete) => {
                    *scripts_after_flush = Some(Vec::new());
                    if let Some(delete) = delete {
                        commands.push(delete);
                        transforms.push((at, ReplyTransform::Replace(Reply::OK)));
                    } else {
                        known.push((at, Reply::OK));
                    }
                }
                Queued::Own(row, argv) => {
                    self.shared.statistics.end_round(); // they lack the effects of the commands before it
                    let command = OwnCommand { row, argv: &argv };
                    let dispatch = self.run_queued(connection, command, confirmations, core, others, now);
                    if changes_the_node(row, &argv) {
                        own_replies.note_effect();
                    }
                    known.push((at, own_replies.admit(connection.reply_in_exec(dispatch))?));
                }
                Queued::Deferred(row, argv) => {
                    known.push((at, Reply::Nil));
                    deferred.push_back((at, row, argv));
                }
            }
        }
        Ok(prepared)
    }

    /// Runs a queued command that needs no other node.
    fn run_queued(
        &mut self,
        connection: &mut Connection,
        OwnCommand { row, argv }: OwnCommand<'_>,
        confirmations: &mut Vec<Reply>,
        core: &mut Core,
        others: &mut [Sibling<'_>],
        now: Now,
    ) -> Dispatch {
        let Family::Subscription(command) = row.family else {
            return self.run_local(connection, row, argv, core, others, now);
        };
        let replies = pubsub::subscribe(connection, command, row, argv, core, now);
        let mut replies = replies.unwrap_or_else(|error| vec![error]).into_iter();
        let first = replies.next();
        confirmations.extend(replies);
        first.map_or(Dispatch::NoReply, Dispatch::Reply)
    }

    /// Runs deferred commands until one must wait for other nodes, or sends the reply of EXEC.
    pub(super) fn continue_exec(
        &mut self,
        connection: &mut Connection,
        mut exec: Box<DeferredExec>,
        core: &mut Core,
        others: &mut [Sibling<'_>],
        now: Now,
    ) {
        if others.is_empty() && !self.layout.is_alone() {
            connection.defer(exec);
            return self.park_client(connection, Need::AllWorkers);
        }
        if let Some(sources) = exec.scripts_after_flush.take()
            && exec.has_committed()
        {
            self.shared.scripts.forget_everywhere(&mut self.outbox, core, now);
            for source in sources {
                self.shared.scripts.keep_everywhere(&source, &mut self.outbox, core, now);
            }
        }
        exec.own_replies.note_effect();
        while let Some((at, row, argv)) = exec.next_command() {
            let audited =
                if self.shared.security.audit.is_on() { Audited::of(connection, row, &argv) } else { None };
            let command = OwnCommand { row, argv: &argv };
            let dispatch = self.run_deferred(connection, &mut exec, command, core, others, now);
            if let Some(audited) = audited {
                self.audits.dispatched(connection, audited, &dispatch);
            }
            if let Some(request) = connection.awaited_request() {
                connection.await_reply(request, Awaited::Exec(Some(at)));
                if let Some(line) = exec.calls.queued.get_mut(at) {
                    line.is_counted = true;
                }
                return connection.defer(exec);
            }
            match exec.own_replies.admit(connection.reply_in_exec(dispatch)) {
                Ok(reply) => exec.set(at, reply),
                Err(unknown) => exec.reply = unknown,
            }
        }
        if connection.session().replies == ReplyMode::SkipNext && exec.meta.is_silent {
            connection.session_mut().replies = ReplyMode::On;
        }
        let DeferredExec { meta, reply, confirmations, calls, .. } = *exec;
        calls.record(connection, &reply, &*self.shared.host, &mut self.shared.statistics, &mut self.monitors);
        let reply = if reply.weight_bytes() > MAX_REPLY_BYTES {
            Reply::undeliverable(MAX_REPLY_BYTES)
        } else {
            reply
        };
        connection
            .reply_all((!meta.is_silent).then_some(reply).into_iter().chain(confirmations).collect(), now);
    }

    fn run_deferred(
        &mut self,
        connection: &mut Connection,
        exec: &mut DeferredExec,
        queued: OwnCommand<'_>,
        core: &mut Core,
        others: &mut [Sibling<'_>],
        now: Now,
    ) -> Dispatch {
        let OwnCommand { row, argv } = queued;
        // The user's permissions may have changed since the commit.
        if let Err(denied) = access::check(
            &self.shared.security,
            connection,
            row,
            argv,
            connection.session().database,
            Context::Transaction,
            now,
        ) {
            return Dispatch::Reply(denied);
        }
        let meta = CommandMeta { row: row_number(row), bytes: 0, is_silent: true, ..exec.meta };
        match row.family {
            Family::Acl(command @ (AclCommand::SetUser | AclCommand::DelUser | AclCommand::Apply)) => {
                self.change_users(connection, command, argv, meta, core, now)
            }
            Family::Server(ServerCommand::ConfigSet) if cluster_settings::is_named(argv) => {
                self.set_cluster_settings(connection, argv, meta, core, now)
            }
            _ if cluster_wide::is_cluster_wide(connection.peer().port, row) => {
                self.run_everywhere(connection, argv, meta, core, others, now)
            }
            _ => self.run_queued(connection, queued, &mut exec.confirmations, core, others, now),
        }
    }

    /// Gives the core the restored subscriptions, and checks them against the restored user. Later
    /// commands may have run, so it reads the connection's current state.
    pub(super) fn finish_rollbacks(&mut self, core: &mut Core, now: Now) {
        for RolledBack { connection: id, subscriptions } in self.rollbacks.take() {
            let Some(mut connection) = self.connections.take(id) else { continue };
            for subscription in subscriptions {
                let is_on = connection.session().subscriptions.contains(&subscription);
                core.step(now, Input::Subscribe { connection: id, subscription, is_on });
            }
            self.reauthorize(&mut connection, core, now);
            self.settle(connection, core, now);
        }
    }
}
