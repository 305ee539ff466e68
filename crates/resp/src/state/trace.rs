//! Records this node's messages and events during `quartet trace`.
//!
//! The command collects the records of all nodes and draws them. It matches a received frame with
//! its sending by the frame's name, which both ends derive from the header. Announcements,
//! heartbeats and other periodic messages are left out, because they would hide the rest.

use crate::limits::{MAX_TRACE_RECORDS, MAX_TRACE_TEXT_BYTES};
use bytes::Bytes;
use instruments::kinds::MessageKind;
use observe::event_text::describe;
use proto::ids::NodeId;
use proto::peer::Message;
use proto::peer::frame::Frame;
use proto::request::outcome::Outcome;
use proto::time::{Mono, Now};
use proto::values::printable::escape;
use serde::Serialize;
use std::fmt::Write as _;
use std::time::Duration;
use worker::event::Event;

/// One traced event.
#[derive(Debug, Serialize)]
pub(crate) struct Record {
    /// When, by this node's wall clock.
    at_ms: u64,
    /// When, by the monotonic clock. It is more exact, and orders the records of several cores.
    #[serde(skip)]
    at: Mono,
    /// The frame that was sent or received; none for anything else.
    frame: Option<String>,
    /// Whether the frame came from another node.
    came: bool,
    /// A description of the event.
    text: String,
}

/// The reply to QUARTET TRACE.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Records {
    node: u64,
    records: Vec<Record>,
    /// Records for which there was no room.
    lost: u64,
}

/// The records of this node, while it has any.
#[derive(Debug, Default)]
pub(crate) struct Trace {
    until: Option<Mono>,
    now: Now,
    kept: Records,
}

impl Trace {
    /// Starts a new trace of the given duration.
    pub(crate) fn begin(&mut self, me: NodeId, now: Now, span: Duration) {
        *self =
            Trace { until: Some(now.mono + span), now, kept: Records { node: me.0, ..Records::default() } };
    }

    /// Ends it, and returns all records.
    pub(crate) fn end(&mut self) -> Records {
        std::mem::take(self).kept
    }

    /// Removes and returns the records so far. The trace goes on.
    pub(crate) fn take(&mut self) -> Records {
        let empty = Records { node: self.kept.node, ..Records::default() };
        std::mem::replace(&mut self.kept, empty)
    }

    /// Takes over the records of another core.
    pub(crate) fn collect(&mut self, other: &mut Trace) {
        let Records { records, lost, .. } = &mut self.kept;
        records.append(&mut other.kept.records);
        records.sort_by_key(|record| record.at);
        *lost +=
            std::mem::take(&mut other.kept.lost) + records.len().saturating_sub(MAX_TRACE_RECORDS) as u64;
        records.truncate(MAX_TRACE_RECORDS);
    }

    /// Records for as long as another core does.
    pub(crate) fn follow(&mut self, other: &Trace) {
        self.until = other.until;
        self.kept.node = other.kept.node;
    }

    /// Sets the time of the records that follow.
    pub(crate) fn set_now(&mut self, now: Now) {
        if self.until.is_some_and(|until| until <= now.mono) {
            self.until = None;
        }
        self.now = now;
    }

    #[inline]
    pub(crate) fn is_recording(&self) -> bool {
        self.until.is_some()
    }

    /// Records a local event.
    pub(crate) fn happened(&mut self, what: impl FnOnce() -> String) {
        if self.until.is_some() {
            self.note(None, false, what());
        }
    }

    /// Records a client's command: its name and first key. Values may be sensitive and are omitted.
    pub(crate) fn record_command(&mut self, client: u64, argv: &[Bytes]) {
        self.happened(|| {
            // Skip a `WITH key … DO` prefix.
            let is = |word: &Bytes, name: &[u8]| word.eq_ignore_ascii_case(name);
            let end_of_options = || argv.iter().skip(3).position(|word| is(word, b"do")).map(|at| at + 4);
            let start = if is(&argv[0], b"with") { end_of_options().unwrap_or(0) } else { 0 };
            let words = argv[start..].iter().take(2);
            let words =
                words.map(|word| String::from_utf8_lossy(&word[..word.len().min(MAX_TRACE_TEXT_BYTES)]));
            format!("client {client} sends: {}", words.collect::<Vec<_>>().join(" "))
        });
    }

    /// Records the outcome of a client's command.
    pub(crate) fn record_outcome(&mut self, client: u64, outcome: &Outcome) {
        self.happened(|| match outcome {
            Outcome::Done { .. } => format!("client {client} gets a reply"),
            Outcome::Failed(failure) => format!("client {client} gets an error: {:?}", failure.kind),
        });
    }

    /// Records an event of the core, unless it is a periodic one.
    pub(crate) fn record_event(&mut self, event: &Event) {
        if !matches!(event, Event::LogSynced { .. } | Event::Relayed { .. }) {
            self.happened(|| describe(event).1);
        }
    }

    /// Records a sent frame.
    pub(crate) fn sent(&mut self, frame: &Bytes) {
        self.frame(frame, false);
    }

    /// Records a received frame.
    pub(crate) fn received(&mut self, frame: &Bytes) {
        self.frame(frame, true);
    }

