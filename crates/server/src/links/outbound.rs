//! Opens, reads and reconnects this node's outgoing peer connections.

use super::admission::Admission;
use super::dialled::{Dialled, LinkError, State, Step};
use super::handshake::{Hello, Purpose};
use super::proof::Role;
use super::{LinkEvent, Links, MAX_TRANSIENT, Outgoing, TRANSIENT_IDLE_TIMEOUT, Target, resolver};
use metadata::Address;
use mio::{Registry, Token};
use proto::limits::MAX_NODES;
use proto::time::Mono;

impl Links {
    pub(super) fn open(&mut self, target: Target, address: Address, now: Mono) -> Option<usize> {
        let at = match self.outgoing.iter().position(Option::is_none) {
            Some(at) => at,
            None if self.outgoing.len() < MAX_NODES + MAX_TRANSIENT => {
                self.outgoing.push(None);
                self.outgoing.len() - 1
            }
            None => return None,
        };
        let mut link = Dialled::new(address, now);
        link.is_cut = self.is_cut(&target);
        link.set_delay(self.delay(&target));
        link.is_for_faults = matches!(target, Target::Faults(_));
        self.outgoing[at] = Some(Outgoing {
            target,
            link,
            peer: None,
            waiting: Vec::new(),
            is_rejected: false,
            last_used: now,
        });
        Some(at)
    }

    /// The transient connection to an address, opened if necessary. `None` if there are too many.
    pub(super) fn transient(&mut self, to: &Address, now: Mono) -> Option<&mut Outgoing> {
        let target = Target::Transient(to.clone());
        let at = self.outgoing.iter().position(|slot| slot.as_ref().is_some_and(|out| out.target == target));
        let at = at.or_else(|| self.open(target, to.clone(), now))?;
        let outgoing = self.outgoing[at].as_mut()?;
        outgoing.last_used = now;
        Some(outgoing)
    }

    pub(super) fn turn_outgoing(&mut self, at: usize, registry: &Registry, now: Mono, scratch: &mut [u8]) {
        let Some(out) = &mut self.outgoing[at] else { return };
        if !matches!(out.target, Target::Member(_)) && now - out.last_used >= TRANSIENT_IDLE_TIMEOUT {
            self.outgoing[at] = None;
            return;
        }
        let token = Token(self.first_token + 1 + at);
        let mut result = Ok(Step::Nothing);
        if out.link.is_cut && out.link.is_attempting(now) {
            result = Err(LinkError::Broken("cut by a fault".into()));
        } else if out.link.is_due(now) {
            match resolver::literal(&out.link.address) {
                Some(found) => {
                    result = out.link.connect(vec![found], registry, token, now).map(|()| Step::Nothing);
                }
                None => {
                    out.link.resolving(now);
                    self.resolver.ask(&out.link.address);
                }
            }
        } else if now >= out.link.deadline() && !out.link.is_readable {
            let what = match out.link.state {
                State::Resolving { .. } => "name resolution timed out",
                State::Connecting { .. } => "the connection attempt timed out",
                State::Handshaking { .. } => "the handshake timed out",
                _ => "heartbeat timeout",
            };
            result = Err(LinkError::Broken(what.into()));
        } else if out.link.is_readable {
            let (target, purpose) = match out.target {
                Target::Member(node) => (Some(node), Purpose::Frames),
                Target::Transient(_) => (None, Purpose::Bootstrap),
                Target::Faults(node) => (Some(node), Purpose::Faults),
            };
            if matches!(out.link.state, State::Connecting { .. }) {
                let hello = self.hello(purpose, target.unwrap_or_default());
                let out = self.outgoing[at].as_mut().expect("it is there");
                out.link.is_readable = false;
                let begun = out
                    .link
                    .connected(now, |is_loopback| self.security.open(Role::Dialler, hello, is_loopback));
                result = begun.map(|()| Step::Nothing);
            }
            if result.is_ok() {
                let is_up = self.outgoing[at].as_ref().is_some_and(|out| out.link.is_up());
                let linked = if is_up { Vec::new() } else { self.linked() };
                let admission = Admission { me: &self.me, members: &self.members, linked };
                let out = self.outgoing[at].as_mut().expect("it is there");
                let rejects = |hello: &Hello| admission.rejects(Role::Dialler, target, hello);
                result = out.link.read(now, scratch, rejects);
                self.take_busy_notice(at, now);
                if purpose == Purpose::Faults
                    && let Err(why) = self.take_fault_replies(at)
                {
                    result = Err(LinkError::Broken(why.into()));
                }
            }
        } else {
            return;
        }
        self.settle(at, result, now);
    }

    /// Dials the missing members, because one has just connected. After a partition, its link would
    /// otherwise relay the backlogs of all others until their backoff ends.
    pub(super) fn retry_members(&mut self, now: Mono) {
        let members =
            self.outgoing.iter_mut().flatten().filter(|out| matches!(out.target, Target::Member(_)));
        for out in members.filter(|out| !out.is_rejected) {
            out.link.retry_now(now);
        }
    }

    pub(super) fn settle(&mut self, at: usize, result: Result<Step, LinkError>, now: Mono) {
        let jitter = self.jitter();
        let Some(out) = &mut self.outgoing[at] else { return };
        match result {
            Ok(Step::Nothing) => {}
            Ok(Step::Up(hello)) => {
                out.peer = Some(hello.clone());
                out.is_rejected = false;
                match out.target {
                    Target::Member(node) => {
                        tracing::debug!("linked to node {node} at {}", out.link.address);
                        self.events.push(LinkEvent::Up(node));
                        self.duplicate_since = None;
                        self.record_member(&hello, now);
                        self.retry_members(now);
                    }
                    Target::Transient(_) | Target::Faults(_) => {
                        Links::send_waiting(out);
                        self.on_transient_peer(Role::Dialler, &hello, now);
                    }
                }
            }
            Err(failure) => {
                if let (true, Target::Member(node)) = (out.link.is_up(), &out.target) {
                    self.events.push(LinkEvent::Down(*node));
                }
                if let (LinkError::ConnectionRefused(_), &Target::Faults(node)) = (&failure, &out.target) {
                    self.events.push(LinkEvent::ConnectionRefused(node));
                    self.outgoing[at] = None;
                    return;
                }
                let why = match &failure {
                    LinkError::Broken(why) | LinkError::ConnectionRefused(why) => why.clone(),
                    LinkError::Handshake(error) => error.to_string(),
                };
                let should_warn = matches!(&failure, LinkError::Handshake(error) if !error.is_early());
                out.is_rejected = should_warn;
                out.link.count_refused(matches!(failure, LinkError::ConnectionRefused(_)));
                let news = out.link.fail(now, why, jitter);
                let who = match &out.target {
                    Target::Member(node) | Target::Faults(node) => {
                        format!("node {node} at {}", out.link.address)
                    }
                    Target::Transient(address) => address.to_string(),
                };
                if let Some(why) = news {
                    if should_warn {
                        tracing::warn!("cannot connect to {who}: {why}");
                    } else {
                        tracing::debug!("cannot connect to {who}: {why}");
                    }
                }
                if let LinkError::Handshake(error) = &failure {
                    self.on_rejected(error, now);
                }
            }
        }
    }

    fn jitter(&mut self) -> f64 {
        // xorshift64: reconnect timing does not affect safety.
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        (self.random >> 11) as f64 / (1u64 << 53) as f64
    }
}
