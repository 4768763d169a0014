//! Joins the causes at one moment with their incidents, to produce one row for each problem.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use zooscope_protocol::finding::FindingRole;
use zooscope_protocol::finding::holds::HoldDoubt;
use zooscope_protocol::finding::summary::{Phrase, Summary};
use zooscope_protocol::history::problem::{
    Blocker, Cause, Caveats, DISMISSED, ENDED_BY_SETTING, HoldEnd, ProblemClient, ProblemKey,
    ProblemList, ProblemRow, ProblemState,
};
use zooscope_protocol::stream::view::ProblemFilter;
use zooscope_protocol::text::duration::Elapsed;
use zooscope_protocol::{Finding, FindingCode, Timestamp};

use super::incident_record::IncidentRecord;

/// The problems of a cluster at one moment. Redact causes and incidents first, because rows and
/// counts are made from them.
#[derive(Debug)]
pub struct Problems {
    causes: Vec<Cause>,
    /// The incidents, from newest to oldest.
    records: Vec<Arc<IncidentRecord>>,
    is_complete: bool,
    caveats: Caveats,
    moment: Moment,
}

/// One problem with its incidents.
#[derive(Debug)]
pub struct ProblemHistory {
    pub row: ProblemRow,
    /// Up to 100 incidents of the problem. The open one comes first, followed by the most recently
    /// ended ones.
    pub records: Vec<Arc<IncidentRecord>>,
}

#[derive(Debug, Clone, Copy)]
struct Moment {
    time: Timestamp,
    is_past: bool,
}

impl Problems {
    /// Collects the current problems. If `is_complete` is false, the mirror's causes may be missing
    /// or outdated. `records` must have the newest incident first.
    pub fn present(
        causes: Vec<Cause>,
        is_complete: bool,
        caveats: Caveats,
        records: Vec<Arc<IncidentRecord>>,
        now: Timestamp,
    ) -> Self {
        Self {
            causes,
            records,
            is_complete,
            caveats,
            moment: Moment {
                time: now,
                is_past: false,
            },
        }
    }

    /// Collects the problems at a past time. If `is_recorded` is false, that time was not recorded,
    /// and `causes` are the last known ones, if any. `records` are the incidents as they are now,
    /// the newest first.
    pub fn past(
        causes: Vec<Cause>,
        is_recorded: bool,
        records: Vec<Arc<IncidentRecord>>,
        at: Timestamp,
    ) -> Self {
        Self {
            is_complete: is_recorded,
            caveats: Caveats::default(),
            causes,
            records: records_at(records, at),
            moment: Moment {
                time: at,
                is_past: true,
            },
        }
    }

    /// Returns the rows that match a filter. Each row has at most 20 clients, and omits the queue
    /// item.
    pub fn list(mut self, filter: &ProblemFilter) -> ProblemList {
        const MAX_CLIENTS: usize = 20;

        // Drop the incidents of ended problems early. Every page subscribes to the open problems,
        // and most incidents belong to problems that have ended.
        if filter.open == Some(true) {
            let unended = self.records.iter().filter(|record| record.until.is_none());
            let causes = self.causes.iter().map(Cause::key);
            let keys: HashSet<ProblemKey> =
                causes.chain(unended.map(|record| record.key())).collect();
            self.records.retain(|record| keys.contains(&record.key()));
        }

        let mut items = rows(self.causes, &self.records, self.moment);
        let open = items
            .iter()
            .filter(|row| row.state == ProblemState::Open)
            .count();
        items.retain(|row| filter.matches(row));
        let total = items.len();

        items.truncate(filter.limit as usize);
        for row in &mut items {
            row.clients.truncate(MAX_CLIENTS);
            row.item = None;
        }

        ProblemList {
            open: u32::try_from(open).unwrap_or(u32::MAX),
            total: u32::try_from(total).unwrap_or(u32::MAX),
            incomplete: !self.is_complete,
            caveats: self.caveats,
            items,
        }
    }

