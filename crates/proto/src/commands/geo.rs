//! Rows and parsers of the geospatial commands.

use super::arguments::{integer, is, read, syntax, write};
use super::number::is_float;
use super::sets::write_to_keys;
use super::{Family, Levels, Row, unknown_option};
use crate::ops::{
    AddOptions, Center, GeoQuery, Read, SelectionRead, SelectionWrite, Shape, SortedSetWrite, Write,
};
use crate::request::command::Command;
use crate::values::geo;
use crate::values::reply::Reply;
use crate::values::score::Score;
use bytes::Bytes;

type ParseResult = Result<Command, Reply>;

pub(super) const ROWS: &[Row] = &[
    Row::new("geoadd", -5, &["write", "denyoom"], Family::Data(geoadd))
        .docs("geo", "3.2.0", "Adds members with coordinates to a geospatial index.")
        .syntax("key [NX | XX] [CH] (longitude latitude member)...")
        .keys(1, 1, 1, &["RW update"])
        .levels(Levels::AllWithout(&["NX", "XX"])),
    Row::new("geodist", -4, &["readonly"], Family::Data(geodist))
        .docs("geo", "3.2.0", "Computes the distance between two members.")
        .syntax("key member1 member2 [M | KM | FT | MI]")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("geohash", -2, &["readonly"], Family::Data(geohash))
        .docs("geo", "3.2.0", "Returns the geohash strings of members.")
        .syntax("key [member...]")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("geopos", -2, &["readonly"], Family::Data(geopos))
        .docs("geo", "3.2.0", "Returns the coordinates of members.")
        .syntax("key [member...]")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("georadius", -6, &["write", "denyoom"], Family::Data(georadius))
        .docs("geo", "3.2.0", "Finds members near a point, and can store them.")
        .syntax(
            "key longitude latitude radius (M | KM | FT | MI) [WITHCOORD] [WITHDIST] [WITHHASH] [COUNT \
             count [ANY]] [ASC | DESC] [STORE key | STOREDIST key]",
        )
        .keys(1, 1, 1, &["RO access", "OW update", "OW update"])
        .levels(Levels::Strong),
    Row::new("georadius_ro", -6, &["readonly"], Family::Data(georadius))
        .docs("geo", "3.2.10", "Finds members near a point.")
        .syntax(
            "key longitude latitude radius (M | KM | FT | MI) [WITHCOORD] [WITHDIST] [WITHHASH] [COUNT \
             count [ANY]] [ASC | DESC]",
        )
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("georadiusbymember", -5, &["write", "denyoom"], Family::Data(georadiusbymember))
        .docs("geo", "3.2.0", "Finds members near a member, and can store them.")
        .syntax(
            "key member radius (M | KM | FT | MI) [WITHCOORD] [WITHDIST] [WITHHASH] [COUNT count [ANY]] \
             [ASC | DESC] [STORE key | STOREDIST key]",
        )
        .keys(1, 1, 1, &["RO access", "OW update", "OW update"])
        .levels(Levels::Strong),
    Row::new("georadiusbymember_ro", -5, &["readonly"], Family::Data(georadiusbymember))
        .docs("geo", "3.2.10", "Finds members near a member.")
        .syntax(
            "key member radius (M | KM | FT | MI) [WITHCOORD] [WITHDIST] [WITHHASH] [COUNT count [ANY]] \
             [ASC | DESC]",
        )
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("geosearch", -7, &["readonly"], Family::Data(geosearch))
        .docs("geo", "6.2.0", "Finds members within a circle or a box.")
        .syntax(
            "key (FROMMEMBER member | FROMLONLAT longitude latitude) (BYRADIUS radius (M | KM | FT | MI) \
             | BYBOX width height (M | KM | FT | MI)) [ASC | DESC] [COUNT count [ANY]] [WITHCOORD] \
             [WITHDIST] [WITHHASH]",
        )
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("geosearchstore", -8, &["write", "denyoom"], Family::Data(geosearchstore))
        .docs("geo", "6.2.0", "Stores the result of a GEOSEARCH.")
        .syntax(
            "destination source (FROMMEMBER member | FROMLONLAT longitude latitude) (BYRADIUS radius (M \
             | KM | FT | MI) | BYBOX width height (M | KM | FT | MI)) [ASC | DESC] [COUNT count [ANY]] \
             [STOREDIST]",
        )
        .keys(1, 2, 1, &["OW update", "RO access"])
        .levels(Levels::Strong),
];

fn number(argument: &[u8], error: &str) -> Result<f64, Reply> {
    if let Ok(text) = std::str::from_utf8(argument)
        && is_float(argument)
        && let Ok(number) = text.parse()
    {
        Ok(number)
    } else {
        Err(Reply::error(format!("ERR {error}")))
    }
}

const NOT_A_FLOAT: &str = "value is not a valid float";

