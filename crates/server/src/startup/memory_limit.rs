//! The memory limit with which a node starts.
//!
//! Without `--memory-limit` and `maxmemory`, it has the default limit (`worker::memory::Limit`).
//! Earlier releases had none, and an upgrade must not stop a cluster's writes. So a node whose data
//! is near or above that limit at its upgrade is *exempt*, and stays without one.
//!
//! Invariants:
//!
//! * That is decided once, and recorded before the node serves (`disk::exemption`). A node that
//!   fills up afterwards keeps its limit, and a new or restored one is never exempt.
//! * Only the operator ends an exemption, by starting the node while a limit is set.

use crate::config::{Config, MemoryLimit};
use crate::disk::{DataDirDisk, exemption};
use crate::doctor::size;
use crate::error::ServerError;
use crate::os::cgroup;
use node::Core;
use proto::ids::Incarnation;
use storage::identity::Identity;
use worker::config::CatchUpBudgets;
use worker::limits::MIN_CATCH_UP_BUDGET_BYTES;
use worker::memory::{DefaultLimit, LimitSource};

/// Data is near the default limit from this share of it on. The manual advises to stay below.
const NEAR_PERCENT: u64 = 75;
/// The automatic limit leaves as much again for everything else. In a small container, each budget
/// for entries and snapshots in memory is at most this fraction of that.
const BUDGET_DIVISOR: u64 = 16;
const MIN_BUDGET_BYTES: u64 = 1 << 20;

/// What a starting node knows about its limit before it has loaded its data.
pub(super) struct StartingLimit {
    /// The value of `--memory-limit`, which is zero for no limit.
    option_bytes: Option<u64>,
    /// `None` if the system does not report its memory.
    automatic_bytes: Option<u64>,
    /// `None` at the first start of a new or an upgraded node.
    was_exempt: Option<bool>,
}

impl StartingLimit {
    /// `known` is the identity in the data directory, before this start has changed it.
    pub(super) fn read(
        config: &Config,
        disk: &mut DataDirDisk,
        known: Option<&Identity>,
    ) -> Result<StartingLimit, ServerError> {
        let automatic_bytes =
            cgroup::automatic_memory_limit_bytes().map(|bytes| bytes / config.nodes_sharing_memory);
        let option_bytes = match config.memory_limit {
            None => None,
            Some(MemoryLimit::Bytes(bytes)) => Some(bytes),
            Some(MemoryLimit::Auto) => Some(automatic_bytes.ok_or_else(|| {
                ServerError::new(
                    "--memory-limit auto: this system does not report its memory; specify a size such as 2Gi",
                )
            })?),
        };
        // After one attempt to start, a restored directory would look like an upgraded one.
        if known.is_some_and(|identity| identity.incarnation == Incarnation(0)) {
            exemption::store(disk, false)?;
        }
        Ok(StartingLimit { option_bytes, automatic_bytes, was_exempt: exemption::load(disk)? })
    }

    /// Sets the limits of the cores, and fits their other budgets to the memory.
    pub(super) fn configure(&self, settings: &mut worker::config::Config) {
        settings.memory_limit_bytes = self.option_bytes.filter(|bytes| *bytes > 0);
        let Some(automatic_bytes) = self.automatic_bytes else { return };
        let budget_bytes = (automatic_bytes / BUDGET_DIVISOR).max(MIN_BUDGET_BYTES);
        let bytes = budget_bytes.min(MIN_CATCH_UP_BUDGET_BYTES);
        settings.catch_up = CatchUpBudgets { log_bytes: bytes, lag_bytes: bytes, snapshot_bytes: bytes };
        settings.startup_entry_bytes =
            settings.startup_entry_bytes.min(usize::try_from(budget_bytes).unwrap_or(usize::MAX));
        if self.option_bytes.is_none() {
            let is_exempt = self.was_exempt == Some(true);
            settings.default_memory_limit = Some(DefaultLimit { bytes: automatic_bytes, is_exempt });
            if self.was_exempt.is_none() {
                // The decision needs the size of the data with all entries applied.
                settings.startup_entry_bytes = 0;
            }
        }
    }

    /// Decides and records whether the node is exempt, and logs its limit. `cores` have loaded
    /// their data, and do not serve yet.
    pub(super) fn settle(self, cores: &mut [Core], disk: &mut DataDirDisk) -> Result<(), ServerError> {
        let data_bytes: u64 = cores.iter().map(|core| core.allocated_bytes() + core.unresolved_bytes()).sum();
        if self.was_exempt.is_none()
            && cores[0].memory_limit_source() == LimitSource::Default
            && self.automatic_bytes.is_some_and(|limit| data_bytes >= limit / 100 * NEAR_PERCENT)
        {
            for core in cores.iter_mut() {
                core.exempt_from_default_limit();
            }
        }
        let source = cores[0].memory_limit_source();
        let is_exempt = source == LimitSource::Exempt;
        if self.was_exempt != Some(is_exempt) {
            exemption::store(disk, is_exempt)?;
        }
        match (cores[0].memory_limit_bytes().map(size), source) {
            (Some(limit), LimitSource::Default) => tracing::info!(
                "the memory limit is {limit}, which is the default and evicts no keys; set maxmemory or --memory-limit to change it"
            ),
            (Some(limit), LimitSource::Maxmemory) => {
                tracing::info!("the memory limit is {limit}, from the setting maxmemory");
            }
            (Some(limit), _) => tracing::info!("the memory limit is {limit}, from --memory-limit"),
            (None, LimitSource::Exempt) => tracing::warn!(
                "there is no memory limit, because the data was near or above the default limit when this node was upgraded; it has {} of data, and that limit is {}; set maxmemory or --memory-limit, or the node is killed when its memory is full",
                size(data_bytes),
                size(self.automatic_bytes.unwrap_or(0))
            ),
            (None, _) if self.option_bytes.is_some() => {
                tracing::info!("there is no memory limit, because --memory-limit is 0");
            }
            (None, _) => tracing::warn!(
                "there is no memory limit, because this system does not report its memory; set maxmemory or --memory-limit"
            ),
        }
        Ok(())
    }
}
