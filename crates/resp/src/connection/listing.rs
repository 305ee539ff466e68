//! A connection as CLIENT LIST and CLIENT INFO describe it.

use super::Connection;
use bytes::Bytes;
use proto::peer::subscribers::Subscription;
use proto::resp::Version;
use proto::time::Mono;

/// Redis lists the length of a client's output in blocks of this size.
const REPLY_BLOCK_BYTES: usize = 16 * 1024;

impl Connection {
    /// Whether other clients can list and kill it.
    pub(crate) fn is_listed(&self) -> bool {
        self.lingering_since().is_none() && !self.is_exchange()
    }

    /// A line of CLIENT LIST.
    pub(crate) fn describe(&self, now: Mono) -> String {
        let text = |bytes: &Bytes| String::from_utf8_lossy(bytes).into_owned();
        let session = &self.session;
        let local = self.local_address();
        let resp = if session.version == Version::Resp3 { 3 } else { 2 };
        format!(
            "id={} addr={} laddr={local} fd=0 name={} age={} idle={} flags={} db={} sub={} psub={} ssub={} multi={} watch={} qbuf={} qbuf-free=0 argv-mem={} multi-mem=0 rbs=0 rbp=0 obl={} oll={} omem={} tot-mem={} events=r cmd={} user={} redir=-1 resp={resp} lib-name={} lib-ver={}",
            self.peer.id,
            self.peer.remote,
            text(&session.name),
            (now - self.opened).as_secs(),
            (now - self.last_command).as_secs(),
            self.flags(),
            session.database.number(),
            session.subscriptions.of_kind(Subscription::Channel).len(),
            session.subscriptions.of_kind(Subscription::Pattern).len(),
            session.subscriptions.of_kind(Subscription::ShardChannel).len(),
            session.transaction.waiting().map_or(-1, |count| count as i64),
            session.transaction.watched(),
            self.input.unparsed_bytes(),
            self.input.partial_bytes(),
            self.out.len_bytes(),
            self.reply_bytes().div_ceil(REPLY_BLOCK_BYTES),
            self.reply_bytes(),
            self.request_bytes() + self.reply_bytes(),
            proto::commands::table()[self.last_row].name,
            session.account.as_ref().map_or(proto::acl::DEFAULT_USER, |account| account.user.name()),
            text(&session.library),
            text(&session.library_version),
        )
    }

    /// Its address and, if it has one, its name, for the log. A name has only printable characters.
    pub(crate) fn label(&self) -> String {
        match &self.session.name[..] {
            [] => self.peer.remote.to_string(),
            name => format!("{} (name={})", self.peer.remote, name.escape_ascii()),
        }
    }

    /// The node's end of the connection.
    pub(crate) fn local_address(&self) -> String {
        self.peer.local.map_or_else(String::new, |address| address.to_string())
    }

    fn flags(&self) -> String {
        let session = &self.session;
        let flags = [
            ('O', session.is_monitor),
            ('P', !session.subscriptions.is_empty()),
            ('x', session.transaction.is_open()),
            ('b', self.is_blocked()),
            ('T', session.is_no_touch),
        ];
        let set: String = flags.into_iter().filter_map(|(flag, is_set)| is_set.then_some(flag)).collect();
        if set.is_empty() { "N".to_owned() } else { set }
    }
}
