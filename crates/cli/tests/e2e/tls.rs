//! TLS for clients: both Rust clients, the commands, certificate reloads, and slow or idle peers.

use crate::support::harness::{QUARTET, TestCluster, expect_exit, run, stderr, stdout};
use crate::support::manual::ManualCluster;
use crate::support::socket::{Socket, until};
use crate::support::workload::Load;
use crate::support::{TIMEOUT, web};
use quartet_client::blocking::{Client, Connection};
use quartet_client::{ClientTls, Connector, ErrorKind, Options, Reply, SetOptions, nonblocking};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;
use tls::blocking::Stream;

pub(crate) fn certs(dir: &Path, more: &[&str]) {
    expect_exit(&run(Command::new(QUARTET).arg("certs").arg(dir).args(more), b""), 0);
}

fn start(nodes: usize, more: &[&str]) -> TestCluster {
    TestCluster::start_with(nodes, |plan| {
        plan.enable_tls().expect("certificates");
        plan.flags.extend(more.iter().map(Into::into));
    })
}

/// Trusts the CA in one directory, and uses the certificate of `ann` from another.
fn as_ann(ca: &Path, own: &Path) -> Connector {
    let certificate = own.join("ann.crt");
    let key = own.join("ann.key");
    Connector::new().tls(ClientTls::from_files(Some(&ca.join("ca.crt")), Some((&certificate, &key))).unwrap())
}

fn whoami(address: &str, connector: &Connector) -> Result<Reply, quartet_client::Error> {
    Connection::open_with(address, connector, TIMEOUT)?.call(&[b"ACL", b"WHOAMI"], TIMEOUT)
}

fn connect(cluster: &TestCluster, address: &str) -> Stream {
    Stream::connect(address, cluster.plan().tls.as_ref(), TIMEOUT).expect("a connection")
}

