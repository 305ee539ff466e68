//! The kinds of world, called *aims*, and how often a seed draws each.
//!
//! Most bugs need a few conditions at once, which independent draws in a large world seldom
//! produce. A vote that is counted twice is harmless unless two candidates campaign in the same
//! term, and a deposed leader is harmless unless a client sends it a request. So each aim makes one
//! class of conditions frequent in a small world, and leaves the rest to chance.
//!
//! To add an aim, add a row here and a function that changes the usual world (`worlds`).
//!
//! Invariant: the aim is drawn from a separate random stream, so a seed has the same world whether
//! it draws its aim or is given that aim.

use crate::params::{
    Params, actor_worlds, holder_worlds, large_value_worlds, offline_worlds, uneven_worlds, worlds,
};
use crate::world::random::Random;
use std::fmt;

macro_rules! aims {
    ($($(#[$doc:meta])* $name:ident: $word:literal, $weight:literal, $shape:path;)*) => {
        /// A kind of world.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Aim {
            $($(#[$doc])* $name,)*
        }

        impl Aim {
            /// All aims.
            pub const ALL: &'static [Aim] = &[$(Aim::$name,)*];

            /// The value for `--aim`.
            pub fn word(self) -> &'static str {
                [$($word,)*][self as usize]
            }

            /// How often it is drawn, relative to the others. With 0, only `--aim` selects it.
            pub fn weight(self) -> u64 {
                [$($weight,)*][self as usize]
            }

            /// Turns the usual world into one of this kind.
            pub(super) fn shape(self, params: &mut Params, random: &mut Random) {
                match self {
                    $(Aim::$name => $shape(params, random),)*
                }
            }
        }
    };
}

aims! {
    /// One actor, under any two kinds of fault.
    Applications: "applications", 12, actor_worlds::applications;
    /// Actors without any fault, whose requests must all succeed.
    Healthy: "healthy", 4, actor_worlds::healthy;
    /// Actors on both sides of outages of up to minutes, with slow links and second faults.
    Shops: "shops", 4, actor_worlds::shops;
    /// Causal readers of a backlog that arrives slowly, or only in part.
    Backlogs: "backlogs", 1, actor_worlds::backlogs;
    /// Keys that are written at several levels, on a healthy cluster with near or distant nodes.
    Mixing: "mixing", 3, actor_worlds::mixing;
    /// Keys that are written at several levels on both sides of partitions, with restarts, upgrades
    /// and compaction.
    Rivals: "rivals", 3, actor_worlds::rivals;
    /// Writes on the majority whose causes only an isolated node has, and their strong readers.
    Stranded: "stranded", 1, actor_worlds::stranded;
    /// Actors beside commands that take seconds.
    SlowCommands: "slow-commands", 4, actor_worlds::slow_commands;
    /// Actors beside one node whose disk, CPU or links half work for the whole run.
    SickNode: "sick-node", 1, actor_worlds::sick_node;
    /// The strong levels, under any two kinds of fault.
    Strong: "strong", 5, worlds::strong;
    /// Pipelined reads and writes of one key, on links that reorder frames.
    Pipelines: "pipelines", 2, worlds::pipelines;
    /// Many writes in each step of a node.
    Bursts: "bursts", 2, worlds::bursts;
    /// Replicas that apply late, and sessions that move between them.
    Lagging: "lagging", 3, worlds::lagging;
    /// Nodes that stay away until they need a snapshot.
    Snapshots: "snapshots", 3, worlds::snapshots;
    /// Frequent restarts, with unsynced data and short logs.
    Crashes: "crashes", 4, worlds::crashes;
    /// Disks that fail, fill up or lose data.
    Disks: "disks", 4, worlds::disks;
    /// Elections with several candidates, late votes, and voters that die after they have voted.
    Elections: "elections", 3, worlds::elections;
    /// Leaders that are deposed and have not noticed it, and clients that ask them.
    StaleLeaders: "stale-leaders", 3, worlds::stale_leaders;
    /// Deposed leaders that clients still ask, with leases and drifting clocks.
    Leases: "leases", 4, worlds::leases;
    /// Followers with read leases, under faults that are about as short as a lease.
    Holders: "holders", 4, holder_worlds::holders;
    /// Followers with read leases, while their leaders are deposed or hand over.
    Successions: "successions", 2, holder_worlds::successions;
    /// One of many other kinds, with read leases forced on.
    Leased: "leased", 8, holder_worlds::leased;
    /// One of many other kinds, in which values and replies of a few hundred bytes count as large.
    LargeValues: "large-values", 0, large_value_worlds::large_values;
    /// Links that are broken in part, so that frames are relayed.
    PartialCuts: "partial-cuts", 2, worlds::partial_cuts;
    /// Sessions that go from a node whose clock is ahead to one whose clock is behind.
    SkewedSessions: "skewed-sessions", 3, worlds::skewed_sessions;
    /// One wall clock at a time that is hours or years off, and keys that expire.
    WrongClocks: "wrong-clocks", 2, worlds::wrong_clocks;
    /// Wall clocks that stay ahead until the cluster follows them.
    ClockSteps: "clock-steps", 1, worlds::clock_steps;
    /// All levels, under any kind of fault and one that delays tentative writes.
    Weak: "weak", 6, worlds::weak;
    /// Concurrent weak and strong writes of very few keys.
    Conflicts: "conflicts", 4, worlds::conflicts;
    /// Concurrent weak and strong writes of very few hashes, sets and lists.
    Collections: "collections", 3, worlds::collections;
    /// Weak writes at nodes that reach no replica.
    Hints: "hints", 2, worlds::hints;
    /// Causal sessions that change nodes faster than their writes are replicated.
    Sessions: "sessions", 3, worlds::sessions;
    /// Purely causal sessions that cross a partition.
    Causal: "causal", 2, worlds::causal;
    /// Origins of tentative writes that lose power.
    Origins: "origins", 3, worlds::origins;
    /// Several cores in each node.
    Cores: "cores", 3, worlds::cores;
    /// Weak writes on nodes whose workers are often busy for a few hundred milliseconds.
    BusyWorkers: "busy-workers", 2, worlds::busy_workers;
    /// Weak writes of keys with short expiries, partitions that outlast them, and small budgets.
    Offline: "offline", 3, worlds::offline;
    /// A node that returns with such writes, often on a slow link, and fails again at once.
    Returns: "returns", 2, offline_worlds::returns;
    /// Outages of up to minutes, in which the replicas of such a node are replaced.
    Outages: "outages", 1, offline_worlds::outages;
    /// Writes that take longer to reach the log than their keys live, with a small budget.
    LateWrites: "late-writes", 1, offline_worlds::late_writes;
    /// Cross-shard transactions and scripts.
    Transactions: "transactions", 6, worlds::transactions;
    /// Pipelines of causal writes and reads in several shards, on links that delay or drop frames.
    Chains: "chains", 0, worlds::chains;
    /// Sequencers that fail while batches are in flight.
    Sequencers: "sequencers", 3, worlds::sequencers;
    /// Waiting times while transactions keep two keys locked.
    Contention: "contention", 2, worlds::contention;
    /// The drill in which several shards lose their quorum.
    LostShards: "lost-shards", 1, worlds::lost_shards;
    /// One of the other drills.
    Drills: "drills", 2, worlds::drills;
    /// A low memory limit, mostly with evictable keys.
    Cache: "cache", 2, worlds::cache;
    /// Watchers.
    Watches: "watches", 3, worlds::watches;
    /// Administrators who change users.
    Users: "users", 2, worlds::users;
    /// Frequent replica moves, and nodes that join and leave.
    Members: "members", 4, worlds::members;
    /// A rolling upgrade from the previous protocol.
    Upgrade: "upgrade", 3, worlds::upgrade;
    /// Backups while clients write.
    Backups: "backups", 2, worlds::backups;
    /// An archive that follows the logs in one of eight other kinds of world.
    Archives: "archives", 0, worlds::archives;
    /// Edits of JSON documents at mixed levels, through partitions and any other faults.
    Documents: "documents", 0, actor_worlds::documents;
    /// Every kind of write on shared keys at mixed levels, for the oracle.
    Parts: "parts", 3, actor_worlds::parts;
    /// The permanent loss of a majority or of all nodes.
    Disasters: "disasters", 2, worlds::disasters;
    /// Links with a rate, and round trips of up to 600 ms.
    Wan: "wan", 1, worlds::wan;
    /// Regions that vote and sites that do not, on such links.
    Regions: "regions", 1, worlds::regions;
    /// One of many other kinds, on five unequal nodes with most of the data in database 1.
    Uneven: "uneven", 8, uneven_worlds::uneven;
    /// Five unequal nodes, with more data than the smaller ones can hold.
    Filling: "filling", 2, uneven_worlds::filling;
    /// Up to seven nodes and eight shards, with many kinds of client and fault, and every phase.
    Large: "large", 7, worlds::large;
    /// A large world with a minute of sparser and longer faults.
    Long: "long", 0, worlds::long;
}

impl Aim {
    /// The aim that a seed draws.
    pub fn of(seed: u64) -> Aim {
        let lots = Aim::ALL.iter().flat_map(|aim| std::iter::repeat_n(*aim, aim.weight() as usize));
        *Random::new(seed).fork("aim", 0).pick(&lots.collect::<Vec<Aim>>())
    }
}

impl fmt::Display for Aim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.word())
    }
}
