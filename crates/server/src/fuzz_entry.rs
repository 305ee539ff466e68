//! Entry points for the fuzz targets: they hand bytes from outside to the code that parses them.
//!
//! For the fuzz targets only: anything here may change at any time.

use crate::faults::{FaultCommand, FaultMessage};
use crate::frontends::http;
use crate::links::handshake as peer_handshake;
use bytes::{Bytes, BytesMut};

pub use crate::os::clock::thread_cpu_time;

/// An HTTP request as the handlers receive it: path and query, headers, body.
pub fn http_request(bytes: &[u8]) {
    http::read_all(bytes);
}

/// The other side's bytes in a handshake, to both roles, with a secret and without.
pub fn handshake(bytes: &[u8]) {
    peer_handshake::read_all(bytes);
}

/// A segment of the conflict file, which is written to an empty `disk` and listed.
pub fn conflict_file(disk: &mut dyn storage::disk::Disk, bytes: &[u8]) {
    crate::conflicts::read_all(disk, bytes);
}

/// Fault commands: the words after `QUARTET FAULT`, and the messages between nodes.
pub fn fault_order(bytes: &[u8]) {
    let words: Vec<Bytes> = bytes.split(|byte| *byte == b' ').map(Bytes::copy_from_slice).collect();
    let parsed = FaultCommand::from_words(&words);
    if let Err(error) = parsed {
        assert!(!error.message.is_empty());
    }
    let mut buffer = BytesMut::from(bytes);
    while let Ok(Some(message)) = FaultMessage::take(&mut buffer) {
        let mut again = BytesMut::from(&message.encode()[..]);
        assert_eq!(FaultMessage::take(&mut again), Ok(Some(message)));
    }
}

/// An object of an archive, without its checksum.
pub fn archive_object(bytes: &[u8]) {
    use crate::backup::archive::Object;
    let checksum = xxhash_rust::xxh3::xxh3_128(bytes).to_le_bytes();
    if let Ok(object) = Object::decode(&[bytes, &checksum].concat()) {
        let _either = object.has_valid_sections();
        assert_eq!(Object::decode(&object.encode()), Ok(object));
    }
}
