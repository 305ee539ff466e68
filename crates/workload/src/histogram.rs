//! A latency histogram, built on `hdrhistogram`.
//!
//! Percentiles are accurate to 0.1% and are never too low. The maximum is exact. Latencies above
//! one hour are recorded as one hour.

use std::time::Duration;

const MAX_LATENCY: Duration = Duration::from_secs(3_600);
const SIGNIFICANT_DIGITS: u8 = 3;

/// A distribution of latencies.
#[derive(Clone, Debug)]
pub struct Histogram {
    nanos: hdrhistogram::Histogram<u64>,
    /// The library rounds its own maximum up to the end of a bucket.
    max_ns: u64,
}

impl Default for Histogram {
    fn default() -> Histogram {
        let nanos = hdrhistogram::Histogram::new_with_max(MAX_LATENCY.as_nanos() as u64, SIGNIFICANT_DIGITS);
        Histogram { nanos: nanos.expect("the bounds are valid"), max_ns: 0 }
    }
}

impl Histogram {
    /// Records one latency.
    pub fn record(&mut self, latency: Duration) {
        let ns = latency.min(MAX_LATENCY).as_nanos() as u64;
        self.nanos.saturating_record(ns);
        self.max_ns = self.max_ns.max(ns);
    }

    /// Returns the number of recorded latencies.
    pub fn count(&self) -> u64 {
        self.nanos.len()
    }

    /// Adds all latencies of `other`.
    pub fn merge(&mut self, other: &Histogram) {
        self.nanos.add(&other.nanos).expect("all histograms have the same bounds");
        self.max_ns = self.max_ns.max(other.max_ns);
    }

    /// Returns the latency at `quantile` (0 to 1) in microseconds, or 0 if the histogram is empty.
    pub fn quantile_us(&self, quantile: f64) -> f64 {
        self.nanos.value_at_quantile(quantile).min(self.max_ns) as f64 / 1e3
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn histogram(micros: impl IntoIterator<Item = u64>) -> Histogram {
        let mut histogram = Histogram::default();
        for us in micros {
            histogram.record(Duration::from_micros(us));
        }
        histogram
    }

    #[test]
    fn percentiles_are_accurate_and_the_maximum_is_exact() {
        let histogram = histogram(1..=10_000);
        assert_eq!(histogram.count(), 10_000);
        for (quantile, exact) in [(0.5, 5_000.0), (0.9, 9_000.0), (0.99, 9_900.0), (0.999, 9_990.0)] {
            let found = histogram.quantile_us(quantile);
            // The rank can round up by one, which adds 1 µs here.
            assert!((exact..=exact * 1.001 + 1.0).contains(&found), "{quantile}: {found}");
        }
        assert_eq!(histogram.quantile_us(1.0), 10_000.0);
    }

    #[test]
    fn merging_equals_recording_into_one_histogram() {
        let mut merged = histogram(1..=300);
        let whole = histogram(1..=1_000);
        merged.merge(&histogram(301..=1_000));
        merged.merge(&Histogram::default());
        assert_eq!(merged.count(), whole.count());
        for quantile in [0.1, 0.3, 0.5, 0.99, 1.0] {
            assert_eq!(merged.quantile_us(quantile), whole.quantile_us(quantile), "{quantile}");
        }
    }

    #[test]
    fn empty_histogram_reports_zero() {
        let empty = Histogram::default();
        assert_eq!((empty.count(), empty.quantile_us(0.5), empty.quantile_us(1.0)), (0, 0.0, 0.0));
    }

    #[test]
    fn latencies_beyond_the_range_are_clamped_and_counted() {
        let mut histogram = histogram([0]);
        histogram.record(2 * MAX_LATENCY);
        histogram.record(Duration::MAX);
        assert_eq!((histogram.count(), histogram.quantile_us(0.3)), (3, 0.0));
        assert_eq!(histogram.quantile_us(1.0), MAX_LATENCY.as_micros() as f64);
    }
}
