//! Bounds the waiting times of bystanders while several shards have no quorum.
//!
//! A minority of the nodes is killed, frozen or cut off at one moment. They are chosen so that many
//! shards are lost, but not all. *Doomed* clients keep sending transactions and scripts that need a
//! lost shard, and that also write a *shared* key of a healthy one. *Bystanders* need only healthy
//! shards:
//!
//! * One increments a key of its own.
//! * If the home shard is healthy, one increments the shared key, and one does so in cross-shard
//!   transactions.
//!
//! No bystander may get an error. They may pause once, for detection and elections. Afterwards none
//! may wait much longer than a request takes, not even when the nodes return. In the end the shared
//! key must have every increment once.

use super::callers::{Caller, success};
use super::layout::Layout;
use super::settle;
use crate::checkers::excuses::Excuse;
use crate::clients::call::Call;
use crate::runner::verdict::Failure;
use crate::workload::lua::script;
use crate::workload::transacting::number;
use crate::world::World;
use crate::world::random::Random;
use crate::world::schedule::{Instant, MILLISECOND, SECOND};

const INVARIANT: &str = "lost shards delay no request for other shards";
/// The pause ends this long after the failure, plus `ROUNDS`. That allows for a repeated election.
const PAUSE_NS: u64 = 2_500 * MILLISECOND;
/// After it, a request may wait for this long, plus `ROUNDS`.
const MAX_WAIT_NS: u64 = 300 * MILLISECOND;
/// In consensus rounds: a request may wait for a batch or two, and then needs its own. If
/// rebalancing moves the sequencer meanwhile, a cross-shard request starts again at the new one.
const ROUNDS: u64 = 24;
/// How long clients send before the failure; and after the pause, and after the return.
const BEFORE_NS: u64 = 200 * MILLISECOND;
const AFTER_NS: u64 = 1_500 * MILLISECOND;
/// A client's requests begin up to this far apart, unless one takes longer.
const INTERVAL_NS: u64 = 100 * MILLISECOND;
const DOOMED_CLIENTS: usize = 3;
const DOOMED_DEADLINE_MS: u64 = 1_200;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    Doomed,
    OwnKey,
    SharedKey,
    CrossShard,
}

#[derive(Clone, Copy, Debug)]
enum Fault {
    Kill,
    Freeze,
    CutOff,
}

struct Client {
    role: Role,
    caller: Caller,
    /// When its request in flight was sent.
    sent: Option<Instant>,
    sends_at: Instant,
    acknowledged: i64,
}

struct Keys {
    own: String,
    shared: String,
    /// In a second healthy shard, if there is one.
    second: Option<String>,
    /// One in each lost shard.
    lost: Vec<String>,
    /// Doomed clients use only this many of those until the pause is over, so that the sequencer
    /// meets the others later.
    used_early: usize,
}

struct Outage {
    keys: Keys,
    clients: Vec<Client>,
    pause_ends: Instant,
    max_wait_ns: u64,
}

pub(super) fn run(world: &mut World, layout: &Layout, random: &mut Random) -> Result<(), Failure> {
    let Some(victims) = choose_victims(layout, random) else { return Ok(()) };
    let fault = *random.pick(&[Fault::Kill, Fault::Freeze, Fault::CutOff]);
    let mut outage = Outage::new(world, layout, &victims, random);
    world.workload.stats.drills.outages += 1;
    world.workload.stats.drills.lost_shards += outage.keys.lost.len() as u64;

    outage.run_clients(world, world.now().after(BEFORE_NS), random)?;
    world.trace.add(world.schedule.now(), None, "drill", &[], || {
        format!("{fault:?} of nodes {:?}", victims.iter().map(|node| node + 1).collect::<Vec<usize>>())
    });
    inject(world, fault, &victims);
    outage.run_clients(world, outage.pause_ends.after(AFTER_NS + outage.max_wait_ns), random)?;
    world.heal();
    outage.run_clients(world, world.now().after(AFTER_NS + outage.max_wait_ns), random)?;
    outage.await_replies(world)?;
    settle(world)?;
    outage.check_increments(world)
}

