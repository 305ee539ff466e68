//! The ways in which a run can fail, and their exit codes.
//!
//! *Crash*: something panicked, or a node exited with an error. *Safety*: an invariant was
//! violated. *Liveness*: all faults were healed, but something did not finish or converge within
//! its bound of virtual time. The classes are separate because they are debugged differently.

use std::fmt;

/// The class of a failure, from least to most severe. The most severe failure determines the exit
/// code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Class {
    /// Something did not happen that must happen.
    Liveness,
    /// A panic, or a node that exited.
    Crash,
    /// Something happened that must never happen.
    Safety,
}

impl Class {
    /// The exit code of a process that found such a failure. 0 is success, 2 wrong usage.
    pub fn exit_code(self) -> u8 {
        match self {
            Class::Crash => 10,
            Class::Safety => 11,
            Class::Liveness => 12,
        }
    }
}

/// Why a run failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// Its kind.
    pub class: Class,
    /// The violated invariant.
    pub invariant: &'static str,
    /// The observation that breaks the invariant.
    pub explanation: String,
}

impl Failure {
    /// Something panicked, or a node exited.
    pub fn crash(explanation: impl Into<String>) -> Failure {
        Failure { class: Class::Crash, invariant: "nothing panics", explanation: explanation.into() }
    }

    /// An invariant does not hold.
    pub fn safety(invariant: &'static str, explanation: impl Into<String>) -> Failure {
        Failure { class: Class::Safety, invariant, explanation: explanation.into() }
    }

    /// A condition did not hold in time after healing.
    pub fn liveness(invariant: &'static str, explanation: impl Into<String>) -> Failure {
        Failure { class: Class::Liveness, invariant, explanation: explanation.into() }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let class = match self.class {
            Class::Crash => "CRASH",
            Class::Safety => "SAFETY",
            Class::Liveness => "LIVENESS",
        };
        write!(f, "{class}: invariant \"{}\" violated: {}", self.invariant, self.explanation)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_most_severe_failure_gives_the_exit_code() {
        let code = |classes: &[Class]| classes.iter().max().map(|class| class.exit_code());
        assert_eq!(code(&[Class::Liveness, Class::Safety, Class::Crash]), Some(11));
        assert_eq!(code(&[Class::Crash, Class::Liveness]), Some(10));
        assert_eq!(code(&[Class::Liveness]), Some(12));
    }
}
