//! The summary of an ensemble and the table of its servers, for the site and the command line.

use crate::duration::format_duration;
use crate::ensemble::{ConsoleLoad, Ensemble, EnsembleServer, ServerRole};

impl Ensemble {
    /// Without a full stop, such as `ZooKeeper is degraded: 2 of 3 servers serving`.
    pub fn summary(&self) -> String {
        let count = |has_role: fn(ServerRole) -> bool| {
            let roles = self.servers.iter().map(|server| server.role);
            roles.filter(|role| has_role(*role)).count()
        };

        let health = format!("ZooKeeper is {}", self.health.label());
        let total = self.servers.len();
        let serving = count(ServerRole::is_serving);
        let unknown = count(|role| role == ServerRole::Unknown);

        if unknown == total {
            return health;
        }
        if total == 1 && count(|role| role == ServerRole::Standalone) == 1 {
            return format!("{health}: 1 standalone server");
        }

        let noun = if total == 1 { "server" } else { "servers" };
        let known = format!("{health}: {serving} of {total} {noun} serving");
        match unknown {
            0 => known,
            _ => format!("{known}, {unknown} unknown"),
        }
    }
}

impl EnsembleServer {
    /// The titles of [`Self::cells`].
    pub const HEADINGS: [&'static str; 12] = [
        "Server",
        "Role",
        "Lag",
        "Latency",
        "Outstanding",
        "Requests/s",
        "Connections",
        "Watches",
        "Znodes",
        "Open files",
        "Version",
        "Uptime",
    ];

    /// Its row in a table, with `None` for unknown values. The name and the version are not escaped.
    pub fn cells(&self, format_number: fn(u64) -> String) -> [Option<String>; 12] {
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
            files,
            self.version.clone(),
            self.uptime_ms.map(format_duration),
        ]
    }
}

impl ConsoleLoad {
    /// Each value with its label, `None` if it is unknown.
    pub fn figures(&self) -> [(&'static str, Option<String>); 3] {
        let number = |value: u64| value.to_string();
        let share = self.percent_of_server.map(|share| format!("{share} %"));

        [
            ("Requests/s", self.requests_per_second.map(number)),
            ("Share of its server's requests", share),
            ("Health queries/min", self.queries_per_minute.map(number)),
        ]
    }
}

fn latency(micros: u64) -> String {
    format!("{}.{} ms", micros / 1_000, micros % 1_000 / 100)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ensemble::EnsembleHealth;

    fn summary(health: EnsembleHealth, roles: &[ServerRole]) -> String {
        let server = |role: &ServerRole| EnsembleServer {
            role: *role,
            ..EnsembleServer::default()
        };
        let ensemble = Ensemble {
            health,
            servers: roles.iter().map(server).collect(),
            ..Ensemble::default()
        };
        ensemble.summary()
    }

    #[test]
    fn summary_counts_unknown_servers_apart() {
        let roles = [
            ServerRole::Leader,
            ServerRole::NoAnswer,
            ServerRole::Unknown,
        ];
        assert_eq!(
            summary(EnsembleHealth::Degraded, &roles),
            "ZooKeeper is degraded: 1 of 3 servers serving, 1 unknown"
        );
        assert_eq!(
            summary(EnsembleHealth::Healthy, &[ServerRole::Standalone]),
            "ZooKeeper is healthy: 1 standalone server"
        );
        assert_eq!(
            summary(EnsembleHealth::Unknown, &[ServerRole::Unknown]),
            "ZooKeeper is not monitored"
        );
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
