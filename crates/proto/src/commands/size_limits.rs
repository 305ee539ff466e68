//! The limits on what a command may store, and their errors.
//!
//! Redis has none of these limits, so an application does not expect its command to fail by one.
//! Unlike an invalid option, such an error therefore aborts the command's transaction or script.

use super::long_arguments::TooLong;
use crate::limits::{
    MAX_JSON_DEPTH, MAX_KEY_BYTES, MAX_KEYS_PER_COMMAND, MAX_LARGE_VALUE_BYTES, MAX_PARSED_PATH_BYTES,
    MAX_PATTERN_BYTES, MAX_SCRIPT_EFFECT_BYTES, MAX_VALUE_BYTES,
};
use crate::ops::{HashWrite, ListWrite, SetWrite, SortedSetWrite, Write};
use crate::scaling::Limit;
use crate::values::database::TAG_BYTES;
use crate::values::json::JsonError;
use crate::values::reply::Reply;
use bytes::Bytes;

/// A limit that is checked before a command runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SizeLimit {
    /// The length of a key in database 0.
    Key,
    /// The length of a key in another database.
    TaggedKey,
    /// The number of keys in a command.
    Keys,
    /// The length of an element, member or field.
    Element,
    /// The length of the value of a field in a payload of RESTORE.
    FieldValue,
    /// The size of a stream entry.
    StreamEntry,
    /// The length of the name of a consumer or its group.
    ConsumerName,
    /// The length of a string in a payload of RESTORE.
    RestoredString,
    /// The size of any other value in such a payload.
    RestoredValue,
    /// The size of a function library.
    Library,
    /// The size of all libraries of a command.
    Libraries,
    /// The size of a JSON document.
    Document,
    /// The depth of a JSON document.
    DocumentDepth,
    /// The length of a path into a JSON document.
    JsonPath,
    /// The memory of all parsed paths of a command or transaction.
    ParsedPaths,
    /// The length of a glob pattern.
    Pattern,
}

impl SizeLimit {
    /// The reply to a command that exceeds it.
    #[cold]
    pub fn error(self) -> Reply {
        let text = match self {
            Self::Key => format!("ERR key is longer than {MAX_KEY_BYTES} bytes"),
            Self::TaggedKey => format!("ERR key is longer than {} bytes", MAX_KEY_BYTES - TAG_BYTES),
            Self::Keys => format!("ERR more than {MAX_KEYS_PER_COMMAND} keys in one command"),
            Self::Element => format!("ERR {}; the command was not executed", TooLong::Value(MAX_VALUE_BYTES)),
            Self::FieldValue => {
                format!("ERR {}; the command was not executed", TooLong::Value(MAX_LARGE_VALUE_BYTES))
            }
            Self::StreamEntry => {
                format!(
                    "ERR Elements are too large to be stored: an entry has at most {MAX_VALUE_BYTES} bytes"
                )
            }
            Self::ConsumerName => format!("ERR group or consumer name is longer than {MAX_KEY_BYTES} bytes"),
            Self::RestoredString => format!(
                "ERR the string is longer than {MAX_LARGE_VALUE_BYTES} bytes, the limit of RESTORE; copy it with `quartet import`"
            ),
            Self::RestoredValue => {
                "ERR the unpacked value is too large for RESTORE; copy it with `quartet import`".to_owned()
            }
            Self::Library => format!(
                "ERR the library is longer than {MAX_VALUE_BYTES} bytes with the name and flags of a function; split it into smaller ones"
            ),
            Self::Libraries => format!(
                "ERR the libraries take more than {MAX_SCRIPT_EFFECT_BYTES} bytes with one copy for each function; load fewer or smaller ones"
            ),
            // Replicas store the next two as the replies of edits, so their text must not change.
            Self::Document => format!(
                "ERR the document would be larger than {} MiB; nothing was changed: split it across several keys",
                MAX_VALUE_BYTES >> 20
            ),
            Self::DocumentDepth => {
                format!(
                    "ERR the document would be nested more than {MAX_JSON_DEPTH} levels deep; nothing was changed"
                )
            }
            Self::Pattern => format!("ERR pattern is longer than {MAX_PATTERN_BYTES} bytes"),
            Self::JsonPath => format!("ERR {}", JsonError::PathTooLong),
            Self::ParsedPaths => format!(
                "ERR the JSON paths take more than {} MiB of memory when they are parsed; send fewer or shorter ones at a time",
                MAX_PARSED_PATH_BYTES >> 20
            ),
        };
        let scaled = match self {
            Self::Key | Self::TaggedKey => Limit::Key,
            Self::Keys => Limit::Keys,
            Self::Element => Limit::Element,
            Self::StreamEntry => Limit::StreamEntry,
            Self::ConsumerName => Limit::ConsumerName,
            Self::RestoredValue => Limit::RestoredValue,
            Self::Document => Limit::Document,
            Self::DocumentDepth => Limit::DocumentDepth,
            Self::JsonPath => Limit::JsonPath,
            Self::ParsedPaths => Limit::ParsedPaths,
            Self::Pattern => Limit::Pattern,
            Self::FieldValue | Self::RestoredString | Self::Library | Self::Libraries => {
                return Reply::Abort(text);
            }
        };
        scaled.abort(text)
    }
}

