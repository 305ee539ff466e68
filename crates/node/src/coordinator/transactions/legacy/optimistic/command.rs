//! Optimistic execution of one cross-shard command, such as RENAME, LMOVE, SUNIONSTORE, ZINTER or
//! MSETNX. Its keys, and how much of each value it needs, are known in advance.

use super::Next;
use super::copies::{Copy, Seen, transaction};
use crate::state_machine::query;
use crate::state_machine::split::apply_split;
use crate::state_machine::types::keys::too_large;
use crate::state_machine::types::work;
use proto::command::{Across, Command};
use proto::hlc::Timestamp;
use proto::ids::Slot;
use proto::limits::MAX_COPIED_BYTES;
use proto::ops::{ItemPart, ListWrite, SetWrite, Step, StringWrite, Write};
use proto::reply::Reply;
use proto::slots::slot_of;
use storage::state::ShardState;

/// How far a command has come.
#[derive(Debug)]
enum Stage {
    /// The values are read.
    Reads,
    /// The command changes nothing. Its answer counts if the versions are still these.
    LooksAgain(Reply, Vec<Seen>),
    /// The transaction is in flight.
    Writes(Reply),
}

/// A command in progress.
#[derive(Debug)]
pub(super) struct CommandRun {
    across: Across,
    stage: Stage,
}

impl CommandRun {
    pub(super) fn new(across: Across) -> CommandRun {
        CommandRun { across, stage: Stage::Reads }
    }

    /// Reads what the command needs of its keys.
    pub(super) fn first(&self) -> Command {
        let part = match &self.across.step {
            Step::Write(Write::List(ListWrite::Move { .. }) | Write::String(StringWrite::MSetNx { .. })) => {
                ItemPart::Ends
            }
            Step::Write(Write::Set(SetWrite::Move { member, .. })) => ItemPart::Member(member.clone()),
            _ => ItemPart::Whole,
        };
        Command::Items { keys: self.across.keys.clone(), part }
    }

    /// The shards have answered, the newest one from its state of this time.
    pub(super) fn answered(&mut self, reply: &Reply, as_of: Timestamp) -> Next {
        let are_still =
            |seen: &[Seen]| Copy::all_of(reply).is_ok_and(|now| now.iter().map(|copy| &copy.seen).eq(seen));
        match std::mem::replace(&mut self.stage, Stage::Reads) {
            // Later than every version in the copies.
            Stage::Reads => Copy::all_of(reply)
                .map_or_else(Next::Answer, |copies| Next::Ask(self.run(&copies, as_of.next()))),
            Stage::LooksAgain(result, seen) if are_still(&seen) => Next::Answer(result),
            Stage::Writes(result) if *reply != Reply::NilArray => Next::Answer(result),
            Stage::LooksAgain(..) | Stage::Writes(_) => Next::Again(self.first()),
        }
    }

    /// Carries the command out on the copies. Returns what makes its answer count.
    fn run(&mut self, copies: &[Copy], at: Timestamp) -> Command {
        let Across { keys, step } = &self.across;
        let slots = || keys.iter().map(|key| slot_of(key).0);
        let (first, last) = (slots().min().unwrap_or(0), slots().max().unwrap_or(0));
        let mut state = ShardState::new(Slot(first), last - first + 1);
        for (key, copy) in keys.iter().zip(copies) {
            if let Some(item) = &copy.item {
                state.put(key, item.clone());
            }
        }
        let rejection = work::rejection(work::of_step(&state, step));
        let (reply, writes) = match step {
            _ if let Some(error) = rejection => (error, Vec::new()),
            Step::Read(read) => {
                state.advance(at);
                (query::read(&state, at.wall_ms(), read).reply, Vec::new())
            }
            Step::Write(write) => {
                let (reply, writes) = apply_split(&mut state, at, write, MAX_COPIED_BYTES);
                let fits = writes.iter().all(|write| write.large_item().is_none());
                if fits { (reply, writes) } else { (too_large(MAX_COPIED_BYTES), Vec::new()) }
            }
            Step::Publish(_) => (Reply::Int(0), Vec::new()),
        };
        if writes.is_empty() {
            self.stage = Stage::LooksAgain(reply, copies.iter().map(|copy| copy.seen).collect());
            return Command::Items { keys: keys.clone(), part: ItemPart::Nothing };
        }
        self.stage = Stage::Writes(reply);
        let watches = keys.iter().zip(copies).map(|(key, copy)| copy.watch(key));
        transaction(watches.collect(), writes.into_iter().map(|effect| Step::Write(effect.write)))
    }
}
