//! Operations on JSON documents. `datatypes::json` executes them.
//!
//! Every value in them is in normal text (`crate::values::json`). At the weak levels, each
//! top-level member of a document acts like a field of a hash.

#![allow(missing_docs)] // the fields are the arguments of the commands that the variants name

use super::effects::WeakSemantics;
use super::scope::{ReadScope, WriteScope};
use super::strings::Presence;
use super::weight::all;
use super::{Read, Step, Write};
use crate::request::command::Command;
use crate::resp::Version;
use crate::values::json::Path;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// A write to documents.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum JsonWrite {
    /// A command that changes what a path selects.
    Edit { key: Bytes, edit: Box<JsonEdit> },
    /// JSON.MSET, with a path and a value for each key.
    MSet { keys: Vec<Bytes>, values: Vec<(Path, Bytes)> },
    /// The legacy form of a tentative write of the root, with the expiry that its origin saw.
    /// Like SET, it replaces a value of any type.
    Put { key: Bytes, value: Bytes, expires_at_ms: Option<u64> },
}

/// A change of all values that a path selects.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct JsonEdit {
    pub path: Path,
    pub change: JsonChange,
    /// Whether a path that selects nothing to change is an error. A tentative write needs that,
    /// because arbitration records only the writes that fail with one.
    pub needs_match: bool,
    /// Whether the reply has the form of RESP3.
    pub is_resp3: bool,
}

/// What happens to a selected value.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum JsonChange {
    /// JSON.SET.
    Set(Bytes, Presence),
    /// JSON.MERGE.
    Merge(Bytes),
    /// JSON.DEL and JSON.FORGET.
    Delete,
    /// JSON.CLEAR.
    Clear,
    /// JSON.TOGGLE.
    Toggle,
    /// JSON.NUMINCRBY.
    Increment(Bytes),
    /// JSON.NUMMULTBY.
    Multiply(Bytes),
    /// JSON.STRAPPEND.
    Concatenate(Bytes),
    /// JSON.ARRAPPEND.
    Append(Vec<Bytes>),
    /// JSON.ARRINSERT, before an index.
    Insert(i64, Vec<Bytes>),
    /// JSON.ARRPOP.
    Pop(i64),
    /// JSON.ARRTRIM, with the first and last index to keep.
    Trim(i64, i64),
}

impl JsonChange {
    /// Whether its command supports the weak levels with some paths and options.
    pub fn has_weak_forms(&self) -> bool {
        use JsonChange::{Append, Concatenate, Delete, Increment, Set};
        matches!(self, Set(..) | Delete | Increment(_) | Concatenate(_) | Append(_))
    }

    /// The values that it carries.
    pub fn values(&self) -> &[Bytes] {
        match self {
            JsonChange::Set(value, _)
            | JsonChange::Merge(value)
            | JsonChange::Increment(value)
            | JsonChange::Multiply(value)
            | JsonChange::Concatenate(value) => std::slice::from_ref(value),
            JsonChange::Append(values) | JsonChange::Insert(_, values) => values,
            JsonChange::Delete
            | JsonChange::Clear
            | JsonChange::Toggle
            | JsonChange::Pop(_)
            | JsonChange::Trim(..) => &[],
        }
    }
}

/// Whether normal text has only `0`, `""`, `[]` and objects of those.
fn is_empty_value(mut text: &[u8]) -> bool {
    loop {
        text = match text {
            [] => return true,
            [b'{' | b'}' | b',' | b'0', rest @ ..] | [b'[', b']', rest @ ..] => rest,
            [b'"', b'"', rest @ ..] if !rest.starts_with(b":") => rest,
            [b'"', rest @ ..] if let [b':', rest @ ..] = after_string(rest) => rest,
            _ => return false,
        };
    }
}

