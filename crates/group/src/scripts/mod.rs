//! Runs each script once, at the leader, on the state that its entry will be applied to.
//!
//! A script starts only when all earlier entries are applied and none is in flight. Queued scripts
//! run in order, each seeing the writes of those before it, and enter the log as one batch. The log
//! contains their writes and replies, so no replica runs a script.
//!
//! Scripts run in a sandbox, which copies each key at its first use (`loaded_keys`). A script that
//! accesses a key of another shard has no effect here. The sequencer then runs it, and supplies the
//! keys of all shards (`originals`). Its commands on large values of other nodes are `remote`, and
//! run there (`shipped`).
//!
//! The scripts of one program share one budget, whose limits keep the entry within a peer frame. A
//! program that exceeds a limit has no effect, whether in a script or in another command.
//!
//! See `proto::request::script::Interpreter` for the language, and `datatypes::script_cost` for the
//! cost of commands.

mod by_keys;
mod calls;
mod charging;
mod loaded_keys;
mod originals;
mod remote;
mod server_commands;
mod shipped;
mod steps;
mod unnamed_keys;

pub(crate) use loaded_keys::Access;
pub use originals::{Originals, Source};

use crate::limits::MAX_SCRIPT_GROWTH_AT_LIMIT_BYTES;
use bytes::Bytes;
use calls::ScriptData;
use datatypes::{aborts, work};
use loaded_keys::LoadedKeys;
use maps::SmallMap;
use proto::hlc::Timestamp;
use proto::ids::Slot;
use proto::limits::MAX_SCRIPT_BUDGET;
use proto::log::entry::EntryAction;
use proto::ops::{ScriptResult, Step, Transaction, Write, keys_of_step, keys_of_write};
use proto::peer::versions::Rules;
use proto::request::script::{Budget, Exceeded, Interpreter, Part, Program};
use proto::request::script_calls::Recorder;
use proto::scaling::Limit;
use proto::time::ClockLead;
use proto::values::reply::Reply;
use shard::split::Cause;
use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use storage::state::ShardState;
use unnamed_keys::Flush;
use worker::notifications::SubscriberCounts;

/// The reply of a program that accessed a key of another shard. Clients see it only for idempotent
/// writes.
const ELSEWHERE: &str = "ERR this script uses a key of another shard or slot than its KEYS, which its request ID does not allow; nothing was applied: declare all its keys, or give them one {hash tag}";

/// The reply to a script that triggered a panic.
const PANICKED: &str = "ERR internal error while running the script; nothing was applied: please report this, with the log of the shard's leader";

/// A batch takes no further program once its programs have used this many work units, or made
/// entries of this many bytes. The size of a request shows neither.
const BATCH_UNITS: u64 = 10_000_000;
const BATCH_BYTES: usize = 4 * 1024 * 1024;

/// The result of a program.
#[derive(Debug)]
pub struct Ran {
    /// Its writes, messages and reply.
    pub transaction: Transaction,
    /// For the steps that store the result of a cross-shard command: the index, and that command.
    causes: Vec<(usize, Cause)>,
    /// Whether a command has accessed keys that it does not name, or has tried to.
    pub uses_unnamed_keys: bool,
    /// Whether a command has tried to show versions, which the sandbox's keys may not have.
    pub needs_stored_versions: bool,
    /// Whether it was `Exceeded::Stopped`.
    pub is_stopped: bool,
    /// The work units that it has used.
    pub units: u64,
    /// By how much it has grown the data of all shards together.
    growth_bytes: i64,
    /// Whether its first write is of a kind that cannot grow the data.
    begins_by_freeing: bool,
    /// Whether it has accessed a key of another shard.
    pub(crate) is_elsewhere: bool,
    /// Whether it has no effect although the sandbox may contain its writes.
    pub is_rejected: bool,
    /// The keys that it accessed before its rejection. Its entry does not name them.
    pub(crate) rejected_after: Vec<Bytes>,
}

impl Ran {
    /// Whether it may take effect at the memory limit. Otherwise a worker could not drain a full
    /// store: it records a little for each job that it removes.
    pub fn may_pass_memory_limit(&self, program: &Program) -> bool {
        let is_small = self.growth_bytes <= MAX_SCRIPT_GROWTH_AT_LIMIT_BYTES as i64;
        program.has_script()
            && (self.growth_bytes <= 0 || is_small && (self.begins_by_freeing || program.allows_oom()))
    }

