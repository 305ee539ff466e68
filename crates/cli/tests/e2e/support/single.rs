//! Single nodes, started with `quartet start` as an operator would.

use super::TIMEOUT;
use super::harness::QUARTET;
use quartet_client::Options;
use quartet_client::blocking::Client;
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// A node process. It is killed when dropped.
pub(crate) struct Node(pub(crate) Child);

impl Drop for Node {
    fn drop(&mut self) {
        let _ended = self.0.kill();
        let _ended = self.0.wait();
    }
}

/// The command that starts a node at this port, and 100 and 200 above it.
pub(crate) fn start(data: &Path, port: u16, more: &[&str]) -> Command {
    let mut command = Command::new(QUARTET);
    command.arg("start").arg("--data").arg(data);
    for (flag, offset) in [("--resp-port", 0), ("--http-port", 100), ("--peer-port", 200)] {
        command.args([flag, &(port + offset).to_string()]);
    }
    command.args(more).stderr(Stdio::null());
    command
}

/// A client of the node at this port.
pub(crate) fn client(port: u16) -> Client {
    let options = Options { deadline: TIMEOUT, ..Options::default() };
    Client::new(&[format!("127.0.0.1:{port}")], options).expect("a client")
}
