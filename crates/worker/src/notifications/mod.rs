//! Pub/Sub, and the changed keys for client-side caches.

pub(crate) mod changed_keys;
pub(crate) mod subscriber_counts;
pub(crate) mod subscriptions;

pub use changed_keys::{ChangedKeys, PendingChanges, changes_unknown};
pub use subscriber_counts::{CountExchange, SubscriberCounts};
pub use subscriptions::{NewBroadcast, Requester, Subscriptions};
