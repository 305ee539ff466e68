//! Connects to one particular member: directly if possible, and otherwise through a node in `--at`.
//!
//! A member's advertised address may be unreachable from this machine, for example behind a
//! port-forward. It may also lead to another node or another cluster. So a connection counts as
//! direct only after the node has returned its ID. Without a direct connection, a node in `--at`
//! relays the commands (`QUARTET RELAY`).
//!
//! A command may be sent more than once, so it must be idempotent.

use super::ATTEMPT_TIMEOUT;
use crate::connect::access::Access;
use crate::connect::parse_status;
use crate::terminal::exit::Failure;
use proto::status::{NodeStatus, Status};
use quartet_client::blocking::Connection;
use quartet_client::{Connector, Error, ErrorKind, Reply};
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// One member of a cluster, and the routes to it.
pub struct Member {
    /// Its node ID.
    pub id: u64,
    cluster: String,
    connector: Connector,
    advertised: String,
    /// In the order in which they are tried. The last one that worked is first.
    routes: Vec<Route>,
    link: Option<Link>,
}

#[derive(Clone)]
struct Route {
    address: String,
    /// Whether the address is in `--at`. Only such a node is used as a relay.
    is_named: bool,
}

struct Link {
    connection: Connection,
    is_relayed: bool,
}

impl Member {
    /// A member in `view`, which is the status of a node of `--at`. It connects with the first
    /// call.
    pub fn new(access: &Access, view: &Status, node: &NodeStatus) -> Result<Member, Failure> {
        Ok(Member::at(&super::addresses(access)?, &super::connector(access)?, view, node))
    }

    /// A member in `view`, which is the status of a node at one of the `named` addresses.
    pub fn at(named: &[String], connector: &Connector, view: &Status, node: &NodeStatus) -> Member {
        let mut routes: Vec<Route> =
            named.iter().map(|address| Route { address: address.clone(), is_named: true }).collect();
        match named.iter().position(|address| *address == node.resp) {
            Some(at) => routes.swap(0, at),
            None => {
                let at = if node.id == view.node { routes.len() } else { 0 };
                routes.insert(at, Route { address: node.resp.clone(), is_named: false });
            }
        }
        let cluster = view.cluster.clone();
        let connector = connector.clone();
        Member { id: node.id, cluster, connector, advertised: node.resp.clone(), routes, link: None }
    }

    /// Returns all members that are up. Their routes are resolved now, in parallel, so that no
    /// first call waits for an unresponsive address.
    pub fn all_up(access: &Access, view: &Status) -> Result<Vec<Member>, Failure> {
        let up = view.nodes.iter().filter(|node| node.state == "up");
        let mut members = up.map(|node| Member::new(access, view, node)).collect::<Result<Vec<_>, _>>()?;
        // A member that fails here is tried again by its next call.
        in_parallel(&mut members, |member| member.view(ATTEMPT_TIMEOUT).is_ok());
        Ok(members)
    }

    /// Runs a command on the member. `limit` is the timeout of each attempt. An error from the
    /// member is returned as a reply.
    pub fn call(&mut self, words: &[&[u8]], limit: Duration) -> Result<Reply, Error> {
        if let Some(mut link) = self.link.take()
            && let Ok(reply) = link.call(self.id, words, limit)
        {
            self.link = Some(link);
            return Ok(reply);
        }
        // Each route gets a short time to connect. Only then the slow ones get the whole limit. A
        // node is that slow with a login that has often failed, so the later error is the real one.
        let short = limit.min(ATTEMPT_TIMEOUT);
        let mut tries: VecDeque<(usize, Duration)> = (0..self.routes.len()).map(|at| (at, short)).collect();
        let mut errors = vec![String::new(); self.routes.len()];
        while let Some((at, timeout)) = tries.pop_front() {
            let started = Instant::now();
            errors[at] = match self.open(&self.routes[at], timeout) {
                Ok(mut link) => match link.call(self.id, words, limit) {
                    Ok(reply) => {
                        self.routes.swap(0, at);
                        self.link = Some(link);
                        return Ok(reply);
                    }
                    Err(why) => format!("{}: {why}", self.routes[at].address),
                },
                Err(why) => {
                    if timeout < limit && started.elapsed() >= timeout / 2 {
                        tries.push_back((at, limit));
                    }
                    why
                }
            };
        }
        Err(Error::new(ErrorKind::Unreachable, errors.join(", and ")))
    }

    /// The member's own status.
    pub fn view(&mut self, limit: Duration) -> Result<Status, Error> {
        let reply = self.call(&[b"QUARTET", b"STATUS"], limit)?;
        parse_status(&reply).map_err(|text| Error::new(ErrorKind::Unreachable, text))
    }

    /// The member's advertised address, if that leads to it from this machine.
    pub fn direct_address(&self) -> Option<String> {
        let route = Route { address: self.advertised.clone(), is_named: false };
        self.open(&route, ATTEMPT_TIMEOUT).ok().map(|_| route.address)
    }

