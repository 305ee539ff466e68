//! The rules for entries that only earlier releases wrote.

mod hints;
