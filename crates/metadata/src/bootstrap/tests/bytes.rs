//! Corrupt bootstrap messages and files are rejected without a panic.

use super::world::World;
use crate::bootstrap::*;
use seeded::Random;

#[test]
fn corrupt_input_is_rejected_without_a_panic() {
    let mut world = World::new(15, 3, 3);
    world.start_all();
    let mut messages = Vec::new();
    for _ in 0..30 {
        world.tick();
        messages.extend(world.wire.iter().map(|(.., bytes)| bytes.clone()));
    }
    let stored = world.nodes[0].stored.clone().unwrap().encode().to_vec();
    let mut random = Random::new(15);
    for _ in 0..20_000 {
        let mut bytes = messages[random.below(messages.len() as u64) as usize].clone();
        let mut file = stored.clone();
        for _ in 0..=random.below(4) {
            let at = random.below(bytes.len() as u64) as usize;
            bytes[at] = random.bits() as u8;
            let at = random.below(file.len() as u64) as usize;
            file[at] = random.bits() as u8;
        }
        if random.percent(20) {
            bytes.truncate(random.below(bytes.len() as u64) as usize);
            file.truncate(random.below(file.len() as u64) as usize);
        }
        let _ = BootstrapMessage::decode(&bytes);
        let _ = StoredBootstrap::decode(&file);
        // Repeat with valid checksums, to exercise the code behind the checksum test.
        if bytes.len() >= HEADER_BYTES {
            bytes[..8].copy_from_slice(b"QTB1\x01\0\0\0");
            let length = (bytes.len() - HEADER_BYTES) as u32;
            bytes[8..12].copy_from_slice(&length.to_le_bytes());
            let sum = crc32c::crc32c_append(crc32c::crc32c(&bytes[..12]), &bytes[HEADER_BYTES..]);
            bytes[12..16].copy_from_slice(&sum.to_le_bytes());
            if let Ok(message) = BootstrapMessage::decode(&bytes) {
                world.step(0, Input::Message(message));
            }
        }
        if file.len() > 5 {
            let sum = crc32c::crc32c(&file[5..]);
            file[..1].copy_from_slice(&[1]);
            file[1..5].copy_from_slice(&sum.to_le_bytes());
            let _ = StoredBootstrap::decode(&file);
        }
    }
    assert_eq!(BootstrapMessage::decode(b"QTF1").unwrap_err(), MessageError::Magic);
    assert!(BootstrapMessage::decode(b"GET / HTTP/1.1\r\n\r\n").is_err());
    assert_eq!(
        BootstrapMessage::total_bytes(b"QTB1\x01\0\0\0\xff\xff\xff\xff\0\0\0\0"),
        Err(MessageError::Length)
    );
}
