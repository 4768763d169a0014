//! A server's statistics, in one form for `srvr`, `mntr` and the AdminServer's `monitor`. The
//! formats are those of 3.4 to 3.9.

use std::collections::BTreeMap;
use std::time::Instant;

use zooscope_protocol::Zxid;
use zooscope_protocol::cluster::ensemble::ServerRole;
use zooscope_protocol::tree::session::QueryError;

use super::responses::printable_word;
use crate::zookeeper::{SrvrAnswer, short_version};

/// Maps each label of `srvr` to the matching key of `monitor`.
const SRVR_LABELS: [(&str, &str); 7] = [
    ("Zookeeper version", "version"),
    ("ClickHouse Keeper version", "version"),
    ("Received", "packets_received"),
    ("Connections", "num_alive_connections"),
    ("Outstanding", "outstanding_requests"),
    ("Mode", "server_state"),
    ("Node count", "znode_count"),
];

/// A server's raw statistics, stored under the keys of `monitor`. Those keys are the same as in
/// `mntr`, without the prefix `zk_`.
#[derive(Debug, Default)]
pub(super) struct Fields {
    pub(super) values: BTreeMap<String, String>,
    /// The server's last zxid. `srvr` reports it, but `mntr` does not.
    pub(super) zxid: Option<Zxid>,
}

#[derive(Debug, Clone)]
pub(crate) struct Statistics {
    /// When the zxid was read.
    pub(crate) at: Instant,
    pub(crate) role: ServerRole,
    pub(crate) zxid: Option<Zxid>,
    pub(crate) version: Option<String>,
    pub(crate) lifetime_latency_us: Option<u64>,
    pub(crate) latencies: Option<LatencyTotals>,
    pub(crate) write_latencies: Option<LatencyTotals>,
    pub(crate) fsyncs: Option<LatencyTotals>,
    pub(crate) max_latency_ms: Option<u64>,
    /// The number of refused connections. Like `throttled_requests` and `expired_sessions`, it
    /// counts from the start of the process, and is not reset by elections.
    pub(crate) refused_connections: Option<u64>,
    pub(crate) throttled_requests: Option<u64>,
    /// The number of sessions that this server has expired. The leader expires all sessions except
    /// local ones. Closed sessions are not counted (`SessionTrackerImpl.run`).
    pub(crate) expired_sessions: Option<u64>,
    /// The number of global sessions in the whole ensemble.
    pub(crate) global_sessions: Option<u64>,
    pub(crate) local_sessions: Option<u64>,
    pub(crate) outstanding: Option<u64>,
    /// The number of requests since the last election or the start, including four-letter words.
    pub(crate) received: Option<u64>,
    /// The number of connections, not counting the connection of the status query itself.
    pub(crate) connections: Option<u64>,
    pub(crate) watches: Option<u64>,
    pub(crate) znodes: Option<u64>,
    /// The number of digest mismatches. Each write to a tree that differs from the leader's adds
    /// one, including the writes that are replayed at startup (observed with 3.9.6).
    pub(crate) digest_mismatches: Option<u64>,
    pub(crate) open_files: Option<u64>,
    pub(crate) max_files: Option<u64>,
    /// The server's uptime. Unlike most counters, it is reset by an election.
    pub(crate) uptime_ms: Option<u64>,
    /// The number of elections since the process started, including the initial one.
    pub(crate) elections: Option<u64>,
    /// The number of voters that are in sync, including the leader, which alone reports it. A
    /// follower that hangs or is cut off is still counted for `syncLimit` ticks.
    pub(crate) synced_voters: Option<usize>,
    /// Whether values are missing because `mntr` is not in the whitelist.
    pub(crate) needs_whitelist: bool,
    /// Whether values are missing because `mntr` is paused for being too costly.
    pub(crate) is_paused: bool,
}

/// The sum and the number of all measured durations since the server started.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LatencyTotals {
    pub(crate) sum_ms: u64,
    pub(crate) count: u64,
}

