//! Connects to the cluster: addresses, login, and error messages when no node is reachable.
//!
//! Most commands use a [`Client`], which sends each request to the leader of the key's shard.
//! Status and fault commands go only to the nodes in `--at` ([`send`]). Commands for one particular
//! member go through [`Member`], which needs no address but `--at`.
//!
//! Every command retries until its deadline, so it works against a cluster that is still starting.
//! If no node is listening, the command prints a hint after a short delay and keeps trying.
//!
//! * `access` has the shared connection and consistency options, `login` interprets them, and
//!   `secret` reads passwords.
//! * `view` parses a node's status, and `reply` extracts text from replies.
//! * `http` reads from the HTTP port of a member, and `scan` visits many keys.
//! * `pinned_session` lists the nodes for sessions that are pinned to one.

pub mod access;
pub mod http;
mod login;
mod member;
pub mod pinned_session;
pub mod reply;
pub mod scan;
pub mod secret;
mod status_reply;

pub use login::{addresses, client_tls, connector, has_password};
pub use member::{Member, in_parallel};
pub use status_reply::parse_status;

use crate::connect::access::Access;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output;
use proto::status::Status;
use quartet_client::blocking::{Client, Connection};
use quartet_client::{Connector, Error, ErrorKind, Options, Reply};
use std::io::ErrorKind as IoErrorKind;
use std::net::{TcpStream, ToSocketAddrs};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// How long to wait for one node before trying the next.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(1);
/// How long to wait for one node once every node was tried. A node delays a login that has often
/// failed by a second.
const DELAYED_LOGIN_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Most commands finish within this time, and need no probe.
const PROBE_DELAY: Duration = Duration::from_millis(250);

const HINT: &str = "is the cluster running? Start one with `quartet dev`, or pass another address with --at";

/// Whether the hint has been printed.
static HINT_PRINTED: AtomicBool = AtomicBool::new(false);

/// Whether a command may be resent when it is uncertain that it arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retry {
    /// The command is idempotent, and is resent until a node replies.
    UntilDeadline,
    /// The command is sent once: a five-second pause must not become a ten-second one.
    Never,
}

/// The client's options for these arguments.
pub fn options(access: &Access) -> Options {
    Options { deadline: access.deadline, ..Options::default() }
}

/// Returns a client at the default level, with its own session, for commands with many requests.
///
/// If a member's advertised address does not lead to it from this machine, the client avoids that
/// address and other nodes forward its requests. Otherwise each request could time out, or reach
/// another cluster.
pub fn client(access: &Access) -> Result<Client, Failure> {
    client_with(access, options(access))
}

/// Returns a [`client`] for commands that copy values. A large one may never fit in an attempt of
/// the usual length, so a longer deadline also makes the attempts longer.
pub fn client_for_large_values(access: &Access) -> Result<Client, Failure> {
    let usual = options(access);
    client_with(access, Options { attempt: usual.attempt.max(access.deadline / 5), ..usual })
}

fn client_with(access: &Access, options: Options) -> Result<Client, Failure> {
    let mut addresses = addresses(access)?;
    let connector = connector(access)?;
    let mut direct = Vec::new();
    if let Ok(view) = parse_status(&send(access, &[b"QUARTET", b"STATUS"], Retry::UntilDeadline)?) {
        let member = |node| Member::at(&addresses, &connector, &view, node);
        let mut up: Vec<Member> = view.nodes.iter().filter(|node| node.state == "up").map(member).collect();
        direct = in_parallel(&mut up, |member| member.direct_address());
    }
    if !direct.contains(&None) {
        return Ok(Client::new_with(&addresses, connector, options)?);
    }
    addresses.extend(direct.into_iter().flatten());
    let client = Client::new_with(&addresses, connector, options)?;
    client.restrict_to_known_addresses();
    Ok(client)
}

