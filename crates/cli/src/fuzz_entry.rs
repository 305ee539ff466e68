//! Entry points for the fuzz targets: they pass bytes to the code that reads a person's input.
//!
//! No other code may use them. They can change at any time.

/// Reads a file of requests as `run` does. A request that is written down again is the same
/// request.
pub fn request_file(bytes: &[u8]) {
    crate::run::read_all(bytes);
}

/// Reads members of a set, elements of a list, and the state file, as `cart` does.
pub fn cart(bytes: &[u8]) {
    crate::cart::read_all(bytes);
}

/// Reads lines of an export, an RDB file, an AOF or its manifest, as `import` does. What was read
/// is the same once it was exported.
pub fn import_file(bytes: &[u8]) {
    crate::import::read_all(bytes);
}

/// Reads a configuration file as `start --config` does.
pub fn config_file(bytes: &[u8]) {
    crate::arguments::config_file::read_all(bytes);
}
