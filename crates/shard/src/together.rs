//! Applies operations atomically: the commands between MULTI and EXEC, or the writes of a script.
//! They form one entry and share its commit timestamp.
//!
//! Each write follows the rules for strong writes (`arbitration::strong`), as if it were alone.

use super::{ShardMachine, arbitration, query};
use crate::client_writes::done;
use bytes::Bytes;
use datatypes::replay_cost;
use proto::hlc::Timestamp;
use proto::limits::MAX_COLLECTION_REPLY_BYTES;
use proto::ops::{ScriptResult, Step, Transaction, Watch, Write};
use proto::outcome::Outcome;
use proto::reply::Reply;
use proto::tentative::Dots;

impl ShardMachine {
    /// Applies the operations at their commit timestamp. Returns the answer, with the version of
    /// the key if there is one operation, and the dots on which the client depends from now on.
    pub(super) fn apply_together(
        &mut self,
        at: Timestamp,
        transaction: &Transaction,
        dots: &mut Dots,
    ) -> Outcome {
        let mut version = Timestamp::ZERO;
        if !self.are_as_they_were(&transaction.watches, dots) {
            return done(Reply::NilArray, version, at);
        }
        self.published.extend(transaction.publications().cloned());
        if let Some(script) = &transaction.script {
            version = self.apply_script(at, transaction, script, dots);
            return done(script.reply.clone(), version, at);
        }
        let (mut replies, mut bytes) = (Vec::with_capacity(transaction.steps.len()), 0);
        for step in &transaction.steps {
            let reply = match step {
                Step::Write(write) => {
                    let applied = self.apply_write(at, write, dots);
                    version = applied.version;
                    applied.reply
                }
                Step::Publish(_) => Reply::Int(0),
                Step::Read(_) if bytes >= MAX_COLLECTION_REPLY_BYTES => Reply::error(format!(
                    "ERR the answers of this transaction have more than {MAX_COLLECTION_REPLY_BYTES} bytes already; read this on its own"
                )),
                Step::Read(read) => {
                    let answered = query::answer(&*self, at.wall_ms(), read);
                    self.state.charge(replay_cost::of_read(&self.state, read, &answered.reply));
                    dots.join(&answered.dots);
                    version = answered.version;
                    answered.reply
                }
            };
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
        if let Some(sources) = sources {
            let written: Vec<&Bytes> = transaction.writes().flat_map(arbitration::keys_of).collect();
            self.arbitration.made_from(&sources, &written, &self.state, at);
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
