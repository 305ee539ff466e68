//! Messages between workers for programs: turns, and values from the other workers' replicas.
//!
//! The first worker keeps the turn queues of the whole node. A value that another worker lends is
//! shared, not cloned, so a long list costs no more than on a node with one worker.

use super::copies::Copy;
use super::program::copy_here;
use super::{ProgramContext, Work};
use crate::coordinator::Coordinator;
use crate::marks::{Mark, reached};
use crate::siblings::messages::WorkerMessage;
use bytes::Bytes;
use proto::ids::{ConnectionId, CoreId};
use std::collections::{BTreeMap, BTreeSet};

/// A letter about the program of one connection.
#[derive(Debug)]
pub(crate) struct ProgramLetter(ConnectionId, About);

#[derive(Debug)]
pub(super) enum About {
    /// It wants its turn at these keys.
    Enters(BTreeSet<Bytes>),
    /// Its turn has come.
    Turn,
    /// It is over.
    Leaves,
    /// It wants copies of these keys.
    Borrows(Vec<Bytes>),
    /// Each with the bytes of its value, if there is a replica.
    Lent(Vec<(Bytes, Option<(Copy, u64)>)>),
}

impl Coordinator {
    /// Queues a letter, which may be for this core itself.
    pub(super) fn tell_core(&mut self, core: CoreId, connection: ConnectionId, about: About) {
        self.crossings.letters.push_back((core, ProgramLetter(connection, about)));
    }

    /// Sends the letters, and gives programs their turns. Returns whether there was anything.
    pub(super) fn send_program_letters(&mut self, ctx: &mut ProgramContext<'_>) -> bool {
        let any = !self.crossings.letters.is_empty();
        while let Some((core, letter)) = self.crossings.letters.pop_front() {
            match core == ctx.layout.me {
                true => self.program_letter(core, letter, ctx),
                false => ctx.outbox.post(core, WorkerMessage::Program(letter)),
            }
        }
        any
    }

    /// Asks the cores that have these keys for copies.
    pub(super) fn borrow(&mut self, connection: ConnectionId, keys: Vec<Bytes>, ctx: &ProgramContext<'_>) {
        reached(Mark::ScriptBorrowsCopies);
        let mut by_core: BTreeMap<CoreId, Vec<Bytes>> = BTreeMap::new();
        keys.into_iter().for_each(|key| by_core.entry(ctx.core_of(&key)).or_default().push(key));
        by_core.into_iter().for_each(|(core, keys)| self.tell_core(core, connection, About::Borrows(keys)));
    }

    /// Takes a letter.
    pub(crate) fn program_letter(
        &mut self,
        from: CoreId,
        ProgramLetter(connection, about): ProgramLetter,
        ctx: &mut ProgramContext<'_>,
    ) {
        match about {
            About::Enters(keys) => self.crossings.turns.enter((from, connection), keys),
            About::Leaves => self.crossings.turns.leave((from, connection)),
            About::Turn => self.take_turn(connection, ctx),
            About::Borrows(keys) => {
                let lent = keys.iter().map(|key| (key.clone(), copy_here(ctx.groups, ctx.routing, key)));
                self.tell_core(from, connection, About::Lent(lent.collect()));
            }
            About::Lent(lent) => {
                let work = self.crossings.in_progress.get_mut(&connection).map(|crossing| &mut crossing.work);
                if let Some(Work::Program(run)) = work
                    && let Some(next) = run.take_lent(lent, ctx)
                {
                    self.do_next(connection, next, ctx);
                }
            }
        }
        while let Some((core, connection)) = self.crossings.turns.next() {
            self.tell_core(core, connection, About::Turn);
        }
    }
}
