//! Reads passwords and secrets from a file or the environment. They are never passed on the command
//! line, which every user of the machine can read.
//!
//! Byte order marks and line endings are not part of a secret; spaces and quotes are.

use crate::terminal::exit::Failure;
use crate::terminal::output;
use crate::terminal::text;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::{Arc, OnceLock};

/// The environment variable with the clients' password.
pub const REQUIREPASS: &str = "QUARTET_REQUIREPASS";
/// The environment variable with the secret that authenticates nodes to each other.
pub const CLUSTER_SECRET: &str = "QUARTET_CLUSTER_SECRET";
/// The environment variable with the previous cluster secret, during a rotation.
pub const OLD_CLUSTER_SECRET: &str = "QUARTET_OLD_CLUSTER_SECRET";
/// The environment variable with the password of the user `admin`.
pub const ADMIN_PASSWORD: &str = "QUARTET_ADMIN_PASSWORD";
/// The environment variable with the password of the login `metrics`.
pub const METRICS_PASSWORD: &str = "QUARTET_METRICS_PASSWORD";

/// Returns the first line of the file if one is given, otherwise the variable's value. An empty
/// variable counts as unset.
pub fn from_file_or_environment(file: Option<&Path>, name: &str) -> Result<Option<String>, Failure> {
    match (file, std::env::var_os(name)) {
        (Some(file), _) => {
            let bytes = text::read_bytes(file)
                .map_err(|error| Failure::bad_input(format!("cannot read {}: {error}", file.display())))?;
            let bytes = text::utf8(&bytes);
            text::reject_nul(&bytes)
                .map_err(|why| Failure::bad_input(format!("{}: {why}", file.display())))?;
            let first = text::lines(&bytes).next().map_or(&[][..], |(_, line)| line);
            if has_further_text(&bytes) {
                output::eprint(format_args!(
                    "quartet: {} has more than one line; only the first is the secret, even if it looks like a comment",
                    file.display()
                ));
            }
            secret(first, &file.display().to_string()).map(Some)
        }
        (None, Some(value)) if !value.is_empty() => secret(&text::utf8(value.as_bytes()), name).map(Some),
        (None, _) => Ok(None),
    }
}

/// The password of a command. It is read once, because its file may be a pipe.
#[derive(Clone, Default)]
pub(super) struct Password(Arc<OnceLock<Option<String>>>);

impl Password {
    pub(super) fn get(&self, file: Option<&Path>) -> Result<Option<String>, Failure> {
        if let Some(known) = self.0.get() {
            return Ok(known.clone());
        }
        let password = from_file_or_environment(file, REQUIREPASS)?;
        Ok(self.0.get_or_init(|| password).clone())
    }
}

impl std::fmt::Debug for Password {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Password")
    }
}

fn has_further_text(bytes: &[u8]) -> bool {
    text::lines(bytes).skip(1).any(|(_, line)| !line.trim_ascii().is_empty())
}

/// Warns if a variable is set but empty, since the user may believe that a password is set.
pub fn warn_if_empty(file: Option<&Path>, name: &str) {
    if file.is_none() && std::env::var_os(name).is_some_and(|value| value.is_empty()) {
        let consequence = match name {
            REQUIREPASS => "clients can connect without a password",
            _ => "only peers on this machine can connect",
        };
        output::eprint(format_args!("quartet: {name} is set but empty, so {consequence}"));
    }
}

fn secret(bytes: &[u8], from: &str) -> Result<String, Failure> {
    let text = std::str::from_utf8(bytes)
        .map_err(|_| Failure::bad_input(format!("the secret in {from} is not valid UTF-8")))?;
    match text.trim_end_matches(['\r', '\n']) {
        "" => Err(Failure::bad_input(format!("{from} is empty; put the secret on its first line"))),
        secret => Ok(secret.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(bytes: &[u8]) -> Result<Option<String>, Failure> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), bytes).unwrap();
        from_file_or_environment(Some(file.path()), REQUIREPASS)
    }

    #[test]
    fn encoding_and_line_endings_do_not_change_a_password() {
        let utf16: Vec<u8> = "\u{feff}sesame\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in
            [&b"sesame"[..], b"sesame\n", b"sesame\r\n", b"sesame\r", b"\xef\xbb\xbfsesame\r\nmore", &utf16]
        {
            assert_eq!(read(bytes).unwrap().as_deref(), Some("sesame"), "{bytes:?}");
        }
        assert_eq!(
            read(b"\"se same\" \n").unwrap().as_deref(),
            Some("\"se same\" "),
            "quotes and spaces are kept"
        );
    }

    #[test]
    fn only_text_after_the_first_line_gets_a_warning() {
        assert!(has_further_text(b"# cluster password\r\nsesame") && !has_further_text(b"sesame\n\n \r\n"));
    }

    #[test]
    fn an_empty_or_invalid_secret_is_rejected() {
        for bytes in [&b""[..], b"\n", b"\r\nsesame\n", b"\xef\xbb\xbf"] {
            assert!(read(bytes).unwrap_err().message.unwrap().contains("is empty"), "{bytes:?}");
        }
        assert!(read(b"s\xe9same\n").unwrap_err().message.unwrap().contains("UTF-8"));
        for bytes in [b"p\0w\0\n\0", b"\0p\0w\0\n"] {
            assert!(read(bytes).unwrap_err().message.unwrap().contains("UTF-16"), "{bytes:?}");
        }
    }
}
