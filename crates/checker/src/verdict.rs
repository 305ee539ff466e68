//! Verdicts, and the violations that explain them.
//!
//! A verdict is *legal*, *violation* or *undecided*. *Undecided* ensures that nothing passes
//! unchecked. A violation has the violated rule, an explanation, and the few operations that
//! demonstrate it.
//!
//! Not here: the exit codes of commands. [`Class`] suggests codes, and the command line chooses its
//! own.

use proto::values::printable::escape;
use std::fmt;

use crate::level::Level;
use crate::register::Operation;

/// The rule that was broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rule {
    /// Two writes of one key have the same version.
    VersionsAreUnique,
    /// The order of versions contradicts real time.
    RealTime,
    /// A reply does not fit the value that the key had at its version.
    Legality,
    /// There is no legal order at all. The search found that, so no single operation is to blame.
    NoLegalOrder,
    /// Two replicas have different entries at one index of a group's log.
    LogAgreement,
    /// Two replicas of a group differ after they have applied the same entries.
    ReplicaEquality,
    /// An idempotent operation was applied twice, or an entry was applied twice to one state.
    ExactlyOnce,
    /// A write that was acknowledged is gone.
    Durability,
    /// The order by timestamps contradicts a reply.
    OneOrder,
    /// The order by timestamps contradicts the order of a session.
    SessionOrder,
    /// A reply's version is newer than its `as_of`.
    Certificate,
    /// A reply shows a write that began only after it.
    SeenBeforeBegun,
    /// A session does not see its own write.
    ReadYourWrites,
    /// A session sees something older than it has seen before.
    MonotonicReads,
    /// A session's write is committed before an earlier one of the same session.
    MonotonicWrites,
    /// A session's write is committed before one that the session had seen.
    WritesFollowReads,
    /// An effect is seen or committed without one that it depends on through another session.
    CausalOrder,
    /// A write lost to one that it had seen, or to one that is ordered after it in the log.
    LosesToUnseen,
    /// A replica shows a write as tentative although it has applied the log entry that resolved it.
    ResolvedShownAsTentative,
    /// A tentative assignment takes effect over a strong write that it had not seen.
    StrongWins,
    /// A tentative assignment takes effect over a newer one.
    NewestWins,
    /// Nodes disagree after quiescence.
    Convergence,
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Rule::VersionsAreUnique => "versions are unique",
            Rule::RealTime => "real-time order",
            Rule::Legality => "every reply is legal",
            Rule::NoLegalOrder => "a legal order exists",
            Rule::LogAgreement => "log agreement",
            Rule::ReplicaEquality => "replicas are equal",
            Rule::ExactlyOnce => "applied exactly once",
            Rule::Durability => "no acknowledged write is lost",
            Rule::OneOrder => "one total order for the whole cluster",
            Rule::SessionOrder => "the total order respects session order",
            Rule::Certificate => "no reply is newer than its as_of",
            Rule::SeenBeforeBegun => "no write is read before it began",
            Rule::ReadYourWrites => "read your writes",
            Rule::MonotonicReads => "monotonic reads",
            Rule::MonotonicWrites => "monotonic writes",
            Rule::WritesFollowReads => "writes follow reads",
            Rule::CausalOrder => "causal order between sessions",
            Rule::LosesToUnseen => "a write loses only to a write it had not seen",
            Rule::ResolvedShownAsTentative => "a resolved write is not shown as tentative",
            Rule::StrongWins => "strong wins",
            Rule::NewestWins => "newest wins",
            Rule::Convergence => "convergence",
        })
    }
}

/// A violation: no correct store could have given these replies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The broken rule.
    pub rule: Rule,
    /// One or two sentences for display.
    pub explanation: String,
    /// The operations that show it, as few as the checker could find, in the order of the history.
    pub operations: Vec<Operation>,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (rule: {})", escape(&self.explanation), self.rule)?;
        for operation in &self.operations {
            write!(f, "\n  {operation}")?;
        }
        Ok(())
    }
}

/// The verdict of one checker about one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// A legal order exists.
    Legal,
    /// No legal order exists.
    Violation(Box<Violation>),
    /// The checker could not decide. The text has the reason.
    Undecided(String),
}

impl Verdict {
    /// Whether a legal order was found.
    pub fn is_legal(&self) -> bool {
        *self == Verdict::Legal
    }

