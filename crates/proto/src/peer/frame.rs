//! The frame that nodes exchange: a fixed header, then the messages.
//!
//! ```text
//! byte  0        4      5     6        8               16              24              32           36        40
//!       | magic  | ver  | hops| cores  | source node   | destination   | first sent ms | length     | crc32c  | payload …
//!       | "QTF1" | u8   | u8  | u16    | u64 le        | u64 le        | u64 le        | u32 le     | u32 le  |
//! ```
//!
//! The checksum covers bytes 0 to 36, with `hops` taken as zero, and the payload. So a node never
//! decodes a corrupt frame, and a relay does not need to read the payload. The payload is
//! `Vec<Message>` (`peer`) in `postcard`, except that consecutive forwarded writes and their
//! replies share headers (`wire::shared_headers`). `hops` is the number of relays still allowed. A
//! receiver rejects a version that it does not support (`versions`).

use crate::ids::{CoreId, GroupId, NodeId, ReplicaId};
use crate::limits::MAX_FRAME_BYTES;
use crate::peer::versions::Versions;
use crate::peer::{ConsensusEntry, ConsensusMessage, Message};
use crate::wire::{self, Reader, SharedHeaders};
use bytes::{Buf, Bytes};
use std::fmt;

/// Bytes of a header.
pub const HEADER_BYTES: usize = 40;
const MAGIC: &[u8; 4] = b"QTF1";
const HOPS_AT: usize = 5;
/// The bounds of the room with which a frame's buffer begins.
const MIN_ROOM_BYTES: usize = 256;
const MAX_ROOM_BYTES: usize = 256 * 1024;

/// The cores at both ends of a frame. The header has five bits for each field, the first in the
/// lowest bits. Between single-core nodes all are zero, and earlier versions ignore them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FrameCores {
    /// The sending core.
    pub source: CoreId,
    /// The receiving core.
    pub destination: CoreId,
    /// The highest-numbered core of the sending node.
    pub last: CoreId,
}

impl FrameCores {
    fn bits(self) -> u16 {
        u16::from(self.source.0) | u16::from(self.destination.0) << 5 | u16::from(self.last.0) << 10
    }

    fn of(frame: &[u8]) -> FrameCores {
        let bits = u16::from_le_bytes([frame[6], frame[7]]);
        let core = |shift: u16| CoreId((bits >> shift & 31) as u8);
        FrameCores { source: core(0), destination: core(5), last: core(10) }
    }
}

/// The part of a frame that a relay reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Addresses {
    /// The sending node.
    pub source: NodeId,
    /// The receiving node.
    pub destination: NodeId,
    /// Their cores.
    pub cores: FrameCores,
    /// Relays that are still allowed.
    pub hops_left: u8,
}

/// A decoded frame.
#[derive(Clone, Debug, PartialEq)]
pub struct Frame {
    /// The version in which its messages are written.
    pub version: u8,
    /// The sending node.
    pub source: NodeId,
    /// The receiving node.
    pub destination: NodeId,
    /// Their cores.
    pub cores: FrameCores,
    /// Relays that are still allowed.
    pub hops_left: u8,
    /// When the source first sent the frame, in milliseconds on its monotonic clock.
    pub first_sent_ms: u64,
    /// The messages, in the order in which the source sent them.
    pub messages: Vec<Message>,
}

/// Why a frame is invalid. The receiver drops it. If it cannot locate the next frame (`Magic`,
/// `Version`, `Length`), it also closes the link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameError {
    /// The magic bytes are wrong.
    Magic,
    /// This build does not support the version.
    Version(u8),
    /// The payload is longer than `MAX_FRAME_BYTES`, or does not have the length in the header.
    Length,
    /// The frame was corrupted in transit.
    Checksum,
    /// The payload is not a list of messages.
    Payload,
}

impl fmt::Display for FrameError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FrameError::Magic => {
                f.write_str("not a Quartet peer frame; check whether a client is connecting to the peer port")
            }
            FrameError::Version(version) => {
                write!(
                    f,
                    "unsupported peer protocol version {version}: this build supports up to {}; upgrade the older node",
                    Versions::OURS.newest
                )
            }
            FrameError::Length => f.write_str("invalid peer frame length"),
            FrameError::Checksum => f.write_str("peer frame checksum mismatch: it was corrupted in transit"),
            FrameError::Payload => f.write_str("cannot decode the messages in a peer frame"),
        }
    }
}

impl std::error::Error for FrameError {}

