//! Translates between the one Requeue command that users see and the three actions behind it. The
//! API, policies and the audit log use `requeue`, `give_back` or `replay`, depending on the state
//! of the item.

use std::str::FromStr;

use super::{Action, Due, GiveBack, QueueEnd, Requeue, ReturnPosition};
use crate::tree::znode::Target;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ItemState {
    /// The item waits for a consumer. A poison item also counts as waiting, because the action
    /// waits until no consumer has it.
    Waiting,
    /// A consumer has taken the item. Unless `force` is set, the item can be requeued only if that
    /// consumer is disconnected.
    Taken {
        force: bool,
    },
    Dead,
}

/// The position to which an item is requeued. Its text form is `old`, `end`, `front`, `priority=N`,
/// `now`, or a time in RFC 3339.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RequeuePlace {
    Old,
    End,
    Front,
    Priority(i32),
    Due(Due),
}

impl ItemState {
    pub fn default_place(self) -> RequeuePlace {
        match self {
            Self::Taken { .. } => RequeuePlace::Old,
            Self::Waiting | Self::Dead => RequeuePlace::End,
        }
    }

    /// Returns the action that moves an item in this state to `place`, or `None` if there is no
    /// such action. Whether the item's queue supports that place is checked later, when the action
    /// is planned.
    pub fn requeue(self, target: Target, place: RequeuePlace) -> Option<Action> {
        use RequeuePlace::{End, Front, Old, Priority};

        Some(match (self, place) {
            (Self::Waiting, End) => Action::Requeue(target.into()),
            (Self::Waiting, Front) => Action::Requeue(Requeue {
                to: QueueEnd::Head,
                ..target.into()
            }),
            (Self::Waiting, Priority(priority)) => Action::Requeue(Requeue {
                priority: Some(priority),
                ..target.into()
            }),
            (Self::Waiting, RequeuePlace::Due(due)) => Action::Requeue(Requeue {
                not_before: Some(due),
                ..target.into()
            }),
            (Self::Taken { force }, Old | End) => {
                let to = if place == Old {
                    ReturnPosition::Same
                } else {
                    ReturnPosition::Tail
                };
                Action::GiveBack(GiveBack { target, to, force })
            }
            (Self::Dead, End) => Action::Replay(target),
            _ => return None,
        })
    }
}

impl Action {
    /// The reverse of [`ItemState::requeue`]. `None` for other actions.
    pub fn as_requeue(&self) -> Option<(ItemState, RequeuePlace)> {
        Some(match self {
            Self::Requeue(action) => {
                let place = match (action.to, action.priority, action.not_before) {
                    (QueueEnd::Head, ..) => RequeuePlace::Front,
                    (_, Some(priority), _) => RequeuePlace::Priority(priority),
                    (.., Some(due)) => RequeuePlace::Due(due),
                    _ => RequeuePlace::End,
                };
                (ItemState::Waiting, place)
            }
            &Self::GiveBack(GiveBack { to, force, .. }) => match to {
                ReturnPosition::Same => (ItemState::Taken { force }, RequeuePlace::Old),
                ReturnPosition::Tail => (ItemState::Taken { force }, RequeuePlace::End),
            },
            Self::Replay(_) => (ItemState::Dead, RequeuePlace::End),
            _ => return None,
        })
    }
}

impl FromStr for RequeuePlace {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let place = match (text, text.strip_prefix("priority=")) {
            ("old", _) => Some(Self::Old),
            ("end", _) => Some(Self::End),
            ("front", _) => Some(Self::Front),
            ("now", _) => Some(Self::Due(Due::Now)),
            (_, Some(number)) => number.parse().ok().map(Self::Priority),
            _ => text.parse().ok().map(|time| Self::Due(Due::At(time))),
        };
        place
            .ok_or("write old, end, front, priority=N, now, or a time such as 2027-01-31T08:00:00Z")
    }
}

impl std::fmt::Display for RequeuePlace {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Old => f.write_str("old"),
            Self::End => f.write_str("end"),
            Self::Front => f.write_str("front"),
            Self::Priority(priority) => write!(f, "priority={priority}"),
            Self::Due(due) => due.fmt(f),
        }
    }
}
