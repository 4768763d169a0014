//! The summary of an ensemble and the table of its servers, for the frontend and the command line.

use super::counted;
use super::session::{failed_queries, why_unknown};
use crate::cluster::ensemble::{
    CheckGap, CheckResult, ClientHost, ClientHosts, Ensemble, EnsembleHealth, EnsembleServer,
    HealthCheck, MissingServer, PauseCause, PausedQuery, ServerCount, ServerRole, UnknownWatches,
    WatchCount, WatchLimit,
};
use crate::finding::{CheckTopic, FindingFact};
use crate::text::duration::format_duration;
use crate::text::size::format_size;
use crate::tree::session::QueryError;

impl Ensemble {
    /// Summarizes the ensemble without a full stop, such as
    /// `ZooKeeper is degraded: 2 of 3 servers serving`.
    pub fn summary(&self) -> String {
        let health = match self.may_serve_others() {
            true => "The console cannot open a session".to_owned(),
            false => format!("ZooKeeper is {}", self.health.label()),
        };
        match self.serving() {
            Some(serving) => format!("{health}: {serving}"),
            None => health,
        }
    }

    /// Returns whether the health is `Down` although there is no evidence that the servers
    /// themselves are down. If the findings have lost their facts, only the server counts decide.
    pub fn may_serve_others(&self) -> bool {
        let mut facts = self.findings.iter().filter_map(|it| it.statement.fact());
        let points_to_console = facts.any(
            |fact| matches!(fact, FindingFact::EnsembleDown(outage) if outage.points_to_console()),
        );

        self.health == EnsembleHealth::Down
            && (self.count.serving > 0 || self.count.out == 0 || points_to_console)
    }

    /// Says how many servers are serving, such as `2 of 3 servers serving`, without a full stop.
    /// Returns `None` if no server was seen.
    pub fn serving(&self) -> Option<String> {
        let ServerCount {
            serving,
            out,
            unknown,
            ..
        } = self.count;
        let total = serving.saturating_add(out).saturating_add(unknown);

        if unknown == total {
            return None;
        }
        if matches!(&self.servers[..], [only] if only.role == ServerRole::Standalone) {
            return Some(match self.has_failed(CheckTopic::OneEnsemble) {
                true => "1 address routes to separate servers".to_owned(),
                false => "1 standalone server".to_owned(),
            });
        }

        // Without the list of members, the ensemble may have more servers than the console knows.
        let noun = if self.voters.is_some() {
            "server"
        } else {
            "known server"
        };
        let servers = counted(total, noun);
        let is_checked =
            |server: &&EnsembleServer| server.role.is_serving() && !server.is_unchecked();
        let checked = self.servers.iter().filter(is_checked).count();

        Some(match unknown {
            0 if self.health == EnsembleHealth::PartlyKnown && checked < serving as usize => {
                format!("{serving} of {servers} serving, {checked} checked")
            }
            0 => format!("{serving} of {servers} serving"),
            _ => format!("{serving} of {servers} seen serving, {unknown} unknown"),
        })
    }

    /// Returns a sentence that says how many more servers may fail, or `None` if that is unknown.
    pub fn redundancy(&self) -> Option<String> {
        let more = if self.count.out > 0 { " more" } else { "" };

        Some(match self.count.tolerated_losses? {
            0 => format!("Can lose its quorum if 1{more} server fails."),
            1 => format!("Keeps its quorum if 1{more} server fails."),
            losses => format!("Keeps its quorum if {losses}{more} servers fail."),
        })
    }

    /// One line for each address with paused queries. Addresses are not escaped.
    pub fn pauses(&self) -> Vec<String> {
        let describe = |paused: &PausedQuery| {
            let cause = match paused.cause {
                PauseCause::Slow => "slow",
                PauseCause::Timeout => "timed out",
                PauseCause::AnswerTooLong => "answer too long",
                PauseCause::ManyWatches => "counting so many watches delays writes",
            };
            format!("`{}` ({cause})", paused.query.word())
        };

        let lines = self.paused.iter().map(|(address, queries)| {
            let queries: Vec<_> = queries.iter().map(describe).collect();
            format!(
                "Paused to protect {address}: {}. These values are unknown until the next try, within five minutes.",
                queries.join(", ")
            )
        });
        lines.collect()
    }

    pub fn has_failed(&self, topic: CheckTopic) -> bool {
        let mut checks = self.checks.iter();
        checks.any(|check| check.topic == topic && check.result == CheckResult::Failed)
    }

    /// Lists the checks that failed or could not be run, in whole sentences that accompany the
    /// summary. Returns an empty string if all checks passed.
    pub fn caveats(&self) -> String {
        let groups = [
            (CheckResult::Failed, "Failed"),
            (CheckResult::Unchecked, "Not checked"),
            (CheckResult::Partial, "Partly checked"),
        ];

        let sentences = groups.into_iter().filter_map(|(result, title)| {
            let checks = self.checks.iter().filter(|check| check.result == result);
            let topics: Vec<_> = checks
                .map(|check| check.topic.label().to_ascii_lowercase())
                .collect();
            (!topics.is_empty()).then(|| format!("{title}: {}.", topics.join(", ")))
        });
        sentences.collect::<Vec<_>>().join(" ")
    }
}

