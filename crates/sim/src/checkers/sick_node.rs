//! A node that half works is no worse for the other nodes' clients than a dead one.
//!
//! With one node killed, every request at the others succeeds once the failover is over. So from
//! `ADAPTATION_NS` after the fault has begun, none of their calls may fail. A node whose only fault
//! is its disk can forward requests, so the same holds for its own clients. `actors::office` checks
//! caches, watches and revoked users in that period.
//!
//! At the end of that period, the statuses must show the sick node and its resource, and no other.

use super::availability::FailedCall;
use crate::faults::sickness::{Ailment, Sickness};
use crate::runner::verdict::Failure;
use crate::world::schedule::{Instant, SECOND};
use crate::world::{World, id_of};
use proto::peer::SlowCause;
use proto::status::Status;

/// How long the cluster may take to adapt to a sick node.
pub(crate) const ADAPTATION_NS: u64 = 15 * SECOND;

/// Whether a client of this node must not notice the fault in what it begins at this time.
pub(crate) fn is_hidden(sickness: Sickness, node: usize, at: Instant) -> bool {
    at >= sickness.since.after(ADAPTATION_NS) && (node != sickness.node || sickness.is_of_disk())
}

/// Checks that a call was allowed to fail. The faults last until `end`.
pub(crate) fn check_failed_call(
    sickness: Sickness,
    end: Instant,
    failed: &FailedCall,
) -> Result<(), Failure> {
    let FailedCall { node, sent, call, error, .. } = failed;
    if *sent >= end || !is_hidden(sickness, *node, *sent) {
        return Ok(());
    }
    let explanation = format!("{sickness}; {call}, sent to node {} at {sent}, got {error}", node + 1);
    Err(Failure::liveness("a sick node fails no request that a dead one would not", explanation))
}

/// Checks what the nodes know about the fault, just before it ends.
pub(crate) fn check_diagnosis(world: &World) -> Result<(), Failure> {
    let Some(sickness) = world.params.actors.sickness else { return Ok(()) };
    let fail =
        |why: String| Err(Failure::liveness("the statuses name the sick node", format!("{sickness}; {why}")));
    let own = world.status_of(sickness.node);
    let sick_id = id_of(sickness.node).0;
    let mut is_named = false;
    let others = (0..world.nodes()).filter(|node| *node != sickness.node);
    for status in others.filter_map(|node| world.status_of(node)) {
        if let Some(other) = status.nodes.iter().find(|it| it.id != sick_id && (it.slow || !it.is_up())) {
            return fail(format!("node {} sees {other:?}", status.node));
        }
        is_named |= own.as_ref().is_none_or(|own| is_shown(sickness.ailment, own, &status));
    }
    let is_of_one_link = matches!(
        sickness.ailment,
        Ailment::OneWay { peer: Some(_), .. } | Ailment::Lossy { peer: Some(_), .. }
    );
    match own {
        _ if !is_named => fail("no status shows the cause".to_owned()),
        _ if !is_of_one_link && world.leads_something(sickness.node) => fail("it still leads".to_owned()),
        Some(own) if own.health.is_stuck == own.ready && sickness.is_of_disk() => {
            fail(format!("its readiness is wrong: {:?}", own.health))
        }
        _ => Ok(()),
    }
}

/// Whether the sick node's own status and that of another node show an ailment.
fn is_shown(ailment: Ailment, own: &Status, other: &Status) -> bool {
    let Some(member) = other.member(own.node) else { return false };
    let is_slow = |cause: SlowCause| member.slowness.as_ref().is_some_and(|it| it.cause == cause.name());
    match ailment {
        Ailment::FullDisk => own.disk == "low" || own.disk == "out" && own.health.is_stuck,
        Ailment::HungDisk => own.health.is_disk_hung && own.health.is_stuck,
        Ailment::SlowDisk { .. } | Ailment::DiskBursts { .. } => is_slow(SlowCause::Disk),
        Ailment::StarvedCpu { .. } => is_slow(SlowCause::Cpu) || !member.is_up(),
        Ailment::OneWay { peer: None, is_inbound } => !member.is_up() && member.is_deaf == is_inbound,
        Ailment::OneWay { .. } => member.via.is_some() || own.nodes.iter().any(|it| it.via.is_some()),
        Ailment::Lossy { peer: None, .. } => is_slow(SlowCause::PacketLoss) || !member.is_up(),
        Ailment::Lossy { .. } => member.is_link_lossy,
    }
}