    /// Returns the problem with this key. If that problem has become a symptom of another, the
    /// other problem is returned.
    pub fn find(mut self, key: &ProblemKey) -> Option<ProblemHistory> {
        if let Some(id) = key.incident() {
            return self.find_incident(id);
        }

        let key = absorbing_key(key, &self.causes, &self.records).unwrap_or_else(|| key.clone());
        self.causes.retain(|cause| cause.key() == key);
        self.records.retain(|record| record.key() == key);

        self.into_history()
    }

    /// Returns the history of a problem up to this incident. If the incident is open and has become
    /// a symptom of another problem, the other problem is returned.
    fn find_incident(mut self, id: u64) -> Option<ProblemHistory> {
        let record = self.records.iter().find(|record| record.id == id)?.clone();
        let key = record.key();

        if record.until.is_none() {
            let own = self.causes.iter().find(|cause| cause.key() == key);
            let cause = own.or_else(|| {
                self.causes
                    .iter()
                    .find(|cause| cause.absorbed_keys().contains(&key))
            });
            let key = cause.map_or(key, Cause::key);
            return self.find(&key);
        }

        self.records.retain(|other| other.key() == key);
        let count = self.records.len();
        self.records
            .retain(|other| other.id == id || recency(other) > recency(&record));

        let is_back = |cause: Cause| cause.key() == key && cause.harm.level.is_problem();
        let has_returned = self.causes.drain(..).any(is_back) || self.records.len() < count;

        let mut history = self.into_history()?;
        history.row.has_returned = has_returned;
        Some(history)
    }

    /// Returns one row for each incident, the newest first. An open incident that has become a
    /// symptom of another problem is left out.
    pub fn occurrences(self) -> Vec<ProblemRow> {
        let (open, ended): (Vec<_>, Vec<_>) = self
            .records
            .into_iter()
            .partition(|record| record.until.is_none());

        let mut all = rows(self.causes, &open, self.moment);
        all.retain(|row| row.incident.is_some());
        for record in ended {
            all.extend(rows(Vec::new(), &[record], self.moment));
        }

        all.sort_by_key(|row| Reverse(row.incident));
        all
    }

    fn into_history(mut self) -> Option<ProblemHistory> {
        const MAX_INCIDENTS: usize = 100;

        let row = rows(self.causes, &self.records, self.moment).pop()?;
        self.records.sort_by_key(|record| recency(record));
        self.records.truncate(MAX_INCIDENTS);

        Some(ProblemHistory {
            row,
            records: self.records,
        })
    }
}

/// Returns the key of the problem that has absorbed `key` as a symptom, so that the link in an
/// earlier alert still works. Returns `None` if `key` has a row of its own.
fn absorbing_key(
    key: &ProblemKey,
    causes: &[Cause],
    records: &[Arc<IncidentRecord>],
) -> Option<ProblemKey> {
    let is_cause = causes.iter().any(|cause| cause.key() == *key);
    if is_cause || records.iter().any(|record| record.key() == *key) {
        return None;
    }

    let has_key = |finding: &Finding| ProblemKey::of(finding) == *key;
    let cause = causes.iter().find(|cause| cause.findings().any(has_key));
    let record = records.iter().find(|record| record.findings().any(has_key));
    cause.map(Cause::key).or_else(|| Some(record?.key()))
}

/// Returns a sort key that puts open incidents first, and then the most recently ended ones. The id
/// does not give that order: an incident can begin as a wait at one lock and turn into a deadlock
/// later, and then has a lower id than a deadlock that ended in between.
fn recency(record: &IncidentRecord) -> (bool, Reverse<Option<Timestamp>>) {
    (record.until.is_some(), Reverse(record.until))
}

/// The incidents as they were at a time in the past.
fn records_at(mut records: Vec<Arc<IncidentRecord>>, at: Timestamp) -> Vec<Arc<IncidentRecord>> {
    records.retain(|record| record.since <= at);

    let was_open = |record: &&mut Arc<IncidentRecord>| record.until.is_none_or(|until| until > at);
    for record in records.iter_mut().filter(was_open).map(Arc::make_mut) {
        record.until = None;
        record.lesson = None;
        record.blockers.retain(|blocker| blocker.since <= at);
        for blocker in record
            .blockers
            .iter_mut()
            .filter(|blocker| blocker.until > at)
        {
            blocker.until = at;
            blocker.end = None;
        }
    }
    records
}

