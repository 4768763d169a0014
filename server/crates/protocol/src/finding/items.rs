//! Single items of a queue, and the claims on them.

use super::definition::{FindingType, Names, Tense};
use super::diagnosis::QueueDiagnosis;
#[cfg(test)]
use super::examples::{ITEM, SINCE, path, session};
use super::profile::{Evidence, FindingRole, FixKind, Profile, Threshold};
#[cfg(test)]
use crate::fact::backlog_cause::BacklogCause;
use crate::fact::{Client, FactPath, Wording, fact};
use crate::finding::summary::{Phrase, Summary};
use crate::text::duration::format_usual_claim;
use crate::{SessionId, Timestamp};

/// The maximum number of items for which one queue gets findings of one type.
pub const MAX_REPORTED_ITEMS: usize = 16;
/// The maximum number of returning items that the console follows in one queue.
pub const MAX_RETURNING_ITEMS: usize = 100;

/// The advice for an item that the console would refuse to move.
pub(super) const IMMOVABLE_ADVICE: &str = "\
    Check the item's data and the consumer's log, and restart the consumer if it hangs. The \
    console cannot move this item, so use the application's own tools for that.";

/// Says how many items keep coming back. `limit` is the number at which the counting stops. The
/// text has no full stop. Returns `None` for fewer than two.
pub fn several_poison_items(count: usize, limit: usize) -> Option<String> {
    match count {
        0 | 1 => None,
        _ if count == limit => Some(format!("At least {count} items keep coming back")),
        _ => Some(format!("{count} items keep coming back")),
    }
}

/// Returns the advice for an item that consumers may be unable to process.
pub(super) fn failing_item_advice(is_immovable: bool) -> &'static str {
    match is_immovable {
        true => IMMOVABLE_ADVICE,
        false => "Check its data, and move it to the dead-letter queue if it cannot be processed.",
    }
}

fact!(
    /// An item has been taken for longer than the threshold.
    pub struct TakenLong {
        pub claim: ItemClaim,
        /// The median duration of recent claims in the queue. `null` while too few claims are
        /// known.
        pub usual_ms: Option<u32>,
    }
);

impl FindingType for TakenLong {
    const PROFILE: Profile =
        Profile::new(FindingRole::ExplainsStall, Evidence::Tree).with_fix(FixKind::GiveBack);
    const NAMES: Names = Names {
        singular: "stuck item",
        plural: "stuck items",
        label: "stuck item",
    };
    const MEANING: &str = "\
        A consumer has had an item for twice the ordinary time, and at least 30 seconds (by \
        default). It is slow or hung, or has forgotten the item. Meanwhile, other consumers skip \
        it. If the backlog has grown, this is critical after three times the ordinary time, and \
        at least a minute. Until five claims are known, it takes at least 5 minutes, and is only \
        a warning. The limits are higher where claims vary widely. To change them, set \
        `thresholds.waiting_s` and `thresholds.taken_s`.";
    const FIX: &str = "\
        Restart the consumer if it hangs. If no other one takes the item then, start another. \
        You can also requeue the item, but it may be processed twice.";

    fn sentence(&self) -> String {
        let sentence = self.claim.sentence("is stuck");
        match self.usual_ms.map(format_usual_claim) {
            Some(usual) => format!("{sentence} An item typically takes {usual}."),
            None => sentence,
        }
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        if tense == Tense::Past {
            return Summary::from(format!(
                "{} took {} at {:#} and held on to it.",
                self.claim.consumer_name().unwrap_or("A consumer"),
                self.claim.item.name(),
                self.claim.since
            ));
        }

        let consumer = self
            .claim
            .consumer_name()
            .map_or("A consumer".into(), |name| Phrase::Blocker(name.to_owned()));

        Summary {
            headline: vec![consumer, " is stuck on one item".into()],
            detail: vec![
                format!(
                    "It took {} at {:#} and still has it.",
                    self.claim.item.name(),
                    self.claim.since
                )
                .into(),
            ],
        }
    }

    fn blocker(&self) -> Option<String> {
        self.claim.consumer()
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.claim.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        let claims = [
            ItemClaim::example(
                Some(session()),
                Some("10.2.0.7:51234"),
                ConsumerActivity::Idle,
            ),
            ItemClaim::example(None, None, ConsumerActivity::Unknown),
            ItemClaim {
                is_immovable: true,
                ..ItemClaim::example(None, None, ConsumerActivity::Unknown)
            },
        ];

        claims
            .into_iter()
            .zip([Some(1_800), None, None])
            .map(|(claim, usual_ms)| Self { claim, usual_ms })
            .collect()
    }
}

