//! Turns a client's command into what its origin logs, by trying it on the visible value.
//!
//! The trial gives the estimated reply, and the details that the log needs later: the value that
//! the write found, its lifetime, and whether it has renewed that value. The log evaluates the
//! command itself, so it is logged as it was sent, with these exceptions:
//!
//! * A transaction becomes one tentative write, without its reads.
//! * A command that the trial answers with an error is not logged.
//! * An expiry in the past becomes a DEL.
//! * A range of ranks that is no cap becomes a ZREM of the members that the origin saw.

use super::at_cut::{Scene, Views};
use super::overlays::Viewer;
use super::weak_requests::MissingDependency;
use bytes::Bytes;
use datatypes::{aborts, work};
use proto::hlc::Timestamp;
use proto::limits::{MAX_COLLECTION_REPLY_BYTES, MAX_COMMAND_BYTES};
use proto::log::entry::ClientRequestId;
use proto::log::lifetime::{Details, Found, Lifetime, Renewal};
use proto::log::tentative::Dots;
use proto::ops::{
    JsonWrite, KeyWrite, RangeQuery, Read, SortedSetRead, SortedSetWrite, Step, StringWrite, WeakSemantics,
    Write,
};
use proto::request::session::Session;
use proto::scaling::Limit;
use proto::values::reply::Reply;
use shard::arbitration::{REPLY_IS_VALUE, is_there};
use shard::query;
use storage::state::{ItemRef, ShardState};
use worker::levels::WeakAction;

/// With a request ID, the replies are logged too, and all must fit in a peer's frame.
const MAX_TRANSACTION_BYTES: usize = MAX_COLLECTION_REPLY_BYTES;

/// The writes of one key, as the origin will log them.
#[derive(Debug)]
pub struct Draft {
    /// The first write.
    pub write: Write,
    /// The others, and what the trial has shown.
    pub details: Details,
    /// What it has done to the expiry.
    pub renewal: Renewal,
    /// By how much the value grows beyond the size of the writes, as for SETBIT.
    pub(super) extra_bytes: usize,
    /// Whether it removes members for the scores or ranks that the origin saw. It must then not
    /// follow a write that it has not seen, which may have moved one of them out of the range.
    pub removes_range: bool,
}

/// A trial in progress.
#[derive(Debug)]
pub struct Trial<'a> {
    key: &'a Bytes,
    state: ShardState,
    found: Option<Found>,
    writes: Vec<Write>,
    until_ms: Option<u64>,
    renewal: Renewal,
    removes: bool,
    removes_range: bool,
    /// Whether the logged writes produce another reply than the command.
    is_rewritten: bool,
    /// Whether the reply is the key's string, which the writes leave as it is.
    returns_value: bool,
    bytes_before: u64,
}

