//! The options of `HOTKEYS START`.

use crate::limits::MAX_HOT_KEYS;
use bytes::Bytes;
use proto::commands::number::parse_u64;
use proto::limits::SLOT_COUNT;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Arrays of two have the time first, and then the bytes.
const METRICS: [&str; 2] = ["CPU", "NET"];

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Options {
    pub(super) metrics: [bool; 2],
    pub(super) count: usize,
    pub(super) duration_s: Option<u64>,
    /// One of so many commands is tracked.
    pub(super) sample: u64,
    /// Empty for all slots.
    pub(super) slots: BTreeSet<u16>,
}

fn take_number(words: &mut &[Bytes], most: u64, error: &str) -> Result<u64, String> {
    let word = words.split_off_first().ok_or("syntax error")?;
    parse_u64(word).filter(|number| (1..=most).contains(number)).ok_or_else(|| error.to_owned())
}

impl Options {
    /// Parses the words after `START`.
    pub(super) fn parse(mut words: &[Bytes]) -> Result<Options, String> {
        let words = &mut words;
        words
            .split_off_first()
            .filter(|it| it.eq_ignore_ascii_case(b"metrics"))
            .ok_or("METRICS parameter is required")?;
        let count = take_number(words, 2, "METRICS count must be > 0 and <= 2")?;
        let mut options = Options { count: 10, sample: 1, ..Options::default() };
        for word in words.split_off(..count as usize).ok_or("syntax error")? {
            let at = METRICS.iter().position(|name| word.eq_ignore_ascii_case(name.as_bytes()));
            let at = at.ok_or("METRICS no valid metrics passed. Supported: CPU|NET")?;
            if std::mem::replace(&mut options.metrics[at], true) {
                return Err(format!("METRICS {} defined more than once!", METRICS[at]));
            }
        }
        while let Some(word) = words.split_off_first() {
            match &word.to_ascii_lowercase()[..] {
                b"count" => {
                    let error = format!("COUNT must be between 1 and {MAX_HOT_KEYS}");
                    options.count = take_number(words, MAX_HOT_KEYS as u64, &error)? as usize;
                }
                b"duration" => {
                    options.duration_s =
                        Some(take_number(words, 1_000_000, "DURATION must be between 1 and 1000000")?)
                }
                b"sample" => {
                    options.sample = take_number(words, i32::MAX as u64, "SAMPLE ratio must be positive")?
                }
                b"slots" => {
                    let count =
                        take_number(words, SLOT_COUNT.into(), "SLOTS count must be between 1 and 16384")?;
                    for word in words.split_off(..count as usize).ok_or("not enough slot numbers provided")? {
                        let slot = parse_u64(word).filter(|slot| *slot < SLOT_COUNT.into());
                        options.slots.insert(slot.ok_or("Invalid or out of range slot")? as u16);
                    }
                }
                _ => return Err("syntax error".to_owned()),
            }
        }
        Ok(options)
    }
}
