//! REPLCONF and SYNC, as far as `redis-cli --rdb` needs them.
//!
//! The host writes the file in the background. Meanwhile the client gets a newline each second,
//! as from Redis. The file follows at the client's pace, and then the connection ends.

use crate::Host;
use crate::admission::queues::Queues;
use crate::connection::Connection;
use crate::connection::dispatch::Dispatch;
use crate::connection::table::Connections;
use crate::security::Security;
use crate::security::users::log::Context;
use crate::{RdbContent, RdbFile, access};
use bytes::Bytes;
use node::Core;
use proto::commands::resolve;
use proto::ids::ConnectionId;
use proto::time::{Mono, Now};
use proto::values::reply::Reply;
use std::collections::BTreeMap;
use std::io::{self, Read};

/// The bytes that one connection gets before the others have their turn.
const CHUNK_BYTES: u64 = 256 * 1024;
const NO_STREAM: &str =
    "ERR not supported yet: a replication stream; use `redis-cli --rdb` or `quartet export --rdb`";

/// What a client has set with REPLCONF.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SyncOptions {
    is_file_only: bool,
    omits_keys: bool,
    omits_libraries: bool,
}

impl SyncOptions {
    /// REPLCONF.
    pub(crate) fn set(&mut self, pairs: &[Bytes]) -> Reply {
        let (pairs, []) = pairs.as_chunks::<2>() else { return Reply::error("ERR syntax error") };
        for [name, value] in pairs {
            match (&name.to_ascii_lowercase()[..], &value.to_ascii_lowercase()[..]) {
                (b"capa" | b"rdb-no-compress" | b"rdb-no-checksum" | b"version", _) => {}
                (b"rdb-only", b"0" | b"1") => self.is_file_only = value == "1",
                (b"rdb-filter-only", b"" | b"functions") => {
                    self.omits_keys = true;
                    self.omits_libraries = value.is_empty();
                }
                _ => return Reply::error(NO_STREAM),
            }
        }
        Reply::OK
    }
}

/// The file of one connection.
#[derive(Debug)]
struct RdbTransfer {
    file: Box<dyn RdbFile>,
    is_written: bool,
}

impl RdbTransfer {
    /// What the client gets until the file begins: a newline, and at last its length.
    fn preamble(&mut self) -> io::Result<Bytes> {
        let Some(length) = self.file.poll_length()? else { return Ok(Bytes::from_static(b"\n")) };
        self.is_written = true;
        Ok(format!("${length}\r\n").into())
    }
}

/// The clients of SYNC.
#[derive(Debug, Default)]
pub(crate) struct RdbTransfers(BTreeMap<ConnectionId, RdbTransfer>);

impl RdbTransfers {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn remove(&mut self, id: ConnectionId) {
        self.0.remove(&id);
    }

    /// SYNC.
    pub(crate) fn begin(
        &mut self,
        connection: &mut Connection,
        security: &Security,
        host: &dyn Host,
        core: &Core,
        now: Now,
    ) -> Dispatch {
        let options = connection.session().sync;
        let backup = ["QUARTET", "BACKUP", "KEEP"].map(Bytes::from);
        let row = resolve(&backup).expect("the table has it");
        let database = connection.session().database;
        let started = if !options.is_file_only {
            Err(Reply::error(NO_STREAM))
        } else if !connection.pipeline().is_empty()
            || !connection.session().subscriptions.is_empty()
            || connection.session().is_monitor
        {
            Err(Reply::error("ERR SYNC and PSYNC are invalid with pending output"))
        } else {
            let has_keys = !options.omits_keys;
            let has_libraries = !options.omits_libraries;
            let members = core.metadata().members.keys().copied().collect();
            access::check(security, connection, row, &backup, database, Context::TopLevel, now)
                .and_then(|()| host.start_rdb_file(RdbContent { members, has_keys, has_libraries }))
        };
        started.map_or_else(Dispatch::Reply, |file| {
            self.0.insert(connection.id(), RdbTransfer { file, is_written: false });
            connection.await_file();
            Dispatch::NoReply
        })
    }

    /// Tells the clients whose files have not begun about their progress.
    pub(crate) fn announce(&mut self, connections: &mut Connections, queues: &mut Queues, now: Mono) {
        for (id, transfer) in self.0.iter_mut().filter(|(_, transfer)| !transfer.is_written) {
            let Some(connection) = connections.get_mut(*id).filter(|it| !it.is_closing()) else {
                continue;
            };
            match transfer.preamble() {
                Ok(bytes) => connection.send_file_part(bytes, now),
                Err(error) => {
                    connection.reply(Reply::error(format!("ERR cannot create the RDB file: {error}")), now);
                    connection.close();
                }
            }
            queues.flush_later(connection);
        }
    }

    /// Gives a connection the next part of its file, if it has one and has written the last.
    pub(crate) fn send_next_part(&mut self, connection: &mut Connection, queues: &mut Queues, now: Mono) {
        let transfer = self.0.get_mut(&connection.id()).filter(|transfer| transfer.is_written);
        let Some(RdbTransfer { file, .. }) = transfer else { return };
        if connection.has_output() || connection.is_closing() {
            return;
        }
        let mut chunk = Vec::with_capacity(CHUNK_BYTES as usize);
        match file.take(CHUNK_BYTES).read_to_end(&mut chunk) {
            Ok(1..) => connection.send_file_part(chunk.into(), now),
            // After an error, the client has less than the announced length.
            Ok(0) | Err(_) => return connection.close(),
        }
        queues.flush_later(connection);
    }
}
