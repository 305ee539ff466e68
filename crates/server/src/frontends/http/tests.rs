//! Tests of the HTTP frontend over a real socket, without a core: limits, problem documents and the
//! password. The end-to-end tests cover responses from the state.

use super::*;
use crate::config::Config;
use crate::frontends::http::handoff::channel;
use observe::metrics::Metrics;
use std::io::{Read, Write};
use std::sync::atomic::AtomicUsize;

fn headers(value: &'static str) -> HeaderMap {
    let mut headers = HeaderMap::new();
    headers.insert(header::AUTHORIZATION, HeaderValue::from_static(value));
    headers
}

#[test]
fn basic_credentials_are_parsed() {
    let parsed = |value| access::credentials(&headers(value));
    let of = |user: &str| Some((user.into(), b"secret".to_vec()));
    assert_eq!(parsed("Basic ZGVmYXVsdDpzZWNyZXQ="), of("default"));
    assert_eq!(parsed("basic OnNlY3JldA=="), of("default"));
    assert_eq!(parsed("Basic cm9vdDpzZWNyZXQ="), of("root"));
    assert_eq!((parsed("Bearer OnNlY3JldA=="), parsed("Basic !!!")), (None, None));
    assert_eq!(access::credentials(&HeaderMap::new()), None);
}

/// Sends a request to a frontend without a core, where every data request fails because the cluster
/// is not bootstrapped.
fn send(request: &'static str, password: Option<&str>) -> String {
    send_with_limit(1_000, request, password)
}

/// Sends a request to a frontend that has no core and this connection limit.
fn send_with_limit(limit: usize, request: &'static str, password: Option<&str>) -> String {
    let poll = mio::Poll::new().expect("a poll");
    let waker = Arc::new(mio::Waker::new(poll.registry(), mio::Token(0)).expect("a waker"));
    let metrics = Arc::new(Metrics::new());
    let config = Config { password: password.map(Into::into), ..Config::new("data".into()) };
    let (host, security) = crate::host::ProcessHost::start(&config, false, config.max_clients, &metrics)
        .expect("it reads no file");
    let (handoff, mut calls) = channel(waker, metrics.clone(), host, security.clone(), 0);
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let at = listener.local_addr().expect("bound");
    let conflicts = ConflictQueue::new(&config.data, metrics.clone());
    let settings = Settings {
        security,
        conflicts,
        budgets: Budgets::new(metrics.clone()),
        allowed_hosts: AllowedHosts::of(&config),
        handshakes: None,
        metrics_password: None,
        ladder: Ladder::default(),
        watchdog: Arc::default(),
    };
    let thread =
        HttpThread::start(listener, handoff, settings, Arc::new(AtomicUsize::new(0)), limit, metrics)
            .expect("started");
    let client = std::thread::spawn(move || {
        let mut stream = std::net::TcpStream::connect(at).expect("connected");
        // A frontend that rejects a long body responds and closes before all of it is sent. Then
        // writing fails, and so does reading after the response.
        let _ignored = stream.write_all(request.as_bytes());
        // Many clients half-close after their request and wait for the response.
        let _ignored = stream.shutdown(std::net::Shutdown::Write);
        let mut response = Vec::new();
        let _ignored = stream.read_to_end(&mut response);
        String::from_utf8(response).expect("text")
    });
    while !client.is_finished() {
        calls.turn_without_core("the cluster is not bootstrapped yet");
        std::thread::sleep(std::time::Duration::from_millis(1));
    }
    let response = client.join().expect("answered");
    thread.join();
    response
}

fn request_for(line: &str, extra: &str) -> String {
    let request = format!("{line} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n{extra}\r\n");
    let response = send(request.leak(), None);
    assert!(response.to_ascii_lowercase().contains("\r\ncache-control: no-store\r\n"), "{response}");
    is_described(line, &response);
    response
}

/// Checks that `/openapi.json` describes the response.
fn is_described(line: &str, response: &str) {
    let (method, path) = line.split_once(' ').expect("a method and a path");
    let path = path.split('?').next().unwrap_or_default();
    let begins = |beginning: &&str| path.starts_with(*beginning) && path.len() > beginning.len();
    let path = ["/kvs/", "/conflicts/"]
        .iter()
        .find(|beginning| begins(beginning))
        .map_or_else(|| path.to_owned(), |beginning| format!("{beginning}{{key}}"));
    let document = openapi::as_json();
    let operation = &document["paths"][&path][method.to_ascii_lowercase()];
    let status = response.split(' ').nth(1).expect("a status");
    assert!(operation.is_null() || operation["responses"][status].is_object(), "{line}: {status}");
}

