//! Checks of shards and of the metadata group: quorum, leaders, voters, zones, replicas that are
//! behind.

use super::Voters;
use super::finding::{Finding, Kind, node_list};
use super::group_id::GroupId;
use super::survey::{Group, Survey};
use proto::status::Status;
use std::collections::{BTreeMap, BTreeSet};

pub(super) fn check(survey: &Survey, found: &mut Vec<Finding>) {
    let groups = survey.groups();
    quorums(survey, &groups, found);
    progress(survey, &groups, found);
    found.extend(survey.statuses.values().filter_map(repeated_snapshot));
    voter_counts(survey, &groups, found);
    zones(survey, &groups, found);
}

/// Some groups, and the nodes that cause their problem.
#[derive(Default)]
struct Affected {
    groups: Vec<GroupId>,
    nodes: BTreeSet<u64>,
}

impl Affected {
    fn add(&mut self, group: GroupId, nodes: impl IntoIterator<Item = u64>) {
        self.groups.push(group);
        self.nodes.extend(nodes);
    }

    /// A finding, if there are groups. `message` gets the names of the groups and of the nodes.
    fn finding(self, kind: Kind, message: impl Fn(&str, &str) -> String, action: &str) -> Option<Finding> {
        (!self.groups.is_empty()).then(|| {
            let message = message(&group_list(&self.groups), &node_list(&self.nodes));
            kind.finding(self.nodes, message, action)
        })
    }
}

/// `shard 3`, `8 shards`, `the metadata group`, or `8 shards and the metadata group`.
fn group_list(groups: &[GroupId]) -> String {
    let shards: Vec<&GroupId> = groups.iter().filter(|group| **group != GroupId::Metadata).collect();
    let shards = match shards[..] {
        [] => None,
        [GroupId::Shard(shard)] => Some(format!("shard {shard}")),
        _ => Some(format!("{} shards", shards.len())),
    };
    let metadata = groups.contains(&GroupId::Metadata).then(|| "the metadata group".to_owned());
    shards.into_iter().chain(metadata).collect::<Vec<_>>().join(" and ")
}

fn quorum(group: &Group) -> usize {
    group.voters.len() / 2 + 1
}

fn quorums(survey: &Survey, groups: &[Group], found: &mut Vec<Finding>) {
    let first = survey.first();
    let [mut shards_lost, mut metadata_lost, mut leaderless, mut at_risk]: [Affected; 4] = Default::default();
    let mut is_rebuild_stuck = false;
    for group in groups {
        let rebuilds =
            |node| survey.statuses.get(&node).is_some_and(|status| group.id.is_rebuilding_in(status));
        let voters = Voters::of(group.voters.iter().copied(), |node| first.is_up(node), rebuilds);
        let missing = voters.missing();
        let is_led = group.leader.is_some_and(|leader| first.is_up(leader));
        if !voters.has_quorum() {
            is_rebuild_stuck |= group.voters.len() - voters.rebuilding.len() < quorum(group);
            let lost = if group.id == GroupId::Metadata { &mut metadata_lost } else { &mut shards_lost };
            lost.add(group.id, missing);
        } else if !is_led {
            leaderless.add(group.id, []);
        } else if voters.able.len() == quorum(group) && !missing.is_empty() {
            at_risk.add(group.id, missing);
        }
    }
    let node = first.node;
    let restart = if is_rebuild_stuck {
        "too few replicas are intact to rebuild the others: start any node that is down, then run `quartet recover`, which shows what survives"
    } else {
        "start the nodes that are down or repair the network; if they are permanently lost, run `quartet recover`"
    };
    found.extend(shards_lost.finding(
        Kind::ShardQuorumLost,
        |groups, nodes| format!("node {node} sees no quorum for {groups}, because {nodes} cannot vote"),
        restart,
    ));
    found.extend(metadata_lost.finding(
        Kind::MetadataQuorumLost,
        |groups, nodes| {
            format!(
                "node {node} sees no quorum for {groups}, because {nodes} cannot vote: no node can join or leave, and no replica is replaced"
            )
        },
        restart,
    ));
    found.extend(leaderless.finding(
        Kind::NoLeader,
        |groups, _| format!("node {node} sees no leader for {groups}"),
        "wait for the election; if this lasts, check the logs and the network between the nodes",
    ));
    found.extend(at_risk.finding(
        Kind::QuorumAtRisk,
        |groups, nodes| format!("one more failure can stop {groups}, because {nodes} cannot vote"),
        "do not stop another node",
    ));
}

/// Voters that are rebuilding or lagging. For a learner, neither is a risk.
fn progress(survey: &Survey, groups: &[Group], found: &mut Vec<Finding>) {
    for status in survey.statuses.values() {
        let mut rebuilt = Affected::default();
        for group in
            groups.iter().filter(|g| g.voters.contains(&status.node) && g.id.is_rebuilding_in(status))
        {
            rebuilt.add(group.id, [status.node]);
        }
        found.extend(rebuilt.finding(
            Kind::NodeRebuilding,
            |groups, node| format!("{node} is rebuilding its replicas of {groups}"),
            "do not stop another node until it has finished; `quartet status` shows the progress",
        ));
    }
    for (node, behind) in survey.lagging() {
        let groups: Vec<GroupId> = behind.iter().map(|(group, _)| *group).collect();
        let entries = behind.iter().fold(0_u64, |sum, (_, entries)| sum.saturating_add(*entries));
        found.push(Kind::ReplicaLagging.finding(
            [node],
            format!("node {node} is {entries} log entries behind in {}", group_list(&groups)),
            "do not stop another node until it has caught up; if it does not, check its disk, CPU and network",
        ));
    }
}

