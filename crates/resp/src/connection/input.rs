//! The bytes that a client has sent, until they are commands that have started.
//!
//! Invariants: `arrivals` has a time for each buffered byte. Only a large value itself keeps the
//! memory that it has arrived in.

use super::READ_PER_TURN_BYTES;
use bytes::{Bytes, BytesMut};
use proto::commands::{Row, resolve};
use proto::limits::{MAX_ARGUMENT_BYTES, MAX_KEY_BYTES};
use proto::resp::{ProtocolError, RequestDecoder};
use proto::time::Mono;
use proto::values::reply::Reply;
use std::collections::VecDeque;
use std::time::Duration;

/// Bytes received within this interval share one arrival time.
const SAME_ARRIVAL: Duration = Duration::from_millis(5);

/// The buffer of a large value gets its final size once one of so many parts has arrived.
const PARTS_OF_VALUE: usize = 8;

/// A command that was parsed but has not started.
#[derive(Debug)]
pub(crate) struct ParsedCommand {
    /// Its arguments.
    pub argv: Vec<Bytes>,
    /// Its row, unless it is unknown or has a wrong number of arguments.
    pub row: Option<&'static Row>,
    /// Its length on the wire.
    pub bytes: usize,
    /// When its last byte arrived.
    pub arrived: Mono,
    /// What has happened since it was put back.
    pub progress: Option<Box<Progress>>,
}

/// The result of a command's wait.
#[derive(Debug)]
pub(crate) enum Progress {
    /// The stored script or function that it calls, or the error that it is missing.
    Script(Result<Bytes, Reply>),
    /// That could not be read, so the command gets this error.
    Rejected(Reply),
    /// It is a login, and has waited for its turn since this time.
    Delayed(Mono),
}

impl ParsedCommand {
    #[inline]
    pub(crate) fn new(argv: Vec<Bytes>, bytes: usize, arrived: Mono) -> ParsedCommand {
        ParsedCommand { row: resolve(&argv).ok(), argv, bytes, arrived, progress: None }
    }

