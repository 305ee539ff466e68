//! Parses and checks operators' changes to members, replica moves and cluster settings. Both
//! frontends use this module, so they reject the same changes.
//!
//! `UNSAFE` forces a change that the checks reject. `DRYRUN` only checks it.
//!
//! `metadata::moves::impact` assesses the effect of a change on fault tolerance.

use bytes::Bytes;
use metadata::moves::{self, Situation, impact};
use metadata::settings;
use metadata::state::{Change, ChangeOutcome, MetadataState};
use proto::ids::NodeId;
use std::collections::BTreeSet;

const MEMBER: &str = "use QUARTET MEMBER DRAIN node, KEEP node, REMOVE node [FORCE] or ZONE node name; UNSAFE or DRYRUN may follow DRAIN and REMOVE";
const PLAN: &str = "use QUARTET PLAN, QUARTET PLAN PAUSE or QUARTET PLAN RESUME";
const SETTINGS: &str = "use QUARTET SETTINGS [REPLICAS count] [REPLACE-AFTER time] [STABLE-READS mode] [WATCH-HISTORY size] [VOTER-REGIONS list] [ARCHIVE mode] [LOCAL-READS mode] [UNSAFE] [DRYRUN]";

/// A request that passed the checks.
#[derive(Debug, PartialEq, Eq)]
pub struct Accepted {
    /// The changes to propose. None for a dry run.
    pub changes: Vec<Change>,
    /// Warnings for the operator.
    pub warnings: Vec<String>,
    /// Whether it was only to be checked.
    pub is_dry_run: bool,
}

impl Accepted {
    /// The reply to a dry run, and to every change requested over HTTP.
    pub fn as_json(&self) -> serde_json::Value {
        serde_json::json!({ "warnings": self.warnings })
    }
}

/// Why a request was rejected. Nothing has changed.
#[derive(Debug, PartialEq, Eq)]
pub enum Rejected {
    /// It is malformed or impossible.
    Invalid(String),
    /// It would lose a quorum or data, or cannot finish.
    Unsafe(String),
}

/// Checks QUARTET MEMBER, QUARTET PLAN or QUARTET SETTINGS with these arguments.
pub fn check(argv: &[Bytes], metadata: &MetadataState, situation: &Situation) -> Result<Accepted, Rejected> {
    let words: Vec<String> =
        argv[1..].iter().map(|word| String::from_utf8_lossy(word).to_ascii_lowercase()).collect();
    let mut words: Vec<&str> = words.iter().map(String::as_str).collect();
    let mut is_forced = false;
    let mut is_dry_run = false;
    while matches!(words[..], ["member", "drain" | "remove", _, _, ..] | ["settings", _, _, _, ..]) {
        match words[words.len() - 1] {
            "unsafe" => is_forced = true,
            "dryrun" => is_dry_run = true,
            _ => break,
        }
        words.pop();
    }
    let mut changes = parse(&words, argv).map_err(Rejected::Invalid)?;
    let mut warnings = Vec::new();
    let mut after = metadata.clone();
    for change in &changes {
        after.check_setting(change).map_err(Rejected::Invalid)?;
        if let ChangeOutcome::Rejected(why) = after.apply(change) {
            return Err(Rejected::Invalid(why.to_string()));
        }
        let impact = impact::assess(metadata, situation, change);
        match impact.danger {
            Some(danger) if !is_forced => return Err(Rejected::Unsafe(danger)),
            danger => warnings.extend(danger.into_iter().chain(impact.warnings)),
        }
    }
    if is_dry_run {
        changes.clear();
    } else {
        for warning in &warnings {
            tracing::warn!("accepted a cluster change with a warning: {warning}");
        }
    }
    Ok(Accepted { changes, warnings, is_dry_run })
}

/// Parses the requested changes. `words` are the arguments in lowercase.
fn parse(words: &[&str], argv: &[Bytes]) -> Result<Vec<Change>, String> {
    let node = || {
        let number = words.get(2).and_then(|word| word.parse().ok());
        number.map(NodeId).ok_or("invalid node ID; use a number from QUARTET STATUS")
    };
    let change = match words {
        ["plan", "pause"] => moves::pause(true),
        ["plan", "resume"] => moves::pause(false),
        ["plan", ..] => return Err(PLAN.to_owned()),
        ["settings", pairs @ ..] => return parse_settings(pairs),
        ["member", "drain", _] => Change::Drain { node: node()?, drains: true },
        ["member", "keep", _] => Change::Drain { node: node()?, drains: false },
        ["member", "remove", _] => Change::Remove { node: node()?, force: false },
        ["member", "remove", _, "force"] => Change::Remove { node: node()?, force: true },
        ["member", "zone", _, _] => {
            let zone = std::str::from_utf8(&argv[4]).map_err(|_| "the zone name must be valid UTF-8")?;
            Change::Zone { node: node()?, zone: zone.to_owned() }
        }
        _ => return Err(MEMBER.to_owned()),
    };
    Ok(vec![change])
}

