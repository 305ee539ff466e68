//! Tests of the rule language and of the checks. `tests/redis` runs Redis's own ACL units, and the
//! end-to-end tests try every command on every path.

use super::*;
use crate::commands::resolve;
use crate::values::database::Database;
use crate::values::reply::Reply;
use bytes::Bytes;

fn words(line: &str) -> Vec<Bytes> {
    line.split(' ').map(|word| Bytes::from(word.to_owned())).collect()
}

fn user(rules: &str) -> User {
    User::new("ann").with_rules(&words(rules)).expect(rules)
}

fn check_in(database: i64, rules: &str, line: &str) -> Result<(), Denial> {
    let argv = words(line);
    user(rules).rights.check(resolve(&argv).expect(line), &argv, Database::selected(database).unwrap())
}

fn check(rules: &str, line: &str) -> Result<(), Denial> {
    check_in(0, rules, line)
}

fn key(name: &str) -> Result<(), Denial> {
    Err(Denial::Key(name.to_owned()))
}

#[test]
fn rules_are_stored_in_a_form_that_creates_the_same_user() {
    for (rules, stored) in [
        ("", "off resetchannels -@all"),
        ("on nopass allkeys allchannels allcommands +get", "on nopass ~* &* +@all +get"),
        ("%R~a %W~a %r~b &c db=3,1 +@read -GET", "off ~a %R~b resetchannels &c db=1,3 -@all +@read -get"),
        ("+client|id +select|1 +client -select", "off resetchannels -@all +client -select"),
        (
            "level=linearizable;50ms,causal resetdbs",
            "off level=linearizable;50ms,causal resetchannels resetdbs -@all",
        ),
        (
            "( ~a +get ) (+set)",
            "off resetchannels -@all (~a resetchannels -@all +get) (resetchannels -@all +set)",
        ),
        ("+@all -shutdown -memory|doctor", "off resetchannels +@all -shutdown -memory|doctor"),
        ("on >x ~a (+get) reset", "off resetchannels -@all"),
    ] {
        let user = user(rules);
        assert_eq!(user.rules().join(" "), stored);
        assert_eq!(User::stored("ann", &user.rules()), user, "{rules}");
        assert_eq!(file::parse(user.line().as_bytes()).unwrap()["ann"], user, "{rules}");
    }
}

#[test]
fn a_stored_user_of_a_newer_release_gains_no_permission() {
    let stored = |rules: &str| User::stored("ann", &rules.split(' ').map(str::to_owned).collect::<Vec<_>>());
    assert!(stored("on nopass +@all -newcommand").is_open());
    assert_eq!(stored("on nopass +@all newrule"), User::new("ann"));
}

#[test]
fn passwords_are_checked_and_never_shown() {
    let ann = user("on >first >second <first");
    assert!(ann.accepts(b"second") && !ann.accepts(b"first") && !ann.accepts(b""));
    assert!(
        !user("off >a").accepts(b"a")
            && !user("on resetpass").accepts(b"")
            && user("on nopass").accepts(b"x")
    );
    for rule in ["<sesame", "#sesame", "!sesame", "(+get >sesame)", "(>sesame", "<open sesame"] {
        let error = ann.with_rules(&[rule]).expect_err(rule).to_string();
        assert!(!error.contains("sesame") && !redact(rule.as_bytes()).contains("sesame"), "{error}");
    }
    assert_eq!((redact(b"sesame"), redact(b"(+get ~a)")), ("(redacted)".to_owned(), "(+get ~a)".to_owned()));
    assert!(!format!("{ann:?}").contains(&ann.password_hashes().next().unwrap()));
}

#[test]
fn invalid_rules_and_files_are_rejected() {
    for rules in
        ["%~a", "%X~a", "%", "db=16", "db=", "level=strong", "+nope", "+@nope", "+get@causal", "~* ~a"]
    {
        assert!(User::new("ann").with_rules(&words(rules)).is_err(), "{rules}");
    }
    assert!(User::new("ann").with_rules(&vec!["+get"; 10_000]).is_err());
    let line_of =
        |text: &str| file::parse(text.as_bytes()).map(|users| users.len()).map_err(|error| error.line);
    assert_eq!(line_of("# users\r\nuser a on\r\n\r\nuser b\r\n"), Ok(2));
    assert_eq!(line_of("user a\nuser a"), Err(Some(2)));
    assert_eq!(line_of("user a\n\nusr b"), Err(Some(3)));
    assert_eq!(line_of("# none"), Err(None));
}

#[test]
fn with_and_level_suffixes_count_as_their_command() {
    let reader = "+@read ~a";
    assert_eq!(check(reader, "WITH a causal META DO GET a"), Ok(()));
    assert_eq!(check(reader, "GET@causal a"), Ok(()));
    assert_eq!(check(reader, "WITH a causal AFTER do DO MGET a b"), key("b"));
    assert_eq!(check(reader, "WITH a causal DO SET a 1"), Err(Denial::Command("set".to_owned())));
    let relayed = check("+quartet|relay", "QUARTET RELAY 2 QUARTET BACKUP KEEP");
    assert_eq!(relayed, Err(Denial::Command("quartet|backup".to_owned())));
}

