//! Reports a slow batch with its costliest script and its largest key, because all other
//! cross-shard requests have waited for it.

use crate::SequencerContext;
use crate::batch::Batch;
use bytes::Bytes;
use proto::peer::sequencer::CrossShardRequest;
use proto::time::Mono;
use std::time::Duration;
use worker::event::Event;

/// A batch is slow if it takes this much longer than its rounds explain.
const SLOW: Duration = Duration::from_millis(200);
/// The shortest time between two reports.
const INTERVAL: Duration = Duration::from_secs(10);
/// A report has at most this much of a key's name.
const SHOWN_BYTES: usize = 80;

#[derive(Debug, Default)]
pub(crate) struct SlowBatches {
    quiet_until: Mono,
}

impl SlowBatches {
    /// Examines a batch that has committed.
    pub(crate) fn check(&mut self, batch: &Batch, took: Duration, ctx: &mut SequencerContext<'_>) {
        let round_trips = ctx.outbox.round_trips();
        if took < SLOW + 4 * (round_trips.farthest() + round_trips.fsync()) || ctx.now.mono < self.quiet_until
        {
            return;
        }
        self.quiet_until = ctx.now.mono + INTERVAL;
        let shown = |text: &[u8]| Bytes::copy_from_slice(&text[..text.len().min(SHOWN_BYTES)]);
        let costliest = batch.run.results.iter().max_by_key(|(_, ran)| ran.units);
        let script = costliest.and_then(|(index, _)| match &batch.requests[*index].request {
            CrossShardRequest::Program(program) => program.beginning_of_script(),
            CrossShardRequest::Steps { .. } => None,
        });
        let largest_key = batch
            .copies
            .largest()
            .into_iter()
            .chain(batch.shipping.largest())
            .max_by_key(|(_, bytes)| *bytes)
            .map(|(key, bytes)| (shown(proto::values::database::plain(key)), bytes as u64));
        let requests = batch.requests.len();
        let runs = batch.run.number;
        ctx.events.push(Event::SlowBatch { took, requests, runs, script, largest_key });
    }
}
