//! The earlier forms of operations, and the protocol versions that logged them.
//!
//! A released operation must keep its effect and its reply, because logs are replayed. That
//! includes reads, whose replies a transaction stores. Where Redis has changed since 7.0, or where
//! the released operation differed from Redis, it therefore got a new form. The old one keeps its
//! position as a variant whose name begins with `Legacy`, in the operation's enum or in a [`Flag`].
//!
//! Parsers build the current form. This module converts it back, for the tests of stored entries
//! and for readers that need an earlier effect.

use crate::ops::{
    Flag, HashRead, JsonRead, JsonWrite, KeyRead, KeyWrite, Read, SelectionRead, SelectionWrite, SetRead,
    SortedSetRead, Step, StreamRead, StreamWrite, Write,
};
use crate::values::json::{Path, Selector, Term};
use bytes::Bytes;
use std::mem::take;

/// The last protocol version in which every operation had its first form.
pub const ORIGINAL: u8 = 12;
/// The first version with the replies and effects of Redis 8, except for those below.
const REDIS_8: u8 = 13;
/// The first version in which XSETID checks its ID with ENTRIESADDED too.
const CHECKED_COUNTERS: u8 = 14;
/// The first version in which reads return small collections in Redis's order, and in one scan
/// call.
const COMPACT_READS: u8 = 14;
/// The first version in which FLUSHDB leaves no tombstones.
const TIMED_FLUSHES: u8 = 15;
/// The first version in which JSON filters compare two queries as Redis does.
const REDIS_COMPARISONS: u8 = 16;

/// A step in the form that this protocol version logged.
pub fn step_of(protocol: u8, step: Step) -> Step {
    match step {
        Step::Read(read) => Step::Read(read_of(protocol, read)),
        Step::Write(write) => Step::Write(write_of(protocol, write)),
        Step::Publish(_) | Step::RequestId(_) => step,
    }
}

/// A read in the form that this protocol version logged.
pub fn read_of(protocol: u8, mut read: Read) -> Read {
    if protocol < REDIS_COMPARISONS {
        match &mut read {
            Read::Json(JsonRead::Get { paths, .. }) => {
                for path in paths {
                    compare_by_rfc(path);
                }
            }
            Read::Json(JsonRead::MGet { path, .. } | JsonRead::Inspect { path, .. }) => compare_by_rfc(path),
            _ => {}
        }
    }
    if protocol < COMPACT_READS {
        read = before_compact_reads(read);
    }
    if protocol < REDIS_8 {
        read = read_before_redis_8(read);
    }
    read
}

/// A write in the form that this protocol version logged.
pub fn write_of(protocol: u8, mut write: Write) -> Write {
    match &mut write {
        Write::Json(JsonWrite::Edit { edit, .. }) if protocol < REDIS_COMPARISONS => {
            compare_by_rfc(&mut edit.path)
        }
        Write::Json(JsonWrite::MSet { values, .. }) if protocol < REDIS_COMPARISONS => {
            for (path, _) in values {
                compare_by_rfc(path);
            }
        }
        &mut Write::Key(KeyWrite::FlushDatabase { database }) if protocol < TIMED_FLUSHES => {
            return Write::Key(KeyWrite::LegacyFlushDatabase { database });
        }
        _ => {}
    }
    if protocol < CHECKED_COUNTERS {
        write = with_unchecked_counters(write);
    }
    if protocol < REDIS_8 {
        write_before_redis_8(&mut write);
    }
    write
}

/// Lets an XSETID with ENTRIESADDED accept an ID below that of a deleted entry, as Redis 7.0 does.
pub fn with_unchecked_counters(write: Write) -> Write {
    if let Write::Stream(StreamWrite::SetCounters { key, last, added, newest_deleted }) = write {
        Write::Stream(StreamWrite::LegacySetId { key, last, added: Some(added), newest_deleted })
    } else {
        write
    }
}

fn before_compact_reads(read: Read) -> Read {
    match read {
        Read::Set(SetRead::Members { key }) => Read::Set(SetRead::LegacyMembers { key }),
        Read::Set(SetRead::Combine { keys, operation }) => {
            Read::Set(SetRead::LegacyCombine { keys, operation })
        }
        Read::Set(SetRead::Scan { key, scan }) => Read::Set(SetRead::LegacyScan { key, scan }),
        Read::Hash(HashRead::Scan { key, scan, with_values: true }) => {
            Read::Hash(HashRead::LegacyScan { key, scan })
        }
        Read::Hash(HashRead::Scan { key, scan, with_values: false }) => {
            Read::Hash(HashRead::LegacyScanNames { key, scan })
        }
        Read::SortedSet(SortedSetRead::Scan { key, scan }) => {
            Read::SortedSet(SortedSetRead::LegacyScan { key, scan })
        }
        other => other,
    }
}

fn read_before_redis_8(read: Read) -> Read {
    match read {
        Read::Selection(SelectionRead::GeoSearch { key, mut query }) => {
            make_legacy(&mut query.any);
            Read::Selection(SelectionRead::GeoSearch { key, query })
        }
        Read::Selection(SelectionRead::Positions { key, members }) => {
            Read::Selection(SelectionRead::LegacyPositions { key, members })
        }
        Read::SortedSet(SortedSetRead::LegacyScan { key, scan }) => {
            Read::SortedSet(SortedSetRead::LegacyLongScan { key, scan })
        }
        Read::Key(KeyRead::Encoding { key }) => {
            Read::Key(KeyRead::Object { key, subcommand: Bytes::from_static(b"encoding") })
        }
        Read::Stream(StreamRead::Groups { key }) => Read::Stream(StreamRead::LegacyGroups { key }),
        Read::Stream(StreamRead::FullInfo { key, count }) => {
            Read::Stream(StreamRead::LegacyFullInfo { key, count })
        }
        other => other,
    }
}

fn write_before_redis_8(write: &mut Write) {
    match write {
        Write::Stream(StreamWrite::Add { trim: Some(trim), .. } | StreamWrite::Trim { trim, .. }) => {
            make_legacy(&mut trim.roughly)
        }
        &mut Write::Stream(StreamWrite::SetId { ref mut key, last, newest_deleted }) => {
            let key = take(key);
            *write = Write::Stream(StreamWrite::LegacySetId { key, last, added: None, newest_deleted });
        }
        Write::Stream(StreamWrite::ReadGroup { no_ack, .. }) => make_legacy(no_ack),
        Write::Stream(StreamWrite::Claim { options, .. }) => make_legacy(&mut options.only_ids),
        Write::Stream(StreamWrite::AutoClaim { only_ids, .. }) => make_legacy(only_ids),
        Write::Selection(SelectionWrite::GeoSearch { query, .. }) => make_legacy(&mut query.any),
        _ => {}
    }
}

/// An operation with added options has no legacy form.
fn make_legacy<T>(flag: &mut Flag<T>) {
    match flag {
        Flag::Off => *flag = Flag::LegacyOff,
        Flag::On => *flag = Flag::LegacyOn,
        Flag::LegacyOff | Flag::LegacyOn | Flag::Extended(..) => {}
    }
}

/// Makes the filters of a path compare two queries as RFC 9535 does.
fn compare_by_rfc(path: &mut Path) {
    let mut segments = path.segments().into_owned();
    for selector in segments.iter_mut().flat_map(|segment| &mut segment.selectors) {
        let Selector::Filter(terms) = selector else { continue };
        for term in terms {
            if let Term::CompareQueries(left, comparison, right) = term {
                *term = Term::Compare(left.clone(), *comparison, right.clone());
            }
        }
    }
    path.set_segments(segments);
}
