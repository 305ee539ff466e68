//! Reads request bodies within one memory budget for all connections.
//!
//! A body counts its bytes as they arrive, so an announced length reserves nothing. Its first
//! `MAX_UNCOUNTED_BODY_BYTES` are free, so a small request never waits for another client.
//!
//! Incomplete bodies could fill the budget and then wait for each other. A few at a time may
//! therefore overdraw it. While a body waits, those that have stalled are ended.
//!
//! A body above 8 MiB instead waits for a reservation in the budget that Redis clients share, for
//! its announced length or else for the limit. That wait has no timeout.
//!
//! Invariant: the counted bytes exceed `MAX_HTTP_BODY_BYTES` by at most
//! `MAX_OVERDRAWN_HTTP_BODIES` bodies.

use super::problem::Problem;
use crate::limits::{MAX_HTTP_BODY_BYTES, MAX_OVERDRAWN_HTTP_BODIES, MAX_UNCOUNTED_BODY_BYTES};
use axum::body::Body;
use axum::http::{HeaderMap, StatusCode, header};
use bytes::Bytes;
use http_body_util::BodyExt;
use proto::limits::MAX_VALUE_BYTES;
use resp::limits::{MAX_LARGE_REQUEST_STALL_MS, MIN_LARGE_REQUEST_PROGRESS_BYTES};
use resp::{RequestBudget, Reservation};
use std::future::poll_fn;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout_at};

/// How long each MiB of a body may take to arrive, including its waits for room.
pub(super) const BODY_TIMEOUT: Duration = Duration::from_secs(30);
/// A counted body has stalled if none of it arrives for this long.
const STALL: Duration = Duration::from_secs(2);
/// A body with a reservation has stalled if a MiB of it takes this long.
const LARGE_STALL: Duration = Duration::from_millis(MAX_LARGE_REQUEST_STALL_MS);
/// The buffer of such a body gets its final size once one of so many parts has arrived.
const PARTS_OF_BODY: usize = 8;

/// What a route accepts.
#[derive(Clone, Copy)]
pub(super) struct BodyLimit {
    pub bytes: usize,
    /// The memory that a request needs, as a multiple of its body.
    pub copies: usize,
    /// The error for a longer body.
    pub error: fn() -> Problem,
}

/// The memory for the bodies of all connections.
#[derive(Debug)]
pub(super) struct Uploads {
    /// One permit for each byte.
    room: Arc<Semaphore>,
    overdraft: Arc<Semaphore>,
    /// Each body that waits for room holds a clone.
    waiters: Arc<()>,
    large: RequestBudget,
}

/// A body's part of that memory, which it holds until its request has ended.
#[derive(Debug, Default)]
pub(super) struct Share {
    room: Option<OwnedSemaphorePermit>,
    overdraft: Option<OwnedSemaphorePermit>,
    large: Option<Reservation>,
}

impl Uploads {
    pub(super) fn new(large: RequestBudget) -> Uploads {
        Uploads {
            room: Semaphore::new(MAX_HTTP_BODY_BYTES).into(),
            overdraft: Semaphore::new(MAX_OVERDRAWN_HTTP_BODIES).into(),
            waiters: Arc::new(()),
            large,
        }
    }

