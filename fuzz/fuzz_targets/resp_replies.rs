//! `fuzz::clients::resp_replies` under libFuzzer.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| fuzz::clients::resp_replies(bytes));
