//! Geospatial commands, on sorted sets whose scores are geohashes (`proto::values::geo`).
//!
//! A search first finds the grid cells that its bounding box touches. Each cell is a range of
//! scores, so only those members are visited. Trigonometry uses a bundled library instead of the
//! system's, because replicas on different machines must store identical results.

use super::legacy;
use crate::collection::{bounded, bulk, look, store};
use crate::report::Event;
use crate::writer::Writer;
use bytes::Bytes;
use libm::{asin, cos, sin};
use proto::ops::{Center, GeoQuery, Shape};
use proto::values::geo;
use proto::values::reply::Reply;
use proto::values::score::Score;
use std::ops::Range;
use storage::state::{Ranked, ShardState, SortedSet};

/// The radius of the earth in metres, as Redis has it.
const EARTH_M: f64 = 6_372_797.560_856;
/// The approximate number of cells that a search visits.
const CELLS: usize = 64;

/// A longitude and a latitude, in degrees.
type Position = (f64, f64);

fn geohash_of(score: Score) -> Option<u64> {
    let number = score.get();
    // A position at the edge of the map needs one more step.
    (number >= 0.0 && number < (1_u64 << (2 * geo::STEPS + 2)) as f64).then_some(number as u64)
}

fn position(sorted: Option<&SortedSet>, member: &[u8]) -> Option<Position> {
    sorted?.score(member).and_then(geohash_of).map(geo::decode)
}

/// The haversine distance in metres.
fn distance((lon1, lat1): Position, (lon2, lat2): Position) -> f64 {
    let half = |one: f64, other: f64| sin((other - one).to_radians() / 2.0);
    let up = half(lat1, lat2);
    let across = half(lon1, lon2);
    if across == 0.0 {
        return EARTH_M * (lat2 - lat1).to_radians().abs();
    }
    let sum = up * up + cos(lat1.to_radians()) * cos(lat2.to_radians()) * across * across;
    // Rounding may take the sum beyond 1, which has no angle.
    2.0 * EARTH_M * asin(sum.sqrt().min(1.0))
}

fn distance_reply(metres: f64, unit_m: f64) -> Reply {
    Reply::bulk(format!("{:.4}", metres / unit_m))
}

fn position_reply((longitude, latitude): Position, is_legacy: bool) -> Reply {
    Reply::Array(
        [longitude, latitude].map(if is_legacy { legacy::degrees_reply } else { Reply::Double }).into(),
    )
}

pub(crate) fn positions(
    state: &ShardState,
    key: &[u8],
    members: &[Bytes],
    is_legacy: bool,
) -> Result<Reply, Reply> {
    let sorted = look::<SortedSet>(state, key)?;
    let shown = |member: &Bytes| {
        position(sorted.as_deref(), member).map_or(Reply::NilArray, |at| position_reply(at, is_legacy))
    };
    Ok(Reply::Array(members.iter().map(shown).collect()))
}

/// The geohashes that other systems use: 11 letters, over latitudes up to the poles.
pub(crate) fn hashes(state: &ShardState, key: &[u8], members: &[Bytes]) -> Result<Reply, Reply> {
    const LETTERS: &[u8; 32] = b"0123456789bcdefghjkmnpqrstuvwxyz";
    let sorted = look::<SortedSet>(state, key)?;
    let hash = |member: &Bytes| {
        let (longitude, latitude) = position(sorted.as_deref(), member)?;
        let bits = geo::encode_within(longitude, latitude, (-90.0, 90.0))?;
        // The eleventh letter would need 55 bits.
        let letter = |nth: u32| if nth == 10 { 0 } else { bits >> (52 - (nth + 1) * 5) & 31 };
        Some(Reply::bulk((0..11).map(|nth| LETTERS[letter(nth) as usize]).collect::<Vec<u8>>()))
    };
    Ok(Reply::Array(members.iter().map(|member| hash(member).unwrap_or(Reply::Nil)).collect()))
}

