//! A quiet world for the simulator's own tests, which then cause one fault each.

use super::World;
use super::schedule::{MILLISECOND, SECOND};
use crate::params::Params;
use crate::trace::TraceParams;
use std::collections::BTreeSet;

impl World {
    /// Three nodes without clients or faults, which have converged.
    pub(crate) fn idle(replicas: usize, shards: u32) -> World {
        World::idle_with(|params| {
            params.replicas = replicas;
            params.shards = shards;
        })
    }

    /// A converged world without clients or faults, whose parameters `change` adjusts.
    pub(crate) fn idle_with(change: impl FnOnce(&mut Params)) -> World {
        let mut params = Params::usual(1);
        params.nodes = 3;
        params.max_cores = 1;
        params.network.loss_ppm = 0;
        params.bootstraps_by_messages = false;
        params.limits.only_clients = Some(BTreeSet::new());
        change(&mut params);
        let mut world = World::new(params, TraceParams::default());
        world.heal();
        world.converge();
        world
    }

    /// Runs until the cluster has converged, and no longer.
    pub(crate) fn converge(&mut self) {
        let limit = self.now().after(20 * SECOND);
        while let Err(failure) = self.is_converged() {
            assert!(self.failure.is_none(), "{:?}", self.failure);
            assert!(self.now() < limit, "the world does not converge: {failure}");
            self.run_until(self.next_event_at().after(100 * MILLISECOND));
        }
    }
}
