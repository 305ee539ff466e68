//! The story commands that write in bulk: `write` waits for its writes, and `load` continues beside
//! the following commands until `stop-load`.
//!
//! Invariant: the output has no count that depends on timing, unless writes have failed.

use super::{Cluster, output, syntax};
use crate::workload::bulk::{Bulk, BulkWriter};
use crate::world::World;
use crate::world::schedule::{MILLISECOND, SECOND};
use proto::request::level::Level;
use std::collections::BTreeMap;
use worker::limits::DEFAULT_DEADLINE_MS;

/// The time between two writes of a `load`, in nanoseconds, unless the reply takes longer.
const LOAD_INTERVAL_NS: u64 = 20 * MILLISECOND;
/// A writer that waits this long for replies ends the story, in nanoseconds.
const REPLY_TIMEOUT_NS: u64 = 600 * SECOND;

/// The writers that have not reported yet, by their numbers and with their nodes.
#[derive(Debug, Default)]
pub(super) struct Writers {
    running: BTreeMap<u64, (usize, BulkWriter)>,
    started: u64,
}

impl Writers {
    /// Counts the replies that have arrived.
    pub(super) fn receive(&mut self, world: &mut World) {
        for (_, writer) in self.running.values_mut() {
            writer.receive(world);
        }
    }
}

impl Cluster {
    /// `write 3 keys=20000 bytes=100 level=eventual`
    pub(super) fn write(&mut self, words: &[String]) -> Result<String, String> {
        let number = self.start_writer(words, 1, 100)?;
        self.finish_writer(number)
    }

    /// `load 1 bytes=100 level=linearizable`
    pub(super) fn load(&mut self, words: &[String]) -> Result<(), String> {
        let number = self.start_writer(words, u64::MAX, 1)?;
        self.load_writes(number);
        Ok(())
    }

    /// `stop-load`: waits for the last reply of every `load`, and prints its failures.
    pub(super) fn stop_load(&mut self) -> Result<String, String> {
        for (_, writer) in self.writers.running.values_mut() {
            writer.stop();
        }
        let numbers: Vec<u64> = self.writers.running.keys().copied().collect();
        if numbers.is_empty() {
            return Err("no load is running".to_owned());
        }
        numbers.into_iter().map(|number| self.finish_writer(number)).collect()
    }

    /// Lets a `load` send its next write, and schedules its next turn.
    pub(super) fn load_writes(&mut self, number: u64) {
        let Some((_, writer)) = self.writers.running.get_mut(&number) else { return };
        writer.send(&mut self.world);
        self.world.set_alarm(LOAD_INTERVAL_NS, number);
    }

    fn start_writer(&mut self, words: &[String], writes: u64, window: u64) -> Result<u64, String> {
        let (node, settings) = words.split_first().ok_or("missing node number")?;
        let node = syntax::node(node, self.world.nodes())?;
        let mut bulk = Bulk {
            writes,
            value_bytes: 100,
            level: Level::Linearizable,
            window,
            deadline_ms: Some(DEFAULT_DEADLINE_MS),
        };
        for word in settings {
            match syntax::setting(word) {
                ("keys", count) => bulk.writes = syntax::count(count)?,
                ("bytes", size) => bulk.value_bytes = syntax::size_bytes(size)? as usize,
                ("window", count) => bulk.window = syntax::count(count)?.max(1),
                ("deadline", "default") => bulk.deadline_ms = None,
                ("deadline", span) => bulk.deadline_ms = Some(syntax::span_ns(span)? / MILLISECOND),
                ("level", name) => {
                    let level = Level::ALL.into_iter().find(|level| level.name() == name);
                    bulk.level = level.ok_or_else(|| format!("unknown level '{name}'"))?;
                }
                (other, _) => {
                    return Err(format!(
                        "unknown setting '{other}'; use keys, bytes, level, window or deadline"
                    ));
                }
            }
        }
        self.writers.started += 1;
        let number = self.writers.started;
        let writer = BulkWriter::connect(&mut self.world, node, number, bulk)
            .ok_or_else(|| format!("node {} is not running", node + 1))?;
        self.writers.running.insert(number, (node, writer));
        Ok(number)
    }

    fn finish_writer(&mut self, number: u64) -> Result<String, String> {
        let mut sent_at = self.world.now();
        while let Some((node, writer)) = self.writers.running.get_mut(&number).filter(|(_, it)| !it.is_done())
        {
            let node = *node;
            if writer.send(&mut self.world) {
                sent_at = self.world.now();
            } else if !self.next_event(sent_at.after(REPLY_TIMEOUT_NS))? {
                return Err(format!("a write at node {} got no reply", node + 1));
            }
        }
        let (node, writer) =
            self.writers.running.remove(&number).expect("only this function removes a writer");
        Ok(format!("writes at {}: {}\n", node + 1, outcomes(&writer)))
    }
}

fn outcomes(writer: &BulkWriter) -> String {
    let mut counts = BTreeMap::new();
    for failure in writer.failures() {
        *counts.entry(output::kind(*failure)).or_insert(0) += 1;
    }
    let failures: String = counts.iter().map(|(kind, count)| format!(", {count} {kind}")).collect();
    match writer.acknowledged() {
        1.. if failures.is_empty() => "all OK".to_owned(),
        acknowledged => format!("{acknowledged} OK{failures}"),
    }
}
