//! A client's request: its command or script, its level and session, and its outcome.

pub mod command;
pub mod conflict_record;
pub mod error;
pub mod key_events;
pub mod level;
pub mod outcome;
pub mod returned;
pub mod script;
pub mod script_calls;
pub mod script_header;
pub mod session;
pub mod superseded;
pub mod timing;
