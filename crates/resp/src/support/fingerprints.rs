//! Computes the fingerprint of a write with a request ID.
//!
//! It is a hash of the parsed command, before the node seeds it or gives it absolute times. So the
//! attempts of a write agree, whichever node, protocol and options they use.
//!
//! Invariant: all releases that can share a cluster compute the same fingerprint.

use node::Core;
use postcard::ser_flavors::Flavor;
use proto::log::entry::Fingerprint;
use proto::peer::versions::Versions;
use proto::request::command::{Command, Request};
use proto::request::script::Script;
use proto::request::script_header::{CALL_OPTION, Header};
use proto::resp::Version;
use serde::Serialize;
use std::convert::Infallible;
use xxhash_rust::xxh3::Xxh3Default;

/// Gives the ID of a request, if it has one, the fingerprint of its command. A pop that would try
/// its slots in turn becomes one write first.
#[inline]
pub fn add_fingerprint(request: &mut Request, core: &Core) {
    let Some(id) = &mut request.client else { return };
    if let Command::Blocking(blocking) = &request.command
        && let Some(write) = blocking.as_single_write()
    {
        request.command = Command::Across(Box::new(write));
    }
    if core.routing().protocol() >= Versions::EXACT_REPLIES {
        id.fingerprint = Some(fingerprint_of(&request.command));
    }
}

#[inline(never)]
fn fingerprint_of(command: &Command) -> Fingerprint {
    let mut command = command.clone();
    command.reply_in(Version::Resp2);
    let mut hasher = Hasher(Xxh3Default::new());
    hasher.add_command(command);
    Fingerprint::from_bits(hasher.0.digest().max(1)).expect("it is not 0")
}

/// Hashes the encodings of values without copying them.
struct Hasher(Xxh3Default);

impl Hasher {
    fn add(&mut self, value: &impl Serialize) {
        postcard::serialize_with_flavor(value, self).expect("hashing cannot fail");
    }

    fn add_command(&mut self, command: Command) {
        match command {
            Command::Transaction { commands, .. } => {
                self.add(&("transaction", commands.len()));
                for command in commands {
                    self.add_command(command);
                }
            }
            Command::Script(script) => self.add_script(&script),
            other => self.add(&("command", other.into_step())),
        }
    }

    /// A function counts by its name, because its library may be replaced between two attempts.
    fn add_script(&mut self, script: &Script) {
        match Header::of(&script.source).as_ref().and_then(|header| header.option(CALL_OPTION)) {
            Some(name) => self.add(&("function", name)),
            None => self.add(&("script", &script.source)),
        }
        self.add(&(script.database, &script.keys, &script.arguments));
    }
}

impl Flavor for &mut Hasher {
    type Output = ();
    type PushError = Infallible;
    type FinalizeError = Infallible;

    fn try_push(&mut self, byte: u8) -> Result<(), Infallible> {
        self.try_extend(&[byte])
    }

    fn try_extend(&mut self, bytes: &[u8]) -> Result<(), Infallible> {
        self.0.update(bytes);
        Ok(())
    }

    fn finalize(self) -> Result<(), Infallible> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    fn parsed(line: &str) -> Command {
        let argv: Vec<Bytes> = line.split(' ').map(|word| word.to_owned().into()).collect();
        proto::commands::parse(&argv).expect(line)
    }

    /// Otherwise a retry at an upgraded node would be rejected.
    #[test]
    fn fingerprints_are_those_of_protocol_17() {
        let commands = vec![parsed("INCR k"), parsed("GET k")];
        let transaction = Command::Transaction { watches: Vec::new(), commands };
        let all = [parsed("SET k v EX 60"), parsed("SPOP k"), parsed("EVAL return 1 k a"), transaction];
        assert_eq!(
            all.map(|command| fingerprint_of(&command).bits()),
            [0x8e3b_cd94_1038_1bb4, 0x6b4a_2423_8b2e_d32a, 0x6c73_ca8b_f564_50aa, 0x5e6b_420f_ac99_842d]
        );
    }
}
