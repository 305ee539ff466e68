//! Nodes that half work, and the relation of the checks to the alerts.

use super::*;

const ALERTS: &str = include_str!("../../../../../packaging/monitoring/alerts.yml");
const PAGE: &str = include_str!("../../../../../docs/reference/doctor.md");

fn marked(cause: &str, has_recovered: bool) -> Cluster {
    let slowness = json!({ "cause": cause, "has_recovered": has_recovered });
    Cluster::of(3).member(2, "slow", json!(true)).member(2, "slowness", slowness)
}

fn fsync(us: u64) -> impl Fn(&mut Value) {
    move |status| status["health"] = json!({ "usual_fsync_us": 500, "slow_fsync_us": us })
}

#[test]
fn the_slow_resource_is_named_while_clients_suffer() {
    assert_contains(&marked("cpu", false).finds(&["cpu_starved"]), "node 2 waits for a CPU");
    assert_contains(&marked("packet-loss", false).finds(&["node_slow"]), "loses packets");
    assert_contains(&marked("round-trip", false).finds(&["node_slow"]), "round trips");
    let disk = marked("disk", false).at(2, fsync(20_000)).finds(&["disk_slow"]);
    assert_contains(&disk, "the disk of node 2 takes 20 ms for an fsync instead of 0.5 ms");
}

#[test]
fn slowness_that_has_ended_or_is_usual_is_a_note() {
    for (cluster, kind) in [
        (marked("disk", true), "[node_avoided]"),
        (marked("disk", false), "[disk_slower]"),
        (Cluster::of(3).all(fsync(20_000)), "[disk_slower]"),
    ] {
        cluster.finds(&[]);
        assert_contains(&notes(&cluster), kind);
    }
}

#[test]
fn a_majority_of_slow_disks_is_found_by_their_past() {
    let cluster = Cluster::of(3).at(1, fsync(400_000)).at(3, fsync(400_000));
    assert_contains(&cluster.finds(&["disk_slow", "disk_slow"]), "the disk of node 3 takes 400 ms");
}

#[test]
fn a_hung_disk_is_one_finding() {
    let cluster = marked("disk", false).at(2, |status| {
        status["health"] = json!({ "is_stuck": true, "is_disk_hung": true, "slow_fsync_us": 9_000_000 });
        status["disk"] = json!("stalled");
        status["ready"] = json!(false);
    });
    assert_contains(&cluster.finds(&["disk_stalled"]), "the disk of node 2 hangs");
}

#[test]
fn connections_are_a_finding_only_while_clients_are_rejected() {
    let with = |clients: u64, rejection_age_s: u64| {
        let connections = json!({ "limit": 100, "busiest_address": ["10.0.0.7", 88] });
        let incidents = json!({ "rejection_age_s": rejection_age_s });
        let process = json!({ "clients": clients, "connections": connections, "incidents": incidents });
        Cluster::of(3).at(2, |status| status["process"] = process)
    };
    assert_contains(&with(100, 600).finds(&["connections_full"]), "88 come from 10.0.0.7");
    with(98, 3).finds(&["connections_full"]);
    with(98, 600).finds(&[]);
    assert_contains(&notes(&with(98, 600)), "node 2 has 98 of its 100 connections");
    with(5, 3).finds(&[]);
    assert_eq!(notes(&with(5, 3)), "");
}

#[test]
fn recent_incidents_are_reported_until_they_are_old() {
    let with =
        |incidents: Value| Cluster::of(3).at(3, |it| it["process"] = json!({ "incidents": incidents }));
    with(json!({ "descriptor_shortage_age_s": 2 })).finds(&["descriptors_exhausted"]);
    with(json!({ "descriptor_shortage_age_s": 60 })).finds(&[]);
    for (field, notable, harmless, kind) in [
        ("failed_requests", json!(100), json!(3), "[requests_failing]"),
        ("failed_handshakes", json!(100), json!(3), "[handshakes_failing]"),
        ("oldest_unresolved_write_s", json!(100), json!(3), "[writes_unresolved]"),
        ("slow_reader_age_s", json!(100), json!(1_000), "[slow_reader]"),
        ("divergence_age_s", json!(100), json!(100_000), "[replicas_diverged]"),
        ("restarting_nodes", json!([2]), json!([]), "[node_restarting]"),
    ] {
        assert_contains(&notes(&with(json!({ field: notable }))), kind);
        assert_eq!(notes(&with(json!({ field: harmless }))), "");
    }
    let old = Cluster::of(3).at(1, |status| status["process"] = json!({ "backup_age_s": 100_000 }));
    assert_contains(&notes(&old), "the latest backup is 27 hours old");
    assert_eq!(notes(&old.at(2, |status| status["process"] = json!({ "backup_age_s": 60 }))), "");
}

#[test]
fn every_alert_has_a_finding_or_a_note() {
    let alerts: Vec<&str> = ALERTS.lines().filter_map(|line| line.trim().strip_prefix("- alert: ")).collect();
    assert!(alerts.len() > 10);
    for alert in alerts.into_iter().filter(|alert| *alert != "QuartetHealthCheckFailing") {
        let start = format!("| `{alert}` | ");
        let row = PAGE.lines().find_map(|line| line.strip_prefix(&start));
        let kinds = row.unwrap_or_else(|| panic!("{alert} has no row")).trim_end_matches(" |");
        for kind in kinds.split(", ") {
            assert!(Kind::ALL.iter().any(|it| it.name() == kind.trim_matches('`')), "{alert}: {kind}");
        }
    }
}

#[test]
fn no_note_fires_the_alert_for_other_findings() {
    let exclusions = ALERTS.lines().filter_map(|line| line.trim().strip_prefix("kind!~"));
    let excluded: Vec<&str> = exclusions.flat_map(|list| list.trim_matches(['"', ',']).split('|')).collect();
    for kind in Kind::ALL.iter().filter(|kind| kind.severity() == Severity::Info && kind.has_metric()) {
        assert!(excluded.contains(&kind.name()), "{}", kind.name());
    }
}
