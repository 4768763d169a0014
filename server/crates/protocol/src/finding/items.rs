//! Single items of a queue, and the claims on them.

use super::definition::{FindingType, Names, Past};
#[cfg(test)]
use super::examples::{ITEM, SINCE, path, session};
use super::profile::{Evidence, FindingRole, FixKind, Profile, Threshold};
use crate::fact::{FactPath, Verbatim, fact};
use crate::{SessionId, Timestamp};

fact!(
    /// An item has been taken for longer than the threshold.
    pub struct TakenLong {
        pub claim: ItemClaim,
    }
);

impl FindingType for TakenLong {
    const PROFILE: Profile = Profile {
        role: FindingRole::ExplainsStall,
        evidence: Evidence::Tree,
        fix: Some(FixKind::GiveBack),
        figure: None,
    };
    const NAMES: Names = Names {
        singular: "stuck item",
        plural: "stuck items",
        label: "stuck item",
    };
    const MEANING: &str = "\
        A consumer has kept an item for longer than `thresholds.taken_s`. It is slow, hangs, or \
        has forgotten the item. Other consumers skip the item meanwhile.";
    const FIX: &str = "\
        Check the consumer, and stop it if it hangs. You can also return the item to the queue, \
        but a consumer that still works then processes it too.";

    fn sentence(&self) -> String {
        self.claim.sentence("is stuck")
    }

    fn summary(&self) -> String {
        format!(
            "A consumer took {} at {:#} and still has it.",
            self.claim.item.name(),
            self.claim.since
        )
    }

    fn past(&self) -> Past {
        Past::brief(format!(
            "A consumer took {} at {:#} and kept it.",
            self.claim.item.name(),
            self.claim.since
        ))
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
        ];

        claims.map(|claim| Self { claim }).into()
    }
}

fact!(
    /// The consumer that has taken an item has no connection.
    pub struct ConsumerDisconnected {
        pub claim: ItemClaim,
    }
);

impl FindingType for ConsumerDisconnected {
    const PROFILE: Profile = Profile {
        role: FindingRole::Fault,
        evidence: Evidence::Reports,
        fix: Some(FixKind::GiveBack),
        figure: None,
    };
    const NAMES: Names = Names {
        singular: "item of a disconnected consumer",
        plural: "items of disconnected consumers",
        label: "consumer disconnected",
    };
    const MEANING: &str = "\
        A consumer has taken an item, and its session has no connection to any server. Other \
        consumers skip the item meanwhile.";
    const FIX: &str = "\
        Wait: the item is free again when the session expires. If the consumer is certainly dead, \
        you can return the item to the queue at once.";

    fn sentence(&self) -> String {
        self.claim.sentence("is not finished")
    }

    fn summary(&self) -> String {
        format!(
            "The consumer that took {} has no connection.",
            self.claim.item.name()
        )
    }

    fn past(&self) -> Past {
        Past::brief(format!(
            "A consumer took {} at {:#} and kept it.",
            self.claim.item.name(),
            self.claim.since
        ))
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
        /// `null` if the claim is persistent, or its owner is unknown.
        pub session: Option<SessionId>,
        /// The address of the consumer, if a server reported it.
        pub address: Option<Verbatim>,
        pub activity: ConsumerActivity,
    }
);

impl ItemClaim {
    fn sentence(&self, state: &str) -> String {
        let consumer = match (self.session, &self.address) {
            (Some(session), Some(address)) => format!("{} (session {session})", address.text()),
            (Some(session), None) => format!("session {session}"),
            (None, _) => "an unknown consumer".to_owned(),
        };

        let explanation = match self.activity {
            ConsumerActivity::Disconnected => {
                "The session has no connection; the item is free again when it expires."
            }
            ConsumerActivity::Idle => {
                "The session sends nothing but pings: the consumer is still working, or has \
                 forgotten the item."
            }
            ConsumerActivity::Unknown => {
                "Check the consumer. The item is free again when it is given back or the session \
                 ends."
            }
        };

        format!(
            "{} {state}: {consumer} took it at {:#}. {explanation}",
            self.item.name(),
            self.since
        )
    }

    /// Its address, or else its session.
    fn consumer(&self) -> Option<String> {
        match &self.address {
            Some(address) => Some(address.text().to_owned()),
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
            address: address.map(Verbatim::new),
            activity,
        }
    }
}

