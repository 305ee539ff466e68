//! Input and output that all commands share.
//!
//! * Output: `output` writes data to stdout and messages to stderr, `columns` formats tables,
//!   `time` formats timestamps, `progress` shows a progress line, and `exit` has the exit codes.
//! * Input: `values` parses durations, sizes and ports, and `text` decodes text files.

pub mod columns;
pub mod exit;
pub mod output;
pub mod progress;
pub mod text;
pub mod time;
pub mod values;