/// The transfer that a node has repeated most often.
fn repeated_snapshot(status: &Status) -> Option<Finding> {
    let transfer = status.transfers.iter().max_by_key(|transfer| transfer.attempt)?;
    let attempt = transfer.attempt.filter(|attempt| *attempt > 1)?;
    let node = status.node;
    let leader = transfer.peer;
    let group = group_list(&[GroupId::of(transfer)]);
    Some(Kind::SnapshotRepeated.finding(
        [node],
        format!("node {node} is fetching a snapshot of {group} again (attempt {attempt})"),
        format!(
            "if this continues, write less to it, give node {leader} memory for the writes during a transfer, or check the link and the disk of node {node}"
        ),
    ))
}

fn voter_counts(survey: &Survey, groups: &[Group], found: &mut Vec<Finding>) {
    let first = survey.first();
    let too_few = match first.active().filter(|member| member.may_vote).count() {
        1 | 2 if !first.active().all(|member| member.may_vote) => Some((
            "the voter regions have fewer than three nodes: one failure can stop strong requests",
            "start more nodes there with --join, or list more regions with `quartet settings --voter-regions`",
        )),
        1 => Some((
            "the cluster has one node: if it fails, all data is unavailable",
            "start two more with --join",
        )),
        2 => Some(("the cluster has two nodes: one failure can stop writes", "start a third with --join")),
        _ => None,
    };
    if let Some((message, action)) = too_few {
        return found.push(Kind::TooFewNodes.finding([], message, action));
    }
    let hosts = first.hosts().filter(|host| host.may_vote).count();
    let wanted = if first.replication_factor <= hosts { first.replication_factor } else { 0 };
    let [mut single, mut two, mut even, mut short]: [Affected; 4] = Default::default();
    for group in groups {
        match group.voters.len() {
            0 => {}
            1 => single.add(group.id, [group.voters[0]]),
            2 => two.add(group.id, group.voters.iter().copied()),
            count if count % 2 == 0 && group.id != GroupId::Metadata => even.add(group.id, []),
            count if count < wanted && group.id != GroupId::Metadata => short.add(group.id, []),
            _ => {}
        }
    }
    let planned = "`quartet plan` shows whether replicas are being added";
    let action = match first.nodes.iter().find(|member| member.leaving == "drains") {
        _ if first.replication_factor < 3 => "use three replicas for each shard".to_owned(),
        Some(drained) if hosts < 3 => {
            format!("run `quartet drain {} --undo`, or add a node with --join", drained.id)
        }
        _ if hosts < 3 => "add a node with --join".to_owned(),
        _ => planned.to_owned(),
    };
    found.extend(single.finding(
        Kind::SingleVoter,
        |groups, nodes| {
            format!("there is only one voter for {groups}, on {nodes}: if it fails, there is no failover")
        },
        &action,
    ));
    found.extend(two.finding(
        Kind::TwoVoters,
        |groups, nodes| {
            format!("there are only two voters for {groups}, on {nodes}: one failure loses the quorum")
        },
        &action,
    ));
    found.extend(even.finding(
        Kind::EvenVoters,
        |groups, _| {
            format!("there is an even number of voters for {groups}, which tolerates no more failures than one voter fewer")
        },
        "use an odd number of replicas, and at least as many nodes",
    ));
    found.extend(short.finding(
        Kind::UnderReplicated,
        |groups, _| format!("there are fewer than the configured {wanted} voters for {groups}"),
        planned,
    ));
}

/// Groups that lose their quorum with one zone. A node without a zone shares it with no other.
fn zones(survey: &Survey, groups: &[Group], found: &mut Vec<Finding>) {
    let members = &survey.first().nodes;
    let zone_of: BTreeMap<u64, &str> =
        members.iter().filter_map(|member| Some((member.id, member.zone.as_deref()?))).collect();
    let mut crowded: BTreeMap<(bool, &str), Affected> = BTreeMap::new();
    for group in groups {
        let mut by_zone: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
        for (voter, zone) in group.voters.iter().filter_map(|voter| Some((*voter, *zone_of.get(voter)?))) {
            by_zone.entry(zone).or_default().push(voter);
        }
        for (zone, nodes) in by_zone {
            if nodes.len() > 1 && group.voters.len() - nodes.len() < quorum(group) {
                crowded.entry((group.id == GroupId::Metadata, zone)).or_default().add(group.id, nodes);
            }
        }
    }
    let zones: BTreeSet<Result<&str, u64>> = survey
        .first()
        .hosts()
        .filter(|host| host.may_vote)
        .map(|host| host.zone.as_deref().ok_or(host.id))
        .collect();
    let action = match zones.len() {
        0..3 => "run nodes in at least three zones (--zone)",
        _ => "`quartet plan` shows whether replicas are moving; if not, add nodes in other zones",
    };
    for ((is_metadata, zone), affected) in crowded {
        found.extend(affected.finding(
            if is_metadata { Kind::MetadataZoneRisk } else { Kind::ShardZoneRisk },
            |groups, nodes| format!("a failure of zone {zone} ({nodes}) would stop {groups}"),
            action,
        ));
    }
}
