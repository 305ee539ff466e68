//! Converts an outcome to a Redis reply: error codes, and the metadata of `WITH … META`.

use crate::support::known_age_ms;
use observe::metrics::OutcomeClass;
use proto::commands::Meta;
use proto::request::error::{ErrorKind, Failure};
use proto::request::outcome::{Achieved, Certificate, Outcome};
use proto::values::reply::Reply;

/// The reply format that a client requested.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ReplyShape {
    /// Adds metadata (`WITH … META`).
    pub meta: Meta,
    /// The client or its port chose a level, so quorum loss is NOQUORUM. Otherwise it is
    /// CLUSTERDOWN, which Redis clients retry automatically.
    pub level_chosen: bool,
}

/// The reply, and its class in the metrics.
pub(crate) fn reply_to(outcome: Outcome, achieved: &Achieved, shape: ReplyShape) -> (Reply, OutcomeClass) {
    match outcome {
        Outcome::Done { reply, certificate } => {
            let class = if reply.is_error() { OutcomeClass::Error } else { OutcomeClass::Ok };
            let meta = || metadata(&certificate, achieved, shape.meta);
            (if matches!(shape.meta, Meta::Off) { reply } else { Reply::Array(vec![reply, meta()]) }, class)
        }
        Outcome::Failed(failure) => (error_reply(&failure, shape.level_chosen), class_of(failure.kind)),
    }
}

/// The class of a failure in the metrics.
pub fn class_of(kind: ErrorKind) -> OutcomeClass {
    match kind {
        ErrorKind::Unknown => OutcomeClass::Unknown,
        ErrorKind::Invalid | ErrorKind::Level | ErrorKind::Expired => OutcomeClass::Error,
        ErrorKind::NoQuorum
        | ErrorKind::Behind
        | ErrorKind::Retry
        | ErrorKind::Returned(_)
        | ErrorKind::OutOfMemory
        | ErrorKind::DiskFull
        | ErrorKind::Closed => OutcomeClass::Refused,
    }
}

/// The error reply for a failure. It starts with the code that clients match on.
pub fn error_reply(failure: &Failure, level_chosen: bool) -> Reply {
    let message = failure.client_message();
    Reply::error(match failure.kind {
        ErrorKind::Invalid => format!("ERR {message}"),
        ErrorKind::NoQuorum if level_chosen => format!("NOQUORUM {message}"),
        ErrorKind::NoQuorum | ErrorKind::Closed => format!("CLUSTERDOWN {message}"),
        ErrorKind::Level => format!("LEVEL {message}"),
        ErrorKind::Behind => format!("BEHIND {message}"),
        ErrorKind::Retry | ErrorKind::Returned(_) => format!("TRYAGAIN {message}"),
        ErrorKind::OutOfMemory => {
            // Clients match Redis's text. The coordinator may have added the nodes that are full.
            let nodes = message.strip_prefix(proto::values::stored_errors::OUT_OF_MEMORY).unwrap_or_default();
            format!("OOM command not allowed when used memory > 'maxmemory'.{nodes}")
        }
        ErrorKind::DiskFull => format!("DISKFULL {message}"),
        ErrorKind::Expired => format!("ERR expired: {message}"),
        ErrorKind::Unknown => format!("UNKNOWN {message}"),
    })
}

/// `{level, token, age_ms, state, node, version, as_of, dot, dots}`. `dot` identifies a tentative
/// write, as in the conflict log. `dots` are the possibly unresolved writes that the reply depends
/// on. `age_ms` is nil if the age is unknown.
fn metadata(certificate: &Certificate, achieved: &Achieved, format: Meta) -> Reply {
    if format == Meta::Line {
        return metadata_line(certificate, achieved);
    }
    let number = |value: u64| Reply::Int(i64::try_from(value).unwrap_or(i64::MAX));
    let time = |value: u64| if format == Meta::Text { Reply::bulk(value.to_string()) } else { number(value) };
    let pair = |name: &'static str, value| (Reply::bulk(name), value);
    Reply::Map(vec![
        pair("level", Reply::bulk(achieved.level.name())),
        pair("token", achieved.token.clone().map_or(Reply::Nil, Reply::bulk)),
        pair("age_ms", known_age_ms(achieved).map_or(Reply::Nil, number)),
        pair("state", Reply::bulk(achieved.state.name())),
        pair("node", number(certificate.served_by.0)),
        pair("version", time(certificate.version.0)),
        pair("as_of", time(certificate.as_of.0)),
        pair("dot", achieved.dot.map_or(Reply::Nil, |dot| Reply::bulk(dot.to_string()))),
        pair("dots", Reply::Array(achieved.dots.iter().map(|dot| Reply::bulk(dot.to_string())).collect())),
    ])
}

