//! The limits that this crate enforces. The unit is bytes unless the name has another one.

/// Bytes of names and values that one call of SCAN, SSCAN, HSCAN or ZSCAN examines, regardless of
/// COUNT. A single larger element is still examined. A long pattern lowers the limit.
pub const MAX_SCAN_BYTES: usize = 4 * 1024 * 1024;
/// Cells of the table that LCS fills: about the product of the two lengths. A cell takes one bit
/// and some nanoseconds.
pub const MAX_LCS_CELLS: usize = 16 * 1024 * 1024;

/// Elements that one command examines to combine collections (SUNIONSTORE, ZINTER …). Every replica
/// does this work when it applies the entry, and can do nothing else meanwhile.
pub const MAX_COMBINED_ELEMENTS: usize = 1_000_000;

/// The text that one command on JSON documents scans. This is part of the log's semantics.
pub const MAX_JSON_SCANNED_BYTES: usize = 512 * 1024 * 1024;
/// The values that one segment of a JSON path selects. With more, the command fails. This is part
/// of the log's semantics.
pub const MAX_JSON_MATCHES: usize = 500_000;

/// The longest string or document whose value a change includes. This is part of the log's
/// semantics.
pub const MAX_WATCH_VALUE_BYTES: usize = 64 * 1024;
