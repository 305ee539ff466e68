//! Terminates a `dev` node when its parent exits, even after `kill -9`: the kernel then sends
//! SIGKILL to the node.
//!
//! For the kernel, the parent is the *thread* that started the process. So `dev` starts its nodes
//! from its main thread, and a test from a thread that lives as long as the cluster. Only Linux
//! supports this. On other systems a node outlives a `dev` that was killed with -9.

use console::terminal::exit::{Exit, Failure};

/// Has the kernel kill this process when its parent, which must have this process ID, exits.
pub(crate) fn exit_with_parent(parent: u32) -> Result<(), Failure> {
    let gone = || Failure::new(Exit::BadInput, "exiting because the parent process has exited");
    #[cfg(target_os = "linux")]
    rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL))
        .map_err(|error| Failure::bad_input(format!("cannot set the parent-death signal: {error}")))?;
    // If the parent exited before the call, this process has already been reparented.
    let now = rustix::process::getppid().map(|pid| pid.as_raw_nonzero().get());
    if now.and_then(|pid| u32::try_from(pid).ok()) == Some(parent) { Ok(()) } else { Err(gone()) }
}
