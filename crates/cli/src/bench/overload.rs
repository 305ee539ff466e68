//! `bench overload`: offers more load than the store can serve, and reports how it responds.
//!
//! Rejections are the expected result here, so they do not affect the exit code.

use super::report::{latencies_json, latency_table};
use super::{WARMUP, check_pids, find_target, print_results, scenario_failed};
use crate::arguments::bench::Overload;
use console::terminal::exit::{Exit, Failure};
use serde_json::json;
use workload::scenarios::overload::{self, Options, Results};
use workload::scenarios::throughput;

pub(super) fn run(arguments: &Overload) -> Result<Exit, Failure> {
    check_pids(&arguments.pids)?;
    let (target, _) = find_target(arguments.store, &arguments.shared)?;
    let options = Options {
        connections: arguments.connections as usize,
        pipeline: arguments.pipeline as usize,
        factor: arguments.factor,
        reads: arguments.reads,
        keys: arguments.keys,
        value_bytes: arguments.shared.value_size,
        warmup: WARMUP.min(arguments.duration),
        duration: arguments.duration,
        pids: arguments.pids.clone(),
    };
    let fill = throughput::Options::new(options.keys, options.value_bytes);
    throughput::fill(&target, &fill, |_| {}).map_err(scenario_failed)?;
    print(arguments, &overload::run(&target, &options).map_err(scenario_failed)?)?;
    Ok(Exit::Done)
}

fn print(arguments: &Overload, results: &Results) -> Result<(), Failure> {
    let Results { capacity, probe_idle, probe_loaded, resident_mib_before, flood, recovery } = results;
    let per_second = |count: u64| (count as f64 / flood.duration.as_secs_f64()).round();
    let [offered, completed, rejected, skipped] =
        [flood.offered, flood.completed, flood.rejections.values().sum(), flood.skipped].map(per_second);
    let idle = probe_idle.all();
    let loaded = probe_loaded.all();
    let recovery_s = recovery.map(|time| time.as_secs_f64());
    let mut report = json!({
        "capacity_per_s": capacity.round(),
        "offered_per_s": offered,
        "completed_per_s": completed,
        "rejected_per_s": rejected,
        "skipped_per_s": skipped,
        "rejections": flood.rejections,
        "in_flight_at_end": flood.in_flight,
        "probe_idle": latencies_json(&idle),
        "probe_loaded": latencies_json(&loaded),
        "probe_errors": probe_loaded.errors,
        "probe_first_error": probe_loaded.first_error,
        "recovery_s": recovery_s,
    });
    let mut lines = vec![
        format!("capacity: {capacity:.0} requests/s"),
        format!(
            "per second: {offered} offered, {completed} completed, {rejected} rejected, {skipped} not sent"
        ),
        latency_table(&[("probe, idle", &idle), ("probe, overloaded", &loaded)]),
    ];
    if let Some(first) = &probe_loaded.first_error {
        lines.push(format!("{} probe requests were rejected; first error: {first}", probe_loaded.errors));
    }
    if !arguments.pids.is_empty() {
        let peak = flood.peak_resident_mib;
        report["server_rss_mib_before"] = json!(resident_mib_before);
        report["server_rss_mib_peak"] = json!(peak);
        lines.push(format!("server memory: {resident_mib_before:.0} MiB before, {peak:.0} MiB at peak"));
    }
    lines.push(match recovery_s {
        Some(seconds) => format!("throughput recovered after {seconds:.1} s"),
        None => "throughput did not recover".to_owned(),
    });
    print_results(&arguments.shared, &report, &lines.join("\n"))
}