/// Returns the status of the first node in `--at` that replies.
pub fn status(access: &Access) -> Result<Status, Failure> {
    parse_status(&send(access, &[b"QUARTET", b"STATUS"], Retry::UntilDeadline)?).map_err(Failure::bad_input)
}

/// Sends a command to the first node in `--at` that replies. Waits while the cluster is
/// bootstrapping or starting.
pub fn send(access: &Access, words: &[&[u8]], retry: Retry) -> Result<Reply, Failure> {
    send_at(&addresses(access)?, access, words, retry)
}

/// Like [`send`], but uses these addresses instead of `--at`.
pub(crate) fn send_at(
    addresses: &[String],
    access: &Access,
    words: &[&[u8]],
    retry: Retry,
) -> Result<Reply, Failure> {
    let connector = connector(access)?;
    probe_in_background(addresses, access.deadline);
    let end = Instant::now() + access.deadline;
    let left = || end.saturating_duration_since(Instant::now()).max(Duration::from_millis(1));
    let mut login_limit = ATTEMPT_TIMEOUT;
    loop {
        let mut last =
            Error::new(ErrorKind::Invalid, "no address was given; specify at least one node as HOST:PORT");
        for address in addresses {
            let limit = if retry == Retry::Never { left() } else { left().min(ATTEMPT_TIMEOUT) };
            let result = Connection::open_with(address, &connector, left().min(login_limit))
                .map(|mut connection| connection.call(words, limit));
            last = match result {
                Ok(Ok(Reply::Error(text))) if text.starts_with("LOADING") => {
                    Error::new(ErrorKind::Unreachable, text)
                }
                Ok(Ok(reply)) => return Ok(reply),
                Ok(Err(error)) if retry == Retry::Never => return Err(error.into()),
                Err(error) if error.kind == ErrorKind::Invalid => return Err(error.into()),
                // The command is safe to resend, even if it arrived.
                Ok(Err(error)) | Err(error) => Error::new(ErrorKind::Unreachable, error.message),
            };
        }
        if Instant::now() + POLL_INTERVAL >= end {
            return Err(last.into());
        }
        login_limit = DELAYED_LOGIN_TIMEOUT;
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// The status of the cluster, from the node at this address.
pub fn view(address: &str, connector: &Connector, limit: Duration) -> Result<Status, Error> {
    let reply = Connection::open_with(address, connector, limit)?.call(&[b"QUARTET", b"STATUS"], limit)?;
    let is_denied = matches!(&reply, Reply::Error(text) if text.starts_with("NOPERM"));
    let kind = if is_denied { ErrorKind::Invalid } else { ErrorKind::Unreachable };
    parse_status(&reply).map_err(|text| Error::new(kind, text))
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        Failure::new(error.kind.into(), explain(&error))
    }
}

/// Adds the next step to an error message.
fn explain(error: &Error) -> String {
    let has_code = |word: &str| error.message.split([' ', ':']).any(|part| part == word);
    if has_code("NOAUTH") {
        return format!(
            "the cluster requires a password; pass it with --requirepass-file FILE or {}, and a user with --user; a --cert replaces both only if it names an enabled user",
            secret::REQUIREPASS
        );
    }
    if has_code("WRONGPASS") {
        return format!(
            "wrong password or user; check --user, and --requirepass-file or {}",
            secret::REQUIREPASS
        );
    }
    if error.message.contains("this port requires TLS") {
        return "the cluster requires TLS; use --at rediss://HOST:PORT, and --cacert FILE for a private CA"
            .to_owned();
    }
    if error.message.contains("specify the CA") {
        return format!(
            "{} with --cacert FILE, and check that the server sends its intermediate certificates",
            error.message
        );
    }
    if error.message.contains("must name every host") {
        return format!("{}; or pass one of its names with --sni", error.message);
    }
    if error.message.contains("TLS handshake failed") {
        return error.message.clone();
    }
    if has_code("NOPERM") {
        return error.message.clone();
    }
    if has_code("WRONGTYPE") {
        return format!("{error}; check the key's type with the Redis command TYPE");
    }
    let nothing_listens = error.kind == ErrorKind::Unreachable && error.message.contains("refused");
    if nothing_listens && !HINT_PRINTED.load(Ordering::Relaxed) {
        format!("{error}; {HINT}")
    } else {
        error.to_string()
    }
}

/// The kind of server at an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Probe {
    Closed,
    Http,
    /// A node, or a process that may become one.
    Open,
}

