//! Finds the cluster: addresses, password, and messages when no node answers.
//!
//! Most commands use a [`Client`], which sends each key's requests to the leader of its shard.
//! Status questions and fault commands go to exactly the nodes that the person names ([`ask`]).
//! Commands for one particular member go through [`Member`], which needs no address but `--at`.
//!
//! Every command tries until its deadline, so a cluster that is just starting serves it as soon as
//! it can. If no node listens at all, a message appears after a moment, and the command goes on
//! trying.

pub(crate) mod access; mod member; pub(crate) mod pinned_session; pub(crate) mod reply; pub(crate) mod secret; pub mod view;

pub(crate) use member::{Member, in_parallel};

use crate::connect::access::Access;
use crate::terminal::exit::{Exit, Failure};
use crate::connect::view::View;
use crate::terminal::output;
use client::blocking::{Client, Connection};
use client::{Error, ErrorKind, Options, Reply};
use proto::printable::redact_url;
use std::io::ErrorKind as IoErrorKind;
use std::net::{TcpStream, ToSocketAddrs};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// The environment variable that stands in for `--at`.
const AT: &str = "QUARTET_AT";
/// The first node of `dev`.
const USUAL: &str = "127.0.0.1:7001";
/// The time that one node has before the next is asked.
const ATTEMPT: Duration = Duration::from_secs(1);
const PAUSE: Duration = Duration::from_millis(50);
/// Most commands have ended within this time.
const MOMENT: Duration = Duration::from_millis(250);

const HINT: &str = "is a cluster running? `quartet dev` starts one; --at names another address";

/// Whether the hint has been printed.
static IS_TOLD: AtomicBool = AtomicBool::new(false);

/// Whether words may be sent again when it is not certain that they arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// They change nothing, so they are sent until they are answered.
    Question,
    /// They are sent once. A pause of five seconds must not become one of ten.
    Order,
}

/// The addresses in `--at`, or else in the environment.
pub(crate) fn addresses(access: &Access) -> Result<Vec<String>, Failure> {
    let named = match std::env::var(AT) {
        _ if !access.at.is_empty() => access.at.clone(),
        Ok(named) if !named.trim().is_empty() => {
            named.split(',').map(|address| address.trim().to_owned()).collect()
        }
        Ok(_) | Err(std::env::VarError::NotPresent) => vec![USUAL.to_owned()],
        Err(error) => return Err(Failure::bad_input(format!("{AT}: {error}"))),
    };
    // A password may contain a comma, so the list is redacted as a whole.
    let list = named.join(",");
    if list.contains('@') {
        let shown = redact_url(&list);
        return Err(Failure::bad_input(format!(
            "{shown:?} is no address; write HOST:PORT, and give a password with --requirepass-file or {}",
            secret::REQUIREPASS
        )));
    }
    // This checks the addresses and opens no connection.
    Client::new(&named, Options::default())?;
    Ok(named)
}

/// The client's options for these arguments.
pub(crate) fn options(access: &Access) -> Result<Options, Failure> {
    Ok(Options { password: password(access)?, deadline: access.deadline, ..Options::default() })
}

/// The clients' password, if one is given.
pub(crate) fn password(access: &Access) -> Result<Option<String>, Failure> {
    secret::from_file_or_environment(access.requirepass_file.as_deref(), secret::REQUIREPASS)
}

/// A client at the default level, in a session of its own, for commands with many requests.
///
/// If the address of a member does not lead to it from this machine, the client avoids it, and the
/// other nodes forward its requests. Otherwise each of them could wait for a timeout, or go to
/// another cluster.
pub(crate) fn client(access: &Access) -> Result<Client, Failure> {
    let (mut addresses, options) = (addresses(access)?, options(access)?);
    let mut direct = Vec::new();
    if let Ok(view) = View::from_reply(&ask(access, &[b"QUARTET", b"STATUS"], Kind::Question)?) {
        let member = |node| Member::at(&addresses, options.password.as_deref(), &view, node);
        let mut up: Vec<Member> = view.nodes.iter().filter(|node| node.state == "up").map(member).collect();
        direct = in_parallel(&mut up, |member| member.direct_address());
    }
    if !direct.contains(&None) {
        return Ok(Client::new(&addresses, options)?);
    }
    addresses.extend(direct.into_iter().flatten());
    let client = Client::new(&addresses, options)?;
    client.restrict_to_known_addresses();
    Ok(client)
}

/// The status of the first of the named nodes that answers.
pub(crate) fn status(access: &Access) -> Result<View, Failure> {
    View::from_reply(&ask(access, &[b"QUARTET", b"STATUS"], Kind::Question)?).map_err(Failure::bad_input)
}

/// Sends these words to the first of the named nodes that answers. While the cluster is founded or
/// starts, it waits.
pub(crate) fn ask(access: &Access, words: &[&[u8]], kind: Kind) -> Result<Reply, Failure> {
    ask_at(&addresses(access)?, access, words, kind)
}

