//! The four consistency levels, and the selection of levels to check.
//!
//! Each name is a guarantee (`docs/reference/history-format.md` has the rules), so an unknown name
//! is an error and never falls back to another level.

use std::fmt;
use std::str::FromStr;

/// A consistency level.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// Each key behaves as if every operation took effect at one instant, after it was sent and
    /// before it completed.
    #[default]
    Linearizable,
    /// The whole cluster has one order that every session agrees with.
    Sequential,
    /// No reply shows an effect without everything that it depends on.
    Causal,
    /// Replicas eventually converge.
    Eventual,
}

impl Level {
    /// All levels, the strongest first.
    pub const ALL: [Level; 4] = [Level::Linearizable, Level::Sequential, Level::Causal, Level::Eventual];

    /// The name in files and commands.
    pub fn as_str(self) -> &'static str {
        match self {
            Level::Linearizable => "linearizable",
            Level::Sequential => "sequential",
            Level::Causal => "causal",
            Level::Eventual => "eventual",
        }
    }

    /// Whether writes at this level are tentative at first.
    pub fn is_weak(self) -> bool {
        self > Level::Sequential
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for Level {
    type Err = String;

    fn from_str(name: &str) -> Result<Level, String> {
        Level::ALL.into_iter().find(|level| level.as_str() == name).ok_or_else(|| {
            format!("unknown level {name:?}; use linearizable, sequential, causal or eventual")
        })
    }
}

/// The levels that a history is checked at.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Scope {
    /// Every level that occurs in the history.
    #[default]
    All,
    /// One level.
    Only(Level),
}

impl Scope {
    /// Whether this level is to be checked.
    pub fn includes(self, level: Level) -> bool {
        self == Scope::All || self == Scope::Only(level)
    }
}

impl From<Level> for Scope {
    fn from(level: Level) -> Scope {
        Scope::Only(level)
    }
}

impl FromStr for Scope {
    type Err = String;

    fn from_str(name: &str) -> Result<Scope, String> {
        match name {
            "all" => Ok(Scope::All),
            _ => name.parse().map(Scope::Only).map_err(|error: String| format!("{error}, or all")),
        }
    }
}
