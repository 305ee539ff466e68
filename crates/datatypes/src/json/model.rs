//! Compares random commands with a model that shares no code with them: its documents are trees of
//! `serde_json`, and `serde_json_path` evaluates its paths.

use super::tests::Store;
use proto::values::reply::Reply;
use seeded::Random;
use serde_json::{Map, Value, json};
use serde_json_path::JsonPath;
use std::mem::discriminant;

const SEEDS: u64 = 400;
const COMMANDS: usize = 40;

/// Few names, so that paths match often. Some have the characters that delimit values.
const NAMES: [&str; 5] = ["a", "b", "c", "d\"]", "é,\n"];

fn pick<T: Clone>(random: &mut Random, all: &[T]) -> T {
    all[random.index(all.len())].clone()
}

fn small(random: &mut Random) -> i64 {
    random.below(9) as i64 - 4
}

fn scalar(random: &mut Random) -> Value {
    match random.below(6) {
        0 => pick(random, &[json!(null), json!(true), json!(false)]),
        1 | 2 => json!(pick(random, &["", "a", "b", "}\\\"", "é\u{1}"])),
        3 => json!(small(random) as f64 / 2.0),
        _ => json!(small(random)),
    }
}

fn value(random: &mut Random, depth: u64) -> Value {
    let count = random.below(5);
    match random.below(if depth == 0 { 1 } else { 5 }) {
        0 => scalar(random),
        1 | 2 => (0..count).map(|_| value(random, depth - 1)).collect(),
        _ => (0..count).map(|_| (pick(random, &NAMES), value(random, depth - 1))).collect(),
    }
}

fn condition(random: &mut Random) -> String {
    // The library finds nothing at a negative index within a comparison.
    let operand = |random: &mut Random| pick(random, &["@", "@.a", "@.b", "@[0]", "@.a[1]", "$.a", "$[1]"]);
    let comparison = pick(random, &["<", "<=", ">", ">="]);
    match random.below(8) {
        0 => format!("({}) && ({})", condition(random), condition(random)),
        1 => format!("{} || {}", condition(random), condition(random)),
        2 => format!("!({})", condition(random)),
        3 => operand(random).to_owned(),
        // The library departs from the RFC when it orders missing values, or those without an
        // order.
        4 => format!("{} {} {}", operand(random), pick(random, &["==", "!="]), operand(random)),
        5 => format!("{} {} {}", operand(random), pick(random, &["==", "!="]), scalar(random)),
        _ => format!("{} {comparison} {}", operand(random), pick(random, &["0", "-1.5", "2", "'a'"])),
    }
}

fn selector(random: &mut Random) -> String {
    let bound =
        |random: &mut Random| if random.one_in(3) { String::new() } else { small(random).to_string() };
    match random.below(9) {
        0..4 => json!(pick(random, &NAMES)).to_string(),
        4 => small(random).to_string(),
        5 | 6 => "*".to_owned(),
        7 => format!("{}:{}:{}", bound(random), bound(random), bound(random)),
        _ => format!("?{}", condition(random)),
    }
}

fn path(random: &mut Random) -> String {
    let count = 1 + random.below(2);
    let segment = |_| {
        let selectors: Vec<String> = (0..1 + u64::from(random.one_in(5))).map(|_| selector(random)).collect();
        format!("{}[{}]", if random.one_in(3) { ".." } else { "" }, selectors.join(","))
    };
    "$".to_owned() + &(0..count).map(segment).collect::<String>()
}

struct Model(Value);

impl Model {
    /// The matches, as JSON pointers.
    fn matches(&self, path: &str) -> Vec<String> {
        let path = JsonPath::parse(path).unwrap_or_else(|error| panic!("{path}: {error}"));
        path.query_located(&self.0).locations().map(|place| place.to_json_pointer()).collect()
    }

    /// The distinct matches, each before its parent and before the earlier elements of its array,
    /// so that changing one moves none of the remaining ones.
    fn bottom_up(mut places: Vec<String>) -> Vec<String> {
        let steps = |place: &String| place.split('/').map(|it| (it.len(), it.to_owned())).collect::<Vec<_>>();
        places.sort_by_key(steps);
        places.dedup();
        places.reverse();
        places
    }

