//! One test for each state of a cluster that the checks must recognize.

mod precautions;
mod sick_nodes;

use super::finding::Kind;
use super::*;
use proto::status::{
    GroupStatus, HolderStatus, NodeStatus, RequestIdStatus, ShardStatus, Status, TransferStatus,
};
use serde_json::{Value, json};

const MIB: u64 = 1024 * 1024;

/// The statuses of a cluster. Node 1 is asked first.
#[derive(Clone)]
pub(crate) struct Cluster(pub(crate) Vec<Value>);

impl Cluster {
    /// A healthy cluster with two shards of 10 MiB. All groups are on the first three nodes.
    pub(crate) fn of(nodes: u64) -> Cluster {
        let voters: Vec<u64> = (1..=nodes.min(3)).collect();
        Cluster::placed(nodes, [&voters, &voters], &voters)
    }

    fn placed(nodes: u64, shards: [&[u64]; 2], metadata: &[u64]) -> Cluster {
        let member = |id: u64| {
            let replicas = shards.iter().chain([&metadata]).filter(|voters| voters.contains(&id)).count();
            json!({ "id": id, "peer": format!("h{id}:7201"), "state": "up", "leaving": "no",
                "replicas": replicas, "newest_protocol": 13 })
        };
        let status = |node: u64| {
            let local = |voters: &[u64], bytes: u64| {
                voters.contains(&node).then(
                    || json!({ "leader": voters[0], "decided": 100, "applied": 100, "data_bytes": bytes }),
                )
            };
            let shard = |voters: &[u64]| json!({ "replicas": voters, "leader": voters[0], "local": local(voters, 10 * MIB) });
            let held = shards.iter().filter(|voters| voters.contains(&node)).count() as u64;
            json!({ "cluster": "c", "node": node, "version": "1.0", "supported_protocol": 13, "ready": true, "disk": "ok",
                "nodes": (1..=nodes).map(member).collect::<Vec<_>>(), "shards": shards.map(shard),
                "directory": local(metadata, 0), "replication_factor": 3, "has_password": false,
                "directory_placement": { "replicas": metadata, "followers": [], "leader": metadata[0] },
                "data_bytes": held * 10 * MIB, "disk_free_bytes": 1024 * MIB })
        };
        Cluster((1..=nodes).map(status).collect()).all(|_| {})
    }

    /// Changes the status of one node.
    pub(crate) fn at(mut self, node: usize, change: impl FnOnce(&mut Value)) -> Cluster {
        change(&mut self.0[node - 1]);
        complete(&mut self.0[node - 1]);
        self
    }

    /// Changes all statuses.
    fn all(mut self, change: impl Fn(&mut Value)) -> Cluster {
        for status in &mut self.0 {
            change(status);
            complete(status);
        }
        self
    }

    /// Changes a field of a member in all statuses.
    fn member(self, node: usize, field: &str, value: Value) -> Cluster {
        self.all(|status| status["nodes"][node - 1][field] = value.clone())
    }

    fn down(self, node: usize) -> Cluster {
        self.member(node, "state", json!("silent"))
    }

    fn zones(self, zones: &str) -> Cluster {
        zones.chars().zip(1..).fold(self, |cluster, (zone, node)| cluster.member(node, "zone", json!(zone)))
    }

    fn survey(&self) -> Survey {
        let mut survey = Survey::new(self.0[0].to_string().as_bytes()).expect("a status");
        for node in survey.others() {
            survey.add(node, Ok(self.0[node as usize - 1].to_string().as_bytes()));
        }
        survey
    }

    /// Asserts exactly these kinds of findings, and returns their text.
    #[track_caller]
    fn finds(&self, kinds: &[&str]) -> String {
        finds(&self.survey(), kinds)
    }
}

/// Adds the fields that a test has left out.
fn complete(status: &mut Value) {
    let certificate = json!({ "expires_at": 0 });
    let defaults = [
        ("", json!(Status::default())),
        ("nodes", json!(NodeStatus { may_vote: true, ..NodeStatus::default() })),
        ("shards", json!(ShardStatus::default())),
        ("shards/local", json!(GroupStatus::default())),
        ("shards/local/request_ids", json!(RequestIdStatus::default())),
        ("directory", json!(GroupStatus::default())),
        ("transfers", json!(TransferStatus::default())),
        ("local_reads/holders", json!(HolderStatus::default())),
        ("certificates", certificate),
    ];
    for (path, defaults) in defaults {
        add_defaults(status, path, &defaults);
    }
}

