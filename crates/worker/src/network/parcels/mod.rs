//! Large replies between nodes (`proto::peer::ParcelStep`).
//!
//! One frame with such a reply would hold up everything else on its link. So the outbox keeps the
//! reply and offers it (`offered`), and the coordinator's worker fetches it as bulk data
//! (`arriving`). It fetches one parcel from each node at a time, which bounds the memory of both.
//!
//! Safety does not depend on this. A parcel that is lost is a reply that is lost, and its request
//! is repeated as usual.

mod arriving;
mod offered;

pub use arriving::Arriving;
pub(crate) use offered::Offered;

use std::time::Duration;

/// Either side forgets a parcel after the other has been silent for this long.
const SILENCE: Duration = Duration::from_secs(5);
/// How often the coordinator's worker renews a parcel.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(1);
