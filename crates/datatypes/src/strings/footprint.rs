//! The footprint of the writes to strings.

use crate::footprint::{Assertion, Footprint, Part};
use proto::ops::{Condition, SetExpiry, StringWrite};

pub(crate) fn footprint(write: &StringWrite) -> Footprint<'_> {
    match write {
        StringWrite::Set { expiry, condition, get, integer_reply, .. } => {
            let is_blind = matches!(condition, Condition::Always)
                && !get
                && !integer_reply
                && *expiry != SetExpiry::Keep;
            let footprint = Footprint::of(if is_blind { Part::Replaced } else { Part::Value });
            Footprint { depends_on_time: !matches!(expiry, SetExpiry::Never | SetExpiry::Keep), ..footprint }
        }
        StringWrite::MSet { .. } => Footprint::of(Part::Replaced),
        StringWrite::Put { .. } | StringWrite::GetEx { .. } | StringWrite::MSetEx { .. } => {
            Footprint::of(Part::Value).timed()
        }
        StringWrite::GetDel { .. } => Footprint::of(Part::Value).asserting(Assertion::Deletion),
        StringWrite::DelIfEq { .. } | StringWrite::DelEx { .. } => {
            Footprint::of(Part::Value).asserting(Assertion::Deletion).timed()
        }
        StringWrite::Append { .. }
        | StringWrite::SetRange { .. }
        | StringWrite::IncrBy { .. }
        | StringWrite::IncrByFloat { .. }
        | StringWrite::MSetNx { .. } => Footprint::of(Part::Value),
    }
}
