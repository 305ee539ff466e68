//! The routes that the dashboard uses. `tests/dashboard` drives the page itself.

use crate::support::harness::TestCluster;
use crate::support::manual::ManualCluster;
use crate::support::socket::{Socket, until};
use crate::support::{split, web};
use proto::values::reply::Reply;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// All keys of a listing, and the number of its pages.
fn list(http: &str, query: &str, headers: &[(&str, &str)]) -> (BTreeSet<String>, usize) {
    let mut keys = BTreeSet::new();
    let mut cursor = "0".to_owned();
    for pages in 1.. {
        let page = web::request(http, "GET", &format!("/kvs/?{query}&cursor={cursor}"), headers, b"").json();
        for entry in page["keys"].as_array().unwrap_or_else(|| panic!("{page}")) {
            assert!(keys.insert(entry["key"]["text"].as_str().expect("a key").to_owned()));
        }
        match page["cursor"].as_str() {
            Some(next) => cursor = next.to_owned(),
            None => return (keys, pages),
        }
    }
    unreachable!("the range has no end")
}

fn play(http: &str, node: u64, level: &str, command: &[&str], session: &Value) -> Value {
    let body = json!({ "node": node, "level": level, "command": command, "session": session });
    web::request(http, "POST", "/admin/playground", &[], body.to_string().as_bytes()).json()
}

#[test]
#[ignore = "ci: starts processes"]
fn keys_are_listed_by_prefix_in_pages() {
    let cluster = TestCluster::start(1);
    let mut redis = Socket::connect(&cluster.node(1).resp);
    let http = &cluster.node(1).http;
    let pairs: String = (0..3_000).map(|number| format!(" user:{number} v")).collect();
    redis.ok(&format!("MSET{pairs} a*b 1 axb 2 cart:{{ann}}:1 3 cart:{{ann}}:2 4"));
    let (users, pages) = list(http, "prefix=user:&limit=500", &[]);
    assert!(users.len() == 3_000 && (5..=7).contains(&pages), "{} in {pages}", users.len());
    assert_eq!(list(http, "prefix=a*", &[]).0, ["a*b".to_owned()].into());
    // A hash tag limits the search to its slot.
    assert_eq!(
        list(http, "prefix=cart:%7Bann%7D&limit=3", &[]),
        (["1", "2"].map(|n| format!("cart:{{ann}}:{n}")).into(), 1)
    );
    assert!(format!("{:?}", redis.call("KEYS cart:{ann}:*")).contains("cart:{ann}:2"));
    assert_eq!(web::get(http, "/kvs/?prefix=axb&values=true").json()["keys"][0]["value"]["text"], "2");
    redis.ok("ACL SETUSER ann on >sesame ~user:29* db=0 +@read");
    let login = web::basic("ann:sesame");
    assert_eq!(list(http, "prefix=", &[("Authorization", &login)]).0.len(), 111);
    assert_eq!(
        web::request(http, "GET", "/kvs/?prefix=&db=3", &[("Authorization", &login)], b"").status,
        403
    );
    redis.ok("SELECT 3");
    redis.ok("SET other v");
    assert_eq!(list(http, "prefix=&db=3", &[]).0, ["other".to_owned()].into());
    for query in ["limit=0", "limit=x", "db=16", "cursor=-1", "values=2", "key=k", "prefix=b", "colour=red"] {
        assert_eq!(web::get(http, &format!("/kvs/?prefix=a&{query}")).status, 400, "{query}");
    }
    assert_eq!(web::request(http, "DELETE", "/kvs/?prefix=a&key=axb", &[], b"").status, 400);
}

