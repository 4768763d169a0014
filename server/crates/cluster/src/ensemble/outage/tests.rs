use zooscope_host::clock::ClockReading;
use zooscope_protocol::cluster::ensemble::ServerRole::{
    Follower, Leader, NoAnswer, NotServing, Unknown,
};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::finding::ensemble::ServerUnavailable;

use super::*;

const HEALTHY: [ServerRole; 3] = [Leader, Follower, Follower];

/// A simulated ensemble of three voters, whose outage is tracked round by round.
struct Timeline {
    outage: Outage,
    now: ClockReading,
    session: SessionState,
    health: Option<EnsembleHealth>,
    findings: Vec<Finding>,
}

impl Timeline {
    fn start(outage: Outage) -> Self {
        Self {
            outage,
            now: ClockReading {
                instant: Instant::now(),
                time: Timestamp(0),
            },
            session: SessionState::Opening,
            health: None,
            findings: Vec::new(),
        }
    }

    /// Creates a timeline in which the session fails after one healthy round.
    fn failing(cause: ConnectCause) -> Self {
        let mut timeline = Self::start(Outage::default());
        timeline.session = SessionState::Open;
        timeline.run(2, HEALTHY);
        timeline.fail(cause);
        timeline
    }

    fn fail(&mut self, cause: ConnectCause) {
        self.session = SessionState::Failing {
            since: self.now,
            cause,
            has_answered: self.session.has_answered(),
        };
    }

    /// Runs one round every two seconds, and returns the outage after the last round.
    fn run(&mut self, seconds: u64, roles: [ServerRole; 3]) -> Option<EnsembleDown> {
        let servers = [0, 1, 2].map(|index| EnsembleServer {
            name: format!("zk{index}"),
            role: roles[index],
            ..EnsembleServer::default()
        });
        let lost = || servers.iter().filter(|server| server.role.is_out());
        let is_silent = Roles::of(&servers).answering() == 0;
        // This stands in for the evaluation's verdict: two of the three voters are out, or one is
        // out and none answers.
        let lacks_quorum = lost().count() >= if is_silent { 1 } else { 2 };

        for _ in 0..seconds / 2 {
            self.now.instant += Duration::from_secs(2);
            self.now.time.0 += 2_000;
            let round = Round {
                session: self.session,
                ..Round::for_tests(self.now)
            };

            self.health = self.outage.observe(&round, &servers, lacks_quorum);
            let findings = lost().map(unavailable).collect();
            self.findings = self.outage.select(findings, &round, &servers);
        }
        self.outage.fact.clone()
    }

    fn codes(&self) -> Vec<FindingCode> {
        self.findings.iter().map(Finding::code).collect()
    }
}

fn unavailable(server: &EnsembleServer) -> Finding {
    let fact = ServerUnavailable {
        server: Verbatim::new(server.name.as_str()),
        since: Timestamp(0),
        is_running: false,
        was_leader: false,
        leaderless_ms: None,
    };
    let scope = FindingScope::Server(server.name.clone());
    Finding::new(fact, Severity::Warn, scope, Vec::new())
}

#[test]
fn half_a_minute_without_a_session_is_an_outage() {
    for (roles, cause, doubt) in [
        ([Unknown; 3], ConnectCause::Refused, None),
        (
            [Unknown; 3],
            ConnectCause::UnknownHost,
            Some(OutageDoubt::Dns),
        ),
        (
            [Unknown; 3],
            ConnectCause::NoQuorum,
            Some(OutageDoubt::UnseenServers),
        ),
        (
            HEALTHY,
            ConnectCause::UntrustedCertificate,
            Some(OutageDoubt::Tls),
        ),
        (
            [Unknown; 3],
            ConnectCause::ProxyUnreachable,
            Some(OutageDoubt::Proxy),
        ),
        (HEALTHY, ConnectCause::NoKdc, Some(OutageDoubt::Kerberos)),
        (
            HEALTHY,
            ConnectCause::Silent,
            Some(OutageDoubt::ServersServe),
        ),
    ] {
        let mut timeline = Timeline::failing(cause);
        assert_eq!(timeline.run(28, roles), None, "{cause:?}");

        let fact = timeline.run(2, roles).unwrap();
        assert_eq!((fact.since, fact.doubt), (Timestamp(2_000), doubt));
        assert_eq!(timeline.health, Some(EnsembleHealth::Down));

        timeline.session = SessionState::Open;
        assert_eq!(timeline.run(2, roles), None, "{cause:?}");
    }
}

#[test]
fn election_is_no_outage_unless_it_lasts() {
    for (roles, doubt) in [
        ([NotServing; 3], None),
        ([NoAnswer, NotServing, NotServing], None),
        (
            [NotServing, Unknown, Unknown],
            Some(OutageDoubt::UnseenServers),
        ),
    ] {
        let mut timeline = Timeline::failing(ConnectCause::NoQuorum);
        assert_eq!(timeline.run(12, roles), None, "{roles:?}");
        assert_eq!(timeline.codes(), []);

        assert_eq!(timeline.run(2, roles).unwrap().doubt, doubt);
        assert_eq!(timeline.codes(), [FindingCode::EnsembleDown]);

        timeline.run(14, roles);
        assert_eq!(timeline.findings[0].severity, Severity::Warn);
        timeline.run(2, roles);
        assert_eq!(timeline.findings[0].severity, Severity::Critical);
    }
}

