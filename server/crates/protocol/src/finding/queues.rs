//! Queues that stand still, grow, or exceed a stated limit.

use super::definition::{FindingType, Names, Tense};
use super::diagnosis::QueueDiagnosis;
#[cfg(test)]
use super::examples::{ITEM, SINCE, path, protection};
use super::items::failing_item_advice;
use super::profile::{Evidence, Figure, FindingRole, Profile, Threshold};
use crate::Timestamp;
use crate::fact::backlog_cause::BacklogCause;
use crate::fact::limit::Limit;
use crate::fact::protection::Protection;
use crate::fact::{FactPath, Wording, counted, fact};
use crate::finding::summary::Summary;

/// The advice for a queue above the listing limit. Further consumers would fail to list it too.
const TOO_LONG_ADVICE: &str =
    "Java clients cannot list this many items, so shorten the queue first.";

fact!(
    /// No item has left a queue for longer than the threshold.
    pub struct NoConsumer {
        pub since: Timestamp,
        pub first_item: FactPath,
        pub created: Timestamp,
        /// Whether the queue is too long for Java consumers to list.
        #[serde(default)]
        pub is_too_long: bool,
        /// Why the queue should be left alone, if it belongs to another application.
        pub protection: Option<Protection>,
    }
);

impl FindingType for NoConsumer {
    const PROFILE: Profile = Profile::new(FindingRole::Fault, Evidence::Changes(Threshold::Queue))
        .with_figure(Figure::OldestItem);
    const NAMES: Names = Names {
        singular: "queue without consumers",
        plural: "queues without consumers",
        label: "queue without consumers",
    };
    const MEANING: &str = "\
        Items are due, but none has left for twice the ordinary pause, and at least 30 seconds \
        (by default), and there is no sign of a consumer. This is critical after three times the \
        ordinary pause, and at least 5 minutes. Until five pauses are known, it only becomes a \
        warning then. It is informational if the queue belongs to a known application. \
        To change the limits, set `thresholds.waiting_s` and \
        `thresholds.queue_s`.";
    const FIX: &str = "\
        Start a consumer, or check its log to see why it is not taking the first item. Restart \
        Curator consumers if the queue was deleted while they ran, or if one died with an item. If the \
        queue belongs to a known application, repair it with that application's own tools.";

    fn sentence(&self) -> String {
        let Self { since, created, .. } = *self;
        let usual = match self.is_too_long {
            true => TOO_LONG_ADVICE,
            false => "Start a consumer, or find out why it is not taking this item.",
        };
        let advice = queue_advice(self.protection.as_ref(), usual);

        format!(
            "No item has left this queue since {since:#}, and there is no sign of a consumer. The \
             first item is {}, created at {created:#}. {advice}",
            self.first_item.name()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        match tense {
            Tense::Present => {
                let since = self.since;
                format!("No item has left this queue since {since:#}.")
            }
            Tense::Past => format!(
                "No item left this queue. The first one was {}.",
                self.first_item.name()
            ),
        }
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        let example = |protection| Self {
            since: SINCE,
            first_item: path(ITEM),
            created: SINCE,
            is_too_long: false,
            protection,
        };
        let too_long = Self {
            is_too_long: true,
            ..example(None)
        };

        vec![example(None), example(Some(protection())), too_long]
    }
}

fact!(
    /// More items arrive than consumers take, so the queue grows steadily.
    pub struct QueueGrows {
        /// The beginning of the change that led to the growth, or else of the measurement.
        pub since: Timestamp,
        /// The end of the last measurement.
        pub until: Timestamp,
        /// The number of items that arrived between `since` and `until`.
        pub added: u32,
        /// The number of items that left between `since` and `until`.
        pub removed: u32,
        /// Whether the queue is too long for Java consumers to list.
        #[serde(default)]
        pub is_too_long: bool,
        /// Why the queue should be left alone, if it belongs to another application.
        pub protection: Option<Protection>,
        #[serde(default)]
        pub diagnosis: QueueDiagnosis,
    }
);

impl FindingType for QueueGrows {
    const PROFILE: Profile =
        Profile::new(FindingRole::Fault, Evidence::Changes(Threshold::Growing));
    const NAMES: Names = Names {
        singular: "growing queue",
        plural: "growing queues",
        label: "growing steadily",
    };
    const MEANING: &str = "\
        Items are arriving faster than consumers take them. The queue's minimum depth has kept \
        rising for 10 minutes (by default), by at least 20 items. Shorter bursts and queues that \
        drain in batches are not reported. To change the period, set `thresholds.growing_s`.";
    const FIX: &str = "\
        Follow the advice for the cause that the problem names. Run `zooscope backlog PATH` to see \
        all causes. If none is known, add consumers, find out why they are slow, or slow down the \
        producers. The problem resolves once the backlog falls steadily, half of the growth has \
        been worked off, or the depth has stayed level for most of that period.";