impl LatencyTotals {
    /// Returns the mean duration between two readings, in microseconds. Returns `None` if nothing
    /// has finished in between, or if the counters were reset, for example by a restart.
    pub(crate) fn mean_us(earlier: Option<Self>, later: Option<Self>) -> Option<u64> {
        let sum_ms = later?.sum_ms.checked_sub(earlier?.sum_ms)?;
        let count = later?.count.checked_sub(earlier?.count)?;
        sum_ms.saturating_mul(1_000).checked_div(count)
    }
}

impl Statistics {
    /// Keeps only the role and the version. The counters are dropped, because it is unknown which
    /// server they belong to.
    pub(super) fn without_counters(self) -> Self {
        Self {
            version: self.version,
            ..Fields::default().with_role(self.role, self.at)
        }
    }
}

impl Fields {
    pub(super) fn from_srvr(answer: &SrvrAnswer) -> Self {
        let mut fields = Self {
            zxid: answer.zxid(),
            ..Self::default()
        };

        for (label, key) in SRVR_LABELS {
            if let Some(value) = answer.value(label) {
                fields.insert(key, value);
            }
        }
        if let Some(value) = answer.value("Latency min/avg/max") {
            fields.insert("avg_latency", value.split('/').nth(1).unwrap_or_default());
            fields.insert("max_latency", value.split('/').nth(2).unwrap_or_default());
        }

        fields
    }

    pub(super) fn push_mntr_line(&mut self, line: &str) {
        let field = line
            .strip_prefix("zk_")
            .and_then(|line| line.split_once('\t'));
        if let Some((key, value)) = field {
            self.insert(key, value);
        }
    }

    /// Stores one value from `srvr` or `mntr`.
    fn insert(&mut self, key: &str, value: &str) {
        self.values.insert(key.to_owned(), value.trim().to_owned());

        // ZooKeeper includes the connection of the four-letter word in its count, so one is
        // subtracted. The count of ClickHouse Keeper, whose version begins with `v`, is left as it
        // is.
        let is_keeper =
            (self.values.get("version")).is_some_and(|version| version.starts_with('v'));
        if key == "num_alive_connections"
            && !is_keeper
            && let Some(count) = self.count(key)
        {
            let others = count.saturating_sub(1);
            self.values.insert(key.to_owned(), others.to_string());
        }
    }

    /// Parses a value as a float, because with the Prometheus metrics provider, even counters are
    /// floats.
    fn number(&self, key: &str) -> Option<f64> {
        let number: f64 = self.values.get(key)?.parse().ok()?;
        (number.is_finite() && number >= 0.0).then_some(number)
    }

    pub(super) fn count(&self, key: &str) -> Option<u64> {
        self.number(key).map(|number| number as u64)
    }

    /// Returns the number of outstanding requests, clamped to 0, because a busy ZooKeeper 3.8.0
    /// occasionally reports -1.
    fn outstanding(&self) -> Option<u64> {
        let number: f64 = self.values.get("outstanding_requests")?.parse().ok()?;
        number.is_finite().then_some(number.max(0.0) as u64)
    }

    /// Returns the number of synced voters, including the leader. Non-voting followers are
    /// subtracted, because `synced_followers` includes removed servers that still run
    /// (`Leader.getNonVotingFollowers`).
    fn synced_voters(&self) -> Option<usize> {
        let removed = self
            .count("synced_non_voting_followers")
            .unwrap_or_default();
        let followers = self.count("synced_followers")?.saturating_sub(removed);
        usize::try_from(followers).ok()?.checked_add(1)
    }

    /// Whether this answer to `mntr` can be from the server that has just answered `srvr`. Behind a
    /// load balancer it may not be.
    pub(super) fn can_follow(&self, srvr: &Self) -> bool {
        let received = self
            .count("packets_received")
            .zip(srvr.count("packets_received"));
        let roles = self
            .values
            .get("server_state")
            .zip(srvr.values.get("server_state"));

        received.is_none_or(|(later, earlier)| later >= earlier)
            && roles.is_none_or(|(later, earlier)| later == earlier)
    }

