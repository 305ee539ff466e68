//! A backup that reports success can be restored: after damage to an earlier one, beside other
//! backups, and when it is slow. A restore fills the directories that operators use.

use crate::support::harness::{QUARTET, expect_exit, made, run, stderr, stdout};
use crate::support::manual::ManualCluster;
use crate::support::process::Process;
use crate::support::socket::{Socket, until};
use crate::support::stored::{LARGE_ARCHIVE, PARTS_ARCHIVE, WEAK_ARCHIVE, comparable, unpack};
use proto::ids::{LogIndex, ShardId};
use quartet_client::Reply;
use server::backup::{Files, MANIFEST, checksum};
use std::io::{Read, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown, symlink};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use storage::snapshot::{self, SnapshotWriter};
use worker::limits::{BACKUP_LEASE_MS, MAX_BACKUPS};

/// A backup of format 1 without settings, as the first releases write it. It never changes.
fn stored() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stored/backup-1")
}

/// `quartet` with umask 022.
fn quartet() -> Command {
    let mut command = Command::new("sh");
    command.args(["-c", "umask 022 && exec \"$@\"", "sh", QUARTET]);
    command
}

fn backup(cluster: &ManualCluster, to: &Path, more: &[&str]) -> Command {
    let mut command = quartet();
    command.arg("backup").arg(to).args(["--at", &cluster.address(0, 0), "--deadline", "60s"]).args(more);
    command
}

fn verify(backup: &Path) -> Output {
    run(quartet().arg("backup").arg(backup).arg("--verify"), b"")
}

fn restore(from: &Path, data: &Path, more: &[&str]) -> Output {
    run(quartet().arg("restore").arg(from).arg("--data").arg(data).args(more), b"")
}

fn call(cluster: &ManualCluster, line: &str) -> Reply {
    Socket::resp3(&cluster.address(0, 0)).call(line)
}

fn ready(cluster: &ManualCluster) -> Process {
    let node = cluster.spawn(0, &[]);
    cluster.until(0, "readiness", |status| status["ready"] == true);
    node
}

/// A node with the data of the stored backup.
fn restored() -> (ManualCluster, Process) {
    let cluster = ManualCluster::new();
    expect_exit(&restore(&stored(), &cluster.data(0), &[]), 0);
    let node = ready(&cluster);
    (cluster, node)
}

fn entries(directory: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<_> =
        std::fs::read_dir(directory).into_iter().flatten().flatten().map(|e| e.path()).collect();
    paths.sort();
    paths
}

fn mode(path: &Path) -> u32 {
    std::fs::metadata(path).expect("it exists").mode() & 0o777
}

