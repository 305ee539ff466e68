//! The instruction hook and the garbage collector, which depend on each other.
//!
//! The collector runs whole cycles, and `metered.lua` reports each one from a finalizer. A cycle
//! begins as soon as the heap passes a threshold, so the report is the one place that learns of
//! allocation inside an instruction (`a .. b`). It charges for that allocation, enforces the memory
//! limit on what is live, and chooses the next threshold.
//!
//! One instruction can take time in proportion to the heap, such as a comparison of two long
//! strings. So the hook runs more often as the heap grows, and the time between two checks of the
//! budget stays bounded.

use crate::budget::Meter;
use mlua::{HookTriggers, Lua, VmState};
use proto::limits::MAX_SCRIPT_MEMORY_BYTES;
use proto::request::script::Exceeded;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

/// The allocator's limit. Lua 5.1 does not collect when an allocation fails, so this leaves room
/// for garbage.
pub(crate) const ALLOCATOR_LIMIT_BYTES: usize = 2 * MAX_SCRIPT_MEMORY_BYTES;
/// Between two cycles the heap may double, but it grows by an amount within these bounds.
const GROWTH_BYTES: (usize, usize) = (512 * 1024, MAX_SCRIPT_MEMORY_BYTES / 4);
/// Bytes that are allocated, marked or swept for one unit.
const BYTES_PER_UNIT: usize = 32;
/// The bounds of the number of instructions between two runs of the hook.
const INTERVAL: (usize, usize) = (4, 256);
/// The interval times the threshold stays below this. The slowest instruction takes some
/// nanoseconds for each byte.
const UNCHECKED_BYTES: usize = 1 << 28;

#[derive(Debug)]
pub(crate) struct Heap {
    meter: Arc<Meter>,
    /// The size at which the next cycle begins.
    threshold_bytes: AtomicUsize,
    /// The part of the next cycle that earlier scripts have caused. It is not charged.
    inherited_bytes: AtomicUsize,
}

impl Heap {
    pub(crate) fn new(meter: Arc<Meter>) -> Heap {
        Heap { meter, threshold_bytes: GROWTH_BYTES.0.into(), inherited_bytes: 0.into() }
    }

    pub(crate) fn threshold_bytes(&self) -> usize {
        self.threshold_bytes.load(Relaxed)
    }

    /// A script begins.
    pub(crate) fn begin(&self, lua: &Lua) -> mlua::Result<()> {
        self.inherited_bytes.store(2 * self.threshold_bytes(), Relaxed);
        self.install_hook(lua)
    }

    fn interval(&self) -> usize {
        1 << (UNCHECKED_BYTES / self.threshold_bytes()).clamp(INTERVAL.0, INTERVAL.1).ilog2()
    }

    fn install_hook(&self, lua: &Lua) -> mlua::Result<()> {
        let meter = self.meter.clone();
        let interval = self.interval();
        lua.set_global_hook(HookTriggers::new().every_nth_instruction(interval as u32), move |_, _| {
            meter.spend(interval)?;
            meter.check().map(|()| VmState::Continue)
        })
    }

    /// Gives the running coroutine the current interval. That resets its count of instructions, so
    /// a whole interval is charged.
    pub(crate) fn restart_hook(&self, lua: &Lua) -> mlua::Result<()> {
        self.install_hook(lua)?;
        self.meter.spend(INTERVAL.1)
    }

    /// A cycle has ended. Returns the next threshold in percent of the live bytes, and the hook's
    /// interval. It never fails, because an error would interrupt the collector; the next check of
    /// the budget ends the script.
    pub(crate) fn collected(&self, lua: &Lua) -> (usize, usize) {
        let live = lua.used_memory().max(1);
        let interval = self.interval();
        let next = live + live.clamp(GROWTH_BYTES.0, GROWTH_BYTES.1);
        let handled = live + self.threshold_bytes.swap(next, Relaxed);
        let _ =
            self.meter.spend(handled.saturating_sub(self.inherited_bytes.swap(0, Relaxed)) / BYTES_PER_UNIT);
        if live > MAX_SCRIPT_MEMORY_BYTES {
            self.meter.exceed(Exceeded::Memory);
        }
        if self.interval() != interval {
            let _ = self.restart_hook(lua);
        }
        (next * 100 / live, self.interval())
    }
}
