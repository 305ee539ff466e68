//! Which memory limit is in force at a node.
//!
//! The lower of the node's own limit and the cluster's `maxmemory` applies. If neither is set, the
//! node has its *default limit*, unless it is *exempt* from that. The operator has not asked for
//! keys to be evicted at the default limit, so the node chooses none, whatever the policy is. It
//! still serves the eviction of other nodes.

use crate::config::Config;

/// The limit of a node for which none is set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DefaultLimit {
    /// Its size.
    pub bytes: u64,
    /// Whether the node has no limit instead, because it had too much data when it was upgraded.
    pub is_exempt: bool,
}

/// Why a node has its limit, or has none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LimitSource {
    /// The node's own option, which may also turn the limit off.
    #[default]
    Option,
    /// The cluster's setting.
    Maxmemory,
    /// Neither is set.
    Default,
    /// Neither is set, and the node is exempt from the default limit.
    Exempt,
}

impl LimitSource {
    /// The word for it in the status.
    pub fn name(self) -> &'static str {
        match self {
            LimitSource::Option => "option",
            LimitSource::Maxmemory => "maxmemory",
            LimitSource::Default => "default",
            LimitSource::Exempt => "exempt",
        }
    }
}

/// The limit in force.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limit {
    /// `None` means no limit.
    pub bytes: Option<u64>,
    /// Where it comes from.
    pub source: LimitSource,
}

impl Limit {
    /// The limit of a node with these settings, in a cluster with this `maxmemory`.
    pub fn of(config: &Config, maxmemory_bytes: Option<u64>) -> Limit {
        let own_bytes = config.memory_limit_bytes;
        if maxmemory_bytes.is_some_and(|bytes| own_bytes.is_none_or(|own| bytes < own)) {
            return Limit { bytes: maxmemory_bytes, source: LimitSource::Maxmemory };
        }
        match (own_bytes, config.default_memory_limit) {
            (None, Some(default)) if default.is_exempt => Limit { bytes: None, source: LimitSource::Exempt },
            (None, Some(default)) => Limit { bytes: Some(default.bytes), source: LimitSource::Default },
            _ => Limit { bytes: own_bytes, source: LimitSource::Option },
        }
    }
}
