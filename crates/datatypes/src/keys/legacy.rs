//! OBJECT ENCODING before protocol 13, which had the names of Redis 7.0.

use super::encoding;
use storage::state::{ItemRef, Value};

/// Redis 7.0 has no listpack for lists and sets, and no expiry of fields.
pub(super) fn encoding_name(item: ItemRef<'_>) -> &'static str {
    match (&*item.value.open(), encoding::name(item)) {
        (Value::List(_), _) => "quicklist",
        (Value::Set(_), "listpack") => "hashtable",
        (_, "listpackex") => "listpack",
        (_, name) => name,
    }
}
