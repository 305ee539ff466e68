//! Directories and buckets give the same guarantees: reused files are intact, `--keep` affects only
//! one cluster, and concurrent backups do not interfere.

use super::new_backup::{NewBackup, Reuse};
use super::repository::{Repository, name_of};
use super::s3::mock::{Fault, MODIFIED_MS, Mock};
use super::sources::{Sources, Wanted};
use super::store::memory::MemoryStore;
use super::store::{self, BucketStore, Entry, Store};
use super::stored_backup::StoredBackups;
use console::terminal::exit::Failure;
use proto::hlc::Timestamp;
use server::backup::{self, Files, MANIFEST, Manifest};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tempfile::TempDir;

const HOUR_MS: u64 = 3_600_000;

/// A real backup, whose files the tests store.
fn stored() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stored/backup-1")
}

fn manifest(cluster: &str) -> Manifest {
    Manifest { cluster: cluster.to_owned(), ..stored().manifest().unwrap() }
}

fn time(hour: u64) -> Timestamp {
    Timestamp::from_wall_ms(MODIFIED_MS + hour * HOUR_MS)
}

fn name(hour: u64) -> String {
    name_of(time(hour))
}

enum Location {
    Local(TempDir),
    Bucket(Mock),
    Memory(Arc<MemoryStore>),
}

fn locations() -> [Location; 3] {
    [
        Location::Local(tempfile::tempdir().unwrap()),
        Location::Bucket(Mock::start()),
        Location::Memory(Arc::default()),
    ]
}

fn bucket(mock: &Mock) -> Repository {
    // Several parts for each file.
    let s3 = mock.store(manifest("").shards[0].bytes / 2);
    Repository::open(Arc::new(BucketStore::new(s3, "bucket", "shop"))).unwrap()
}

impl Location {
    fn open(&self) -> Repository {
        match self {
            Location::Bucket(mock) => bucket(mock),
            _ => Repository::open(self.store()).unwrap(),
        }
    }

    fn change(&self, backup: &str, file: &str, change: impl FnOnce(&mut Vec<u8>)) {
        match self {
            Location::Local(dir) => {
                let path = dir.path().join(backup).join(file);
                let mut bytes = std::fs::read(&path).unwrap();
                change(&mut bytes);
                std::fs::write(path, bytes).unwrap();
            }
            Location::Bucket(mock) => {
                change(mock.state().objects.get_mut(&format!("shop/{backup}/{file}")).unwrap())
            }
            Location::Memory(store) => {
                change(store.state().files.get_mut(&format!("{backup}/{file}")).unwrap())
            }
        }
    }

    fn store(&self) -> Arc<dyn Store> {
        match self {
            Location::Local(dir) => store::open(dir.path()).unwrap(),
            Location::Bucket(mock) => Arc::new(BucketStore::new(mock.store(u64::MAX), "bucket", "shop")),
            Location::Memory(store) => store.clone(),
        }
    }

    fn newest_verifies(&self) -> bool {
        let sources = Sources::find(self.store(), Wanted::Backups, None).unwrap();
        let files = sources.files_of(sources.newest_backup().unwrap());
        files.is_ok_and(|mut files| backup::verify(&mut files, |_| ()).is_ok())
    }

    fn make(&self, hour: u64, cluster: &str) {
        fill(&self.open(), hour).unwrap().complete(&manifest(cluster)).unwrap();
    }
}

/// Begins a backup and stores its files.
fn fill(repository: &Repository, hour: u64) -> Result<NewBackup, Failure> {
    let backup = repository.begin(&name(hour))?;
    for file in &manifest("").shards {
        let content = std::fs::read(stored().join(file.name())).unwrap();
        let mut copy = server::private::create_file(&backup.workspace().join(file.name())).unwrap();
        std::io::Write::write_all(&mut copy, &content).unwrap();
        backup.take(file)?;
    }
    Ok(backup)
}

#[test]
fn a_damaged_file_is_not_reused() {
    let damages: [fn(&mut Vec<u8>); 3] =
        [|bytes| bytes[40] ^= 1, |bytes| bytes.truncate(10), |bytes| bytes.push(0)];
    for damage in damages {
        for location in locations() {
            location.make(1, "a");
            let files = manifest("a").shards;
            location.change(&name(1), &files[0].name(), damage);
            let mut backup = location.open().begin(&name(2)).unwrap();
            std::assert_matches!(backup.reuse(&name(1), &files[0]), Reuse::Damaged(_));
            assert!(!backup.workspace().join(files[0].name()).exists());
            assert_eq!(location.store().read(&format!("{}/{}", name(2), files[0].name())), Ok(None));
            assert_eq!(backup.reuse(&name(0), &files[1]), Reuse::Unavailable);
            assert_eq!(backup.reuse(&name(1), &files[1]), Reuse::Done);
        }
    }
}

