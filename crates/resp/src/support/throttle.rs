//! Limits the log lines that remote connections can cause, so that they cannot fill the disk.

use proto::time::Mono;
use std::time::Duration;

const LINES_PER_PERIOD: u32 = 5;
const PERIOD: Duration = Duration::from_secs(1);

/// Lets a few lines a second through and counts the others.
#[derive(Debug, Default)]
pub struct Throttle {
    since: Mono,
    logged_lines: u32,
    held_back: u64,
}

impl Throttle {
    /// Whether a line may be written now; if so, how many were held back since the last one.
    pub fn admit(&mut self, now: Mono) -> Option<u64> {
        if now - self.since >= PERIOD {
            self.since = now;
            self.logged_lines = 0;
        }
        if self.logged_lines >= LINES_PER_PERIOD {
            self.held_back += 1;
            return None;
        }
        self.logged_lines += 1;
        Some(std::mem::take(&mut self.held_back))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_becomes_a_few_lines_and_a_count() {
        let mut throttle = Throttle::default();
        let start = Mono::default() + Duration::from_secs(5);
        let logged_lines = (0..100).filter_map(|_| throttle.admit(start)).count();
        assert_eq!(logged_lines, 5);
        assert_eq!(throttle.admit(start + PERIOD), Some(95));
    }
}
