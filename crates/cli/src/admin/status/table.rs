//! Formats a node's status as tables that fit a terminal. Nodes and links are shown first. Shards
//! follow with `--shards`, or if they have no leader.

use console::terminal::columns::columns;
use console::terminal::progress::counted;
use console::terminal::values::size;
use proto::status::{CutDirection, FaultsStatus, LinkDelay, NodeStatus, ShardStatus, Status, TransferStatus};
use proto::values::printable::escape;

/// The maximum number of leaderless shards shown without `--shards`.
const MAX_SHOWN_SHARDS: usize = 8;
/// The number of parts of the memory that are shown, the largest first.
const MAX_SHOWN_PARTS: usize = 4;
/// A link is shown as silent after this many milliseconds without traffic.
const SILENT_AFTER_MS: u64 = 1_000;

/// The severity of a line, which a terminal shows as a colour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Severity {
    Plain,
    Heading,
    /// The cluster is degraded but serving.
    Warning,
    /// Something does not work.
    Error,
}

pub(super) type Line = (Severity, String);

/// All lines as one text.
pub(super) fn shown(lines: &[Line], colours: bool) -> String {
    let painted =
        lines.iter().map(|(severity, text)| (severity, escape(text))).map(
            |(severity, text)| match severity {
                _ if !colours || text.is_empty() => text.into_owned(),
                Severity::Plain => text.into_owned(),
                Severity::Heading => format!("\u{1b}[1m{text}\u{1b}[0m"),
                Severity::Warning => format!("\u{1b}[33m{text}\u{1b}[0m"),
                Severity::Error => format!("\u{1b}[31m{text}\u{1b}[0m"),
            },
        );
    painted.collect::<Vec<_>>().join("\n")
}

/// The lines of a status. `all` adds every shard, and the nodes' peer addresses.
pub(super) fn render(view: &Status, all: bool) -> Vec<Line> {
    let mut lines = node_summary(view);
    lines.push((Severity::Plain, String::new()));
    let mut headers = vec!["NODE", "STATE", "RESP", "HTTP", "LEADING", "LINKS", "RTT", "FSYNC"];
    if all {
        headers.insert(4, "PEER");
    }
    headers.extend(has_regions(view).then_some("REGION"));
    let rows = view.nodes.iter().map(|node| node_row(view, node, all)).collect();
    let severities = view.nodes.iter().map(|node| match &*node.state {
        "up" if node.via.is_none() => Severity::Plain,
        "up" | "stopping" => Severity::Warning,
        _ => Severity::Error,
    });
    lines.extend(table(&headers, rows, severities));
    lines.push((Severity::Plain, String::new()));
    shards(view, all, &mut lines);
    lines
}

fn has_regions(view: &Status) -> bool {
    view.nodes.iter().any(|node| node.region.is_some())
}

fn node_summary(view: &Status) -> Vec<Line> {
    let mut lines = vec![(Severity::Plain, format!("cluster  {}", view.cluster))];
    let (severity, ready) =
        if view.ready { (Severity::Plain, "serving") } else { (Severity::Error, "not serving") };
    lines.push((severity, format!("source   node {} (version {}), {ready}", view.node, view.version)));
    lines.extend(view.process.migration_lag_ms.map(|ms| {
        (
            Severity::Warning,
            format!("writes   rejected during a migration, whose lag is at most {:.1} s", ms as f64 / 1e3),
        )
    }));
    let limit = match view.memory_limit_bytes {
        Some(bytes) if view.memory_limit_source == "default" => format!("default limit {}", size(bytes)),
        Some(bytes) => format!("limit {}", size(bytes)),
        None => "no limit".to_owned(),
    };
    let data = size(view.data_bytes);
    let log = size(view.log.disk_bytes);
    lines.push((
        Severity::Plain,
        format!("storage  {data} of data ({limit}), {log} of WAL, {} fsyncs", view.log.syncs),
    ));
    let parts = view.memory.by_size().into_iter().take(MAX_SHOWN_PARTS);
    let parts: Vec<String> = parts.map(|(name, bytes)| format!("{} for {name}", size(bytes))).collect();
    if !parts.is_empty() {
        lines.push((Severity::Plain, format!("memory   {}", parts.join(", "))));
    }
    if !view.leader_regions.is_empty() {
        lines.push((Severity::Plain, format!("leaders  prefer {}", view.leader_regions.join(", then "))));
    }
    if view.unresolved > 0 {
        let text = format!(
            "pending  {} unresolved tentative writes, including {} hints",
            view.unresolved, view.hints
        );
        lines.push((Severity::Plain, text));
    }
    let problem = match view.disk.as_str() {
        "low" => Some("nearly full: writes that grow the data are rejected"),
        "out" => Some("full: writes are rejected, reads continue"),
        "stalled" => Some("stalled now or recently: this node leads no shards until it recovers"),
        _ => None,
    };
    if let Some(problem) = problem {
        let free = view.disk_free_bytes.map_or(String::new(), |bytes| format!(", {} free", size(bytes)));
        lines.push((Severity::Error, format!("disk     {problem}{free}")));
    }
    if view.clock == "disputed" {
        let text = "clocks   no majority agrees, so cluster time ignores them; synchronize the clocks";
        lines.push((Severity::Warning, text.to_owned()));
    }
    if view.rebuilding > 0 {
        let text = format!(
            "rebuild  {} replicas are being rebuilt from other nodes, and do not participate yet",
            view.rebuilding
        );
        lines.push((Severity::Warning, text));
    }
    lines.extend(single_voter_warning(view));
    lines.extend(view.transfers.iter().filter(|transfer| transfer.outgoing).map(snapshot_transfer));
    if view.moves_paused {
        lines.push((
            Severity::Warning,
            "moves    paused; resume them with `quartet plan --resume`".to_owned(),
        ));
    }
    let FaultsStatus { cuts, delays, .. } = &view.faults;
    if !cuts.is_empty() || !delays.is_empty() {
        lines.push((Severity::Warning, format!("faults   {}", faults(cuts, delays))));
    }
    lines
}