/// Returns one row for each problem key, sorted as the list shows them. `records` must have the
/// newest incident first.
fn rows(causes: Vec<Cause>, records: &[Arc<IncidentRecord>], moment: Moment) -> Vec<ProblemRow> {
    let mut by_key: BTreeMap<ProblemKey, Vec<&IncidentRecord>> = BTreeMap::new();
    for record in records {
        by_key.entry(record.key()).or_default().push(record);
    }

    for records in by_key.values_mut() {
        records.sort_by_key(|record| recency(record));
    }

    let absorbed: HashSet<ProblemKey> = causes.iter().flat_map(Cause::absorbed_keys).collect();
    let mut rows = Vec::new();
    for cause in causes {
        let records = by_key.remove(&cause.key()).unwrap_or_default();
        rows.push(row(cause, ProblemState::Open, &records, moment));
    }

    for (key, records) in by_key {
        let newest = records[0];
        let state = match newest.until {
            Some(_) if newest.is_unwatched => ProblemState::Unwatched,
            Some(_) if newest.is_ended_by_setting => ProblemState::EndedBySetting,
            Some(_) if newest.is_dismissed => ProblemState::Dismissed,
            Some(_) => ProblemState::Resolved,
            // This open incident has become a symptom of another problem, whose row already shows
            // it.
            None if absorbed.contains(&key) => continue,
            // At a past time, an incident that was open counts as open even if no cause confirms
            // it. The recording lacks the ensemble's samples and the servers' watches, so some
            // causes cannot be computed again.
            None if moment.is_past => ProblemState::Open,
            None if newest.outlasts_finding() => ProblemState::Open,
            None => ProblemState::Unconfirmed,
        };
        rows.push(row(recorded_cause(newest), state, &records, moment));
    }

    rows.sort_by(ProblemRow::order);
    rows
}

impl IncidentRecord {
    /// Returns how long the fault has lasted, as the incident's own page says it: from its start,
    /// not from its detection. Returns `None` while the incident is open.
    pub fn duration(&self) -> Option<Elapsed> {
        let moment = Moment {
            time: self.until?,
            is_past: false,
        };
        rows(Vec::new(), &[Arc::new(self.clone())], moment)
            .first()?
            .duration()
    }
}

/// Rebuilds a cause from an incident, for the row of a problem that has no current cause.
fn recorded_cause(record: &IncidentRecord) -> Cause {
    let mut record = record.clone();
    record.restore_worst_phase();

    let mut cause = Cause::alone(record.finding);
    cause.item = record.item;
    cause.clients = record.clients;
    cause.clients.sort_by_key(|client| client.is_waiter);
    cause.harm = record.harm;
    cause
}

/// Builds the row of one problem. `records` are its incidents: the open one first, and then the
/// most recently ended ones.
fn row(
    cause: Cause,
    state: ProblemState,
    records: &[&IncidentRecord],
    moment: Moment,
) -> ProblemRow {
    let is_open = state == ProblemState::Open;
    let newest = records.first();
    // An open problem has no incident during its first seconds, or while its severity is only info.
    // Its newest incident is then an earlier, ended one.
    let current = newest.filter(|record| !is_open || record.until.is_none());
    let count = records.len() + usize::from(current.is_none());

    let blockers = current.into_iter().flat_map(|record| &record.blockers);
    let blockers: Vec<Blocker> = blockers
        .filter(|blocker| blocker.end.is_some())
        .cloned()
        .collect();
    let sentence = sentence(&cause.finding, state, &blockers);
    let summary = summary(&cause, state, &blockers);
    let recap = recap(&cause.finding, state, &blockers);
    let (blocker, blocking_client) = blocker(&cause, state, &blockers);

    let since = current.map(|record| record.since);
    let first_hold = if cause.finding.has_holders() {
        let holds = blockers.iter().chain(&cause.blockers);
        holds.map(|blocker| blocker.since).min()
    } else {
        None
    };
    let began = [first_hold, since, cause.finding.began()]
        .into_iter()
        .flatten()
        .min();

    ProblemRow {
        key: cause.key(),
        state,
        title: cause.finding.title(),
        sentence,
        summary,
        recap,
        blocker,
        blocking_client,
        cycle: cause.finding.cycle(),
        is_guess: cause
            .finding
            .long_hold()
            .is_some_and(|hold| hold.doubt == Some(HoldDoubt::Guess)),
        finding: cause.finding,
        symptoms: cause.symptoms,
        harm: cause.harm,
        clients: cause.clients,
        blockers,
        item: cause.item,
        fix: cause.fix,
        possible_elections: cause.possible_elections,
        queue_state: cause.queue_state,
        count: u32::try_from(count).unwrap_or(u32::MAX),
        first_since: records.iter().map(|record| record.since).min(),
        began,
        since,
        until: current.and_then(|record| record.until),
        ended_after: current.and_then(|record| record.ended_after()),
        incident: newest.map(|record| record.id),
        has_returned: false,
        muted_until: newest.and_then(|record| record.remaining_mute(moment.time)),
        can_dismiss: !moment.is_past && current.is_some_and(|record| record.can_dismiss()),
        acted_at: newest.and_then(|record| record.acted_at),
        lesson: current.and_then(|record| record.lesson),
    }
}

