//! The audit log: one JSON line for each login, denial, administrative command and flush
//! ([`Record`]).
//!
//! A thread writes the file, so a slow disk delays no request. If the queue is full or a write
//! fails, records are dropped, and a later line has their number. A record that repeats within ten
//! seconds is written once at first, and once more with the number of repetitions. So are a
//! user's logins and denials beyond a limit, even if they differ. `file` bounds the space on disk.

mod file;

use crate::error::ServerError;
use crate::limits::{MAX_AUDIT_LINES_PER_USER, MAX_AUDIT_QUEUE, MAX_AUDIT_REPEATED};
use crate::os::clock;
use file::AuditFile;
use observe::metrics::Metrics;
use proto::ids::NodeId;
use resp::security::Record;
use serde::Serialize;
use std::collections::HashMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::time::{Duration, Instant};

const REPEAT_INTERVAL: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long a stopping node waits for the last lines.
const FINISH_TIMEOUT: Duration = Duration::from_secs(2);

/// The end of the log that any thread can write to.
#[derive(Debug)]
pub(crate) struct AuditLog {
    queue: Option<SyncSender<Message>>,
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    node: AtomicU64,
    must_reopen: AtomicBool,
    /// The logins and denials in the queue.
    queued_attempts: AtomicUsize,
    /// Whether the latest write failed.
    is_failing: AtomicBool,
    metrics: Arc<Metrics>,
}

#[derive(Debug)]
enum Message {
    /// With its time in microseconds since the Unix epoch.
    Record(u64, Record),
    /// Write everything, then reply.
    Finish(SyncSender<()>),
}

impl AuditLog {
    /// Opens the file and starts its thread. Without a path, nothing is recorded.
    pub(crate) fn start(
        path: Option<&Path>,
        max_bytes: u64,
        metrics: &Arc<Metrics>,
    ) -> Result<AuditLog, ServerError> {
        let shared = Arc::new(Shared {
            node: AtomicU64::new(0),
            must_reopen: AtomicBool::new(false),
            queued_attempts: AtomicUsize::new(0),
            is_failing: AtomicBool::new(false),
            metrics: metrics.clone(),
        });
        let Some(path) = path else { return Ok(AuditLog { queue: None, shared }) };
        let cannot =
            |error| ServerError::new(format!("cannot open the audit log {}: {error}", path.display()));
        let writer = Writer::new(AuditFile::open(path, max_bytes).map_err(cannot)?, shared.clone());
        let (queue, messages) = sync_channel(MAX_AUDIT_QUEUE);
        std::thread::Builder::new()
            .name("quartet-audit".into())
            .spawn(move || writer.run(&messages))
            .map_err(cannot)?;
        Ok(AuditLog { queue: Some(queue), shared })
    }

    #[inline]
    pub(crate) fn is_on(&self) -> bool {
        self.queue.is_some()
    }

    /// Whether the latest write to the file failed.
    pub(super) fn is_failing(&self) -> bool {
        self.shared.is_failing.load(Ordering::Relaxed)
    }

    /// Sets the node that later lines name.
    pub(crate) fn set_node(&self, node: NodeId) {
        self.shared.node.store(node.0, Ordering::Relaxed);
    }

    /// Queues a record. It never blocks.
    pub(crate) fn write(&self, record: impl FnOnce() -> Record) {
        let Some(queue) = &self.queue else { return };
        let record = record();
        let attempts = &self.shared.queued_attempts;
        let count = usize::from(record.is_attempt());
        let has_room = attempts.fetch_add(count, Ordering::Relaxed) < MAX_AUDIT_QUEUE / 2 || count == 0;
        if !has_room || queue.try_send(Message::Record(clock::wall_us(), record)).is_err() {
            attempts.fetch_sub(count, Ordering::Relaxed);
            self.shared.metrics.security.audit_dropped.inc();
        }
    }

    /// Opens the file again, after log rotation has renamed it.
    pub(super) fn reopen(&self) {
        self.shared.must_reopen.store(true, Ordering::Relaxed);
    }

    /// Waits briefly until the queued records are written.
    pub(crate) fn finish(&self) {
        let (done, waiting) = sync_channel(1);
        if self.queue.as_ref().is_some_and(|queue| queue.try_send(Message::Finish(done)).is_ok()) {
            let _ = waiting.recv_timeout(FINISH_TIMEOUT); // a stalled disk must not prevent the stop
        }
    }
}

