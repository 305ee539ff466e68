//! A view of a value, however its slot stores it.
//!
//! A page has the bytes of a short string, document or collection (`item_pages`), so there may be
//! no [`Value`] to borrow. A string or document is read in place. A collection is copied out of its
//! page, which takes at most two allocations of a few hundred bytes.

use super::document::{Document, DocumentRef};
use super::hash::Hash;
use super::list::List;
use super::packed::{Names, Packed};
use super::pairs::Pairs;
use super::set::Set;
use super::sorted_set::SortedSet;
use super::text::TextRef;
use super::value::{Collection, Value};
use super::weight;
use std::borrow::Cow;
use std::fmt;

/// What the bytes of a value in a page are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Inline {
    Text,
    EditedText,
    Set,
    Hash,
    OrderedHash,
    SortedSet,
    List,
    Document,
}

impl Inline {
    /// The inverse of a cast to `u8`.
    #[inline]
    pub(super) fn from_bits(bits: u8) -> Inline {
        match bits {
            0 => Inline::Text,
            1 => Inline::EditedText,
            2 => Inline::Set,
            3 => Inline::Hash,
            4 => Inline::OrderedHash,
            5 => Inline::SortedSet,
            6 => Inline::List,
            _ => Inline::Document,
        }
    }
}

/// A view of a value.
#[derive(Clone, Copy)]
pub struct ValueRef<'a>(pub(super) Form<'a>);

#[derive(Clone, Copy)]
pub(super) enum Form<'a> {
    Inline { form: Inline, bytes: &'a [u8], names: Option<&'a Names> },
    Whole(&'a Value),
}

impl<'a> From<&'a Value> for ValueRef<'a> {
    fn from(value: &'a Value) -> ValueRef<'a> {
        ValueRef(Form::Whole(value))
    }
}

impl<'a> ValueRef<'a> {
    /// A plain string.
    #[inline]
    pub(super) fn string(bytes: &'a [u8]) -> ValueRef<'a> {
        ValueRef(Form::Inline { form: Inline::Text, bytes, names: None })
    }

    /// The value, which is copied if a page has its bytes.
    pub fn open(self) -> Cow<'a, Value> {
        let (form, bytes, names) = match self.0 {
            Form::Whole(value) => return Cow::Borrowed(value),
            Form::Inline { form, bytes, names } => (form, bytes, names.cloned()),
        };
        Cow::Owned(match form {
            Inline::Text => Value::string(bytes),
            Inline::EditedText => Value::String(super::Text::edited(bytes)),
            Inline::Set => Value::Set(Set(Pairs::Packed(Packed::from_bytes(bytes, None, false)))),
            Inline::Hash | Inline::OrderedHash => {
                Value::Hash(Hash::of_packed(Packed::from_bytes(bytes, names, form == Inline::OrderedHash)))
            }
            Inline::SortedSet => {
                Value::SortedSet(SortedSet::of_packed(Packed::from_bytes(bytes, None, false)))
            }
            Inline::List => List::of_cells(bytes).into_value(),
            Inline::Document => Value::Document(Document::new(bytes.to_vec())),
        })
    }

    /// The value, independent of its slot. A large one is shared.
    pub fn to_value(self) -> Value {
        self.open().into_owned()
    }

