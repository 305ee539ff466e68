//! Generates the random 128-bit name of a client. Drivers call this because the core is
//! deterministic.

use crate::error::{Error, ErrorKind};

/// Returns a unique client name.
pub(crate) fn random_name() -> Result<u128, Error> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).map_err(|error| {
        Error::new(ErrorKind::Closed, format!("cannot generate a random client name: {error}"))
    })?;
    Ok(u128::from_be_bytes(bytes))
}
