//! The notes on missing precautions.

use super::*;

/// A cluster with every precaution.
fn careful(nodes: u64) -> Cluster {
    Cluster::of(nodes).zones(&"abcabca"[..nodes as usize]).all(|status| {
        status["has_password"] = json!(true);
        status["exposed"] = json!(true);
        status["tls"] = json!("required");
        status["memory_limit_bytes"] = json!(512 * MIB);
        status["process"] = json!({ "uptime_s": 3_600, "backup_age_s": 60, "connections": { "limit": 100 },
            "setup": { "has_admin_password": true, "was_scraped": true, "available_memory_bytes": 1_152 * MIB } });
    })
}

fn kinds_of_notes(cluster: &Cluster) -> Vec<String> {
    cluster.survey().report().notes.into_iter().map(|note| note.kind).collect()
}

#[test]
fn each_missing_precaution_is_a_note_and_no_finding() {
    let setup =
        |field: &str, value: Value| careful(3).at(2, |status| status["process"]["setup"][field] = value);
    let cases = [
        ("faults_allowed", careful(3).at(2, |status| status["faults"] = json!({ "allowed": true }))),
        ("machine_shared", careful(3).member(2, "peer", json!("h1:7202"))),
        ("zone_missing", careful(3).member(2, "zone", Value::Null)),
        ("join_incomplete", setup("is_join_incomplete", json!(true))),
        ("shards_too_few", careful(7)),
        ("headroom_low", setup("available_memory_bytes", json!(1_151 * MIB))),
        ("file_limit_low", careful(3).at(2, |it| it["process"]["connections"]["file_limit"] = json!(256))),
        ("storage_volatile", setup("storage", json!("volatile"))),
        ("storage_remote", setup("storage", json!("remote"))),
        ("storage_shared", setup("storage", json!("root"))),
        ("tls_missing", careful(3).at(2, |status| status["tls"] = json!("optional"))),
        ("user_without_password", setup("open_users", json!(1))),
        ("only_administrators", setup("has_only_administrators", json!(true))),
        ("admin_password_missing", setup("has_admin_password", json!(false))),
        ("wait_if_left_missing", setup("lacks_wait_if_left", json!(true))),
        ("metrics_unread", setup("was_scraped", json!(false))),
        ("backup_missing", careful(3).all(|status| status["process"]["backup_age_s"] = Value::Null)),
    ];
    assert_eq!(notes(&careful(3)), "");
    assert_eq!(cases.len(), super::super::precautions::ALL.len());
    for (kind, cluster) in cases {
        assert_eq!(kinds_of_notes(&cluster), [kind]);
        cluster.finds(&[]);
    }
}

#[test]
fn a_note_names_the_nodes_that_lack_the_precaution() {
    let cluster =
        careful(3).at(2, |status| status["tls"] = json!("off")).at(3, |status| status["tls"] = json!("off"));
    assert_contains(&notes(&cluster), "to nodes 2, 3 without encryption");
}

#[test]
fn a_cluster_for_tests_gets_one_note() {
    let cluster = careful(3).all(|status| {
        status["faults"] = json!({ "allowed": true });
        status["process"]["setup"] = json!({ "storage": "volatile" });
    });
    assert_eq!(kinds_of_notes(&cluster), ["faults_allowed"]);
}