#[test]
#[ignore = "ci: starts processes"]
fn clients_and_commands_use_tls_and_plain_ones_are_told_so() {
    let cluster = start(3, &["--shards", "4"]);
    let at = &cluster.node(1).resp;
    let http = &cluster.node(1).http;
    let dir = cluster.plan().certificates();
    cluster.client().execute(&["ACL", "SETUSER", "ann", "on", "~*", "+get", "+set", "+acl|whoami"]).unwrap();
    certs(&dir, &["--user", "ann"]);
    let ann = as_ann(&dir, &dir);
    assert_eq!(whoami(at, &ann), Ok(Reply::bulk("ann")));
    let options = || Options { deadline: TIMEOUT, ..Options::default() };
    let client = Client::connect_with(&[format!("rediss://ann@{at}")], ann.clone(), options()).unwrap();
    client.set("k", "v", &SetOptions::new()).unwrap();
    assert!(client.incr("n", 1).unwrap_err().message.contains("NOPERM"));
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
        let client = nonblocking::Client::connect_with(&[at], ann, options()).await.unwrap();
        client.set("large", vec![7; 1 << 20], &SetOptions::new()).await.unwrap();
        assert_eq!(client.get("large").await.unwrap().map(|value| value.len()), Some(1 << 20));
        let error = nonblocking::Client::connect(&[format!("rediss://{at}")], options()).await.unwrap_err();
        assert!(error.kind == ErrorKind::Invalid && error.message.contains("specify the CA"), "{error}");
    });

    assert!(Socket::connect(at).error("PING").contains("requires TLS"));
    assert_eq!(web::get(http, "/kvs/k").json()["code"], "tls_required");
    assert_eq!([web::get(http, "/healthz").status, web::get(http, "/readyz?scope=node").status], [200; 2]);
    let plain = cluster.quartet(&["get", "k"]);
    expect_exit(&plain, 2);
    assert!(stderr(&plain).contains("rediss://"), "{}", stderr(&plain));
    let ca = dir.join("ca.crt");
    let backups = cluster.dir.path().join("backups");
    let quartet = |words: &[&str]| cluster.quartet(&[words, &["--cacert", ca.to_str().unwrap()]].concat());
    assert_eq!(stdout(&quartet(&["get", "k"])).trim_end(), "v");
    let bench = ["bench", "-c", "10", "--for", "200ms", "--keys", "10"];
    for words in
        [&["status"][..], &["wait"], &["keys"], &["export"], &["backup", backups.to_str().unwrap()], &bench]
    {
        expect_exit(&quartet(words), 0);
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn optional_tls_serves_both_kinds_and_counts_plain_clients() {
    let cluster = start(1, &["--tls", "optional"]);
    let at = &cluster.node(1).resp;
    let http = &cluster.node(1).http;
    let mut plain = Socket::connect(at);
    plain.ok("SET k v");
    let client = cluster.client();
    assert_eq!(client.get("k").unwrap().as_deref(), Some(&b"v"[..]));
    // The request for the metrics is one of them.
    until("two are counted", || web::metric(http, "quartet_plaintext_clients") == 2.0);
    drop(plain);
    until("one is counted", || web::metric(http, "quartet_plaintext_clients") == 1.0);
}

#[test]
#[ignore = "ci: starts processes"]
fn certificates_and_cas_are_replaced_under_load() {
    let cluster = start(3, &["--shards", "4", "--tls", "optional"]);
    let dir = cluster.plan().certificates();
    let old = cluster.dir.path().join("old");
    let new = cluster.dir.path().join("new");
    certs(&dir, &["--user", "ann"]);
    certs(&new, &["--host", "127.0.0.1", "--user", "ann"]);
    std::fs::create_dir(&old).unwrap();
    let copy = |from: &Path, to: &Path, names: &[&str]| {
        for name in names {
            std::fs::copy(from.join(name), to.join(name)).unwrap();
        }
    };
    copy(&dir, &old, &["ca.crt", "ann.crt", "ann.key"]);
    let both = cluster.dir.path().join("both.crt");
    std::fs::write(&both, [&old, &new].map(|dir| std::fs::read(dir.join("ca.crt")).unwrap()).concat())
        .unwrap();
    let connector = Connector::new().tls(ClientTls::from_files(Some(&both), None).unwrap());
    let options = Options { deadline: TIMEOUT, ..Options::default() };
    let client = Client::connect_with(&cluster.addresses(), connector.clone(), options).unwrap();
    client.execute(&["ACL", "SETUSER", "ann", "on", "+acl|whoami"]).unwrap();
    let at = &cluster.node(2).resp;
    let http = &cluster.node(2).http;
    let mut open = Connection::open_with(at, &as_ann(&old, &old), TIMEOUT).unwrap();
    let load = Load::start(&client, "renewal");

    copy(&new, &dir, &["node.crt"]);
    until("the mismatch is reported", || web::metric(http, "quartet_tls_reload_failures_total") >= 1.0);
    assert_eq!(whoami(at, &as_ann(&old, &old)), Ok(Reply::bulk("ann")));
    assert!(stdout(&cluster.quartet(&["doctor"])).contains("node.key"));
    copy(&new, &dir, &["node.key"]);
    std::fs::copy(&both, dir.join("ca.crt")).unwrap();
    for node in cluster.addresses() {
        until("the new files are used", || whoami(&node, &as_ann(&new, &new)) == Ok(Reply::bulk("ann")));
    }
    let ask = |connection: &mut Connection| connection.call(&[b"ACL", b"WHOAMI"], TIMEOUT);
    assert_eq!(ask(&mut open), Ok(Reply::bulk("ann")));

    let mut renewed = Connection::open_with(at, &as_ann(&new, &new), TIMEOUT).unwrap();
    let identity = (old.join("ann.crt"), old.join("ann.key"));
    let old_tls = ClientTls::from_files(Some(&both), Some((&identity.0, &identity.1))).unwrap();
    let tcp = TcpStream::connect(http).unwrap();
    let mut browser = BufReader::new(rustls::StreamOwned::new(old_tls.connection(http).unwrap(), tcp));
    let mut status_of_whoami = || {
        browser.get_mut().write_all(b"HEAD /whoami HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n").unwrap();
        let head = browser.by_ref().lines().map(Result::unwrap).take_while(|line| !line.is_empty());
        head.collect::<Vec<_>>().remove(0)
    };
    assert_eq!(status_of_whoami(), "HTTP/1.1 200 OK");
    copy(&new, &dir, &["ca.crt"]);
    until("the connection of the old CA is closed", || ask(&mut open).is_err());
    assert_eq!(status_of_whoami(), "HTTP/1.1 503 Service Unavailable");
    assert!(whoami(at, &as_ann(&new, &old)).is_err());
    assert_eq!(ask(&mut renewed), Ok(Reply::bulk("ann")));
    load.wait_for_ops(300);
    let history = load.finish();
    assert_eq!(history.errors, []);
    history.assert_linearizable();
    history.assert_durable(&client);
}

#[test]
#[ignore = "ci: starts processes"]
fn large_values_and_pipelines_reach_a_slow_reader_that_has_closed_its_side() {
    let cluster = start(1, &["--shards", "2"]);
    let value: Vec<u8> = (0..8 << 20).map(|at: u32| (at % 251) as u8).collect();
    cluster.client().set("large", value.clone(), &SetOptions::new()).unwrap();
    let mut stream = connect(&cluster, &cluster.node(1).resp);
    stream.write_all(format!("GET large\r\n{}", "PING\r\n".repeat(20_000)).as_bytes()).unwrap();
    stream.flush().unwrap();
    stream.tcp().shutdown(Shutdown::Write).unwrap();
    let mut received = Vec::new();
    let mut piece = [0; 3000];
    while let count @ 1.. = stream.read(&mut piece).expect("the replies") {
        received.extend_from_slice(&piece[..count]);
        if received.len() % 64 == 0 {
            std::thread::sleep(std::time::Duration::from_millis(5));
        }
    }
    let expected = [b"$8388608\r\n", &value[..], b"\r\n", "+PONG\r\n".repeat(20_000).as_bytes()].concat();
    assert!(received == expected, "{} of {} bytes", received.len(), expected.len());
}

#[test]
#[ignore = "soak: needs free CPUs"]
fn two_thousand_handshakes_at_once_cause_no_election() {
    let mut cluster = start(3, &[]);
    let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile);
    rustix::process::setrlimit(
        rustix::process::Resource::Nofile,
        rustix::process::Rlimit { current: limit.maximum, ..limit },
    )
    .unwrap();
    cluster.leads_evenly();
    let client = cluster.client();
    let at = cluster.node(1).resp.clone();
    let terms = || {
        let Ok(Reply::Bulk(status)) = client.execute(&["QUARTET", "STATUS"]) else { panic!("no status") };
        let status: serde_json::Value = serde_json::from_slice(&status).unwrap();
        status["shards"]
            .as_array()
            .unwrap()
            .iter()
            .map(|shard| shard["local"]["term"].as_u64().unwrap())
            .collect::<Vec<_>>()
    };
    let before = terms();
    let tls = cluster.plan().tls.clone().expect("it uses TLS");
    let prepared: Vec<_> = (0..2_000).map(|_| tls.connection(&at).expect("a host name")).collect();
    let begin = |mut connection: rustls::ClientConnection| {
        let mut tcp = TcpStream::connect(&at).expect("a connection");
        connection.write_tls(&mut tcp).expect("the ClientHello is sent");
        rustls::StreamOwned::new(connection, tcp)
    };
    let mut streams: Vec<_> = prepared.into_iter().map(begin).collect();
    for stream in &mut streams {
        stream.write_all(b"PING\r\n").and_then(|()| stream.flush()).expect("a handshake");
    }
    for stream in &mut streams {
        let mut reply = [0; 7];
        stream.read_exact(&mut reply).expect("a reply");
        assert_eq!(&reply, b"+PONG\r\n");
    }
    assert_eq!(terms(), before);
}

