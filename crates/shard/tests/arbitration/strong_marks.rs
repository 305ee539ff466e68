//! The records of strong writes of elements, as replicated state.

use super::{Shard, field, operation, text};
use proto::hlc::Timestamp;
use proto::log::entry::LogEntry;
use proto::peer::quota::Quota;
use proto::peer::versions::Versions;

#[test]
fn the_marks_of_strong_writes_begin_with_the_rules_and_travel_in_snapshots() {
    let mut shard = Shard::new();
    let proposed = Timestamp::ZERO;
    shard.enter(&LogEntry::Quota { proposed, quota: Quota::of_budget(1 << 20), seed: 7 });
    shard.strong("HSET earlier 0 strong");
    shard.enter(&LogEntry::Rules { proposed, version: Versions::MIXED_LEVELS });
    for field in 0..100 {
        shard.strong(&format!("HSET queued {field} strong"));
        shard.strong(&format!("HSET indexed {field} strong"));
    }
    shard.commit(&operation(1, 1, 1, "HSET indexed other weak"));
    let mut restored = shard.restored();
    assert_eq!(restored.shard().arbitration(), shard.shard().arbitration());
    for (node, name) in (2..).zip(["earlier", "queued", "indexed"]) {
        restored.commit(&operation(node, 1, 2, &format!("HSET {name} 0 weak 99 weak own weak")));
        let won =
            ["0", "99", "own"].map(|it| text(restored.answer(&field(name, it)).reply) == Some("weak".into()));
        assert_eq!(won, [false, false, name != "earlier"], "{name}");
    }
}
