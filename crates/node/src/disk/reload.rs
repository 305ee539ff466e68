//! `DEBUG RELOAD`: passes the local replicas through the snapshot encoding.

use crate::Core;

impl Core {
    /// Reloads each local shard (`shard::reload`), in time proportional to its data. This
    /// is not an input, because it changes no replicated state and has no output.
    ///
    /// # Errors
    /// Names the first shard that its snapshot would not preserve. That shard is unchanged.
    pub fn reload_shards(&mut self) -> Result<(), String> {
        self.groups.values_mut().try_for_each(|group| {
            let Some(shard) = group.id().shard() else { return Ok(()) };
            group.machine.reload().map_err(|why| format!("cannot reload shard {shard}: {why}"))
        })
    }
}
