//! `fuzz::files::replication_streams` under libFuzzer.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| fuzz::files::replication_streams(bytes));
