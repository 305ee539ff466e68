//! Decides whether the monotonic clock may stop while those of other nodes run. Leases are unsafe
//! then (`docs/reference/guarantees.md`, "Clocks").
//!
//! A hypervisor can hide a pause from every clock of its guest. So a clock is trusted only on a
//! machine that is known to be physical, and only while the kernel reads it from a hardware
//! counter. The kernel can change that source at any time. An operator can vouch for any clock.

use proto::time::Mono;
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

const SOURCE_FILE: &str = "/sys/devices/system/clocksource/clocksource0/current_clocksource";
/// The clock sources of x86 that are counters in hardware. The others count interrupts, which can
/// be lost, or belong to a hypervisor.
const HARDWARE_SOURCES: [&str; 3] = ["tsc", "hpet", "acpi_pm"];
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Why a clock is not trusted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Doubt {
    VirtualMachine,
    UnknownMachine,
    UnknownSource,
    Source(String),
}

impl fmt::Display for Doubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Doubt::VirtualMachine => f.write_str("a hypervisor can stop the clock of a virtual machine"),
            Doubt::UnknownMachine => {
                f.write_str("this platform does not show whether a hypervisor can stop its clock")
            }
            Doubt::UnknownSource => f.write_str("the kernel's clock source cannot be read"),
            Doubt::Source(name) => write!(f, "the kernel's clock source {name:?} may stop"),
        }
    }
}

/// The current verdict on this machine's clock.
#[derive(Debug)]
pub(crate) struct ClockTrust {
    doubt: Option<Doubt>,
    /// The file with the clock source, if the verdict depends on it.
    source_file: Option<PathBuf>,
    next_check: Mono,
}

impl ClockTrust {
    /// Examines this machine, unless the operator has vouched for its clock.
    pub(crate) fn new(is_vouched_for: bool) -> ClockTrust {
        if is_vouched_for {
            return ClockTrust { doubt: None, source_file: None, next_check: Mono::default() };
        }
        ClockTrust::of(machine_doubt(), SOURCE_FILE.into())
    }

    fn of(machine_doubt: Option<Doubt>, source_file: PathBuf) -> ClockTrust {
        let source_file = machine_doubt.is_none().then_some(source_file);
        let mut trust = ClockTrust { doubt: machine_doubt, source_file, next_check: Mono::default() };
        trust.update(Mono::default());
        trust
    }

    /// Why the clock may stop. `None` if it is trusted.
    pub(crate) fn doubt(&self) -> Option<&Doubt> {
        self.doubt.as_ref()
    }

    /// Reads the clock source again, if it is time for that. Returns whether the verdict has
    /// changed.
    pub(crate) fn update(&mut self, now: Mono) -> bool {
        let Some(file) = &self.source_file else { return false };
        if now < self.next_check {
            return false;
        }
        self.next_check = now + CHECK_INTERVAL;
        let doubt = match std::fs::read_to_string(file).as_deref().map(str::trim) {
            Ok(name) if HARDWARE_SOURCES.contains(&name) => None,
            Ok(name) => Some(Doubt::Source(name.to_owned())),
            Err(_) => Some(Doubt::UnknownSource),
        };
        let has_changed = doubt != self.doubt;
        self.doubt = doubt;
        has_changed
    }
}

fn machine_doubt() -> Option<Doubt> {
    match is_virtual_machine() {
        Some(true) => Some(Doubt::VirtualMachine),
        Some(false) => None,
        None => Some(Doubt::UnknownMachine),
    }
}

/// Asks the CPU, because the systemd unit hides `/proc/cpuinfo`. A paravirtual guest of Xen
/// gets the host's answer, but has a directory in sysfs.
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
#[allow(clippy::unnecessary_wraps)] // other platforms cannot tell
fn is_virtual_machine() -> Option<bool> {
    const FEATURES_LEAF: u32 = 1;
    const HYPERVISOR_BIT: u32 = 1 << 31;
    let has_hypervisor = std::arch::x86_64::__cpuid(FEATURES_LEAF).ecx & HYPERVISOR_BIT != 0;
    let is_xen = std::path::Path::new("/sys/hypervisor/type").exists();
    Some(has_hypervisor || is_xen)
}

/// Arm has no such bit, and its guests use the same clock source as a physical machine.
#[cfg(not(all(target_os = "linux", target_arch = "x86_64")))]
fn is_virtual_machine() -> Option<bool> {
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_physical_machine_is_trusted_only_while_its_source_is_a_hardware_counter() {
        let dir = tempfile::tempdir().expect("a directory");
        let file = dir.path().join("current_clocksource");
        let mut trust = ClockTrust::of(None, file.clone());
        assert_eq!(trust.doubt(), Some(&Doubt::UnknownSource));
        let mut now = Mono::default();
        let mut switch_to = |name: &str| {
            std::fs::write(&file, format!("{name}\n")).expect("written");
            assert!(!trust.update(now), "the next check is not due");
            now = now + CHECK_INTERVAL;
            (trust.update(now), trust.doubt().cloned())
        };
        assert_eq!(switch_to("tsc"), (true, None));
        assert_eq!(switch_to("hpet"), (false, None));
        for name in ["jiffies", "kvm-clock", "xen", "hyperv_clocksource_tsc_page"] {
            assert_eq!(switch_to(name), (true, Some(Doubt::Source(name.to_owned()))));
        }
        assert_eq!(switch_to("acpi_pm"), (true, None));
    }

    #[test]
    fn no_source_of_a_virtual_machine_is_trusted_unless_the_operator_vouches_for_it() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(&file, "tsc\n").expect("written");
        let mut trust = ClockTrust::of(Some(Doubt::VirtualMachine), file.path().to_owned());
        assert!(!trust.update(Mono::default() + CHECK_INTERVAL));
        assert_eq!(trust.doubt(), Some(&Doubt::VirtualMachine));
        assert_eq!(ClockTrust::new(true).doubt(), None);
    }
}
