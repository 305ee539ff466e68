//! CPU time and memory of local processes, read from `/proc`. Linux only.
//!
//! Child processes are not included. A process that has exited counts as 0.

use std::fs::read_to_string;

/// `USER_HZ`, which is 100 on every supported platform.
const TICKS_PER_SECOND: f64 = 100.0;

/// Returns the user and system CPU time of this process.
pub fn own_cpu_seconds() -> f64 {
    cpu_ticks("self") as f64 / TICKS_PER_SECOND
}

/// Returns the total user and system CPU time of these processes.
pub fn cpu_seconds(pids: &[u32]) -> f64 {
    pids.iter().map(|pid| cpu_ticks(&pid.to_string())).sum::<u64>() as f64 / TICKS_PER_SECOND
}

fn cpu_ticks(pid: &str) -> u64 {
    let stat = read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    // The process name is in parentheses and may contain spaces, so fields are counted from its
    // end. User time is field 14, and system time is field 15.
    let after_name = stat.rsplit_once(')').map_or("", |(_, rest)| rest);
    after_name.split_whitespace().skip(11).take(2).filter_map(|field| field.parse::<u64>().ok()).sum()
}

/// Returns the total resident memory of these processes, in MiB.
pub fn resident_mib(pids: &[u32]) -> f64 {
    let kib: u64 = pids
        .iter()
        .filter_map(|pid| read_to_string(format!("/proc/{pid}/status")).ok())
        .filter_map(|status| {
            let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
            line.split_whitespace().next()?.parse::<u64>().ok()
        })
        .sum();
    kib as f64 / 1024.0
}
