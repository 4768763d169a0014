//! Runs a scenario on a simulated clock. It jumps from one event to the next, and records what the
//! problems and the webhook report.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use tempfile::TempDir;
use zooscope_cluster::Scope;
use zooscope_cluster::{IncidentRecord, Problems, SimulatedCluster};
use zooscope_host::clock::Clock;
use zooscope_model::contention::profile;
use zooscope_model::explanation::assess_queue;
use zooscope_model::views::{self, Query as _};
use zooscope_model::{Declarations, DeclaredRecipe};
use zooscope_protocol::access::redact::Unrestricted;
use zooscope_protocol::api::request::ContentionProfileRequest;
use zooscope_protocol::fact::limit::{Lesson, LessonState, TimeLimit};
use zooscope_protocol::history::problem::{CausesQuery, Caveats, ProblemRow, ProblemState};
use zooscope_protocol::stream::view::ProblemFilter;
use zooscope_protocol::{FindingCode, Severity, Timestamp, ZnodePath, Zxid};

use super::clients::Clients;
use super::explanations::{describe_cause, describe_profile, describe_queue};
use super::receivers::{Delivery, Receivers};
use super::script::{Command, Form, MINUTE, SECOND, Script, format_time};
use super::server::timestamp;
use crate::alerts::{Alerts, Series, series};

/// The delay with which the mirror reads a change. If a hold is shorter than this, the mirror sees
/// only that the directory's counters have changed.
const MIRROR_DELAY: i64 = 20;
/// The longest time between two samples that the monitor does not treat as a gap.
const SLOW_TICK: i64 = 5 * SECOND;
const FLAP_WINDOW: i64 = 10 * MINUTE;

pub(super) struct Run {
    script: Script,
    now: i64,
    clock: Arc<AtomicI64>,
    clients: Clients,
    receivers: Receivers,
    /// The simulated console, or `None` while it is stopped.
    console: Option<Console>,
    folder: TempDir,
    settings: Arc<Declarations>,
    is_connected: bool,
    next_read: Option<i64>,
    /// The znodes whose expiry the servers report once the console has read their deletion.
    expired: Vec<(ZnodePath, Zxid)>,
    /// Ticks go on until this time, even if no client acts. A problem can follow an expiry late.
    watch_until: i64,
    next_tick: i64,
    /// The time at which a gap last started or ended.
    gap_at: Option<i64>,
    /// The last recorded verdict of each open incident.
    verdicts: BTreeMap<u64, Verdict>,
    lines: Vec<(i64, String)>,
    deliveries: Vec<(i64, Delivery)>,
}

struct Console {
    cluster: SimulatedCluster,
    alerts: Arc<Alerts>,
}

/// The type and the severity of an incident. The run records a line whenever they change.
#[derive(PartialEq)]
struct Verdict {
    severity: Severity,
    code: FindingCode,
}

impl Run {
    /// Runs a whole script. At its end, all clients and znodes are removed, and the run continues
    /// until the last alert has ended.
    pub(super) fn through(script: &Script) -> Self {
        let mut run = Self {
            script: script.clone(),
            now: 0,
            clock: Arc::default(),
            clients: Clients::new(script),
            receivers: Receivers::new(),
            console: None,
            folder: tempfile::tempdir().unwrap(),
            settings: Arc::default(),
            is_connected: true,
            next_read: None,
            expired: Vec::new(),
            watch_until: 0,
            next_tick: 0,
            gap_at: None,
            verdicts: BTreeMap::new(),
            lines: Vec::new(),
            deliveries: Vec::new(),
        };
        run.obey(&Command::StartConsole);

        let mut steps: VecDeque<_> = script.steps.iter().collect();
        while run.now < script.end {
            run.advance(steps.front().map_or(script.end, |(at, _)| *at));
            while steps.front().is_some_and(|(at, _)| *at == run.now) {
                run.obey(&steps.pop_front().unwrap().1);
            }
        }

        if !run.receivers.are_quiet() {
            run.lines.push((run.now, "end of the script".to_owned()));
        }
        run.clients.clear();
        while !run.receivers.are_quiet() {
            assert!(
                run.now < script.end + 30 * MINUTE,
                "an alert does not end: {:#?}",
                run.lines()
            );
            run.advance(run.now + SLOW_TICK);
        }
        run
    }

    pub(super) fn lines(&self) -> Vec<String> {
        let lines = self
            .lines
            .iter()
            .map(|(at, line)| format!("{} {line}", format_time(*at)));
        let quiet = self.deliveries.is_empty().then(|| "no alert".to_owned());
        lines.chain(quiet).collect()
    }

    pub(super) fn first_alert(&self) -> Option<i64> {
        Some(self.deliveries.first()?.0)
    }

