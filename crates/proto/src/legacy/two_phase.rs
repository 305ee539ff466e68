//! Two-phase commit of one cross-shard transaction, before protocol 13
//! (`docs/internals/transactions.md`, *Transactions of earlier releases*).
//!
//! One shard *decides*: the entry that applies its part is the commit. The other shards, the
//! *participants*, have prepared before that. A prepared shard appends nothing else to its log
//! until it has the outcome.

use crate::hlc::Timestamp;
use crate::ids::{CoordinatorId, GroupId, Incarnation};
use crate::log::tentative::Dots;
use crate::ops::Transaction;
use crate::request::outcome::Outcome;
use serde::{Deserialize, Serialize};

/// The name of a transaction over several shards.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TransactionId {
    /// The node and core of the client.
    pub coordinator: CoordinatorId,
    /// The start of that node.
    pub incarnation: Incarnation,
    /// The node's number for it.
    pub number: u64,
    /// The shard that decides.
    pub decider: GroupId,
    /// Nothing of the transaction is prepared or committed after this time, so a rejection need not
    /// be stored indefinitely.
    pub latest: Timestamp,
}

/// What a participant prepares.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Prepare {
    /// The whole transaction.
    pub id: TransactionId,
    /// Its part in this shard.
    pub transaction: Transaction,
}

/// What the shard that decides carries out.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Commit {
    /// The whole transaction.
    pub id: TransactionId,
    /// All others of its shards. Each of them has prepared.
    pub participants: Vec<GroupId>,
    /// Its part in this shard.
    pub transaction: Transaction,
}

/// What nodes tell each other about a transaction over several shards. Each step goes to a group's
/// leader, except the answer that the coordinator gets.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum TwoPhaseStep {
    /// To a participant: the transaction was committed at this time, or never will be.
    Decided {
        /// The transaction.
        id: TransactionId,
        /// When it was committed.
        committed: Option<Timestamp>,
    },
    /// To the shard that decides: this participant has prepared and waits.
    OutcomeWanted {
        /// The transaction.
        id: TransactionId,
        /// The participant.
        participant: GroupId,
    },
    /// To the shard that decides: this participant has the outcome.
    Finished {
        /// The transaction.
        id: TransactionId,
        /// The participant.
        participant: GroupId,
    },
    /// To the coordinator: this participant has the outcome.
    Answered {
        /// The transaction.
        id: TransactionId,
        /// The participant.
        participant: GroupId,
        /// The answers of its part, if this carried it out.
        outcome: Option<Outcome>,
        /// The dots on which the client depends from now on.
        dots: Dots,
    },
}
