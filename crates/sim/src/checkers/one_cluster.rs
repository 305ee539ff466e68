//! Checks that all initial members bootstrap the same cluster.

use crate::runner::verdict::Failure;
use metadata::bootstrap::BootstrapSet;

/// The first bootstrap set that was confirmed.
#[derive(Default)]
pub(super) struct OneCluster {
    first: Option<BootstrapSet>,
}

impl OneCluster {
    pub(super) fn bootstrapped(&mut self, set: &BootstrapSet) -> Result<(), Failure> {
        let first = self.first.get_or_insert_with(|| set.clone());
        if first == set {
            return Ok(());
        }
        let explanation = format!("{first:?} and {set:?}");
        Err(Failure::safety("initial members bootstrap one cluster", explanation))
    }
}
