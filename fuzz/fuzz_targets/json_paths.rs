//! `fuzz::json::json_paths` under libFuzzer.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| fuzz::json::json_paths(bytes));
