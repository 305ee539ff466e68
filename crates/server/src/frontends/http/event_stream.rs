//! Responses of server-sent events, and their limit.
//!
//! A stream is open for hours, so it never takes one of the connections that are reserved for
//! HTTP.

use super::problem::Problem;
use axum::body::Body;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use hyper::body::Frame;
use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};
use tokio::sync::{mpsc, watch};

/// All event streams of the node.
pub(super) struct EventStreams {
    count: AtomicUsize,
    /// The connections of all frontends, and their limit.
    pub(super) clients: Arc<AtomicUsize>,
    max_clients: usize,
    stopping: watch::Receiver<bool>,
}

/// One stream, counted for as long as it lives.
pub(super) struct Permit(Arc<EventStreams>);

impl EventStreams {
    pub(super) fn new(
        clients: Arc<AtomicUsize>,
        max_clients: usize,
        stopping: watch::Receiver<bool>,
    ) -> Arc<EventStreams> {
        Arc::new(EventStreams { count: AtomicUsize::new(0), clients, max_clients, stopping })
    }

    pub(super) fn count(&self) -> usize {
        self.count.load(Ordering::Relaxed)
    }

    /// Whether the clients of all frontends have reached their limit.
    pub(super) fn is_node_full(&self) -> bool {
        self.clients.load(Ordering::Relaxed) >= self.max_clients
    }

    /// Admits a stream on an open connection.
    pub(super) fn admit(self: &Arc<Self>) -> Result<Permit, Problem> {
        if self.clients.load(Ordering::Relaxed) > self.max_clients {
            let why = "this node's limit of clients is reached; retry later or use another node";
            return Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, "too_many_connections", why));
        }
        self.count.fetch_add(1, Ordering::Relaxed);
        Ok(Permit(self.clone()))
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.0.count.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Permit {
    /// Responds with the text that `produce` sends. That is cancelled when the client disconnects
    /// or the node stops, and waits while the client does not read.
    pub(super) fn respond<F>(self, produce: impl FnOnce(mpsc::Sender<String>) -> F) -> Response
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let (sender, chunks) = mpsc::channel(1);
        let producing = produce(sender.clone());
        let mut stopping = self.0.stopping.clone();
        tokio::spawn(async move {
            tokio::select! {
                () = producing => {}
                () = sender.closed() => {}
                _ = stopping.changed() => {}
            }
        });
        let headers = [
            (header::CONTENT_TYPE, "text/event-stream"),
            // The connection must not return to the HTTP connections, whose limit it has bypassed.
            (header::CONNECTION, "close"),
            (header::HeaderName::from_static("x-accel-buffering"), "no"),
        ];
        (headers, Body::new(Chunks { chunks, _permit: self })).into_response()
    }
}

struct Chunks {
    chunks: mpsc::Receiver<String>,
    _permit: Permit,
}

impl hyper::body::Body for Chunks {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        self.chunks.poll_recv(context).map(|chunk| Some(Ok(Frame::data(chunk?.into()))))
    }
}

/// One event. JSON has no line breaks, so data cannot forge a field.
pub(super) fn event(name: &str, id: Option<&str>, data: &impl serde::Serialize) -> String {
    let data = serde_json::to_string(data).expect("texts and numbers are valid JSON");
    let id = id.map(|id| format!("id: {id}\n")).unwrap_or_default();
    format!("event: {name}\n{id}data: {data}\n\n")
}
