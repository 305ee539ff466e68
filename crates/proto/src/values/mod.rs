//! What keys, values and replies consist of, and the rules for their text.

pub mod database;
pub mod geo;
pub mod glob;
pub mod json;
pub mod printable;
pub mod reply;
pub mod score;
pub mod slots;
pub mod span;
pub mod stored_errors;
pub mod stream_id;
