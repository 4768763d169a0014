use futures::FutureExt as _;
use reqwest::StatusCode;
use serde_json::Value;
use tempfile::TempDir;
use zooscope_protocol::ZnodePath;
use zooscope_protocol::access::redact::Unrestricted;

use super::super::tests::{alert, incident, open, receiver};
use super::*;

const NOW: Timestamp = Timestamp(20_000);
const NOTHING: [&str; 0] = [];

struct Fixture {
    channel: Arc<Channel>,
    folder: TempDir,
}

impl Fixture {
    fn new(format: Format) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let receiver = Receiver {
            format,
            ..receiver()
        };
        let channel = open(&[receiver], folder.path()).channels.remove(0);
        Self { channel, folder }
    }

    fn restart(&mut self) {
        self.channel.save();
        let receivers = [self.channel.receiver.clone()];
        self.channel = open(&receivers, self.folder.path()).channels.remove(0);
    }

    fn update(&self, alerts: &[Alert]) {
        self.channel.update("prod", alerts.to_vec(), false, NOW);
    }

    fn update_standby(&self, alerts: &[Alert]) {
        self.channel.update("prod", alerts.to_vec(), true, NOW);
    }

    /// Makes 30 attempts, and returns the bodies that `answer` has accepted with the status 200.
    fn bodies(&self, answer: impl Fn(&Value) -> u16) -> Vec<Value> {
        let accepted = Mutex::new(Vec::new());
        let post = |body: String| {
            let body: Value = serde_json::from_str(&body).unwrap();
            let status = StatusCode::from_u16(answer(&body)).unwrap();
            accepted.lock().extend(status.is_success().then_some(body));
            std::future::ready(status.is_success().then_some(()).ok_or(status.into()))
        };

        for _ in 0..30 {
            self.channel.deliver(post, NOW).now_or_never().unwrap();
        }
        accepted.into_inner()
    }

    /// Like [`Self::bodies`], with each body in the form `opened 7`.
    fn deliver(&self, answer: impl Fn(&Value) -> u16) -> Vec<String> {
        let summary = |body: &Value| {
            let event = body["event"].as_str().unwrap();
            format!("{event} {}", body["incident"])
        };
        self.bodies(answer).iter().map(summary).collect()
    }

    fn listed(&self) -> ListedReceiver {
        self.channel.listed("prod", &Unrestricted, |id| {
            Some(NamedIncident {
                id,
                name: String::new(),
                path: None,
                severity: Severity::Warn,
                is_open: true,
            })
        })
    }

    fn dropped(&self) -> Vec<(u64, Option<u16>)> {
        let dropped = self.listed().dropped.into_iter();
        dropped.map(|it| (it.incident.id, it.status)).collect()
    }
}

fn lock_alert(id: u64, lock: u64, severity: Severity, is_open: bool) -> Alert {
    let mut incident = incident(severity, is_open);
    incident.id = id;
    incident.finding.about = FindingScope::Lock(ZnodePath::parse(&format!("/{lock}")).unwrap());
    alert(&incident)
}

/// Returns open alerts with the numbers from 1, each at a lock of its own.
fn open_alerts(count: u64) -> Vec<Alert> {
    let alerts = (1..=count).map(|id| lock_alert(id, id, Severity::Warn, true));
    alerts.collect()
}

/// Returns an answer that has this status for incident 1, and accepts all others.
fn fail_first(status: u16) -> impl Fn(&Value) -> u16 {
    move |body| if body["incident"] == 1 { status } else { 200 }
}

#[test]
fn no_status_of_a_broken_receiver_loses_an_alert() {
    for format in [Format::Json, Format::Slack] {
        for status in [
            301, 400, 401, 403, 404, 405, 408, 409, 410, 413, 415, 422, 429, 500, 502, 503,
        ] {
            let fixture = Fixture::new(format);
            fixture.update(&open_alerts(6));
            assert!(fixture.bodies(|_| status).is_empty());
            assert_eq!(fixture.listed().undelivered, 6, "{status}");

            assert_eq!(fixture.bodies(|_| 200).len(), 6, "{status}");
            assert_eq!(fixture.dropped(), []);
            assert_eq!(fixture.listed().failing_since, None);
        }
    }
}

#[test]
fn refused_message_is_dropped_and_listed() {
    for status in [400, 409, 413, 422] {
        let mut fixture = Fixture::new(Format::Json);
        fixture.update(&open_alerts(3));
        assert_eq!(
            fixture.deliver(fail_first(status)),
            ["opened 2", "opened 3"]
        );

        fixture.restart();
        assert_eq!(fixture.dropped(), [(1, Some(status))]);
        assert_eq!(fixture.listed().failing_since, None);
        assert_eq!(fixture.deliver(|_| 200), NOTHING);
    }
}