/// Completes the objects at this path, which leads through all items of a list.
fn add_defaults(value: &mut Value, path: &str, defaults: &Value) {
    match value {
        Value::Array(items) => {
            for item in items {
                add_defaults(item, path, defaults);
            }
        }
        Value::Object(fields) if path.is_empty() => {
            for (name, default) in defaults.as_object().into_iter().flatten() {
                add_defaults(fields.entry(name).or_insert_with(|| default.clone()), "", default);
            }
        }
        Value::Object(fields) => {
            let (name, rest) = path.split_once('/').unwrap_or((path, ""));
            if let Some(inner) = fields.get_mut(name) {
                add_defaults(inner, rest, defaults);
            }
        }
        _ => {}
    }
}

#[track_caller]
fn finds(survey: &Survey, kinds: &[&str]) -> String {
    let findings = survey.report().findings;
    let text = findings.iter().map(Finding::to_string).collect::<Vec<_>>().join("\n");
    assert_eq!(findings.iter().map(|finding| finding.kind.as_str()).collect::<Vec<_>>(), kinds, "{text}");
    text
}

#[track_caller]
fn assert_contains(text: &str, part: &str) {
    assert!(text.contains(part), "{text}");
}

fn rebuild_shards(status: &mut Value) {
    for shard in 0..2 {
        status["shards"][shard]["rebuilding"] = json!(true);
        status["shards"][shard]["local"] = Value::Null;
    }
    status["rebuilding"] = json!(2);
    status["ready"] = json!(false);
    status["data_bytes"] = json!(0);
}

fn lose_metadata_leader(status: &mut Value) {
    status["directory_placement"]["leader"] = Value::Null;
    if status["directory"].is_object() {
        status["directory"]["leader"] = Value::Null;
    }
}

#[test]
fn a_healthy_cluster_has_no_findings() {
    Cluster::of(3).finds(&[]);
    Cluster::of(3).zones("abc").finds(&[]);
    Cluster::of(4).member(4, "leaving", json!("drains")).finds(&[]);
    Cluster::of(5).finds(&[]);
    Cluster::of(3).all(|status| status["has_password"] = json!(true)).finds(&[]);
}

#[test]
fn a_repeated_snapshot_is_named() {
    let fetching = |attempt: u32| {
        let transfers = json!([{ "group": 2, "peer": 1, "attempt": attempt }, { "group": 1, "peer": 2 }]);
        Cluster::of(3).at(3, |status| status["transfers"] = transfers)
    };
    fetching(1).finds(&[]);
    let text = fetching(3).finds(&["snapshot_repeated"]);
    assert_contains(&text, "node 3 is fetching a snapshot of shard 1 again (attempt 3)");
    assert_contains(&text, "give node 1 memory");
}

#[test]
fn one_or_two_nodes_are_too_few() {
    assert_contains(&Cluster::of(1).finds(&["too_few_nodes"]), "start two more");
    assert_contains(&Cluster::of(2).finds(&["too_few_nodes"]), "start a third");
}

#[test]
fn a_node_that_is_down_puts_its_groups_at_risk() {
    let text = Cluster::of(3).down(3).finds(&["quorum_at_risk", "node_down"]);
    assert_contains(
        &text,
        "one more failure can stop 2 shards and the metadata group, because node 3 cannot vote",
    );
    assert_contains(&text, "node 3 is silent; start it");
    Cluster::of(4).down(4).finds(&["node_down"]);
}

#[test]
fn a_removed_node_counts_until_its_replicas_are_replaced() {
    let removed =
        |nodes| Cluster::of(nodes).down(nodes as usize).member(nodes as usize, "leaving", json!("removed"));
    assert_contains(
        &removed(3).finds(&["quorum_at_risk", "node_down"]),
        "3 of its replicas are not replaced",
    );
    removed(4).finds(&[]);
}

