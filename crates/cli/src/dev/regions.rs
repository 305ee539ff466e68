//! The regions of a `dev` cluster: which nodes they have, how far apart they seem, and the setting
//! that makes the first one lead.

use super::cluster::Cluster;
use quartet_client::Reply;
use quartet_client::blocking::Connection;
use std::ffi::OsString;
use std::time::Duration;

/// With more, the longest round trip would exceed 600 ms.
const MAX_REGIONS: usize = 5;
const TIMEOUT: Duration = Duration::from_secs(2);

/// The regions, of which each has an equal part of the nodes. There may be none.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(transparent)]
pub struct Regions(Vec<String>);

/// Half of the round trip between two regions: 70, 150 and 230 ms among the first three.
fn one_way_ms(one: usize, other: usize) -> u64 {
    40 * (one + other) as u64 - 5
}

impl Regions {
    /// Parses the value of `--regions`.
    ///
    /// # Errors
    /// A name is invalid, or there are too many.
    pub fn parse(list: &str) -> Result<Regions, String> {
        let names = metadata::regions::parse_list(list).map_err(|why| format!("--regions: {why}"))?;
        if names.len() > MAX_REGIONS {
            return Err(format!("--regions: `dev` simulates at most {MAX_REGIONS} regions"));
        }
        Ok(Regions(names))
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The value of `--regions`.
    pub(super) fn list(&self) -> String {
        self.0.join(",")
    }

    /// The flags of the node with this ID, among so many.
    pub(super) fn flags(&self, id: u64, nodes: usize) -> Vec<OsString> {
        let region_of = |id: u64| (id as usize - 1) * self.len() / nodes;
        let Some(name) = self.0.get(region_of(id)) else { return Vec::new() };
        let distant = (1..=nodes as u64).filter(|other| region_of(*other) != region_of(id));
        let distances: Vec<String> =
            distant.map(|other| format!("{other}={}", one_way_ms(region_of(id), region_of(other)))).collect();
        let mut flags = vec!["--region".into(), name.into()];
        if !distances.is_empty() {
            flags.extend(["--simulate-distance".into(), distances.join(",").into()]);
        }
        flags
    }

    /// Takes a step towards the setting `voter-regions` of a new cluster. Returns what is missing.
    pub(super) fn configure(&self, cluster: &Cluster, id: u64) -> Option<String> {
        let view = match cluster.view(id) {
            Ok(view) if !view.leader_regions.is_empty() => return None,
            Ok(view) => view,
            Err(error) => return Some(error.to_string()),
        };
        let voting = self.0[..self.len().min(view.replication_factor)].join(",");
        let words: [&[u8]; 4] = [b"QUARTET", b"SETTINGS", b"VOTER-REGIONS", voting.as_bytes()];
        let reply = Connection::open_with(&cluster.node(id).resp, &cluster.plan().connector(), TIMEOUT)
            .and_then(|mut connection| connection.call(&words, TIMEOUT));
        Some(match reply {
            Ok(Reply::Error(why)) => why,
            Ok(_) => "the voter regions are being set".to_owned(),
            Err(error) => error.to_string(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_are_divided_among_the_regions_and_know_their_distances() {
        let regions = Regions::parse("us,eu,ap").unwrap();
        assert_eq!(regions.flags(1, 3), ["--region", "us", "--simulate-distance", "2=35,3=75"]);
        assert_eq!(regions.flags(4, 6), ["--region", "eu", "--simulate-distance", "1=35,2=35,5=115,6=115"]);
        assert_eq!(Regions::parse("us").unwrap().flags(2, 3), ["--region", "us"]);
        assert!(Regions::default().flags(1, 3).is_empty());
        assert!(Regions::parse("a,b,c,d,e,f").is_err());
    }
}
