//! Exports under load, truncated exports, and imports that are interrupted.
