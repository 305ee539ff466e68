//! The fronts, through which clients reach a node. They parse requests, hand them to the core, and
//! write its answers. The effect of a command is computed elsewhere (`node::state_machine`).

mod age;
pub(crate) mod http;
mod orders;
pub(crate) mod password;
pub(crate) mod resp;