    /// Its writes, each with the cross-shard command whose result it stores.
    pub fn effects(&self) -> impl Iterator<Item = (&Write, Option<&Cause>)> {
        let mut causes = self.causes.iter().peekable();
        self.transaction.steps.iter().enumerate().filter_map(move |(at, step)| {
            Some((step.as_write()?, causes.next_if(|(of, _)| *of == at).map(|(_, cause)| cause)))
        })
    }
}

/// A copy of the data, on which the scripts of one batch run.
#[derive(Debug)]
pub struct Sandbox {
    /// The protocol version that the cluster uses.
    protocol: u8,
    state: ShardState,
    /// Present while `state` has only a part of one shard.
    loaded: Option<LoadedKeys>,
    at: Timestamp,
    /// How far that time is ahead of Unix time.
    lead: ClockLead,
    /// The only slot that the next program may access.
    slot: Option<Slot>,
    /// How many entries of the batch it contains.
    entries: usize,
    /// The work units that its programs have used.
    units: u64,
    /// The bytes of the entries that they have made.
    bytes: usize,
    /// The work units at which they are stopped, once they have used an unconfirmed input.
    allowance: Option<u64>,
    /// The last known reply to each command, if those are kept as placeholders.
    last_replies: Option<SmallMap<Vec<u8>, Reply>>,
}

impl Sandbox {
    /// Like [`Sandbox::for_keys_of`], with a view of all keys from the start.
    pub fn new(state: &ShardState, at: Timestamp, protocol: u8) -> Sandbox {
        Sandbox { at: at.max(state.last().next()), ..Sandbox::on(state.overlay_at(at), protocol) }
    }

    /// An empty sandbox for keys of any shard.
    pub fn empty(at: Timestamp, protocol: u8) -> Sandbox {
        Sandbox::on(ShardState::sparse(at).with_rules(Rules::of_version(protocol)), protocol)
    }

    /// This empty sandbox, with or without a hold on expiry.
    pub fn holding_expiry(mut self, is_held: bool) -> Sandbox {
        self.state.hold_expiry(is_held);
        self
    }

    /// A sandbox on this state, at its time.
    pub fn on(state: ShardState, protocol: u8) -> Sandbox {
        Sandbox {
            protocol,
            at: state.last(),
            lead: ClockLead::default(),
            state,
            loaded: None,
            slot: None,
            entries: 0,
            units: 0,
            bytes: 0,
            allowance: None,
            last_replies: None,
        }
    }

    /// Sets the lead with which the commands of scripts are converted (`unix_time`).
    pub fn set_lead(&mut self, lead: ClockLead) {
        self.lead = lead;
    }

    /// Lets the programs access only this slot, or with `None` the whole shard.
    pub(crate) fn confine_to(&mut self, slot: Option<Slot>) {
        self.slot = slot;
    }

    /// From now on, the placeholder for a script's command is the last known reply to it. That is
    /// far more likely to let the script go on than the reply for an absent key.
    pub fn keep_replies(&mut self) {
        self.last_replies = Some(SmallMap::new());
    }

    fn improve_placeholder(&mut self, command: &[u8], reply: Reply, is_placeholder: bool) -> Reply {
        let Some(last_replies) = &mut self.last_replies else { return reply };
        let command = command.to_ascii_lowercase();
        if is_placeholder {
            return last_replies.get(&command).cloned().unwrap_or(reply);
        }
        last_replies.insert(command, reply.clone());
        reply
    }

    /// The work units that its programs have used, and the bytes of their writes and replies.
    pub fn used(&self) -> (u64, usize) {
        (self.units, self.bytes)
    }

    /// The keys, as programs have left them.
    pub fn state(&self) -> &ShardState {
        &self.state
    }

    /// Whether it is the state after this many entries of the batch, and can take another program.
    pub(super) fn is_after(&self, entries: usize) -> bool {
        self.entries == entries && self.units < BATCH_UNITS && self.bytes < BATCH_BYTES
    }

    /// Applies a batch entry without a script, so that later scripts see its writes.
    pub(super) fn follow(&mut self, shard: &ShardState, action: &EntryAction) {
        self.entries = self.entries.saturating_add(1);
        if let EntryAction::Atomic(transaction) = action {
            for step in &transaction.steps {
                self.load(shard, keys_of_step(step).as_deref(), Access::Read);
            }
            // Only the shard will find out whether it takes effect.
            if shard::may_be_rejected(&self.state, &transaction.steps) {
                self.entries = usize::MAX;
                return;
            }
        }
        let mut apply = |write: &Write| {
            self.load(shard, keys_of_write(write).as_deref(), Access::Write);
            self.write(write);
        };
        match action {
            EntryAction::Apply(write) => apply(write),
            EntryAction::Atomic(transaction) => {
                for write in transaction.writes() {
                    apply(write);
                }
            }
            _ => {}
        }
    }

