//! Fault requests and replies between nodes, and their wire format.
//!
//! ```text
//! byte  0        4           8
//!       | magic  | length    | payload (postcard) …
//!       | "QTO2" | u32 le    | FaultMessage
//! ```
//!
//! The node that received a command numbers its requests and sends them to its peers. A reply
//! returns on the same connection, between the peer's heartbeats (zero bytes). Requests are
//! idempotent: they describe a state, not a change.
//!
//! Invariants:
//!
//! * Nothing is allocated for bytes that were announced and have not arrived.
//! * A message has at most `MAX_FAULT_MESSAGE_BYTES`.
//! * A message that does not parse closes the connection.

use super::{Delay, Direction};
use crate::limits::MAX_FAULT_MESSAGE_BYTES;
use bytes::{Buf, Bytes, BytesMut};
use proto::peer::admin::AdminMessage;
use serde::{Deserialize, Serialize};

const MAGIC: &[u8; 4] = b"QTO2";
const HEADER_BYTES: usize = 8;
/// The heartbeat of the accepting side of a connection.
const HEARTBEAT: u8 = 0;

/// A request to change or list a node's faults.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum FaultRequest {
    /// Cut these.
    Cut(Vec<Direction>),
    /// Heal these.
    Heal(Vec<Direction>),
    /// Heal everything.
    HealAll,
    /// Pause for this many milliseconds.
    Pause(u64),
    /// Only return the cuts and delays.
    Query,
    /// Delay these links.
    Delay(Vec<Delay>),
}

/// A node's active cuts and delays.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ActiveFaults {
    /// Directions that are cut.
    pub cuts: Vec<Direction>,
    /// Links that are slow.
    pub delays: Vec<Delay>,
}

/// A node's reply to a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum FaultReply {
    /// The node applied the request and now has these faults.
    Applied(ActiveFaults),
    /// The node was started without `--allow-faults`.
    NotAllowed,
}

/// One message.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum FaultMessage {
    /// A request.
    Request {
        /// The sending node's number for its command.
        number: u64,
        /// The request itself.
        request: FaultRequest,
    },
    /// The reply to a request.
    Reply {
        /// The number of the request.
        number: u64,
        /// The result.
        answer: FaultReply,
    },
    /// A request or a reply of the playground. Each node sends these on a connection that it opens.
    Playground(AdminMessage),
}

impl FaultMessage {
    /// Its bytes.
    pub(crate) fn encode(&self) -> Bytes {
        let payload = postcard::to_vec(self).expect("writing to memory cannot fail");
        let mut out = Vec::with_capacity(HEADER_BYTES + payload.len());
        out.extend_from_slice(MAGIC);
        out.extend_from_slice(&u32::try_from(payload.len()).expect("it is short").to_le_bytes());
        out.extend_from_slice(&payload);
        Bytes::from(out)
    }

    /// Takes the next message from the buffer; `None` if it is incomplete.
    pub(crate) fn take(buffer: &mut BytesMut) -> Result<Option<FaultMessage>, &'static str> {
        let signs = buffer.iter().take_while(|&&byte| byte == HEARTBEAT).count();
        buffer.advance(signs);
        let known = buffer.len().min(MAGIC.len());
        if buffer[..known] != MAGIC[..known] {
            return Err("not a fault message");
        }
        if buffer.len() < HEADER_BYTES {
            return Ok(None);
        }
        let length = u32::from_le_bytes(buffer[4..8].try_into().expect("four bytes")) as usize;
        if length > MAX_FAULT_MESSAGE_BYTES {
            return Err("fault message has an invalid length");
        }
        if buffer.len() < HEADER_BYTES + length {
            return Ok(None);
        }
        buffer.advance(HEADER_BYTES);
        match postcard::take_from_bytes(&buffer.split_to(length)) {
            Ok((message, [])) => Ok(Some(message)),
            _ => Err("malformed fault message"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::ids::NodeId;

    #[test]
    fn messages_round_trip_when_split_into_single_bytes() {
        let direction = Direction { from: NodeId(1), to: NodeId(300) };
        let delay = Delay { nodes: [NodeId(1), NodeId(300)], ms: 1_000 };
        let messages = [
            FaultMessage::Request { number: 7, request: FaultRequest::Cut(vec![direction; 3]) },
            FaultMessage::Request { number: u64::MAX, request: FaultRequest::Pause(5_000) },
            FaultMessage::Request { number: 9, request: FaultRequest::Delay(vec![delay; 2]) },
            FaultMessage::Reply {
                number: 7,
                answer: FaultReply::Applied(ActiveFaults { cuts: vec![direction], delays: vec![delay] }),
            },
            FaultMessage::Reply { number: 8, answer: FaultReply::NotAllowed },
        ];
        let mut stream = vec![HEARTBEAT; 2];
        for message in &messages {
            stream.extend_from_slice(&message.encode());
            stream.push(HEARTBEAT);
        }
        let mut buffer = BytesMut::new();
        let mut heard = Vec::new();
        for byte in stream {
            buffer.extend_from_slice(&[byte]);
            heard.extend(FaultMessage::take(&mut buffer).expect("a valid message"));
        }
        assert_eq!(heard, messages);
    }

    #[test]
    fn the_fullest_tables_fit_into_a_message() {
        let id = NodeId(u64::MAX);
        let ms = crate::limits::MAX_FAULT_DELAY_MS;
        let known = ActiveFaults {
            cuts: vec![Direction { from: id, to: id }; crate::limits::MAX_FAULT_CUTS],
            delays: vec![Delay { nodes: [id, id], ms }; crate::limits::MAX_FAULT_DELAYS],
        };
        let message = FaultMessage::Reply { number: u64::MAX, answer: FaultReply::Applied(known) };
        assert!(message.encode().len() <= HEADER_BYTES + MAX_FAULT_MESSAGE_BYTES);
    }

    #[test]
    fn malformed_input_is_rejected() {
        let request = FaultMessage::Request { number: 1, request: FaultRequest::HealAll }.encode();
        let mut long = BytesMut::from(&b"QTO2\xff\xff\xff\xff"[..]);
        assert!(FaultMessage::take(&mut long).is_err());
        assert!(FaultMessage::take(&mut BytesMut::from(&b"GET /"[..])).is_err());
        let mut more = BytesMut::from(&request[..]);
        more[4] += 1; // a payload with a byte too many
        more.extend_from_slice(b"x");
        assert!(FaultMessage::take(&mut more).is_err());
        for end in 0..request.len() {
            assert_eq!(FaultMessage::take(&mut BytesMut::from(&request[..end])), Ok(None));
        }
    }
}