/// Probes these addresses in a background thread, unless the command finishes first. If nothing is
/// listening, the thread prints a hint and the command keeps trying. If all addresses are HTTP
/// ports, the thread exits the process.
pub fn probe_in_background(addresses: &[String], deadline: Duration) {
    static HAS_STARTED: AtomicBool = AtomicBool::new(false);
    if addresses.is_empty() || HAS_STARTED.swap(true, Ordering::Relaxed) {
        return;
    }
    let addresses = addresses.to_vec();
    std::thread::spawn(move || {
        std::thread::sleep(PROBE_DELAY);
        let found: Vec<Probe> = addresses.iter().map(|address| probe(address)).collect();
        let shown = addresses.join(", ");
        if found.iter().all(|&found| found == Probe::Closed) {
            HINT_PRINTED.store(true, Ordering::Relaxed);
            output::eprint(format_args!(
                "quartet: no node is listening on {shown}: {HINT} (retrying for {} s)",
                deadline.as_secs_f32()
            ));
        }
        if found.iter().all(|&found| found == Probe::Http) {
            output::eprint(format_args!(
                "quartet: {shown} is an HTTP port; pass the RESP port with --at (by default 7001, with HTTP on 7101)"
            ));
            // No node has received anything, and there is no other address to try.
            std::process::exit(Exit::Unreachable as i32);
        }
    });
}

fn probe(address: &str) -> Probe {
    let Ok(mut sockets) = address.to_socket_addrs() else { return Probe::Open };
    let is_refused = |socket| {
        let tried = TcpStream::connect_timeout(&socket, ATTEMPT_TIMEOUT);
        tried.is_err_and(|error| error.kind() == IoErrorKind::ConnectionRefused)
    };
    if sockets.all(is_refused) {
        return Probe::Closed;
    }
    match Connection::open(address, None, ATTEMPT_TIMEOUT) {
        Err(error) if error.message.contains(quartet_client::core::HTTP_ANSWERS) => Probe::Http,
        _ => Probe::Open,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{Read, Write};
    use std::net::TcpListener;

    #[test]
    fn probe_distinguishes_http_and_closed_ports() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let server = std::thread::spawn(move || {
            // The first connection only checks whether the port is open.
            for stream in listener.incoming().take(2) {
                let mut stream = stream.unwrap();
                let _gone = stream.read(&mut [0; 64]);
                let _gone = stream.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n");
            }
        });
        assert_eq!(probe(&address), Probe::Http);
        server.join().unwrap();
        assert_eq!(probe(&address), Probe::Closed);
    }

    #[test]
    fn errors_name_the_next_step() {
        let message = |kind, text: &str| explain(&Error::new(kind, text));
        let denied = message(ErrorKind::Invalid, "127.0.0.1:7001: NOAUTH HELLO must be called with …");
        assert!(denied.contains("--requirepass-file") && denied.contains("QUARTET_REQUIREPASS"), "{denied}");
        assert!(message(ErrorKind::Invalid, "h:1: WRONGPASS invalid").contains("wrong password"));
        let unreachable = message(ErrorKind::Unreachable, "h:1: Connection refused (os error 111)");
        assert!(unreachable.contains("Start one with `quartet dev`"), "{unreachable}");
        assert!(message(ErrorKind::Refused, "WRONGTYPE no").starts_with("refused: WRONGTYPE no; check"));
        assert_eq!(message(ErrorKind::Refused, "OOM no"), "refused: OOM no");
    }
}