/// Describes an outgoing snapshot transfer and its remaining time.
fn snapshot_transfer(transfer: &TransferStatus) -> Line {
    let TransferStatus { group, peer, bytes, of_bytes, running_ms, .. } = transfer;
    let what = group.checked_sub(1).map_or("the metadata group".to_owned(), |shard| format!("shard {shard}"));
    let amount = match of_bytes {
        Some(all) if *bytes > 0 => {
            let left_s = all.saturating_sub(*bytes) * running_ms / bytes / 1_000;
            format!("{} of about {}, {left_s} s left", size(*bytes), size(*all))
        }
        Some(all) => format!("about {}", size(*all)),
        None => "starting".to_owned(),
    };
    (Severity::Plain, format!("snapshot {what} to node {peer}: {amount}"))
}

/// Warns if shards have a single voter although the cluster has several nodes.
fn single_voter_warning(view: &Status) -> Option<Line> {
    let votes = |shard: &&ShardStatus| shard.replicas.len().saturating_sub(shard.learners.len());
    let alone = view.shards.iter().filter(|shard| votes(shard) == 1).count();
    let text = match view.nodes.iter().filter(|node| node.may_vote).count() {
        _ if alone == 0 => return None,
        0 | 1 => return None,
        2 => {
            "replicas one voter and one learner per shard; add a third node to tolerate a failure".to_owned()
        }
        _ => {
            format!("replicas {alone} shards still have a single voter; their other replicas are catching up")
        }
    };
    Some((Severity::Warning, text))
}

/// Adds the shards: all, or those without a leader, or one line if each has one.
fn shards(view: &Status, all: bool, lines: &mut Vec<Line>) {
    let is_led = |shard: &&ShardStatus| shard.leader.is_some();
    let leaderless = view.shards.iter().filter(|shard| !is_led(shard)).count();
    if !all && leaderless == 0 {
        let text = format!("{} shards, each with a leader; --shards shows them", view.shards.len());
        lines.push((Severity::Plain, text));
        return;
    }
    if leaderless > 0 {
        let text = format!("{leaderless} of {} shards have no known leader on this node", view.shards.len());
        lines.push((Severity::Error, text));
    }
    let chosen: Vec<&ShardStatus> = if all {
        view.shards.iter().collect()
    } else {
        view.shards.iter().filter(|shard| !is_led(shard)).take(MAX_SHOWN_SHARDS).collect()
    };
    let headers =
        ["SHARD", "SLOTS", "LEADER", "REPLICAS", "TERM", "COMMITTED", "APPLIED", "LAG", "KEYS", "MEMORY"];
    let rows = chosen.iter().map(|shard| shard_row(shard)).collect();
    let severities = chosen.iter().map(|shard| if is_led(shard) { Severity::Plain } else { Severity::Error });
    lines.extend(table(&headers, rows, severities));
    if !all && leaderless > MAX_SHOWN_SHARDS {
        lines.push((
            Severity::Plain,
            format!("… and {} more; --shards shows all", leaderless - MAX_SHOWN_SHARDS),
        ));
    }
}

/// A table with a severity for each row.
fn table(headers: &[&str], rows: Vec<Vec<String>>, severities: impl Iterator<Item = Severity>) -> Vec<Line> {
    let text = columns(headers, rows);
    std::iter::once(Severity::Heading).chain(severities).zip(text.lines().map(str::to_owned)).collect()
}

