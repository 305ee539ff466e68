//! The items of one slot, as records in pages (`page_tree`). They are ordered by (position, key),
//! where a position is a 48-bit hash of the key.
//!
//! ```text
//! | length u8 | key | flags u8 | version u64 | (expiry u64) | (past) | (names u8) | (value) |
//! ```
//!
//! A record has the bytes of a short string, document or packed collection, and holds any other
//! value outside of its page. A long key is held too. Its record has the length 255, and the
//! position in place of the key. The flags name the form of the value and the optional fields.
//! `names` is the index of a hash's shared names in the slot's table.
//!
//! Invariant: each entry of the table counts the records that refer to it.

use super::allocation;
use super::blob::Blob;
use super::compaction::{Effort, Place};
use super::item::ItemRef;
use super::packed::Names;
use super::page::{INDEX_BYTES, NewRecord, Record};
use super::page_nodes::{Order, Spot};
use super::page_tree::{PageTree, Pages};
use super::past::Past;
use super::slot::position_of;
use super::value::Value;
use super::value_ref::{Form, Inline, ValueRef};
use proto::hlc::Timestamp;

/// The longest key in a page.
const MAX_KEY_BYTES: usize = 200;
const LONG_KEY: u8 = u8::MAX;
/// The most bytes of a value in a page.
const MAX_VALUE_BYTES: usize = 256;
/// A record without its key and value, if it has no expiry and was born with its version.
const RECORD_BYTES: usize = INDEX_BYTES + 1 + 1 + 8;
/// Everything between the key and the value.
const MAX_HEAD_BYTES: usize = 1 + 8 + 8 + 8 + 1;

/// The bits of the flags that hold an `Inline`.
const FORM: u8 = 0b111;
const HAS_NAMES: u8 = 1 << 3;
const EXPIRES: u8 = 1 << 4;
/// The bits that tell how the past is stored. If they are zero, there is none.
const PAST: u8 = 3 << 5;
const BORN_AT_VERSION: u8 = 1 << 5;
/// The milliseconds between the birth and the version follow, as a u32.
const BORN_EARLIER: u8 = 2 << 5;
const WHOLE_PAST: u8 = 3 << 5;

/// What a record holds outside of its page.
#[derive(Clone, Debug)]
pub(super) enum Held {
    Value(Value),
    WithKey(Box<(Blob, Value)>),
}

impl Held {
    fn value(&self) -> &Value {
        match self {
            Held::Value(value) => value,
            Held::WithKey(both) => &both.1,
        }
    }

    fn value_mut(&mut self) -> &mut Value {
        match self {
            Held::Value(value) => value,
            Held::WithKey(both) => &mut both.1,
        }
    }

    pub(super) fn into_value(self) -> Value {
        match self {
            Held::Value(value) => value,
            Held::WithKey(both) => both.1,
        }
    }
}

#[derive(Clone, Debug)]
struct ByKey;

impl Order for ByKey {
    type Held = Held;

    #[inline]
    fn rank(record: Record<'_, Held>) -> u64 {
        match record.bytes.split_first() {
            Some((&LONG_KEY, mut rest)) => take::<8>(&mut rest),
            _ => position_of(split(record).0),
        }
    }
}

#[inline(always)]
fn take<const BYTES: usize>(input: &mut &[u8]) -> u64 {
    let (taken, rest) = input.split_first_chunk::<BYTES>().expect("a record has the fields of its flags");
    let mut number = [0; 8];
    number[..BYTES].copy_from_slice(taken);
    *input = rest;
    u64::from_le_bytes(number)
}

/// The key of a record, and the bytes after it.
#[inline(always)]
fn split(record: Record<'_, Held>) -> (&[u8], &[u8]) {
    match record.held {
        Some(Held::WithKey(both)) => (both.0.as_slice(), &record.bytes[1 + 8..]),
        Some(Held::Value(_)) | None => record.bytes[1..].split_at(usize::from(record.bytes[0])),
    }
}

/// The fields between the key and the value, and their size.
#[inline(always)]
fn head_of(item: ItemRef<'_>, form: Inline, names: Option<u8>) -> ([u8; MAX_HEAD_BYTES], usize) {
    let mut head = [0; MAX_HEAD_BYTES];
    let mut end = 1;
    let mut flags = form as u8;
    let mut put = |flag: u8, bytes: &[u8]| {
        head[end..end + bytes.len()].copy_from_slice(bytes);
        flags |= flag;
        end += bytes.len();
    };
    put(0, &item.version.0.to_le_bytes());
    if let Some(at_ms) = item.expires_at_ms() {
        put(EXPIRES, &at_ms.to_le_bytes());
    }
    let born_ms = Some(item.past.born_ms()).filter(|ms| item.past == Past::born_at(*ms));
    match born_ms.map(|ms| (ms, u32::try_from(item.version.wall_ms().wrapping_sub(ms)))) {
        Some((0, _)) => {}
        Some((_, Ok(0))) => put(BORN_AT_VERSION, &[]),
        Some((_, Ok(age_ms))) => put(BORN_EARLIER, &age_ms.to_le_bytes()),
        Some((_, Err(_))) | None => put(WHOLE_PAST, &item.past.to_bits().to_le_bytes()),
    }
    if let Some(index) = names {
        put(HAS_NAMES, &[index]);
    }
    head[0] = flags;
    (head, end)
}

