//! The kinds of world whose only clients are `actors`. `aims` describes them.

use crate::actors::{Actor, ActorParams};
use crate::checkers::sick_node::ADAPTATION_NS;
use crate::faults::Kind;
use crate::faults::sickness::Sickness;
use crate::faults::upgrade::Protocol;
use crate::params::{BUDGET_PER_SHARD_BYTES, Params};
use crate::world::random::Random;
use crate::world::schedule::{MILLISECOND, SECOND};

const APPLICATIONS: [Actor; 7] =
    [Actor::Cart, Actor::Session, Actor::Queue, Actor::Bank, Actor::Lock, Actor::Cache, Actor::Meter];

/// Actors rely on wall clocks for expiries and for the order of weak writes, as users do.
fn spare_clocks(params: &mut Params) {
    for kind in params.faults.kinds.iter_mut().filter(|it| matches!(it, Kind::ClockJump | Kind::WallFarAhead))
    {
        *kind = Kind::CutOff;
    }
}

pub(super) fn documents(params: &mut Params, random: &mut Random) {
    spare_clocks(params);
    params.faults.kinds.extend([Kind::Partition, Kind::CutOff]);
    use_actors(params, &[Actor::Profile], 120, random);
}

pub(super) fn parts(params: &mut Params, random: &mut Random) {
    use_actors(params, &[Actor::Tinker], 60, random);
    params.faults.kinds.extend([Kind::Partition, Kind::CutOff, Kind::CutOff]);
    params.shards = params.shards.min(4);
    params.budget_per_shard_bytes = random.chance(1, 3).then(|| *random.pick(&BUDGET_PER_SHARD_BYTES));
    if random.chance(1, 6) {
        params.protocol = Protocol::Upgraded { at_percent: random.between(20, 60) };
    }
}

pub(super) fn applications(params: &mut Params, random: &mut Random) {
    spare_clocks(params);
    let actor = if random.chance(1, 6) { Actor::Editor } else { *random.pick(&APPLICATIONS) };
    use_actors(params, &[actor], if actor == Actor::Editor { 300 } else { 60 }, random);
}

pub(super) fn healthy(params: &mut Params, random: &mut Random) {
    let actors = [*random.pick(&[Actor::Session, Actor::Bank]), *random.pick(&APPLICATIONS)];
    use_actors(params, &actors, 70, random);
    require_availability(params, &[]);
    params.safety_ns = 2 * SECOND;
}

pub(super) fn shops(params: &mut Params, random: &mut Random) {
    let second = *random.pick(&[Actor::Cart, Actor::Cart, Actor::Session, Actor::Queue, Actor::Bank]);
    let (span_s, think_ms) = if random.chance(1, 16) { (240, 5_000) } else { (9, 250) };
    use_actors(params, &[Actor::Cart, second], think_ms, random);
    let first = if span_s > 60 { Kind::Outage } else { Kind::SecondFault };
    require_availability(params, &[first, Kind::SecondFault, Kind::SlowLink]);
    params.warm_up_ns = SECOND;
    params.faults.length_ns = 2 * SECOND;
    params.faults.calm_ns = span_s * SECOND / 12;
    params.shards = params.shards.max(2);
    params.inject_faults_for(span_s * SECOND);
}

pub(super) fn backlogs(params: &mut Params, random: &mut Random) {
    use_actors(params, &[Actor::Audit], 150, random);
    // The first fault should begin an outage, so that the slow link hits the returning node.
    require_availability(params, &[Kind::SecondFault, Kind::SecondFault, Kind::SecondFault, Kind::SlowLink]);
    params.nodes = 3;
    params.max_cores = 1;
    params.shards = params.shards.max(2);
    params.warm_up_ns = SECOND;
    params.faults.length_ns = 4 * SECOND;
    params.faults.calm_ns = SECOND / 4;
    params.inject_faults_for(12 * SECOND);
}

pub(super) fn mixing(params: &mut Params, random: &mut Random) {
    use_editors(params, &[], 250, random);
    params.network.latency_ns = *random.pick(&[100, 1_000, 5_000, 20_000, 50_000]) * 1_000;
    if params.network.latency_ns > 20 * MILLISECOND {
        // Only links with a rate keep their order, as TCP does. A resend takes a round trip.
        params.network.bits_per_second = Some(100_000_000);
    }
    params.safety_ns = 3 * SECOND + 40 * params.network.latency_ns;
}