#[test]
#[ignore = "ci: starts processes"]
fn an_invalid_file_is_named_and_no_data_is_written() {
    let cluster = ManualCluster::new();
    let dir = cluster.dir.path().join("tls");
    certs(&dir, &["--host", "localhost", "--user", "ann"]);
    std::fs::write(dir.join("text.crt"), "no certificate").unwrap();
    for (certificate, key, named) in [
        ("node.crt", "ann.key", "ann.key"),
        ("text.crt", "node.key", "text.crt"),
        ("node.crt", "missing.key", "missing.key"),
        ("node.key", "node.crt", "node.key"),
    ] {
        let mut command = cluster.command(0, &[]);
        let output = run(
            command.arg("--tls-cert").arg(dir.join(certificate)).arg("--tls-key").arg(dir.join(key)),
            b"",
        );
        expect_exit(&output, 2);
        assert!(stderr(&output).contains(named), "{}", stderr(&output));
        assert!(!cluster.data(0).join("identity").exists());
    }
    let output = run(cluster.command(0, &[]).env("QUARTET_TLS_CERT", dir.join("node.crt")), b"");
    expect_exit(&output, 2);
    assert!(stderr(&output).contains("QUARTET_TLS_CERT: --tls-cert needs --tls-key"), "{}", stderr(&output));
}

