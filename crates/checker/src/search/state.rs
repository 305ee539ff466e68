//! A key during the search: its value, and the bounds of its version.
//!
//! The version of a write of unknown outcome is only known to be larger than all before. The state
//! keeps the least possible one, and a reply that shows the value fixes it.

use crate::register::State;

/// The key.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct VersionedState {
    /// The value.
    pub(super) state: State,
    /// The least possible version of the last write.
    least: u64,
    /// Whether it is `least` exactly.
    exact: bool,
    /// The next write's version must be above this: the last write's version, and the versions that
    /// replies about the absent key have had since.
    floor: u64,
}

impl VersionedState {
    /// The value, and the version if it is exact. Two states must agree in these for one of them to
    /// allow all that the other does.
    pub(super) fn value_and_version(&self) -> (State, Option<u64>) {
        (self.state.clone(), self.exact.then_some(self.least))
    }

    /// The bounds. Of two states that agree otherwise, the one with smaller bounds allows all that
    /// the other does.
    pub(super) fn bounds(&self) -> (u64, u64) {
        (self.least, self.floor)
    }

    /// A key that was never written.
    pub(super) fn absent() -> VersionedState {
        VersionedState { state: None, least: 0, exact: true, floor: 0 }
    }

    /// The state after a write, or `None` if its version is too small.
    pub(super) fn written(&self, state: State, version: Option<u64>) -> Option<VersionedState> {
        let least = self.floor.checked_add(1)?;
        let at = version.unwrap_or(least);
        (at >= least).then(|| VersionedState { state, least: at, exact: version.is_some(), floor: at })
    }

    /// The state after a reply that changed nothing, or `None` if its version does not fit.
    pub(super) fn observed(&self, version: Option<u64>) -> Option<VersionedState> {
        let Some(version) = version else { return Some(self.clone()) };
        if version < self.least || (self.state.is_some() && self.exact && version != self.least) {
            return None;
        }
        let mut after = self.clone();
        if self.state.is_some() {
            after.least = version;
            after.exact = true;
        }
        after.floor = self.floor.max(version);
        Some(after)
    }
}
