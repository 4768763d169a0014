//! State of the connection from the browser to ZooKeeper, and the delay between connection
//! attempts.

use zooscope_protocol::cluster::files::Certainty;
use zooscope_protocol::fact::gap::KeptHolds;

use crate::format::{format_duration, format_number};
use crate::text;

/// The highest age at which data still counts as live. The console probes ZooKeeper once a second
/// and sends a heartbeat once a second, so healthy data is at most about half this old.
const MAX_LIVE_AGE_MS: u64 = 5_000;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConnectionStatus {
    Offline,
    Connecting,
    /// The connection to the console is lost. The value is the number of milliseconds since its
    /// last message.
    Disconnected(u64),
    ConnectingToZooKeeper,
    Scanning {
        /// The number of znodes read so far.
        read: u64,
        /// The total number of znodes, or 0 if it is unknown.
        total: u64,
    },
    /// The page shows a moment in the past. If that moment is in a gap of the recording, the page
    /// shows the last known state before the gap.
    Past {
        in_gap: bool,
    },
    /// The page shows a moment in the past from which short holds were removed.
    Thinned(KeptHolds),
    /// The page shows the files of a data directory. The certainty is `None` if the files do not
    /// cover the shown moment.
    Files(Option<Certainty>),
    /// The page is live. The value is the age of the state on the screen, in milliseconds.
    Live(u64),
    Stale {
        /// The time since ZooKeeper last answered, if it is known.
        age_ms: Option<u64>,
        /// The server's explanation: either ZooKeeper is unreachable, or the console is catching
        /// up.
        cause: String,
    },
    /// ZooKeeper has lost its quorum.
    ReadOnly,
    Failed(String),
    /// The tree does not fit into the console's memory. The value is the server's explanation.
    TooLarge(String),
}

impl ConnectionStatus {
    /// Whether the console follows ZooKeeper, but the page lags behind. Actions stay enabled: their
    /// plans use the console's data.
    pub fn is_delayed(&self) -> bool {
        matches!(self, Self::Live(age_ms) if *age_ms > MAX_LIVE_AGE_MS)
    }

    /// Returns the name of the state for the `data-state` attribute, which tests read.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Offline => "offline",
            Self::Connecting => "connecting",
            Self::Disconnected(_) => "lost",
            Self::ConnectingToZooKeeper => "reaching",
            Self::Scanning { .. } => "scanning",
            Self::Past { .. } | Self::Thinned(_) => "past",
            Self::Files(_) => "files",
            Self::Live(_) if self.is_delayed() => "delayed",
            Self::Live(_) => "live",
            Self::Stale { .. } => "stale",
            Self::ReadOnly => "read_only",
            Self::Failed(_) => "failed",
            Self::TooLarge(_) => "too_large",
        }
    }

    pub fn label(&self) -> String {
        match self {
            Self::Offline => "browser offline".to_owned(),
            Self::Connecting => "connecting".to_owned(),
            Self::Disconnected(millis) => {
                format!("disconnected · stale {}", format_duration(*millis))
            }
            Self::ConnectingToZooKeeper => "connecting to ZooKeeper".to_owned(),
            Self::Scanning { read, total: 0 } => format!("scanning · {}", format_number(*read)),
            Self::Scanning { read, total } => {
                format!("scanning · {} %", (read * 100 / total).min(100))
            }
            Self::Past { .. } => "not live".to_owned(),
            Self::Thinned(_) => "not live · thinned".to_owned(),
            Self::Files(None | Some(Certainty::NotConfirmed | Certainty::TimeOccursTwice)) => {
                "files".to_owned()
            }
            Self::Files(Some(Certainty::Exact)) => "files · exact".to_owned(),
            Self::Files(Some(Certainty::Fuzzy | Certainty::WrongDigest | Certainty::Gap)) => {
                "files · uncertain".to_owned()
            }
            Self::Live(millis) if self.is_delayed() => {
                format!("delayed {}", format_duration(*millis))
            }
            Self::Live(_) => "live".to_owned(),
            Self::Stale { age_ms: None, .. } => "stale".to_owned(),
            Self::Stale {
                age_ms: Some(millis),
                ..
            } => format!("stale {}", format_duration(*millis)),
            Self::ReadOnly => "ZooKeeper read-only".to_owned(),
            Self::Failed(_) => "failed".to_owned(),
            Self::TooLarge(_) => "tree too large".to_owned(),
        }
    }

    pub fn description(&self) -> String {
        let text = match self {
            Self::Offline => "This browser is offline. The data is outdated.",
            Self::Connecting => "Connecting to the console.",
            Self::Disconnected(_) => "The console is unreachable. Reconnecting.",
            Self::ConnectingToZooKeeper => "The console is connecting to ZooKeeper.",
            Self::Scanning { read, total: 0 } => {
                return format!("{} znodes read", format_number(*read));
            }
            Self::Scanning { read, total } => {
                return format!(
                    "{} of about {} znodes read",
                    format_number(*read),
                    format_number(*total)
                );
            }
            Self::Past { in_gap: false } => "This page shows the past.",
            Self::Past { in_gap: true } => {
                "The console recorded nothing at this moment. This page shows the last known state before it."
            }
            Self::Thinned(kept) => &format!("This page shows the past. {}", kept.explanation()),
            Self::Files(certainty) => {
                let explanation =
                    certainty.map_or("They lack this moment.", Certainty::explanation);
                return format!("This page shows the files of a data directory. {explanation}");
            }
            Self::Live(_) if self.is_delayed() => {
                "Updates are delayed. The data on this page may be outdated."
            }
            Self::Live(millis) => {
                return format!("The data on this page is {} old.", format_duration(*millis));
            }
            Self::Stale { cause, .. } => &format!("{cause} The data may be outdated."),
            Self::ReadOnly => "ZooKeeper has lost its quorum and is read-only.",
            Self::Failed(error) | Self::TooLarge(error) => error,
        };

        text::plain(text)
    }
}

