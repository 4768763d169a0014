//! Scores the console's answers against the trials of a run. The answers are those of a live
//! console, or those of a replay.

use std::fmt::{self, Display};

use zooscope_protocol::stream::view::{ApplicationDetail, Process};
use zooscope_protocol::{Finding, Lock, ZnodePath};

use crate::recording::{Recording, Trial};

/// What the console said at one moment.
#[derive(Debug)]
pub(crate) struct Answer {
    /// The time of the answer, in milliseconds since 1970.
    pub(crate) at: i64,
    /// The cause of each open problem.
    pub(crate) problems: Vec<Finding>,
    pub(crate) applications: Vec<ApplicationDetail>,
}

#[derive(Debug, Default)]
pub(crate) struct Score {
    pub(crate) title: String,
    pub(crate) healthy_trials: usize,
    pub(crate) faulty_trials: usize,
    pub(crate) false_alarms: Vec<String>,
    pub(crate) missed_faults: Vec<String>,
    /// The leaders, members and holders that the application reported, but the console did not
    /// show.
    pub(crate) wrong_names: Vec<String>,
}

impl Score {
    pub(crate) fn of(recording: &Recording, answers: &[Answer]) -> Self {
        let mut score = Self {
            title: format!(
                "{} {} ({})",
                recording.header.software, recording.header.version, recording.name
            ),
            ..Self::default()
        };

        for trial in &recording.trials {
            let during: Vec<&Answer> = answers
                .iter()
                .filter(|answer| (trial.from..=trial.to).contains(&answer.at))
                .collect();
            let last = during.last().expect("an answer in each trial");

            match &trial.problem {
                Some(code) => score.add_fault(trial, code, last),
                None => score.add_healthy(trial, &during),
            }
            score.check_names(trial, last);
        }
        score
    }

    pub(crate) fn is_perfect(&self) -> bool {
        self.false_alarms.is_empty() && self.missed_faults.is_empty() && self.wrong_names.is_empty()
    }

    /// Scores a healthy trial. Any problem during it is a false alarm, but only the first is
    /// listed.
    fn add_healthy(&mut self, trial: &Trial, answers: &[&Answer]) {
        self.healthy_trials += 1;

        let first = answers.iter().find_map(|answer| answer.problems.first());
        self.false_alarms
            .extend(first.map(|problem| describe(trial, problem)));
    }

    /// Scores a trial with a fault. Exactly one problem is expected: a second problem for the same
    /// fault counts as a false alarm.
    fn add_fault(&mut self, trial: &Trial, code: &str, answer: &Answer) {
        self.faulty_trials += 1;

        let names = trial.names.as_deref().unwrap_or_default();
        let is_right = |problem: &Finding| {
            problem.code().to_string() == code && problem.statement.to_string().contains(names)
        };
        let right = answer.problems.iter().position(is_right);
        if right.is_none() {
            self.missed_faults
                .push(format!("{}: no {code} that names `{names}`", trial.name));
        }

        let others = answer
            .problems
            .iter()
            .enumerate()
            .filter(|(index, _)| Some(*index) != right);
        self.false_alarms
            .extend(others.map(|(_, problem)| describe(trial, problem)));
    }

    fn check_names(&mut self, trial: &Trial, answer: &Answer) {
        let applications = || answer.applications.iter();
        let leaders = applications().flat_map(|detail| &detail.application.leader);
        let members = applications().flat_map(|detail| &detail.members);

        let leaders: Vec<String> = leaders.map(Process::label).collect();
        let members: Vec<String> = members.map(Process::label).collect();
        for (expected, shown) in [
            (trial.leader.as_slice(), leaders),
            (trial.members.as_slice(), members),
        ] {
            let missing = expected
                .iter()
                .filter(|name| !shown.iter().any(|label| label.contains(*name)));
            self.wrong_names.extend(
                missing.map(|name| format!("{}: {name} is not among {shown:?}", trial.name)),
            );
        }

        let is_held = |path: &ZnodePath| {
            let mut locks = applications().flat_map(|detail| &detail.locks);
            locks.any(|lock: &Lock| lock.path == *path && lock.held_by > 0)
        };
        let free = trial.held.iter().filter(|path| !is_held(path));
        self.wrong_names
            .extend(free.map(|path| format!("{}: {path} is not held", trial.name)));
    }
}

fn describe(trial: &Trial, problem: &Finding) -> String {
    format!("{}: {}: {}", trial.name, problem.code(), problem.statement)
}

impl Display for Score {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}: {} false alarms in {} healthy trials, {} of {} faults missed",
            self.title,
            self.false_alarms.len(),
            self.healthy_trials,
            self.missed_faults.len(),
            self.faulty_trials,
        )?;

        for (label, lines) in [
            ("false alarm", &self.false_alarms),
            ("missed fault", &self.missed_faults),
            ("wrong name", &self.wrong_names),
        ] {
            lines
                .iter()
                .try_for_each(|line| write!(f, "\n  {label}: {line}"))?;
        }
        Ok(())
    }
}
