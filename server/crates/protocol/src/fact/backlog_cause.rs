//! The causes of a backlog at a queue. Explanations and findings share them.

use serde::{Deserialize, Serialize};

use crate::ZnodePath;
use crate::access::redact::{Reader, Redact};
use crate::fact::cause::{ClientLabel, InnerLock, Part};
use crate::fact::fact;

fact!(
    #[code(BacklogCauseCode)]
    /// A cause of the backlog at a queue. Durations of attempts are means, and include the attempts
    /// that still run.
    pub enum BacklogCause {
        /// More items arrive than before.
        MoreArrivals {
            /// The values that the additional items have. The rates are then those of these items.
            values: Option<FieldValues>,
            before_per_hour: u64,
            after_per_hour: u64,
            part: Part,
        },
        /// Many items arrived in a short time, and the queue needs longer to work them off.
        Burst {
            values: Option<FieldValues>,
            /// The number of items beyond the usual arrivals.
            items: u64,
            within_ms: u64,
            part: Part,
        },
        FewerConsumers {
            before: u32,
            after: u32,
            part: Part,
        },
        /// Some consumers take longer for an attempt than the rest.
        SlowConsumers {
            /// The slow consumers, sorted by name.
            consumers: Vec<ClientLabel>,
            /// The time that the other consumers take.
            usual_ms: u64,
            slow_ms: u64,
            part: Part,
        },
        /// Attempts take longer than before, and no consumer or kind of item stands out.
        LongerAttempts {
            before_ms: u64,
            after_ms: u64,
            part: Part,
        },
        /// Some items take much longer than the rest, whichever consumer has them.
        SlowItems {
            /// The values that the slow items have. Without them, `usual_ms` and `slow_ms` are the
            /// means of all attempts before and after the change.
            values: Option<FieldValues>,
            usual_ms: u64,
            slow_ms: u64,
            part: Part,
        },
        /// Consumers return items, and work on them again.
        RepeatedWork {
            values: Option<FieldValues>,
            /// The number of different items that came back, if it is known.
            items: Option<u64>,
            /// The share of the attempts after which the item came back.
            percent: u32,
            part: Part,
        },
        /// Urgent items take all the time of the consumers, so the less urgent ones stay.
        Starvation {
            /// The most urgent of the priorities that starve. Lower numbers are more urgent.
            priority: i64,
            /// The number of such items that arrived, and were not taken.
            items: u64,
            part: Part,
        },
        /// Consumers spend `percent` of their attempts waiting for a lock.
        LockWaits {
            lock: InnerLock,
            percent: u32,
            part: Part,
        },
        /// An item takes longer as the queue grows, as if consumers listed all items for each one.
        Listing {
            short_depth: u64,
            short_ms: u64,
            long_depth: u64,
            long_ms: u64,
            part: Part,
        },
        /// Fewer items leave a queue whose consumers the console cannot see.
        FewerDepartures {
            before_per_hour: u64,
            after_per_hour: u64,
            part: Part,
        },
        /// The backlog has clearly risen, and no single cause stands out.
        MoreWaiting {
            /// The number of waiting items before the rise, and at its highest.
            before: u64,
            after: u64,
            part: Part,
        },
    }
);

/// Values of one field of a queue's items, such as `delete` in the field `type`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FieldValues {
    /// The queue from whose items the values were taken, or `/` if they are masked.
    pub queue: ZnodePath,
    pub field: String,
    /// The values, sorted. Empty if the data of the items is masked for the reader.
    pub values: Vec<String>,
}

impl BacklogCause {
    pub(crate) fn part(&self) -> Part {
        match self {
            Self::MoreArrivals { part, .. }
            | Self::Burst { part, .. }
            | Self::FewerConsumers { part, .. }
            | Self::SlowConsumers { part, .. }
            | Self::LongerAttempts { part, .. }
            | Self::SlowItems { part, .. }
            | Self::RepeatedWork { part, .. }
            | Self::Starvation { part, .. }
            | Self::LockWaits { part, .. }
            | Self::Listing { part, .. }
            | Self::FewerDepartures { part, .. }
            | Self::MoreWaiting { part, .. } => *part,
        }
    }

    pub fn part_mut(&mut self) -> &mut Part {
        match self {
            Self::MoreArrivals { part, .. }
            | Self::Burst { part, .. }
            | Self::FewerConsumers { part, .. }
            | Self::SlowConsumers { part, .. }
            | Self::LongerAttempts { part, .. }
            | Self::SlowItems { part, .. }
            | Self::RepeatedWork { part, .. }
            | Self::Starvation { part, .. }
            | Self::LockWaits { part, .. }
            | Self::Listing { part, .. }
            | Self::FewerDepartures { part, .. }
            | Self::MoreWaiting { part, .. } => part,
        }
    }

    /// Returns the values of a field that this cause names.
    pub fn values(&self) -> Option<&FieldValues> {
        match self {
            Self::MoreArrivals { values, .. }
            | Self::Burst { values, .. }
            | Self::SlowItems { values, .. }
            | Self::RepeatedWork { values, .. } => values.as_ref(),
            _ => None,
        }
    }
}

impl Redact for FieldValues {
    fn redact(&mut self, reader: &dyn Reader) {
        if !reader.can_see_all_data(&self.queue) {
            self.values.clear();
            self.queue = ZnodePath::root();
        }
    }
}

#[cfg(test)]
impl BacklogCause {
    /// Returns each cause while it lasts and after its end, with and without values.
    pub(crate) fn examples() -> Vec<Self> {
        use crate::wording::tests::{CLIENT_NAME, DATA, znode};

        let consumer = ClientLabel::new(CLIENT_NAME, vec![znode("jobs")]);
        let values = FieldValues {
            queue: znode("jobs"),
            field: "type".to_owned(),
            values: vec![DATA.to_owned()],
        };
        let (usual_ms, slow_ms) = (400, 2_400);

        let mut examples = Vec::new();
        for part in Part::EXAMPLES {
            for values in [None, Some(values.clone())] {
                examples.extend([
                    Self::MoreArrivals {
                        values: values.clone(),
                        before_per_hour: 1_440,
                        after_per_hour: 4_320,
                        part,
                    },
                    Self::Burst {
                        values: values.clone(),
                        items: 500,
                        within_ms: 20_000,
                        part,
                    },
                    Self::SlowItems {
                        values: values.clone(),
                        usual_ms,
                        slow_ms,
                        part,
                    },
                    Self::RepeatedWork {
                        values,
                        items: Some(41),
                        percent: 50,
                        part,
                    },
                ]);
            }
            examples.extend([
                Self::FewerConsumers {
                    before: 5,
                    after: 2,
                    part,
                },
                Self::SlowConsumers {
                    consumers: vec![consumer.clone()],
                    usual_ms,
                    slow_ms,
                    part,
                },
                Self::LongerAttempts {
                    before_ms: usual_ms,
                    after_ms: slow_ms,
                    part,
                },
                Self::Starvation {
                    priority: 200,
                    items: 46,
                    part,
                },
                Self::LockWaits {
                    lock: InnerLock(Some(znode("locks/ledger"))),
                    percent: 80,
                    part,
                },
                Self::Listing {
                    short_depth: 100,
                    short_ms: usual_ms,
                    long_depth: 9_000,
                    long_ms: slow_ms,
                    part,
                },
                Self::FewerDepartures {
                    before_per_hour: 3_600,
                    after_per_hour: 1_440,
                    part,
                },
                Self::MoreWaiting {
                    before: 3,
                    after: 240,
                    part,
                },
            ]);
        }
        examples
    }
}