    /// Applies a write whose keys are loaded.
    pub(super) fn write(&mut self, write: &Write) -> Reply {
        if write.flushed_database().is_some() {
            datatypes::flush_copy(&mut self.state, self.at, write);
            return Reply::OK;
        }
        datatypes::apply(&mut self.state, self.at, write).reply
    }

    /// Runs a program.
    pub fn run<'a>(
        &'a mut self,
        program: &Program,
        interpreter: &mut Option<Box<dyn Interpreter>>,
        subscribers: &SubscriberCounts,
        source: Source<'a>,
    ) -> Ran {
        self.entries += 1;
        let units = interpreter.as_ref().map_or(0, |interpreter| interpreter.budget_units());
        let mut run = Run {
            sandbox: self,
            source,
            is_elsewhere: false,
            flushes: Vec::new(),
            uses_unnamed_keys: false,
            needs_stored_versions: false,
            lacks_reply: false,
            placeholders: 0,
            known_replies: 0,
            shipped_units: 0,
            exceeded: None,
            staged_bytes: 0,
            split_bytes: 0,
            causes: Vec::new(),
            steps: Vec::new(),
            budget: Budget::new(units.min(Limit::ScriptBudget.of(MAX_SCRIPT_BUDGET as usize) as u64)),
            work: 0,
            effect_bytes: 0,
            reply_bytes: 0,
            key_bytes: 0,
            grown_bytes: 0,
            first_write_grows: None,
            looked_at: BTreeSet::new(),
            recorder: program.lists_calls().map(Recorder::new),
            read_keys: program.lists_reads().then(BTreeSet::new),
        };
        run.limit_unconfirmed_work();
        let has_script = program.has_script();
        let replies: Result<Vec<Reply>, Reply> = program
            .parts
            .iter()
            .filter(|part| !matches!(part, Part::ListCalls(_)))
            .map(|part| {
                let reply = match (part, &mut *interpreter) {
                    (Part::Step(step), _) => {
                        let reply = run.run_step(step.clone());
                        let reply = work::rejection(run.work).unwrap_or(reply);
                        if reply.is_abort() {
                            return Err(reply);
                        }
                        reply
                    }
                    (Part::Script(script), Some(interpreter)) => {
                        let work = run.work;
                        let mut data = ScriptData::new(&mut run, script, subscribers);
                        // The script runs on a copy of the state, so a panic leaves nothing behind.
                        let reply = catch_unwind(AssertUnwindSafe(|| interpreter.run(script, &mut data)))
                            .unwrap_or_else(|_| Err(Reply::error(PANICKED)))?;
                        run.work = work;
                        if let Some(recorder) = &mut run.recorder {
                            recorder.end_script(&reply);
                        }
                        reply
                    }
                    (Part::ListCalls(_), _) => unreachable!("it has no reply"),
                    (Part::ListReads, _) => {
                        Reply::Array(run.read_keys.take().into_iter().flatten().map(Reply::Bulk).collect())
                    }
                    (Part::Script(_), None) => {
                        return Err(Reply::error("ERR scripting is not enabled on this node"));
                    }
                };
                if let Some(error) = run.exceeded.take() {
                    return Err(error);
                }
                if has_script {
                    return run.admit(reply);
                }
                run.reply_bytes += reply.weight_bytes();
                aborts::of_replies(run.reply_bytes + Reply::Nil.weight_bytes()).map_or(Ok(reply), Err)
            })
            .collect();
        run.sandbox.units = run.sandbox.units.saturating_add(run.budget.used);
        run.sandbox.bytes +=
            run.effect_bytes + run.split_bytes + run.staged_bytes + run.reply_bytes + run.key_bytes;
        let replies = if run.is_elsewhere { Err(Reply::error(ELSEWHERE)) } else { replies };
        let is_rejected = replies.is_err();
        let uses_unnamed_keys = run.uses_unnamed_keys && !run.is_elsewhere;
        let steps = run.steps;
        let looked_at = run.looked_at.into_iter().collect();
        let mut rejected_after = Vec::new();
        let (steps, script) = match replies {
            Ok(mut replies) => {
                let only = if program.is_transaction || program.lists_reads() { None } else { replies.pop() };
                let mut reply = only.unwrap_or(Reply::Array(replies));
                if let Some(recorder) = run.recorder {
                    run.sandbox.bytes += recorder.listed_bytes();
                    reply = recorder.attach(reply);
                }
                (steps, ScriptResult { reply, looked_at })
            }
            Err(rejection) => {
                // The copy contains writes that will not take effect, so the next program needs a
                // new one.
                run.sandbox.entries = usize::MAX;
                rejected_after = looked_at;
                let rejection =
                    rejection.discarding(if program.is_transaction { "transaction" } else { "command" });
                (Vec::new(), ScriptResult { reply: rejection, looked_at: Vec::new() })
            }
        };
        let transaction = Transaction { watches: program.watches.clone(), steps, script: Some(script) };
        Ran {
            transaction,
            causes: run.causes,
            uses_unnamed_keys,
            needs_stored_versions: run.needs_stored_versions,
            is_stopped: has_script && run.budget.exceeded == Some(Exceeded::Stopped),
            units: run.budget.used,
            growth_bytes: run.grown_bytes,
            begins_by_freeing: run.first_write_grows == Some(false),
            is_elsewhere: run.is_elsewhere,
            is_rejected,
            rejected_after,
        }
    }
}