#[test]
fn a_silent_member_whose_address_another_has_can_be_removed() {
    let text =
        Cluster::of(4).down(3).member(3, "replaced_by", json!(4)).finds(&["quorum_at_risk", "node_replaced"]);
    assert_contains(&text, "node 4 now has its address h3:7201");
    assert_contains(&text, "it can be removed: `quartet remove 3 --force`");
}

#[test]
fn a_replaced_member_does_not_count_as_a_node() {
    let cluster = Cluster::placed(3, [&[1, 3], &[1, 3]], &[1, 3]).down(2).member(2, "replaced_by", json!(3));
    cluster.finds(&["too_few_nodes", "node_replaced"]);
}

#[test]
fn lost_quorums_come_first() {
    let kinds = ["shard_quorum_lost", "metadata_quorum_lost", "node_down", "node_down"];
    assert_contains(
        &Cluster::of(3).down(2).down(3).finds(&kinds),
        "no quorum for 2 shards, because nodes 2, 3 cannot",
    );
}

#[test]
fn the_metadata_group_can_lose_its_quorum_while_all_shards_serve() {
    let cluster = Cluster::placed(5, [&[1, 2, 3], &[1, 2, 3]], &[1, 4, 5]).down(4).down(5);
    let kinds = ["metadata_quorum_lost", "node_down", "node_down"];
    assert_contains(&cluster.finds(&kinds), "because nodes 4, 5 cannot vote");
    assert_contains(&cluster.all(lose_metadata_leader).finds(&kinds), "because nodes 4, 5 cannot vote");
}

#[test]
fn a_group_without_a_leader_is_named() {
    let shard = Cluster::of(3).at(1, |status| status["shards"][1]["leader"] = Value::Null);
    assert_contains(&shard.finds(&["no_leader"]), "no leader for shard 1");
    assert_contains(
        &Cluster::of(3).all(lose_metadata_leader).finds(&["no_leader"]),
        "for the metadata group",
    );
    assert_contains(
        &Cluster::of(3).at(2, |status| status["ready"] = json!(false)).finds(&["node_not_ready"]),
        "node 2",
    );
}

#[test]
fn a_node_that_rebuilds_cannot_vote() {
    let cluster = Cluster::of(3).at(3, rebuild_shards);
    assert_contains(
        &cluster.finds(&["quorum_at_risk", "node_rebuilding"]),
        "node 3 is rebuilding its replicas of 2 shards;",
    );
    cluster.down(2).finds(&["shard_quorum_lost", "quorum_at_risk", "node_rebuilding", "node_down"]);
    let metadata = Cluster::of(3).at(3, |status| {
        status["rebuilding"] = json!(1);
        status["directory"] = Value::Null;
    });
    assert_contains(
        &metadata.finds(&["quorum_at_risk", "node_rebuilding"]),
        "replicas of the metadata group",
    );
}

#[test]
fn filling_a_replica_that_does_not_vote_yet_is_no_risk() {
    let moving = Cluster::of(4).all(|status| {
        for shard in 0..2 {
            status["shards"][shard]["next"] = json!([1, 2, 4]);
        }
    });
    moving.at(4, rebuild_shards).finds(&[]);
}

#[test]
fn a_replica_lags_if_it_lacks_what_was_committed_a_moment_ago() {
    let at = |leader: u64, follower: u64| {
        let set = |index: u64| {
            move |status: &mut Value| {
                status["shards"][0]["local"]["decided"] = json!(index);
                status["shards"][0]["local"]["applied"] = json!(index);
            }
        };
        Cluster::of(3).all(set(leader)).at(3, set(follower)).survey()
    };
    assert!(!at(100, 100).needs_second());
    let first = at(5_000, 4_999);
    assert!(first.needs_second());
    let mut busy = at(9_000, 8_000);
    let mut stuck = at(5_000, 4_999);
    busy.follow(&first);
    stuck.follow(&first);
    finds(&busy, &[]);
    assert_contains(&finds(&stuck, &["replica_lagging"]), "node 3 is 1 log entries behind in shard 0");
    assert!(!stuck.needs_second());
    Cluster::of(3).at(2, |status| status["shards"][0]["local"] = Value::Null).finds(&["replica_lagging"]);
}

