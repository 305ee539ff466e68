//! Gathers the elements of one collection into parts, and passes each on when it is full.

use crate::exit::{Exit, Failure};
use crate::import::found::{Found, Remark, Take};
use crate::transfer::groups::{self, Group};
use crate::transfer::{Content, Kind, Part};
use client::Bytes;
use proto::limits::{MAX_FIELD_EXPIRY_MS, MAX_IMPORT_PACKED_BYTES, MAX_VALUE_BYTES};
use rdb::{Elements, Text};

/// A part ends with the element that brings it to one of these.
const PART_BYTES: usize = 1024 * 1024;
const PART_WORDS: usize = 8_192;

/// The key of a value, if the value is wanted.
#[derive(Clone, Debug)]
pub(super) struct Owner {
    pub(super) key: Bytes,
    pub(super) expires_at_ms: Option<u64>,
}

/// A collection that is being read. Without an owner its elements are dropped.
pub(super) struct Gather<'a, 'b> {
    owner: Option<Owner>,
    kind: Kind,
    take: &'a mut Take<'b>,
    flat: Vec<Bytes>,
    bytes: usize,
    number: u64,
    too_long: u64,
    /// Of the fields in `flat`.
    expiries: Vec<(Bytes, u64)>,
    groups: Vec<Group>,
}

impl<'a, 'b> Gather<'a, 'b> {
    pub(super) fn new(owner: Option<Owner>, kind: Kind, take: &'a mut Take<'b>) -> Gather<'a, 'b> {
        Gather {
            owner,
            kind,
            take,
            flat: Vec::new(),
            bytes: 0,
            number: 0,
            too_long: 0,
            expiries: Vec::new(),
            groups: Vec::new(),
        }
    }

    fn pass_on(&mut self) -> Result<(), Failure> {
        let Some(owner) = &self.owner else { return Ok(()) };
        if self.flat.is_empty() {
            return Ok(());
        }
        self.bytes = 0;
        let Owner { key, expires_at_ms } = owner.clone();
        let Some(content) = Content::of_flat(self.kind, std::mem::take(&mut self.flat)) else {
            let why = "one of its scores is no number, so the rest of it was left out";
            self.owner = None;
            return (self.take)(Found::Left(Remark::of_key(Exit::Refused, None, &key, why)));
        };
        let expiries = Content::Expiries(std::mem::take(&mut self.expiries));
        for content in [content, expiries].into_iter().filter(|content| content.len() > 0) {
            self.number += 1;
            (self.take)(Found::Part(Part {
                key: key.clone(),
                number: self.number,
                expires_at_ms,
                content,
                line: None,
            }))?;
        }
        Ok(())
    }

    /// Passes on what is left, with remarks on what was left out.
    pub(super) fn end(mut self) -> Result<(), Failure> {
        self.pass_on()?;
        let Some(Owner { key, expires_at_ms }) = &self.owner else { return Ok(()) };
        if !self.groups.is_empty() {
            let (number, expires_at_ms) = (self.number + 1, *expires_at_ms);
            let content = Content::Groups(self.groups);
            let part = Part { key: key.clone(), number, expires_at_ms, content, line: None };
            (self.take)(Found::Part(part))?;
        }
        if self.too_long > 0 {
            (self.take)(Found::Left(Remark::too_long(None, key, self.too_long)))?;
        }

        Ok(())
    }
}

impl Elements for Gather<'_, '_> {
    type Error = Failure;

    fn add(&mut self, first: Text, second: Option<Text>) -> Result<(), Failure> {
        if self.owner.is_none() {
            return Ok(());
        }
        let texts = [Some(first), second];
        let whole = texts.iter().flatten().all(|text| match text {
            Text::Whole(bytes) => bytes.len() <= MAX_VALUE_BYTES,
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
        if self.bytes >= PART_BYTES || self.flat.len() >= PART_WORDS { self.pass_on() } else { Ok(()) }
    }

    fn add_entry(&mut self, id: Bytes, pieces: Vec<Bytes>) -> Result<(), Failure> {
        if self.owner.is_none() {
            return Ok(());
        }
        if pieces.iter().map(|piece| piece.len() + 4).sum::<usize>() > MAX_VALUE_BYTES {
            self.too_long += 1;
            return Ok(());
        }
        self.bytes += pieces.iter().map(Bytes::len).sum::<usize>();
        self.flat.extend([id, Bytes::from(pieces.len().to_string())]);
        self.flat.extend(pieces);
        if self.bytes >= PART_BYTES || self.flat.len() >= PART_WORDS { self.pass_on() } else { Ok(()) }
    }

    fn end_entries(&mut self, _: rdb::Counters) {}

    fn add_group(&mut self, group: rdb::Group) {
        if self.owner.is_some() {
            self.groups.push((group.name, groups::flat(group.last, group.read, group.consumers)));
        }
    }

    fn has_pairs(&self) -> bool {
        self.kind.has_pairs()
    }

    fn leave_packed(&mut self, bytes: u64) -> Result<(), Failure> {
        let Some(Owner { key, .. }) = &self.owner else { return Ok(()) };
        let why = format!(
            "elements left out that are packed into {bytes} bytes, and {MAX_IMPORT_PACKED_BYTES} is the most; import it from the running server, with --from-redis"
        );
        (self.take)(Found::Left(Remark::of_key(Exit::Refused, None, key, &why)))
    }

    fn expiry(&mut self, field: Bytes, at_ms: u64) {
        if self.owner.is_some() {
            self.expiries.push((field, at_ms.min(MAX_FIELD_EXPIRY_MS)));
        }
    }
}