/// A running program.
struct Run<'a> {
    sandbox: &'a mut Sandbox,
    source: Source<'a>,
    /// Whether it has accessed a key of another shard.
    is_elsewhere: bool,
    flushes: Vec<Flush>,
    uses_unnamed_keys: bool,
    needs_stored_versions: bool,
    /// Whether the current command has used a placeholder.
    lacks_reply: bool,
    /// The commands that have, and the others.
    placeholders: u64,
    known_replies: u64,
    /// The work units of shipped calls that the budget has not been charged.
    shipped_units: u64,
    /// The error, if a command has exceeded a limit on data that passes between shards.
    exceeded: Option<Reply>,
    /// The writes that store the results of cross-shard commands.
    split_bytes: usize,
    /// The values for which these writes have placeholders.
    staged_bytes: usize,
    causes: Vec<(usize, Cause)>,
    steps: Vec<Step>,
    budget: Budget,
    /// The estimated work of its commands outside of scripts (`datatypes::work`).
    work: u64,
    /// The writes and messages of its scripts.
    effect_bytes: usize,
    reply_bytes: usize,
    /// The names in `looked_at`.
    key_bytes: usize,
    /// By how much it has grown the data.
    grown_bytes: i64,
    first_write_grows: Option<bool>,
    looked_at: BTreeSet<Bytes>,
    /// The keys of its reads, if it lists them.
    read_keys: Option<BTreeSet<Bytes>>,
    recorder: Option<Recorder>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::peer::versions::Versions;
    use proto::request::script::{Data, Script};
    use proto::values::database::Database;

    /// Uses this many work units, and returns this many bytes.
    struct Costly(u64, usize);

    impl Interpreter for Costly {
        fn run(&mut self, _: &Script, data: &mut dyn Data) -> Result<Reply, Reply> {
            data.budget().spend(self.0);
            Ok(Reply::bulk(vec![0; self.1]))
        }
    }

    fn takes_another_after(interpreter: Costly) -> bool {
        let (source, keys, arguments) = Default::default();
        let script = Script {
            source,
            keys,
            arguments,
            database: Database::MAIN,
            may_write: true,
            seed: 0,
            rights: None,
        };
        let program =
            Program { watches: Vec::new(), parts: vec![Part::Script(script)], is_transaction: false };
        let shard = ShardState::new(Slot(0), 1);
        let mut sandbox = Sandbox::for_keys_of(&shard, Timestamp::from_wall_ms(1), Versions::OURS.newest);
        sandbox.run(
            &program,
            &mut Some(Box::new(interpreter)),
            &SubscriberCounts::default(),
            Source::Shard(&shard),
        );
        sandbox.is_after(1)
    }

    #[test]
    fn a_long_script_or_a_large_entry_ends_its_batch() {
        assert!(takes_another_after(Costly(1_000, 1_000)));
        assert!(!takes_another_after(Costly(BATCH_UNITS, 0)));
        assert!(!takes_another_after(Costly(0, BATCH_BYTES)));
    }
}
