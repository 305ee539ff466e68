//! The files in `tests/stored`, which earlier releases have written.

use serde_json::Value;
use std::path::Path;
use std::process::Command;
use tempfile::TempDir;

/// The data directories, backup, archive and export of a cluster of release 4c70e215.
pub(crate) const WEAK_ARCHIVE: &str = "weak-4c70e215.tar.gz";
/// The same of release 8c176bfe.
pub(crate) const PARTS_ARCHIVE: &str = "weak-8c176bfe.tar.gz";
/// The same of release 8c176bfe, with values above 8 MiB.
pub(crate) const LARGE_ARCHIVE: &str = "large-8c176bfe.tar.gz";

pub(crate) fn unpack(archive: &str) -> TempDir {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stored").join(archive);
    let unpacked = Command::new("tar").arg("-xzf").arg(archive).arg("-C").arg(dir.path()).status();
    assert!(unpacked.expect("tar runs").success());
    dir
}

/// Delivery times are left out, because an export computes them from idle times. So is `more`,
/// which earlier exports do not have.
pub(crate) fn comparable(lines: &str) -> Vec<String> {
    let without_times = |line: &str| {
        let mut line: Value = serde_json::from_str(line).expect("JSON");
        line.as_object_mut().expect("an object").remove("more");
        if line["type"] == "groups" {
            for list in line["value"].as_object_mut().expect("groups").values_mut() {
                let list = list.as_array_mut().expect("a list");
                // A time follows each ID but the first. No name has a dash.
                for at in 2..list.len() {
                    if list[at].as_str().is_some_and(|word| word.contains('-')) {
                        list[at + 1] = "time".into();
                    }
                }
            }
        }
        line.to_string()
    };
    let mut lines: Vec<String> = lines.lines().map(without_times).collect();
    lines.sort();
    lines
}
