//! RESP2 and RESP3: the bounded codec that server, client and tests share.
//!
//! * `encode`: from a reply to bytes, in the form of either version.
//! * `decode`: from bytes to a reply, for the client and between nodes. It reads RESP3; the replies
//!   of RESP2 servers are a subset.
//! * `request`: from a client's bytes to the arguments of a command, multibulk or inline.
//! * `look_ahead`: the keys of the commands that are not decoded yet.
//!
//! Invariants: decoding never recurses, so nesting costs heap and not stack. Nothing is allocated
//! for bytes that were announced and have not arrived. Every length is checked against `limits`
//! before the decoder waits for the bytes.
//!
//! Arguments are slices of the read buffer. Code that keeps one for longer than a request copies
//! it, as the state machine does (`storage::state::Blob`).

mod decode;
mod encode;
mod look_ahead;
mod request;

pub use decode::{DecodeError, ReplyDecoder, decode_reply, decode_reply_exact};
pub(crate) use encode::header_line;
pub use encode::{Container, ListingEncoder, encode, encode_for_peer, encode_to_bytes};
pub(crate) use encode::{MAX_LINE_BYTES, shortened_line};
pub use look_ahead::first_arguments;
pub use request::{ProtocolError, RequestDecoder};

/// The version of the protocol that a connection uses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Version {
    /// Every connection begins with it, until the client sends HELLO 3.
    #[default]
    Resp2,
    /// Has maps, sets, doubles, booleans and one nil.
    Resp3,
}
