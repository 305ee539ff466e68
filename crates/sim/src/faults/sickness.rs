//! A fault that lasts: one node half works, from the end of the warm-up until the faults end.
//!
//! The world has no other fault, so every error has one possible cause (`checkers::sick_node`).

use crate::world::random::Random;
use crate::world::schedule::{Instant, MILLISECOND, SECOND};
use crate::world::{Event, World};
use std::fmt;
use std::time::Duration;
use worker::io::Input;

/// What is wrong with the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ailment {
    /// Its disk has no space left.
    FullDisk,
    /// Its disk completes no job.
    HungDisk,
    /// An fsync takes about this long.
    SlowDisk {
        /// The usual duration.
        sync_ms: u64,
    },
    /// Its disk completes no job during a part of each period.
    DiskBursts {
        /// The length of that part.
        stall_ms: u64,
        /// The length of the period.
        period_ms: u64,
    },
    /// Its process runs for only a moment between two pauses.
    StarvedCpu {
        /// The length of a pause.
        pause_ms: u64,
    },
    /// Frames pass in only one direction, and neither end is notified.
    OneWay {
        /// Whether the frames to the node are dropped, instead of those from it.
        is_inbound: bool,
        /// The other end of the only such link. With `None`, all links of the node have the fault.
        peer: Option<usize>,
    },
    /// Packets are lost in both directions, and TCP sends them again.
    Lossy {
        /// The share of lost packets.
        percent: u64,
        /// As for `OneWay`.
        peer: Option<usize>,
    },
}

/// How long a starved process runs between two pauses.
const RUN_MS: u64 = 10;

/// The lasting fault of a world.
#[derive(Clone, Copy, Debug)]
pub struct Sickness {
    /// The sick node.
    pub node: usize,
    /// Its fault.
    pub ailment: Ailment,
    /// When that begins.
    pub since: Instant,
}

impl Sickness {
    /// Draws the fault of one of this many nodes.
    pub(crate) fn draw(nodes: usize, random: &mut Random) -> Sickness {
        let node = random.index(nodes);
        let peer = random.chance(1, 3).then(|| (node + 1 + random.index(nodes - 1)) % nodes);
        let ailment = match random.below(7) {
            0 => Ailment::FullDisk,
            1 => Ailment::HungDisk,
            2 => Ailment::SlowDisk { sync_ms: *random.pick(&[20, 200, 2_000]) },
            3 => {
                let (stall_ms, period_ms) = *random.pick(&[(500, 2_000), (1_200, 4_000), (3_000, 8_000)]);
                Ailment::DiskBursts { stall_ms, period_ms }
            }
            4 => Ailment::StarvedCpu { pause_ms: *random.pick(&[90, 300, 900, 2_500]) },
            5 => Ailment::OneWay { is_inbound: random.chance(1, 2), peer },
            _ => Ailment::Lossy { percent: *random.pick(&[10, 20, 40]), peer },
        };
        Sickness { node, ailment, since: Instant(2 * SECOND + random.below(SECOND)) }
    }

    /// Whether the node's disk is the cause. Its links and its process then work as usual.
    pub(crate) fn is_of_disk(self) -> bool {
        use Ailment::{DiskBursts, FullDisk, HungDisk, SlowDisk};
        matches!(self.ailment, FullDisk | HungDisk | SlowDisk { .. } | DiskBursts { .. })
    }
}

impl fmt::Display for Sickness {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "node {} has {:?} from {} ms", self.node + 1, self.ailment, self.since.0 / MILLISECOND)
    }
}

/// Begins the fault, or its next burst. Healing ends it.
pub(crate) fn strike(world: &mut World) {
    let Some(Sickness { node, ailment, .. }) = world.params.actors.sickness else { return };
    if world.plan.is_none() {
        return;
    }
    let now = world.now();
    let end = Instant(world.params.safety_ns);
    let after_ms = |ms: u64| now.after(ms * MILLISECOND).min(end);
    let others = (0..world.nodes()).filter(|other| *other != node);
    let peers = |only: Option<usize>| others.filter(move |other| only.is_none_or(|only| only == *other));
    world.note(node, "sick", || format!("{ailment:?}"));
    let machine = &mut world.machines[node];
    match ailment {
        Ailment::FullDisk => {
            machine.disk.capacity_bytes = Some(machine.disk.bytes());
            machine.reports_space = true;
        }
        Ailment::HungDisk => machine.stalled_until = end,
        Ailment::SlowDisk { sync_ms } => {
            machine.disk_slowness = sync_ms * MILLISECOND / world.params.disk.sync_ns;
        }
        Ailment::DiskBursts { stall_ms, period_ms } => {
            machine.stalled_until = after_ms(stall_ms);
            world.schedule.at(after_ms(period_ms).after(1), Event::SicknessStrikes);
        }
        Ailment::StarvedCpu { pause_ms } => {
            machine.paused_until = after_ms(pause_ms);
            world.enqueue(node, Input::CpuWait { span: Duration::from_millis(pause_ms) });
            world.schedule.at(after_ms(pause_ms + RUN_MS).after(1), Event::SicknessStrikes);
        }
        Ailment::OneWay { is_inbound, peer } => {
            for peer in peers(peer) {
                let (from, to) = if is_inbound { (peer, node) } else { (node, peer) };
                world.link_faults.swallow_direction(from, to, end);
            }
        }
        Ailment::Lossy { percent, peer } => {
            for peer in peers(peer) {
                world.link_faults.lose_packets(node, peer, percent);
            }
        }
    }
}
