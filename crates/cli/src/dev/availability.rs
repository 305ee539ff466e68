//! Checks that a node's data directory and ports are free, and identifies the process that uses
//! them.
//!
//! A previous node may still be exiting, because its `dev` was just killed or is stopping it. `dev`
//! waits for such a node. For any other process it reports the process and how to stop it.

use super::cluster::{DevError, POLL_INTERVAL, STOP_TIMEOUT};
use super::plan::NodePlan;
use socket2::{Domain, Socket, Type};
use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::time::{Duration, Instant};

/// A killed process holds its data directory and ports briefly. A node that still responds after
/// this time is not exiting.
const GRACE_PERIOD: Duration = Duration::from_secs(1);
const PING_TIMEOUT: Duration = Duration::from_millis(500);

/// Waits until a node can start.
///
/// # Errors
/// Another process uses the node's data directory or a port. The message names it.
pub(super) fn wait_until_free(node: &NodePlan) -> Result<(), DevError> {
    let started = Instant::now();
    loop {
        let used = used_port(node);
        match server::lock_owner(&node.data) {
            None if used.is_none() => return Ok(()),
            None if started.elapsed() >= GRACE_PERIOD || !node.data.exists() => {
                let (port, error) = used.expect("a port is in use");
                return Err(DevError(format!(
                    "cannot use port {port} for node {} ({error}); stop the process that uses it, or choose other ports with --port and another directory with --data",
                    node.id
                )));
            }
            Some(owner)
                if started.elapsed() >= STOP_TIMEOUT
                    || (started.elapsed() >= GRACE_PERIOD && responds(node)) =>
            {
                return Err(DevError(already_running(node, owner.process)));
            }
            _ => std::thread::sleep(POLL_INTERVAL),
        }
    }
}

/// Whether a node that can start can also open this optional port.
pub(super) fn is_port_free(node: &NodePlan, port: u16) -> bool {
    let Some(host) = loopback(node) else { return true };
    let started = Instant::now();
    while check_port((host, port).into()).is_err() {
        if started.elapsed() >= GRACE_PERIOD || !node.data.exists() {
            return false;
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    true
}

/// The process ID of a node that was started manually, with the command that `dev` prints.
pub(super) fn manual_process(node: &NodePlan) -> Option<u32> {
    let process = server::lock_owner(&node.data)?.process?;
    (parent_dev(process) == Some(None)).then_some(process)
}

/// `None` for a node on its own host, which has that host's ports to itself.
fn loopback(node: &NodePlan) -> Option<Ipv4Addr> {
    node.host.parse().ok().filter(Ipv4Addr::is_loopback)
}

fn used_port(node: &NodePlan) -> Option<(u16, std::io::Error)> {
    let host = loopback(node)?;
    node.ports().into_iter().find_map(|port| check_port((host, port).into()).err().map(|error| (port, error)))
}

/// Checks that a node could listen at this address.
///
/// It binds without listening. A process that another thread starts at that moment briefly inherits
/// the socket, and a listening socket would keep the port in use.
///
/// # Errors
/// The address is in use, or may not be bound.
pub fn check_port(address: SocketAddr) -> std::io::Result<()> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
    socket.set_reuse_address(true)?;
    socket.bind(&address.into())
}

/// Whether a node responds to commands. An exiting node does not.
fn responds(node: &NodePlan) -> bool {
    let ping = || -> std::io::Result<usize> {
        let address: SocketAddr = node.resp.parse().map_err(std::io::Error::other)?;
        let mut stream = TcpStream::connect_timeout(&address, PING_TIMEOUT)?;
        stream.set_read_timeout(Some(PING_TIMEOUT))?;
        stream.write_all(b"PING\r\n")?;
        stream.read(&mut [0; 16])
    };
    ping().is_ok_and(|bytes| bytes > 0)
}

fn already_running(node: &NodePlan, process: Option<u32>) -> String {
    let dir = node.data.display();
    match process.map(|process| (process, parent_dev(process))) {
        Some((_, Some(Some(dev)))) => {
            format!(
                "the cluster in this directory is already running under `dev` process {dev}; use it, or stop it with `quartet dev --stop`"
            )
        }
        Some((process, Some(None))) => {
            format!(
                "node {} is already running as process {process}, which was started manually; stop it with `kill {process}`",
                node.id
            )
        }
        Some((process, None)) => {
            format!("node {}: process {process} is using the data directory {dir}; stop it first", node.id)
        }
        None => format!("node {}: another process is using the data directory {dir}; stop it first", node.id),
    }
}

/// The parent `dev` of a node, or `Some(None)` for a node that was started manually. `None` if the
/// process is not a node, or its command line is unavailable.
fn parent_dev(process: u32) -> Option<Option<u32>> {
    let line = std::fs::read(format!("/proc/{process}/cmdline")).ok()?;
    let words: Vec<&[u8]> = line.split(|byte| *byte == 0).collect();
    words.contains(&&b"start"[..]).then(|| {
        let at = words.iter().position(|word| *word == b"--exit-with-parent")?;
        std::str::from_utf8(words.get(at + 1)?).ok()?.parse().ok()
    })
}
