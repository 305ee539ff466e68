//! Edits a string in place, or builds one from parts.

use super::blob::Blob;
use super::chunks::{CHUNK_BYTES, Chunks};
use super::text::{Text, TextRef};

/// A string during a command's changes.
#[derive(Debug)]
pub struct TextEditor(Form);

#[derive(Debug)]
enum Form {
    /// A copy of a string that will be plain.
    Bytes(Vec<u8>),
    /// It is always chunked.
    Chunked(Text),
}

impl TextEditor {
    /// Begins to edit a string, and adds zeros up to `min_len`. A plain one stays so unless
    /// `may_be_long` is set.
    pub fn new(text: Text, min_len: usize, may_be_long: bool) -> TextEditor {
        let len = text.view().len().max(min_len);
        if let Some(plain) = text.plain()
            && (len <= CHUNK_BYTES || !may_be_long)
        {
            let mut bytes = Vec::with_capacity(len);
            bytes.extend_from_slice(plain.as_slice());
            bytes.resize(len, 0);
            return TextEditor(Form::Bytes(bytes));
        }
        let mut chunks = text.into_chunks();
        chunks.grow(len);
        TextEditor(Form::Chunked(Text::of_chunks(chunks, true)))
    }

    /// The present content.
    pub fn view(&self) -> TextRef<'_> {
        match &self.0 {
            Form::Bytes(bytes) => TextRef::plain(bytes, true),
            Form::Chunked(text) => text.view(),
        }
    }

    /// Overwrites some bytes.
    ///
    /// # Panics
    /// If they go beyond the end.
    pub fn write(&mut self, offset: usize, bytes: &[u8]) {
        match &mut self.0 {
            Form::Bytes(all) => all[offset..][..bytes.len()].copy_from_slice(bytes),
            Form::Chunked(text) => text.chunks_mut().expect("it is chunked").write(offset, bytes),
        }
    }

    /// The string, marked as edited.
    pub fn finish(self) -> Text {
        match self.0 {
            Form::Bytes(bytes) => Text::edited(&bytes),
            Form::Chunked(text) => text,
        }
    }

    /// The string, as if it had been written whole.
    pub fn finish_as_new(self) -> Text {
        match self.0 {
            Form::Bytes(bytes) => Text::from(Blob::from(bytes)),
            Form::Chunked(text) => Text::long_of_chunks(text.into_chunks()),
        }
    }

    /// The most memory that overwriting `bytes` bytes in each of `places` places of a long string
    /// allocates.
    pub fn growth_bytes(text: TextRef<'_>, places: usize, bytes: usize) -> u64 {
        let converted = text.as_slice().map_or(0, |all| all.len().div_ceil(CHUNK_BYTES));
        let chunks = converted + places * (bytes.div_ceil(CHUNK_BYTES) + 1);
        Chunks::allocated_bytes_for(chunks) - text.as_slice().map_or(0, <[u8]>::len) as u64
    }
}
