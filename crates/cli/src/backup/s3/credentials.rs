//! The credentials that sign requests: where they come from, and when they are renewed.
//!
//! The environment selects one origin, by the variables of the AWS tools. Nothing is tried without
//! its variable, so no metadata service is contacted by default. `roles` fetches temporary
//! credentials.
//!
//! Invariant: no message contains a secret.

use super::profiles;
use super::proxy::Proxies;
use super::roles::{Container, WebIdentity};
use console::terminal::exit::Failure;
use console::terminal::text;
use rusty_s3::Credentials;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// Temporary credentials are renewed this long before they expire, or after half of their time.
const RENEWAL_LEAD: Duration = Duration::from_secs(300);
/// The pause after a failed renewal, while the credentials are still valid.
const RENEWAL_RETRY_INTERVAL: Duration = Duration::from_secs(30);
/// The limit for a file with credentials or a token.
const MAX_FILE_BYTES: u64 = 1024 * 1024;

enum Origin {
    Variables(Credentials),
    WebIdentity(WebIdentity),
    /// It is read for every request, because another program may renew it.
    File {
        path: PathBuf,
        profile: String,
    },
    Container(Container),
}

/// Credentials, as their origin has issued them.
pub(super) struct Issued {
    pub(super) credentials: Credentials,
    /// How long they are valid, if that is known.
    pub(super) lifetime: Option<Duration>,
}

struct Known {
    credentials: Credentials,
    renew_at: Instant,
    expires_at: Option<Instant>,
}

/// The current credentials of one origin.
pub(super) struct Provider {
    origin: Origin,
    /// It stays locked during a renewal, so that parallel requests cause only one.
    known: Mutex<Option<Known>>,
}

impl Provider {
    /// Selects the origin. It reads no file and sends no request yet.
    pub(super) fn new(setting: &impl Fn(&str) -> Option<String>, region: &str) -> Result<Provider, Failure> {
        let origin = if let Some(key) = setting("AWS_ACCESS_KEY_ID") {
            let secret = setting("AWS_SECRET_ACCESS_KEY").ok_or_else(|| {
                Failure::bad_input(
                    "AWS_ACCESS_KEY_ID is set without AWS_SECRET_ACCESS_KEY; set both, or neither",
                )
            })?;
            Origin::Variables(credentials(key, secret, setting("AWS_SESSION_TOKEN")))
        } else if let Some(role) = WebIdentity::new(setting, region, &Proxies::new(setting))? {
            Origin::WebIdentity(role)
        } else if let Some(path) = shared_file(setting) {
            Origin::File {
                path,
                profile: setting("AWS_PROFILE").unwrap_or_else(|| profiles::DEFAULT.to_owned()),
            }
        } else if let Some(container) = Container::new(setting)? {
            Origin::Container(container)
        } else {
            return Err(Failure::bad_input(
                "there are no credentials for the bucket; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, \
                 AWS_SHARED_CREDENTIALS_FILE, AWS_WEB_IDENTITY_TOKEN_FILE and AWS_ROLE_ARN, or \
                 AWS_CONTAINER_CREDENTIALS_FULL_URI",
            ));
        };
        Ok(Provider { origin, known: Mutex::new(None) })
    }

    /// The credentials for the next request. If a renewal fails, the earlier ones serve until they
    /// expire.
    pub(super) fn current(&self) -> Result<Credentials, Failure> {
        let mut known = self.lock();
        if let Some(known) = known.as_ref().filter(|known| Instant::now() < known.renew_at) {
            return Ok(known.credentials.clone());
        }
        self.renew(&mut known).or_else(|failure| {
            let now = Instant::now();
            let known = known.as_mut().filter(|known| known.expires_at.is_none_or(|at| now < at));
            let known = known.ok_or(failure)?;
            known.renew_at = known.expires_at.map_or(now, |at| at.min(now + RENEWAL_RETRY_INTERVAL));
            Ok(known.credentials.clone())
        })
    }

