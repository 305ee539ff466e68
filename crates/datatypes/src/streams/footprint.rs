//! The footprint of the writes to streams.

use crate::footprint::{Footprint, Part};
use proto::ops::{NewId, StreamWrite};

pub(crate) fn footprint(write: &StreamWrite) -> Footprint<'_> {
    match write {
        StreamWrite::Add { id: NewId::Given(_), .. }
        | StreamWrite::Delete { .. }
        | StreamWrite::DeleteEx { .. }
        | StreamWrite::Trim { .. }
        | StreamWrite::Acknowledge { .. }
        | StreamWrite::Release { .. } => Footprint::of(Part::Value),
        StreamWrite::Add { .. }
        | StreamWrite::LegacySetId { .. }
        | StreamWrite::CreateGroup { .. }
        | StreamWrite::SetGroup { .. }
        | StreamWrite::DestroyGroup { .. }
        | StreamWrite::CreateConsumer { .. }
        | StreamWrite::DeleteConsumer { .. }
        | StreamWrite::ReadGroup { .. }
        | StreamWrite::Claim { .. }
        | StreamWrite::AutoClaim { .. }
        | StreamWrite::SetId { .. }
        | StreamWrite::SetCounters { .. } => Footprint::of(Part::Value).timed(),
    }
}
