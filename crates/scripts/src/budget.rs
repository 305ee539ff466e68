//! The budget of the running script, shared by the instruction hook and the library functions.
//!
//! Work is counted in units of about one Lua instruction. Some work cannot be counted, because Lua
//! does it inside one instruction and offers no hook there: comparing long strings, converting
//! between strings and numbers, walking hash chains, skipping the empty slots of a table. A limit
//! on the thread's CPU time is the last guard against that. Only the leader runs a script, so
//! replicas agree whichever limit ends it.
//!
//! Once a limit is exceeded, every further charge fails. That is why a script cannot catch it.

use crate::limits::MAX_SCRIPT_VALUE_NESTING;
use mlua::{Error, Lua, LuaString};
use proto::limits::MAX_SCRIPT_MEMORY_BYTES;
use proto::request::script::{Budget, Exceeded};
use proto::scaling::Limit;
use proto::values::reply::Reply;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// Bytes that are copied for one unit.
const COPIED_BYTES_PER_UNIT: usize = 16;
/// A value that Rust reads from, or creates in, the Lua state.
pub(crate) const VALUE_UNITS: usize = 20;
/// Units between two checks of the time.
const CHECK_EVERY_UNITS: u64 = 1024;
/// The CPU clock needs a system call, so it is read only this often. Most scripts end before that.
const CPU_CHECK_INTERVAL: Duration = Duration::from_millis(5);

/// Reads the CPU time of the calling thread. With `None`, no clock is read and only counted work
/// ends a script, so the point at which it ends is deterministic.
pub type CpuClock = Option<fn() -> Duration>;

/// Charges work to the budget of the running script. One thread uses it at a time; the atomics are
/// there because Lua callbacks must be `Send`.
#[derive(Debug)]
pub(crate) struct Meter {
    used: AtomicU64,
    is_charging: AtomicBool,
    /// `spend` checks the limits when `used` reaches this.
    next_check: AtomicU64,
    /// Memory that library functions hold outside the Lua heap.
    reserved_bytes: AtomicUsize,
    /// Calls of string functions in this run.
    string_calls: AtomicUsize,
    cpu_clock: CpuClock,
    limits: Mutex<Limits>,
}

#[derive(Debug)]
struct Limits {
    budget: Budget,
    /// The error, if the budget has `Exceeded::Other`.
    abort: Option<Reply>,
    /// `None` if a check is due.
    next_cpu_check: Option<Instant>,
}

impl Meter {
    /// A meter without a limit on work, for setting the interpreter up.
    pub(crate) fn new(cpu_clock: CpuClock) -> Meter {
        let limits = Limits { budget: Budget::new(u64::MAX), abort: None, next_cpu_check: None };
        Meter {
            used: 0.into(),
            is_charging: true.into(),
            next_check: 0.into(),
            reserved_bytes: 0.into(),
            string_calls: 0.into(),
            cpu_clock,
            limits: Mutex::new(limits),
        }
    }

    fn limits(&self) -> MutexGuard<'_, Limits> {
        self.limits.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A script begins.
    pub(crate) fn begin(&self, budget: Budget) {
        // Many short scripts in one MULTI must not escape the CPU limit.
        let delay = if budget.used == 0 { CPU_CHECK_INTERVAL } else { Duration::ZERO };
        self.limits().next_cpu_check = self.cpu_clock.map(|_| Instant::now() + delay);
        self.string_calls.store(0, Relaxed);
        self.set(budget);
    }

    /// Counts a call of a string function, and returns how many this run has made.
    pub(crate) fn count_string_call(&self) -> usize {
        self.string_calls.fetch_add(1, Relaxed) + 1
    }

    /// The budget with everything that was charged.
    pub(crate) fn get(&self) -> Budget {
        let mut budget = Budget { used: 0, ..self.limits().budget };
        budget.spend(self.used.load(Relaxed));
        budget
    }

    /// Takes the budget back after the shard has charged it.
    pub(crate) fn set(&self, budget: Budget) {
        self.limits().budget = budget;
        self.used.store(budget.used, Relaxed);
        self.next_check.store(0, Relaxed);
    }

    /// Runs `work` under all limits but that on work units.
    pub(crate) fn uncharged<T>(&self, work: impl FnOnce() -> T) -> T {
        let used = self.used.load(Relaxed);
        self.is_charging.store(false, Relaxed);
        let result = work();
        self.is_charging.store(true, Relaxed);
        self.used.store(used, Relaxed);
        result
    }

    /// Charges work units. Fails if any limit is exceeded.
    #[inline]
    pub(crate) fn spend(&self, units: usize) -> mlua::Result<()> {
        let used = self.used.load(Relaxed).saturating_add(units as u64);
        self.used.store(used, Relaxed);
        if used < self.next_check.load(Relaxed) { Ok(()) } else { self.check() }
    }

