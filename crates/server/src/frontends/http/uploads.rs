//! Reads request bodies within the node's budget for requests, which Redis clients share.
//!
//! A body reserves its next part once its beginning has arrived, so an announced length reserves
//! nothing, and a small request never waits for another client.

use super::problem::Problem;
use axum::body::Body;
use axum::http::{HeaderMap, StatusCode, header};
use bytes::Bytes;
use http_body_util::BodyExt;
use proto::limits::MAX_SMALL_BYTES;
use resp::{RequestBudget, Reservation, next_step_bytes};
use std::future::poll_fn;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// How long each `PROGRESS_BYTES` of a body may take to arrive, without its waits for room.
pub(super) const BODY_TIMEOUT: Duration = Duration::from_secs(30);
const PROGRESS_BYTES: usize = 1024 * 1024;
/// How often a body that waits for its client checks whether it was evicted.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The buffer of a body gets its final size once one of so many parts has arrived.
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

/// Reads a body. Its request keeps the reservation until it has ended.
pub(super) async fn read(
    budget: &RequestBudget,
    headers: &HeaderMap,
    mut body: Body,
    limit: BodyLimit,
) -> Result<(Bytes, Option<Reservation>), Problem> {
    let announced =
        headers.get(header::CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse::<usize>().ok());
    if announced.is_some_and(|bytes| bytes > limit.bytes) {
        return Err((limit.error)());
    }
    let mut progressed = Instant::now();
    let mut progressed_bytes = 0;
    let mut content = Vec::new();
    let mut reservation: Option<Reservation> = None;
    let mut allowed_bytes = MAX_SMALL_BYTES;
    loop {
        let chunk = match timeout(POLL_INTERVAL, body.frame()).await {
            Ok(None) => break,
            Ok(Some(Ok(frame))) => frame.into_data().unwrap_or_default(),
            Ok(Some(Err(_))) => {
                return Err(Problem::bad_request("bad_body", "the request body is incomplete"));
            }
            Err(_) => Bytes::new(),
        };
        let bytes = content.len() + chunk.len();
        if bytes > limit.bytes {
            return Err((limit.error)());
        }
        if bytes > allowed_bytes {
            let missing_bytes = announced.unwrap_or(limit.bytes).saturating_sub(bytes);
            allowed_bytes = bytes + next_step_bytes(bytes, missing_bytes);
            let reservation = reservation.get_or_insert_with(|| budget.open());
            let since = Instant::now();
            reservation.announce(announced.unwrap_or(bytes) * limit.copies);
            reservation.grow_to(allowed_bytes * limit.copies);
            poll_fn(|context| reservation.poll(context.waker())).await;
            progressed += since.elapsed();
        }
        if let Some(reservation) = &mut reservation {
            if reservation.is_evicted() {
                return Err(too_slow("the body arrives too slowly, and other requests wait for its memory"));
            }
            reservation.report(chunk.len(), true);
        }
        if bytes >= progressed_bytes + PROGRESS_BYTES {
            progressed = Instant::now();
            progressed_bytes = bytes;
        } else if progressed.elapsed() >= BODY_TIMEOUT {
            return Err(too_slow("the body did not arrive in time"));
        }
        if let Some(whole) = announced.filter(|whole| bytes >= whole / PARTS_OF_BODY) {
            content.reserve_exact(whole.saturating_sub(content.len()));
        }
        content.extend_from_slice(&chunk);
    }
    if let Some(reservation) = &mut reservation {
        reservation.report(0, false);
    }
    Ok((content.into(), reservation))
}

fn too_slow(why: &str) -> Problem {
    Problem::new(StatusCode::REQUEST_TIMEOUT, "body_too_slow", why)
}

#[cfg(test)]
mod tests {
    use super::*;
    use resp::Budgets;
    use resp::limits::MIN_REQUEST_BUDGET_BYTES;
    use std::pin::pin;
    use std::sync::Arc;
    use std::task::Poll;

    #[tokio::test]
    async fn only_a_large_body_waits_for_the_budget_and_keeps_its_part_until_the_request_ends() {
        let budget = Budgets::new(Arc::default()).requests;
        let headers = HeaderMap::new();
        let limit = BodyLimit { bytes: MIN_REQUEST_BUDGET_BYTES, copies: 1, error: || too_slow("") };
        let read = |bytes| read(&budget, &headers, vec![0_u8; bytes].into(), limit);
        let [mut full, mut overdrawn] = [budget.open(), budget.open()];
        assert!(full.grow_to(MIN_REQUEST_BUDGET_BYTES) && overdrawn.grow_to(1));
        let mut large = pin!(read(MAX_SMALL_BYTES + 1));
        assert!(poll_fn(|context| Poll::Ready(large.as_mut().poll(context).is_pending())).await);
        assert!(read(MAX_SMALL_BYTES).await.is_ok());
        drop(overdrawn);
        let (content, reservation) = large.await.unwrap();
        let mut next = budget.open();
        assert!(content.len() > MAX_SMALL_BYTES && !next.grow_to(1));
        drop(reservation);
        poll_fn(|context| next.poll(context.waker())).await;
    }
}
