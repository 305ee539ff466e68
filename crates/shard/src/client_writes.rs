//! Applies a client's strong write once, and stores its reply for retries.
//!
//! The commands between MULTI and EXEC, or the writes of a script, are atomic: they form one entry
//! and share its commit timestamp. Each follows the rules for strong writes
//! (`arbitration::strong`), as if it were alone. A transaction that would exceed a limit has no
//! effect (`transaction_limits`).

use crate::dedup::ChannelOrder;
use crate::legacy::transaction_replies;
use crate::transaction_limits::exceeded_limit;
use crate::{Applied, ShardMachine, arbitration, query, uploads};
use bytes::Bytes;
use datatypes::replay_cost;
use instruments::Planted;
use instruments::marks::{Mark, reached};
use proto::hlc::Timestamp;
use proto::legacy::two_phase::Prepare;
use proto::log::entry::{ChannelPosition, ClientRequestId, EntryAction};
use proto::log::tentative::Dots;
use proto::ops::{ScriptResult, Step, Transaction, Watch, Write};
use proto::request::error::{ErrorKind, Failure};
use proto::request::outcome::{Certificate, Outcome};
use proto::request::script_calls::ScriptCalls;
use proto::values::reply::Reply;
use proto::values::stored_errors;

/// The outcome of a write that the entry at this time has applied.
#[inline]
pub(crate) fn done(reply: Reply, version: Timestamp, at: Timestamp) -> Outcome {
    Outcome::Done { reply, certificate: Certificate { version, as_of: at, ..Certificate::default() } }
}

impl ShardMachine {
    pub(super) fn write(
        &mut self,
        at: Timestamp,
        position: ChannelPosition,
        client: Option<&ClientRequestId>,
        action: &EntryAction,
    ) -> Applied {
        let place = self.dedup.place(&position);
        match place {
            ChannelOrder::Next => {}
            ChannelOrder::Repeat(kept) => {
                reached(Mark::EntryRepeated);
                let outcome = kept.unwrap_or_else(|| Outcome::Failed(Failure::unknown()));
                let dots = self.dots_of_stored(&outcome);
                return Applied::Write { position, outcome, dots, fresh: false };
            }
            ChannelOrder::Gap(mark) => {
                reached(Mark::EntryAfterGap);
                return Applied::Gap { position, mark };
            }
            ChannelOrder::Stale => {
                reached(Mark::EntryOfEarlierStart);
                return Applied::Quietly;
            }
        }
        if let EntryAction::Read(read) = action {
            self.dedup.read(&position);
            return Applied::Read { position, read: read.clone() };
        }
        let client = if matches!(action, EntryAction::Return(_)) { None } else { client };
        let repeated = client.and_then(|client| self.dedup.ids.repeated(client));
        if let (Some(client), Some(_)) = (client, &repeated) {
            self.dedup.ids.note_retry(client, at);
        }
        // A duplicate forward rarely reaches the log, because leaders reject it.
        let repeated = if self.arbitration.planted.is(Planted::RepeatAppliedAgain) { None } else { repeated };
        let changes = matches!(
            action,
            EntryAction::Apply(_)
                | EntryAction::Atomic(_)
                | EntryAction::LegacyPrepare(_)
                | EntryAction::LegacyCommit(_)
        );
        let fresh = repeated.is_none() && changes;
        let mut dots = Dots::NONE;
        let outcome = match (repeated, action) {
            (Some(outcome), _) => {
                reached(Mark::ClientNumberKnown);
                dots = self.dots_of_stored(&outcome);
                outcome
            }
            // No leader puts a script or a request for the sequencer into the log.
            (
                None,
                EntryAction::Nothing
                | EntryAction::Read(_)
                | EntryAction::Run(_)
                | EntryAction::Sequence { .. },
            ) => Outcome::Failed(Failure::unknown()),
            (None, EntryAction::RejectLocked) => {
                Outcome::Failed(Failure::new(ErrorKind::NoQuorum, stored_errors::KEY_LOCKED))
            }
            (None, EntryAction::Return(record)) => Outcome::returned(*record),
            (None, EntryAction::RejectOutOfMemory) => Outcome::Failed(Failure::out_of_memory()),
            (None, EntryAction::RejectDiskFull) => Outcome::Failed(Failure::disk_full()),
            (None, EntryAction::Upload(step)) if !self.state.rules().has_legacy_value_limit() => {
                let result = self.uploads.step(at, &position, step, self.limit_scale());
                result.map_or_else(Outcome::Failed, |()| done(Reply::OK, Timestamp::ZERO, at))
            }
            (None, EntryAction::Upload(_)) => Outcome::Failed(uploads::lost()),
            (None, action) if action.refers_to_upload() => Outcome::Failed(uploads::lost()),
            (None, EntryAction::Apply(write)) => {
                let applied = self.apply_write(at, write, &mut dots);
                done(applied.reply, applied.version, at)
            }
            (None, EntryAction::Atomic(transaction)) => self.apply_atomic(at, transaction, &mut dots),
            (None, EntryAction::LegacyPrepare(part)) => self.prepare(at, Prepare::clone(part), &mut dots),
            (None, EntryAction::LegacyCommit(part)) => self.commit(at, part, &mut dots),
        };
        // A failed prepare or commit has changed nothing.
        let fresh = fresh && !matches!(outcome, Outcome::Failed(_));
        if let (true, Some(client)) = (fresh, client) {
            // A retry calls nothing.
            let mut stored = outcome.clone();
            if let Outcome::Done { reply, .. } = &mut stored {
                ScriptCalls::detach(reply);
            }
            self.dedup.ids.remember(client, stored, at);
        }
        self.dedup.applied(&position, outcome.clone());
        match action {
            // Their replies need not have the time of their entries.
            EntryAction::LegacyPrepare(_) | EntryAction::LegacyCommit(_) => {
                self.independent_replies = Default::default()
            }
            _ => self.independent_replies.record(at, dots.is_empty()),
        }
        Applied::Write { position, outcome, dots, fresh }
    }

