//! `fuzz::disk::conflict_files` under libFuzzer.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| fuzz::disk::conflict_files(bytes));
