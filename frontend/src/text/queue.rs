//! The state of a queue in a few words.

use zooscope_protocol::{Queue, QueueState};

use crate::format::UNKNOWN;

pub fn queue_state(queue: &Queue) -> String {
    queue.state.map_or(UNKNOWN, QueueState::label).to_owned()
}
