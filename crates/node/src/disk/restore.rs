//! Creates a data directory from a backup of another cluster.
//!
//! Its replicas start with snapshots, so its first start recovers them as if it had run before. The
//! node is the only member of a new cluster, or one of several that restore the same backup.
//!
//! Invariant: the identity is written last, and a data directory without one belongs to no node. So
//! an interrupted restore starts over with an empty data directory.
//!
//! `server::backup` supplies the state.

use bytes::Bytes;
use consensus::bootstrap_point;
use metadata::bootstrap::{BootstrapSet, StoredBootstrap};
use metadata::map::ShardPlacement;
use metadata::{Change, MetadataState};
use proto::hlc::Timestamp;
use proto::ids::{GroupId, Incarnation, LogIndex, NodeId, ReplicaId, ReplicaNumber, Term};
use proto::log::entry::LogEntry;
use proto::peer::{ConsensusEntry, EntryKind, SnapshotPoint};
use shard::StateMachine;
use storage::data_dir::{self, DataDirState, Phase};
use storage::disk::{Disk, DiskError};
use storage::identity::{self, Identity};
use storage::log::{HardState, Log, LogOwner, Record, SegmentSizes};
use storage::snapshot::SnapshotWriter;

/// The only node of a restored cluster.
pub const NODE: NodeId = NodeId(1);
/// Bytes that are written at once.
const PIECE_BYTES: usize = 1024 * 1024;

/// Why a restore failed.
#[derive(Debug)]
pub enum RestoreError<E> {
    /// Writing the new data directory failed.
    DataDir(String),
    /// The state of a shard could not be loaded.
    State(E),
}

impl<E> RestoreError<E> {
    fn data_dir(why: impl ToString) -> RestoreError<E> {
        RestoreError::DataDir(why.to_string())
    }
}

/// The state machine of a shard without any data.
pub fn empty_shard(place: &ShardPlacement) -> StateMachine {
    let count = place.last_slot.0 - place.first_slot.0 + 1;
    StateMachine::before_log(place.first_slot, count).with_initial_members(place.replicas.clone())
}

/// Fills an empty data directory for the only member of a set, as [`write_replicas`] does, and
/// stores its identity.
///
/// # Errors
/// The disk failed, or a state could not be loaded. The data directory is then unusable.
pub fn restore<E>(
    disk: &mut dyn Disk,
    set: BootstrapSet,
    changes: &[Change],
    segment_sizes: SegmentSizes,
    state_of: impl FnMut(&ShardPlacement) -> Result<StateMachine, E>,
) -> Result<(), RestoreError<E>> {
    write_replicas(disk, &set, NODE, changes, segment_sizes, state_of)?;
    let cluster = set.cluster;
    let bootstrap_record = StoredBootstrap { set, bootstrapped: true }.encode();
    let identity = Identity { cluster, node: NODE, incarnation: Incarnation(0), cores: 1, bootstrap_record };
    identity::store(disk, &identity).map_err(RestoreError::data_dir)
}

/// Writes the replicas that a set gives to this member. `state_of` returns the initial state of a
/// shard ([`StateMachine::take_over`]), and is called for each of them in slot order. The cluster
/// applies `changes` to its metadata at its first start; this returns the index of the last.
///
/// # Errors
/// The disk failed, or a state could not be loaded.
pub fn write_replicas<E>(
    disk: &mut dyn Disk,
    set: &BootstrapSet,
    node: NodeId,
    changes: &[Change],
    segment_sizes: SegmentSizes,
    mut state_of: impl FnMut(&ShardPlacement) -> Result<StateMachine, E>,
) -> Result<LogIndex, RestoreError<E>> {
    let genesis = MetadataState::genesis(set);
    let replica = ReplicaId::of(ReplicaNumber::INITIAL, node);
    data_dir::store(disk, &DataDirState { phase: Phase::Begun, ..DataDirState::FIRST })
        .map_err(RestoreError::data_dir)?;
    let owner = LogOwner { cluster: set.cluster, node, incarnation: Incarnation(0), core: 0 };
    let (mut log, _) = Log::open_sized(disk, &owner, segment_sizes).map_err(RestoreError::data_dir)?;
    for place in genesis.map.shards.iter().filter(|place| place.replicas.contains(&node)) {
        let machine = state_of(place).map_err(RestoreError::State)?;
        let group = place.shard.group();
        let point = write(disk, place, &machine).map_err(RestoreError::data_dir)?;
        log.push(Record::ReplicaCreated { group, replica });
        log.push(Record::SnapshotMark { group, index: point.index, term: point.term, reset: true });
        let state = HardState { term: point.term, vote: ReplicaId(0), commit: point.index };
        log.push(Record::HardState { group, state });
    }
    if genesis.metadata_replicas().contains(&node) {
        push_changes(&mut log, replica, changes);
    }
    if let Some((batch, ops)) = log.seal() {
        storage::disk::run(disk, &ops).map_err(RestoreError::data_dir)?;
        log.completed(batch);
    }
    Ok(LogIndex(bootstrap_point(Vec::new()).index.0 + changes.len() as u64))
}

/// Starts the metadata group's log with committed changes. A snapshot would also fix a sole node's
/// addresses, which are not known until its first start.
fn push_changes(log: &mut Log, replica: ReplicaId, changes: &[Change]) {
    let group = GroupId::METADATA;
    let SnapshotPoint { index: initial_point, term, .. } = bootstrap_point(Vec::new());
    let entry = |(change, index): (&Change, u64)| {
        let entry = LogEntry::Metadata { proposed: Timestamp::ZERO, change: change.encode() };
        let data = postcard::to_vec(&entry).expect("writing to memory cannot fail").into();
        ConsensusEntry { index: LogIndex(index), term, kind: EntryKind::Normal, data, context: Bytes::new() }
    };
    let entries: Vec<ConsensusEntry> = changes.iter().zip(initial_point.0 + 1..).map(entry).collect();
    let Some(commit) = entries.last().map(|entry| entry.index) else { return };
    log.push(Record::ReplicaCreated { group, replica });
    log.push(Record::Entries { group, entries });
    log.push(Record::HardState { group, state: HardState { term, vote: ReplicaId(0), commit } });
}

/// Writes a shard as a snapshot of the new cluster. Returns its position in the new log.
fn write(
    disk: &mut dyn Disk,
    place: &ShardPlacement,
    machine: &StateMachine,
) -> Result<SnapshotPoint, DiskError> {
    let mut voters: Vec<ReplicaId> =
        place.replicas.iter().map(|node| ReplicaId::of(ReplicaNumber::INITIAL, *node)).collect();
    voters.sort_unstable();
    let initial_point = bootstrap_point(voters);
    let point = SnapshotPoint { index: LogIndex(initial_point.index.0 + 1), term: Term(1), ..initial_point };
    let content = machine.freeze();
    let mut writer = SnapshotWriter::new(place.shard.group(), point.clone(), content.slots, content.tables);
    while let Some(ops) = writer.next(PIECE_BYTES) {
        storage::disk::run(disk, &ops)?;
    }
    Ok(point)
}
