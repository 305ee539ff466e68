//! Which component executes a command, and which handler.
//!
//! The Redis frontend matches these enums exhaustively, so a new variant does not compile until it
//! has a handler.

use super::Parser;

/// The component that executes a command.
#[derive(Clone, Copy, Debug)]
pub enum Family {
    /// The frontend, from the connection's state.
    Connection(ConnectionCommand),
    /// The frontend, from the node's state.
    Server(ServerCommand),
    /// The frontend, from the shard map.
    Cluster(ClusterCommand),
    /// The frontend, from the cluster's users.
    Acl(AclCommand),
    /// The core, on the shards.
    Data(Parser),
    /// `WITH`: the core, after the frontend has parsed the options.
    Wrapper,
    /// MULTI, EXEC and related commands: the frontend queues the commands in between.
    Transaction(TransactionCommand),
    /// Stored scripts and functions: the frontend has them cached, or fetches them from the core.
    Scripts(ScriptCommand),
    /// DUMP and RESTORE: the frontend converts the value, and the core reads or writes it.
    Payload(PayloadCommand),
    /// SUBSCRIBE and related commands: the frontend and the core track the subscribers.
    Subscription(SubscriptionCommand),
}

/// A command about the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnectionCommand {
    /// `ASKING`.
    Asking,
    /// `AUTH`.
    Auth,
    /// `CLIENT GETNAME`.
    ClientGetName,
    /// `CLIENT ID`.
    ClientId,
    /// `CLIENT INFO`.
    ClientInfo,
    /// `CLIENT KILL`.
    ClientKill,
    /// `CLIENT LIST`.
    ClientList,
    /// `CLIENT NO-EVICT`.
    ClientNoEvict,
    /// `CLIENT NO-TOUCH`.
    ClientNoTouch,
    /// `CLIENT ORDER`.
    ClientOrder,
    /// `CLIENT PAUSE`.
    ClientPause,
    /// `CLIENT REPLY`.
    ClientReply,
    /// `CLIENT SETINFO`.
    ClientSetInfo,
    /// `CLIENT SETNAME`.
    ClientSetName,
    /// `CLIENT UNBLOCK`.
    ClientUnblock,
    /// `CLIENT UNPAUSE`.
    ClientUnpause,
    /// `CONSISTENCY`.
    Consistency,
    /// `ECHO`.
    Echo,
    /// `HELLO`.
    Hello,
    /// A container command, or its `HELP` subcommand.
    Help,
    /// `PING`.
    Ping,
    /// `QUIT`.
    Quit,
    /// `READONLY`.
    ReadOnly,
    /// `READWRITE`.
    ReadWrite,
    /// `RESET`.
    Reset,
    /// `SELECT`.
    Select,
    /// A command for client-side caching.
    Tracking(TrackingCommand),
}

/// A command for client-side caching.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TrackingCommand {
    /// `CLIENT CACHING`.
    Caching,
    /// `CLIENT GETREDIR`.
    GetRedir,
    /// `CLIENT TRACKINGINFO`.
    Info,
    /// `CLIENT TRACKING`.
    Tracking,
}

/// A command about the node or the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServerCommand {
    /// `BGREWRITEAOF`.
    BgRewriteAof,
    /// `BGSAVE`.
    BgSave,
    /// `COMMAND`.
    Command,
    /// `COMMAND COUNT`.
    CommandCount,
    /// `COMMAND DOCS`.
    CommandDocs,
    /// `COMMAND GETKEYS`.
    CommandGetKeys,
    /// `HOTKEYS START`, `STOP`, `GET` and `RESET`.
    HotKeys,
    /// `COMMAND GETKEYSANDFLAGS`.
    CommandGetKeysAndFlags,
    /// `COMMAND INFO`.
    CommandInfo,
    /// `COMMAND LIST`.
    CommandList,
    /// `CONFIG GET`.
    ConfigGet,
    /// `CONFIG RESETSTAT`.
    ConfigResetStat,
    /// `CONFIG SET`.
    ConfigSet,
    /// `DEBUG`.
    Debug,
    /// A container command, or its `HELP` subcommand.
    Help,
    /// `INFO`.
    Info,
    /// `LASTSAVE`.
    LastSave,
    /// `LATENCY DOCTOR`.
    LatencyDoctor,
    /// `LATENCY HISTOGRAM`.
    LatencyHistogram,
    /// `LATENCY HISTORY`.
    LatencyHistory,
    /// `LATENCY LATEST`.
    LatencyLatest,
    /// `LATENCY RESET`.
    LatencyReset,
    /// `MEMORY STATS`.
    MemoryStats,
    /// `MODULE LIST`.
    ModuleList,
    /// `MONITOR`.
    Monitor,
    /// `QUARTET BACKUP`.
    QuartetBackup,
    /// `QUARTET FEED`.
    QuartetFeed,
    /// `QUARTET MIGRATION`.
    QuartetMigration,
    /// `REPLCONF`.
    ReplConf,
    /// `SYNC`.
    Sync,
    /// `QUARTET DOCTOR`.
    QuartetDoctor,
    /// `QUARTET FAULT`.
    QuartetFault,
    /// `QUARTET MEMBER`.
    QuartetMember,
    /// `QUARTET PLAN`.
    QuartetPlan,
    /// `QUARTET RECOVER`.
    QuartetRecover,
    /// `QUARTET RELAY`.
    QuartetRelay,
    /// `QUARTET SETTINGS`.
    QuartetSettings,
    /// `QUARTET STATUS`.
    QuartetStatus,
    /// `QUARTET TRACE`.
    QuartetTrace,
    /// `QUARTET WHERE`.
    QuartetWhere,
    /// `SENTINEL`.
    Sentinel(SentinelCommand),
    /// `QUARTET ACTIVITY`.
    QuartetActivity,
    /// `QUARTET WAITS`.
    QuartetWaits,
    /// `QUARTET REPLICA`.
    QuartetReplica,
    /// `ROLE`.
    Role,
    /// `SAVE`.
    Save,
    /// `SLOWLOG GET`.
    SlowlogGet,
    /// `SLOWLOG LEN`.
    SlowlogLen,
    /// `SLOWLOG RESET`.
    SlowlogReset,
    /// `TIME`.
    Time,
}

