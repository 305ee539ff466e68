//! The content of a backup: the settings that it records, and the bytes of its files.

use bytes::{Bytes, BytesMut};
use metadata::MetadataState;
use metadata::state::PROTOCOL_SETTING;
use std::collections::BTreeMap;
use storage::disk::DiskOp;
use storage::snapshot::SnapshotWriter;

/// The first peer protocol version that backups record.
const FIRST_RECORDED_PROTOCOL: u8 = 15;

/// The settings for a backup or an archive of this cluster.
pub fn settings(metadata: &MetadataState) -> BTreeMap<String, String> {
    let mut settings = metadata.settings.clone();
    if protocol(&settings).is_none() {
        settings.remove(PROTOCOL_SETTING);
    }
    settings
}

/// The peer protocol version that a backup with these settings records.
pub fn protocol(settings: &BTreeMap<String, String>) -> Option<u8> {
    settings.get(PROTOCOL_SETTING)?.parse().ok().filter(|version| *version >= FIRST_RECORDED_PROTOCOL)
}

/// The next bytes of a snapshot file, about `max_bytes`; none at its end.
pub fn next_bytes(writer: &mut SnapshotWriter, max_bytes: usize) -> Bytes {
    let mut bytes = BytesMut::new();
    for op in writer.next(max_bytes).into_iter().flatten() {
        if let DiskOp::Write { data, .. } = op {
            bytes.extend_from_slice(&data);
        }
    }
    bytes.freeze()
}
