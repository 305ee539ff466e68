//! Connections beyond the limit. Each may send one request: probes and scrapes are served, and
//! anything else gets 503. So load on the port cannot fail a probe.
//!
//! Only the request shows which connection is a probe, so idle and slow connections take slots too.
//! If all slots are taken, a new connection replaces one that has used up the time for its `Stage`.
//! Until there is such a one, new connections wait in the listen backlog.
//!
//! Invariant: at most `MAX_OVERFLOW_CONNECTIONS` of these connections are open.

use super::opening::{Incoming, Opened};
use super::problem::Problem;
use crate::limits::MAX_OVERFLOW_CONNECTIONS;
use crate::os::descriptors;
use crate::security::locked;
use axum::Router;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use hyper::server::conn::http1;
use hyper::service::{Service, service_fn};
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use observe::metrics::Metrics;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::io::AsyncWriteExt;
use tokio::task::JoinHandle;

/// The paths that are served beyond the limit.
const MONITORING_PATHS: [&str; 3] = ["/healthz", "/readyz", "/metrics"];
/// A connection is closed after this long, even if no other needs its slot.
const LIFETIME: Duration = Duration::from_secs(30);
/// How often a new connection looks for a slot.
const POLL_INTERVAL: Duration = Duration::from_millis(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// The request's headers have not arrived.
    Reading,
    /// The TLS handshake is in progress.
    Handshake,
    /// A probe or a scrape is being served.
    Serving,
    /// The response is written, and the client has yet to close the connection.
    Closing,
}

impl Stage {
    /// How long a connection in this stage is safe from being replaced. A probe sends its request
    /// at once, but a handshake waits for round trips and for other handshakes.
    fn allowance(self) -> Duration {
        match self {
            Stage::Reading | Stage::Serving => Duration::from_millis(100),
            Stage::Handshake => Duration::from_millis(500),
            Stage::Closing => Duration::ZERO,
        }
    }
}

/// A connection's stage, and since when.
struct Progress(Mutex<(Stage, Instant)>);

impl Progress {
    fn enter(&self, stage: Stage) {
        *locked(&self.0) = (stage, Instant::now());
    }

    fn get(&self) -> (Stage, Instant) {
        *locked(&self.0)
    }
}

/// The connections beyond the limit.
pub(super) struct Overflow {
    slots: Vec<(JoinHandle<()>, Arc<Progress>)>,
    limit: usize,
    app: Router,
    metrics: Arc<Metrics>,
}

impl Overflow {
    pub(super) fn new(app: Router, metrics: Arc<Metrics>) -> Overflow {
        Overflow {
            slots: Vec::new(),
            limit: descriptors::share_of_reserve(MAX_OVERFLOW_CONNECTIONS),
            app,
            metrics,
        }
    }

    /// Starts serving a connection, as soon as there is a slot for it.
    pub(super) async fn admit(&mut self, incoming: Incoming) {
        self.free_slot().await;
        let progress = Arc::new(Progress(Mutex::new((Stage::Reading, Instant::now()))));
        let serving = serve_once(incoming, progress.clone(), self.app.clone(), self.metrics.clone());
        let task = tokio::spawn(async {
            let _ = tokio::time::timeout(LIFETIME, serving).await; // connection errors need no handling
        });
        self.slots.push((task, progress));
    }

    async fn free_slot(&mut self) {
        loop {
            // The connections first read what has arrived, in case this thread was delayed.
            tokio::task::yield_now().await;
            self.slots.retain(|(task, _)| !task.is_finished());
            if self.slots.len() < self.limit {
                return;
            }
            let stages: Vec<_> = self.slots.iter().map(|(_, progress)| progress.get()).collect();
            if let Some(at) = replaceable(&stages, Instant::now()) {
                if matches!(stages[at].0, Stage::Reading | Stage::Handshake) {
                    self.metrics.connections_refused.inc();
                }
                let (task, _) = self.slots.swap_remove(at);
                task.abort();
                let _ = task.await; // its socket is closed now
                return;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

/// The connection that a new one may replace: one that has its response, or else the one that is
/// furthest beyond its allowance. Those being served are exempt while they hold at most half of the
/// slots, so neither slow scrapes nor idle connections can displace the other kind entirely.
fn replaceable(stages: &[(Stage, Instant)], now: Instant) -> Option<usize> {
    let serving = stages.iter().filter(|(stage, _)| *stage == Stage::Serving).count();
    let candidates = stages.iter().enumerate().filter(|(_, (stage, since))| {
        *since + stage.allowance() <= now && (*stage != Stage::Serving || 2 * serving > stages.len())
    });
    let first =
        candidates.min_by_key(|(_, (stage, since))| (*stage != Stage::Closing, *since + stage.allowance()));
    first.map(|(at, _)| at)
}

async fn serve_once(
    incoming: Incoming,
    progress: Arc<Progress>,
    app: Router,
    metrics: Arc<Metrics>,
) -> Option<()> {
    let Opened { stream, client, .. } = incoming.open(|| progress.enter(Stage::Handshake)).await?;
    if progress.get().0 == Stage::Handshake {
        progress.enter(Stage::Reading);
    }
    let app = TowerToHyperService::new(app);
    let service = service_fn(|mut request: hyper::Request<_>| {
        let serving = if MONITORING_PATHS.contains(&request.uri().path()) {
            progress.enter(Stage::Serving);
            request.extensions_mut().insert(client.clone());
            Some(app.call(request))
        } else {
            metrics.connections_refused.inc();
            None
        };
        Box::pin(async {
            match serving {
                Some(serving) => serving.await,
                None => Ok(too_many_connections().into_response()),
            }
        })
    });
    let mut builder = http1::Builder::new();
    builder.keep_alive(false).half_close(true);
    let served = builder.serve_connection(TokioIo::new(stream), service).without_shutdown().await;
    let mut stream = served.ok()?.io.into_inner();
    stream.shutdown().await.ok()?;
    progress.enter(Stage::Closing);
    // Closing with an unread request body would reset the connection, and discard the response.
    tokio::io::copy(&mut stream, &mut tokio::io::sink()).await.ok().map(drop)
}

fn too_many_connections() -> Problem {
    let why = "this node's limit of clients is reached; retry later or use another node";
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, "too_many_connections", why)
}

#[cfg(test)]
mod tests {
    use super::Stage::*;
    use super::*;

    /// The choice among connections that have been in their stages for these milliseconds.
    fn choice(ages: &[(Stage, u64)]) -> Option<usize> {
        let now = Instant::now() + LIFETIME;
        let stages: Vec<_> =
            ages.iter().map(|(stage, ms)| (*stage, now - Duration::from_millis(*ms))).collect();
        replaceable(&stages, now)
    }

    #[test]
    fn a_connection_is_replaced_only_after_its_allowance() {
        assert_eq!(choice(&[(Reading, 99), (Handshake, 499)]), None);
        assert_eq!(choice(&[(Reading, 100), (Handshake, 499), (Reading, 200)]), Some(2));
        assert_eq!(choice(&[(Reading, 99), (Handshake, 500)]), Some(1));
        assert_eq!(choice(&[(Reading, 9_000), (Closing, 0)]), Some(1));
    }

    #[test]
    fn slow_scrapes_keep_at_most_half_of_the_slots() {
        assert_eq!(choice(&[(Serving, 9_000), (Reading, 0)]), None);
        assert_eq!(choice(&[(Serving, 200), (Serving, 9_000), (Reading, 0)]), Some(1));
    }
}