    /// Adds up the sums and counts of the given summary metrics. The default metrics provider names
    /// them `sum_NAME` and `cnt_NAME`, and the Prometheus provider `NAME_sum` and `NAME_count`. All
    /// other keys that the console reads are the same in both (observed with 3.9.5).
    fn totals(&self, summaries: &[&str]) -> Option<LatencyTotals> {
        let total = |prefix: &str, suffix: &str| {
            let mut counts = summaries.iter().map(|name| {
                let usual = self.count(&format!("{prefix}_{name}"));
                usual.or_else(|| self.count(&format!("{name}_{suffix}")))
            });
            counts.try_fold(0_u64, |sum, count| sum.checked_add(count?))
        };

        Some(LatencyTotals {
            sum_ms: total("sum", "sum")?,
            count: total("cnt", "count")?,
        })
    }

    pub(super) fn parse(&self, at: Instant) -> Result<Statistics, QueryError> {
        let role = match self.values.get("server_state").map(String::as_str) {
            Some("leader") => ServerRole::Leader,
            Some("follower") => ServerRole::Follower,
            Some("observer") => ServerRole::Observer,
            Some("standalone") => ServerRole::Standalone,
            Some("read-only") => ServerRole::ReadOnly,
            _ => return Err(QueryError::InvalidAnswer),
        };
        Ok(self.with_role(role, at))
    }

    fn with_role(&self, role: ServerRole, at: Instant) -> Statistics {
        let version = self.values.get("version");

        Statistics {
            at,
            role,
            zxid: self.zxid,
            version: version.and_then(|text| printable_word(short_version(text))),
            lifetime_latency_us: self.number("avg_latency").map(|ms| (ms * 1_000.0) as u64),
            latencies: self.totals(&["readlatency", "updatelatency"]),
            write_latencies: self.totals(&["updatelatency"]),
            fsyncs: self.totals(&["fsynctime"]),
            max_latency_ms: self.count("max_latency"),
            refused_connections: self.count("connection_rejected"),
            throttled_requests: self.count("throttled_ops"),
            expired_sessions: self.count("stale_sessions_expired"),
            global_sessions: self.count("global_sessions"),
            local_sessions: self.count("local_sessions"),
            outstanding: self.outstanding(),
            received: self.count("packets_received"),
            connections: self.count("num_alive_connections"),
            watches: self.count("watch_count"),
            znodes: self.count("znode_count"),
            digest_mismatches: self.count("digest_mismatches_count"),
            open_files: self.count("open_file_descriptor_count"),
            max_files: self.count("max_file_descriptor_count"),
            uptime_ms: self.count("uptime"),
            elections: self.count("looking_count"),
            synced_voters: self.synced_voters(),
            needs_whitelist: false,
            is_paused: false,
        }
    }
}

