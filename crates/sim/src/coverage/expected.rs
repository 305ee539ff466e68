//! The kinds that a batch need not reach, with reasons. It must reach all others within
//! [`COMMON_SEEDS`] seeds, or, if they are rare, within [`SOAK_SEEDS`] or [`LONG_SOAK_SEEDS`].
//!
//! Reaching a kind that is listed as unreachable is also reported, so that the lists stay current.

use super::Family;

/// A batch of this many seeds must have reached all kinds that are not listed here. The soak runs
/// as many.
pub(super) const COMMON_SEEDS: u64 = 3_000;
/// A batch of this many seeds must have reached the rare kinds too.
const SOAK_SEEDS: u64 = 30_000;
/// A batch of this many seeds must have reached even the rarest: branches that only repair the
/// damage of two or three losses in a row.
const LONG_SOAK_SEEDS: u64 = 300_000;

/// Kinds that a batch of `SOAK_SEEDS` may miss.
const RAREST: &[(Family, &str, &str)] = &[
    (
        Family::Messages,
        "summaries-wanted",
        "a replica must move away while its origin has an unresolved renewal",
    ),
    (
        Family::Incidents,
        "a node failed to start on a full disk",
        "only the first start on a data directory needs space",
    ),
    (Family::Messages, "summaries", "as summaries-wanted"),
    (
        Family::Branches,
        "a leader proposes writes without their copies, because their origin is silent",
        "an origin must fall silent after its write has left it, and no other holder may have the value",
    ),
    (Family::Verdicts, "hints repeated", "as repeated, while a hint is in flight"),
    (
        Family::Branches,
        "the abort of a batch came before its commit",
        "a shard must ask about a deposed sequencer's batch whose ID is above the running one's",
    ),
    (
        Family::Branches,
        "lost replica acknowledgements were requested again",
        "an acknowledgement that a reply waits for must be lost while its write is resolved",
    ),
    (
        Family::Branches,
        "an operation in the middle of others lacked its predecessor",
        "part of a message must be resolved before the rest arrives",
    ),
];

