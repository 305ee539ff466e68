//! Keys with a TTL. Each is written once, and read before and after it expires.
//!
//! They are checked against virtual time, which no node can read. A key that expires early or late
//! shows that the cluster followed a wrong clock. Writes and reads are linearizable, so each reply
//! reflects the present.
//!
//! Not here: expiry at the other levels.

use super::{Chooser, ClientRequest, unchecked};
use crate::world::random::Random;
use crate::world::schedule::{Instant, MILLISECOND, SECOND};
use proto::request::level::Level;
use proto::values::reply::Reply;

/// How many of the newest keys are read.
const READ_KEYS: usize = 12;
/// The total error that correct clocks may have against virtual time, in nanoseconds.
const TOLERANCE_NS: u64 = 1_500 * MILLISECOND;

/// What is needed to check the reply to a request on such a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct TtlCheck {
    /// The key's number.
    key: usize,
    /// When it was first sent, in nanoseconds.
    asked_ns: u64,
}

#[derive(Clone, Copy, Debug)]
struct TtlKey {
    span_ns: u64,
    /// When its write was first sent, and when it completed, if it did.
    written_ns: (u64, Option<u64>),
}

/// All such keys of a run.
pub(super) struct TtlKeys {
    random: Random,
    keys: Vec<TtlKey>,
}

impl TtlKeys {
    /// None yet.
    pub(super) fn new(random: Random) -> TtlKeys {
        TtlKeys { random, keys: Vec::new() }
    }

    /// Whether the next operation is on such a key.
    pub(super) fn has_a_turn(&mut self) -> bool {
        self.random.chance(1, 4)
    }

    /// Writes a new key, or reads one.
    pub(super) fn choose(&mut self, now: Instant) -> ClientRequest {
        let asked_ns = now.0;
        if self.keys.is_empty() || self.random.chance(1, 4) {
            let span_ns = self.random.between(2_000, 20_000) * MILLISECOND;
            self.keys.push(TtlKey { span_ns, written_ns: (asked_ns, None) });
            let number = self.keys.len() - 1;
            let line = format!("SET brief-{number} lives PX {}", span_ns / MILLISECOND);
            return asked(&line, TtlCheck { key: number, asked_ns });
        }
        let oldest = self.keys.len().saturating_sub(READ_KEYS);
        let number = self.random.between(oldest as u64, self.keys.len() as u64 - 1) as usize;
        let line = format!("GET brief-{number}");
        asked(&line, TtlCheck { key: number, asked_ns })
    }

    /// Checks a reply. Returns an error if the key expired too early or too late.
    pub(super) fn answered(
        &mut self,
        ttl_check: TtlCheck,
        is_write: bool,
        reply: &Reply,
        now_ns: u64,
    ) -> Result<(), String> {
        let life = &mut self.keys[ttl_check.key];
        if is_write {
            life.written_ns.1 = Some(now_ns);
            return Ok(());
        }
        let (asked_ns, Some(written_ns)) = life.written_ns else { return Ok(()) };
        if ttl_check.asked_ns < written_ns {
            return Ok(());
        }
        let error = |what: &str, lived_ns: u64| {
            let lived = lived_ns as f64 / SECOND as f64;
            let span = life.span_ns as f64 / SECOND as f64;
            Err(format!("brief-{} had a TTL of {span:.1} s but {what} after {lived:.1} s", ttl_check.key))
        };
        match reply {
            Reply::Nil if now_ns - asked_ns + TOLERANCE_NS < life.span_ns => {
                error("is gone", now_ns - asked_ns)
            }
            Reply::Bulk(_) if ttl_check.asked_ns - written_ns > life.span_ns + TOLERANCE_NS => {
                error("still exists", ttl_check.asked_ns - written_ns)
            }
            _ => Ok(()),
        }
    }
}

fn asked(line: &str, ttl_check: TtlCheck) -> ClientRequest {
    ClientRequest { ttl_check: Some(ttl_check), ..unchecked(line).at(Level::Linearizable) }
}

impl Chooser {
    /// Operations on keys whose expiry is not checked. Their TTLs change, and replicas must still
    /// agree on them.
    pub(super) fn on_expiring(&mut self, key: String, reads: bool) -> ClientRequest {
        let span_ms = self.random.between(1, 3_000);
        unchecked(&match (reads, self.random.below(if reads { 2 } else { 3 })) {
            (true, 0) => format!("GET {key}"),
            (true, _) => format!("PTTL {key}"),
            (false, 0) => format!("SET {key} {} PX {span_ms}", self.value(0)),
            (false, 1) => format!("PEXPIRE {key} {span_ms}"),
            (false, _) => format!("PERSIST {key}"),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_early_or_late_expiry_is_reported() {
        let mut lives = TtlKeys::new(Random::new(1));
        lives.keys.push(TtlKey { span_ns: 10 * SECOND, written_ns: (0, None) });
        let mut answer = |at_s: u64, is_write, reply: Reply| {
            let ttl_check = TtlCheck { key: 0, asked_ns: at_s * SECOND };
            lives.answered(ttl_check, is_write, &reply, at_s * SECOND + MILLISECOND)
        };
        assert_eq!(answer(1, false, Reply::Nil), Ok(()), "the write is not acknowledged yet");
        assert_eq!(answer(1, true, Reply::OK), Ok(()));
        let early = answer(5, false, Reply::Nil).unwrap_err();
        assert!(early.contains("is gone after 5.0 s"), "{early}");
        assert_eq!(answer(9, false, Reply::Nil), Ok(()), "within the tolerance");
        assert_eq!(answer(12, false, Reply::bulk("lives")), Ok(()));
        let late = answer(14, false, Reply::bulk("lives")).unwrap_err();
        assert!(late.contains("still exists after 13.0 s"), "{late}");
        assert_eq!(answer(14, false, Reply::Nil), Ok(()));
    }
}