/// Formats link faults: `1–2 cut, 1→3 cut, 2–3 10 ms`.
pub(crate) fn faults(cuts: &[CutDirection], delays: &[LinkDelay]) -> String {
    if cuts.is_empty() && delays.is_empty() {
        return "none".to_owned();
    }
    let shown = cuts.iter().filter_map(|&CutDirection { from, to }| {
        if !cuts.contains(&CutDirection { from: to, to: from }) {
            Some(format!("{from}→{to} cut"))
        } else if from < to {
            Some(format!("{from}–{to} cut"))
        } else {
            None
        }
    });
    let slow = delays.iter().map(|LinkDelay { nodes: [a, b], ms }| format!("{a}–{b} {ms} ms"));
    shown.chain(slow).collect::<Vec<_>>().join(", ")
}

fn node_row(view: &Status, node: &NodeStatus, all: bool) -> Vec<String> {
    let is_active = node.heard_ms_ago.is_some_and(|ms| ms < SILENT_AFTER_MS);
    let state = match (node.heard_ms_ago, node.via) {
        _ if node.is_deaf => format!("{}, receives nothing", node.state),
        (Some(ms), _) if node.state != "up" => format!("{} for {}", node.state, span(ms)),
        // Right after a node fails, the others briefly report it as relayed.
        (_, Some(via)) if is_active => format!("{} via node {via}", node.state),
        (Some(ms), _) if !is_active => format!("{}, no traffic for {}", node.state, span(ms)),
        _ => node.state.clone(),
    };
    let state = match &node.slowness {
        Some(slowness) => format!("{state}, slow ({})", escape(&slowness.cause)),
        None if node.slow => format!("{state}, slow"),
        None => state,
    };
    let state = match node.clock_ahead_ms {
        Some(ms @ ..0) => format!("{state}, clock {} behind", span(ms.unsigned_abs())),
        Some(ms) => format!("{state}, clock {} ahead", span(ms.unsigned_abs())),
        None => state,
    };
    let state = match node.leaving.as_str() {
        "drains" if node.replicas == 0 => format!("{state}, drained"),
        "drains" => format!("{state}, draining: {} left", counted(node.replicas as u64, "replica")),
        "removed" => format!("{state}, removed: {} left", counted(node.replicas as u64, "replica")),
        _ => state,
    };
    let mut row = vec![node.id.to_string(), state, node.resp.clone(), node.http.clone()];
    if all {
        row.push(node.peer.clone());
    }
    let round_trip =
        node.round_trip.map_or("-".to_owned(), |link| format!("{:.1} ms", link.mean_us as f64 / 1e3));
    let fsync = node.fsync_us.map_or("-".to_owned(), |us| format!("{:.1} ms", us as f64 / 1e3));
    row.extend([node.leads.to_string(), links(view, node), round_trip, fsync]);
    let role = if node.may_vote { "" } else { " (non-voting)" };
    row.extend(has_regions(view).then(|| format!("{}{role}", node.region.as_deref().unwrap_or("-"))));
    row
}

/// Lists the nodes that this node receives from, and how long the other links have been silent. An
/// unreachable node has no such list.
fn links(view: &Status, node: &NodeStatus) -> String {
    if node.state != "up" && node.state != "stopping" {
        return "-".to_owned();
    }
    let others = view.nodes.iter().filter(|other| other.id != node.id);
    let each = others.map(|other| match node.hears.iter().find(|(id, _)| *id == other.id) {
        Some(&(id, ms)) if ms < SILENT_AFTER_MS => format!("{id}"),
        Some(&(id, ms)) => format!("{id} (silent for {})", span(ms)),
        None => format!("{} (silent)", other.id),
    });
    each.collect::<Vec<_>>().join(", ")
}

fn shard_row(shard: &ShardStatus) -> Vec<String> {
    let replicas: Vec<String> = shard.replicas.iter().map(u64::to_string).collect();
    let mut row = vec![
        shard.shard.to_string(),
        format!("{}-{}", shard.first_slot, shard.last_slot),
        shard.leader.map_or("none".to_owned(), |leader| leader.to_string()),
        replicas.join(","),
    ];
    let local = shard.local.as_ref();
    let numbers = local.map(|local| [local.term, local.committed, local.applied, local.lag, local.keys]);
    match numbers {
        Some(numbers) => row.extend(numbers.map(|number| number.to_string())),
        None => row.extend(["-"; 5].map(str::to_owned)),
    }
    row.push(local.map_or("-".to_owned(), |local| size(local.data_bytes)));
    row
}

