//! Parses durations: `50ms`, `2s`, or a bare number.
//!
//! Commands, headers and options all accept durations, and a unit means the same in each. Every
//! caller has a [`DurationFormat`] with its own units and bounds, and its own error message.

/// The durations that one option accepts.
#[derive(Clone, Copy, Debug)]
pub struct DurationFormat {
    /// The unit of a bare number, in milliseconds; `None` if a unit is required.
    pub bare_ms: Option<u64>,
    /// The units that may follow the number: `ms`, `s`, `m` or `min`, `h`, `d`.
    pub units: &'static [&'static str],
    /// Whether whitespace is allowed around the number and its unit.
    pub blanks: bool,
    /// The maximum duration in milliseconds. The minimum is 1.
    pub max_ms: u64,
}

impl DurationFormat {
    /// The duration in milliseconds; `None` if the text is invalid in this format.
    pub fn read(&self, text: impl AsRef<[u8]>) -> Option<u64> {
        let text = std::str::from_utf8(text.as_ref()).ok()?;
        let text = if self.blanks { text.trim() } else { text };
        let digits = text.bytes().take_while(u8::is_ascii_digit).count();
        let (number, unit) = text.split_at(digits);
        let unit = if self.blanks { unit.trim_start() } else { unit };
        let unit_ms = match unit {
            "" => self.bare_ms?,
            _ if !self.units.contains(&unit) => return None,
            "ms" => 1,
            "s" => 1_000,
            "m" | "min" => 60_000,
            "h" => 3_600_000,
            "d" => 86_400_000,
            _ => return None,
        };
        let ms = number.parse::<u64>().ok()?.checked_mul(unit_ms)?;
        (1..=self.max_ms).contains(&ms).then_some(ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALL: DurationFormat = DurationFormat {
        bare_ms: Some(1_000),
        units: &["ms", "s", "m", "min", "h", "d"],
        blanks: true,
        max_ms: u64::MAX,
    };

    #[test]
    fn units_are_fixed_and_the_format_sets_the_default_unit() {
        let read = ["250ms", "10s", "5m", "5min", "2 h", " 7d ", "60"].map(|text| ALL.read(text));
        assert_eq!(read, [250, 10_000, 300_000, 300_000, 7_200_000, 604_800_000, 60_000].map(Some));
        assert_eq!(DurationFormat { bare_ms: Some(1), ..ALL }.read("60"), Some(60));
        assert_eq!(DurationFormat { bare_ms: None, ..ALL }.read("60"), None);
    }

    #[test]
    fn a_format_enforces_its_units_whitespace_and_bounds() {
        let strict = DurationFormat { units: &["ms", "s"], blanks: false, max_ms: 5_000, ..ALL };
        assert_eq!(["5s", "5000ms", "5"].map(|text| strict.read(text)), [Some(5_000); 3]);
        for bad in ["1m", "1 s", " 1s", "1s ", "6s", "5001ms", "0s"] {
            assert_eq!(strict.read(bad), None, "{bad:?}");
        }
    }

    #[test]
    fn invalid_durations_are_rejected() {
        let texts = ["", "s", "0", "-1", "+1s", "1.5s", "1 0s", "10 parsecs", "1S", "５s"];
        for bad in texts.into_iter().chain(["99999999999999999999", "18446744073709551615d"]) {
            assert_eq!(ALL.read(bad), None, "{bad:?}");
        }
        assert_eq!(ALL.read(b"5\xff"), None);
    }
}