#[test]
fn a_private_local_file_is_linked_and_another_one_is_copied() {
    let location = Location::Local(tempfile::tempdir().unwrap());
    location.make(1, "a");
    let files = manifest("a").shards;
    let path = |hour, file: usize| location.store().place(&format!("{}/{}", name(hour), files[file].name()));
    std::fs::set_permissions(path(1, 1), PermissionsExt::from_mode(0o644)).unwrap();
    let mut backup = location.open().begin(&name(2)).unwrap();
    for file in &files {
        assert_eq!(backup.reuse(&name(1), file), Reuse::Done);
    }
    backup.complete(&manifest("a")).unwrap();
    let found = [0, 1].map(|file| std::fs::metadata(path(2, file)).unwrap());
    assert_eq!(found.map(|file| (file.nlink(), file.mode() & 0o777)), [(2, 0o600), (1, 0o600)]);
    let names = location.store().children(&format!("{}/", name(2))).unwrap();
    assert_eq!(names, [MANIFEST.to_owned(), files[0].name(), files[1].name()]);
}

#[test]
fn a_backup_that_has_lost_a_file_is_not_completed() {
    for location in locations() {
        let backup = fill(&location.open(), 1).unwrap();
        let store = location.store();
        let dir = store.children("").unwrap().remove(0);
        store.remove(&format!("{dir}/{}", manifest("a").shards[0].name())).unwrap();
        assert!(backup.complete(&manifest("a")).unwrap_err().message.unwrap().contains("removed or changed"));
        assert!(location.open().names().unwrap().is_empty());
    }
}

#[test]
fn a_manifest_that_the_store_keeps_damaging_is_removed() {
    let mock = Mock::start();
    mock.inject(|request| {
        if request.method == "PUT" && request.key.ends_with(MANIFEST) {
            request.headers.remove("content-md5");
            request.body[0] ^= 1;
        }
        None
    });
    assert!(fill(&bucket(&mock), 1).unwrap().complete(&manifest("a")).is_err());
    assert!(bucket(&mock).names().unwrap().is_empty());
}

#[test]
fn a_file_of_another_log_index_fails_verification_despite_its_checksum() {
    let dir = tempfile::tempdir().unwrap();
    let mut file = manifest("").shards.remove(0);
    let original = stored().join(file.name());
    assert_eq!(file.check(&stored()), Ok(()));
    file.index += 1;
    std::fs::copy(original, dir.path().join(file.name())).unwrap();
    assert!(file.check(dir.path()).is_err());
}

#[test]
fn keep_counts_and_removes_only_readable_backups_of_the_same_cluster() {
    for location in locations() {
        for (hour, cluster) in (1..).zip(["old", "old", "new", "new", "new", "new"]) {
            location.make(hour, cluster);
        }
        location.change(&name(3), MANIFEST, Vec::clear);
        let repository = location.open();
        assert_eq!(repository.prune(&name(6), "new", 2).unwrap(), 3);
        let names = repository.names().unwrap();
        assert_eq!(names, [1, 2, 3, 5, 6].map(name));
        assert_eq!(repository.newest_of(names, "old").unwrap().0, name(2));
        // A slow backup that finishes after a later one does not remove itself.
        repository.prune(&name(5), "new", 1).unwrap();
        assert_eq!(repository.names().unwrap(), [1, 2, 3, 5, 6].map(name));
    }
}

#[test]
fn a_second_backup_leaves_a_running_one_alone() {
    for location in locations() {
        let first = fill(&location.open(), 0).unwrap();
        location.open().remove_abandoned(time(23)).unwrap();
        first.complete(&manifest("a")).unwrap();
        assert!(location.newest_verifies());
    }
}

#[test]
fn an_interrupted_backup_is_removed_from_a_directory() {
    let dir = tempfile::tempdir().unwrap();
    let make = |name: &str| {
        std::fs::create_dir(dir.path().join(name)).unwrap();
        dir.path().join(name)
    };
    let killed = make(&format!(".unfinished-{}", name(1)));
    let without_lock = make(".unfinished");
    let foreign = make(".unfinished-notes");
    std::fs::write(killed.join("lock"), "").unwrap();
    let repository = Repository::open(store::open(dir.path()).unwrap()).unwrap();
    let clean = || repository.remove_abandoned(time(2)).unwrap();
    clean();
    assert!(!killed.exists() && without_lock.exists());
    for path in [&without_lock, &foreign] {
        std::fs::File::open(path).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
    }
    clean();
    assert!(!without_lock.exists() && foreign.exists());
}

#[test]
fn an_interrupted_backup_is_removed_from_a_bucket_after_a_day() {
    let mock = Mock::start();
    fill(&bucket(&mock), 0).unwrap().complete(&manifest("a")).unwrap();
    let before = mock.state().objects.clone();
    fill(&bucket(&mock), 1).unwrap();
    bucket(&mock).remove_abandoned(time(25)).unwrap();
    assert_eq!(mock.state().objects, before);
}