#[test]
fn nodes_that_cannot_be_asked_are_not_taken_for_healthy() {
    let cluster = Cluster::of(4);
    let mut survey = Survey::new(cluster.0[0].to_string().as_bytes()).expect("a status");
    survey.add(2, Err("connection refused".to_owned()));
    survey.add(3, Ok(cluster.0[1].to_string().as_bytes()));
    let stranger = cluster.at(4, |status| status["cluster"] = json!("other"));
    survey.add(4, Ok(stranger.0[3].to_string().as_bytes()));
    let text = finds(&survey, &["node_not_inspected"; 3]);
    assert_contains(&text, "node 2 is up, but its state is unknown: connection refused");
    assert_contains(&text, "node 3 is up, but its state is unknown: a different node replied");
    assert!(!survey.report().is_complete());
    assert!(Survey::new(b"{}").is_err());
}

#[test]
fn a_broken_link_between_two_running_nodes_is_named() {
    let relayed = Cluster::of(3).at(3, |status| status["nodes"][1]["via"] = json!(1));
    assert_contains(&relayed.finds(&["link_down"]), "nodes 2 and 3 have no direct link;");
    Cluster::of(3).at(2, |status| status["nodes"][2]["state"] = json!("silent")).finds(&["link_down"]);
}

#[test]
fn a_drain_of_one_of_three_leaves_a_single_voter() {
    let cluster =
        Cluster::placed(3, [&[1, 2], &[1, 2]], &[1, 2]).member(3, "leaving", json!("drains")).all(|status| {
            for shard in 0..2 {
                status["shards"][shard]["followers"] = json!([2]);
            }
            status["directory_placement"]["followers"] = json!([2]);
        });
    let text = cluster.finds(&["single_voter"]);
    assert_contains(&text, "only one voter for 2 shards and the metadata group, on node 1");
    assert_contains(&text, "`quartet drain 3 --undo`");
}

#[test]
fn too_few_or_an_even_number_of_voters_are_named() {
    assert_contains(
        &Cluster::placed(4, [&[1, 2, 3, 4], &[1, 2, 3]], &[1, 2, 3]).finds(&["even_voters"]),
        "for shard 0",
    );
    let pair = Cluster::placed(3, [&[1, 2], &[1, 2]], &[1, 2]).member(3, "leaving", json!("drains"));
    assert_contains(
        &pair.finds(&["two_voters"]),
        "one failure loses the quorum; run `quartet drain 3 --undo`",
    );
    let five = |nodes| Cluster::of(nodes).all(|status| status["replication_factor"] = json!(5));
    assert_contains(&five(5).finds(&["under_replicated"]), "configured 5 voters for 2 shards");
    five(3).finds(&[]);
}

#[test]
fn a_zone_must_not_hold_a_majority() {
    let both = ["shard_zone_risk", "metadata_zone_risk"];
    let text = Cluster::of(3).zones("aab").finds(&both);
    assert_contains(
        &text,
        "a failure of zone a (nodes 1, 2) would stop 2 shards; run nodes in at least three zones",
    );
    Cluster::of(3).zones("aaa").finds(&both);
    Cluster::of(3).zones("a").finds(&[]);
    let spread: [&[u64]; 2] = [&[1, 2, 3], &[4, 5, 6]];
    let crowded = Cluster::placed(6, spread, &[1, 2, 4]).zones("abcabc");
    assert_contains(
        &crowded.finds(&["metadata_zone_risk"]),
        "zone a (nodes 1, 4) would stop the metadata group",
    );
    Cluster::placed(6, spread, &[1, 2, 3, 4, 5]).zones("abcabc").finds(&[]);
}

#[test]
fn memory_is_checked_against_the_limit() {
    let limited = |mib: u64| Cluster::of(3).at(2, |status| status["memory_limit_bytes"] = json!(mib * MIB));
    assert_contains(
        &limited(20).finds(&["memory_full"]),
        "node 2 uses 20.0 MiB of its memory limit of 20.0 MiB",
    );
    limited(22).finds(&["memory_low"]);
    limited(23).finds(&[]);
}

