//! Hides the writes whose dependencies have not arrived, so that causal requests do not starve.
//!
//! A causal reply waits for the dependencies of the writes that it shows. While a backlog reaches
//! other replicas sooner than this one, each new write of a busy key depends on something that is
//! still on its way. Requests that have waited for long are therefore tried as if those writes had
//! not arrived either. With stable reads, the node's cut does this (`at_cut`).
//!
//! Invariants:
//! * The later writes of a withheld write's origin are withheld too, and this origin's never are.
//! * A withheld write counts as missing in every check of a session or result (`weak_requests`).

use super::Tentative;
use crate::limits::MAX_EXAMINED_WRITES;
use instruments::marks::{Mark, reached};
use maps::SmallMap;
use proto::ids::GroupId;
use proto::log::tentative::{Dots, Operation, Origin};
use shard::ShardMachine;

/// The number of each origin's first withheld write in one shard.
#[derive(Debug, Default)]
pub(super) struct Withheld(SmallMap<Origin, u64>);

impl Withheld {
    /// The number up to which an origin's writes are visible.
    pub(super) fn last_visible(&self, origin: Origin) -> u64 {
        self.0.get(&origin).map_or(u64::MAX, |first| first.saturating_sub(1))
    }

    /// Whether these dots cover a withheld write.
    pub(super) fn overlaps(&self, dots: &Dots) -> bool {
        dots.iter().any(|dot| dot.number > self.last_visible(dot.origin))
    }
}

impl Tentative {
    /// The writes that a causal request could not see without waiting.
    pub(super) fn withheld(&self, id: GroupId, machine: &ShardMachine) -> Withheld {
        let mut withheld = Withheld::default();
        let Some(holdings) = self.shard(id).map(|shard| &shard.holdings) else { return withheld };
        let resolved = machine.resolved();
        let safe = machine.safe_time();
        let own = self.own();
        let others = holdings.origins().filter(|origin| *origin != own.origin);
        let oldest = |origin| holdings.run(origin, resolved.of(origin)).take(MAX_EXAMINED_WRITES);
        let mut writes: Vec<&Operation> = others.flat_map(oldest).map(|it| &**it).collect();
        // In this order, a write follows its dependencies.
        writes.sort_by_key(|write| write.stamp());
        let has_dependencies = |write: &Operation| {
            let mut dots = write.dots.clone();
            self.watermarks.fold_until(&mut dots, Some(safe));
            write.dep_hlc <= safe && holdings.has_all(&dots, resolved, machine.origins(), own)
        };
        for write in writes {
            if write.dot.number <= withheld.last_visible(write.dot.origin)
                && (withheld.overlaps(&write.dots) || !has_dependencies(write))
            {
                reached(Mark::WritesWithheld);
                withheld.0.insert(write.dot.origin, write.dot.number);
            }
        }
        withheld
    }
}