#[test]
#[ignore = "ci: starts processes"]
fn a_certificate_that_the_other_end_would_reject_is_not_reloaded() {
    let files = tempfile::tempdir().expect("a directory");
    let path = |name: &str| files.path().join(name).display().to_string();
    for ca in ["own", "other"] {
        certs(&files.path().join(ca), &["--host", "127.0.0.1", "--user", "ann"]);
    }
    std::fs::write(path("secret"), "the secret of this test").unwrap();
    let peers = [
        ("cluster-secret-file", "secret"),
        ("peer-cert", "own/node.crt"),
        ("peer-key", "own/node.key"),
        ("peer-ca", "own/ca.crt"),
    ];
    let peers = peers.map(|(option, file)| format!("--{option}={}", path(file)));
    let cluster =
        start(1, &[["--shards", "2", "--tls", "optional"], peers.each_ref().map(String::as_str)].concat());
    for (from, to, why) in [
        ("other/node", files.path().join("own/node"), "--peer-ca would reject"),
        ("own/ann", cluster.plan().certificates().join("node"), "server authentication"),
    ] {
        for extension in ["crt", "key"] {
            std::fs::copy(path(&format!("{from}.{extension}")), to.with_extension(extension)).unwrap();
        }
        until("the files are rejected", || stdout(&cluster.quartet(&["doctor"])).contains(why));
    }
    cluster.client().set("k", "v", &SetOptions::new()).unwrap();
}

/// A node with the user `ann`. Its clients are one without a certificate, `ann`, and `admin`.
fn with_client_auth(mode: &str) -> (ManualCluster, impl Sized, [Connector; 3]) {
    let cluster = ManualCluster::new();
    let dir = cluster.dir.path().join("tls");
    certs(&dir, &["--host", "127.0.0.1", "--user", "ann"]);
    let path = |name: &str| dir.join(name).display().to_string();
    std::fs::write(path("admin"), "root").unwrap();
    let files = [
        ("tls-cert", "node.crt"),
        ("tls-key", "node.key"),
        ("tls-client-ca", "ca.crt"),
        ("admin-password-file", "admin"),
    ];
    let options = files.map(|(option, file)| format!("--{option}={}", path(file)));
    let node = cluster.spawn(
        0,
        &[&["--shards=1", "--tls-client-auth", mode][..], &options.each_ref().map(String::as_str)].concat(),
    );
    let without = Connector::new().tls(ClientTls::from_files(Some(&dir.join("ca.crt")), None).unwrap());
    let admin = as_ann(&dir, &dir).user("admin").password("root");
    until("the user exists", || change_user(&cluster, &admin, "SETUSER ann on >sesame ~* +@all"));
    (cluster, node, [without, as_ann(&dir, &dir), admin])
}

fn change_user(cluster: &ManualCluster, admin: &Connector, line: &str) -> bool {
    let words: Vec<&[u8]> = ["ACL"].into_iter().chain(line.split(' ')).map(str::as_bytes).collect();
    let reply = Connection::open_with(&cluster.address(0, 0), admin, TIMEOUT)
        .and_then(|mut it| it.call(&words, TIMEOUT));
    reply.is_ok_and(|reply| !reply.is_error())
}

