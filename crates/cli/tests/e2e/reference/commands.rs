//! Generates the commands reference.
