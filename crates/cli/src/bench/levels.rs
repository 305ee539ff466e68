//! `bench levels`: the latency of each consistency level at the node that `--at` names.

use super::report::{latencies_json, latency_table};
use super::{check_errors, cluster_status, print_results, resolve, scenario_failed};
use crate::arguments::bench::Levels;
use console::connect;
use console::terminal::exit::{Exit, Failure};
use proto::status::Status;
use proto::values::slots::slot_of;
use serde_json::{Value, json};
use workload::histogram::Histogram;
use workload::scenarios::Tls;
use workload::scenarios::levels::{self, Case, Options};

/// The number of hash tags for each kind of leader.
const TAGS: usize = 8;
/// Enough candidates to find a tag for almost any shard.
const CANDIDATE_TAGS: u32 = 100_000;

pub(super) fn run(arguments: &Levels) -> Result<Exit, Failure> {
    let access = &arguments.shared.access;
    let view = cluster_status(access)?;
    let (local_tags, remote_tags) = select_tags(&view, view.node);
    let node = match view.nodes.iter().find(|node| node.id == view.node) {
        Some(node) if !local_tags.is_empty() || !remote_tags.is_empty() => node,
        _ => return Err(scenario_failed("the cluster is not ready; run `quartet wait` first".to_owned())),
    };
    let connector = connect::connector(access)?;
    let options = Options {
        address: resolve(&node.resp)?,
        login: super::login(&connector),
        tls: connector.tls.map(|client| Tls { client, names: vec![node.resp.clone()] }),
        local_tags,
        remote_tags,
        keys: arguments.keys,
        value_bytes: arguments.shared.value_size,
        duration: arguments.duration,
    };
    let results = levels::run(&options).map_err(scenario_failed)?;
    let (local_tags, remote_tags) = select_tags(&cluster_status(access)?, view.node);
    let leaders_moved = local_tags != options.local_tags || remote_tags != options.remote_tags;

    let cases: Vec<Value> = results.cases.iter().map(case_json).collect();
    let report = json!({
        "node": view.node,
        "seconds": results.duration.as_secs_f64(),
        "leaders_moved": leaders_moved,
        "cases": cases,
    });
    let row = |case: &Case| {
        (format!("{} {}, {} leader", operation(case), case.level.name(), leader(case)), case.stats.all())
    };
    let rows: Vec<(String, Histogram)> = results.cases.iter().map(row).collect();
    let rows: Vec<(&str, &Histogram)> = rows.iter().map(|(name, all)| (name.as_str(), all)).collect();
    let warning = if leaders_moved { "\nshard leaders moved during the run; measure again" } else { "" };
    let text = format!("one client at node {}\n{}{warning}", view.node, latency_table(&rows));
    print_results(&arguments.shared, &report, &text)?;
    results.cases.iter().try_fold(Exit::Done, |_, case| check_errors(&case.stats))
}

/// Returns hash tags of shards that `node` leads, and of shards that other nodes lead.
fn select_tags(view: &Status, node: u64) -> (Vec<String>, Vec<String>) {
    let leader_of = |tag: &str| {
        let slot = slot_of(tag.as_bytes()).0;
        view.shards.iter().find(|shard| (shard.first_slot..=shard.last_slot).contains(&slot))?.leader
    };
    let select = |is_local: bool| -> Vec<String> {
        let matches = |tag: &String| leader_of(tag).is_some_and(|leader| (leader == node) == is_local);
        (0..CANDIDATE_TAGS).map(|number| number.to_string()).filter(matches).take(TAGS).collect()
    };
    (select(true), select(false))
}

fn operation(case: &Case) -> &'static str {
    if case.is_write { "write" } else { "read" }
}

fn leader(case: &Case) -> &'static str {
    if case.is_local { "local" } else { "remote" }
}

fn case_json(case: &Case) -> Value {
    json!({
        "op": operation(case),
        "level": case.level.name(),
        "leader": leader(case),
        "latencies": latencies_json(&case.stats.all()),
        "absent": case.stats.absent,
        "errors": case.stats.errors,
        "first_error": case.stats.first_error,
    })
}
