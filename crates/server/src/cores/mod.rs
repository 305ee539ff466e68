//! The threads of a node's cores (`docs/internals/decisions/0061`).
//!
//! Each thread owns a `seat`: one core with its Redis clients. The first core's thread is the
//! `driver`. The others run the short loop of this file, which has no links and no disk. Threads
//! send each other posts (`mailbox`), and share no state but counters.
//!
//! Some questions are about the whole node, such as its status or CLIENT LIST. For them the first
//! thread *borrows* all seats between two turns. Only it does, so no two threads wait for each
//! other.

mod mailbox;
mod seat;

pub(crate) use seat::Seat;

use crate::body::{Body, EVENTS_PER_POLL, RESP, SCRATCH_BYTES, WAKER};
use crate::frontends::resp::RespFrontend;
use crate::waiting::Waiting;
use mailbox::{Mailbox, Post};
use mio::{Events, Poll, Token, Waker};
use node::core::Core;
use proto::ids::CoreId;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Duration;

/// The exit code of a Rust program whose main thread panics.
const PANICKED: i32 = 101;
/// How long a thread rests between two turns while another cannot keep up with its mail.
const PAUSE_WHILE_FULL: Duration = Duration::from_millis(1);
/// As much as a main thread usually has, so that every core can run the same scripts.
const STACK_BYTES: usize = 8 * 1024 * 1024;

/// One end of the way on which a seat is lent and given back.
struct Loan {
    give: SyncSender<Seat>,
    take: Receiver<Seat>,
}

/// The threads of all cores but the first.
pub(crate) struct OtherCores {
    loans: Vec<Loan>,
}

impl OtherCores {
    /// Starts them, and returns the seat of the first core.
    pub(crate) fn start(cores: Vec<(Core, RespFrontend)>, body: &Body) -> io::Result<(Seat, OtherCores)> {
        let polls = cores[1..].iter().map(|_| Poll::new()).collect::<io::Result<Vec<Poll>>>()?;
        let mut wakers = vec![body.waker.clone()];
        for poll in &polls {
            wakers.push(Arc::new(Waker::new(poll.registry(), Token(WAKER))?));
        }
        let mut parts = cores.into_iter().zip(Mailbox::all(wakers));
        let mut seat = |poll: &Poll| -> io::Result<Seat> {
            let ((core, resp), mailbox) = parts.next().expect("there is a core for each poll");
            Ok(Seat::new(core, resp, mailbox, poll.registry().try_clone()?, body))
        };
        let (first, mut loans) = (seat(&body.poll)?, Vec::new());
        for poll in polls {
            let (seat, (lend, lent), (give_back, given_back)) =
                (seat(&poll)?, sync_channel(1), sync_channel(1));
            loans.push(Loan { give: give_back, take: lent });
            let loan = Loan { give: lend, take: given_back };
            std::thread::Builder::new()
                .name(format!("quartet-core-{}", loans.len()))
                .stack_size(STACK_BYTES)
                .spawn(move || {
                    // The other cores count on its mail, so they all end together.
                    if catch_unwind(AssertUnwindSafe(|| serve(seat, poll, &loan))).is_err() {
                        std::process::exit(PANICKED);
                    }
                })?;
        }
        Ok((first, OtherCores { loans }))
    }

    /// Waits until each thread has ended its turn, and takes its seat. A thread whose seat does not
    /// come back ends when this is dropped.
    pub(crate) fn borrow(&self, first: &Seat) -> Vec<Seat> {
        first.core.layout().siblings().for_each(|core| first.mailbox.send(core, Post::Lend));
        self.loans.iter().map(|loan| loan.take.recv().expect("the threads end together")).collect()
    }

    /// Lets the threads go on.
    pub(crate) fn give_back(&self, seats: Vec<Seat>) {
        for (loan, seat) in self.loans.iter().zip(seats) {
            loan.give.send(seat).expect("the threads end together");
        }
    }
}

fn serve(mut seat: Seat, mut poll: Poll, loan: &Loan) -> Option<()> {
    let (mut events, mut waiting) = (Events::with_capacity(EVENTS_PER_POLL), Waiting::default());
    let mut scratch = vec![0; SCRATCH_BYTES];
    seat.watched.attach();
    loop {
        let rest = if seat.resp.has_pending_work() {
            Duration::ZERO
        } else {
            seat.next_deadline() - seat.clock.mono()
        };
        waiting.wait(&mut poll, &mut events, rest).expect("waiting for the network");
        seat.watched.begin_turn();
        for event in events.iter().filter(|event| event.token().0 >= RESP) {
            seat.resp.ready(event.token().0, event.into());
        }
        let now = seat.clock.now();
        seat.take_posts(now);
        match seat.mailbox.is_any_full() {
            true => std::thread::sleep(PAUSE_WHILE_FULL),
            false => seat.read_clients(now, &mut scratch),
        }
        seat.drain();
        seat.flush();
        seat.watched.end_turn();
        if std::mem::take(&mut seat.is_wanted) {
            loan.give.send(seat).ok()?;
            seat = loan.take.recv().ok()?;
        }
        if seat.resp.needs_all_workers() {
            seat.mailbox.send(CoreId::FIRST, Post::Lend);
        }
    }
}
