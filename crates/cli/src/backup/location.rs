//! Reads the location of backups from the command line: a directory or `s3://BUCKET/PREFIX`.
//!
//! Anything else that looks like a URL is rejected. As a path it would name a local directory such
//! as `gs:`, and the operator would believe that the backup is elsewhere.

use console::terminal::exit::Failure;
use std::path::Path;

/// The location of backups.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Location<'a> {
    Local(&'a Path),
    Bucket { bucket: &'a str, prefix: &'a str },
}

impl Location<'_> {
    pub(super) fn parse(argument: &Path) -> Result<Location<'_>, Failure> {
        if let Some(rest) = argument.to_str().and_then(|text| text.strip_prefix("s3://")) {
            let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
            if bucket.is_empty() {
                return Err(Failure::bad_input(
                    "the bucket is missing; use s3://BUCKET or s3://BUCKET/PREFIX",
                ));
            }
            return Ok(Location::Bucket { bucket, prefix: prefix.trim_end_matches('/') });
        }
        let text = argument.to_string_lossy();
        let is_scheme = |word: &str| {
            word.starts_with(|first: char| first.is_ascii_alphabetic())
                && word.chars().all(|letter| letter.is_ascii_alphanumeric() || "+-.".contains(letter))
        };
        match text.trim_start().split_once(':') {
            // Only the scheme is shown: the rest may contain a password.
            Some((scheme, rest))
                if is_scheme(scheme) && (rest.starts_with('/') || scheme.eq_ignore_ascii_case("s3")) =>
            {
                Err(Failure::bad_input(format!(
                    "unsupported URL that begins with `{scheme}:`; specify a directory or s3://BUCKET/PREFIX (set AWS_ENDPOINT_URL for other S3-compatible stores; write ./ before a directory of this name)"
                )))
            }
            _ => Ok(Location::Local(argument)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_directories_and_s3_urls_are_accepted() {
        let parse = |text: &'static str| Location::parse(Path::new(text)).ok();
        assert_eq!(parse("s3://b/a b/"), Some(Location::Bucket { bucket: "b", prefix: "a b" }));
        assert_eq!(parse("s3://b"), Some(Location::Bucket { bucket: "b", prefix: "" }));
        for path in ["backups", "/mnt/gs://x", "./gs:/x", "daily-12:30", "12:/x"] {
            assert_eq!(parse(path), Some(Location::Local(Path::new(path))));
        }
        for url in
            ["gs://b/x", "S3://b", "s3:/b", "s3:b", " s3://b", "s3://", "file:///x", "https://h/b", "host:/x"]
        {
            assert_eq!(parse(url), None, "{url}");
        }
    }
}