/// A minority of the nodes that takes the most shards with it, and leaves two if possible. The home
/// shard mostly survives.
fn choose_victims(layout: &Layout, random: &mut Random) -> Option<Vec<usize>> {
    let nodes = layout.serving();
    let subset = |bits: usize| (0..nodes.len()).filter(move |at| bits >> at & 1 == 1).map(|at| nodes[at]);
    let lost = |victims: &[usize]| layout.shards().filter(|shard| !layout.survives(*shard, victims)).count();
    let mut candidates: Vec<Vec<usize>> = (1..1 << nodes.len()).map(|bits| subset(bits).collect()).collect();
    candidates.retain(|victims| {
        2 * victims.len() < nodes.len() && (1..layout.shards().len()).contains(&lost(victims))
    });
    random.shuffle(&mut candidates);
    let keeps_home = random.chance(3, 4);
    candidates.into_iter().max_by_key(|victims| {
        let leaves_two = lost(victims) + 2 <= layout.shards().len();
        (layout.survives(0, victims) == keeps_home, leaves_two, lost(victims))
    })
}

/// The fault lasts until the world is healed.
fn inject(world: &mut World, fault: Fault, victims: &[usize]) {
    const HOUR_NS: u64 = 3_600 * SECOND;
    for &node in victims {
        match fault {
            Fault::Kill => world.crash_for(node, false, HOUR_NS),
            Fault::Freeze => world.machines[node].paused_until = world.now().after(HOUR_NS),
            Fault::CutOff => {
                for other in (0..world.nodes()).filter(|other| *other != node) {
                    world.network.cut_pair(node, other);
                }
            }
        }
    }
    world.update_links();
}

impl Outage {
    fn new(world: &mut World, layout: &Layout, victims: &[usize], random: &mut Random) -> Outage {
        let (mut healthy, lost): (Vec<usize>, Vec<usize>) =
            layout.shards().partition(|shard| layout.survives(*shard, victims));
        random.shuffle(&mut healthy);
        let keys = Keys {
            own: layout.key(healthy[0], "own"),
            shared: layout.key(healthy[0], "shared"),
            second: healthy.get(1).map(|shard| layout.key(*shard, "second")),
            lost: lost.iter().map(|shard| layout.key(*shard, "lost")).collect(),
            used_early: random.index(lost.len()) + usize::from(random.chance(1, 3)),
        };
        let mut roles = vec![Role::Doomed; DOOMED_CLIENTS];
        roles.push(Role::OwnKey);
        // Without the home shard, the keys of the last batch stay locked.
        if !Excuse::SequencerLost.applies(!layout.survives(0, victims)) {
            roles.push(Role::SharedKey);
            roles.extend(keys.second.is_some().then_some(Role::CrossShard));
        }
        let survivors: Vec<usize> =
            layout.serving().iter().copied().filter(|node| !victims.contains(node)).collect();
        let now = world.now();
        let rounds_ns = ROUNDS * world.round_ns();
        let connect = |role: Role| {
            let caller = Caller::connect(world, *random.pick(&survivors));
            Client { role, caller, sent: None, sends_at: now, acknowledged: 0 }
        };
        Outage {
            keys,
            clients: roles.into_iter().map(connect).collect(),
            pause_ends: now.after(BEFORE_NS + PAUSE_NS + rounds_ns),
            max_wait_ns: MAX_WAIT_NS + rounds_ns,
        }
    }

    fn run_clients(&mut self, world: &mut World, until: Instant, random: &mut Random) -> Result<(), Failure> {
        while world.now() < until {
            let now = world.now();
            let is_early = world.now() < self.pause_ends;
            for client in self.clients.iter_mut().filter(|client| client.sent.is_none()) {
                if now >= client.sends_at
                    && let Some(call) = self.keys.draw_request(client.role, is_early, random)
                {
                    client.caller.send(world, call);
                    client.sent = Some(now);
                    client.sends_at = now.after(random.below(INTERVAL_NS));
                }
            }
            self.step(world)?;
            self.check_waiting_times(world)?;
        }
        Ok(())
    }

