//! Ends the connections of clients that do not read their responses, by the same rules as for Redis
//! clients. That frees the response, which counts in the node's budget for replies.

use super::opening::Stream;
use resp::ReplyBudget;
use resp::limits::MAX_UNREAD_MS;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep, sleep};

const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

/// A stream whose writes fail once its client is evicted, or has read nothing for too long.
pub(super) struct Watched {
    stream: Box<dyn Stream>,
    budget: ReplyBudget,
    /// Runs from the first write that had to wait, until all output is written.
    sweep: Option<Pin<Box<Sleep>>>,
    /// What the client has taken since the last sweep.
    drained_bytes: usize,
    silent_sweeps: u32,
}

impl Watched {
    pub(super) fn new(stream: Box<dyn Stream>, budget: ReplyBudget) -> Watched {
        Watched { stream, budget, sweep: None, drained_bytes: 0, silent_sweeps: 0 }
    }

    /// Waits for the client, unless its time is over.
    fn wait<T>(&mut self, context: &mut Context<'_>) -> Poll<io::Result<T>> {
        self.budget.note_backlog();
        let sweep = self.sweep.get_or_insert_with(|| Box::pin(sleep(SWEEP_INTERVAL)));
        while sweep.as_mut().poll(context).is_ready() {
            self.silent_sweeps += 1;
            if self.budget.eviction().applies(std::mem::take(&mut self.drained_bytes), self.silent_sweeps)
                || SWEEP_INTERVAL * self.silent_sweeps >= Duration::from_millis(MAX_UNREAD_MS)
            {
                return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
            }
            sweep.as_mut().reset(Instant::now() + SWEEP_INTERVAL);
        }
        Poll::Pending
    }
}

impl AsyncRead for Watched {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl AsyncWrite for Watched {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let Poll::Ready(written) = Pin::new(&mut self.stream).poll_write_vectored(context, slices)? else {
            return self.wait(context);
        };
        if written < slices.iter().map(|slice| slice.len()).sum() {
            self.budget.note_drained(written);
        }
        self.drained_bytes += written;
        self.silent_sweeps = 0;
        Poll::Ready(Ok(written))
    }

    /// Otherwise the HTTP library would copy each body.
    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if Pin::new(&mut self.stream).poll_flush(context)?.is_pending() {
            return self.wait(context);
        }
        self.sweep = None;
        self.drained_bytes = 0;
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
