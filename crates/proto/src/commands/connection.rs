//! Rows of the connection commands, which the frontend executes.

use super::{ConnectionCommand, Family, Row, TrackingCommand};

pub(super) const ROWS: &[Row] = &[
    Row::new(
        "auth",
        -2,
        &["noscript", "loading", "stale", "fast", "no_auth", "allow_busy"],
        Family::Connection(ConnectionCommand::Auth),
    )
    .docs("connection", "1.0.0", "Authenticates the connection with a password.")
    .syntax("[username] password"),
    Row::new("client", -2, &[], Family::Connection(ConnectionCommand::Help)).docs(
        "connection",
        "2.4.0",
        "Inspects and manages client connections.",
    ),
    Row::new(
        "client|caching",
        3,
        &["noscript", "loading", "stale"],
        Family::Connection(ConnectionCommand::Tracking(TrackingCommand::Caching)),
    )
    .docs("connection", "6.0.0", "Turns key tracking on or off for the next command.")
    .syntax("(YES | NO)"),
    Row::new(
        "client|getname",
        2,
        &["noscript", "loading", "stale"],
        Family::Connection(ConnectionCommand::ClientGetName),
    )
    .docs("connection", "2.6.9", "Returns this connection's name."),
    Row::new(
        "client|getredir",
        2,
        &["noscript", "loading", "stale"],
        Family::Connection(ConnectionCommand::Tracking(TrackingCommand::GetRedir)),
    )
    .docs("connection", "6.0.0", "Returns the client ID that receives invalidations."),
    Row::new("client|help", 2, &["loading", "stale"], Family::Connection(ConnectionCommand::Help)).docs(
        "connection",
        "5.0.0",
        "Lists the subcommands.",
    ),
    Row::new(
        "client|id",
        2,
        &["noscript", "loading", "stale"],
        Family::Connection(ConnectionCommand::ClientId),
    )
    .docs("connection", "5.0.0", "Returns this connection's client ID."),
    Row::new(
        "client|info",
        2,
        &["noscript", "loading", "stale"],
        Family::Connection(ConnectionCommand::ClientInfo),
    )
    .docs("connection", "6.2.0", "Describes this connection."),
    Row::new(
        "client|kill",
        -3,
        &["admin", "noscript", "loading", "stale"],
        Family::Connection(ConnectionCommand::ClientKill),
    )
    .docs("connection", "2.4.0", "Closes client connections.")
    .syntax(
        "address | (ID client-id | ADDR address | LADDR address | TYPE (NORMAL | MASTER | \
             SLAVE | REPLICA | PUBSUB) | USER username | MAXAGE seconds | SKIPME (YES | NO))...",
    ),
    Row::new(
        "client|list",
        -2,
        &["noscript", "loading", "stale"],
        Family::Connection(ConnectionCommand::ClientList),
    )
    .docs("connection", "2.4.0", "Lists the client connections.")
    .syntax("[TYPE (NORMAL | MASTER | REPLICA | PUBSUB)] [ID client-id...]")
    .acl(&["@admin", "@dangerous", "@connection"]),
    Row::new(
        "client|no-evict",
        3,
        &["admin", "noscript", "loading", "stale"],
        Family::Connection(ConnectionCommand::ClientNoEvict),
    )
    .docs("connection", "7.0.0", "Has no effect: clients are never evicted.")
    .syntax("(ON | OFF)"),
    Row::new(
        "client|no-touch",
        3,
        &["noscript", "loading", "stale"],
        Family::Connection(ConnectionCommand::ClientNoTouch),
    )
    .docs("connection", "7.2.0", "Sets whether the connection's reads count as uses for eviction.")
    .syntax("(ON | OFF)"),
    Row::new(
        "client|order",
        3,
        &["noscript", "loading", "stale"],
        Family::Connection(ConnectionCommand::ClientOrder),
    )
    .docs("connection", "quartet", "Sets whether the connection's commands keep their order across slots.")
    .syntax("(ALL | SLOT)"),
    Row::new(
        "client|pause",
        -3,
        &["admin", "noscript", "loading", "stale"],
        Family::Connection(ConnectionCommand::ClientPause),
    )
    .docs("connection", "3.0.0", "Delays the commands of this node's Redis clients.")
    .syntax("timeout [WRITE | ALL]"),
    Row::new(
        "client|unpause",
        2,
        &["admin", "noscript", "loading", "stale"],
        Family::Connection(ConnectionCommand::ClientUnpause),
    )
    .docs("connection", "6.2.0", "Ends CLIENT PAUSE."),
    Row::new(
        "client|reply",
        3,
        &["noscript", "loading", "stale"],
        Family::Connection(ConnectionCommand::ClientReply),
    )
    .docs("connection", "3.2.0", "Turns replies on or off, or skips the next one.")
    .syntax("(ON | OFF | SKIP)"),
    Row::new(
        "client|setinfo",
        4,
        &["noscript", "loading", "stale"],
        Family::Connection(ConnectionCommand::ClientSetInfo),
    )
    .docs("connection", "7.2.0", "Records the client library's name or version.")
    .syntax("(LIB-NAME | LIB-VER) value"),
    Row::new(
        "client|setname",
        3,
        &["noscript", "loading", "stale"],
        Family::Connection(ConnectionCommand::ClientSetName),
    )
    .docs("connection", "2.6.9", "Names this connection.")
    .syntax("connection-name"),
    Row::new(
        "client|tracking",
        -3,
        &["noscript", "loading", "stale"],
        Family::Connection(ConnectionCommand::Tracking(TrackingCommand::Tracking)),
    )
    .docs("connection", "6.0.0", "Turns invalidations for client-side caching on or off.")
    .syntax("(ON | OFF) [REDIRECT client-id] [PREFIX prefix...] [BCAST] [OPTIN] [OPTOUT] [NOLOOP]"),
    Row::new(
        "client|trackinginfo",
        2,
        &["noscript", "loading", "stale"],
        Family::Connection(ConnectionCommand::Tracking(TrackingCommand::Info)),
    )
    .docs("connection", "6.2.0", "Returns this connection's tracking options."),
    Row::new(
        "client|unblock",
        -3,
        &["admin", "noscript", "loading", "stale"],
        Family::Connection(ConnectionCommand::ClientUnblock),
    )
    .docs("connection", "5.0.0", "Wakes a blocked client.")
    .syntax("client-id [TIMEOUT | ERROR]"),
    Row::new("echo", 2, &["fast", "stale", "loading"], Family::Connection(ConnectionCommand::Echo))
        .docs("connection", "1.0.0", "Returns its argument.")
        .syntax("message"),
    Row::new(
        "hello",
        -1,
        &["noscript", "loading", "stale", "fast", "no_auth", "allow_busy"],
        Family::Connection(ConnectionCommand::Hello),
    )
    .docs("connection", "6.0.0", "Selects RESP2 or RESP3; can authenticate and set a name.")
    .syntax("[protover [AUTH username password] [SETNAME clientname]]"),
    Row::new("ping", -1, &["fast", "stale", "loading"], Family::Connection(ConnectionCommand::Ping))
        .docs("connection", "1.0.0", "Returns PONG, or its argument.")
        .syntax("[message]"),
    Row::new(
        "quit",
        -1,
        &["noscript", "loading", "stale", "fast", "no_auth", "allow_busy"],
        Family::Connection(ConnectionCommand::Quit),
    )
    .docs("connection", "1.0.0", "Ends the connection after the reply."),
    Row::new(
        "reset",
        1,
        &["noscript", "loading", "stale", "fast", "no_auth", "allow_busy"],
        Family::Connection(ConnectionCommand::Reset),
    )
    .docs("connection", "6.2.0", "Restores the connection's initial state."),
    Row::new("select", 2, &["loading", "stale", "fast"], Family::Connection(ConnectionCommand::Select))
        .docs("connection", "1.0.0", "Switches to a database from 0 to 15.")
        .syntax("index"),
];
