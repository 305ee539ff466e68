//! Probes and scrapes work while other clients hold every HTTP connection.

use crate::support::harness::TestCluster;
use crate::support::{TIMEOUT, web};
use server::limits::MAX_OVERFLOW_CONNECTIONS;
use std::io::{Read, Write};
use std::net::TcpStream;
use tls::blocking::Stream;

/// The response to a request over TLS that asks to keep the connection open.
fn get_with_tls(cluster: &TestCluster, path: &str) -> String {
    let http = &cluster.node(1).http;
    let mut stream = Stream::connect(http, cluster.plan().tls.as_ref(), TIMEOUT).expect("a connection");
    stream.write_all(format!("GET {path} HTTP/1.1\r\nHost: {http}\r\n\r\n").as_bytes()).expect("sent");
    let mut response = String::new();
    stream.read_to_string(&mut response).expect("the node closes the connection after its response");
    response
}

#[test]
#[ignore = "ci: starts processes"]
fn probes_and_scrapes_are_served_beyond_the_connection_limit() {
    // This allows 130 clients.
    let launcher = ["sh", "-c", "ulimit -n 300; exec \"$0\" \"$@\""].map(Into::into).to_vec();
    let cluster = TestCluster::start_with(1, |plan| {
        plan.hosts = vec![cli::dev::Host { address: "127.0.0.1".to_owned(), launcher }];
        plan.enable_tls().expect("certificates");
        plan.flags.extend(["--tls", "optional", "--shards", "2"].map(Into::into));
    });
    let http = &cluster.node(1).http;
    let mut held: Vec<TcpStream> =
        (0..130).map(|_| TcpStream::connect(http).expect("a connection")).collect();
    // Clients that send nothing, half a request, and half a TLS record.
    for start in [&b""[..], b"GET /kvs/k HTTP/1.1\r\n", b"\x16\x03\x01"] {
        for _ in 0..2 * MAX_OVERFLOW_CONNECTIONS {
            let mut stream = TcpStream::connect(http).expect("a connection");
            stream.write_all(start).expect("sent");
            held.push(stream);
        }
        for path in ["/healthz", "/readyz", "/readyz?scope=node", "/metrics"] {
            assert_eq!(web::get(http, path).status, 200, "{path}");
            let response = get_with_tls(&cluster, path);
            assert!(response.starts_with("HTTP/1.1 200 "), "{path}: {response}");
        }
    }

    let refused = || web::metric(http, "quartet_connections_refused_total");
    let before = refused();
    let rejected = web::request(http, "PUT", "/kvs/k", &[], &vec![0; 1 << 20]);
    assert_eq!((rejected.status, rejected.header("retry-after")), (503, Some("1")));
    assert_eq!(rejected.json()["code"], "too_many_connections");
    assert!(get_with_tls(&cluster, "/admin/status").contains("too_many_connections"));
    assert!(refused() >= before + 2.0);
}
