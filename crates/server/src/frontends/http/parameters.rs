//! The OpenAPI descriptions of the options of requests on keys. `options` parses them.

use utoipa::IntoParams;

/// The options as headers.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
#[allow(dead_code, clippy::doc_markdown)] // schema only
pub(super) struct HeaderOptions {
    /// The consistency level, such as `causal`, or a ladder of levels to try in order, such as
    /// `linearizable;50ms, causal`. The default is the node's default level, which is linearizable
    /// unless configured otherwise
    #[param(rename = "Consistency")]
    consistency: Option<String>,
    /// A session token from an earlier response, or several separated by dots. By default the
    /// request starts a new session
    #[param(rename = "Session")]
    session: Option<String>,
    /// The maximum staleness of a read, such as 500ms or 2s
    #[param(rename = "Max-Staleness")]
    max_staleness: Option<String>,
    /// The request timeout, such as 200ms or 2s
    #[param(rename = "Deadline")]
    deadline: Option<String>,
    /// For a causal or eventual PUT or DELETE: the number of nodes on which the write must be
    /// durable before the response. The default is 1
    #[param(rename = "Acks")]
    acks: Option<u8>,
    /// Makes a PUT or DELETE take effect at most once, however often it is sent: a unique quoted
    /// string, or `client:number` with increasing numbers
    #[param(rename = "Idempotency-Key")]
    idempotency_key: Option<String>,
}

/// The options of a request as query parameters.
#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
#[allow(dead_code)] // schema only
pub(super) struct QueryOptions {
    /// Same as the Consistency header. Different values in both are an error
    consistency: Option<String>,
    /// Same as the Session header
    session: Option<String>,
    /// Same as the Max-Staleness header
    max_staleness: Option<String>,
    /// Same as the Deadline header
    deadline: Option<String>,
    /// Same as the Acks header
    acks: Option<u8>,
    /// Same as the Idempotency-Key header
    idempotency_key: Option<String>,
}
