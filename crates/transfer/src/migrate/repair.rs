//! Reads marked keys from the source again, each with the replication offset of that moment.
//!
//! One transaction returns both, so a value is exactly what the stream has made of its key at that
//! offset. The feed skips the key's commands up to there, and then replaces its copy.
//!
//! A replica *hides* a key that has expired by its own clock, but keeps it until the stream deletes
//! or renews it. `DUMP` then returns nil, while `MEMORY USAGE` still finds the key. A hidden key
//! gets no reading, and so stays marked. `DUMP` does not hide expired fields.

use super::records::Key;
use super::source::{Info, is_temporary};
use super::stream::{self, Scalar};
use super::target::select;
use super::{rejected, unreachable};
use crate::import::connection::Connection;
use crate::limits::MAX_MIGRATION_HELD_BYTES;
use crate::parts::{now_ms, words};
use bytes::BytesMut;
use console::terminal::exit::Failure;
use proto::resp::{Version, encode};
use proto::values::slots::slot_of;
use quartet_client::{Bytes, Reply};
use std::collections::VecDeque;
use std::io::{BufReader, Write};
use std::time::{Duration, Instant};
use tls::blocking::Stream;

/// After a read, the source rests for this many times as long, but for no more than `MAX_REST`.
const REST_FACTOR: u32 = 9;
const MAX_REST: Duration = Duration::from_secs(1);
/// The least rest after a read that has met a hidden key, which may stay hidden for long.
const HIDDEN_REST: Duration = Duration::from_millis(100);
/// With this many bytes, the keys of further slots wait for the next read.
const ENOUGH_BYTES: u64 = 64 * 1024 * 1024;
const REDIRECTED: &str = "the slot of a key is moving";

/// A key as the source had it at an offset.
#[derive(Debug)]
pub(super) struct Reading {
    pub(super) key: Key,
    /// The reply to `DUMP`; `None` if the key was absent.
    pub(super) payload: Option<Bytes>,
    pub(super) expires_at_ms: Option<u64>,
    offset: u64,
}

/// The commands that read a key from one server.
#[derive(Clone, Copy)]
struct Queries {
    /// Whether it has `PEXPIRETIME`, as Redis does since 7.0.
    has_times: bool,
    is_replica: bool,
}

impl Queries {
    fn of(server: &mut Connection, any_key: &Key) -> Result<Queries, Failure> {
        let probe = server.send(words(&[b"PEXPIRETIME", &any_key.name]))?;
        let has_times =
            !matches!(probe, Reply::Error(why) if why.starts_with("ERR") || why.starts_with("NOPERM"));
        Ok(Queries { has_times, is_replica: Info::of(server, "replication")?.is_replica() })
    }

    fn for_key(self, key: &Key) -> Vec<Vec<Bytes>> {
        let expiry: &[u8] = if self.has_times { b"PEXPIRETIME" } else { b"PTTL" };
        let mut commands =
            vec![select(key.database), words(&[b"DUMP", &key.name]), words(&[expiry, &key.name])];
        commands.extend(self.is_replica.then(|| words(&[b"MEMORY", b"USAGE", &key.name])));
        commands
    }
}

/// The readings that the stream has not reached yet, in the order of their offsets.
#[derive(Debug, Default)]
pub(super) struct Repairs {
    readings: VecDeque<Reading>,
    held_bytes: u64,
    rests_until: Option<Instant>,
}

impl Repairs {
    pub(super) fn may_read(&self) -> bool {
        self.readings.is_empty() && self.rests_until.is_none_or(|until| Instant::now() >= until)
    }

    pub(super) fn is_due(&self, offset: u64) -> bool {
        self.readings.front().is_some_and(|reading| reading.offset <= offset)
    }

    /// Takes the next reading that the stream has reached.
    pub(super) fn take_due(&mut self, offset: u64) -> Option<Reading> {
        self.readings.pop_front_if(|reading| reading.offset <= offset)
    }

