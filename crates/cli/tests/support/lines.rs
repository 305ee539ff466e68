//! A `quartet` command that keeps running, and whose output a test reads line by line.

use super::TIMEOUT;
use super::harness::QUARTET;
use super::process::Process;
use rustix::process::Signal;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};

/// The command blocks when it has printed this many lines that the test has not read.
const MAX_UNREAD_LINES: usize = 100_000;

/// The command is killed when this is dropped.
pub(crate) struct Running {
    process: Process,
    lines: Receiver<String>,
}

impl Running {
    /// Starts `quartet` with these arguments, at these addresses.
    pub(crate) fn start(at: &str, arguments: &[&str]) -> Running {
        let mut command = Command::new(QUARTET);
        command.args(arguments).env("QUARTET_AT", at).env_remove("QUARTET_REQUIREPASS");
        let mut child =
            command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().expect("the command starts");
        let stdout = BufReader::new(child.stdout.take().expect("it is piped"));
        let (sender, lines) = sync_channel(MAX_UNREAD_LINES);
        std::thread::spawn(move || {
            stdout.lines().map_while(Result::ok).try_for_each(|line| sender.send(line))
        });
        Running { process: Process(child), lines }
    }

    #[track_caller]
    pub(crate) fn line(&self) -> String {
        self.lines.recv_timeout(TIMEOUT).expect("the command prints a line")
    }

    #[track_caller]
    pub(crate) fn json(&self) -> serde_json::Value {
        serde_json::from_str(&self.line()).expect("the line is JSON")
    }

    pub(crate) fn signal(&self, signal: Signal) {
        self.process.signal(signal);
    }

    /// Waits until the command and all its descendants have closed stdout. Returns its exit code.
    #[track_caller]
    pub(crate) fn exit_code(mut self) -> Option<i32> {
        assert_eq!(self.lines.recv_timeout(TIMEOUT), Err(RecvTimeoutError::Disconnected));
        self.process.0.wait().expect("the command ends").code()
    }
}
