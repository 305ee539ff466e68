//! A user: whether and how it logs in, its initial consistency level, and its selectors.

use super::check::Rights;
use super::rule::{RuleError, SYNTAX, UNMATCHED};
use super::selector::{Names, Selector};
use crate::limits::{MAX_USER_BYTES, MAX_USER_NAME_BYTES};
use crate::request::level::Ladder;
use crate::values::printable::is_control;
use sha2::{Digest, Sha256};
use std::fmt;
use std::sync::Arc;

/// The SHA-256 digest of a password.
type PasswordHash = [u8; 32];

/// A user. A new one is disabled, and has no password and no permissions.
#[derive(Clone, PartialEq, Eq)]
pub struct User {
    /// Whether it may log in.
    pub is_enabled: bool,
    /// `nopass`: every password is accepted.
    pub accepts_any_password: bool,
    /// The level with which its connections start.
    pub level: Option<Ladder>,
    /// Its name and permissions.
    pub rights: Arc<Rights>,
    passwords: Vec<PasswordHash>,
}

impl fmt::Debug for User {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("User").field("name", &self.name()).finish_non_exhaustive()
    }
}

/// Checks a user name.
///
/// # Errors
/// The reason why it is invalid.
pub fn check_name(name: &[u8]) -> Result<&str, String> {
    let name = std::str::from_utf8(name).map_err(|_| "Usernames must be valid UTF-8")?;
    if name.contains(|letter: char| letter.is_whitespace() || is_control(letter)) {
        return Err("Usernames can't contain spaces or null characters".to_owned());
    }
    if name.starts_with(['>', '<']) {
        return Err("Usernames can't start with > or <".to_owned());
    }
    if name.is_empty() || name.len() > MAX_USER_NAME_BYTES {
        return Err(name_limit());
    }
    Ok(name)
}

/// Why `ACL SETUSER` must fail with these arguments, if they are too long whatever the user has.
pub fn exceeded_limit<W: AsRef<[u8]>>(name: &[u8], rules: &[W]) -> Option<String> {
    if name.len() > MAX_USER_NAME_BYTES {
        return Some(name_limit());
    }
    are_too_long(rules).then(rules_limit)
}

fn are_too_long<W: AsRef<[u8]>>(rules: &[W]) -> bool {
    rules.iter().map(|rule| rule.as_ref().len() + 1).sum::<usize>() > MAX_USER_BYTES
}

fn name_limit() -> String {
    format!("Usernames must have 1 to {MAX_USER_NAME_BYTES} bytes")
}

fn rules_limit() -> String {
    format!("A user's rules can have at most {MAX_USER_BYTES} bytes")
}

impl User {
    /// A new user.
    pub fn new(name: &str) -> User {
        User {
            is_enabled: false,
            accepts_any_password: false,
            level: None,
            rights: Arc::new(Rights { user: name.to_owned(), selectors: vec![Selector::default()] }),
            passwords: Vec::new(),
        }
    }

    /// An enabled user with all permissions. Without a password, any client can log in as it.
    pub fn unrestricted(name: &str, password: Option<&[u8]>) -> User {
        let user = User::new(name).with_rules(&["on", "allkeys", "allchannels", "allcommands"]);
        let passwords = password.map(|password| Sha256::digest(password).into()).into_iter().collect();
        User { accepts_any_password: password.is_none(), passwords, ..user.expect("the rules are valid") }
    }

    /// The user that the cluster has stored. If this release cannot read the rules, the user is
    /// disabled and has no permissions.
    pub fn stored(name: &str, rules: &[String]) -> User {
        let mut user = User::new(name);
        let applied = rules.iter().try_for_each(|rule| user.apply(rule.as_bytes(), Names::Any));
        if applied.is_ok() { user } else { User::new(name) }
    }

    /// This user, with the passwords of `other` in place of `nopass` if `other` has any.
    pub fn with_fallback_passwords(self, other: &User) -> User {
        if !self.accepts_any_password || other.passwords.is_empty() {
            return self;
        }
        User { accepts_any_password: false, passwords: other.passwords.clone(), ..self }
    }

    /// Its name.
    pub fn name(&self) -> &str {
        &self.rights.user
    }

    /// The user after these rules, as for `ACL SETUSER`. A selector may span several words.
    ///
    /// # Errors
    /// The first invalid rule.
    pub fn with_rules<W: AsRef<[u8]>>(&self, words: &[W]) -> Result<User, RuleError> {
        let too_long = || RuleError::new(b"", rules_limit());
        if are_too_long(words) {
            return Err(too_long());
        }
        let mut user = self.clone();
        let mut words = words.iter().map(AsRef::as_ref);
        while let Some(first) = words.next() {
            let mut rule = first.to_vec();
            while rule.starts_with(b"(") && !rule.ends_with(b")") {
                let unmatched = || RuleError::new(first, UNMATCHED);
                rule.extend([b" ", words.next().ok_or_else(unmatched)?].concat());
            }
            user.apply(&rule, Names::Known).map_err(|why| RuleError::new(&rule, why))?;
        }
        if are_too_long(&user.rules()) { Err(too_long()) } else { Ok(user) }
    }