impl CheckTopic {
    pub fn label(self) -> &'static str {
        match self {
            Self::Servers => "Servers in sync",
            Self::OneEnsemble => "One ensemble",
            Self::WriteSpeed => "Write slowdown",
            Self::Load => "Overload",
            Self::ConnectionLimit => "Connection limit",
            Self::OpenFiles => "Open files",
            Self::SessionExpiry => "Lost sessions",
            Self::ZxidCounter => "Zxid counter",
            Self::DiskGrowth => "Disk growth",
            Self::Listings => "Unlisted znodes",
        }
    }
}

impl HealthCheck {
    /// Returns the result of the check, such as `passed` or `partly checked: needs mntr`.
    pub fn outcome(&self) -> String {
        let result = match self.result {
            CheckResult::Passed => "passed",
            CheckResult::Failed => "failed",
            CheckResult::Partial => "partly checked",
            CheckResult::Unchecked => "not checked",
        };

        let gap = match self.gap {
            None => return result.to_owned(),
            Some(CheckGap::NeedsMntr) => "needs mntr",
            Some(CheckGap::NeedsDirs) => "needs dirs",
            Some(CheckGap::NeedsDump) => "needs dump",
            Some(CheckGap::Paused) => "paused",
            Some(CheckGap::NotReported) => "not reported",
            Some(CheckGap::Pending) => "needs more time",
            Some(CheckGap::ServersMissing) => "not all servers report",
            Some(CheckGap::OwnServerOnly) => "one server",
            Some(CheckGap::NoSession) => "not connected",
        };
        format!("{result}: {gap}")
    }
}

impl ClientHosts {
    /// Summarizes the connections, such as `312 connections from 47 hosts`. Returns `None` if no
    /// server has listed its connections.
    pub fn summary(&self) -> Option<String> {
        let connections = counted(self.connections, "connection");
        self.at
            .map(|_| format!("{connections} from {}", counted(self.total, "host")))
    }

    /// Returns one sentence for each thing that is missing from the figures. Server names are not
    /// escaped.
    pub fn caveats(&self) -> Vec<String> {
        self.missing.iter().map(MissingServer::sentence).collect()
    }
}

impl MissingServer {
    fn sentence(&self) -> String {
        let failure = failed_queries(std::slice::from_ref(&self.failure));
        format!("Incomplete for {}. {failure}.", self.server)
    }
}

impl WatchCount {
    /// Summarizes the watches, such as `5001 watches of 2 sessions on 2 of 3 servers`. Returns
    /// `None` if no server has listed its watches.
    pub fn summary(&self, format_number: fn(u64) -> String) -> Option<String> {
        let servers = match (self.servers, self.missing.len() as u64) {
            (0, _) => return None,
            (listed, 0) => counted(listed, "server"),
            (listed, missing) => format!("{listed} of {} servers", u64::from(listed) + missing),
        };

        let watches = watches(self.total, format_number);
        let sessions = counted(self.session_count, "session");
        Some(format!("{watches} of {sessions} on {servers}"))
    }

    /// Returns one sentence for each thing that is missing from the count. Server names are not
    /// escaped.
    pub fn caveats(&self, format_number: fn(u64) -> String) -> Vec<String> {
        let sentence = |UnknownWatches { server, error }: &UnknownWatches| {
            format!(
                "Not counted on {server}: {}",
                why_unknown(*error, WatchLimit::Forced)
            )
        };
        let mut sentences: Vec<_> = self.missing.iter().map(sentence).collect();

        let ceiling = WatchLimit::Forced.watches();
        let mut errors = self.missing.iter().map(|missing| missing.error);
        if errors.any(
            |error| matches!(error, QueryError::TooManyWatches { count, .. } if count > ceiling),
        ) {
            sentences.push(
                "Restart suspected clients one at a time until its chart of watches \
                 drops, and count again while the leak grows back."
                    .to_owned(),
            );
        }
        if self.servers == 0 {
            return sentences;
        }

        if !self.missing.is_empty() {
            sentences.push("Each server lists only the watches of its own clients.".to_owned());
        }
        if !self.has_paths {
            sentences.push("Paths are shown only after the console has read the tree.".to_owned());
        }
        if self.outside_chroot > 0 {
            let watches = watches(self.outside_chroot, format_number);
            sentences.push(format!(
                "The directories lack {watches} outside the chroot."
            ));
        }

        let unlisted = match self.unlisted.filter(|count| *count > 0) {
            Some(count) => format!(
                ", so the count lacks about {}",
                watches(count, format_number)
            ),
            None => String::new(),
        };
        sentences.push(format!(
            "ZooKeeper does not list watches on children{unlisted}. A recursive watch counts once."
        ));
        sentences
    }
}

