//! Fuzz targets: one function for each kind of external input. No input may cause a panic, a hang,
//! or an allocation for a length that was only announced. A decoded value must be unchanged after
//! it is encoded and decoded again.
//!
//! Each target is a plain function over bytes, so it can run in two ways. Under libFuzzer it runs
//! from `fuzz_targets` with the feature `libfuzzer` (`docs/internals/testing.md` has the commands).
//! In CI it is an ordinary test that runs every corpus file and a fixed number of mutations
//! (`tests/corpus.rs`).
//!
//! Checksums would reject nearly every mutation. So most formats are tested twice: with the raw
//! input, and with the input as a payload under a correct checksum.
//!
//! * `clients`: RESP, commands, HTTP, tokens. `peers`: frames, messages to a core, bootstrap,
//!   handshakes, fault injection. `disk`: WAL, snapshots, identity. `files`: files that users pass
//!   to `quartet`. `lua`: scripts.
//! * `mutate`: the mutations that CI runs. `seeds`: the initial files of each corpus, made by the
//!   real encoders.
//!
//! Whole nodes are tested in `crates/sim` and `crates/cli/tests`.

pub mod clients;
pub mod disk;
pub mod files;
pub mod json;
pub mod lua;
pub mod mutate;
pub mod peers;
pub mod seeds;

#[path = "../../crates/scenarios/tests/cluster/mod.rs"]
#[allow(clippy::disallowed_types, clippy::disallowed_methods, missing_docs)]
mod cluster;

/// One target.
#[derive(Clone, Copy, Debug)]
pub struct Target {
    /// The name of its binary and its corpus.
    pub name: &'static str,
    /// The function.
    pub run: fn(&[u8]),
    /// How many mutated inputs CI runs, which takes about a second.
    pub rounds: u64,
    /// The longest input that is worth trying, in bytes.
    pub longest_bytes: usize,
}

/// All targets.
pub const TARGETS: &[Target] = &[
    Target { name: "resp_requests", run: clients::resp_requests, rounds: 240_000, longest_bytes: 4096 },
    Target { name: "resp_replies", run: clients::resp_replies, rounds: 480_000, longest_bytes: 4096 },
    Target { name: "http_requests", run: clients::http_requests, rounds: 320_000, longest_bytes: 2048 },
    Target { name: "session_tokens", run: clients::session_tokens, rounds: 480_000, longest_bytes: 1024 },
    Target { name: "peer_frames", run: peers::peer_frames, rounds: 720_000, longest_bytes: 4096 },
    Target { name: "log_entries", run: peers::log_entries, rounds: 720_000, longest_bytes: 4096 },
    Target { name: "core_frames", run: peers::core_frames, rounds: 6_000, longest_bytes: 8192 },
    Target {
        name: "bootstrap_messages",
        run: peers::bootstrap_messages,
        rounds: 480_000,
        longest_bytes: 4096,
    },
    Target { name: "handshakes", run: peers::handshakes, rounds: 320_000, longest_bytes: 2048 },
    Target { name: "fault_orders", run: peers::fault_orders, rounds: 480_000, longest_bytes: 1024 },
    Target { name: "log_files", run: disk::log_files, rounds: 160_000, longest_bytes: 20_000 },
    Target { name: "log_damage", run: disk::log_damage, rounds: 6_000, longest_bytes: 256 },
    Target { name: "log_payloads", run: disk::log_payloads, rounds: 720_000, longest_bytes: 4096 },
    Target { name: "snapshot_files", run: disk::snapshot_files, rounds: 400_000, longest_bytes: 16_384 },
    Target { name: "snapshot_damage", run: disk::snapshot_damage, rounds: 400_000, longest_bytes: 256 },
    Target { name: "snapshot_pieces", run: disk::snapshot_pieces, rounds: 480_000, longest_bytes: 8192 },
    Target { name: "archive_objects", run: disk::archive_objects, rounds: 10_000, longest_bytes: 4096 },
    Target { name: "conflict_files", run: disk::conflict_files, rounds: 10_000, longest_bytes: 4096 },
    Target { name: "identity_files", run: disk::identity_files, rounds: 480_000, longest_bytes: 4096 },
    Target { name: "histories", run: files::histories, rounds: 120_000, longest_bytes: 4096 },
    Target { name: "config_files", run: files::config_files, rounds: 10_000, longest_bytes: 1024 },
    Target { name: "request_files", run: files::request_files, rounds: 320_000, longest_bytes: 2048 },
    Target { name: "import_files", run: files::import_files, rounds: 20_000, longest_bytes: 4096 },
    Target {
        name: "replication_streams",
        run: files::replication_streams,
        rounds: 20_000,
        longest_bytes: 2048,
    },
    Target { name: "acl_files", run: files::acl_files, rounds: 20_000, longest_bytes: 1024 },
    Target { name: "json_values", run: json::json_values, rounds: 4_000, longest_bytes: 512 },
    Target { name: "json_paths", run: json::json_paths, rounds: 20_000, longest_bytes: 128 },
    Target { name: "cbor_documents", run: json::cbor_documents, rounds: 40_000, longest_bytes: 512 },
    Target { name: "lua_scripts", run: lua::lua_scripts, rounds: 1_000, longest_bytes: 512 },
];
