//! The snapshot encoding of a shard's state outside its slots.
//!
//! A fixed head is followed by the sections that `sections!` lists below. Those after the last one
//! that a shard needs are omitted (`table_sections`), so a new section goes at the end.

use crate::arbitration::{
    Arbitration, ExpiredValues, Provenance, StoredParts, StoredProvenance, StoredStrongWrites,
};
use crate::batch::Batches;
use crate::bookkeeping::AppliedQuota;
use crate::change_history::{Account, ChangeHistory, StoredChangeHistory};
use crate::dedup::{DedupTable, StoredWindows};
use crate::filter::Filter;
use crate::legacy::two_phase::TwoPhase;
use crate::origin_filters::{OriginFilters, Rows, Summary};
use crate::origins::Origins;
use crate::rebuilds::Rebuilds;
use crate::table_sections::{Sections, sections};
use crate::uploads::Uploads;
use crate::{ShardMachine, StateMachine};
use bytes::Bytes;
use instruments::Planted;
use proto::hlc::Timestamp;
use proto::log::migration::Stage;
use proto::peer::versions::Rules;
use serde::Deserialize;
use storage::state::ShardState;

/// No table is counted as larger than this, so the sum over all shards cannot overflow. The counts
/// cannot be derived again: digests cover them, and earlier releases counted some replies twice.
const MAX_COUNTED_BYTES: u64 = 1 << 44;

/// What every snapshot has before its sections.
#[derive(Deserialize)]
struct Head {
    last: Timestamp,
    dedup: DedupTable,
    arbitration: Arbitration,
    rebuilds: Rebuilds,
}

