//! What happens if a node restarts with another value of an option than its data directory has
//! seen.
//!
//! A stored setting may override an option only if that leaves the node neither open nor in another
//! cluster than its options name. A new option does not compile until it is in the table below.
//! The configuration reference is generated from that table, and `tests/options` checks it.

use super::Start;

/// The outcome of a changed option.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AtRestart {
    /// The new value applies.
    TakesEffect,
    /// The node does not serve if the value contradicts its data directory, as the text explains.
    Refused(&'static str),
    /// A stored setting wins, as the text explains.
    Overridden(&'static str),
}

macro_rules! outcomes {
    ($($option:ident: $outcome:expr,)*) => {
        /// The outcome for an option of `start`, which is named without its leading dashes.
        pub fn at_restart(option: &str) -> Option<AtRestart> {
            use AtRestart::*;
            // This pattern must name every field.
            let _ = |Start { $($option: _,)* sources: _ }: Start| ();
            let field = option.replace('-', "_");
            [$((stringify!($option), $outcome),)*].into_iter().find(|(name, _)| *name == field).map(|(_, it)| it)
        }
    };
}

outcomes! {
    join: Refused("The node [checks](../operations/bootstrap.md#nodes-that-already-have-data) that the list does not name another cluster"),
    bootstrap_expect: Refused("A node that has always been alone needs a `--join` with empty nodes, which then join it. Any other node ignores the number"),
    replicas: Overridden("The [cluster setting](#cluster-settings) wins"),
    shards: Overridden("Only a [restore](../operations/recovery.md#restore) changes the number"),
    restore_from: Overridden("The node keeps its data, and does not read the location"),
    requirepass_file: Overridden("[Stored passwords](../operations/security.md#the-default-and-admin-users) of `default` win, but a stored `nopass` does not"),
    hold_upgrade: Overridden("A cluster that has finished its upgrade cannot go back"),
    config: TakesEffect,
    data: TakesEffect,
    listen: TakesEffect,
    advertise: TakesEffect,
    advertise_resp: TakesEffect,
    advertise_http: TakesEffect,
    advertise_peer: TakesEffect,
    advertise_standalone: TakesEffect,
    advertise_sentinel: TakesEffect,
    sentinel_name: TakesEffect,
    resp_port: TakesEffect,
    level_port: TakesEffect,
    standalone_port: TakesEffect,
    sentinel_port: TakesEffect,
    http_port: TakesEffect,
    http_level: TakesEffect,
    peer_port: TakesEffect,
    cores: TakesEffect,
    zone: TakesEffect,
    region: TakesEffect,
    memory_limit: TakesEffect,
    max_clients: TakesEffect,
    script_budget: TakesEffect,
    cluster_secret_file: TakesEffect,
    old_cluster_secret_file: TakesEffect,
    admin_password_file: TakesEffect,
    metrics_password_file: TakesEffect,
    allow_open: TakesEffect,
    allowed_host: TakesEffect,
    tls_cert: TakesEffect,
    tls_key: TakesEffect,
    tls: TakesEffect,
    tls_client_ca: TakesEffect,
    tls_client_auth: TakesEffect,
    peer_cert: TakesEffect,
    peer_key: TakesEffect,
    peer_ca: TakesEffect,
    audit_log: TakesEffect,
    audit_log_size: TakesEffect,
    stop_delay: TakesEffect,
    wait_if_left: TakesEffect,
    trust_clock: TakesEffect,
    allow_faults: TakesEffect,
    expect_causal: TakesEffect,
    simulate_distance: TakesEffect,
    share_memory: TakesEffect,
    exit_with_parent: TakesEffect,
}
