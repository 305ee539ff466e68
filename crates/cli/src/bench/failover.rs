//! `bench failover`: injects a fault during writes, and reports the pause and any lost writes.

use super::{find_target, print_results, scenario_failed};
use crate::arguments::bench::Failover;
use console::terminal::exit::{Exit, Failure};
use rustix::process::{Pid, Signal, kill_process, test_kill_process};
use serde_json::{Map, Value, json};
use std::process::{Command, Stdio};
use std::time::{Duration, SystemTime};
use workload::scenarios::failover::{self, Options, Results};

pub(super) fn run(arguments: &Failover) -> Result<Exit, Failure> {
    if arguments.fault_after >= arguments.duration {
        return Err(Failure::bad_input("--fault-after must be shorter than --for"));
    }
    let victim = arguments.kill_pid.and_then(Pid::from_raw);
    let cannot_kill = |error: rustix::io::Errno| {
        format!("cannot kill process {}: {error}", arguments.kill_pid.unwrap_or_default())
    };
    if let Some(pid) = victim {
        test_kill_process(pid).map_err(|error| Failure::bad_input(cannot_kill(error)))?;
    }
    let (target, _) = find_target(arguments.store, &arguments.shared)?;
    let options = Options {
        writers: arguments.connections as usize,
        pinned: arguments.pinned,
        request_timeout: arguments.request_timeout,
        value_bytes: arguments.shared.value_size,
        salt: SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64,
        fault_after: arguments.fault_after,
        duration: arguments.duration,
    };
    let mut child = None;
    let results = failover::run(&target, &options, || {
        if let Some(command) = &arguments.run {
            // Standard output is reserved for the results.
            let started = Command::new("sh").args(["-c", command.as_str()]).stdout(Stdio::null()).spawn();
            child = Some(started.map_err(|error| format!("cannot start the --run command: {error}"))?);
        }
        victim.map_or(Ok(()), |pid| kill_process(pid, Signal::KILL).map_err(cannot_kill))
    })
    .map_err(scenario_failed)?;
    print(arguments, &results)?;
    if results.lost + results.wrong > 0 {
        let message = format!("{} acknowledged writes were lost or changed", results.lost + results.wrong);
        return Err(Failure::new(Exit::Violation, message));
    }
    // A command that is still running, such as one that restarts a server, is left alone.
    match child.and_then(|mut child| child.try_wait().ok().flatten()) {
        Some(status) if !status.success() => Err(Failure::bad_input(format!(
            "the --run command failed ({status}), so the results may not include a fault"
        ))),
        _ => Ok(Exit::Done),
    }
}

fn print(arguments: &Failover, results: &Results) -> Result<(), Failure> {
    let Results { acknowledged, verified, lost, wrong, rejected, timeouts, broken_connections, .. } = results;
    let ms = |gap: &Duration| gap.as_secs_f64() * 1e3;
    let longest_ms = results.longest_gaps.values().map(ms).fold(0.0, f64::max);
    let mut report = json!({
        "seconds": results.duration.as_secs_f64(),
        "longest_gap_ms": longest_ms,
        "acknowledged": acknowledged,
        "verified": verified,
        "lost": lost,
        "wrong": wrong,
        "rejected": rejected,
        "timeouts": timeouts,
        "broken_connections": broken_connections,
    });
    let mut lines = vec![format!("longest gap between acknowledged writes: {longest_ms:.0} ms")];
    if arguments.pinned {
        let gaps = || results.longest_gaps.iter();
        let by_address: Map<String, Value> =
            gaps().map(|(address, gap)| (address.to_string(), json!(ms(gap)))).collect();
        report["longest_gap_ms_by_address"] = Value::Object(by_address);
        lines.extend(gaps().map(|(address, gap)| format!("  at {address}: {:.0} ms", ms(gap))));
    }
    lines
        .push(format!("{acknowledged} writes acknowledged: {verified} verified, {lost} lost, {wrong} wrong"));
    lines
        .push(format!("{rejected} rejected, {timeouts} timed out, {broken_connections} connection failures"));
    print_results(&arguments.shared, &report, &lines.join("\n"))
}