/// Parses the names and values of different settings. The voter regions come last, because whether
/// they can be met depends on the number of replicas.
fn parse_settings(words: &[&str]) -> Result<Vec<Change>, String> {
    let (pairs, rest) = words.as_chunks::<2>();
    let names: BTreeSet<&str> = pairs.iter().map(|[name, _]| *name).collect();
    if pairs.is_empty() || !rest.is_empty() || names.len() < pairs.len() {
        return Err(SETTINGS.to_owned());
    }
    let mut pairs = pairs.to_vec();
    pairs.sort_by_key(|[name, _]| *name == settings::VOTER_REGIONS);
    pairs.into_iter().map(|[name, value]| settings::change(name, value)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use metadata::Address;
    use metadata::bootstrap::{BootstrapNode, BootstrapSet, Pattern};
    use metadata::state::PROTOCOL_SETTING;
    use proto::ids::ClusterId;

    /// Checks `line` against a cluster of three nodes, of which the third is unreachable.
    fn checked(line: &str) -> Result<Accepted, Rejected> {
        let member = |id: u16| {
            let at = |port| Address::new("127.0.0.1", port);
            BootstrapNode { id: u128::from(id), peer: at(id), resp: at(id + 100), http: at(id + 200) }
        };
        let set = BootstrapSet {
            cluster: ClusterId([1; 16]),
            token_key: [2; 32],
            members: (1..=3).map(member).collect(),
            replicas: 3,
            shards: 2,
            pattern: Pattern::Ring,
        };
        let mut metadata = MetadataState::genesis(&set);
        metadata
            .settings
            .insert(PROTOCOL_SETTING.to_owned(), proto::peer::versions::Versions::OURS.newest.to_string());
        let argv: Vec<Bytes> = line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
        check(&argv, &metadata, &Situation { silent: [NodeId(3)].into(), ..Situation::default() })
    }

    fn changes(line: &str) -> Vec<Change> {
        checked(line).expect(line).changes
    }

    fn invalid(line: &str) -> String {
        match checked(line) {
            Err(Rejected::Invalid(why)) => why,
            other => panic!("{line}: {other:?}"),
        }
    }

    #[test]
    fn arguments_are_parsed_and_invalid_changes_are_rejected() {
        let node = NodeId(3);
        assert_eq!(changes("QUARTET MEMBER DRAIN 3"), [Change::Drain { node, drains: true }]);
        assert_eq!(changes("QUARTET MEMBER keep 3"), [Change::Drain { node, drains: false }]);
        assert_eq!(changes("QUARTET MEMBER REMOVE 3 FORCE"), [Change::Remove { node, force: true }]);
        assert_eq!(changes("QUARTET MEMBER ZONE 3 DryRun"), [Change::Zone { node, zone: "DryRun".into() }]);
        assert_eq!(changes("QUARTET PLAN PAUSE"), [moves::pause(true)]);
        assert_eq!(changes("QUARTET SETTINGS REPLICAS 5 replace-after 10m stable-reads on").len(), 3);
        assert!(invalid("QUARTET SETTINGS REPLICAS 5 REPLICAS 3").contains("REPLICAS count"));
        assert!(invalid("QUARTET SETTINGS VOTER-REGIONS us").contains("no node is in region us"));
        assert!(invalid("QUARTET MEMBER REMOVE 2").contains("drain it first"));
        assert!(invalid("QUARTET MEMBER DRAIN 9").contains("no node 9"));
        assert!(invalid("QUARTET MEMBER DRAIN two").contains("invalid node ID"));
        assert!(invalid("QUARTET MEMBER EXPEL 2").contains("REMOVE node [FORCE]"));
        assert!(invalid("QUARTET PLAN STOP").contains("PLAN PAUSE"));
        assert!(invalid("QUARTET SETTINGS REPLICAS 8").contains("from 1 to 7"));
        assert!(invalid("QUARTET SETTINGS REPLACE-AFTER 500ms").contains("from 1s"));
        assert!(invalid("QUARTET SETTINGS protocol 99").contains("unknown setting"));
        assert!(invalid("QUARTET SETTINGS REPLICAS").contains("REPLICAS count"));
    }

    #[test]
    fn an_unsafe_change_needs_force_and_a_dry_run_changes_nothing() {
        for order in ["QUARTET MEMBER DRAIN 2", "QUARTET MEMBER REMOVE 2 FORCE"] {
            for line in [order.to_owned(), format!("{order} DRYRUN")] {
                let answer = checked(&line);
                std::assert_matches!(answer, Err(Rejected::Unsafe(_)), "{line}: {answer:?}");
            }
            let forced = checked(&format!("{order} UNSAFE")).expect(order);
            assert!(forced.changes.len() == 1 && forced.warnings[0].contains("no quorum"), "{forced:?}");
            assert_eq!(changes(&format!("{order} UNSAFE DRYRUN")), []);
        }
    }
}
