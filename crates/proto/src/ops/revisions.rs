//! The operations that need `Versions::REDIS_8`.

use super::{HashWrite, KeyWrite, StreamWrite, StringWrite, Write};

impl Write {
    /// Whether earlier protocol versions lack this write.
    pub(crate) fn needs_redis_8(&self) -> bool {
        matches!(
            self,
            Write::String(StringWrite::MSetEx { .. } | StringWrite::DelEx { .. })
                | Write::Hash(HashWrite::SetEx { .. } | HashWrite::GetEx { .. } | HashWrite::GetDel { .. })
                | Write::Key(KeyWrite::Move { .. })
                | Write::Stream(StreamWrite::DeleteEx { .. })
        )
    }
}
