//! Every reason for which a check skips a case, or accepts one that would otherwise fail.
//!
//! An excuse either quotes the manual, or is a limit of what the simulator can know. A check asks
//! [`Excuse::applies`], which counts the case. Batches print the counts, so an excuse that empties
//! its check is visible.
//!
//! The counts belong to the thread, as in `instruments::marks`, because a run has one thread.
//!
//! Invariant: counting does not change the run.

use std::cell::RefCell;
use std::fmt;

const CONSISTENCY: &str = "reference/guarantees.md";
const LIMITS: &str = "reference/limits.md";

macro_rules! excuses {
    ($($(#[$doc:meta])+ $variant:ident $name:literal $(= $page:expr => $quote:literal)?,)*) => {
        /// A reason for which a check does not fail.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Excuse {
            $($(#[$doc])+ $variant,)*
        }

        impl Excuse {
            /// All excuses.
            pub const ALL: &[Excuse] = &[$(Excuse::$variant),*];

            /// Its name in summaries.
            pub fn name(self) -> &'static str {
                match self {
                    $(Excuse::$variant => $name,)*
                }
            }

            /// The page of the manual and the words that grant it. `None` for a limit of a checker.
            pub fn granted_by(self) -> Option<(&'static str, &'static str)> {
                match self {
                    $($(Excuse::$variant => Some(($page, $quote)),)?)*
                    _ => None,
                }
            }
        }
    };
}

excuses! {
    /// A key lost a write or a value, after its shard had given up the exact times of writes that
    /// may be later.
    FalseMatch "false-match" = CONSISTENCY => "A *false match* then takes one key for another",
    /// A weak first attempt matched a shortened hash of IDs, or a hint was below its client's
    /// window.
    MistakenId "mistaken-id" = CONSISTENCY => "A false match supersedes the first attempt of a weak write",
    /// A weak trim of a list to its last items removed one that an unseen strong write had pushed.
    LateTrim "late-trim" = CONSISTENCY => "a late `LTRIM` also trims items of strong writes",
    /// A renewed value above 16 KiB was recorded instead of restored.
    LargeValue "large-value" = LIMITS => "32 MiB; 16 KiB if the renewing node fails while it returns",
    /// A renewed value was recorded, because another write had brought its key back first.
    KeyCreatedAgain "key-created-again" = CONSISTENCY =>
        "only the first node to bring it back restores its old content, and none does once it was created again",
    /// A renewed value was recorded, because its origin had missed a removal.
    MissedRemoval "missed-removal" = CONSISTENCY =>
        "or if the node had missed the removal of an element or a shortened expiry",
    /// A renewed value was recorded, because an unseen weak write of another node was compacted.
    CompactedRival "compacted-rival" = CONSISTENCY =>
        "A summarized removal counts as made when it was resolved",
    /// The first writes of a private key had expired in the log, and its origin lost its replica.
    FirstWritesExpired "first-writes-expired" = CONSISTENCY =>
        "they can remain only in the conflict file: when the node's replica moves away",
    /// An origin without a replica did not record a value that was restored in part.
    PartlyRestored "partly-restored" = CONSISTENCY => "so it can miss the record of a partly restored value",
    /// An origin without a replica did not record a value whose creation it never saw committed.
    UnseenCreation "unseen-creation" = CONSISTENCY =>
        "That record can be missing if the node created the value just as it was cut off",
    /// The reply to a retry of an unresolved write was not compared.
    NewEstimate "new-estimate" = CONSISTENCY => "a weak write gets a new estimate while it is unresolved",
    /// A renewed value had expired all the same when its origin learned the verdict.
    RenewalExpired "renewal-expired" = CONSISTENCY => "A write expires with the value that it changed",
    /// The product recorded more of a write than the oracle. Its key is written through several
    /// nodes, and has a compacted write that it does not follow.
    Summarized "summarized" = CONSISTENCY => "loses to a summarized write that it does not follow in a few more cases",
    /// A weak write lost to a batch that it followed, whose commit time its shard had no room for.
    CommitTimeDropped "commit-time-dropped" = LIMITS => "Any other batch counts from when the shard applied it",
    /// Another origin accepted a write of a private key or the expiry of a limiter.
    SecondOrigin "second-origin" = CONSISTENCY => "A key that is written through only one node",
    /// A pinned session was ahead, or got `BEHIND`, after its node had lacked a complete cut.
    NoCut "no-cut" = CONSISTENCY => "its stable state has not reached every shard",
    /// A pinned session got `BEHIND` while a node of its region was unreachable.
    RegionPeerDown "region-peer-down" = CONSISTENCY => "a node of its region is down or has lost its disk",
    /// The liveness timeout waited for the clocks to reach the time of a shard with one replica.
    ClockLead "clock-lead" = CONSISTENCY =>
        "sessions that saw it get `BEHIND`, `NOQUORUM` or `UNKNOWN` on their shards until the clocks catch up",
    /// An outage drill had no bystander on a shared key, because shard 0 was lost.
    SequencerLost "sequencer-lost" = "guide/redis-compatibility.md" =>
        "the keys of that batch are unavailable until it returns",
    /// A request got `OOM` when no other error was allowed.
    MemoryFull "memory-full" = LIMITS => "writes that grow the data get `OOM`",
    /// A key was written before the shards of its new cluster had logged their rules.
    NewCluster "new-cluster" = "internals/arbitration.md" => "A shard applies these rules from its `Rules` entry on",
    /// A weak write lost to a strong write of another node that preceded it by less than the skew.
    ClockSkew "clock-skew" = CONSISTENCY =>
        "committed before it**, within the skew of the clocks",
    /// A weak write lost to an earlier strong write of another node, because a fault delayed it.
    LateWrite "late-write" = CONSISTENCY =>
        "A weak write that takes over a second to reach the log can be shown and then lose",
    /// A strong request passed a forwarded weak write that a fault had delayed for half its
    /// deadline, or another request of its node had waited that long.
    WaitEnded "wait-ended" = CONSISTENCY =>
        "After half of its time, the request passes those writes",
    /// A session without causal requests, or a reader of its writes, missed a weak cause.
    CauseForgotten "cause-forgotten" = CONSISTENCY =>
        "That session, and readers of its writes, can then see an effect before its weak cause",
    /// A request did not follow a write that its node had known before a restart.
    RestartForgets "restart-forgets" = CONSISTENCY =>
        "A restart forgets the node's replies and the weak writes that it had forwarded",
    /// During a fault, a request did not follow a weak write that its node had forwarded.
    LastOriginLost "last-origin-lost" = CONSISTENCY =>
        "It keeps their order only while the node that accepted its last write is reachable",
    /// A weak write took its reply, its error, its condition or its expiry from an outdated value.
    ReplicaState "replica-state" = CONSISTENCY =>
        "use the replica's state, which can lag",
    /// A model of the log was not used, because no replica had reported one of the entries.
    MissedEntry "missed-entry",
    /// Neither checker of linearizability reached a verdict on a key.
    UndecidedKey "undecided-key",
    /// The checker of a weaker level reached no verdict on a history.
    UndecidedHistory "undecided-history",
    /// An operation has no version for each key, so it was checked only for linearizability.
    NoVersion "no-version",
    /// A write met one that the oracle could not interpret: one whose key expired under a lock, or
    /// one whose result was excused.
    UninterpretedWrite "uninterpreted-write",
    /// A write met a history that was compacted under protocol 16 or earlier.
    ReleasedSummary "released-summary",
    /// A client never learned whether its write of a private key or limiter took effect.
    UnknownOutcome "unknown-outcome",
    /// A reply did not show which attempt of a write took effect, so its order was not checked.
    UnknownAttempt "unknown-attempt",
    /// A wrong clock hid the time at which a command of a private key ran.
    UnknownTime "unknown-time",
    /// A renewal found elements that had ended by an expiry of which its origin did not know.
    UnseenExpiry "unseen-expiry",
    /// A pinned session got `BEHIND` so late that a pause or a slow disk can be the cause.
    LateReply "late-reply",
    /// Waiting times were not checked, because a stop or a clock jump still had effects.
    LingeringFault "lingering-fault",
    /// A request waited for longer than usual while a leadership moved.
    LeaderMoved "leader-moved",
    /// A stream got a new version without an event, which a read of a consumer group can cause.
    StreamVersion "stream-version",
    /// A node restarted during a change of users, so it may not have the change yet.
    RestartedNode "restarted-node",
    /// A key of a backup has an expiry, so the restored cluster may have removed it.
    ExpiringBackup "expiring-backup",
}

thread_local! {
    static COUNTS: RefCell<ExcuseCounts> = RefCell::default();
}

impl Excuse {
    /// Counts a case that this excuse could cover, and whether it does. Returns `holds`.
    pub fn applies(self, holds: bool) -> bool {
        COUNTS.with_borrow_mut(|counts| counts.add(self, u64::from(holds), 1));
        holds
    }
}

/// For each excuse, how often it applied and how many cases there were.
#[derive(Clone, Debug)]
pub struct ExcuseCounts([(u64, u64); Excuse::ALL.len()]);

impl Default for ExcuseCounts {
    fn default() -> ExcuseCounts {
        ExcuseCounts([(0, 0); Excuse::ALL.len()])
    }
}

impl ExcuseCounts {
    /// What this thread has counted since the last call.
    pub fn take() -> ExcuseCounts {
        COUNTS.take()
    }

    /// How often an excuse applied, and how many cases there were.
    pub fn of(&self, excuse: Excuse) -> (u64, u64) {
        self.0[excuse as usize]
    }

    fn add(&mut self, excuse: Excuse, applied: u64, cases: u64) {
        let counts = &mut self.0[excuse as usize];
        *counts = (counts.0 + applied, counts.1 + cases);
    }

    /// Adds the counts of another run.
    pub fn merge(&mut self, other: &ExcuseCounts) {
        for &excuse in Excuse::ALL {
            let (applied, cases) = other.of(excuse);
            self.add(excuse, applied, cases);
        }
    }
}

impl fmt::Display for ExcuseCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (title, is_granted) in [("excused by the manual", true), ("excused by a checker's limits", false)]
        {
            let describe = |excuse: &Excuse| {
                let (applied, cases) = self.of(*excuse);
                format!("{} {applied} of {cases}", excuse.name())
            };
            let excuses = Excuse::ALL.iter().filter(|it| it.granted_by().is_some() == is_granted);
            writeln!(f, "  {title}: {}", excuses.map(describe).collect::<Vec<_>>().join(", "))?;
        }
        Ok(())
    }
}