#[test]
#[ignore = "ci: starts processes"]
fn a_revoked_certificate_is_the_default_user_only_if_its_name_is_unknown_and_certificates_are_optional() {
    let rejected = "";
    for (mode, expected) in [
        ("optional", ["default", "ann", "ann", "default", rejected, "default"]),
        ("certificate", [rejected, "ann", "ann", rejected, rejected, rejected]),
        ("certificate-and-password", [rejected, rejected, "ann", rejected, rejected, rejected]),
    ] {
        let (cluster, _node, [without, ann, admin]) = with_client_auth(mode);
        let user = |connector: &Connector| match whoami(&cluster.address(0, 0), connector) {
            Ok(Reply::Bulk(name)) => String::from_utf8_lossy(&name).into_owned(),
            _ => rejected.to_owned(),
        };
        let logins = [("ann", "sesame"), ("default", "any")]
            .map(|(name, password)| ann.clone().user(name).password(password));
        let mut users = vec![user(&without), user(&ann), user(&logins[0]), user(&logins[1])];
        for revocation in ["SETUSER ann off", "DELUSER ann"] {
            assert!(change_user(&cluster, &admin, revocation));
            users.push(user(&ann));
        }
        assert_eq!(users, expected, "{mode}");
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn doctor_names_a_new_certificate_that_is_early_or_has_the_wrong_chain_or_host() {
    let cluster = start(1, &["--shards", "2", "--tls", "optional"]);
    let own = cluster.plan().certificates();
    let files = tempfile::tempdir().expect("a directory");
    let read = |path: std::path::PathBuf| std::fs::read_to_string(path).unwrap();
    let expect = |chain: &str, key: &str, why: &str| {
        std::fs::write(own.join("node.key"), key)
            .and_then(|()| std::fs::write(own.join("node.crt"), chain))
            .unwrap();
        let mut socket = Socket::connect(&cluster.node(1).resp);
        until(why, || format!("{:?}", socket.call("QUARTET DOCTOR")).contains(why));
    };
    let issue = |host: &str, first_year: i32| {
        let mut params = rcgen::CertificateParams::new([host.to_owned()]).unwrap();
        let key = rcgen::KeyPair::generate().unwrap();
        params.not_before = rcgen::date_time_ymd(first_year, 1, 1);
        (params.self_signed(&key).unwrap().pem(), key.serialize_pem())
    };
    certs(files.path(), &["--host", "127.0.0.1"]);
    let chain = read(own.join("node.crt")) + &read(files.path().join("node.crt"));
    expect(&chain, &read(own.join("node.key")), "has issued the first one");
    for (host, year, why) in
        [("127.0.0.1", 3000, "not valid before 3000"), ("other.test", 2000, "no longer names")]
    {
        let (chain, key) = issue(host, year);
        expect(&chain, &key, why);
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn an_expired_ca_logs_no_client_in_and_a_file_without_a_ca_is_not_reloaded() {
    let (cluster, _node, [_, ann, _]) = with_client_auth("certificate");
    let dir = cluster.dir.path().join("tls");
    let other = tempfile::tempdir().expect("a directory");
    let of_ca_until = |year: i32| {
        let mut params = rcgen::CertificateParams::default();
        params.distinguished_name.push(rcgen::DnType::CommonName, format!("CA until {year}"));
        params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        params.not_after = rcgen::date_time_ymd(year, 1, 1);
        let ca = rcgen::CertifiedIssuer::self_signed(params, rcgen::KeyPair::generate().unwrap()).unwrap();
        let mut params = rcgen::CertificateParams::default();
        let key = rcgen::KeyPair::generate().unwrap();
        params.distinguished_name.push(rcgen::DnType::CommonName, "ann");
        std::fs::write(other.path().join("ann.crt"), params.signed_by(&key, &ca).unwrap().pem()).unwrap();
        std::fs::write(other.path().join("ann.key"), key.serialize_pem()).unwrap();
        (ca.pem(), as_ann(&dir, other.path()))
    };
    let [(expired, of_expired), (valid, of_valid)] = [2001, 3000].map(of_ca_until);
    let bundle = std::fs::read_to_string(dir.join("ca.crt")).unwrap() + &expired + &valid;
    std::fs::write(dir.join("ca.crt"), bundle).unwrap();
    let logs_in = |connector| whoami(&cluster.address(0, 0), connector) == Ok(Reply::bulk("ann"));
    until("the CAs are reloaded", || logs_in(&of_valid));
    assert!(logs_in(&ann) && !logs_in(&of_expired));

    std::fs::copy(dir.join("ann.crt"), dir.join("ca.crt")).unwrap();
    until("a file without a CA is reported", || {
        let doctor = Connection::open_with(&cluster.address(0, 0), &ann, TIMEOUT)
            .and_then(|mut it| it.call(&[b"QUARTET", b"DOCTOR"], TIMEOUT));
        format!("{doctor:?}").contains("it has no CA certificate")
    });
}

#[test]
#[ignore = "ci: starts processes"]
fn bench_opens_further_connections_only_after_its_first_handshakes() {
    let dir = tempfile::tempdir().unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    certs(dir.path(), &["--host", "127.0.0.1"]);
    let at = listener.local_addr().unwrap().to_string();
    let server = std::thread::spawn(move || {
        drop(listener.accept().unwrap());
        listener
    });
    let words = ["bench", "--store", "redis", "-c", "64", "--at", &at, "--cacert"];
    expect_exit(&run(Command::new(QUARTET).args(words).arg(dir.path().join("ca.crt")), b""), 5);
    let listener = server.join().unwrap();
    listener.set_nonblocking(true).unwrap();
    let others = listener.incoming().map_while(Result::ok).count();
    assert!(others < 8, "{others} further connections");
}