    fn sentence(&self) -> String {
        let growth = format!(
            "This queue is growing by {}, averaged since {:#}.",
            self.rate(),
            self.since
        );
        let cause = self.diagnosis.cause.as_ref();

        let usual = match self.is_too_long {
            true => TOO_LONG_ADVICE,
            false => cause.map_or(
                "Add consumers, or find out why they are slow.",
                BacklogCause::advice,
            ),
        };
        let advice = queue_advice(self.protection.as_ref(), usual);

        let may_add_consumers = !self.is_too_long && self.protection.is_none();
        let needed = (self.diagnosis.enough_consumers)
            .filter(|_| may_add_consumers)
            .map(|count| format!("It takes {} to keep up.", counted(count, "consumer")));

        let sentences = [
            Some(growth),
            self.waiting(),
            cause.map(Wording::sentence),
            needed,
            Some(advice),
        ];
        Vec::from_iter(sentences.into_iter().flatten()).join(" ")
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        if tense == Tense::Past {
            let rate = format!("This queue grew by {}.", self.rate());
            let plain = Summary::from(rate.clone());
            return self.diagnosis.summary(tense, plain, rate);
        }

        let (growth, flow) = self.growth_and_flow();
        let plain = Summary {
            headline: vec![format!("Growing by {growth}").into()],
            detail: vec![format!("{flow}, averaged since {:#}.", self.since).into()],
        };

        let rate = format!("Growing by {}.", self.rate());
        let mut summary = self.diagnosis.summary(tense, plain, rate);
        if let Some(waiting) = self.waiting() {
            summary.add_sentence([waiting.into()]);
        }
        summary
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        let example = |minutes: i64, added, removed, protection| Self {
            since: SINCE,
            until: Timestamp(SINCE.0 + minutes * 60_000),
            added,
            removed,
            is_too_long: false,
            protection,
            diagnosis: QueueDiagnosis::default(),
        };
        let explained = |cause| Self {
            diagnosis: QueueDiagnosis::example(240, cause),
            ..example(10, 600, 540, None)
        };

        let mut understaffed = explained(None);
        understaffed.diagnosis.enough_consumers = Some(5);

        let mut examples = vec![
            example(10, 600, 540, None),
            example(120, 90, 60, Some(protection())),
            example(2_880, 100, 70, None),
            Self {
                is_too_long: true,
                ..understaffed.clone()
            },
            understaffed,
        ];
        let causes = BacklogCause::examples().into_iter();
        examples.extend(causes.map(Some).map(explained));
        examples
    }
}

impl QueueGrows {
    fn waiting(&self) -> Option<String> {
        let items = self.diagnosis.items.filter(|items| *items > 1)?;
        Some(format!("About {items} items are waiting."))
    }

    /// Formats the growth, such as `6 items per minute: 60 in, 54 out`. Slow growth is given in a
    /// longer unit of time.
    fn rate(&self) -> String {
        let (growth, flow) = self.growth_and_flow();
        format!("{growth}: {flow}")
    }

