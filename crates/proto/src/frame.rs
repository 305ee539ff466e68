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
//! `Vec<Message>` (`peer`) in `postcard`. `hops` is the number of relays still allowed. A receiver
//! rejects a version that it does not support (`versions`).

use crate::ids::{CoreId, NodeId};
use crate::limits::MAX_FRAME_BYTES;
use crate::peer::Message;
use crate::versions::Versions;
use bytes::{BufMut, Bytes};
use std::fmt;

/// Bytes of a header.
pub const HEADER_BYTES: usize = 40;
const MAGIC: &[u8; 4] = b"QTF1";
const HOPS_AT: usize = 5;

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

impl Frame {
    /// Encodes the frame. The caller keeps the messages within `MAX_FRAME_BYTES`, and passes their
    /// approximate size so that the buffer is allocated once.
    pub fn encode(&self, messages_bytes: usize) -> Bytes {
        let mut out = Vec::with_capacity(HEADER_BYTES + messages_bytes);
        out.put_slice(MAGIC);
        out.put_u8(self.version);
        out.put_u8(self.hops_left);
        out.put_u16_le(self.cores.bits());
        out.put_u64_le(self.source.0);
        out.put_u64_le(self.destination.0);
        out.put_u64_le(self.first_sent_ms);
        out.put_u64_le(0); // length and checksum, filled in below
        let mut out = crate::encoding::appended(out, &self.messages);
        let length = u32::try_from(out.len() - HEADER_BYTES).expect("a frame is far below 4 GiB");
        out[32..36].copy_from_slice(&length.to_le_bytes());
        let checksum = checksum_of(&out);
        out[36..40].copy_from_slice(&checksum.to_le_bytes());
        Bytes::from(out)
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

    /// The same frame with one relay fewer allowed; `None` if none is left.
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
        if !Versions::OURS.contains(buffer[4]) {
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
        if Frame::total_bytes(bytes)? != Some(bytes.len()) {
            return Err(FrameError::Length);
        }
        let checksum = u32::from_le_bytes(bytes[36..40].try_into().expect("four bytes"));
        if checksum_of(bytes) != checksum {
            return Err(FrameError::Checksum);
        }
        let (messages, rest) = postcard::take_from_bytes::<Vec<Message>>(&bytes[HEADER_BYTES..])
            .map_err(|_| FrameError::Payload)?;
        if !rest.is_empty() {
            return Err(FrameError::Payload);
        }
        Ok(Frame {
            version: bytes[4],
            source: NodeId(number_at(bytes, 8)),
            destination: NodeId(number_at(bytes, 16)),
            cores: FrameCores::of(bytes),
            hops_left: bytes[HOPS_AT],
            first_sent_ms: number_at(bytes, 24),
            messages,
        })
    }
}

fn number_at(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(bytes[at..at + 8].try_into().expect("eight bytes"))
}

/// The checksum of a frame. Relays change `hops`, so it counts as zero.
fn checksum_of(frame: &[u8]) -> u32 {
    let before = crc32c::crc32c_append(crc32c::crc32c(&frame[..HOPS_AT]), &[0]);
    crc32c::crc32c_append(crc32c::crc32c_append(before, &frame[HOPS_AT + 1..36]), &frame[HEADER_BYTES..])
}