#[test]
fn more_nodes_are_not_advised_for_one_large_shard() {
    let advice = |mib: u64, slot: Value| {
        let full = |status: &mut Value| {
            status["memory_limit_bytes"] = json!(20 * MIB);
            let replica = &mut status["shards"][1]["local"];
            replica["data_bytes"] = json!(mib * MIB);
            replica["large_slot"] = slot;
        };
        let text = Cluster::of(3).at(2, full).finds(&["memory_full"]);
        assert_eq!(text.contains("add nodes"), mib < 15, "{text}");
        text
    };
    advice(12, json!({ "slot": 9 }));
    assert_contains(&advice(18, json!({ "slot": 9, "database": 8 })), "shard 1 with database 8");
    assert_contains(&advice(18, json!({ "slot": 9 })), "18.0 MiB of it for shard 1 with slot 9");
    assert_contains(&advice(18, Value::Null), "more --shards");
}

#[test]
fn workers_without_a_replica_are_noted() {
    let with = |cores: u8| Cluster::of(4).at(2, |status| status["cores"] = json!(cores));
    let is_noted = |cluster: Cluster| cluster.survey().report().has(Kind::WorkersUnused);
    assert!(is_noted(with(3)) && !is_noted(with(2)));
    assert!(!is_noted(with(3).member(2, "leaving", json!("drains"))));
    with(3).finds(&[]);
}

#[test]
fn a_new_node_is_too_small_before_it_is_filled() {
    let small = |status: &mut Value| {
        status["memory_limit_bytes"] = json!(15 * MIB);
        status["disk_free_bytes"] = json!(270 * MIB);
    };
    let spare = Cluster::of(4).at(4, small);
    spare.finds(&[]);
    let next = |shard: usize| move |status: &mut Value| status["shards"][shard]["next"] = json!([1, 2, 4]);
    let one_move = spare.all(next(0));
    one_move.finds(&[]);
    let heavy = |status: &mut Value| status["shards"][0]["local"]["weight_bytes"] = json!(30 * MIB);
    Cluster::of(4).at(4, small).all(next(0)).at(1, heavy).finds(&["disk_too_small"]);
    let text = one_move.all(next(1)).finds(&["memory_too_small", "disk_too_small"]);
    assert_contains(&text, "node 4 needs 20.0 MiB for its replicas, but its memory limit is 15.0 MiB");
    // The third node of three must hold everything, even if no move has begun.
    let third = Cluster::placed(3, [&[1], &[1]], &[1, 2, 3]).at(3, small);
    third.finds(&["single_voter", "memory_too_small", "disk_too_small"]);
}

#[test]
fn a_slow_node_is_named() {
    assert_contains(&Cluster::of(3).member(2, "slow", json!(true)).finds(&["node_slow"]), "node 2 is");
}

#[test]
fn disks_clocks_and_paused_moves_are_named() {
    for (state, kind) in [("out", "disk_full"), ("low", "disk_low"), ("stalled", "disk_stalled")] {
        assert_contains(
            &Cluster::of(3).at(2, |status| status["disk"] = json!(state)).finds(&[kind]),
            "disk of node 2",
        );
    }
    assert_contains(
        &Cluster::of(3).member(2, "clock_ahead_ms", json!(9_000)).finds(&["clock_wrong"]),
        "clock of node 2",
    );
    Cluster::of(3).at(1, |status| status["clock"] = json!("disputed")).finds(&["clock_wrong"]);
    assert_contains(
        &Cluster::of(3).all(|status| status["moves_paused"] = json!(true)).finds(&["moves_paused"]),
        "--resume",
    );
}

#[test]
fn a_node_without_the_password_of_the_others_exposes_all_keys() {
    let protect = |status: &mut Value| status["has_password"] = json!(true);
    let cluster = Cluster::of(3).at(1, protect).at(2, protect);
    assert_contains(
        &cluster.finds(&["password_missing"]),
        "through node 3: a password is set only on nodes 1, 2",
    );
}

#[test]
fn a_rolling_upgrade_shows_nothing_but_mixed_versions() {
    let numbers = Cluster::of(3).at(2, |status| status["version"] = json!("1.1"));
    assert_contains(&numbers.finds(&["mixed_versions"]), "1.1 (protocol 13) on node 2");
    for new in [1, 2] {
        let cluster = Cluster::of(3).at(new, |status| status["supported_protocol"] = json!(14));
        assert_contains(&cluster.finds(&["mixed_versions"]), &format!("1.0 (protocol 14) on node {new}"));
    }
}