    /// Reads keys from the server whose history has this replication ID. A transaction of a cluster
    /// has the keys of one slot.
    pub(super) fn read(
        &mut self,
        mut server: Connection,
        replid: &str,
        mut keys: Vec<Key>,
        is_cluster: bool,
    ) -> Result<(), Failure> {
        let began = Instant::now();
        let queries = Queries::of(&mut server, &keys[0])?;
        let slot = |key: &Key| is_cluster.then(|| slot_of(&key.name));
        keys.sort_by_key(slot);
        let mut server = BufReader::new(server.into_stream());
        self.held_bytes = 0;
        let mut least_rest = Duration::ZERO;
        for together in keys.chunk_by(|one, next| slot(one) == slot(next)) {
            match self.read_together(&mut server, replid, together, queries) {
                // The slot's keys stay marked until it returns, or another feed takes it over.
                Err(Failure { message: Some(why), .. }) if why == REDIRECTED => {
                    self.rests_until = Some(Instant::now() + MAX_REST);
                    return Ok(());
                }
                Err(failure) => return Err(failure),
                Ok(count) if count < together.len() => least_rest = HIDDEN_REST,
                Ok(_) => {}
            }
            if self.held_bytes > ENOUGH_BYTES {
                break;
            }
        }
        self.rests_until = Some(Instant::now() + (began.elapsed() * REST_FACTOR).clamp(least_rest, MAX_REST));
        Ok(())
    }

    /// Reads keys in one transaction, and returns the number of those that were not hidden.
    fn read_together(
        &mut self,
        server: &mut BufReader<Stream>,
        replid: &str,
        keys: &[Key],
        queries: Queries,
    ) -> Result<usize, Failure> {
        let mut queued = vec![words(&[b"INFO", b"replication"])];
        queued.extend(keys.iter().flat_map(|key| queries.for_key(key)));
        let queued_count = queued.len();
        let mut request = BytesMut::new();
        for command in [words(&[b"MULTI"])].into_iter().chain(queued).chain([words(&[b"EXEC"])]) {
            encode(
                &Reply::Array(command.into_iter().map(Reply::Bulk).collect()),
                Version::Resp2,
                &mut request,
            );
        }
        let sent = server.get_mut().write_all(&request).and_then(|()| server.get_mut().flush());
        sent.map_err(|error| unreachable(error.to_string()))?;
        let counted_from_ms = if queries.has_times { 0 } else { now_ms() };

        // MULTI, the queued commands, and the length of the reply to EXEC.
        (0..queued_count + 2).try_for_each(|_| self.next(server).map(drop))?;
        let Scalar::Bulk(info) = self.next(server)? else {
            return Err(rejected("the source has sent no INFO"));
        };
        let info = Info::parse(&String::from_utf8_lossy(&info));
        if info.text("master_replid") != replid {
            return Err(unreachable("it has begun a new replication history"));
        }
        if info.is_replica() != queries.is_replica {
            return Err(unreachable("its role has changed"));
        }
        let earlier_count = self.readings.len();
        for key in keys.iter().cloned() {
            let _ = self.next(server)?;
            let payload = self.next(server)?;
            let expiry = self.next(server)?;
            let payload = if let Scalar::Bulk(payload) = payload { Some(payload) } else { None };
            let is_stored = queries.is_replica && matches!(self.next(server)?, Scalar::Number(_));
            if is_stored && payload.is_none() {
                continue;
            }
            let expires_at_ms =
                if let Scalar::Number(ms) = expiry { Some(counted_from_ms + ms) } else { None };
            self.readings.push_back(Reading {
                key,
                payload,
                expires_at_ms,
                offset: info.number("master_repl_offset"),
            });
        }
        Ok(self.readings.len() - earlier_count)
    }

    fn next(&mut self, server: &mut BufReader<Stream>) -> Result<Scalar, Failure> {
        match stream::scalar(server, MAX_MIGRATION_HELD_BYTES - self.held_bytes)? {
            Scalar::Error(why) if ["MOVED", "ASK", "TRYAGAIN"].iter().any(|code| why.starts_with(code)) => {
                Err(unreachable(REDIRECTED))
            }
            Scalar::Error(why) if is_temporary(&why) => Err(unreachable(why)),
            Scalar::Error(why) => Err(rejected(format!(
                "cannot read keys from the source again: {why}; allow DUMP, MEMORY USAGE and MULTI, and run `quartet migrate follow` again"
            ))),
            Scalar::Bulk(bytes) => {
                self.held_bytes += bytes.len() as u64;
                Ok(Scalar::Bulk(bytes))
            }
            other => Ok(other),
        }
    }
}
