//! Buffers the lines of an export.
//!
//! Each part is held until it is known whether another one of its key follows, which its line must
//! announce.

use super::Destination;
use crate::parts::marker::Marker;
use crate::parts::{Part, line};
use console::terminal::exit::Failure;
use quartet_client::Bytes;
use std::io::BufRead;

/// Output is buffered up to this size.
const WRITE_BYTES: usize = 64 * 1024;

/// Whole lines on their way to a destination.
pub(super) struct Output<'a> {
    to: &'a mut Destination<'a>,
    buffer: Vec<u8>,
    held: Option<Part>,
}

impl<'a> Output<'a> {
    pub(super) fn new(to: &'a mut Destination<'a>) -> Output<'a> {
        Output { to, buffer: Vec::new(), held: None }
    }

    /// Writes a marker at once, with everything before it.
    pub(super) fn add_marker(&mut self, marker: Marker) -> Result<(), Failure> {
        marker.write(&mut self.buffer);
        self.flush()
    }

    pub(super) fn add_library(&mut self, source: &Bytes) -> Result<(), Failure> {
        line::write_library(source, &mut self.buffer);
        self.flush_if_full()
    }

    /// Adds the next part of a key. [`Output::end_key`] follows the last one.
    pub(super) fn add_part(&mut self, part: Part) -> Result<(), Failure> {
        if let Some(previous) = self.held.replace(part) {
            line::write_marked(&previous, true, &mut self.buffer);
        }
        self.flush_if_full()
    }

    pub(super) fn end_key(&mut self) -> Result<(), Failure> {
        if let Some(last) = self.held.take() {
            line::write(&last, &mut self.buffer);
        }
        self.flush_if_full()
    }

    /// Adds the lines that another output has written to a temporary file.
    pub(super) fn add_lines(&mut self, mut lines: impl BufRead) -> Result<(), Failure> {
        while lines.read_until(b'\n', &mut self.buffer).map_err(|error| Failure::temporary_file(&error))? > 0
        {
            self.flush_if_full()?;
        }
        Ok(())
    }

    pub(super) fn flush(&mut self) -> Result<(), Failure> {
        (self.to)(&std::mem::take(&mut self.buffer))
    }

    fn flush_if_full(&mut self) -> Result<(), Failure> {
        if self.buffer.len() >= WRITE_BYTES { self.flush() } else { Ok(()) }
    }
}
