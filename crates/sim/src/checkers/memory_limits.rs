//! Without faults, the data of every node stays within its own memory limit and the documented
//! margin, whichever shards it leads.
//!
//! Not here: nodes that were absent, which must accept all that the others have written meanwhile.

use crate::actors::archive::FILE_BYTES;
use crate::runner::verdict::Failure;
use crate::world::{World, id_of};

/// Each of the archive's four tasks can have a write in flight when a node becomes full.
const IN_FLIGHT_BYTES: u64 = 4 * FILE_BYTES as u64;

impl World {
    pub(crate) fn check_memory_limits(&self) -> Result<(), Failure> {
        if !self.params.has_unequal_limits || !self.params.faults.kinds.is_empty() {
            return Ok(());
        }
        for (node, machine) in self.machines.iter().enumerate() {
            let Some((cores, limit)) = machine.core().zip(self.params.memory_limit_of(node)) else {
                continue;
            };
            let shards = cores.views().filter_map(|(group, ..)| cores.of(group).shard_machine(group));
            let bytes: u64 = shards.map(|shard| shard.state().allocated_bytes()).sum();
            if bytes > limit + limit / 4 + IN_FLIGHT_BYTES {
                let explanation = format!("node {} has {bytes} bytes, and a limit of {limit}", id_of(node));
                return Err(Failure::safety("data stays within the memory limit", explanation));
            }
        }
        Ok(())
    }
}
