//! The operations that the previous release cannot decode.
//!
//! They are rejected until the whole cluster has their protocol version. The list becomes empty
//! when `Versions::OURS.oldest` reaches that version.

#![allow(clippy::wildcard_enum_match_arm)] // every other operation is released

use super::{Aggregate, Flag, HashWrite, Read, SortedSetRead, SortedSetWrite, Step, StreamWrite, Write};
use crate::command::Command;
use crate::versions::Versions;

impl Command {
    /// The oldest of this build's peer protocol versions that supports the command. Nodes on an
    /// earlier version could not decode it in a message or a log entry, or could not apply it.
    #[inline]
    pub fn protocol(&self) -> u8 {
        if is_added(self) { Versions::ADDED_OPERATIONS } else { Versions::OURS.oldest }
    }
}

fn is_added(command: &Command) -> bool {
    match command {
        Command::Read { read, .. } => is_added_read(read),
        Command::Write { write, .. } => is_added_write(write),
        Command::Across(across) => is_added_step(&across.step),
        Command::Blocking(blocking) => blocking.tries.iter().any(|(_, step)| is_added_step(step)),
        Command::Transaction { commands, .. } => commands.iter().any(is_added),
        _ => false,
    }
}

fn is_added_step(step: &Step) -> bool {
    match step {
        Step::Read(read) => is_added_read(read),
        Step::Write(write) => is_added_write(write),
        Step::Publish(_) => false,
    }
}

fn is_added_read(read: &Read) -> bool {
    match read {
        Read::Json(_) | Read::SortedSet(SortedSetRead::ScanNames { .. }) => true,
        Read::SortedSet(SortedSetRead::Combine { combination, .. }) => {
            combination.aggregate == Aggregate::Count
        }
        _ => false,
    }
}

fn is_added_write(write: &Write) -> bool {
    match write {
        Write::Json(_)
        | Write::Hash(HashWrite::SetExIf { .. })
        | Write::Stream(
            StreamWrite::Release { .. } | StreamWrite::ReadGroup { no_ack: Flag::Extended(..), .. },
        ) => true,
        Write::Stream(StreamWrite::Add { trim: Some(trim), .. } | StreamWrite::Trim { trim, .. }) => {
            trim.roughly.options().is_some()
        }
        Write::SortedSet(SortedSetWrite::Store { combination, .. }) => {
            combination.aggregate == Aggregate::Count
        }
        _ => false,
    }
}
