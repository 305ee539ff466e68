//! Finds the current primaries of the source: one server, a Sentinel group or a cluster.

use super::arguments::Sides;
use super::records::{Plan, Position};
use super::slots::Slots;
use super::{rejected, unreachable};
use crate::import::address::Address;
use crate::import::connection::Connection;
use crate::parts::{field, is_unknown_command, words};
use console::connect::reply::text_of;
use console::terminal::exit::{Exit, Failure};
use proto::limits::SLOT_COUNT;
use quartet_client::Reply;
use quartet_client::core::without_arguments;
use std::collections::BTreeMap;
use std::time::Duration;

const SENTINEL_PASSWORD: &str = "QUARTET_SENTINEL_AUTH";
const SLOTS_MOVING: &str =
    "slots of the source cluster are moving; let that end, or complete it with `redis-cli --cluster fix`";
const SLOTS_MOVED: &str =
    "slots of the source cluster have moved; wait until `quartet migrate follow` has caught up again";

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Primary {
    pub(super) slots: Option<Slots>,
    pub(super) at: String,
}

#[derive(Clone, Debug)]
enum Kind {
    Server,
    /// With the primary's name and the login for sentinels.
    Sentinel(String, Address),
    Cluster,
}

#[derive(Clone, Debug)]
pub(super) struct Source {
    url: Address,
    kind: Kind,
    /// The sentinels or nodes that know the primaries. The last one that replied is first.
    guides: Vec<String>,
    pub(super) timeout: Duration,
}

impl Source {
    /// The URL's login for each server, without connecting.
    pub(super) fn login(sides: &Sides) -> Result<Source, Failure> {
        let url = sides.url.as_ref().ok_or_else(|| Failure::bad_input("the source's URL is missing"))?;
        if url.database.is_some_and(|database| database > 0) {
            return Err(Failure::bad_input(
                "a migration moves all databases; remove the number from the URL",
            ));
        }
        let url = Address { database: None, ..sides.tls.apply_to(url)? };
        Ok(Source { guides: vec![url.at.clone()], url, kind: Kind::Server, timeout: sides.access.deadline })
    }

    /// Finds out what the URL leads to.
    pub(super) fn open(sides: &Sides) -> Result<Source, Failure> {
        let mut source = Source::login(sides)?;
        let greet = |login: Address| -> Result<_, Failure> {
            let mut server = Connection::open(&login, source.timeout)?;
            Ok((Info::of(&mut server, "server")?, server, login))
        };
        // Sentinels often have another password than their servers, or none.
        let (info, mut server, login) = greet(source.url.clone()).or_else(|failure| {
            let password = Some(std::env::var(SENTINEL_PASSWORD).unwrap_or_default());
            let other = (failure.exit == Exit::BadInput)
                .then(|| greet(Address { user: None, password, ..source.url.clone() }));
            other.and_then(Result::ok).filter(|(info, ..)| info.mode() == "sentinel").ok_or(failure)
        })?;
        if !info.text("quartet_version").is_empty() {
            return Err(Failure::bad_input(format!(
                "{} is a Quartet node; the URL names the source, and --at the target",
                login.at
            )));
        } else if !info.is_at_least([6, 2]) {
            return Err(rejected(
                "a migration needs Redis 6.2 or later; stop the writers and use `quartet import`",
            ));
        }
        source.kind = match (info.mode(), &sides.sentinel) {
            ("sentinel", name) => Kind::Sentinel(monitored(&mut server, name.as_ref())?, login),
            (_, Some(_)) => {
                return Err(Failure::bad_input(format!(
                    "--sentinel was given, but {} is not a sentinel",
                    login.at
                )));
            }
            ("cluster", None) => Kind::Cluster,
            (_, None) => Kind::Server,
        };
        Ok(source)
    }

    pub(super) fn name(&self) -> String {
        match &self.kind {
            Kind::Sentinel(name, _) => format!("{name} of sentinel {}", self.url.at),
            Kind::Server | Kind::Cluster => self.url.at.clone(),
        }
    }