/// Whether a write would add an element above its limit to a collection. Other arguments
/// may be longer: a script can write a longer string, and remove an element of any size.
#[deny(clippy::wildcard_enum_match_arm)]
pub(super) fn adds_oversized_element(write: &Write) -> bool {
    let is_long = |element: &Bytes| element.len() > Limit::Element.of(MAX_VALUE_BYTES);
    match write {
        Write::Hash(write) => match write {
            HashWrite::Set { fields, .. }
            | HashWrite::SetEx { fields, .. }
            | HashWrite::SetExIf { fields, .. } => {
                fields.iter().any(|(field, value)| is_long(field) || value.len() > MAX_LARGE_VALUE_BYTES)
            }
            HashWrite::SetNx { field, value, .. } => is_long(field) || value.len() > MAX_LARGE_VALUE_BYTES,
            HashWrite::IncrBy { field, .. } | HashWrite::IncrByFloat { field, .. } => is_long(field),
            HashWrite::Delete { .. }
            | HashWrite::Expire { .. }
            | HashWrite::Persist { .. }
            | HashWrite::GetEx { .. }
            | HashWrite::GetDel { .. } => false,
        },
        Write::List(write) => match write {
            ListWrite::Push { values, .. } => values.iter().any(is_long),
            ListWrite::Set { value, .. } | ListWrite::Insert { value, .. } => is_long(value),
            ListWrite::Pop { .. }
            | ListWrite::MultiPop { .. }
            | ListWrite::Remove { .. }
            | ListWrite::Trim { .. }
            | ListWrite::Move { .. }
            | ListWrite::PopFirst { .. } => false,
        },
        Write::Set(write) => match write {
            SetWrite::Add { members, .. } => members.iter().any(is_long),
            SetWrite::Remove { .. }
            | SetWrite::Pop { .. }
            | SetWrite::Move { .. }
            | SetWrite::Store { .. } => false,
        },
        Write::SortedSet(write) => match write {
            SortedSetWrite::Add { members, .. } => members.iter().any(|(_, member)| is_long(member)),
            SortedSetWrite::Remove { .. }
            | SortedSetWrite::RemoveRange { .. }
            | SortedSetWrite::Pop { .. }
            | SortedSetWrite::MultiPop { .. }
            | SortedSetWrite::StoreRange { .. }
            | SortedSetWrite::Store { .. }
            | SortedSetWrite::PopFirst { .. } => false,
        },
        // The parsers of stream and JSON commands check their own limits.
        Write::String(_)
        | Write::Key(_)
        | Write::Stream(_)
        | Write::Json(_)
        | Write::Bitmap(_)
        | Write::Selection(_) => false,
    }
}
