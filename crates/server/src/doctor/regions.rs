//! Checks of a cluster with regions: nodes without one, and leaders that are spread over several.

use super::finding::{Finding, Kind, node_list};
use super::survey::Survey;
use std::collections::{BTreeMap, BTreeSet};

/// The nodes without a region, if others have one.
pub(super) fn missing(survey: &Survey) -> Option<Finding> {
    let (without, with): (Vec<_>, Vec<_>) = survey.first().hosts().partition(|host| host.region.is_none());
    if with.is_empty() {
        return None;
    }
    let effect = if without.first()?.may_vote {
        "so votes are not spread over regions"
    } else {
        "which therefore cannot vote"
    };
    let nodes: Vec<u64> = without.iter().map(|host| host.id).collect();
    let message = format!("there is no region for {}, {effect}", node_list(&nodes));
    Some(Kind::RegionMissing.finding(nodes, message, "restart each with --region"))
}

/// Suggests an order for the voter regions, if there are several and none is preferred.
pub(super) fn spread_leaders(survey: &Survey) -> Option<Finding> {
    let voting = || survey.first().hosts().filter(|host| host.may_vote);
    let mut regions: Vec<&str> =
        voting().map(|host| host.region.as_deref()).collect::<Option<BTreeSet<_>>>()?.into_iter().collect();
    if regions.len() < 2 || !survey.first().leader_regions.is_empty() {
        return None;
    }
    let message = format!(
        "leaders are spread over {} regions, so most strong requests go to a distant one",
        regions.len()
    );
    regions.sort_by_cached_key(|region| cost_of_leading(survey, region));
    regions.truncate(survey.first().replication_factor);
    let action = format!(
        "run `quartet settings --voter-regions {}`, or list the region with the most clients first",
        regions.join(",")
    );
    Some(Kind::LeadersSpread.finding([], message, action))
}

/// The round trips from a region to the other voter regions, the shortest first. One that was not
/// inspected has the highest cost.
fn cost_of_leading(survey: &Survey, region: &str) -> Vec<u64> {
    let is_there = |node| survey.first().member(node).is_some_and(|it| it.region.as_deref() == Some(region));
    let mut shortest_us: BTreeMap<&str, u64> = BTreeMap::new();
    for peer in survey.statuses.values().filter(|it| is_there(it.node)).flat_map(|it| &it.nodes) {
        if let (Some(other), Some(round_trip)) = (peer.region.as_deref(), peer.round_trip)
            && peer.may_vote
            && other != region
        {
            let known = shortest_us.entry(other).or_insert(u64::MAX);
            *known = round_trip.min_us.min(*known);
        }
    }
    // Both ends of a link measure it, and must not differ by noise.
    let mut steps: Vec<u64> = shortest_us.into_values().map(|us| us.saturating_add(5_000) / 10_000).collect();
    steps.sort_unstable();
    steps.push(u64::MAX);
    steps
}
