//! The channels, patterns and shard channels to which one client has subscribed.
//!
//! Each confirmation has a count, and a transaction that subscribes takes a copy. Neither visits
//! the subscriptions: each kind has its own persistent set.

use bytes::Bytes;
use imbl::OrdSet;
use proto::peer::subscribers::Subscription;

/// A variant of `Subscription`.
pub(crate) type Kind = fn(Bytes) -> Subscription;

/// The subscriptions of one client.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClientSubscriptions {
    by_kind: [OrdSet<Subscription>; 3],
    /// Their total, which every command checks.
    len: usize,
}

fn index_of(subscription: &Subscription) -> usize {
    match subscription {
        Subscription::Channel(_) => 0,
        Subscription::Pattern(_) => 1,
        Subscription::ShardChannel(_) => 2,
    }
}

impl ClientSubscriptions {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub(crate) fn contains(&self, subscription: &Subscription) -> bool {
        self.by_kind[index_of(subscription)].contains(subscription)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Subscription> {
        self.by_kind.iter().flatten()
    }

    pub(crate) fn of_kind(&self, kind: Kind) -> &OrdSet<Subscription> {
        &self.by_kind[index_of(&kind(Bytes::new()))]
    }

    /// Subscribes or unsubscribes. Returns whether that changed anything.
    pub(crate) fn set(&mut self, subscription: &Subscription, is_on: bool) -> bool {
        let set = &mut self.by_kind[index_of(subscription)];
        let previous = if is_on { set.insert(subscription.clone()) } else { set.remove(subscription) };
        self.len = self.by_kind.iter().map(OrdSet::len).sum();
        previous.is_some() != is_on
    }

    /// Those that `other` lacks.
    pub(crate) fn without<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a Subscription> {
        self.iter().filter(|subscription| !other.contains(subscription))
    }
}
