//! Splits the text of a PEM file into its sections, as leniently as OpenSSL or more so.
//!
//! People's files have byte order marks, indentation from YAML, and no line break where two files
//! were joined. A parser that goes by lines would skip such a section without an error.

const BEGIN: &str = "-----BEGIN ";
const END: &str = "-----END ";
const DASHES: &str = "-----";

/// One section.
pub(crate) struct Section {
    pub(crate) label: String,
    /// The text between its markers, without white space.
    body: String,
}

impl Section {
    /// The section in the strict form, under this label.
    pub(crate) fn strict(&self, label: &str) -> String {
        format!("{BEGIN}{label}{DASHES}\n{}\n{END}{label}{DASHES}\n", self.body)
    }
}

/// The sections of a file, and whether it also has the end of a section that does not begin.
///
/// # Errors
/// What is wrong, without quoting the file, which may be a key.
pub(crate) fn split(bytes: &[u8]) -> Result<(Vec<Section>, bool), &'static str> {
    let (text, ..) = encoding_rs::UTF_8.decode(bytes);
    // DER contains NUL too, but no section. The caller explains how to convert it.
    if text.contains('\0') && text.replace('\0', "").contains(BEGIN) {
        return Err("it contains NUL, as in UTF-16 without a byte order mark; save the file as UTF-8");
    }
    let lines: Vec<&str> =
        text.split(['\r', '\n']).filter(|line| !line.trim_start().starts_with('#')).collect();
    let text = lines.join("\n");
    let mut parts = text.split(BEGIN);
    let mut sections = Vec::new();
    let mut has_stray_end = parts.next().is_some_and(|text| text.contains(END));
    for part in parts {
        let (label, rest) = part
            .split_once(DASHES)
            .filter(|(label, _)| !label.contains('\n'))
            .ok_or("it is not valid PEM")?;
        let end = format!("{END}{label}{DASHES}");
        let (body, rest) = rest.split_once(&end).ok_or("it is truncated: a PEM section has no END line")?;
        has_stray_end |= rest.contains(END);
        sections.push(Section { label: label.to_owned(), body: body.split_whitespace().collect() });
    }
    Ok((sections, has_stray_end))
}
