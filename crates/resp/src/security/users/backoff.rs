//! Slows down password guessing.
//!
//! After a few failed logins of one user from one address, that pair gets one attempt per interval,
//! however many connections it opens. The interval doubles up to `MAX_LOGIN_DELAY_MS`. Attempts
//! with the right password wait too, or the lack of a delay would reveal it. A success ends the
//! delays. Other users and other addresses are not affected, so a guesser cannot lock a user out.
//!
//! Repeating a wrong password is not a guess. Such an attempt waits for one interval on its own, so
//! clients with an outdated password do not take the turns of those with the new one.

use crate::limits::{MAX_LOGIN_DELAY_MS, MAX_LOGIN_SOURCES, MAX_UNDELAYED_LOGIN_FAILURES};
use core::net::{IpAddr, Ipv6Addr};
use proto::time::Mono;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::time::Duration;

const FIRST_DELAY: Duration = Duration::from_millis(50);
/// Failures are forgotten after this long without another.
const MEMORY: Duration = Duration::from_secs(60);

/// An address, and a user that exists. All unknown users count as one.
type Source = (IpAddr, Option<String>);

/// How many wrong passwords are remembered for each source.
const REMEMBERED: usize = 4;

/// One login. `user` is `None` if it does not exist.
pub(super) struct Attempt<'a> {
    pub address: IpAddr,
    pub user: Option<&'a str>,
    pub password: &'a [u8],
}

#[derive(Debug, Default)]
struct Failures {
    count: u32,
    latest: Mono,
    /// The time of the latest failure with a new password.
    latest_guess: Mono,
    /// Keyed hashes of the latest wrong passwords.
    passwords: [u64; REMEMBERED],
}

/// The recent failures of each source.
#[derive(Debug)]
pub(crate) struct Backoff {
    sources: BTreeMap<Source, Failures>,
    /// The secret key of the hashes.
    key: [u8; 32],
}

/// One IPv6 host usually has a whole /64.
fn source(address: IpAddr, user: Option<&str>) -> Source {
    let address = match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
        address => address,
    };
    (address, user.map(str::to_owned))
}

impl Backoff {
    pub(crate) fn new(key: [u8; 32]) -> Backoff {
        Backoff { sources: BTreeMap::new(), key }
    }

    fn hash(&self, password: &[u8]) -> u64 {
        BuildHasherDefault::<DefaultHasher>::new().hash_one((self.key, password))
    }

    /// How much longer an attempt must wait that has already waited for `waited`.
    pub(super) fn delay(&self, attempt: &Attempt<'_>, waited: Duration, now: Mono) -> Duration {
        let found = self.sources.get(&source(attempt.address, attempt.user));
        let Some(failures) = found.filter(|failures| now - failures.latest < MEMORY) else {
            return Duration::ZERO;
        };
        let Some(doublings) = failures.count.checked_sub(MAX_UNDELAYED_LOGIN_FAILURES) else {
            return Duration::ZERO;
        };
        let interval =
            (FIRST_DELAY * (1 << doublings.min(16))).min(Duration::from_millis(MAX_LOGIN_DELAY_MS));
        if failures.passwords.contains(&self.hash(attempt.password)) {
            interval.saturating_sub(waited)
        } else {
            (failures.latest_guess + interval) - now
        }
    }

    /// Records the result of an attempt.
    pub(super) fn record(&mut self, attempt: &Attempt<'_>, is_success: bool, now: Mono) {
        let source = source(attempt.address, attempt.user);
        let is_recent = |failures: &Failures| now - failures.latest < MEMORY;
        let mut failures = self.sources.remove(&source).filter(is_recent).unwrap_or_default();
        if is_success {
            return;
        }
        if self.sources.len() >= MAX_LOGIN_SOURCES {
            let mut all: Vec<_> = std::mem::take(&mut self.sources)
                .into_iter()
                .filter(|(_, failures)| is_recent(failures))
                .collect();
            all.sort_unstable_by_key(|(_, failures)| std::cmp::Reverse((failures.count, failures.latest)));
            self.sources.extend(all.into_iter().take(MAX_LOGIN_SOURCES / 2));
        }
        let password = self.hash(attempt.password);
        if !failures.passwords.contains(&password) {
            failures.passwords.rotate_right(1);
            failures.passwords[0] = password;
            failures.latest_guess = now;
        }
        failures.count = failures.count.saturating_add(1);
        failures.latest = now;
        self.sources.insert(source, failures);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn attempt<'a>(host: u32, user: &'a str, password: &'a [u8]) -> Attempt<'a> {
        Attempt { address: IpAddr::from(host.to_be_bytes()), user: Some(user), password }
    }

    #[test]
    fn failures_delay_only_their_own_source_until_a_success() {
        let mut backoff = Backoff::new([7; 32]);
        let now = Mono::default();
        let delay =
            |backoff: &Backoff, host, user| backoff.delay(&attempt(host, user, b"next"), Duration::ZERO, now);
        let mut delays = Vec::new();
        for guess in 0..11 {
            backoff.record(&attempt(0, "ann", &[guess]), false, now);
            delays.push(delay(&backoff, 0, "ann").as_millis());
        }
        assert_eq!(delays, [0, 0, 0, 0, 50, 100, 200, 400, 800, 1_000, 1_000]);
        assert!(delay(&backoff, 0, "bob").is_zero() && delay(&backoff, 1, "ann").is_zero());
        for other in 1..10 * MAX_LOGIN_SOURCES as u32 {
            backoff.record(&attempt(other, "ann", b""), false, now);
        }
        assert!(backoff.sources.len() <= MAX_LOGIN_SOURCES && !delay(&backoff, 0, "ann").is_zero());
        backoff.record(&attempt(0, "ann", b"right"), true, now);
        assert!(delay(&backoff, 0, "ann").is_zero());
    }

    #[test]
    fn an_outdated_password_is_delayed_and_does_not_delay_the_new_one() {
        let mut backoff = Backoff::new([7; 32]);
        let mut now = Mono::default();
        let old = attempt(0, "ann", b"old");
        for _ in 0..100 {
            now = now + Duration::from_millis(30);
            backoff.record(&old, false, now);
        }
        assert_eq!(backoff.delay(&old, Duration::from_millis(400), now).as_millis(), 600);
        assert!(backoff.delay(&attempt(0, "ann", b"new"), Duration::ZERO, now).is_zero());
    }
}
