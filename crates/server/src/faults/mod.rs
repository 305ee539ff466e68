//! Faults that any client can make on nodes that were started with `--allow-faults`: links that are
//! cut or slow, and nodes that pause.
//!
//! * `cuts`: which directions are cut. `delays`: which links are slow. `order`: the messages
//!   between nodes about them, and their bytes. `command`: the commands that a client may send.
//! * `state`: one node's faults, and how it obeys an order. `pending`: commands in flight at the
//!   node that got them.
//! * `links` enforces them (`links::orders`, `links::held`, and the places that call
//!   [`Faults::is_cut`]). The `fronts` take the commands.
//!
//! **How a partition is imitated.** A cut drops everything that a link carries, at once and
//! silently: frames (so consensus, forwarded requests and pieces of snapshots), founding messages,
//! and handshakes. The core gets no notice. The link's own timeouts run on as they would in a real
//! partition. After three seconds without a heartbeat each side closes the connection, and only
//! then the core gets `LinkDown`. Attempts to connect again fail until the cut is healed. *Both*
//! ends drop: each drops what it would send and what it receives. So a cut holds as soon as one end
//! has the order. It also survives a restart of the other end, which comes back with no faults of
//! its own.
//!
//! Each direction is cut by itself. The answers and heartbeats that a link needs count as part of
//! *that* link, as if each direction had a wire of its own. So `oneway 1 2` drops what 1 sends to 2
//! and leaves what 2 sends to 1, although TCP over one wire would then carry neither.
//!
//! **How distance is imitated.** A slow link holds each frame for the delay. Only the sending end
//! does so, so no frame is held twice. Frames are the traffic of the cluster: consensus, forwarded
//! requests, tentative writes, pieces of snapshots. Handshakes, heartbeats, founding messages and
//! orders are not held: they are no part of any request's time, and a link must not time out
//! because it is slow. Order and bandwidth stay as they are, and any number of frames is on its way
//! at once.
//!
//! **How orders travel.** Over connections of their own between the peer ports (`Purpose::Orders`).
//! They are authenticated like all others, made when needed, and never cut. So any node can reach
//! all others to cut and to heal, even an isolated one. Every node gets the order for every cut and
//! can show it; the two ends enforce it.
//!
//! Invariants:
//!
//! * The core has no part in faults.
//! * Without `--allow-faults` a node obeys no order, whichever node sends it.
//! * Nothing is kept on disk.
//! * A pause ends by itself.
//!
//! It does not lose, reorder or double single frames, and touches no disk and no clock: the
//! simulator does (`docs/internals/simulator.md`).

mod command;
mod cuts;
mod delays;
mod order;
mod pending;
mod state;

pub(crate) use command::{FaultCommand, FaultError, FaultErrorKind};
pub(crate) use cuts::Direction;
pub(crate) use delays::Delay;
pub(crate) use order::{FaultMessage, Known, Order, OrderAnswer};
pub(crate) use pending::{Asker, PendingFaults, Report};
pub(crate) use state::{FaultView, Faults, StatusWithFaults};
