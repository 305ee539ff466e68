//! The forms of a tentative write in protocol 15 and earlier.
//!
//! Logs and journals may have them for ever. Each is decoded into today's [`Operation`], with
//! neutral values for what it lacks, and is encoded again as it arrived.

use super::{Dot, Dots, Heard, Operation};
use crate::hlc::Timestamp;
use crate::log::entry::ClientRequestId;
use crate::log::lifetime::{Details, Renewal};
use crate::ops::Write;
use crate::peer::versions::Rules;
use serde::{Deserialize, Serialize};

/// The encoding of an [`Operation`] of any form.
#[derive(Deserialize)]
pub(crate) struct StoredOperation {
    pub(crate) dot: Dot,
    pub(crate) predecessor: u64,
    pub(crate) time: Timestamp,
    pub(crate) seen: Timestamp,
    pub(crate) held: Dots,
    pub(crate) dep_hlc: Timestamp,
    pub(crate) dots: Dots,
    pub(crate) additions: Additions<ClientRequestId, Details>,
    pub(crate) write: Write,
}

/// The fields in which the forms differ. The first two variants are encoded like the optional
/// request ID that protocol 13 had in their place.
#[derive(Serialize, Deserialize)]
pub(crate) enum Additions<Id, D> {
    Original,
    OriginalWithId(Id),
    Quotas(Option<Id>, D),
    MixedLevels(Option<Id>, D, Heard),
    Current(Option<Id>, D, Heard, Renewal),
}

impl From<StoredOperation> for Operation {
    #[inline]
    fn from(stored: StoredOperation) -> Operation {
        let StoredOperation { dot, predecessor, time, seen, held, dep_hlc, dots, additions, write } = stored;
        let new = Operation { seen, held, dep_hlc, dots, ..Operation::new(dot, predecessor, time, write) };
        match additions {
            Additions::Original => new.into_legacy(Rules::Original),
            Additions::OriginalWithId(id) => {
                Operation { client: Some(id), ..new }.into_legacy(Rules::Original)
            }
            Additions::Quotas(client, details) => {
                Operation { client, details, ..new }.into_legacy(Rules::Quotas)
            }
            Additions::MixedLevels(client, details, heard) => {
                Operation { client, details, heard, ..new }.into_legacy(Rules::MixedLevels)
            }
            Additions::Current(client, details, heard, renewal) => {
                Operation { client, details, heard, renewal, ..new }
            }
        }
    }
}

impl Operation {
    /// The fields that its form has.
    pub(crate) fn additions(&self) -> Additions<&ClientRequestId, &Details> {
        let client = self.client.as_ref();
        match self.rules {
            Rules::Original => client.map_or(Additions::Original, Additions::OriginalWithId),
            Rules::Quotas => Additions::Quotas(client, &self.details),
            Rules::MixedLevels => Additions::MixedLevels(client, &self.details, self.heard),
            Rules::Parts | Rules::ExactReplies => {
                Additions::Current(client, &self.details, self.heard, self.renewal)
            }
        }
    }

    /// The write in the form of earlier rules. What that form lacks follows from its commands.
    #[cold]
    pub fn into_legacy(mut self, rules: Rules) -> Operation {
        debug_assert!(rules < Operation::RULES);
        self.rules = rules;
        if self.has_legacy_lifetime() {
            self.details = Details { removes: !self.write.is_effect(), ..Details::default() };
        }
        if self.has_legacy_order() {
            self.heard = Heard::default();
        }
        let sets_expiry = self.writes().any(Write::changes_only_expiry);
        self.renewal = if sets_expiry { Renewal::Unconditional } else { Renewal::None };
        self
    }

    /// Up to protocol 15, an origin logged the effect that it saw instead of the commands, and a
    /// write competed as a whole and not part by part.
    #[inline]
    pub fn is_legacy(&self) -> bool {
        self.rules < Rules::Parts
    }

    /// Up to protocol 14, a write followed only the state that it had seen: neither the commits of
    /// which its node had heard, nor the first attempt of a retry.
    #[inline]
    pub fn has_legacy_order(&self) -> bool {
        self.rules < Rules::MixedLevels
    }

    /// Up to protocol 13, a write had no lifetime, and did not tell which value it had found. It
    /// applies to whatever its key holds, no renewal moves it, and its key keeps its dot.
    #[inline]
    pub fn has_legacy_lifetime(&self) -> bool {
        self.rules < Rules::Quotas
    }
}
