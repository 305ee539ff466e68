//! The elements of a value of any type that has them: fields, members, or the top-level members of
//! a document.

use bytes::Bytes;
use datatypes::json;
use proto::ops::{HashWrite, JsonChange, JsonEdit, JsonWrite, Presence, SetWrite, SortedSetWrite, Write};
use proto::values::json::Path;
use std::collections::BTreeMap;
use storage::state::{Item, Value};

/// The elements of a value that may be absent.
pub(super) struct Contents<'a> {
    value: Option<&'a Value>,
    /// Those of a document whose root is an object. Its text would have to be searched for each.
    members: Option<BTreeMap<&'a [u8], &'a [u8]>>,
}

impl<'a> Contents<'a> {
    pub(super) fn of(item: Option<&'a Item>) -> Contents<'a> {
        let value = item.map(|item| &item.value);
        let members = entries(value).map(Iterator::collect);
        Contents { value, members }
    }

    pub(super) fn exists(&self) -> bool {
        self.value.is_some()
    }

    pub(super) fn len(&self) -> usize {
        match self.value {
            Some(value @ (Value::Hash(_) | Value::Set(_) | Value::SortedSet(_))) => value.elements(),
            _ => self.members.as_ref().map_or(0, BTreeMap::len),
        }
    }

    pub(super) fn names(&self) -> Vec<Bytes> {
        match self.value {
            Some(Value::Hash(hash)) => hash.iter().map(|field| field.name.to_bytes()).collect(),
            Some(Value::Set(set)) => set.iter().map(|member| member.to_bytes()).collect(),
            Some(Value::SortedSet(sorted)) => sorted.iter().map(|member| member.name.to_bytes()).collect(),
            _ => self.members.iter().flatten().map(|(name, _)| Bytes::copy_from_slice(name)).collect(),
        }
    }

    pub(super) fn has(&self, name: &[u8]) -> bool {
        match self.value {
            Some(Value::Hash(hash)) => hash.contains(name),
            Some(Value::Set(set)) => set.contains(name),
            Some(Value::SortedSet(sorted)) => sorted.score(name).is_some(),
            _ => self.members.as_ref().is_some_and(|members| members.contains_key(name)),
        }
    }

    /// Whether an element is the same in both values, or absent from both.
    pub(super) fn agrees_with(&self, other: &Contents<'_>, name: &[u8]) -> bool {
        match (self.value, other.value) {
            (Some(Value::Hash(own)), Some(Value::Hash(other))) => {
                own.get(name) == other.get(name) && own.expiry_ms(name) == other.expiry_ms(name)
            }
            (Some(Value::SortedSet(own)), Some(Value::SortedSet(other))) => {
                own.score(name) == other.score(name)
            }
            (Some(Value::Set(own)), Some(Value::Set(other))) => own.contains(name) == other.contains(name),
            _ if let (Some(own), Some(other)) = (&self.members, &other.members) => {
                own.get(name) == other.get(name)
            }
            _ => !self.has(name) && !other.has(name),
        }
    }

    /// Whether elements of this value could be in another one.
    pub(super) fn fits_in(&self, other: &Contents<'_>) -> bool {
        let kind = |it: &Contents<'_>| it.value.map(|value| (value.type_name(), it.members.is_some()));
        !other.exists() || kind(self) == kind(other)
    }

    pub(super) fn is_document(&self) -> bool {
        matches!(self.value, Some(Value::Document(_)))
    }

    /// The command that removes the elements of this collection, except for some.
    pub(super) fn removal(&self, key: &Bytes, is_kept: impl Fn(&[u8]) -> bool) -> Write {
        let key = key.clone();
        let names = self.names().into_iter().filter(|name| !is_kept(name)).collect();
        match self.value {
            Some(Value::Hash(_)) => Write::Hash(HashWrite::Delete { key, fields: names }),
            Some(Value::Set(_)) => Write::Set(SetWrite::Remove { key, members: names }),
            _ => Write::SortedSet(SortedSetWrite::Remove { key, members: names }),
        }
    }

    /// The command that stores this document, with some members as they are in another.
    pub(super) fn merged(&self, key: &Bytes, other: &Contents<'_>, is_kept: impl Fn(&[u8]) -> bool) -> Write {
        let of_other = |name| other.members.as_ref()?.get(name).copied();
        let own = entries(self.value).into_iter().flatten();
        let own =
            own.filter_map(|(name, value)| Some((name, if is_kept(name) { of_other(name)? } else { value })));
        let more =
            entries(other.value).into_iter().flatten().filter(|(name, _)| is_kept(name) && !self.has(name));
        let change = JsonChange::Set(json::object_of(own.chain(more)), Presence::Any);
        let edit = JsonEdit { path: Path::LEGACY_ROOT, change, needs_match: true, is_resp3: false };
        Write::Json(JsonWrite::Edit { key: key.clone(), edit: Box::new(edit) })
    }

    /// The command that makes a member what it is in this document. `None` if no path can name it.
    pub(super) fn member_edit(&self, key: &Bytes, name: &Bytes) -> Option<Write> {
        let text = [b"$[\"", &name[..], b"\"]"].concat().into();
        let path = Path::parse(&text).ok().filter(|path| path.member() == Some(name))?;
        let change = match self.members.as_ref().and_then(|members| members.get(&name[..])) {
            Some(value) => JsonChange::Set(Bytes::copy_from_slice(value), Presence::Any),
            None => JsonChange::Delete,
        };
        let edit = JsonEdit { path, change, needs_match: false, is_resp3: false };
        Some(Write::Json(JsonWrite::Edit { key: key.clone(), edit: Box::new(edit) }))
    }

    /// Whether this is a document whose root is an object.
    pub(super) fn has_members(&self) -> bool {
        self.members.is_some()
    }
}

fn entries(value: Option<&Value>) -> Option<impl Iterator<Item = (&[u8], &[u8])>> {
    let Some(Value::Document(document)) = value else { return None };
    json::entries(document.view())
}