#[track_caller]
fn assert_private(directory: &Path) {
    assert_eq!(mode(directory), 0o700, "{directory:?}");
    // A running node may remove a file meanwhile.
    for (file, found) in entries(directory).iter().filter_map(|file| Some((file, file.metadata().ok()?))) {
        assert_eq!(found.mode() & 0o777, 0o600, "{file:?}");
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn a_backup_of_the_first_format_restores_and_a_new_one_carries_the_settings() {
    expect_exit(&verify(&stored()), 0);
    let (old, _node) = restored();
    assert_private(&old.data(0));
    let client = old.client(0..1);
    assert_eq!(client.execute(&["GET", "a"]), Ok(Reply::Bulk("one".into())));
    assert_eq!(client.execute(&["LLEN", "list"]), Ok(Reply::Int(2)));
    assert_eq!(call(&old, "XLEN absent"), Reply::Int(0));
    assert_eq!(call(&old, "CONFIG SET notify-keyspace-events KEA"), Reply::OK);
    let setting = call(&old, "CONFIG GET notify-keyspace-events");
    expect_exit(&old.quartet(0, &["settings", "--replace-after", "30m", "--deadline", "60s"]), 0);
    let backup = made(&run(&mut backup(&old, &old.data(9), &[]), b""));
    assert_private(&backup);
    let manifest = std::fs::read_to_string(backup.join("manifest.json")).expect("a manifest");
    assert!(manifest.contains("\"format\": 3") && manifest.contains("protocol"), "{manifest}");

    let new = ManualCluster::new();
    expect_exit(&restore(&backup, &new.data(0), &["--replicas", "8"]), 2);
    let incomplete = old.data(9).join("2999-01-01T00-00-00.000Z");
    std::fs::create_dir(&incomplete).expect("created");
    let restored = restore(&old.data(9), &new.data(0), &["--replicas", "5"]);
    for output in [&verify(&old.data(9)), &restored] {
        expect_exit(output, 0);
        let warning = format!("warning: skipped {}", incomplete.display());
        assert!(stderr(output).contains(&warning), "{}", stderr(output));
    }
    assert!(stderr(&restored).contains("replace-after=30m"), "{}", stderr(&restored));
    let _node = ready(&new);
    assert_eq!(call(&new, "CONFIG GET notify-keyspace-events"), setting);
    until("the function is there", || call(&new, "FCALL answer 0") == Reply::Int(42));
    let Reply::Bulk(state) = call(&new, "QUARTET BACKUP STATE") else { panic!("no JSON") };
    assert_eq!(serde_json::from_slice::<serde_json::Value>(&state).expect("JSON")["replicas"], 5);
}

#[test]
#[ignore = "ci: starts processes"]
fn a_backup_of_the_second_format_restores_with_its_users() {
    assert_restores("backup-2", "export-e636056.jsonl");
}

#[test]
#[ignore = "ci: starts processes"]
fn a_backup_of_protocol_14_restores_every_kind_of_item() {
    assert_restores("backup-c26d711", "export-c26d711.jsonl");
}

/// It is of the same data, after a restore and the upgrade to release 4c70e215.
#[test]
#[ignore = "ci: starts processes"]
fn a_backup_of_format_3_restores_every_kind_of_item() {
    assert_restores("backup-3", "export-c26d711.jsonl");
}

#[test]
#[ignore = "ci: starts processes"]
fn a_backup_and_an_archive_of_protocol_15_restore_the_results_of_every_weak_command() {
    let dir = unpack(WEAK_ARCHIVE);
    assert_restores_from(&dir.path().join("backup"), "export.jsonl");
    assert_restores_from(&dir.path().join("archive"), "archived.jsonl");
}

#[test]
#[ignore = "ci: starts processes"]
fn a_backup_and_an_archive_of_protocol_16_restore_the_results_of_every_weak_command() {
    let dir = unpack(PARTS_ARCHIVE);
    assert_restores_from(&dir.path().join("backup"), "export.jsonl");
    assert_restores_from(&dir.path().join("archive"), "archived.jsonl");
}

#[test]
#[ignore = "ci: starts processes"]
fn a_backup_and_an_archive_of_protocol_16_restore_large_values() {
    let dir = unpack(LARGE_ARCHIVE);
    for source in ["backup", "archive"] {
        assert_restores_from(&dir.path().join(source), "export.jsonl");
    }
}

fn assert_restores(backup: &str, export: &str) {
    assert_restores_from(&stored().with_file_name(backup), export);
}

/// The backup and the export beside it are of the same data, and the backup has a user.
fn assert_restores_from(backup: &Path, export: &str) {
    let cluster = ManualCluster::new();
    expect_exit(&verify(backup), 0);
    expect_exit(&restore(backup, &cluster.data(0), &[]), 0);
    let _node = ready(&cluster);
    assert_eq!(call(&cluster, "AUTH shop swordfish"), Reply::OK);
    let exported = cluster.quartet(0, &["export"]);
    expect_exit(&exported, 0);
    let recorded = std::fs::read_to_string(backup.with_file_name(export)).expect("a file");
    assert_eq!(comparable(&stdout(&exported)), comparable(&recorded));
}

#[test]
#[ignore = "ci: starts processes"]
fn a_backup_after_a_damaged_one_is_intact_and_prunes_only_its_own_cluster() {
    let (cluster, _node) = restored();
    let to = cluster.data(9);
    let foreign = to.join("2020-01-01T00-00-00.000Z");
    std::fs::create_dir_all(&foreign).expect("created");
    std::fs::copy(stored().join("manifest.json"), foreign.join("manifest.json")).expect("copied");
    let first = made(&run(&mut backup(&cluster, &to, &[]), b""));
    for file in entries(&first).iter().filter(|file| file.extension().is_some_and(|end| end == "qs")) {
        let mut bytes = std::fs::read(file).expect("read");
        bytes[40] ^= 1;
        std::fs::write(file, bytes).expect("written");
    }
    let second = run(&mut backup(&cluster, &to, &["--keep", "1"]), b"");
    assert!(stderr(&second).contains("other clusters"), "{}", stderr(&second));
    assert_eq!(entries(&to), [foreign, made(&second)]);
    expect_exit(&verify(&to), 0);

    let elsewhere = tempfile::tempdir().expect("a directory");
    let rejected = run(backup(&cluster, Path::new("gs://bucket/x"), &[]).current_dir(&elsewhere), b"");
    expect_exit(&rejected, 2);
    assert!(entries(elsewhere.path()).is_empty());
}

#[test]
#[ignore = "ci: starts processes"]
fn concurrent_backups_finish_and_their_number_is_limited() {
    let (cluster, _node) = restored();
    let to = cluster.data(9);
    // This one reads one byte a second, so it runs until it is killed.
    let endless = Process::spawn(&mut backup(&cluster, &to, &["--rate", "1"]));
    until("it writes", || entries(&to).iter().any(|directory| entries(directory).len() > 1));
    let unfinished = entries(&to).remove(0);
    // This one uses the commands of earlier versions.
    let Reply::Int(_) = call(&cluster, "QUARTET BACKUP BEGIN") else { panic!("no time") };
    let read = || call(&cluster, "QUARTET BACKUP READ 0 0");
    until("the state is kept", || !read().is_error());
    let before = read();
    cluster.client(0..1).execute(&["MSET", "a", "later", "b", "later"]).expect("written");

    let start = || backup(&cluster, &to, &[]).stdout(Stdio::piped()).spawn().expect("it starts");
    for child in [start(), start()] {
        expect_exit(&verify(&made(&child.wait_with_output().expect("it ends"))), 0);
    }
    assert!(unfinished.exists());
    assert_eq!(read(), before);
    assert_eq!(call(&cluster, "QUARTET BACKUP END"), Reply::OK);
    assert!(read().is_error());
    drop(endless);
    made(&run(&mut backup(&cluster, &to, &[]), b""));
    assert!(!unfinished.exists());

    let replies: Vec<Reply> = (0..=MAX_BACKUPS).map(|_| call(&cluster, "QUARTET BACKUP KEEP")).collect();
    assert!(replies[..MAX_BACKUPS - 1].iter().all(|reply| !reply.is_error()), "{replies:?}");
    assert!(replies[MAX_BACKUPS].is_error());
}

#[test]
#[ignore = "soak: takes longer than the lease of a backup"]
fn a_backup_that_does_not_read_for_longer_than_its_lease_finishes() {
    let (cluster, _node) = restored();
    let client = cluster.client(0..1);
    let value = "x".repeat(500_000);
    // The first shard is sent in one reply, and the rate makes the command wait after it.
    client.execute(&["SET", "b", &value]).expect("written");
    let rate = value.len() as u64 / (BACKUP_LEASE_MS / 1000 + 10);
    let slow = run(&mut backup(&cluster, &cluster.data(9), &["--rate", &rate.to_string()]), b"");
    expect_exit(&verify(&made(&slow)), 0);
}

/// Serves a bucket that has an abandoned backup, takes uploads without keeping them, and denies
/// DELETE. Returns its URL.
fn bucket_without_delete() -> String {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    let mut objects = vec![("2020-01-01T00-00-00.000Z/snapshot-1-2.qs".to_owned(), 1)];
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let mut head = String::new();
            while !head.ends_with("\r\n\r\n") {
                let mut byte = [0];
                stream.read_exact(&mut byte).expect("a request");
                head.push(byte[0].into());
            }
            let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
            let length: usize = length.map_or(0, |length| length.parse().expect("a number"));
            stream.read_exact(&mut vec![0; length]).expect("a body");
            let (status, body) = match head.split_once(" /bucket/").expect("a path") {
                ("PUT", rest) => {
                    objects.push((rest.split('?').next().expect("a key").to_owned(), length));
                    (200, String::new())
                }
                ("GET", _) => {
                    let entry = |(key, size): &(String, usize)| {
                        format!("<Contents><Key>{key}</Key><Size>{size}</Size></Contents>")
                    };
                    let entries: String = objects.iter().map(entry).collect();
                    (200, format!("<ListBucketResult>{entries}</ListBucketResult>"))
                }
                _ => (403, "<Error><Code>AccessDenied</Code></Error>".to_owned()),
            };
            let headers = "Connection: close\r\nx-amz-server-side-encryption: aws:kms";
            write!(
                stream,
                "HTTP/1.1 {status} X\r\n{headers}\r\nContent-Length: {}\r\n\r\n{body}",
                body.len()
            )
            .expect("the client waits");
        }
    });
    url
}

