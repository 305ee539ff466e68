//! Decompresses a whole RDB file, which Valkey 9.2 writes with `rdbcompression lz4` or `zstd`.
//!
//! Such a file is a header and one frame. The RDB file in it has no checksum, so that of the frame
//! is verified.
//!
//! Invariant: nothing after the frame is read, because the commands of an AOF may follow.

use console::terminal::exit::Failure;
use lz4_flex::frame::FrameDecoder as Lz4Decoder;
use ruzstd::decoding::{FrameDecoder, StreamingDecoder};
use std::io::{self, BufRead, BufReader, Chain, Cursor, Read, Take};

/// The length of the header: a name, its version, the codec, a zero, and the kind of content.
const HEADER_BYTES: usize = 7;
const LZ4: u8 = 1;
const ZSTD: u8 = 2;

/// Whether a file that begins with these bytes is compressed as a whole.
pub(super) fn is_compressed(head: &[u8]) -> bool {
    matches!(head, [b'V', b'C', b'S', 1..b' ', ..])
}

/// The bytes of an RDB file. `Take` only counts the compressed ones.
pub(super) enum Source<R: Read> {
    Plain(Chain<Cursor<Vec<u8>>, R>),
    Lz4(Box<Lz4Decoder<Take<R>>>),
    Zstd(Box<BufReader<StreamingDecoder<Take<R>, FrameDecoder>>>),
}

fn unreadable(why: impl std::fmt::Display) -> Failure {
    Failure::bad_input(format!("cannot read the RDB file: {why}"))
}

impl<R: BufRead> Source<R> {
    pub(super) fn open(mut from: R) -> Result<Source<R>, Failure> {
        let mut head = Vec::new();
        from.by_ref().take(HEADER_BYTES as u64).read_to_end(&mut head).map_err(unreadable)?;
        if !is_compressed(&head) {
            return Ok(Source::Plain(Cursor::new(head).chain(from)));
        }
        let frame = from.take(u64::MAX);
        match head[3..] {
            [1, LZ4, 0, 1] => Ok(Source::Lz4(Box::new(Lz4Decoder::new(frame)))),
            [1, ZSTD, 0, 1] => {
                Ok(Source::Zstd(Box::new(BufReader::new(StreamingDecoder::new(frame).map_err(unreadable)?))))
            }
            _ => Err(unreadable(
                "its compression is unknown; save it again after `CONFIG SET rdbcompression yes`",
            )),
        }
    }

    /// Verifies a frame after all of its content was read, and returns the compressed length of the
    /// file. `None` for a plain file.
    pub(super) fn finish(&mut self) -> Result<Option<u64>, Failure> {
        if matches!(self, Source::Plain(_)) {
            return Ok(None);
        }
        // This reads the end of the frame, and for LZ4 compares its checksum.
        if !self.fill_buf().map_err(unreadable)?.is_empty() {
            return Err(unreadable("its compressed data continues after the end marker"));
        }
        let frame = match self {
            Source::Plain(_) => return Ok(None),
            Source::Lz4(decoder) => decoder.get_ref(),
            Source::Zstd(reader) => {
                let decoder = &reader.get_ref().decoder;
                let written = decoder.get_checksum_from_data();
                if written.is_some() && written != decoder.get_calculated_checksum() {
                    return Err(unreadable("checksum mismatch; copy the file again"));
                }
                reader.get_ref().get_ref()
            }
        };
        Ok(Some(HEADER_BYTES as u64 + (u64::MAX - frame.limit())))
    }
}

impl<R: BufRead> Read for Source<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self {
            Source::Plain(from) => from.read(buffer),
            Source::Lz4(from) => from.read(buffer),
            Source::Zstd(from) => from.read(buffer),
        }
    }
}

impl<R: BufRead> BufRead for Source<R> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        match self {
            Source::Plain(from) => from.fill_buf(),
            Source::Lz4(from) => from.fill_buf(),
            Source::Zstd(from) => from.fill_buf(),
        }
    }

    fn consume(&mut self, count: usize) {
        match self {
            Source::Plain(from) => from.consume(count),
            Source::Lz4(from) => from.consume(count),
            Source::Zstd(from) => from.consume(count),
        }
    }
}
