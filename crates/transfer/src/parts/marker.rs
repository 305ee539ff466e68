//! The first and the last line of an export, which show whether it is complete.
//!
//! ```json
//! {"type":"begin","format":1}
//! {"type":"end","keys":3000}
//! ```
//!
//! Neither has a time, so two exports of the same data are equal.

use serde::{Deserialize, Serialize};

/// The version of the lines that this release writes, and the newest that it reads.
pub(crate) const FORMAT: u32 = 1;
/// The text with which a first line begins.
const BEGIN_PREFIX: &[u8] = br#"{"type":"begin","#;
/// Longer lines are not examined.
const MAX_BYTES: usize = 256;

/// A line that has neither a key nor a library.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "lowercase")]
pub(crate) enum Marker {
    Begin { format: u32 },
    End { keys: u64 },
}

impl Marker {
    /// Appends its line.
    pub(crate) fn write(self, out: &mut Vec<u8>) {
        serde_json::to_writer(&mut *out, &self).expect("writing to memory cannot fail");
        out.push(b'\n');
    }

    /// The marker that this line is, in any spelling. Other lines cost little.
    pub(crate) fn parse(line: &[u8]) -> Option<Marker> {
        if line.len() > MAX_BYTES || line.starts_with(br#"{"key""#) {
            return None;
        }
        serde_json::from_slice(line).ok()
    }

    /// Splits off a first line that follows another line without a line ending, as it does after
    /// `cat` of a truncated export and another one.
    pub(crate) fn split_joined(line: &[u8]) -> Option<(&[u8], &[u8])> {
        let tail = line.len().saturating_sub(MAX_BYTES);
        let start = tail + line[tail..].iter().rposition(|byte| *byte == b'{')?;
        let (before, marker) = line.split_at(start);
        (start > 0 && marker.starts_with(BEGIN_PREFIX) && Marker::parse(marker).is_some())
            .then_some((before, marker))
    }
}