fn watches(count: u64, format_number: fn(u64) -> String) -> String {
    match count {
        1 => "1 watch".to_owned(),
        count => format!("{} watches", format_number(count)),
    }
}

impl ClientHost {
    /// Formats the host's number of connections to one server, with the limit if it is known, such
    /// as `14 of 60`.
    pub fn share_of_limit(&self) -> String {
        match self.limit {
            Some(limit) => format!("{} of {limit}", self.server_connections),
            None => self.server_connections.to_string(),
        }
    }
}

impl EnsembleServer {
    /// The titles of [`Self::cells`].
    pub const HEADINGS: [&'static str; 13] = [
        "Server",
        "Role",
        "Lag",
        "Latency",
        "Outstanding",
        "Requests/s",
        "Connections",
        "Watches",
        "Znodes",
        "File sizes",
        "Open files",
        "Version",
        "Serving for",
    ];

    /// Returns the cells of the server's table row, with `None` for unknown values. The name and
    /// the version are not escaped.
    pub fn cells(&self, format_number: fn(u64) -> String) -> [Option<String>; 13] {
        let lifetime = || {
            Some(format!(
                "{} since start",
                latency(self.lifetime_latency_us?)
            ))
        };
        let files = self.open_files.map(|open| match self.max_files {
            Some(max) => format!("{} of {}", format_number(open), format_number(max)),
            None => format_number(open),
        });

        [
            Some(self.name.clone()),
            Some(self.role.label().to_owned()),
            self.lag_ms.map(format_duration),
            self.latency_us.map(latency).or_else(lifetime),
            self.outstanding.map(format_number),
            self.requests_per_second.map(format_number),
            self.connections.map(format_number),
            self.watches.map(format_number),
            self.znodes.map(format_number),
            self.disk_bytes.map(format_size),
            files,
            self.version.clone(),
            self.serving_ms.map(format_duration),
        ]
    }
}

fn latency(micros: u64) -> String {
    format!("{}.{} ms", micros / 1_000, micros % 1_000 / 100)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headline([serving, out, unknown]: [u32; 3], tolerated_losses: Option<u32>) -> String {
        let ensemble = Ensemble {
            health: EnsembleHealth::Degraded,
            voters: Some(serving + out + unknown),
            count: ServerCount {
                serving,
                out,
                unknown,
                tolerated_losses,
            },
            ..Ensemble::default()
        };
        format!(
            "{}. {}",
            ensemble.summary(),
            ensemble.redundancy().unwrap_or_default()
        )
    }

    #[test]
    #[cfg(feature = "facts")]
    fn headline_blames_zookeeper_only_with_evidence() {
        use crate::finding::ensemble::{EnsembleDown, OutageDoubt};
        use crate::{Finding, FindingScope, Severity, Timestamp};

        let no_session = "The console cannot open a session";
        for ([serving, out, unknown], doubt, expected) in [
            ([0, 0, 3], Some(OutageDoubt::Proxy), no_session),
            ([0, 0, 3], None, no_session),
            ([0, 3, 0], Some(OutageDoubt::Dns), no_session),
            ([3, 0, 0], Some(OutageDoubt::ServersServe), no_session),
            ([0, 3, 0], None, "ZooKeeper is unavailable"),
        ] {
            let fact = EnsembleDown {
                since: Timestamp(0),
                answering: serving,
                doubt,
            };
            let outage = Finding::new(fact, Severity::Critical, FindingScope::Ensemble, Vec::new());
            let ensemble = Ensemble {
                health: EnsembleHealth::Down,
                count: ServerCount {
                    serving,
                    out,
                    unknown,
                    tolerated_losses: None,
                },
                findings: vec![outage],
                ..Ensemble::default()
            };

            let summary = ensemble.summary();
            assert!(summary.starts_with(expected), "{summary}");
        }
    }

    #[test]
    fn headline_has_only_known_numbers() {
        assert_eq!(
            headline([4, 1, 0], Some(1)),
            "ZooKeeper is degraded: 4 of 5 servers serving. Keeps its quorum if 1 more server fails."
        );
        assert_eq!(
            headline([1, 1, 1], None),
            "ZooKeeper is degraded: 1 of 3 servers seen serving, 1 unknown. "
        );
        assert_eq!(headline([0, 0, 3], None), "ZooKeeper is degraded. ");
    }

    #[test]
    fn lifetime_latency_is_not_shown_as_current() {
        let latency = |latency_us| {
            let server = EnsembleServer {
                latency_us,
                lifetime_latency_us: Some(400),
                ..EnsembleServer::default()
            };
            server.cells(|number| number.to_string())[3].clone()
        };

        assert_eq!(latency(Some(12_340)).unwrap(), "12.3 ms");
        assert_eq!(latency(None).unwrap(), "0.4 ms since start");
    }
}
