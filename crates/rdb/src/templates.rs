//! Hash templates of Redis 8.10: a list of field names that many hashes share, so that each stores
//! only its values.
//!
//! A file defines its templates before its keys, and a hash refers to one by its ID. A payload of
//! `DUMP` has the names before the values.

use crate::input::{Input, Text};
use crate::packed::{Encoding, Packed};
use crate::{Damaged, Elements};
use bytes::Bytes;
use proto::commands::number::parse_u64;
use proto::limits::{MAX_IMPORT_PACKED_BYTES, MAX_LARGE_VALUE_BYTES, MAX_VALUE_BYTES};
use std::collections::BTreeMap;
use std::io::BufRead;

/// The memory for the templates of one file.
const MAX_TEMPLATES_BYTES: usize = 1024 * 1024 * 1024;
/// The memory for the names of one template.
const MAX_TEMPLATE_BYTES: usize = MAX_IMPORT_PACKED_BYTES;

const UNKNOWN_ENCODING: &str = "a hash with a template has an unknown encoding";

/// The field names of one template.
#[derive(Debug, Default)]
struct Template {
    names: Vec<Text>,
    bytes: usize,
}

impl Template {
    /// Reads a count, and that many names.
    fn read<R: BufRead>(input: &mut Input<R>) -> Result<Template, Damaged> {
        let mut template = Template::default();
        for _ in 0..input.number()? {
            template.push(input.string(MAX_VALUE_BYTES)?)?;
        }
        Ok(template)
    }

    /// Reads the names in a payload, which has them in either of two forms.
    fn read_own<R: BufRead>(input: &mut Input<R>) -> Result<Template, Damaged> {
        match input.number()? {
            0 => {}
            1 => return Template::read(input),
            _ => return Err(input.damaged(UNKNOWN_ENCODING)),
        }
        let Text::Whole(bytes) = input.string(MAX_TEMPLATE_BYTES)? else { return Err(too_large()) };
        let damaged = || input.damaged(UNKNOWN_ENCODING);
        let mut names = Packed::new(Encoding::Listpack, &bytes).ok_or_else(damaged)?;
        let mut template = Template::default();
        while let Some(name) = names.next().map_err(|()| damaged())? {
            template.push(Text::Whole(name))?;
        }
        Ok(template)
    }

    fn push(&mut self, name: Text) -> Result<(), Damaged> {
        self.bytes += size_of::<Text>() + if let Text::Whole(name) = &name { name.len() } else { 0 };
        if self.bytes > MAX_TEMPLATE_BYTES {
            return Err(too_large());
        }
        self.names.push(name);
        Ok(())
    }
}

fn too_large() -> Damaged {
    Damaged(format!(
        "the field names of a hash template take more than {MAX_TEMPLATE_BYTES} bytes, or those of all templates more than {MAX_TEMPLATES_BYTES}; copy from the running server instead, with `quartet import --from-redis`"
    ))
}

/// The templates that a file has defined so far.
#[derive(Debug, Default)]
pub struct Templates {
    by_id: BTreeMap<u64, Template>,
    bytes: usize,
}

impl Templates {
    /// Reads the definition of a template, after its opcode.
    ///
    /// # Errors
    /// If it is damaged, or exceeds a limit.
    pub fn define<R: BufRead>(&mut self, input: &mut Input<R>) -> Result<(), Damaged> {
        let id = input.number()?;
        let template = Template::read(input)?;
        self.bytes += size_of::<Template>() + template.bytes;
        if self.bytes > MAX_TEMPLATES_BYTES {
            return Err(too_large());
        }
        if template.names.is_empty() || self.by_id.insert(id, template).is_some() {
            return Err(input.damaged("a hash template is empty, or is defined twice"));
        }
        Ok(())
    }

    fn get<R: BufRead>(&self, id: Option<u64>, input: &Input<R>) -> Result<&Template, Damaged> {
        id.and_then(|id| self.by_id.get(&id)).ok_or_else(|| input.damaged("a hash has an undefined template"))
    }

    /// Reads a hash whose values are separate strings.
    pub(super) fn read_hash<R: BufRead, E: Elements>(
        &self,
        input: &mut Input<R>,
        names: Names,
        to: &mut E,
    ) -> Result<(), E::Error> {
        let template = match names {
            Names::Own => &Template::read_own(input)?,
            Names::Shared => self.get(Some(input.number()?), input)?,
        };
        for name in &template.names {
            to.add(name.clone(), Some(input.string(MAX_LARGE_VALUE_BYTES)?))?;
        }
        Ok(())
    }

    /// Reads a hash whose values are in a listpack, after the ID of the template.
    pub(super) fn read_packed_hash<R: BufRead, E: Elements>(
        &self,
        input: &mut Input<R>,
        names: Names,
        to: &mut E,
    ) -> Result<(), E::Error> {
        let own = if names == Names::Own { Some(Template::read_own(input)?) } else { None };
        let bytes = match input.string(MAX_IMPORT_PACKED_BYTES)? {
            Text::Whole(bytes) => bytes,
            Text::TooLong(length) => return to.skip_packed(length),
        };
        let damaged = || input.damaged(UNKNOWN_ENCODING);
        let mut values = Packed::new(Encoding::Listpack, &bytes).ok_or_else(damaged)?;
        let mut next = || -> Result<Bytes, Damaged> { values.next().ok().flatten().ok_or_else(damaged) };
        let id = parse_u64(&next()?);
        let template = match &own {
            Some(own) => own,
            None => self.get(id, input)?,
        };
        for name in &template.names {
            to.add(name.clone(), Some(Text::Whole(next()?)))?;
        }
        if values.next() == Ok(None) { Ok(()) } else { Err(damaged().into()) }
    }
}

/// Where the field names of a hash are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Names {
    /// Before its values.
    Own,
    /// In a template of the file.
    Shared,
}