/// A command about users.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AclCommand {
    /// `QUARTET USERS`.
    Apply,
    /// `QUARTET BLOCK`.
    Block,
    /// `QUARTET UNBLOCK`.
    Unblock,
    /// `ACL CAT`.
    Cat,
    /// `ACL DELUSER`.
    DelUser,
    /// `ACL DRYRUN`.
    DryRun,
    /// `ACL GENPASS`.
    GenPass,
    /// `ACL GETUSER`.
    GetUser,
    /// `ACL LIST`.
    List,
    /// `ACL LOAD`.
    Load,
    /// `ACL LOG`.
    Log,
    /// `ACL SAVE`.
    Save,
    /// `ACL SETUSER`.
    SetUser,
    /// `ACL USERS`.
    Users,
    /// `ACL WHOAMI`.
    WhoAmI,
}

/// A subcommand of `CLUSTER`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClusterCommand {
    /// A container command, or its `HELP` subcommand.
    Help,
    /// `CLUSTER INFO`.
    Info,
    /// `CLUSTER KEYSLOT`.
    KeySlot,
    /// `CLUSTER MYID`.
    MyId,
    /// `CLUSTER NODES`.
    Nodes,
    /// `CLUSTER SHARDS`.
    Shards,
    /// `CLUSTER SLOTS`.
    Slots,
}

/// A command that controls a transaction. `WATCH` reads keys, so it is a data command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionCommand {
    /// `DISCARD`.
    Discard,
    /// `EXEC`.
    Exec,
    /// `MULTI`.
    Multi,
    /// `UNWATCH`.
    Unwatch,
}

/// A call of a stored script, or a subcommand of `SCRIPT` or `FUNCTION`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScriptCommand {
    /// `EVALSHA`, `FCALL` and their read-only forms. See [`StoredCall`](super::StoredCall).
    Call,
    /// `SCRIPT EXISTS`.
    Exists,
    /// `SCRIPT FLUSH`.
    Flush,
    /// A subcommand of `FUNCTION`.
    Function(FunctionCommand),
    /// A container command, or its `HELP` subcommand.
    Help,
    /// `SCRIPT KILL`.
    Kill,
    /// `SCRIPT LOAD`.
    Load,
}

/// A subcommand of `FUNCTION`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FunctionCommand {
    /// `FUNCTION DELETE`.
    Delete,
    /// `FUNCTION DUMP`.
    Dump,
    /// `FUNCTION FLUSH`.
    Flush,
    /// `FUNCTION HELP`.
    Help,
    /// `FUNCTION KILL`.
    Kill,
    /// `FUNCTION LIST`.
    List,
    /// `FUNCTION LOAD`.
    Load,
    /// `FUNCTION RESTORE`.
    Restore,
    /// `FUNCTION STATS`.
    Stats,
}

/// A command that takes or returns a serialized value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PayloadCommand {
    /// `DUMP`.
    Dump,
    /// `RESTORE`.
    Restore,
}

/// A command that changes Pub/Sub subscriptions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SubscriptionCommand {
    /// `PSUBSCRIBE`.
    PSubscribe,
    /// `PUNSUBSCRIBE`.
    PUnsubscribe,
    /// `SSUBSCRIBE`.
    SSubscribe,
    /// `SUNSUBSCRIBE`.
    SUnsubscribe,
    /// `SUBSCRIBE`.
    Subscribe,
    /// `UNSUBSCRIBE`.
    Unsubscribe,
}

/// The subcommands of `SENTINEL`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SentinelCommand {
    /// `GET-MASTER-ADDR-BY-NAME`.
    Address,
    /// `CKQUORUM`.
    CheckQuorum,
    /// `MASTER`.
    Master,
    /// `MASTERS`.
    Masters,
    /// `MYID`.
    MyId,
    /// `REPLICAS` and `SLAVES`.
    Replicas,
    /// `SENTINELS`.
    Sentinels,
}
