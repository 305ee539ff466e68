//! Consistency levels, and ladders of them.
//!
//! Each level is a precisely defined guarantee (`docs/reference/guarantees.md`). An unknown level
//! name is an error, never a silent downgrade.
//!
//! A ladder lists the levels to try, in order, and how long each step may take: `linearizable;50ms,
//! sequential`. It guarantees only its last step, and the reply reports the level that was
//! achieved.
//!
//! `node` implements the levels, and `command` defines which levels a command supports.

use crate::values::span::DurationFormat;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The maximum number of steps in a ladder: one for each level.
pub const MAX_LADDER_STEPS: usize = 4;

/// The consistency guarantee of an operation, ordered from weakest to strongest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Level {
    /// Any replica replies immediately from its current state.
    Eventual,
    /// Any replica that has all of the session's dependencies can reply.
    Causal,
    /// One total order for the whole cluster. Any replica that is not behind the session can reply.
    Sequential,
    /// The reply reflects every write that was committed or resolved before this operation began.
    #[default]
    Linearizable,
}

impl Level {
    /// All of them, the strongest first.
    pub const ALL: [Level; 4] = [Level::Linearizable, Level::Sequential, Level::Causal, Level::Eventual];

    /// The level's name in every frontend.
    pub fn name(self) -> &'static str {
        match self {
            Level::Linearizable => "linearizable",
            Level::Sequential => "sequential",
            Level::Causal => "causal",
            Level::Eventual => "eventual",
        }
    }

    /// The level with this name, ignoring case.
    pub fn of(name: &[u8]) -> Option<Level> {
        Level::ALL.into_iter().find(|level| name.eq_ignore_ascii_case(level.name().as_bytes()))
    }

    /// Whether a single replica serves it, including its tentative writes: causal or eventual.
    pub fn is_weak(self) -> bool {
        self < Level::Sequential
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// One step of a ladder: a level, and how long to try it before the next one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LadderStep {
    /// The level.
    pub level: Level,
    /// The timeout in milliseconds. `None` means an even share of the remaining deadline. The name
    /// is part of the released client API.
    pub patience_ms: Option<u64>,
}

/// Levels to try one after the other, each weaker than the one before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ladder {
    steps: [LadderStep; MAX_LADDER_STEPS],
    count: usize,
}

impl Default for Ladder {
    fn default() -> Ladder {
        Ladder::of(Level::default())
    }
}

/// Why a ladder is invalid, as a message without an error code.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BadLadder(pub String);

impl Ladder {
    /// A ladder with a single step.
    pub fn of(level: Level) -> Ladder {
        let mut steps = [LadderStep::default(); MAX_LADDER_STEPS];
        steps[0].level = level;
        Ladder { steps, count: 1 }
    }

    /// The steps, strongest first. There is at least one.
    pub fn steps(&self) -> &[LadderStep] {
        &self.steps[..self.count]
    }

    /// The level of the first step.
    pub fn strongest(&self) -> Level {
        self.steps[0].level
    }

    /// Whether some step lets a replica reply without its leader. This is public API through
    /// `quartet_client::Ladder`.
    pub fn has_below_linearizable(&self) -> bool {
        self.steps().iter().any(|step| step.level < Level::Linearizable)
    }

    /// Whether a step has this level.
    #[inline]
    pub fn has(&self, level: Level) -> bool {
        self.steps().iter().any(|step| step.level == level)
    }

    /// Parses `linearizable;50ms, sequential`: comma-separated steps, each with an optional timeout
    /// in `ms` or `s`. Whitespace is ignored.
    pub fn parse(text: &[u8]) -> Result<Ladder, BadLadder> {
        let shown = || String::from_utf8_lossy(text).into_owned();
        let mut ladder = Ladder { steps: [LadderStep::default(); MAX_LADDER_STEPS], count: 0 };
        for part in text.split(|&byte| byte == b',') {
            let mut halves = part.splitn(2, |&byte| byte == b';');
            let name = halves.next().unwrap_or_default().trim_ascii();
            let Some(level) = Level::of(name) else {
                return Err(BadLadder(format!(
                    "unknown consistency level '{}'; the levels are linearizable, sequential, causal and eventual",
                    String::from_utf8_lossy(name)
                )));
            };
            let timeout_ms = match halves.next().map(<[u8]>::trim_ascii) {
                None => None,
                Some(span) => Some(milliseconds(span).ok_or_else(|| {
                    BadLadder(format!(
                        "invalid timeout '{}' for level '{level}'; use a duration such as 50ms or 2s",
                        String::from_utf8_lossy(span)
                    ))
                })?),
            };
            if ladder.count > 0 && ladder.steps[ladder.count - 1].level <= level {
                return Err(BadLadder(format!(
                    "invalid ladder '{}': each level must be weaker than the one before it",
                    shown()
                )));
            }
            // There are four levels and they strictly decrease, so this index is in bounds.
            ladder.steps[ladder.count] = LadderStep { level, patience_ms: timeout_ms };
            ladder.count += 1;
        }
        Ok(ladder)
    }
}

impl From<Level> for Ladder {
    fn from(level: Level) -> Ladder {
        Ladder::of(level)
    }
}

impl std::str::FromStr for Ladder {
    type Err = BadLadder;

    fn from_str(text: &str) -> Result<Ladder, BadLadder> {
        Ladder::parse(text.as_bytes())
    }
}

impl fmt::Display for BadLadder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for BadLadder {}

impl fmt::Display for Ladder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, step) in self.steps().iter().enumerate() {
            if at > 0 {
                f.write_str(", ")?;
            }
            f.write_str(step.level.name())?;
            if let Some(timeout_ms) = step.patience_ms {
                write!(f, ";{timeout_ms}ms")?;
            }
        }
        Ok(())
    }
}

/// Parses `50ms`, `2s` or a bare number of milliseconds, from 1 to the maximum deadline.
pub fn milliseconds(text: &[u8]) -> Option<u64> {
    let max_ms = crate::limits::MAX_DEADLINE_MS;
    DurationFormat { bare_ms: Some(1), units: &["ms", "s"], blanks: true, max_ms }.read(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ladder_is_parsed_and_displayed() {
        let ladder = Ladder::parse(b" Linearizable ; 50ms ,sequential;2s").unwrap();
        assert_eq!(ladder.to_string(), "linearizable;50ms, sequential;2000ms");
        assert_eq!(Ladder::parse(b"sequential").unwrap(), Ladder::of(Level::Sequential));
        assert_eq!(ladder.strongest(), Level::Linearizable);
        assert!(ladder.has_below_linearizable() && !Ladder::default().has_below_linearizable());
    }

    #[test]
    fn invalid_ladders_are_rejected_with_a_reason() {
        let why = |text: &str| Ladder::parse(text.as_bytes()).unwrap_err().0;
        assert!(why("strong").contains("unknown consistency level 'strong'"));
        assert!(why("").contains("unknown consistency level ''"));
        assert!(why("sequential,").contains("unknown"));
        assert!(why("sequential, linearizable").contains("weaker"));
        assert!(why("sequential, sequential").contains("weaker"));
        for span in ["", "0ms", "-1s", "x", "1h", "99999999999s", "18446744073709551616ms"] {
            assert!(why(&format!("linearizable;{span}, sequential")).contains("50ms"), "{span}");
        }
    }
}
