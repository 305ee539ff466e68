//! The command line of Quartet, as a library. The binary `quartet` only calls [`run`].
//!
//! * `arguments` defines the commands and their options.
//! * `data` has the commands on keys, and `admin` those that inspect and administer a cluster.
//!   `completions` and `man` are in `manual`, `restore` is in `backup`, and `peer-protocol` is in
//!   `start`. Every other command has a module of its name.
//! * The crate `transfer` has `import`, `migrate` and most of `export`. The crate `console` has the
//!   terminal and the connection to the cluster.
//!
//! There are no import cycles between these modules.

mod admin;
mod arguments;
mod backup;
mod bench;
pub mod cart;
mod certs;
mod check;
mod data;
mod demo;
pub mod dev;
mod export;
#[doc(hidden)]
pub mod fuzz_entry;
mod lock;
mod manual;
mod run;
mod start;

pub use arguments::{AtRestart, at_restart, environment_variable};

use admin::{doctor, fault, locate, members, rebuild, recover, settings, status, trace, users, wait};
use arguments::Command;
use console::terminal::output;
use data::{conflicts, key_value, keys, watch};
use std::process::ExitCode;
use transfer::{import, migrate};

/// The definitions of all commands and options, from which the reference pages are generated.
pub fn command() -> clap::Command {
    <arguments::Arguments as clap::CommandFactory>::command()
}

/// Parses the process's arguments and runs the command.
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
        Command::Watch(arguments) => watch::run(&arguments),
        Command::Lock(arguments) => match lock::run(&arguments) {
            Ok(code) => return code,
            Err(failure) => Err(failure),
        },
        Command::Export(arguments) => export::run(&arguments),
        Command::Import(arguments) => import::run(&arguments),
        Command::Migrate(arguments) => migrate::run(&arguments),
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
        Command::Users(arguments) => users::run(&arguments),
        Command::Certs(arguments) => certs::run(&arguments),
        Command::Trace(arguments) => trace::run(&arguments),
        Command::Recover(arguments) => recover::run(&arguments),
        Command::Doctor(arguments) => doctor::run(&arguments),
        Command::Check(arguments) => check::run(&arguments),
        Command::Rebuild(arguments) => rebuild::run(&arguments),
        Command::Bench(arguments) => bench::run(&arguments),
        Command::Wait(arguments) => wait::run(&arguments),
        Command::Completions(arguments) => manual::completions(&arguments),
        Command::Man(arguments) => manual::man(&arguments),
        Command::PeerProtocol => start::print_protocol(),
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
