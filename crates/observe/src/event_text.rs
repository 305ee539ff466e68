//! The log message and log level of each node event.

use proto::ids::GroupId;
use proto::ids::NodeId;
use proto::peer::SlowCause;
use proto::values::printable::escape;
use tracing::Level;
use worker::event::Event;

/// Returns an event's log level and message.
pub fn describe(event: &Event) -> (Level, String) {
    match event {
        Event::LeaderElected { group, term } => {
            (Level::DEBUG, format!("became leader of {} in term {term}", name(*group)))
        }
        Event::LeaderLost { group, term } => {
            (Level::DEBUG, format!("lost leadership of {} (term {term})", name(*group)))
        }
        Event::TransferBegun { group, to } => {
            (Level::DEBUG, format!("transferring leadership of {} to node {to}", name(*group)))
        }
        Event::PeerHeard { node } => (Level::INFO, format!("node {node} is reachable")),
        Event::PeerSilent { node } => (Level::WARN, format!("node {node} is unreachable")),
        Event::StateDiffers { group, index, node } => (
            Level::ERROR,
            format!(
                "the state of {} at index {index} differs between this node and node {node}: one of them has corrupt memory or computed a wrong result; if a majority agrees on one state, the diverging replica is rebuilt",
                name(*group)
            ),
        ),
        Event::Quarantined { group, index } => (
            Level::ERROR,
            format!(
                "discarded the replica of {} and rebuilding it from a snapshot: at index {index} a majority agreed on a different state; if this happens again, test this machine's memory",
                name(*group)
            ),
        ),
        Event::ReplicaWanted { group } => {
            (Level::INFO, format!("adding a replica of {} from the other nodes", name(*group)))
        }
        Event::ReplicaGone { group } => {
            (Level::INFO, format!("removed the replica of {}: it moved to other nodes", name(*group)))
        }
        Event::GroupForceRecovered { group, index, uncertain } => (
            Level::WARN,
            format!(
                "forced recovery of {} from this node's replica at index {index}: later entries are lost, and {uncertain} of the recovered entries may never have been acknowledged",
                name(*group)
            ),
        ),
        Event::MovePlanned { why } => (Level::INFO, format!("planned a replica move: {why}")),
        Event::Rerouted { node, via } if node == via => {
            (Level::INFO, format!("the direct link to node {node} is restored"))
        }
        Event::Rerouted { node, via } => {
            (Level::WARN, format!("the direct link to node {node} is down; relaying through node {via}"))
        }
        Event::SlowNode { node, is_own, cause: Some(cause) } => {
            let why = match cause {
                SlowCause::Cpu => "its process waits for a CPU; check the machine's load and its CPU quota",
                SlowCause::Disk => "its fsyncs are slow; check its disk",
                SlowCause::PacketLoss => "its frames arrive in bursts; check its network for lost packets",
                SlowCause::RoundTrip => "its round trips are long; check its network and CPU",
            };
            let name = name_of(*node, *is_own);
            (Level::WARN, format!("{name} responds much more slowly than its peers, so it leads only groups that no other node can lead: {why}"))
        }
        Event::SlowNode { node, is_own, cause: None } => {
            (Level::INFO, format!("{} no longer counts as slow", name_of(*node, *is_own)))
        }
        Event::NodeStuck { node, is_own, is_stuck: true } => (
            Level::WARN,
            format!("{} applies no entries, because its disk is full or hung: other replicas serve its clients, and it is not ready", name_of(*node, *is_own)),
        ),
        Event::NodeStuck { node, is_own, is_stuck: false } => {
            (Level::INFO, format!("{} no longer counts as stuck", name_of(*node, *is_own)))
        }
        Event::Relayed { bytes } => (Level::TRACE, format!("relayed a frame of {bytes} bytes")),
        Event::PeerRejected { node, why } => (Level::WARN, format!("rejected a message from node {node}: {why}")),
        Event::ClockChecked { is_own: true, is_wrong: true, ahead_ms, .. } => (
            Level::WARN,
            format!(
                "this machine's clock is {} the majority's: this node uses the majority's time and leads no shard until its clock is correct; synchronize it (NTP)",
                apart(*ahead_ms)
            ),
        ),
        Event::ClockChecked { is_own: true, is_wrong: false, .. } => {
            (Level::INFO, "this machine's clock is correct again".to_owned())
        }
        Event::ClockChecked { node, is_wrong: true, ahead_ms, .. } => (
            Level::WARN,
            format!(
                "the clock of node {node} is {} the majority's: node {node} leads no shard until its clock is correct; synchronize it (NTP)",
                apart(*ahead_ms)
            ),
        ),
        Event::ClockChecked { node, is_wrong: false, .. } => {
            (Level::INFO, format!("the clock of node {node} is correct again"))
        }
        Event::ClocksDisputed { disputed: true } => (
            Level::WARN,
            "no majority of the nodes' clocks agrees: cluster time keeps advancing from its last value; synchronize the clocks (NTP)"
                .to_owned(),
        ),
        Event::ClocksDisputed { disputed: false } => {
            (Level::INFO, "a majority of the nodes' clocks agrees again".to_owned())
        }
        Event::TimeStepped { by_ms } => (
            Level::WARN,
            format!(
                "the clocks of a majority of nodes were changed, and cluster time stepped by {} s: keys with an expiry in that interval have expired",
                *by_ms as f64 / 1_000.0
            ),
        ),
        Event::SnapshotWritten { group, index } => {
            (Level::DEBUG, format!("wrote a snapshot of {} up to index {index}", name(*group)))
        }
        Event::SnapshotOffered { group, to, index } => {
            (Level::INFO, format!("offering a snapshot of {} at index {index} to node {to}", name(*group)))
        }
        Event::ReloadBegun { group } => (
            Level::INFO,
            format!("received a large snapshot of {}; other nodes serve its requests while this one frees the old data and loads the new", name(*group)),
        ),
        Event::SnapshotInstalled { group, index, fetched_slots, kept_slots } => (
            Level::INFO,
            format!(
                "installed a snapshot of {} at index {index}: {fetched_slots} slots fetched, {kept_slots} reused",
                name(*group)
            ),
        ),
        Event::GroupPoisoned { group, why } => (
            Level::ERROR,
            format!("an assertion failed in {}; restarting its replica from durable state: {why}", name(*group)),
        ),
        Event::SnapshotDamaged { group, why } => (
            Level::ERROR,
            format!(
                "{why}; the replica of {} is rebuilt from the other nodes, and its old files are then kept as damaged-snapshot-*; check the disk, and run `quartet doctor` if the node does not become ready",
                name(*group)
            ),
        ),
        Event::RebuildBegun { groups: 1, alone: 0 } => (
            Level::WARN,
            "rebuilding: fetching one replica from the other nodes; it does not vote until it is rebuilt".to_owned(),
        ),
        Event::RebuildBegun { groups, alone: 0 } => (
            Level::WARN,
            format!(
                "rebuilding: fetching the replicas of {groups} groups from the other nodes; they do not vote until they are rebuilt"
            ),
        ),
        Event::RebuildBegun { groups, alone } => (
            Level::ERROR,
            format!(
                "rebuilding: fetching the replicas of {groups} groups from the other nodes; {alone} of these groups have no other replica, so their data is lost; restore the files that were set aside if they are readable elsewhere, or bootstrap a new cluster"
            ),
        ),
        Event::RebuildWanted { group, node } => (
            Level::INFO,
            format!("adding the empty replica of {} on node {node} to its group", name(*group)),
        ),
        Event::ReplicaRebuilt { group, index, fetched_slots, kept_slots } => (
            Level::INFO,
            format!(
                "rebuilt {} at index {index}: {fetched_slots} slots fetched, {kept_slots} reused",
                name(*group)
            ),
        ),
        Event::SlowCommand { group, coordinator, took, script } => {
            let script = script.as_ref().map(|text| format!("; its script begins with '{}'", escape(&String::from_utf8_lossy(text))));
            let shard = name(*group);
            let ms = took.as_millis();
            let script = script.unwrap_or_default();
            (Level::WARN, format!("{shard}: a command from a client of node {coordinator} ran for {ms} ms and delayed other requests; see SLOWLOG GET at that node{script}"))
        }
        Event::SlowBatch { took, requests, runs, script, largest_key } => {
            let shown = |text: &[u8]| escape(&String::from_utf8_lossy(text)).to_string();
            let script = script.as_ref().map(|text| format!("; its costliest script begins with '{}'", shown(text)));
            let key = largest_key.as_ref().map(|(key, bytes)| format!("; its largest key is '{}' ({bytes} bytes)", shown(key)));
            let ms = took.as_millis();
            let script = script.unwrap_or_default();
            let key = key.unwrap_or_default();
            (Level::WARN, format!("a cross-shard batch took {ms} ms (requests: {requests}, runs: {runs}){script}{key}"))
        }
        Event::MemoryLimit { reached: true } => {
            (Level::WARN, "memory limit reached: rejecting writes that add data".to_owned())
        }
        Event::MemoryLimit { reached: false } => (Level::INFO, "memory use is below the limit again".to_owned()),
        Event::DiskSpace { low: _, out: true, free_bytes } => (
            Level::ERROR,
            format!(
                "the disk is full ({free_bytes} bytes free): this node writes nothing and still serves reads; free space on the data directory's file system, and writes resume automatically"
            ),
        ),
        Event::DiskSpace { low: true, out: false, free_bytes } => (
            Level::WARN,
            format!(
                "the disk is nearly full ({free_bytes} bytes free): rejecting writes that add data; free space on the data directory's file system, and they resume automatically"
            ),
        ),
        Event::DiskSpace { low: false, out: false, free_bytes } => {
            (Level::INFO, format!("disk space is available again ({free_bytes} bytes free)"))
        }
        Event::SpaceRanOut { place } => (
            Level::WARN,
            format!(
                "there is no space for {place}; retrying later; if the disk has free space, check the disk quota and the file size limit (`ulimit -f`)"
            ),
        ),
        Event::DiskStalled { stalled: true } => (
            Level::WARN,
            "a WAL fsync has stalled for a second: transferring leadership to other nodes".to_owned(),
        ),
        Event::DiskStalled { stalled: false } => (Level::INFO, "the disk is responding again".to_owned()),
        Event::LogSynced { bytes } => (Level::TRACE, format!("fsynced {bytes} bytes of the WAL")),
    }
}

