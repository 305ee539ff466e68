//! The data that the applications are owed, according to the replies that they got.
//!
//! No write of a case has a rival, and its filters have room for long hashes. So nothing excuses a
//! loss, not even a conflict record.

use crate::actors::Bounds;
use crate::clients::call::Call;
use crate::clients::client::{CallResult, Client};
use crate::clients::replies::{number, text, texts};
use proto::request::level::Level;
use std::collections::BTreeMap;

/// The lists through which a job passes: queued, active and done.
pub(super) const JOB_LISTS: [&str; 3] = ["{app:jobs}:queued", "{app:jobs}:active", "{app:jobs}:done"];

#[derive(Clone, Default)]
pub(super) struct Ledger {
    values: BTreeMap<String, Option<String>>,
    /// By the command that reads each counter.
    counters: BTreeMap<String, Bounds>,
    /// Whether the completion of each job was acknowledged.
    jobs: BTreeMap<String, bool>,
}

impl Ledger {
    pub(super) fn expect(&mut self, key: &str, value: Option<&str>) {
        self.values.insert(key.to_owned(), value.map(str::to_owned));
    }

    pub(super) fn count(&mut self, read: String, result: &CallResult) {
        self.counters.entry(read).or_default().add(1, result);
    }

    pub(super) fn note_job(&mut self, job: String, is_completed: bool) {
        *self.jobs.entry(job).or_default() |= is_completed;
    }

    /// The keys with this prefix whose values are known.
    pub(super) fn keys(&self, prefix: &str) -> impl Iterator<Item = &String> {
        self.values.keys().filter(move |key| key.starts_with(prefix))
    }

    /// Reads everything from a cluster that has converged.
    pub(super) async fn verify(self, mut client: Client, level: Level) {
        let read = |line: String| Call::new(line).at(level);
        let found = client.read_settled(self.values.keys().map(|key| read(format!("GET {key}")))).await;
        for ((key, value), found) in self.values.iter().zip(found.iter().map(text)) {
            client.check(*value == found, "acknowledged writes survive an outage", || {
                format!("{key} is {found:?} at {level}, instead of {value:?}")
            });
        }
        let found = client.read_settled(self.counters.keys().cloned().map(read)).await;
        for ((line, bounds), found) in self.counters.iter().zip(found.iter().map(number)) {
            client.check(bounds.contains(found), "each increment counts once", || {
                format!("{line} returns {found} at {level}, which is not in {bounds:?}")
            });
        }
        let lists = client.read_settled(JOB_LISTS.map(|list| read(format!("LRANGE {list} 0 -1")))).await;
        let lists: Vec<Vec<String>> = lists.iter().map(texts).collect();
        let payloads = client.read_settled(self.jobs.keys().map(|job| read(format!("EXISTS {job}")))).await;
        for ((job, is_completed), payloads) in self.jobs.iter().zip(payloads.iter().map(number)) {
            let places = [0, 1, 2].map(|nth| lists[nth].iter().filter(|it| *it == job).count());
            let holds = matches!(
                (places, payloads, is_completed),
                ([0, 0, 1], 0, _) | ([1, 0, 0] | [0, 1, 0], 1, false)
            );
            client.check(holds, "a job is in one list, and has a payload until it is done", || {
                format!("{job} is in {places:?} with {payloads} payloads; completed: {is_completed}")
            });
        }
    }
}
