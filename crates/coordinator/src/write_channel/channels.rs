//! All write channels of a coordinator. A flush visits only those that have something to send.

use crate::life_cycle::attempt::LegId;
use crate::write_channel::WriteChannel;
use crate::write_channel::uploads::Uploads;
use maps::{GroupMap, GroupSet};
use metadata::routing::Routing;
use proto::ids::{GroupId, Incarnation, NodeId};
use proto::log::upload::Chunking;
use proto::time::Mono;
use worker::network::Outbox;

/// The channels by group, including `SEQUENCER_CHANNEL`.
#[derive(Debug, Default)]
pub(crate) struct WriteChannels {
    channels: GroupMap<WriteChannel>,
    /// The groups whose channels may have unsent entries.
    unsent: GroupSet,
    checks_all: bool,
    pub(crate) uploads: Uploads,
    /// The leaders that wait for `Message::Resent`: at most one for each shard.
    pub(crate) unlocked: Vec<(GroupId, NodeId)>,
}

impl WriteChannels {
    pub(crate) fn new(chunking: Chunking) -> WriteChannels {
        WriteChannels { uploads: Uploads::new(chunking), ..WriteChannels::default() }
    }

    #[inline]
    pub(crate) fn get(&self, group: GroupId) -> Option<&WriteChannel> {
        self.channels.get(&group)
    }

    #[inline]
    pub(crate) fn get_mut(&mut self, group: GroupId) -> Option<&mut WriteChannel> {
        self.channels.get_mut(&group)
    }

    pub(crate) fn all_mut(&mut self) -> impl Iterator<Item = &mut WriteChannel> {
        self.channels.values_mut()
    }

    /// The channel of a group, which the next `send` will visit.
    #[inline]
    pub(crate) fn open(&mut self, group: GroupId) -> &mut WriteChannel {
        self.unsent.insert(group);
        self.channels.get_or_insert_with(group, || WriteChannel::new(group))
    }

    pub(crate) fn pushes_back(&self, group: GroupId) -> bool {
        self.get(group).is_some_and(WriteChannel::pushes_back)
    }

    /// All legs that wait for a reply.
    pub(crate) fn waiters(&self) -> impl Iterator<Item = LegId> {
        self.channels.values().flat_map(|channel| &channel.pending).filter_map(|pending| pending.waiter)
    }

    /// Lets the next `send` visit all channels, because a leader may have changed or timed out.
    pub(crate) fn check_all(&mut self) {
        self.checks_all = true;
    }

    pub(crate) fn send(
        &mut self,
        incarnation: Incarnation,
        now: Mono,
        routing: &Routing,
        outbox: &mut Outbox,
    ) {
        if !self.uploads.is_empty() {
            self.queue_uploads(now, routing, outbox);
        }
        let all = std::mem::take(&mut self.checks_all);
        if all {
            self.unsent.extend(self.channels.keys().copied());
        }
        for group in std::mem::take(&mut self.unsent) {
            let Some(channel) = self.channels.get_mut(&group) else { continue };
            if channel.has_unsent() || (all && !channel.is_empty()) {
                let leader = routing.group_leader(channel.destination()).map(|(_, leader)| leader);
                channel.send(leader, incarnation, now, outbox);
                self.unsent.extend(channel.has_unsent().then_some(group));
            }
        }
    }

    /// Returns the number of legs that wait.
    #[cfg(debug_assertions)]
    pub(crate) fn check_invariants(&self) -> usize {
        for (group, _) in self.channels.iter().filter(|(_, channel)| channel.has_unsent()) {
            assert!(self.checks_all || self.unsent.contains(*group), "no flush will send to group {group}");
        }
        self.channels.values().map(WriteChannel::check_invariants).sum()
    }
}
