//! A boolean option whose encoding also has the form of its operation.
//!
//! Released operations cannot get further fields. So one `bool` of each became a [`Flag`], which
//! tells its legacy form from the current one (`crate::legacy::forms`), and carries added options.

use serde::{Deserialize, Serialize};

/// A boolean option. The first two variants have the encoding of a `bool`. `T` has the options that
/// were added to a released operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Flag<T = NoOptions> {
    /// Not given, in the legacy form.
    LegacyOff,
    /// Given, in the legacy form.
    LegacyOn,
    /// Not given.
    Off,
    /// Given.
    On,
    /// Whether it was given, and the added options.
    Extended(bool, T),
}

/// The added options of an operation that has none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NoOptions {}

impl<T: Copy> Flag<T> {
    /// The flag of a command that may have added options.
    pub fn with(is_on: bool, options: Option<T>) -> Flag<T> {
        options.map_or(is_on.into(), |options| Flag::Extended(is_on, options))
    }

    /// Whether the option was given.
    pub fn is_on(self) -> bool {
        matches!(self, Flag::LegacyOn | Flag::On | Flag::Extended(true, _))
    }

    /// Whether the operation has its legacy form.
    pub fn is_legacy(self) -> bool {
        matches!(self, Flag::LegacyOff | Flag::LegacyOn)
    }

    /// The added options, if any were given.
    pub fn options(self) -> Option<T> {
        if let Flag::Extended(_, options) = self { Some(options) } else { None }
    }
}

impl<T> From<bool> for Flag<T> {
    fn from(is_on: bool) -> Flag<T> {
        if is_on { Flag::On } else { Flag::Off }
    }
}