#[test]
fn errors_are_problem_documents_with_codes() {
    let code = |response: &str, status: &str, code: &str| {
        assert!(response.starts_with(&format!("HTTP/1.1 {status} ")), "{response}");
        assert!(
            response.contains("application/problem+json")
                && response.contains(&format!("\"code\":\"{code}\"")),
            "{response}"
        );
    };
    code(&request_for("GET /nowhere", ""), "404", "no_such_page");
    code(&request_for("POST /kvs/k", ""), "405", "method_not_allowed");
    code(&request_for("GET /kvs/", ""), "400", "no_key");
    code(&request_for("GET /conflicts/", ""), "400", "no_key");
    code(&request_for("PUT /conflicts/k", ""), "405", "method_not_allowed");
    code(&request_for("GET /conflicts/k?if_match=1", ""), "400", "unknown_parameter");
    code(&request_for("GET /conflicts/k?consistency=strong", ""), "400", "level");
    code(&request_for("GET /conflicts/k", ""), "503", "no_quorum");
    code(&request_for("GET /admin/conflicts", ""), "503", "not_ready");
    code(&request_for("GET /admin/conflicts?cursor=lost-1", ""), "400", "bad_parameter");
    code(&request_for("GET /admin/conflicts?db=16", ""), "400", "bad_parameter");
    code(&request_for("GET /kvs/k?x=1", ""), "400", "unknown_parameter");
    code(&request_for("GET /kvs/k?key=k", ""), "400", "unknown_parameter");
    code(&request_for("GET /kvs/?key=a&key=b", ""), "400", "contradiction");
    code(&request_for("GET /kvs/?key=..", ""), "503", "no_quorum");
    code(&request_for("DELETE /conflicts/?key=..", ""), "405", "method_not_allowed");
    code(&request_for("GET /kvs/k?consistency=strong", ""), "400", "level");
    code(&request_for("GET /kvs/k", "Consistency: quorum\r\n"), "400", "level");
    code(&request_for("PUT /kvs/k", "Content-Length: 67108865\r\n"), "413", "value_too_long");
    let response = request_for("GET /kvs/k", "");
    code(&response, "503", "no_quorum");
    assert!(response.to_ascii_lowercase().contains("retry-after: 1"));
    code(&request_for("GET /readyz", ""), "503", "not_ready");
    code(&request_for("GET /readyz?scope=node", ""), "503", "not_ready");
    code(&request_for("GET /readyz?scope=pod", ""), "400", "bad_parameter");
    assert!(request_for("GET /healthz", "").starts_with("HTTP/1.1 200 "));
}

#[test]
fn a_client_over_the_connection_limit_gets_503() {
    let response = send_with_limit(0, "GET /kvs/k HTTP/1.1\r\nHost: localhost\r\n\r\n", None);
    assert!(
        response.starts_with("HTTP/1.1 503 ") && response.contains("\"code\":\"too_many_connections\""),
        "{response}"
    );
}

#[test]
fn a_scrape_over_the_connection_limit_still_needs_its_login() {
    let scrape = |password| send_with_limit(0, "GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n", password);
    assert!(scrape(None).starts_with("HTTP/1.1 200 "));
    assert!(scrape(Some("secret")).starts_with("HTTP/1.1 401 "));
}

#[test]
fn partial_and_encoded_values_are_rejected() {
    let put = |extra: &str| request_for("PUT /kvs/k", &format!("Content-Length: 0\r\n{extra}\r\n"));
    let part = put("Content-Range: bytes 5-10/11");
    assert!(part.starts_with("HTTP/1.1 400 ") && part.contains("\"partial_value\""), "{part}");
    for coded in ["Content-Encoding: gzip", "Content-Encoding: identity, br"] {
        let response = put(coded);
        assert!(
            response.starts_with("HTTP/1.1 415 ") && response.contains("\"content_coding\""),
            "{response}"
        );
        assert!(response.to_ascii_lowercase().contains("accept-encoding: identity"), "{response}");
    }
    assert!(put("Content-Encoding: Identity").starts_with("HTTP/1.1 503 "));
}