#[test]
#[ignore = "ci: starts processes"]
fn a_listing_selects_by_pattern_and_type_and_counts_by_delimiter() {
    let cluster = TestCluster::start(1);
    let mut redis = Socket::connect(&cluster.node(1).resp);
    let http = &cluster.node(1).http;
    let pairs: String = (0..3_000).map(|number| format!(" user:{number} v")).collect();
    redis.ok(&format!("MSET{pairs} user:7:name Ada user: v top v"));
    redis.call("HSET cart:7 tea 1");
    let keys = |query| list(http, query, &[]).0.into_iter().collect::<Vec<_>>();
    assert_eq!(keys("prefix=&match=*:7"), ["cart:7", "user:7"]);
    assert_eq!(keys("prefix=user:&match=*:7"), ["user:7"]);
    assert_eq!(keys("prefix=&type=hash"), ["cart:7"]);
    assert_eq!(keys("prefix=user:&delimiter=:").len(), 3_001);
    let counts = |query: &str, headers: &[(&str, &str)]| {
        let page = web::request(http, "GET", &format!("/kvs/?{query}"), headers, b"").json();
        assert!(page["cursor"].is_null() && page["examined"].as_u64() > Some(3_000), "{page}");
        let count = |entry: &Value| json!([entry["prefix"]["text"], entry["keys"]]);
        page["prefixes"].as_array().expect("prefixes").iter().map(count).collect::<Value>()
    };
    assert_eq!(counts("prefix=&delimiter=:", &[]), json!([["cart:", 1], ["user:", 3_002]]));
    assert_eq!(counts("prefix=user:&delimiter=:&match=*e", &[]), json!([["user:7:", 1]]));
    assert_eq!(counts("prefix=&delimiter=:n&match=*e", &[]), json!([["user:7:n", 1]]));
    redis.ok("ACL SETUSER ann on >sesame ~user:29* +@read");
    let login = web::basic("ann:sesame");
    assert_eq!(counts("prefix=&delimiter=:", &[("Authorization", &login)]), json!([["user:", 111]]));
    for query in ["delimiter=".to_owned(), format!("match={}", "x".repeat(1_025))] {
        assert_eq!(web::get(http, &format!("/kvs/?prefix=&{query}")).json()["code"], "bad_parameter");
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn a_dry_run_reports_denials_without_running_or_recording_anything() {
    let cluster = TestCluster::start(1);
    let mut redis = Socket::connect(&cluster.node(1).resp);
    redis.ok("ACL SETUSER ann on >sesame ~cart:* db=0 +set");
    let errors = |path| {
        let headers = [("Authorization", &*web::basic("ann:sesame")), ("Content-Type", "application/json")];
        let body = br#"[["SET","cart:1","v"],["SET","other","v"],["DEL","cart:1"],["SET"]]"#;
        let results = web::request(&cluster.node(1).http, "POST", path, &headers, body).json();
        let code = |result: &Value| json!(result["error"].as_str().and_then(|error| error.split(' ').next()));
        results.as_array().expect("results").iter().map(code).collect::<Value>()
    };
    assert_eq!(errors("/redis/dry-run"), json!([null, "NOPERM", "NOPERM", "ERR"]));
    assert_eq!(errors("/redis/db/1/dry-run"), json!(["NOPERM", "NOPERM", "NOPERM", "ERR"]));
    assert_eq!(redis.call("DBSIZE"), Reply::Int(0));
    assert_eq!(redis.call("ACL LOG"), Reply::Array(Vec::new()));
}

#[test]
#[ignore = "ci: starts processes"]
fn a_listing_has_only_the_details_that_the_user_may_read() {
    let cluster = TestCluster::start(1);
    let mut redis = Socket::connect(&cluster.node(1).resp);
    let http = &cluster.node(1).http;
    redis.ok("SET cart:1 book EX 100");
    redis.ok("ACL SETUSER ann on >sesame ~cart:* db=0 +scan +type (~other:* +@all)");
    let key = &web::get(http, "/kvs/?prefix=&details=true").json()["keys"][0];
    assert!(key["type"] == "string" && key["memory_bytes"].as_u64() > Some(4), "{key}");
    assert!(key["ttl_ms"].as_u64().is_some_and(|ms| ms <= 100_000), "{key}");
    let get =
        |path| web::request(http, "GET", path, &[("Authorization", &web::basic("ann:sesame"))], b"").json();
    assert_eq!(
        get("/kvs/?prefix=cart:&details=true"),
        json!({ "keys": [{ "key": { "text": "cart:1" }, "type": "string" }], "examined": 100, "cursor": null })
    );
    assert_eq!(
        get("/kvs/?prefix=absent"),
        json!({ "keys": [], "examined": 100, "cursor": null, "restricted": true })
    );
    assert_eq!(redis.call("ACL LOG"), Reply::Array(Vec::new()));
}

#[test]
#[ignore = "ci: starts processes"]
fn every_user_learns_its_own_permissions_and_the_name_of_the_cluster() {
    let cluster = TestCluster::start(1);
    let mut redis = Socket::connect(&cluster.node(1).resp);
    let http = &cluster.node(1).http;
    let anonymous = web::get(http, "/whoami").json();
    assert!(anonymous["login"] == "none" && anonymous["cluster_name"].is_null(), "{anonymous}");
    for name in ["x".repeat(65).as_str(), "\"a\\nb\"", "\"\\xff\""] {
        assert!(redis.call(&format!("CONFIG SET cluster-name {name}")).is_error(), "{name}");
    }
    redis.ok("CONFIG SET cluster-name shop");
    assert!(web::get(http, "/admin/settings").json()["eviction"].get("cluster-name").is_none());
    redis.ok("ACL SETUSER ann on >sesame db=3 +scan +quartet|status");
    let get = |path, login| web::request(http, "GET", path, &[("Authorization", &web::basic(login))], b"");
    assert_eq!(
        get("/whoami", "ann:sesame").json(),
        json!({
            "user": "ann", "login": "password", "cluster": anonymous["cluster"], "cluster_name": "shop",
            "node": 1, "reports": ["/admin/nodes", "/admin/status"], "databases": [3],
            "has_writable_keys": false,
        })
    );
    assert_eq!(anonymous["has_writable_keys"], true);
    assert_eq!(web::get(http, "/whoami?login=true").status, 401);
    assert_eq!(get("/whoami?login=true", "ann:sesame").json()["user"], "ann");
    let process = &get("/admin/nodes", "ann:sesame").json()["nodes"][0]["process"];
    assert!(process["clients"].as_u64() >= Some(2) && process["backup_age_s"].is_null(), "{process}");
    // The login that a logout leaves in a browser is the same as none.
    redis.ok("ACL SETUSER default >root");
    assert_eq!(["/dashboard/logout", "/whoami"].map(|path| get(path, "logged out:-").status), [204, 401]);
    assert_eq!(get("/dashboard/logout", "ann:sesame").status, 401);
    assert_eq!(redis.call("ACL LOG"), Reply::Array(Vec::new()));
}

#[test]
#[ignore = "ci: starts processes"]
fn every_type_is_shown_as_each_replica_holds_it() {
    let cluster = TestCluster::with_flags(3, &["--shards", "2"]);
    let mut redis = Socket::connect(&cluster.node(1).resp);
    let http = &cluster.node(2).http;
    redis.ok("SELECT 2");
    let long: String = (0..150).map(|number| format!(" {number}")).collect();
    for (command, kind, length, first, shown) in [
        ("SET string <b>".to_owned(), "string", 3, json!([{ "text": "<b>" }]), 1),
        (format!("RPUSH list{long}"), "list", 150, json!([{ "text": "0" }]), 100),
        ("SADD set \"\\xff\"".to_owned(), "set", 1, json!([{ "text": "�", "base64": "/w==" }]), 1),
        ("HSET hash f v".to_owned(), "hash", 1, json!([{ "text": "f" }, { "text": "v" }]), 1),
        ("ZADD zset 1.5 m".to_owned(), "zset", 1, json!([{ "text": "m" }, { "text": "1.5" }]), 1),
        (
            "XADD stream 1-1 f v".to_owned(),
            "stream",
            1,
            json!([{ "text": "1-1" }, { "text": "f" }, { "text": "v" }]),
            1,
        ),
    ] {
        assert!(!redis.call(&command).is_error());
        let replicas = || web::get(http, &format!("/admin/replicas/{kind}?db=2")).json()["replicas"].clone();
        until("all replicas have it", || (0..3).all(|at| replicas()[at]["committed"]["type"] == kind));
        let value = &replicas()[2]["visible"];
        assert_eq!((&value["length"], &value["items"][0]), (&json!(length), &first), "{value}");
        assert_eq!(value["items"].as_array().map(Vec::len), Some(shown));
    }
    assert!(web::get(http, "/admin/replicas/?key=string").json()["replicas"][0]["committed"].is_null());
}

#[test]
#[ignore = "ci: starts processes"]
fn the_playground_reaches_both_sides_of_a_partition() {
    let mut cluster = TestCluster::with_flags(3, &["--shards", "2"]);
    let http = cluster.node(1).http.clone();
    let none = Value::Null;
    split::isolate(&mut cluster, 3);
    assert!(
        play(&http, 3, "linearizable", &["GET", "k"], &none)["error"]
            .as_str()
            .is_some_and(|why| why.starts_with("NOQUORUM"))
    );
    let lone = play(&http, 3, "causal", &["SET", "k", "minority"], &none);
    assert_eq!(
        (&lone["reply"], &lone["level"], &lone["tentative"]),
        (&json!("OK"), &json!("causal"), &json!(true))
    );
    assert!(
        play(&http, 1, "causal", &["GET", "k"], &lone["session"])["error"]
            .as_str()
            .is_some_and(|why| why.starts_with("BEHIND"))
    );
    until("the majority writes", || {
        play(&http, 1, "linearizable", &["SET", "k", "majority"], &none)["reply"] == "OK"
    });

    let third =
        |query: &str| web::get(&http, &format!("/admin/replicas/k?{query}")).json()["replicas"][2].clone();
    assert!(third("")["error"].is_string());
    let cut_off = third("across_faults=true");
    assert!(
        cut_off["committed"].is_null() && cut_off["visible"]["items"][0][0]["text"] == "minority",
        "{cut_off}"
    );
    assert_eq!(cut_off["unresolved"][0]["write"], "SET \"minority\"");
    let activity = web::get(&http, "/admin/activity").json();
    assert!(
        activity["nodes"][0]["errors"]["behind"] == 1 && activity["nodes"][2]["error"].is_string(),
        "{activity}"
    );
    split::heal(&mut cluster);
    until("the conflict is shown", || third("")["conflicts"][0]["write"] == "SET \"minority\"");
    assert_eq!(third("")["visible"]["items"][0][0]["text"], "majority");

    for (node, command) in [
        (9, &["GET", "k"][..]),
        (1, &["FLUSHALL"]),
        (1, &["BLPOP", "k", "0"]),
        (1, &["EVAL", "return 1", "0"]),
    ] {
        assert_eq!(play(&http, node, "linearizable", command, &none)["status"], 400, "{command:?}");
    }
    cluster.kill(2);
    assert!(play(&http, 2, "eventual", &["GET", "k"], &none)["error"].is_string());
}

#[test]
#[ignore = "ci: starts processes"]
fn the_page_needs_a_login_and_the_playground_needs_faults_allowed() {
    let cluster = ManualCluster::new();
    let _node = cluster.spawn(0, &["--shards", "1"]);
    cluster.until(0, "service", |status| status["ready"] == true);
    let http = cluster.address(0, 100);
    assert_eq!(play(&http, 1, "causal", &["GET", "k"], &Value::Null)["code"], "faults_not_allowed");
    assert_eq!(web::get(&http, "/admin/replicas/k?across_faults=true").json()["code"], "faults_not_allowed");
    let mut redis = Socket::connect(&cluster.address(0, 0));
    redis.ok("CONFIG SET slowlog-log-slower-than 0");
    redis.ok("SET k v");
    assert_eq!(
        web::get(&http, "/admin/slowlog").json()["nodes"][0]["entries"][0]["command"],
        json!(["SET", "k", "v"])
    );
    redis.ok("ACL SETUSER ann on >sesame");
    redis.ok("ACL SETUSER default off");
    let get = |path| web::request(&http, "GET", path, &[("Authorization", &web::basic("ann:sesame"))], b"");
    assert_eq!(
        [web::get(&http, "/").status, get("/").status, get("/dashboard/none.js").status],
        [401, 200, 404]
    );
    assert!(
        get("/")
            .header("content-security-policy")
            .is_some_and(|policy| policy.contains("default-src 'none'"))
    );
}