fact!(
    /// The consumer that has taken an item has no connection.
    pub struct ConsumerDisconnected {
        pub claim: ItemClaim,
    }
);

impl FindingType for ConsumerDisconnected {
    const PROFILE: Profile =
        Profile::new(FindingRole::Fault, Evidence::Sessions).with_fix(FixKind::GiveBack);
    const NAMES: Names = Names {
        singular: "disconnected consumer",
        plural: "disconnected consumers",
        label: "consumer disconnected",
    };
    const MEANING: &str = "\
        A consumer took an item and is no longer connected to any server. Meanwhile, other \
        consumers skip the item.";
    const FIX: &str = "\
        The item becomes available again when the consumer's session expires, but idle Curator \
        consumers notice that only when the queue changes. If you are sure that the consumer is \
        dead, requeue the item now, which also wakes them.";

    fn sentence(&self) -> String {
        self.claim.sentence("is unfinished")
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        match tense {
            Tense::Present => format!(
                "The consumer that took {} is disconnected.",
                self.claim.item.name()
            ),
            Tense::Past => format!(
                "{} took {} at {:#} and held on to it.",
                self.claim.consumer_name().unwrap_or("A consumer"),
                self.claim.item.name(),
                self.claim.since
            ),
        }
    }

    fn blocker(&self) -> Option<String> {
        self.claim.consumer()
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.claim.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self {
            claim: ItemClaim::example(Some(session()), None, ConsumerActivity::Disconnected),
        }]
    }
}

fact!(
    /// A consumer's claim on an item.
    pub struct ItemClaim {
        pub item: FactPath,
        pub since: Timestamp,
        /// The consumer's session. `null` if the claim is persistent, or its owner is unknown.
        pub session: Option<SessionId>,
        /// The consumer that has taken the item. `null` in incidents that older versions recorded.
        #[serde(default)]
        pub consumer: Option<Client>,
        pub activity: ConsumerActivity,
        /// Whether the console would refuse to requeue the item.
        #[serde(default)]
        pub is_immovable: bool,
    }
);

impl ItemClaim {
    fn sentence(&self, state: &str) -> String {
        let consumer = match (self.session, self.consumer_name()) {
            (Some(session), Some(name)) => format!("{name} (session {session})"),
            (Some(session), None) => format!("session {session}"),
            (None, name) => name.unwrap_or("an unknown consumer").to_owned(),
        };

        let explanation = match self.activity {
            ConsumerActivity::Disconnected => {
                "The consumer is disconnected. The item will be available again when its session \
                 expires."
            }
            ConsumerActivity::Idle => {
                "The session is only sending pings, so the consumer is either still working or \
                 has forgotten the item."
            }
            ConsumerActivity::Unknown if self.is_immovable => {
                "Check the consumer. The item will be available again when the session ends."
            }
            ConsumerActivity::Unknown => {
                "Check the consumer. The item will be available again when it is requeued or the \
                 session ends."
            }
        };

        format!(
            "{} {state}: {consumer} took it at {:#}. {explanation}",
            self.item.name(),
            self.since
        )
    }

    fn consumer_name(&self) -> Option<&str> {
        self.consumer.as_ref()?.visible_name_or_address()
    }

    /// Returns the consumer's name or address, or its session if neither is known.
    fn consumer(&self) -> Option<String> {
        match self.consumer_name() {
            Some(name) => Some(name.to_owned()),
            None => self.session.map(|session| session.to_string()),
        }
    }

    #[cfg(test)]
    fn example(
        session: Option<SessionId>,
        address: Option<&str>,
        activity: ConsumerActivity,
    ) -> Self {
        Self {
            item: path(ITEM),
            since: SINCE,
            session,
            consumer: path(ITEM)
                .path()
                .map(|claim| Client::new(claim, None, session).with_address(address)),
            activity,
            is_immovable: false,
        }
    }
}

fact!(
    /// The state of a consumer's session, as the servers report it.
    #[derive(Copy)]
    pub enum ConsumerActivity {
        Disconnected,
        /// The session's last request was a ping.
        Idle,
        /// The session is sending requests, or no server has reported it.
        Unknown,
    }
);

fact!(
    /// Consumers have claims on items that do not exist.
    pub struct OrphanedClaim {
        pub count: u32,
        pub example: FactPath,
    }
);