#[test]
fn a_cross_site_page_cannot_inject_a_fault() {
    const HEAL: &str = "Content-Length: 2\r\n";
    let post = |extra: &str| {
        let head = format!(
            "POST /admin/faults HTTP/1.1\r\nHost: 127.0.0.1:7101\r\nConnection: close\r\n{HEAL}{extra}\r\n{{}}"
        );
        let response = send(head.leak(), None);
        is_described("POST /admin/faults", &response);
        response
    };
    let stranger = post("Origin: http://evil.example\r\nContent-Type: text/plain\r\n");
    assert!(stranger.starts_with("HTTP/1.1 403 ") && stranger.contains("\"cross_site\""), "{stranger}");
    assert!(post("Content-Type: text/plain\r\n").starts_with("HTTP/1.1 415 "));
    // curl's default content type is accepted. This request fails because of its body.
    let curl = post("Content-Type: application/x-www-form-urlencoded\r\n");
    assert!(curl.contains("\"bad_body\""), "{curl}");
    assert!(request_for("GET /admin/status", "Origin: http://evil.example\r\n").starts_with("HTTP/1.1 503 "));
}

#[test]
fn a_chunked_body_beyond_the_limit_is_rejected() {
    let request: &'static str = format!(
        "PUT /kvs/k HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n4000001\r\n{}\r\n0\r\n\r\n",
        "x".repeat(0x0400_0001)
    )
    .leak();
    assert!(send(request, None).contains("value_too_long"));
}

#[test]
fn the_password_guards_data_and_status_but_not_health() {
    let get = |path: &str| -> String {
        send(
            format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").leak(),
            Some("secret"),
        )
    };
    for path in [
        "/kvs/k",
        "/conflicts/k",
        "/admin/status",
        "/admin/doctor",
        "/admin/members",
        "/admin/settings",
        "/admin/faults",
        "/metrics",
    ] {
        let response = get(path);
        assert!(
            response.starts_with("HTTP/1.1 401 ")
                && response.to_ascii_lowercase().contains("www-authenticate: basic")
        );
    }
    assert!(get("/healthz").starts_with("HTTP/1.1 200 "));
    let document = get("/openapi.json");
    for path in [
        "/kvs/{key}",
        "/conflicts/{key}",
        "/healthz",
        "/readyz",
        "/admin/status",
        "/admin/doctor",
        "/admin/members",
        "/admin/faults",
        "/metrics",
    ] {
        assert!(document.contains(&format!("\"{path}\"")), "{path} is not described");
    }
    for name in ["Max-Staleness", "max_staleness", "Idempotency-Key", "Age-Max", "Served-By"] {
        assert!(document.contains(&format!("\"{name}\"")), "{name} is not described");
    }
}

#[test]
fn the_conflict_schema_matches_the_response() {
    use proto::request::superseded::{FIELDS, SUPERSEDED_BY_FIELDS};
    let document = openapi::as_json();
    for (schema, fields) in [("Conflict", &FIELDS[..]), ("ByWhat", &SUPERSEDED_BY_FIELDS)] {
        let described = document["components"]["schemas"][schema]["properties"].as_object();
        let mut described: Vec<&str> = described.expect(schema).keys().map(|name| &**name).collect();
        let mut actual = fields.to_vec();
        described.sort_unstable();
        actual.sort_unstable();
        assert_eq!(described, actual);
    }
    let actual = &document["paths"]["/conflicts/{key}"]["get"]["responses"]["200"]["headers"];
    assert!(actual["Served-By"].is_object() && actual["Consistency"].is_object(), "{actual}");
}

#[test]
fn every_link_names_an_existing_operation_and_parameters() {
    let document = openapi::as_json();
    let mut operations = std::collections::BTreeMap::new();
    for path in document["paths"].as_object().expect("paths").values() {
        for operation in path.as_object().expect("operations").values() {
            let id = operation["operationId"].as_str().expect("an id");
            assert!(operations.insert(id, operation).is_none(), "two operations are called {id}");
        }
    }
    let mut links = 0;
    for operation in operations.values() {
        for response in operation["responses"].as_object().expect("responses").values() {
            for link in response["links"].as_object().into_iter().flat_map(|links| links.values()) {
                links += 1;
                let target = operations[link["operationId"].as_str().expect("an operation")];
                for (name, from) in link["parameters"].as_object().expect("parameters") {
                    let (place, name) = name.split_once('.').expect("a location and a name");
                    let taken = target["parameters"].as_array().expect("parameters").iter();
                    let taken =
                        taken.filter(|parameter| parameter["in"] == place && parameter["name"] == name);
                    assert_eq!(taken.count(), 1, "{name} of {link}");
                    let version = from == "$response.header.ETag";
                    assert!(version || from == "$request.path.key", "{from}");
                    assert!(!version || response["headers"]["ETag"].is_object(), "{response}");
                }
            }
        }
    }
    assert!(links >= 16, "{links}");
    let body = &document["paths"]["/kvs/{key}"]["put"]["requestBody"]["content"]["application/octet-stream"];
    assert_eq!(body["schema"]["type"], "string");
}
