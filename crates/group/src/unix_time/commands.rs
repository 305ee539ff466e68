//! Rewrites the Unix times and durations in a command to those of the cluster.

use super::{Conversion, ReplyTimes};
use proto::ops::{
    Content, Delivered, Flag, HashRead, HashWrite, ItemPart, KeyRead, KeyWrite, NewId, Read, SetExpiry, Step,
    StreamRead, StreamWrite, StringWrite, Write,
};
use proto::request::command::Command;
use storage::state::{decode_logged_item, encode_item, for_log};

impl Conversion {
    /// Converts a client's command. Its scripts convert their own calls.
    pub fn command(self, command: &mut Command) -> Option<ReplyTimes> {
        match command {
            Command::Read { read, .. } => self.read(read),
            Command::Write { write, .. } => self.write(write),
            Command::Across(across) => self.step(&mut across.step),
            Command::Blocking(blocking) => {
                let mut times = None;
                for (_, step) in &mut blocking.tries {
                    times = self.step(step);
                }
                times
            }
            Command::Transaction { commands, .. } => {
                let each: Vec<_> = commands.iter_mut().map(|command| self.command(command)).collect();
                each.iter().any(Option::is_some).then_some(ReplyTimes::Each(each))
            }
            Command::Items { part: ItemPart::Summary, .. } => Some(ReplyTimes::Summaries),
            Command::Changes(_) => Some(ReplyTimes::Changes),
            _ => None,
        }
    }

    fn step(self, step: &mut Step) -> Option<ReplyTimes> {
        match step {
            Step::Read(read) => self.read(read),
            Step::Write(write) => self.write(write),
            Step::Publish(_) | Step::RequestId(_) => None,
        }
    }

    fn read(self, read: &mut Read) -> Option<ReplyTimes> {
        match read {
            Read::Key(KeyRead::Ttl { unit, .. }) | Read::Hash(HashRead::Ttl { unit, .. }) => {
                *unit = unit.during(self.lead);
                None
            }
            Read::Key(KeyRead::Items { part: ItemPart::Summary, .. }) => Some(ReplyTimes::Summaries),
            Read::Key(KeyRead::Items { part: ItemPart::Whole, .. }) => Some(ReplyTimes::Items),
            Read::Stream(StreamRead::Pending { min_idle_ms, .. }) => {
                self.idle_time(min_idle_ms);
                Some(ReplyTimes::Pending)
            }
            Read::Stream(StreamRead::Consumers { .. }) => Some(ReplyTimes::Consumers),
            Read::Stream(StreamRead::LegacyFullInfo { .. } | StreamRead::FullInfo { .. }) => {
                Some(ReplyTimes::FullStream)
            }
            _ => None,
        }
    }

    fn write(self, write: &mut Write) -> Option<ReplyTimes> {
        match write {
            Write::String(
                StringWrite::Set { expiry, .. }
                | StringWrite::Put { expiry, .. }
                | StringWrite::GetEx { expiry, .. }
                | StringWrite::MSetEx { expiry, .. },
            ) => self.expiry(expiry),
            Write::Key(write) => self.key_write(write),
            Write::Hash(write) => self.hash_write(write),
            Write::Stream(write) => return self.stream_write(write),
            _ => {}
        }
        None
    }

    fn key_write(self, write: &mut KeyWrite) {
        match write {
            KeyWrite::ExpireAfter { after_ms, .. } => {
                if_positive(after_ms, |ms| self.lead.cluster_span_ms(self.now_ms, ms))
            }
            KeyWrite::ExpireAt { at_ms, .. } => if_positive(at_ms, |ms| self.lead.cluster_ms(ms)),
            KeyWrite::Restore { item, .. } => {
                let Ok(decoded) = decode_logged_item(item) else { return };
                let converted = decoded.with_times(|ms| self.lead.cluster_ms(ms));
                if let Some(logged) = for_log(encode_item(b"", &converted)) {
                    *item = logged;
                }
            }
            KeyWrite::Create(creation) => {
                self.expiry(&mut creation.expiry);
                if let Content::Hash(writes) = &mut creation.content {
                    for write in writes {
                        self.hash_write(write);
                    }
                }
            }
            _ => {}
        }
    }

    fn hash_write(self, write: &mut HashWrite) {
        match write {
            HashWrite::Expire { ms, is_relative: true, .. } => {
                *ms = self.lead.cluster_span_ms(self.now_ms, *ms)
            }
            HashWrite::Expire { ms, .. } => *ms = self.lead.cluster_ms(*ms),
            HashWrite::SetEx { expiry, .. }
            | HashWrite::SetExIf { expiry, .. }
            | HashWrite::GetEx { expiry, .. } => self.expiry(expiry),
            _ => {}
        }
    }

    fn stream_write(self, write: &mut StreamWrite) -> Option<ReplyTimes> {
        match write {
            StreamWrite::Add { id: id @ NewId::Next, .. } => {
                *id = NewId::NextAt(self.lead.unix_ms(self.now_ms));
            }
            StreamWrite::ReadGroup { no_ack: Flag::Extended(_, claim), .. } => {
                self.idle_time(&mut claim.min_idle_ms);
                return Some(ReplyTimes::Claimed);
            }
            StreamWrite::AutoClaim { min_idle_ms, .. } => self.idle_time(min_idle_ms),
            StreamWrite::Claim { min_idle_ms, options, .. } => {
                self.idle_time(min_idle_ms);
                match &mut options.delivered {
                    Delivered::Now => {}
                    Delivered::MsAgo(ago_ms) => if_positive(ago_ms, |ms| self.cluster_idle_ms(ms)),
                    Delivered::AtMs(at_ms) => if_positive(at_ms, |ms| self.lead.cluster_ms(ms)),
                }
            }
            _ => {}
        }
        None
    }

    fn expiry(self, expiry: &mut SetExpiry) {
        match expiry {
            SetExpiry::Never | SetExpiry::Keep => {}
            SetExpiry::AfterMs(ms) => *ms = self.lead.cluster_span_ms(self.now_ms, *ms),
            SetExpiry::AtMs(ms) => *ms = self.lead.cluster_ms(*ms),
        }
    }

    fn idle_time(self, idle_ms: &mut u64) {
        *idle_ms = self.cluster_idle_ms(*idle_ms);
    }

    fn cluster_idle_ms(self, idle_ms: u64) -> u64 {
        self.lead.cluster_span_ms(self.start_of(idle_ms), idle_ms)
    }
}

/// Other numbers mean the past, or that there is no time.
pub(super) fn if_positive(number: &mut i64, convert: impl FnOnce(u64) -> u64) {
    if *number > 0 {
        *number = i64::try_from(convert(number.unsigned_abs())).unwrap_or(i64::MAX);
    }
}
