//! The state file of a data directory: round trip, corruption of every bit, crashes during
//! replacement, and an interrupted rebuild.

use crate::faulty_disk::{FaultyDisk, PowerLoss};
use seeded::Random;
use storage::data_dir::{DATA_DIR_FILE, DataDirError, DataDirState, Phase, load, store, to_set_aside};
use storage::disk::Disk;

const BEGUN: DataDirState = DataDirState { number: 3, nonce: 77, phase: Phase::Begun };

#[test]
fn failed_replacement_keeps_the_old_state() {
    for seed in 0..40 {
        let mut disk = FaultyDisk::default();
        assert_eq!(load(&mut disk), Ok(None));
        store(&mut disk, &BEGUN).expect("stored");
        disk.fail_sync = true;
        let next = BEGUN.emptied(5);
        assert!(store(&mut disk, &next).is_err());
        disk.cut_power(&mut Random::new(seed), PowerLoss::Torn);
        assert_eq!(load(&mut disk), Ok(Some(BEGUN)));
    }
}

#[test]
fn any_flipped_bit_is_damage() {
    let mut disk = FaultyDisk::default();
    store(&mut disk, &BEGUN).expect("stored");
    let whole = disk.read(DATA_DIR_FILE, 0, 100).expect("read");
    for bit in 0..whole.len() * 8 {
        let mut bytes = whole.to_vec();
        bytes[bit / 8] ^= 1 << (bit % 8);
        disk.write(DATA_DIR_FILE, 0, &bytes).expect("written");
        assert_eq!(load(&mut disk), Err(DataDirError::Damaged), "bit {bit}");
    }
    disk.write(DATA_DIR_FILE, 0, &[&whole[..], b"x"].concat()).expect("written");
    assert_eq!(load(&mut disk), Err(DataDirError::Damaged), "a longer file");
}

#[test]
fn clearing_is_idempotent_and_keeps_identity_files() {
    let emptied = BEGUN.emptied(5);
    assert_eq!(emptied, DataDirState { number: 4, nonce: 5, phase: Phase::Clearing });
    assert_eq!(emptied.emptied(6), emptied);
    assert_eq!(BEGUN.emptied(0).nonce, 1, "0 is reserved for a directory that was never rebuilt");
    let mut disk = FaultyDisk::default();
    for file in ["founder", "founding", "identity", "log-0-00000000000000000001.seg", "snapshot-1-9.qs"] {
        disk.create(file, 0).expect("created");
    }
    store(&mut disk, &BEGUN).expect("stored");
    let aside = to_set_aside(&mut disk).expect("listed");
    assert_eq!(aside, ["log-0-00000000000000000001.seg", "snapshot-1-9.qs"]);
}
