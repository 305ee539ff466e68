//! The operations whose replies are *small*: the request alone bounds their size, whatever is
//! stored. They return a status, or a number for each argument at most.
//!
//! The Redis frontend starts these without first learning a connection's reply sizes. An operation
//! that does not count as small only makes the first pipeline of a connection slower.

use super::{Read, Step, Write};
use crate::peer::subscribers::ToSubscribers;
use crate::request::command::Command;

impl Command {
    /// Whether the request alone bounds the size of the reply.
    #[inline]
    pub fn has_small_reply(&self) -> bool {
        match self {
            Command::Read { read, .. } => read.has_small_reply(),
            Command::Write { write, .. } => write.has_small_reply(),
            Command::Across(across) => match &across.step {
                Step::Read(read) => read.has_small_reply(),
                Step::Write(write) => write.has_small_reply(),
                Step::Publish(_) | Step::RequestId(_) => true,
            },
            Command::Transaction { commands, .. } => commands.iter().all(Command::has_small_reply),
            other => matches!(
                other,
                Command::MSet { .. }
                    | Command::Del { .. }
                    | Command::Exists { .. }
                    | Command::ToSubscribers(ToSubscribers::Publish(_))
            ),
        }
    }
}

impl Write {
    /// Whether the request alone bounds the size of the reply.
    #[inline]
    pub fn has_small_reply(&self) -> bool {
        for_type!(Write, self, write => write.has_small_reply())
    }
}

impl Read {
    /// Whether the request alone bounds the size of the reply.
    #[inline]
    pub fn has_small_reply(&self) -> bool {
        for_type!(Read, self, read => read.has_small_reply())
    }
}

#[cfg(test)]
mod tests {
    use crate::commands::parse_request;
    use crate::request::command::Command;
    use bytes::Bytes;

    fn command(line: &str) -> Command {
        let argv: Vec<Bytes> = line.split(' ').map(|word| Bytes::from(word.to_owned())).collect();
        parse_request(&argv).expect(line).request.command
    }

    #[test]
    fn a_reply_that_can_contain_stored_values_is_not_small() {
        let small = "set k v,incr k,mset a 1 b 2,del a b,rename a b,hset h f v,rpush l a,xadd s * f v,ttl k";
        for line in small.split(',') {
            assert!(command(line).has_small_reply(), "{line}");
        }
        let large = "get k,set k v get,getset k v,getdel k,getex k ex 1,mget a b,lpop l,lmove a b left left,spop s,\
            zpopmin z,hgetdel h fields 1 f,xreadgroup group g c streams s >,sort k,eval x 0,keys *";
        for line in large.split(',') {
            assert!(!command(line).has_small_reply(), "{line}");
        }
        let with =
            |line| Command::Transaction { watches: vec![], commands: vec![command("incr k"), command(line)] };
        assert!(with("set k v").has_small_reply() && !with("get k").has_small_reply());
    }
}
