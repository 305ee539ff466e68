//! Puts the parts of a stream into the order in which they can be written: groups, entries,
//! counters.
//!
//! Every source has the groups after the entries, and `commands` needs them first. So the entries
//! of one stream are held until its end: in memory, and beyond a limit in a temporary file.

use crate::limits::MAX_IMPORT_HELD_BYTES;
use crate::parts::line::{self, Line};
use crate::parts::{Content, Kind, Part, groups};
use console::terminal::exit::Failure;
use proto::values::stream_id::StreamId;
use rdb::Counters;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Seek, Write};

/// Receives the reordered parts.
type Next<'a> = dyn FnMut(Part) -> Result<(), Failure> + 'a;

/// Holds back the current stream. Parts of other keys pass through.
pub(crate) struct StreamOrder {
    max_bytes: usize,
    held: BufferedParts,
}

#[derive(Default)]
struct BufferedParts {
    groups: Vec<Part>,
    entries: Vec<Part>,
    bytes: usize,
    /// The entries that follow those in memory, as lines.
    file: Option<File>,
    /// The highest ID of an entry.
    last: StreamId,
    counters: Option<Part>,
}

impl Default for StreamOrder {
    fn default() -> StreamOrder {
        StreamOrder { max_bytes: MAX_IMPORT_HELD_BYTES, held: BufferedParts::default() }
    }
}

impl StreamOrder {
    pub(crate) fn add(&mut self, part: Part, next: &mut Next<'_>) -> Result<(), Failure> {
        if part.number == 1 {
            self.finish(next)?;
        }
        let held = &mut self.held;
        match &part.content {
            Content::Groups(_) => held.groups.push(part),
            Content::Counters(_) => held.counters = Some(part),
            Content::Stream(entries) => {
                held.last = entries.last().and_then(|(id, _)| StreamId::parse(id, 0)).unwrap_or(held.last);
                held.bytes += part.content.weight_bytes();
                if held.bytes <= self.max_bytes {
                    held.entries.push(part);
                } else {
                    held.spill(&part).map_err(file_failed)?;
                }
            }
            _ => return next(part),
        }
        Ok(())
    }

    /// Emits the held stream, if there is one.
    pub(crate) fn finish(&mut self, next: &mut Next<'_>) -> Result<(), Failure> {
        let BufferedParts { groups, entries, file, last, counters, .. } = std::mem::take(&mut self.held);
        let counters = counters.or_else(|| counters_of_pending(&groups, last));
        let mut number = 0;
        let mut next = |part: Part| {
            number += 1;
            next(Part { number, ..part })
        };
        groups.into_iter().chain(entries).try_for_each(&mut next)?;
        if let Some(mut file) = file {
            file.rewind().map_err(file_failed)?;
            for text in BufReader::new(file).split(b'\n') {
                match line::read(&text.map_err(file_failed)?) {
                    Ok(Line::Part(part)) if part.content.kind() == Kind::Stream => next(part)?,
                    _ => return Err(file_failed(io::ErrorKind::InvalidData.into())),
                }
            }
        }
        counters.into_iter().try_for_each(next)
    }
}

impl BufferedParts {
    fn spill(&mut self, part: &Part) -> io::Result<()> {
        let file = match &mut self.file {
            Some(file) => file,
            none => none.insert(tempfile::tempfile()?),
        };
        let mut text = Vec::new();
        line::write(part, &mut text);
        file.write_all(&text)
    }
}

/// Earlier exports have no counters. If an ID after the last entry is pending, it must still never
/// be assigned again.
fn counters_of_pending(parts: &[Part], last_entry: StreamId) -> Option<Part> {
    let all = parts.iter().flat_map(|part| match &part.content {
        Content::Groups(all) => &all[..],
        _ => &[],
    });
    let consumers = all.filter_map(groups::parse).flat_map(|group| group.consumers);
    let last = consumers.flat_map(|consumer| consumer.pending).map(|pending| pending.id).max()?;
    let content = Content::Counters(Counters { last, more: None });
    (last > last_entry).then(|| Part { content, ..parts[0].clone() })
}

fn file_failed(error: io::Error) -> Failure {
    Failure::bad_input(format!(
        "cannot keep a large stream in a temporary file: {error}; set TMPDIR to a directory with enough space"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_come_first_also_if_entries_go_through_a_file() {
        let entry = |id: &'static str| Content::Stream(vec![(id.into(), vec!["f".into(), "v\n".into()])]);
        let list = "3-0 3 ann 1 3-0 70 1".split(' ').map(Into::into).collect();
        let group = Content::Groups(vec![("g".into(), list)]);
        let counters = Content::Counters(Counters { last: StreamId { ms: 3, number: 0 }, more: None });
        let part = |(number, content): (u64, Content)| Part {
            database: 2,
            key: "k".into(),
            number,
            expires_at_ms: Some(7),
            content,
            line: None,
        };
        let string = (1, Content::String("v".into()));
        let expected =
            [(1, group.clone()), (2, entry("1-0")), (3, entry("2-0")), (4, counters), string.clone()];
        for max_bytes in [0, entry("1-0").weight_bytes(), usize::MAX] {
            let mut order = StreamOrder { max_bytes, held: BufferedParts::default() };
            let mut written = Vec::new();
            for read in [(1, entry("1-0")), (2, entry("2-0")), (3, group.clone()), string.clone()] {
                let mut next = |part| {
                    written.push(part);
                    Ok(())
                };
                order.add(part(read), &mut next).unwrap();
                assert!(order.held.entries.len() * entry("1-0").weight_bytes() <= max_bytes);
            }
            assert_eq!(written, expected.clone().map(part), "{max_bytes}");
        }
    }
}
