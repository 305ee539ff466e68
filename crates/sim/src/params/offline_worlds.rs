//! The worlds that have only the clients of `workload::offline`, and test one kind of absence.
//! `aims` describes them.

use crate::faults::Kind;
use crate::faults::replica_moves::MoveParams;
use crate::params::Params;
use crate::workload::offline::{OfflineParams, SharedKind};
use crate::world::random::Random;
use crate::world::schedule::{MILLISECOND, SECOND};

pub(super) fn returns(params: &mut Params, random: &mut Random) {
    let clients = only_offline_clients(params, random);
    clients.turn_ns = 80 * MILLISECOND;
    clients.ttl_turns = 8;
    clients.focus = None;
    // Most keys then get their last renewal during the outage in which the log expires them.
    clients.private_keys = 4;
    clients.key_turns = 7;
    params.faults.calm_ns = 200 * MILLISECOND;
    params.network.latency_ns = *random.pick(&[5, 20, 40]) * MILLISECOND;
    params.faults.kinds = vec![Kind::SecondFault];
    params.faults.kinds.extend(random.chance(1, 3).then_some(Kind::SlowLink));
    params.warm_up_ns = 1_500 * MILLISECOND;
    params.inject_faults_for(6 * SECOND);
}

pub(super) fn outages(params: &mut Params, random: &mut Random) {
    // Everything is in proportion to the length, which is four minutes in some worlds.
    let length_ns = if random.chance(1, 10) { 240 } else { 20 } * SECOND;
    let clients = only_offline_clients(params, random);
    clients.turn_ns = length_ns / 80;
    clients.ttl_turns = 12;
    clients.focus = Some(SharedKind::Cart);
    clients.sharers = 1;
    params.nodes = 4;
    params.moves = MoveParams { is_on: true, replace_after_ns: length_ns / 10 };
    params.faults.kinds = vec![Kind::Outage];
    params.faults.kinds.extend(*random.pick(&[None, None, Some(Kind::SecondFault), Some(Kind::SlowLink)]));
    params.faults.calm_ns = length_ns / 8;
    params.inject_faults_for(length_ns);
}

pub(super) fn late_writes(params: &mut Params, random: &mut Random) {
    let clients = only_offline_clients(params, random);
    clients.turn_ns = 40 * MILLISECOND;
    clients.ttl_turns = random.between(3, 5);
    clients.private_keys = 2;
    clients.focus = None;
    params.budget_per_shard_bytes = Some(*random.pick(&[8 << 10, 16 << 10]));
    params.network.latency_ns = *random.pick(&[60, 120]) * MILLISECOND;
    params.network.bits_per_second = Some(10_000_000);
    params.faults.kinds = vec![Kind::SlowLink, Kind::Clog];
    params.shards = 1;
    params.warm_up_ns = 2 * SECOND;
    params.inject_faults_for(3 * SECOND);
}

fn only_offline_clients<'a>(params: &'a mut Params, random: &mut Random) -> &'a mut OfflineParams {
    params.use_weak_levels(random);
    params.workload.clients = 0;
    params.bootstraps_by_messages = false;
    params.shards = *random.pick(&[1, 1, 1, 2]);
    params.snapshot_log_bytes = *random.pick(&[16, 256]) * 1_024;
    params.offline.insert(OfflineParams::draw(random))
}