#[cfg(test)]
impl Statistics {
    /// Parses statistics from a text with lines of `srvr` and `mntr`.
    pub(crate) fn from_lines(text: &str, at: Instant) -> Option<Self> {
        let mut fields = Fields::from_srvr(&SrvrAnswer::parse(text));
        for line in text.lines() {
            fields.push_mntr_line(line);
        }
        fields.parse(at).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SRVR: &str = "Zookeeper version: 3.9.5-293c895a, built on 2026-02-11 20:18 UTC\n\
                        Latency min/avg/max: 0/1.25/40\nReceived: 17\nSent: 16\nConnections: 2\nOutstanding: 3\n\
                        Zxid: 0x20000000a\nMode: follower\nNode count: 5\n";

    #[test]
    fn srvr_alone_leaves_the_values_of_mntr_unknown() {
        let found = Statistics::from_lines(SRVR, Instant::now()).unwrap();
        assert_eq!(found.role, ServerRole::Follower);
        assert_eq!(found.zxid, Some(Zxid(0x2_0000_000a)));
        assert_eq!(found.version.as_deref(), Some("3.9.5"));
        assert_eq!(found.lifetime_latency_us, Some(1_250));

        let counts = [
            found.received,
            found.connections,
            found.outstanding,
            found.znodes,
        ];
        assert_eq!(counts, [17, 1, 3, 5].map(Some));
        assert_eq!(
            (found.watches, found.uptime_ms, found.latencies),
            (None, None, None)
        );
    }

    #[test]
    fn negative_outstanding_requests_are_none_at_all() {
        let found = Statistics::from_lines("Mode: standalone\nOutstanding: -1", Instant::now());
        assert_eq!(found.unwrap().outstanding, Some(0));
    }

    #[test]
    fn mntr_may_have_floats() {
        let text = "zk_server_state\tleader\nzk_watch_count\t7.0\nzk_uptime\tNaN\nzk_sum_readlatency\t4\n\
                    zk_cnt_readlatency\t2\nzk_sum_updatelatency\t6\nzk_cnt_updatelatency\t1\n";
        let found = Statistics::from_lines(text, Instant::now()).unwrap();
        assert_eq!((found.watches, found.uptime_ms), (Some(7), None));
        assert_eq!(
            found.latencies,
            Some(LatencyTotals {
                sum_ms: 10,
                count: 3
            })
        );
    }

    /// The text has the keys of a leader that uses `PrometheusMetricsProvider`. Java writes a large
    /// double with an exponent.
    #[test]
    fn prometheus_provider_gives_every_value() {
        let text = "\
            zk_avg_latency\t13.122\nzk_connection_rejected\t0.0\nzk_digest_mismatches_count\t0.0\n\
            zk_fsynctime_count\t21.0\nzk_fsynctime_sum\t4.8E7\nzk_global_sessions\t1.0\n\
            zk_local_sessions\t0.0\nzk_looking_count\t1.0\nzk_max_file_descriptor_count\t20000.0\n\
            zk_max_latency\t64.0\nzk_num_alive_connections\t2.0\nzk_open_file_descriptor_count\t63.0\n\
            zk_outstanding_requests\t0.0\nzk_packets_received\t42.0\nzk_readlatency_count\t20.0\n\
            zk_readlatency_sum\t64.0\nzk_server_state\tleader\nzk_stale_sessions_expired\t0.0\n\
            zk_synced_followers\t1.0\nzk_synced_non_voting_followers\t0.0\nzk_throttled_ops\t0.0\n\
            zk_updatelatency_count\t21.0\nzk_updatelatency_sum\t474.0\nzk_uptime\t11091.0\n\
            zk_version\t3.9.6\nzk_watch_count\t1.0\nzk_znode_count\t25.0\n\
            Zxid: 0x1";
        let found = Statistics::from_lines(text, Instant::now()).unwrap();

        assert!(!format!("{found:?}").contains("None"), "{found:?}");
        assert_eq!(
            found.fsyncs,
            Some(LatencyTotals {
                sum_ms: 48_000_000,
                count: 21
            })
        );
    }

    #[test]
    fn mntr_of_another_server_does_not_follow_srvr() {
        let can_follow = |role: &str, received: u32| {
            let mut mntr = Fields::default();
            mntr.push_mntr_line(&format!("zk_server_state\t{role}"));
            mntr.push_mntr_line(&format!("zk_packets_received\t{received}"));
            mntr.can_follow(&Fields::from_srvr(&SrvrAnswer::parse(SRVR)))
        };

        assert!(can_follow("follower", 18));
        assert!(!can_follow("follower", 9) && !can_follow("leader", 18));
    }

    #[test]
    fn answer_without_a_mode_is_invalid() {
        assert!(Statistics::from_lines("HTTP/1.1 400 Bad Request\n", Instant::now()).is_none());
    }
}