pub(crate) fn distance_of(
    state: &ShardState,
    key: &[u8],
    first: &[u8],
    second: &[u8],
    unit_m: f64,
) -> Result<Reply, Reply> {
    let sorted = look::<SortedSet>(state, key)?;
    let both = position(sorted.as_deref(), first).zip(position(sorted.as_deref(), second));
    Ok(both.map_or(Reply::Nil, |(first, second)| distance_reply(distance(first, second), unit_m)))
}

/// A rectangle of the map in degrees.
#[derive(Clone, Copy, Debug)]
struct Area {
    longitudes: (f64, f64),
    latitudes: (f64, f64),
}

impl Area {
    /// The bounding boxes of a search. There are two if it crosses the antimeridian.
    fn around((longitude, latitude): Position, shape: Shape) -> Vec<Area> {
        let (width, height) = match shape {
            Shape::Radius(radius) => (radius, radius),
            Shape::Box { width, height } => (width / 2.0, height / 2.0),
        };
        let up = (height / EARTH_M).to_degrees();
        let latitudes = (latitude - up, latitude + up);
        // A degree of longitude is shortest where the area is nearest to a pole.
        let nearest = latitudes.0.abs().max(latitudes.1.abs()).min(90.0);
        let half = sin((width / EARTH_M / 2.0).min(1.5)) / cos(nearest.to_radians()).max(1e-9);
        let across = if half >= 1.0 { 360.0 } else { (2.0 * asin(half)).to_degrees() * 1.01 };
        if across >= 180.0 {
            return vec![Area { longitudes: geo::LONGITUDES, latitudes }];
        }
        let one = |shift: f64| Area {
            longitudes: (longitude - across + shift, longitude + across + shift),
            latitudes,
        };
        let mut areas = vec![one(0.0)];
        if longitude - across < geo::LONGITUDES.0 {
            areas.push(one(360.0));
        }
        if longitude + across > geo::LONGITUDES.1 {
            areas.push(one(-360.0));
        }
        areas
    }

    fn touches(&self, other: &Area) -> bool {
        let touch = |one: (f64, f64), other: (f64, f64)| one.0 <= other.1 && other.0 <= one.1;
        touch(self.longitudes, other.longitudes) && touch(self.latitudes, other.latitudes)
    }

    /// Its four quarters, in the order of the scores in them.
    fn quarters(&self) -> [Area; 4] {
        let halves = |(from, to): (f64, f64)| {
            let middle = f64::midpoint(from, to);
            [(from, middle), (middle, to)]
        };
        let across = halves(self.longitudes);
        let up = halves(self.latitudes);
        [(0, 0), (0, 1), (1, 0), (1, 1)]
            .map(|(x, y): (usize, usize)| Area { longitudes: across[x], latitudes: up[y] })
    }
}

/// The ranges of scores of the cells that an area touches, in their order.
fn cells(areas: &[Area]) -> Vec<Range<u64>> {
    let whole = Area { longitudes: geo::LONGITUDES, latitudes: geo::LATITUDES };
    let mut cells = vec![(0_u64, whole)];
    let mut next = Vec::new();
    let mut depth = 0;
    while depth < geo::STEPS {
        next.clear();
        for (number, cell) in &cells {
            for (quarter, nth) in cell.quarters().iter().zip(0..) {
                if areas.iter().any(|area| area.touches(quarter)) {
                    next.push((number << 2 | nth, *quarter));
                }
            }
        }
        if next.len() > CELLS {
            break;
        }
        std::mem::swap(&mut cells, &mut next);
        depth += 1;
    }
    let shift = 2 * (geo::STEPS - depth);
    let mut ranges: Vec<Range<u64>> = Vec::new();
    for (number, _) in cells {
        match ranges.last_mut() {
            Some(last) if last.end == number << shift => last.end = (number + 1) << shift,
            _ => ranges.push(number << shift..(number + 1) << shift),
        }
    }
    ranges
}

struct GeoMatch<'a> {
    ranked: Ranked<'a>,
    position: Position,
    distance_m: f64,
}

