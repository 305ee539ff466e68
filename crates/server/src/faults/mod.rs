//! Fault injection on nodes started with `--allow-faults`: cut links, delayed links and pauses.
//!
//! * `command`: the commands that clients send. `message`: the requests and replies between nodes.
//! * `cuts`, `delays`, `state`: one node's active faults. `pending`: commands in flight on the node
//!   that received them. `playground`: data commands for a node behind a cut.
//! * `links` enforces the faults (`links::faults`, `links::delay_queue`, and the callers of
//!   [`Faults::is_cut`]).
//!
//! **Partitions.** A cut silently drops everything on a link: frames (consensus, forwarded
//! requests, snapshot chunks), bootstrap messages and handshakes. The core is not notified, and the
//! link's timeouts run as in a real partition. After three seconds without a heartbeat each side
//! closes the connection, and only then does the core get `LinkDown`. Reconnection fails until the
//! cut is healed. Each end drops both the traffic that it sends and the traffic that it receives.
//! So a cut takes effect as soon as one end has applied it, and survives a restart of the other
//! end, which comes back without faults.
//!
//! Each direction is cut separately. A connection's replies and heartbeats count as part of its
//! direction. So `oneway 1 2` drops traffic from 1 to 2 and keeps traffic from 2 to 1, although
//! real TCP would then carry neither.
//!
//! **Latency.** Only the sending end delays a frame, so no frame is delayed twice. Frames carry
//! consensus, forwarded requests, tentative writes and snapshot chunks. Handshakes, heartbeats,
//! bootstrap messages and fault requests are not delayed: they are not part of any request's
//! latency, and a link must not time out because it is slow. Order and bandwidth are unchanged, and
//! any number of frames can be in flight.
//!
//! **Transport.** Fault requests use separate connections between the peer ports
//! (`Purpose::Faults`). These are authenticated like all others, opened on demand, and never cut.
//! So any node can reach all others to cut and heal, even an isolated one. Every node receives
//! every cut and can list it; the two ends enforce it.
//!
//! Invariants:
//!
//! * The core is unaware of injected faults.
//! * Without `--allow-faults` a node applies no request, whichever node sends it.
//! * Nothing is persisted.
//! * A pause ends by itself.
//!
//! Only the simulator drops, reorders or duplicates single frames, or injects disk and clock faults
//! (`docs/internals/simulator.md`).

mod command;
mod cuts;
mod delays;
mod held;
mod message;
mod pending;
mod playground;
mod state;

pub(crate) use command::{FaultCommand, FaultError, FaultErrorKind};
pub(crate) use cuts::Direction;
pub(crate) use delays::Delay;
pub(crate) use held::HeldFaults;
pub(crate) use message::{ActiveFaults, FaultMessage, FaultReply, FaultRequest};
pub(crate) use pending::{FaultClient, PendingFaults, Report};
pub(crate) use playground::Playground;
pub(crate) use state::Faults;
