//! `fuzz::json::cbor_documents` under libFuzzer.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| fuzz::json::cbor_documents(bytes));