pub(super) fn rivals(params: &mut Params, random: &mut Random) {
    let second = *random.pick(&[Kind::Outage, Kind::SecondFault, Kind::Kill, Kind::PowerLoss]);
    use_editors(params, &[Kind::Outage, second], 400, random);
    params.warm_up_ns = 3 * SECOND;
    params.faults.calm_ns = 1_500 * MILLISECOND;
    if random.chance(1, 6) {
        params.protocol = Protocol::Upgraded { at_percent: 10 };
        params.warm_up_ns = 5 * SECOND;
    }
    params.inject_faults_for(4 * SECOND);
}

pub(super) fn stranded(params: &mut Params, random: &mut Random) {
    use_actors(params, &[Actor::Courier], 150, random);
    require_availability(params, &[Kind::Outage]);
    // Each node lacks one shard.
    params.nodes = 4;
    params.shards = 4;
    params.actors.is_uneven = false;
    params.warm_up_ns = 2 * SECOND;
    params.faults.calm_ns = 2 * SECOND;
    params.inject_faults_for(6 * SECOND);
}

fn use_editors(params: &mut Params, faults: &[Kind], think_ms: u64, random: &mut Random) {
    use_actors(params, &[Actor::Editor], think_ms, random);
    require_availability(params, faults);
    params.nodes = *random.pick(&[3, 3, 5]);
    params.shards = params.shards.min(2);
    // Histories are compacted, but the filters keep their whole hashes.
    params.budget_per_shard_bytes = random.chance(1, 5).then_some(16 << 10);
    if random.chance(1, 2) {
        params.wall_offset_ms = 0;
        params.wall_drift_ppm = 0;
        params.drift_ppm = 0;
    }
}

pub(super) fn slow_commands(params: &mut Params, random: &mut Random) {
    use_actors(params, &[Actor::Report, Actor::Meter, *random.pick(&APPLICATIONS)], 400, random);
    require_availability(params, &[]);
    params.shards = *random.pick(&[1, 2, 3, 3]);
    params.max_cores = *random.pick(&[1, 3]);
    params.inject_faults_for(12 * SECOND);
}

pub(super) fn sick_node(params: &mut Params, random: &mut Random) {
    let second = *random.pick(&[Actor::Cart, Actor::Queue, Actor::Bank, Actor::Lock]);
    use_actors(params, &[Actor::Office, second], 300, random);
    use_faults_on_tcp(params, &[]);
    params.nodes = *random.pick(&[3, 3, 5]);
    params.shards = random.between(2, 4) as u32;
    params.max_cores = *random.pick(&[1, 1, 2]);
    params.network.latency_ns = *random.pick(&[100, 1_000, 5_000]) * 1_000;
    params.disk.sync_ns = *random.pick(&[500, 2_000]) * 1_000;
    // A full disk soon stops the WAL.
    params.segment_bytes = 64 << 10;
    let sickness = Sickness::draw(params.nodes, random);
    params.actors.sickness = Some(sickness);
    params.safety_ns = sickness.since.0 + ADAPTATION_NS + 10 * SECOND;
}

fn use_actors(params: &mut Params, actors: &[Actor], think_ms: u64, random: &mut Random) {
    let mut actors = actors.to_vec();
    actors.dedup();
    let is_uneven = random.chance(1, 4);
    params.actors =
        ActorParams { actors, think_ns: think_ms * MILLISECOND, is_uneven, ..ActorParams::default() };
    params.workload.clients = 0;
    params.nodes = *random.pick(&[3, 3, 3, 3, 5]);
    params.shards = *random.pick(&[1, 2, 2, 3]);
    params.max_cores = *random.pick(&[1, 1, 1, 3]);
    // With a tiny budget, false matches would supersede writes that have no rival.
    params.budget_per_shard_bytes = None;
}

/// Gives a world only these faults, for which `checkers::availability` knows the outcome.
fn require_availability(params: &mut Params, faults: &[Kind]) {
    params.actors.requires_availability = true;
    use_faults_on_tcp(params, faults);
}

/// Gives a world only these faults, and links that behave like TCP.
fn use_faults_on_tcp(params: &mut Params, faults: &[Kind]) {
    params.faults.kinds = faults.to_vec();
    let network = &mut params.network;
    network.loss_ppm = 0;
    network.duplication_ppm = 0;
    network.reordering_ppm = 0;
    network.notice_ns = 500 * MILLISECOND;
}
