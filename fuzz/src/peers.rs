//! Fuzz targets for everything that peers send: frames and their messages, log entries, bootstrap
//! messages, handshakes and fault injection commands. One target feeds frames to a core.

use crate::cluster::Cluster;
use bytes::Bytes;
use metadata::bootstrap::{BOOTSTRAP_VERSION, BootstrapMessage};
use proto::ids::NodeId;
use proto::log::entry::LogEntry;
use proto::peer::frame::{Frame, FrameError, HEADER_BYTES};
use proto::peer::versions::Versions;
use storage::log::SegmentSizes;
use worker::io::Input;

/// How many rounds of disk jobs may follow one input before the next arrives.
const ROUNDS_PER_INPUT: usize = 64;

/// A frame with this payload and a correct checksum.
pub(crate) fn sealed(from: NodeId, to: NodeId, payload: &[u8]) -> Bytes {
    let mut out = b"QTF1".to_vec();
    out.extend_from_slice(&[Versions::OURS.newest, 3, 0, 0]);
    out.extend_from_slice(&from.0.to_le_bytes());
    out.extend_from_slice(&to.0.to_le_bytes());
    out.extend_from_slice(&0_u64.to_le_bytes());
    out.extend_from_slice(&u32::try_from(payload.len()).expect("short").to_le_bytes());
    // The number of relays that are left is not part of the checksum.
    let mut head = out.clone();
    head[5] = 0;
    let checksum = crc32c::crc32c_append(crc32c::crc32c(&head), payload);
    out.extend_from_slice(&checksum.to_le_bytes());
    assert_eq!(out.len(), HEADER_BYTES);
    out.extend_from_slice(payload);
    let sealed = Bytes::from(out);
    assert!(
        !matches!(Frame::decode(&sealed), Err(FrameError::Checksum | FrameError::Length)),
        "the frame format has changed; update this function"
    );
    sealed
}

/// Raw frames, and payloads under a correct checksum.
pub fn peer_frames(bytes: &[u8]) {
    let raw = Bytes::copy_from_slice(bytes);
    let _ = Frame::total_bytes(bytes);
    for bytes in [raw, sealed(NodeId(2), NodeId(1), bytes)] {
        if let Ok(frame) = Frame::decode(&bytes) {
            let again = frame.encode();
            let decoded = Frame::decode(&again).expect("encoded bytes can be decoded");
            // Bytes are compared, because NaN is not equal to itself.
            assert_eq!(decoded.encode(), again);
        }
    }
}

/// The entries of the log, as replicas apply them.
pub fn log_entries(bytes: &[u8]) {
    let _ = LogEntry::is_background(bytes);
    if let Ok((entry, _)) = postcard::take_from_bytes::<LogEntry>(bytes) {
        let again = postcard::to_vec(&entry).expect("writing to memory cannot fail");
        let decoded: LogEntry = postcard::from_bytes(&again).expect("encoded bytes can be decoded");
        assert_eq!(postcard::to_vec(&decoded).expect("as before"), again);
    }
}

/// Frames from authenticated peers to a core. The input is split into payloads. Each is preceded by
/// two bytes with its sender, its length, and the time that passes before it.
pub fn core_frames(bytes: &[u8]) {
    let mut cluster = Cluster::stopped(3, 4);
    cluster.configure =
        |config| config.segment_sizes = SegmentSizes { first_bytes: 64 << 10, largest_bytes: 1 << 20 };
    cluster.allows_intended_stops = true;
    // Every frame that the node sends must decode for this filter, and then goes nowhere.
    cluster.lost = Some(Box::new(|_| true));
    cluster.cut = Some(0);
    cluster.start(0);
    cluster.inputs.extend([2, 3].map(|node| (0, Input::LinkUp { node: NodeId(node) })));
    let mut rest = bytes;
    while let Some((head, after)) = rest.split_first_chunk::<2>() {
        let length = (usize::from(head[0] & 0x0f) << 8 | usize::from(head[1])).min(after.len());
        let from = NodeId(2 + u64::from(head[0] >> 7));
        // Now and then enough time passes for elections, announcements and deadlines.
        cluster.now.mono.0 += [1_000, 20_000_000, 400_000_000, 3_000_000_000][usize::from(head[0] >> 4 & 3)];
        cluster.now.wall_ms += 1;
        let (payload, after) = after.split_at(length);
        rest = after;
        cluster.inputs.push_back((0, Input::Frame { from, bytes: sealed(from, NodeId(1), payload) }));
        cluster.finish_work(ROUNDS_PER_INPUT);
    }
    cluster.now.mono.0 += 1_000_000_000;
    cluster.inputs.push_back((0, Input::Tick));
    cluster.finish_work(ROUNDS_PER_INPUT);
}

/// Raw bootstrap messages, and payloads under a correct checksum.
pub fn bootstrap_messages(bytes: &[u8]) {
    let _ = BootstrapMessage::is_one(bytes);
    let _ = BootstrapMessage::total_bytes(bytes);
    let mut sealed = vec![b'Q', b'T', b'B', b'1', BOOTSTRAP_VERSION, 0, 0, 0];
    sealed.extend_from_slice(&u32::try_from(bytes.len()).expect("short").to_le_bytes());
    let checksum = crc32c::crc32c_append(crc32c::crc32c(&sealed), bytes);
    sealed.extend_from_slice(&checksum.to_le_bytes());
    sealed.extend_from_slice(bytes);
    for bytes in [bytes, &sealed] {
        if let Ok(message) = BootstrapMessage::decode(bytes) {
            assert_eq!(BootstrapMessage::decode(&message.encode()), Ok(message));
        }
    }
}

/// The other side of a handshake, with and without secrets.
pub fn handshakes(bytes: &[u8]) {
    server::fuzz_entry::handshake(bytes);
}

/// Fault injection commands, as text and as peer messages.
pub fn fault_orders(bytes: &[u8]) {
    server::fuzz_entry::fault_order(bytes);
}