#[test]
fn one_silent_round_in_an_election_is_no_outage() {
    let mut timeline = Timeline::failing(ConnectCause::NoQuorum);
    timeline.run(2, [NotServing, Unknown, Unknown]);
    assert_eq!(timeline.run(2, [NoAnswer, Unknown, Unknown]), None);
    assert!(timeline.run(2, [NoAnswer, Unknown, Unknown]).is_some());
}

#[test]
fn election_does_not_end_the_loss_of_a_server() {
    let mut timeline = Timeline::failing(ConnectCause::NoQuorum);
    timeline.run(4, [NoAnswer, Leader, Follower]);
    timeline.run(4, [NoAnswer, NotServing, NotServing]);
    assert_eq!(timeline.codes(), [FindingCode::ServerUnavailable]);
}

#[test]
fn refused_login_is_no_outage() {
    let mut timeline = Timeline::start(Outage::resume(true, None));
    timeline.session = SessionState::LoginRefused;

    // The status queries may be blocked.
    assert_eq!(timeline.run(60, [NoAnswer; 3]), None);
    assert_eq!(timeline.run(60, HEALTHY), None);
    assert_eq!(timeline.run(60, [NoAnswer, Leader, Follower]), None);
    assert_eq!(timeline.run(10, [NoAnswer, NotServing, NotServing]), None);
}

#[test]
fn refused_login_does_not_hide_a_lost_quorum() {
    for roles in [[NotServing, NoAnswer, NoAnswer], [NoAnswer; 3]] {
        let mut timeline = Timeline::start(Outage::default());
        timeline.session = SessionState::LoginRefused;
        timeline.run(2, HEALTHY);

        assert_eq!(timeline.run(4, roles).unwrap().doubt, None);
        assert_eq!(timeline.codes(), [FindingCode::EnsembleDown]);
        assert_eq!(timeline.run(2, HEALTHY), None);
    }
}

#[test]
fn outage_of_the_console_alone_hides_no_finding() {
    for cause in [ConnectCause::NoKdc, ConnectCause::Silent] {
        let mut timeline = Timeline::failing(cause);
        timeline.run(30, HEALTHY);
        assert_eq!(timeline.codes(), [FindingCode::EnsembleDown]);

        timeline.run(2, [Leader, Follower, NoAnswer]);
        let both = [FindingCode::EnsembleDown, FindingCode::ServerUnavailable];
        assert_eq!(timeline.codes(), both);

        timeline.run(2, [NotServing, NoAnswer, NoAnswer]);
        assert_eq!(timeline.codes(), both);
        timeline.run(6, [NotServing, NoAnswer, NoAnswer]);
        assert_eq!(timeline.codes(), [FindingCode::EnsembleDown]);
    }
}

#[test]
fn only_a_cluster_that_was_seen_can_be_down() {
    for is_known in [false, true] {
        let mut timeline = Timeline::start(Outage::resume(is_known, None));
        timeline.fail(ConnectCause::Refused);
        assert_eq!(timeline.run(60, [NoAnswer; 3]).is_some(), is_known);
        assert_eq!(timeline.codes().len(), usize::from(is_known));
    }
}

#[test]
fn session_between_two_rounds_proves_the_cluster() {
    let mut timeline = Timeline::start(Outage::default());
    timeline.session = SessionState::Open;
    timeline.fail(ConnectCause::Refused);
    assert!(timeline.run(32, [Unknown; 3]).is_some());
}

#[test]
fn silence_before_the_first_session_proves_nothing() {
    let mut timeline = Timeline::start(Outage::resume(true, None));
    assert_eq!(timeline.run(10, [NoAnswer; 3]), None);
    assert_eq!(timeline.health, Some(EnsembleHealth::Unknown));
    assert_eq!(timeline.codes(), []);
}

#[test]
fn outage_outlasts_a_restart_of_the_console() {
    let fact = Timeline::failing(ConnectCause::Refused).run(30, [Unknown; 3]);
    assert!(fact.is_some());

    let mut timeline = Timeline::start(Outage::resume(true, fact.clone()));
    assert_eq!(timeline.run(10, [Unknown; 3]), fact);
    timeline.fail(ConnectCause::Refused);
    assert_eq!(timeline.run(10, [Unknown; 3]), fact);

    timeline.session = SessionState::Open;
    assert_eq!(timeline.run(2, [Unknown; 3]), None);
}

#[test]
fn recovery_does_not_change_the_explanation() {
    let mut timeline = Timeline::failing(ConnectCause::Refused);
    let fact = timeline.run(4, [NoAnswer; 3]);
    assert!(fact.is_some());

    assert_eq!(timeline.run(4, [NotServing; 3]), fact);
    assert_eq!(timeline.run(4, HEALTHY), fact);
    assert_eq!(timeline.findings[0].severity, Severity::Critical);

    let doubt = timeline.run(4, HEALTHY).unwrap().doubt;
    assert_eq!(doubt, Some(OutageDoubt::ServersServe));
}

#[test]
fn read_only_session_is_an_outage_unless_others_serve() {
    for (other, is_outage) in [(Unknown, true), (Leader, false)] {
        let mut timeline = Timeline::start(Outage::default());
        timeline.session = SessionState::ReadOnly;
        let fact = timeline.run(60, [ServerRole::ReadOnly, other, Unknown]);
        assert_eq!(fact.is_some(), is_outage);
    }
}