fn span(ms: u64) -> String {
    match ms {
        0..1_000 => format!("{ms} ms"),
        1_000..120_000 => format!("{} s", ms / 1_000),
        _ => format!("{} min", ms / 60_000),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::status::{GroupStatus, LogStatus, RoundTripStatus};

    #[test]
    fn faults_are_listed_by_node_pair() {
        let all = [(1, 2), (1, 3), (2, 1), (3, 2)].map(|(from, to)| CutDirection { from, to });
        let slow = [LinkDelay { nodes: [1, 3], ms: 10 }];
        assert_eq!(faults(&all, &[]), "1–2 cut, 1→3 cut, 3→2 cut");
        assert_eq!(faults(&all[..1], &slow), "1→2 cut, 1–3 10 ms");
        assert_eq!((faults(&[], &slow), faults(&[], &[])), ("1–3 10 ms".to_owned(), "none".to_owned()));
    }

    /// The status of two nodes, of which the second is silent, with this many shards without a
    /// leader.
    fn view(leaderless: u32) -> Status {
        let shard =
            |shard| ShardStatus { shard, last_slot: 16383, replicas: vec![1, 2], ..ShardStatus::default() };
        let local = GroupStatus { term: 3, committed: 9, applied: 9, keys: 4, ..GroupStatus::default() };
        let mut shards = vec![ShardStatus { leader: Some(1), local: Some(local), ..shard(0) }];
        shards.extend((1..=leaderless).map(shard));
        let node = |id, host: &str, state: &str| NodeStatus {
            id,
            resp: format!("{host}:1"),
            http: format!("{host}:2"),
            peer: format!("{host}:3"),
            state: state.to_owned(),
            may_vote: true,
            ..NodeStatus::default()
        };
        let first =
            NodeStatus { heard_ms_ago: Some(0), hears: vec![(2, 5400)], leads: 1, ..node(1, "a", "up") };
        let second = NodeStatus {
            heard_ms_ago: Some(5400),
            round_trip: Some(RoundTripStatus { mean_us: 70_210, ..RoundTripStatus::default() }),
            hears: vec![(1, 90)],
            ..node(2, "b", "silent")
        };
        Status {
            cluster: "00ff".to_owned(),
            node: 1,
            version: "0.1.0".to_owned(),
            ready: true,
            data_bytes: 2048,
            log: LogStatus { syncs: 7, disk_bytes: 4 << 20, ..LogStatus::default() },
            nodes: vec![first, second],
            shards,
            ..Status::default()
        }
    }

    #[test]
    fn shows_nodes_without_stale_links_and_shards_on_request() {
        let text = |all| shown(&render(&view(0), all), false);
        let expected = "\
cluster  00ff
source   node 1 (version 0.1.0), serving
storage  2.0 KiB of data (no limit), 4.0 MiB of WAL, 7 fsyncs

NODE  STATE           RESP  HTTP  LEADING  LINKS               RTT      FSYNC
1     up              a:1   a:2   1        2 (silent for 5 s)  -        -
2     silent for 5 s  b:1   b:2   0        -                   70.2 ms  -

1 shards, each with a leader; --shards shows them";
        assert_eq!(text(false), expected);
        let expected = "
NODE  STATE           RESP  HTTP  PEER  LEADING  LINKS               RTT      FSYNC
1     up              a:1   a:2   a:3   1        2 (silent for 5 s)  -        -
2     silent for 5 s  b:1   b:2   b:3   0        -                   70.2 ms  -

SHARD  SLOTS    LEADER  REPLICAS  TERM  COMMITTED  APPLIED  LAG  KEYS  MEMORY
0      0-16383  1       1,2       3     9          9        0    4     0 B";
        assert!(text(true).ends_with(expected), "{}", text(true));
    }

    #[test]
    fn leaderless_shards_are_shown_by_default_up_to_a_limit() {
        let view = view(30);
        let lines = render(&view, false);
        assert!(
            lines
                .contains(&(Severity::Error, "30 of 31 shards have no known leader on this node".to_owned()))
        );
        let rows = lines
            .iter()
            .filter(|(severity, text)| *severity == Severity::Error && text.contains("none"))
            .count();
        assert_eq!((rows, lines.last().unwrap().1.as_str()), (8, "… and 22 more; --shards shows all"));
        assert!(lines.len() < 24, "it fits a terminal");
        assert_eq!(view.problem(1).unwrap(), "node 1 has no leader for shard 1");
        assert_eq!(view.leads(), [(1, 1), (2, 0)]);
    }

    #[test]
    fn a_terminal_shows_a_silent_node_in_red() {
        let lines = render(&view(0), false);
        let line = shown(&lines, true).lines().find(|line| line.contains(" silent ")).unwrap().to_owned();
        assert!(line.starts_with("\u{1b}[31m2 ") && line.ends_with("\u{1b}[0m"), "{line:?}");
        assert!(!shown(&lines, false).contains('\u{1b}'));
    }
}
