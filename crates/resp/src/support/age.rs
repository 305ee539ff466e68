//! The age of the state that served a reply, if it is known.
//!
//! The core measures the age from the newest applied entry, so a state without entries would date
//! from 1970. The frontends omit such an age. They never report it as 0, which would mean that the
//! state was current.

use proto::request::outcome::Achieved;

/// Ten years in milliseconds. No state is that old.
const NO_AGE_MS: u64 = 10 * 366 * 24 * 3600 * 1000;

/// An upper bound on the age of the state, in milliseconds. `None` if the state was never written
/// and no leader has confirmed that it is current.
pub fn known_age_ms(achieved: &Achieved) -> Option<u64> {
    Some(achieved.age_ms).filter(|age_ms| *age_ms < NO_AGE_MS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_age_since_1970_is_unknown() {
        let known = |age_ms| known_age_ms(&Achieved { age_ms, ..Achieved::default() });
        assert_eq!(known(0), Some(0), "a confirmed read");
        assert_eq!(known(3_600_000), Some(3_600_000), "no write for an hour");
        assert_eq!(known(1_795_893_918_007), None);
    }
}
