//! `start`: runs one node in this process.

use crate::arguments::Start;
use crate::{backup, dev};
use console::connect::secret::{
    self, ADMIN_PASSWORD, CLUSTER_SECRET, METRICS_PASSWORD, OLD_CLUSTER_SECRET, REQUIREPASS,
    from_file_or_environment,
};
use console::terminal::exit::{Exit, Failure};
use console::terminal::output;
use metadata::Address;
use proto::peer::versions::Versions;
use server::config::{ClientAuth, Config, TlsFiles, TlsMode};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;

/// The environment variable with which a test scales the limits down (`proto::scaling`).
const SMALL_LIMITS: &str = "TEST_SMALL_LIMITS";

/// `peer-protocol`. A version number does not tell which data directories a build can open.
pub(crate) fn print_protocol() -> Result<Exit, Failure> {
    output::print_bytes(format!("{}\n", Versions::OURS.newest).as_bytes()).map(|()| Exit::Done)
}

pub(crate) fn run(arguments: &Start) -> Result<Exit, Failure> {
    if let Some(parent) = arguments.exit_with_parent {
        dev::exit_with_parent(parent)?;
    }
    observe::logging::to_stderr();
    secret::warn_if_empty(arguments.requirepass_file.as_deref(), REQUIREPASS);
    secret::warn_if_empty(arguments.cluster_secret_file.as_deref(), CLUSTER_SECRET);
    for warning in &arguments.sources.warnings {
        output::eprint(format_args!("quartet: {warning}"));
    }
    if std::env::var_os(SMALL_LIMITS).is_some() && !proto::scaling::scale_down() {
        return Err(Failure::bad_input(format!("only a build for tests supports {SMALL_LIMITS}; unset it")));
    }
    let config = config(arguments)?;
    config.check().map_err(|error| Failure::bad_input(arguments.sources.locate(&error.to_string())))?;
    let open_backup =
        arguments.restore_from.as_deref().map(|location| move || backup::newest_source(location));
    match server::run(config, open_backup.as_ref().map(|open| open as server::OpenBackup<'_>)) {
        Ok(()) => Ok(Exit::Done),
        Err(reason) if reason.starts_again() => Err(restart(&reason)),
        Err(error) => Err(Failure::bad_input(error.to_string())),
    }
}

/// Re-executes this process with the same arguments. Returns only on failure.
fn restart(reason: &server::ServerError) -> Failure {
    let result =
        std::env::current_exe().map(|program| Command::new(program).args(std::env::args_os().skip(1)).exec());
    let (Ok(error) | Err(error)) = result;
    Failure::bad_input(format!("{reason}; start the node again ({error})"))
}

fn config(arguments: &Start) -> Result<Config, Failure> {
    let secret = |file: &Option<PathBuf>, name| {
        from_file_or_environment(file.as_deref(), name).map(|secret| secret.map(String::into_bytes))
    };
    let join = arguments.join.iter().map(|address| address.trim().parse::<Address>());
    let join =
        join.collect::<Result<_, _>>().map_err(|error| Failure::bad_input(format!("--join: {error}")))?;
    let client_auth = match arguments.tls_client_auth.as_deref() {
        Some("certificate") => ClientAuth::Certificate,
        Some("certificate-and-password") => ClientAuth::CertificateAndPassword,
        _ => ClientAuth::Optional,
    };
    if client_auth != ClientAuth::Optional && arguments.tls.as_deref() == Some("optional") {
        let why = "--tls-client-auth requires certificates, but --tls optional admits clients without TLS";
        return Err(Failure::bad_input(arguments.sources.locate(why)));
    }
    // Each option may come from another source, so clap cannot check this.
    let Start { tls_cert, tls_key, tls, tls_client_ca, peer_cert, peer_key, peer_ca, .. } = arguments;
    for (option, is_set, needed, file) in [
        ("tls-cert", tls_cert.is_some(), "tls-key", tls_key),
        ("tls-key", tls_key.is_some(), "tls-cert", tls_cert),
        ("tls", tls.is_some(), "tls-cert", tls_cert),
        ("tls-client-ca", tls_client_ca.is_some(), "tls-cert", tls_cert),
        ("tls-client-auth", client_auth != ClientAuth::Optional, "tls-client-ca", tls_client_ca),
        ("peer-cert", peer_cert.is_some(), "peer-key", peer_key),
        ("peer-key", peer_key.is_some(), "peer-cert", peer_cert),
        ("peer-ca", peer_ca.is_some(), "peer-cert", peer_cert),
    ] {
        if is_set && file.is_none() {
            return Err(Failure::bad_input(
                arguments.sources.locate(&format!("--{option} needs --{needed}")),
            ));
        }
    }
    let mut config = Config::new(arguments.data.clone());
    config.listen.clone_from(&arguments.listen);
    config.advertise.clone_from(&arguments.advertise);
    config.advertise_resp.clone_from(&arguments.advertise_resp);
    config.advertise_http.clone_from(&arguments.advertise_http);
    config.advertise_peer.clone_from(&arguments.advertise_peer);
    config.advertise_standalone.clone_from(&arguments.advertise_standalone);
    config.sentinel_names.clone_from(&arguments.sentinel_name);
    config.resp_port = arguments.resp_port;
    config.level_ports.clone_from(&arguments.level_port);
    config.standalone_port = arguments.standalone_port;
    config.sentinel_port = arguments.sentinel_port;
    config.advertise_sentinel.clone_from(&arguments.advertise_sentinel);
    config.http_port = arguments.http_port;
    config.http_level = arguments.http_level;
    config.peer_port = arguments.peer_port;
    config.join = join;
    config.bootstrap_expect = arguments.bootstrap_expect;
    config.replicas = arguments.replicas;
    config.shards = arguments.shards;
    config.cores = arguments.cores;
    config.password = secret(&arguments.requirepass_file, REQUIREPASS)?;
    config.secret = secret(&arguments.cluster_secret_file, CLUSTER_SECRET)?;
    config.old_secret = secret(&arguments.old_cluster_secret_file, OLD_CLUSTER_SECRET)?;
    config.admin_password = secret(&arguments.admin_password_file, ADMIN_PASSWORD)?;
    config.metrics_password = secret(&arguments.metrics_password_file, METRICS_PASSWORD)?;
    config.allows_open = arguments.allow_open;
    config.allowed_hosts = arguments.allowed_host.iter().map(|name| name.trim().to_owned()).collect();
    let files = |certificate: &Option<PathBuf>, key: &Option<PathBuf>, ca: &Option<PathBuf>| {
        Some(TlsFiles { certificate: certificate.clone()?, key: key.clone()?, ca: ca.clone() })
    };
    config.tls = files(tls_cert, tls_key, tls_client_ca);
    config.peer_tls = files(peer_cert, peer_key, peer_ca);
    if tls.as_deref() == Some("optional") {
        config.tls_mode = TlsMode::Optional;
    }
    config.client_auth = client_auth;
    config.audit_log.clone_from(&arguments.audit_log);
    config.audit_log_bytes = arguments.audit_log_size.unwrap_or(config.audit_log_bytes);
    config.zone.clone_from(&arguments.zone);
    config.region.clone_from(&arguments.region);
    config.simulated_distances.clone_from(&arguments.simulate_distance);
    config.memory_limit = arguments.memory_limit;
    config.nodes_sharing_memory = arguments.share_memory.unwrap_or(config.nodes_sharing_memory);
    config.max_clients = arguments.max_clients;
    config.script_budget = arguments.script_budget;
    config.allow_faults = arguments.allow_faults;
    config.expects_causal = arguments.expect_causal;
    config.stop_delay = arguments.stop_delay;
    config.wait_if_left = arguments.wait_if_left;
    config.holds_upgrade = arguments.hold_upgrade;
    config.trusts_clock = arguments.trust_clock;
    Ok(config)
}
