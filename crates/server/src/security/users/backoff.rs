//! Slows down password guessing.
//!
//! After a few failed logins of one user from one address, that pair gets one attempt per interval,
//! however many connections it opens. The interval doubles up to `MAX_LOGIN_DELAY_MS`. Attempts
//! with the right password wait too, or the lack of a delay would reveal it. A success ends the
//! delays. Other users and other addresses are not affected, so a guesser cannot lock a user out.

use proto::limits::{MAX_LOGIN_DELAY_MS, MAX_LOGIN_SOURCES, MAX_UNDELAYED_LOGIN_FAILURES};
use proto::time::Mono;
use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::time::Duration;

const FIRST_DELAY: Duration = Duration::from_millis(50);
/// Failures are forgotten after this long without another.
const MEMORY: Duration = Duration::from_secs(60);

/// An address, and a user that exists. All unknown users count as one.
type Source = (IpAddr, Option<String>);

/// The number of failures of each source, and the time of the latest.
#[derive(Debug, Default)]
pub(super) struct Backoff(HashMap<Source, (u32, Mono)>);

/// One IPv6 host usually has a whole /64.
fn source(address: IpAddr, user: Option<&str>) -> Source {
    let address = match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
        address => address,
    };
    (address, user.map(str::to_owned))
}

impl Backoff {
    /// How long the next attempt must wait.
    pub(super) fn delay(&self, address: IpAddr, user: Option<&str>, now: Mono) -> Duration {
        let Some((failures, latest)) = self.0.get(&source(address, user)) else { return Duration::ZERO };
        let Some(doublings) = failures.checked_sub(MAX_UNDELAYED_LOGIN_FAILURES) else {
            return Duration::ZERO;
        };
        let interval =
            (FIRST_DELAY * (1 << doublings.min(16))).min(Duration::from_millis(MAX_LOGIN_DELAY_MS));
        (*latest + interval) - now
    }

    /// Records the result of an attempt.
    pub(super) fn record(&mut self, address: IpAddr, user: Option<&str>, is_success: bool, now: Mono) {
        let source = source(address, user);
        let before = self.0.remove(&source).filter(|(_, latest)| now - *latest < MEMORY);
        if is_success {
            return;
        }
        if self.0.len() >= MAX_LOGIN_SOURCES {
            let mut all: Vec<_> = self.0.drain().filter(|(_, (_, latest))| now - *latest < MEMORY).collect();
            all.sort_unstable_by_key(|(_, failures)| std::cmp::Reverse(*failures));
            self.0.extend(all.into_iter().take(MAX_LOGIN_SOURCES / 2));
        }
        self.0.insert(source, (before.map_or(1, |(failures, _)| failures.saturating_add(1)), now));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_delay_only_their_own_source_until_a_success() {
        let (mut backoff, now, address) = (Backoff::default(), Mono::default(), IpAddr::from([10, 0, 0, 1]));
        let mut delays = Vec::new();
        for _ in 0..11 {
            backoff.record(address, Some("ann"), false, now);
            delays.push(backoff.delay(address, Some("ann"), now).as_millis());
        }
        assert_eq!(delays, [0, 0, 0, 0, 50, 100, 200, 400, 800, 1_000, 1_000]);
        assert!(backoff.delay(address, Some("bob"), now).is_zero());
        assert!(backoff.delay(IpAddr::from([10, 0, 0, 2]), Some("ann"), now).is_zero());
        for other in 0..10 * MAX_LOGIN_SOURCES as u32 {
            backoff.record(IpAddr::from(other.to_be_bytes()), None, false, now);
        }
        assert!(backoff.0.len() <= MAX_LOGIN_SOURCES && !backoff.delay(address, Some("ann"), now).is_zero());
        backoff.record(address, Some("ann"), true, now);
        assert!(backoff.delay(address, Some("ann"), now).is_zero());
    }
}
