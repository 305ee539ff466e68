//! Passes what writes and expiries have changed to keyspace notifications
//! (`notify-keyspace-events`) and to the history of watches.
//!
//! Notifications are not part of the state. Each replica collects them while it applies an entry,
//! and the leader publishes its own.

use crate::ShardMachine;
use crate::legacy::changes::Before;
use bytes::Bytes;
use datatypes::Report;
use proto::ops::Write;
use proto::peer::subscribers::Publication;
use proto::request::key_events::KeyEvents;
use proto::values::database::{Database, plain};

impl ShardMachine {
    /// Calls `apply`, which applies this write, and passes on what it reports. `cause` is the
    /// cross-shard command whose result the write stores.
    #[inline]
    pub(super) fn observing<R>(
        &mut self,
        write: &Write,
        cause: Option<&Write>,
        apply: impl FnOnce(&mut ShardMachine, &mut Report) -> R,
    ) -> R {
        let is_observed = self.change_history.is_some() || self.notifications.is_enabled();
        let mut report = Report::new(false);
        let before = is_observed.then(|| self.prepare_report(write, &mut report));
        let result = apply(self, &mut report);
        if let Some(before) = before {
            self.pass_on(&before, &mut report, write, cause);
        }
        result
    }

    fn prepare_report(&self, write: &Write, report: &mut Report) -> Vec<Before> {
        let is_watched = self.change_history.as_ref().is_some_and(|history| history.records_write(write));
        *report = Report::new(is_watched || self.notifications.is_enabled());
        self.change_history.as_ref().map_or_else(Vec::new, |history| history.before(&self.state, write))
    }

    fn pass_on(&mut self, before: &[Before], report: &mut Report, write: &Write, cause: Option<&Write>) {
        if let Some(command) = cause {
            report.attribute_to(command);
        }
        if let Some(history) = &mut self.change_history {
            history.record_write(&self.state, before, report, cause.unwrap_or(write), None);
        }
        if self.notifications.is_enabled() {
            for (key, event) in report.events() {
                self.notify(event.class, event.name, key);
            }
        }
    }

    /// Emits the notification for an expired key.
    pub(super) fn notify_expired(&mut self, key: &[u8]) {
        self.record_removal(key, "expired");
        if self.notifications.is_enabled() {
            self.notify(KeyEvents::EXPIRED, "expired", key);
        }
    }

    /// Emits the notifications for expired hash fields.
    pub(super) fn notify_expired_fields(&mut self, key: &[u8]) {
        self.record_removal(key, if self.state.get(key).is_some() { "hexpired" } else { "expired" });
        self.notify(KeyEvents::HASH, "hexpired", key);
        if self.state.get(key).is_none() {
            self.notify(KeyEvents::GENERIC, "del", key);
        }
    }

    pub(super) fn notify(&mut self, class: KeyEvents, event: &'static str, key: &[u8]) {
        let database = Database::of(key);
        if !self.notifications.contains(class) || database == Database::SCRIPTS {
            return;
        }
        let number = database.number();
        let key = Bytes::copy_from_slice(plain(key));
        let event = Bytes::from_static(event.as_bytes());
        let mut publish = |kind: &str, about: &Bytes, message: &Bytes| {
            let channel = [format!("__{kind}@{number}__:").as_bytes(), about].concat().into();
            self.published.push(Publication { channel, message: message.clone(), is_sharded: false });
        };
        if self.notifications.contains(KeyEvents::BY_KEY) {
            publish("keyspace", &key, &event);
        }
        if self.notifications.contains(KeyEvents::BY_EVENT) {
            publish("keyevent", &event, &key);
        }
    }
}