/// Kinds that short batches reach so rarely that any change may lose them.
const RARE: &[(Family, &str, &str)] = &[
    (Family::Branches, "a shard staged a chunk of a large value", "few worlds transfer values in chunks"),
    (Family::Messages, "chunk-wanted", "few worlds transfer values in chunks"),
    (Family::Messages, "chunk", "as chunk-wanted"),
    (Family::Messages, "deferred", "few worlds have enough large replies to fill a budget"),
    (Family::Branches, "a read waited for room for its reply", "as deferred"),
    (Family::Branches, "a write was returned for lack of room for its reply", "as deferred"),
    (Family::Verdicts, "repeated", "a leader must drop a tentative write that waits for a silent sequencer"),
    (Family::Verdicts, "superseded for a reused ID", "two nodes must not know of each other's use of an ID"),
    (
        Family::Branches,
        "a weak expiry lost to a write after its deadline",
        "a key must be created or strongly written between a deadline and its entry",
    ),
    (Family::Verdicts, "too early", "as repeated"),
    (Family::Verdicts, "lacking a copy", "a value must expire between a write's proposal and its entry"),
    (Family::Branches, "the log refuses a write whose entry lacks a copy", "as lacking a copy"),
    (
        Family::Branches,
        "a write goes ahead without the copy that it asked for",
        "an expired value must have had a removal that its holder lacks",
    ),
    (
        Family::Branches,
        "a write loses because its request ID is in its origin's filter",
        "an ID must leave the table while another attempt is unresolved",
    ),
    (
        Family::Branches,
        "a key was not evicted because it had changed or was locked",
        "few worlds have eviction",
    ),
    (
        Family::Verdicts,
        "rejected by the current value",
        "its origin must not have seen what the key became meanwhile",
    ),
    (
        Family::Branches,
        "a late message with a higher term made a replica forget its leader, and it withheld its vote",
        "a response must arrive after its election is over",
    ),
    (Family::Incidents, "a node left", "few worlds have more nodes than replicas, and enough time"),
    (Family::Incidents, "a node was permanently lost and removed", "as a node left"),
    (
        Family::Branches,
        "a forward came from an earlier incarnation of its coordinator",
        "the first forward of a start must be held up for longer than a restart takes",
    ),
    (
        Family::Branches,
        "a rejected weak write was retried",
        "the session must be ahead of a replica's clock by more than peers accept",
    ),
    (
        Family::Branches,
        "causal requests were tried without the writes whose dependencies are missing",
        "a request must wait 200 ms for them without stable reads; `scenarios/tests/lagging_replicas.rs` has it",
    ),
    (
        Family::Branches,
        "a recovered shard skipped a lost tentative write",
        "the lost quorum must have resolved a write whose successor is still held",
    ),
    (
        Family::Branches,
        "a replica passed hints on to the leader",
        "a node must reach a follower and no leader",
    ),
    (
        Family::Branches,
        "startup found a partial snapshot from an interrupted transfer",
        "a receiver must die in the middle of a transfer",
    ),
    (Family::Branches, "a received snapshot was not needed any more", "entries must overtake a snapshot"),
    (Family::Branches, "a snapshot was offered to a replica that needed none", "an offer must be late"),
    (Family::Messages, "directory-wanted", "a node must have lost its metadata replica with its disk"),
    (Family::Messages, "directory-copy", "as directory-wanted"),
    (
        Family::Incidents,
        "a node failed to start on a full disk",
        "a machine must lose power while its disk is full",
    ),
    (
        Family::Branches,
        "a lease ended between a read and its answer, and the read waited for a round",
        "a process must sleep between reading and replying",
    ),
    (
        Family::Branches,
        "a node without a metadata replica fetched the cluster metadata",
        "as directory-wanted",
    ),
    (
        Family::Branches,
        "a write of several fields lost some of them",
        "a newer write of another origin must have only some of its fields",
    ),
    (
        Family::Branches,
        "a leader found itself removed and stopped leading",
        "a leader that transfers leadership must be the leader again when the joint configuration is left",
    ),
    (Family::Incidents, "write misdirected", "such a write must hit what a later start reads"),
    (
        Family::Events,
        "time stepped",
        "the clocks of a majority must stay ahead for some seconds; covered by a story in `clocks`",
    ),
    (
        Family::Events,
        "peer rejected",
        "a consensus message must reach a replica that has lost the state that it refers to",
    ),
    (
        Family::Events,
        "space ran out for background work",
        "a disk must fill up between the driver's report and a snapshot's next piece",
    ),
    (Family::Events, "snapshot damaged", "flipped bits must hit a snapshot and spare the log"),
];

