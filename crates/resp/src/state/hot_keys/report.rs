//! The results of one or more workers, and the reply of `HOTKEYS GET`.

use super::options::Options;
use crate::limits::MAX_HOT_KEYS;
use proto::acl::Rights;
use proto::limits::SLOT_COUNT;
use proto::values::database::{Database, plain};
use proto::values::reply::Reply;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// The keys that a node sends for each metric. A key can be among the cluster's busiest, or among
/// those that a user may read, without being among a node's.
const SENT_KEYS: usize = 8 * MAX_HOT_KEYS;

/// Microseconds and bytes of commands.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct Totals {
    pub(super) all: [u64; 2],
    /// Those in the selected slots.
    pub(super) selected: [u64; 2],
    /// Those of them that were tracked.
    pub(super) sampled: [u64; 2],
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Report {
    pub(super) options: Options,
    pub(super) is_active: bool,
    pub(super) start_ms: u64,
    pub(super) duration_ms: u64,
    /// The user and system time of the processes.
    pub(super) cpu_ms: [u64; 2],
    pub(super) totals: Totals,
    /// By stored name.
    pub(super) keys: [BTreeMap<Vec<u8>, u64>; 2],
}

pub(super) fn add(sums: &mut [u64; 2], more: [u64; 2]) {
    *sums = [sums[0].saturating_add(more[0]), sums[1].saturating_add(more[1])];
}

fn heaviest_first(keys: BTreeMap<Vec<u8>, u64>) -> impl Iterator<Item = (Vec<u8>, u64)> {
    let mut keys: Vec<_> = keys.into_iter().collect();
    keys.sort_by_key(|(_, sum)| Reverse(*sum));
    keys.into_iter()
}

impl Report {
    pub(super) fn join(mut self, other: Report) -> Report {
        self.is_active |= other.is_active;
        add(&mut self.cpu_ms, other.cpu_ms);
        add(&mut self.totals.all, other.totals.all);
        add(&mut self.totals.selected, other.totals.selected);
        add(&mut self.totals.sampled, other.totals.sampled);
        for (keys, more) in self.keys.iter_mut().zip(other.keys) {
            for (key, sum) in more {
                keys.entry(key).and_modify(|known| *known = known.saturating_add(sum)).or_insert(sum);
            }
        }
        self
    }

    /// A node's part of the reply.
    pub(super) fn encode(mut self) -> Reply {
        self.keys = self.keys.map(|keys| heaviest_first(keys).take(SENT_KEYS).collect());
        Reply::bulk(postcard::to_vec(&self).expect("writing to memory cannot fail"))
    }

    /// Merges the parts of the nodes, for a user with these rights.
    pub(crate) fn reply(parts: &[Reply], rights: Option<&Rights>) -> Reply {
        let decode = |part: &Reply| {
            if let Reply::Bulk(bytes) = part { postcard::from_bytes(bytes).ok() } else { None }
        };
        let mut reports: Vec<Report> = parts.iter().filter_map(decode).collect();
        // A node that has missed the last start still has the results of an earlier one.
        let newest_ms = reports.iter().map(|report| report.start_ms).max().unwrap_or(0);
        reports.retain(|report| {
            report.is_active || report.start_ms.saturating_add(report.duration_ms) >= newest_ms
        });
        reports
            .into_iter()
            .reduce(Report::join)
            .map_or(Reply::Nil, |all| Reply::Array(vec![all.fields(rights)]))
    }

    fn fields(self, rights: Option<&Rights>) -> Reply {
        let Options { metrics: [by_time, by_bytes], count, sample, slots, .. } = self.options;
        let Totals { all, selected, sampled } = self.totals;
        let int = |number: u64| Reply::Int(number as i64);
        let is_visible =
            |(key, _): &(Vec<u8>, u64)| rights.is_none_or(|it| it.may_read(Database::of(key), plain(key)));
        let shown: [Vec<_>; 2] =
            self.keys.map(|keys| heaviest_first(keys).filter(is_visible).take(count).collect());
        let [times, bytes] = shown.each_ref().map(|keys| {
            let pairs = keys.iter().flat_map(|(key, sum)| [Reply::bulk(plain(key).to_vec()), int(*sum)]);
            Reply::Array(pairs.collect())
        });
        // Redis lacks these fields, so they are omitted while all keys are in database 0.
        let has_databases = shown.iter().flatten().any(|(key, _)| Database::of(key) != Database::MAIN);
        let [time_databases, byte_databases] = shown.each_ref().map(|keys| {
            Reply::Array(keys.iter().map(|(key, _)| int(Database::of(key).number().into())).collect())
        });
        let has_slots = !slots.is_empty();
        let slots: Vec<u16> = if has_slots { slots.into_iter().collect() } else { (0..SLOT_COUNT).collect() };
        let ranges = slots.chunk_by(|slot, next| slot + 1 == *next).map(|run| {
            Reply::Array(run[..1].iter().chain(run[1..].last()).map(|slot| int((*slot).into())).collect())
        });
        let fields = [
            (true, "tracking-active", int(self.is_active.into())),
            (true, "sample-ratio", int(sample)),
            (true, "selected-slots", Reply::Array(ranges.collect())),
            (has_slots && sample > 1, "sampled-commands-selected-slots-us", int(sampled[0])),
            (has_slots, "all-commands-selected-slots-us", int(selected[0])),
            (true, "all-commands-all-slots-us", int(all[0])),
            (has_slots && sample > 1, "net-bytes-sampled-commands-selected-slots", int(sampled[1])),
            (has_slots, "net-bytes-all-commands-selected-slots", int(selected[1])),
            (true, "net-bytes-all-commands-all-slots", int(all[1])),
            (true, "collection-start-time-unix-ms", int(self.start_ms)),
            (true, "collection-duration-ms", int(self.duration_ms)),
            (by_time, "total-cpu-time-user-ms", int(self.cpu_ms[0])),
            (by_time, "total-cpu-time-sys-ms", int(self.cpu_ms[1])),
            (by_bytes, "total-net-bytes", int(all[1])),
            (by_time, "by-cpu-time-us", times),
            (by_bytes, "by-net-bytes", bytes),
            (by_time && has_databases, "by-cpu-time-us-databases", time_databases),
            (by_bytes && has_databases, "by-net-bytes-databases", byte_databases),
        ];
        Reply::Map(
            fields.into_iter().filter(|it| it.0).map(|(_, name, value)| (Reply::bulk(name), value)).collect(),
        )
    }
}