    fn apply(&mut self, rule: &[u8], names: Names) -> Result<(), String> {
        match rule {
            [] => {}
            [b'>', password @ ..] => self.add_password(Sha256::digest(password).into()),
            [b'#', hash @ ..] => self.add_password(parse_hash(hash)?),
            [b'<', password @ ..] => self.remove_password(Sha256::digest(password).into())?,
            [b'!', hash @ ..] => self.remove_password(parse_hash(hash)?)?,
            _ => {
                self.apply_text(std::str::from_utf8(rule).map_err(|_| "Rules must be valid UTF-8")?, names)?
            }
        }
        Ok(())
    }

    fn apply_text(&mut self, rule: &str, names: Names) -> Result<(), String> {
        let lower = rule.to_ascii_lowercase();
        match lower.as_str() {
            "on" | "off" => self.is_enabled = lower == "on",
            "nopass" | "resetpass" => {
                self.accepts_any_password = lower == "nopass";
                self.passwords = Vec::new();
            }
            "reset" => *self = User::new(self.name()),
            "resetlevel" => self.level = None,
            "clearselectors" => self.selectors().truncate(1),
            // RESTORE always validates its payload.
            "sanitize-payload" | "nosanitize-payload" | "skip-sanitize-payload" => {}
            _ => {
                if let Some(ladder) = lower.strip_prefix("level=") {
                    self.level = Some(Ladder::parse(ladder.as_bytes()).map_err(|why| why.0)?);
                } else if let Some(rules) = rule.strip_prefix('(') {
                    let mut selector = Selector::default();
                    for rule in rules.strip_suffix(')').ok_or(SYNTAX)?.split_ascii_whitespace() {
                        selector.apply(rule, names)?;
                    }
                    self.selectors().push(selector);
                } else {
                    self.selectors()[0].apply(rule, names)?;
                }
            }
        }
        Ok(())
    }

    fn selectors(&mut self) -> &mut Vec<Selector> {
        &mut Arc::make_mut(&mut self.rights).selectors
    }

    fn add_password(&mut self, hash: PasswordHash) {
        self.accepts_any_password = false;
        if !self.passwords.contains(&hash) {
            self.passwords.push(hash);
        }
    }

    fn remove_password(&mut self, hash: PasswordHash) -> Result<(), String> {
        let at = self.passwords.iter().position(|known| *known == hash);
        self.passwords.remove(at.ok_or("The user does not have this password")?);
        Ok(())
    }

    /// Whether it is enabled and has this password. Takes the same time for every wrong password.
    pub fn accepts(&self, password: &[u8]) -> bool {
        let given = Sha256::digest(password);
        let is_equal = |hash: &PasswordHash| hash.iter().zip(given).fold(0, |sum, (a, b)| sum | (a ^ b)) == 0;
        let is_known = self.passwords.iter().filter(|hash| is_equal(hash)).count() > 0;
        self.is_enabled && (is_known || self.accepts_any_password)
    }

    /// Whether any client can log in as it.
    pub fn is_open(&self) -> bool {
        self.is_enabled && self.accepts_any_password
    }

    /// The hashes of its passwords, in hexadecimal.
    pub fn password_hashes(&self) -> impl Iterator<Item = String> {
        self.passwords.iter().map(|hash| hash.iter().map(|byte| format!("{byte:02x}")).collect())
    }

    /// `on` or `off`, and `nopass`.
    pub fn flags(&self) -> impl Iterator<Item = &'static str> + use<> {
        [if self.is_enabled { "on" } else { "off" }]
            .into_iter()
            .chain(self.accepts_any_password.then_some("nopass"))
    }

    /// The rules that create it. Each further selector is one rule.
    pub fn rules(&self) -> Vec<String> {
        let mut rules: Vec<String> = self.flags().map(str::to_owned).collect();
        rules.extend(self.password_hashes().map(|hash| format!("#{hash}")));
        rules.extend(self.level.map(|ladder| format!("level={ladder}").replace(' ', "")));
        let (root, others) = self.rights.selectors();
        rules.extend(root.rules());
        rules.extend(others.iter().map(|selector| format!("({})", selector.rules().join(" "))));
        rules
    }

    /// Its line in an ACL file.
    pub fn line(&self) -> String {
        format!("user {} {}", self.name(), self.rules().join(" "))
    }
}

fn parse_hash(text: &[u8]) -> Result<PasswordHash, String> {
    let digit = |digit: u8| b"0123456789abcdef".iter().position(|known| *known == digit).map(|at| at as u8);
    let (pairs, rest) = text.as_chunks::<2>();
    let bytes: Option<Vec<u8>> =
        pairs.iter().map(|[high, low]| Some(digit(*high)? << 4 | digit(*low)?)).collect();
    match bytes.and_then(|bytes| bytes.try_into().ok()) {
        Some(hash) if rest.is_empty() => Ok(hash),
        _ => Err("A password hash must be 64 lowercase hexadecimal digits".to_owned()),
    }
}
