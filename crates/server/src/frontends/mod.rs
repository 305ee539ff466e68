//! The ports for clients: the HTTP API (`http`), and the sockets of Redis clients (`redis`), whose
//! commands the crate `resp` handles.

pub(crate) mod http;
pub(crate) mod redis;
