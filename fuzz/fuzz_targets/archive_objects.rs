//! `fuzz::disk::archive_objects` under libFuzzer.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| fuzz::disk::archive_objects(bytes));
