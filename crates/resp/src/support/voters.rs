//! Which voters of a group can vote. `doctor`, `recover` and the nodes' check of a forced recovery
//! all use this definition, so they agree on whether a group has a quorum.

/// The nodes with a voter of one group, by its state.
#[derive(Debug, Default)]
pub struct Voters {
    /// Those that can vote.
    pub able: Vec<u64>,
    /// Those that are down or cut off.
    pub unreachable: Vec<u64>,
    /// Those that run, but have no state of the group until a leader sends it.
    pub rebuilding: Vec<u64>,
}

impl Voters {
    /// Classifies these nodes.
    pub fn of(
        nodes: impl IntoIterator<Item = u64>,
        is_reachable: impl Fn(u64) -> bool,
        is_rebuilding: impl Fn(u64) -> bool,
    ) -> Voters {
        let mut voters = Voters::default();
        for node in nodes {
            match (is_reachable(node), is_rebuilding(node)) {
                (false, _) => voters.unreachable.push(node),
                (true, true) => voters.rebuilding.push(node),
                (true, false) => voters.able.push(node),
            }
        }
        voters
    }

    /// The nodes that cannot vote.
    pub fn missing(&self) -> Vec<u64> {
        [&self.unreachable[..], &self.rebuilding[..]].concat()
    }

    /// Whether a majority can vote.
    pub fn has_quorum(&self) -> bool {
        self.able.len() > self.unreachable.len() + self.rebuilding.len()
    }
}
