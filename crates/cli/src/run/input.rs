//! Reads the requests of `run -` one line at a time, so that each is sent before the next is typed.
//!
//! The meaning of a spreadsheet's line can depend on later ones (`spreadsheet`). In a pipe, such a
//! line therefore waits for the end of the input. At a terminal, every line stands alone.

use super::script::{NumberedLine, parse_file};
use super::spreadsheet;
use std::collections::VecDeque;
use std::io::BufRead;

/// The lines of standard input.
pub(super) struct Input<R> {
    /// `None` after the end.
    reader: Option<R>,
    is_terminal: bool,
    /// Everything that was read from a pipe, and the number of lines that were parsed.
    read: Vec<u8>,
    count: usize,
    parsed: VecDeque<NumberedLine>,
}

impl<R: BufRead> Input<R> {
    pub(super) fn new(reader: R, is_terminal: bool) -> Input<R> {
        Input { reader: Some(reader), is_terminal, read: Vec::new(), count: 0, parsed: VecDeque::new() }
    }

    fn read_more(&mut self, mut reader: R) -> std::io::Result<()> {
        let start = self.read.len();
        reader.read_until(b'\n', &mut self.read)?;
        let line = &self.read[start..];
        let before = self.count;
        // The byte order mark of UTF-16 is not valid UTF-8, so such input is read at once.
        let stands_alone = self.is_terminal || std::str::from_utf8(line).is_ok_and(spreadsheet::stands_alone);
        if line.ends_with(b"\n") && stands_alone {
            self.parsed.extend(parse_file(line).into_iter().map(|(_, line)| (before + 1, line)));
            self.count = before + 1;
            self.reader = Some(reader);
        } else {
            reader.read_to_end(&mut self.read)?;
            self.parsed.extend(parse_file(&self.read).into_iter().filter(|(number, _)| *number > before));
        }
        Ok(())
    }
}

impl<R: BufRead> Iterator for Input<R> {
    type Item = NumberedLine;

    fn next(&mut self) -> Option<NumberedLine> {
        while self.parsed.is_empty() {
            let reader = self.reader.take()?;
            if let Err(error) = self.read_more(reader) {
                return Some((self.count + 1, Err(format!("cannot read standard input: {error}"))));
            }
        }
        self.parsed.pop_front()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pipe_means_the_same_as_a_file() {
        let utf16: Vec<u8> =
            "\u{feff}1,1,a ::: b\n1,2,a\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
        let texts = [
            "1, 1, a ::: b\n\n1, 2, a\r\nnonsense\n1,2,a",
            "1,1,a ::: b,c\n1,2,a,\n1,2,b,\n",
            "1,2,a\n1,1,\"a ::: b\"\n1,1,a ::: say \"x\"\n",
            "sep=;\n1;2;a\n1;1;a ::: b\n",
            "\u{feff}1,2,a\r1,2,b\r",
        ];
        for bytes in
            texts.map(str::as_bytes).into_iter().chain([&utf16[..], &utf16[2..], b"1,2,\xff\n1,2,a\n"])
        {
            assert_eq!(Input::new(bytes, false).collect::<Vec<_>>(), parse_file(bytes), "{bytes:?}");
        }
    }

    #[test]
    fn a_plain_line_needs_no_later_input() {
        let mut bytes = &b"1, 1, a ::: {\"b\": 1}\n1,2,a\n"[..];
        std::assert_matches!(Input::new(&mut bytes, false).next(), Some((1, Ok(_))));
        assert_eq!(bytes, b"1,2,a\n");
    }
}
