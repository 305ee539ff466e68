//! How much memory the process occupies, as the operating system counts it, and its huge pages.
//!
//! Linux has all figures in `/proc`. Other systems use `portable`, which the tests compare with it.

#[cfg(target_os = "linux")]
pub(crate) use linux::{allow_huge_pages, anonymous_bytes, resident, swap_bytes, total_bytes};
#[cfg(not(target_os = "linux"))]
pub(crate) use portable::{resident_bytes as anonymous_bytes, total_bytes};

#[cfg(not(target_os = "linux"))]
pub(crate) fn resident() -> resp::Resident {
    use nix::sys::resource::{UsageWho, getrusage};
    const UNIT_BYTES: u64 = if cfg!(target_vendor = "apple") { 1 } else { 1024 };
    let peak = getrusage(UsageWho::RUSAGE_SELF).map_or(0, |usage| usage.max_rss() as u64);
    let now_bytes = portable::resident_bytes();
    resp::Resident { now_bytes, peak_bytes: now_bytes.max(peak * UNIT_BYTES) }
}

/// Other systems add swap space as they need it.
#[cfg(not(target_os = "linux"))]
pub(crate) fn swap_bytes() -> u64 {
    u64::MAX
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn allow_huge_pages(_allows: bool) -> bool {
    false
}

#[cfg(target_os = "linux")]
mod linux {
    use resp::Resident;

    /// The current and the peak resident memory.
    pub(crate) fn resident() -> Resident {
        parsed(&std::fs::read_to_string("/proc/self/status").unwrap_or_default())
    }

    /// The resident memory without the program's own pages, which grow as more of its code runs.
    pub(crate) fn anonymous_bytes() -> u64 {
        let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
        bytes_of("VmRSS:", &status).saturating_sub(bytes_of("RssFile:", &status))
    }

    /// Stops or resumes the creation of transparent huge pages. Returns whether that changed
    /// anything.
    pub(crate) fn allow_huge_pages(allows: bool) -> bool {
        use rustix::thread::{disable_transparent_huge_pages, transparent_huge_pages_are_disabled};
        transparent_huge_pages_are_disabled() == Ok(allows) && disable_transparent_huge_pages(!allows).is_ok()
    }

    /// From `status`, which counts in kibibytes everywhere. `statm` counts pages, whose size
    /// differs from machine to machine.
    pub(super) fn parsed(status: &str) -> Resident {
        let now_bytes = bytes_of("VmRSS:", status);
        Resident { now_bytes, peak_bytes: bytes_of("VmHWM:", status).max(now_bytes) }
    }

    /// The memory of the machine. A container may show less in `/proc/meminfo`, and a service with
    /// `ProcSubset=pid` does not have that file.
    pub(crate) fn total_bytes() -> u64 {
        let listed = bytes_of("MemTotal:", &std::fs::read_to_string("/proc/meminfo").unwrap_or_default());
        let system = rustix::system::sysinfo();
        let bytes = (system.totalram as usize as u64).saturating_mul(system.mem_unit.into());
        if listed > 0 { listed } else { bytes }
    }

    /// The swap space of the machine.
    pub(crate) fn swap_bytes() -> u64 {
        let system = rustix::system::sysinfo();
        (system.totalswap as usize as u64).saturating_mul(system.mem_unit.into())
    }

    fn bytes_of(name: &str, lines: &str) -> u64 {
        let number = lines.lines().find_map(|line| line.strip_prefix(name)?.split_whitespace().next());
        number.and_then(|number| number.parse::<u64>().ok()).unwrap_or(0) * 1024
    }
}

#[cfg(any(test, not(target_os = "linux")))]
mod portable {
    use std::sync::{LazyLock, Mutex, PoisonError};
    use sysinfo::{MemoryRefreshKind, Pid, Process, ProcessRefreshKind, ProcessesToUpdate, System};

    /// It is kept, because each new one takes a reference to a Mach port on macOS.
    static SYSTEM: LazyLock<Mutex<System>> =
        LazyLock::new(|| Mutex::new(System::new().expect("this system is supported")));

    /// This includes the program's own pages.
    pub(crate) fn resident_bytes() -> u64 {
        let own = Pid::from_u32(std::process::id());
        let memory = ProcessRefreshKind::nothing().without_tasks().with_memory();
        let mut system = SYSTEM.lock().unwrap_or_else(PoisonError::into_inner);
        system.refresh_processes_specifics(ProcessesToUpdate::Some(&[own]), false, memory);
        system.process(own).map_or(0, Process::memory)
    }

    /// The memory of the machine.
    pub(crate) fn total_bytes() -> u64 {
        let mut system = SYSTEM.lock().unwrap_or_else(PoisonError::into_inner);
        system.refresh_memory_specifics(MemoryRefreshKind::nothing().with_ram());
        system.total_memory()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg(target_os = "linux")]
    fn resident_memory_is_read_whatever_the_size_of_a_page() {
        let status = "Name:\tquartet\nVmPeak:\t  900 kB\nVmHWM:\t   64 kB\nVmRSS:\t   16 kB\nThreads:\t4\n";
        assert_eq!(linux::parsed(status), resp::Resident { now_bytes: 16_384, peak_bytes: 65_536 });
        assert_eq!(linux::parsed("nothing known"), resp::Resident::default());
    }

    #[test]
    fn every_reading_of_resident_memory_includes_a_new_block() {
        const BLOCK_BYTES: usize = 128 << 20;
        // A reading must not be the cached result of this one.
        portable::resident_bytes();
        let block = std::hint::black_box(vec![1_u8; BLOCK_BYTES]);
        let now = resident();
        for bytes in [now.now_bytes, now.peak_bytes, anonymous_bytes(), portable::resident_bytes()] {
            assert!((BLOCK_BYTES as u64..total_bytes()).contains(&bytes), "{bytes}");
        }
        drop(block);
        #[cfg(target_os = "linux")]
        assert_eq!(portable::total_bytes(), total_bytes());
    }
}
