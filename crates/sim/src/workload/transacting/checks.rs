//! The result of a scenario, and the checks of replies that several scenarios use.

use crate::clients::client::CallError;
use proto::commands::number::parse_i64;
use proto::values::reply::Reply;

/// Why a scenario ends early.
pub(super) enum Stop {
    /// A request has failed or lost its connection, which any fault can cause.
    Failed,
    /// The last reply violates the invariant of its request, for this reason.
    Violated(String),
}

impl From<CallError> for Stop {
    fn from(_: CallError) -> Stop {
        Stop::Failed
    }
}

impl From<String> for Stop {
    fn from(why: String) -> Stop {
        Stop::Violated(why)
    }
}

pub(super) fn require(holds: bool, otherwise: impl Into<String>) -> Result<(), String> {
    if holds { Ok(()) } else { Err(otherwise.into()) }
}

pub(super) fn require_no_errors(replies: &[Reply]) -> Result<(), String> {
    require(!replies.iter().any(Reply::is_error), "a valid command failed")
}

/// The replies of a request that must have exactly this many.
pub(super) fn exactly<const N: usize>(replies: Vec<Reply>) -> Result<[Reply; N], String> {
    replies.try_into().map_err(|_| format!("{N} replies were expected"))
}

/// The number in a reply. An absent key counts as 0.
pub(crate) fn number(reply: &Reply) -> Result<i64, String> {
    let number = match reply {
        Reply::Nil => Some(0),
        Reply::Int(number) => Some(*number),
        Reply::Bulk(digits) => parse_i64(digits),
        _ => None,
    };
    number.ok_or_else(|| format!("{reply:?} is not a number"))
}

/// The reply that all these are equal to.
pub(super) fn the_same(replies: &[Reply]) -> Result<&Reply, String> {
    match replies {
        [first, others @ ..] if !first.is_error() && others.iter().all(|other| other == first) => Ok(first),
        _ => Err(format!("{replies:?} must be equal")),
    }
}
