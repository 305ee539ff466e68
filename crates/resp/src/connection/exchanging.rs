//! The beginning and the end of a connection that serves an HTTP request (`resp::exchange`).

use super::Connection;
use super::stream::{ClientSide, Inflow};
use crate::exchange::Exchange;
use crate::limits::MAX_EXCHANGE_REPLY_BYTES;
use bytes::BytesMut;
use proto::time::Mono;

impl Connection {
    /// Gives it all its input.
    pub(crate) fn begin_exchange(&mut self, exchange: Exchange, commands: BytesMut, now: Mono) {
        self.exchange = Some(Box::new(exchange));
        self.inflow = Inflow::Ended;
        self.unread_allowance = MAX_EXCHANGE_REPLY_BYTES;
        self.input = super::InputBuffer::of(commands, now);
    }

    pub(crate) fn is_exchange(&self) -> bool {
        self.exchange.is_some()
    }

    /// Whether its exchange has all replies, or no room for another.
    pub(crate) fn finish_exchange(&mut self) -> bool {
        if self.exchange.as_ref().is_some_and(|exchange| exchange.is_abandoned()) {
            self.client = ClientSide::Gone;
        }
        // Nothing reads the replies before the end.
        if self.out.len_bytes() >= self.unread_allowance {
            self.close();
        }
        self.is_closing() && self.pipeline.is_empty()
    }

    /// Hands the replies over.
    pub(crate) fn end_exchange(self) {
        let is_interrupted = !self.pipeline.is_empty() || self.session.transaction.deferred.is_some();
        if let Some(exchange) = self.exchange {
            let counted = self.pipeline.budget().count(self.out.len_bytes());
            exchange.end(self.out.into_bytes(), counted, is_interrupted);
        }
    }
}
