//! What a source of keys passes on: parts of keys, and remarks on what cannot be taken.
//!
//! Every source calls a function with them as it goes on, so nothing piles up.

use crate::exit::{Exit, Failure};
use crate::transfer::{Part, quoted};
use proto::limits::MAX_VALUE_BYTES;

/// One thing that a source has found.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Found {
    Part(Part),
    Left(Remark),
}

/// Takes what was found. Its error ends the reading.
pub(crate) type Take<'a> = dyn FnMut(Found) -> Result<(), Failure> + 'a;

/// Something that could not be taken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Remark {
    pub(crate) exit: Exit,
    /// What it is, why it was left, and what to do.
    pub(crate) text: String,
}

impl Remark {
    /// About a key, and the line that it stands in, if it came from one.
    pub(crate) fn of_key(exit: Exit, line: Option<u64>, key: &[u8], why: &str) -> Remark {
        let place = line.map(|line| format!("line {line}: ")).unwrap_or_default();
        Remark { exit, text: format!("{place}{}: {why}", quoted(key)) }
    }

    /// About elements of a collection that do not fit.
    pub(crate) fn too_long(line: Option<u64>, key: &[u8], elements: u64) -> Remark {
        let why = format!("{elements} of its elements left out: longer than {MAX_VALUE_BYTES} bytes each");
        Remark::of_key(Exit::Refused, line, key, &why)
    }

    /// About a key of a type that Quartet does not have.
    pub(crate) fn foreign(key: &[u8], kind: &str) -> Remark {
        Remark::of_key(Exit::Refused, None, key, &format!("left out: Quartet has no type {kind}"))
    }

    /// About input that somebody has to correct.
    pub(crate) fn mistake(text: String) -> Remark {
        Remark { exit: Exit::BadInput, text }
    }

    /// About data for which Quartet has no place.
    pub(crate) fn misfit(text: String) -> Remark {
        Remark { exit: Exit::Refused, text }
    }
}
