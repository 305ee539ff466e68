//! The command line of Quartet, as a library. The binary `quartet` is one call of [`run`].
//!
//! * A command's module has its name, with three exceptions. `get`, `put`, `del`, `cas`, `incr` and
//!   `append` are in `data`, `where` is in `locate`, and `completions` and `man` are in `manual`.
//! * `arguments` has the commands and their options. `access` has the options that many commands
//!   share, `values` reads times, sizes and ports.
//! * `reach` finds the cluster and explains errors. `operator` makes operations on keys with the
//!   promise of the arguments. `pinned_session` chooses the node for a session that is pinned to
//!   one. `view` is the status of a node, `reply` reads replies.
//! * `output` writes data to stdout and messages to stderr, so a pipe gets data only, and
//!   escapes user text. `exit` has the exit codes, `columns` makes tables, `moment` writes
//!   times.
//! * `text` reads files that people write, `secret` reads passwords. `transfer` has what `export`
//!   and `import` share: the form of keys outside of a cluster.
//!
//! No module imports one that imports it.

mod admin;
mod arguments;
mod backup;
mod bench;
pub mod cart;
mod check;
mod connect;
mod data;
mod demo;
pub mod dev;
mod export;
#[doc(hidden)]
pub mod fuzz_entry;
mod import;
mod manual;
mod run;
mod start;
mod terminal;
mod transfer;

pub use connect::view;
pub use terminal::exit::Exit;

use admin::{doctor, fault, locate, members, rebuild, recover, settings, status, trace, wait};
use arguments::Command;
use data::{conflicts, key_value, keys};
use std::process::ExitCode;
use terminal::output;

/// Reads the arguments of the process and runs their command.
pub fn run() -> ExitCode {
    let arguments = arguments::parse();
    let done = match arguments.command {
        Command::Start(arguments) => start::run(&arguments),
        Command::Dev(arguments) => dev::run(&arguments),
        Command::Get(arguments) => key_value::get(&arguments),
        Command::Put(arguments) => key_value::put(&arguments),
        Command::Del(arguments) => key_value::del(&arguments),
        Command::Keys(arguments) => keys::run(&arguments),
        Command::Cas(arguments) => key_value::cas(&arguments),
        Command::Incr(arguments) => key_value::incr(&arguments),
        Command::Append(arguments) => key_value::append(&arguments),
        Command::Conflicts(arguments) => conflicts::run(&arguments),
        Command::Export(arguments) => export::run(&arguments),
        Command::Import(arguments) => import::run(&arguments),
        Command::Backup(arguments) => backup::run(&arguments),
        Command::Restore(arguments) => backup::restore(&arguments),
        Command::Run(arguments) => run::run(&arguments),
        Command::Cart(arguments) => cart::run(&arguments),
        Command::Demo(arguments) => demo::run(&arguments),
        Command::Status(arguments) => status::run(&arguments),
        Command::Where(arguments) => locate::run(&arguments),
        Command::Fault(arguments) => fault::run(&arguments),
        Command::Drain(arguments) => members::drain(&arguments),
        Command::Leave(arguments) => members::leave(&arguments),
        Command::Plan(arguments) => members::plan(&arguments),
        Command::Settings(arguments) => settings::run(&arguments),
        Command::Trace(arguments) => trace::run(&arguments),
        Command::Recover(arguments) => recover::run(&arguments),
        Command::Doctor(arguments) => doctor::run(&arguments),
        Command::Check(arguments) => check::run(&arguments),
        Command::Rebuild(arguments) => rebuild::run(&arguments),
        Command::Bench(arguments) => bench::run(&arguments),
        Command::Wait(arguments) => wait::run(&arguments),
        Command::Completions(arguments) => manual::completions(&arguments),
        Command::Man(arguments) => manual::man(&arguments),
    };
    match done {
        Ok(exit) => exit.code(),
        Err(failure) => {
            if let Some(message) = &failure.message {
                output::eprint(format_args!("quartet: {message}"));
            }
            failure.exit.code()
        }
    }
}
