//! Runs the scripts of `EVAL` and `FCALL`: Lua 5.1, with the libraries that Redis gives to scripts.
//! `docs/guide/scripting.md` is the manual.
//!
//! * `machine`: one Lua state. `environment.lua`: the names that a script sees. Each run has its
//!   own copies, so no script can change what the next one finds.
//! * `budget`: the work that a script may do. `heap` charges for instructions and allocation;
//!   `metered.lua`, `strings`, `patterns` and `sorting` for the standard library.
//! * `calls`, `errors`: Rust functions for Lua, and their errors.
//! * `redis`, with `words` (arguments) and `values` (replies); `functions`: what a library
//!   declares.
//! * `json`, `messages`, `structs`, `bits`: the libraries `cjson`, `cmsgpack`, `struct` and `bit`.
//!
//! A script has no clock, file or random source of its own. No script can hold or exhaust its node:
//! one that exceeds a limit ends with an error that it cannot catch.
//!
//! Not here: the data, the cost of commands, and what a script's writes become
//! (`node::group::scripts`).

mod bits;
mod budget;
mod calls;
mod errors;
mod functions;
mod heap;
mod json;
mod machine;
mod msgpack;
mod patterns;
mod redis;
mod sorting;
mod strings;
mod structs;
mod values;
mod arguments;

use machine::Machine;
use proto::limits::DEFAULT_SCRIPT_BUDGET;
use proto::reply::Reply;
use proto::script::{Data, Interpreter, Script};
use sha1::{Digest, Sha1};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

pub use functions::{Declared, Library, declared};

/// The name by which a script is known: its SHA-1, in lower-case hexadecimal digits.
pub fn name_of(source: &[u8]) -> String {
    format!("{:x}", Sha1::digest(source))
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

/// The interpreter of one core.
#[derive(Default)]
pub struct LuaScripts {
    machine: Option<Machine>,
    budget: BudgetSetting,
}

impl LuaScripts {
    /// An interpreter that follows this setting.
    pub fn new(budget: BudgetSetting) -> LuaScripts {
        LuaScripts { machine: None, budget }
    }
}

impl Interpreter for LuaScripts {
    fn run(&mut self, script: &Script, data: &mut dyn Data) -> Result<Reply, Reply> {
        let machine =
            self.machine.take().map_or_else(Machine::new, Ok).map_err(|error| internal_error(&error))?;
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
