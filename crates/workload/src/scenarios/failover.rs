//! Measures how long writes pause after a fault, such as a killed process.
//!
//! Each writer has its own keys and one write in flight. It retries an unacknowledged write at the
//! next address until it succeeds. A gap is the time between two acknowledgements of one writer.
//! The end of the run also ends a gap, so a writer that never recovers is reported.
//!
//! Afterwards, every acknowledged write is read back and compared. Unacknowledged writes are not
//! checked, because they may or may not have been applied.

use super::{Target, new_poll, poll_events};
use crate::connection::Connection;
use crate::keys::{key, value};
use crate::session::Outcome;
use mio::{Events, Token};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

/// The size of each writer's range of key numbers. Other scenarios use only the first range.
const KEYS_PER_WRITER: u64 = 1_000_000_000;
/// How long a writer waits after an error before it retries.
const RETRY_DELAY: Duration = Duration::from_millis(2);
/// Reads in flight during verification.
const VERIFY_PIPELINE: usize = 32;
/// How long verification waits for a reply before it tries the next address.
const VERIFY_TIMEOUT: Duration = Duration::from_secs(5);

/// The parameters of the scenario.
#[derive(Clone, Debug)]
pub struct Options {
    /// The number of writers.
    pub writers: usize,
    /// Whether each writer retries at its own address instead of the next one.
    pub pinned: bool,
    /// How long a writer waits for a reply before it reconnects.
    pub request_timeout: Duration,
    /// The size of each value.
    pub value_bytes: u32,
    /// Makes the values unique to this run, so that those of an earlier run cannot hide a lost
    /// write. Must be below 10^15.
    pub salt: u64,
    /// The time from the start to the fault.
    pub fault_after: Duration,
    /// How long the writers run. Must be longer than `fault_after`.
    pub duration: Duration,
}

/// The results of the scenario. `lost` and `wrong` are 0 for a correct store.
#[derive(Debug, Default)]
pub struct Results {
    /// How long the writers ran.
    pub duration: Duration,
    /// The longest gap after the fault, by the address at which the writers started.
    pub longest_gaps: BTreeMap<SocketAddr, Duration>,
    /// Connections that failed.
    pub broken_connections: u64,
    /// Error replies.
    pub rejected: u64,
    /// Writes that timed out.
    pub timeouts: u64,
    /// Acknowledged writes.
    pub acknowledged: u64,
    /// Acknowledged writes that were read back correctly.
    pub verified: u64,
    /// Acknowledged writes whose key is missing.
    pub lost: u64,
    /// Acknowledged writes whose key has another value.
    pub wrong: u64,
}

impl Options {
    fn value(&self, number: u64) -> Vec<u8> {
        value(number + self.salt, self.value_bytes)
    }
}

struct Writer {
    /// `None` while the writer waits to retry.
    connection: Option<Connection>,
    address_index: usize,
    retry_at: Instant,
    /// The numbers of the acknowledged keys. The next key has the number `written.end`.
    written: std::ops::Range<u64>,
    acknowledged_at: Instant,
    longest_gap: Duration,
}

impl Writer {
    /// Drops the connection and schedules a retry.
    fn disconnect(&mut self, options: &Options) {
        self.connection = None;
        self.address_index += usize::from(!options.pinned);
        self.retry_at = Instant::now() + RETRY_DELAY;
    }

    fn write(&mut self, options: &Options) {
        if let Some(connection) = &mut self.connection {
            let number = self.written.end;
            connection.set(&key(&[], number), &options.value(number), number);
        }
    }

    fn end_gap(&mut self, now: Instant) {
        self.longest_gap = self.longest_gap.max(now - self.acknowledged_at);
        self.acknowledged_at = now;
    }
}

