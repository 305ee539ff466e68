//! The `Config` with which a simulated node starts.
//!
//! It has the production defaults, then the world's parameters and the machine's own options, and
//! last the world's [`Tuning`].

use crate::faults::upgrade::Protocol;
use crate::params::Params;
use crate::world::random::Random;
use crate::world::{World, bootstrap};
use metadata::bootstrap::BootstrapSet;
use proto::ids::NodeId;
use proto::peer::versions::Versions;
use std::time::Duration;
use storage::identity::Identity;
use worker::config::{CatchUpBudgets, Config};

/// How the nodes of a world differ from production, beyond the world's parameters.
pub(crate) enum Tuning {
    /// Small limits and short timeouts make rare paths common.
    Stress,
    /// Only by what this function changes.
    Custom(Box<dyn Fn(&mut Config)>),
}

impl World {
    /// The settings of a node that starts now.
    pub(super) fn config(
        &self,
        node: usize,
        identity: Identity,
        set: BootstrapSet,
        random: &mut Random,
    ) -> Config {
        let params = &self.params;
        let options = &self.machines[node].options;
        let member =
            bootstrap::member(options.address_of.unwrap_or(node), identity.node, identity.incarnation);
        let mut config = Config::new(identity, set, member, params.seed ^ (node as u64) << 32);
        config.cores = params.max_cores;
        config.memory_limit_bytes = options.memory_limit_bytes.or(params.memory_limit_of(node));
        let region = params.network.regions.map(|layout| layout.region_of(node).to_owned());
        config.region = options.region.clone().or(region);
        config.lease = params.lease;
        config.forces_read_leases = params.forces_read_leases;
        config.speaks = self.supported_protocol();
        config.moves_replicas = params.moves.is_on;
        config.replace_after = Duration::from_nanos(params.moves.replace_after_ns);
        config.segment_sizes.first_bytes = params.segment_bytes;
        config.snapshot_min_log_bytes = params.snapshot_log_bytes;
        if params.chunks_all_values {
            config.value_chunk_bytes = 0;
        }
        config.chunking = params.chunking;
        config.small_value_bytes = params.small_value_bytes;
        config.bookkeeping_bytes = params.budget_bytes();
        config.fast_paths = params.fast_paths;
        config.record_applied = true;
        if let Some(bytes) = params.watch_history_bytes {
            config.watch_history_bytes = bytes;
            config.watch_backlog_bytes = bytes;
            config.watch_page_bytes = bytes as usize / 64;
        }
        #[cfg(feature = "planted")]
        {
            config.planted = self.planted;
        }
        match &self.tuning {
            Tuning::Stress => stress(&mut config, params, random),
            Tuning::Custom(change) => change(&mut config),
        }
        // An initial member has stored what the others offered during bootstrap.
        if node < params.initial_members() {
            let is_upgraded = params.protocol != Protocol::Newest;
            let offer = if is_upgraded { Versions::OURS.oldest } else { config.speaks };
            config.initial_versions =
                (1..=params.initial_members() as u64).map(|id| (NodeId(id), offer)).collect();
        }
        config
    }
}

fn stress(config: &mut Config, params: &Params, random: &mut Random) {
    config.cores = params.draw_cores(random);
    // A short timeout makes rounds restart often, while replies to earlier ones are still in
    // flight. On a wide-area network, no round would complete within it.
    if !params.network.is_wide() {
        config.read_round_timeout = 3 * config.tick;
    }
    // Clients seldom pause for long, so in some worlds groups sleep after every entry.
    if params.seed % 5 == 3 {
        config.idle_ticks = 0;
    }
    config.reports_usage = params.has_unequal_limits;
    config.region_settle = Duration::from_secs(5);
    config.segment_sizes.largest_bytes = 4 * params.segment_bytes;
    config.startup_entry_bytes = params.segment_bytes as usize / 16;
    config.disk_reserve_bytes = 4 * config.segment_sizes.largest_bytes;
    config.catch_up = CatchUpBudgets::scaled(params.snapshot_log_bytes, params.shards);
    // Snapshots are small and quick, so otherwise none would be declined.
    if !params.seed.is_multiple_of(3) {
        config.catch_up.snapshot_bytes = 0;
        config.decline_snapshot_after = Duration::ZERO;
    }
    // With 0, every expiry takes the bulk path.
    config.expired_at_once = 0;
    config.expects_causal = params.has_pinned_sessions() && params.seed.is_multiple_of(2);
}