fn center_of(sorted: &SortedSet, query: &GeoQuery) -> Option<Position> {
    match &query.center {
        Center::At { longitude, latitude } => Some((*longitude, *latitude)),
        Center::Member(member) => position(Some(sorted), member),
    }
}

/// The ranges of scores that a search visits, in ascending order.
fn scores(center: Position, query: &GeoQuery) -> Vec<Range<u64>> {
    let areas = Area::around(center, query.shape);
    // A position on the eastern or northern edge has a score beyond those of all cells.
    let reaches_edge =
        |area: &Area| area.longitudes.1 >= geo::LONGITUDES.1 || area.latitudes.1 >= geo::LATITUDES.1;
    let has_edges = !query.any.is_legacy() && areas.iter().any(reaches_edge);
    let mut ranges = cells(&areas);
    ranges.extend(has_edges.then_some(1 << (2 * geo::STEPS)..1 << (2 * geo::STEPS + 2)));
    ranges
}

/// The ranks of the members with these scores.
fn ranks(sorted: &SortedSet, scores: Range<u64>) -> Range<usize> {
    let rank = |number: u64| sorted.count_below(Score::new(number as f64).expect("a number"));
    rank(scores.start)..rank(scores.end)
}

/// The maximum number of members that a search visits.
pub(crate) fn candidates(state: &ShardState, key: &[u8], query: &GeoQuery) -> usize {
    /// Finding the cells costs as much as a small search.
    const FEW: usize = 1_000;
    /// Counting the members of each cell costs as much as visiting this many.
    const FEW_NEARBY: usize = 32;
    let Ok(Some(sorted)) = look::<SortedSet>(state, key) else { return 0 };
    if sorted.len() <= FEW {
        return sorted.len();
    }
    let ranges = center_of(&sorted, query).map_or(Vec::new(), |center| scores(center, query));
    let (Some(first), Some(last)) = (ranges.first(), ranges.last()) else { return 0 };
    match ranks(&sorted, first.start..last.end).len() {
        nearby @ ..=FEW_NEARBY => nearby,
        _ => ranges.into_iter().map(|scores| ranks(&sorted, scores).len()).sum(),
    }
}

fn search<'a>(sorted: &'a SortedSet, query: &GeoQuery) -> Result<Vec<GeoMatch<'a>>, Reply> {
    let center =
        center_of(sorted, query).ok_or_else(|| Reply::error("ERR could not decode requested zset member"))?;
    let members = scores(center, query)
        .into_iter()
        .map(|scores| ranks(sorted, scores))
        .flat_map(|ranks| sorted.range(ranks));
    let found = members.filter_map(|ranked| {
        let position = geo::decode(geohash_of(ranked.score)?);
        let distance_m = distance(center, position);
        let is_in = match query.shape {
            Shape::Radius(radius) => distance_m <= radius,
            Shape::Box { width, height } => {
                distance(position, (center.0, position.1)) <= width / 2.0
                    && distance(position, (position.0, center.1)) <= height / 2.0
            }
        };
        is_in.then_some(GeoMatch { ranked, position, distance_m })
    });
    let most = if query.count == 0 { usize::MAX } else { query.count as usize };
    let mut found: Vec<GeoMatch<'a>> =
        if query.any.is_on() { found.take(most).collect() } else { found.collect() };
    let wants_nearest = query.count > 0 && !query.any.is_on();
    if let Some(farthest_first) = query.farthest_first.or(wants_nearest.then_some(false)) {
        found.sort_by(|one, other| {
            let order = one.distance_m.total_cmp(&other.distance_m);
            if farthest_first { order.reverse() } else { order }
        });
    }
    found.truncate(most);
    Ok(found)
}