/// Returns the sentence for a row: the current facts of an open problem, or else what happened.
/// `blockers` are the blockers whose hold has ended, the worst first.
fn sentence(finding: &Finding, state: ProblemState, blockers: &[Blocker]) -> String {
    let role = finding.profile().role;
    let blocker = main_blocker(role, blockers).map(Blocker::sentence);

    match (state, blocker) {
        (ProblemState::Open, None) => finding.statement.to_string(),
        // The clients that still wait are only left over from a long hold that has ended. Name that
        // holder first, because it is to blame and they are not.
        (ProblemState::Open, Some(blocker)) if role == FindingRole::Wait => {
            format!("{blocker} Now: {}", finding.statement)
        }
        (ProblemState::Open, Some(blocker)) => format!("{} Earlier: {blocker}", finding.statement),
        (ProblemState::EndedBySetting, _) => format!(
            "{} {ENDED_BY_SETTING}",
            finding.past_sentence_with(main_blocker(role, blockers))
        ),
        (ProblemState::Dismissed, _) => format!(
            "{} {DISMISSED}",
            finding.past_sentence_with(main_blocker(role, blockers))
        ),
        _ => finding.past_sentence_with(main_blocker(role, blockers)),
    }
}

/// Returns the short summary for a row. If clients are still waiting after a long hold has ended,
/// the summary describes that hold, because it is the reason for their wait.
fn summary(cause: &Cause, state: ProblemState, blockers: &[Blocker]) -> Summary {
    let finding = &cause.finding;
    let role = finding.profile().role;

    match (state, role, main_blocker(role, blockers)) {
        (_, FindingRole::Wait, Some(blocker)) if is_aftermath(finding, state) => blocker.summary(),
        (ProblemState::Open, ..) => with_indirect_waiters(finding.summary(), cause.harm.blocked),
        (_, FindingRole::Hold, Some(blocker)) => blocker.summary(),
        (_, FindingRole::Deadlock, Some(blocker)) => {
            let mut summary = finding.past_summary();
            summary.add_sentence(blocker.detail());
            summary
        }
        _ => finding.past_summary(),
    }
}

/// Describes the longest hold of a problem about a hold or a wait that is no longer open. The
/// result is empty for all other problems.
fn recap(finding: &Finding, state: ProblemState, blockers: &[Blocker]) -> Vec<Phrase> {
    let is_wait = matches!(
        finding.profile().role,
        FindingRole::Hold | FindingRole::Wait
    );
    let blocker = blockers
        .first()
        .filter(|_| is_wait && state != ProblemState::Open);
    blocker
        .map(|blocker| blocker.recap(finding))
        .unwrap_or_default()
}

/// Adds a sentence to the summary if more clients are blocked than wait at the lock itself. The
/// others wait at further locks.
fn with_indirect_waiters(mut summary: Summary, blocked: u32) -> Summary {
    let has_more =
        |phrase: &Phrase| matches!(phrase, Phrase::WaiterCount(count) if *count < blocked);

    if summary.phrases().any(has_more) {
        summary.add_sentence([
            format!("Including other locks, {blocked} clients are waiting.").into(),
        ]);
    }
    summary
}