    /// The violation, if that is the verdict.
    pub fn violation(&self) -> Option<&Violation> {
        match self {
            Verdict::Violation(violation) => Some(violation),
            Verdict::Legal | Verdict::Undecided(_) => None,
        }
    }
}

/// A violated internal invariant, returned by the small checkers that the simulator feeds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvariantViolation {
    /// The broken rule.
    pub rule: Rule,
    /// The observations that contradict each other, in one sentence.
    pub explanation: String,
}

impl fmt::Display for InvariantViolation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (rule: {})", self.explanation, self.rule)
    }
}

impl std::error::Error for InvariantViolation {}

/// The class of a whole report, from the best to the worst. The worst of its keys and levels
/// counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Class {
    /// Every key was checked, and every key is legal.
    Legal,
    /// No violation was found, but some key could not be checked.
    Undecided,
    /// The checkers contradict each other. That is a bug in this crate and proves nothing about the
    /// store.
    CheckersDisagree,
    /// At least one rule is broken.
    Violation,
}

impl Class {
    /// A suggested process exit code. 2 is reserved for usage errors and unreadable input.
    pub fn exit_code(self) -> u8 {
        match self {
            Class::Legal => 0,
            Class::Violation => 1,
            Class::Undecided => 3,
            Class::CheckersDisagree => 4,
        }
    }
}

/// The class of two verdicts about one key. If they contradict each other, that is a bug in this
/// crate.
pub(crate) fn class_of_both(one: &Verdict, other: &Verdict) -> Class {
    match (one, other) {
        (Verdict::Legal, Verdict::Violation(_)) | (Verdict::Violation(_), Verdict::Legal) => {
            Class::CheckersDisagree
        }
        (Verdict::Violation(_), _) | (_, Verdict::Violation(_)) => Class::Violation,
        (Verdict::Legal, _) | (_, Verdict::Legal) => Class::Legal,
        (Verdict::Undecided(_), Verdict::Undecided(_)) => Class::Undecided,
    }
}

/// The verdict on one level.
#[derive(Clone, Debug)]
pub struct LevelReport {
    /// The level.
    pub level: Level,
    /// How many operations the checker has checked.
    pub operations: usize,
    /// A one-line description of what was checked, and how.
    pub summary: String,
    /// The verdict.
    pub class: Class,
    /// The violations, the clearest first.
    pub violations: Vec<Violation>,
    /// Remarks for the reader of the verdict: what was not checked, and why.
    pub notes: Vec<String>,
}

impl LevelReport {
    pub(crate) fn new(level: Level) -> LevelReport {
        LevelReport {
            level,
            operations: 0,
            summary: String::new(),
            class: Class::Legal,
            violations: Vec::new(),
            notes: Vec::new(),
        }
    }

    /// Finalizes the report. A violation determines the class unless the checkers disagree. With no
    /// checked operations it is undecided.
    pub(crate) fn finished(mut self) -> LevelReport {
        if !self.violations.is_empty() && self.class != Class::CheckersDisagree {
            self.class = Class::Violation;
        }
        if self.operations == 0 {
            self.class = self.class.max(Class::Undecided);
        }
        self
    }
}

impl fmt::Display for LevelReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const MAX_SHOWN: usize = 5;
        writeln!(f, "checked at {}: {}", self.level, self.summary)?;
        for note in self.notes.iter().take(MAX_SHOWN) {
            writeln!(f, "  {}", escape(note))?;
        }
        if self.notes.len() > MAX_SHOWN {
            writeln!(f, "  and {} more notes", self.notes.len() - MAX_SHOWN)?;
        }
        for violation in self.violations.iter().take(MAX_SHOWN) {
            writeln!(f, "{violation}")?;
        }
        if self.violations.len() > MAX_SHOWN {
            writeln!(f, "and {} more violations", self.violations.len() - MAX_SHOWN)?;
        }
        match self.class {
            Class::Legal => writeln!(f, "{}: yes", self.level),
            Class::Violation => writeln!(f, "{}: NO", self.level),
            Class::Undecided if self.operations == 0 => {
                writeln!(f, "{}: not checked, no operations to check", self.level)
            }
            Class::Undecided => {
                writeln!(f, "{}: UNDECIDED, some operations could not be checked", self.level)
            }
            Class::CheckersDisagree => {
                writeln!(f, "{}: UNDECIDED, the checkers disagree; please report this history", self.level)
            }
        }
    }
}