/// The lists of field names to which the records of a slot refer, with the number of references.
#[derive(Clone, Default)]
struct NameTable(Vec<Option<(Names, u32)>>);

impl NameTable {
    /// Adds a reference, and returns the index of the list; `None` if the table is full.
    fn refer_to(&mut self, names: &Names) -> Option<u8> {
        let is_same =
            |entry: &Option<(Names, u32)>| entry.as_ref().is_some_and(|it| it.0.as_ptr() == names.as_ptr());
        let known = self.0.iter().position(is_same).or_else(|| self.0.iter().position(Option::is_none));
        let index = u8::try_from(known.unwrap_or(self.0.len())).ok()?;
        if known.is_none() {
            self.0.reserve_exact(1);
            self.0.push(None);
        }
        self.0[usize::from(index)].get_or_insert_with(|| (names.clone(), 0)).1 += 1;
        Some(index)
    }

    fn release(&mut self, index: u8) {
        let entry = &mut self.0[usize::from(index)];
        entry.take_if(|(_, references)| {
            *references -= 1;
            *references == 0
        });
        while self.0.pop_if(|last| last.is_none()).is_some() {}
    }

    fn get(&self, index: u8) -> Option<&Names> {
        self.0[usize::from(index)].as_ref().map(|(names, _)| names)
    }
}

/// A stored item, until the pages change.
#[derive(Clone, Copy, Debug)]
pub(super) struct Handle {
    spot: Spot,
    names: Option<u8>,
    is_held: bool,
}

/// The items of one slot, as records in pages, ordered by position and key.
#[derive(Clone, Default)]
pub(super) struct ItemPages {
    tree: PageTree<ByKey>,
    names: NameTable,
}

impl std::fmt::Debug for ItemPages {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

/// The memory that a key and its item occupy, apart from the expiry.
#[inline]
pub(super) fn allocated_bytes(key: &[u8], value: ValueRef<'_>) -> u64 {
    let held = || size_of::<Held>() as u64 + value.open().allocated_bytes();
    if key.len() > MAX_KEY_BYTES {
        let boxed = size_of::<(Blob, Value)>() as u64 + Blob::allocated_bytes_for(key.len());
        return allocation::in_pages(RECORD_BYTES + 8) + boxed + held();
    }
    match value.unshared_bytes().filter(|bytes| *bytes <= MAX_VALUE_BYTES) {
        Some(bytes) => allocation::in_pages(RECORD_BYTES + key.len() + bytes),
        None => allocation::in_pages(RECORD_BYTES + key.len()) + held(),
    }
}

/// The memory that an item occupies, without the field names that it shares with others.
pub(super) fn own_bytes(key: &[u8], value: ValueRef<'_>) -> u64 {
    let names = match value.shared_names() {
        Some(names) if key.len() <= MAX_KEY_BYTES => names,
        _ => return allocated_bytes(key, value),
    };
    match value.inline() {
        Some((_, bytes, _)) if bytes.len() <= MAX_VALUE_BYTES => {
            allocation::in_pages(RECORD_BYTES + key.len() + bytes.len() + size_of::<Held>())
        }
        _ => allocated_bytes(key, value) - super::packed::own_bytes_of(names) as u64,
    }
}

impl ItemPages {
    #[inline]
    pub(super) fn len(&self) -> usize {
        self.tree.len()
    }

    /// The key and the item of a record, and the index of its names.
    #[inline(always)]
    fn open<'a>(&'a self, record: Record<'a, Held>) -> (&'a [u8], ItemRef<'a>, Option<u8>) {
        let (key, mut rest) = split(record);
        let flags = take::<1>(&mut rest) as u8;
        let version = Timestamp(take::<8>(&mut rest));
        let expires_at_ms = (flags & EXPIRES != 0).then(|| take::<8>(&mut rest));
        let past = match flags & PAST {
            BORN_AT_VERSION => Past::born_at(version.wall_ms()),
            BORN_EARLIER => Past::born_at(version.wall_ms() - take::<4>(&mut rest)),
            WHOLE_PAST => Past::from_bits(take::<8>(&mut rest)),
            _ => Past::NONE,
        };
        let index = (flags & HAS_NAMES != 0).then(|| take::<1>(&mut rest) as u8);
        let value = ValueRef(match record.held {
            Some(held) => Form::Whole(held.value()),
            None => {
                let names = index.and_then(|index| self.names.get(index));
                Form::Inline { form: Inline::from_bits(flags & FORM), bytes: rest, names }
            }
        });
        (key, ItemRef::new(value, version, expires_at_ms, past), index)
    }

