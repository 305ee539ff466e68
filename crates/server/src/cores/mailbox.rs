//! The queues between the threads of a node's cores. No sender waits, and each queue keeps its
//! order.
//!
//! A queue takes everything. While one is full, the other threads take no new work instead.

use crate::frontends::resp::SiblingMessage;
use mio::Waker;
use node::siblings::mail::Mail;
use proto::ids::CoreId;
use proto::limits::MAX_CORE_QUEUE_BYTES;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};

/// What one thread sends another.
pub(crate) enum Post {
    /// From core to core.
    Mail(Mail),
    /// From front to front.
    Note(SiblingMessage),
    /// From the first thread: lend your seat. To the first thread: borrow all seats.
    Lend,
}

struct Address {
    queue: Sender<(Post, usize)>,
    waker: Arc<Waker>,
    /// Whether the thread will look into its queue anyway. That saves the system call.
    is_woken: AtomicBool,
    bytes: AtomicUsize,
}

/// The queue of one thread, and the addresses of all.
pub(crate) struct Mailbox {
    me: usize,
    queue: Receiver<(Post, usize)>,
    addresses: Arc<[Address]>,
}

impl Mailbox {
    /// One for the thread of each waker.
    #[allow(clippy::disallowed_methods)] // see `is_any_full`; with bounded channels two threads would wait for each other
    pub(super) fn all(wakers: Vec<Arc<Waker>>) -> Vec<Mailbox> {
        let both_ends = |waker| {
            let (queue, receiver) = channel();
            (Address { queue, waker, is_woken: AtomicBool::new(false), bytes: AtomicUsize::new(0) }, receiver)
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
        let bytes = match &post {
            Post::Mail(mail) => mail.weight_bytes(),
            Post::Note(note) => note.weight_bytes(),
            Post::Lend => 0,
        };
        address.bytes.fetch_add(bytes, Ordering::Relaxed);
        if address.queue.send((post, bytes)).is_ok() && !address.is_woken.swap(true, Ordering::AcqRel) {
            let _ = address.waker.wake();
        }
    }

    /// The posts that have come.
    pub(super) fn take(&self) -> Vec<Post> {
        self.addresses[self.me].is_woken.swap(false, Ordering::AcqRel);
        let taken = |(post, bytes)| {
            self.addresses[self.me].bytes.fetch_sub(bytes, Ordering::Relaxed);
            post
        };
        self.queue.try_iter().map(taken).collect()
    }

    /// Whether too much waits for some thread.
    pub(crate) fn is_any_full(&self) -> bool {
        self.addresses.iter().any(|address| address.bytes.load(Ordering::Relaxed) > MAX_CORE_QUEUE_BYTES)
    }
}
