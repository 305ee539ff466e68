//! The encoding of a request ID: its name and number, or its name, [`EXTENDED`], its number and its
//! fingerprint. An ID without a fingerprint thus keeps the form of protocol 16.

use super::{Reader, Wire, put_slice};
use crate::log::entry::{ClientRequestId, Fingerprint};
use bytes::Bytes;
use serde::de::{Error, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt;

/// No client can send this as a number.
pub(super) const EXTENDED: u64 = 0;

impl ClientRequestId {
    /// What follows `EXTENDED` and the number, if the ID has that form.
    fn extension(&self) -> Option<u64> {
        if self.fingerprint.is_none() && self.number != EXTENDED {
            return None;
        }
        Some(self.fingerprint.map_or(0, Fingerprint::bits))
    }
}

impl Wire for ClientRequestId {
    fn put(&self, out: &mut Vec<u8>) {
        put_slice(&self.client, out);
        match self.extension() {
            None => self.number.put(out),
            Some(bits) => {
                EXTENDED.put(out);
                self.number.put(out);
                bits.put(out);
            }
        }
    }

    fn take(input: &mut Reader<'_>) -> Option<ClientRequestId> {
        let mut id = ClientRequestId::new(input.slice()?, input.take()?);
        if id.number == EXTENDED {
            id.number = input.take()?;
            id.fingerprint = Fingerprint::from_bits(input.take()?);
        }
        Some(id)
    }
}

impl Serialize for ClientRequestId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.extension() {
            None => (&*self.client, self.number).serialize(serializer),
            Some(bits) => (&*self.client, EXTENDED, self.number, bits).serialize(serializer),
        }
    }
}

impl<'de> Deserialize<'de> for ClientRequestId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<ClientRequestId, D::Error> {
        deserializer.deserialize_tuple(4, IdVisitor)
    }
}

struct IdVisitor;

impl<'de> Visitor<'de> for IdVisitor {
    type Value = ClientRequestId;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a request ID")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut fields: A) -> Result<ClientRequestId, A::Error> {
        let truncated = || A::Error::custom("a request ID is truncated");
        let client: Bytes = fields.next_element()?.ok_or_else(truncated)?;
        let mut id = ClientRequestId::new(client, fields.next_element()?.ok_or_else(truncated)?);
        if id.number == EXTENDED {
            id.number = fields.next_element()?.ok_or_else(truncated)?;
            id.fingerprint = Fingerprint::from_bits(fields.next_element()?.ok_or_else(truncated)?);
        }
        Ok(id)
    }
}
