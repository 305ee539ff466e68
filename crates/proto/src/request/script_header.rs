//! The first line of a script or library, if it begins with `#!`: `#!lua flags=no-writes`,
//! `#!lua name=orders`.

use crate::values::reply::Reply;

/// The parsed shebang line.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Header {
    /// The language.
    pub engine: String,
    /// The remaining words, split at their equals signs.
    pub options: Vec<(String, String)>,
    /// The length of the line, without the line break.
    pub len_bytes: usize,
}

impl Header {
    /// Reads the header of a text, if it has one.
    pub fn of(source: &[u8]) -> Option<Header> {
        let line = source.strip_prefix(b"#!")?;
        let len_bytes = line.iter().position(|byte| *byte == b'\n').unwrap_or(line.len());
        let line = String::from_utf8_lossy(&line[..len_bytes]);
        let mut words = line.split_ascii_whitespace().peekable();
        let engine = words.next_if(|word| !word.contains('=')).unwrap_or_default().to_owned();
        let options = words.map(|word| word.split_once('=').unwrap_or((word, "")));
        let options = options.map(|(name, value)| (name.to_owned(), unquoted(value).to_owned())).collect();
        Some(Header { engine, options, len_bytes: len_bytes + 2 })
    }

    /// The value of an option.
    pub fn option(&self, name: &str) -> Option<&str> {
        self.options.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    /// Whether it has this flag.
    pub fn has_flag(&self, flag: &str) -> bool {
        self.options.iter().any(|(name, flags)| name == "flags" && flags.split(',').any(|it| it == flag))
    }

    /// Whether the script declares `no-writes`.
    ///
    /// # Errors
    /// The reply of EVAL if the header is invalid.
    pub fn is_read_only(&self) -> Result<bool, Reply> {
        if self.engine != "lua" {
            return Err(Reply::error(format!(
                "ERR Unexpected engine in script shebang: {}",
                self.engine.to_ascii_lowercase()
            )));
        }
        let mut is_read_only = false;
        for (name, value) in &self.options {
            match name.as_str() {
                "flags" => {
                    for flag in value.split(',').filter(|flag| !flag.is_empty()) {
                        if !FLAGS.contains(&flag) {
                            return Err(Reply::error(format!(
                                "ERR Unexpected flag in script shebang: {flag}"
                            )));
                        }
                        is_read_only |= flag == NO_WRITES;
                    }
                }
                CALL_OPTION => {}
                _ => return Err(Reply::error(format!("ERR Unknown lua shebang option: {name}"))),
            }
        }
        Ok(is_read_only)
    }
}

fn unquoted(value: &str) -> &str {
    ['"', '\''].into_iter().find_map(|quote| value.strip_prefix(quote)?.strip_suffix(quote)).unwrap_or(value)
}

/// The flag of scripts and functions that write nothing.
pub const NO_WRITES: &str = "no-writes";
/// The flag of those that may add a little data at the memory limit.
pub const ALLOW_OOM: &str = "allow-oom";
/// The valid flags of scripts and functions. Only the first two have an effect.
/// `allow-key-locking` is one of Upstash's, and has no effect.
pub const FLAGS: [&str; 6] =
    [NO_WRITES, ALLOW_OOM, "allow-stale", "no-cluster", "allow-cross-slot-keys", "allow-key-locking"];
/// The option that names the function to call. A library is stored once for each of its functions.
pub const CALL_OPTION: &str = "call";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_header_is_parsed_into_options_and_flags() {
        let header = Header::of(b"#!lua flags=no-writes,allow-stale\nreturn 1").expect("it has one");
        assert_eq!((header.len_bytes, header.is_read_only()), (33, Ok(true)));
        let library = Header::of(b"#!lua name=orders").expect("it has one");
        assert_eq!((library.option("name"), library.len_bytes), (Some("orders"), 17));
        assert_eq!(Header::of(b"return 1"), None);
    }

    #[test]
    fn errors_name_the_invalid_part() {
        for (source, why) in [
            ("#!perl\n", "engine in script shebang: perl"),
            ("#!lua flags=fast\n", "flag in script shebang: fast"),
            ("#!lua name=x\n", "option: name"),
        ] {
            let error = Header::of(source.as_bytes()).expect("it has one").is_read_only().unwrap_err();
            std::assert_matches!(&error, Reply::Error(text) if text.contains(why), "{error:?}");
        }
    }
}