/// Encodes the messages of a frame as they are added.
#[derive(Debug, Default)]
pub struct FrameBuilder {
    /// Room for the header and the number of messages, then the messages.
    bytes: Vec<u8>,
    messages: usize,
    /// The size of the previous frame. The next one is probably similar.
    expected_bytes: usize,
    shared_headers: SharedHeaders,
}

impl FrameBuilder {
    /// The room before the first message. Their number takes at most ten bytes.
    const HEAD_BYTES: usize = HEADER_BYTES + 10;

    /// The number of messages.
    pub fn messages(&self) -> usize {
        self.messages
    }

    /// Their size.
    pub fn len_bytes(&self) -> usize {
        self.bytes.len().saturating_sub(FrameBuilder::HEAD_BYTES)
    }

    /// Adds a message.
    #[inline]
    pub fn push(&mut self, message: &Message) {
        self.next();
        self.shared_headers.put(message, &mut self.bytes);
    }

    /// Adds a `Message::Consensus` that has these entries in place of the message's own.
    #[inline]
    pub fn push_consensus<'a>(
        &mut self,
        group: GroupId,
        replicas: (ReplicaId, ReplicaId),
        message: &ConsensusMessage,
        entries: impl ExactSizeIterator<Item = &'a ConsensusEntry>,
    ) {
        let (from, to) = replicas;
        wire::put_consensus(group, from, to, message, entries, self.next());
    }

    #[inline]
    fn next(&mut self) -> &mut Vec<u8> {
        if self.bytes.is_empty() {
            self.bytes.reserve_exact(self.expected_bytes.max(MIN_ROOM_BYTES));
            self.bytes.resize(FrameBuilder::HEAD_BYTES, 0);
        }
        self.messages += 1;
        &mut self.bytes
    }

    /// Drops the last message, which began when the size was `len_bytes`, and takes the others.
    pub fn take_all_but_last(&mut self, len_bytes: usize) -> FrameBuilder {
        self.bytes.truncate(FrameBuilder::HEAD_BYTES + len_bytes);
        self.messages -= 1;
        std::mem::take(self)
    }

    /// Takes the frame, with the header fields of `header`. The caller keeps the messages within
    /// `MAX_FRAME_BYTES`.
    pub fn finish(&mut self, header: &Frame) -> Bytes {
        let mut bytes = std::mem::take(&mut self.bytes);
        let count = std::mem::take(&mut self.messages);
        self.shared_headers = SharedHeaders::default();
        bytes.resize(bytes.len().max(FrameBuilder::HEAD_BYTES), 0);
        // Large and small frames alternate, so the expected size falls slowly.
        self.expected_bytes =
            (bytes.len() + bytes.len() / 4).max(self.expected_bytes * 7 / 8).min(MAX_ROOM_BYTES);
        let mut number = [0; 10];
        let number = postcard::to_slice(&count, &mut number).expect("ten bytes suffice");
        let start = FrameBuilder::HEAD_BYTES - number.len() - HEADER_BYTES;
        let frame = &mut bytes[start..];
        let length = u32::try_from(frame.len() - HEADER_BYTES).expect("a frame is far below 4 GiB");
        frame[..4].copy_from_slice(MAGIC);
        frame[4] = header.version;
        frame[HOPS_AT] = header.hops_left;
        frame[6..8].copy_from_slice(&header.cores.bits().to_le_bytes());
        frame[8..16].copy_from_slice(&header.source.0.to_le_bytes());
        frame[16..24].copy_from_slice(&header.destination.0.to_le_bytes());
        frame[24..32].copy_from_slice(&header.first_sent_ms.to_le_bytes());
        frame[32..36].copy_from_slice(&length.to_le_bytes());
        frame[HEADER_BYTES..][..number.len()].copy_from_slice(number);
        let checksum = checksum_of(frame);
        frame[36..40].copy_from_slice(&checksum.to_le_bytes());
        let mut frame = Bytes::from(bytes);
        frame.advance(start);
        frame
    }
}

/// The messages of a frame that are not decoded yet.
#[derive(Debug)]
pub struct Payload<'a> {
    input: Reader<'a>,
    left: u64,
    shared_headers: SharedHeaders,
}

impl Payload<'_> {
    /// Decodes the next message. `None` after the last one, or at an invalid one.
    #[inline]
    pub fn next_message(&mut self) -> Option<Message> {
        if self.left == 0 {
            return None;
        }
        let mut message = self.shared_headers.take(&mut self.input);
        if let Some(message) = &mut message {
            if !self.shared_headers.complete(message, &mut self.input) {
                return None;
            }
            self.shared_headers.follow(message);
            self.left -= 1;
        }
        message
    }

    /// Checks, after `next_message` has returned `None`, that the payload was a list of messages.
    pub fn finish(self) -> Result<(), FrameError> {
        if self.left == 0 && self.input.is_empty() { Ok(()) } else { Err(FrameError::Payload) }
    }
}

