//! The list of what has happened in a world, for a test that follows it from outside.
//!
//! Invariant: recording does not change the run. Nothing is kept until a reader asks for it.

use crate::world::{Event, World};
use std::collections::VecDeque;
use worker::event::Event as Observation;

/// One entry of the list. Nodes are numbered from 0.
pub(crate) enum Happening {
    /// A core has reported an event.
    Observed { node: usize, observation: Box<Observation> },
    /// A node has completed a graceful stop.
    Stopped { node: usize },
    /// A node exits with an error message.
    Exited { node: usize, message: String },
    /// The time of [`World::set_alarm`] has come.
    Alarm { number: u64 },
}

/// The happenings that the reader has not taken yet.
#[derive(Default)]
pub(crate) struct Happenings {
    unread: Option<VecDeque<Happening>>,
}

impl Happenings {
    /// Begins to record. The reader must then take the happenings after each event.
    pub(crate) fn follow(&mut self) {
        self.unread.get_or_insert_default();
    }

    /// Adds a happening, if there is a reader.
    pub(crate) fn record(&mut self, happening: impl FnOnce() -> Happening) {
        if let Some(unread) = &mut self.unread {
            unread.push_back(happening());
        }
    }

    /// Takes the oldest happening.
    pub(crate) fn take(&mut self) -> Option<Happening> {
        self.unread.as_mut()?.pop_front()
    }
}

impl World {
    /// Schedules a [`Happening::Alarm`] with this number.
    pub(crate) fn set_alarm(&mut self, span_ns: u64, number: u64) {
        self.schedule.after(span_ns, Event::Alarm { number });
    }
}