    /// The dots that a stored reply to a write of this shard can have had.
    pub fn dots_of_stored(&self, outcome: &Outcome) -> Dots {
        match outcome {
            Outcome::Done { certificate, .. } if self.independent_replies.contains(certificate.as_of) => {
                Dots::NONE
            }
            _ => self.arbitration.all_dots(),
        }
    }

    /// Applies the operations at their commit timestamp. Returns the answer, with the version of
    /// the key if there is one operation, and the dots on which the client depends from now on.
    pub(super) fn apply_atomic(
        &mut self,
        at: Timestamp,
        transaction: &Transaction,
        dots: &mut Dots,
    ) -> Outcome {
        let mut version = Timestamp::ZERO;
        if !self.are_as_they_were(&transaction.watches, dots) {
            return done(Reply::NilArray, version, at);
        }
        if transaction.script.is_none()
            && let Some(error) = exceeded_limit(self, at, &transaction.steps)
        {
            // The error tells something about the keys.
            dots.join(&self.arbitration.all_dots());
            return done(error.discarding("transaction"), version, at);
        }
        self.published.extend(transaction.publications().cloned());
        if let Some(script) = &transaction.script {
            version = self.apply_script(at, transaction, script, dots);
            return done(script.reply.clone(), version, at);
        }
        let mut replies = Vec::with_capacity(transaction.steps.len());
        let mut bytes = 0;
        for step in &transaction.steps {
            let reply = match step {
                Step::Write(write) => {
                    let applied = self.apply_write(at, write, dots);
                    version = applied.version;
                    applied.reply
                }
                Step::Publish(_) | Step::RequestId(_) => Reply::Int(0),
                Step::Read(_) if let Some(error) = transaction_replies::omitted_read(&self.state, bytes) => {
                    error
                }
                Step::Read(read) => {
                    let answered = query::answer(&*self, at.wall_ms(), read);
                    self.state.charge(replay_cost::of_read(&self.state, read, &answered.reply));
                    dots.join(&answered.dots);
                    version = answered.version;
                    answered.reply
                }
            };
            debug_assert!(
                !reply.is_abort() || self.state.rules().has_legacy_aborts(),
                "unforeseen: {reply:?}"
            );
            bytes += reply.weight_bytes();
            replies.push(reply);
        }
        if replies.len() != 1 {
            version = Timestamp::ZERO;
        }
        done(Reply::Array(replies), version, at)
    }

    /// Applies one strong write and emits its keyspace notifications.
    pub(super) fn apply_write(
        &mut self,
        at: Timestamp,
        write: &Write,
        dots: &mut Dots,
    ) -> datatypes::Applied {
        let (applied, seen) = self.observing(write, None, |shard, report| {
            arbitration::apply_strong(&mut shard.state, &mut shard.arbitration, at, write, report)
        });
        dots.join(&seen);
        applied
    }

    /// A script may have made what it wrote from anything that it had looked at. So every key that
    /// it wrote depends on all that those keys depended on.
    fn apply_script(
        &mut self,
        at: Timestamp,
        transaction: &Transaction,
        script: &ScriptResult,
        dots: &mut Dots,
    ) -> Timestamp {
        for key in &script.looked_at {
            self.arbitration.join_dependencies(key, dots, &mut Timestamp::default());
        }
        let sources = self.arbitration.sources(&script.looked_at);
        let mut versions = Vec::with_capacity(transaction.steps.len());
        for write in transaction.writes() {
            versions.push(self.apply_write(at, write, dots).version);
        }
        if let Some((source_dots, folded)) = sources {
            let written: Vec<&Bytes> = transaction.writes().flat_map(arbitration::keys_of).collect();
            self.arbitration.made_from(&source_dots, folded, &written, &self.state, at);
        }
        if let [only] = versions[..] { only } else { Timestamp::ZERO }
    }

    /// Whether no watched key has changed. The client depends on all of them from now on.
    pub(super) fn are_as_they_were(&self, watches: &[Watch], dots: &mut Dots) -> bool {
        for watch in watches {
            self.arbitration.join_dependencies(&watch.key, dots, &mut Timestamp::default());
        }
        watches.iter().all(|watch| self.is_as_it_was(watch))
    }

    /// Whether a watched key has not changed. An absent key may have been there in between: its
    /// history shows that. Where the history is forgotten, any later deletion in its slot counts.
    fn is_as_it_was(&self, watch: &Watch) -> bool {
        match (self.state.get(&watch.key), watch.version) {
            (Some(item), Some(version)) => item.is_unmodified_since(version),
            (None, None) => !self.arbitration.was_there_since(&self.state, &watch.key, watch.as_of),
            _ => false,
        }
    }
}
