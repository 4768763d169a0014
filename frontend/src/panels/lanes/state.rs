//! The data of a lock's lanes: the lock from the stream, once a second, and its recorded timeline.

use leptos::prelude::*;
use zooscope_protocol::finding::holds::HoldDoubt;
use zooscope_protocol::history::LockTimeline;
use zooscope_protocol::stream::view::LockDetail;
use zooscope_protocol::tree::lock::Blame;
use zooscope_protocol::{Lock, LockKind, Timestamp, ZnodePath};

use crate::panels::lanes::recording::{Recording, sample};
use crate::state::{Clock, Stream, ViewHandle, use_view, views};
use crate::text::{self, LockWords};
use crate::timeline::{
    Span, TimeRange, auto_range, has_holds, range_after_action, unrecorded_failures,
};

/// The number of holders, and of waiters, that [`LockState::lock`] includes.
const FIRST_MEMBERS: usize = 20;

/// One lock, at the moment that the page shows. All methods are reactive.
#[derive(Clone, Copy)]
pub(crate) struct LockState {
    /// The subscription to the lock. Use it only for its loading state, because its content changes
    /// with every frame.
    pub(crate) view: ViewHandle<LockDetail>,
    /// The lock with its line of holders and waiters, or `None` until it has arrived. It changes at
    /// most once a second, however busy the lock is.
    pub(crate) line: ReadSignal<Option<LockDetail>>,
    /// The lock of [`Self::line`] with its first holders and waiters. `None` if the path is not a
    /// lock.
    pub(crate) lock: Memo<Option<Lock>>,
    /// The holders that cause the lock's problem, if it has one. They are called *blockers*.
    pub(crate) blame: Memo<Blame>,
    /// The kind of the lock. It keeps its value while the lock's directory is gone.
    pub(crate) kind: Memo<LockKind>,
    /// Whether the page has seen the lock, or the user has asked for its past. The timeline is not
    /// loaded before that.
    pub(crate) has_past: RwSignal<bool>,
    pub(crate) recording: Recording,
    pub(crate) clock: Clock,
}

impl LockState {
    /// Subscribes to the lock and follows its recording. Without a `given` range, the user chooses
    /// one. A zoom overrides either.
    pub(crate) fn follow(path: &ZnodePath, given: Option<Signal<TimeRange>>) -> Self {
        let clock = expect_context::<Stream>().clock;

        let subscribed = path.clone();
        let view = use_view(move || views::Lock {
            path: subscribed.clone(),
        });
        let line = sample::<LockDetail>(view, clock, |_| false);
        let lock = Memo::new(move |_| with_first_members(line.read().as_ref()?));

        let blame = Memo::new(move |_| {
            let blame = lock.read().as_ref().map(|lock| lock.blame.clone());
            blame.unwrap_or_default()
        });
        let kind = Memo::new(move |before: Option<&LockKind>| {
            let kind = lock.read().as_ref().map(|lock| lock.kind);
            kind.or(before.copied()).unwrap_or_default()
        });

        let has_past = RwSignal::new(given.is_some());
        Effect::new(move || {
            if lock.read().is_some() && !has_past.get_untracked() {
                has_past.set(true);
            }
        });

        // After an action that has ended the problem, the automatic range shows that action.
        // Otherwise it fits the current holds and waits.
        let auto = move |since, acted_at: Option<Timestamp>, now| {
            let acted_at = acted_at.filter(|_| blame.read().severity.is_none());
            range_after_action(acted_at, now).unwrap_or_else(|| match &*line.read() {
                Some(line) => auto_range(line, since, now),
                None => auto_range(&LockDetail::default(), since, now),
            })
        };
        let recording = Recording::follow(path, given, has_past.into(), auto);

        Self {
            view,
            line,
            lock,
            blame,
            kind,
            has_past,
            recording,
            clock,
        }
    }

    pub(crate) fn now(self) -> Timestamp {
        Timestamp(self.clock.now())
    }

    pub(crate) fn words(self) -> LockWords {
        text::lock_words(self.kind.get())
    }

    /// Whether the contenders behind the holder may be holders, too. Reactive.
    pub(crate) fn may_be_shared(self) -> bool {
        self.blame.read().doubt == Some(HoldDoubt::Sharing)
    }

    pub(crate) fn has_holds(self) -> bool {
        has_holds(self.kind.get())
    }

    /// Whether the range ends at the moment that the page shows. Only then do the lanes end with
    /// the current holders and waiters.
    pub(crate) fn ends_at_line(self) -> bool {
        self.recording.reaches_moment()
    }

    /// Returns when the blocker acquired the lock. Returns `None` if there is no blocker, or if the
    /// console did not see the acquisition.
    pub(super) fn blocked_since(self) -> Option<Timestamp> {
        let lock = self.lock.read();
        let lock = lock.as_ref().filter(|lock| lock.held_seen)?;

        self.blame.read().severity_of(&lock.first_holder()?.path)?;
        lock.held_since
            .filter(|since| self.ends_at_line() && self.recording.range.get().contains(*since))
    }

    /// The failed attempts that have no lane, because their clients are unknown.
    pub(super) fn unrecorded_failures(self) -> Vec<Span> {
        let failures = |timeline: &LockTimeline| unrecorded_failures(&timeline.throughput);
        self.recording
            .timeline
            .last_value(failures)
            .unwrap_or_default()
    }
}

fn with_first_members(line: &LockDetail) -> Option<Lock> {
    Some(Lock {
        holders: line.holders.iter().take(FIRST_MEMBERS).cloned().collect(),
        waiters: line.waiters.iter().take(FIRST_MEMBERS).cloned().collect(),
        ..line.lock.as_deref()?.clone()
    })
}