    /// Charges for a value that holds, or is copied from, this many bytes.
    #[inline]
    pub(crate) fn value(&self, bytes: usize) -> mlua::Result<()> {
        self.spend(VALUE_UNITS + bytes / COPIED_BYTES_PER_UNIT)
    }

    /// Fails if any limit is exceeded.
    pub(crate) fn check(&self) -> mlua::Result<()> {
        let Limits { budget, next_cpu_check, .. } = &mut *self.limits();
        if self.is_charging.load(Relaxed) {
            budget.used = 0;
            budget.spend(self.used.load(Relaxed));
        }
        if let Some(cpu_time) = self.cpu_clock
            && let now = Instant::now()
            && next_cpu_check.is_none_or(|next| now >= next)
        {
            *next_cpu_check = Some(now + CPU_CHECK_INTERVAL);
            let cpu_ns = cpu_time().as_nanos() as u64;
            let start_ns = *budget.cpu_start_ns.get_or_insert(cpu_ns);
            if cpu_ns.saturating_sub(start_ns) / 1_000_000 > budget.cpu_limit_ms() {
                budget.exceed(Exceeded::CpuTime);
            }
        }
        if budget.exceeded.is_some() {
            self.next_check.store(0, Relaxed);
            return Err(exceeded());
        }
        self.next_check.store(budget.limit.min(budget.used.saturating_add(CHECK_EVERY_UNITS)), Relaxed);
        Ok(())
    }

    /// Ends the script. Returns the error that unwinds it.
    pub(crate) fn exceed(&self, limit: Exceeded) -> Error {
        self.limits().budget.exceed(limit);
        self.next_check.store(0, Relaxed);
        exceeded()
    }

    /// Ends the script with this error, which Redis would not have raised.
    pub(crate) fn abort(&self, error: Reply) -> Error {
        self.limits().abort.get_or_insert(error);
        self.exceed(Exceeded::Other)
    }

    /// Ends the script if a library function would convert a table within this many others.
    pub(crate) fn check_nesting(&self, depth: usize) -> mlua::Result<()> {
        if depth < Limit::ScriptValueDepth.of(MAX_SCRIPT_VALUE_NESTING) {
            return Ok(());
        }
        let text = format!("ERR a value is nested more than {MAX_SCRIPT_VALUE_NESTING} levels deep");
        Err(self.abort(Limit::ScriptValueDepth.abort(text).discarding("script")))
    }

    /// The error of the limit that has ended the script, if any.
    pub(crate) fn take_error(&self) -> Option<Reply> {
        let budget = self.get();
        let abort = self.limits().abort.take();
        if budget.exceeded == Some(Exceeded::Other) && abort.is_some() { abort } else { budget.error() }
    }

    /// An empty reservation of memory outside the Lua heap.
    pub(crate) fn reservation(&self) -> Reservation<'_> {
        Reservation { meter: self, bytes: 0 }
    }

    /// An empty output buffer.
    pub(crate) fn buffer(&self) -> Buffer<'_> {
        Buffer { bytes: Vec::new(), reservation: self.reservation() }
    }
}

fn exceeded() -> Error {
    Error::runtime("script exceeded a limit")
}

/// Memory of a library function. Calls can nest (`gsub` with a callback), so all reservations share
/// one limit.
pub(crate) struct Reservation<'a> {
    meter: &'a Meter,
    bytes: usize,
}

impl Reservation<'_> {
    /// Reserves more, before it is allocated.
    #[inline]
    pub(crate) fn grow(&mut self, bytes: usize) -> mlua::Result<()> {
        let all = self.meter.reserved_bytes.load(Relaxed).saturating_add(bytes);
        if all > Limit::ScriptMemory.of(MAX_SCRIPT_MEMORY_BYTES) {
            return Err(self.meter.exceed(Exceeded::Memory));
        }
        self.meter.reserved_bytes.store(all, Relaxed);
        self.bytes += bytes;
        Ok(())
    }
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        self.meter.reserved_bytes.store(self.meter.reserved_bytes.load(Relaxed) - self.bytes, Relaxed);
    }
}

/// Output of a library function. Every byte is reserved and charged before it is added.
pub(crate) struct Buffer<'a> {
    bytes: Vec<u8>,
    reservation: Reservation<'a>,
}

impl Buffer<'_> {
    #[inline]
    pub(crate) fn put(&mut self, bytes: &[u8]) -> mlua::Result<()> {
        self.reservation.grow(bytes.len())?;
        self.reservation.meter.spend(1 + bytes.len() / COPIED_BYTES_PER_UNIT)?;
        self.bytes.extend_from_slice(bytes);
        Ok(())
    }

    pub(crate) fn len(&self) -> usize {
        self.bytes.len()
    }

    pub(crate) fn finish(self, lua: &Lua) -> mlua::Result<LuaString> {
        lua.create_string(&self.bytes)
    }
}
