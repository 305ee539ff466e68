//! An in-memory disk that provides only the guarantees of the `Disk` contract.
//!
//! On power loss, each sector that was not fsynced may be lost or kept, and a creation or removal
//! without a directory fsync may be undone. Sector writes are atomic. A failed fsync marks
//! unwritten sectors as clean, as page caches do.

use bytes::Bytes;
use seeded::Random;
use std::collections::{BTreeMap, BTreeSet};
use storage::disk::{Disk, DiskError};

const SECTOR_BYTES: usize = 512;

#[derive(Clone, Default)]
struct File {
    /// The content for a reader.
    seen: Vec<u8>,
    /// The content on the disk.
    durable: Vec<u8>,
    /// Sectors of `seen` that a sync must write.
    dirty: BTreeSet<usize>,
}

/// A simulated directory. Killing the process does not change it; for power loss, see
/// [`FaultyDisk::cut_power`].
#[derive(Clone, Default)]
pub(crate) struct FaultyDisk {
    files: Vec<File>,
    seen_names: BTreeMap<String, usize>,
    durable_names: BTreeMap<String, usize>,
    /// Changes of names since the last sync of the directory, in order.
    pending: Vec<(String, Option<usize>)>,
    /// Whether the next sync fails.
    pub(crate) fail_sync: bool,
    /// How many more syncs succeed before the process dies in one, which then has no effect.
    pub(crate) syncs_until_crash: Option<u32>,
    /// Whether creations fail because the disk is full.
    pub(crate) full: bool,
}

/// The effect of a power cut on everything that was not synced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PowerLoss {
    Lost,
    Kept,
    Torn,
}

impl FaultyDisk {
    fn error(file: &str, message: &str) -> DiskError {
        DiskError {
            place: file.to_owned(),
            message: message.to_owned(),
            full: message == "no space",
            sync: false,
        }
    }

    fn number(&self, file: &str) -> Result<usize, DiskError> {
        self.seen_names.get(file).copied().ok_or_else(|| Self::error(file, "no such file"))
    }

    fn point(&mut self, name: &str, to: Option<usize>) {
        self.pending.push((name.to_owned(), to));
        set(&mut self.seen_names, name, to);
    }

    /// Cuts the power: everything that was not synced is lost, kept, or torn.
    pub(crate) fn cut_power(&mut self, rng: &mut Random, cut: PowerLoss) {
        // Changes of one name keep their order; those of different names need not.
        let mut lost: BTreeSet<String> = BTreeSet::new();
        for (name, to) in std::mem::take(&mut self.pending) {
            let kept = match cut {
                PowerLoss::Lost => false,
                PowerLoss::Kept => true,
                PowerLoss::Torn => !lost.contains(&name) && rng.one_in(2),
            };
            if kept {
                set(&mut self.durable_names, &name, to);
            } else {
                lost.insert(name);
            }
        }
        self.seen_names = self.durable_names.clone();
        for file in &mut self.files {
            for sector in std::mem::take(&mut file.dirty) {
                let kept = match cut {
                    PowerLoss::Lost => false,
                    PowerLoss::Kept => true,
                    PowerLoss::Torn => rng.one_in(2),
                };
                if kept {
                    file.write_back(sector);
                }
            }
            file.seen = file.durable.clone();
        }
    }

    /// Flips one bit of the medium.
    pub(crate) fn flip(&mut self, file: &str, offset: u64, bit: u8) {
        let number = self.number(file).expect("a file to damage");
        let file = &mut self.files[number];
        file.seen[offset as usize] ^= 1 << bit;
        file.durable[offset as usize] ^= 1 << bit;
    }

    /// The file's content for a reader.
    pub(crate) fn content(&self, file: &str) -> &[u8] {
        &self.files[self.number(file).expect("a file to look at")].seen
    }

    /// All bytes of all files.
    pub(crate) fn bytes(&self) -> u64 {
        self.seen_names.values().map(|&number| self.files[number].seen.len() as u64).sum()
    }
}

fn set(names: &mut BTreeMap<String, usize>, name: &str, to: Option<usize>) {
    match to {
        Some(number) => names.insert(name.to_owned(), number),
        None => names.remove(name),
    };
}

impl File {
    fn write_back(&mut self, sector: usize) {
        let start = sector * SECTOR_BYTES;
        let end = (start + SECTOR_BYTES).min(self.seen.len());
        if self.durable.len() < end {
            self.durable.resize(end, 0);
        }
        self.durable[start..end].copy_from_slice(&self.seen[start..end]);
    }
}

impl Disk for FaultyDisk {
    fn list(&mut self) -> Result<Vec<String>, DiskError> {
        Ok(self.seen_names.keys().cloned().collect())
    }

    fn len_bytes(&mut self, file: &str) -> Result<Option<u64>, DiskError> {
        Ok(self.seen_names.get(file).map(|&number| self.files[number].seen.len() as u64))
    }

    fn read(&mut self, file: &str, offset: u64, len_bytes: u64) -> Result<Bytes, DiskError> {
        let content = &self.files[self.number(file)?].seen;
        let start = (offset as usize).min(content.len());
        let end = start.saturating_add(len_bytes as usize).min(content.len());
        Ok(Bytes::copy_from_slice(&content[start..end]))
    }

    fn create(&mut self, file: &str, len_bytes: u64) -> Result<(), DiskError> {
        if self.full {
            return Err(Self::error(file, "no space"));
        }
        self.files.push(File::default());
        self.point(file, Some(self.files.len() - 1));
        self.write(file, 0, &vec![0; len_bytes as usize])
    }

    fn write(&mut self, file: &str, offset: u64, data: &[u8]) -> Result<(), DiskError> {
        let number = self.number(file)?;
        let content = &mut self.files[number];
        let start = offset as usize;
        let end = offset as usize + data.len();
        let from = start.min(content.seen.len());
        if content.seen.len() < end {
            content.seen.resize(end, 0);
        }
        content.seen[start..end].copy_from_slice(data);
        content.dirty.extend(from / SECTOR_BYTES..end.div_ceil(SECTOR_BYTES));
        Ok(())
    }

    fn sync(&mut self, file: &str) -> Result<(), DiskError> {
        let number = self.number(file).map_err(|error| DiskError { sync: true, ..error })?;
        if let Some(left) = self.syncs_until_crash.take() {
            self.syncs_until_crash = Some(left.checked_sub(1).ok_or_else(|| Self::error(file, "crashed"))?);
        }
        let dirty = std::mem::take(&mut self.files[number].dirty);
        if std::mem::take(&mut self.fail_sync) {
            return Err(DiskError { sync: true, ..Self::error(file, "input/output error") });
        }
        for sector in dirty {
            self.files[number].write_back(sector);
        }
        Ok(())
    }

    fn rename(&mut self, from: &str, to: &str) -> Result<(), DiskError> {
        let number = self.number(from)?;
        self.point(from, None);
        self.point(to, Some(number));
        // A rename is one atomic change in the file system's journal.
        self.sync_dir()
    }

    fn remove(&mut self, file: &str) -> Result<(), DiskError> {
        if self.seen_names.contains_key(file) {
            self.point(file, None);
        }
        Ok(())
    }

    fn sync_dir(&mut self) -> Result<(), DiskError> {
        self.pending.clear();
        self.durable_names = self.seen_names.clone();
        Ok(())
    }
}

#[test]
fn faulty_disk_conforms() {
    storage::disk_conformance::check(&mut FaultyDisk::default());
}
