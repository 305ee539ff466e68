//! The client-facing frontends: Redis protocol (`resp`) and HTTP (`http`). They parse requests,
//! pass them to the core and write its replies. `node::state_machine` computes a command's effect.

mod age;
mod cluster_changes;
pub(crate) mod http;
pub(crate) mod resp;
pub(crate) mod text;