fn coordinates(longitude: &[u8], latitude: &[u8]) -> Result<(f64, f64, u64), Reply> {
    let longitude = number(longitude, NOT_A_FLOAT)?;
    let latitude = number(latitude, NOT_A_FLOAT)?;
    let place = geo::encode(longitude, latitude).ok_or_else(|| {
        Reply::error(format!("ERR invalid longitude,latitude pair {longitude:.6},{latitude:.6}"))
    })?;
    Ok((longitude, latitude, place))
}

/// The length of a unit in metres.
fn unit(argument: &[u8]) -> Result<f64, Reply> {
    Ok(match () {
        () if is(argument, "M") => 1.0,
        () if is(argument, "KM") => 1_000.0,
        () if is(argument, "FT") => 0.3048,
        () if is(argument, "MI") => 1_609.34,
        () => return Err(Reply::error("ERR unsupported unit provided. please use M, KM, FT, MI")),
    })
}

fn geoadd(_: &Row, argv: &[Bytes]) -> ParseResult {
    let mut options = AddOptions::default();
    let mut rest = &argv[2..];
    while let [word, after @ ..] = rest {
        let flag = match () {
            () if is(word, "NX") => &mut options.nx,
            () if is(word, "XX") => &mut options.xx,
            () if is(word, "CH") => &mut options.ch,
            () => break,
        };
        *flag = true;
        rest = after;
    }
    let (places, odd) = rest.as_chunks::<3>();
    if places.is_empty() || !odd.is_empty() || options.nx && options.xx {
        return Err(syntax());
    }
    let score = |place: u64| Score::new(place as f64).expect("a number");
    let member = |[longitude, latitude, member]: &[Bytes; 3]| {
        coordinates(longitude, latitude).map(|(.., place)| (score(place), member.clone()))
    };
    let members = places.iter().map(member).collect::<Result<_, _>>()?;
    write(&argv[1], Write::SortedSet(SortedSetWrite::Add { key: argv[1].clone(), options, members }))
}

fn geopos(_: &Row, argv: &[Bytes]) -> ParseResult {
    let key = argv[1].clone();
    let members = argv[2..].to_vec();
    read(&argv[1], Read::Selection(SelectionRead::Positions { key, members }))
}

fn geohash(_: &Row, argv: &[Bytes]) -> ParseResult {
    let key = argv[1].clone();
    let members = argv[2..].to_vec();
    read(&argv[1], Read::Selection(SelectionRead::Hashes { key, members }))
}

fn geodist(_: &Row, argv: &[Bytes]) -> ParseResult {
    let unit_m = match &argv[4..] {
        [] => 1.0,
        [name] => unit(name)?,
        _ => return Err(syntax()),
    };
    let key = argv[1].clone();
    let first = argv[2].clone();
    let second = argv[3].clone();
    read(&argv[1], Read::Selection(SelectionRead::Distance { key, first, second, unit_m }))
}

/// The options of a geospatial search.
#[derive(Default)]
struct Search {
    center: Option<Center>,
    shape: Option<Shape>,
    unit_m: f64,
    farthest_first: Option<bool>,
    count: u64,
    any: bool,
    with_distance: bool,
    with_coordinates: bool,
    with_hash: bool,
    /// The destination key, and whether the stored scores are distances.
    store: Option<(Bytes, bool)>,
    by_distance: bool,
}

fn length(argument: &[u8], name: &str) -> Result<f64, Reply> {
    let length = number(argument, &format!("need numeric {name}"))?;
    if length < 0.0 {
        let what = if name == "radius" { "radius" } else { "height or width" };
        return Err(Reply::error(format!("ERR {what} cannot be negative")));
    }
    Ok(length)
}

