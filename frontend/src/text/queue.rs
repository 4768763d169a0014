//! The state of a queue in a few words.

use zooscope_protocol::{Queue, QueueState};

use crate::format::{Level, UNKNOWN};

pub fn queue_state(queue: &Queue) -> String {
    queue.state.map_or(UNKNOWN, QueueState::label).to_owned()
}

/// Returns the label of a queue's state, and its level if it needs a look. `level` is that of its
/// findings. The explanation shows that it `is_behind` minutes before the state does.
pub fn queue_badge(
    state: QueueState,
    level: Level,
    is_behind: bool,
) -> (&'static str, Option<Level>) {
    match state {
        _ if level >= Level::Warn => (state.label(), Some(level)),
        QueueState::KeepingUp | QueueState::NotKnownYet if is_behind => {
            ("Behind", Some(Level::Warn))
        }
        _ if is_behind || state == QueueState::FallingBehind => (state.label(), Some(Level::Warn)),
        _ => (state.label(), None),
    }
}
