//! The table of request IDs under protocol 13 and earlier.

use super::RequestIds;
use crate::limits::{MAX_IDEMPOTENT_CLIENTS, MAX_IDEMPOTENT_REPLY_BYTES};

impl RequestIds {
    /// Up to protocol 13, the table had no quota. A number left the window together with its reply,
    /// and was then forgotten. There were no fingerprints, and a weak attempt without effect did
    /// not use up its ID.
    #[inline]
    pub(super) fn is_legacy(&self) -> bool {
        self.quota.is_none()
    }

    /// Such a table had fixed limits, and rejected new IDs when it was full.
    pub(super) fn lacks_legacy_room(&self, for_new_client: bool) -> bool {
        self.is_legacy()
            && (self.reply_bytes >= MAX_IDEMPOTENT_REPLY_BYTES
                || for_new_client && self.clients.len() >= MAX_IDEMPOTENT_CLIENTS)
    }
}
