//! This node's copy of the cluster metadata: members, shard map, settings and users. The core keeps
//! it up to date (`node/members/local_metadata.rs`).

use metadata::settings::LocalReadsMode;
use metadata::state::MetadataState;
use proto::ids::LogIndex;
use proto::log::migration::Stage;
use proto::request::key_events::{self, KeyEvents};

/// The copy, with the settings that every request needs in parsed form.
pub struct LocalMetadata {
    state: MetadataState,
    index: LogIndex,
    key_events: KeyEvents,
    migration: Stage,
    has_read_leases: bool,
}

impl LocalMetadata {
    /// The copy of `state`, which the metadata group had at `index`.
    pub fn new(index: LogIndex, state: MetadataState) -> LocalMetadata {
        let letters = state.settings.get(key_events::SETTING);
        let key_events = letters.and_then(|letters| KeyEvents::parse(letters.as_bytes())).unwrap_or_default();
        let has_read_leases = state.local_reads() == LocalReadsMode::Auto;
        LocalMetadata { index, key_events, migration: state.migration(), has_read_leases, state }
    }

    /// The position in the metadata group's log to which the copy corresponds.
    pub fn index(&self) -> LogIndex {
        self.index
    }

    /// Records that the state is still the same at `index`.
    pub fn advance_to(&mut self, index: LogIndex) {
        self.index = index;
    }

    /// The cluster's keyspace notification setting.
    pub fn key_events(&self) -> KeyEvents {
        self.key_events
    }

    /// Whether the cluster's setting and protocol version allow read leases.
    #[inline]
    pub fn has_read_leases(&self) -> bool {
        self.has_read_leases
    }

    /// The cluster's stage of migration.
    #[inline]
    pub fn stage(&self) -> Stage {
        self.migration
    }
}

impl std::ops::Deref for LocalMetadata {
    type Target = MetadataState;

    fn deref(&self) -> &MetadataState {
        &self.state
    }
}
