//! The thresholds at which a wait, a hold or a fault becomes a finding.

use std::time::Duration;

use zooscope_protocol::Severity;
use zooscope_protocol::finding::Threshold;

use crate::tree::limits::DEFAULT_PACKET_BYTES;

/// The window in which the console counts how often consumers put an item back into its queue. The
/// count is compared with [`Thresholds::returns`].
pub(crate) const RETURN_WINDOW_MS: u64 = 600_000;

/// A leader that stays for less than this counts towards the threshold for leader changes.
pub(crate) const SHORT_TERM_MS: u64 = 60_000;

/// Once a hold or a claim has lasted this long, the console tracks how it ends. This is shorter
/// than the threshold for a finding, because the evidence for a session expiry must be collected
/// before the expiry happens.
pub(crate) const LONG_HOLD_MS: u64 = 10_000;

/// The thresholds of findings, in seconds unless stated otherwise.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Thresholds {
    /// How long a lock may be held while others wait for it.
    pub held: SeverityLevels,
    /// How long a contender may wait.
    pub waiting: SeverityLevels,
    /// How long an application or an election may lack a leader or a member. The first value is for
    /// a warning, and the second for critical.
    pub outage: [u64; 2],
    /// How long a queue may go without any item leaving, or its first item may stay while others
    /// leave.
    pub queue: u64,
    /// How long a queue may grow steadily although items leave it.
    pub growing: u64,
    /// How long a consumer may keep an item.
    pub taken: u64,
    /// An item is reported if consumers put it back into its queue this many times within ten
    /// minutes.
    pub returns: u32,
    /// The number of consecutive leaders, each staying for less than a minute, at which an election
    /// is reported.
    pub leader_changes: u32,
    /// How long the first waiter of a semaphore may go without a lease although it is its turn.
    pub wedged: u64,
    /// The age at which an empty directory counts as left over.
    pub left_over: u64,
    /// The age at which a persistent lease counts as possibly abandoned by its client.
    pub abandoned: u64,
    /// How long the files of a server may grow without a purge.
    pub unpurged: u64,
    /// The cluster's limit on requests and replies, in bytes. `None` if ZooKeeper's default is
    /// assumed.
    pub jute_maxbuffer: Option<u32>,
    /// The most items in a job. A fix must not ask for more.
    pub job_items: usize,
}

/// The number of seconds after which a finding has each severity.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SeverityLevels {
    /// The seconds until a finding is a [`Severity::Info`].
    pub info: u64,
    pub warn: u64,
    pub critical: u64,
}

impl Default for Thresholds {
    fn default() -> Self {
        Self {
            held: SeverityLevels {
                info: 60,
                warn: 300,
                critical: 600,
            },
            waiting: SeverityLevels {
                info: 10,
                warn: 30,
                critical: 60,
            },
            outage: [30, 60],
            queue: 300,
            growing: 600,
            taken: 300,
            returns: 5,
            leader_changes: 10,
            wedged: 120,
            left_over: 86_400,
            abandoned: 600,
            unpurged: 172_800,
            jute_maxbuffer: None,
            job_items: 200_000,
        }
    }
}

impl Thresholds {
    /// The lowest value of `jute_maxbuffer`.
    pub const MIN_JUTE_MAXBUFFER: u32 = 100_000;

    /// Returns how long a newly started console may need before it warns about an ongoing fault.
    pub fn time_to_detect(&self, threshold: Threshold) -> Duration {
        /// Extra time before a threshold starts to count. A client must first try the lock and
        /// fail, or Solr must be given time to recover a leader by itself.
        const LEAD_IN_S: u64 = 180;
        const MAX_S: u64 = 7 * 24 * 3_600;

        let seconds = match threshold {
            Threshold::Abandoned => self.abandoned,
            // Allow twice the threshold. Growth is measured by comparing the lowest depths of
            // consecutive periods. The first period only provides the depth to compare with, and
            // some later periods may show no rise.
            Threshold::Growing => self.growing.saturating_mul(2),
            Threshold::Held => self.held.warn.saturating_add(LEAD_IN_S),
            Threshold::LeaderChanges => {
                (u64::from(self.leader_changes) + 1) * SHORT_TERM_MS / 1_000
            }
            Threshold::Overload => 2 * 60 + LEAD_IN_S,
            Threshold::Queue => self.queue,
            Threshold::Returns => RETURN_WINDOW_MS / 1_000,
            Threshold::Outage => self.outage[0].max(LEAD_IN_S),
            Threshold::Wedged => self.wedged,
        };
        Duration::from_secs(seconds.min(MAX_S))
    }

