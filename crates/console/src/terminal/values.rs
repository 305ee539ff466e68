//! Parses option values: durations, sizes and level ports.

use proto::limits::MAX_DEADLINE_MS;
use proto::request::level::Ladder;
use proto::values::span::DurationFormat;
use std::time::Duration;

/// A duration in any unit, or a bare number of seconds.
const SECONDS: DurationFormat = DurationFormat {
    bare_ms: Some(1_000),
    units: &["ms", "s", "m", "min", "h", "d"],
    blanks: true,
    max_ms: u64::MAX,
};

/// Reads `sequential=7011`, or `linearizable;50ms, sequential=7011`.
pub fn level_port(text: &str) -> Result<(Ladder, u16), String> {
    let (ladder, port) = text.rsplit_once('=').ok_or("expected LEVEL=PORT, such as sequential=7011")?;
    let port = port.trim().parse().map_err(|_| format!("invalid port {port:?}; expected 1 to 65535"))?;
    Ladder::parse(ladder.as_bytes()).map(|ladder| (ladder, port)).map_err(|bad| bad.0)
}

/// Parses a timeout. A bare number is milliseconds.
pub fn milliseconds(text: &str) -> Result<Duration, String> {
    let spans = DurationFormat { bare_ms: Some(1), max_ms: MAX_DEADLINE_MS, ..SECONDS };
    spans.read(text).map(Duration::from_millis).ok_or_else(|| {
        format!("expected a duration such as 500ms or 2s, at most {}s", MAX_DEADLINE_MS / 1_000)
    })
}

/// Parses a TTL or another long duration. A bare number is seconds.
pub fn seconds(text: &str) -> Result<Duration, String> {
    SECONDS
        .read(text)
        .map(Duration::from_millis)
        .ok_or_else(|| "expected a duration such as 10s, 5m, 2h or 7d".to_owned())
}

/// Parses a delay, which may be zero. A bare number is seconds.
pub fn delay(text: &str) -> Result<Duration, String> {
    if matches!(text.trim(), "0" | "0s" | "0ms") {
        return Ok(Duration::ZERO);
    }
    DurationFormat { max_ms: MAX_DEADLINE_MS, ..SECONDS }.read(text).map(Duration::from_millis).ok_or_else(
        || format!("expected a duration such as 500ms or 5s, at most {}s", MAX_DEADLINE_MS / 1_000),
    )
}

/// Reads a size such as `512m`, `2Gi` or `1.5 GB`. Every unit is a power of 1,024.
pub fn bytes(text: &str) -> Result<u64, String> {
    let invalid = || "expected a size such as 512m, 2Gi or 1.5GB".to_owned();
    let lower = text.trim().to_ascii_lowercase();
    let (number, unit) = lower.split_at(lower.find(|c: char| c.is_ascii_alphabetic()).unwrap_or(lower.len()));
    let shift = match unit.strip_suffix('b').unwrap_or(unit) {
        "" => 0,
        "k" | "ki" => 10,
        "m" | "mi" => 20,
        "g" | "gi" => 30,
        "t" | "ti" => 40,
        _ => return Err(invalid()),
    };
    let (whole, fraction) = number.trim_end().split_once('.').unwrap_or((number.trim_end(), ""));
    // Three decimals could be a thousands separator.
    if fraction.len() > 2 || (shift == 0 && !fraction.is_empty()) {
        return Err(invalid());
    }
    let digits: u64 = format!("{whole}{fraction}").parse().map_err(|_| invalid())?;
    let size = (u128::from(digits) << shift) / 10u128.pow(fraction.len() as u32);
    u64::try_from(size).map_err(|_| "the size is too large".to_owned())
}

/// Formats a size, such as `1.5 GiB`.
pub fn size(bytes: u64) -> String {
    const UNITS: [&str; 4] = ["KiB", "MiB", "GiB", "TiB"];
    let mut shown = bytes as f64;
    let mut unit = "B";
    for next in UNITS {
        if shown < 1024.0 {
            break;
        }
        shown /= 1024.0;
        unit = next;
    }
    if unit == "B" { format!("{bytes} B") } else { format!("{shown:.1} {unit}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_have_units_and_bare_numbers_keep_their_meaning() {
        let ms = |span: Result<Duration, String>| span.map(|span| span.as_millis()).ok();
        assert_eq!(
            (ms(seconds("60")), ms(seconds("10s")), ms(seconds("5m"))),
            (Some(60_000), Some(10_000), Some(300_000))
        );
        assert_eq!(
            (ms(seconds("250ms")), ms(seconds("2 h")), ms(seconds("7d"))),
            (Some(250), Some(7_200_000), Some(604_800_000))
        );
        assert_eq!(
            (ms(milliseconds("700")), ms(milliseconds("2s")), ms(milliseconds("600s"))),
            (Some(700), Some(2_000), Some(600_000))
        );
        for bad in ["", "0", "-1", "s", "1.5s", "10 parsecs", "99999999999999999999", "18446744073709551615d"]
        {
            assert!(seconds(bad).unwrap_err().contains("10s"), "{bad}");
            assert!(milliseconds(bad).unwrap_err().contains("500ms"), "{bad}");
        }
        assert!(milliseconds("601s").is_err());
    }

    #[test]
    fn sizes_take_suffixes() {
        assert_eq!(bytes("17"), Ok(17));
        assert_eq!(bytes("512m"), Ok(512 << 20));
        assert_eq!(bytes("2GB"), Ok(2 << 30));
        for same in ["2Gi", "2GiB", "2 GiB", "2048Mi", "2.0g"] {
            assert_eq!(bytes(same), Ok(2 << 30), "{same}");
        }
        assert_eq!((bytes("1.5Gi"), bytes("1Ti")), (Ok(3 << 29), Ok(1 << 40)));
        for bad in ["", "m", "99999999999g", "1.5", "1.500m", "1,5g", "-1g", "2ib", "2e9", "2 g b"] {
            assert!(bytes(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_delay_may_be_zero_and_is_bounded() {
        assert_eq!((delay("0"), delay("5")), (Ok(Duration::ZERO), Ok(Duration::from_secs(5))));
        assert!(delay("1h").unwrap_err().contains("at most 600s"));
    }

    #[test]
    fn parses_level_ports() {
        let (ladder, port) = level_port("linearizable;50ms, sequential=7011").unwrap();
        assert_eq!((&*ladder.to_string(), port), ("linearizable;50ms, sequential", 7011));
        assert!(level_port("sequential").unwrap_err().contains("sequential=7011"));
        assert!(level_port("strong=7011").unwrap_err().contains("unknown consistency level"));
        assert!(level_port("sequential=x").unwrap_err().contains("invalid port"));
    }
}
