//! The growth of several writes that are applied as one entry.
//!
//! Each write is estimated on the state before the entry, so a plain sum would be wrong in both
//! directions. A copy can include what earlier writes have added to its sources. And a thousand
//! edits of one string convert it to chunks only once.

use super::{Addition, ELEMENT_BYTES, Growth, KEY_BYTES, Size, addition, allocation, with_size_class};
use crate::strings::content_of;
use bytes::Bytes;
use proto::limits::MAX_VALUE_BYTES;
use proto::ops::{Write, keys_of_write, single_key};
use std::collections::BTreeMap;
use storage::state::{CHUNK_BYTES, ShardState};

/// An upper bound on what the writes so far allocate.
#[derive(Debug, Default)]
pub struct EntryGrowth<'a> {
    bytes: u64,
    keys: BTreeMap<&'a Bytes, KeyGrowth>,
}

/// The growth of one key.
#[derive(Clone, Copy, Debug, Default)]
struct KeyGrowth {
    /// By how much a copy of the key may exceed its estimate.
    bytes: u64,
    /// The largest value that was built for it from other keys. Each replaces the one before.
    built_bytes: u64,
    /// What edits have added beyond their arguments.
    edited_bytes: u64,
}

impl<'a> EntryGrowth<'a> {
    /// The bound.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Adds the next write, and returns its own growth. The last write leaves no record of its
    /// keys, so an entry with one write allocates nothing.
    #[inline]
    pub fn add(&mut self, state: &ShardState, write: &'a Write, is_last: bool) -> Growth<'a> {
        let growth = allocation(state, write);
        let added = match growth {
            Growth::Nothing => 0,
            Growth::Arguments(bytes) | Growth::Made { bytes, .. } if is_last && self.keys.is_empty() => bytes,
            Growth::Arguments(bytes) | Growth::Made { bytes, from: [], .. } => self.edit(state, write, bytes),
            Growth::Made { bytes, from, to } => self.build(write, from, to, bytes),
            Growth::Moved { to } => {
                let moved = self.added_to(write.scope().keys().into_iter().filter(|key| *key != to));
                self.enlarge(to, moved);
                0
            }
        };
        self.bytes = self.bytes.saturating_add(added);
        growth
    }

    fn added_to<'k>(&self, keys: impl IntoIterator<Item = &'k Bytes>) -> u64 {
        let added = keys.into_iter().filter_map(|key| self.keys.get(key)).map(|key| key.bytes);
        added.fold(0, u64::saturating_add).min(self.bytes)
    }

    fn enlarge(&mut self, key: &'a Bytes, bytes: u64) {
        let known = self.keys.entry(key).or_default();
        known.bytes = known.bytes.saturating_add(bytes);
    }

    /// Records a write that needs no other key. Returns what it adds.
    fn edit(&mut self, state: &ShardState, write: &'a Write, mut bytes: u64) -> u64 {
        if let Some(key) = single_key(write)
            && let Some(ceiling) = ceiling_of_edits(state, key, write)
        {
            let arguments = with_size_class(write.weight_bytes() as u64) + KEY_BYTES + ELEMENT_BYTES;
            let known = self.keys.entry(key).or_default();
            let beyond = bytes.saturating_sub(arguments);
            let counted = beyond.min(ceiling.max(beyond).saturating_sub(known.edited_bytes));
            known.edited_bytes += counted;
            bytes -= beyond - counted;
        }
        for key in write.scope().keys() {
            self.enlarge(key, bytes);
        }
        bytes
    }

    /// Records a write that makes a new value from others. Returns what it adds.
    fn build(&mut self, write: &Write, from: &[Bytes], to: &'a Bytes, bytes: u64) -> u64 {
        // A SORT with patterns can read any key.
        let inherited = if keys_of_write(write).is_some() { self.added_to(from) } else { self.bytes };
        let built = bytes.saturating_add(inherited);
        let known = self.keys.entry(to).or_default();
        let added = built.saturating_sub(known.built_bytes);
        known.built_bytes += added;
        known.bytes = known.bytes.saturating_add(added);
        added
    }
}