/// What follows the closing quote of a string.
fn after_string(mut text: &[u8]) -> &[u8] {
    loop {
        text = match text {
            [] => return text,
            [b'"', rest @ ..] => return rest,
            [b'\\', _, rest @ ..] | [_, rest @ ..] => rest,
        };
    }
}

impl JsonEdit {
    /// Whether it is `JSON.SET … NX` of the root or a top-level member, with an empty value. With
    /// any other value, `NX` could pass for a lock.
    pub fn is_empty_start(&self) -> bool {
        matches!(&self.change, JsonChange::Set(value, Presence::Absent) if is_empty_value(value))
            && (self.path.is_root() || self.path.member().is_some() && self.path.segments().len() == 1)
    }

    /// Only paths of names are supported, because an index may select another element by the time
    /// the write is resolved. Two assignments below one member would share its mark, so one would
    /// lose without a conflict.
    fn weak_semantics(&self) -> Option<WeakSemantics<'_>> {
        let segments = self.path.segments();
        if segments.iter().any(|segment| segment.name().is_none()) {
            return None;
        }
        match (&self.change, self.path.member()) {
            (JsonChange::Set(_, Presence::Any) | JsonChange::Delete, None) => Some(WeakSemantics::Assigns),
            (JsonChange::Set(_, Presence::Any) | JsonChange::Delete, Some(member)) if segments.len() == 1 => {
                Some(WeakSemantics::AssignsElements(vec![member]))
            }
            _ if self.is_empty_start() => Some(WeakSemantics::Starts),
            (JsonChange::Increment(_) | JsonChange::Concatenate(_) | JsonChange::Append(_), member) => {
                Some(member.map_or(WeakSemantics::Adds, WeakSemantics::AddsToElement))
            }
            _ => None,
        }
    }
}

impl JsonWrite {
    fn path_bytes(&self) -> usize {
        match self {
            JsonWrite::Edit { edit, .. } => edit.path.allocated_bytes(),
            JsonWrite::MSet { values, .. } => values.iter().map(|(path, _)| path.allocated_bytes()).sum(),
            JsonWrite::Put { .. } => 0,
        }
    }

    pub(super) fn scope(&self) -> WriteScope<'_> {
        match self {
            JsonWrite::Edit { key, .. } | JsonWrite::Put { key, .. } => WriteScope::Key(key),
            JsonWrite::MSet { keys, .. } => WriteScope::Each(keys),
        }
    }

    pub(super) fn payload_bytes(&self) -> usize {
        match self {
            JsonWrite::Edit { key, edit } => key.len() + edit.path.weight_bytes() + all(edit.change.values()),
            JsonWrite::MSet { keys, values } => {
                all(keys)
                    + values.iter().map(|(path, value)| path.weight_bytes() + value.len()).sum::<usize>()
            }
            JsonWrite::Put { key, value, .. } => key.len() + value.len(),
        }
    }

    pub(super) fn has_small_reply(&self) -> bool {
        match self {
            JsonWrite::Edit { edit, .. } => {
                edit.path.is_singular() && !matches!(edit.change, JsonChange::Pop(_))
            }
            JsonWrite::MSet { .. } | JsonWrite::Put { .. } => true,
        }
    }

    pub(super) fn weak_semantics(&self) -> Option<WeakSemantics<'_>> {
        match self {
            JsonWrite::Edit { edit, .. } => edit.weak_semantics(),
            JsonWrite::MSet { .. } => None,
            JsonWrite::Put { .. } => Some(WeakSemantics::Assigns),
        }
    }
}

/// A read of documents.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum JsonRead {
    /// JSON.GET, with at least one path.
    Get { key: Bytes, paths: Vec<Path>, format: Option<Box<JsonFormat>> },
    /// JSON.MGET.
    MGet { keys: Vec<Bytes>, path: Box<Path> },
    /// A command that returns something about each value that a path selects.
    Inspect { key: Bytes, path: Box<Path>, property: JsonProperty },
}

