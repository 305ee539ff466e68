//! The replication link to one primary: a thread that copies its socket to a spool, and sends the
//! acknowledgements that keep it open.
//!
//! Invariants:
//!
//! * Nothing is sent between `PSYNC` and its reply. The source begins a copy only after the replica
//!   has been silent for `repl-diskless-sync-delay`.
//! * The acknowledged offset is always 0. `FAILOVER` promotes the first replica that has
//!   acknowledged everything, and the follower cannot become a primary.

use super::spool::Spool;
use bytes::BytesMut;
use proto::resp::{Version, encode};
use quartet_client::Reply;
use std::io::{self, ErrorKind, Read, Write};
use std::time::{Duration, Instant};
use tls::blocking::Stream;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const ACKNOWLEDGE_INTERVAL: Duration = Duration::from_millis(250);
/// A primary sends something every ten seconds.
const MAX_SILENCE: Duration = Duration::from_secs(60);
/// A short read waits this long for more, which saves wake-ups under many small writes.
const GATHER_TIME: Duration = Duration::from_millis(2);
const BUFFER_BYTES: usize = 256 * 1024;

/// Sends the request, and copies the response until it ends or the spool is closed.
pub(super) fn start(socket: Stream, request: [String; 3], spool: Spool) {
    std::thread::spawn(move || {
        if let Err(error) = copy(socket, request, &spool) {
            spool.close(&error.to_string());
        }
    });
}

fn copy(mut socket: Stream, request: [String; 3], spool: &Spool) -> io::Result<()> {
    send(&mut socket, request)?;
    socket.tcp().set_read_timeout(Some(POLL_INTERVAL))?;
    let mut buffer = vec![0; BUFFER_BYTES];
    let mut unspooled = 0..0;
    let mut heard = Instant::now();
    let mut acknowledged = Instant::now();
    let mut has_reply = false;
    while !spool.is_closed() {
        if has_reply && acknowledged.elapsed() >= ACKNOWLEDGE_INTERVAL {
            // If the connection is broken, a read reports that after the remaining bytes.
            let _broken = send(&mut socket, ["REPLCONF", "ACK", "0"].map(String::from));
            acknowledged = Instant::now();
        }
        if !unspooled.is_empty() {
            let pushed = spool.push(&buffer[unspooled.clone()], POLL_INTERVAL);
            unspooled.start += pushed
                .map_err(|error| io::Error::other(format!("cannot write the spool in TMPDIR: {error}")))?;
            heard = Instant::now();
            if unspooled.end < 8 * 1024 {
                std::thread::sleep(GATHER_TIME);
            }
            continue;
        }
        match socket.read(&mut buffer) {
            Ok(0) => return Err(io::Error::other("it closed the connection")),
            Ok(count) => {
                // Empty lines only keep the link alive.
                has_reply = has_reply || buffer[..count].iter().any(|byte| *byte != b'\n');
                unspooled = 0..count;
            }
            Err(error)
                if !matches!(
                    error.kind(),
                    ErrorKind::WouldBlock | ErrorKind::TimedOut | ErrorKind::Interrupted
                ) =>
            {
                return Err(error);
            }
            Err(_) if heard.elapsed() > MAX_SILENCE => {
                return Err(io::Error::other("it has been silent for a minute"));
            }
            Err(_) => {}
        }
    }
    Ok(())
}

fn send(socket: &mut Stream, command: [String; 3]) -> io::Result<()> {
    let mut bytes = BytesMut::new();
    encode(&Reply::Array(command.map(Reply::bulk).into()), Version::Resp2, &mut bytes);
    socket.write_all(&bytes).and_then(|()| socket.flush())
}