    fn outermost(places: Vec<String>) -> Vec<String> {
        let is_inside = |place: &String| places.iter().any(|outer| place.starts_with(&format!("{outer}/")));
        Model::bottom_up(places.iter().filter(|place| !is_inside(place)).cloned().collect())
    }

    fn at(&mut self, place: &str) -> &mut Value {
        self.0.pointer_mut(place).expect("a match exists")
    }

    /// Changes each match once, and returns what `change` returns for each match before any change.
    fn change(&mut self, path: &str, change: impl Fn(&mut Value) -> Option<Value>) -> Value {
        let places = self.matches(path);
        let results = places.iter().map(|place| change(&mut self.at(place).clone())).collect();
        for place in &Model::bottom_up(places) {
            change(self.at(place));
        }
        results
    }

    fn delete(&mut self, path: &str) -> Value {
        let places = Model::outermost(self.matches(path));
        for (parent, child) in places.iter().filter_map(|place| place.rsplit_once('/')) {
            match self.at(parent) {
                Value::Array(elements) => drop(elements.remove(child.parse().unwrap())),
                object => drop(object.as_object_mut().unwrap().remove(child)),
            }
        }
        json!(places.len())
    }

    fn clear(&mut self, path: &str) -> Value {
        let cleared = |value: &Value| {
            let has_its_type = |empty: &Value| discriminant(empty) == discriminant(value);
            let empty = [json!([]), json!({}), json!(0)].into_iter().find(has_its_type);
            empty.filter(|empty| empty != value && value.as_f64() != Some(0.0))
        };
        let mut places = self.matches(path);
        places.retain(|place| cleared(self.at(place)).is_some());
        let places = Model::outermost(places);
        for place in &places {
            *self.at(place) = cleared(self.at(place)).unwrap();
        }
        json!(places.len())
    }

    /// SET or MERGE of a member of each match of `parents`.
    fn store(&mut self, parents: &str, name: &str, store: impl Fn(&mut Value)) -> Value {
        let places = Model::outermost(self.matches(&format!("{parents}[{}]", json!(name))));
        for place in &places {
            store(self.at(place));
        }
        let add = |parent: &mut Value| {
            store(parent.as_object_mut()?.entry(name).or_insert(Value::Null));
            Some(json!(1))
        };
        let is_stored =
            !places.is_empty() || self.change(parents, add).as_array().unwrap().contains(&json!(1));
        json!(is_stored.then_some("OK"))
    }
}

fn merge(target: &mut Value, patch: &Value) {
    let Value::Object(changes) = patch else { return target.clone_from(patch) };
    let mut members: Map<String, Value> = target.as_object().cloned().unwrap_or_default();
    for (name, change) in changes {
        match change {
            Value::Null => drop(members.remove(name)),
            _ => merge(members.entry(name).or_insert(Value::Null), change),
        }
    }
    *target = members.into();
}

fn clamped(index: i64, len: usize) -> usize {
    (if index < 0 { index + len as i64 } else { index }).clamp(0, len.max(1) as i64 - 1) as usize
}