#[test]
fn a_held_upgrade_has_mixed_versions_only_while_an_old_node_remains() {
    let hold = |status: &mut Value| {
        status["supported_protocol"] = json!(14);
        status["holds_upgrade"] = json!(true);
    };
    assert_contains(&Cluster::of(3).at(2, hold).finds(&["mixed_versions"]), "(protocol 14) on node 2");
    let held = Cluster::of(3).all(hold);
    held.finds(&[]);
    let for_metrics = Survey::new(held.0[0].to_string().as_bytes()).expect("a status").report();
    assert!(for_metrics.has(Kind::UpgradeHeld) && !for_metrics.has(Kind::MixedVersions));
}

#[test]
fn a_node_without_a_password_is_reported_if_other_machines_can_connect() {
    let cluster = Cluster::of(3).at(2, |status| status["exposed"] = json!(true));
    assert_contains(&cluster.finds(&["open_to_network"]), "connect to node 2 without a password");
    let cluster = cluster.at(2, |status| status["refuses_open_logins"] = json!(true));
    assert_contains(&cluster.finds(&["clients_denied"]), "other machines cannot use it on node 2");
    cluster.all(|status| status["has_password"] = json!(true)).finds(&[]);
}

#[test]
fn certificates_are_reported_when_their_renewal_is_overdue() {
    let with = |left_days: i64, lifetime_days: i64| {
        let certificate = json!({ "option": "tls-cert", "expires_in_s": left_days * 86_400, "lifetime_s": lifetime_days * 86_400 });
        Cluster::of(3).at(2, |status| status["certificates"] = json!([certificate]))
    };
    with(15, 365).finds(&[]);
    with(3, 7).finds(&[]);
    assert_contains(
        &with(13, 365).finds(&["certificate_expiring"]),
        "--tls-cert on node 2 expires in 13 days",
    );
    with(-1, 365).finds(&["certificate_expired"]);
    let rejected =
        Cluster::of(3).at(1, |status| status["certificate_errors"] = json!(["a.key: it is empty"]));
    assert_contains(&rejected.finds(&["certificate_rejected"]), "a.key: it is empty");
    Cluster::of(3).at(1, |status| status["audit_log_failing"] = json!(true)).finds(&["audit_log_failing"]);
    Cluster::of(3)
        .at(1, |status| status["ignores_password_file"] = json!(true))
        .finds(&["password_file_ignored"]);
    let outdated = Cluster::of(3).at(1, |status| status["outdated_users_on"] = json!([3]));
    assert_contains(&outdated.finds(&["users_outdated"]), "has not reached node 3");
    Cluster::of(3).at(1, |status| status["blocked_users"] = json!(["ann"])).finds(&["user_blocked"]);
    Cluster::of(3)
        .at(1, |status| status["certificate_warnings"] = json!(["x"]))
        .finds(&["certificate_unusable"]);
}

#[test]
fn shards_without_room_for_request_ids_or_replies_are_reported() {
    let with = |is_full: bool, age_ms: Option<u64>, has_missed_retry: bool| {
        let table =
            json!({ "is_full": is_full, "early_drop_age_ms": age_ms, "has_missed_retry": has_missed_retry });
        Cluster::of(3).at(2, |status| status["shards"][1]["local"]["request_ids"] = table)
    };
    with(false, None, true).finds(&[]);
    with(false, Some(800), false).finds(&[]);
    assert_contains(&with(true, None, false).finds(&["request_ids_full"]), "is full in shard 1,");
    assert_contains(
        &with(false, Some(800), true).finds(&["replies_dropped"]),
        "after only 800 ms in shard 1,",
    );
}

#[test]
fn a_node_whose_shards_do_not_fit_is_full_or_has_paused() {
    let with = |paused_learners: u64| {
        Cluster::of(3).at(2, |status| {
            status["memory_limit_bytes"] = json!(64 * MIB);
            status["data_bytes"] = json!(50 * MIB);
            status["needed_bytes"] = json!(70 * MIB);
            status["paused_learners"] = json!(paused_learners);
        })
    };
    with(0).finds(&["memory_full"]);
    assert_contains(&with(2).finds(&["learner_full"]), "needs 70.0 MiB");
}

