//! If-Match and If-None-Match as in RFC 9110: lists of entity tags (8.8.3, 5.6.1), and the rules
//! for both together (13.2).
//!
//! A value's entity tag is its version in quotes. Any other tag is valid and matches nothing. A
//! weak tag matches only in If-None-Match, which uses weak comparison. The quotes are optional in
//! the query.
//!
//! Preconditions apply only if the request would succeed without them (13.2.1). So GET and DELETE
//! of a missing key return 404 regardless. PUT would create the key, so they apply to it.

use super::problem::Problem;
use proto::hlc::Timestamp;
use proto::ops::Condition;

/// The tags in one of the headers.
#[derive(Clone, Debug, PartialEq)]
enum Tags {
    /// `*`
    Any,
    Versions(Vec<Timestamp>),
}

/// Both headers.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Preconditions {
    if_match: Option<Tags>,
    if_none_match: Option<Tags>,
}

/// The result of the conditions for a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Met {
    Yes,
    /// If-Match does not hold: 412.
    Failed,
    /// If-None-Match does not hold: 304.
    NotModified,
}

impl Preconditions {
    /// Parses the headers, or the equivalent query parameters.
    pub(super) fn read(
        if_match: Option<&str>,
        if_none_match: Option<&str>,
    ) -> Result<Preconditions, Problem> {
        Ok(Preconditions {
            if_match: if_match.map(|text| tags("If-Match", text, false)).transpose()?,
            if_none_match: if_none_match.map(|text| tags("If-None-Match", text, true)).transpose()?,
        })
    }

    /// Whether there is none.
    pub(super) fn are_none(&self) -> bool {
        *self == Preconditions::default()
    }

    /// For a read that found a value of this version.
    pub(super) fn for_read(&self, version: Timestamp) -> Met {
        let names = |tags: &Tags| match tags {
            Tags::Any => true,
            Tags::Versions(versions) => versions.contains(&version),
        };
        if self.if_match.as_ref().is_some_and(|tags| !names(tags)) {
            Met::Failed
        } else if self.if_none_match.as_ref().is_some_and(names) {
            Met::NotModified
        } else {
            Met::Yes
        }
    }

    /// For a PUT.
    pub(super) fn for_put(&self) -> Condition {
        match (&self.if_match, &self.if_none_match) {
            (None, None) => Condition::Always,
            (Some(Tags::Any), None) => Condition::Present,
            (None, Some(Tags::Any)) => Condition::Absent,
            (Some(Tags::Versions(wanted)), None) => Condition::AnyVersion(wanted.clone()),
            (None, Some(Tags::Versions(unwanted))) => Condition::NoVersion(unwanted.clone()),
            // Present and absent at once: never.
            (Some(_), Some(Tags::Any)) => Condition::AnyVersion(Vec::new()),
            (Some(Tags::Any), Some(Tags::Versions(unwanted))) => {
                Condition::Version { if_absent: false, among: false, versions: unwanted.clone() }
            }
            (Some(Tags::Versions(wanted)), Some(Tags::Versions(unwanted))) => {
                Condition::AnyVersion(without(wanted, unwanted))
            }
        }
    }

    /// For a DELETE.
    pub(super) fn for_delete(&self) -> Condition {
        let among = |versions| Condition::Version { if_absent: true, among: true, versions };
        match (&self.if_match, &self.if_none_match) {
            (None, None) => Condition::Always,
            (_, Some(Tags::Any)) => Condition::Absent,
            // This holds for every key. But it must stay a condition, because such a write has no
            // level below sequential.
            (Some(Tags::Any), None) => Condition::NoVersion(Vec::new()),
            (Some(Tags::Any) | None, Some(Tags::Versions(unwanted))) => {
                Condition::NoVersion(unwanted.clone())
            }
            (Some(Tags::Versions(wanted)), None) => among(wanted.clone()),
            (Some(Tags::Versions(wanted)), Some(Tags::Versions(unwanted))) => {
                among(without(wanted, unwanted))
            }
        }
    }
}

fn without(wanted: &[Timestamp], unwanted: &[Timestamp]) -> Vec<Timestamp> {
    wanted.iter().copied().filter(|version| !unwanted.contains(version)).collect()
}

