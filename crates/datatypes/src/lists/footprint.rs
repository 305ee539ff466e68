//! The footprint of the writes to lists.

use crate::footprint::{Footprint, Part};
use proto::ops::ListWrite;

pub(crate) fn footprint(write: &ListWrite) -> Footprint<'_> {
    match write {
        ListWrite::Push { .. }
        | ListWrite::Pop { .. }
        | ListWrite::MultiPop { .. }
        | ListWrite::Set { .. }
        | ListWrite::Remove { .. }
        | ListWrite::Trim { .. }
        | ListWrite::Insert { .. }
        | ListWrite::Move { .. }
        | ListWrite::PopFirst { .. } => Footprint::of(Part::Value),
    }
}