    pub(super) fn alert_summary(&self) -> String {
        let events: Vec<String> = self
            .deliveries
            .iter()
            .map(|(_, delivery)| delivery.summary())
            .collect();
        if events.is_empty() {
            "no alert".to_owned()
        } else {
            events.join(", ")
        }
    }

    /// Moves to the next event, but not beyond `limit`.
    fn advance(&mut self, limit: i64) {
        self.move_clients();
        let next_read = self.next_read.unwrap_or(limit);
        self.now = limit
            .min(self.clients.next_event())
            .min(self.next_tick)
            .min(next_read);
        self.clock.store(self.now, Ordering::Relaxed);
        self.move_clients();

        if self.next_read.take_if(|at| *at == self.now).is_some() {
            self.publish();
        }
        if self.next_tick == self.now {
            // Samples are frequent near a gap, because slow samples would miss a short period
            // between two gaps.
            let is_near_gap = self.gap_at.is_some_and(|at| self.now - at < SLOW_TICK);
            self.next_tick = self
                .tick()
                .map(|interval| if is_near_gap { SECOND } else { interval })
                .map_or(i64::MAX, |interval| round_up(self.now, interval));
        }
    }

    fn move_clients(&mut self) {
        let expired = self.clients.advance(self.now);
        self.expired.extend(expired);

        let tree = &self.clients.shared.server.tree;
        let is_behind = |console: &Console| !console.cluster.mirror.current().tree.is_same(tree);
        if self.is_connected && self.console.as_ref().is_some_and(is_behind) {
            self.next_read.get_or_insert(self.now + MIRROR_DELAY);
        }
    }

    fn publish(&mut self) {
        let tree = self
            .is_connected
            .then(|| self.clients.shared.server.tree.clone());
        let expired = std::mem::take(&mut self.expired);
        if let Some(console) = &mut self.console {
            console.cluster.publish(tree);
            for (znode, czxid) in expired {
                console.cluster.mirror.record_expiry(&znode, czxid);
                self.watch_until = self.now + MINUTE;
            }
        }

        // Queues are measured only at ticks, so they need frequent ticks.
        let interval = if self.has_queue() || !self.verdicts.is_empty() {
            SECOND
        } else {
            SLOW_TICK
        };
        self.next_tick = self.next_tick.min(round_up(self.now, interval));
    }

    fn has_queue(&self) -> bool {
        let mut groups = self.script.groups.iter();
        groups.any(|group| matches!(group.form, Form::Producer | Form::LockingProducer))
    }

    /// Runs one tick. Returns the time until the next tick, or `None` if nothing can happen until a
    /// client acts.
    fn tick(&mut self) -> Option<i64> {
        let Console { cluster, alerts } = self.console.as_mut()?;
        cluster.tick();
        self.receivers.deliver(alerts, self.now);

        let metric = series("test", &cluster.monitor.alerts(), &Unrestricted);
        let incidents = cluster.monitor.incidents();
        let has_cause =
            !self.clients.are_idle() || !views::causes(&cluster.mirror.current()).is_empty();
        let names: Vec<&str> = self
            .script
            .groups
            .iter()
            .map(|group| group.name.as_str())
            .collect();
        let deliveries = self.receivers.check(&metric, &names, self.now);

        self.check_life_cycle(&incidents, &metric, &deliveries);
        self.note_verdicts(&incidents);
        for delivery in deliveries {
            let lesson = delivery.lesson.as_ref().map(describe_lesson);
            let line = format!("alert {}{}", delivery.summary(), lesson.unwrap_or_default());
            self.lines.push((self.now, line));
            self.deliveries.push((self.now, delivery));
        }

        let is_quiet = !has_cause
            && self.now >= self.watch_until
            && !self.has_queue()
            && self.verdicts.is_empty()
            && self.receivers.are_quiet();
        (!is_quiet).then_some(SLOW_TICK)
    }

