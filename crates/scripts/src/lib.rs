//! Runs the scripts of `EVAL` and `FCALL`: Lua 5.1, with the libraries that Redis provides.
//! `docs/guide/scripting.md` is the manual.
//!
//! * `machine`: one Lua state. `environment.lua`: the globals of a script. Each run has its own
//!   copies, so no script can affect the next one.
//! * `budget`: the work that a script may do. `heap` charges for instructions and allocation;
//!   `metered.lua`, `strings`, `patterns` and `sorting` for the standard library.
//! * `calls`, `errors`: Rust functions for Lua, and their errors.
//! * `redis`, with `arguments` and `values` (replies); `functions`: function libraries.
//! * `json`, `msgpack`, `structs`, `bits`: the libraries `cjson`, `cmsgpack`, `struct` and `bit`.
//!
//! A script has no clock, file or random source of its own. No script can block or exhaust its
//! node: one that exceeds a limit ends with an error that it cannot catch.
//!
//! `group::scripts` provides the data, charges for commands and replicates a script's writes.

mod arguments;
mod bits;
mod budget;
mod calls;
mod errors;
mod functions;
mod heap;
mod json;
mod limits;
mod machine;
mod msgpack;
mod patterns;
mod redis;
mod sorting;
mod strings;
mod structs;
mod values;

use bytes::Bytes;
use machine::Machine;
use proto::limits::DEFAULT_SCRIPT_BUDGET;
use proto::request::script::{Budget, Data, Interpreter, Script};
use proto::values::reply::Reply;
use sha1::{Digest, Sha1};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

pub use budget::CpuClock;
pub use functions::{FunctionInfo, Library, load_library};

/// The SHA-1 that identifies a script, in lower-case hexadecimal.
pub fn sha1_hex(source: &[u8]) -> String {
    let digits = Sha1::digest(source).into_iter().flat_map(|byte| [byte >> 4, byte & 15]);
    digits.map(|digit| char::from(b"0123456789abcdef"[usize::from(digit)])).collect()
}

/// The setting `script-budget` of a node. Clones share the value.
#[derive(Clone, Debug)]
pub struct BudgetSetting(Arc<AtomicU64>);

impl BudgetSetting {
    /// A setting of this many work units.
    pub fn new(units: u64) -> BudgetSetting {
        BudgetSetting(Arc::new(units.into()))
    }

    /// Changes the budget of the scripts that begin from now on.
    pub fn set(&self, units: u64) {
        self.0.store(units, Ordering::Relaxed);
    }

    /// The work units.
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

impl Default for BudgetSetting {
    fn default() -> BudgetSetting {
        BudgetSetting::new(DEFAULT_SCRIPT_BUDGET)
    }
}

/// The interpreter of one core. Its first script creates the Lua state.
pub struct LuaScripts {
    machine: Option<Machine>,
    budget: BudgetSetting,
    cpu_clock: CpuClock,
}

impl LuaScripts {
    /// An interpreter that follows this setting.
    pub fn new(budget: BudgetSetting, cpu_clock: CpuClock) -> LuaScripts {
        LuaScripts { machine: None, budget, cpu_clock }
    }

    /// Compiles a script without running it.
    ///
    /// # Errors
    /// The reply to a script that does not compile.
    pub fn check(&mut self, source: &Bytes) -> Result<(), Reply> {
        let mut machine = self.take_machine()?;
        machine.check(source, Budget::new(self.budget.get()))?;
        self.machine = Some(machine);
        Ok(())
    }

    fn take_machine(&mut self) -> Result<Machine, Reply> {
        self.machine
            .take()
            .map_or_else(|| Machine::new(self.cpu_clock), Ok)
            .map_err(|error| internal_error(&error))
    }
}

impl std::fmt::Debug for LuaScripts {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("LuaScripts").finish_non_exhaustive()
    }
}

impl Interpreter for LuaScripts {
    fn run(&mut self, script: &Script, data: &mut dyn Data) -> Result<Reply, Reply> {
        let machine = self.take_machine()?;
        let result;
        (result, self.machine) = machine.run(script, data);
        result
    }

    fn budget_units(&self) -> u64 {
        self.budget.get()
    }
}

fn internal_error(error: &mlua::Error) -> Reply {
    Reply::error(format!("ERR {}", values::one_line(errors::message(error).as_bytes())))
}

#[cfg(test)]
mod tests;
