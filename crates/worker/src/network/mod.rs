//! The outbox with its flow control, and what a worker has measured of its peers.

pub(crate) mod absences;
mod full_nodes;
pub(crate) mod outbox;
pub mod parcels;
pub(crate) mod peers;
pub(crate) mod reply_room;
pub(crate) mod resend_timer;
pub(crate) mod round_trips;
pub(crate) mod send_window;

pub use outbox::Outbox;
pub use peers::Peers;
pub use reply_room::ReplyRoom;
pub use resend_timer::ResendTimer;
pub use round_trips::MIN_REQUEST_TIMEOUT;