    /// Takes what was read from the stored scripts for it.
    pub(crate) fn take_script(&mut self) -> Option<Result<Bytes, Reply>> {
        match *self.progress.take()? {
            Progress::Script(found) => Some(found),
            Progress::Rejected(_) | Progress::Delayed(_) => None,
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct InputBuffer {
    decoder: RequestDecoder,
    bytes: BytesMut,
    /// So many of them are known to hold no complete command.
    examined: usize,
    /// When they arrived: pairs of a number of bytes and a time.
    arrivals: VecDeque<(usize, Mono)>,
    /// Total bytes that the decoder has consumed. `head` ends at this offset.
    taken: u64,
    /// Bytes of the incomplete command, which the decoder holds.
    partial_bytes: usize,
    /// The next command.
    pub(super) head: Option<ParsedCommand>,
}

impl InputBuffer {
    pub(super) fn of(bytes: BytesMut, now: Mono) -> InputBuffer {
        InputBuffer { arrivals: [(bytes.len(), now)].into(), bytes, ..InputBuffer::default() }
    }

    /// Appends bytes. Unless `is_timed`, they count as having arrived with the earlier ones.
    pub(super) fn push(&mut self, bytes: &[u8], is_timed: bool, now: Mono) {
        if let Some(value_bytes) = self.decoder.awaited_bytes().filter(|bytes| *bytes > MAX_ARGUMENT_BYTES) {
            self.make_room_for(value_bytes);
        }
        self.bytes.extend_from_slice(bytes);
        match self.arrivals.back_mut().filter(|(_, then)| !is_timed || now - *then < SAME_ARRIVAL) {
            Some((count, _)) => *count += bytes.len(),
            None => self.arrivals.push_back((bytes.len(), now)),
        }
    }

    /// Avoids the further doubling of the buffer for a large value, with a copy each time.
    #[cold]
    fn make_room_for(&mut self, value_bytes: usize) {
        // The last read also brings what follows the value.
        let capacity = value_bytes + "\r\n".len() + READ_PER_TURN_BYTES;
        if self.bytes.len() >= value_bytes / PARTS_OF_VALUE && self.bytes.capacity() < capacity {
            let mut larger = BytesMut::with_capacity(capacity);
            larger.extend_from_slice(&self.bytes);
            self.bytes = larger;
        }
    }

    /// How many bytes the argument that is arriving still lacks, with its line end.
    pub(super) fn missing_bytes(&self) -> usize {
        self.decoder
            .awaited_bytes()
            .map_or(0, |bytes| (bytes + "\r\n".len()).saturating_sub(self.bytes.len()))
    }

    /// Parses the next command unless one is already parsed. Returns false if more input is needed.
    #[inline]
    pub(super) fn parse(&mut self, now: Mono) -> Result<bool, ProtocolError> {
        if self.head.is_some() || self.bytes.is_empty() {
            return Ok(self.head.is_some());
        }
        let before = self.bytes.len();
        let decoded = self.decoder.decode(&mut self.bytes);
        let used = before - self.bytes.len();
        self.taken += used as u64;
        self.examined = 0;
        let bytes = std::mem::take(&mut self.partial_bytes) + used;
        let arrived = self.arrival_of(used, now);
        if used > MAX_ARGUMENT_BYTES && self.bytes.len() < used {
            self.bytes = self.bytes[..].into();
        }
        if let Some(mut argv) = decoded? {
            if bytes > MAX_ARGUMENT_BYTES {
                detach_from_large_values(&mut argv);
            }
            self.head = Some(ParsedCommand::new(argv, bytes, arrived));
            return Ok(true);
        }
        // An oversized command is discarded, not buffered.
        self.partial_bytes = if self.decoder.is_discarding() { 0 } else { bytes };
        self.examined = self.bytes.len();
        if self.bytes.is_empty() {
            (self.bytes, self.arrivals) = Default::default(); // an idle connection holds no buffer
        }
        Ok(false)
    }

    /// Consumes `used` bytes of `arrivals`, and returns when the last of them arrived.
    fn arrival_of(&mut self, mut used: usize, now: Mono) -> Mono {
        let mut arrived = now;
        while used > 0
            && let Some((bytes, then)) = self.arrivals.front_mut()
        {
            arrived = *then;
            let taken = used.min(*bytes);
            used -= taken;
            *bytes -= taken;
            if *bytes == 0 {
                self.arrivals.pop_front();
            }
        }
        debug_assert_eq!(used, 0, "input has no time of arrival");
        arrived
    }

    /// Whether it may hold a complete command.
    #[inline]
    pub(super) fn has_unstarted(&self) -> bool {
        self.head.is_some() || self.bytes.len() > self.examined
    }

    /// Accepts only small commands unless the client has logged in. Call it between two commands.
    pub(super) fn set_logged_in(&mut self, is_logged_in: bool) {
        if is_logged_in {
            self.decoder.authenticated();
        } else {
            self.decoder = RequestDecoder::unauthenticated();
        }
    }

    #[inline]
    pub(super) fn reuse(&mut self, argv: Vec<Bytes>) {
        self.decoder.reuse(argv);
    }

    /// The bytes behind the next command.
    #[inline]
    pub(super) fn unparsed(&self) -> &[u8] {
        &self.bytes
    }

    pub(super) fn unparsed_bytes(&self) -> usize {
        self.bytes.len()
    }

    /// The unparsed bytes together with those of the next command.
    pub(super) fn ahead_bytes(&self) -> usize {
        self.bytes.len() + self.head.as_ref().map_or(0, |head| head.bytes)
    }

    /// The parsed bytes of an incomplete command.
    pub(super) fn partial_bytes(&self) -> usize {
        self.partial_bytes
    }

    pub(super) fn taken(&self) -> u64 {
        self.taken
    }
}

/// Copies the short arguments behind a large value, because a key may be kept for long.
#[cold]
fn detach_from_large_values(argv: &mut [Bytes]) {
    let rest = argv.iter_mut().skip_while(|argument| argument.len() <= MAX_ARGUMENT_BYTES);
    for argument in rest.filter(|argument| argument.len() <= MAX_KEY_BYTES) {
        *argument = Bytes::copy_from_slice(argument);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_value_moves_once_after_its_first_part_and_nothing_else_keeps_its_memory() {
        const BYTES: usize = 2 * MAX_ARGUMENT_BYTES;
        let header = format!("*5\r\n$4\r\nMSET\r\n$1\r\na\r\n${BYTES}\r\n");
        let all = [header.as_bytes(), &vec![b'x'; BYTES], b"\r\n$1\r\nb\r\n$1\r\nv\r\nPI"].concat();
        let mut input = InputBuffer::default();
        let mut place = None;
        for piece in all.chunks(READ_PER_TURN_BYTES) {
            let arrived_bytes = input.unparsed_bytes();
            input.push(piece, true, Mono(0));
            if arrived_bytes >= BYTES / PARTS_OF_VALUE {
                assert_eq!(*place.get_or_insert(input.bytes.as_ptr()), input.bytes.as_ptr());
            } else {
                assert!(input.bytes.capacity() < BYTES / 2);
            }
            input.parse(Mono(0)).unwrap();
        }
        let argv = input.head.take().unwrap().argv;
        assert!(Some(argv[2].as_ptr()) == place && argv[2].is_unique());
        assert_eq!((&argv[3][..], input.unparsed()), (&b"b"[..], &b"PI"[..]));
    }
}
