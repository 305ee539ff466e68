//! All integration tests of this crate in one program, which builds much faster than one for each
//! file.

mod arbitration;
mod collections;
mod damaged_tables;
mod model;
mod protocol_14_logs;
mod released_entries;
mod request_ids;
mod stored_summary;
mod stored_tables;