impl<'a> Trial<'a> {
    /// Begins on a state that has the key's visible value.
    pub fn new(key: &'a Bytes, state: ShardState) -> Trial<'a> {
        let found = state
            .get(key)
            .map(|item| Found { born_ms: item.past.born_ms(), expires_at_ms: item.expires_at_ms() });
        let until_ms = found.and_then(|found| found.expires_at_ms);
        Trial {
            key,
            bytes_before: state.bytes(),
            returns_value: false,
            state,
            found,
            writes: Vec::new(),
            until_ms,
            renewal: Renewal::None,
            removes: false,
            removes_range: false,
            is_rewritten: false,
        }
    }

    /// Tries the commands of a transaction, and returns its reply. That is an error if the whole
    /// transaction exceeds a limit.
    pub fn transaction(&mut self, steps: Vec<Step>) -> Reply {
        let reply = self.steps(steps);
        if reply.is_abort() {
            self.writes.clear();
        }
        reply.discarding("transaction")
    }

    fn steps(&mut self, steps: Vec<Step>) -> Reply {
        if let Some(error) = work::rejection(work::of_steps(&self.state, &steps)) {
            return error;
        }
        let mut replies = Vec::with_capacity(steps.len());
        let mut reply_bytes = 0;
        let mut write_bytes = 0;
        for step in steps {
            let logged = self.writes.len();
            if let Some(error) = aborts::foresee(&self.state, &step) {
                return error;
            }
            let reply = match step {
                Step::Write(write) => self.write(write),
                Step::Read(read) => self.read(&read),
                Step::Publish(_) | Step::RequestId(_) => Reply::Int(0),
            };
            if reply.is_abort() {
                return reply;
            }
            reply_bytes += reply.weight_bytes();
            write_bytes += self.writes.get(logged).map_or(0, Write::weight_bytes);
            if reply_bytes + write_bytes > Limit::WeakTransaction.of(MAX_TRANSACTION_BYTES) {
                return Limit::WeakTransaction.abort(format!(
                    "ERR at a weak level, the writes and replies of a transaction may not exceed {MAX_TRANSACTION_BYTES} bytes; split it, or use linearizable or sequential"
                ));
            }
            replies.push(reply);
        }
        self.is_rewritten = true;
        self.returns_value = false;
        Reply::Array(replies)
    }

    fn read(&self, read: &Read) -> Reply {
        let serve = || query::read(&self.state, self.state.last().wall_ms(), read).reply;
        work::rejection(work::of_read(&self.state, read)).unwrap_or_else(serve)
    }

    /// Tries a write that has absolute times, and returns its reply.
    pub fn write(&mut self, write: Write) -> Reply {
        let write = match self.logged_form(write) {
            Ok(write) => write,
            Err(reply) => return reply,
        };
        let before = self.expiry();
        let replaces_element = self.replaces_element(&write);
        let at = self.state.last();
        let reply = datatypes::apply(&mut self.state, at, &write).reply;
        if reply.is_error() {
            return reply;
        }
        let after = self.expiry();
        let sets_expiry = write.changes_only_expiry();
        self.is_rewritten |= sets_expiry;
        self.returns_value = after.is_some() && matches!(write, Write::String(StringWrite::GetEx { .. }));
        if write.weak_semantics().is_none() {
            // GETEX without an option only reads.
            return reply;
        }
        let is_due = write.deadline_ms().is_some_and(|at_ms| at_ms <= at.wall_ms());
        let is_conditional = write.is_decided_by_origin();
        let logged = if is_due && (!is_conditional || before.is_some() && after.is_none()) {
            Write::Key(KeyWrite::Del { keys: vec![self.key.clone()] })
        } else {
            write
        };
        self.is_rewritten |= is_due;
        self.renewal = match (logged.changes_only_expiry(), logged.is_expire_nx(), before) {
            (true, false, Some(_)) => Renewal::Unconditional,
            (true, true, Some(None)) => self.renewal.max(Renewal::Conditional),
            _ => self.renewal,
        };
        let shortens = before
            .zip(after)
            .is_some_and(|(before, after)| after.unwrap_or(u64::MAX) < before.unwrap_or(u64::MAX));
        self.removes |= replaces_element
            || shortens
            || match logged.weak_semantics() {
                Some(WeakSemantics::RemovesRange) => reply != Reply::Int(0),
                Some(WeakSemantics::Assigns) => !logged.changes_only_expiry(),
                _ => logged.removes_elements(),
            };
        self.until_ms = after.unwrap_or(if logged.replaces_value() { None } else { self.until_ms });
        self.writes.push(logged);
        reply
    }

    /// The key's expiry, if it exists.
    fn expiry(&self) -> Option<Option<u64>> {
        self.state.get(self.key).map(ItemRef::expires_at_ms)
    }

    fn replaces_element(&self, write: &Write) -> bool {
        match write.weak_semantics() {
            Some(WeakSemantics::AssignsElements(names) | WeakSemantics::ImprovesElements(names)) => {
                names.iter().any(|name| is_there(&self.state, self.key, name))
            }
            _ => false,
        }
    }

    /// `Err` has the reply if there is nothing to log.
    fn logged_form(&mut self, write: Write) -> Result<Write, Reply> {
        match write {
            Write::Json(JsonWrite::Edit { key, mut edit }) => {
                // If its path has gone, it must fail in the log, so that it is recorded as lost.
                edit.needs_match = !edit.is_empty_start();
                Ok(Write::Json(JsonWrite::Edit { key, edit }))
            }
            Write::SortedSet(SortedSetWrite::RemoveRange { .. }) if write.weak_semantics().is_none() => {
                let removal = self.with_named_members(write)?;
                self.removes_range = true;
                Ok(removal)
            }
            other => Ok(other),
        }
    }

    /// Replaces the removal of a range by that of its members. `Err` has the reply if there is
    /// nothing to log.
    fn with_named_members(&self, write: Write) -> Result<Write, Reply> {
        let Write::SortedSet(SortedSetWrite::RemoveRange { key, range }) = write else { return Ok(write) };
        let query = RangeQuery { range, reverse: false, offset: 0, count: -1 };
        let members = match self.read(&Read::SortedSet(SortedSetRead::Range {
            key: key.clone(),
            query,
            with_scores: false,
        })) {
            Reply::Array(members) if members.is_empty() => return Err(Reply::Int(0)),
            Reply::Array(members) => members,
            error => return Err(error),
        };
        let members =
            members.into_iter().filter_map(|it| if let Reply::Bulk(name) = it { Some(name) } else { None });
        let write = Write::SortedSet(SortedSetWrite::Remove { key, members: members.collect() });
        if write.weight_bytes() > Limit::WeakRemoval.of(MAX_COMMAND_BYTES) {
            return Err(Limit::WeakRemoval.abort(format!(
                "ERR at a weak level, the removed members may not exceed {MAX_COMMAND_BYTES} bytes; nothing was applied: remove a smaller range, or use linearizable or sequential"
            )));
        }
        Ok(write)
    }

    /// What the origin must log, if anything. With a request ID, pass the reply, which a retry
    /// receives.
    pub fn finish(mut self, reply: Option<&Reply>) -> Option<Draft> {
        let found = if self.writes.iter().any(Write::replaces_value) { None } else { self.found };
        let growth_bytes = self.state.bytes().saturating_sub(self.bytes_before) as usize;
        let extra_bytes = growth_bytes.saturating_sub(self.writes.iter().map(Write::weight_bytes).sum());
        let reply = if self.is_rewritten {
            reply.map(|it| if self.returns_value { REPLY_IS_VALUE } else { it.clone() })
        } else {
            None
        };
        let write = self.writes.drain(..self.writes.len().min(1)).next()?;
        let details = Details {
            lifetime: Lifetime { until_ms: self.until_ms, renewed_by: None },
            found,
            removes: self.removes,

            later_writes: if self.writes.is_empty() { Vec::new() } else { self.writes },
            reply,
            ..Details::default()
        };
        Some(Draft { write, details, renewal: self.renewal, extra_bytes, removes_range: self.removes_range })
    }
}

impl Draft {
    /// The draft of a SET without options, which needs no trial.
    pub(super) fn of_plain_set(write: Write) -> Draft {
        Draft {
            write,
            details: Details { removes: true, ..Details::default() },
            renewal: Renewal::None,
            extra_bytes: 0,
            removes_range: false,
        }
    }