    /// Checks each incident against its alert: a muted incident must not page, an open one must
    /// have a series of its severity in the metric, and an ended one must lose that series.
    fn check_life_cycle(
        &self,
        incidents: &[Arc<IncidentRecord>],
        metric: &[Series],
        deliveries: &[Delivery],
    ) {
        let now = timestamp(self.now);
        let is_recent = |time: Timestamp, at: Timestamp| at.0 - time.0 < FLAP_WINDOW;

        for incident in incidents {
            let series = metric.iter().find(|series| series.incident == incident.id);
            let is_muted = incident.remaining_mute(now).is_some();

            match (incident.until, series) {
                (None, _) if is_muted => {
                    let pages = |delivery: &Delivery| {
                        delivery.is_page()
                            && series.is_some_and(|it| it.labels["problem"] == delivery.problem)
                    };
                    assert!(
                        !deliveries.iter().any(pages),
                        "a muted incident has paged: {incident:?}"
                    );
                }
                (None, _) if incident.seen_at == Some(now) => {
                    let severity = series.map(|series| series.labels["severity"].as_str());
                    assert!(
                        severity == Some("critical")
                            || severity == Some(incident.finding.severity.word()),
                        "{incident:?}"
                    );
                }
                (Some(until), Some(_)) => {
                    let limits = self
                        .limits()
                        .into_iter()
                        .map(|(_, limit)| limit.warn_ms as i64);
                    let limit = limits.max().unwrap_or(0);

                    let mut earlier = incidents.iter().filter(|earlier| earlier.id < incident.id);
                    let has_returned = incident.has_recurred
                        || earlier.any(|earlier| {
                            earlier.until.is_some_and(|until| {
                                is_recent(until, Timestamp(incident.since.0 - limit))
                            })
                        });
                    // The incident has ended but its alert is still open, which is allowed only for
                    // a while after a problem has recurred. The allowance includes the time that
                    // the problem needs to come back: it must reach its time limit again, and then
                    // last ten more seconds to become an incident.
                    let is_cooling =
                        has_returned && is_recent(until, timestamp(self.now - limit - 15 * SECOND));
                    assert!(is_cooling, "its alert has not ended: {incident:?}");
                }
                _ => {}
            }
        }
    }

    fn note_verdicts(&mut self, incidents: &[Arc<IncidentRecord>]) {
        for incident in incidents.iter().rev() {
            if incident.until.is_some() {
                let ended = self.verdicts.remove(&incident.id);
                self.lines
                    .extend(ended.map(|_| (self.now, format!("ended {}", incident.key()))));
                continue;
            }

            let verdict = Verdict {
                severity: incident.finding.severity,
                code: incident.finding.code(),
            };
            if self.verdicts.get(&incident.id) != Some(&verdict) {
                self.verdicts.insert(incident.id, verdict);
                let row = self
                    .problems()
                    .into_iter()
                    .find(|row| row.incident == Some(incident.id));
                self.lines.extend(row.map(|row| (self.now, describe(&row))));
            }
        }
    }

    fn cluster(&self) -> &SimulatedCluster {
        &self
            .console
            .as_ref()
            .expect("the console is stopped")
            .cluster
    }

    /// Returns the open problems, as the page Problems lists them.
    fn problems(&self) -> Vec<ProblemRow> {
        let SimulatedCluster {
            mirror, monitor, ..
        } = self.cluster();
        let mut causes = monitor.ensemble_causes();
        causes.extend(CausesQuery.answer(&mirror.current(), &Unrestricted));

        let problems = Problems::present(
            causes,
            true,
            Caveats::default(),
            monitor.incidents(),
            timestamp(self.now),
        );
        let mut rows = problems.list(&ProblemFilter::first(u32::MAX)).items;
        rows.retain(|row| row.state == ProblemState::Open);
        rows
    }

    /// The limits that the pages of the script's locks and queues show, each with its path and what
    /// it measures.
    fn limits(&self) -> Vec<(String, TimeLimit)> {
        let revision = self.cluster().mirror.current();
        let paths = self.script.groups.iter().flat_map(|group| &group.paths);

        let mut limits = Vec::new();
        for text in paths.collect::<BTreeSet<_>>() {
            let minute = (self.now / MINUTE).to_string();
            let path = ZnodePath::parse(&text.replace("{}", &minute)).unwrap();
            let lock = views::lock(&revision, &path, 0);
            let queue = views::queue(&revision, &path);

            for (measure, limit) in [
                ("hold", lock.and_then(|lock| lock.hold_limit)),
                ("claim", queue.as_ref().and_then(|queue| queue.claim_limit)),
                ("pause", queue.and_then(|queue| queue.pause_limit)),
            ] {
                limits.extend(limit.map(|limit| (format!("{path} {measure}"), limit)));
            }
        }
        limits
    }

