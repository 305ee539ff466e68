//! An entry of a stream: on its own, and as a view into a packed leaf (`stream_leaf`).

use super::blob::Blob;
use super::cell::{Cell, Cells};
use super::item_encoding::put_piece;
use super::piece::Piece;
use super::weight;
use bytes::{BufMut, BytesMut};
use either::Either;
use proto::values::stream_id::StreamId;
use xxhash_rust::xxh3::xxh3_128;

/// The first byte of an entry's encoding (`stream_element`).
pub(super) const ENTRY_TAG: u8 = 2;

/// A stream entry: an ID and its field-value pairs, in their original order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub(super) id: StreamId,
    /// Alternating names and values, each with a length prefix.
    pub(super) content: Blob,
}

impl Entry {
    /// An entry of these names and values. Copies them.
    pub fn new<'a>(id: StreamId, fields: impl Iterator<Item = (&'a [u8], &'a [u8])>) -> Entry {
        let mut content = BytesMut::with_capacity(128);
        for piece in fields.flat_map(|(name, value)| [name, value]) {
            put_piece(&mut content, piece);
        }
        Entry { id, content: Blob::from(&content[..]) }
    }

    pub(super) fn view(&self) -> EntryView<'_> {
        EntryView {
            id: self.id,
            content_bytes: self.content.as_slice().len(),
            form: Form::Whole(&self.content),
        }
    }
}

/// A view of an entry.
#[derive(Clone, Copy, Debug)]
pub struct EntryView<'a> {
    /// Its ID.
    pub id: StreamId,
    content_bytes: usize,
    form: Form<'a>,
}

#[derive(Clone, Copy, Debug)]
enum Form<'a> {
    Whole(&'a Blob),
    Packed { names: Cells<'a>, values: Cells<'a> },
}

impl<'a> EntryView<'a> {
    #[inline(always)]
    pub(super) fn packed(id: StreamId, content_bytes: usize, names: Cells<'a>, values: Cells<'a>) -> Self {
        EntryView { id, content_bytes, form: Form::Packed { names, values } }
    }

    /// Alternating names and values.
    pub fn pieces(self) -> impl Iterator<Item = Piece<'a>> {
        match self.form {
            Form::Packed { names, values } => {
                Either::Left(names.zip(values).flat_map(<[Cell<'a>; 2]>::from).map(Cell::piece))
            }
            Form::Whole(content) => {
                let mut rest = content.as_slice();
                Either::Right(std::iter::from_fn(move || {
                    let (length, behind) = rest.split_first_chunk::<4>()?;
                    let (piece, behind) = behind.split_at_checked(u32::from_le_bytes(*length) as usize)?;
                    rest = behind;
                    Some(Piece::from(piece))
                }))
            }
        }
    }

    /// The size of the names and values, with four bytes for the length of each.
    pub fn content_bytes(self) -> usize {
        self.content_bytes
    }

    pub(super) fn weight(self) -> u64 {
        weight::STREAM_ENTRY + weight::of_content(self.content_bytes)
    }

    fn put_content(self, out: &mut BytesMut) {
        match self.form {
            Form::Whole(content) => out.put_slice(content.as_slice()),
            Form::Packed { .. } => {
                for piece in self.pieces() {
                    put_piece(out, piece.as_slice());
                }
            }
        }
    }

    /// A copy that is independent of the stream.
    pub(super) fn to_entry(self) -> Entry {
        if let Form::Whole(content) = self.form {
            return Entry { id: self.id, content: content.clone() };
        }
        let mut content = BytesMut::with_capacity(self.content_bytes);
        self.put_content(&mut content);
        Entry { id: self.id, content: Blob::from(&content[..]) }
    }

    /// Appends its encoding as an element of a stream.
    pub(super) fn encode(self, out: &mut BytesMut) {
        out.reserve(1 + 16 + 4 + self.content_bytes);
        out.put_u8(ENTRY_TAG);
        out.put_u64_le(self.id.ms);
        out.put_u64_le(self.id.number);
        out.put_u32_le(u32::try_from(self.content_bytes).expect("entries are bounded"));
        self.put_content(out);
    }

    /// The hash of its encoding.
    pub(super) fn digest(self) -> u128 {
        let mut bytes = BytesMut::new();
        self.encode(&mut bytes);
        xxh3_128(&bytes)
    }
}

impl PartialEq for EntryView<'_> {
    fn eq(&self, other: &Self) -> bool {
        (self.id, self.content_bytes) == (other.id, other.content_bytes) && self.pieces().eq(other.pieces())
    }
}
