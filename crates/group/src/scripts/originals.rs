//! Where a sandbox gets its keys: from one shard, or from the sequencer.

use bytes::Bytes;
use proto::ops::{Read, Step};
use proto::peer::shipped::{Call, CallResult};
use storage::state::{Item, ShardState};

/// The source of a program's keys.
pub enum Source<'a> {
    /// The shard for which the sandbox was made (`loaded_keys`).
    Shard(&'a ShardState),
    /// The sequencer. Each write of the result then stays within one shard.
    Sequencer(&'a mut dyn Originals),
}

impl std::fmt::Debug for Source<'_> {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str(if self.originals().is_some() { "Sequencer" } else { "Shard" })
    }
}

impl Source<'_> {
    pub(super) fn originals(&self) -> Option<&dyn Originals> {
        if let Source::Sequencer(originals) = self { Some(&**originals) } else { None }
    }

    pub(super) fn originals_mut(&mut self) -> Option<&mut dyn Originals> {
        if let Source::Sequencer(originals) = self { Some(&mut **originals) } else { None }
    }
}

/// Supplies the keys of a sandbox that spans shards.
///
/// A key is *remote* if its value is not in the sandbox. A method that lacks something makes the
/// run void: the sequencer gets it, and runs the programs again.
pub trait Originals {
    /// Called when a program first uses a key. Returns the item to put into the sandbox, if any.
    fn load(&mut self, key: &Bytes) -> Option<Item>;

    /// Whether any key that was loaded may be remote.
    fn has_remote_keys(&self) -> bool;

    /// Whether a key's value stays on another node, so that its calls must be shipped.
    fn is_remote(&self, key: &Bytes) -> bool;

    /// The size of a remote key's value.
    fn size_of(&mut self, key: &Bytes) -> Option<u64>;

    /// The result of the next call on a remote key.
    fn ship(&mut self, key: &Bytes, call: Call) -> Option<CallResult>;

    /// The program needs the value of a remote key itself.
    fn require_copy(&mut self, key: &Bytes);

    /// A remote key is replaced or deleted, so the sandbox has it from now on.
    fn overwrite(&mut self, key: &Bytes);

    /// Whether all shards are locked, as commands that do not name their keys need.
    fn has_all_locks(&self) -> bool;

    /// The result of a read that lists or counts keys, after these steps.
    fn list(&mut self, earlier: &[Step], read: &Read) -> Option<CallResult>;

    /// Whether all keys that the program has not written have their stored versions.
    fn has_stored_versions(&self) -> bool;

    /// Whether the run has used anything that no vote has confirmed.
    fn is_unconfirmed(&self) -> bool;

    /// Whether one shard has all these keys, and so can apply a write of them itself.
    fn share_a_shard(&self, keys: &[&Bytes]) -> bool;

    /// The size of the chunks in which large values are sent to their shards.
    fn chunk_bytes(&self) -> usize;
}
