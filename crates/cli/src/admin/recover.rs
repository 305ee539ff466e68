//! `recover`: forces recovery after permanent quorum loss.
//!
//! The command queries every member and reports what would be lost. With `--force`, each affected
//! group continues from the node with the longest log. The nodes do the work (`node`); this
//! command resends its requests until they take effect.
//!
//! Invariant: a node counts as lost only if neither this machine nor any responding member can
//! reach it. The nodes verify this again before they act. A running node whose replica waits to be
//! rebuilt cannot vote either, but stays a member.

use crate::arguments::Recover;
use console::connect::access::Access;
use console::connect::{self, Member};
use console::terminal::exit::{Exit, Failure};
use console::terminal::{output, time};
use proto::status::{ShardStatus, Status};
use quartet_client::Reply;
use server::doctor::Voters;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// How long one node may take to reply.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Nodes detect an unreachable peer within this time.
const DETECTION_TIMEOUT: Duration = Duration::from_secs(5);
/// The interval at which a request without visible effect is resent.
const RESEND_INTERVAL: Duration = Duration::from_secs(3);
/// The overall timeout. A node that recovers a group restarts, and reloads all its data.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(120);

pub(crate) fn run(arguments: &Recover) -> Result<Exit, Failure> {
    let Recover { groups, force, access } = arguments;
    let targets = Targets::read(groups)?;
    let (cluster, mut members) = Cluster::query(access)?;
    let plan = cluster.plan(&targets);
    let everything = cluster.plan(&Targets::ALL);
    cluster.check(&targets, &plan, &everything)?;
    let rest = everything.rest_after(&plan);
    for line in plan.lines(&cluster, rest.is_some()) {
        output::print(format_args!("{line}"))?;
    }
    if !plan.is_empty() && *force {
        execute(&plan, &cluster, &mut members)?;
        let recovered = if rest.is_none() && everything.waiting == 0 {
            "all groups have a leader again"
        } else {
            &format!("recovered {}", plan.names())
        };
        let next = if plan.lost.is_empty() {
            "the cluster now restores the replicas, and `quartet status` shows the progress"
        } else {
            "start new nodes with `quartet start --join HOST:PORT` to restore the replicas"
        };
        output::print(format_args!("done: {recovered}; {next}"))?;
    }
    if let Some(rest) = rest {
        output::print(format_args!(
            "still without a quorum: {}; run `quartet recover` to see the details",
            rest.names()
        ))?;
    }
    if !plan.is_empty() && !force {
        let lost = if plan.lost.is_empty() { "replicas" } else { "nodes" };
        return Err(Failure::new(
            Exit::Rejected,
            format!(
                "nothing was changed; if these {lost} are permanently lost, run the command again with --force"
            ),
        ));
    }
    Ok(Exit::Done)
}

/// The groups to recover.
#[derive(Debug, PartialEq, Eq)]
struct Targets {
    metadata: bool,
    /// `None` for all.
    shards: Option<BTreeSet<u32>>,
}

impl Targets {
    const ALL: Targets = Targets { metadata: true, shards: None };

    fn read(words: &[String]) -> Result<Targets, Failure> {
        if words.is_empty() {
            return Ok(Targets::ALL);
        }
        let mut metadata = false;
        let mut shards = BTreeSet::new();
        for word in words {
            match (word.as_str(), word.parse()) {
                // `directory` is the released name.
                ("metadata" | "directory", _) => metadata = true,
                ("shard" | "shards", _) => {}
                (_, Ok(shard)) => drop(shards.insert(shard)),
                (word, Err(_)) => {
                    return Err(Failure::bad_input(format!(
                        "invalid argument `{word}`: expected `metadata` or a shard number; run `quartet recover` without arguments to see what is lost"
                    )));
                }
            }
        }
        if !metadata && shards.is_empty() {
            return Err(Failure::bad_input(
                "specify the shard numbers, as listed by `quartet status --shards`",
            ));
        }
        Ok(Targets { metadata, shards: Some(shards) })
    }

    fn has(&self, shard: u32) -> bool {
        self.shards.as_ref().is_none_or(|shards| shards.contains(&shard))
    }
}

