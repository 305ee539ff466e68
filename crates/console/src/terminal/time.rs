//! Formats timestamps in UTC, to the millisecond.

use jiff::tz::Offset;
use proto::hlc::Timestamp;

/// The Gregorian calendar repeats every 400 years.
const CYCLE_MS: u64 = 146_097 * 86_400_000;

/// Formats the wall-clock part of a timestamp.
pub fn utc(at: Timestamp) -> String {
    utc_ms(at.wall_ms())
}

/// Formats milliseconds since the Unix epoch as `2026-11-28 19:25:18.007 UTC`.
pub fn utc_ms(ms: u64) -> String {
    format_after_year(ms, "-%m-%d %H:%M:%S%.3f UTC")
}

/// Formats a timestamp as `2026-11-28T19:25:18.007000012Z`, which [`parse`] reads back exactly. The
/// last six digits count the events within the millisecond.
pub fn exact(at: Timestamp) -> String {
    format!("{}{:06}Z", format_after_year(at.wall_ms(), "-%m-%dT%H:%M:%S%.3f"), at.counter())
}

/// Reads a time with its zone, as in RFC 3339 or as [`utc`] formats it.
pub fn parse(text: &str) -> Result<Timestamp, &'static str> {
    let expected = "expected a time with its zone, such as 2027-01-01T14:03:00Z or 2027-01-01T15:03:00+01:00";
    let time: jiff::Timestamp = text.replace(" UTC", "Z").parse().map_err(|_| expected)?;
    let ms = u64::try_from(time.as_millisecond()).map_err(|_| expected)?;
    let counter = u16::try_from(time.subsec_nanosecond() % 1_000_000).unwrap_or(u16::MAX);
    Ok(Timestamp(Timestamp::from_wall_ms(ms).0 + u64::from(counter)))
}

/// Formats a timestamp for a file name, as `2026-11-28T19-25-18.007Z`. Such names sort by time.
pub fn file_name(at: Timestamp) -> String {
    format_after_year(at.wall_ms(), "-%m-%dT%H-%M-%S%.3fZ")
}

/// The year, followed by `pattern`. `jiff` ends at the year 9999, but a timestamp from user data
/// can be later, so whole cycles are added to the year separately.
fn format_after_year(ms: u64, pattern: &str) -> String {
    let within_cycle = jiff::Timestamp::from_millisecond((ms % CYCLE_MS) as i64);
    let time = Offset::UTC.to_datetime(within_cycle.expect("one cycle is in range"));
    let year = u64::from(time.year().unsigned_abs()) + ms / CYCLE_MS * 400;
    format!("{year}{}", time.strftime(pattern))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_timestamps_in_utc() {
        assert_eq!(utc(Timestamp::from_wall_ms(0)), "1970-01-01 00:00:00.000 UTC");
        assert_eq!(utc_ms(951_782_399_999), "2000-02-28 23:59:59.999 UTC");
        assert_eq!(utc_ms(951_782_400_000), "2000-02-29 00:00:00.000 UTC");
        assert_eq!(utc_ms(1_709_251_199_000), "2024-02-29 23:59:59.000 UTC");
        assert_eq!(utc_ms(1_795_893_918_007), "2026-11-28 19:25:18.007 UTC");
        assert_eq!(utc_ms(4_107_542_400_000), "2100-03-01 00:00:00.000 UTC");
        assert_eq!(utc_ms(253_402_300_800_000), "10000-01-01 00:00:00.000 UTC");
        assert_eq!(file_name(Timestamp::from_wall_ms(1_795_893_918_007)), "2026-11-28T19-25-18.007Z");
    }
}
