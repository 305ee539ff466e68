//! Rows of the server commands, which the frontend executes.

use super::{Family, Row, ServerCommand};

pub(super) const ROWS: &[Row] = &[
    Row::new("bgrewriteaof", 1, &["admin", "noscript"], Family::Server(ServerCommand::BgRewriteAof)).docs(
        "server",
        "1.0.0",
        "Has no effect: the log is compacted automatically.",
    ),
    Row::new("bgsave", -1, &["admin", "noscript"], Family::Server(ServerCommand::BgSave))
        .docs("server", "1.0.0", "Has no effect: acknowledged writes are already on disk.")
        .syntax("[SCHEDULE]"),
    Row::new("command", -1, &["loading", "stale"], Family::Server(ServerCommand::Command))
        .docs("server", "2.8.13", "Describes all commands.")
        .acl(&["@connection"]),
    Row::new("command|count", 2, &["loading", "stale"], Family::Server(ServerCommand::CommandCount))
        .docs("server", "2.8.13", "Counts the commands.")
        .acl(&["@connection"]),
    Row::new("command|docs", -2, &["loading", "stale"], Family::Server(ServerCommand::CommandDocs))
        .docs("server", "7.0.0", "Returns the summary and arguments of commands.")
        .syntax("[command-name...]")
        .acl(&["@connection"]),
    Row::new("command|getkeys", -3, &["loading", "stale"], Family::Server(ServerCommand::CommandGetKeys))
        .docs("server", "2.8.13", "Lists the keys in a command line.")
        .syntax("command [argument...]")
        .acl(&["@connection"]),
    Row::new(
        "command|getkeysandflags",
        -3,
        &["loading", "stale"],
        Family::Server(ServerCommand::CommandGetKeysAndFlags),
    )
    .docs("server", "7.0.0", "Lists the keys in a command line with their access flags.")
    .syntax("command [argument...]")
    .acl(&["@connection"]),
    Row::new("command|help", 2, &["loading", "stale"], Family::Server(ServerCommand::Help))
        .docs("server", "5.0.0", "Lists the subcommands.")
        .acl(&["@connection"]),
    Row::new("command|info", -2, &["loading", "stale"], Family::Server(ServerCommand::CommandInfo))
        .docs("server", "2.8.13", "Returns the arity, flags and key positions of commands.")
        .syntax("[command-name...]")
        .acl(&["@connection"]),
    Row::new("command|list", -2, &["loading", "stale"], Family::Server(ServerCommand::CommandList))
        .docs("server", "7.0.0", "Lists command names, optionally filtered.")
        .syntax("[FILTERBY (MODULE module-name | ACLCAT category | PATTERN pattern)]")
        .acl(&["@connection"]),
    Row::new("config", -2, &[], Family::Server(ServerCommand::Help)).docs(
        "server",
        "2.0.0",
        "Reads and changes settings.",
    ),
    Row::new(
        "config|get",
        -3,
        &["admin", "noscript", "loading", "stale"],
        Family::Server(ServerCommand::ConfigGet),
    )
    .docs("server", "2.0.0", "Returns the settings that match glob patterns.")
    .syntax("parameter..."),
    Row::new("config|help", 2, &["loading", "stale"], Family::Server(ServerCommand::Help))
        .docs("server", "5.0.0", "Lists the subcommands.")
        .acl(&[]),
    Row::new(
        "config|resetstat",
        2,
        &["admin", "noscript", "loading", "stale"],
        Family::Server(ServerCommand::ConfigResetStat),
    )
    .docs("server", "2.0.0", "Resets this node's statistics."),
    Row::new(
        "config|set",
        -4,
        &["admin", "noscript", "loading", "stale"],
        Family::Server(ServerCommand::ConfigSet),
    )
    .docs("server", "2.0.0", "Changes settings; ignores Redis's tuning parameters.")
    .syntax("(parameter value)..."),
    // As in Redis, its subcommands are arguments. ACL rules such as `+debug|object` rely on that.
    Row::new("debug", -2, &["admin", "noscript", "loading", "stale"], Family::Server(ServerCommand::Debug))
        .docs("server", "1.0.0", "Reloads or stalls this node, if fault injection is enabled.")
        .syntax("(RELOAD | SLEEP seconds)"),
    Row::new("hotkeys", -2, &[], Family::Server(ServerCommand::Help)).docs(
        "server",
        "8.6.0",
        "Finds the busiest keys of the cluster.",
    ),
    Row::new("hotkeys|get", 2, &["admin", "noscript"], Family::Server(ServerCommand::HotKeys)).docs(
        "server",
        "8.6.0",
        "Returns the busiest keys that the user may read.",
    ),
    Row::new("hotkeys|help", 2, &["loading", "stale"], Family::Server(ServerCommand::Help))
        .docs("server", "8.6.1", "Lists the subcommands.")
        .acl(&[]),
    Row::new("hotkeys|reset", 2, &["admin", "noscript"], Family::Server(ServerCommand::HotKeys)).docs(
        "server",
        "8.6.0",
        "Discards the results.",
    ),
    Row::new("hotkeys|start", -2, &["admin", "noscript"], Family::Server(ServerCommand::HotKeys))
        .docs("server", "8.6.0", "Starts to track keys on all nodes.")
        .syntax(
            "METRICS count [CPU] [NET] [COUNT k] [DURATION seconds] [SAMPLE ratio] [SLOTS numslots slot...]",
        ),
    Row::new("hotkeys|stop", 2, &["admin", "noscript"], Family::Server(ServerCommand::HotKeys)).docs(
        "server",
        "8.6.0",
        "Stops tracking and keeps the results.",
    ),
    Row::new("info", -1, &["loading", "stale"], Family::Server(ServerCommand::Info))
        .docs("server", "1.0.0", "Reports this node's state and statistics.")
        .syntax("[section...]")
        .acl(&["@dangerous"]),
    Row::new("lastsave", 1, &["loading", "stale", "fast"], Family::Server(ServerCommand::LastSave))
        .docs("server", "1.0.0", "Returns the current time: acknowledged writes are already on disk.")
        .acl(&["@admin", "@dangerous"]),
    Row::new("latency", -2, &[], Family::Server(ServerCommand::Help)).docs(
        "server",
        "2.8.13",
        "Inspects this node's latency monitor.",
    ),
    Row::new(
        "latency|doctor",
        2,
        &["admin", "noscript", "loading", "stale"],
        Family::Server(ServerCommand::LatencyDoctor),
    )
    .docs("server", "2.8.13", "Summarizes latency spikes as text."),
    Row::new("latency|help", 2, &["loading", "stale"], Family::Server(ServerCommand::Help))
        .docs("server", "2.8.13", "Lists the subcommands.")
        .acl(&[]),
    Row::new(
        "latency|histogram",
        -2,
        &["admin", "noscript", "loading", "stale"],
        Family::Server(ServerCommand::LatencyHistogram),
    )
    .docs("server", "7.0.0", "Returns the cumulative distribution of latencies of commands.")
    .syntax("[command...]"),
    Row::new(
        "latency|history",
        3,
        &["admin", "noscript", "loading", "stale"],
        Family::Server(ServerCommand::LatencyHistory),
    )
    .docs("server", "2.8.13", "Lists the latency spikes of an event.")
    .syntax("event"),
    Row::new(
        "latency|latest",
        2,
        &["admin", "noscript", "loading", "stale"],
        Family::Server(ServerCommand::LatencyLatest),
    )
    .docs("server", "2.8.13", "Returns the most recent latency spike of each event."),
    Row::new(
        "latency|reset",
        -2,
        &["admin", "noscript", "loading", "stale"],
        Family::Server(ServerCommand::LatencyReset),
    )
    .docs("server", "2.8.13", "Clears the recorded latency spikes.")
    .syntax("[event...]"),
    Row::new("memory", -2, &[], Family::Server(ServerCommand::Help)).docs(
        "server",
        "4.0.0",
        "Inspects memory usage.",
    ),
    Row::new("memory|help", 2, &["loading", "stale"], Family::Server(ServerCommand::Help))
        .docs("server", "4.0.0", "Lists the subcommands.")
        .acl(&[]),
    Row::new("memory|stats", 2, &[], Family::Server(ServerCommand::MemoryStats))
        .docs("server", "4.0.0", "Reports this node's memory usage.")
        .acl(&[]),
    Row::new("module", -2, &[], Family::Server(ServerCommand::Help)).docs(
        "server",
        "4.0.0",
        "Inspects modules.",
    ),
    Row::new("module|help", 2, &["loading", "stale"], Family::Server(ServerCommand::Help))
        .docs("server", "5.0.0", "Lists the subcommands.")
        .acl(&[]),
    Row::new("module|list", 2, &["admin", "noscript"], Family::Server(ServerCommand::ModuleList)).docs(
        "server",
        "4.0.0",
        "Lists ReJSON, whose commands are built in.",
    ),
    Row::new(
        "monitor",
        1,
        &["admin", "noscript", "loading", "stale"],
        Family::Server(ServerCommand::Monitor),
    )
    .docs("server", "1.0.0", "Streams every command that this node receives."),
    Row::new(
        "replconf",
        -1,
        &["admin", "noscript", "loading", "stale", "allow_busy"],
        Family::Server(ServerCommand::ReplConf),
    )
    .docs("server", "3.0.0", "Sets the options of SYNC.")
    .syntax("[(option value)...]"),
    Row::new("role", 1, &["noscript", "loading", "stale", "fast"], Family::Server(ServerCommand::Role))
        .docs("server", "2.8.12", "Returns `master`: every node accepts writes.")
        .acl(&["@admin", "@dangerous"]),
    Row::new("save", 1, &["admin", "noscript", "no_multi"], Family::Server(ServerCommand::Save)).docs(
        "server",
        "1.0.0",
        "Has no effect: acknowledged writes are already on disk.",
    ),
    Row::new("slowlog", -2, &[], Family::Server(ServerCommand::Help)).docs(
        "server",
        "2.2.12",
        "Inspects this node's slow log.",
    ),
    Row::new("slowlog|get", -2, &["admin", "loading", "stale"], Family::Server(ServerCommand::SlowlogGet))
        .docs("server", "2.2.12", "Returns the newest entries of this node's slow log.")
        .syntax("[count]"),
    Row::new("slowlog|help", 2, &["loading", "stale"], Family::Server(ServerCommand::Help))
        .docs("server", "6.2.0", "Lists the subcommands.")
        .acl(&[]),
    Row::new("slowlog|len", 2, &["admin", "loading", "stale"], Family::Server(ServerCommand::SlowlogLen))
        .docs("server", "2.2.12", "Counts the entries of this node's slow log."),
    Row::new("slowlog|reset", 2, &["admin", "loading", "stale"], Family::Server(ServerCommand::SlowlogReset))
        .docs("server", "2.2.12", "Clears this node's slow log."),
    Row::new(
        "sync",
        1,
        &["admin", "noscript", "no_async_loading", "no_multi"],
        Family::Server(ServerCommand::Sync),
    )
    .docs("server", "1.0.0", "Returns the cluster's data as an RDB file, after REPLCONF rdb-only 1."),
    Row::new("time", 1, &["loading", "stale", "fast"], Family::Server(ServerCommand::Time))
        .docs("server", "2.6.0", "Returns the Unix time on which the nodes agree, and by which keys expire.")
        .acl(&[]),
];
