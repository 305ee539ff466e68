//! The *guard*: the parent of the command, which ends it and all its descendants in time even if
//! the holder is killed or paused.
//!
//! It gets each new deadline from the holder, on a socket that is its stdin. The command's stdin
//! arrives with the first message. The guard has its own process group, so that no signal to the
//! holder's group stops it.

use super::POLL_INTERVAL;
use super::clock::since_boot;
use super::signals::{Arrivals, FORWARDED};
use super::tree::{Tree, group_of, own_program};
use console::terminal::exit::Failure;
use console::terminal::output;
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer, SendAncillaryMessage,
    SendFlags, recvmsg, sendmsg,
};
use rustix::process::{Signal, getpid, getppid, kill_process, setpgid};
use std::ffi::{OsStr, OsString};
use std::io::{self, IoSlice, IoSliceMut, Read, Write};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};
use std::time::Duration;

/// The guard's last message: the command has ended by itself, or was terminated.
const FINISHED: u8 = 0;
const TERMINATED: u8 = 1;

/// A message to the guard.
#[derive(Clone, Copy)]
pub(super) enum Order {
    /// Send SIGTERM at the first time, and SIGKILL by the second. Both are times since boot.
    Deadline(Duration, Duration),
    /// The holder has received this signal of `FORWARDED`, alone or with its process group.
    Signal { place: u8, is_for_group: bool },
}

impl Order {
    const BYTES: usize = 17;

    fn encode(self) -> Vec<u8> {
        let (kind, numbers) = match self {
            Order::Deadline(warning, end) => (0, [warning.as_nanos() as u64, end.as_nanos() as u64]),
            Order::Signal { place, is_for_group } => (1, [place.into(), is_for_group.into()]),
        };
        [kind].into_iter().chain(numbers.into_iter().flat_map(u64::to_ne_bytes)).collect()
    }

    fn decode(bytes: &[u8; Order::BYTES]) -> Order {
        let [first, second] = [0, 1].map(|at| u64::from_ne_bytes(bytes[1..].as_chunks().0[at]));
        match bytes[0] {
            0 => Order::Deadline(Duration::from_nanos(first), Duration::from_nanos(second)),
            _ => Order::Signal { place: first as u8, is_for_group: second == 1 },
        }
    }
}

/// The holder's side of a guard.
pub(super) struct Guard {
    socket: UnixStream,
    tree: Tree,
}

/// How a guard has ended.
pub(super) enum End {
    Finished(u8),
    /// It has terminated the command at its deadline.
    Terminated,
    /// It was killed, and the command with it.
    Killed,
}

impl Guard {
    /// Starts a guard, which waits for `begin`.
    pub(super) fn start(key: &OsStr, token: u64, command: &[OsString]) -> io::Result<Guard> {
        let (socket, theirs) = UnixStream::pair()?;
        let mut guard = own_program("guard")?;
        guard.args(["--helper", "guard", "--"]).args(command).stdin(OwnedFd::from(theirs));
        guard.env("QUARTET_LOCK_KEY", key).env("QUARTET_LOCK_TOKEN", token.to_string());
        Ok(Guard { socket, tree: Tree::start(&mut guard)? })
    }

    /// Starts the command, with its first deadline.
    pub(super) fn begin(&mut self, deadline: Order) -> io::Result<()> {
        let stdin = io::stdin();
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
        let descriptors = [stdin.as_fd()];
        let mut control = SendAncillaryBuffer::new(&mut space);
        control.push(SendAncillaryMessage::ScmRights(&descriptors));
        sendmsg(&self.socket, &[IoSlice::new(&deadline.encode())], &mut control, SendFlags::empty())?;
        self.socket.set_nonblocking(true)
    }

    /// A guard that cannot take the order has ended or been stopped.
    pub(super) fn send(&mut self, order: Order) {
        let _is_gone = self.socket.write_all(&order.encode());
    }