#[test]
#[ignore = "ci: starts processes"]
fn a_bucket_that_denies_delete_gets_its_backup_and_a_warning() {
    let (cluster, _node) = restored();
    let mut command = backup(&cluster, Path::new("s3://bucket"), &[]);
    command.env_clear().env("AWS_ENDPOINT_URL", bucket_without_delete());
    let output = run(command.env("AWS_ACCESS_KEY_ID", "key").env("AWS_SECRET_ACCESS_KEY", "secret"), b"");
    assert!(made(&output).starts_with("s3://bucket"));
    assert!(stderr(&output).contains("warning: cannot remove") && stderr(&output).contains("AccessDenied"));
}

#[test]
#[ignore = "ci: starts processes"]
fn a_restore_fills_an_existing_directory_in_place() {
    let cluster = ManualCluster::new();
    let volume = cluster.data(1);
    std::fs::create_dir_all(volume.join("lost+found")).expect("created");
    std::fs::write(volume.join(".profile"), "").expect("written");
    std::fs::set_permissions(&volume, PermissionsExt::from_mode(0o750)).expect("set");
    let inode = || volume.metadata().expect("it exists").ino();
    let before = inode();
    symlink(&volume, cluster.data(0)).expect("linked");
    // The marker that a killed restore leaves.
    std::fs::write(volume.join("restoring"), "").expect("written");
    let port = cluster.address(0, 0).rsplit_once(':').expect("a port").1.parse().expect("a number");
    let mut start = crate::support::process::start(&cluster.data(0), port, &[]);
    let mut rejected = Process::spawn(&mut start);
    assert_eq!(rejected.exit_code(), Some(2));

    expect_exit(&restore(&stored(), &cluster.data(0), &[]), 0);
    assert_eq!((inode(), mode(&volume), cluster.data(0).is_symlink()), (before, 0o750, true));
    assert!(volume.join("lost+found").exists() && volume.join(".profile").exists());
    let _node = ready(&cluster);
    assert_eq!(cluster.client(0..1).execute(&["GET", "b"]), Ok(Reply::Bulk("two".into())));
    symlink("missing", cluster.data(2)).expect("linked");
    let dangling = restore(&stored(), &cluster.data(2), &[]);
    expect_exit(&dangling, 3);
    assert!(stderr(&dangling).contains("symbolic link"), "{}", stderr(&dangling));
}

