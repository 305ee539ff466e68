//! The links between simulated processes, and when each end notices a change.
//!
//! A link connects to one process of a peer and breaks when that process ends. The two ends notice
//! changes independently, each after a delay that `timing` determines. They never notice a
//! partition that heals sooner.
//!
//! Invariant: a process receives `LinkDown` before it receives `LinkUp` again.

use crate::faults::Victim;
use crate::world::machine::Program;
use crate::world::timing::LinkChange;
use crate::world::{Event, World, id_of};
use worker::io::Input;

impl World {
    /// The number of the peer's process to which `at` should have a link.
    fn wanted_link(&self, at: usize, peer: usize) -> Option<u64> {
        let serves = |node: usize| {
            let process = self.machines[node].process.as_ref()?;
            matches!(process.program, Program::Core(_)).then_some(process.number)
        };
        serves(at)?;
        let process = serves(peer)?;
        if at != peer && self.network.is_whole(at, peer) { Some(process) } else { None }
    }

    /// Something changed that links depend on: each end whose link is wrong will notice it.
    pub(crate) fn update_links(&mut self) {
        self.observe_presence();
        for at in 0..self.nodes() {
            for peer in 0..self.nodes() {
                let Some(process) = &self.machines[at].process else { continue };
                let noticed = process.links[peer];
                let wanted = self.wanted_link(at, peer);
                if noticed == wanted || at == peer {
                    continue;
                }
                let change = match noticed {
                    None => LinkChange::Reachable,
                    Some(_) if !self.network.is_whole(at, peer) => LinkChange::Cut,
                    Some(_) if !self.machines[peer].has_power => LinkChange::PowerLost,
                    Some(_) => LinkChange::ProcessEnded,
                };
                let delay = self.timing.link_notice_ns(change, &mut self.network);
                self.schedule.after(delay, Event::LinkNotice { at, peer });
            }
        }
    }

    pub(crate) fn link_notice(&mut self, at: usize, peer: usize) {
        let wanted = self.wanted_link(at, peer);
        let Some(process) = &mut self.machines[at].process else { return };
        if !matches!(process.program, Program::Core(_)) || process.links[peer] == wanted {
            return;
        }
        let noticed = std::mem::replace(&mut process.links[peer], wanted);
        if noticed.is_some() {
            self.note(at, "link-down", || id_of(peer).to_string());
            self.enqueue(at, Input::LinkDown { node: id_of(peer) });
        }
        if wanted.is_some() {
            self.note(at, "link-up", || id_of(peer).to_string());
            self.enqueue(at, Input::LinkUp { node: id_of(peer) });
        }
    }

    /// Breaks every link of a node. Both ends connect again soon.
    pub(crate) fn flap_links(&mut self, node: usize) {
        for peer in 0..self.nodes() {
            for (at, other) in [(node, peer), (peer, node)] {
                let Some(process) = &mut self.machines[at].process else { continue };
                if process.links[other].take().is_some() {
                    self.enqueue(at, Input::LinkDown { node: id_of(other) });
                }
            }
        }
        self.update_links();
    }

    /// The node that a fault hits. For `Victim::Leader` it is a leader of some group, or any node
    /// if there is none.
    pub(crate) fn victim(&mut self, victim: Victim) -> usize {
        let leaders: Vec<usize> = match victim {
            Victim::Node(node) => return node,
            Victim::Leader => (0..self.nodes()).filter(|node| self.leads_something(*node)).collect(),
        };
        if leaders.is_empty() { self.random.index(self.nodes()) } else { *self.random.pick(&leaders) }
    }

    pub(crate) fn leads_something(&self, node: usize) -> bool {
        let core = self.machines[node].core();
        core.is_some_and(|core| core.views().any(|(_, view, _)| view.leads))
    }
}
