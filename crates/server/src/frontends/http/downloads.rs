//! Sends large values as response bodies, within the node's account of large replies.
//!
//! A task passes copies of small pieces to the connection. So it alone holds the value, and can
//! drop it if the client stops reading. The connection then ends with an incomplete body.

use super::problem::Problem;
use axum::body::Body;
use axum::http::StatusCode;
use bytes::Bytes;
use hyper::body::{Frame, SizeHint};
use proto::limits::MAX_VALUE_BYTES;
use resp::LargeReplies;
use resp::limits::{MAX_CROWDED_UNREAD_MS, MAX_UNREAD_MS};
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::timeout;

const PIECE_BYTES: usize = 128 * 1024;

/// The body with this value.
pub(super) fn body(value: Bytes, replies: &LargeReplies) -> Result<Body, Problem> {
    if value.len() <= MAX_VALUE_BYTES {
        return Ok(value.into());
    }
    let why = "too many large values are on their way to clients; retry in a moment";
    let value =
        replies.share(&value).ok_or_else(|| Problem::new(StatusCode::SERVICE_UNAVAILABLE, "busy", why))?;
    let (sender, pieces) = mpsc::channel(2);
    let missing_bytes = value.len();
    tokio::spawn(send(value, sender, replies.clone()));
    Ok(Body::new(Download { pieces, missing_bytes }))
}

async fn send(value: Bytes, sender: mpsc::Sender<Bytes>, replies: LargeReplies) {
    for piece in value.chunks(PIECE_BYTES) {
        let mut unread_ms = 0;
        loop {
            match timeout(Duration::from_millis(MAX_CROWDED_UNREAD_MS), sender.reserve()).await {
                Ok(Ok(permit)) => break permit.send(Bytes::copy_from_slice(piece)),
                Ok(Err(_)) => return,
                Err(_) => unread_ms += MAX_CROWDED_UNREAD_MS,
            }
            if replies.is_crowded() || unread_ms >= MAX_UNREAD_MS {
                return;
            }
        }
    }
}

struct Download {
    pieces: mpsc::Receiver<Bytes>,
    missing_bytes: usize,
}

impl hyper::body::Body for Download {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        self.pieces.poll_recv(context).map(|piece| match piece {
            Some(piece) => {
                self.missing_bytes -= piece.len();
                Some(Ok(Frame::data(piece)))
            }
            None => (self.missing_bytes > 0).then(|| Err(io::ErrorKind::TimedOut.into())),
        })
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.missing_bytes as u64)
    }
}
