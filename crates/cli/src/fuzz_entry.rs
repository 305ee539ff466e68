//! Entry points for the fuzz targets, which pass bytes to the input parsers.
//!
//! No other code may use them. They can change at any time.

/// Parses a request file as `run` does, and checks that each request round-trips.
pub fn request_file(bytes: &[u8]) {
    crate::run::read_all(bytes);
}

/// Parses set members, list elements and the state file as `cart` does.
pub fn cart(bytes: &[u8]) {
    crate::cart::read_all(bytes);
}

/// Reads a configuration file as `start --config` does.
pub fn config_file(bytes: &[u8]) {
    crate::arguments::config_file::read_all(bytes);
}
