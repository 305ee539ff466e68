//! Writes an RDB file as a stream, so that values of any size need no buffer.

use crate::output::{LIBRARY, Output, ValueType};
use crate::{BackLength, Dialect, crc};
use std::io::{self, Write};
use std::str::FromStr;

const EXPIRY_MS: u8 = 0xfc;
const DATABASE: u8 = 0xfe;
const END: u8 = 0xff;

/// The version of a file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FileVersion {
    /// For Redis 7.0 and later, and every Valkey. It has no field expiries.
    #[default]
    Common,
    /// For Redis 7.4 and later.
    Redis74,
    /// For Valkey 9 and later.
    Valkey9,
}

impl FileVersion {
    /// How it encodes field expiries, if it can.
    pub fn field_expiries(self) -> Option<Dialect> {
        match self {
            FileVersion::Common => None,
            FileVersion::Redis74 => Some(Dialect::Redis),
            FileVersion::Valkey9 => Some(Dialect::Valkey),
        }
    }
}

/// What is known about the server that loads a file. The default stands for any server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Server {
    /// The newest version that it reads.
    pub version: FileVersion,
    /// The form that it reads; `None` if that is unknown.
    pub back_length: Option<BackLength>,
}

/// Parses a name such as `redis-7.4` or `valkey-9`.
impl FromStr for Server {
    type Err = &'static str;

    fn from_str(server: &str) -> Result<Server, &'static str> {
        let (name, release) = server.split_once('-').unwrap_or_default();
        let numbers: Vec<u32> =
            release.split('.').map(str::parse).collect::<Result<_, _>>().unwrap_or_default();
        let version = match (name, &numbers[..]) {
            ("redis", [(8..), ..] | [7, (4..), ..]) => FileVersion::Redis74,
            ("valkey", [(9..), ..]) => FileVersion::Valkey9,
            ("redis" | "valkey", [(7..), ..]) => FileVersion::Common,
            _ => {
                return Err(
                    "expected a server and its version from 7 on, such as redis-7.4, redis-8.12 or valkey-9.2",
                );
            }
        };
        let back_length = match (name, &numbers[..]) {
            // The form changed within these series.
            ("redis", [8] | [8, 8 | 10]) | ("valkey", [8 | 9] | [8, 0]) => None,
            // The later releases of Valkey 9.1 write the long form again, but read both.
            ("redis", [8, 8, ..=4, ..] | [8, 10, ..=3, ..]) | ("valkey", [8, 0, 8, ..] | [9, 1, ..]) => {
                Some(BackLength::Short)
            }
            _ => Some(BackLength::Long),
        };
        Ok(Server { version, back_length })
    }
}

/// A file that is being written. After an error it writes nothing more, so the file lacks its end.
#[derive(Debug)]
pub struct FileWriter<W> {
    to: W,
    checksum: u64,
    database: Option<u8>,
    error: Option<io::Error>,
}

impl<W: Write> FileWriter<W> {
    /// Begins a file.
    pub fn new(to: W, version: FileVersion) -> FileWriter<W> {
        let mut file = FileWriter { to, checksum: 0, database: None, error: None };
        file.raw(match version {
            FileVersion::Common => b"REDIS0010",
            FileVersion::Redis74 => b"REDIS0012",
            FileVersion::Valkey9 => b"VALKEY080",
        });
        file
    }

    /// Adds a function library.
    pub fn library(&mut self, source: &[u8]) {
        self.raw(&[LIBRARY]);
        self.text(source);
    }

    /// Begins a key. Its value must follow.
    pub fn key(&mut self, database: u8, key: &[u8], expires_at_ms: Option<u64>, kind: ValueType) {
        if self.database.replace(database) != Some(database) {
            self.raw(&[DATABASE]);
            self.number(database.into());
        }
        if let Some(at_ms) = expires_at_ms {
            self.raw(&[EXPIRY_MS]);
            self.raw(&i64::try_from(at_ms).unwrap_or(i64::MAX).to_le_bytes());
        }
        self.raw(&[kind as u8]);
        self.text(key);
    }

    /// The first error so far.
    pub fn error(&self) -> Option<&io::Error> {
        self.error.as_ref()
    }

    /// Ends the file with its checksum.
    ///
    /// # Errors
    /// The first error of any write.
    pub fn end(mut self) -> io::Result<()> {
        self.raw(&[END]);
        self.raw(&self.checksum.to_le_bytes());
        self.error.map_or_else(|| self.to.flush(), Err)
    }
}

impl<W: Write> Output for FileWriter<W> {
    fn raw(&mut self, bytes: &[u8]) {
        if self.error.is_none() {
            self.checksum = crc(self.checksum, bytes);
            self.error = self.to.write_all(bytes).err();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_has_a_back_length_only_if_all_its_releases_agree() {
        for (names, expected) in [
            ("redis-7 redis-7.4 redis-8.0 redis-8.6.2 valkey-8.1 valkey-9.0.3", Some(BackLength::Long)),
            ("redis-8.8.0 redis-8.8.4 redis-8.10.3 valkey-8.0.8 valkey-9.1", Some(BackLength::Short)),
            ("redis-8.8.5 redis-8.10.4 redis-8.12 redis-9", Some(BackLength::Long)),
            ("valkey-8.0.9 valkey-9.2 valkey-10", Some(BackLength::Long)),
            ("redis-8 redis-8.8 redis-8.10 valkey-8 valkey-8.0 valkey-9", None),
        ] {
            for name in names.split(' ') {
                assert_eq!(name.parse::<Server>().unwrap().back_length, expected, "{name}");
            }
        }
    }
}
