//! Reads request bodies within one memory budget for all connections.
//!
//! A body counts its bytes as they arrive, so an announced length reserves nothing. Its first
//! `MAX_UNCOUNTED_BODY_BYTES` are free, so a small request never waits for another client.
//!
//! Incomplete bodies could fill the budget and then wait for each other. One body at a time may
//! therefore overdraw it. While a body waits, those that have stalled are ended.
//!
//! Invariant: the counted bytes exceed `MAX_HTTP_BODY_BYTES` by at most one body.

use super::problem::Problem;
use crate::limits::{MAX_HTTP_BODY_BYTES, MAX_UNCOUNTED_BODY_BYTES};
use axum::body::Body;
use axum::http::{HeaderMap, StatusCode, header};
use bytes::Bytes;
use http_body_util::BodyExt;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout_at};

/// How long a body may take to arrive, including its waits for room.
pub(super) const BODY_TIMEOUT: Duration = Duration::from_secs(30);
/// A counted body has stalled if none of it arrives for this long.
const STALL: Duration = Duration::from_secs(2);

/// The memory for the bodies of all connections.
#[derive(Debug)]
pub(super) struct Uploads {
    /// One permit for each byte.
    room: Arc<Semaphore>,
    overdraft: Arc<Semaphore>,
    /// Each body that waits for room holds a clone.
    waiters: Arc<()>,
}

/// A body's part of that memory, which it holds until its request has ended.
#[derive(Debug, Default)]
pub(super) struct Share {
    room: Option<OwnedSemaphorePermit>,
    overdraft: Option<OwnedSemaphorePermit>,
}

impl Uploads {
    pub(super) fn new() -> Uploads {
        Uploads {
            room: Semaphore::new(MAX_HTTP_BODY_BYTES).into(),
            overdraft: Semaphore::new(1).into(),
            waiters: Arc::new(()),
        }
    }

    /// Reads a body of at most `limit_bytes`.
    pub(super) async fn read(
        &self,
        headers: &HeaderMap,
        mut body: Body,
        limit_bytes: usize,
        too_long: fn() -> Problem,
    ) -> Result<(Bytes, Share), Problem> {
        let announced =
            headers.get(header::CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse::<u64>().ok());
        if announced.is_some_and(|bytes| bytes > limit_bytes as u64) {
            return Err(too_long());
        }
        let deadline = Instant::now() + BODY_TIMEOUT;
        let mut content = Vec::new();
        let mut share = Share::default();
        loop {
            let chunk = match timeout_at(deadline.min(Instant::now() + STALL), body.frame()).await {
                Ok(None) => return Ok((content.into(), share)),
                Ok(Some(Ok(frame))) => frame.into_data().unwrap_or_default(),
                Ok(Some(Err(_))) => {
                    return Err(Problem::bad_request("bad_body", "the request body is incomplete"));
                }
                Err(_) if Instant::now() >= deadline => {
                    return Err(too_slow("the body did not arrive in time"));
                }
                Err(_) if content.len() > MAX_UNCOUNTED_BODY_BYTES && self.has_waiters() => {
                    return Err(too_slow("the body has stalled, and other uploads need its memory"));
                }
                Err(_) => continue,
            };
            let bytes = content.len() + chunk.len();
            if bytes > limit_bytes {
                return Err(too_long());
            }
            let more_bytes = bytes.saturating_sub(content.len().max(MAX_UNCOUNTED_BODY_BYTES));
            timeout_at(deadline, self.grow(&mut share, more_bytes)).await.map_err(|_| busy())?;
            content.extend_from_slice(&chunk);
        }
    }

    fn has_waiters(&self) -> bool {
        Arc::strong_count(&self.waiters) > 1
    }

    async fn grow(&self, share: &mut Share, bytes: usize) {
        if bytes == 0 || share.overdraft.is_some() {
            return;
        }
        let _waiting = self.waiters.clone();
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
        tokio::select! {
            biased;
            Ok(more) = self.room.clone().acquire_many_owned(bytes) => match &mut share.room {
                Some(room) => room.merge(more),
                None => share.room = Some(more),
            },
            Ok(overdraft) = self.overdraft.clone().acquire_owned() => share.overdraft = Some(overdraft),
        }
    }
}

fn too_slow(why: &str) -> Problem {
    Problem::new(StatusCode::REQUEST_TIMEOUT, "body_too_slow", why)
}

fn busy() -> Problem {
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, "busy", "too many uploads are in progress; retry later")
}
