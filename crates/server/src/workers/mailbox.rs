//! The queues between worker threads. Sending never blocks, and each queue preserves order.
//!
//! The queues are unbounded. For backpressure, all workers stop accepting new work while any queue
//! is over its limit.

use crate::frontends::redis::AcceptedClient;
use crate::limits::MAX_CORE_QUEUE_BYTES;
use mio::Waker;
use proto::ids::CoreId;
use resp::FrontendMessage;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use worker::siblings::WorkerBatch;

/// A message between worker threads.
pub(crate) enum ThreadMessage {
    /// From core to core.
    Mail(WorkerBatch),
    /// From frontend to frontend.
    Note(FrontendMessage),
    /// A new client for the receiver.
    Client(Box<AcceptedClient>),
    /// From the first thread: lend it this worker. To the first thread: borrow all workers.
    Lend,
    /// To the first thread: a worker is about to be lent.
    Wake,
}

struct Address {
    queue: Sender<(ThreadMessage, usize)>,
    waker: Arc<Waker>,
    /// Whether the thread has already been woken, which saves a system call.
    is_woken: AtomicBool,
    bytes: AtomicUsize,
}

/// The queue of one thread, and the addresses of all.
pub(crate) struct Mailbox {
    me: usize,
    queue: Receiver<(ThreadMessage, usize)>,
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

    /// Sends a message and wakes the receiving thread, unless it can wait. This fails only while
    /// the process is exiting.
    pub(super) fn send(&self, to: CoreId, thread_message: ThreadMessage) {
        let address = &self.addresses[to.index()];
        let bytes = match &thread_message {
            ThreadMessage::Mail(mail) => mail.weight_bytes(),
            ThreadMessage::Note(note) => note.weight_bytes(),
            ThreadMessage::Client(_) => size_of::<AcceptedClient>(),
            ThreadMessage::Lend | ThreadMessage::Wake => 0,
        };
        let can_wait = matches!(&thread_message, ThreadMessage::Mail(mail) if !mail.is_urgent());
        address.bytes.fetch_add(bytes, Ordering::Relaxed);
        if address.queue.send((thread_message, bytes)).is_ok()
            && !can_wait
            && !address.is_woken.swap(true, Ordering::AcqRel)
        {
            let _ = address.waker.wake();
        }
    }

    /// Takes all received messages.
    pub(super) fn take(&self) -> Vec<ThreadMessage> {
        self.addresses[self.me].is_woken.swap(false, Ordering::AcqRel);
        let taken = |(thread_message, bytes)| {
            self.addresses[self.me].bytes.fetch_sub(bytes, Ordering::Relaxed);
            thread_message
        };
        self.queue.try_iter().map(taken).collect()
    }

    /// Whether any thread's queue is over its limit.
    pub(crate) fn is_any_full(&self) -> bool {
        self.addresses.iter().any(|address| address.bytes.load(Ordering::Relaxed) > MAX_CORE_QUEUE_BYTES)
    }
}