/// The same, at these addresses instead of the arguments'.
pub(crate) fn ask_at(
    addresses: &[String],
    access: &Access,
    words: &[&[u8]],
    kind: Kind,
) -> Result<Reply, Failure> {
    let password = password(access)?;
    tell_if_nobody_listens(addresses, access.deadline);
    let end = Instant::now() + access.deadline;
    let left = || end.saturating_duration_since(Instant::now()).max(Duration::from_millis(1));
    loop {
        let mut last =
            Error::new(ErrorKind::Invalid, "no address was given; name at least one node as HOST:PORT");
        for address in addresses {
            let limit = if kind == Kind::Order { left() } else { left().min(ATTEMPT) };
            let said = Connection::open(address, password.as_deref(), left().min(ATTEMPT))
                .map(|mut connection| connection.call(words, limit));
            last = match said {
                Ok(Ok(Reply::Error(text))) if text.starts_with("LOADING") => {
                    Error::new(ErrorKind::Unreachable, text)
                }
                Ok(Ok(reply)) => return Ok(reply),
                Ok(Err(error)) if kind == Kind::Order => return Err(error.into()),
                Err(error) if error.kind == ErrorKind::Invalid => return Err(error.into()),
                // The question changed nothing, even if it arrived.
                Ok(Err(error)) | Err(error) => Error::new(ErrorKind::Unreachable, error.message),
            };
        }
        if Instant::now() + PAUSE >= end {
            return Err(last.into());
        }
        std::thread::sleep(PAUSE);
    }
}

/// The status of the cluster, from the node at this address.
pub(crate) fn view(address: &str, password: Option<&str>, limit: Duration) -> Result<View, Error> {
    let reply = Connection::open(address, password, limit)?.call(&[b"QUARTET", b"STATUS"], limit)?;
    View::from_reply(&reply).map_err(|text| Error::new(ErrorKind::Unreachable, text))
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        Failure::new(error.kind.into(), explained(&error))
    }
}

/// The error as a message that names the next step.
fn explained(error: &Error) -> String {
    let says = |word: &str| error.message.split([' ', ':']).any(|part| part == word);
    if says("NOAUTH") {
        return format!(
            "the cluster asks for a password: give it with --requirepass-file FILE, or in {}",
            secret::REQUIREPASS
        );
    }
    if says("WRONGPASS") {
        return format!(
            "the password is not the cluster's: look at --requirepass-file or, without it, {}",
            secret::REQUIREPASS
        );
    }
    let is_alone = error.kind == ErrorKind::Unreachable && error.message.contains("refused");
    match is_alone && !IS_TOLD.load(Ordering::Relaxed) {
        true => format!("{error}; {HINT}"),
        false => error.to_string(),
    }
}

/// The kind of server at an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Found {
    Nobody,
    Http,
    /// A node, or a process that may become one.
    Somebody,
}

/// Checks in a thread of its own whether anything listens at these addresses, unless the command
/// ends within a moment. If nothing does, the thread prints a hint, and the command goes on trying.
/// If all of them are HTTP ports, it ends the process.
pub(crate) fn tell_if_nobody_listens(addresses: &[String], deadline: Duration) {
    static HAS_BEGUN: AtomicBool = AtomicBool::new(false);
    if addresses.is_empty() || HAS_BEGUN.swap(true, Ordering::Relaxed) {
        return;
    }
    let addresses = addresses.to_vec();
    std::thread::spawn(move || {
        std::thread::sleep(MOMENT);
        let found: Vec<Found> = addresses.iter().map(|address| look(address)).collect();
        let shown = addresses.join(", ");
        if found.iter().all(|&found| found == Found::Nobody) {
            IS_TOLD.store(true, Ordering::Relaxed);
            output::say(format_args!(
                "quartet: nobody listens at {shown}: {HINT} (trying for {} s)",
                deadline.as_secs_f32()
            ));
        }
        if found.iter().all(|&found| found == Found::Http) {
            output::say(format_args!(
                "quartet: {shown} speaks HTTP: name the port for the Redis protocol with --at (7001, where HTTP is at 7101)"
            ));
            // No node has received anything, and there is no other address to try.
            std::process::exit(Exit::Unreachable as i32);
        }
    });
}

fn look(address: &str) -> Found {
    let Ok(mut sockets) = address.to_socket_addrs() else { return Found::Somebody };
    let is_refused = |socket| {
        let tried = TcpStream::connect_timeout(&socket, ATTEMPT);
        tried.is_err_and(|error| error.kind() == IoErrorKind::ConnectionRefused)
    };
    if sockets.all(is_refused) {
        return Found::Nobody;
    }
    match Connection::open(address, None, ATTEMPT) {
        Err(error) if error.message.contains(client::core::HTTP_ANSWERS) => Found::Http,
        _ => Found::Somebody,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{Read, Write};
    use std::net::TcpListener;

    #[test]
    fn what_is_found_at_an_address_is_told_apart() {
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
        assert_eq!(look(&address), Found::Http);
        server.join().unwrap();
        assert_eq!(look(&address), Found::Nobody);
    }

    #[test]
    fn errors_say_what_to_do() {
        let told = |kind, text: &str| explained(&Error::new(kind, text));
        let denied = told(ErrorKind::Invalid, "127.0.0.1:7001: NOAUTH HELLO must be called with …");
        assert!(denied.contains("--requirepass-file") && denied.contains("QUARTET_REQUIREPASS"), "{denied}");
        assert!(told(ErrorKind::Invalid, "h:1: WRONGPASS invalid").contains("not the cluster's"));
        let refused = told(ErrorKind::Unreachable, "h:1: Connection refused (os error 111)");
        assert!(refused.contains("`quartet dev` starts one"), "{refused}");
        assert_eq!(told(ErrorKind::Refused, "WRONGTYPE no"), "refused: WRONGTYPE no");
    }
}
