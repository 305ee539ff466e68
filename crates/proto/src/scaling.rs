//! The limits that Redis lacks, by name, and the small values that they have in tests.
//!
//! Real limits are too large for random commands to reach. A build with the feature `planted` can
//! scale all of them down for the whole process (`tests/differential/small_limits.py`). Each error
//! then has a coverage mark that names its limit. All nodes of a cluster must be scaled alike,
//! because replicas apply some of these limits.
//!
//! Invariant: a release binary has only the real limits, and no code that selects others.

use crate::values::reply::Reply;
use std::sync::atomic::{AtomicBool, Ordering};

macro_rules! limits {
    ($($name:ident = $small:literal: $text:literal,)*) => {
        /// A limit that a command, transaction or script can reach.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Limit {
            $(#[doc = $text] $name,)*
        }

        impl Limit {
            #[inline]
            fn small(self) -> usize {
                match self { $(Limit::$name => $small,)* }
            }
        }
    };
}

limits! {
    // arguments
    Key = 100: "The length of a key.",
    Keys = 40: "The keys of one command.",
    Element = 1_000: "The length of an element, member or field.",
    StreamEntry = 500: "The size of a stream entry.",
    ConsumerName = 100: "The length of the name of a consumer or its group.",
    Pattern = 50: "The length of a glob pattern.",
    DescribedCommands = 8: "The names in `COMMAND INFO` or `COMMAND DOCS`.",
    JsonPath = 100: "The length of a JSON path.",
    ParsedPaths = 2_000: "The memory of the JSON paths of a command or transaction.",
    RestoredValue = 2_000: "The unpacked value of `RESTORE`.",
    // replies
    CollectionReply = 1_000: "A reply from a collection.",
    HashReply = 1_000: "A reply from a hash.",
    StringReply = 2_000: "A string that a read returns.",
    OldString = 1_000: "A string that a write returns.",
    OldFields = 600: "The fields that a write returns.",
    Popped = 600: "The elements that a write returns.",
    StreamRead = 3_000: "`XREAD` or `XREADGROUP` without `COUNT`, in a transaction or script.",
    JsonReply = 500: "The text that a read of a document returns.",
    Dump = 5_000: "The value of `DUMP`.",
    // work and data
    Work = 600_000: "The estimated work of a command or transaction.",
    Combined = 40: "The elements that a command examines to combine collections.",
    Lcs = 10_000: "The table of `LCS`.",
    JsonScanned = 8_000: "The text that a command on documents scans.",
    JsonMatches = 50: "The matches of one segment of a JSON path.",
    Document = 1_500: "The size of an edited document.",
    DocumentDepth = 8: "The depth of an edited document.",
    // transactions
    TransactionCommands = 24: "The commands of a transaction.",
    TransactionBytes = 8_000: "Their size.",
    TransactionReply = 4_000: "Their replies.",
    OwnReplies = 3_000: "The replies of those that the frontend runs.",
    Subscriptions = 8: "The subscriptions of a client.",
    WeakTransaction = 1_500: "The writes and replies of a transaction at a weak level.",
    WeakRemoval = 500: "The members that a weak removal of a range names.",
    SplitWrites = 1_500: "What the cross-shard commands of a request write.",
    MovedValues = 1_000_000: "The large values that they move.",
    // scripts
    ScriptBudget = 1_000_000: "The work of a script.",
    ScriptMemory = 50_000: "The buffers of its library functions.",
    ScriptCommand = 2_500: "One of its commands.",
    ScriptEffects = 4_000: "Its writes and messages.",
    ScriptGrowth = 30_000: "The data that it adds.",
    ScriptKeys = 1_000: "The names of its keys.",
    ScriptReply = 4_000: "Its reply.",
    ScriptReplyDepth = 12: "The nesting of that reply.",
    ScriptLine = 500: "A status or big number in that reply.",
    ScriptPattern = 50: "The items of a Lua pattern.",
    ScriptValueDepth = 12: "The nesting of a value that `cmsgpack` or `cjson` converts.",
}

static IS_SCALED: AtomicBool = AtomicBool::new(false);

/// Scales all limits down. Call it before a node starts. Returns `false` in a build that cannot.
#[must_use]
pub fn scale_down() -> bool {
    IS_SCALED.store(true, Ordering::Relaxed);
    is_scaled()
}

#[inline(always)]
fn is_scaled() -> bool {
    cfg!(feature = "planted") && IS_SCALED.load(Ordering::Relaxed)
}

impl Limit {
    /// The value in force, given the real one.
    #[inline(always)]
    pub fn of(self, real: usize) -> usize {
        if is_scaled() { self.small() } else { real }
    }

    /// The text of an error, with the coverage mark if the limits are scaled down.
    #[cold]
    pub fn marked(self, text: impl Into<String>) -> String {
        let text = text.into();
        if is_scaled() { format!("{text} [limit {self:?}]") } else { text }
    }

    /// The reply to a command that exceeds it.
    #[cold]
    pub fn abort(self, text: impl Into<String>) -> Reply {
        Reply::Abort(self.marked(text))
    }
}
