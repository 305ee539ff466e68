//! The kinds of port on which a node serves Redis clients.

use proto::commands::consistency::Consistency;

/// How the connections of a port differ from those of the main port.
#[derive(Clone, Copy, Debug, Default)]
pub struct Port {
    /// The settings that its connections start with, and that RESET restores.
    pub consistency: Consistency,
    /// What the node presents itself as.
    pub mode: Mode,
}

/// What the node presents itself as. The numbers are those of the ports.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mode {
    /// A node of Redis Cluster.
    #[default]
    Cluster,
    /// A single server.
    Standalone(u16),
    /// A sentinel.
    Sentinel(u16),
}

impl Port {
    /// The mode that INFO and HELLO report.
    pub(crate) fn mode_name(&self) -> &'static str {
        match self.mode {
            Mode::Cluster => "cluster",
            Mode::Standalone(_) => "standalone",
            Mode::Sentinel(_) => "sentinel",
        }
    }

    /// The number that it reports in place of the main port's.
    pub(crate) fn own_number(&self) -> Option<u16> {
        if let Mode::Standalone(number) | Mode::Sentinel(number) = self.mode { Some(number) } else { None }
    }

    pub(crate) fn is_standalone(&self) -> bool {
        matches!(self.mode, Mode::Standalone(_))
    }

    pub(crate) fn is_sentinel(&self) -> bool {
        matches!(self.mode, Mode::Sentinel(_))
    }
}
