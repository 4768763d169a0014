//! The events of a cluster.

mod description;
mod meaning;

use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub use self::description::{Description, Emphasis};
pub use self::meaning::{Consumer, Count, Meaning, Step, Successor, Successors, Value};
use crate::access::redact::{Reader, Redact, nothing_to_redact};
use crate::action::audit::{AuditDetail, AuditKind, AuditOutcome};
use crate::fact::mirror_error::MirrorError;
use crate::fact::{Client, Statement, Verbatim, fact};
use crate::{ClusterStatus, LockKind, SessionId, Timestamp, ZnodePath, Zxid};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Event {
    /// The sequence number of the event, from 1 without gaps. The numbering starts again when the
    /// server process restarts.
    pub seq: u64,
    /// When the console noticed the event.
    pub at: Timestamp,
    pub kind: EventKind,
    /// The affected znode, if any.
    pub path: Option<ZnodePath>,
    /// The transaction, if the server reports it (3.9 or newer).
    pub zxid: Option<Zxid>,
    /// For a change of a znode, the last transaction that the console knew before the change. It
    /// stands in for `zxid` on older servers: a version of the znode includes the change if its
    /// `mzxid` is greater than this value.
    pub previous_zxid: Option<Zxid>,
    /// Details, such as the duration of a gap or the outcome of an action.
    // The note is boxed, because the journal has many events and few of them have a note.
    pub note: Option<Box<Statement<EventNote>>>,
    /// What the change of a znode means for its lock, queue or value. `null` if the mirror could
    /// not read the change in time.
    // The meaning is in an `Arc`, because each browser has its own list of events.
    pub meaning: Option<Arc<Meaning>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum EventKind {
    /// A znode was created.
    Created,
    /// A znode was deleted.
    Deleted,
    /// A znode's data was changed.
    DataChanged,
    /// The console missed events. The note summarises the missed changes.
    Gap,
    /// The state of the connection to ZooKeeper changed.
    Status,
    /// A user acted with this console.
    Action,
    /// The cause of an earlier deletion has become known. The earlier event is updated with the
    /// cause too.
    Cause,
}

fact!(
    #[code(EventNoteCode)]
    /// The details of an event that is not a change of a znode.
    pub enum EventNote {
        /// The console was disconnected.
        Gap {
            duration_ms: u64,
            /// The number of znodes that changed while the console was disconnected. `null` for a
            /// reader from whom anything is hidden or masked, because the number includes hidden
            /// znodes.
            changed_znodes: Option<u64>,
            rollback: Option<ZxidRollback>,
        },
        Status {
            status: ClusterStatus,
            error: Option<MirrorError>,
        },
        /// An entry of the audit log.
        Action {
            kind: AuditKind,
            /// The user who acted. `null` for a local user while authentication is off.
            user: Option<Verbatim>,
            /// The outcome of the action. `null` while the action is running.
            outcome: Option<AuditOutcome>,
            /// The user's reason. `null` if the action failed or its outcome is unknown.
            reason: Option<Verbatim>,
            /// Details of the action, set only if `reason` is `null`. For a failed action, they say
            /// why it failed.
            detail: Option<Statement<AuditDetail>>,
        },
        /// The journal has dropped events before this reader got them.
        Skipped,
        /// A change of a lock's holders or waiters in the recording.
        Lock {
            client: Client,
            kind: LockKind,
            step: ContenderStep,
        },
    }
);

fact!(
    /// What a client did at a lock. `end` is `null` if the cause is unknown.
    #[derive(Copy)]
    pub enum ContenderStep {
        StoppedHolding {
            end: Option<ContenderEnd>,
        },
        StoppedWaiting {
            end: Option<ContenderEnd>,
        },
        /// The client acquired the lock. `waited_ms` is `null` if it did not wait, or the start of
        /// its wait is unknown.
        Acquired {
            waited_ms: Option<u64>,
        },
        StartedWaiting,
    }
);

fact!(
    /// ZooKeeper went back to an earlier state.
    pub struct ZxidRollback {
        pub from: Zxid,
        pub to: Zxid,
    }
);

nothing_to_redact!(AuditKind, AuditOutcome, ClusterStatus, ContenderEnd);

/// Why a contender of a lock ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ContenderEnd {
    /// The client released the lock or stopped waiting.
    Released,
    /// The client either released the lock and closed its session within seconds, or only closed
    /// the session. A live cluster does not show which.
    ReleasedOrClosed,
    /// The client closed its session.
    SessionClosed,
    /// The client's session ended. The servers did not show whether it was closed or expired.
    SessionEnded,
    /// A user of this or another console removed the contender's znode.
    ConsoleAction,
    /// The client's session expired. A holder may have gone on working without the lock.
    Expired,
    /// Another session deleted the contender's znode. Only a data directory shows this.
    DeletedBy(SessionId),
}

impl Event {
    /// An event without details.
    pub fn new(seq: u64, at: Timestamp, kind: EventKind, path: Option<ZnodePath>) -> Self {
        Self {
            seq,
            at,
            kind,
            path,
            zxid: None,
            previous_zxid: None,
            note: None,
            meaning: None,
        }
    }

