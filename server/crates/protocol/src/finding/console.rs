//! Findings about the console itself: whether it still watches a cluster, can save its data, and
//! can deliver its alerts.

use super::definition::{FindingType, Names, Tense};
#[cfg(test)]
use super::examples::SINCE;
use super::profile::{Evidence, FindingRole, Profile};
use crate::Timestamp;
use crate::fact::mirror_error::MirrorError;
use crate::fact::{Verbatim, Wording as _, fact};
use crate::finding::summary::Summary;

/// The profile of problems in the console itself. These problems are detected even while the mirror
/// is not live, and say nothing about ZooKeeper's health.
const CONSOLE_FAULT: Profile = Profile::new(FindingRole::Fault, Evidence::Ensemble(None));

fact!(
    /// The mirror is not live for much of the time, and no outage explains that.
    pub struct NoLiveData {
        pub since: Timestamp,
        /// The mirror's last error.
        pub cause: Option<Box<MirrorError>>,
        /// Whether the mirror is live now and then.
        #[serde(default)]
        pub is_intermittent: bool,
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
    const PROFILE: Profile = CONSOLE_FAULT;
    const NAMES: Names = Names {
        singular: "unwatched cluster",
        plural: "unwatched clusters",
        label: "no live data",
    };
    const MEANING: &str = "\
        The tree does not fit into the console's memory, one of the console's tasks has crashed, or \
        it has had no live data for two of the last five minutes, apart from scans that make \
        progress. It detects problems of locks and queues only while it is live. ZooKeeper itself \
        may be healthy.";
    const FIX: &str = "\
        If the tree is too large, leave out subtrees as the Overview suggests, or raise the memory \
        limit. A crashed task restarts by itself. Otherwise, check the console's connect string and \
        credentials, its network, and the load of its machine and of its server.";

    fn sentence(&self) -> String {
        let since = self.since;
        let cause = match &self.cause {
            // The backticks are removed because alerts are plain text.
            Some(cause) => cause.sentence().replace('`', ""),
            None => "Check the server that it is connected to.".to_owned(),
        };
        if self.is_too_large() {
            return cause;
        }
        if self.is_intermittent {
            return format!(
                "The console has lost its live data again and again since {since:#}, so it finds \
                 problems of locks and queues late or not at all. {cause}"
            );
        }

        format!(
            "The console has had no live data since {since:#}, so locks and queues are not \
             watched. {cause}"
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        match tense {
            Tense::Present => {
                let sentence = if self.is_too_large() {
                    "Not enough memory: locks and queues are not watched."
                } else if self.is_intermittent {
                    "Often no live data: problems are found late or not at all."
                } else {
                    "No live data: locks and queues are not watched."
                };
                sentence.to_owned()
            }
            Tense::Past => {
                let sentence = if self.is_too_large() {
                    "The tree did not fit into the console's memory."
                } else if self.is_intermittent {
                    "The console often had no live data."
                } else {
                    "The console had no live data."
                };
                sentence.to_owned()
            }
        }
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        let example = |cause: Option<MirrorError>| Self {
            since: SINCE,
            cause: cause.map(Box::new),
            is_intermittent: false,
        };

        vec![
            example(Some(MirrorError::TreeTooLarge {
                limit_bytes: 1 << 30,
            })),
            example(Some(MirrorError::Throttled)),
            example(None),
            Self {
                is_intermittent: true,
                ..example(Some(MirrorError::Throttled))
            },
        ]
    }
}

fact!(
    /// The last write to the audit log has failed or hangs, or the log is damaged.
    pub struct AuditLogUnwritable {
        /// The error of the last write. `None` if the log is damaged.
        pub error: Option<Verbatim>,
    }
);

impl FindingType for AuditLogUnwritable {
    const PROFILE: Profile = CONSOLE_FAULT;
    const NAMES: Names = Names {
        singular: "unwritable audit log",
        plural: "unwritable audit logs",
        label: "actions refused",
    };
    const MEANING: &str = "\
        The console cannot write its audit log, so it refuses all actions, such as releasing a \
        lock. It still shows everything and sends alerts. Each cluster reports this problem.";
    const FIX: &str = "\
        Make room on the disk of the console's data folder, and check that it is writable. Set a \
        damaged log aside with `zooscope audit set-aside`. No restart is needed.";

    fn sentence(&self) -> String {
        match &self.error {
            Some(error) => format!(
                "The console refuses all actions, because it cannot write its audit log: {}. \
                 Check the disk of its data folder.",
                error.text()
            ),
            None => "The console refuses all actions, because its audit log is damaged. Set the \
                     log aside, or restore a backup."
                .to_owned(),
        }
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        match tense {
            Tense::Present => {
                "The console cannot write its audit log: all actions are refused.".to_owned()
            }
            Tense::Past => "The console could not write its audit log.".to_owned(),
        }
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        let error = Some(Verbatim::new("database or disk is full"));
        vec![Self { error }, Self { error: None }]
    }
}

fact!(
    /// The last write to the recording of a cluster has failed, or hangs.
    pub struct RecordingFailed {
        pub error: Verbatim,
    }
);

impl FindingType for RecordingFailed {
    const PROFILE: Profile = CONSOLE_FAULT;
    const NAMES: Names = Names {
        singular: "failed recording",
        plural: "failed recordings",
        label: "not recorded",
    };
    const MEANING: &str = "\
        The console cannot write the recording of this cluster, or has stopped it because less \
        than 512 MiB of the disk are free. History and Rewind will lack this time. Live views \
        and alerts still work.";
    const FIX: &str = "\
        Make room on the disk of the console's data folder, and check that it is writable. The \
        recording continues by itself. If you need none, set `history.keep_days = 0`.";

    fn sentence(&self) -> String {
        format!(
            "The console cannot write its recording: {}. History and Rewind will lack this time. \
             Check the disk of its data folder.",
            self.error.text()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        match tense {
            Tense::Present => {
                "The console cannot write its recording: the history will have a gap.".to_owned()
            }
            Tense::Past => "The console could not write its recording.".to_owned(),
        }
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self {
            error: Verbatim::new("database or disk is full"),
        }]
    }
}

fact!(
    /// The disk of the data folder is nearly full.
    pub struct LowDiskSpace {
        /// The free space has fallen below this limit, in MiB.
        pub limit_mib: u64,
        /// False if the recording is switched off.
        pub has_recording: bool,
    }
);

impl FindingType for LowDiskSpace {
    const PROFILE: Profile = CONSOLE_FAULT;
    const NAMES: Names = Names {
        singular: "nearly full console disk",
        plural: "nearly full console disks",
        label: "disk nearly full",
    };
    const MEANING: &str = "\
        Less than 768 MiB are free on the disk of the console's data folder, or less than 64 MiB \
        if the recording is switched off. Near 512 MiB the console deletes its oldest history, \
        and then stops recording. On a full disk it refuses all actions.";
    const FIX: &str = "\
        Make room on that disk, enlarge it, or set a lower `history.max_mib`.";

    fn sentence(&self) -> String {
        let consequence = match self.has_recording {
            true => "deletes its history and refuses actions",
            false => "refuses actions",
        };
        format!(
            "Less than {} MiB are free on the disk of the console's data folder. Make room \
             before the console {consequence}.",
            self.limit_mib
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let is = tense.pick("is", "was");
        format!("The disk of the console's data folder {is} nearly full.")
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        let example = |limit_mib, has_recording| Self {
            limit_mib,
            has_recording,
        };
        vec![example(768, true), example(64, false)]
    }
}

fact!(
    /// A delivery to an alert receiver failed at least five minutes ago, and the receiver has
    /// accepted no alert since.
    pub struct ReceiverFailing {
        /// The host of the receiver. The rest of its URL is omitted, because it may be secret.
        pub host: Verbatim,
        pub since: Timestamp,
        /// The HTTP status of the receiver's last response. `None` if the receiver did not respond.
        pub status: Option<u16>,
    }
);

impl FindingType for ReceiverFailing {
    const PROFILE: Profile = CONSOLE_FAULT;
    const NAMES: Names = Names {
        singular: "failing alert receiver",
        plural: "failing alert receivers",
        label: "alerts not delivered",
    };
    const MEANING: &str = "\
        A webhook, Slack or Alertmanager has not accepted the console's alerts for five minutes, so \
        its users may not know of problems. It is critical if a critical alert was not delivered. \
        Each cluster reports this problem.";
    const FIX: &str = "\
        Run `zooscope test-alert` to see the error, and repair the receiver or its address. The \
        problem ends when the running console next delivers an alert there.";

    fn sentence(&self) -> String {
        let reason = match self.status {
            Some(status) => format!("It last answered with status {status}."),
            None => "It does not answer.".to_owned(),
        };
        format!(
            "The receiver at {} has not accepted alerts since {:#}. {reason}",
            self.host.text(),
            self.since
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        match tense {
            Tense::Present => format!("Alerts do not reach {}.", self.host.text()),
            Tense::Past => format!("Alerts did not reach {}.", self.host.text()),
        }
    }

    fn blocker(&self) -> Option<String> {
        Some(self.host.text().to_owned())
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        let example = |status| Self {
            host: Verbatim::new("alerts.example.com"),
            since: SINCE,
            status,
        };
        vec![example(None), example(Some(503))]
    }
}