sections! {
    /// The listed origins.
    origins: &'a Origins => Origins,
    /// The transactions without a sequencer.
    two_phase: &'a TwoPhase => TwoPhase,
    /// The batches, without their staged values.
    batches: &'a Batches => Batches,
    /// The history of changes, without its accounts.
    changes: Option<&'a ChangeHistory> => Option<StoredChangeHistory>,
    /// The staged values of the prepared batch.
    staged: &'a [Bytes] => Vec<Bytes>,
    /// The quota, the windows of request IDs, and the provenance of the histories.
    bookkeeping: (Option<AppliedQuota>, Option<StoredWindows>, StoredProvenance<&'a Provenance>)
        => (Option<AppliedQuota>, Option<StoredWindows>, StoredProvenance),
    /// The filters of the listed origins, and that of the clients.
    filters: Option<(&'a OriginFilters, &'a Filter)> => Option<(OriginFilters, Filter)>,
    /// The account of each change.
    accounts: Vec<Account> => Vec<Account>,
    /// The stage of migration.
    migration: Stage => Stage,
    /// The version of the rules.
    rules: u8 => u8,
    /// The filters for hints.
    hint_filters: Option<&'a Rows> => Option<Rows>,
    /// The marks and commit times of strong writes.
    strong_writes: StoredStrongWrites<'a> => StoredStrongWrites<'static>,
    /// Since when the histories record parts, and the parts of each.
    parts: (Timestamp, Vec<StoredParts>) => (Timestamp, Vec<StoredParts>),
    /// The large values that wait for their writes.
    uploads: &'a Uploads => Uploads,
    /// The summary of the compacted histories, and the expired values that are held.
    summary: (Option<&'a Summary>, &'a ExpiredValues) => (Option<Summary>, ExpiredValues),
}

fn head<'a>(shard: &'a ShardMachine, dedup: &'a DedupTable) -> impl serde::Serialize + 'a {
    (shard.state.last(), dedup, &shard.arbitration, &shard.rebuilds)
}

/// Encodes the tables into `sections`, with these optional contents.
pub(crate) fn encode(
    shard: &ShardMachine,
    mut sections: Sections<'_>,
    history: Option<&ChangeHistory>,
    staged: &[Bytes],
    uploads: Option<&Uploads>,
    with_filters: bool,
) -> Bytes {
    let ShardMachine { dedup, arbitration, filters, .. } = shard;
    let lacks_locks = arbitration.planted.is(Planted::LocksNotInSnapshot);
    let batches = if lacks_locks { &Batches::default() } else { &shard.batches };
    let no_uploads = Uploads::default();
    let uploads = uploads.unwrap_or(&no_uploads);
    let has_quota = !shard.arbitration.has_legacy_bookkeeping();
    let has_rules = !arbitration.has_legacy_order();
    let has_parts = !arbitration.has_legacy_marks();
    let has_summary = !arbitration.has_legacy_summary() && with_filters;
    sections.push(&head(shard, dedup), true);
    let written = Written {
        origins: (&shard.origins, true),
        two_phase: (&batches.legacy, !batches.legacy.is_empty()),
        batches: (batches, !batches.is_unused()),
        changes: (history, history.is_some()),
        staged: (staged, !staged.is_empty()),
        bookkeeping: ((shard.quota, dedup.ids.stored_windows(), arbitration.stored_provenance()), has_quota),
        filters: (with_filters.then(|| (filters, dedup.ids.filter())), has_quota),
        accounts: (history.map(ChangeHistory::accounts).unwrap_or_default(), has_quota && history.is_some()),
        migration: (shard.migration, shard.migration != Stage::default()),
        rules: (shard.rules().version(), has_rules),
        hint_filters: (with_filters.then(|| filters.rows_of_hints()), has_rules),
        strong_writes: (arbitration.stored_strong_writes(), has_rules),
        parts: (arbitration.stored_parts(), has_parts),
        uploads: (uploads, !uploads.is_empty()),
        summary: ((filters.summary(), &arbitration.expired_values), has_summary),
    };
    written.encode(sections)
}

/// The planted bug: tables without the dedup table.
pub(crate) fn encode_without_dedup(shard: &ShardMachine) -> Bytes {
    let mut sections = Sections::default();
    sections.push(&(head(shard, &DedupTable::default()), &shard.origins), true);
    sections.finish()
}

impl StateMachine {
    /// Replaces a shard by these slots and tables. `None`, without a change, if they are invalid.
    pub(crate) fn restore_shard(&mut self, mut state: ShardState, tables: &[u8]) -> Option<()> {
        let (mut head, rest) = postcard::take_from_bytes::<Head>(tables).ok()?;
        let mut read = Read::decode(rest)?;
        let members = &self.as_shard()?.initial_members;
        let origins = (read.origins.take())
            .unwrap_or_else(|| Origins::of_earlier_tables(members, &head.rebuilds, &head.arbitration));
        let (quota, filters) = head.restore_bookkeeping(&mut read)?;
        let rules = head.arbitration.rules();

        let mut batches = read.batches.unwrap_or_default();
        batches.legacy = read.two_phase.unwrap_or_default();
        let migration = read.migration.unwrap_or_default();
        let uploads = read.uploads.unwrap_or_default();
        let history = match read.changes.flatten() {
            Some(stored) => Some(Box::new(stored.restore(rules, read.accounts.unwrap_or_default())?)),
            None => None,
        };
        let counts =
            [head.dedup.ids.bytes(), batches.prepared().map_or(0, |prepared| prepared.staged.bytes())];
        let is_valid = batches.restore_staged(&read.staged.unwrap_or_default())
            && uploads.are_valid()
            && counts.into_iter().all(|bytes| bytes <= MAX_COUNTED_BYTES)
            && (quota.is_none() || filters.are_for(&origins))
            && self.owns_tables(&head.arbitration, &batches);
        if !is_valid {
            return None;
        }
        let shard = self.as_shard_mut()?;
        state.hold_expiry(migration.is_migrating());
        state.set_rules(rules);
        state.advance(head.last);
        let old = std::mem::replace(&mut shard.state, state);
        shard.state.lazy_free().absorb(&mut old.into_lazy_free());
        shard.dedup = head.dedup;
        shard.dedup.set_scale(shard.limit_scale());
        shard.rebuilds = head.rebuilds;
        shard.origins = origins;
        shard.migration = migration;
        shard.quota = quota;
        shard.filters = filters;
        shard.written_at = head.last;
        shard.followed.since = None;

        shard.batches = batches;
        shard.uploads = uploads;
        shard.change_history = history;
        let planted = shard.arbitration.planted;
        shard.arbitration = head.arbitration;
        shard.arbitration.planted = planted;
        shard.rebase();
        Some(())
    }
}

impl Head {
    /// Completes the request IDs and the arbitration with their sections, which also tell the
    /// shard's rules. Returns its quota and filters, or `None` if the sections do not fit.
    fn restore_bookkeeping(&mut self, read: &mut Read) -> Option<(Option<AppliedQuota>, OriginFilters)> {
        let Head { dedup, arbitration, .. } = self;
        let Some((quota, windows, provenance)) = read.bookkeeping.take() else {
            arbitration.adopt(Rules::Original, 0, Timestamp::ZERO);
            return dedup.ids.restore(None).then(Default::default);
        };
        let (mut filters, of_clients) = read.filters.take()??;
        let version = read.rules.unwrap_or_default();
        let rules = Rules::of_version(version);
        let strong_writes =
            if version == 0 { StoredStrongWrites::default() } else { read.strong_writes.take()? };
        let (parts_since, parts) = read.parts.take().unwrap_or_default();
        let (summary, expired_values) = read.summary.take().unwrap_or_default();
        arbitration.expired_values = expired_values;
        let is_valid = quota.is_some()
            && rules.version() == version
            && dedup.ids.restore(Some((windows?, of_clients)))
            && arbitration.restore(provenance)
            && arbitration.restore_strong_writes(rules, filters.seed(), strong_writes)
            && arbitration.restore_parts(parts_since, parts)
            && arbitration.expired_values.restore()
            && summary.is_none() == arbitration.has_legacy_summary()
            && filters.restore(read.hint_filters.take().flatten().unwrap_or_default(), summary);
        is_valid.then_some((quota, filters))
    }
}
