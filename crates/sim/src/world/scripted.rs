//! A world in which only a test makes things happen.
//!
//! It has exact timing, correct clocks and the settings of production. It has no clients or faults
//! of its own, and restarts no node that exits. The checkers run after every step, as in any world.
//!
//! A test takes [`Params::scripted`], changes what it needs, and calls [`World::scripted`] and
//! [`World::start_cluster`].

use crate::params::Params;
use crate::runner::verdict::Failure;
use crate::trace::TraceParams;
use crate::world::cores::Node;
use crate::world::machine::{Crash, Machine};
use crate::world::schedule::{Instant, SECOND};
use crate::world::settings::Tuning;
use crate::world::timing::Timing;
use crate::world::{World, bootstrap, id_of};
use node::Core;
use proto::time::Now;
use resp::RespFrontend;
use worker::config::Config;

/// How long a cluster may take to come up, in nanoseconds.
const STARTUP_TIMEOUT_NS: u64 = 20 * SECOND;

impl World {
    /// A scripted world in which no node runs yet. `configure` can change the settings of each node
    /// that starts.
    pub fn scripted(params: Params, configure: impl Fn(&mut Config) + 'static) -> World {
        let mut world = World::assemble(params, TraceParams::default(), Instant(0));
        world.timing = Timing::Exact;
        world.tuning = Tuning::Custom(Box::new(configure));
        world.plan = None;
        world.network.make_exact();
        world.checkers.expect_any_command();
        for (node, machine) in world.machines.iter_mut().enumerate() {
            machine.is_supervised = false;
            machine.is_outside = node >= world.params.initial_members();
        }
        world
    }

    /// Starts the initial members, and runs until each serves every shard.
    ///
    /// # Errors
    /// A node does not start or become ready, or a checker fails.
    pub fn start_cluster(&mut self) -> Result<(), Failure> {
        let members = self.params.initial_members();
        for node in 0..members {
            self.start(node);
        }
        let until = self.now().after(STARTUP_TIMEOUT_NS);
        let serves = |machine: &Machine| machine.core().is_some_and(Node::serves_every_shard);
        while self.failure.is_none() && !self.machines[..members].iter().all(serves) {
            if !self.run_next_event(until) {
                self.fail(Failure::liveness("a new cluster becomes ready", "a shard is not served"));
            }
        }
        self.verdict()
    }

    /// Lets exactly this much time pass, in nanoseconds.
    ///
    /// # Errors
    /// The run has failed.
    pub fn run_for(&mut self, span_ns: u64) -> Result<(), Failure> {
        let until = self.now().after(span_ns);
        self.run_until(until);
        self.verdict()?;
        self.schedule.advance_to(until);
        Ok(())
    }

    /// The first failure of the run so far, as an error.
    pub(crate) fn verdict(&self) -> Result<(), Failure> {
        self.failure.clone().map_or(Ok(()), Err)
    }

    /// Starts a node from the data on its disk.
    ///
    /// # Errors
    /// The node runs already, or rejects its data directory. Neither fails the run.
    pub fn start_node(&mut self, node: usize) -> Result<(), String> {
        if self.machines[node].process.is_some() {
            return Err(format!("node {} is already running", id_of(node)));
        }
        self.power_on(node);
        let machine = &mut self.machines[node];
        let (identity, set) = bootstrap::next_start(&mut machine.disk, node, self.ready_set.as_ref())?
            .ok_or("the node has not bootstrapped")?;
        machine.is_outside = false;
        self.try_start_core(node, identity, set)
    }

    /// Acts on the first worker of a node, which then takes a turn.
    ///
    /// # Panics
    /// If the node is down.
    pub fn with_frontend<R>(
        &mut self,
        node: usize,
        action: impl FnOnce(&mut RespFrontend, &mut Core, Now) -> R,
    ) -> R {
        self.wake(node);
        let now = self.machines[node].clocks.now(self.now());
        let worker = self.machines[node].cores().expect("the node runs").first_worker();
        action(worker.frontend, worker.core, now)
    }

    /// Ends a node's process, and any pause of it. The node stays down until it is started.
    pub fn crash_node(&mut self, node: usize, crash: Crash) {
        self.machines[node].interrupt_disk(crash);
        self.machines[node].paused_until = self.now();
        self.end_process(node, crash != Crash::Kill);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::random::Random;

    #[test]
    fn a_scripted_node_has_the_settings_of_production() {
        let mut world = World::scripted(Params::scripted(3, 2), |_| {});
        let started = bootstrap::next_start(&mut world.machines[0].disk, 0, world.ready_set.as_ref());
        let (identity, set) = started.unwrap().unwrap();
        let config = world.config(0, identity.clone(), set.clone(), &mut Random::new(0));
        let production = Config::new(identity, set, config.member.clone(), config.seed);
        // The server learns these versions during bootstrap.
        let initial_versions = config.initial_versions.clone();
        let production = Config { record_applied: true, initial_versions, ..production };
        assert_eq!(format!("{config:?}"), format!("{production:?}"));
    }

    #[test]
    fn a_scripted_run_does_not_depend_on_the_random_streams() {
        let fingerprint = |variant| {
            let mut params = Params::scripted(3, 2);
            params.max_cores = 2;
            params.limits.variant = variant;
            let mut world = World::scripted(params, |_| {});
            world.start_cluster().unwrap();
            world.crash_node(0, Crash::Torn);
            world.run_for(SECOND).unwrap();
            world.start_node(0).unwrap();
            world.run_for(SECOND).unwrap();
            assert!(world.checkers.evidence().places > 0, "the checkers saw no entry");
            world.trace.fingerprint()
        };
        assert_eq!(fingerprint(1), fingerprint(2));
    }
}
