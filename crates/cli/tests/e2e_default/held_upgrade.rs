//! `--hold-upgrade` on new, joining and restored nodes, and the versions of their backups.
//! `tests/upgrade/held.py` rolls such a cluster back to the previous release's binary.

use crate::support::harness::{QUARTET, expect_exit, made, restore, run, stderr, stdout};
use crate::support::manual::ManualCluster;
use crate::support::process::Process;
use proto::peer::versions::Versions;
use serde_json::{Value, json};
use server::backup::{Files, MANIFEST};
use std::path::{Path, PathBuf};
use std::process::Command;

const HOLD: &str = "--hold-upgrade";
const OLDEST: u8 = Versions::OURS.oldest;
const NEWEST: u8 = Versions::OURS.newest;

fn wait_for_protocol(cluster: &ManualCluster, node: u16, version: u8) {
    cluster.until(node, &format!("protocol {version}"), |status| {
        let is_up = |node: &Value| node["state"] == "up" && node["newest_protocol"].is_number();
        let are_up = status["nodes"].as_array().is_some_and(|nodes| nodes.iter().all(is_up));
        are_up && status["ready"] == true && status["protocol"] == version
    });
}

/// The kind and the nodes of each note of `doctor` about an upgrade.
fn notes(cluster: &ManualCluster) -> Value {
    let report = stdout(&cluster.quartet(0, &["doctor", "--json", "--deadline", "60s"]));
    assert!(!report.contains("mixed_versions"), "{report}");
    let report: Value = serde_json::from_str(&report).expect("JSON");
    report["notes"]
        .as_array()
        .into_iter()
        .flatten()
        .filter(|note| note["kind"] == "upgrade_held" || note["kind"] == "upgrade_not_held")
        .map(|note| json!([note["kind"], note["nodes"]]))
        .collect()
}

fn back_up(cluster: &ManualCluster) -> PathBuf {
    let output = cluster.quartet(0, &["backup", &cluster.data(9).to_string_lossy(), "--deadline", "60s"]);
    made(&output)
}

#[test]
#[ignore = "ci: starts processes"]
fn a_new_cluster_starts_at_the_newest_version_although_its_nodes_die_after_bootstrap() {
    let cluster = ManualCluster::new();
    let first = cluster.address(0, 200);
    let options = ["--bootstrap-expect", "3", "--shards", "1", "--join", &first];
    let processes = [0, 1, 2].map(|node| cluster.spawn(node, &options));
    wait_for_protocol(&cluster, 0, NEWEST);
    drop(processes);
    // Leave the files that exist when bootstrap ends.
    for node in [0, 1] {
        for file in std::fs::read_dir(cluster.data(node)).expect("it exists").flatten() {
            if !["founder", "offers", "founding", "identity"].iter().any(|name| file.file_name() == *name) {
                std::fs::remove_file(file.path()).expect("it is a file");
            }
        }
    }
    let _survivors = [0, 1].map(|node| cluster.spawn(node, &options));
    cluster.until(0, "it is ready", |status| status["ready"] == true);
    let status: Value =
        serde_json::from_slice(&cluster.quartet(0, &["status", "--json"]).stdout).expect("JSON");
    assert_eq!(status["protocol"], NEWEST);
}

#[test]
#[ignore = "ci: starts processes"]
fn one_member_holds_a_new_cluster_and_its_backups_at_the_previous_version() {
    let cluster = ManualCluster::new();
    let first = cluster.address(0, 200);
    // The soak gives each node three workers, and `doctor` has a note for a worker without a shard.
    let options = ["--bootstrap-expect", "3", "--shards", "3", "--join", &first];
    let _others = [0, 1].map(|node| cluster.spawn(node, &options));
    let holder = cluster.command(2, &options).env("QUARTET_HOLD_UPGRADE", "true").spawn();
    let holder = Process(holder.expect("it starts"));
    for node in 0..3 {
        wait_for_protocol(&cluster, node, OLDEST);
    }
    let status: Value =
        serde_json::from_slice(&cluster.quartet(2, &["status", "--json"]).stdout).expect("JSON");
    assert_eq!(notes(&cluster), json!([["upgrade_held", [status["node"]]]]));
    let held = back_up(&cluster);

    drop(holder);
    let _restarted = cluster.spawn(2, &options);
    for node in 0..3 {
        wait_for_protocol(&cluster, node, NEWEST);
    }
    assert_eq!(notes(&cluster), json!([]));
    let finished = back_up(&cluster);

    let _too_late = cluster.spawn(3, &["--join", &first, HOLD]);
    wait_for_protocol(&cluster, 3, NEWEST);

    for (mut backup, version, note) in
        [(held, OLDEST, "upgrade_held"), (finished, NEWEST, "upgrade_not_held")]
    {
        let manifest = backup.manifest().expect("a manifest");
        assert_eq!(manifest.format, 3);
        assert_eq!(manifest.settings["protocol"], version.to_string());
        let restored = ManualCluster::new();
        expect_exit(&restore(&backup, &restored.data(0)), 0);
        let file = restored.dir.path().join("quartet.conf");
        std::fs::write(&file, "hold-upgrade = true\n").expect("written");
        let _node = restored.spawn(0, &["--config", &file.to_string_lossy()]);
        wait_for_protocol(&restored, 0, version);
        assert_eq!(notes(&restored), json!([[note, [1]]]));
    }
}

#[test]
fn a_backup_of_a_later_release_is_reported_as_newer() {
    let mut stored = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stored/backup-1");
    let mut later_protocol = stored.manifest().expect("a manifest");
    later_protocol.settings.insert("protocol".to_owned(), (NEWEST + 1).to_string());
    for manifest in [later_protocol.text(), json!({ "format": 4, "shards": "changed" }).to_string()] {
        let dir = tempfile::tempdir().expect("a temporary directory");
        std::fs::write(dir.path().join(MANIFEST), manifest).expect("written");
        for line in ["restore . --data data", "backup . --verify", "export --from . --rdb dump.rdb"] {
            let output = run(Command::new(QUARTET).args(line.split(' ')).current_dir(&dir), b"");
            let error = stderr(&output);
            assert!(!output.status.success() && error.contains("newer than this version"), "{line}: {error}");
        }
    }
}