impl Frame {
    /// Encodes the frame. The caller keeps the messages within `MAX_FRAME_BYTES`.
    pub fn encode(&self) -> Bytes {
        let mut builder = FrameBuilder::default();
        for message in &self.messages {
            builder.push(message);
        }
        builder.finish(self)
    }

    /// The addresses in the header of a whole frame. Neither payload nor checksum is checked.
    pub fn addresses(bytes: &[u8]) -> Result<Addresses, FrameError> {
        if Frame::total_bytes(bytes)? != Some(bytes.len()) {
            return Err(FrameError::Length);
        }
        Ok(Addresses {
            source: NodeId(number_at(bytes, 8)),
            destination: NodeId(number_at(bytes, 16)),
            cores: FrameCores::of(bytes),
            hops_left: bytes[HOPS_AT],
        })
    }

    /// A practically unique identifier of a frame: its source, first send time and checksum. Relays
    /// do not change it.
    pub fn name(bytes: &[u8]) -> Option<String> {
        let is_whole = bytes.len() >= HEADER_BYTES;
        is_whole.then(|| {
            let checksum = u32::from_le_bytes(bytes[36..40].try_into().expect("four bytes"));
            format!("{}-{}-{checksum:x}", number_at(bytes, 8), number_at(bytes, 24))
        })
    }

    /// A copy of an encoded frame with one relay fewer allowed; `None` if none is left.
    pub fn relayed(bytes: &[u8]) -> Option<Bytes> {
        let hops_left = bytes.get(HOPS_AT)?.checked_sub(1)?;
        let mut out = bytes.to_vec();
        out[HOPS_AT] = hops_left;
        Some(Bytes::from(out))
    }

    /// The length of the frame that begins here, in bytes. `None` means that the header is not
    /// complete yet.
    pub fn total_bytes(buffer: &[u8]) -> Result<Option<usize>, FrameError> {
        let known = buffer.len().min(4);
        if buffer[..known] != MAGIC[..known] {
            return Err(FrameError::Magic);
        }
        if buffer.len() < HEADER_BYTES {
            return Ok(None);
        }
        // The previous release labels its frames with the cluster's version, which can be below the
        // oldest of this build.
        if !(Versions::FIRST..=Versions::OURS.newest).contains(&buffer[4]) {
            return Err(FrameError::Version(buffer[4]));
        }
        let length = u32::from_le_bytes(buffer[32..36].try_into().expect("four bytes")) as usize;
        if length > MAX_FRAME_BYTES {
            return Err(FrameError::Length);
        }
        Ok(Some(HEADER_BYTES + length))
    }

    /// Decodes one whole frame.
    pub fn decode(bytes: &Bytes) -> Result<Frame, FrameError> {
        let (mut frame, mut payload) = Frame::open(bytes)?;
        frame.messages.extend(std::iter::from_fn(|| payload.next_message()));
        payload.finish().map(|()| frame)
    }

    /// Checks one whole frame. Returns it without its messages, and those undecoded. They may share
    /// its memory.
    pub fn open(bytes: &Bytes) -> Result<(Frame, Payload<'_>), FrameError> {
        if Frame::total_bytes(bytes)? != Some(bytes.len()) {
            return Err(FrameError::Length);
        }
        let checksum = u32::from_le_bytes(bytes[36..40].try_into().expect("four bytes"));
        if checksum_of(bytes) != checksum {
            return Err(FrameError::Checksum);
        }
        let mut input = Reader::sharing(bytes, &bytes[HEADER_BYTES..]);
        let left = input.take().ok_or(FrameError::Payload)?;
        let frame = Frame {
            version: bytes[4],
            source: NodeId(number_at(bytes, 8)),
            destination: NodeId(number_at(bytes, 16)),
            cores: FrameCores::of(bytes),
            hops_left: bytes[HOPS_AT],
            first_sent_ms: number_at(bytes, 24),
            messages: Vec::new(),
        };
        Ok((frame, Payload { input, left, shared_headers: SharedHeaders::default() }))
    }
}

fn number_at(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(bytes[at..at + 8].try_into().expect("eight bytes"))
}

/// The checksum of a frame. Relays change `hops`, so it counts as zero.
fn checksum_of(frame: &[u8]) -> u32 {
    let mut header: [u8; 36] = *frame.first_chunk().expect("a whole header");
    header[HOPS_AT] = 0;
    crc32c::crc32c_append(crc32c::crc32c(&header), &frame[HEADER_BYTES..])
}
