//! Scans the keys of a cluster page by page, and processes a page in parallel.

use crate::terminal::exit::Failure;
use quartet_client::Bytes;
use quartet_client::blocking::Client;

/// The COUNT of each SCAN, which bounds the keys in memory.
const PAGE: usize = 1_024;
/// Maximum number of requests in flight.
const WORKERS: usize = 16;

/// The pattern of all keys that begin with exactly these bytes.
pub fn prefix_pattern(prefix: &[u8]) -> Vec<u8> {
    let mut pattern = Vec::with_capacity(prefix.len() + 1);
    for &byte in prefix {
        if b"*?[]\\".contains(&byte) {
            pattern.push(b'\\');
        }
        pattern.push(byte);
    }
    pattern.push(b'*');
    pattern
}

/// Calls `visit` with each page of matching keys. A key that exists throughout the scan is returned
/// exactly once.
pub fn each_page(
    client: &Client,
    pattern: Option<&[u8]>,
    mut visit: impl FnMut(&[Bytes]) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let mut cursor = 0;
    loop {
        let (next, keys) = client.scan(cursor, pattern, PAGE)?;
        if !keys.is_empty() {
            visit(&keys)?;
        }
        if next == 0 {
            return Ok(());
        }
        cursor = next;
    }
}

/// Runs `work` for each key in parallel. The results are in the order of the keys.
pub fn for_each_key<K: AsRef<[u8]> + Sync, T: Send>(keys: &[K], work: impl Fn(&[u8]) -> T + Sync) -> Vec<T> {
    let share = keys.len().div_ceil(WORKERS).max(1);
    let work = &work;
    std::thread::scope(|scope| {
        let workers: Vec<_> = keys
            .chunks(share)
            .map(|keys| scope.spawn(move || keys.iter().map(|key| work(key.as_ref())).collect::<Vec<T>>()))
            .collect();
        workers.into_iter().flat_map(|worker| worker.join().expect("a worker panicked")).collect()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_keep_the_order_of_their_keys() {
        let keys: Vec<String> = (0..1_000).map(|number| number.to_string()).collect();
        let doubled =
            for_each_key(&keys, |key| std::str::from_utf8(key).unwrap().parse::<u32>().unwrap() * 2);
        assert_eq!(doubled, (0..1_000).map(|number| number * 2).collect::<Vec<_>>());
        assert!(for_each_key(&[] as &[String], <[u8]>::len).is_empty());
    }
}
