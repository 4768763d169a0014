//! Detects members with different trees, from their counts of znodes and of digest mismatches.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use zooscope_host::clock::ClockReading;
use zooscope_protocol::cluster::ensemble::{EnsembleServer, ServerRole};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::finding::ensemble::ServersDisagree;
use zooscope_protocol::{FindingFact, Timestamp, Zxid};

use super::round::{Round, Streak};
use crate::servers::{Sample, Statistics};

const MIN_SAMPLES: u32 = 3;
/// The number of samples that confirm a difference while writes are going on. A server does not
/// read its zxid and its znode count atomically, so a write between the two reads can cause a false
/// difference.
const MIN_BUSY_SAMPLES: u32 = 10;
/// A difference is dropped if one of its servers has been unavailable for this long, because that
/// server may have been removed.
const MAX_UNVERIFIED_TIME: Duration = Duration::from_secs(5 * 60);
/// The number of rounds with writes and without a digest mismatch that end the finding. One round
/// is not enough: `mntr` is read after the zxid, so a mismatch can appear one round before the
/// write that caused it.
const MIN_CLEAN_ROUNDS: u32 = 2;

/// Compares the counts of znodes for each pair of members.
#[derive(Debug, Default)]
pub(super) struct Divergence {
    differences: BTreeMap<[String; 2], Difference>,
    /// The most recent majority of voters that had equal znode counts. A server that differs from
    /// this majority is named as the outlier. The set is only kept while there are differences.
    majority: BTreeSet<String>,
    /// The finding from before the console's restart. It lasts until this run confirms a difference
    /// itself, or sees the servers agree.
    resumed: Option<ServersDisagree>,
}

#[derive(Debug, Default)]
struct Difference {
    /// The znode count of the first server minus that of the second.
    znodes: i128,
    zxid: Zxid,
    /// The consecutive comparisons that found this same difference.
    samples: Streak,
    /// The number of those comparisons that were made at the current `zxid`, with no write in
    /// between.
    idle_samples: u32,
    confirmed_since: Option<Timestamp>,
    /// The time since which one of the two servers has reported no znode count.
    interrupted_at: Option<Instant>,
}

struct ZnodeCount<'a> {
    server: &'a EnsembleServer,
    zxid: Zxid,
    znodes: u64,
}

impl Divergence {
    pub(super) fn resume(&mut self, fact: ServersDisagree) {
        self.resumed = Some(fact);
    }

    /// Compares the znode counts of one round. `servers` has one row for each of the round's
    /// samples.
    pub(super) fn observe(&mut self, round: &Round, servers: &[EnsembleServer]) {
        let rows = servers.iter().zip(&round.samples);
        let mut counts: Vec<_> = rows
            .filter_map(|(server, sample)| ZnodeCount::of(server, sample))
            .collect();
        counts.sort_by(|first, second| first.server.name.cmp(&second.server.name));

        for (index, first) in counts.iter().enumerate() {
            for second in counts.iter().skip(index + 1) {
                self.compare(first, second, round.now);
            }
        }

        let has_count = |name: &String| counts.iter().any(|count| count.server.name == *name);
        let now = round.now.instant;
        self.differences.retain(|pair, difference| {
            if pair.iter().all(has_count) {
                difference.interrupted_at = None;
            } else {
                difference.interrupted_at.get_or_insert(now);
            }
            // While one of its servers has no count, an unconfirmed difference is dropped at once,
            // and a confirmed one is kept for a while.
            difference.interrupted_at.is_none_or(|at| {
                difference.confirmed_since.is_some() && now.duration_since(at) < MAX_UNVERIFIED_TIME
            })
        });

        let do_all_agree = counts.len() > 1
            && counts
                .iter()
                .all(|count| count.difference(&counts[0]) == Some(0));
        if do_all_agree || self.confirmed_since().is_some() {
            self.resumed = None;
        }

        if self.differences.is_empty() {
            self.majority.clear();
        } else if let Some(names) = find_majority(&counts, round) {
            self.majority = names;
        }
    }

    fn compare(&mut self, first: &ZnodeCount<'_>, second: &ZnodeCount<'_>, now: ClockReading) {
        let Some(znodes) = first.difference(second) else {
            return;
        };

        let pair = [first.server.name.clone(), second.server.name.clone()];
        if znodes == 0 {
            self.differences.remove(&pair);
        } else {
            let difference = self.differences.entry(pair).or_default();
            difference.observe(znodes, first.zxid, now);
        }
    }

    fn confirmed_since(&self) -> Option<Timestamp> {
        self.differences
            .values()
            .filter_map(|it| it.confirmed_since)
            .min()
    }

    pub(super) fn fact(&self) -> Option<FindingFact> {
        let Some(since) = self.confirmed_since() else {
            return self.resumed.clone().map(FindingFact::from);
        };

        let outliers = self.outliers().into_iter().map(Verbatim::new).collect();
        Some(FindingFact::from(ServersDisagree { outliers, since }))
    }

