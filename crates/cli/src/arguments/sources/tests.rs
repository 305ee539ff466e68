//! Configuration files and variables, from their bytes to the parsed options of `start`.

use super::*;
use crate::arguments::{Command, Start};
use clap::Parser;

fn started(file: &[u8], words: &[&str], environment: &[(&str, &str)]) -> Result<Start, String> {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("quartet.conf");
    std::fs::write(&path, file).expect("written");
    let config = format!("--config={}", path.display());
    let args = ["quartet", "start", &config].into_iter().chain(words.iter().copied());
    let variable = |name: &str| {
        environment.iter().find(|(known, _)| *known == name).map(|(_, value)| OsString::from(value))
    };
    let command_line = all(args.map(OsString::from).collect(), variable)?;
    let parsed = Arguments::try_parse_from(command_line.words).expect("every added value was checked");
    let Command::Start(start) = parsed.command else { panic!("another command") };
    Ok(Start { sources: command_line.sources, ..start })
}

fn read(file: &str) -> Result<Start, String> {
    started(file.as_bytes(), &[], &[("HOME", "/home/ann"), ("QUARTET_DATA", "default")])
}

#[test]
fn the_command_line_overrides_the_file_and_the_file_overrides_the_environment() {
    let file = b"# a node\nreplicas = 5\nshards=many\n\njoin = a:1,b:2\nallow-faults = false\n";
    let environment = [
        ("QUARTET_SHARDS", "1"),
        ("QUARTET_REPLICAS", "1"),
        ("QUARTET_ZONE", "cellar"),
        ("QUARTET_JOIN", "c:3"),
        ("QUARTET_ALLOW_FAULTS", "true"),
        ("QUARTET_WAIT_IF_LEFT", "True"),
    ];
    let start = started(file, &["--data", "d", "--shards", "9"], &environment).expect("valid");
    assert_eq!((start.replicas, start.shards, start.zone.as_deref()), (Some(5), Some(9), Some("cellar")));
    assert!(start.join == ["a:1", "b:2"] && !start.allow_faults && start.wait_if_left);
}

#[test]
fn comments_and_quotes_are_not_part_of_a_path() {
    for (written, expected) in [
        ("d   # the fast disk", "d"),
        ("d\t#fast", "d"),
        ("\"d\"", "d"),
        ("'d' # it's fast", "d"),
        ("\"disk #2\" # fast", "disk #2"),
        ("\"\"\"\nd\"\"\"", "d"),
        ("~/d", "/home/ann/d"),
        ("\"~\"", "/home/ann"),
        ("'$d'", "$d"),
        // Earlier releases read these correctly.
        ("my data/ann's", "my data/ann's"),
        ("/srv/c#/a=b;c~", "/srv/c#/a=b;c~"),
        ("//srv/d", "//srv/d"),
        ("a\\new", "a\\new"),
        ("1_0", "1_0"),
        ("[d]", "[d]"),
    ] {
        assert_eq!(read(&format!("data = {written}")).expect(written).data, Path::new(expected));
    }
}

#[test]
fn every_encoding_line_ending_and_syntax_gives_the_same_options() {
    let plain = "# Köln\nrequirepass-file = pw\njoin = a:1, [::1]:2,\nshards = 2 # few\nzone = rack1 # top\n\
                 allow-faults = False\nmemory-limit = 2Gi\nlevel-port = causal=7011\nlevel-port = eventual=7012\n";
    let toml = "requirepass_file = 'pw'\njoin = [ # peers [all]\n  \"a:1\",\n  \"[::1]:2\",\n]\n\"shards\" = 2#few\n\
                zone = \"rack1\"\nallow_faults = false\nmemory-limit = 2_147_483_648\n\
                level-port = [\"causal=7011\", \"eventual=7012\"]\n";
    let mut files: Vec<Vec<u8>> = vec![plain.chars().map(|letter| letter as u8).collect()]; // Latin-1
    for text in [plain, toml] {
        let marked = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        files.push(marked.encode_utf16().flat_map(u16::to_le_bytes).collect());
        files.push(format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_be_bytes).collect());
        let cr = text.replace('\n', "\r");
        files.extend([text.to_owned(), marked, format!("{cr}\n"), cr].map(String::into_bytes));
    }
    for file in files {
        let start = started(&file, &["--data=d"], &[]).expect("valid");
        assert_eq!(start.requirepass_file.as_deref(), Some(Path::new("pw")));
        assert_eq!(start.join, ["a:1", "[::1]:2"]);
        assert_eq!((start.shards, start.zone.as_deref()), (Some(2), Some("rack1")));
        assert!(!start.allow_faults);
        assert_eq!(start.memory_limit, Some(server::config::MemoryLimit::Bytes(2 << 30)));
        assert_eq!(start.level_port.iter().map(|(_, port)| *port).collect::<Vec<_>>(), [7011, 7012]);
    }
    assert_eq!(read("join = [::1]:1 [::2]:2").expect("valid").join, ["[::1]:1", "[::2]:2"]);
    assert!(read("http-level = linearizable;50ms, causal # a ladder").is_ok());
}

