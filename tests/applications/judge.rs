//! Samples the console's problems and findings, and scores them against the real state of an
//! application.
//!
//! The samples are read as plain JSON, as a monitoring system would read them.

use std::collections::BTreeSet;
use std::fmt::{self, Display};
use std::time::Duration;

use harness::console::CLUSTER;
use harness::{ApiClient, print_line};
use parking_lot::Mutex;
use serde_json::Value;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use crate::score::Score;

const SAMPLE_INTERVAL: Duration = Duration::from_millis(500);
/// How long to wait for the problem of a fault. This is more than twice the longest threshold of
/// any fault.
const VERDICT_TIMEOUT: Duration = Duration::from_secs(70);

/// Scores one application. A trial is one experiment in which the application is known to be
/// healthy or to have a fault. It counts only the alarms that mention its `scope`, which is a part
/// of a path.
pub(crate) struct Judge {
    samples: watch::Receiver<Vec<Alarm>>,
    score: Mutex<Score>,
    _sampler: AbortOnDropHandle<()>,
}

/// The problem that the console must open for a fault. A field that is `None` accepts any value.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Verdict {
    pub(crate) code: &'static str,
    pub(crate) severity: Option<&'static str>,
    pub(crate) fix: Option<&'static str>,
}

/// An open problem, or a finding that is a warning or critical.
#[derive(Debug, Clone)]
struct Alarm {
    is_problem: bool,
    code: String,
    severity: String,
    fix: Option<String>,
    /// The finding as JSON, with all its paths.
    json: String,
}

impl Judge {
    pub(crate) fn start(application: &'static str, console: &ApiClient) -> Self {
        let (sender, samples) = watch::channel(Vec::new());
        let console = console.clone();
        let sampler = tokio::spawn(async move {
            loop {
                if let Some(alarms) = read_alarms(&console).await {
                    sender.send_replace(alarms);
                }
                sleep(SAMPLE_INTERVAL).await;
            }
        });

        Self {
            samples,
            score: Mutex::new(Score {
                title: application.to_owned(),
                ..Score::default()
            }),
            _sampler: AbortOnDropHandle::new(sampler),
        }
    }

    /// Waits until the console was sampled for `duration`. Time in which the console is not live
    /// does not count, because its samples prove nothing.
    pub(crate) async fn observe(&self, duration: Duration) {
        let mut samples = self.new_samples();
        for _ in 0..duration.as_millis() / SAMPLE_INTERVAL.as_millis() {
            let sample = timeout(VERDICT_TIMEOUT, next_sample(&mut samples, "")).await;
            sample.expect("the console is live");
        }
    }

    /// Runs `work`, and scores every alarm during it as a false alarm. `work` must assert that the
    /// application is healthy.
    pub(crate) async fn expect_silence(&self, trial: &str, scope: &str, work: impl Future) {
        self.expect_at_most(trial, scope, &[], work).await;
    }

    /// Like [`Self::expect_silence`], but accepts warnings with these codes.
    pub(crate) async fn expect_at_most(
        &self,
        trial: &str,
        scope: &str,
        warnings: &[&str],
        work: impl Future,
    ) {
        let is_false =
            |alarm: &&Alarm| alarm.severity != "warn" || !warnings.contains(&alarm.code.as_str());

        let mut samples = self.new_samples();
        let mut false_alarms = BTreeSet::new();
        let collect = async {
            loop {
                let alarms = next_sample(&mut samples, scope).await;
                false_alarms.extend(alarms.iter().filter(is_false).map(Alarm::to_string));
            }
        };
        tokio::select! {
            _ = work => {}
            () = collect => {}
        }

        self.record_healthy(trial, &false_alarms);
    }

    /// Waits until the alarms in `scope` have cleared. Call this after the fault has ended.
    pub(crate) async fn expect_all_clear(&self, trial: &str, scope: &str) {
        let remaining = self.wait_for(scope, <[Alarm]>::is_empty).await.err();
        self.record_healthy(trial, &remaining.unwrap_or_default());
    }

