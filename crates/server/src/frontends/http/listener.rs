//! Accepts HTTP connections and enforces their limit and idle timeout. `overflow` takes the
//! connections beyond the limit.
//!
//! A connection may be idle for 75 seconds. Load balancers use less (60 seconds), so they close it
//! first, and the node never closes it while a request is in transit. The same timeout applies to a
//! request's headers; `uploads` has a separate one for bodies. A client may half-close after its
//! request and still receives the response.

use super::event_stream::EventStreams;
use super::handoff::Handoff;
use super::opening::{Incoming, Opened};
use super::overflow::Overflow;
use super::pause::{PauseControl, PauseGuard};
use super::slow_readers::Watched;
use super::{Settings, router};
use hyper::server::conn::http1;
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use observe::metrics::Metrics;
use std::io;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::watch;

/// From the end of one request to the end of the next request's headers.
const HEAD_TIMEOUT: Duration = Duration::from_secs(75);
/// HTTP shares the limit of clients. It may use a tenth of that limit even when Redis clients have
/// reached it, so that administration keeps working.
const RESERVE_DIVISOR: usize = 10;
/// What a connection buffers of its input and of its output. It holds the longest path and query.
const BUFFER_BYTES: usize = 128 * 1024;
const GRACE: Duration = Duration::from_secs(2);

/// The thread on which HTTP runs.
pub(crate) struct HttpThread {
    stop: watch::Sender<bool>,
    thread: Option<JoinHandle<()>>,
    pause: Arc<PauseControl>,
}

impl HttpThread {
    /// Starts the thread on a listening socket. `open` counts the connections of all frontends,
    /// which `max_clients` limits.
    pub(crate) fn start(
        listener: std::net::TcpListener,
        handoff: Handoff,
        settings: Settings,
        open: Arc<AtomicUsize>,
        max_clients: usize,
        metrics: Arc<Metrics>,
    ) -> io::Result<HttpThread> {
        listener.set_nonblocking(true)?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_io().enable_time().build()?;
        let (stop, stopping) = watch::channel(false);
        let streams = EventStreams::new(open, max_clients, stopping.clone());
        let app = router(handoff, settings.clone(), streams.clone());
        let pause = Arc::new(PauseControl::default());
        let control = pause.clone();
        let thread = std::thread::Builder::new().name("quartet-http".into()).spawn(move || {
            runtime.block_on(async move {
                tokio::spawn(control.hold());
                match TcpListener::from_std(listener) {
                    Ok(listener) => {
                        serve(
                            listener,
                            settings,
                            app,
                            streams,
                            max_clients.div_ceil(RESERVE_DIVISOR),
                            metrics,
                            stopping,
                        )
                        .await
                    }
                    Err(error) => tracing::error!("cannot start the HTTP server: {error}"),
                }
            });
        })?;
        Ok(HttpThread { stop, thread: Some(thread), pause })
    }

    /// Accepts no new connections; open ones end after the request in flight.
    pub(crate) fn stop_accepting(&self) {
        let _ = self.stop.send(true); // fails only if the thread has ended already
    }

    /// Pauses HTTP until the guard is dropped.
    pub(crate) fn pause(&self) -> PauseGuard {
        self.pause.begin()
    }

    /// Waits for the thread to exit. Open connections get two seconds to finish.
    pub(crate) fn join(mut self) {
        self.stop_accepting();
        if let Some(thread) = self.thread.take() {
            let _ = thread.join(); // a panic is on stderr already
        }
    }
}

/// One open connection, counted for as long as it lives.
struct Counted {
    open: Arc<AtomicUsize>,
    metrics: Arc<Metrics>,
    address: IpAddr,
    is_plain: bool,
}

impl Counted {
    fn new(open: &Arc<AtomicUsize>, metrics: &Arc<Metrics>, address: IpAddr) -> Counted {
        open.fetch_add(1, Ordering::Relaxed);
        metrics.connections_accepted.inc();
        metrics.connected_clients.inc();
        metrics.client_addresses.opened(address);
        Counted { open: open.clone(), metrics: metrics.clone(), address, is_plain: false }
    }

    fn set_plain(&mut self, is_plain: bool) {
        self.is_plain = is_plain;
        self.metrics.security.plaintext_clients.inc_by(is_plain.into());
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.open.fetch_sub(1, Ordering::Relaxed);
        self.metrics.connected_clients.dec();
        self.metrics.client_addresses.closed(self.address);
        self.metrics.security.plaintext_clients.dec_by(self.is_plain.into());
    }
}

async fn serve(
    listener: TcpListener,
    Settings { handshakes, budgets, .. }: Settings,
    app: axum::Router,
    streams: Arc<EventStreams>,
    reserve: usize,
    metrics: Arc<Metrics>,
    mut stopping: watch::Receiver<bool>,
) {
    let mut connections = tokio::task::JoinSet::new();
    let mut overflow = Overflow::new(app.clone(), metrics.clone());
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            _ = stopping.changed() => break,
        };
        while connections.try_join_next().is_some() {}
        let (stream, remote) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                crate::os::descriptors::note_shortage(&error);
                tracing::warn!("cannot accept an HTTP connection: {error}");
                tokio::time::sleep(Duration::from_millis(100)).await; // avoids spinning when out of file descriptors
                continue;
            }
        };
        let incoming = Incoming { stream, remote, handshakes: handshakes.clone() };
        if streams.is_node_full() && connections.len() >= reserve + streams.count() {
            overflow.admit(incoming).await;
            continue;
        }
        let mut counted = Counted::new(&streams.clients, &metrics, remote.ip());
        let service = TowerToHyperService::new(app.clone());
        let mut stopping = stopping.clone();
        let replies = budgets.replies.clone();
        connections.spawn(async move {
            let opened = tokio::select! {
                opened = incoming.open(|| ()) => opened,
                _ = stopping.changed() => None,
            };
            let Some(Opened { stream, client, is_plain }) = opened else { return };
            counted.set_plain(is_plain);
            let service = service_fn(move |mut request: hyper::Request<_>| {
                request.extensions_mut().insert(client.clone());
                service.call(request)
            });
            let mut builder = http1::Builder::new();
            builder
                .timer(TokioTimer::new())
                .header_read_timeout(HEAD_TIMEOUT)
                .half_close(true)
                .max_buf_size(BUFFER_BYTES);
            let mut connection =
                pin!(builder.serve_connection(TokioIo::new(Watched::new(stream, replies)), service));
            tokio::select! {
                _ = connection.as_mut() => return,
                _ = stopping.changed() => {}
            }
            connection.as_mut().graceful_shutdown();
            let _ = tokio::time::timeout(GRACE, connection).await; // connection errors need no handling
        });
    }
    drop(listener);
    while connections.join_next().await.is_some() {}
}