impl FindingType for OrphanedClaim {
    const PROFILE: Profile = Profile::new(FindingRole::Fault, Evidence::Tree);
    const NAMES: Names = Names {
        singular: "claim without an item",
        plural: "claims without an item",
        label: "claim without an item",
    };
    const MEANING: &str = "\
        For at least five seconds, a consumer has had a claim on an item that no longer exists. \
        Either the item was deleted while it was being processed, or the consumer did not delete \
        its claim.";
    const FIX: &str = "\
        The claim does not block other items, and disappears when the consumer's session ends. If \
        such claims pile up, check how the consumer finishes its items.";

    fn sentence(&self) -> String {
        let example = self.example.name();
        let problem = match self.count {
            1 => format!("{example} is marked as taken but no longer exists"),
            count => format!(
                "{count} items are marked as taken but no longer exist, for example {example}"
            ),
        };

        format!(
            "{problem}. This happens if an item is deleted while it is being processed, or if a consumer \
             does not delete its claim. A claim disappears when its consumer's session ends."
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let is = tense.pick("is", "was");
        let exists = tense.pick("exists", "existed");
        format!(
            "{} {is} marked as taken but no longer {exists}.",
            self.example.name()
        )
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        let example = |count| Self {
            count,
            example: path(ITEM),
        };

        vec![example(1), example(3)]
    }
}

fact!(
    /// Consumers take and return one item again and again.
    pub struct PoisonLoop {
        pub item: FactPath,
        /// The number of retries, rounded down to 1, 2, 5, 10, 20, 50 and so on.
        pub min_retries: u32,
        pub since: Timestamp,
        pub evidence: RetryEvidence,
        /// Whether the console would refuse to move the item to the dead letters.
        #[serde(default)]
        pub is_immovable: bool,
        /// The time at which items began to come back in this queue, if it was before `since`.
        #[serde(default)]
        pub changed_at: Option<Timestamp>,
        #[serde(default)]
        pub diagnosis: QueueDiagnosis,
    }
);

impl FindingType for PoisonLoop {
    const PROFILE: Profile = Profile::new(
        FindingRole::ExplainsStall,
        Evidence::Changes(Threshold::Returns),
    )
    .with_fix(FixKind::DeadLetter);
    const NAMES: Names = Names {
        singular: "poison item",
        plural: "poison items",
        label: "poison item",
    };
    const MEANING: &str = "\
        An item was taken and returned at least 5 times (by default) within ten minutes, so its \
        consumers are probably failing on it. In a queue without claims, the console recognises \
        the item by its data, so a producer that keeps sending the same data looks the same. With \
        claims, equal data counts only if it comes back before the claim has ended. To change the \
        limit, set `thresholds.returns`.";
    const FIX: &str = "\
        Check the item's data and the consumer's log. If the item cannot be processed, move it to \
        the dead-letter queue. You can put it back once the bug is fixed. If many items come back, \
        first find out what they have in common.";