#[test]
#[ignore = "soak: needs root and unshare"]
fn a_restore_fills_a_mount_point_and_the_directory_of_a_service_user() {
    const USER: u32 = 10_001;
    let root = tempfile::tempdir().expect("a directory");
    std::fs::set_permissions(&root, PermissionsExt::from_mode(0o755)).expect("set");
    let [mount, by_root, by_user, from] = ["mount", "by-root", "by-user", "backup"].map(|name| {
        let path = root.path().join(name);
        std::fs::create_dir(&path).expect("created");
        chown(&path, Some(USER), Some(USER)).expect("this test needs root");
        path
    });
    let program = root.path().join("quartet");
    let copied = Command::new("cp").arg(QUARTET).arg(&program).status().expect("cp runs");
    assert!(copied.success());
    for file in entries(&stored()) {
        let copy = from.join(file.file_name().expect("a name"));
        std::fs::copy(&file, &copy).expect("copied");
        chown(copy, Some(USER), None).expect("given");
    }
    let script = r#"mount -t tmpfs none "$2" && "$0" restore "$1" --data "$2" && test -f "$2/identity""#;
    expect_exit(
        &run(
            Command::new("unshare").args(["--mount", "sh", "-c", script, QUARTET]).args([&from, &mount]),
            b"",
        ),
        0,
    );
    expect_exit(&restore(&from, &by_root, &[]), 0);
    let mut as_user = Command::new(&program);
    expect_exit(
        &run(as_user.uid(USER).gid(USER).arg("restore").arg(&from).arg("--data").arg(&by_user), b""),
        0,
    );
    for path in [entries(&by_root), entries(&by_user), vec![by_root, by_user]].concat() {
        let found = path.metadata().expect("it exists");
        assert_eq!((found.uid(), found.gid()), (USER, USER), "{path:?}");
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn a_file_with_valid_checksums_that_cannot_be_restored_never_becomes_part_of_a_backup() {
    let (cluster, _node) = restored();
    let make = || run(&mut backup(&cluster, &cluster.data(9), &["--keep", "1"]), b"");
    for has_invalid_tables in [false, true] {
        // A file is a candidate for reuse only while the tables of its shard do not change.
        until("a backup rejects the file", || {
            let mut earlier = made(&make());
            let mut manifest = earlier.manifest().unwrap();
            let mut disk = server::DataDirDisk::new(&earlier);
            let file = manifest.shards.iter_mut().find(|file| file.keys > 0).expect("a shard with keys");
            let group = ShardId(file.shard).group();
            let mut content = snapshot::read(&mut disk, group, LogIndex(file.index)).unwrap();
            if has_invalid_tables {
                content.tables.truncate(3);
            } else {
                let item = storage::state::Item::string(b"", Default::default());
                content.slots[0].1.put(b"a key of another slot", item);
            }
            let slots = content.slots.into_iter().map(|(slot, state)| (slot, state.into())).collect();
            let mut writer = SnapshotWriter::new(group, content.point, slots, content.tables);
            while let Some(ops) = writer.next(1 << 20) {
                storage::disk::run(&mut disk, &ops).unwrap();
            }
            (file.checksum, file.bytes) = checksum(&earlier.join(file.name())).unwrap();
            std::fs::write(earlier.join(MANIFEST), manifest.text()).unwrap();
            expect_exit(&verify(&earlier), 3);

            let output = make();
            expect_exit(&verify(&made(&output)), 0);
            stderr(&output).contains(if has_invalid_tables {
                "tables are invalid"
            } else {
                "checksums are valid"
            })
        });
    }
}
