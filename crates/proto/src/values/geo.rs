//! Geohash encoding of coordinates as the 52-bit scores of GEOADD: 26 bits of latitude interleaved
//! with 26 bits of longitude. Nearby points usually have nearby scores.

/// The valid range of longitudes.
pub const LONGITUDES: (f64, f64) = (-180.0, 180.0);
/// The valid range of latitudes: that of the Web Mercator projection.
pub const LATITUDES: (f64, f64) = (-85.051_128_78, 85.051_128_78);
/// Bits of each coordinate.
pub const STEPS: u32 = 26;

/// Spreads the bits of a number over the even bit positions.
fn spread(number: u32) -> u64 {
    let mut bits = u64::from(number);
    for (shift, mask) in [
        (16, 0x0000_FFFF_0000_FFFF),
        (8, 0x00FF_00FF_00FF_00FF),
        (4, 0x0F0F_0F0F_0F0F_0F0F),
        (2, 0x3333_3333_3333_3333),
        (1, 0x5555_5555_5555_5555),
    ] {
        bits = (bits | bits << shift) & mask;
    }
    bits
}

/// Collects the bits at the even positions.
fn gather(bits: u64) -> u32 {
    let mut bits = bits & 0x5555_5555_5555_5555;
    for (shift, mask) in [
        (1, 0x3333_3333_3333_3333_u64),
        (2, 0x0F0F_0F0F_0F0F_0F0F),
        (4, 0x00FF_00FF_00FF_00FF),
        (8, 0x0000_FFFF_0000_FFFF),
        (16, 0x0000_0000_FFFF_FFFF),
    ] {
        bits = (bits | bits >> shift) & mask;
    }
    bits as u32
}

fn step_of(degrees: f64, from: f64, to: f64) -> u32 {
    ((degrees - from) / (to - from) * f64::from(1 << STEPS)) as u32
}

fn middle_of(step: u32, from: f64, to: f64) -> f64 {
    let scale = to - from;
    let edge = |step: u32| from + f64::from(step) / f64::from(1 << STEPS) * scale;
    ((edge(step) + edge(step + 1)) / 2.0).clamp(from, to)
}

/// The score of a point; `None` if the coordinates are out of range.
pub fn encode(longitude: f64, latitude: f64) -> Option<u64> {
    encode_within(longitude, latitude, LATITUDES)
}

/// Like [`encode`], but scales the latitude to another range.
pub fn encode_within(longitude: f64, latitude: f64, latitudes: (f64, f64)) -> Option<u64> {
    let is_on_map =
        (LONGITUDES.0..=LONGITUDES.1).contains(&longitude) && (LATITUDES.0..=LATITUDES.1).contains(&latitude);
    let across = step_of(longitude, LONGITUDES.0, LONGITUDES.1);
    let up = step_of(latitude, latitudes.0, latitudes.1);
    is_on_map.then(|| spread(up) | spread(across) << 1)
}

/// The longitude and latitude of a score, in degrees.
pub fn decode(place: u64) -> (f64, f64) {
    let longitude = middle_of(gather(place >> 1), LONGITUDES.0, LONGITUDES.1);
    let latitude = middle_of(gather(place), LATITUDES.0, LATITUDES.1);
    (longitude, latitude)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn geohash_scores_match_redis_and_round_trip() {
        let palermo = encode(13.361389, 38.115556).expect("on the map");
        assert_eq!(palermo, 3_479_099_956_230_698);
        assert_eq!(encode(15.087269, 37.502669), Some(3_479_447_370_796_909));
        let (longitude, latitude) = decode(palermo);
        assert_eq!(format!("{longitude:.17} {latitude:.17}"), "13.36138933897018433 38.11555639549629859");
        for (longitude, latitude) in [(181.0, 0.0), (0.0, 86.0), (f64::NAN, 0.0), (0.0, f64::NAN)] {
            assert_eq!(encode(longitude, latitude), None);
        }
        for number in [0, 1, 77, (1 << STEPS) - 1, u32::MAX] {
            assert_eq!(gather(spread(number)), number);
        }
    }
}
