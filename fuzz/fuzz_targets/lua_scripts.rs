//! `fuzz::lua::lua_scripts` under libFuzzer.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| fuzz::lua::lua_scripts(bytes));