    pub(super) fn address(&self, at: &str) -> Address {
        Address { at: at.to_owned(), ..self.url.clone() }
    }

    pub(super) fn connect(&self, at: &str) -> Result<Connection, Failure> {
        Connection::open(&self.address(at), self.timeout)
    }

    /// Why a server would reject the follower, if it would. The server starts no copy: it rejects
    /// this form of `PSYNC` after it has checked the permission.
    pub(super) fn psync_obstacle(&self, at: &str) -> Result<Option<String>, Failure> {
        let probes =
            [words(&[b"REPLCONF", b"capa", b"psync2"]), words(&[b"PSYNC", b"quartet", b"0", b"FAILOVER"])];
        let obstacle = |reply| match reply {
            Reply::Error(text) if text.starts_with("NOPERM") || is_unknown_command(&text) => Some(text),
            _ => None,
        };
        Ok(self.connect(at)?.send_all(&probes)?.into_iter().find_map(obstacle).map(|error| {
            format!(
                "{at} does not allow replication ({}); grant +psync +replconf, or give PSYNC's other name with --psync-command. Otherwise stop the writers, and use `quartet import --from-redis`",
                without_arguments(&error)
            )
        }))
    }

    /// The primaries in the order of their slots.
    pub(super) fn primaries(&mut self) -> Result<Vec<Primary>, Failure> {
        let mut untried = self.guides.len();
        loop {
            untried -= 1;
            match self.ask(&self.guides[0]) {
                Ok((primaries, others)) => {
                    self.guides.splice(1.., others);
                    return Ok(primaries);
                }
                Err(failure) if untried == 0 || failure.exit != Exit::Unreachable => return Err(failure),
                Err(_) => self.guides.rotate_left(1),
            }
        }
    }

    /// The address of each feed's primary.
    pub(super) fn primaries_of(&mut self, plan: &Plan) -> Result<Vec<String>, Failure> {
        let primaries = self.primaries()?;
        if plan.has_same_slots(&primaries)? {
            Ok(primaries.into_iter().map(|primary| primary.at).collect())
        } else {
            Err(unreachable(SLOTS_MOVED))
        }
    }

    /// The primaries and the other guides, as one guide knows them.
    fn ask(&self, guide: &str) -> Result<(Vec<Primary>, Vec<String>), Failure> {
        match &self.kind {
            Kind::Server => Ok((vec![Primary { slots: None, at: guide.to_owned() }], Vec::new())),
            Kind::Cluster => {
                let nodes = require(&mut self.connect(guide)?, &[b"CLUSTER", b"NODES"])?;
                cluster_nodes(&text_of(&nodes).unwrap_or_default(), guide)
            }
            Kind::Sentinel(name, login) => {
                let mut sentinel =
                    Connection::open(&Address { at: guide.to_owned(), ..login.clone() }, self.timeout)?;
                let mut list =
                    |what: &[u8]| require(&mut sentinel, &[b"SENTINEL", what, name.as_bytes()]).map(items);
                let primary: Vec<String> =
                    list(b"GET-MASTER-ADDR-BY-NAME")?.iter().filter_map(text_of).collect();
                let address = |other: &Reply| {
                    Some(format!("{}:{}", text_field(other, "ip")?, text_field(other, "port")?))
                };
                Ok((
                    vec![Primary { slots: None, at: primary.join(":") }],
                    list(b"SENTINELS")?.iter().filter_map(address).collect(),
                ))
            }
        }
    }
}

fn text_field(map: &Reply, name: &str) -> Option<String> {
    field(map, name).map(|value| String::from_utf8_lossy(&value).into_owned())
}

