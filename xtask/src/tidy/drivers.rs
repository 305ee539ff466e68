//! Only production and two test drivers start a core.
//!
//! A further driver would need its own disks, links and clocks, and would lack the checkers.

use super::{Finding, Tree};
use crate::source;

const DRIVERS: [&str; 4] = [
    // This file defines the functions.
    "crates/node/src/core/startup.rs",
    "crates/server/src/startup/mod.rs",
    "crates/sim/src/world/",
    "crates/scenarios/tests/cluster/",
];
const START: &str = "Core::start";

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let mut found = Vec::new();
    for (path, text) in tree.rust().filter(|(_, text)| text.contains(START)) {
        if DRIVERS.iter().any(|driver| path.starts_with(driver)) {
            continue;
        }
        let code = source::code(text);
        for (at, _) in
            code.match_indices(START).filter(|(at, _)| !code[..*at].ends_with(char::is_alphanumeric))
        {
            let message =
                "only a driver starts a core; use `sim::world::World` or crates/scenarios/tests/cluster";
            found.push(Finding::new(path, source::line_of(&code, at), message));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(path: &str, text: &str) -> usize {
        check(&Tree::of(&[(path, text)])).len()
    }

    #[test]
    fn a_further_driver_is_found() {
        assert_eq!(findings("fuzz/src/peers.rs", "let core = Core::start(config, disk, now);"), 1);
        assert_eq!(findings("crates/sim/src/stories/mod.rs", "node::Core::start_all(a, b, c)"), 1);
    }

    #[test]
    fn the_drivers_comments_and_other_types_are_allowed() {
        assert_eq!(findings("crates/sim/src/world/driver.rs", "Core::start_all(a, b, c)"), 0);
        assert_eq!(findings("fuzz/src/peers.rs", "// See `Core::start`.\nClientCore::start();"), 0);
    }
}