/// Logs the event.
pub fn log(event: &Event) {
    let (level, text) = describe(event);
    // `tracing`'s macros need a level that is fixed at compile time.
    match level {
        Level::ERROR => tracing::error!("{text}"),
        Level::WARN => tracing::warn!("{text}"),
        Level::INFO => tracing::info!("{text}"),
        Level::DEBUG => tracing::debug!("{text}"),
        Level::TRACE => tracing::trace!("{text}"),
    }
}

/// Formats a clock offset, such as "1.5 s behind".
fn apart(ahead_ms: i64) -> String {
    let seconds = ahead_ms.unsigned_abs() as f64 / 1_000.0;
    let where_to = if ahead_ms < 0 { "behind" } else { "ahead of" };
    format!("{seconds:.1} s {where_to}")
}

fn name(group: GroupId) -> String {
    match group.shard() {
        Some(shard) => format!("shard {shard}"),
        None => "the metadata group".to_owned(),
    }
}

fn name_of(node: NodeId, is_own: bool) -> String {
    if is_own { "this node".to_owned() } else { format!("node {node}") }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::ids::{NodeId, Term};

    #[test]
    fn groups_are_named_by_shard_number() {
        let (level, text) = describe(&Event::LeaderElected { group: GroupId(4), term: Term(7) });
        assert_eq!((level, text.as_str()), (Level::DEBUG, "became leader of shard 3 in term 7"));
        let (_, text) = describe(&Event::TransferBegun { group: GroupId::METADATA, to: NodeId(2) });
        assert_eq!(text, "transferring leadership of the metadata group to node 2");
    }

    #[test]
    fn a_wrong_clock_message_names_its_node() {
        let message = |is_own, ahead_ms| {
            describe(&Event::ClockChecked { node: NodeId(3), is_own, is_wrong: true, ahead_ms }).1
        };
        assert!(
            message(false, 3_600_000).starts_with("the clock of node 3 is 3600.0 s ahead of the majority's")
        );
        assert!(message(true, -1_500).starts_with("this machine's clock is 1.5 s behind the majority's"));
    }
}