/// `level state node version as_of age_ms token`, with `-` for an unknown age or no token.
fn metadata_line(certificate: &Certificate, achieved: &Achieved) -> Reply {
    let level = achieved.level.name();
    let state = achieved.state.name();
    let node = certificate.served_by.0;
    let version = certificate.version.0;
    let as_of = certificate.as_of.0;
    let age = known_age_ms(achieved).map_or_else(|| "-".to_owned(), |ms| ms.to_string());
    let token = achieved.token.as_deref().unwrap_or("-");
    Reply::bulk(format!("{level} {state} {node} {version} {as_of} {age} {token}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::ids::NodeId;
    use proto::log::tentative::{Dot, Dots, Origin};
    use proto::request::level::Level;
    use proto::request::outcome::State;

    #[test]
    fn each_failure_kind_has_its_error_code() {
        let word = |kind, level_chosen| {
            let shape = ReplyShape { meta: Meta::Integers, level_chosen };
            let (reply, _) =
                reply_to(Outcome::Failed(Failure::new(kind, "why")), &Achieved::default(), shape);
            match reply {
                Reply::Error(text) => text.split(' ').next().unwrap_or_default().to_owned(),
                other => panic!("no error: {other:?}"),
            }
        };
        assert_eq!(word(ErrorKind::NoQuorum, true), "NOQUORUM");
        assert_eq!(word(ErrorKind::NoQuorum, false), "CLUSTERDOWN");
        assert_eq!(word(ErrorKind::Behind, true), "BEHIND");
        assert_eq!(word(ErrorKind::Unknown, false), "UNKNOWN");
        assert_eq!(word(ErrorKind::Retry, false), "TRYAGAIN");
        assert_eq!(word(ErrorKind::OutOfMemory, false), "OOM");
        assert_eq!(word(ErrorKind::Level, true), "LEVEL");
        assert_eq!(word(ErrorKind::Invalid, true), "ERR");
        assert_eq!(word(ErrorKind::Closed, true), "CLUSTERDOWN");
    }

    #[test]
    fn metadata_is_returned_only_on_request() {
        let done = || Outcome::Done { reply: Reply::OK, certificate: Certificate::default() };
        let achieved = Achieved {
            level: Level::Causal,
            state: State::Tentative,
            dot: Some(Dot { origin: Origin::first_of(NodeId(2)), number: 5 }),
            dots: Dots::from_iter([Dot { origin: Origin::first_of(NodeId(2)), number: 5 }]),
            age_ms: 7,
            token: Some("t".to_owned()),
            ..Achieved::default()
        };
        assert_eq!(reply_to(done(), &achieved, ReplyShape::default()), (Reply::OK, OutcomeClass::Ok));
        let (reply, _) = reply_to(done(), &achieved, ReplyShape { meta: Meta::Integers, level_chosen: true });
        let Reply::Array(parts) = reply else { panic!("no pair") };
        let Reply::Map(meta) = &parts[1] else { panic!("no map") };
        let field = |name: &'static str| {
            meta.iter().find(|(key, _)| *key == Reply::bulk(name)).map(|(_, value)| value)
        };
        assert_eq!(parts[0], Reply::OK);
        assert_eq!(field("level"), Some(&Reply::bulk("causal")));
        assert_eq!(field("token"), Some(&Reply::bulk("t")));
        assert_eq!(field("age_ms"), Some(&Reply::Int(7)));
        assert_eq!(field("state"), Some(&Reply::bulk("tentative")));
        assert_eq!(field("dot"), Some(&Reply::bulk("n2.0.1:5")));
        assert_eq!(field("dots"), Some(&Reply::Array(vec![Reply::bulk("n2.0.1:5")])));
    }

    #[test]
    fn a_state_that_was_never_written_has_no_age_and_not_that_of_the_epoch() {
        let achieved = Achieved { age_ms: 1_795_893_918_007, ..Achieved::default() };
        let Reply::Map(meta) = metadata(&Certificate::default(), &achieved, Meta::Integers) else {
            panic!("no map")
        };
        assert!(meta.contains(&(Reply::bulk("age_ms"), Reply::Nil)), "{meta:?}");
    }
}
