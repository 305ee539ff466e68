//! Checks the progress of an upgrade: whether the members run different builds, and whether one of
//! them holds it.

use super::finding::{Finding, Kind, node_list};
use super::survey::Survey;
use std::collections::{BTreeMap, BTreeSet};

/// Two builds may have the same version number, so the protocols that they support count too.
pub(super) fn mixed(survey: &Survey, found: &mut Vec<Finding>) {
    let is_held = survey.statuses.values().any(|status| status.holds_upgrade);
    let mut builds: BTreeMap<(Option<&str>, Option<u8>), Vec<u64>> = BTreeMap::new();
    for member in survey.first().nodes.iter().filter(|member| member.is_up()) {
        let own = survey.statuses.get(&member.id);
        let mut views = own.into_iter().chain(survey.statuses.values());
        let offered = views.find_map(|status| status.member(member.id)?.newest_protocol);
        let protocol = match own {
            Some(status) => Some(status.supported_protocol),
            // It may hold the upgrade too, and then offers less than it supports.
            None if is_held => None,
            None => offered,
        };
        builds.entry((own.map(|status| status.version.as_str()), protocol)).or_default().push(member.id);
    }
    let numbers: BTreeSet<&str> = builds.keys().filter_map(|(version, _)| *version).collect();
    let protocols: BTreeSet<u8> = builds.keys().filter_map(|(_, protocol)| *protocol).collect();
    if numbers.len() > 1 || protocols.len() > 1 {
        let describe = |((version, protocol), nodes): (&(Option<&str>, Option<u8>), &Vec<u64>)| {
            let protocol = protocol.map_or_else(String::new, |protocol| format!(" (protocol {protocol})"));
            format!("{}{protocol} on {}", version.unwrap_or("unknown version"), node_list(nodes))
        };
        let list = builds.iter().map(describe).collect::<Vec<_>>().join(" and ");
        found.push(Kind::MixedVersions.finding(
            [],
            format!("versions are mixed: {list}"),
            "upgrade the older nodes",
        ));
    }
}

/// A note on the effect of `--hold-upgrade`, if any node has it.
pub(super) fn hold(survey: &Survey) -> Option<Finding> {
    let holders = || survey.statuses.values().filter(|status| status.holds_upgrade);
    let supported = holders().map(|status| status.supported_protocol).max()?;
    let used = survey.statuses.values().map(|status| status.protocol).max()?;
    let nodes: Vec<u64> = holders().map(|status| status.node).collect();
    let list = node_list(&nodes);
    Some(if used < supported {
        Kind::UpgradeHeld.finding(
            nodes,
            format!("the upgrade is held at peer protocol {used} by {list}, so you can still roll back"),
            format!(
                "to finish it, which cannot be undone, restart {list} without --hold-upgrade and QUARTET_HOLD_UPGRADE (Helm: holdUpgrade=false)"
            ),
        )
    } else {
        Kind::UpgradeNotHeld.finding(
            nodes,
            format!(
                "--hold-upgrade has no effect on {list}: the cluster already uses peer protocol {used}, so you cannot roll back"
            ),
            "remove the option, unless it is meant for the next upgrade",
        )
    })
}