    /// Creates an event with a note, and derives the kind of the event from the note.
    #[cfg(feature = "facts")]
    pub fn of_note(seq: u64, at: Timestamp, path: Option<ZnodePath>, note: EventNote) -> Self {
        let kind = match note {
            EventNote::Gap { .. } | EventNote::Skipped => EventKind::Gap,
            EventNote::Status { .. } => EventKind::Status,
            EventNote::Action { .. } | EventNote::Lock { .. } => EventKind::Action,
        };

        Self {
            note: Some(Box::new(note.into())),
            ..Self::new(seq, at, kind, path)
        }
    }

    /// Creates the placeholder for the events up to number `seq`, which the journal dropped before
    /// a reader got them.
    #[cfg(feature = "facts")]
    pub fn skipped(seq: u64, at: Timestamp) -> Self {
        Self::of_note(seq, at, None, EventNote::Skipped)
    }

    /// Returns whether a version of the event's znode or its parent already includes this change.
    /// `zxid` is the `mzxid` or `pzxid` of that version.
    pub fn is_included_in(&self, zxid: Zxid) -> bool {
        match self.zxid {
            Some(own) => own <= zxid,
            // Servers before 3.9 don't report the zxid of an event, so compare with the last
            // transaction that the console knew before the event.
            None => self.previous_zxid < Some(zxid),
        }
    }

    /// Returns whether the reader may see the event's znode. An event without a znode is always
    /// visible.
    pub fn is_visible_to(&self, reader: &dyn Reader) -> bool {
        self.path.as_ref().is_none_or(|path| reader.can_see(path))
    }

    /// Returns the typed content of the event's note. Returns `None` if there is no note, or if the
    /// event was received over the stream, which carries only the note's code and sentence.
    pub fn fact(&self) -> Option<&EventNote> {
        self.note.as_ref()?.fact()
    }
}

/// Removes the events at hidden znodes.
impl Redact for Vec<Event> {
    fn redact(&mut self, reader: &dyn Reader) {
        self.retain(|event| event.is_visible_to(reader));
        for event in self {
            event.redact(reader);
        }
    }
}

impl Event {
    /// Redacts the details of the event. The path is kept, so the caller must first check that the
    /// event is [visible](Self::is_visible_to).
    pub fn redact(&mut self, reader: &dyn Reader) {
        if reader.is_unrestricted() {
            return;
        }

        if let Some((meaning, path)) = self.meaning.as_mut().zip(self.path.as_ref()) {
            Arc::make_mut(meaning).redact(path, reader);
        }
        if let Some(note) = &mut self.note {
            note.redact(reader);

            #[cfg(feature = "facts")]
            if let Some(reduced) = note.fact().and_then(without_hints) {
                **note = reduced.into();
            }
        }
    }
}

/// Returns a copy of the note without the parts that could indirectly reveal hidden znodes, or
/// `None` if the note has no such parts.
#[cfg(feature = "facts")]
fn without_hints(note: &EventNote) -> Option<EventNote> {
    let mut note = note.clone();
    match &mut note {
        EventNote::Gap { changed_znodes, .. } => *changed_znodes = None,
        // The cause of a failure can be a hidden znode, or the size of masked data.
        EventNote::Action {
            outcome: Some(AuditOutcome::Refused | AuditOutcome::Denied),
            detail,
            ..
        } => *detail = None,
        _ => return None,
    }

    Some(note)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::PathPattern;
    use crate::access::redact::Masks;
    use crate::action::refusal::ExecutionRefusal;

    fn events_with(note: EventNote) -> Vec<Event> {
        vec![Event::of_note(1, Timestamp(0), None, note)]
    }

    #[test]
    fn restricted_reader_gets_no_count_for_a_gap() {
        let gap = |changed_znodes| {
            let note = EventNote::Gap {
                duration_ms: 1_000,
                changed_znodes,
                rollback: None,
            };
            events_with(note)
        };

        let mut events = gap(Some(4));
        events.redact(&Masks::default());
        assert_eq!(events, gap(Some(4)));

        events.redact(&Masks(vec![PathPattern::parse("/a/**").unwrap()]));
        assert_eq!(events, gap(None));
    }

    #[test]
    fn restricted_reader_gets_no_cause_of_a_failure() {
        let failure = |detail| {
            let note = EventNote::Action {
                kind: AuditKind::DeleteTree,
                user: Some(Verbatim::new("ann")),
                outcome: Some(AuditOutcome::Refused),
                reason: None,
                detail,
            };
            events_with(note)
        };
        let refusal = ExecutionRefusal::AclForbids.into();
        let with_cause = failure(Some(AuditDetail::Refused { refusal }.into()));

        let mut events = with_cause.clone();
        events.redact(&Masks::default());
        assert_eq!(events, with_cause);

        events.redact(&Masks(vec![PathPattern::parse("/a/**").unwrap()]));
        assert_eq!(events, failure(None));
    }
}