    /// Waits for the problem that `verdict` describes, and scores the result. The caller must have
    /// asserted that the application really has the fault.
    pub(crate) async fn expect_problem(&self, trial: &str, scope: &str, verdict: Verdict) {
        let has_verdict = |alarms: &[Alarm]| alarms.iter().any(|alarm| alarm.matches(verdict));
        let result = self.wait_for(scope, has_verdict).await;

        let mut score = self.score.lock();
        score.faulty_trials += 1;
        if let Err(alarms) = result {
            let miss = format!("{trial}: expected {verdict}, got {alarms:?}");
            score.missed_faults.push(miss);
        }
    }

    /// Prints the score, and fails the test unless it is perfect.
    pub(crate) fn finish(self) {
        let score = self.score.into_inner();
        print_line(&score.to_string());
        assert!(score.is_perfect(), "{score}");
    }

    /// Waits until the alarms in `scope` pass `check`. On a timeout, the error lists the alarms of
    /// the last sample.
    async fn wait_for(
        &self,
        scope: &str,
        check: impl Fn(&[Alarm]) -> bool,
    ) -> Result<(), BTreeSet<String>> {
        let mut samples = self.new_samples();
        let mut last = None;
        let waiting =
            async { while !check(last.insert(next_sample(&mut samples, scope).await)) {} };

        timeout(VERDICT_TIMEOUT, waiting).await.map_err(|_| {
            let last = last.expect("the console is live");
            last.iter().map(Alarm::to_string).collect()
        })
    }

    fn new_samples(&self) -> watch::Receiver<Vec<Alarm>> {
        let mut samples = self.samples.clone();
        samples.mark_unchanged();
        samples
    }

    fn record_healthy(&self, trial: &str, false_alarms: &BTreeSet<String>) {
        let mut score = self.score.lock();
        score.healthy_trials += 1;
        if !false_alarms.is_empty() {
            score
                .false_alarms
                .push(format!("{trial}: {false_alarms:?}"));
        }
    }
}

impl Verdict {
    pub(crate) const fn of(code: &'static str) -> Self {
        Self {
            code,
            severity: None,
            fix: None,
        }
    }
}

impl Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let severity = self.severity.unwrap_or("any");
        let fix = self.fix.unwrap_or("any");
        write!(f, "{severity} {} (fix: {fix})", self.code)
    }
}

impl Alarm {
    fn of_finding(finding: &Value) -> Self {
        let text = |field: &str| match finding[field].as_str() {
            Some(text) => text.to_owned(),
            None => panic!("no {field} in {finding}"),
        };

        Self {
            is_problem: false,
            code: text("code"),
            severity: text("severity"),
            fix: None,
            json: finding.to_string(),
        }
    }

    fn of_problem(problem: &Value) -> Self {
        Self {
            is_problem: true,
            fix: problem["fix"]["kind"].as_str().map(str::to_owned),
            ..Self::of_finding(&problem["finding"])
        }
    }

    fn matches(&self, verdict: Verdict) -> bool {
        self.is_problem
            && self.code == verdict.code
            && verdict
                .severity
                .is_none_or(|severity| self.severity == severity)
            && verdict
                .fix
                .is_none_or(|fix| self.fix.as_deref() == Some(fix))
    }
}

impl Display for Alarm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.severity, self.code)?;
        match &self.fix {
            Some(fix) => write!(f, " (fix: {fix})"),
            None => Ok(()),
        }
    }
}

async fn next_sample(samples: &mut watch::Receiver<Vec<Alarm>>, scope: &str) -> Vec<Alarm> {
    samples.changed().await.expect("the sampler runs");

    let mut alarms = samples.borrow_and_update().clone();
    alarms.retain(|alarm| alarm.json.contains(scope));
    alarms
}

/// Reads the current alarms. Returns `None` while the console is not live.
async fn read_alarms(console: &ApiClient) -> Option<Vec<Alarm>> {
    let problems = format!("/clusters/{CLUSTER}/problems?open=true&limit=100");
    let problems: Value = console.get_json(&problems).await;
    if problems["incomplete"].as_bool().expect("a flag") {
        return None;
    }

    let findings = format!("/clusters/{CLUSTER}/findings?limit=200");
    let findings: Value = console.get_json(&findings).await;

    let problems = problems["items"].as_array().expect("problems");
    let findings = findings["rows"].as_array().expect("findings");
    let findings = findings.iter().map(Alarm::of_finding);
    let findings = findings.filter(|alarm| alarm.severity != "info");
    Some(
        problems
            .iter()
            .map(Alarm::of_problem)
            .chain(findings)
            .collect(),
    )
}