/// The delay before each connection attempt, by the number of the attempt. The last delay repeats.
const DELAYS_MS: [u32; 6] = [0, 2_000, 5_000, 10_000, 20_000, 30_000];

/// Returns the delay before the next connection attempt. The jitter `random`, from 0 to 1, keeps
/// browsers from reconnecting all at once after a restart.
pub fn reconnect_delay_ms(attempt: usize, random: f64) -> u32 {
    let step = DELAYS_MS[attempt.min(DELAYS_MS.len() - 1)];
    let random = random.clamp(0.0, 1.0);
    // The first attempt waits up to 300 ms. Later delays vary by 20 % in either direction.
    if step == 0 {
        (random * 300.0) as u32
    } else {
        (f64::from(step) * (0.8 + 0.4 * random)) as u32
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scan_progress_handles_unknown_total() {
        assert_eq!(
            ConnectionStatus::Scanning {
                read: 1_200,
                total: 0
            }
            .label(),
            "scanning · 1,200"
        );
        assert_eq!(
            ConnectionStatus::Scanning {
                read: 50,
                total: 200
            }
            .label(),
            "scanning · 25 %"
        );
        assert_eq!(
            ConnectionStatus::Scanning {
                read: 500,
                total: 200
            }
            .label(),
            "scanning · 100 %"
        );
    }

    #[test]
    fn old_data_is_not_called_live() {
        let fresh = ConnectionStatus::Live(2_400);
        assert_eq!((fresh.name(), fresh.label().as_str()), ("live", "live"));

        let old = ConnectionStatus::Live(106_000);
        assert_eq!(old.name(), "delayed");
        assert_eq!(old.label(), format!("delayed {}", format_duration(106_000)));
    }

    #[test]
    fn usual_end_of_files_is_not_uncertain() {
        let label = |certainty| ConnectionStatus::Files(Some(certainty)).label();

        assert_eq!(label(Certainty::NotConfirmed), "files");
        assert_eq!(label(Certainty::Gap), "files · uncertain");
    }

    #[test]
    fn delays_grow_to_half_a_minute() {
        assert_eq!(reconnect_delay_ms(0, 0.0), 0);
        assert_eq!(reconnect_delay_ms(1, 0.5), 2_000);
        assert_eq!(reconnect_delay_ms(2, 0.5), 5_000);
        assert_eq!(reconnect_delay_ms(99, 0.5), 30_000);
    }

    #[test]
    fn delays_are_randomised() {
        assert_eq!(reconnect_delay_ms(0, 1.0), 300);
        assert_eq!(reconnect_delay_ms(1, 0.0), 1_600);
        assert_eq!(reconnect_delay_ms(1, 1.0), 2_400);
        assert_eq!(reconnect_delay_ms(1, 7.0), 2_400);
    }
}