    fn sentence(&self) -> String {
        let Self {
            min_retries, since, ..
        } = *self;
        let (verdict, reason) = match self.evidence {
            RetryEvidence::Claims | RetryEvidence::ClaimsBesideItem => ("is", ""),
            RetryEvidence::SameDataUnderClaim => (
                "is likely",
                " The same data comes back each time, before its consumer's claim has ended.",
            ),
            RetryEvidence::SameDataAtOnce => (
                "is likely",
                " The same data comes back each time it leaves. A producer that repeats the same \
                 data would look the same.",
            ),
            RetryEvidence::SameDataLater => (
                "may be",
                " Either its consumer keeps failing and putting it back, or a producer regularly \
                 adds the same data.",
            ),
        };

        let advice = match (self.several_items(), self.is_immovable) {
            (None, is_immovable) => failing_item_advice(is_immovable),
            (Some(_), false) => {
                "Find out from the consumers' logs why these items fail, and move those that \
                 cannot be processed to the dead-letter queue."
            }
            (Some(_), true) => {
                "Find out from the consumers' logs why these items fail. The console cannot move \
                 them, so use the application's own tools for that."
            }
        };

        // The sentence of the cause has the number of items too.
        let extent = match &self.diagnosis.cause {
            Some(cause) => Some(format!("{} ", cause.sentence())),
            None => self.several_items().map(|count| format!("{count}. ")),
        };

        let began = (self.changed_at).map(|at| format!("Items began to come back at {at:#}. "));

        format!(
            "{}{}{} {verdict} a poison item: it has been retried at least {min_retries} times since \
             {since:#}.{reason} {advice}",
            extent.unwrap_or_default(),
            began.unwrap_or_default(),
            self.item.name()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let retries = self.retries(tense);
        let Some(count) = self.several_items() else {
            return Summary::from(retries);
        };

        let headline = match tense {
            Tense::Present => count,
            Tense::Past => "Several items kept coming back".to_owned(),
        };
        let plain = Summary {
            headline: vec![headline.into()],
            detail: vec![retries.clone().into()],
        };
        self.diagnosis.summary(tense, plain, retries)
    }

    fn past_sentence(&self) -> Option<String> {
        let event = match self.evidence.is_by_data() {
            true => "An item with the same data came back",
            false => "An item was retried",
        };
        let count = self.diagnosis.items.filter(|count| *count > 1);
        let extent = count.map(|count| format!("At least {count} items came back. "));

        Some(format!(
            "{}{event} at least {} times.",
            extent.unwrap_or_default(),
            self.min_retries
        ))
    }

    fn blocker(&self) -> Option<String> {
        Some(self.item.name().to_owned())
    }

    fn began(&self) -> Option<Timestamp> {
        self.changed_at.or(Some(self.since))
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        let example = |evidence| Self {
            item: path(ITEM),
            min_retries: 200,
            since: SINCE,
            evidence,
            is_immovable: false,
            changed_at: None,
            diagnosis: QueueDiagnosis::default(),
        };
        let several = |items, cause| Self {
            changed_at: Some(Timestamp(SINCE.0 - 60_000)),
            diagnosis: QueueDiagnosis::example(items, cause),
            ..example(RetryEvidence::Claims)
        };

        let mut examples = vec![
            example(RetryEvidence::Claims),
            Self {
                is_immovable: true,
                ..example(RetryEvidence::ClaimsBesideItem)
            },
            example(RetryEvidence::SameDataAtOnce),
            example(RetryEvidence::SameDataLater),
            example(RetryEvidence::SameDataUnderClaim),
            several(41, None),
            Self {
                is_immovable: true,
                ..several(100, None)
            },
        ];
        let causes = BacklogCause::examples().into_iter();
        let causes = causes.filter(|cause| matches!(cause, BacklogCause::RepeatedWork { .. }));
        examples.extend(causes.map(|cause| several(41, Some(cause))));
        examples
    }
}

impl PoisonLoop {
    fn several_items(&self) -> Option<String> {
        several_poison_items(self.diagnosis.items? as usize, MAX_RETURNING_ITEMS)
    }

    fn retries(&self, tense: Tense) -> String {
        let event = match self.evidence.is_by_data() {
            true => {
                let came = tense.pick("has come", "came");
                format!("An item with the same data {came} back")
            }
            false => {
                let was = tense.pick("has been", "was");
                format!("{} {was} retried", self.item.name())
            }
        };
        format!("{event} at least {} times.", self.min_retries)
    }
}

fact!(
    /// The evidence that consumers keep retrying an item.
    #[derive(Copy)]
    pub enum RetryEvidence {
        /// The same znode was claimed again.
        Claims,
        /// The same znode was claimed again, in a queue that stores its claims in the directory of
        /// the items.
        ClaimsBesideItem,
        /// An item with the same data was added right after the item had left a queue without
        /// claims.
        SameDataAtOnce,
        /// An item with the same data was added some time after the item had left a queue without
        /// claims.
        SameDataLater,
        /// An item with the same data was added in the transaction that deleted the item, or while
        /// the item's claim still existed.
        SameDataUnderClaim,
    }
);

impl RetryEvidence {
    fn is_by_data(self) -> bool {
        !matches!(self, Self::Claims | Self::ClaimsBesideItem)
    }
}

fact!(
    /// Curator has appended another sequence number to the name of an item (CURATOR-56).
    pub struct GrowingName {
        pub item: FactPath,
    }
);

impl FindingType for GrowingName {
    const PROFILE: Profile = Profile::new(FindingRole::Fault, Evidence::Tree);
    const NAMES: Names = Names {
        singular: "item with a growing name",
        plural: "items with growing names",
        label: "name keeps growing",
    };
    const MEANING: &str = "\
        An item's name ends with several sequence numbers. Old versions of Curator append one each \
        time a consumer returns the item (CURATOR-56). The console does not count it as an item, but \
        Curator 5.9 still consumes it.";
    const FIX: &str = "Check the consumer's log to see why it returns the item, and check its version of Curator.";

    fn sentence(&self) -> String {
        format!(
            "{} ends with several sequence numbers, so an old version of Curator may keep returning it \
             (CURATOR-56). Check the consumer's log.",
            self.item.name()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let has = tense.pick("has", "had");
        format!(
            "The name of {} {has} several sequence numbers.",
            self.item.name()
        )
    }

    fn blocker(&self) -> Option<String> {
        Some(self.item.name().to_owned())
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self {
            item: path("jobs/queue-00000000030000000008"),
        }]
    }
}
