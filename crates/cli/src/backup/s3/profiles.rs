//! Reads a setting from a file with the profiles of the AWS tools.

/// The profile that applies unless `AWS_PROFILE` names another.
pub(super) const DEFAULT: &str = "default";

/// The value of a setting below the header `[section]`, unless it is empty.
pub(super) fn value<'a>(text: &'a str, section: &str, name: &str) -> Option<&'a str> {
    let mut is_in_section = false;
    // A setting without a value, such as `s3 =`, owns the lines that are indented further.
    let mut parent_indent = None;
    for line in text.lines() {
        let indent = line.len() - line.trim_start().len();
        if let Some(header) = line.trim().strip_prefix('[') {
            let header = header.split_once(']').map_or("", |(header, _)| header);
            is_in_section = header.split_whitespace().eq(section.split_whitespace());
            parent_indent = None;
        } else if is_in_section
            && parent_indent.is_none_or(|parent| indent <= parent)
            && let Some((key, value)) = line.split_once('=')
        {
            let value = value.trim();
            if key.trim().eq_ignore_ascii_case(name) {
                return (!value.is_empty()).then_some(value);
            }
            parent_indent = value.is_empty().then_some(indent);
        }
    }
    None
}