    /// The value, unless a page has its bytes. Large values, streams and hashes with
    /// expiring fields are never in a page.
    #[inline]
    pub fn outside_page(self) -> Option<&'a Value> {
        if let Form::Whole(value) = self.0 { Some(value) } else { None }
    }

    /// The content, if it is a string.
    #[inline]
    pub fn text(self) -> Option<TextRef<'a>> {
        match self.0 {
            Form::Inline { form: form @ (Inline::Text | Inline::EditedText), bytes, .. } => {
                Some(TextRef::plain(bytes, form == Inline::EditedText))
            }
            Form::Whole(Value::String(text)) => Some(text.view()),
            Form::Inline { .. } | Form::Whole(_) => None,
        }
    }

    /// The content, if it is a document.
    #[inline]
    pub fn document(self) -> Option<DocumentRef<'a>> {
        match self.0 {
            Form::Inline { form: Inline::Document, bytes, .. } => {
                Some(DocumentRef(TextRef::plain(bytes, false)))
            }
            Form::Whole(Value::Document(document)) => Some(document.view()),
            Form::Inline { .. } | Form::Whole(_) => None,
        }
    }

    /// Whether it is a string.
    #[inline]
    pub fn is_string(self) -> bool {
        self.text().is_some()
    }

    /// The collection, if the value has this type.
    pub fn collection<C: Collection>(self) -> Option<Cow<'a, C>> {
        match self.open() {
            Cow::Borrowed(value) => C::of(value).map(Cow::Borrowed),
            Cow::Owned(mut value) => C::of_mut(&mut value).map(|it| Cow::Owned(std::mem::take(it))),
        }
    }

    /// The name of the type, as TYPE returns it.
    pub fn type_name(self) -> &'static str {
        match self.0 {
            Form::Whole(value) => value.type_name(),
            Form::Inline { form: Inline::Text | Inline::EditedText, .. } => "string",
            Form::Inline { form: Inline::Set, .. } => "set",
            Form::Inline { form: Inline::Hash | Inline::OrderedHash, .. } => "hash",
            Form::Inline { form: Inline::SortedSet, .. } => "zset",
            Form::Inline { form: Inline::List, .. } => "list",
            Form::Inline { form: Inline::Document, .. } => proto::values::json::TYPE_NAME,
        }
    }

    /// The number of elements of a collection. A string or document has none.
    pub fn elements(self) -> usize {
        if self.is_string() { 0 } else { self.open().elements() }
    }

    /// What the value adds to the weight of its key.
    #[inline]
    pub(super) fn weight(self) -> u64 {
        match self.0 {
            Form::Whole(value) => value.weight(),
            Form::Inline { form: Inline::Text | Inline::EditedText | Inline::Document, bytes, .. } => {
                weight::of_content(bytes.len())
            }
            Form::Inline { .. } => self.open().weight(),
        }
    }

    /// The bytes that a page would have, and the shared names to which they refer; `None` if the
    /// value is not one byte string.
    #[inline]
    pub(super) fn inline(self) -> Option<(Inline, &'a [u8], Option<&'a Names>)> {
        match self.0 {
            Form::Inline { form, bytes, names } => Some((form, bytes, names)),
            Form::Whole(Value::String(text)) => {
                let form = if text.view().is_edited() { Inline::EditedText } else { Inline::Text };
                Some((form, text.plain()?.as_slice(), None))
            }
            Form::Whole(Value::Set(set)) => Some((Inline::Set, set.0.packed()?.as_bytes()?, None)),
            Form::Whole(Value::Hash(hash)) => {
                let packed = hash.fields().packed()?;
                if hash.has_expiries() {
                    return None;
                }
                let form = if hash.is_ordered() { Inline::OrderedHash } else { Inline::Hash };
                Some((form, packed.as_bytes()?, packed.shared_names()))
            }
            Form::Whole(Value::SortedSet(sorted)) => {
                Some((Inline::SortedSet, sorted.packed()?.as_bytes()?, None))
            }
            Form::Whole(Value::List(list)) => Some((Inline::List, list.few_cells()?, None)),
            Form::Whole(Value::Document(document)) => Some((Inline::Document, document.short_text()?, None)),
            Form::Whole(Value::Stream(_)) => None,
        }
    }

    /// The size of [`ValueRef::inline`] if the value had its own names.
    #[inline]
    pub(super) fn unshared_bytes(self) -> Option<usize> {
        self.inline().map(|(_, bytes, names)| bytes.len() + names.map_or(0, super::packed::own_bytes_of))
    }

    /// The names that a hash shares with others.
    #[inline]
    pub(super) fn shared_names(self) -> Option<&'a Names> {
        match self.0 {
            Form::Inline { names, .. } => names,
            Form::Whole(Value::Hash(hash)) => hash.fields().packed()?.shared_names(),
            Form::Whole(_) => None,
        }
    }
}

impl PartialEq for ValueRef<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.open() == other.open()
    }
}

impl Eq for ValueRef<'_> {}

impl fmt::Debug for ValueRef<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.open().fmt(f)
    }
}
