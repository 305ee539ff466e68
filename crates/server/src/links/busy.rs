//! Busy notices: how the watchdog signals to peers that this node is alive during a long turn.
//!
//! A notice is one byte on the connection that the peer has dialled, where otherwise only heartbeat
//! bytes flow. So it needs no frame boundary, and earlier versions take it for a heartbeat.

use super::{LinkEvent, Links, Target};
use crate::security::locked;
use mio::net::TcpStream;
use proto::time::Mono;
use std::sync::{Arc, Mutex, Weak};
use tls::Socket;

type WeakSocket = Weak<Mutex<Socket<TcpStream>>>;

/// The byte.
pub(super) const BUSY: u8 = 1;

/// The accepted connections of all linked members, for another thread.
#[derive(Clone, Debug, Default)]
pub(crate) struct BusyNotices(Arc<Mutex<Vec<WeakSocket>>>);

impl BusyNotices {
    /// Adds a connection, for as long as it is open.
    pub(super) fn add(&self, stream: &Arc<Mutex<Socket<TcpStream>>>) {
        let mut streams = locked(&self.0);
        streams.retain(|stream| stream.strong_count() > 0);
        streams.push(Arc::downgrade(stream));
    }

    /// Sends a notice to every peer. It never blocks; a notice that does not fit is dropped.
    pub(crate) fn send(&self) {
        for stream in locked(&self.0).iter().filter_map(Weak::upgrade) {
            locked(&stream).send_or_drop(&[BUSY]);
        }
    }
}

impl Links {
    /// The handle with which the watchdog sends notices.
    pub(crate) fn busy_notices(&self) -> BusyNotices {
        self.busy_notices.clone()
    }

    /// Reports a notice that this outgoing link has read. The peer sends no frames meanwhile, so
    /// the notice also keeps its own link to this node open.
    pub(super) fn take_busy_notice(&mut self, at: usize, now: Mono) {
        let Some(out) = &mut self.outgoing[at] else { return };
        let (true, &Target::Member(node)) = (std::mem::take(&mut out.link.has_busy_notice), &out.target)
        else {
            return;
        };
        if self.faults.is_cut(node, self.me.node) {
            return;
        }
        self.events.push(LinkEvent::Busy(node));
        for accepted in self.accepted.iter_mut().flatten() {
            if accepted.peer.as_ref().is_some_and(|peer| peer.node == node) {
                accepted.last_received = now;
            }
        }
    }
}
