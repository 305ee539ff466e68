//! The resources that the process uses: CPU time, memory and files.

use observe::node_metrics::Process;
use rustix::process::{Resource, getrlimit};

/// The directory with an entry for each open file.
const OPEN_FILES: &str = if cfg!(target_os = "linux") { "/proc/self/fd" } else { "/dev/fd" };

/// CPU time in user mode and in kernel mode, in seconds.
#[cfg(target_os = "linux")]
pub(crate) fn cpu_s() -> (f64, f64) {
    const TICKS_PER_S: f64 = 100.0;
    let text = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    // The second field is the program's name in brackets, and may hold spaces.
    let mut numbers = text.rsplit(')').next().unwrap_or_default().split_whitespace().skip(11);
    let mut seconds =
        || numbers.next().and_then(|ticks| ticks.parse::<f64>().ok()).unwrap_or(0.0) / TICKS_PER_S;
    (seconds(), seconds())
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn cpu_s() -> (f64, f64) {
    use nix::sys::resource::{UsageWho, getrusage};
    use nix::sys::time::{TimeVal, TimeValLike};
    let seconds = |time: TimeVal| time.num_microseconds() as f64 / 1e6;
    getrusage(UsageWho::RUSAGE_SELF)
        .map_or((0.0, 0.0), |it| (seconds(it.user_time()), seconds(it.system_time())))
}

/// Counting many open files takes milliseconds, so do not call this on a worker.
pub(crate) fn usage() -> Process {
    let (user_s, system_s) = cpu_s();
    Process {
        resident_bytes: super::memory::resident().now_bytes,
        compactions: crate::workers::compactor::passes(),
        cpu_s: user_s + system_s,
        open_files: std::fs::read_dir(OPEN_FILES).map_or(0, |files| files.count() as u64),
        max_open_files: getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX),
    }
}
