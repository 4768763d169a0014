//! Whether the console itself still watches a cluster.

use super::definition::{FindingType, Names, Past};
#[cfg(test)]
use super::examples::SINCE;
use super::profile::{Evidence, FindingRole, Profile};
use crate::Timestamp;
use crate::fact::{Wording as _, fact};
use crate::mirror_error::MirrorError;
use crate::summary::Summary;

fact!(
    /// The mirror is not live, and no outage explains that.
    pub struct NoLiveData {
        pub since: Timestamp,
        /// The mirror's last error.
        pub cause: Option<Box<MirrorError>>,
    }
);

impl NoLiveData {
    fn is_too_large(&self) -> bool {
        matches!(
            self.cause.as_deref(),
            Some(MirrorError::TreeTooLarge { .. })
        )
    }
}

impl FindingType for NoLiveData {
    const PROFILE: Profile = Profile {
        role: FindingRole::Fault,
        evidence: Evidence::Ensemble(None),
        fix: None,
        figure: None,
    };
    const NAMES: Names = Names {
        singular: "unwatched cluster",
        plural: "unwatched clusters",
        label: "no live data",
    };
    const MEANING: &str = "\
        The tree does not fit into the console's memory, one of the console's tasks has crashed, or \
        it has had no live data for two minutes and no scan is making progress. It detects no \
        problems of locks and queues until it is live again. ZooKeeper itself may be healthy.";
    const FIX: &str = "\
        If the tree is too large, leave out subtrees as the Overview suggests, or raise the memory \
        limit. A crashed task restarts by itself. Otherwise, check the console's connect string and \
        credentials, and the load of its server.";

    fn sentence(&self) -> String {
        let since = self.since;
        let cause = match &self.cause {
            // Alerts are plain text.
            Some(cause) => cause.sentence().replace('`', ""),
            None => "Check the server that it is connected to.".to_owned(),
        };
        if self.is_too_large() {
            return cause;
        }

        format!(
            "The console has had no live data since {since:#}, so locks and queues are not \
             watched. {cause}"
        )
    }

    fn summary(&self) -> impl Into<Summary> {
        let sentence = if self.is_too_large() {
            "Not enough memory: locks and queues are not watched."
        } else {
            "No live data: locks and queues are not watched."
        };
        sentence.to_owned()
    }

    fn past(&self) -> Past {
        let sentence = if self.is_too_large() {
            "The tree did not fit into the console's memory."
        } else {
            "The console had no live data."
        };
        Past::brief(sentence.to_owned())
    }

    fn blocker(&self) -> Option<String> {
        None
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        let example = |cause: Option<MirrorError>| Self {
            since: SINCE,
            cause: cause.map(Box::new),
        };

        vec![
            example(Some(MirrorError::TreeTooLarge {
                limit_bytes: 1 << 30,
            })),
            example(Some(MirrorError::Throttled)),
            example(None),
        ]
    }
}