#[test]
fn an_argument_that_looks_like_an_option_hides_no_key() {
    let rules = "+@all ~a ~ALPHA ~STREAMS ~5";
    assert_eq!(check(rules, "SORT a STORE secret GET store ALPHA"), key("secret"));
    assert_eq!(check(rules, "SORT a STORE store ALPHA"), key("store"));
    assert_eq!(check(rules, "XREADGROUP COUNT 1 GROUP g streams STREAMS secret >"), key("secret"));
    assert_eq!(check("+@all ~a", "GEORADIUSBYMEMBER a store 5 km"), Ok(()));
    assert_eq!(check("+@all %R~*", "GEORADIUS a 1 1 5 km STORE b"), key("b"));
}

#[test]
fn commands_on_unnamed_keys_need_all_of_them() {
    assert_eq!(check("+@all ~a*", "FLUSHDB"), key("*"));
    assert_eq!(check("+@all %W~*", "FLUSHDB"), Ok(()));
    assert_eq!(check("+@all ~* db=0", "FLUSHALL"), Err(Denial::Database(1)));
    assert_eq!(check("+@all ~a*", "SORT a BY nosort GET #"), Ok(()));
    assert_eq!(check("+@all ~a*", "SORT_RO a GET a*"), Err(Denial::SortOption("GET")));
    assert_eq!(check("+@all ~a:*", "CLIENT TRACKING ON"), Ok(()));
    assert_eq!(check("+@all ~a:*", "CLIENT TRACKING ON BCAST PREFIX a:b"), Ok(()));
    assert_eq!(check("+@all ~a:*", "CLIENT TRACKING ON BCAST PREFIX a"), key("a*"));
    assert_eq!(check("+@all ~a:*", "CLIENT TRACKING ON BCAST"), key("*"));
}

#[test]
fn databases_restrict_keys_and_select_only() {
    let rules = "+@all ~* &* db=1";
    assert_eq!((check_in(1, rules, "GET a"), check(rules, "SELECT 1")), (Ok(()), Ok(())));
    assert_eq!((check(rules, "PING"), check(rules, "SPUBLISH a b")), (Ok(()), Ok(())));
    for line in
        ["GET a", "KEYS *", "DBSIZE", "WATCH a", "EVAL x 1 a", "SELECT 0", "CLUSTER GETKEYSINSLOT 1 1"]
    {
        assert_eq!(check(rules, line), Err(Denial::Database(0)), "{line}");
    }
    let argv = words("SET a 1");
    assert!(user("+@all ~*").rights.check(resolve(&argv).unwrap(), &argv, Database::SCRIPTS).is_err());
}

#[test]
fn listings_and_notifications_name_only_readable_keys() {
    let rights = user("%R~a* %W~b*").rights;
    let bulks = |line: &str| words(line).into_iter().map(Reply::Bulk).collect::<Vec<_>>();
    let hidden = |line: &str, mut reply: Reply| {
        rights.hide_keys(resolve(&words(line)).unwrap(), Database::MAIN, &mut reply);
        reply
    };
    let page = |keys: &str| Reply::Array(vec![Reply::bulk("7"), Reply::Array(bulks(keys))]);
    assert_eq!(hidden("KEYS *", Reply::Array(bulks("a1 b1 c1"))), Reply::Array(bulks("a1")));
    assert_eq!(hidden("SCAN 0", page("b1 a1")), page("a1"));
    assert_eq!(hidden("RANDOMKEY", Reply::bulk("b1")), Reply::Nil);
    for (message, is_received) in [
        ("message __keyspace@0__:a1 set", true),
        ("message __keyspace@0__:b1 set", false),
        ("pmessage * __keyevent@3__:set a1", true),
        ("pmessage * __keyevent@3__:set b1", false),
        ("message news b1", true),
    ] {
        assert_eq!(rights.may_receive(&Reply::Push(bulks(message))), is_received, "{message}");
    }
}

#[test]
fn a_script_error_yields_its_denial() {
    for denial in [Denial::Command("incr".to_owned()), Denial::Key("k".to_owned()), Denial::Database(3)] {
        let Reply::Error(text) = denial.script_reply("ann") else { panic!("not an error") };
        assert_eq!(Denial::in_script_error(&format!("{text} script: on @user_script:1.")), Some(denial));
    }
}

#[test]
fn request_ids_of_different_users_never_collide() {
    let scoped = |user: &str, client: &str| {
        let mut id = ClientRequestId::new(client, 1);
        scope_request_id(user, &mut id);
        id.client
    };
    assert_eq!(*scoped(DEFAULT_USER, "c"), *b"c");
    assert_ne!(scoped("a", "bc"), scoped("ab", "c"));
    assert!(scoped("a", "c").len() > MAX_CLIENT_NAME_BYTES);
}

#[test]
fn files_of_other_servers_and_editors_are_read_or_their_fault_is_named() {
    let users =
        file::parse(b"# users\ruser a on +@all -@array -@json +commandlog|get\ruser b off\r").unwrap();
    assert_eq!(users.keys().collect::<Vec<_>>(), ["a", "b"]);
    assert!(file::parse(b"user a on # the shop").unwrap_err().why.contains("comment"));
}