    fn outliers(&self) -> BTreeSet<&String> {
        let differences = self.differences.iter();
        let confirmed = differences.filter(|(_, it)| it.confirmed_since.is_some());

        let mut outliers = BTreeSet::new();
        for ([first, second], _) in confirmed {
            let outlier = match (
                self.majority.contains(first),
                self.majority.contains(second),
            ) {
                (true, false) => second,
                (false, true) => first,
                (false, false) => continue,
                // Two servers of the former majority now differ, so no outlier can be named.
                (true, true) => return BTreeSet::new(),
            };
            outliers.insert(outlier);
        }
        outliers
    }
}

impl Difference {
    fn observe(&mut self, znodes: i128, zxid: Zxid, now: ClockReading) {
        if znodes != self.znodes {
            self.samples = Streak::default();
        }
        if (znodes, zxid) != (self.znodes, self.zxid) {
            self.idle_samples = 0;
        }

        self.znodes = znodes;
        self.zxid = zxid;

        self.samples.advance(true, now);
        self.idle_samples = self.idle_samples.saturating_add(1);

        if self.idle_samples >= MIN_SAMPLES || self.samples.rounds >= MIN_BUSY_SAMPLES {
            self.confirmed_since = self.confirmed_since.or(self.samples.since());
        }
    }
}

impl<'a> ZnodeCount<'a> {
    fn of(server: &'a EnsembleServer, sample: &Sample) -> Option<Self> {
        let statistics = member_statistics(server, sample)?;
        Some(Self {
            server,
            zxid: statistics.zxid?,
            znodes: statistics.znodes?,
        })
    }

    /// Returns the difference between two znode counts, or `None` if the servers have different
    /// zxids or versions. ZooKeeper versions differ in their built-in znodes.
    fn difference(&self, other: &ZnodeCount<'_>) -> Option<i128> {
        let is_comparable = self.zxid == other.zxid && self.server.version == other.server.version;
        is_comparable.then(|| i128::from(self.znodes) - i128::from(other.znodes))
    }
}

fn member_statistics<'a>(server: &EnsembleServer, sample: &'a Sample) -> Option<&'a Statistics> {
    let is_member = server.role.is_serving() && server.role != ServerRole::Standalone;
    sample.answer.as_ref().ok().filter(|_| is_member)
}

fn find_majority(counts: &[ZnodeCount<'_>], round: &Round) -> Option<BTreeSet<String>> {
    let voters = round.ensemble_rule()?.voters().len();

    counts.iter().find_map(|count| {
        let agreeing = counts.iter().filter(|it| it.difference(count) == Some(0));
        let servers: Vec<&EnsembleServer> = agreeing.map(|it| it.server).collect();
        let votes = servers.iter().filter(|it| round.is_voter(it.id)).count();
        (votes * 2 > voters).then(|| servers.iter().map(|it| it.name.clone()).collect())
    })
}

/// Tracks one member's count of digest mismatches. Only writes can raise that count, so a period
/// without writes does not end the finding.
#[derive(Debug, Default)]
pub(super) struct DigestCounter {
    previous: Option<Statistics>,
    suspected: Streak,
    /// The rounds with writes since the last mismatch.
    clean_rounds: u32,
}

impl DigestCounter {
    /// Continues the finding of an earlier run.
    pub(super) fn resume(&mut self, since: ClockReading) {
        self.suspected = Streak {
            start: Some(since),
            rounds: MIN_CLEAN_ROUNDS + 1,
        };
    }

    pub(super) fn observe(&mut self, server: &EnsembleServer, sample: &Sample, now: ClockReading) {
        let statistics = member_statistics(server, sample);
        let Some(later) = statistics.filter(|it| it.digest_mismatches.is_some()) else {
            return;
        };
        let Some(earlier) = self.previous.replace(later.clone()) else {
            return;
        };

        let has_restarted = later.uptime_ms < earlier.uptime_ms;
        let has_risen = !has_restarted && later.digest_mismatches > earlier.digest_mismatches;
        if has_risen {
            self.clean_rounds = 0;
        } else if later.zxid != earlier.zxid {
            self.clean_rounds = self.clean_rounds.saturating_add(1);
        }

        let is_cleared =
            self.clean_rounds >= MIN_CLEAN_ROUNDS || later.digest_mismatches == Some(0);
        let continues = self.suspected.start.is_some() && !is_cleared;
        self.suspected.advance(has_risen || continues, now);
    }

    /// Returns when the mismatches began, if they have lasted long enough for a finding.
    pub(super) fn since(&self) -> Option<Timestamp> {
        let has_lasted = self.suspected.rounds > MIN_CLEAN_ROUNDS;
        self.suspected.since().filter(|_| has_lasted)
    }
}
