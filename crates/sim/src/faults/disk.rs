//! Disk faults that lose or corrupt fsynced data, and the operator who then follows the node's
//! error message.
//!
//! A machine is *damaged* from the fault until all its replicas are rebuilt. At most a minority of
//! each group's replicas may be damaged at a time, because more would lose data in any
//! implementation. For the same reason a node that holds unresolved tentative writes loses only
//! snapshots: its WAL may have the only copy of those writes.
//!
//! Bits flip anywhere except in the node's identity files and in the newest WAL batch. With nothing
//! after it, a corrupt batch cannot be distinguished from a torn one
//! (`docs/operations/troubleshooting.md`, *Disk failures*).

use crate::coverage::Incident;
use crate::faults::Kind;
use crate::runner::verdict::Failure;
use crate::world::disk::SimDisk;
use crate::world::random::Random;
use crate::world::schedule::{MILLISECOND, SECOND};
use crate::world::{Ending, Event, World};
use storage::data_dir::{self, DataDirState, Phase};
use storage::disk::Disk;

/// The metadata group has at most this many voters, also if the shards have more.
const MAX_METADATA_VOTERS: usize = 5;

impl World {
    /// Cuts a machine's power, and erases its data or flips some bits. Does nothing if too many
    /// machines are already damaged, or if this node is being rebuilt.
    pub(crate) fn damage_disk(&mut self, node: usize, kind: Kind, length_ns: u64) {
        if !self.may_damage_snapshots(node) {
            return;
        }
        let spares_log = !self.may_damage(node);
        self.crash_for(node, true, length_ns);
        let machine = &mut self.machines[node];
        let what = if kind == Kind::LostDisk && !spares_log {
            machine.is_damaged = true;
            self.coverage.incident(Incident::DiskLost);
            lose(&mut machine.disk).map(|()| "everything".to_owned())
        } else {
            let damage = if spares_log { flip_in_snapshots } else { flip };
            let flipped = damage(&mut machine.disk, &mut machine.random);
            machine.is_damaged = !flipped.is_empty();
            self.coverage.incident(Incident::BitsFlipped);
            Ok(flipped.join(", "))
        };
        match what {
            Ok(what) => self.note(node, "loses", || what),
            Err(error) => self.fail(Failure::crash(error.to_string())),
        }
    }

    /// Writes a machine's next WAL batch to the wrong offset. That only shows after a restart, so
    /// the machine loses power at least half a second later. Only worlds without weak levels have
    /// this fault, because tentative writes accepted until then would be lost.
    pub(crate) fn misdirect(&mut self, node: usize, length_ns: u64) {
        self.clear_rebuilt();
        let tolerates_more = self.tolerates_more_damage();
        let is_fully_replicated = self.is_fully_replicated();
        let machine = &mut self.machines[node];
        let may = is_fully_replicated
            && tolerates_more
            && !machine.is_damaged
            && !self.params.workload.weak.is_on()
            && machine.core().is_some_and(|core| core.rebuilding().next().is_none());
        if may {
            machine.is_damaged = true;
            machine.is_misdirected = true;
            machine.disk.misdirects_next = true;
            self.coverage.incident(Incident::WriteMisdirected);
            self.schedule.after(length_ns + SECOND / 2, Event::FaultEnds(Ending::PowerFails(node)));
        }
    }

    /// Whether this machine may lose its data.
    pub(crate) fn may_damage(&mut self, node: usize) -> bool {
        self.may_damage_snapshots(node)
            && self.machines[node].core().is_some_and(|core| core.unresolved_writes() == 0)
    }

    fn may_damage_snapshots(&mut self, node: usize) -> bool {
        self.clear_rebuilt();
        let machine = &self.machines[node];
        self.tolerates_more_damage()
            && !machine.is_damaged
            && machine.core().is_some_and(|core| core.rebuilding().next().is_none())
            && self.is_fully_replicated()
    }

    fn tolerates_more_damage(&self) -> bool {
        let damaged = self.machines.iter().filter(|machine| machine.is_damaged).count();
        damaged < (self.params.replicas.min(MAX_METADATA_VOTERS) - 1) / 2
    }

    /// Clears the *damaged* flag of each machine whose replicas are all rebuilt.
    pub(crate) fn clear_rebuilt(&mut self) {
        for machine in self.machines.iter_mut().filter(|machine| !machine.is_lost) {
            machine.is_damaged &= machine.is_misdirected
                || machine.core().is_none_or(|core| core.rebuilding().next().is_some());
        }
    }

    /// The node failed to start on its damaged data directory. The operator runs `quartet rebuild`
    /// and restarts it. One time in four the machine loses power during the command.
    pub(crate) fn rebuild(&mut self, node: usize) {
        let machine = &mut self.machines[node];
        machine.is_misdirected = false;
        let is_cut_short = machine.random.chance(1, 4);
        let drawn = machine.random.bits();
        let emptied = empty(&mut machine.disk, drawn, is_cut_short);
        if is_cut_short {
            machine.disk.crash(&mut machine.random);
        }
        self.coverage.incident(Incident::DataDirEmptied);
        self.note(node, "emptied", || if is_cut_short { "in part" } else { "" }.to_owned());
        if let Err(why) = emptied {
            self.fail(Failure::safety("a data directory can be emptied", why));
        }
        self.start_after(node, 50 * MILLISECOND);
    }
}