fn tags(header: &str, text: &str, weak_counts: bool) -> Result<Tags, Problem> {
    const BLANK: [char; 2] = [' ', '\t'];
    let bad = || {
        Problem::bad_request(
            "bad_condition",
            format!(
                "invalid {header}: use * or a comma-separated list of quoted versions, as returned in ETag"
            ),
        )
    };
    let mut rest = text.trim_matches(BLANK);
    if rest == "*" {
        return Ok(Tags::Any);
    }
    let mut versions = Vec::new();
    let mut is_empty = true;
    loop {
        // Empty list elements are ignored.
        rest = rest.trim_start_matches([' ', '\t', ',']);
        if rest.is_empty() {
            return if is_empty { Err(bad()) } else { Ok(Tags::Versions(versions)) };
        }
        is_empty = false;
        let (tag, is_weak) = rest.strip_prefix("W/").map_or((rest, false), |tag| (tag, true));
        let (inner, behind) = match tag.strip_prefix('"') {
            Some(tag) => tag.split_once('"').ok_or_else(bad)?,
            None => {
                let (bare, behind) = tag.split_at(tag.find(',').unwrap_or(tag.len()));
                let bare = bare.trim_end_matches(BLANK);
                if bare.contains('"') || bare == "*" {
                    return Err(bad());
                }
                (bare, behind)
            }
        };
        rest = behind.trim_start_matches(BLANK);
        if !(rest.is_empty() || rest.starts_with(',')) {
            return Err(bad());
        }
        let version = inner.parse().ok().filter(|version: &u64| version.to_string() == inner);
        if !is_weak || weak_counts {
            versions.extend(version.map(Timestamp));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn both(if_match: Option<&str>, if_none_match: Option<&str>) -> Preconditions {
        Preconditions::read(if_match, if_none_match).expect("sound")
    }

    fn versions(versions: &[u64]) -> Vec<Timestamp> {
        versions.iter().copied().map(Timestamp).collect()
    }

    #[test]
    fn tag_lists_follow_the_rfc_grammar() {
        let of = |text: &str| tags("If-Match", text, false).map_err(|problem| problem.code);
        let found = |found: &[u64]| Ok(Tags::Versions(versions(found)));
        assert_eq!(of(" * "), Ok(Tags::Any));
        assert_eq!(of("\"7\",\"8\""), found(&[7, 8]));
        assert_eq!(of(", ,\"7\" ,, \"8\","), found(&[7, 8]));
        for unmatched in ["\"\"", "\"a,7\"", "\"a, \"", "\"07\"", "\"+7\"", "W/\"7\"", "\"*\"", "\"é\"", "x"]
        {
            assert_eq!(of(unmatched), found(&[]), "{unmatched}");
            assert_eq!(of(&format!("{unmatched}, \"9\"")), found(&[9]), "{unmatched}");
        }
        assert_eq!(of("7, 8"), found(&[7, 8]));
        assert_eq!(tags("If-None-Match", "W/\"7\"", true), Ok(Tags::Versions(versions(&[7]))));
        for bad in ["", " ", ",", "\"7", "7\"", "\"7\"\"8\"", "\"7\" 8", "*, \"7\"", "\"7\", *"] {
            assert_eq!(of(bad), Err("bad_condition"), "{bad}");
        }
    }

    #[test]
    fn a_read_evaluates_if_match_first() {
        let at = |conditions: &Preconditions, version| conditions.for_read(Timestamp(version));
        assert_eq!(at(&both(None, None), 7), Met::Yes);
        assert_eq!(at(&both(Some("\"7\""), Some("\"8\"")), 7), Met::Yes);
        assert_eq!(at(&both(Some("\"7\""), Some("\"7\"")), 7), Met::NotModified);
        assert_eq!(at(&both(Some("\"8\""), Some("\"7\"")), 7), Met::Failed);
        assert_eq!(at(&both(Some("*"), Some("*")), 7), Met::NotModified);
    }

    #[test]
    fn a_write_needs_both_preconditions() {
        let seven = both(Some("\"7\", \"8\""), Some("\"8\""));
        assert_eq!(seven.for_put(), Condition::AnyVersion(versions(&[7])));
        let other = both(Some("*"), Some("\"8\""));
        let but_eight = Condition::Version { if_absent: false, among: false, versions: versions(&[8]) };
        assert_eq!(other.for_put(), but_eight);
        assert_eq!(both(Some("*"), Some("*")).for_put(), Condition::AnyVersion(vec![]));
        // An absent key is absent, whatever the conditions.
        let only_seven = Condition::Version { if_absent: true, among: true, versions: versions(&[7]) };
        assert_eq!(seven.for_delete(), only_seven);
        assert_eq!(other.for_delete(), Condition::NoVersion(versions(&[8])));
        assert_eq!(both(Some("\"7\""), None).for_delete(), only_seven);
        assert_eq!(both(Some("*"), None).for_delete(), Condition::NoVersion(vec![]));
        assert_eq!(both(None, Some("*")).for_delete(), Condition::Absent);
    }
}