#[test]
fn uploads_damaged_by_a_store_that_ignores_checksums_are_detected() {
    for (mut damaged, succeeds) in [(1, true), (usize::MAX, false)] {
        let mock = Mock::start();
        mock.inject(move |request| {
            if request.method == "PUT" && damaged > 0 {
                damaged -= 1;
                request.headers.remove("content-md5");
                request.body[0] ^= 1;
            }
            None
        });
        let made = fill(&bucket(&mock), 1).and_then(|backup| backup.complete(&manifest("a")));
        assert_eq!(made.is_ok(), succeeds, "{made:?}");
        assert!(!succeeds || Location::Bucket(mock).newest_verifies());
    }
}

#[test]
fn a_multipart_upload_that_the_store_has_lost_is_repeated() {
    let mock = Mock::start();
    let mut is_first = true;
    mock.inject(move |request| {
        let completes = request.method == "POST" && request.query.contains_key("uploadId");
        (completes && std::mem::take(&mut is_first)).then(|| Fault::Error(404, String::new(), "NoSuchUpload"))
    });
    let location = Location::Bucket(mock);
    location.make(1, "a");
    assert!(location.newest_verifies());
}

#[test]
fn a_manifest_with_impossible_values_is_rejected() {
    let good = manifest("a");
    let many = Manifest { shards: vec![good.shards[0].clone(); 20_000], ..good.clone() };
    for bad in [Manifest { replicas: 0, ..good.clone() }, Manifest { replicas: 99, ..good }, many] {
        assert!(Manifest::parse(bad.text().as_bytes(), "here").is_err());
    }
}

#[test]
fn newer_backups_without_a_manifest_are_reported_as_skipped() {
    for location in locations() {
        for hour in 1..=4 {
            location.make(hour, "a");
        }
        let incomplete = [1, 3, 4].map(|hour| format!("{}/{MANIFEST}", name(hour)));
        for file in &incomplete {
            location.store().remove(file).unwrap();
        }
        let skipped = StoredBackups::find(&location.store()).unwrap().skipped;
        assert_eq!(skipped, [4, 3].map(|hour| format!("{}/", name(hour))));
    }
}

#[test]
fn a_cluster_narrows_the_backups_and_a_location_may_have_none() {
    for location in locations() {
        let newest = |cluster| {
            let sources = Sources::find(location.store(), Wanted::Latest, cluster)?;
            sources.newest_backup().map(|backup| backup.dir.clone())
        };
        assert!(newest(None).unwrap_err().message.unwrap().contains("no backup"));
        for (hour, cluster) in [(1, "a"), (2, "a"), (3, "b")] {
            location.make(hour, cluster);
        }
        assert_eq!([None, Some("a")].map(|it| newest(it).unwrap()), [3, 2].map(|hour| name(hour) + "/"));
        assert!(newest(Some("c")).unwrap_err().message.unwrap().contains("only of a, b"));
    }
}

#[test]
fn only_directories_with_files_are_subdirectories() {
    for location in locations() {
        let store = location.store();
        for it in ["a/1/x", "a/2/x", "a-b/1/x", "file", "z/x"] {
            store.put(&format!("top/{it}"), b"").unwrap();
        }
        let mut found = store.subdirectories("top/").unwrap();
        found.sort();
        assert_eq!(found, ["a", "a-b", "z"]);
    }
}

#[test]
fn listings_have_the_sizes_of_files() {
    for location in locations() {
        let store = location.store();
        store.put("top/a/empty", b"").unwrap();
        store.put("top/a/full", b"abc").unwrap();
        let entry = |name: &str, bytes| Entry { name: name.to_owned(), bytes };
        let files = [entry("empty", Some(0)), entry("full", Some(3))];
        let mut visited = Vec::new();
        store.grandchildren("top/", &mut |_, file| visited.push(file)).unwrap();
        assert_eq!(visited, files);
        assert_eq!(store.entries("top/a/").unwrap(), files);
        assert_eq!(store.entries("top/").unwrap(), [entry("a", None)]);
    }
}

#[test]
fn a_backup_does_not_list_the_archive_beside_it() {
    let mock = Mock::start();
    mock.state().objects.extend((0..100).map(|number| (format!("shop/archive/c/{number}"), Vec::new())));
    assert!(bucket(&mock).names().unwrap().is_empty() && mock.state().requests.len() == 1);
}

#[test]
fn an_edited_manifest_is_rejected_and_a_reformatted_one_is_not() {
    let good = Manifest { settings: [("replace-after".into(), "1800000".into())].into(), ..manifest("a") };
    let (text, parse) = (good.text(), |text: &str| Manifest::parse(text.as_bytes(), "here"));
    let compact = serde_json::from_str::<serde_json::Value>(&text).unwrap().to_string();
    assert_eq!(parse(&compact).unwrap(), good);
    for (from, to) in [("\"replicas\": 3", "\"replicas\": 1"), ("1800000", "1900000"), ("settings", "other")]
    {
        let why = parse(&text.replace(from, to)).unwrap_err().to_string();
        assert!(why.contains("does not match its checksum"), "{why}");
    }
}
