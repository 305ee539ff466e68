//! Measures the latency of each consistency level for one client with one request in flight.
//!
//! The client connects to one node. It measures reads and writes, both of keys that this node leads
//! and of keys that other nodes lead.
//!
//! The cases alternate in short blocks, so other load on the machine affects them equally. Each has
//! its own connection, and therefore its own session. In a shared session, a strong write would
//! wait for earlier tentative writes to be resolved, which is a cost of the session and not of the
//! level. The pause between blocks lets tentative writes be resolved.

use super::probe::Probe;
use super::{Protocol, Stats, Target, throughput};
use crate::keys::key;
use proto::request::level::Level;
use seeded::Random;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

const LEVELS: [Level; 4] = [Level::Linearizable, Level::Sequential, Level::Causal, Level::Eventual];
/// A block ends after this many requests, or after `BLOCK_DURATION`.
const BLOCK_REQUESTS: usize = 100;
const BLOCK_DURATION: Duration = Duration::from_millis(250);
const BLOCK_PAUSE: Duration = Duration::from_millis(100);

/// The parameters of the scenario. This is not `Debug`, because it can hold a password.
#[derive(Clone)]
pub struct Options {
    /// The Quartet node to connect to.
    pub address: SocketAddr,
    /// The user and the password.
    pub login: crate::resp::Login,
    /// The TLS settings, if the node uses TLS.
    pub tls: Option<super::Tls>,
    /// Hash tags of shards that this node leads. If empty, these cases are skipped.
    pub local_tags: Vec<String>,
    /// Hash tags of shards that other nodes lead. If empty, these cases are skipped.
    pub remote_tags: Vec<String>,
    /// The number of keys for each of the two lists of tags.
    pub keys: u64,
    /// The size of each value.
    pub value_bytes: u32,
    /// The minimum duration. The last round of blocks always completes.
    pub duration: Duration,
}

/// One combination of operation, level and leader.
#[derive(Debug)]
pub struct Case {
    /// Whether the requests are writes.
    pub is_write: bool,
    /// The level of the requests.
    pub level: Level,
    /// Whether the client's node leads the keys.
    pub is_local: bool,
    /// The replies.
    pub stats: Stats,
}

/// The results of the scenario.
#[derive(Debug)]
pub struct Results {
    /// The measured time.
    pub duration: Duration,
    /// Writes first, then reads, each from the strongest level to the weakest.
    pub cases: Vec<Case>,
}

impl Options {
    fn target(&self, level: Level) -> Target {
        let protocol = Protocol::Resp { level: Some(level), login: self.login.clone(), wait: None };
        Target { addresses: vec![self.address], protocol, tls: self.tls.clone() }
    }

    fn tags(&self, is_local: bool) -> &[String] {
        if is_local { &self.local_tags } else { &self.remote_tags }
    }
}

/// Writes the keys and runs the scenario.
///
/// # Errors
/// A connection failed, a request timed out, or a read returned a wrong value.
pub fn run(options: &Options) -> Result<Results, String> {
    let leaders = || [true, false].into_iter().filter(|is_local| !options.tags(*is_local).is_empty());
    for is_local in leaders() {
        let tags = options.tags(is_local).to_vec();
        let fill =
            throughput::Options { tags, ..throughput::Options::new(options.keys, options.value_bytes) };
        throughput::fill(&options.target(Level::Linearizable), &fill, |_| {})?;
    }
    let mut rng = Random::new(0);
    let mut request = |case: &Case, probe: &mut Probe| {
        let number = rng.below(options.keys);
        probe.request(case.is_write, &key(options.tags(case.is_local), number), number)
    };
    let mut cases = Vec::new();
    for is_write in [true, false] {
        for level in LEVELS {
            for is_local in leaders() {
                let case = Case { is_write, level, is_local, stats: Stats::default() };
                let mut probe = Probe::connect(&options.target(level), options.value_bytes)?;
                // The first request includes the connection setup, so it is not counted.
                request(&case, &mut probe)?;
                probe.stats = Stats::default();
                cases.push((case, probe));
            }
        }
    }
    let start = Instant::now();
    while start.elapsed() < options.duration {
        for (case, probe) in &mut cases {
            std::thread::sleep(BLOCK_PAUSE);
            let block_start = Instant::now();
            for _ in 0..BLOCK_REQUESTS {
                request(case, probe)?;
                if block_start.elapsed() >= BLOCK_DURATION {
                    break;
                }
            }
        }
    }
    let cases = cases.into_iter().map(|(case, probe)| Case { stats: probe.stats, ..case }).collect();
    Ok(Results { duration: start.elapsed(), cases })
}