    fn await_replies(&mut self, world: &mut World) -> Result<(), Failure> {
        let end = world.now().after(60 * SECOND);
        while self.clients.iter().any(|client| client.sent.is_some()) {
            if world.now() >= end {
                return Err(Failure::liveness("clients receive their replies", "after an outage"));
            }
            self.step(world)?;
        }
        Ok(())
    }

    /// Runs the world for a moment, and takes the replies.
    fn step(&mut self, world: &mut World) -> Result<(), Failure> {
        world.run_until(world.next_event_at().after(MILLISECOND));
        for client in &mut self.clients {
            let Some(outcome) = client.caller.take_outcome(world) else { continue };
            client.sent = None;
            match success(outcome) {
                Ok(_) => client.acknowledged += 1,
                Err(_) if client.role == Role::Doomed => {}
                Err(why) => return Err(Failure::liveness(INVARIANT, format!("{:?} got {why}", client.role))),
            }
        }
        world.failure.clone().map_or(Ok(()), Err)
    }

    fn check_waiting_times(&self, world: &World) -> Result<(), Failure> {
        let now = world.now();
        for client in self.clients.iter().filter(|client| client.role != Role::Doomed) {
            let Some(sent) = client.sent else { continue };
            let is_late = now > sent.after(self.max_wait_ns).max(self.pause_ends);
            let starts_again = is_late
                && Excuse::LeaderMoved
                    .applies(client.role == Role::CrossShard && world.sequencer_handover_at >= Some(sent));
            let max_wait_ns = self.max_wait_ns + if starts_again { ROUNDS * world.round_ns() } else { 0 };
            if now > sent.after(max_wait_ns).max(self.pause_ends) {
                let [waited, allowed] = [now.0 - sent.0, max_wait_ns].map(|ns| ns / MILLISECOND);
                let explanation =
                    format!("{:?} has waited for {waited} ms, and {allowed} ms are allowed", client.role);
                return Err(Failure::liveness(INVARIANT, explanation));
            }
        }
        Ok(())
    }

    /// Each doomed request has incremented both of its keys or neither.
    fn check_increments(&self, world: &mut World) -> Result<(), Failure> {
        let Keys { own, shared, lost, .. } = &self.keys;
        let mut read = |key: &String| {
            let reply = self.clients[0].caller.call(world, Call::new(format!("GET {key}")))?;
            number(&reply).map_err(|why| Failure::safety("replies are valid", why))
        };
        let found = [read(own)?, read(shared)? - lost.iter().map(&mut read).sum::<Result<i64, Failure>>()?];
        let acknowledged = |roles: &[Role]| -> i64 {
            let clients = self.clients.iter().filter(|client| roles.contains(&client.role));
            clients.map(|client| client.acknowledged).sum()
        };
        let expected = [acknowledged(&[Role::OwnKey]), acknowledged(&[Role::SharedKey, Role::CrossShard])];
        if found != expected {
            let explanation = format!("bystanders made {expected:?} increments, and the keys show {found:?}");
            return Err(Failure::safety("transactions are atomic and applied once", explanation));
        }
        Ok(())
    }
}

impl Keys {
    fn draw_request(&self, role: Role, is_early: bool, random: &mut Random) -> Option<Call> {
        let increment = |key: &String| format!("INCR {key}");
        let other = match role {
            Role::OwnKey => return Some(Call::new(increment(&self.own))),
            Role::SharedKey => return Some(Call::new(increment(&self.shared))),
            Role::CrossShard => self.second.as_ref()?,
            Role::Doomed if is_early && self.used_early == 0 => return None,
            Role::Doomed if is_early => random.pick(&self.lost[..self.used_early]),
            Role::Doomed => random.pick(&self.lost),
        };
        let lines = [increment(&self.shared), increment(other)];
        // A script that declares one key finds out at run time that it needs the other shard.
        let call = match random.index(3) {
            0 => Call::multi(&lines),
            declared => script(&format!("{role:?}"), declared, &lines),
        };
        Some(if role == Role::Doomed { call.within_ms(DOOMED_DEADLINE_MS) } else { call })
    }
}