/// Runs a random command on the model. Returns its name, its arguments after the key, and the
/// reply.
fn random_command(model: &mut Model, random: &mut Random) -> (&'static str, Vec<String>, Value) {
    let path = path(random);
    let new = value(random, 2);
    let index = small(random);
    let other = small(random);
    let (name, member) = (pick(random, &NAMES), |name: &str| format!("{path}[{}]", json!(name)));
    let with = |more: &[Value]| [path.clone()].into_iter().chain(more.iter().map(Value::to_string)).collect();
    let mut each = |change: &dyn Fn(&mut Value) -> Option<Value>| model.change(&path, change);
    match random.below(16) {
        0 => ("GET", with(&[]), each(&|it| Some(it.clone()))),
        1 => ("STRLEN", with(&[]), each(&|it| Some(it.as_str()?.len().into()))),
        2 => ("OBJLEN", with(&[]), each(&|it| Some(it.as_object()?.len().into()))),
        3 => {
            let wanted = scalar(random);
            let find = |it: &mut Value| {
                Some(it.as_array()?.iter().position(|it| *it == wanted).map_or(json!(-1), Value::from))
            };
            ("ARRINDEX", with(std::slice::from_ref(&wanted)), each(&find))
        }
        4 => {
            let toggle = |it: &mut Value| {
                *it = json!(!it.as_bool()?);
                Some(json!(u8::from(*it == true)))
            };
            ("TOGGLE", with(&[]), each(&toggle))
        }
        5 => {
            let add = |it: &mut Value| {
                *it = it.as_i64().map_or(json!(it.as_f64()? + index as f64), |own| json!(own + index));
                Some(it.clone())
            };
            ("NUMINCRBY", with(&[json!(index)]), each(&add))
        }
        6 => {
            let append = |it: &mut Value| {
                *it = json!(it.as_str()?.to_owned() + name);
                Some(it.as_str()?.len().into())
            };
            ("STRAPPEND", with(&[json!(name)]), each(&append))
        }
        kind @ (7 | 8) => {
            let insert = |it: &mut Value| {
                let array = it.as_array_mut()?;
                let values = [new.clone(), json!(other)];
                let at = if kind == 7 { array.len() } else { 0 };
                array.splice(at..at, values);
                Some(array.len().into())
            };
            let arguments = [json!(0), new.clone(), json!(other)];
            let (command, arguments) =
                if kind == 7 { ("ARRAPPEND", &arguments[1..]) } else { ("ARRINSERT", &arguments[..]) };
            (command, with(arguments), each(&insert))
        }
        9 => {
            let pop = |it: &mut Value| {
                let array = it.as_array_mut().filter(|array| !array.is_empty())?;
                Some(array.remove(clamped(index, array.len())))
            };
            ("ARRPOP", with(&[json!(index)]), each(&pop))
        }
        10 => {
            let trim = |it: &mut Value| {
                let array = it.as_array_mut()?;
                let first = if index < 0 { clamped(index, array.len()) } else { index as usize };
                *array = array.get(first..=clamped(other, array.len())).unwrap_or_default().to_vec();
                Some(array.len().into())
            };
            ("ARRTRIM", with(&[json!(index), json!(other)]), each(&trim))
        }
        11 => ("DEL", with(&[]), model.delete(&path)),
        12 => ("CLEAR", with(&[]), model.clear(&path)),
        13 => ("MERGE", vec![member(name), new.to_string()], model.store(&path, name, |it| merge(it, &new))),
        _ => ("SET", vec![member(name), new.to_string()], model.store(&path, name, |it| it.clone_from(&new))),
    }
}

/// A reply as JSON. Its bulk strings are JSON text.
fn decoded(reply: Reply) -> Value {
    match reply {
        Reply::Nil => Value::Null,
        Reply::Int(number) => number.into(),
        Reply::Simple(status) => status.into(),
        Reply::Bulk(text) => serde_json::from_slice(&text).unwrap(),
        Reply::Array(all) => all.into_iter().map(decoded).collect(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn random_commands_agree_with_the_model() {
    let mut changes = 0;
    for seed in 0..SEEDS {
        let mut random = Random::new(seed);
        let mut store = Store::new();
        let mut model = Model(Value::Null);
        for _ in 0..COMMANDS {
            if model.0.to_string().len() < 40 {
                model.0 = value(&mut random, 4);
            }
            // The model sorts members, and the order of matches follows theirs.
            let before = model.0.to_string();
            store.call(&["JSON.SET", "k", "$", &serde_json::to_string_pretty(&model.0).unwrap()]);
            assert_eq!(store.call(&["JSON.GET", "k"]), Reply::bulk(before.clone()));

            let (name, arguments, expected) = random_command(&mut model, &mut random);
            let line = [vec![format!("JSON.{name}"), "k".to_owned()], arguments].concat();
            let reply = store.call(&line.iter().map(String::as_str).collect::<Vec<_>>());
            assert_eq!(decoded(reply), expected, "seed {seed}: {line:?} on {before}");
            let Reply::Bulk(after) = store.call(&["JSON.GET", "k"]) else { panic!("seed {seed}: {line:?}") };
            assert_eq!(decoded(Reply::Bulk(after.clone())), model.0, "seed {seed}: {line:?} on {before}");
            assert_eq!(
                proto::values::json::normalize(&after),
                Ok(after.clone()),
                "seed {seed}: {line:?} on {before}"
            );
            changes += usize::from(after != before);
        }
    }
    assert!(changes > SEEDS as usize * COMMANDS / 8, "only {changes} commands have changed their document");
}
