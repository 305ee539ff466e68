//! The resources that the process uses, from `/proc`. They are zero on other systems than Linux.

use observe::node_metrics::Process;
use rustix::process::{Resource, getrlimit};

/// CPU time in user mode and in kernel mode, in seconds.
pub(crate) fn cpu_s() -> (f64, f64) {
    const TICKS_PER_S: f64 = 100.0;
    let text = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    // The second field is the program's name in brackets, and may hold spaces.
    let mut numbers = text.rsplit(')').next().unwrap_or_default().split_whitespace().skip(11);
    let mut seconds =
        || numbers.next().and_then(|ticks| ticks.parse::<f64>().ok()).unwrap_or(0.0) / TICKS_PER_S;
    (seconds(), seconds())
}

/// Counting many open files takes milliseconds, so do not call this on a worker.
pub(crate) fn usage() -> Process {
    let (user_s, system_s) = cpu_s();
    Process {
        resident_bytes: super::memory::resident().now_bytes,
        compactions: crate::workers::compactor::passes(),
        cpu_s: user_s + system_s,
        open_files: std::fs::read_dir("/proc/self/fd").map_or(0, |files| files.count() as u64),
        max_open_files: getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX),
    }
}