    /// A write without effect, for a retry whose copies must be counted.
    pub(super) fn of_repeat(key: &Bytes) -> Draft {
        Draft {
            write: Write::expiry(key.clone(), None),
            details: Details { is_repeat: true, ..Details::default() },
            renewal: Renewal::None,
            extra_bytes: 0,
            removes_range: false,
        }
    }
}

/// The result of a write on the visible value of its key.
pub(super) struct Estimate {
    pub(super) reply: Reply,
    /// `None` if there is nothing to log.
    pub(super) draft: Option<Draft>,
    /// The version of the underlying committed value.
    pub(super) version: Timestamp,
    /// The newest commit timestamp that the write observed, and the unresolved writes that it saw.
    pub(super) seen: Timestamp,
    pub(super) dots: Dots,
    /// What a cut must cover to show all that this node has of the key.
    pub(super) hidden: Session,
    /// Whether the visible value lacks a part that only another node has.
    pub(super) lacks_copy: bool,
    /// Whether the reply reflects unresolved writes of the key.
    pub(super) is_tentative: bool,
}

impl Views<'_> {
    /// Tries an action from `WeakAction::split`. It counts as the newest write of its key.
    pub(super) fn estimate(
        &mut self,
        scene: Scene<'_>,
        key: &Bytes,
        action: WeakAction,
        client: Option<&ClientRequestId>,
    ) -> Result<Estimate, MissingDependency> {
        let source = self.source;
        let committed = scene.committed(self.source);
        let beneath = scene.version_beneath(source, key);
        let version = beneath.unwrap_or_else(|| committed.state.version_of(key));
        let mut estimate = Estimate {
            reply: Reply::OK,
            draft: None,
            version,
            seen: version,
            dots: Dots::NONE,
            hidden: Session::default(),
            lacks_copy: false,
            is_tentative: false,
        };
        let state = match action {
            WeakAction::Command(write) if write.as_plain_set().is_some() => {
                return Ok(Estimate { draft: Some(Draft::of_plain_set(write)), ..estimate });
            }
            _ if !action.reply_depends_on_state() => {
                ShardState::sparse(Timestamp::from_wall_ms(source.now_ms))
            }
            _ => {
                let view = self.take(scene, key, Viewer::Writer)?;
                estimate.is_tentative = beneath.is_some()
                    || view.shows_writes()
                    || source.holdings.has_key_after(key, source.machine.resolved());
                scene.join_hidden(source, key, &view, &mut estimate.hidden);
                // Only one attempt of a write takes effect, so the reply must not count earlier
                // ones.
                let repeated = client.filter(|id| view.has_id(id));
                let without = repeated.map(|id| self.without(scene, key, id)).transpose();
                let state = without.map(|without| {
                    let view = without.as_ref().unwrap_or(&view);
                    view.join_dependencies(committed, &mut estimate.dots, &mut estimate.seen);
                    estimate.lacks_copy = view.lacks_copy();
                    view.scratch()
                });
                self.put_back(scene, Viewer::Writer, view);
                state?
            }
        };
        let mut trial = Trial::new(key, state);
        let reply = match action {
            WeakAction::Command(write) => trial.write(write),
            WeakAction::Transaction(steps) => trial.transaction(steps),
        };
        Ok(Estimate { draft: trial.finish(client.map(|_| &reply)), reply, ..estimate })
    }
}

/// Combines the replies of a command that was split into several writes: OK, or their sum.
pub(super) fn combine_replies(mut replies: Vec<Reply>) -> Reply {
    if replies.len() == 1 {
        return replies.remove(0);
    }
    let sum: i64 = replies.iter().map(|reply| if let Reply::Int(number) = reply { *number } else { 0 }).sum();
    if replies.contains(&Reply::OK) { Reply::OK } else { Reply::Int(sum) }
}
