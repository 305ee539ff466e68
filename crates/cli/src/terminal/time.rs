//! Writes times for people: in UTC, to the millisecond.

use proto::hlc::Timestamp;

/// The time of a timestamp.
pub(crate) fn utc(at: Timestamp) -> String {
    utc_ms(at.wall_ms())
}

/// Milliseconds since the Unix epoch as `2026-11-28 19:25:18.007 UTC`.
pub(crate) fn utc_ms(ms: u64) -> String {
    let (days, of_day) = (ms / 86_400_000, ms % 86_400_000);
    let (year, month, day) = date(days);
    let (hour, minute, second) = (of_day / 3_600_000, of_day / 60_000 % 60, of_day / 1_000 % 60);
    format!("{year}-{month:02}-{day:02} {hour:02}:{minute:02}:{second:02}.{:03} UTC", of_day % 1_000)
}

/// Year, month and day, from the days since the Unix epoch. This is Howard Hinnant's
/// `civil_from_days` for days that are not before it.
fn date(days: u64) -> (u64, u64, u64) {
    let since_0000_03_01 = days + 719_468;
    let (era, of_era) = (since_0000_03_01 / 146_097, since_0000_03_01 % 146_097);
    let year_of_era = (of_era - of_era / 1_460 + of_era / 36_524 - of_era / 146_096) / 365;
    let of_year = of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let from_march = (5 * of_year + 2) / 153;
    let day = of_year - (153 * from_march + 2) / 5 + 1;
    let month = if from_march < 10 { from_march + 3 } else { from_march - 9 };
    (era * 400 + year_of_era + u64::from(month <= 2), month, day)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamps_are_moments() {
        assert_eq!(utc(Timestamp::from_wall_ms(0)), "1970-01-01 00:00:00.000 UTC");
        assert_eq!(utc_ms(951_782_399_999), "2000-02-28 23:59:59.999 UTC");
        assert_eq!(utc_ms(951_782_400_000), "2000-02-29 00:00:00.000 UTC");
        assert_eq!(utc_ms(1_709_251_199_000), "2024-02-29 23:59:59.000 UTC");
        assert_eq!(utc_ms(1_795_893_918_007), "2026-11-28 19:25:18.007 UTC");
        assert_eq!(utc_ms(4_107_542_400_000), "2100-03-01 00:00:00.000 UTC");
    }
}
