//! Rewrites the cluster's times and durations in a reply to those of the client.
//!
//! A reply that does not have the expected shape is an error or a nil, and stays as it is.

use super::Conversion;
use super::commands::if_positive;
use proto::commands::number::parse_u64;
use proto::request::script_calls::ScriptCalls;
use proto::values::reply::Reply;
use storage::state::{decode_item, encode_item};

/// Where the reply of a command has times.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplyTimes {
    /// `DESCRIBE`.
    Summaries,
    /// The entries of a watch.
    Changes,
    /// The encoded items behind `DUMP`.
    Items,
    /// `XPENDING` with a range.
    Pending,
    /// `XINFO CONSUMERS`.
    Consumers,
    /// `XINFO STREAM FULL`.
    FullStream,
    /// `XREADGROUP` with `CLAIM`.
    Claimed,
    /// The commands of a transaction.
    Each(Vec<Option<ReplyTimes>>),
}

const EXPIRY_FIELD: &str = "expires_at_ms";

impl Conversion {
    /// Converts the reply of a command that [`Conversion::command`] has converted.
    pub fn reply(self, times: &ReplyTimes, reply: &mut Reply) {
        match times {
            ReplyTimes::Summaries => {
                for summary in elements(reply) {
                    self.time_as_text(field(summary, EXPIRY_FIELD));
                }
            }
            ReplyTimes::Changes => self.changes(reply),
            ReplyTimes::Items => {
                for parts in elements(reply) {
                    if let Some(Reply::Bulk(encoded)) = elements(parts).last_mut()
                        && let Ok(item) = decode_item(encoded)
                    {
                        *encoded = encode_item(b"", &item.with_times(|ms| self.lead.unix_ms(ms)));
                    }
                }
            }
            ReplyTimes::Pending => {
                for row in elements(reply) {
                    self.real_idle_time(elements(row).get_mut(2));
                }
            }
            ReplyTimes::Consumers => {
                for consumer in elements(reply) {
                    self.real_idle_time(field(consumer, "idle"));
                    self.real_idle_time(field(consumer, "inactive"));
                }
            }
            ReplyTimes::FullStream => {
                for group in field(reply, "groups").into_iter().flat_map(elements) {
                    self.whole_group(group);
                }
            }
            ReplyTimes::Claimed => {
                for entry in stream_entries(reply) {
                    self.real_idle_time(elements(entry).get_mut(2));
                }
            }
            ReplyTimes::Each(each) => {
                for (times, reply) in each.iter().zip(elements(ScriptCalls::inner(reply))) {
                    if let Some(times) = times {
                        self.reply(times, reply);
                    }
                }
            }
        }
    }

    fn changes(self, reply: &mut Reply) {
        for entry in stream_entries(reply) {
            let Some(fields) = elements(entry).get_mut(1) else { continue };
            for [name, value] in elements(fields).as_chunks_mut().0 {
                if is_name(name, EXPIRY_FIELD) {
                    self.time_as_text(Some(value));
                }
            }
        }
    }

    fn whole_group(self, group: &mut Reply) {
        for row in field(group, "pending").into_iter().flat_map(elements) {
            self.time(elements(row).get_mut(2));
        }
        for consumer in field(group, "consumers").into_iter().flat_map(elements) {
            self.time(field(consumer, "seen-time"));
            self.time(field(consumer, "active-time"));
            for row in field(consumer, "pending").into_iter().flat_map(elements) {
                self.time(elements(row).get_mut(1));
            }
        }
    }

    fn time(self, reply: Option<&mut Reply>) {
        if let Some(Reply::Int(at_ms)) = reply {
            if_positive(at_ms, |ms| self.lead.unix_ms(ms));
        }
    }

    fn time_as_text(self, reply: Option<&mut Reply>) {
        if let Some(Reply::Bulk(text)) = reply
            && let Some(at_ms) = parse_u64(text)
        {
            *text = self.lead.unix_ms(at_ms).to_string().into();
        }
    }

    fn real_idle_time(self, reply: Option<&mut Reply>) {
        if let Some(Reply::Int(idle_ms)) = reply {
            if_positive(idle_ms, |ms| self.lead.real_span_ms(self.start_of(ms), ms));
        }
    }
}

fn elements(reply: &mut Reply) -> &mut [Reply] {
    if let Reply::Array(elements) = reply { elements } else { &mut [] }
}

fn is_name(reply: &Reply, name: &str) -> bool {
    matches!(reply, Reply::Bulk(text) if text == name)
}

fn field<'a>(map: &'a mut Reply, name: &str) -> Option<&'a mut Reply> {
    let Reply::Map(fields) = map else { return None };
    fields.iter_mut().find(|(own, _)| is_name(own, name)).map(|(_, value)| value)
}

/// The entries in the reply of `XREAD`, `XREADGROUP` or `XRANGE`.
fn stream_entries(reply: &mut Reply) -> Vec<&mut Reply> {
    match reply {
        Reply::ByKey(streams) => streams.iter_mut().flat_map(|(_, entries)| elements(entries)).collect(),
        entries => elements(entries).iter_mut().collect(),
    }
}
