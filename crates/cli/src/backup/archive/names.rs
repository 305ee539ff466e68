//! The names of the files in an archive: `archive/CLUSTER/CHAIN/FILE`.

use proto::hlc::Timestamp;

/// The directory of all archives in a location.
pub(super) const ARCHIVES: &str = "archive/";

/// What the name of an object tells, so that a listing needs no download.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ObjectName {
    /// It counts from 1 in each chain.
    pub(super) number: u64,
    pub(super) restorable: Timestamp,
    pub(super) has_flush: bool,
    /// Whether the chain's base was complete when it was written. That tells a base which was lost
    /// from one which was never finished.
    pub(super) has_base: bool,
}

impl ObjectName {
    pub(super) fn parse(file: &str) -> Option<ObjectName> {
        let mut parts = file.strip_prefix("entries-")?.strip_suffix(".qa")?.split('-');
        let number = parts.next()?.parse().ok()?;
        let restorable = Timestamp(parts.next()?.parse().ok()?);
        let name = ObjectName {
            number,
            restorable,
            has_flush: file.contains("-flush"),
            has_base: !file.contains("-early"),
        };
        (name.file() == file).then_some(name)
    }

    pub(super) fn file(self) -> String {
        let early = if self.has_base { "" } else { "-early" };
        let flush = if self.has_flush { "-flush" } else { "" };
        format!("entries-{:08}-{}{early}{flush}.qa", self.number, self.restorable.0)
    }
}

/// The directory of a cluster's archive.
pub(super) fn archive(cluster: &str) -> String {
    format!("{ARCHIVES}{cluster}/")
}

/// The directory of a new chain. The random number keeps two archivers apart. The directories of a
/// cluster sort by their times.
pub(super) fn chain(cluster: &str, begun: Timestamp, random: u32) -> String {
    format!("{}{}-{random:08x}/", archive(cluster), console::terminal::time::file_name(begun))
}

/// Whether the last part of a directory is the name of a chain.
pub(super) fn is_chain(name: &str) -> bool {
    name.rsplit_once('-').is_some_and(|(time, random)| server::backup::is_name(time) && random.len() == 8)
}
