//! The password that all clients share.
//!
//! It is stored as its SHA-256 digest and compared in constant time.
//!
//! Trailing line breaks are ignored. A secret read from a file often has one: the command line
//! strips it for the node, but clients that read the same file may send it.

use sha2::{Digest, Sha256};
use std::fmt;

/// The password that a client must give. Never printed.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Password([u8; 32]);

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password(…)")
    }
}

impl Password {
    /// Hashes the configured password.
    pub(crate) fn new(password: &[u8]) -> Password {
        Password(digest(password))
    }

    /// Whether `attempt` is the password.
    pub(crate) fn is(&self, attempt: &[u8]) -> bool {
        self.0.iter().zip(digest(attempt)).fold(0, |differences, (a, b)| differences | (a ^ b)) == 0
    }
}

fn digest(password: &[u8]) -> [u8; 32] {
    let last = password.iter().rposition(|byte| !matches!(byte, b'\r' | b'\n'));
    Sha256::digest(&password[..last.map_or(0, |last| last + 1)]).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_exact_password_matches() {
        let password = Password::new(b"open sesame");
        assert!(password.is(b"open sesame"));
        assert!(!password.is(b"open sesamf") && !password.is(b"") && !password.is(b"open sesame "));
    }

    #[test]
    fn trailing_line_breaks_are_ignored() {
        let password = Password::new(b"open sesame");
        assert!(password.is(b"open sesame\n") && password.is(b"open sesame\r\n"));
        assert!(!password.is(b"open\nsesame") && !password.is(b"\nopen sesame") && !password.is(b"\n"));
    }
}