#[test]
fn an_invalid_or_ambiguous_line_is_an_error_with_file_and_line() {
    for (line, reason) in [
        ("sharts = 3", "no option --sharts"),
        ("shards 3", "name = value"),
        ("shards = many", "invalid value 'many' for shards"),
        ("shards = 2 ; few", "invalid value"),
        ("shards = [\"2\"]", "one value"),
        ("replicas = 3", "already set in"),
        ("allow-faults = maybe", "true or false"),
        ("[quartet]", "sections"),
        ("#\0 \0a\0", "UTF-16"),
        ("join = a:1, b", "has no port"),
        ("join =", "at least one address"),
        ("join = [\"a:1\", 2]", "must be a string"),
        ("join = [\"a:1\"\nshards = 2", "invalid array"),
        ("data = # later", "needs a value"),
        ("data = \"d", "invalid quoted string"),
        ("data = \"d\" e", "invalid quoted string"),
        ("data = \"a\\new\"", "control character"),
        ("data = d\"", "ambiguous"),
        ("data = “d”", "ambiguous"),
        ("data = d ; fast", "ambiguous"),
        ("data = d // fast", "ambiguous"),
        ("zone = rack #1", "ambiguous"),
        ("data = $HOME/d", "not expanded"),
        ("data = ~bob/d", "not expanded"),
    ] {
        let error = read(&format!("replicas = 1\n{line}")).expect_err(line);
        assert!(error.contains("quartet.conf line 2: ") && error.contains(reason), "{line}: {error}");
    }
    assert!(
        started(b"\ndata = K\xf6ln", &[], &[]).expect_err("Latin-1").contains("line 2: the value is not")
    );
    let unmarked: Vec<u8> = "data = d".encode_utf16().flat_map(u16::to_be_bytes).collect();
    let error = started(&unmarked, &[], &[]).expect_err("no byte order mark");
    assert!(error.contains("line 1: ") && error.contains("UTF-16"), "{error}");
    assert!(started(b"data = ~/d", &[], &[]).expect_err("no home").contains("HOME"));
    assert!(!read("join = redis://ann:se,same@h:1").expect_err("a URL").contains("ann:se"));
    let sources = read("\nshards = 0").expect("a number").sources;
    assert!(sources.locate("--shards 0: choose 1 to 9").contains("quartet.conf line 2: --shards 0"));
    assert_eq!(sources.locate("--replicas 0: choose 1 to 7"), "--replicas 0: choose 1 to 7");
}

#[test]
fn data_at_a_path_that_was_misread_earlier_stops_the_start() {
    let dir = tempfile::tempdir().expect("a directory");
    let data = format!("{}/d", dir.path().display());
    for rest in ["   # the fast disk", "\rshards = 2"] {
        let file = format!("data = {data}{rest}");
        let legacy = format!("{data}{rest}");
        std::fs::create_dir(&legacy).expect("created");
        assert!(read(&file).is_ok(), "an empty directory has no data");
        std::fs::write(Path::new(&legacy).join("identity"), "").expect("written");
        let error = read(&file).expect_err("it has data");
        assert!(error.contains(&format!("`{data}`")) && error.contains(&format!("`{legacy}`")), "{error}");
    }
    let legacy = format!("{data}   # the fast disk");
    assert_eq!(
        read(&format!("data = '{legacy}'")).expect("the fix that the error suggests").data,
        Path::new(&legacy)
    );
}

#[test]
fn a_service_link_is_ignored_and_another_invalid_variable_is_named() {
    let with = |value| started(b"data = d", &[], &[("QUARTET_HTTP_PORT", value)]);
    let start = with("tcp://10.96.0.7:80").expect("ignored");
    assert!(start.http_port == 7101 && start.sources.warnings[0].contains("QUARTET_HTTP_PORT"));
    assert!(with("http").expect_err("no port").starts_with("QUARTET_HTTP_PORT: invalid value 'http'"));
}
