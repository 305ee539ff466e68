//! Error messages that replicas compute while they apply a log entry.
//!
//! These messages can be stored in the dedup table, which state digests cover, and coordinators
//! match some of them. They must therefore be identical in all releases that can share a cluster.
//! Clients get a separate wording, which can change.

/// The write may or may not have been applied.
pub const UNKNOWN: &str = "the deadline passed after the write was handed over; it may have been applied, or may yet be: read before you repeat it, or number your writes (WITH … ID)";
/// The memory limit is reached.
pub const OUT_OF_MEMORY: &str =
    "the memory limit is reached and this write would grow the data; delete keys, or raise --memory-limit";
/// The leader's disk is nearly full.
pub const DISK_FULL: &str = "the disk of the shard's leader is nearly full and this write would grow the data; nothing was applied: make space on the file system of its data folder, or delete keys";
/// The request ID of an idempotent write is no longer retained.
pub const REQUEST_ID_EXPIRED: &str = "this number is older than the 64 newest of its client, so it is not known any more whether it was applied; it is not applied now";
/// The request ID has another fingerprint. Clients match the first three words.
pub const REQUEST_ID_REUSED: &str =
    "request ID reused: a different write has used it; nothing was applied; use a new ID for each write";
/// The request ID matches a shortened hash, so it may be new. Clients match the first six words.
pub const REQUEST_ID_UNCERTAIN: &str = "a write with a request ID cannot be told from earlier ones, because the memory limit leaves too little room for IDs; this attempt was not applied; use a new ID unless an earlier attempt may have been applied, or raise --memory-limit";
/// The dedup table is full.
pub const TOO_MANY_CLIENTS: &str = "this shard remembers as many numbered clients as it can; use fewer client names, or wait until old ones are forgotten (10 minutes)";
/// A cross-shard transaction was aborted before this part was applied.
pub const TRANSACTION_TOO_LATE: &str =
    "this transaction over several shards came too late; nothing of it was applied";
/// The shard has prepared a part of another cross-shard transaction.
pub const TRANSACTION_IN_PROGRESS: &str = "another transaction is under way";
/// A write refers to an upload that its shard lacks, or a chunk does not continue one.
pub const UPLOAD_LOST: &str = "the transfer of a large value was interrupted; nothing was applied; retry it";
/// A shard has as many uploads as it may.
pub const TOO_MANY_UPLOADS: &str =
    "the shard is receiving too many large values; nothing was applied; retry in a moment";
/// A key of the write is locked by a batch whose outcome is overdue.
pub const KEY_LOCKED: &str = "a key is locked by a cross-shard transaction whose outcome is not known, because shard 0 has no quorum or is unreachable; nothing was applied: retry, or check the nodes with `quartet status`";

/// The wording of `message` for clients. Any other message is returned unchanged.
pub fn for_client(message: &str) -> &str {
    match message {
        UNKNOWN => {
            "the write timed out after it was sent to the leader; it may have been applied, or may still be; read before you retry, or use a request ID (WITH … ID)"
        }
        DISK_FULL => {
            "the disk of the node that would store this write is nearly full; nothing was applied; `quartet doctor` names the node: free space on the file system of its data directory, or delete keys"
        }
        REQUEST_ID_EXPIRED => {
            "the reply to this request ID is no longer stored, so the outcome of earlier attempts is unknown; the write was not applied now"
        }
        TOO_MANY_CLIENTS => {
            "this shard tracks too many clients with request IDs; nothing was applied; use fewer client names, or retry after idle ones expire (10 minutes)"
        }
        TRANSACTION_TOO_LATE => "the cross-shard transaction timed out; nothing was applied; retry it",
        TRANSACTION_IN_PROGRESS => {
            "another cross-shard transaction is in progress on this shard; nothing was applied; retry it"
        }
        _ => message,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A changed message would make replicas of different releases report different digests.
    #[test]
    fn stored_messages_are_those_of_earlier_releases() {
        let messages = [
            UNKNOWN,
            OUT_OF_MEMORY,
            DISK_FULL,
            REQUEST_ID_EXPIRED,
            TOO_MANY_CLIENTS,
            TRANSACTION_TOO_LATE,
            TRANSACTION_IN_PROGRESS,
        ];
        assert_eq!(crc32c::crc32c(messages.join("\n").as_bytes()), 0x0799_df4b);
    }

    #[test]
    fn only_stored_messages_are_reworded() {
        assert!(for_client(DISK_FULL).contains("data directory"));
        assert_eq!(for_client("no quorum"), "no quorum");
    }
}
