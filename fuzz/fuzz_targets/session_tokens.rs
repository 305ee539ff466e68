//! `fuzz::clients::session_tokens` under libFuzzer.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| fuzz::clients::session_tokens(bytes));