/// The most that any number of such writes add to their key beyond their arguments, if there is
/// such a bound.
fn ceiling_of_edits(state: &ShardState, key: &[u8], write: &Write) -> Option<u64> {
    let of_string = |end: u64| {
        let len = content_of(state, key).len() as u64;
        with_size_class(len.max(end) + 2 * CHUNK_BYTES as u64)
    };
    match addition(write) {
        Addition::Appended => Some(of_string(0)),
        Addition::Made { size: Size::Edited { end, .. }, .. } => Some(of_string(end)),
        Addition::Made { size: Size::Bytes(bytes), .. } => Some(bytes),
        Addition::AtPaths(_) => Some(with_size_class(MAX_VALUE_BYTES as u64)),
        Addition::Nothing
        | Addition::Elements(_)
        | Addition::Float
        | Addition::Made { .. }
        | Addition::Moved { .. } => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::hlc::Timestamp;
    use proto::ids::Slot;
    use proto::limits::SLOT_COUNT;
    use proto::request::command::Command;

    fn write_of(line: &str) -> Write {
        let words: Vec<Bytes> = line.split(' ').map(|word| word.to_owned().into()).collect();
        match proto::commands::parse(&words) {
            Ok(Command::Write { write, .. }) => write,
            other => panic!("{line}: {other:?}"),
        }
    }

    #[test]
    fn the_bound_covers_a_long_entry_and_stays_near_its_growth() {
        const WRITES: usize = 200;
        let filler = "x".repeat(100_000);
        for template in [
            "SETBIT text #000 1",
            "SETBIT new# 7 1",
            "APPEND text x",
            "PFADD sketch #",
            "JSON.SET document $.a[*] #",
            "SUNIONSTORE {k}union {k}union {k}set",
            "SADD {k}set# member; SUNIONSTORE {k}union# {k}set#",
            "SET {k}a# #; RENAME {k}a# {k}b#; COPY {k}b# {k}c#",
        ] {
            let mut state = ShardState::new(Slot(0), SLOT_COUNT);
            for line in [format!("SET text {filler}"), r#"JSON.SET document $ {"a":[1,2,3]}"#.to_owned()] {
                crate::apply(&mut state, Timestamp(1), &write_of(&line));
            }
            let lines = (1..=WRITES).map(|number| template.replace('#', &number.to_string()));
            let writes: Vec<Write> =
                lines.flat_map(|line| line.split("; ").map(write_of).collect::<Vec<_>>()).collect();
            let mut growth = EntryGrowth::default();
            for write in &writes {
                growth.add(&state, write, false);
            }
            let before = state.allocated_bytes();
            for write in &writes {
                assert!(!crate::apply(&mut state, Timestamp(2), write).reply.is_error(), "{template}");
            }
            let grown = state.allocated_bytes().saturating_sub(before);
            let bound = growth.bytes();
            assert!(grown <= bound, "{template}: {grown} bytes exceed the bound of {bound}");
            assert!(bound <= 2_048 * writes.len() as u64, "{template}: the bound is {bound}");
        }
    }

    #[test]
    fn a_copy_includes_what_the_entry_has_added_to_its_source() {
        let state = ShardState::new(Slot(0), SLOT_COUNT);
        let set = format!("SET {{k}}a {}", "x".repeat(100_000));
        let writes = [&set, "RENAME {k}a {k}b", "COPY {k}b {k}c", "COPY {k}c {k}d"].map(write_of);
        let mut growth = EntryGrowth::default();
        for (index, write) in writes.iter().enumerate() {
            growth.add(&state, write, index + 1 == writes.len());
        }
        assert!(growth.bytes() >= 300_000, "{growth:?}");
    }
}