/// The name of the chosen or only primary of a sentinel.
fn monitored(sentinel: &mut Connection, chosen: Option<&String>) -> Result<String, Failure> {
    let names: Vec<String> = items(require(sentinel, &[b"SENTINEL", b"MASTERS"])?)
        .iter()
        .filter_map(|it| text_field(it, "name"))
        .collect();
    let only = if names.len() == 1 { names.first() } else { None };
    let name = chosen.or(only).filter(|name| names.contains(name));
    name.cloned().ok_or_else(|| {
        Failure::bad_input(format!(
            "choose a primary with --sentinel; the sentinel monitors: {}",
            names.join(", ")
        ))
    })
}

/// Parses `CLUSTER NODES`. A node may not know its own address, so that is `guide`.
fn cluster_nodes(text: &str, guide: &str) -> Result<(Vec<Primary>, Vec<String>), Failure> {
    let mut primaries = Vec::new();
    let mut others = Vec::new();
    let mut count = 0;
    for line in text.lines() {
        let [_, address, flags, _, _, _, _, _, ranges @ ..] = &line.split(' ').collect::<Vec<_>>()[..] else {
            continue;
        };
        let (ip, port) = address.split('@').next().and_then(|it| it.rsplit_once(':')).unwrap_or_default();
        let host = address.split(',').nth(1).filter(|name| !name.is_empty()).unwrap_or(ip);
        let at = if host.is_empty() && flags.contains("myself") {
            guide.to_owned()
        } else {
            format!("{host}:{port}")
        };
        let range = |text: &&str| {
            let (first, last) = text.split_once('-').unwrap_or((text, text));
            first.parse().ok().zip(last.parse().ok())
        };
        let ranges: Vec<(u16, u16)> =
            ranges.iter().map(range).collect::<Option<_>>().ok_or_else(|| unreachable(SLOTS_MOVING))?;
        count += ranges.iter().map(|(first, last)| (*first..=*last).len()).sum::<usize>();
        others.extend((!flags.contains("myself")).then(|| at.clone()));
        primaries.extend((!ranges.is_empty()).then_some(Primary { slots: Some(Slots(ranges)), at }));
    }
    primaries.sort();
    if count != usize::from(SLOT_COUNT) {
        return Err(unreachable(format!(
            "{guide} knows a primary for only {count} of {SLOT_COUNT} slots; if it has left its cluster, name another node in the URL"
        )));
    }
    Ok((primaries, others))
}

/// Whether [`Source::primaries`] has failed because slots are moving.
pub(super) fn are_slots_moving(failure: &Failure) -> bool {
    failure.message.as_deref() == Some(SLOTS_MOVING)
}

/// The elements of a reply; none if it is not a collection.
pub(super) fn items(reply: Reply) -> Vec<Reply> {
    if let Reply::Array(items) | Reply::Set(items) = reply { items } else { Vec::new() }
}

/// Whether an error of a server passes by itself.
pub(super) fn is_temporary(error: &str) -> bool {
    let codes =
        ["LOADING", "BUSY", "NOMASTERLINK", "MASTERDOWN", "TRYAGAIN", "CLUSTERDOWN", "NOQUORUM", "UNKNOWN"];
    error.split(' ').next().is_some_and(|code| codes.contains(&code))
        || error.starts_with("ERR max number of clients")
}

/// Runs a command that must succeed.
pub(super) fn require(server: &mut Connection, command: &[&[u8]]) -> Result<Reply, Failure> {
    match server.send(words(command))? {
        Reply::Error(text) if is_temporary(&text) => Err(unreachable(text)),
        Reply::Error(text) => Err(server.rejection(&text)),
        reply => Ok(reply),
    }
}

/// The value of a setting; `None` if the server does not show it.
pub(super) fn setting(server: &mut Connection, name: &str) -> Result<Option<String>, Failure> {
    Ok(text_field(&server.send(words(&[b"CONFIG", b"GET", name.as_bytes()]))?, name))
}

/// A section of `INFO`.
pub(super) struct Info(BTreeMap<String, String>);

impl Info {
    pub(super) fn of(server: &mut Connection, section: &str) -> Result<Info, Failure> {
        Ok(Info::parse(&text_of(&require(server, &[b"INFO", section.as_bytes()])?).unwrap_or_default()))
    }