    fn open(&self, Route { address, is_named }: &Route, limit: Duration) -> Result<Link, String> {
        let mut connection =
            Connection::open_with(address, &self.connector, limit).map_err(|error| error.message)?;
        // The cluster's id, then the node's in eight hexadecimal digits.
        let found = match connection.call(&[b"CLUSTER", b"MYID"], limit) {
            Ok(Reply::Bulk(id)) => id,
            Ok(Reply::Error(why)) | Err(Error { message: why, .. }) => {
                return Err(format!("{address}: {why}"));
            }
            Ok(_) => return Err(format!("{address} is not a Quartet node")),
        };
        match found.strip_prefix(self.cluster.as_bytes()) {
            Some(node) if node == format!("{:08x}", self.id).as_bytes() => {
                Ok(Link { connection, is_relayed: false })
            }
            Some(_) if *is_named => Ok(Link { connection, is_relayed: true }),
            Some(_) => Err(format!("{address} leads to another node")),
            None => Err(format!("{address} leads to another cluster")),
        }
    }
}

impl Link {
    fn call(&mut self, node: u64, words: &[&[u8]], limit: Duration) -> Result<Reply, String> {
        if !self.is_relayed {
            return self.connection.call(words, limit).map_err(|error| error.message);
        }
        let node = node.to_string();
        let relay: [&[u8]; 3] = [b"QUARTET", b"RELAY", node.as_bytes()];
        match self.connection.call(&[&relay[..], words].concat(), limit).map_err(|error| error.message)? {
            Reply::Error(text) => match text.strip_prefix("UNREACHABLE ") {
                Some(why) => Err(why.to_owned()),
                None => Ok(Reply::Error(text)),
            },
            reply => Ok(reply),
        }
    }
}

/// Runs `work` for each member in parallel, and returns the results in order.
pub fn in_parallel<T: Send>(members: &mut [Member], work: impl Fn(&mut Member) -> T + Sync) -> Vec<T> {
    let work = &work;
    std::thread::scope(|scope| {
        let threads: Vec<_> = members.iter_mut().map(|member| scope.spawn(move || work(member))).collect();
        threads.into_iter().map(|thread| thread.join().expect("the thread does not panic")).collect()
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{Read, Write};
    use std::net::TcpListener;

    const LIMIT: Duration = Duration::from_secs(90);

    /// A server with this id. It replies `relayed` to QUARTET RELAY, and its id to all else.
    fn server(cluster: &str, node: u64, relayed: &'static str) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = listener.local_addr().expect("an address").to_string();
        let id = format!("${}\r\n{cluster}{node:08x}\r\n", cluster.len() + 8);
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let mut request = [0; 1024];
                while let Ok(count @ 1..) = stream.read(&mut request) {
                    let is_relay = request[..count].windows(5).any(|word| word == b"RELAY");
                    let _closed = stream.write_all(if is_relay { relayed } else { &id }.as_bytes());
                }
            }
        });
        address
    }

    /// Node 2 of cluster `c`, as node 1 at `named` describes it.
    fn member(named: &str, advertised: &str) -> Member {
        let node = NodeStatus {
            id: 2,
            resp: advertised.to_owned(),
            state: "up".to_owned(),
            ..NodeStatus::default()
        };
        let view = Status { cluster: "c".to_owned(), node: 1, nodes: vec![node], ..Status::default() };
        Member::at(&[named.to_owned()], &Connector::new(), &view, &view.nodes[0])
    }

    #[test]
    fn an_advertised_address_is_used_only_if_it_leads_to_the_member() {
        let named = server("c", 1, "+relayed\r\n");
        let right = server("c", 2, "");
        assert_eq!(
            member(&named, &right).open(&Route { address: right.clone(), is_named: false }, LIMIT).err(),
            None
        );
        for wrong in [server("c", 3, "+wrong\r\n"), server("d", 2, "+wrong\r\n")] {
            let mut member = member(&named, &wrong);
            assert_eq!(member.direct_address(), None);
            assert_eq!(member.call(&[b"PING"], LIMIT), Ok(Reply::Status("relayed".to_owned())));
        }
    }

    #[test]
    fn a_login_that_is_rejected_after_a_delay_is_no_timeout() {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = listener.local_addr().expect("an address").to_string();
        std::thread::spawn(move || {
            let mut streams = listener.incoming().flatten();
            let _unanswered = streams.next();
            for mut stream in streams {
                let _request = stream.read(&mut [0; 1024]);
                let _closed = stream.write_all(b"-WRONGPASS invalid username-password pair\r\n");
            }
        });
        let why = member(&address, &address).call(&[b"PING"], LIMIT).expect_err("it is rejected").message;
        assert!(why.contains("WRONGPASS"), "{why}");
    }

    #[test]
    fn a_failure_of_the_relay_is_not_a_reply_of_the_member() {
        let call = |relayed| {
            let reply = member(&server("c", 1, relayed), &server("d", 2, "")).call(&[b"PING"], LIMIT);
            reply.map_err(|error| error.message)
        };
        assert_eq!(call("-ERR its own\r\n"), Ok(Reply::error("ERR its own")));
        assert!(call("-UNREACHABLE no route\r\n").is_err_and(|why| why.ends_with(": no route")));
    }
}