/// Runs the scenario. `inject_fault` is called once, and should return immediately.
///
/// # Errors
/// `inject_fault` failed, no write was acknowledged, or the writes could not be read back.
pub fn run(
    target: &Target,
    options: &Options,
    inject_fault: impl FnOnce() -> Result<(), String>,
) -> Result<Results, String> {
    let mut poll = new_poll()?;
    let mut events = Events::with_capacity(1024);
    let start = Instant::now();
    let new_writer = |index: usize| {
        let first = (index as u64 + 1) * KEYS_PER_WRITER;
        Writer {
            connection: None,
            address_index: index,
            retry_at: start,
            written: first..first,
            acknowledged_at: start,
            longest_gap: Duration::ZERO,
        }
    };
    let mut writers: Vec<Writer> = (0..options.writers).map(new_writer).collect();
    let mut results = Results::default();
    let mut replies = Vec::new();
    let mut inject_fault = Some(inject_fault);
    let mut last_error = "timed out".to_owned();
    while inject_fault.is_some() || start.elapsed() < options.duration {
        if let Some(inject) = inject_fault.take_if(|_| start.elapsed() >= options.fault_after) {
            inject()?;
            // Gaps that ended before the fault do not count.
            for writer in &mut writers {
                writer.longest_gap = Duration::ZERO;
            }
        }
        for (index, writer) in writers.iter_mut().enumerate() {
            let sent_at = writer.connection.as_ref().and_then(Connection::oldest_sent_at);
            if sent_at.is_some_and(|sent_at| sent_at.elapsed() >= options.request_timeout) {
                results.timeouts += 1;
                writer.disconnect(options);
            }
            if writer.connection.is_none() && Instant::now() >= writer.retry_at {
                match target.connect(&poll, Token(index), writer.address_index) {
                    Ok(connection) => {
                        writer.connection = Some(connection);
                        writer.write(options);
                    }
                    Err(error) => {
                        last_error = error;
                        results.broken_connections += 1;
                        writer.disconnect(options);
                    }
                }
            }
        }
        poll_events(&mut poll, &mut events, RETRY_DELAY)?;
        for event in &events {
            let writer = &mut writers[event.token().0];
            let Some(connection) = &mut writer.connection else { continue };
            let received = connection.receive(&mut replies);
            for reply in replies.drain(..) {
                if let Outcome::Rejected(message) = reply.outcome {
                    last_error = message;
                    results.rejected += 1;
                    writer.disconnect(options);
                } else {
                    writer.end_gap(Instant::now());
                    writer.written.end += 1;
                    writer.write(options);
                }
            }
            let Some(connection) = &mut writer.connection else { continue };
            let error = received.and_then(|()| connection.flush()).err();
            if error.is_some() || event.is_read_closed() {
                last_error = error.unwrap_or(last_error);
                results.broken_connections += 1;
                writer.disconnect(options);
            }
        }
    }
    let end = Instant::now();
    let mut written = Vec::new();
    results.duration = end - start;
    for (index, mut writer) in writers.into_iter().enumerate() {
        writer.end_gap(end);
        let gap = results.longest_gaps.entry(target.address(index)).or_default();
        *gap = writer.longest_gap.max(*gap);
        written.extend(writer.written);
    }
    if written.is_empty() {
        return Err(format!("no write was acknowledged; last error: {last_error}"));
    }
    results.acknowledged = written.len() as u64;
    verify(target, options, written, &mut results)?;
    Ok(results)
}

/// Reads back the keys with the numbers in `unread`, and counts the outcomes in `results`.
fn verify(
    target: &Target,
    options: &Options,
    mut unread: Vec<u64>,
    results: &mut Results,
) -> Result<(), String> {
    let mut last_error = String::new();
    // Each address is tried twice, because a node that has just recovered may still reject reads.
    for index in 0..2 * target.addresses.len() {
        let mut in_flight = Vec::new();
        match verify_at(target, index, options, &mut unread, &mut in_flight, results) {
            Ok(()) => return Ok(()),
            Err(error) => last_error = error,
        }
        unread.append(&mut in_flight);
    }
    Err(format!("cannot read back {} acknowledged writes: {last_error}", unread.len()))
}

/// Reads keys at one address until `unread` is empty or an error occurs. After an error,
/// `in_flight` holds the keys that were requested and not verified.
fn verify_at(
    target: &Target,
    index: usize,
    options: &Options,
    unread: &mut Vec<u64>,
    in_flight: &mut Vec<u64>,
    results: &mut Results,
) -> Result<(), String> {
    let mut poll = new_poll()?;
    let mut events = Events::with_capacity(16);
    let mut replies = Vec::new();
    let mut connection = target.connect(&poll, Token(0), index)?;
    while !(unread.is_empty() && in_flight.is_empty()) {
        while in_flight.len() < VERIFY_PIPELINE
            && let Some(number) = unread.pop()
        {
            in_flight.push(number);
            connection.get(&key(&[], number), number);
        }
        connection.flush()?;
        poll_events(&mut poll, &mut events, VERIFY_TIMEOUT)?;
        if events.is_empty() {
            return Err(format!("{}: no reply for {} s", connection.address(), VERIFY_TIMEOUT.as_secs()));
        }
        connection.receive(&mut replies)?;
        for reply in replies.drain(..) {
            match reply.outcome {
                Outcome::Value(found) if found == options.value(reply.tag) => results.verified += 1,
                Outcome::Value(_) | Outcome::Written => results.wrong += 1,
                Outcome::Absent => results.lost += 1,
                Outcome::Rejected(message) => return Err(message),
            }
            in_flight.retain(|number| *number != reply.tag);
        }
    }
    Ok(())
}
