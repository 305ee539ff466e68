//! How much memory the process occupies, as the operating system counts it, and its huge pages.

use resp::Resident;

/// Read from `/proc`, which only Linux has; zeros elsewhere.
pub(crate) fn resident() -> Resident {
    parsed(&std::fs::read_to_string("/proc/self/status").unwrap_or_default())
}

/// The resident memory without the program's own pages, which grow as more of its code runs.
pub(crate) fn anonymous_bytes() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    bytes_of("VmRSS:", &status).saturating_sub(bytes_of("RssFile:", &status))
}

/// Stops or resumes the creation of transparent huge pages. Returns whether that changed anything.
#[cfg(target_os = "linux")]
pub(crate) fn allow_huge_pages(allows: bool) -> bool {
    use rustix::thread::{disable_transparent_huge_pages, transparent_huge_pages_are_disabled};
    transparent_huge_pages_are_disabled() == Ok(allows) && disable_transparent_huge_pages(!allows).is_ok()
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn allow_huge_pages(_allows: bool) -> bool {
    false
}

/// From `status`, which counts in kibibytes everywhere. `statm` counts pages, whose size differs
/// from machine to machine.
fn parsed(status: &str) -> Resident {
    let now_bytes = bytes_of("VmRSS:", status);
    Resident { now_bytes, peak_bytes: bytes_of("VmHWM:", status).max(now_bytes) }
}

/// The memory of the machine; zero except on Linux.
pub(crate) fn total_bytes() -> u64 {
    bytes_of("MemTotal:", &std::fs::read_to_string("/proc/meminfo").unwrap_or_default())
}

fn bytes_of(name: &str, lines: &str) -> u64 {
    let number = lines.lines().find_map(|line| line.strip_prefix(name)?.split_whitespace().next());
    number.and_then(|number| number.parse::<u64>().ok()).unwrap_or(0) * 1024
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resident_memory_is_read_whatever_the_size_of_a_page() {
        let status = "Name:\tquartet\nVmPeak:\t  900 kB\nVmHWM:\t   64 kB\nVmRSS:\t   16 kB\nThreads:\t4\n";
        assert_eq!(parsed(status), Resident { now_bytes: 16_384, peak_bytes: 65_536 });
        assert_eq!(parsed("nothing known"), Resident::default());
        let here = resident();
        assert!(here.peak_bytes >= here.now_bytes);
    }
}
