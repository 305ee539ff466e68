//! Checks of nodes that half work: which resource is slow, and whether clients suffer from it now.
//!
//! A node is slow in comparison with the other nodes, which then avoid it, or with its own past.
//! Only the second finds a majority of slow disks.

use super::finding::{Finding, Kind};
use super::survey::Survey;
use proto::peer::SlowCause;
use proto::status::{HealthStatus, NodeStatus};

/// Fsyncs of this length delay clients noticeably, even if all disks are alike.
const HARMFUL_FSYNC_US: u64 = 100_000;
const CHECK_DISK: &str = "check its kernel log, the I/O load of its machine, and the limits of its volume";

/// The findings and notes about all members that are up.
pub(super) fn check(survey: &Survey) -> impl Iterator<Item = Finding> {
    survey.first().nodes.iter().filter(|member| member.is_up()).filter_map(|member| {
        let status = survey.statuses.get(&member.id);
        let is_stalled = status.is_some_and(|status| status.disk == "stalled");
        let finding = verdict(member, status.map(|status| status.health).unwrap_or_default())?;
        // `disk_stalled` has said the same.
        (!is_stalled || finding.kind != Kind::DiskSlow.name()).then_some(finding)
    })
}

fn verdict(member: &NodeStatus, own: HealthStatus) -> Option<Finding> {
    let id = member.id;
    let ongoing = member.slowness.as_ref().filter(|slowness| !slowness.has_recovered);
    let has = |cause: SlowCause| ongoing.is_some_and(|slowness| slowness.cause == cause.name());
    let effect = if member.slow { ", so leaders avoid it" } else { "" };
    let (kind, message, action) = if has(SlowCause::Cpu) || own.cpu_wait_percent.is_some() {
        let share = own.cpu_wait_percent.map_or("much".to_owned(), |percent| format!("{percent}%"));
        (
            Kind::CpuStarved,
            format!("node {id} waits for a CPU for {share} of the time{effect}"),
            "check the load of its machine, its CPU quota and its priority, and whether the machine swaps",
        )
    } else if has(SlowCause::PacketLoss) {
        (
            Kind::NodeSlow,
            format!("the frames of node {id} arrive in bursts, as when its network loses packets{effect}"),
            "check its network; `nstat` on its machine counts retransmissions",
        )
    } else if let Some(fsync_us) = own.slow_fsync_us {
        let is_harmful = has(SlowCause::Disk) || fsync_us >= HARMFUL_FSYNC_US;
        let usual = own.usual_fsync_us.map(|us| format!(" instead of {}", ms(us))).unwrap_or_default();
        let message = format!("the disk of node {id} takes {} for an fsync{usual}{effect}", ms(fsync_us));
        (if is_harmful { Kind::DiskSlow } else { Kind::DiskSlower }, message, CHECK_DISK)
    } else if has(SlowCause::Disk) {
        let fsync = member.fsync_us.map(|us| format!(" ({} for an fsync)", ms(us))).unwrap_or_default();
        let message = format!("the disk of node {id} is much slower than the others{fsync}{effect}");
        (Kind::DiskSlower, message, CHECK_DISK)
    } else if member.slowness.as_ref().is_some_and(|slowness| slowness.has_recovered) {
        let message = format!("node {id} was recently much slower than its peers, so leaders still avoid it");
        (Kind::NodeAvoided, message, "they return within five minutes, unless it becomes slow again")
    } else if member.slow {
        (
            Kind::NodeSlow,
            format!("node {id} is or recently was much slower than its peers{effect}"),
            "check its network and CPU; `quartet status` shows the round trips",
        )
    } else {
        return None;
    };
    Some(kind.finding([id], message, action))
}

fn ms(us: u64) -> String {
    format!("{:.*} ms", usize::from(us < 10_000), us as f64 / 1e3)
}
