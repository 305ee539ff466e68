//! Collects the elements of one collection into parts, and emits each part when it is full.

use super::item::{ImportItem, Sink, Subject};
use crate::parts::groups::{self, Group};
use crate::parts::{Content, Kind, Part, ranges};
use console::terminal::exit::{Exit, Failure};
use proto::limits::{MAX_FIELD_EXPIRY_MS, MAX_IMPORT_PACKED_BYTES};
use proto::values::stream_id::StreamId;
use quartet_client::Bytes;
use rdb::{Counters, Elements, Text};

/// A part ends with the element that reaches one of these limits.
const PART_BYTES: usize = 1024 * 1024;
const PART_WORDS: usize = 8_192;

/// The key of a value that is being imported.
#[derive(Clone, Debug)]
pub(crate) struct KeyInfo {
    pub(crate) database: u64,
    pub(crate) key: Bytes,
    pub(crate) expires_at_ms: Option<u64>,
}

impl KeyInfo {
    pub(super) fn subject(&self) -> Subject<'_> {
        Subject::new(self.database, &self.key)
    }

    pub(super) fn part(&self, number: u64, content: Content) -> ImportItem {
        let KeyInfo { database, key, expires_at_ms } = self.clone();
        ImportItem::Part(Part { database, key, number, expires_at_ms, content, line: None })
    }

    /// Emits a string that is too long for one part, given its runs of bytes with their offsets.
    pub(super) fn emit_long<'a>(
        &self,
        len: usize,
        runs: impl Iterator<Item = (usize, &'a [u8])>,
        sink: &mut Sink<'_>,
    ) -> Result<(), Failure> {
        (1..).zip(ranges::parts(len, runs)).try_for_each(|(number, content)| sink(self.part(number, content)))
    }
}

/// A collection that is being read. Without a key, its elements are dropped.
pub(super) struct Collector<'a, 'b> {
    owner: Option<KeyInfo>,
    kind: Kind,
    sink: &'a mut Sink<'b>,
    flat: Vec<Bytes>,
    bytes: usize,
    number: u64,
    /// Whether elements above the limits of a command are skipped.
    has_limits: bool,
    too_long: u64,
    /// The expiries of the fields in `flat`.
    expiries: Vec<(Bytes, u64)>,
    groups: Vec<Group>,
    counters: Option<Counters>,
}

impl<'a, 'b> Collector<'a, 'b> {
    pub(super) fn new(owner: Option<KeyInfo>, kind: Kind, sink: &'a mut Sink<'b>) -> Collector<'a, 'b> {
        Collector {
            owner,
            kind,
            sink,
            flat: Vec::new(),
            bytes: 0,
            number: 0,
            has_limits: true,
            too_long: 0,
            expiries: Vec::new(),
            groups: Vec::new(),
            counters: None,
        }
    }

    /// A collector that keeps elements of any length.
    pub(super) fn unlimited(owner: KeyInfo, kind: Kind, sink: &'a mut Sink<'b>) -> Collector<'a, 'b> {
        Collector { has_limits: false, ..Collector::new(Some(owner), kind, sink) }
    }

    fn emit(&mut self) -> Result<(), Failure> {
        let Some(owner) = &self.owner else { return Ok(()) };
        if self.flat.is_empty() {
            return Ok(());
        }
        self.bytes = 0;
        let Some(content) = Content::of_flat(self.kind, std::mem::take(&mut self.flat)) else {
            let left = owner.subject().incomplete(Exit::Rejected, "skipped: a score is not a number");
            self.owner = None;
            return (self.sink)(left);
        };
        let expiries = Content::Expiries(std::mem::take(&mut self.expiries));
        for content in [content, expiries].into_iter().filter(|content| content.len() > 0) {
            self.number += 1;
            (self.sink)(owner.part(self.number, content))?;
        }
        Ok(())
    }

    /// Emits the remaining parts, and an issue for skipped elements.
    pub(super) fn end(mut self) -> Result<(), Failure> {
        self.emit()?;
        let Some(owner) = &self.owner else { return Ok(()) };
        let groups = (!self.groups.is_empty()).then_some(Content::Groups(self.groups));
        for content in groups.into_iter().chain(self.counters.map(Content::Counters)) {
            self.number += 1;
            (self.sink)(owner.part(self.number, content))?;
        }
        if self.too_long > 0 {
            (self.sink)(ImportItem::Issue(owner.subject().too_long(self.kind, self.too_long)))?;
        }
        Ok(())
    }
}

impl Elements for Collector<'_, '_> {
    type Error = Failure;

    fn add(&mut self, first: Text, second: Option<Text>) -> Result<(), Failure> {
        if self.owner.is_none() {
            return Ok(());
        }
        let texts = [Some(first), second];
        let whole = texts.iter().flatten().zip(self.kind.element_limits()).all(|(text, limit)| match text {
            Text::Whole(bytes) => bytes.len() <= limit || !self.has_limits,
            Text::TooLong(_) => false,
        });
        if !whole {
            self.too_long += 1;
            return Ok(());
        }
        for text in texts.into_iter().flatten() {
            if let Text::Whole(bytes) = text {
                self.bytes += bytes.len();
                self.flat.push(bytes);
            }
        }
        if self.bytes >= PART_BYTES || self.flat.len() >= PART_WORDS { self.emit() } else { Ok(()) }
    }

    fn add_entry(&mut self, id: StreamId, pieces: Vec<Bytes>) -> Result<(), Failure> {
        if self.owner.is_none() {
            return Ok(());
        }
        if self.has_limits && !super::commands::entry_fits(&pieces) {
            self.too_long += 1;
            return Ok(());
        }
        self.bytes += pieces.iter().map(Bytes::len).sum::<usize>();
        self.flat.extend([Bytes::from(id.to_string()), Bytes::from(pieces.len().to_string())]);
        self.flat.extend(pieces);
        if self.bytes >= PART_BYTES || self.flat.len() >= PART_WORDS { self.emit() } else { Ok(()) }
    }

    fn end_entries(&mut self, counters: Counters) {
        self.counters = Some(counters);
    }

    fn add_group(&mut self, group: rdb::Group) -> Result<(), Failure> {
        if self.owner.is_some() {
            self.groups.push(groups::flat(group));
        }
        Ok(())
    }

    fn skip_producers(&mut self) -> Result<(), Failure> {
        let Some(owner) = &self.owner else { return Ok(()) };
        (self.sink)(owner.subject().has_producers())
    }

    fn has_pairs(&self) -> bool {
        self.kind.has_pairs()
    }

    fn skip_packed(&mut self, bytes: u64) -> Result<(), Failure> {
        let Some(owner) = self.owner.take() else { return Ok(()) };
        let why = format!(
            "skipped: it has a packed block of {bytes} bytes (the limit is {MAX_IMPORT_PACKED_BYTES}); import from the running server with --from-redis"
        );
        (self.sink)(owner.subject().incomplete(Exit::Rejected, &why))
    }

    fn expiry(&mut self, field: Bytes, at_ms: u64) {
        if self.owner.is_some() {
            self.expiries.push((field, at_ms.min(MAX_FIELD_EXPIRY_MS)));
        }
    }
}
