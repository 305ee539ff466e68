//! The identity file: round trip, damage of every bit, crashes while it is replaced.

use crate::faulty_disk::{FaultyDisk, PowerLoss};
use bytes::Bytes;
use proto::ids::{ClusterId, Incarnation, NodeId};
use seeded::Random;
use storage::disk::Disk;
use storage::identity::{IDENTITY_FILE, Identity, IdentityError, load, store};

pub(crate) fn sample() -> Identity {
    Identity {
        cluster: ClusterId([7; 16]),
        node: NodeId(3),
        incarnation: Incarnation(9),
        cores: 1,
        bootstrap_record: Bytes::from_static(b"agreed"),
    }
}

#[test]
fn identity_round_trips() {
    let mut disk = FaultyDisk::default();
    assert_eq!(load(&mut disk), Ok(None));
    store(&mut disk, &sample()).expect("stored");
    disk.cut_power(&mut Random::new(1), PowerLoss::Lost);
    assert_eq!(load(&mut disk), Ok(Some(sample())));
    assert_eq!(disk.list().expect("list"), [IDENTITY_FILE]);
}

#[test]
fn a_failed_replacement_leaves_the_old_identity() {
    let mut disk = FaultyDisk::default();
    store(&mut disk, &sample()).expect("stored");
    disk.fail_sync = true;
    let next = Identity { incarnation: Incarnation(10), ..sample() };
    std::assert_matches!(store(&mut disk, &next), Err(IdentityError::Disk(error)) if error.sync);
    assert_eq!(load(&mut disk), Ok(Some(sample())));
    disk.cut_power(&mut Random::new(1), PowerLoss::Torn);
    assert_eq!(load(&mut disk), Ok(Some(sample())));
}

#[test]
fn every_bit_flip_and_truncation_is_detected() {
    let mut disk = FaultyDisk::default();
    store(&mut disk, &sample()).expect("stored");
    let whole = disk.content(IDENTITY_FILE).to_vec();
    for at in 0..whole.len() as u64 {
        for bit in 0..8 {
            disk.flip(IDENTITY_FILE, at, bit);
            std::assert_matches!(load(&mut disk), Err(IdentityError::Damaged { .. }), "byte {at} bit {bit}");
            disk.flip(IDENTITY_FILE, at, bit);
        }
        disk.create("cut", 0).expect("create");
        disk.write("cut", 0, &whole[..at as usize]).expect("write");
        disk.rename("cut", IDENTITY_FILE).expect("rename");
        std::assert_matches!(load(&mut disk), Err(IdentityError::Damaged { .. }), "cut at {at}");
        store(&mut disk, &sample()).expect("stored");
    }
}

#[test]
fn newer_version_and_other_cluster_are_rejected_with_advice() {
    let mut disk = FaultyDisk::default();
    store(&mut disk, &sample()).expect("stored");
    let mut bytes = disk.content(IDENTITY_FILE).to_vec();
    bytes[8] = 2;
    let end = bytes.len() - 4;
    let checksum = crc32c::crc32c(&bytes[..end]);
    bytes[end..].copy_from_slice(&checksum.to_le_bytes());
    disk.write(IDENTITY_FILE, 0, &bytes).expect("write");
    let error = load(&mut disk).expect_err("too new");
    assert_eq!(error, IdentityError::TooNew { version: 2 });
    assert!(error.to_string().contains("newer Quartet"));
    assert_eq!(sample().check_cluster(ClusterId([7; 16])), Ok(()));
    let error = sample().check_cluster(ClusterId([8; 16])).expect_err("another cluster");
    assert!(error.to_string().contains("--data"), "{error}");
}

#[test]
fn the_incarnation_advances_on_a_full_disk_despite_crashes_at_every_step() {
    // The checksum is in the first sector, across its end, and in later ones.
    for record_bytes in [6, 460, 461, 462, 463, 464, 974, 5_000] {
        let rng = &mut Random::new(record_bytes as u64);
        let mut disk = FaultyDisk::default();
        let mut stored = Identity { bootstrap_record: vec![5; record_bytes].into(), ..sample() };
        store(&mut disk, &stored).expect("stored");
        disk.full = true;
        for _ in 0..100 {
            let next = Identity { incarnation: Incarnation(stored.incarnation.0 + 1), ..stored.clone() };
            disk.syncs_until_crash = Some(rng.below(4) as u32).filter(|syncs| *syncs < 3);
            let crashes = disk.syncs_until_crash.is_some();
            assert_eq!(store(&mut disk, &next).is_err(), crashes);
            disk.cut_power(rng, PowerLoss::Torn);
            let found = load(&mut disk).expect("it is intact").expect("it exists");
            assert!(found == next || crashes && found == stored, "{record_bytes} bytes");
            if !crashes {
                let mut replaced = FaultyDisk::default();
                store(&mut replaced, &next).expect("stored");
                assert_eq!(disk.content(IDENTITY_FILE), replaced.content(IDENTITY_FILE));
            }
            stored = found;
        }
        let other = Identity { node: NodeId(4), ..stored };
        std::assert_matches!(store(&mut disk, &other), Err(IdentityError::Disk(error)) if error.full);
        disk.flip(IDENTITY_FILE, 50, 0);
        std::assert_matches!(load(&mut disk), Err(IdentityError::Damaged { .. }));
    }
}