    /// Reads a body.
    pub(super) async fn read(
        &self,
        headers: &HeaderMap,
        mut body: Body,
        limit: BodyLimit,
    ) -> Result<(Bytes, Share), Problem> {
        let announced = headers
            .get(header::CONTENT_LENGTH)
            .and_then(|length| length.to_str().ok()?.parse::<usize>().ok());
        if announced.is_some_and(|bytes| bytes > limit.bytes) {
            return Err((limit.error)());
        }
        let mut progressed = Instant::now();
        let mut progressed_bytes = 0;
        let mut content = Vec::new();
        let mut share = Share::default();
        loop {
            let deadline = progressed + BODY_TIMEOUT;
            let is_counted = share.room.is_some() || share.overdraft.is_some();
            let chunk = match timeout_at(deadline.min(Instant::now() + STALL), body.frame()).await {
                Ok(None) => return Ok((content.into(), share)),
                Ok(Some(Ok(frame))) => frame.into_data().unwrap_or_default(),
                Ok(Some(Err(_))) => {
                    return Err(Problem::bad_request("bad_body", "the request body is incomplete"));
                }
                Err(_) if Instant::now() >= deadline => {
                    return Err(too_slow("the body did not arrive in time"));
                }
                Err(_) if is_counted && self.has_waiters() => return Err(stalled()),
                Err(_) => Bytes::new(),
            };
            let bytes = content.len() + chunk.len();
            if bytes > limit.bytes {
                return Err((limit.error)());
            }
            if bytes >= progressed_bytes + MIN_LARGE_REQUEST_PROGRESS_BYTES {
                progressed = Instant::now();
                progressed_bytes = bytes;
            }
            if share.large.is_some() {
                if progressed.elapsed() >= LARGE_STALL && self.large.has_waiters() {
                    return Err(stalled());
                }
            } else if bytes > MAX_UNCOUNTED_BODY_BYTES && announced.unwrap_or(bytes) > MAX_VALUE_BYTES {
                let reservation = self.large.reserve(announced.unwrap_or(limit.bytes) * limit.copies);
                poll_fn(|context| reservation.poll(context.waker())).await;
                share = Share { large: Some(reservation), ..Share::default() };
                progressed = Instant::now();
            } else {
                let more_bytes = bytes.saturating_sub(content.len().max(MAX_UNCOUNTED_BODY_BYTES));
                timeout_at(deadline, self.grow(&mut share, more_bytes)).await.map_err(|_| busy())?;
            }
            if let Some(whole) =
                announced.filter(|whole| share.large.is_some() && bytes >= whole / PARTS_OF_BODY)
            {
                content.reserve_exact(whole.saturating_sub(content.len()));
            }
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

fn stalled() -> Problem {
    too_slow("the body has stalled, and other uploads need its memory")
}

fn busy() -> Problem {
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, "busy", "too many uploads are in progress; retry later")
}

#[cfg(test)]
mod tests {
    use super::*;
    use resp::LargeValues;
    use resp::limits::MAX_LARGE_REQUEST_BYTES;
    use std::pin::pin;
    use std::task::Poll;

    #[tokio::test]
    async fn a_few_bodies_overdraw_a_full_budget_and_the_next_waits() {
        let uploads = Uploads::new(LargeValues::new(Arc::default()).requests);
        let _full = uploads.room.try_acquire_many(MAX_HTTP_BODY_BYTES as u32).unwrap();
        let headers = HeaderMap::new();
        let limit = BodyLimit { bytes: MAX_VALUE_BYTES, copies: 1, error: busy };
        let read = || uploads.read(&headers, vec![0_u8; 2 * MAX_UNCOUNTED_BODY_BYTES].into(), limit);
        let mut overdrawn = Vec::new();
        for _ in 0..MAX_OVERDRAWN_HTTP_BODIES {
            overdrawn.push(read().await.unwrap());
        }
        let mut next = pin!(read());
        assert!(poll_fn(|context| Poll::Ready(next.as_mut().poll(context).is_pending())).await);
        overdrawn.pop();
        assert!(next.await.is_ok());
    }

    #[tokio::test]
    async fn only_a_large_body_waits_for_the_budget_and_keeps_its_part_until_the_request_ends() {
        let budget = LargeValues::new(Arc::default()).requests;
        let uploads = Uploads::new(budget.clone());
        let headers = HeaderMap::new();
        let limit = BodyLimit { bytes: MAX_LARGE_REQUEST_BYTES, copies: 1, error: busy };
        let read = |bytes| uploads.read(&headers, vec![0_u8; bytes].into(), limit);
        let other = budget.reserve(1);
        let mut large = pin!(read(MAX_VALUE_BYTES + 1));
        assert!(poll_fn(|context| Poll::Ready(large.as_mut().poll(context).is_pending())).await);
        assert!(budget.has_waiters() && read(MAX_VALUE_BYTES).await.is_ok());
        drop(other);
        let (content, share) = large.await.unwrap();
        let _next = budget.reserve(1);
        assert!(content.len() > MAX_VALUE_BYTES && budget.has_waiters());
        drop(share);
        assert!(!budget.has_waiters());
    }
}