impl Search {
    /// Parses the options of GEOSEARCH (`is_new`) or GEORADIUS.
    fn options(&mut self, command: &str, mut rest: &[Bytes]) -> Result<(), Reply> {
        let is_new = command.starts_with("geosearch");
        while let [word, after @ ..] = rest {
            rest = match after {
                _ if is(word, "WITHDIST") => {
                    self.with_distance = true;
                    after
                }
                _ if is(word, "WITHHASH") => {
                    self.with_hash = true;
                    after
                }
                _ if is(word, "WITHCOORD") => {
                    self.with_coordinates = true;
                    after
                }
                _ if is(word, "ANY") => {
                    self.any = true;
                    after
                }
                _ if is(word, "ASC") || is(word, "DESC") => {
                    self.farthest_first = Some(is(word, "DESC"));
                    after
                }
                [number, after @ ..] if is(word, "COUNT") => {
                    self.count = u64::try_from(integer(number)?)
                        .ok()
                        .filter(|count| *count > 0)
                        .ok_or_else(|| Reply::error("ERR COUNT must be > 0"))?;
                    after
                }
                [member, after @ ..] if is_new && is(word, "FROMMEMBER") && self.center.is_none() => {
                    self.center = Some(Center::Member(member.clone()));
                    after
                }
                [longitude, latitude, after @ ..]
                    if is_new && is(word, "FROMLONLAT") && self.center.is_none() =>
                {
                    let (longitude, latitude, _) = coordinates(longitude, latitude)?;
                    self.center = Some(Center::At { longitude, latitude });
                    after
                }
                [radius, name, after @ ..] if is_new && is(word, "BYRADIUS") && self.shape.is_none() => {
                    let radius = length(radius, "radius")?;
                    self.unit_m = unit(name)?;
                    self.shape = Some(Shape::Radius(radius * self.unit_m));
                    after
                }
                [width, height, name, after @ ..] if is_new && is(word, "BYBOX") && self.shape.is_none() => {
                    let width = length(width, "width")?;
                    let height = length(height, "height")?;
                    self.unit_m = unit(name)?;
                    let width = width * self.unit_m;
                    let height = height * self.unit_m;
                    self.shape = Some(Shape::Box { width, height });
                    after
                }
                _ if is_new && is(word, "STOREDIST") => {
                    self.by_distance = true;
                    after
                }
                [to, after @ ..] if !is_new && (is(word, "STORE") || is(word, "STOREDIST")) => {
                    self.store = Some((to.clone(), is(word, "STOREDIST")));
                    after
                }
                _ => return Err(unknown_option(command, word)),
            };
        }
        if self.any && self.count == 0 {
            return Err(Reply::error("ERR the ANY argument requires COUNT argument"));
        }
        Ok(())
    }

    fn query(self, name: &str) -> Result<Box<GeoQuery>, Reply> {
        let exactly =
            |these: &str| Reply::error(format!("ERR exactly one of {these} can be specified for {name}"));
        let center = self.center.ok_or_else(|| exactly("FROMMEMBER or FROMLONLAT"))?;
        let shape = self.shape.ok_or_else(|| exactly("BYRADIUS and BYBOX"))?;
        Ok(Box::new(GeoQuery {
            center,
            shape,
            unit_m: self.unit_m,
            farthest_first: self.farthest_first,
            count: self.count,
            any: self.any.into(),
            with_distance: self.with_distance,
            with_coordinates: self.with_coordinates,
            with_hash: self.with_hash,
        }))
    }

    fn shows_more(&self) -> bool {
        self.with_distance || self.with_hash || self.with_coordinates
    }
}

fn geosearch(_: &Row, argv: &[Bytes]) -> ParseResult {
    let mut search = Search::default();
    search.options("geosearch", &argv[2..])?;
    if search.by_distance {
        return Err(syntax());
    }
    let query = search.query("geosearch")?;
    read(&argv[1], Read::Selection(SelectionRead::GeoSearch { key: argv[1].clone(), query }))
}

fn store(to: &Bytes, from: &Bytes, query: Box<GeoQuery>, by_distance: bool) -> ParseResult {
    let places = SelectionWrite::GeoSearch { to: to.clone(), from: from.clone(), query, by_distance };
    write_to_keys([to, from].into_iter(), Write::Selection(places))
}

fn geosearchstore(_: &Row, argv: &[Bytes]) -> ParseResult {
    let mut search = Search::default();
    search.options("geosearchstore", &argv[3..])?;
    if search.shows_more() {
        return Err(Reply::error(
            "ERR GEOSEARCHSTORE is not compatible with WITHDIST, WITHHASH and WITHCOORD options",
        ));
    }
    let by_distance = search.by_distance;
    store(&argv[1], &argv[2], search.query("geosearchstore")?, by_distance)
}

fn georadius_of(argv: &[Bytes], center: Center, rest: &[Bytes], may_store: bool) -> ParseResult {
    let radius = length(&rest[0], "radius")?;
    let mut search = Search { center: Some(center), unit_m: unit(&rest[1])?, ..Search::default() };
    search.shape = Some(Shape::Radius(radius * search.unit_m));
    search.options("georadius", &rest[2..])?;
    let shows_more = search.shows_more();
    match search.store.take() {
        Some(_) if !may_store => Err(syntax()),
        Some(_) if shows_more => Err(Reply::error(
            "ERR STORE option in GEORADIUS is not compatible with WITHDIST, WITHHASH and WITHCOORD options",
        )),
        Some((to, by_distance)) => store(&to, &argv[1], search.query("georadius")?, by_distance),
        None => {
            let key = argv[1].clone();
            let query = search.query("georadius")?;
            read(&argv[1], Read::Selection(SelectionRead::GeoSearch { key, query }))
        }
    }
}

fn georadius(row: &Row, argv: &[Bytes]) -> ParseResult {
    let (longitude, latitude, _) = coordinates(&argv[2], &argv[3])?;
    georadius_of(argv, Center::At { longitude, latitude }, &argv[4..], row.is_write())
}

fn georadiusbymember(row: &Row, argv: &[Bytes]) -> ParseResult {
    georadius_of(argv, Center::Member(argv[2].clone()), &argv[3..], row.is_write())
}
