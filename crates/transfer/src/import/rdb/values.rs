//! Reads the value of one key, from a file or from a `DUMP` payload, and emits its parts.

use crate::import::collector::{Collector, KeyInfo};
use crate::import::item::{ImportItem, Sink, Subject};
use crate::parts::{Content, Kind, ranges};
use console::terminal::exit::Failure;
use proto::limits::{MAX_STRING_BYTES, MAX_VALUE_BYTES};
use rdb::document::{self, SharedStrings};
use rdb::{Bitmap, Format, Input, Templates, Text, foreign};
use std::io::BufRead;

/// An input, with the state that its values share.
pub(super) struct Values<R> {
    pub(super) input: Input<R>,
    format: Format,
    templates: Templates,
    strings: SharedStrings,
}

/// The issue for the members of a set that were left out, because they would become permanent.
pub(in crate::import) fn expiring_members(set: Subject<'_>, count: u64) -> ImportItem {
    set.skipped(&format!("skipped {count} members that expire, which Quartet does not support in a set"))
}

impl<R: BufRead> Values<R> {
    pub(super) fn new(input: Input<R>, format: Format) -> Values<R> {
        Values { input, format, templates: Templates::default(), strings: SharedStrings::default() }
    }

    pub(super) fn format(&self) -> Format {
        self.format
    }

    pub(super) fn define_template(&mut self) -> Result<(), Failure> {
        Ok(self.templates.define(&mut self.input)?)
    }

    /// The type that a byte announces. After an unknown one, nothing more can be read.
    pub(super) fn kind_of(&self, byte: u8) -> Result<rdb::Kind, Failure> {
        self.format.kind_of(byte).ok_or_else(|| {
            Failure::bad_input(format!(
                "unknown value type or opcode {byte} before byte {}, in RDB version {}: the server has an encoding that Quartet cannot read, or the data is damaged; copy from the running server instead, with `quartet import --from-redis`",
                self.input.position(),
                self.format.version
            ))
        })
    }

    /// Reads a value with this type byte. Without an owner, it is skipped.
    pub(super) fn read(
        &mut self,
        byte: u8,
        owner: Option<KeyInfo>,
        sink: &mut Sink<'_>,
    ) -> Result<(), Failure> {
        let kind = match self.kind_of(byte)? {
            rdb::Kind::List => Kind::List,
            rdb::Kind::Set => Kind::Set,
            rdb::Kind::Hash => Kind::Hash,
            rdb::Kind::SortedSet => Kind::SortedSet,
            rdb::Kind::Stream => Kind::Stream,
            rdb::Kind::String => return self.string(owner, sink),
            rdb::Kind::Bitmap => return self.bitmap(owner, sink),
            rdb::Kind::ExpiringSet => return self.expiring_set(byte, owner, sink),
            rdb::Kind::Module => {
                let id = self.input.number()?;
                if document::is_document(id) {
                    return self.document(id, owner, sink);
                }
                unsupported(owner, &foreign::describe(id), sink)?;
                return Ok(foreign::skip_module(&mut self.input)?);
            }
            rdb::Kind::Foreign(foreign) => {
                unsupported(owner, foreign.name(), sink)?;
                return Ok(foreign.skip(&mut self.input)?);
            }
        };
        let mut collector = Collector::new(owner, kind, sink);
        rdb::read(&mut self.input, self.format.dialect, byte, &self.templates, &mut collector)?;
        collector.end()
    }

    fn string(&mut self, owner: Option<KeyInfo>, sink: &mut Sink<'_>) -> Result<(), Failure> {
        let Some(owner) = owner else { return Ok(self.input.skip_string()?) };
        match self.input.string(MAX_STRING_BYTES)? {
            Text::Whole(value) if value.len() > MAX_VALUE_BYTES => {
                owner.emit_long(value.len(), [(0, &value[..])].into_iter(), sink)
            }
            Text::Whole(value) => sink(owner.part(1, Content::String(value))),
            Text::TooLong(length) => sink(too_long(&owner, length)),
        }
    }

    /// Emits the parts that `parts::pages` reads of the same string, so that a migration can
    /// compare the two.
    fn bitmap(&mut self, owner: Option<KeyInfo>, sink: &mut Sink<'_>) -> Result<(), Failure> {
        let bitmap = Bitmap::read(&mut self.input, if owner.is_some() { MAX_STRING_BYTES } else { 0 })?;
        let Some(owner) = owner else { return Ok(()) };
        let bitmap = match bitmap {
            Ok(bitmap) => bitmap,
            Err(length) => return sink(too_long(&owner, length)),
        };
        if bitmap.bytes() <= MAX_VALUE_BYTES {
            return sink(owner.part(1, Content::String(bitmap.slice(0..bitmap.bytes()).into())));
        }
        let starts = std::iter::successors(bitmap.next_set_byte(0), |from| {
            bitmap.next_set_byte(from + ranges::WINDOW_BYTES)
        });
        let windows =
            starts.filter_map(|from| ranges::within(from, &bitmap.slice(from..from + ranges::WINDOW_BYTES)));
        let first = [Content::String(bytes::Bytes::new()), ranges::length(bitmap.bytes())];
        for (number, content) in (1..).zip(first.into_iter().chain(windows)) {
            sink(owner.part(number, content))?;
        }
        Ok(())
    }

    fn expiring_set(&mut self, byte: u8, owner: Option<KeyInfo>, sink: &mut Sink<'_>) -> Result<(), Failure> {
        let mut collector = Collector::new(owner.clone(), Kind::Set, sink);
        let skipped = rdb::read_lasting_members(&mut self.input, byte, &mut collector)?;
        collector.end()?;
        match owner {
            Some(owner) if skipped > 0 => sink(expiring_members(owner.subject(), skipped)),
            _ => Ok(()),
        }
    }

    fn document(&mut self, id: u64, owner: Option<KeyInfo>, sink: &mut Sink<'_>) -> Result<(), Failure> {
        let Some(owner) = owner else { return Ok(document::skip(&mut self.input, id, &mut self.strings)?) };
        let text = document::read(&mut self.input, id, &mut self.strings)?.map_err(|why| why.to_string());
        sink(match text.and_then(|text| Content::of_document(&text)) {
            Ok(content) => owner.part(1, content),
            Err(why) => owner.subject().skipped(&format!("skipped: {why}")),
        })
    }
}

fn too_long(owner: &KeyInfo, length: u64) -> ImportItem {
    owner
        .subject()
        .skipped(&format!("skipped: its value has {length} bytes (the limit is {MAX_STRING_BYTES})"))
}

fn unsupported(owner: Option<KeyInfo>, kind: &str, sink: &mut Sink<'_>) -> Result<(), Failure> {
    let Some(owner) = owner else { return Ok(()) };
    sink(owner.subject().unsupported_type(kind))
}