fact!(
    /// The state of a consumer's session, as the servers report it.
    #[derive(Copy)]
    pub enum ConsumerActivity {
        Disconnected,
        /// Its last request was a ping.
        Idle,
        /// It sends requests, or no server has reported it.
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
    const PROFILE: Profile = Profile {
        role: FindingRole::Fault,
        evidence: Evidence::Tree,
        fix: None,
        figure: None,
    };
    const NAMES: Names = Names {
        singular: "claim without an item",
        plural: "claims without an item",
        label: "claim without an item",
    };
    const MEANING: &str = "\
        A consumer has had a claim on an item that no longer exists, for at least five seconds. \
        Either the item was deleted while it was processed, or the consumer did not delete its \
        claim.";
    const FIX: &str = "\
        The claim blocks no other item, and ends with the consumer's session. If such claims \
        accumulate, check how the consumer finishes its items.";

    fn sentence(&self) -> String {
        let count = self.count;
        let example = self.example.name();
        let problem = match self.count {
            1 => format!("{example} is marked as taken but no longer exists"),
            _ => {
                format!(
                    "{count} items are marked as taken but no longer exist, for example {example}"
                )
            }
        };

        format!(
            "{problem}. Either the item was deleted while its consumer processed it, or the \
             consumer did not delete its claim. The claim is deleted when the session of the \
             consumer ends."
        )
    }

    fn summary(&self) -> String {
        format!(
            "{} is marked as taken, but no longer exists.",
            self.example.name()
        )
    }

    fn past(&self) -> Past {
        Past::brief(format!(
            "{} was marked as taken, but no longer existed.",
            self.example.name()
        ))
    }

    fn blocker(&self) -> Option<String> {
        None
    }

    fn began(&self) -> Option<Timestamp> {
        None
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
        /// Rounded down to 1, 2, 5, 10, 20, 50 and so on.
        pub min_retries: u32,
        pub since: Timestamp,
        pub evidence: RetryEvidence,
    }
);

impl FindingType for PoisonLoop {
    const PROFILE: Profile = Profile {
        role: FindingRole::ExplainsStall,
        evidence: Evidence::Changes(Threshold::Returns),
        fix: Some(FixKind::DeadLetter),
        figure: None,
    };
    const NAMES: Names = Names {
        singular: "poison item",
        plural: "poison items",
        label: "poison item",
    };
    const MEANING: &str = "\
        An item was taken and returned at least `thresholds.returns` times within ten minutes, so \
        its consumers probably fail on it. Where a queue has no claims, the console recognises \
        the item by its data. A producer that repeats the same data looks alike.";
    const FIX: &str = "\
        Read the item's data and the consumer's log. If it cannot be processed, move it to the \
        dead letters. You can put it back after the fix.";

    fn sentence(&self) -> String {
        let retries = self.min_retries;
        let since = self.since;
        let (verdict, cause) = match self.evidence {
            RetryEvidence::Claims => ("is", ""),
            RetryEvidence::SameDataAtOnce => {
                ("is likely", " The same data returns each time it leaves.")
            }
            RetryEvidence::SameDataLater => (
                "may be",
                " Either its consumer fails and puts it back, or a producer adds the same data \
                 regularly.",
            ),
        };

        format!(
            "{} {verdict} a poison item: it was retried at least {retries} times since \
             {since:#}.{cause} Look at its data, and move it to the dead letters if it cannot be \
             processed.",
            self.item.name()
        )
    }

    fn summary(&self) -> String {
        let min_retries = self.min_retries;
        match self.evidence {
            RetryEvidence::Claims | RetryEvidence::SameDataAtOnce => format!(
                "{} has been retried at least {min_retries} times.",
                self.item.name()
            ),
            RetryEvidence::SameDataLater => {
                format!("An item with the same data has come back at least {min_retries} times.")
            }
        }
    }

    fn past(&self) -> Past {
        Past {
            sentence: format!("An item was retried at least {} times.", self.min_retries),
            summary: format!(
                "{} was retried at least {} times.",
                self.item.name(),
                self.min_retries
            ),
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
        let example = |evidence| Self {
            item: path(ITEM),
            min_retries: 200,
            since: SINCE,
            evidence,
        };

        vec![
            example(RetryEvidence::Claims),
            example(RetryEvidence::SameDataAtOnce),
            example(RetryEvidence::SameDataLater),
        ]
    }
}

fact!(
    /// Why an item is considered to be retried.
    #[derive(Copy)]
    pub enum RetryEvidence {
        /// The same znode was claimed again.
        Claims,
        /// An item with the same data was added right after it had left.
        SameDataAtOnce,
        /// An item with the same data was added some time after it had left.
        SameDataLater,
    }
);

fact!(
    /// Curator has appended another sequence number to the name of an item (CURATOR-56).
    pub struct GrowingName {
        pub item: FactPath,
    }
);

impl FindingType for GrowingName {
    const PROFILE: Profile = Profile {
        role: FindingRole::Fault,
        evidence: Evidence::Tree,
        fix: None,
        figure: None,
    };
    const NAMES: Names = Names {
        singular: "name that keeps growing",
        plural: "names that keep growing",
        label: "name keeps growing",
    };
    const MEANING: &str = "\
        The name of an item ends with several sequence numbers. Curator appended one when a \
        consumer returned the item (CURATOR-56). Consumers ignore it now.";
    const FIX: &str = "Add its data as a new item, and delete the old one.";

    fn sentence(&self) -> String {
        format!(
            "{} ends with several sequence numbers: a consumer returned this item, and another \
             number was appended to its name (CURATOR-56). Consumers ignore it now. Add its data \
             as a new item, and delete this one.",
            self.item.name()
        )
    }

    fn summary(&self) -> String {
        format!(
            "Consumers ignore {}, because its name has several sequence numbers.",
            self.item.name()
        )
    }

    fn past(&self) -> Past {
        Past::brief(format!(
            "Consumers ignored {}, because its name had several sequence numbers.",
            self.item.name()
        ))
    }

    fn blocker(&self) -> Option<String> {
        Some(self.item.name().to_owned())
    }

    fn began(&self) -> Option<Timestamp> {
        None
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self {
            item: path("jobs/queue-00000000030000000008"),
        }]
    }
}
