//! Values in the form in which the oracle compares them, and puts parts back.

use bytes::Bytes;
use std::collections::BTreeMap;
use std::fmt;
use storage::state::{Item, Value};

/// The elements of a value, each with its content as text.
pub(crate) type Elements = BTreeMap<Bytes, String>;

/// A key's value and expiry.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Picture {
    /// Its type. A document whose root is an object has one of its own.
    pub(crate) kind: &'static str,
    pub(crate) elements: Elements,
    /// The content of a value without elements.
    pub(crate) whole: Option<String>,
    pub(crate) deadline: Option<u64>,
}

impl Picture {
    pub(crate) fn of(item: &Item) -> Picture {
        let text = |bytes: &[u8]| {
            String::from_utf8(bytes.to_vec()).unwrap_or_else(|_| bytes.escape_ascii().to_string())
        };
        let mut picture = Picture {
            kind: item.value.type_name(),
            elements: Elements::new(),
            whole: None,
            deadline: item.expires_at_ms(),
        };
        match &item.value {
            Value::Hash(hash) => {
                let expiry =
                    |name: Bytes| hash.expiry_ms(&name).map(|ms| format!(" until {ms}")).unwrap_or_default();
                for field in hash.iter() {
                    let name = field.name.to_bytes();
                    let content = text(field.value.as_slice()) + &expiry(name.clone());
                    picture.elements.insert(name, content);
                }
            }
            Value::Set(set) => {
                picture.elements = set.iter().map(|it| (it.to_bytes(), String::new())).collect()
            }
            Value::SortedSet(sorted) => {
                picture.elements =
                    sorted.iter().map(|it| (it.name.to_bytes(), it.score.to_string())).collect()
            }
            Value::Document(document) => match members(document.view().text()) {
                Some(members) => {
                    picture.kind = "object";
                    picture.elements = members;
                }
                None => picture.whole = Some(text(document.view().text())),
            },
            Value::String(content) => {
                picture.whole = Some(text(&content.view().slice(0..content.view().len())))
            }
            Value::List(list) => {
                picture.whole = Some(list.iter().map(|it| text(it.as_slice())).collect::<Vec<_>>().join(" "))
            }
            Value::Stream(stream) => picture.whole = Some(format!("{} entries", stream.len())),
        }
        picture
    }

    /// Whether the value exists at this time.
    pub(crate) fn lives_at(&self, now_ms: u64) -> bool {
        self.deadline.is_none_or(|deadline| deadline > now_ms)
    }
}

impl fmt::Debug for Picture {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.whole {
            Some(whole) => write!(f, "{} {whole:.200}", self.kind)?,
            None => write!(f, "{} {:?}", self.kind, self.elements)?,
        }
        self.deadline.iter().try_for_each(|deadline| write!(f, " until {deadline}"))
    }
}

/// The content of an element of a value that may be absent.
pub(crate) fn element<'a>(value: &'a Option<Picture>, name: &[u8]) -> Option<&'a String> {
    value.as_ref()?.elements.get(name)
}

/// The names of those elements.
pub(crate) fn names(value: &Option<Picture>) -> impl Iterator<Item = &Bytes> {
    value.iter().flat_map(|value| value.elements.keys())
}

/// The members of a JSON object. Their names are spelled as in a document, with escapes.
pub(super) fn members(text: &[u8]) -> Option<Elements> {
    let serde_json::Value::Object(members) = serde_json::from_slice(text).ok()? else { return None };
    let spelled = |name: String| {
        let quoted = Bytes::from(serde_json::Value::String(name).to_string());
        quoted.slice(1..quoted.len() - 1)
    };
    Some(members.into_iter().map(|(name, value)| (spelled(name), value.to_string())).collect())
}
