//! The operations whose replies are *small*: the request alone bounds their size, whatever is
//! stored. They return a status, or a number for each argument at most.
//!
//! The Redis frontend starts these without first learning a connection's reply sizes. An operation
//! that is missing here only makes the first pipeline of a connection slower.

use super::{
    BitmapRead, HashRead, HashWrite, KeyRead, ListRead, ListWrite, Read, SetRead, SetWrite, SortedSetRead,
    SortedSetWrite, Step, StreamRead, StreamWrite, StringRead, StringWrite, Write,
};
use crate::command::Command;
use crate::subscribers::ToSubscribers;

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
                Step::Publish(_) => true,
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
    #[inline]
    fn has_small_reply(&self) -> bool {
        match self {
            Write::String(write) => match write {
                StringWrite::Set { get, .. } => !get,
                StringWrite::GetEx { .. } | StringWrite::GetDel { .. } => false,
                StringWrite::Put { .. }
                | StringWrite::Append { .. }
                | StringWrite::SetRange { .. }
                | StringWrite::IncrBy { .. }
                | StringWrite::IncrByFloat { .. }
                | StringWrite::MSet { .. }
                | StringWrite::MSetNx { .. }
                | StringWrite::MSetEx { .. }
                | StringWrite::DelIfEq { .. }
                | StringWrite::DelEx { .. } => true,
            },
            Write::Key(_) | Write::Bitmap(_) | Write::Selection(_) => true,
            Write::Set(write) => matches!(
                write,
                SetWrite::Add { .. }
                    | SetWrite::Remove { .. }
                    | SetWrite::Move { .. }
                    | SetWrite::Store { .. }
            ),
            Write::Hash(write) => matches!(
                write,
                HashWrite::Set { .. }
                    | HashWrite::SetNx { .. }
                    | HashWrite::SetEx { .. }
                    | HashWrite::Delete { .. }
                    | HashWrite::IncrBy { .. }
                    | HashWrite::IncrByFloat { .. }
                    | HashWrite::Expire { .. }
                    | HashWrite::Persist { .. }
            ),
            Write::List(write) => matches!(
                write,
                ListWrite::Push { .. }
                    | ListWrite::Set { .. }
                    | ListWrite::Remove { .. }
                    | ListWrite::Trim { .. }
                    | ListWrite::Insert { .. }
            ),
            Write::SortedSet(write) => matches!(
                write,
                SortedSetWrite::Add { .. }
                    | SortedSetWrite::Remove { .. }
                    | SortedSetWrite::RemoveRange { .. }
                    | SortedSetWrite::StoreRange { .. }
                    | SortedSetWrite::Store { .. }
            ),
            Write::Stream(write) => matches!(
                write,
                StreamWrite::Add { .. }
                    | StreamWrite::Delete { .. }
                    | StreamWrite::DeleteEx { .. }
                    | StreamWrite::Trim { .. }
                    | StreamWrite::Acknowledge { .. }
            ),
        }
    }
}

impl Read {
    #[inline]
    fn has_small_reply(&self) -> bool {
        matches!(
            self,
            Read::String(StringRead::StrLen { .. })
                | Read::Key(KeyRead::Exists { .. } | KeyRead::Type { .. } | KeyRead::Ttl { .. })
                | Read::Set(SetRead::IsMember { .. } | SetRead::AreMembers { .. } | SetRead::Card { .. })
                | Read::Hash(HashRead::Len { .. } | HashRead::Exists { .. } | HashRead::Ttl { .. })
                | Read::List(ListRead::Len { .. })
                | Read::SortedSet(
                    SortedSetRead::Score { .. }
                        | SortedSetRead::Scores { .. }
                        | SortedSetRead::Card { .. }
                        | SortedSetRead::Count { .. }
                        | SortedSetRead::Rank { .. }
                )
                | Read::Stream(StreamRead::Len { .. })
                | Read::Bitmap(
                    BitmapRead::Get { .. } | BitmapRead::Count { .. } | BitmapRead::HyperLogLogCount { .. }
                )
        )
    }
}

#[cfg(test)]
mod tests {
    use crate::command::Command;
    use crate::commands::parse_request;
    use bytes::Bytes;

    fn command(line: &str) -> Command {
        let argv: Vec<Bytes> = line.split(' ').map(|word| Bytes::from(word.to_owned())).collect();
        parse_request(&argv).expect(line).request.command
    }

    #[test]
    fn a_reply_that_can_contain_stored_values_is_not_small() {
        let small = "set k v,incr k,mset a 1 b 2,del a b,rename a b,hset h f v,rpush l a,xadd s * f v,ttl k";
        small.split(',').for_each(|line| assert!(command(line).has_small_reply(), "{line}"));
        let large = "get k,set k v get,getset k v,getdel k,getex k ex 1,mget a b,lpop l,lmove a b left left,spop s,\
            zpopmin z,hgetdel h fields 1 f,xreadgroup group g c streams s >,sort k,eval x 0,keys *";
        large.split(',').for_each(|line| assert!(!command(line).has_small_reply(), "{line}"));
        let with =
            |line| Command::Transaction { watches: vec![], commands: vec![command("incr k"), command(line)] };
        assert!(with("set k v").has_small_reply() && !with("get k").has_small_reply());
    }
}
