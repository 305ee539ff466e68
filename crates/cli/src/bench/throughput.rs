//! `bench` without a subcommand: measures throughput and latency.

use super::report::Report;
use super::{
    WARMUP, check_errors, check_pids, find_target, live_nodes, page, print_results, scenario_failed,
};
use crate::arguments::bench::{Bench, KeyDistribution, Load, Store};
use console::terminal::exit::{Exit, Failure};
use console::terminal::progress::Progress;
use proto::request::level::Level;
use proto::status::Status;
use std::time::Duration;
use workload::resp::Wait;
use workload::scenarios::throughput::{self, Distribution, Operations, Options, Results};
use workload::scenarios::{Protocol, Target};

pub(super) fn run(arguments: &Bench) -> Result<Exit, Failure> {
    let mut options = options(arguments);
    validate(arguments, &options)?;
    let (mut target, view) = find_target(arguments.store, &arguments.shared)?;
    match &mut target.protocol {
        Protocol::Resp { level, wait, .. } => {
            *level =
                Some(arguments.consistency).filter(|level| view.is_some() && *level != Level::Linearizable);
            *wait = arguments.wait.map(Wait::Received).or(arguments.wait_aof.map(Wait::Fsynced));
        }
        Protocol::Etcd { serializable } => *serializable = arguments.serializable,
    }
    if arguments.follow_slots
        && let Some(view) = view
    {
        options.leaders = slot_leaders(&view);
    }
    let results = measure(arguments, &target, &options).map_err(scenario_failed)?;
    let report = Report::new(arguments, &results);
    if let Some(file) = &arguments.html {
        std::fs::write(file, page::page(&report))
            .map_err(|error| Failure::bad_input(format!("cannot write {}: {error}", file.display())))?;
    }
    print_results(&arguments.shared, &report.json(), &report.to_string())?;
    check_errors(&results.stats)
}

fn validate(arguments: &Bench, options: &Options) -> Result<(), Failure> {
    let load = arguments.load;
    let is_etcd = arguments.store == Store::Etcd;
    let can_follow_slots = arguments.store == Store::Quartet
        && options.distribution == Distribution::Uniform
        && !matches!(load, Load::Fill | Load::Toggle);
    let is_timed = arguments.rate.is_some() || arguments.until.is_some() || arguments.warmup.is_some();
    let message = if arguments.follow_slots && !can_follow_slots {
        "--follow-slots requires Quartet and uniform keys; omit it, or use --load put, get or mixed"
    } else if is_etcd && arguments.wait.is_some() {
        "etcd does not support WAIT and always waits for a quorum; omit --wait"
    } else if arguments.store != Store::Redis && arguments.wait_aof.is_some() {
        "--wait-aof requires --store redis; Quartet and etcd always wait for fsync on a quorum"
    } else if is_etcd && load == Load::Toggle {
        "etcd does not support sets; choose another --load"
    } else if !is_etcd && arguments.serializable {
        "--serializable requires --store etcd; for Quartet, use --consistency"
    } else if load == Load::E && !arguments.tags.is_empty() {
        "--load e reads key ranges and does not support --tags"
    } else if load == Load::Fill && (is_timed || arguments.no_fill) {
        "--load fill writes each key once; omit --rate, --until, --warmup and --no-fill"
    } else {
        return check_pids(&arguments.pids);
    };
    Err(Failure::bad_input(message))
}

fn measure(arguments: &Bench, target: &Target, options: &Options) -> Result<Results, String> {
    let mut progress = Progress::new(false);
    if !arguments.no_fill && arguments.load != Load::Toggle {
        let show = |written| progress.show(format_args!("writing keys: {written} of {}", options.keys));
        let results = throughput::fill(target, options, show)?;
        if arguments.load == Load::Fill {
            return Ok(results);
        }
    }
    throughput::run(target, options, |elapsed: Duration, rate| {
        let elapsed = elapsed.as_secs_f64();
        let total = options.duration.as_secs_f64();
        let bar = "=".repeat(((elapsed / total).min(1.0) * 20.0) as usize);
        progress.show(format_args!("[{bar:<20}] {elapsed:.0} of {total:.0} s, {rate} requests/s"));
    })
}

/// For each slot, the index of its leader among the live nodes.
fn slot_leaders(view: &Status) -> Vec<usize> {
    let mut leaders = Vec::new();
    for shard in &view.shards {
        let leader = live_nodes(view).position(|node| Some(node.id) == shard.leader);
        leaders.resize(usize::from(shard.last_slot) + 1, leader.unwrap_or(0));
    }
    leaders
}

fn options(arguments: &Bench) -> Options {
    let (reads, is_ycsb) = match arguments.load {
        Load::Put | Load::Fill | Load::Toggle => (0.0, false),
        Load::Get => (1.0, false),
        Load::Mixed => (0.5, false),
        Load::A | Load::F => (0.5, true),
        Load::B | Load::D | Load::E => (0.95, true),
        Load::C => (1.0, true),
    };
    let distribution = match (arguments.load, arguments.distribution) {
        (Load::D, _) => Distribution::Latest,
        (_, Some(KeyDistribution::Zipfian)) => Distribution::Zipfian,
        (_, None) if is_ycsb => Distribution::Zipfian,
        _ => Distribution::Uniform,
    };
    let operations = match arguments.load {
        Load::E => Operations::Scan,
        Load::F => Operations::ReadModifyWrite,
        Load::Toggle => Operations::Toggle,
        _ => Operations::GetSet,
    };
    Options {
        connections: arguments.connections as usize,
        pipeline: arguments.pipeline as usize,
        operations,
        reads,
        distribution,
        keys: arguments.keys,
        tags: arguments.tags.clone(),
        leaders: Vec::new(),
        value_bytes: arguments.shared.value_size,
        rate: arguments.rate.map(f64::from),
        warmup: arguments.warmup.unwrap_or(WARMUP.min(arguments.duration)),
        duration: arguments.duration,
        until: arguments.until.clone(),
        pids: arguments.pids.clone(),
    }
}