/// The state of the thread.
struct Writer {
    file: AuditFile,
    shared: Arc<Shared>,
    /// The recent records, each with the number and the latest time of its repetitions.
    repeated: HashMap<Record, (u64, u64)>,
    /// The dropped records that a line has reported.
    reported_drops: u64,
    /// For each kind of attempt and user: its recent lines, and the number and the latest time of
    /// the records that got none.
    lines: HashMap<Record, (u32, (u64, u64))>,
    /// Whether the latest rotation failed.
    cannot_rotate: bool,
}

#[derive(Serialize)]
struct Line<T> {
    time: String,
    node: u64,
    #[serde(flatten)]
    content: T,
    #[serde(skip_serializing_if = "Option::is_none")]
    repetitions: Option<u64>,
}

impl Writer {
    fn new(file: AuditFile, shared: Arc<Shared>) -> Writer {
        let (repeated, lines) = Default::default();
        Writer { file, shared, repeated, reported_drops: 0, lines, cannot_rotate: false }
    }

    fn run(mut self, messages: &Receiver<Message>) {
        let mut summarized = Instant::now();
        loop {
            let message = messages.recv_timeout(POLL_INTERVAL);
            if self.shared.must_reopen.swap(false, Ordering::Relaxed)
                && let Err(error) = self.file.reopen()
            {
                let path = self.file.path().display();
                tracing::warn!("cannot reopen the audit log {path}: {error}; keeping the previous file");
            }
            match message {
                Ok(Message::Record(time_us, record)) => self.add(time_us, record),
                Ok(Message::Finish(done)) => {
                    self.summarize();
                    let _ = done.send(()); // the node may have stopped waiting
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return self.summarize(),
            }
            if summarized.elapsed() >= REPEAT_INTERVAL {
                summarized = Instant::now();
                self.summarize();
            }
        }
    }

    fn add(&mut self, time_us: u64, record: Record) {
        self.shared.queued_attempts.fetch_sub(usize::from(record.is_attempt()), Ordering::Relaxed);
        let merged = record.merged();
        if let Some(repetitions) = self.repeated.get_mut(&merged) {
            *repetitions = (repetitions.0 + 1, time_us);
            return;
        }
        if record.is_attempt() {
            let is_crowded = self.lines.len() >= MAX_AUDIT_REPEATED;
            let (lines, counted) = self.lines.entry(record.summary(is_crowded)).or_default();
            if *lines >= MAX_AUDIT_LINES_PER_USER {
                *counted = (counted.0 + 1, time_us);
                return;
            }
            *lines += 1;
        }
        if !self.write(time_us, &record, None) {
            self.shared.metrics.security.audit_dropped.inc();
        } else if record.may_be_merged() && self.repeated.len() < MAX_AUDIT_REPEATED {
            self.repeated.insert(merged, (0, time_us));
        }
    }

    /// Writes the numbers of repeated and of dropped records.
    fn summarize(&mut self) {
        self.rotate();
        let mut repeated: Vec<_> = self
            .repeated
            .drain()
            .chain(self.lines.drain().map(|(record, (_, counted))| (record, counted)))
            .filter(|(_, (count, _))| *count > 0)
            .collect();
        repeated.sort_by_key(|(_, (_, time_us))| *time_us);
        for (record, (count, time_us)) in repeated {
            if !self.write(time_us, &record, Some(count)) {
                self.shared.metrics.security.audit_dropped.inc_by(count);
            }
        }
        let dropped = self.shared.metrics.security.audit_dropped.get();
        let line = serde_json::json!({ "event": "dropped", "records": dropped - self.reported_drops });
        if dropped > self.reported_drops && self.write(clock::wall_us(), line, None) {
            self.reported_drops = dropped;
        }
    }

    /// Returns whether the line was written.
    fn write(&mut self, time_us: u64, content: impl Serialize, repetitions: Option<u64>) -> bool {
        let time = format!("{:.3}", jiff::Timestamp::from_microsecond(time_us as i64).unwrap_or_default());
        let line = Line { time, node: self.shared.node.load(Ordering::Relaxed), content, repetitions };
        let json = serde_json::to_string(&line).expect("texts and numbers are valid JSON");
        let mut text = String::new();
        for character in json.chars() {
            if proto::values::printable::is_control(character) {
                text.push_str(&format!("\\u{:04x}", u32::from(character)));
            } else {
                text.push(character);
            }
        }
        let result = self.file.append(&text);
        if let (Err(error), false) =
            (&result, self.shared.is_failing.swap(result.is_err(), Ordering::Relaxed))
        {
            tracing::warn!(
                "cannot write the audit log {}: {error}; records are being dropped",
                self.file.path().display()
            );
        }
        if !self.cannot_rotate {
            self.rotate();
        }
        result.is_ok()
    }

    /// After a failure, the next summary tries again.
    fn rotate(&mut self) {
        let result = self.file.rotate();
        if let (Err(error), false) = (&result, std::mem::replace(&mut self.cannot_rotate, result.is_err())) {
            tracing::warn!("cannot rotate the audit log {}: {error}", self.file.path().display());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use resp::security::Event;
    use serde_json::Value;

    fn command(line: &str) -> Record {
        let argv: Vec<Bytes> = line.split(' ').map(|word| Bytes::from(word.to_owned())).collect();
        let row = proto::commands::resolve(&argv).expect(line);
        Record::new(Event::of(row).expect(line), "ann", None, row.name).with_arguments(row, &argv)
    }

    #[test]
    fn a_flood_of_different_denials_is_counted_and_displaces_nothing() {
        let dir = tempfile::tempdir().expect("a directory");
        let metrics = Arc::new(Metrics::new());
        let path = dir.path().join("audit.log");
        let log = AuditLog::start(Some(&path), 0, &metrics).expect("it opens");
        for number in 0..50_000 {
            log.write(|| {
                Record::new(Event::Denial, "shop", None, "get").with_detail(&format!("key {number}"))
            });
            if number % 500 == 0 {
                log.write(|| command("ACL DELUSER bob"));
            }
        }
        let (done, waiting) = sync_channel(1);
        log.queue.as_ref().expect("it is on").send(Message::Finish(done)).expect("it runs");
        waiting.recv().expect("it finishes");
        let text = std::fs::read_to_string(&path).expect("it exists");
        let lines: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).expect(line)).collect();
        let count = |event: &str, field: &str| {
            lines
                .iter()
                .filter(|line| line["event"] == event)
                .map(|line| line[field].as_u64().unwrap_or(1))
                .sum::<u64>()
        };
        assert_eq!(count("users", "repetitions"), 100);
        assert_eq!(count("denial", "repetitions") + count("dropped", "records"), 50_000);
        assert!(lines.len() < 4 * MAX_AUDIT_LINES_PER_USER as usize, "{} lines", lines.len());
    }

    #[test]
    fn repetitions_and_dropped_records_are_counted_and_secrets_are_hidden() {
        let dir = tempfile::tempdir().expect("a directory");
        let metrics = Arc::new(Metrics::new());
        let path = dir.path().join("audit.log");
        let log = AuditLog::start(Some(&path), 0, &metrics).expect("it opens");
        for _ in 0..100 {
            log.write(|| Record::new(Event::Login, "a\n\u{9b}", None, "auth").ended("failed"));
        }
        for line in [
            "ACL SETUSER bob on >sesame sesame ~a",
            "CONFIG SET timeout 5 requirepass sesame",
            "ACL DRYRUN bob AUTH sesame",
            "QUARTET USERS sesame",
            "QUARTET RELAY 2 ACL SETUSER bob >sesame",
        ] {
            log.write(|| command(line));
        }
        metrics.security.audit_dropped.inc_by(3);
        let (done, waiting) = sync_channel(1);
        log.queue.as_ref().expect("it is on").send(Message::Finish(done)).expect("it runs");
        waiting.recv().expect("it finishes");
        let text = std::fs::read_to_string(&path).expect("it exists");
        assert!(!text.contains("sesame") && !text.contains('\u{9b}'), "{text}");
        let lines: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).expect(line)).collect();
        let logins = lines.iter().filter(|line| line["user"] == "a\n\u{9b}");
        assert_eq!(logins.map(|line| line["repetitions"].as_u64().unwrap_or(1)).sum::<u64>(), 100);
        assert!(lines.len() < 20 && lines.iter().any(|line| line["records"] == 3), "{text}");
        assert!(text.contains(r#""arguments":["bob","on","(redacted)","(redacted)","~a"]"#), "{text}");
    }
}