pub(crate) fn places(state: &ShardState, key: &[u8], query: &GeoQuery) -> Result<Reply, Reply> {
    let Some(sorted) = look::<SortedSet>(state, key)? else { return Ok(Reply::Array(Vec::new())) };
    let shown = |found: GeoMatch<'_>| {
        let mut parts = vec![bulk(found.ranked.name)];
        parts.extend(query.with_distance.then(|| distance_reply(found.distance_m, query.unit_m)));
        parts.extend(query.with_hash.then(|| Reply::Int(found.ranked.score.get() as i64)));
        parts.extend(query.with_coordinates.then(|| position_reply(found.position, query.any.is_legacy())));
        if parts.len() == 1 { parts.remove(0) } else { Reply::Array(parts) }
    };
    bounded(search(&sorted, query)?.into_iter().map(shown)).map(Reply::Array)
}

pub(crate) fn store_places(
    state: &mut Writer<'_>,
    to: &[u8],
    from: &[u8],
    query: &GeoQuery,
    by_distance: bool,
    event: Event,
) -> Result<Reply, Reply> {
    let mut result = SortedSet::default();
    if let Some(sorted) = look::<SortedSet>(state, from)? {
        for found in search(&sorted, query)? {
            let distance = Score::new(found.distance_m / query.unit_m).expect("a number");
            result.insert(
                found.ranked.name.as_slice(),
                if by_distance { distance } else { found.ranked.score },
            );
        }
    }
    let len = result.len();
    Ok(store(state, to, result, len, event))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_edge_of_the_map_is_a_valid_position() {
        let mut sorted = SortedSet::default();
        for (name, longitude, latitude) in [("east", 180.0, 0.0), ("north", 0.0, geo::LATITUDES.1)] {
            let place = geo::encode(longitude, latitude).expect("on the map");
            sorted.insert(name.as_bytes(), Score::new(place as f64).expect("a number"));
            let at = position(Some(&sorted), name.as_bytes()).expect("a valid position");
            assert!((at.0 - longitude).abs() < 1e-5 && (at.1 - latitude).abs() < 1e-5, "{name}: {at:?}");
        }
    }

    #[test]
    fn a_search_matches_a_full_scan() {
        let mut sorted = SortedSet::default();
        let mut random = seeded::Random::new(7);
        let mut draw =
            |from: f64, to: f64| from + (random.bits() >> 11) as f64 / (1_u64 << 53) as f64 * (to - from);
        for number in 0..4_000 {
            let place = geo::encode(draw(-180.0, 180.0), draw(-85.0, 85.0)).expect("on the map");
            sorted.insert(format!("m{number}").as_bytes(), Score::new(place as f64).expect("a number"));
        }
        for round in 0..300 {
            let near_the_edge = round % 3 == 0;
            let longitude = if near_the_edge { draw(175.0, 180.0) } else { draw(-180.0, 180.0) };
            let center = (longitude, draw(-85.0, 85.0));
            let size = draw(1_000.0, 4_000_000.0);
            let shape = if round % 2 == 0 {
                Shape::Radius(size)
            } else {
                Shape::Box { width: size, height: size / 2.0 }
            };
            let query = GeoQuery {
                center: Center::At { longitude: center.0, latitude: center.1 },
                shape,
                unit_m: 1.0,
                farthest_first: Some(false),
                count: 0,
                any: false.into(),
                with_distance: false,
                with_coordinates: false,
                with_hash: false,
            };
            let is_in = |ranked: &Ranked<'_>| {
                let at = geo::decode(geohash_of(ranked.score).expect("a valid position"));
                match shape {
                    Shape::Radius(radius) => distance(center, at) <= radius,
                    Shape::Box { width, height } => {
                        distance(at, (center.0, at.1)) <= width / 2.0
                            && distance(at, (at.0, center.1)) <= height / 2.0
                    }
                }
            };
            let found = search(&sorted, &query).unwrap_or_else(|error| panic!("{error:?}"));
            assert_eq!(found.len(), sorted.iter().filter(is_in).count(), "{center:?} {shape:?}");
            assert!(found.windows(2).all(|pair| pair[0].distance_m <= pair[1].distance_m));
        }
    }
}
