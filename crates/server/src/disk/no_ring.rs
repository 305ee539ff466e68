//! Replaces the ring on systems other than Linux, where none can be created.

use crate::disk::threads::RingOutcome;
use mio::{Registry, Token};
use std::io;
use std::path::Path;
use std::sync::Arc;
use storage::disk::DiskJob;

pub(super) enum Ring {}

impl Ring {
    pub(super) fn new(_: &Registry, _: Token) -> io::Result<Ring> {
        Err(io::Error::other("it needs Linux"))
    }

    pub(super) fn push(&mut self, _: DiskJob, _: Arc<Segment>) -> Option<DiskJob> {
        match *self {}
    }

    pub(super) fn flush(&mut self) {}

    pub(super) fn ready(&mut self) {}

    pub(super) fn is_busy(&self) -> bool {
        match *self {}
    }

    pub(super) fn finished(&mut self) -> Option<(DiskJob, RingOutcome)> {
        match *self {}
    }
}

pub(super) enum Segment {}

#[derive(Default)]
pub(super) struct SegmentOpener {}

impl SegmentOpener {
    pub(super) fn open(&mut self, _: &Path, _: &str) -> io::Result<Option<Arc<Segment>>> {
        Ok(None)
    }
}
