//! Runs every file of every corpus, and a fixed number of mutations, without libFuzzer.
//!
//! The process limits its address space before the first input, so a decoder that allocates for an
//! announced length fails the test. Each test therefore needs its own process, which nextest
//! provides. Other systems than Linux run the inputs without that limit.

use fuzz::mutate::mutated;
use fuzz::{TARGETS, Target};
use seeded::Random;
use std::path::PathBuf;

/// The memory that the inputs of a target may take, besides what the process has before them.
/// Announced lengths go to half a gigabyte and more.
const ROOM_BYTES: u64 = 192 << 20;

fn dir(target: &Target) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("corpus").join(target.name)
}

/// The files, in the order of their names.
fn corpus(target: &Target) -> Vec<(PathBuf, Vec<u8>)> {
    let Ok(files) = std::fs::read_dir(dir(target)) else { return Vec::new() };
    let mut paths: Vec<PathBuf> = files.map(|file| file.expect("a file").path()).collect();
    paths.sort();
    paths.into_iter().map(|path| (path.clone(), std::fs::read(&path).expect("a readable file"))).collect()
}

fn bound_memory() {
    let status = std::fs::read_to_string("/proc/self/status").expect("this process's memory");
    let size = status.lines().find_map(|line| line.strip_prefix("VmSize:")?.split_whitespace().next());
    let now_kib: u64 = size.and_then(|kib| kib.parse().ok()).expect("a size");
    let limit = Some(now_kib * 1024 + ROOM_BYTES);
    let limit = rustix::process::Rlimit { current: limit, maximum: limit };
    rustix::process::setrlimit(rustix::process::Resource::As, limit)
        .expect("a process can lower its own limit");
}

/// Runs one input. If it fails, keeps it in a file and names it.
fn run(target: &Target, what: &str, bytes: &[u8]) {
    let outcome = std::panic::catch_unwind(|| (target.run)(bytes));
    if outcome.is_err() {
        let file = std::env::temp_dir().join(format!("quartet-fuzz-{}", target.name));
        let kept = std::fs::write(&file, bytes).is_ok();
        panic!("{} fails on {what}; input file: {} (saved: {kept})", target.name, file.display());
    }
}

/// Runs the corpus of a target and its mutations, all under the limit.
fn bounded(name: &str) {
    let target = TARGETS.iter().find(|target| target.name == name).expect("a target of this name");
    let corpus = corpus(target);
    assert!(!corpus.is_empty(), "{name} has no corpus");
    run_all(target, corpus);
}

fn run_all(target: &Target, corpus: Vec<(PathBuf, Vec<u8>)>) {
    if cfg!(target_os = "linux") {
        bound_memory();
    }
    for (path, bytes) in &corpus {
        assert!(bytes.len() <= 1 << 16, "{} is too long to be kept in the tree", path.display());
        run(target, &path.display().to_string(), bytes);
    }
    let files: Vec<Vec<u8>> = corpus.into_iter().map(|(_, bytes)| bytes).collect();
    let rounds = std::env::var("QUARTET_FUZZ_ROUNDS").ok().and_then(|text| text.parse().ok());
    for round in 0..rounds.unwrap_or(target.rounds) {
        let bytes = mutated(&mut Random::new(round), &files, target.longest_bytes);
        run(target, &format!("round {round}"), &bytes);
    }
}

macro_rules! targets {
    ($($name:ident)*) => {
        $(
            #[test]
            #[ignore = "ci: limits the memory of its process"]
            fn $name() {
                bounded(stringify!($name));
            }
        )*

        #[test]
        fn every_target_is_run_here() {
            let here = [$(stringify!($name)),*];
            let there: Vec<&str> = TARGETS.iter().map(|target| target.name).collect();
            assert_eq!(here.to_vec(), there);
        }
    };
}

targets! {
    resp_requests resp_replies http_requests session_tokens peer_frames log_entries core_frames bootstrap_messages handshakes
    fault_orders log_files log_damage log_payloads snapshot_files snapshot_damage snapshot_pieces
    archive_objects conflict_files
    identity_files histories config_files request_files import_files replication_streams acl_files
    json_values json_paths cbor_documents lua_scripts
}

#[test]
#[ignore = "ci: limits the memory of its process"]
fn the_memory_limit_rejects_large_allocations() {
    let run = |_: &[u8]| {
        let mut announced: Vec<u8> = Vec::new();
        assert!(std::hint::black_box(&mut announced).try_reserve_exact(512 << 20).is_err());
    };
    let target = Target { name: "announced_length", run, rounds: 1, longest_bytes: 1 };
    run_all(&target, vec![(PathBuf::from("a file of the corpus"), Vec::new())]);
}

#[test]
#[ignore = "manual: writes files"]
fn write_seeds() {
    for target in TARGETS {
        std::fs::create_dir_all(dir(target)).expect("the corpus directory can be created");
        for (number, bytes) in fuzz::seeds::of(target.name).into_iter().enumerate() {
            std::fs::write(dir(target).join(format!("seed-{number:02}")), bytes).expect("a file");
        }
    }
}
