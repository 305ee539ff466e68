//! Nodes with several workers. In each round, the further workers run after the first ones.

use super::Cluster;
use node::Core;
use proto::ids::CoreId;
use worker::io::Input;

/// A worker other than the first of its node.
pub(super) struct Worker {
    at: usize,
    id: CoreId,
    core: Core,
    inbox: Vec<Input>,
}

impl Cluster {
    /// All running workers, beginning with the first of each node.
    pub(crate) fn workers(&self) -> impl Iterator<Item = &Core> {
        self.cores.iter().flatten().chain(self.other_workers.iter().map(|worker| &worker.core))
    }

    /// Runs at most this many rounds in which no time passes. Returns whether all work is done.
    pub(crate) fn finish_work(&mut self, rounds: usize) -> bool {
        (0..rounds).any(|_| {
            self.step_and_flush();
            self.inputs.is_empty()
                && self.other_workers.iter().all(|worker| worker.inbox.is_empty())
                && !self.workers().any(Core::needs_lease_recheck)
        })
    }

    /// Replaces all workers of a node.
    pub(super) fn set_workers(&mut self, at: usize, cores: Vec<Core>) {
        let mut cores = cores.into_iter();
        self.cores[at] = cores.next();
        self.other_workers.retain(|worker| worker.at != at);
        let worker = |(core, id)| Worker { at, id: CoreId(id), core, inbox: Vec::new() };
        self.other_workers.extend(cores.zip(1..).map(worker));
    }

    pub(super) fn enqueue(&mut self, at: usize, id: CoreId, input: Input) {
        match self.other_workers.iter_mut().find(|worker| (worker.at, worker.id) == (at, id)) {
            Some(worker) => worker.inbox.push(input),
            None => self.inputs.push_back((at, input)),
        }
    }

    pub(super) fn run_other_workers(&mut self, again: &mut Vec<usize>) {
        for index in 0..self.other_workers.len() {
            let Worker { at, id, .. } = self.other_workers[index];
            assert_ne!(self.hanging, Some(at), "only the disk of a node with one worker can hang");
            let now = self.clocks_of(at);
            let Worker { core, inbox, .. } = &mut self.other_workers[index];
            for input in inbox.drain(..) {
                core.step(now, input);
            }
            let outputs = core.flush(now);
            self.carry_out(at, id, outputs, again);
        }
    }
}
