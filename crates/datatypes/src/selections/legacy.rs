//! Geospatial replies before protocol 13, which had coordinates as text.

use proto::values::reply::Reply;

/// A coordinate with all its digits and without zeros at the end.
pub(super) fn degrees_reply(degrees: f64) -> Reply {
    let text = format!("{degrees:.17}");
    Reply::bulk(text.trim_end_matches('0').trim_end_matches('.').to_owned())
}