/// Returns whether nobody is to blame at present: the problem is no longer open, or its finding
/// only has clients that wait.
fn is_aftermath(finding: &Finding, state: ProblemState) -> bool {
    state != ProblemState::Open || finding.blocker().is_none()
}

/// Returns the name of the blocker, and its client if the blocker is a client. The client is looked
/// up by its znode, because several clients may share a name.
fn blocker(
    cause: &Cause,
    state: ProblemState,
    ended: &[Blocker],
) -> (Option<String>, Option<ProblemClient>) {
    let finding = &cause.finding;
    let is_wait = matches!(
        finding.profile().role,
        FindingRole::Hold | FindingRole::Wait
    );
    let named = |blocker: &Blocker| (Some(blocker.client.label()), Some(blocker.client.clone()));

    if is_wait
        && is_aftermath(finding, state)
        && let Some(blocker) = ended.first().or(cause.blockers.first())
    {
        return named(blocker);
    }

    let name = finding.blocker();
    let is_contender = finding.has_holders() || finding.code() == FindingCode::ReleasedHolderAlive;
    let znode = match finding.code() {
        // The finding's members are the item and then its claim, which belongs to the consumer.
        FindingCode::TakenLong | FindingCode::ConsumerDisconnected => finding.members.get(1),
        _ => finding
            .members
            .first()
            .filter(|_| is_contender && name.is_some()),
    };

    let holders = cause
        .blockers
        .iter()
        .chain(ended)
        .map(|blocker| &blocker.client);
    let mut clients = holders.chain(&cause.clients);
    let client = clients.find(|client| Some(&client.znode) == znode);
    (name, client.cloned())
}

