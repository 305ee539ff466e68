//! Formats the results of a throughput benchmark as text or JSON.

use crate::arguments::bench::{Bench, Store};
use clap::ValueEnum;
use serde_json::{Value, json};
use std::fmt;
use workload::histogram::Histogram;
use workload::scenarios::throughput::Results;

/// The reported latency quantiles. The names are also JSON fields.
const QUANTILES: [(&str, f64); 5] =
    [("p50", 0.5), ("p90", 0.9), ("p99", 0.99), ("p99.9", 0.999), ("longest", 1.0)];

/// The results of a benchmark, with the arguments that produced them.
pub(super) struct Report<'a> {
    arguments: &'a Bench,
    pub(super) results: &'a Results,
    /// Reads and writes together.
    all: Histogram,
}

/// Returns the count and the quantiles of a histogram, in microseconds.
pub(super) fn latencies_json(histogram: &Histogram) -> Value {
    let field =
        |(name, quantile): (&str, f64)| (format!("{name}_us"), json!(histogram.quantile_us(quantile)));
    let mut fields: serde_json::Map<String, Value> = QUANTILES.into_iter().map(field).collect();
    fields.insert("count".to_owned(), json!(histogram.count()));
    Value::Object(fields)
}

/// Formats a table with the count and the quantiles of each histogram, in milliseconds.
pub(super) fn latency_table(rows: &[(&str, &Histogram)]) -> String {
    let width = rows.iter().map(|(name, _)| name.len()).fold(8, usize::max);
    let header = QUANTILES.map(|(name, _)| format!("{name:>10}")).concat();
    let mut lines = vec![format!("{:<width$}{:>12}{header}  ms", "", "count")];
    for (name, histogram) in rows {
        let cells = QUANTILES.map(|(_, quantile)| format!("{:>10.3}", histogram.quantile_us(quantile) / 1e3));
        lines.push(format!("{name:<width$}{:>12}{}", histogram.count(), cells.concat()));
    }
    lines.join("\n")
}

impl<'a> Report<'a> {
    pub(super) fn new(arguments: &'a Bench, results: &'a Results) -> Report<'a> {
        Report { arguments, results, all: results.stats.all() }
    }

    /// The histogram of all requests, followed by those of reads and writes if there were both.
    pub(super) fn kinds(&self) -> Vec<(&'static str, &Histogram)> {
        let reads = &self.results.stats.reads;
        let writes = &self.results.stats.writes;
        let mut kinds = vec![("all", &self.all)];
        if reads.count() > 0 && writes.count() > 0 {
            kinds.extend([("reads", reads), ("writes", writes)]);
        }
        kinds
    }

    fn per_second(&self, amount: f64) -> f64 {
        amount / self.results.duration.as_secs_f64().max(1e-9)
    }

    fn ops_per_second(&self) -> f64 {
        self.per_second(self.all.count() as f64)
    }

    fn server_cpu_us_per_op(&self) -> f64 {
        self.results.server_cpu_s * 1e6 / self.all.count().max(1) as f64
    }

    /// A one-line description of the benchmark.
    fn title(&self) -> String {
        let Bench { load, keys, shared, connections, pipeline, rate, consistency, store, .. } =
            self.arguments;
        let name = |value: Option<clap::builder::PossibleValue>| {
            value.map_or_else(String::new, |value| value.get_name().to_owned())
        };
        let level =
            if *store == Store::Quartet { format!(" at {}", consistency.name()) } else { String::new() };
        let pipelined = if *pipeline > 1 { format!(" with {pipeline} requests each") } else { String::new() };
        let paced = rate.map_or_else(String::new, |rate| format!(", {rate} a second"));
        format!(
            "{} on {}{level}: {connections} connections{pipelined}{paced}, {keys} keys, values of {} bytes",
            name(load.to_possible_value()),
            name(store.to_possible_value()),
            shared.value_size
        )
    }

    pub(super) fn json(&self) -> Value {
        let kinds: serde_json::Map<String, Value> = self
            .kinds()
            .into_iter()
            .map(|(name, histogram)| (name.to_owned(), latencies_json(histogram)))
            .collect();
        let Results { duration, stats, seconds, generator_cpu_s, server_resident_mib, .. } = self.results;
        let seconds: Vec<Value> =
            seconds.iter().map(|(done, p99_us)| json!({"done": done, "p99_us": p99_us})).collect();
        let mut report = json!({
            "what": self.title(),
            "seconds": duration.as_secs_f64(),
            "ops_per_s": self.ops_per_second().round(),
            "latencies": kinds,
            "absent": stats.absent,
            "errors": stats.errors,
            "first_error": stats.first_error,
            "generator_processors": self.per_second(*generator_cpu_s),
            "each_second": seconds,
        });
        if !self.arguments.pids.is_empty() {
            report["server_cpu_us_per_op"] = json!(self.server_cpu_us_per_op());
            report["server_rss_mib"] = json!(server_resident_mib);
        }
        report
    }
}

impl fmt::Display for Report<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Results { duration, stats, generator_cpu_s, server_resident_mib, .. } = self.results;
        writeln!(f, "{}", self.title())?;
        writeln!(f, "{:.0} requests/s for {:.1} s", self.ops_per_second(), duration.as_secs_f64())?;
        writeln!(f, "{}", latency_table(&self.kinds()))?;
        if stats.absent > 0 {
            writeln!(f, "{} reads found no value", stats.absent)?;
        }
        if !self.arguments.pids.is_empty() {
            let cpu_us = self.server_cpu_us_per_op();
            writeln!(
                f,
                "the servers used {cpu_us:.1} µs of CPU per request and {server_resident_mib:.0} MiB"
            )?;
        }
        write!(f, "the load generator used {:.2} CPUs", self.per_second(*generator_cpu_s))
    }
}