#[test]
fn memory_of_unresolved_writes_is_not_blamed_on_keys() {
    let with = |limit: Option<u64>, mib: u64, can_evict: bool| {
        Cluster::of(3).at(2, |status| {
            status["memory_limit_bytes"] = json!(limit);
            status["can_evict"] = json!(can_evict);
            status["data_bytes"] = json!((20 + mib) * MIB);
            status["unresolved_bytes"] = json!(mib * MIB);
        })
    };
    for cluster in [with(Some(64 * MIB), 44, false), with(Some(64 * MIB), 44, true), with(None, 1024, false)]
    {
        let text = cluster.finds(&["memory_full"]);
        assert!(text.contains("reconnect it") && !text.contains("delete keys"), "{text}");
    }
    assert_contains(&with(Some(21 * MIB), 1, false).finds(&["memory_full"]), "delete keys");
    with(None, 1000, false).finds(&["memory_low"]);
    with(None, 500, false).finds(&[]);
    with(Some(64 * MIB), 40, true).finds(&[]);
}

#[test]
fn false_matches_and_missing_conflict_records_are_reported() {
    let rates = |origins: f64, hints: f64, clients: f64| {
        let rates =
            json!({ "false_match_rates": { "origins": origins, "hints": hints, "clients": clients } });
        Cluster::of(3).at(2, |status| status["bookkeeping"] = rates)
    };
    rates(1e-5, 0.5, 1e-7).finds(&[]);
    assert_contains(&rates(0.04, 0.0, 0.0).finds(&["false_matches"]), "up to 4% of the causal");
    assert_contains(&rates(0.0, 0.0, 1e-3).finds(&["false_matches"]), "up to 1 in 1000 of the writes");
    rates(0.0, 0.5, 0.0).at(3, |status| status["hints"] = json!(1)).finds(&["false_matches"]);
    let file = |is_failing: bool, dropped_s_ago: Option<u64>| {
        let file = json!({ "is_failing": is_failing, "dropped_s_ago": dropped_s_ago });
        Cluster::of(3).at(2, |status| status["conflict_file"] = file)
    };
    file(false, Some(3_600)).finds(&[]);
    assert_contains(&file(false, Some(5)).finds(&["conflict_records_dropped"]), "node 2 dropped");
    file(true, None).finds(&["conflict_file_failing"]);
}

#[test]
fn a_node_that_is_refused_read_leases_gets_a_note_and_no_finding() {
    let notes = |refused_ms: u64| {
        let local_reads = json!({ "holders": [{ "node": 3, "waited_us": 9, "refused_ms": refused_ms }] });
        let cluster = Cluster::of(3).at(2, |status| status["local_reads"] = local_reads);
        cluster.finds(&[]);
        cluster.survey().report().notes.iter().map(Finding::to_string).collect::<String>()
    };
    assert_eq!(notes(0), "");
    assert_contains(&notes(500), "node 3 gets no read leases from node 2");
}

#[test]
fn causal_requests_without_stable_reads_get_a_note_and_no_finding() {
    let notes = |status: &str, is_used: bool| {
        let stable_reads = json!({ "status": status, "is_used": is_used });
        let cluster = Cluster::of(3).at(2, |status| status["stable_reads"] = stable_reads);
        cluster.finds(&[]);
        cluster.survey().report().notes.iter().map(Finding::to_string).collect::<String>()
    };
    assert_eq!([notes("on", true), notes("lacks-shards", false)], ["", ""]);
    assert_contains(
        &notes("lacks-shards", true),
        "at node 2 can fail with BEHIND in a partition, because some shards",
    );
    assert_contains(&notes("off", true), "--stable-reads auto");
    let cause = worker::levels::RestartCause::Memory.name();
    let restarted = json!({ "status": "starting", "is_used": true, "restart_cause": cause });
    let cluster = Cluster::of(3).at(2, |status| status["stable_reads"] = restarted);
    assert_contains(&cluster.survey().report().notes[0].to_string(), "too much memory");
}