    fn growth_and_flow(&self) -> (String, String) {
        const DAY: (&str, u64) = ("day", 86_400_000);
        const UNITS: [(&str, u64); 2] = [("minute", 60_000), ("hour", 3_600_000)];

        let millis = self.since.millis_until(self.until).max(1);
        let rate = |count: u32, unit_ms: u64| (u64::from(count) * unit_ms + millis / 2) / millis;
        let surplus = self.added.saturating_sub(self.removed);
        let mut units = UNITS.into_iter();
        let unit = units.find(|(_, unit_ms)| rate(surplus, *unit_ms) >= 2);
        let (unit, unit_ms) = unit.unwrap_or(DAY);

        // If all three numbers were rounded separately, they would not add up.
        let growth = rate(surplus, unit_ms);
        let out = rate(self.removed, unit_ms);
        let items = counted(growth, "item");
        (
            format!("{items} per {unit}"),
            format!("{} in, {out} out", out + growth),
        )
    }
}

fact!(
    /// The first item of a queue stays while later ones leave.
    pub struct StuckHead {
        pub item: FactPath,
        pub since: Timestamp,
        /// Why the queue should be left alone, if it belongs to another application.
        pub protection: Option<Protection>,
        /// Whether only older items have left the queue. In that case, it is possible that no
        /// consumer has listed the queue since this item arrived.
        #[serde(default)]
        pub may_be_unseen: bool,
        /// Whether the console would refuse to move the item to the dead letters.
        #[serde(default)]
        pub is_immovable: bool,
    }
);

impl FindingType for StuckHead {
    const PROFILE: Profile = Profile::new(FindingRole::Fault, Evidence::Changes(Threshold::Queue))
        .with_figure(Figure::OldestItem);
    const NAMES: Names = Names {
        singular: "queue with a stuck head",
        plural: "queues with a stuck head",
        label: "first item is stuck",
    };
    const MEANING: &str = "\
        The first item has stayed in a queue for 5 minutes (by default) while later items have \
        left. Consumers cannot process it. While only older items leave, this is an info: consumers \
        are then still working through the items that they listed before it arrived. To change the limit, set \
        `thresholds.queue_s`.";
    const FIX: &str = "\
        Check the item's data and the consumers' logs. If they cannot process it, move it to the \
        dead-letter queue. A requeue keeps its priority or due time, so it may stay first.";

    fn sentence(&self) -> String {
        let since = self.since;
        if self.may_be_unseen {
            return format!(
                "{} has been first in this queue since {since:#}, but only older items have left. \
                 Consumers probably listed the queue before it arrived, and will take it when that \
                 list is used up. A consumer that is restarted takes it at once.",
                self.item.name()
            );
        }

        let usual = failing_item_advice(self.is_immovable);
        let advice = queue_advice(self.protection.as_ref(), usual);

        format!(
            "{} has been at the head of this queue since {since:#}, while later items have left. \
             Consumers pass over it, or cannot process it. {advice}",
            self.item.name()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        match tense {
            Tense::Present => {
                let state = match self.may_be_unseen {
                    true => "is first in this queue, but consumers have probably not seen it yet",
                    false => "is stuck at the head of this queue while later items leave",
                };
                format!("{} {state}.", self.item.name())
            }
            Tense::Past => {
                let state = match self.may_be_unseen {
                    true => "was first in this queue while only older items left",
                    false => "was stuck at the head of this queue while later items left",
                };
                format!("{} {state}.", self.item.name())
            }
        }
    }

    fn blocker(&self) -> Option<String> {
        Some(self.item.name().to_owned())
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        let example = |protection| Self {
            item: path(ITEM),
            since: SINCE,
            protection,
            may_be_unseen: false,
            is_immovable: false,
        };
        let unseen = Self {
            may_be_unseen: true,
            ..example(None)
        };
        let immovable = Self {
            is_immovable: true,
            ..example(None)
        };

        vec![
            example(None),
            example(Some(protection())),
            unseen,
            immovable,
        ]
    }
}

fact!(
    /// Items stay in a queue whose order and way of finishing the console only guesses.
    pub struct UnclearProgress {
        pub observation: QueueObservation,
        pub first_item: FactPath,
        pub since: Timestamp,
    }
);

fact!(
    /// An observation that would be a fault in a queue of a known library.
    #[derive(Copy)]
    pub enum QueueObservation {
        NoItemLeaves,
        /// The first item stays while later ones leave.
        FirstItemStays,
        Grows,
    }
);

impl FindingType for UnclearProgress {
    const PROFILE: Profile = Profile::new(FindingRole::Fault, Evidence::Changes(Threshold::Queue));
    const NAMES: Names = Names {
        singular: "queue with unclear progress",
        plural: "queues with unclear progress",
        label: "unclear progress",
    };
    const MEANING: &str = "\
        Items stay in a queue that was recognised by its shape alone. The console does not know in \
        which order its consumers take items, or how they finish them. An item may not be due yet, \
        or may be marked as done and deleted later. This is only an info.";
    const FIX: &str = "\
        Nothing, if the application keeps such items on purpose. If its consumers take the oldest \
        item and delete it, set the kind of this path to queue. The console then warns.";

