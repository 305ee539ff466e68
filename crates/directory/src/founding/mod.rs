//! The founding round: N nodes that have only some addresses become one cluster, and never two.
//!
//! **The round.** Every 200 ms a founder sends its whole view ([`FoundingMessage`]) to each address
//! that it has. The view contains its identity, its options, the founders from which it receives,
//! and how far it has come. From the views of others it learns further addresses.
//!
//! 1. A founder counts another as *here* if each of the two receives from the other. When N
//!    founders (itself included) are here and have the same options, its *choice* is the N with the
//!    lowest addresses.
//! 2. The founder with the lowest address proposes once all N have sent that very choice. It
//!    confirms the set, with the cluster id and key that it drew.
//! 3. The others confirm the set when a member sends it to them. To confirm a set is to make it
//!    durable first, and to send the confirmation after that.
//! 4. A founder with the confirmations of all N has proof that the cluster exists. It stores that,
//!    and from then on sends it to every founder that asks, for ever.
//!
//! **Safety.** A data folder confirms one set in its life, and a set becomes a cluster only when
//! all of its members have confirmed it. So two clusters share no data folder. Any two sets of N
//! out of fewer than 2N addresses share one. So nodes at fewer than 2N addresses found one cluster
//! (a folder that was emptied counts as new). A founder that has 2N addresses or more waits until
//! every one of them answers, so that it chooses like the others. So does a founder whose `--join`
//! names exactly N other nodes. `docs/operations/bootstrap.md` lists the cases that remain.
//!
//! **Liveness.** If N nodes live and reach each other, they found their cluster within a few
//! rounds, whatever crashed before. A founder that dies before all have confirmed founds nothing:
//! the others wait, and log its address. Two cases can stay stuck, and the nodes log that too:
//!
//! * One of the data folders of a confirmed set was lost. Nobody can find out whether that node had
//!   learnt that the cluster exists.
//! * There are more than N nodes, and two sets that overlap were confirmed at the same moment over
//!   failing links.
//!
//! In both cases none of the waiting nodes has served anyone yet, and the log line names the
//! folders to empty.
//!
//! A node that hears that the cluster exists without it leaves the round and joins (`joining`). A
//! node restored from a backup skips the round, but checks its peers first (`restored`). All of
//! this trusts its peers: the driver authenticates the links.

mod joining;
mod message;
mod restored;
mod round;
mod sentences;
mod set;
#[cfg(test)]
mod single_tests;
#[cfg(test)]
mod tests;

pub use joining::{Joined, Joining, Welcome};
pub use message::{FOUNDING_VERSION, FoundingMessage, HEADER_BYTES, MessageError, Stage};
pub use restored::{Checked, Probe, RestoreCheck};
pub use round::{Drawn, Founding, Input, Output, Wanted};
pub use set::{Founder, FoundingSet, StoredFounding};