#[test]
fn a_status_without_the_fields_that_the_checks_need_is_rejected() {
    for field in ["directory_placement", "replication_factor", "disk"] {
        let mut status = Cluster::of(3).0.remove(0);
        status.as_object_mut().expect("an object").remove(field);
        let why = Survey::new(status.to_string().as_bytes()).expect_err("it is incomplete");
        assert_contains(&why, &format!("missing field `{field}`"));
    }
}

#[test]
fn the_documentation_lists_every_kind_with_its_severity() {
    let page = include_str!("../../../../../docs/reference/doctor.md");
    for kind in Kind::ALL {
        let severity = json!(kind.severity());
        assert_contains(page, &format!("| `{}` | {} |", kind.name(), severity.as_str().expect("a name")));
    }
}

fn notes(cluster: &Cluster) -> String {
    cluster.survey().report().notes.iter().map(Finding::to_string).collect::<Vec<_>>().join("\n")
}

#[test]
fn lost_writes_are_a_note_that_counts_each_write_once() {
    let losing = |count: u64| json!({ "is_failing": false, "recent_losses": count });
    let cluster = Cluster::of(3).all(|status| status["conflict_file"] = losing(0));
    assert_eq!(notes(&cluster), "");
    let cluster =
        cluster.at(2, |it| it["conflict_file"] = losing(7)).at(3, |it| it["conflict_file"] = losing(5));
    cluster.finds(&[]);
    assert_contains(&notes(&cluster), "at least 7 acknowledged causal or eventual writes were lost");
}

#[test]
fn the_advice_to_remove_a_node_says_what_it_loses() {
    let findings = Cluster::of(5).down(5).finds(&["node_down"]);
    assert_contains(&findings, "--force` if it is permanently lost, which discards the causal");
}

#[test]
fn a_container_without_a_memory_limit_is_a_note() {
    let cluster = Cluster::of(3).at(2, |it| it["process"] = json!({ "container_memory_bytes": 512 * MIB }));
    cluster.finds(&[]);
    assert_contains(&notes(&cluster), "no memory limit keeps node 2 within a container of 512.0 MiB");
    let limited = |mib: u64| notes(&cluster.clone().at(2, |it| it["memory_limit_bytes"] = json!(mib * MIB)));
    assert_contains(&limited(2_048), "memory_unlimited");
    assert_eq!(limited(256), "");
}

#[test]
fn a_node_without_the_default_limit_is_a_finding_unless_the_operator_has_chosen_that() {
    let with = |source: &str| Cluster::of(3).at(2, |it| it["memory_limit_source"] = json!(source));
    assert_contains(&with("exempt").finds(&["memory_exempt"]), "set maxmemory with CONFIG SET");
    assert_eq!(notes(&with("exempt")), "");
    with("option").finds(&[]);
    assert_contains(&notes(&with("option")), "no memory limit keeps node 2 within the machine's memory");
}

#[test]
fn an_archive_is_behind_if_no_node_knows_a_recent_restorable_time() {
    let stale = Cluster::of(3).all(|status| {
        status["archive"] = json!({});
        status["process"] = json!({ "restorable_age_s": 400 });
    });
    assert_contains(&stale.finds(&["archive_behind"]), "400 s old");
    stale.at(2, |status| status["process"]["restorable_age_s"] = json!(70)).finds(&[]);
}

#[test]
fn an_expected_archiver_must_call_and_store_something() {
    let expecting = |process: Value| {
        Cluster::of(3).all(|status| {
            status["archive"] = json!({});
            status["process"] = process.clone();
        })
    };
    let restarted = expecting(json!({ "uptime_s": 5 }));
    restarted.finds(&[]);
    restarted.at(3, |status| status["process"]["uptime_s"] = json!(60)).finds(&["archive_behind"]);
    expecting(json!({ "uptime_s": 900, "archiver_age_s": 60 })).finds(&[]);
    expecting(json!({ "uptime_s": 900, "archiver_age_s": 200 })).finds(&["archive_behind"]);
}

#[test]
fn the_time_is_ahead_only_if_all_good_clocks_show_that() {
    let ahead = |status: &mut Value| status["time_ahead_ms"] = json!(60_000);
    let cluster = Cluster::of(3).all(|status| status["clock"] = json!("ok"));
    cluster.clone().at(2, ahead).finds(&[]);
    cluster.all(ahead).finds(&["time_ahead"]);
}
