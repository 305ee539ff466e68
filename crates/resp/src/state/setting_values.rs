//! The values that a parameter of CONFIG SET accepts. Ranges and error texts are those of Redis.

use proto::commands::number::parse_i64;
use proto::peer::eviction::parse_bytes;

/// The values of a parameter.
#[derive(Clone, Copy, Debug)]
pub(super) enum Values {
    /// `yes` or `no`.
    Boolean,
    /// One of these words.
    OneOf(&'static [&'static str]),
    /// An integer from the first number to the second.
    Integer(i64, i64),
    /// At least this many bytes, with an optional unit.
    Memory(i64),
    /// Bytes with an optional unit, or a percentage.
    MemoryOrPercentage,
    /// Pairs of seconds and changes.
    SavePoints,
    /// For each class of clients: a hard limit, a soft limit and seconds.
    BufferLimits,
    /// Numbers from 0 to 100.
    Percentiles,
}

impl Values {
    /// Returns the reason if the value is not among them.
    pub(super) fn check(self, value: &str) -> Result<(), String> {
        let words: Vec<&str> = if value.is_empty() { Vec::new() } else { value.split(' ').collect() };
        match self {
            Values::Boolean => require(is_among(value, &["yes", "no"]), "argument must be 'yes' or 'no'"),
            Values::OneOf(names) => require(
                is_among(value, names),
                &format!("argument(s) must be one of the following: {}", names.join(", ")),
            ),
            Values::Integer(least, most) => {
                let number = integer(value).ok_or("argument couldn't be parsed into an integer")?;
                check_range(number, least, most)
            }
            Values::Memory(least) => {
                let bytes = parse_bytes(value).ok_or("argument must be a memory value")?;
                check_range(bytes.cast_signed(), least, i64::MAX)
            }
            Values::MemoryOrPercentage => match value.strip_suffix('%').and_then(integer) {
                Some(percent @ 0..) => {
                    require(percent <= 100, "percentage argument must be less or equal to 100")
                }
                _ => require(parse_bytes(value).is_some(), "argument must be a memory or percent value"),
            },
            Values::SavePoints => {
                let (points, rest) = words.as_chunks::<2>();
                let is_valid =
                    |[seconds, changes]: &[&str; 2]| is_at_least(seconds, 1) && is_at_least(changes, 0);
                require(rest.is_empty() && points.iter().all(is_valid), "Invalid save parameters")
            }
            Values::BufferLimits => {
                let (limits, rest) = words.as_chunks::<4>();
                require(rest.is_empty(), "Wrong number of arguments in buffer limit configuration.")?;
                limits.iter().try_for_each(check_buffer_limit)
            }
            Values::Percentiles => words.into_iter().try_for_each(check_percentile),
        }
    }
}

fn require(holds: bool, otherwise: &str) -> Result<(), String> {
    if holds { Ok(()) } else { Err(otherwise.to_owned()) }
}

fn is_among(word: &str, names: &[&str]) -> bool {
    names.iter().any(|name| name.eq_ignore_ascii_case(word))
}

fn integer(word: &str) -> Option<i64> {
    parse_i64(word.as_bytes())
}

/// Within a list, Redis also accepts a plus sign and leading zeros.
fn is_at_least(word: &str, least: i64) -> bool {
    word.parse().is_ok_and(|number: i64| number >= least)
}

fn check_range(number: i64, least: i64, most: i64) -> Result<(), String> {
    require(
        (least..=most).contains(&number),
        &format!("argument must be between {least} and {most} inclusive"),
    )
}

fn check_buffer_limit([class, hard, soft, seconds]: &[&str; 4]) -> Result<(), String> {
    require(
        is_among(class, &["normal", "slave", "replica", "pubsub"]),
        "Invalid client class specified in buffer limit configuration.",
    )?;
    require(
        parse_bytes(hard).is_some() && parse_bytes(soft).is_some() && is_at_least(seconds, 0),
        "Error in hard, soft or soft_seconds setting in buffer limit configuration.",
    )
}

fn check_percentile(word: &str) -> Result<(), String> {
    let number = word.parse().ok().filter(|number: &f64| !number.is_nan());
    let number = number.ok_or("Invalid latency-tracking-info-percentiles parameters")?;
    require(
        (0.0..=100.0).contains(&number),
        "latency-tracking-info-percentiles parameters should sit between [0.0,100.0]",
    )
}
