//! Generates the configuration reference.
