//! Per-second rates, measured between two samples about a second apart.

use proto::time::Mono;

/// Monotonic totals and their recent rates.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Rates {
    sampled_at: Mono,
    totals: [u64; 3],
    /// The rate of each total.
    pub per_second: [f64; 3],
}

impl Rates {
    /// Samples the totals. A total that was reset since the last sample counts from zero.
    pub(crate) fn sample(&mut self, now: Mono, totals: [u64; 3]) {
        let seconds = (now - self.sampled_at).as_secs_f64();
        if seconds > 0.0 {
            let rate = |at: usize| {
                let before = if totals[at] >= self.totals[at] { self.totals[at] } else { 0 };
                (totals[at] - before) as f64 / seconds
            };
            self.per_second = [rate(0), rate(1), rate(2)];
        }
        self.sampled_at = now;
        self.totals = totals;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_cover_the_interval_since_the_last_sample() {
        let second = |n: u64| Mono(n * 1_000_000_000);
        let mut rates = Rates::default();
        rates.sample(second(10), [50, 0, 0]);
        rates.sample(second(12), [150, 8, 0]);
        assert_eq!(rates.per_second, [50.0, 4.0, 0.0]);
        rates.sample(second(13), [30, 8, 0]);
        assert_eq!(rates.per_second, [30.0, 0.0, 0.0], "the totals were reset");
        rates.sample(second(14), [30, 8, 0]);
        assert_eq!(rates.per_second, [0.0; 3], "nothing happened");
    }
}