    /// Other credentials than those which the store has rejected, if the origin has any.
    pub(super) fn instead_of(&self, rejected: &Credentials) -> Result<Option<Credentials>, Failure> {
        let mut known = self.lock();
        let newer = known.as_ref().map(|known| known.credentials.clone()).filter(|known| known != rejected);
        let newer = newer.map_or_else(|| self.renew(&mut known), Ok)?;
        Ok(Some(newer).filter(|newer| newer != rejected))
    }

    fn lock(&self) -> MutexGuard<'_, Option<Known>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn renew(&self, known: &mut Option<Known>) -> Result<Credentials, Failure> {
        let Issued { credentials, lifetime } = match &self.origin {
            Origin::Variables(fixed) => Issued { credentials: fixed.clone(), lifetime: None },
            Origin::WebIdentity(role) => role.fetch()?,
            Origin::File { path, profile } => {
                Issued { credentials: of_profile(path, profile)?, lifetime: None }
            }
            Origin::Container(container) => container.fetch()?,
        };
        let now = Instant::now();
        let unchanged_for = lifetime.map_or(Duration::ZERO, |it| it.saturating_sub(RENEWAL_LEAD).max(it / 2));
        let expires_at = lifetime.map(|lifetime| now + lifetime);
        *known = Some(Known { credentials: credentials.clone(), renew_at: now + unchanged_for, expires_at });
        Ok(credentials)
    }
}

pub(super) fn credentials(key: String, secret: String, token: Option<String>) -> Credentials {
    match token {
        Some(token) => Credentials::new_with_token(key, secret, token),
        None => Credentials::new(key, secret),
    }
}

/// The credentials file, if the environment names it or one of its profiles.
pub(super) fn shared_file(setting: &impl Fn(&str) -> Option<String>) -> Option<PathBuf> {
    let default = || Some(Path::new(&setting("AWS_PROFILE").and(setting("HOME"))?).join(".aws/credentials"));
    setting("AWS_SHARED_CREDENTIALS_FILE").map(PathBuf::from).or_else(default)
}

/// The text of a file with secrets, without white space at its ends.
pub(super) fn read_secret(path: &Path, what: &str) -> Result<String, Failure> {
    let cannot_read =
        |why: String| Failure::bad_input(format!("cannot read the {what} {}: {why}", path.display()));
    let mut bytes = Vec::new();
    std::fs::File::open(path)
        .and_then(|file| file.take(MAX_FILE_BYTES).read_to_end(&mut bytes))
        .map_err(|error| cannot_read(error.to_string()))?;
    Ok(text::text(&bytes).map_err(cannot_read)?.trim().to_owned())
}

fn of_profile(path: &Path, profile: &str) -> Result<Credentials, Failure> {
    let text = read_secret(path, "credentials file")?;
    let value = |name: &str| profiles::value(&text, profile, name).map(str::to_owned);
    let (Some(key), Some(secret)) = (value("aws_access_key_id"), value("aws_secret_access_key")) else {
        return Err(Failure::bad_input(format!(
            "{} has no aws_access_key_id and aws_secret_access_key below [{profile}]; check AWS_PROFILE",
            path.display()
        )));
    };
    Ok(credentials(key, secret, value("aws_session_token")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_credentials_file_in_utf16_needs_a_byte_order_mark() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let read = |mark: &str| {
            let text =
                format!("{mark}[default]\r\naws_access_key_id = id\r\naws_secret_access_key = sesame\r\n");
            let bytes: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
            std::fs::write(file.path(), bytes).unwrap();
            of_profile(file.path(), "default")
        };
        assert_eq!(read("\u{feff}").unwrap(), Credentials::new("id", "sesame"));
        let error = read("").unwrap_err().message.unwrap();
        assert!(error.contains("line 1 ") && error.contains("UTF-16"), "{error}");
    }
}