/// Kinds that no run reaches at present.
const UNREACHABLE: &[(Family, &str, &str)] = &[
    (Family::Messages, "read-index", "the library's own; never travels between nodes"),
    (Family::Messages, "read-index-response", "the library's own; never travels between nodes"),
    (Family::Messages, "transfer-leader", "the library's own; never travels between nodes"),
    (Family::Messages, "replies-full", "only the crowds of the frontend's tests fill that budget"),
    (
        Family::Branches,
        "the commit of a batch was rejected for a request ID",
        "no script with an ID begins in the home shard and leaves it; `scenarios/tests/rules/home_request_ids.rs` has it",
    ),
    (Family::Messages, "retired", "it cannot be constructed"),
    (Family::Replies, "Level", "every client asks for a level that its command has"),
    (Family::Branches, "a write of fields lost all of them", "only a write of protocol 15 or earlier can"),
    (Family::Messages, "parcel", "only the aim `large-values` has large values"),
    (Family::Branches, "a large reply arrived in chunks", "as parcel"),
    (Family::Branches, "a write got a large value from an upload", "as parcel"),
    (Family::Branches, "a coordinator discarded an upload that no write had used up", "as parcel"),
    (Family::Branches, "a shard dropped an upload whose coordinator was silent", "as parcel"),
    (Family::Events, "group poisoned", "a failure of the run"),
    (Family::Events, "state differs", "a failure of the run; `scenarios/tests/quarantine.rs` has it"),
    (Family::Events, "quarantined", "as state differs"),
    (
        Family::Branches,
        "a hint lost to a deletion that was forgotten",
        "only a hint of protocol 14 can; `shard/tests/protocol_14_logs.rs` has it",
    ),
    (
        Family::Branches,
        "a hint lost to a write whose level was no longer known",
        "only a hint of protocol 14 can",
    ),
    (
        Family::Messages,
        "transferring",
        "all values are small; `scenarios/tests/rules/large_values.rs` has it",
    ),
    (
        Family::Messages,
        "two-phase",
        "only earlier releases begin one; `scenarios/tests/rules/stored_transactions.rs` has it",
    ),
    (
        Family::Branches,
        "a write was rejected because the outcome of a batch was overdue",
        "a write with a series is returned before that; `scenarios/tests/rules/locks.rs` has it",
    ),
    (Family::Replies, "Closed", "a node that stops lets its clients finish, and then the connection is gone"),
    (
        Family::Branches,
        "an origin took no write, because the shard does not list it",
        "no node starts on a clone of an old data directory; `scenarios/tests/listed_origins.rs` has it",
    ),
    (
        Family::Branches,
        "an entry repeated a write that was applied",
        "a leader proposes nothing that its log has; the tests of `shard::dedup` have it",
    ),
    (
        Family::Branches,
        "an entry came from an earlier incarnation of its coordinator",
        "a leader accepts nothing of an earlier start; the tests of `shard::dedup` have it",
    ),
    (
        Family::Branches,
        "an entry was applied before its predecessor, and did nothing",
        "a leader accepts a coordinator's writes in their order only",
    ),
    (
        Family::Branches,
        "an answer waited because its session would have had too many dots",
        "a minute does not have so many origins; `coordinator/tests/requests.rs` has it",
    ),
];

fn reason<'a>(list: &'a [(Family, &str, &str)], family: Family, name: &str) -> Option<&'a str> {
    list.iter().find(|(of, known, _)| *of == family && *known == name).map(|(_, _, why)| *why)
}

/// Whether no run can reach this kind.
pub(super) fn is_unreachable(family: Family, name: &str) -> bool {
    reason(UNREACHABLE, family, name).is_some() || (family == Family::Operations && !is_asked(name))
}

/// Describes what is wrong with a kind's count after this many seeds, if anything.
pub(super) fn problem(family: Family, name: &str, count: u64, seeds: u64) -> Option<&'static str> {
    let enough = if reason(RAREST, family, name).is_some() {
        LONG_SOAK_SEEDS
    } else if reason(RARE, family, name).is_some() {
        SOAK_SEEDS
    } else {
        COMMON_SEEDS
    };
    match (is_unreachable(family, name), count) {
        (true, 1..) => Some("was reached but is listed as unreachable; remove it from the list"),
        (false, 0) if seeds >= enough => Some("was never reached"),
        _ => None,
    }
}

/// Whether the workload has such an operation at such a level at all.
fn is_asked(name: &str) -> bool {
    let Some((kind, level)) = name.rsplit_once(", ") else { return false };
    let is_strong = matches!(level, "linearizable" | "sequential");
    match kind {
        // `atomic` builds these from other commands, which are counted.
        "transaction" | "script" => false,
        "blocking pop" | "read of a stream" | "write of a stream" => false,
        "read of a bitmap" | "write of a bitmap" => false,
        "read of a selection" | "write of a selection" => false,
        // Only the aim `documents` has them.
        "read of a document" | "write of a document" => false,
        "change stream" | "flushdb" | "watch" | "publish" | "items" | "command over several shards" => false,
        "del of several" | "exists" | "scan" | "randomkey" | "flushall" | "session token" | "wait" => false,
        // A session is imported at one level only: the others would mean nothing.
        "session resume" => level == "linearizable",
        "mget" | "mset" | "dbsize" | "keys" => is_strong,
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_exception_names_a_kind_and_a_reason() {
        for (family, name, why) in RARE.iter().chain(RAREST).chain(UNREACHABLE) {
            assert!(family.names().iter().any(|known| known == name), "{family:?} has no {name:?}");
            assert!(!why.is_empty(), "{name}");
        }
    }
}
