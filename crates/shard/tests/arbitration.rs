//! Arbitration, entry by entry: the rules of `docs/internals/arbitration.md` on a whole state
//! machine, including snapshots.
//!
//! A test that takes `Rules` runs twice, as `current::NAME` and as `legacy::NAME`. Any other runs
//! under today's rules, except those in `legacy`, which has the results that only older rules give.

/// Runs each of these functions as two tests: under today's rules, and under those of a protocol.
macro_rules! test_under_current_rules_and {
    (protocol $protocol:literal: $($test:ident,)*) => {
        mod current {
            $(#[test]
            fn $test() {
                super::$test(super::Rules::Current);
            })*
        }

        mod legacy {
            $(#[test]
            fn $test() {
                super::$test(super::Rules::Legacy($protocol));
            })*
        }
    };
}

mod assignments;
mod dependencies;
mod elements;
mod expiry;
mod following;
mod gc_floor;
mod harness;
mod legacy;
mod order;
mod origin;
mod overlays;
mod planted_bugs;
mod properties;
mod records;
mod retries;
mod strong_marks;
