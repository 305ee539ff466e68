//! `fuzz::peers::bootstrap_messages` under libFuzzer.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| fuzz::peers::bootstrap_messages(bytes));