    fn obey(&mut self, command: &Command) {
        match command {
            Command::Clients {
                verb,
                name,
                options,
            } => {
                for (znode, czxid) in self.clients.obey(*verb, name, options) {
                    self.cluster().monitor.record_release(&znode, czxid, None);
                    self.cluster().mirror.record_forced_ends([czxid]);
                    self.cluster().monitor.record_action(&znode);
                }
            }
            Command::Act {
                action,
                directory,
                count,
            } => {
                let directory = ZnodePath::parse(directory).unwrap();
                self.clients.shared.server.act(*action, &directory, *count);
            }
            Command::StartConsole => self.start_console(),
            Command::StopConsole => {
                let Console { cluster, alerts } =
                    self.console.take().expect("the console is stopped");
                cluster.stop();
                alerts.channels.iter().for_each(|channel| channel.save());
            }
            Command::Disconnect | Command::Reconnect => {
                self.is_connected = matches!(command, Command::Reconnect);
                self.gap_at = Some(self.now);
                self.next_tick = self.next_tick.min(round_up(self.now, SECOND));
                self.publish();
            }
            Command::Mute(length) => {
                let until = (*length > 0).then(|| timestamp(self.now + length));
                for id in self.verdicts.keys() {
                    self.cluster().monitor.mute(*id, until);
                }
            }
            Command::Dismiss => {
                let monitor = &self.cluster().monitor;
                for incident in monitor.incidents().iter().filter(|it| it.can_dismiss()) {
                    monitor.dismiss(incident.id);
                }
            }
            Command::Answer { receiver, status } => self.receivers.answer_with(receiver, *status),
            Command::Setting(setting) => {
                let declared = DeclaredRecipe::new(*setting.clone()).unwrap();
                self.settings = Arc::new(Declarations::default().with(declared).unwrap());
                if let Some(console) = &self.console {
                    console.cluster.mirror.declare(&self.settings);
                }
            }
            Command::Look => self.look(),
            Command::Explain { path, length } => self.explain(path, *length),
            Command::MarkFault => {
                let monitor = &self.cluster().monitor;
                monitor.mark_as_fault(monitor.incidents()[0].id);
            }
        }
    }

    fn start_console(&mut self) {
        let time = self.clock.clone();
        let clock = Clock::new(move || timestamp(time.load(Ordering::Relaxed)));
        let alerts = Arc::new(self.receivers.connect(self.folder.path()));
        let mut cluster =
            SimulatedCluster::start(self.folder.path(), &clock, alerts.clone()).unwrap();
        let mut steps = self.script.steps.iter();
        if let Some((at, _)) = steps.find(|(_, it)| matches!(it, Command::Explain { .. })) {
            cluster.add_up_turns(timestamp(*at));
        }
        cluster.mirror.declare(&self.settings);

        self.console = Some(Console { cluster, alerts });
        self.tick();
        self.publish();
    }

    fn look(&mut self) {
        self.tick();
        let rows: Vec<String> = self.problems().iter().map(describe).collect();
        let shown = if rows.is_empty() {
            "no problem".to_owned()
        } else {
            rows.join("; ")
        };
        let limits = self.limits().into_iter().map(|(name, limit)| {
            format!("; limit of {name} {}", format_time(limit.warn_ms as i64))
        });
        let limits: String = limits.collect();
        self.lines
            .push((self.now, format!("shows {shown}{limits}")));
    }

    fn explain(&mut self, path: &str, length: i64) {
        let path = ZnodePath::parse(path).unwrap();
        let range = (timestamp(self.now - length), timestamp(self.now));
        let summary = self.cluster().summary();

        let text = if views::queue(&self.cluster().mirror.current(), &path).is_some() {
            let scope = Scope::QueuesSinceRecorded(std::slice::from_ref(&path));
            summary.with_past(scope, range, |past| {
                describe_queue(&assess_queue(past, &path, range))
            })
        } else {
            let request = ContentionProfileRequest {
                path: Some(path.clone()),
                ..ContentionProfileRequest::default()
            };
            summary.with_past(Scope::LocksSinceRecorded, range, |past| {
                describe_profile(&profile(past, &request, 10))
            })
        };
        let text = text.expect("the sums cannot be read");
        self.lines.push((self.now, format!("{path}: {text}")));
    }
}

fn describe(row: &ProblemRow) -> String {
    let parts = [
        Some(format!(
            "{} {} {}",
            row.finding.severity.word(),
            row.finding.code(),
            row.key
        )),
        row.blocker
            .as_ref()
            .map(|blocker| format!("blames {blocker}")),
        row.finding.statement.fact().and_then(describe_cause),
        row.fix.as_ref().map(|fix| format!("offers {:?}", fix.kind)),
        row.muted_until.map(|_| "muted".to_owned()),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(", ")
}

fn describe_lesson(lesson: &Lesson) -> String {
    let verb = match lesson.state {
        LessonState::Unconfirmed => "may raise",
        LessonState::Pending => "will raise",
        LessonState::Learned => "raises",
        LessonState::Forgotten => "no longer raises",
    };
    let when = if lesson.is_scheduled {
        " when the job is due"
    } else {
        ""
    };
    format!(
        ", {verb} the limit to {}{when}",
        format_time(lesson.warn_ms as i64)
    )
}

/// The next multiple of the interval.
fn round_up(time: i64, interval: i64) -> i64 {
    (time / interval + 1) * interval
}
