//! Generates the metrics reference.
