//! Input and output that all commands share.
//!
//! * Output: `output` writes data to stdout and messages to stderr, `columns` formats tables,
//!   `time` formats timestamps, `progress` shows a progress line, and `exit` has the exit codes.
//! * Input: `values` parses durations, sizes and ports, and `text` decodes text files.

pub(crate) mod columns;
pub(crate) mod exit;
pub(crate) mod output;
pub(crate) mod progress;
pub(crate) mod text;
pub(crate) mod time;
pub(crate) mod values;
