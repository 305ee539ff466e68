//! The form of FLUSHDB in the messages of protocol 16.
//!
//! A node of the previous release sends `LegacyFlushDatabase` where it means `FlushDatabase`, and
//! relies on the shard's leader to convert it. Its leaders accept both forms. Its sequencer
//! recognizes only the legacy one in a program, and would take the other for a flush of database 0.
//!
//! This module goes when `Versions::OURS.oldest` is above 16.

use crate::log::batch::SubBatch;
use crate::log::entry::EntryAction;
use crate::ops::{KeyWrite, Step, Write};

/// The first protocol version in which every sequencer recognizes `FlushDatabase`.
const RECOGNIZED: u8 = 17;

/// A step of a program, in the form that every sequencer of this protocol version recognizes.
#[inline]
pub fn for_sequencer(protocol: u8, step: Step) -> Step {
    match step {
        Step::Write(Write::Key(KeyWrite::FlushDatabase { database })) if protocol < RECOGNIZED => {
            Step::Write(Write::Key(KeyWrite::LegacyFlushDatabase { database }))
        }
        other => other,
    }
}

/// Gives the flushes of an action the current form, before a leader proposes it.
#[inline]
pub fn update_action(action: &mut EntryAction) {
    if let EntryAction::Apply(write) = action {
        update(write);
    } else if let EntryAction::Atomic(transaction) = action {
        update_steps(&mut transaction.steps);
    }
}

/// Gives the flushes of a sub-batch the current form, before a leader proposes it.
pub fn update_sub_batch(sub_batch: &mut SubBatch) {
    for effect in &mut sub_batch.effects {
        update(&mut effect.write);
    }
    update_steps(&mut sub_batch.steps);
}

#[inline]
fn update_steps(steps: &mut [Step]) {
    for step in steps {
        if let Step::Write(write) = step {
            update(write);
        }
    }
}

#[inline]
fn update(write: &mut Write) {
    if let Write::Key(KeyWrite::LegacyFlushDatabase { database }) = *write {
        *write = Write::Key(KeyWrite::FlushDatabase { database });
    }
}
