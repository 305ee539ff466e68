//! Rows of the CLUSTER and QUARTET commands, which the frontend executes.

use super::{ClusterCommand, ConnectionCommand, Family, Row, ServerCommand};

pub(super) const ROWS: &[Row] = &[
    Row::new("asking", 1, &["fast"], Family::Connection(ConnectionCommand::Asking))
        .docs("cluster", "3.0.0", "Has no effect: every node serves every key.")
        .acl(&["@connection"]),
    Row::new("cluster", -2, &[], Family::Cluster(ClusterCommand::Help)).docs(
        "cluster",
        "3.0.0",
        "Inspects the cluster's nodes and hash slots.",
    ),
    Row::new("cluster|help", 2, &["loading", "stale"], Family::Cluster(ClusterCommand::Help)).docs(
        "cluster",
        "5.0.0",
        "Lists the subcommands.",
    ),
    Row::new("cluster|info", 2, &["loading", "stale"], Family::Cluster(ClusterCommand::Info)).docs(
        "cluster",
        "3.0.0",
        "Reports the cluster's state.",
    ),
    Row::new("cluster|keyslot", 3, &["loading", "stale"], Family::Cluster(ClusterCommand::KeySlot))
        .docs("cluster", "3.0.0", "Computes the hash slot of a key.")
        .syntax("key"),
    Row::new("cluster|myid", 2, &["loading", "stale"], Family::Cluster(ClusterCommand::MyId)).docs(
        "cluster",
        "3.0.0",
        "Returns this node's ID.",
    ),
    Row::new("cluster|nodes", 2, &["loading", "stale"], Family::Cluster(ClusterCommand::Nodes)).docs(
        "cluster",
        "3.0.0",
        "Lists the nodes and their hash slots as text.",
    ),
    Row::new("cluster|shards", 2, &["loading", "stale"], Family::Cluster(ClusterCommand::Shards)).docs(
        "cluster",
        "7.0.0",
        "Lists the shards with their hash slots and nodes.",
    ),
    Row::new("cluster|slots", 2, &["loading", "stale"], Family::Cluster(ClusterCommand::Slots)).docs(
        "cluster",
        "3.0.0",
        "Maps hash slot ranges to nodes.",
    ),
    Row::new("quartet", -2, &[], Family::Server(ServerCommand::Help)).docs(
        "quartet",
        "quartet",
        "Inspects and administers the cluster.",
    ),
    Row::new("quartet|activity", -2, &["loading", "stale"], Family::Server(ServerCommand::QuartetActivity))
        .docs(
            "quartet",
            "quartet",
            "Returns this node's request counts and latencies by consistency level as JSON.",
        )
        .syntax("[HISTORY]")
        .acl(&["@dangerous"]),
    Row::new(
        "quartet|backup",
        -3,
        &["admin", "loading", "stale"],
        Family::Server(ServerCommand::QuartetBackup),
    )
    .docs("quartet", "quartet", "Takes and reads a point-in-time snapshot of this node's shards.")
    .syntax("KEEP [time] | BEGIN [time] | STATE [time] | READ shard offset [time] | END [time]"),
    Row::new(
        "quartet|doctor",
        2,
        &["admin", "loading", "stale"],
        Family::Server(ServerCommand::QuartetDoctor),
    )
    .docs("quartet", "quartet", "Checks the health of all nodes and returns the findings as JSON."),
    Row::new(
        "quartet|fault",
        -2,
        &["admin", "loading", "stale"],
        Family::Server(ServerCommand::QuartetFault),
    )
    .docs("quartet", "quartet", "Injects a fault, if fault injection is enabled.")
    .syntax("[action...]"),
    Row::new("quartet|feed", -4, &["noscript"], Family::Server(ServerCommand::QuartetFeed))
        .docs("quartet", "quartet", "Keeps the records and the lag of `quartet migrate`.")
        .syntax("operation record [argument...]")
        .acl(&["@dangerous"]),
    Row::new("quartet|help", 2, &["loading", "stale"], Family::Server(ServerCommand::Help))
        .docs("quartet", "quartet", "Lists the subcommands.")
        .acl(&[]),
    Row::new(
        "quartet|member",
        -4,
        &["admin", "loading", "stale"],
        Family::Server(ServerCommand::QuartetMember),
    )
    .docs("quartet", "quartet", "Drains or removes a node, or sets its zone.")
    .syntax(
        "DRAIN node [UNSAFE] [DRYRUN] | KEEP node | REMOVE node [FORCE] [UNSAFE] [DRYRUN] | ZONE \
             node name",
    ),
    Row::new(
        "quartet|migration",
        -3,
        &["admin", "noscript"],
        Family::Server(ServerCommand::QuartetMigration),
    )
    .docs("quartet", "quartet", "Begins, joins or ends a migration, for `quartet migrate`.")
    .syntax("ATTACH | STAGE number"),
    Row::new("quartet|plan", -2, &["admin", "loading", "stale"], Family::Server(ServerCommand::QuartetPlan))
        .docs("quartet", "quartet", "Returns the planned replica moves as JSON, or pauses or resumes them.")
        .syntax("[PAUSE | RESUME]"),
    Row::new(
        "quartet|recover",
        -3,
        &["admin", "loading", "stale"],
        Family::Server(ServerCommand::QuartetRecover),
    )
    .docs("quartet", "quartet", "Forces recovery after permanent quorum loss; can lose writes.")
    .syntax("SHARD shard node | DIRECTORY [node ...] | REMOVE node"),
    Row::new(
        "quartet|relay",
        -5,
        &["admin", "loading", "stale"],
        Family::Server(ServerCommand::QuartetRelay),
    )
    .docs("quartet", "quartet", "Runs an administrative command on another node.")
    .syntax("node command subcommand [argument...]"),
    Row::new("quartet|replica", 3, &["loading", "stale"], Family::Server(ServerCommand::QuartetReplica))
        .docs("quartet", "quartet", "Returns a key as this node's replica holds it, as JSON.")
        .syntax("key")
        .acl(&["@read"]),
    Row::new(
        "quartet|settings",
        -2,
        &["admin", "loading", "stale"],
        Family::Server(ServerCommand::QuartetSettings),
    )
    .docs("quartet", "quartet", "Returns the cluster settings as JSON, or changes them.")
    .syntax(
        "[REPLICAS count] [REPLACE-AFTER time] [STABLE-READS mode] [WATCH-HISTORY size] \
         [VOTER-REGIONS list] [ARCHIVE mode] [LOCAL-READS mode] [UNSAFE] [DRYRUN]",
    ),
    Row::new("quartet|status", 2, &["loading", "stale"], Family::Server(ServerCommand::QuartetStatus))
        .docs("quartet", "quartet", "Returns nodes, links, shards, leaders and lag as JSON.")
        .acl(&["@dangerous"]),
    Row::new("quartet|trace", 3, &["admin", "loading", "stale"], Family::Server(ServerCommand::QuartetTrace))
        .docs("quartet", "quartet", "Records this node's messages and events, and returns them as JSON.")
        .syntax("seconds | TAKE | END"),
    Row::new(
        "quartet|waits",
        -2,
        &["admin", "loading", "stale"],
        Family::Server(ServerCommand::QuartetWaits),
    )
    .docs("quartet", "quartet", "Returns the newest requests of this node that waited long, and for what.")
    .syntax("[count]"),
    Row::new("quartet|where", 3, &["loading", "stale"], Family::Server(ServerCommand::QuartetWhere))
        .docs("quartet", "quartet", "Returns a key's slot, shard, leader and replicas as JSON.")
        .syntax("key")
        .acl(&[]),
    Row::new("readonly", 1, &["loading", "stale", "fast"], Family::Connection(ConnectionCommand::ReadOnly))
        .docs("cluster", "3.0.0", "Has no effect: every node serves every key.")
        .acl(&["@connection"]),
    Row::new("readwrite", 1, &["loading", "stale", "fast"], Family::Connection(ConnectionCommand::ReadWrite))
        .docs("cluster", "3.0.0", "Has no effect: every node serves every key.")
        .acl(&["@connection"]),
];
