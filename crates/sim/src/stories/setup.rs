//! The story command `nodes`, which creates a scripted world and starts its cluster.
//!
//! Unlike production, a story has no leases, replica moves or leader balancing unless it asks for
//! them, and its logs are short.

use super::clients::Clients;
use super::writers::Writers;
use super::{Cluster, syntax};
use crate::clients::sockets::{level_port, standalone_port};
use crate::params::Params;
use crate::world::World;
use crate::world::schedule::MILLISECOND;
use metadata::bootstrap::Pattern;
use proto::limits::MAX_CORES;
use proto::peer::versions::Versions;
use resp::Port;
use std::collections::BTreeMap;
use std::time::Duration;
use worker::config::CatchUpBudgets;

/// The size of log segments. It is small, so that a story can fill them.
pub(super) const SEGMENT_BYTES: u64 = 64 * 1024;
/// The deadline of a request that names none, unless the story chooses a port.
const DEADLINE_MS: u64 = 1_000;

impl Cluster {
    /// Creates the cluster that the arguments of `nodes` describe, with no node running.
    pub(super) fn new(arguments: &[String]) -> Result<Cluster, String> {
        let (first, settings) = arguments.split_first().ok_or("missing number of nodes")?;
        let nodes: usize = first.parse().map_err(|_| format!("invalid number of nodes '{first}'"))?;
        let mut params = Params::scripted(nodes, 1);
        params.lease = false;
        params.moves.is_on = false;
        params.segment_bytes = SEGMENT_BYTES;
        let mut settle = Duration::from_secs(3_600);
        let mut protocol = Versions::OURS.newest;
        let mut port = level_port(DEADLINE_MS);
        let mut idle_ticks = None;
        for word in settings {
            let (key, value) = syntax::setting(word);
            let number = || value.parse::<u64>().map_err(|_| format!("invalid number '{value}'"));
            match key {
                "shards" => params.shards = number()? as u32,
                "replicas" => params.replicas = number()? as usize,
                "spare" => params.members.newcomers = number()? as usize,
                "cores" => {
                    let cores = value.parse().ok().filter(|cores| (1..=MAX_CORES).contains(cores));
                    params.max_cores = cores.ok_or_else(|| format!("cores must be from 1 to {MAX_CORES}"))?;
                }
                "protocol" => protocol = value.parse().map_err(|_| format!("invalid version '{value}'"))?,
                "port" if value == "main" => port = Port::default(),
                "port" if value == "standalone" => port = standalone_port(),
                "port" => return Err(format!("unknown port '{value}'; use main or standalone")),
                "lease" => {
                    params.lease = value != "off";
                    params.forces_read_leases = value == "forced";
                }
                "moves" => params.moves.is_on = value == "on",
                "settle" => settle = Duration::from_nanos(syntax::span_ns(value)?),
                "idle" => idle_ticks = Some(number()?),
                "memory" => params.memory_limit_bytes = Some(number()?),
                "snapshot" => params.snapshot_log_bytes = number()?,
                _ => return Err(format!("unknown cluster setting '{key}'")),
            }
        }
        params.nodes += params.members.newcomers;
        let mut world = World::scripted(params, move |config| {
            config.settle = settle;
            config.speaks = protocol;
            config.idle_ticks = idle_ticks.unwrap_or(config.idle_ticks);
            config.segment_sizes.largest_bytes = SEGMENT_BYTES;
            config.catch_up =
                CatchUpBudgets::scaled(config.snapshot_min_log_bytes, config.bootstrap_set.shards);
        });
        if let Some(set) = &mut world.ready_set {
            set.pattern = Pattern::choose(nodes, set.replicas);
        }
        Ok(Cluster {
            world,
            clients: Clients::new(port),
            writers: Writers::default(),
            mark: None,
            first_terms: BTreeMap::new(),
            happened: String::new(),
        })
    }

    /// Starts every node but the spare ones, and waits until all serve.
    pub(super) fn start_all(&mut self) -> Result<(), String> {
        let started = self.world.start_cluster().and_then(|()| self.world.run_for(300 * MILLISECOND));
        started.map_err(|failure| failure.to_string())?;
        self.first_terms = self.terms();
        self.world.happenings.follow();
        Ok(())
    }
}
