//! The two languages of the `JSON.*` commands: values and paths.
//!
//! A command's parser turns each value into *normal text* (`text`, `number`) and each path into a
//! [`Path`] (`path_parser`). Log entries have only these results, so no replica parses a client's
//! input. `datatypes::json` evaluates them.
//!
//! Normal text is replicated state, and must not change with the version of a library. That is one
//! reason why these parsers are our own. The other is that no JSONPath library accepts the paths
//! that Redis accepts.

mod number;
mod path;
mod path_parser;
mod segments;
mod text;

pub use number::Number;
pub use path::{Comparison, Operand, Origin, Path, PathStep, Segment, Selector, Term};
pub use text::{normalize, unescape};

use crate::commands::SizeLimit;
use crate::limits::{MAX_JSON_DEPTH, MAX_JSON_PATH_BYTES, MAX_VALUE_BYTES};
use crate::values::reply::Reply;
use std::fmt;

/// The `TYPE` of a document, and the name of its type in RDB files.
pub const TYPE_NAME: &str = "ReJSON-RL";
/// The name and version by which clients detect the commands.
pub const MODULE: (&str, i64) = ("ReJSON", 20_800);

/// Why a value or a path was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JsonError {
    /// What is wrong with a value, and at which byte.
    Value(&'static str, usize),
    /// What is wrong with a path, and at which byte.
    Path(&'static str, usize),
    /// What is unsupported in a path that Redis may accept, and at which byte.
    UnsupportedPath(&'static str, usize),
    /// The value is nested deeper than `MAX_JSON_DEPTH`.
    TooDeep,
    /// Its normal text is longer than `MAX_VALUE_BYTES`.
    TooLarge,
    /// The path is longer than `MAX_JSON_PATH_BYTES`.
    PathTooLong,
}

impl fmt::Display for JsonError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            JsonError::Value(what, at) => write!(f, "invalid JSON: {what} at byte {at}"),
            JsonError::Path(what, at) | JsonError::UnsupportedPath(what, at) => {
                write!(f, "invalid JSON path: {what} at byte {at}")
            }
            JsonError::TooDeep => write!(f, "the document is nested more than {MAX_JSON_DEPTH} levels deep"),
            JsonError::TooLarge => write!(f, "the document is larger than {} MiB", MAX_VALUE_BYTES >> 20),
            JsonError::PathTooLong => write!(f, "the JSON path is longer than {MAX_JSON_PATH_BYTES} bytes"),
        }
    }
}

impl From<JsonError> for Reply {
    fn from(error: JsonError) -> Reply {
        match error {
            JsonError::Value(..) | JsonError::Path(..) => Reply::error(format!("ERR {error}")),
            JsonError::UnsupportedPath(..) => Reply::Abort(format!("ERR {error}")),
            JsonError::TooDeep => SizeLimit::DocumentDepth.error(),
            JsonError::TooLarge => SizeLimit::Document.error(),
            JsonError::PathTooLong => SizeLimit::JsonPath.error(),
        }
    }
}