    /// The item of a key.
    #[inline]
    pub(super) fn find(&self, position: u64, key: &[u8]) -> Option<(Handle, ItemRef<'_>)> {
        let (spot, record) = self.tree.find(position, position as u8, |record| split(record).0.cmp(key))?;
        let (_, item, names) = self.open(record);
        Some((Handle { spot, names, is_held: record.held.is_some() }, item))
    }

    /// Stores an item. `old` is the key's present item, if it has one.
    #[inline]
    pub(super) fn store(&mut self, position: u64, key: &[u8], old: Option<Handle>, item: ItemRef<'_>) {
        let is_short = key.len() <= MAX_KEY_BYTES;
        let inline = item.value.inline().filter(|(_, bytes, _)| is_short && bytes.len() <= MAX_VALUE_BYTES);
        let inline = inline.and_then(|(form, bytes, names)| match names {
            Some(names) => Some((form, bytes, Some(self.names.refer_to(names)?))),
            None => Some((form, bytes, None)),
        });
        let held = inline.is_none().then(|| match item.value.to_value() {
            value if is_short => Held::Value(value),
            value => Held::WithKey(Box::new((Blob::from(key), value))),
        });
        let (form, bytes, names) = inline.unwrap_or((Inline::Text, &[], None));
        let (head, head_bytes) = head_of(item, form, names);
        let long_key = position.to_le_bytes();
        let (length, name) = if is_short { (key.len() as u8, key) } else { (LONG_KEY, &long_key[..]) };
        let new =
            NewRecord { tag: position as u8, parts: &[&[length], name, &head[..head_bytes], bytes], held };
        let Some(old) = old else {
            let (spot, _) = self.tree.place(position, |record| split(record).0.cmp(key));
            return self.tree.insert(spot, new);
        };
        self.tree.replace(old.spot, new);
        if let Some(index) = old.names {
            self.names.release(index);
        }
    }

    /// Drops the pages' reference to a value, so that an edit of the item need not copy it. The
    /// item must be stored again.
    pub(super) fn let_go(&mut self, handle: Handle) {
        if handle.is_held
            && let Some(held) = self.tree.held_mut(handle.spot)
        {
            *held.value_mut() = Value::string(&[]);
        }
    }

    pub(super) fn remove(&mut self, handle: Handle) {
        self.tree.remove(handle.spot);
        if let Some(index) = handle.names {
            self.names.release(index);
        }
    }

    /// The number of items before a position.
    pub(super) fn count_below(&self, position: u64) -> usize {
        self.tree.count_below(position)
    }

    /// The keys and items from an index on.
    pub(super) fn iter_from(&self, index: usize) -> impl Iterator<Item = (&[u8], ItemRef<'_>)> {
        self.tree.range(index..usize::MAX).map(|record| {
            let (key, item, _) = self.open(record);
            (key, item)
        })
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&[u8], ItemRef<'_>)> {
        self.iter_from(0)
    }

    /// Starts to load the root (`prefetch`).
    #[inline(always)]
    pub(super) fn hint_root(&self) {
        self.tree.hint();
    }

    /// Loads the nodes on the way to a position, and starts to load its page (`prefetch`).
    #[inline]
    pub(super) fn hint_page(&self, position: u64) {
        if let Some(page) = self.tree.page_near(position) {
            page.hint();
        }
    }

    /// The record that is probably at this position (`prefetch`).
    #[inline]
    pub(super) fn bytes_near(&self, position: u64) -> &[u8] {
        let record = self
            .tree
            .page_near(position)
            .and_then(|page| Some(page.record(page.next_with(position as u8, 0)?)));
        record.map_or(&[], |record| record.bytes)
    }

    /// Moves pages and values to new allocations, from a place on. Returns where to continue.
    pub(super) fn relocate(&mut self, mut place: Place, effort: &mut Effort) -> Option<Place> {
        while effort.remains() {
            effort.spend_on_record();
            let held = self.tree.relocate(place.item, place.element == 0, effort);
            place = match held.and_then(|held| held.value_mut().relocate(place.element, effort)) {
                Some(element) => Place { element, ..place },
                None => Place { item: self.tree.next_to_relocate(place.item)?, element: 0, ..place },
            };
        }
        Some(place)
    }

    /// The pages, to be freed.
    pub(super) fn into_pages(self) -> Pages<Held> {
        self.tree.into_pages()
    }

    #[cfg(any(test, debug_assertions))]
    pub(super) fn check_invariants(&self) {
        self.tree.check_invariants();
        let mut references = vec![0; self.names.0.len()];
        for record in self.tree.range(0..usize::MAX) {
            let (key, _, names) = self.open(record);
            assert!(ByKey::rank(record) == position_of(key), "a key is stored at the wrong position");
            if let Some(index) = names {
                references[usize::from(index)] += 1;
            }
        }
        let counted =
            self.names.0.iter().map(|entry| entry.as_ref().map_or(0, |(_, references)| *references));
        assert!(counted.eq(references), "a slot has miscounted the references to its names");
    }
}
