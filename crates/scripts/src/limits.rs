//! The limits that this crate enforces. The unit is bytes unless the name has another one.

/// Work units of a library during FUNCTION LOAD.
pub(crate) const LIBRARY_LOAD_BUDGET: u64 = 50_000_000;
/// Items of one Lua pattern: characters, classes and parentheses.
pub(crate) const MAX_SCRIPT_PATTERN_ITEMS: usize = 500_000;
/// How deep the values that `cjson` and `cmsgpack` read may nest, and those that `cjson` writes.
pub(crate) const MAX_SCRIPT_VALUE_NESTING: usize = 1_000;
/// The longest message of `redis.log`. Longer ones are truncated.
pub(crate) const MAX_SCRIPT_LOG_BYTES: usize = 1024;
/// Messages that one script logs. Further ones are dropped.
pub(crate) const MAX_SCRIPT_LOG_LINES: u32 = 1_000;