    fn frame(&mut self, bytes: &Bytes, came: bool) {
        if self.until.is_none() {
            return;
        }
        let Ok(frame) = Frame::decode(bytes) else { return };
        // A relayed frame is recorded only by its source and its destination.
        let is_own = self.kept.node == if came { frame.destination.0 } else { frame.source.0 };
        let what = words(&frame.messages);
        if is_own && !what.is_empty() {
            let text = if came {
                format!("from node {}: {what}", frame.source)
            } else {
                format!("to node {}: {what}", frame.destination)
            };
            self.note(Frame::name(bytes), came, text);
        }
    }

    fn note(&mut self, frame: Option<String>, came: bool, text: String) {
        if self.kept.records.len() >= MAX_TRACE_RECORDS {
            self.kept.lost += 1;
            return;
        }
        let mut text = escape(&text).into_owned();
        let end = text.floor_char_boundary(MAX_TRACE_TEXT_BYTES);
        text.truncate(end);
        self.kept.records.push(Record { at_ms: self.now.wall_ms, at: self.now.mono, frame, came, text });
    }
}

/// Lists the message kinds with their counts. Empty if all are periodic.
fn words(messages: &[Message]) -> String {
    let kinds = messages.iter().map(MessageKind::of).filter(|kind| !is_regular(*kind));
    let mut counts: Vec<(MessageKind, usize)> = Vec::new();
    for kind in kinds {
        match counts.iter_mut().find(|(known, _)| *known == kind) {
            Some((_, count)) => *count += 1,
            None => counts.push((kind, 1)),
        }
    }
    let mut text = String::new();
    for (kind, count) in counts {
        let comma = if text.is_empty() { "" } else { ", " };
        let times = if count > 1 { format!(" ×{count}") } else { String::new() };
        write!(text, "{comma}{}{times}", kind.text()).expect("writing to a string cannot fail");
    }
    text
}

/// Whether nodes send such messages all the time, whatever clients do.
fn is_regular(kind: MessageKind) -> bool {
    matches!(
        kind,
        MessageKind::Announce
            | MessageKind::Links
            | MessageKind::Heartbeat
            | MessageKind::HeartbeatResponse
            | MessageKind::StateDigests
            | MessageKind::QuotaReport
            | MessageKind::CausalUse
            | MessageKind::Health
            | MessageKind::LeasesWanted
            | MessageKind::LeasesGranted
            | MessageKind::Parcel
            | MessageKind::ShardWeights
            | MessageKind::Memory
            | MessageKind::Region
            | MessageKind::Idle
            | MessageKind::Heard
            | MessageKind::HintPromiseWanted
            | MessageKind::HintPromise
            | MessageKind::GcFloorWanted
            | MessageKind::GcFloorPromise
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::peer::Announce;

    fn frame(source: u64, destination: u64, messages: Vec<Message>) -> Bytes {
        let source = NodeId(source);
        let destination = NodeId(destination);
        let version = proto::peer::versions::Versions::FIRST;
        Frame {
            version,
            source,
            destination,
            cores: Default::default(),
            hops_left: 0,
            first_sent_ms: 7,
            messages,
        }
        .encode()
    }

    #[test]
    fn a_command_is_traced_with_its_key_escaped_and_without_its_value() {
        let mut trace = Trace::default();
        trace.begin(NodeId(1), Now::default(), Duration::from_secs(1));
        for line in ["GET a\x1b[31m\r\u{202e}", "SET do secret", "WITH do causal META DO SET do secret"] {
            trace.record_command(7, &line.split(' ').map(Bytes::from).collect::<Vec<_>>());
        }
        let texts: Vec<String> = trace.end().records.into_iter().map(|record| record.text).collect();
        let expected = [r"GET a\x1b[31m\x0d\xe2\x80\xae", "SET do", "SET do"];
        assert_eq!(texts, expected.map(|command| format!("client 7 sends: {command}")));
    }

    #[test]
    fn a_trace_omits_periodic_and_relayed_messages() {
        let now = Now::default();
        let mut trace = Trace::default();
        let asks = || vec![Message::MetadataWanted { have: proto::ids::LogIndex(1) }; 2];
        trace.sent(&frame(1, 2, asks()));
        trace.begin(NodeId(1), now, Duration::from_secs(1));
        trace.sent(&frame(1, 2, vec![Message::Announce(Announce::default())]));
        trace.sent(&frame(1, 2, asks()));
        trace.received(&frame(2, 1, asks()));
        trace.received(&frame(2, 3, asks()));
        trace.happened(|| "something".to_owned());
        trace.set_now(Now { mono: now.mono + Duration::from_secs(1), ..now });
        trace.happened(|| "too late".to_owned());
        let Records { records, lost, .. } = trace.end();
        let texts: Vec<&str> = records.iter().map(|record| record.text.as_str()).collect();
        assert_eq!(
            texts,
            ["to node 2: directory-wanted ×2", "from node 2: directory-wanted ×2", "something"]
        );
        assert!(records[0].frame.is_some() && records[0].frame != records[1].frame && lost == 0);
    }
}