/// The white space in the reply of JSON.GET.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct JsonFormat {
    pub indent: Bytes,
    pub newline: Bytes,
    pub space: Bytes,
}

/// What a read returns about a value.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum JsonProperty {
    /// JSON.TYPE.
    Type { is_resp3: bool },
    /// JSON.STRLEN.
    StringLength,
    /// JSON.ARRLEN.
    ArrayLength,
    /// JSON.ARRINDEX. A `stop` of 0 is the end.
    Position { value: Bytes, start: i64, stop: i64 },
    /// JSON.OBJLEN.
    ObjectLength,
    /// JSON.OBJKEYS.
    Names,
    /// JSON.RESP.
    Resp,
    /// JSON.DEBUG MEMORY.
    Memory,
}

impl JsonRead {
    fn path_bytes(&self) -> usize {
        match self {
            JsonRead::Get { paths, .. } => paths.iter().map(Path::allocated_bytes).sum(),
            JsonRead::MGet { path, .. } | JsonRead::Inspect { path, .. } => path.allocated_bytes(),
        }
    }

    pub(super) fn scope(&self) -> ReadScope<'_> {
        match self {
            JsonRead::Get { key, .. } | JsonRead::Inspect { key, .. } => ReadScope::one(key),
            JsonRead::MGet { keys, .. } => ReadScope::Keys(keys),
        }
    }

    pub(super) fn payload_bytes(&self) -> usize {
        match self {
            JsonRead::Get { key, paths, format } => {
                let format =
                    format.as_ref().map_or(0, |it| it.indent.len() + it.newline.len() + it.space.len());
                key.len() + format + paths.iter().map(Path::weight_bytes).sum::<usize>()
            }
            JsonRead::MGet { keys, path } => all(keys) + path.weight_bytes(),
            JsonRead::Inspect { key, path, property } => {
                let value = if let JsonProperty::Position { value, .. } = property { value.len() } else { 0 };
                key.len() + path.weight_bytes() + value
            }
        }
    }

    pub(super) fn has_small_reply(&self) -> bool {
        matches!(self, JsonRead::Inspect { path, property, .. }
            if path.is_singular() && !matches!(property, JsonProperty::Names | JsonProperty::Resp))
    }
}

impl Command {
    /// The memory of the parsed JSON paths of a single command.
    pub fn path_bytes(&self) -> usize {
        let step = if let Command::Across(across) = self { Some(&across.step) } else { None };
        match (self, step) {
            (Command::Read { read: Read::Json(read), .. }, _) | (_, Some(Step::Read(Read::Json(read)))) => {
                read.path_bytes()
            }
            (Command::Write { write: Write::Json(write), .. }, _)
            | (_, Some(Step::Write(Write::Json(write)))) => write.path_bytes(),
            _ => 0,
        }
    }

    /// Requests the replies for a client of this protocol. Encoding a reply adapts it to either
    /// one, except for JSON.TYPE, JSON.NUMINCRBY and JSON.NUMMULTBY, which differ in content.
    #[inline]
    pub fn reply_in(&mut self, version: Version) {
        if let Command::Write { write: Write::Json(JsonWrite::Edit { edit, .. }), .. } = self {
            edit.is_resp3 = version == Version::Resp3;
        } else if let Command::Read { read: Read::Json(JsonRead::Inspect { property, .. }), .. } = self
            && let JsonProperty::Type { is_resp3 } = property
        {
            *is_resp3 = version == Version::Resp3;
        } else if let Command::Transaction { commands, .. } = self {
            for command in commands {
                command.reply_in(version);
            }
        }
    }
}

impl Step {
    /// The keys and the path of a JSON.MGET.
    pub fn as_json_mget(&self) -> Option<(&[Bytes], &Path)> {
        if let Step::Read(Read::Json(JsonRead::MGet { keys, path })) = self {
            Some((keys, path))
        } else {
            None
        }
    }
}
