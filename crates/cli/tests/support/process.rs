//! Child processes, and single nodes that start with `quartet start` as an operator would.

use super::TIMEOUT;
use super::harness::QUARTET;
use super::socket::until;
use cli::dev::start_arguments;
use quartet_client::Options;
use quartet_client::blocking::Client;
use rustix::process::{Pid, Signal, kill_process};
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// A child process. It is killed when dropped.
pub(crate) struct Process(pub(crate) Child);

impl Process {
    #[track_caller]
    pub(crate) fn spawn(command: &mut Command) -> Process {
        Process(command.spawn().unwrap_or_else(|error| panic!("cannot start {command:?}: {error}")))
    }

    pub(crate) fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.0), signal).expect("it runs");
    }

    /// Takes the lines of its stderr.
    pub(crate) fn log(&mut self) -> impl Iterator<Item = String> + use<> {
        BufReader::new(self.0.stderr.take().expect("it is piped")).lines().map_while(Result::ok)
    }

    pub(crate) fn has_exited(&mut self) -> bool {
        self.0.try_wait().expect("a status").is_some()
    }

    /// Waits until it has exited.
    #[track_caller]
    pub(crate) fn exit_code(&mut self) -> Option<i32> {
        until("the process exits", || self.has_exited());
        self.0.wait().expect("a status").code()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ended = self.0.kill();
        let _ended = self.0.wait();
    }
}

/// The command that starts a node at this port, and 100 and 200 above it.
pub(crate) fn start(data: &Path, port: u16, more: &[&str]) -> Command {
    let mut command = Command::new(QUARTET);
    command.args(start_arguments(data, None, port));
    command.args(more).stderr(Stdio::null());
    command
}

/// A client of the node at this port.
pub(crate) fn client(port: u16) -> Client {
    let options = Options { deadline: TIMEOUT, ..Options::default() };
    Client::new(&[format!("127.0.0.1:{port}")], options).expect("a client")
}
