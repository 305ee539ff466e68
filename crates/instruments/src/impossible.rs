//! Marks a branch that only a bug in this process can reach.
//!
//! A stale, duplicate or malformed message is no such bug, and neither is the content of a disk.
//! Code that handles those returns quietly, or rejects them with an event.

/// Panics in a build with debug assertions. Any other build continues with the default value,
/// because a request that times out does less harm than a node that exits.
#[inline]
#[track_caller]
pub fn impossible<T: Default>() -> T {
    debug_assert!(false, "this state is impossible");
    T::default()
}

#[cfg(all(test, debug_assertions))]
mod tests {
    #[test]
    #[should_panic(expected = "this state is impossible")]
    fn an_impossible_state_panics_in_tests() {
        super::impossible::<()>();
    }
}
