//! Builds the requests of the scenarios from command lines, each with the check of its reply.

use super::Ledger;
use super::counters::Session;
use crate::clients::call::Call;
use crate::runner::verdict::Failure;
use crate::workload::lua::script;
use crate::world::random::Random;
use proto::commands::number::parse_i64;
use proto::hlc::Timestamp;
use proto::request::error::ErrorKind;
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;
use std::fmt;

/// What a scenario needs to draw a client's requests.
pub(super) struct Draw<'a> {
    pub(super) random: &'a mut Random,
    pub(super) ledger: &'a mut Ledger,
    pub(super) session: &'a mut Session,
    /// The client's index.
    pub(super) client: usize,
    /// A number that no other draw gets.
    pub(super) unique: u64,
    /// The wall clock of the client's node.
    pub(super) wall_ms: u64,
    /// The usual time of a consensus round.
    pub(super) round_ms: u64,
    pub(super) has_weak_writes: bool,
    /// Whether the client is connected to the standalone port.
    pub(super) is_standalone: bool,
}

impl Draw<'_> {
    /// One of the strong levels.
    pub(super) fn strong_level(&mut self) -> &'static str {
        if self.random.chance(1, 2) { "linearizable" } else { "sequential" }
    }

    /// These commands as a transaction or as a script.
    pub(super) fn atomically(&mut self, name: &str, lines: &[String]) -> Call {
        if self.random.chance(1, 2) { Call::multi(lines) } else { self.script(name, lines) }
    }

    /// A script that declares the keys of its first few commands.
    pub(super) fn script(&mut self, name: &str, lines: &[String]) -> Call {
        let declared = 1 + self.random.index(lines.len().min(3));
        script(name, declared, lines)
    }
}

/// A successful reply, with everything that its check may update.
pub(super) struct Received<'a> {
    pub(super) ledger: &'a mut Ledger,
    pub(super) session: &'a mut Session,
    /// The elements of the reply, or the reply itself if it is no array.
    pub(super) replies: &'a [Reply],
    pub(super) as_of: Timestamp,
}

type Check = Box<dyn Fn(Received<'_>) -> Result<(), String>>;

/// A request with the check of its reply.
pub(super) struct Checked {
    pub(super) call: Call,
    invariant: &'static str,
    check: Check,
    /// Records that the request certainly had no effect.
    on_rejection: fn(&mut Ledger),
}

impl Checked {
    pub(super) fn new(
        invariant: &'static str,
        call: Call,
        check: impl Fn(Received<'_>) -> Result<(), String> + 'static,
    ) -> Checked {
        Checked { call, invariant, check: Box::new(check), on_rejection: |_| {} }
    }

    /// A request whose reply shows nothing, but must not be an error.
    pub(super) fn plain(call: Call) -> Checked {
        Checked::new("replies are valid", call, |received| {
            require(!received.replies.iter().any(Reply::is_error), "a valid command failed")
        })
    }

    pub(super) fn on_rejection(self, on_rejection: fn(&mut Ledger)) -> Checked {
        Checked { on_rejection, ..self }
    }

    pub(super) fn check(
        &self,
        ledger: &mut Ledger,
        session: &mut Session,
        outcome: &Outcome,
    ) -> Result<(), Failure> {
        let (replies, as_of) = match outcome {
            Outcome::Done { reply: Reply::Array(replies), certificate } => (&replies[..], certificate.as_of),
            Outcome::Done { reply, certificate } => (std::slice::from_ref(reply), certificate.as_of),
            Outcome::Failed(failure) if matches!(failure.kind, ErrorKind::Invalid | ErrorKind::Level) => {
                return Err(Failure::safety("replies are valid", format!("{self} got {failure:?}")));
            }
            Outcome::Failed(failure) => {
                if failure.kind != ErrorKind::Unknown {
                    (self.on_rejection)(ledger);
                }
                return Ok(());
            }
        };
        (self.check)(Received { ledger, session, replies, as_of })
            .map_err(|why| Failure::safety(self.invariant, format!("{why}: {self} got {replies:?}")))
    }
}

impl fmt::Display for Checked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.call.fmt(f)
    }
}

pub(super) fn require(holds: bool, otherwise: impl Into<String>) -> Result<(), String> {
    if holds { Ok(()) } else { Err(otherwise.into()) }
}

/// One line with this command for each key.
pub(super) fn for_each(name: &str, keys: &[&str]) -> Vec<String> {
    keys.iter().map(|key| format!("{name} {key}")).collect()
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
