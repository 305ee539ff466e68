//! Watches the memory of the process while a node loads its data. A node that the kernel kills
//! leaves no message, so this one ends by itself just before, and says what to do.
//!
//! The size of the files does not show whether their data fits, so nothing is estimated: the node
//! gives up only when it has used nearly all that it may. It cannot know what other processes will
//! need, so it also logs the remedy once before that.
//!
//! Exiting at any point is as safe as a crash.

use crate::doctor::size;
use crate::os::{cgroup, memory};
use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::time::Duration;

/// The warning comes at this share of the usable memory.
const WARNING_PERCENT: u64 = 75;
/// The kernel also counts its own memory for the process, and the code that is running. A process
/// that leaves less than this, besides its page tables, cannot serve.
const UNUSABLE_BYTES: u64 = 4 << 20;
const BYTES_PER_PAGE_TABLE_BYTE: u64 = 512;
/// Loading takes memory no faster than this, which determines how long a pause may be.
const BYTES_PER_MS: u64 = 8 << 20;
const MAX_PAUSE_MS: u64 = 100;
/// The exit code of every node that does not start.
const EXIT_CODE: i32 = 2;

const REMEDY: &str = "give the node more memory, or stop all nodes and run `quartet restore` on their data directories with --without-prefix, --without-db or --slots (see \"A node cannot load its data\" under Troubleshooting in the manual)";

/// The watch ends when this is dropped.
pub(super) struct LoadWatch {
    _stop: SyncSender<()>,
}

impl LoadWatch {
    pub(super) fn start() -> std::io::Result<LoadWatch> {
        let (stop, stopped) = sync_channel(0);
        let usable_bytes = cgroup::usable_memory_bytes();
        let fatal_bytes = cgroup::fatal_memory_bytes();
        let most_bytes = fatal_bytes.saturating_sub(UNUSABLE_BYTES + fatal_bytes / BYTES_PER_PAGE_TABLE_BYTE);
        let watch = move || {
            let mut has_warned = false;
            loop {
                let used_bytes = memory::anonymous_bytes();
                if !has_warned && used_bytes >= usable_bytes / 100 * WARNING_PERCENT {
                    has_warned = true;
                    let used = size(used_bytes);
                    let usable = size(usable_bytes);
                    tracing::warn!(
                        "loading the data has taken {used} of the {usable} of memory so far; if the node is killed before it serves, {REMEDY}"
                    );
                }
                if used_bytes >= most_bytes {
                    let fatal = size(fatal_bytes);
                    tracing::error!(
                        "cannot load the data: it needs more than the {fatal} of memory that this process may use; {REMEDY}"
                    );
                    std::process::exit(EXIT_CODE);
                }
                let pause_ms = ((most_bytes - used_bytes) / BYTES_PER_MS).clamp(1, MAX_PAUSE_MS);
                if stopped.recv_timeout(Duration::from_millis(pause_ms)) != Err(RecvTimeoutError::Timeout) {
                    return;
                }
            }
        };
        // Otherwise the system does not report its memory.
        if usable_bytes > 0 {
            std::thread::Builder::new().name("load-watch".to_owned()).spawn(watch)?;
        }
        Ok(LoadWatch { _stop: stop })
    }
}
