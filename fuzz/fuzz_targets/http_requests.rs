//! `fuzz::clients::http_requests` under libFuzzer.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| fuzz::clients::http_requests(bytes));