/// Returns the blocker to name in a row: for a deadlock the holder that was released, and otherwise
/// the one with the longest hold.
fn main_blocker(role: FindingRole, blockers: &[Blocker]) -> Option<&Blocker> {
    let is_released = |blocker: &&Blocker| {
        matches!(
            blocker.end,
            Some(HoldEnd::Released { .. } | HoldEnd::ReleasedElsewhere)
        )
    };
    if role == FindingRole::Deadlock
        && let Some(released) = blockers.iter().find(is_released)
    {
        return Some(released);
    }

    blockers.first()
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::fact::{Client, NameSources};
    use zooscope_protocol::finding::holders::HolderDisconnected;
    use zooscope_protocol::finding::holds::WaitingLong;
    use zooscope_protocol::{FindingScope, Severity, ZnodePath};

    use super::*;

    const NOW: Moment = Moment {
        time: Timestamp(100),
        is_past: false,
    };

    fn wait(lock: &str, waiter: &str, severity: Severity) -> Cause {
        let lock = ZnodePath::parse(lock).unwrap();
        let fact = WaitingLong {
            waiter: Client::new(&lock, Some(waiter), None),
            since: Timestamp(0),
            is_private: false,
        };

        let about = FindingScope::Lock(lock);
        Cause::alone(Finding::new(fact, severity, about, Vec::new()))
    }

    fn record(id: u64, lock: &str, since: i64, until: Option<i64>) -> Arc<IncidentRecord> {
        let cause = wait(lock, "old", Severity::Critical);
        Arc::new(IncidentRecord {
            until: until.map(Timestamp),
            ..IncidentRecord::new(id, &cause, Timestamp(since))
        })
    }

    fn summary(rows: &[ProblemRow]) -> Vec<String> {
        let line = |row: &ProblemRow| format!("{} {} {}", row.key, row.state, row.count);
        rows.iter().map(line).collect()
    }

    #[test]
    fn each_key_has_one_row_with_current_facts() {
        let records = [
            record(6, "/behind", 60, None),
            record(5, "/gone", 50, None),
            record(4, "/again", 40, None),
            record(3, "/over", 30, Some(35)),
            record(2, "/young", 20, Some(25)),
            record(1, "/again", 10, Some(15)),
        ];
        let mut young = wait("/young", "new", Severity::Critical);
        young.symptoms = vec![wait("/behind", "new", Severity::Warn).finding];
        let causes = vec![wait("/again", "new", Severity::Warn), young];

        let rows = rows(causes, &records, NOW);
        assert_eq!(
            summary(&rows),
            [
                "lock:/young open 2",
                "lock:/again open 2",
                "lock:/gone unconfirmed 1",
                "lock:/over resolved 1"
            ]
        );
        assert_eq!((rows[0].since, rows[0].until), (None, None));
        assert_eq!(
            (rows[1].first_since, rows[1].since),
            (Some(Timestamp(10)), Some(Timestamp(40)))
        );
        assert!(rows[1].sentence.starts_with("new has been waiting"));
        assert_eq!(rows[1].began, Some(Timestamp(0)));
        assert_eq!(rows[1].blocker, None, "a waiter is no blocker");
        assert_eq!(rows[3].sentence, "old waited a long time for this lock.");
    }

    #[test]
    fn blocker_is_told_from_its_namesake() {
        let lock = ZnodePath::parse("/l").unwrap();
        let client = |znode: &str| ProblemClient {
            znode: lock.child(znode).unwrap(),
            session: None,
            name: Some("worker".to_owned()),
            name_sources: NameSources::default(),
            address: None,
            location: None,
            is_waiter: false,
        };
        let holder = client("b");
        let fact = HolderDisconnected {
            holder: Client::new(&holder.znode, Some("worker"), None),
            expires: None,
        };

        let about = FindingScope::Lock(lock.clone());
        let members = vec![holder.znode.clone()];
        let mut cause = Cause::alone(Finding::new(fact, Severity::Warn, about, members));
        cause.clients = vec![client("a"), holder.clone()];

        assert_eq!(rows(vec![cause], &[], NOW)[0].blocking_client, Some(holder));
    }

    #[test]
    fn key_of_a_symptom_leads_to_its_cause() {
        let behind = wait("/behind", "new", Severity::Warn);
        let key = behind.key();
        let mut root = wait("/root", "new", Severity::Critical);
        root.symptoms = vec![behind.finding];

        let expected = Some(root.key());
        let recorded = [Arc::new(IncidentRecord::new(1, &root, Timestamp(0)))];
        let causes = [root];
        assert_eq!(absorbing_key(&key, &causes, &[]), expected);
        assert_eq!(absorbing_key(&key, &[], &recorded), expected);

        let own = [record(2, "/behind", 10, Some(15))];
        assert_eq!(absorbing_key(&key, &causes, &own), None);
    }

    #[test]
    fn row_shows_the_incident_that_ended_last() {
        let records = [record(2, "/l", 20, Some(25)), record(1, "/l", 10, Some(40))];
        let rows = rows(Vec::new(), &records, NOW);
        assert_eq!(rows[0].until, Some(Timestamp(40)));
    }

    #[test]
    fn past_has_the_incidents_of_its_time() {
        let records = vec![
            record(3, "/later", 30, None),
            record(2, "/then", 20, Some(25)),
            record(1, "/before", 10, Some(15)),
        ];

        let problems = Problems::past(Vec::new(), true, records, Timestamp(22));
        let rows = problems.list(&ProblemFilter::first(10)).items;
        assert_eq!(
            summary(&rows),
            ["lock:/then open 1", "lock:/before resolved 1"]
        );
    }

    #[test]
    fn incident_keeps_its_row_when_the_problem_returns() {
        let find = |id| {
            let records = vec![
                record(3, "/again", 40, None),
                record(2, "/over", 20, Some(25)),
                record(1, "/again", 10, Some(15)),
            ];
            let causes = vec![wait("/again", "new", Severity::Warn)];
            let problems = Problems::present(causes, true, Caveats::default(), records, NOW.time);

            let row = problems.find(&ProblemKey::of_incident(id))?.row;
            assert_eq!(row.current_incident(), Some(id));
            Some((row.state, row.has_returned))
        };

        assert_eq!(find(1), Some((ProblemState::Resolved, true)));
        assert_eq!(find(2), Some((ProblemState::Resolved, false)));
        assert_eq!(find(3), Some((ProblemState::Open, false)));
        assert_eq!(find(4), None);
    }
}