/// The statuses of all responding nodes.
struct Cluster {
    views: BTreeMap<u64, Status>,
    /// Members that neither this command nor any member can reach.
    unreachable: BTreeSet<u64>,
    /// Members that the cluster can reach but this command cannot, each with the error.
    unqueried: BTreeMap<u64, String>,
}

/// The groups that lost their quorum, and the nodes from which they continue.
#[derive(Debug, Default)]
struct Plan {
    /// Whether the metadata group has lost its quorum.
    metadata: bool,
    /// The shards that have lost their quorum, each with the node that has its longest log. `None`
    /// if no replica survives.
    shards: BTreeMap<u32, Option<u64>>,
    /// The nodes to remove.
    lost: BTreeSet<u64>,
    /// The running nodes whose voters of these groups wait to be rebuilt.
    rebuilding: BTreeSet<u64>,
    /// The number of leaderless shards that still have a quorum.
    waiting: usize,
}

impl Cluster {
    /// Queries all members, and returns those that replied. Right after a failure the other nodes
    /// still report the failed node as up, so this waits until they detect it.
    fn query(access: &Access) -> Result<(Cluster, Vec<Member>), Failure> {
        let end = Instant::now() + DETECTION_TIMEOUT;
        loop {
            let first = connect::status(access)?;
            let members = first.nodes.iter().map(|node| Member::new(access, &first, node));
            let mut members = members.collect::<Result<Vec<_>, _>>()?;
            let cluster = Cluster::of(connect::in_parallel(&mut members, |member| {
                if member.id == first.node {
                    (member.id, Ok(first.clone()))
                } else {
                    (member.id, member.view(ATTEMPT_TIMEOUT).map_err(|error| error.message))
                }
            }));
            if cluster.views.is_empty() {
                let why = format!("node {} is no longer a member; pass another node with --at", first.node);
                return Err(Failure::bad_input(why));
            }
            if cluster.unqueried.is_empty() || Instant::now() >= end {
                members.retain(|member| cluster.views.contains_key(&member.id));
                return Ok((cluster, members));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Classifies the members by their replies.
    fn of(replies: Vec<(u64, Result<Status, String>)>) -> Cluster {
        let mut views = BTreeMap::new();
        let mut failed = BTreeMap::new();
        for (node, reply) in replies {
            match reply {
                Ok(view) => drop(views.insert(node, view)),
                Err(why) => drop(failed.insert(node, why)),
            }
        }
        let is_reached = |node: u64| views.values().any(|view: &Status| view.reaches(node));
        let unreachable = failed.keys().copied().filter(|node| !is_reached(*node)).collect();
        failed.retain(|node, _| is_reached(*node));
        Cluster { views, unreachable, unqueried: failed }
    }

    /// Rejects a plan that cannot work, or that could lose more data than necessary.
    fn check(&self, targets: &Targets, plan: &Plan, everything: &Plan) -> Result<(), Failure> {
        let count = self.views.values().map(|view| view.shards.len()).max().unwrap_or_default();
        if let Some(shard) = targets.shards.iter().flatten().find(|shard| **shard as usize >= count) {
            return Err(Failure::bad_input(format!(
                "shard {shard} does not exist; `quartet status --shards` lists the shards"
            )));
        }
        if plan.is_empty() {
            return Ok(());
        }
        if let Some((node, why)) = self.unqueried.first_key_value() {
            return Err(Failure::new(
                Exit::Unreachable,
                format!(
                    "nothing was changed: node {node} is running and may have the newest data, but cannot be queried ({why}); run the command on a machine that can reach its client port"
                ),
            ));
        }
        if everything.metadata && !plan.metadata {
            return Err(Failure::new(
                Exit::Rejected,
                "nothing was changed: the metadata group has also lost its quorum, and no shard can be recovered without it; add `metadata` to the command",
            ));
        }
        Ok(())
    }

    /// The voters of a shard, or with `None` of the metadata group, if too few of them can vote.
    fn without_quorum(&self, shard: Option<u32>, replicas: &[u64], learners: &[u64]) -> Option<Voters> {
        let voters = Voters::of(
            replicas.iter().copied().filter(|node| !learners.contains(node)),
            |node| !self.unreachable.contains(&node),
            |node| self.views.get(&node).is_some_and(|view| view.rebuilds(shard)),
        );
        (!voters.has_quorum()).then_some(voters)
    }

    fn plan(&self, targets: &Targets) -> Plan {
        let mut plan = Plan::default();
        if targets.metadata
            && let Some(placement) = self.views.values().next().map(|view| &view.metadata_placement)
            && let Some(voters) = self.without_quorum(None, &placement.replicas, &placement.learners)
        {
            plan.metadata = true;
            plan.lost.clone_from(&self.unreachable);
            plan.rebuilding.extend(voters.rebuilding);
        }
        let first = self.views.values().next().expect("at least one node replied");
        for shard in first.shards.iter().filter(|shard| targets.has(shard.shard)) {
            let Some(voters) = self.without_quorum(Some(shard.shard), &shard.replicas, &shard.learners)
            else {
                let all = self.views.values().flat_map(|view| &view.shards);
                let is_led = all.filter(|other| other.shard == shard.shard).any(|s| s.leader.is_some());
                plan.waiting += usize::from(!is_led);
                continue;
            };
            plan.lost.extend(voters.unreachable);
            plan.rebuilding.extend(voters.rebuilding);
            plan.shards.insert(shard.shard, self.longest(shard));
        }
        plan
    }

    /// The node with the longest log of a shard.
    fn longest(&self, shard: &ShardStatus) -> Option<u64> {
        let has = |(node, view): (&u64, &Status)| {
            let local = view.shards.iter().find(|s| s.shard == shard.shard)?.local.clone()?;
            Some((local.last_term, local.last, *node))
        };
        self.views.iter().filter_map(has).max().map(|(_, _, node)| node)
    }

    /// The commit time of the newest write that a node has applied in these shards.
    fn newest_ms(&self, node: u64, shards: &[u32]) -> u64 {
        let local = |shard: &&ShardStatus| shards.contains(&shard.shard);
        let of_node = self.views[&node].shards.iter().filter(local).filter_map(|shard| shard.local.as_ref());
        of_node.map(|local| local.applied_at_ms).max().unwrap_or_default()
    }
}

impl Plan {
    fn is_empty(&self) -> bool {
        !self.metadata && self.shards.is_empty()
    }

    /// The groups of this plan that `part` does not recover, if there are any.
    fn rest_after(&self, part: &Plan) -> Option<Plan> {
        let mut shards = self.shards.clone();
        shards.retain(|shard, _| !part.shards.contains_key(shard));
        let rest = Plan { metadata: self.metadata && !part.metadata, shards, ..Plan::default() };
        Some(rest).filter(|rest| !rest.is_empty())
    }

    /// Lists the groups: `the metadata group and shards 0 to 3`.
    fn names(&self) -> String {
        let numbers: Vec<u32> = self.shards.keys().copied().collect();
        let shards = (!numbers.is_empty()).then(|| shard_list(&numbers));
        let metadata = self.metadata.then(|| "the metadata group".to_owned());
        metadata.into_iter().chain(shards).collect::<Vec<_>>().join(" and ")
    }

    /// The node from which the metadata group continues. All responding nodes have the same
    /// metadata, but only the group's replicas know which of its voters are being rebuilt.
    fn metadata_node(cluster: &Cluster) -> u64 {
        let best = cluster.views.values().min_by_key(|view| (view.metadata.is_none(), !view.rebuilds(None)));
        best.expect("at least one node replied").node
    }

    /// `has_rest`: groups outside this plan are lost.
    fn lines(&self, cluster: &Cluster, has_rest: bool) -> Vec<String> {
        let mut lines = Vec::new();
        if self.waiting > 0 {
            lines.push(format!(
                "{} shards have no leader, but still have a quorum; wait a moment and run the command again",
                self.waiting
            ));
        }
        if self.is_empty() {
            lines.push(if has_rest {
                "the specified groups have a quorum and need no recovery".to_owned()
            } else {
                "no group has lost its quorum: nothing to recover".to_owned()
            });
            return lines;
        }
        if !self.lost.is_empty() {
            lines.push(format!(
                "lost: {}, causing quorum loss; lost nodes are removed and must never be restarted with their old data",
                node_list(&self.lost)
            ));
        }
        if !self.rebuilding.is_empty() {
            lines.push(format!(
                "damaged: replicas on {}, which cannot be rebuilt without a quorum; these nodes stay members and get new replicas",
                node_list(&self.rebuilding)
            ));
        }
        if self.metadata {
            lines.push(format!("the metadata group continues from node {}", Self::metadata_node(cluster)));
        }
        let mut by_node: BTreeMap<Option<u64>, Vec<u32>> = BTreeMap::new();
        for (shard, node) in &self.shards {
            by_node.entry(*node).or_default().push(*shard);
        }
        for (node, shards) in &by_node {
            let names = shard_list(shards);
            lines.push(match node {
                Some(node) => format!(
                    "node {node} has the longest log of {names}: its newest write is from {}, and later writes are lost",
                    time::utc_ms(cluster.newest_ms(*node, shards))
                ),
                None => format!("no replica of {names} survives: all keys there are lost"),
            });
        }
        lines
    }
}

fn node_list(nodes: &BTreeSet<u64>) -> String {
    nodes.iter().map(|node| format!("node {node}")).collect::<Vec<_>>().join(", ")
}

fn shard_list(numbers: &[u32]) -> String {
    format!("{} {}", if numbers.len() == 1 { "shard" } else { "shards" }, ranges(numbers))
}

/// Formats ascending numbers as ranges: `0 to 3, 7`.
fn ranges(numbers: &[u32]) -> String {
    let mut runs: Vec<(u32, u32)> = Vec::new();
    for number in numbers {
        match runs.last_mut() {
            Some((_, last)) if *last + 1 == *number => *last = *number,
            _ => runs.push((*number, *number)),
        }
    }
    let text = |(first, last): &(u32, u32)| match last - first {
        0 => first.to_string(),
        1 => format!("{first}, {last}"),
        _ => format!("{first} to {last}"),
    };
    runs.iter().map(text).collect::<Vec<_>>().join(", ")
}

/// `members` are the responding members, in ID order.
fn execute(plan: &Plan, cluster: &Cluster, members: &mut [Member]) -> Result<(), Failure> {
    let fallback_node = Plan::metadata_node(cluster);
    if plan.metadata {
        // It has the new metadata first, so it also gets the later requests first.
        members.sort_by_key(|member| member.id != fallback_node);
        repeat_until_done(plan, &mut members[..1], |view| {
            let leads = view.metadata.as_ref().is_some_and(|here| here.leader == Some(fallback_node));
            (!leads).then(|| ("DIRECTORY", plan.lost.iter().copied().collect())).into_iter().collect()
        })?;
    } else {
        repeat_until_done(plan, members, |view| {
            plan.lost
                .iter()
                .filter(|node| is_member(view, **node))
                .map(|node| ("REMOVE", vec![*node]))
                .collect()
        })?;
    }
    repeat_until_done(plan, members, |view| {
        let is_pending = |shard: &&ShardStatus| {
            let is_recovered =
                shard.leader.is_some() && !shard.replicas.iter().any(|node| plan.lost.contains(node));
            plan.shards.contains_key(&shard.shard) && !is_recovered
        };
        let request = |shard: &ShardStatus| {
            ("SHARD", vec![u64::from(shard.shard), plan.shards[&shard.shard].unwrap_or(fallback_node)])
        };
        view.shards.iter().filter(is_pending).map(request).collect()
    })
}

fn is_member(view: &Status, id: u64) -> bool {
    view.nodes.iter().any(|node| node.id == id && node.leaving != "removed")
}

/// A subcommand of QUARTET RECOVER, and its numbers.
type Request = (&'static str, Vec<u64>);

/// Resends the requests that are still needed until none is left. Nodes restart during recovery, so
/// unreachable nodes are retried.
fn repeat_until_done(
    plan: &Plan,
    members: &mut [Member],
    needed: impl Fn(&Status) -> Vec<Request>,
) -> Result<(), Failure> {
    let end = Instant::now() + RECOVERY_TIMEOUT;
    let mut sent_at = None::<Instant>;
    let mut why = String::new();
    while Instant::now() < end {
        for at in 0..members.len() {
            let view = match members[at].view(ATTEMPT_TIMEOUT) {
                Ok(view) => view,
                Err(error) => {
                    why = format!(" ({})", error.message);
                    continue;
                }
            };
            let requests = needed(&view);
            if requests.is_empty() {
                return Ok(());
            }
            if let Some(node) = plan.lost.iter().find(|node| is_member(&view, **node) && view.reaches(**node))
            {
                let why = format!(
                    "recovery stopped because node {node} is reachable again; run `quartet recover` to see what is still lost"
                );
                return Err(Failure::new(Exit::Rejected, why));
            }
            if sent_at.is_none_or(|sent_at| sent_at.elapsed() >= RESEND_INTERVAL) {
                sent_at = Some(Instant::now());
                // Only a group's replicas know which of its voters are being rebuilt, so a request
                // that one member rejects goes to the next.
                'requests: for request in &requests {
                    for member in &mut members[at..] {
                        match send(member, request) {
                            Ok(Reply::Error(text)) => why = format!(" ({text})"),
                            Ok(_) => break,
                            Err(_) => break 'requests, // the next status shows what is still needed
                        }
                    }
                }
            }
            break;
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    let seconds = RECOVERY_TIMEOUT.as_secs();
    Err(Failure::new(
        Exit::Unreachable,
        format!("recovery has not finished after {seconds} s{why}; run the command again to continue"),
    ))
}

fn send(member: &mut Member, (name, numbers): &Request) -> Result<Reply, quartet_client::Error> {
    let numbers: Vec<String> = numbers.iter().map(u64::to_string).collect();
    let words = ["QUARTET", "RECOVER", name].into_iter().chain(numbers.iter().map(String::as_str));
    member.call(&words.map(str::as_bytes).collect::<Vec<_>>(), ATTEMPT_TIMEOUT)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::status::{GroupStatus, MetadataPlacement, NodeStatus};

    fn view(node: u64, nodes: u64, shards: Vec<ShardStatus>, leader: Option<u64>) -> (u64, Status) {
        let member =
            |id| NodeStatus { id, resp: format!("h:{id}"), state: "up".to_owned(), ..NodeStatus::default() };
        let view = Status {
            node,
            nodes: (1..=nodes).map(member).collect(),
            shards,
            metadata: Some(GroupStatus { leader, ..GroupStatus::default() }),
            metadata_placement: MetadataPlacement { replicas: vec![1, 2, 3], learners: Vec::new(), leader },
            ..Status::default()
        };
        (node, view)
    }

    /// A shard in the status of a node whose log ends at `last`.
    fn shard(number: u32, replicas: &[u64], leader: Option<u64>, last: Option<u64>) -> ShardStatus {
        let local = last.map(|last| GroupStatus { term: 9, last, last_term: 2, ..GroupStatus::default() });
        ShardStatus {
            shard: number,
            last_slot: 1,
            replicas: replicas.to_vec(),
            leader,
            local,
            ..ShardStatus::default()
        }
    }

    /// Nodes 4 and 5 of five are lost. Shards 0 and 1 lose their quorum, and shard 2 one replica.
    fn cluster() -> Cluster {
        let of = |at: [Option<u64>; 2]| {
            vec![
                shard(0, &[1, 4, 5], None, at[0]),
                shard(1, &[2, 4, 5], None, at[1]),
                shard(2, &[1, 2, 5], Some(1), Some(3)),
            ]
        };
        let views = [view(1, 5, of([Some(7), None]), Some(1)), view(2, 5, of([None, Some(8)]), Some(1))];
        Cluster { views: views.into(), unreachable: [4, 5].into(), unqueried: BTreeMap::new() }
    }

    #[test]
    fn lost_shards_continue_from_the_longest_log() {
        let all = Targets::read(&[]).expect("all");
        let plan = cluster().plan(&all);
        assert!(!plan.metadata);
        assert_eq!(plan.shards, [(0, Some(1)), (1, Some(2))].into());
        assert_eq!(plan.lost, [4, 5].into());
        let text = plan.lines(&cluster(), false).join("\n");
        assert!(
            text.contains("lost: node 4, node 5") && text.contains("node 2 has the longest log of shard 1:"),
            "{text}"
        );
        let one = Targets::read(&["shard".into(), "1".into()]).expect("one");
        assert_eq!(cluster().plan(&one).shards.len(), 1);
    }

    #[test]
    fn groups_with_a_quorum_are_not_recovered() {
        let mut cluster = cluster();
        cluster.unreachable = [4].into();
        let plan = cluster.plan(&Targets::read(&[]).expect("all"));
        assert!(plan.shards.is_empty() && plan.waiting == 2);
        assert!(plan.lines(&cluster, false)[0].contains("wait a moment"));
    }

    fn targets(words: &str) -> Targets {
        Targets::read(&words.split_whitespace().map(str::to_owned).collect::<Vec<_>>()).expect("valid")
    }

    fn checked(cluster: &Cluster, words: &str) -> Result<(), Exit> {
        let targets = targets(words);
        cluster
            .check(&targets, &cluster.plan(&targets), &cluster.plan(&Targets::ALL))
            .map_err(|failure| failure.exit)
    }

    #[test]
    fn a_node_that_other_members_reach_is_not_lost() {
        let only_first = |first: &Status| {
            let others = (2..=5).map(|node| (node, Err("connection refused".to_owned())));
            Cluster::of([(1, Ok(first.clone()))].into_iter().chain(others).collect())
        };
        let mut first = cluster().views[&1].clone();
        let healthy = only_first(&first);
        assert!(healthy.unreachable.is_empty() && healthy.plan(&Targets::ALL).is_empty());
        assert_eq!(checked(&healthy, ""), Ok(()));

        first.nodes[3].state = "silent".to_owned();
        first.nodes[4].state = "silent".to_owned();
        let damaged = only_first(&first);
        assert_eq!(damaged.plan(&Targets::ALL).lost, [4, 5].into());
        assert_eq!(checked(&damaged, ""), Err(Exit::Unreachable), "node 2 has the last replica of shard 1");

        first.nodes[1].hears = vec![(4, 20)];
        assert_eq!(only_first(&first).unreachable, [5].into());
    }

    #[test]
    fn a_partial_recovery_lists_the_remaining_groups() {
        let cluster = cluster();
        let rest = |words| {
            cluster.plan(&Targets::ALL).rest_after(&cluster.plan(&targets(words))).map(|rest| rest.names())
        };
        assert_eq!(rest("shard 1").as_deref(), Some("shard 0"));
        assert_eq!(rest("shard 2").as_deref(), Some("shards 0, 1"));
        assert_eq!(rest("shard 0 1"), None);
        assert_eq!(checked(&cluster, "shard 3"), Err(Exit::BadInput));
    }

    #[test]
    fn a_lost_metadata_group_must_be_recovered_first() {
        let on = |replicas: [u64; 3]| {
            let mut cluster = cluster();
            for view in cluster.views.values_mut() {
                view.metadata = None;
                view.metadata_placement =
                    MetadataPlacement { replicas: replicas.into(), learners: Vec::new(), leader: None };
            }
            cluster
        };
        assert!(!on([1, 2, 5]).plan(&Targets::ALL).metadata, "it only has no leader yet");
        assert!(on([1, 4, 5]).plan(&Targets::ALL).metadata);
        assert_eq!(checked(&on([1, 4, 5]), "shard 1"), Err(Exit::Rejected));
        assert_eq!(checked(&on([1, 4, 5]), "directory shard 1"), Ok(()));
        assert_eq!(checked(&on([1, 4, 5]), "metadata shard 1"), Ok(()));
    }

    #[test]
    fn invalid_targets_are_rejected() {
        let error = |words: &[&str]| {
            let words: Vec<String> = words.iter().map(|word| (*word).to_owned()).collect();
            Targets::read(&words).expect_err("rejected").message.expect("a message")
        };
        assert!(error(&["all"]).contains("expected `metadata` or a shard number"));
        assert!(error(&["shard"]).contains("specify the shard numbers"));
    }

    #[test]
    fn consecutive_shards_form_a_range() {
        assert_eq!(ranges(&[0, 1, 2, 3, 5, 6, 9]), "0 to 3, 5, 6, 9");
    }
}