    fn sentence(&self) -> String {
        let since = self.since;
        let observation = match self.observation {
            QueueObservation::NoItemLeaves => {
                format!("No item has left this queue since {since:#}")
            }
            QueueObservation::FirstItemStays => format!(
                "{} has had the lowest number since {since:#}, while other items have left",
                self.first_item.name()
            ),
            QueueObservation::Grows => format!("This queue has been growing since {since:#}"),
        };

        format!(
            "{observation}. This may be normal: the console does not know when this application's \
             items are due, or how it finishes them."
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let observation = match self.observation {
            QueueObservation::NoItemLeaves => tense.pick("No item is leaving", "No item left"),
            QueueObservation::FirstItemStays => tense.pick(
                "The oldest item stays while others leave",
                "The oldest item stayed while others left",
            ),
            QueueObservation::Grows => tense.pick("Items accumulate", "Items accumulated"),
        };
        format!("{observation}, which may be normal for this application.")
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        let example = |observation| Self {
            observation,
            first_item: path(ITEM),
            since: SINCE,
        };

        vec![
            example(QueueObservation::NoItemLeaves),
            example(QueueObservation::FirstItemStays),
            example(QueueObservation::Grows),
        ]
    }
}

fact!(
    /// A queue has more items than its setting allows.
    pub struct QueueTooDeep {
        pub max_depth: u32,
    }
);

impl FindingType for QueueTooDeep {
    const PROFILE: Profile = Profile::new(FindingRole::Fault, Evidence::Tree);
    const NAMES: Names = Names {
        singular: "queue with too many items",
        plural: "queues with too many items",
        label: "too many items",
    };
    const MEANING: &str = "\
        The queue has more items than the setting for its path allows, including those that are \
        taken or not due yet. This is never critical. Without such a setting, any depth is fine.";
    const FIX: &str = "\
        Add consumers, or find out why they are slow. If this depth is normal, raise the limit in \
        the queue's settings.";

    fn sentence(&self) -> String {
        format!(
            "This queue has more than {}, the limit in its setting.",
            Limit::Depth.format(self.max_depth)
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        match tense {
            Tense::Present => FindingType::sentence(self),
            Tense::Past => format!(
                "This queue had more than {}.",
                Limit::Depth.format(self.max_depth)
            ),
        }
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self { max_depth: 500 }]
    }
}

fact!(
    /// An item has waited for a consumer for longer than the setting of its queue allows.
    pub struct ItemWaitsLong {
        pub wait_s: u32,
    }
);

impl FindingType for ItemWaitsLong {
    const PROFILE: Profile = QueueTooDeep::PROFILE.with_figure(Figure::OldestItem);
    const NAMES: Names = Names {
        singular: "queue with a long wait",
        plural: "queues with a long wait",
        label: "items wait too long",
    };
    const MEANING: &str = "\
        An item is due, and no consumer has taken it for longer than the setting for its queue \
        allows. This is never critical. Without such a setting, it is not reported.";
    const FIX: &str = "\
        Add consumers, or find out why they are slow. If this wait is normal, raise the limit in \
        the queue's settings.";

    fn sentence(&self) -> String {
        format!(
            "An item has waited for more than {}, the limit in this queue's setting.",
            Limit::Wait.format(self.wait_s)
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        match tense {
            Tense::Present => FindingType::sentence(self),
            Tense::Past => format!(
                "Items waited for more than {}.",
                Limit::Wait.format(self.wait_s)
            ),
        }
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self { wait_s: 120 }]
    }
}

/// Returns the `usual` advice, unless the queue is protected. For a protected queue, returns the
/// reason for the protection instead.
fn queue_advice(protection: Option<&Protection>, usual: &str) -> String {
    protection.map_or_else(|| usual.to_owned(), Wording::sentence)
}