    pub(super) fn poll(&mut self) -> Option<End> {
        self.tree.reap();
        let code = self.tree.code()?;
        let mut last = [0];
        Some(match self.socket.read(&mut last) {
            Ok(1) if last == [FINISHED] => End::Finished(code),
            Ok(1) => End::Terminated,
            _ => End::Killed,
        })
    }

    /// Kills whatever is left, including the witness and the orphans of a guard that was killed.
    pub(super) fn kill_all(&mut self) {
        self.tree.kill_by(since_boot());
    }
}

/// Receives the first deadline and the command's stdin.
fn first_order(socket: &UnixStream) -> io::Result<(Order, OwnedFd)> {
    let mut bytes = [0; Order::BYTES];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    recvmsg(socket, &mut [IoSliceMut::new(&mut bytes)], &mut control, RecvFlags::WAITALL)?;
    let stdin = control.drain().find_map(|message| match message {
        RecvAncillaryMessage::ScmRights(mut descriptors) => descriptors.next(),
        _ => None,
    });
    // Unlike the original, the copy is closed when the command is executed.
    Ok((Order::decode(&bytes), stdin.ok_or(io::ErrorKind::UnexpectedEof)?.try_clone()?))
}

/// Runs the guard. Returns the command's exit code.
pub(super) fn run(command: &[OsString]) -> io::Result<u8> {
    let mut socket = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    let (Order::Deadline(mut warning, mut end), stdin) = first_order(&socket)? else {
        return Err(io::ErrorKind::InvalidData.into());
    };
    if since_boot() >= warning {
        return socket.write_all(&[TERMINATED]).map(|()| 0);
    }
    let mut child = own_program("command")?;
    child.args(["--held-by", &std::process::id().to_string(), "--"]).args(command).stdin(stdin);
    let mut tree = Tree::start(&mut child)?;
    drop(child);
    let _ignored = Arrivals::catch()?;
    let group = group_of(getpid());
    setpgid(None, None)?;
    socket.set_read_timeout(Some(POLL_INTERVAL))?;
    let mut last = FINISHED;
    while !tree.reap() {
        let mut bytes = [0; Order::BYTES];
        match socket.read(&mut bytes).map(|count| (count == Order::BYTES).then(|| Order::decode(&bytes))) {
            Ok(Some(Order::Deadline(next_warning, next_end))) => {
                warning = next_warning;
                end = next_end;
            }
            Ok(Some(Order::Signal { place, is_for_group })) => {
                // Once the command has exited, the signal is meant for what it has left behind.
                let mut targets = tree.child().map_or_else(|| tree.processes(), |child| vec![child]);
                targets.retain(|pid| !is_for_group || group_of(*pid) != group);
                for pid in targets {
                    _ = kill_process(pid, FORWARDED[usize::from(place)]);
                }
            }
            Err(error) if matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted) => {}
            // The holder is gone.
            Ok(None) | Err(_) => {
                warning = since_boot();
                end = since_boot();
            }
        }
        if since_boot() >= warning {
            if since_boot() < end {
                tree.signal_all(Signal::TERM);
            }
            tree.kill_by(end);
            last = TERMINATED;
            break;
        }
    }
    let _is_gone = socket.write_all(&[last]);
    Ok(tree.code().unwrap_or_default())
}

/// Replaces this process, a child of the guard, with the command. A failure has the exit codes of a
/// shell.
pub(super) fn exec(guard: u32, command: &[OsString]) -> Result<ExitCode, Failure> {
    crate::dev::exit_with_parent(guard)?;
    // Until the guard has left the group, a signal to the group would kill it.
    while getppid().is_some_and(|guard| group_of(guard).is_some_and(|group| group != guard.as_raw_pid())) {
        std::thread::sleep(Duration::from_millis(1));
    }
    let error = Command::new(&command[0]).args(&command[1..]).exec();
    output::eprint(format_args!("quartet: cannot run '{}': {error}", command[0].display()));
    Ok(ExitCode::from(if error.kind() == io::ErrorKind::NotFound { 127 } else { 126 }))
}
