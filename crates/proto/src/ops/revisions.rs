//! Revised forms of released operations.
//!
//! A released operation must keep its effect and its reply, because logs are replayed and replicas
//! of two releases apply the same entries. That includes reads, whose replies a transaction stores.
//! Where Redis has changed since 7.0, or where the released form differs from Redis, an operation
//! therefore has a second, *revised* form. Parsers produce the original, and [`Command::revise`]
//! converts it before it runs.
//!
//! A flush is converted later, by the leader that proposes it, because coordinators, scripts and
//! the sequencer all derive the flushes of single shards from a command.

use super::{
    HashRead, KeyRead, KeyWrite, Read, SelectionRead, SelectionWrite, SetRead, SortedSetRead, Step,
    StreamRead, StreamWrite, Write,
};
use crate::peer::versions::Versions;
use crate::request::command::Command;
use serde::{Deserialize, Serialize};
use std::mem::take;

/// A boolean option, together with the form of the operation that has it. The first two variants
/// have the encoding of a `bool`. `T` has the options that were added to a released operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Flag<T = NoOptions> {
    /// Not given, in the original form.
    Off,
    /// Given, in the original form.
    On,
    /// Not given, in the revised form.
    RevisedOff,
    /// Given, in the revised form.
    RevisedOn,
    /// Whether it was given, in the revised form with added options.
    Extended(bool, T),
}

/// The added options of an operation that has none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NoOptions {}

impl<T: Copy> Flag<T> {
    /// The flag of a parsed command, in the original form unless it has added options.
    pub fn with(is_on: bool, options: Option<T>) -> Flag<T> {
        options.map_or(is_on.into(), |options| Flag::Extended(is_on, options))
    }

    /// Whether the option was given.
    pub fn is_on(self) -> bool {
        matches!(self, Flag::On | Flag::RevisedOn | Flag::Extended(true, _))
    }

    /// Whether the operation has the revised form.
    pub fn is_revised(self) -> bool {
        !matches!(self, Flag::Off | Flag::On)
    }

    /// The added options, if any were given.
    pub fn options(self) -> Option<T> {
        if let Flag::Extended(_, options) = self { Some(options) } else { None }
    }

    fn revise(&mut self) {
        if !self.is_revised() {
            *self = if self.is_on() { Flag::RevisedOn } else { Flag::RevisedOff };
        }
    }
}

impl<T> From<bool> for Flag<T> {
    fn from(is_on: bool) -> Flag<T> {
        if is_on { Flag::On } else { Flag::Off }
    }
}

impl Command {
    /// Converts its operations to the revised forms that this peer protocol version has.
    #[inline]
    pub fn revise(&mut self, protocol: u8) {
        match self {
            Command::Read { read, .. } => read.revise(protocol),
            Command::Write { write, .. } => write.revise(protocol),
            Command::Across(across) => across.step.revise(protocol),
            Command::Blocking(blocking) => {
                for (_, step) in &mut blocking.tries {
                    step.revise(protocol);
                }
            }
            Command::Transaction { commands, .. } => {
                for command in commands {
                    command.revise(protocol);
                }
            }
            _ => {}
        }
    }
}

impl Step {
    /// See [`Write::revise_flush`].
    #[inline]
    pub fn revise_flush(&mut self) {
        if let Step::Write(write) = self {
            write.revise_flush();
        }
    }

    fn revise(&mut self, protocol: u8) {
        match self {
            Step::Read(read) => read.revise(protocol),
            Step::Write(write) => write.revise(protocol),
            Step::Publish(_) => {}
        }
    }
}

impl Read {
    fn revise(&mut self, protocol: u8) {
        let is_compact = protocol >= Versions::COMPACT_READS;
        *self = match self {
            Read::Set(SetRead::Members { key }) if is_compact => {
                Read::Set(SetRead::OrderedMembers { key: take(key) })
            }
            Read::Set(SetRead::Combine { keys, operation }) if is_compact => {
                Read::Set(SetRead::OrderedCombine { keys: take(keys), operation: *operation })
            }
            Read::Set(SetRead::Scan { key, scan }) if is_compact => {
                Read::Set(SetRead::WholeScan { key: take(key), scan: scan.clone() })
            }
            Read::Hash(HashRead::Scan { key, scan }) if is_compact => {
                Read::Hash(HashRead::WholeScan { key: take(key), scan: scan.clone(), with_values: true })
            }
            Read::Hash(HashRead::ScanNames { key, scan }) if is_compact => {
                Read::Hash(HashRead::WholeScan { key: take(key), scan: scan.clone(), with_values: false })
            }
            Read::SortedSet(SortedSetRead::Scan { key, scan } | SortedSetRead::RevisedScan { key, scan })
                if is_compact =>
            {
                Read::SortedSet(SortedSetRead::WholeScan { key: take(key), scan: scan.clone() })
            }
            Read::Json(read) if protocol >= Versions::REVISED_COMPARISONS => return read.revise(),
            Read::Selection(SelectionRead::GeoSearch { query, .. }) => return query.any.revise(),
            Read::Selection(SelectionRead::Positions { key, members }) => {
                Read::Selection(SelectionRead::RevisedPositions { key: take(key), members: take(members) })
            }
            Read::SortedSet(SortedSetRead::Scan { key, scan }) => {
                Read::SortedSet(SortedSetRead::RevisedScan { key: take(key), scan: scan.clone() })
            }
            Read::Key(KeyRead::Object { key, subcommand }) if *subcommand == "encoding" => {
                Read::Key(KeyRead::RevisedEncoding { key: take(key) })
            }
            Read::Stream(StreamRead::Groups { key }) => {
                Read::Stream(StreamRead::RevisedGroups { key: take(key) })
            }
            Read::Stream(StreamRead::FullInfo { key, count }) => {
                Read::Stream(StreamRead::RevisedFullInfo { key: take(key), count: *count })
            }
            _ => return,
        };
    }
}

impl Write {
    /// Converts a FLUSHDB to the revised form, which leaves no tombstones.
    #[inline]
    pub fn revise_flush(&mut self) {
        if let Write::Key(KeyWrite::FlushDatabase { database }) = *self {
            *self = Write::Key(KeyWrite::RevisedFlushDatabase { database });
        }
    }

    fn revise(&mut self, protocol: u8) {
        match self {
            Write::Stream(StreamWrite::Add { trim: Some(trim), .. } | StreamWrite::Trim { trim, .. }) => {
                trim.roughly.revise()
            }
            &mut Write::Stream(StreamWrite::SetId { ref mut key, last, added: None, newest_deleted }) => {
                *self = Write::Stream(StreamWrite::RevisedSetId { key: take(key), last, newest_deleted });
            }
            &mut Write::Stream(StreamWrite::SetId {
                ref mut key,
                last,
                added: Some(added),
                newest_deleted,
            }) if protocol >= Versions::REVISED_XSETID => {
                let key = take(key);
                *self = Write::Stream(StreamWrite::RevisedSetCounters { key, last, added, newest_deleted });
            }
            Write::Stream(StreamWrite::ReadGroup { no_ack, .. }) => no_ack.revise(),
            Write::Stream(StreamWrite::Claim { options, .. }) => options.only_ids.revise(),
            Write::Stream(StreamWrite::AutoClaim { only_ids, .. }) => only_ids.revise(),
            Write::Selection(SelectionWrite::GeoSearch { query, .. }) => query.any.revise(),
            Write::Json(write) if protocol >= Versions::REVISED_COMPARISONS => write.revise(),
            _ => {}
        }
    }
}
