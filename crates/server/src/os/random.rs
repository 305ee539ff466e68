//! The only source of randomness of a node: the operating system. Nonces, names, keys and seeds
//! come from here.

/// Fresh random bytes.
///
/// # Panics
/// If the operating system has none, which no supported system does after it has started.
pub(crate) fn fill(bytes: &mut [u8]) {
    getrandom::fill(bytes).expect("cannot get random bytes from the operating system");
}

/// An array of random bytes from the operating system. It panics where `fill` does.
pub(crate) fn bytes<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    fill(&mut bytes);
    bytes
}

/// A random number that is not zero.
pub(crate) fn number() -> u64 {
    u64::from_le_bytes(bytes()).max(1)
}