    /// Returns the severity of an outage of this length, or `None` while a failover or a restart
    /// may still explain it.
    pub(crate) fn outage_severity(&self, seconds: u64) -> Option<Severity> {
        let [warn, critical] = self.outage;
        SeverityLevels {
            info: warn,
            warn,
            critical,
        }
        .severity(seconds)
    }

    pub(crate) fn max_packet_bytes(&self) -> usize {
        let configured = self
            .jute_maxbuffer
            .map(|bytes| bytes.max(Self::MIN_JUTE_MAXBUFFER));
        configured.map_or(DEFAULT_PACKET_BYTES, |bytes| bytes as usize)
    }

    /// Returns the length below which a hold never has a finding. `stated_s` is the limit that a
    /// setting gives the lock.
    pub(crate) fn min_judged_hold_s(&self, stated_s: Option<u32>) -> u64 {
        let stated_s = stated_s.map_or(u64::MAX, u64::from);
        self.held.info.min(self.waiting.warn).min(stated_s)
    }

    /// Returns the shortest time after which a hold, a claim or a pause of a queue can cause a
    /// warning, even if it is usually much shorter.
    pub(crate) fn min_overdue_ms(&self) -> u64 {
        self.waiting.warn.saturating_mul(1_000)
    }

    /// Returns the length from which a gap between two departing items counts as a pause of the
    /// queue. A hold, claim or pause below this length also never raises the limit that the console
    /// learns for its path.
    pub(crate) fn long_pause_ms(&self) -> u64 {
        self.min_overdue_ms() / 3
    }

    /// Returns the length below which a hold counts as short. Such a hold ends before it reaches
    /// the threshold for the mildest finding, [`Severity::Info`].
    pub(crate) fn short_hold_ms(&self) -> u64 {
        self.held.info.saturating_mul(1_000)
    }
}

impl SeverityLevels {
    pub(crate) fn severity(self, seconds: u64) -> Option<Severity> {
        let levels = [
            (self.critical, Severity::Critical),
            (self.warn, Severity::Warn),
            (self.info, Severity::Info),
        ];

        levels
            .into_iter()
            .find(|(threshold, _)| seconds >= *threshold)
            .map(|(_, severity)| severity)
    }
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::FindingCode;

    use super::*;

    #[test]
    fn explanations_state_the_defaults() {
        let default = Thresholds::default();
        let seconds = |seconds| format!("{seconds} second");
        let minutes = |seconds: u64| format!("{} minute", seconds / 60);
        let days = |seconds: u64| format!("{} day", seconds / 86_400);

        let limits = [
            (FindingCode::Backlog, minutes(default.queue)),
            (FindingCode::BlockedQueue, minutes(default.queue)),
            (FindingCode::BlockedSemaphore, minutes(default.wedged)),
            (FindingCode::FailedMember, seconds(default.outage[0])),
            (FindingCode::FailedTakeover, seconds(default.outage[0])),
            (FindingCode::HeldLong, minutes(default.waiting.critical)),
            (FindingCode::Deadlock, seconds(default.waiting.warn)),
            (FindingCode::HeldLong, seconds(default.waiting.warn)),
            (FindingCode::InactiveMember, minutes(default.abandoned)),
            (FindingCode::JobBlocked, minutes(default.queue)),
            (FindingCode::LeaderExpired, seconds(default.outage[0])),
            (
                FindingCode::LeaderFlapping,
                format!("{} or more", default.leader_changes),
            ),
            (FindingCode::LeftOverDirectories, days(default.left_over)),
            (FindingCode::NeverPurged, days(default.unpurged)),
            (FindingCode::NoConsumer, minutes(default.queue)),
            (FindingCode::NoConsumer, seconds(default.waiting.warn)),
            (FindingCode::NoLeader, seconds(default.outage[0])),
            (
                FindingCode::PoisonLoop,
                format!("{} times", default.returns),
            ),
            (FindingCode::PossiblyAbandoned, minutes(default.abandoned)),
            (
                FindingCode::PublishedLeaderDiffers,
                seconds(default.outage[0]),
            ),
            (FindingCode::QueueGrows, minutes(default.growing)),
            (FindingCode::StuckHead, minutes(default.queue)),
            (FindingCode::TakenLong, minutes(default.taken)),
            (FindingCode::TakenLong, seconds(default.waiting.warn)),
            (FindingCode::WaitingLong, seconds(default.waiting.info)),
            (FindingCode::WedgedSemaphore, minutes(default.wedged)),
        ];

        for (code, limit) in limits {
            let meaning = code.explanation().meaning;
            assert!(
                meaning.contains(&format!(" {limit}")),
                "{code} lacks {limit}"
            );
        }
    }
}