#[test]
fn message_that_always_fails_blocks_no_other() {
    for (status, is_given_up) in [
        (403, true),
        (404, true),
        (500, true),
        (429, false),
        (503, false),
    ] {
        let fixture = Fixture::new(Format::Json);
        for count in 2..=11 {
            assert_eq!(fixture.dropped(), []);
            fixture.update(&open_alerts(count));
            assert_eq!(
                fixture.deliver(fail_first(status)),
                [format!("opened {count}")]
            );
        }

        let dropped = Vec::from_iter(is_given_up.then_some((1, Some(status))));
        assert_eq!(fixture.dropped(), dropped);
        assert_eq!(fixture.listed().undelivered, u32::from(!is_given_up));
    }
}

#[test]
fn escalation_follows_its_opening_unless_that_is_refused() {
    for (status, expected) in [
        (404, vec!["opened 1", "escalated 1"]),
        (422, vec!["opened 1"]),
    ] {
        let fixture = Fixture::new(Format::Json);
        fixture.update(&open_alerts(1));
        fixture.deliver(|_| status);
        fixture.update(&[lock_alert(1, 1, Severity::Critical, true)]);

        assert_eq!(fixture.deliver(|_| 200), expected);
    }
}

#[test]
fn refused_opening_is_listed_after_its_resolution() {
    let fixture = Fixture::new(Format::Json);
    fixture.update(&open_alerts(1));
    fixture.deliver(|_| 400);
    fixture.update(&[lock_alert(1, 1, Severity::Warn, false)]);

    assert_eq!(fixture.deliver(|_| 200), ["resolved 1"]);
    assert_eq!(fixture.dropped(), [(1, Some(400))]);
}

#[test]
fn ending_waits_while_its_problem_is_open_again() {
    let ended = lock_alert(1, 1, Severity::Warn, false);
    let second = |lock, is_open| [ended.clone(), lock_alert(2, lock, Severity::Warn, is_open)];

    for (lock, while_open, at_the_end) in [
        (1, vec!["opened 2"], vec!["resolved 1", "resolved 2"]),
        (2, vec!["resolved 1"], vec![]),
    ] {
        let mut fixture = Fixture::new(Format::Json);
        fixture.update(&open_alerts(1));
        fixture.deliver(|_| 503);
        fixture.update_standby(std::slice::from_ref(&ended));
        fixture.update_standby(&second(lock, true));

        fixture.restart();
        assert_eq!(fixture.deliver(|_| 200), while_open);
        assert_eq!(fixture.listed().failing_since, None);

        fixture.update_standby(&second(lock, false));
        assert_eq!(fixture.deliver(|_| 200), at_the_end);
    }
}

#[test]
fn standby_reopens_a_problem_that_it_has_just_ended() {
    for (minutes, expected) in [(1, vec!["opened 2"]), (10, vec![])] {
        let fixture = Fixture::new(Format::Json);
        fixture.update(&open_alerts(1));
        fixture.update_standby(&[lock_alert(1, 1, Severity::Warn, false)]);
        assert_eq!(fixture.deliver(|_| 200), ["resolved 1"]);

        let returned = vec![lock_alert(2, 1, Severity::Warn, true)];
        let later = Timestamp(NOW.0 + minutes * 60_000);
        fixture.channel.update("prod", returned, true, later);
        assert_eq!(fixture.deliver(|_| 200), expected);
    }
}

#[test]
fn alertmanager_gets_an_ending_until_it_accepts_it() {
    let fixture = Fixture::new(Format::Alertmanager);

    for _ in 0..2 {
        fixture.update(&open_alerts(1));
        assert_eq!(fixture.bodies(|_| 200).len(), 30);

        fixture.update(&[lock_alert(1, 1, Severity::Warn, false)]);
        fixture.bodies(|_| 404);
        let bodies = fixture.bodies(|_| 200);
        assert_eq!(bodies.len(), 1);
        assert_eq!(bodies[0][0]["endsAt"], "1970-01-01T00:00:05.000Z");
    }
}

/// The second request gets a `Retry-After` of 30 seconds, and there is news all the time.
#[tokio::test(start_paused = true)]
async fn requests_keep_the_pace_of_the_receiver() {
    for (format, expected) in [
        (Format::Slack, [0, 1, 31, 32]),
        (Format::Json, [0, 0, 30, 30]),
        (Format::Alertmanager, [0, 0, 30, 30]),
    ] {
        let fixture = Fixture::new(format);
        fixture.update(&open_alerts(3));
        let (start, stop) = (Instant::now(), CancellationToken::new());
        let seconds = Mutex::new(Vec::new());

        let post = |_| {
            let mut seconds = seconds.lock();
            seconds.push(start.elapsed().as_secs());
            fixture.channel.news.notify_one();
            if seconds.len() == expected.len() {
                stop.cancel();
            }

            std::future::ready(match seconds.len() {
                2 => Err(SendError::Status {
                    status: StatusCode::TOO_MANY_REQUESTS,
                    retry_after: Duration::from_secs(30),
                }),
                _ => Ok(()),
            })
        };
        fixture.channel.deliver_until_stop(post, &stop).await;

        assert_eq!(*seconds.lock(), expected, "{format:?}");
    }
}
