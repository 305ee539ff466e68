//! The queues between the threads of a node's cores. No sender waits, and each queue keeps its order.

use crate::fronts::resp::Note;
use mio::Waker;
use node::siblings::mail::Mail;
use proto::ids::CoreId;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};

/// What one thread sends another.
pub(crate) enum Post {
    /// From core to core.
    Mail(Mail),
    /// From front to front.
    Note(Note),
    /// From the first thread: lend your seat. To the first thread: borrow all seats.
    Lend,
}

struct Address {
    queue: Sender<Post>,
    waker: Arc<Waker>,
    /// Whether the thread will look into its queue anyway. That saves the system call.
    is_woken: AtomicBool,
}

/// The queue of one thread, and the addresses of all.
pub(crate) struct Mailbox {
    me: usize,
    queue: Receiver<Post>,
    addresses: Arc<[Address]>,
}

impl Mailbox {
    /// One for the thread of each waker.
    #[allow(clippy::disallowed_methods)] // the cores bound their mail; with full queues two threads would wait for each other
    pub(super) fn all(wakers: Vec<Arc<Waker>>) -> Vec<Mailbox> {
        let both_ends = |waker| {
            let (queue, receiver) = channel();
            (Address { queue, waker, is_woken: AtomicBool::new(false) }, receiver)
        };
        let (addresses, queues): (Vec<_>, Vec<_>) = wakers.into_iter().map(both_ends).unzip();
        let addresses: Arc<[Address]> = addresses.into();
        queues
            .into_iter()
            .enumerate()
            .map(|(me, queue)| Mailbox { me, queue, addresses: addresses.clone() })
            .collect()
    }

    /// Sends a post, and wakes its thread. That fails only while the process ends.
    pub(super) fn send(&self, to: CoreId, post: Post) {
        let address = &self.addresses[to.index()];
        if address.queue.send(post).is_ok() && !address.is_woken.swap(true, Ordering::AcqRel) {
            let _ = address.waker.wake();
        }
    }

    /// The posts that have come.
    pub(super) fn take(&self) -> Vec<Post> {
        self.addresses[self.me].is_woken.swap(false, Ordering::AcqRel);
        self.queue.try_iter().collect()
    }
}
