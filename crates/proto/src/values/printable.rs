//! Makes untrusted text safe for terminals and logs.
//!
//! [`escape`] replaces the characters that control a terminal or forge a line. It leaves
//! backslashes alone, so text may pass through it more than once. [`redact_url`] and
//! [`redact_urls`] hide the credentials in URLs. URL parsers are of no use for that, because the
//! URLs in error messages are often malformed.

use std::borrow::Cow;
use std::fmt::Write as _;

const HIDDEN: &str = "***";

/// Whether a character is unsafe to display: C0, DEL, C1, a bidirectional control, or a Unicode
/// line or paragraph separator.
pub fn is_control(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// The text on one line. Line feeds become `\n`, tabs `\t`, and other control characters `\xNN` for
/// each of their bytes, as a shell reads them in `$'…'`.
pub fn escape(text: &str) -> Cow<'_, str> {
    if !text.contains(is_control) {
        return Cow::Borrowed(text);
    }
    let mut escaped = String::with_capacity(text.len() + 8);
    for character in text.chars() {
        match character {
            '\n' => escaped.push_str("\\n"),
            '\t' => escaped.push_str("\\t"),
            _ if is_control(character) => {
                for byte in character.encode_utf8(&mut [0; 4]).bytes() {
                    write!(escaped, "\\x{byte:02x}").expect("writing to a string cannot fail");
                }
            }
            _ => escaped.push(character),
        }
    }
    Cow::Owned(escaped)
}

/// An error message or log line for display: without URL credentials and control characters.
pub fn message(text: &str) -> String {
    escape(&redact_urls(text)).into_owned()
}

/// A value that may be a URL, without its user, password and query. When the value is malformed,
/// everything that could be a password is hidden.
pub fn redact_url(value: &str) -> Cow<'_, str> {
    let is_scheme = |text: &str| !text.contains(['@', ':']);
    let Some((scheme, rest)) = value.split_once("://").filter(|(scheme, _)| is_scheme(scheme)) else {
        return match value.rsplit_once('@') {
            Some((login, host)) if login.contains(':') => Cow::Owned(format!("{HIDDEN}@{host}")),
            _ => Cow::Borrowed(value),
        };
    };
    let authority = rest.split('/').next().unwrap_or_default();
    // What follows a bucket is an object key, in which `@` and `?` are ordinary characters.
    if scheme.ends_with("s3") && !authority.contains([':', '@']) {
        return Cow::Borrowed(value);
    }
    let (address, query) =
        rest.split_once('?').map_or((rest, None), |(address, query)| (address, Some(query)));
    let address = match address.rsplit_once('@') {
        // The `?` may be part of a password, or the `@` part of a query.
        _ if query.is_some_and(|query| query.contains('@')) => {
            return Cow::Owned(format!("{scheme}://{HIDDEN}"));
        }
        Some((_, host)) => format!("{HIDDEN}@{host}"),
        None => without_bad_port(address),
    };
    let query = query.map_or(String::new(), |_| format!("?{HIDDEN}"));
    Cow::Owned(format!("{scheme}://{address}{query}"))
}

/// Hides what follows a colon unless it is a port: it is a password if `@HOST` was left out.
fn without_bad_port(address: &str) -> String {
    let authority = address.split('/').next().unwrap_or_default();
    let host_end = if authority.starts_with('[') { authority.find(']').unwrap_or(0) } else { 0 };
    match authority[host_end..].find(':').map(|colon| host_end + colon) {
        Some(colon) if colon == 0 || authority[colon + 1..].parse::<u16>().is_err() => {
            format!("{}:{HIDDEN}", &address[..colon])
        }
        _ => address.to_owned(),
    }
}

/// Running text without the credentials of the URLs in it. A URL ends at a space.
pub fn redact_urls(text: &str) -> Cow<'_, str> {
    if !text.contains("://") {
        return Cow::Borrowed(text);
    }
    let words = text.split(' ').map(|word| match word.split_once("://") {
        Some((_, rest)) if rest.contains(['@', '?']) => redact_url(word),
        _ => Cow::Borrowed(word),
    });
    Cow::Owned(words.collect::<Vec<_>>().join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped_and_other_text_is_not() {
        assert_eq!(escape("zwölf € \\n שלום"), "zwölf € \\n שלום");
        assert_eq!(escape("a\n\t\r\0\x1b[31m\x7f"), r"a\n\t\x0d\x00\x1b[31m\x7f");
        assert_eq!(escape("\u{9b}\u{202e}\u{2066}"), r"\xc2\x9b\xe2\x80\xae\xe2\x81\xa6");
        let all: String = ('\0'..='\u{2100}').collect();
        let once = escape(&all);
        assert!(!once.contains(is_control));
        assert_eq!(escape(&once), once);
    }

    #[test]
    fn credentials_are_hidden_however_the_url_is_malformed() {
        for (url, shown) in [
            ("rediss://:sesame@h:1/2", "rediss://***@h:1/2"),
            ("redis://sesame@h", "redis://***@h"),
            ("redis://ann:se@s/a m#e@h", "redis://***@h"),
            ("redis://ann:ses?ame@h", "redis://***"),
            ("redis://ann:ses://ame@h", "redis://***@h"),
            ("redis://h:1?password=sesame", "redis://h:1?***"),
            ("redis://h?password=ses@ame", "redis://***"),
            ("redis://ann:sesame", "redis://ann:***"),
            ("redis://:1234", "redis://:***"),
            ("redis:/:sesame@h", "***@h"),
            ("ann:ses://ame@h:1", "***@h:1"),
            ("s3://key:ses/ame@bucket/p", "s3://***@bucket/p"),
        ] {
            assert_eq!(redact_url(url), shown);
        }
        for plain in ["h:1", "[::1]:1", "ann@h", "http://[::1]:80/a:b", "http://h:1/", "s3://b/me@home?", ""]
        {
            assert_eq!(redact_url(plain), plain);
        }
    }

    #[test]
    fn a_message_keeps_everything_but_credentials_and_controls() {
        assert_eq!(
            message("cannot read \"redis://:sesame@h\": see http://h:1, or\nask a:b@c"),
            "cannot read \"redis://***@h\": see http://h:1, or\\nask a:b@c"
        );
    }
}
