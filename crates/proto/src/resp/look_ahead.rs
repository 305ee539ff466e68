//! Finds the keys of the commands that follow in a client's input, without decoding them.
//!
//! The result is a guess that affects only speed: it says which keys to prefetch, and which
//! replicas to bring up to date. The decoder later validates the same bytes.

/// Longer commands end the search, because they are rarely reads of one key.
const MAX_ARGUMENTS: usize = 16;

/// The name and the first argument of each whole command at the start of `input`.
pub fn first_arguments(mut input: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    std::iter::from_fn(move || {
        let (count, rest) = number(b'*', input).filter(|(count, _)| (2..=MAX_ARGUMENTS).contains(count))?;
        let (name, rest) = argument(rest)?;
        let (first, rest) = argument(rest)?;
        input = (2..count).try_fold(rest, |rest, _| Some(argument(rest)?.1))?;
        Some((name, first))
    })
}

/// An argument, and what follows it.
#[inline]
pub(super) fn argument(input: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = number(b'$', input)?;
    let (argument, rest) = rest.split_at_checked(length)?;
    Some((argument, rest.get(2..)?))
}

/// The number of a line such as `$12`, if it is from 1 to 9,999, and what follows the line.
#[inline]
pub(super) fn number(kind: u8, input: &[u8]) -> Option<(usize, &[u8])> {
    let [first, digit @ b'1'..=b'9', rest @ ..] = input else { return None };
    let mut value = usize::from(digit - b'0');
    let mut rest = rest;
    while let [digit @ b'0'..=b'9', more @ ..] = rest
        && value < 1_000
    {
        value = value * 10 + usize::from(digit - b'0');
        rest = more;
    }
    if *first != kind {
        return None;
    }
    Some((value, rest.strip_prefix(b"\r\n")?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_commands_have_a_first_argument() {
        let get = "*2\r\n$3\r\nGET\r\n$2\r\nk1\r\n";
        let input = format!("{get}*3\r\n$4\r\nHGET\r\n$10\r\n0123456789\r\n$1\r\nf\r\n");
        for length in 0..=input.len() {
            let found: Vec<&[u8]> =
                first_arguments(&input.as_bytes()[..length]).map(|(_, key)| key).collect();
            let whole = usize::from(length >= get.len()) + usize::from(length == input.len());
            assert_eq!(found, [&b"k1"[..], b"0123456789"][..whole], "{length} bytes");
        }
    }

    #[test]
    fn anything_unusual_ends_the_search() {
        for input in
            ["GET k\r\n", "*1\r\n$4\r\nPING\r\n", "*2\r\n$3\r\nGET\r\n$-1\r\n", "*2\r\n$99999999999\r\n"]
        {
            assert_eq!(first_arguments(input.as_bytes()).count(), 0, "{input:?}");
        }
    }
}