/// Empties a data directory as `quartet rebuild` does.
pub(crate) fn empty(disk: &mut SimDisk, drawn: u64, is_cut_short: bool) -> Result<(), String> {
    let known = data_dir::load(disk).map_err(|error| error.to_string())?.unwrap_or(DataDirState::FIRST);
    let emptied = known.emptied(drawn);
    let mut steps = || {
        data_dir::store(disk, &emptied)?;
        let mut files = data_dir::to_set_aside(disk)?;
        if is_cut_short {
            files.truncate(files.len() / 2);
        }
        files.iter().try_for_each(|file| disk.remove(file))?;
        if is_cut_short {
            return Ok(());
        }
        disk.sync_dir()?;
        data_dir::store(disk, &DataDirState { phase: Phase::Empty, ..emptied })
    };
    steps().map_err(|error: storage::disk::DiskError| error.to_string())
}

/// Removes everything except the node's identity files.
pub(crate) fn lose(disk: &mut SimDisk) -> Result<(), storage::disk::DiskError> {
    for file in data_dir::to_set_aside(disk)? {
        disk.remove(&file)?;
    }
    disk.sync_dir()
}

/// Flips up to three bits. Returns their locations.
fn flip(disk: &mut SimDisk, random: &mut Random) -> Vec<String> {
    let mut files = data_dir::to_set_aside(disk).unwrap_or_default();
    files.retain(|file| !disk.pages(file).is_empty());
    let mut segments: Vec<String> =
        files.iter().filter(|file| file.starts_with("log-") && file.len() == 30).cloned().collect();
    // The newest two segments: a crash may have torn the beginning of the last one.
    segments.reverse();
    segments.truncate(2);
    let mut flipped = Vec::new();
    for _ in 0..random.between(1, 3) {
        if files.is_empty() {
            break;
        }
        let file = random.pick(&files).clone();
        let pages = disk.pages(&file);
        let offset = random.pick(&pages) + random.below(4_096);
        let newest = segments.contains(&file).then(|| newest_frame(disk, &file, &pages));
        if newest.is_none_or(|newest| offset < newest) {
            disk.damage(&file, offset, 1 << random.below(8));
            flipped.push(format!("{file} at {offset}"));
        }
    }
    flipped
}

/// Flips a bit in each of up to three snapshots. Returns their locations.
fn flip_in_snapshots(disk: &mut SimDisk, random: &mut Random) -> Vec<String> {
    let mut files = disk.list().unwrap_or_default();
    files.retain(|file| storage::snapshot::group_of(file).is_some());
    let mut flipped = Vec::new();
    for _ in 0..random.between(1, 3).min(files.len() as u64) {
        let file = files.swap_remove(random.below(files.len() as u64) as usize);
        let offset = random.below(disk.len_bytes(&file).ok().flatten().unwrap_or(0).max(1));
        disk.damage(&file, offset, 1 << random.below(8));
        flipped.push(format!("{file} at {offset}"));
    }
    flipped
}

/// The offset at which the newest frame of a segment begins. A frame begins with the letters
/// `QLFR`, and bytes 8 to 15 are its number (`docs/internals/formats/log.md`).
fn newest_frame(disk: &mut SimDisk, file: &str, pages: &[u64]) -> u64 {
    let numbered = pages.iter().filter_map(|page| {
        let bytes = disk.read(file, *page, 16).ok()?;
        let number: [u8; 8] = bytes.get(8..16)?.try_into().ok()?;
        (bytes[..4] == *b"QLFR").then_some((u64::from_le_bytes(number), *page))
    });
    numbered.max().map_or(0, |(_, page)| page)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_frame_is_found_in_a_reused_segment() {
        let mut disk = SimDisk::default();
        disk.create("log", 20_000).unwrap();
        for (page, number) in [(4_096_u64, 7_u64), (8_192, 8), (12_288, 3)] {
            let frame = [&b"QLFR\x01\0\x02\0"[..], &number.to_le_bytes()].concat();
            disk.write("log", page, &frame).unwrap();
        }
        let pages = disk.pages("log");
        assert_eq!(newest_frame(&mut disk, "log", &pages), 8_192);
    }

    #[test]
    fn a_flipped_bit_survives_a_crash_and_is_one_bit() {
        let mut disk = SimDisk::default();
        disk.create("snapshot-1-9.qs", 0).unwrap();
        disk.write("snapshot-1-9.qs", 0, &[7; 4_096]).unwrap();
        disk.sync("snapshot-1-9.qs").unwrap();
        disk.sync_dir().unwrap();
        let mut random = Random::new(4);
        let flipped = flip(&mut disk, &mut random).len() as u32;
        disk.crash(&mut random);
        let bytes = disk.read("snapshot-1-9.qs", 0, 9_999).unwrap();
        let changed: u32 = bytes.iter().map(|byte| (byte ^ 7).count_ones()).sum();
        assert!(changed == flipped && changed > 0);
    }
}