    pub(super) fn parse(text: &str) -> Info {
        Info(
            text.lines()
                .filter_map(|line| line.split_once(':'))
                .map(|(name, value)| (name.into(), value.into()))
                .collect(),
        )
    }

    pub(super) fn text(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    pub(super) fn number(&self, name: &str) -> u64 {
        self.text(name).parse().unwrap_or(0)
    }

    /// Of `server`: whether its version of Redis is this one or a later one.
    pub(super) fn is_at_least(&self, version: [u32; 2]) -> bool {
        self.text("redis_version").split('.').filter_map(|number| number.parse::<u32>().ok()).ge(version)
    }

    fn mode(&self) -> &str {
        self.0.get("server_mode").map_or(self.text("redis_mode"), String::as_str)
    }

    /// For each line such as `PREFIXNAME:keys=7,…`, its name and first number.
    pub(super) fn counts(&self, prefix: &str) -> impl Iterator<Item = (&str, u64)> {
        self.0.iter().filter_map(move |(name, value)| {
            Some((name.strip_prefix(prefix)?, value.split(['=', ',']).nth(1)?.parse().ok()?))
        })
    }

    /// Of `keyspace`: the databases with keys.
    pub(super) fn databases(&self) -> impl Iterator<Item = u64> {
        self.counts("db").filter_map(|(number, _)| number.parse().ok())
    }

    /// Of `replication`: whether the server is a replica.
    pub(super) fn is_replica(&self) -> bool {
        self.0.contains_key("master_link_status")
    }

    /// Of `replication`: fails for a replica that does not receive its primary's writes.
    pub(super) fn require_current(&self, at: &str) -> Result<(), Failure> {
        if !self.is_replica() || self.text("master_link_status") == "up" {
            return Ok(());
        }
        Err(unreachable(format!(
            "the replica {at} has no link to its primary {}:{}, so its data may be stale; restore that link, or name the primary",
            self.text("master_host"),
            self.text("master_port")
        )))
    }

    /// Of `replication`: whether the server's history includes everything that a feed has applied.
    /// After a failover, the new primary may lack the last writes of the old one.
    pub(super) fn continues(&self, position: &Position) -> bool {
        position.replid.as_deref().is_some_and(|id| {
            id == self.text("master_replid")
                || id == self.text("master_replid2")
                    && position.applied.offset < self.number("second_repl_offset")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_primaries_of_a_cluster_cover_all_slots_and_none_moves() {
        let nodes = "b 10.0.0.2:7@9,two.test master - 0 0 2 connected 101-16382\n\
            c 10.0.0.3:7@9 slave b 0 0 2 connected\n\
            a :7@9 myself,master - 0 0 1 connected 0-100 16383";
        let (primaries, others) = cluster_nodes(nodes, "one:7").unwrap();
        assert_eq!(
            primaries[0],
            Primary { slots: Some(Slots(vec![(0, 100), (16_383, 16_383)])), at: "one:7".into() }
        );
        assert_eq!((primaries.len(), others.join(" ")), (2, "two.test:7 10.0.0.3:7".into()));
        assert_eq!(
            cluster_nodes(&format!("{nodes} [5->-b]"), "").unwrap_err().message.unwrap(),
            SLOTS_MOVING
        );
        assert_eq!(cluster_nodes(&nodes.replace("0-100", "0-99"), "").unwrap_err().exit, Exit::Unreachable);
    }

    #[test]
    fn a_promoted_replica_continues_only_what_it_has_received() {
        let lines = [("master_replid", "new"), ("master_replid2", "old"), ("second_repl_offset", "101")];
        let info = Info(lines.map(|(name, value)| (name.into(), value.into())).into());
        let continues = |id: &str, offset| {
            let mut position = Position { replid: Some(id.into()), ..Position::default() };
            position.applied.offset = offset;
            info.continues(&position)
        };
        assert!(continues("old", 100) && continues("new", 500));
        assert!(!continues("old", 101) && !continues("other", 1));
    }
}
