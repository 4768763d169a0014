//! Counts the outcomes of the stories, prints them in Markdown, and says which targets they miss.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use super::truth::Outcome;

const MIN_RIGHT_PERCENT: usize = 90;
const MAX_HEALTHY_PERCENT: usize = 1;
/// With fewer runs, chance would make some story miss its own target.
const MIN_RUNS_TO_JUDGE_A_STORY: usize = 200;
const MAX_EXAMPLES: usize = 3;

pub(super) struct Table(pub(super) Vec<Row>);

pub(super) struct Row {
    pub(super) name: String,
    /// The outcome of each seed.
    pub(super) outcomes: Vec<Outcome>,
    pub(super) elapsed: Duration,
}

impl Table {
    pub(super) fn failures(&self) -> Vec<String> {
        let mut failures = Vec::new();
        for row in &self.0 {
            let (name, runs) = (&row.name, row.outcomes.len());
            let (right, healthy) = (row.right(), row.healthy());
            let is_judged = runs >= MIN_RUNS_TO_JUDGE_A_STORY;

            if is_judged && right * 100 < runs * MIN_RIGHT_PERCENT {
                failures.push(format!("{name}: only {right} of {runs} runs are right"));
            }
            if healthy > 0 && (!is_judged || healthy * 100 > runs * MAX_HEALTHY_PERCENT) {
                failures.push(format!("{name}: {healthy} runs name a healthy client"));
            }
        }

        let right: usize = self.0.iter().map(Row::right).sum();
        let runs: usize = self.0.iter().map(|row| row.outcomes.len()).sum();
        if right * 100 < runs * MIN_RIGHT_PERCENT {
            failures.push(format!("only {right} of all {runs} runs are right"));
        }
        failures
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "\n| story | right | healthy client named | onset within 90 s \
             | consumers needed within a fifth | wrong answers | seconds |\n\
             |---|---|---|---|---|---|---|"
        )?;
        for row in &self.0 {
            writeln!(
                f,
                "| {} | {} | {} | {} | {} | {} | {:.1} |",
                row.name,
                row.share(|it| Some(it.mistake.is_none())),
                row.healthy(),
                row.share(|it| it.is_on_time),
                row.share(|it| it.is_need_near),
                row.commonest_mistakes(),
                row.elapsed.as_secs_f64(),
            )?;
        }

        writeln!(f)?;
        for row in &self.0 {
            let mut runs = Vec::from_iter(row.outcomes.iter().enumerate());
            runs.retain(|(_, it)| it.mistake.is_some());
            runs.sort_by_key(|(_, it)| !it.names_healthy);

            for (seed, outcome) in runs.into_iter().take(MAX_EXAMPLES) {
                let mistake = outcome.mistake.as_deref().unwrap_or_default();
                let (name, sentences) = (&row.name, &outcome.sentences);
                writeln!(f, "- {name}, seed {seed} ({mistake}): {sentences}")?;
            }
        }
        Ok(())
    }
}

impl Row {
    fn right(&self) -> usize {
        let outcomes = self.outcomes.iter();
        outcomes.filter(|it| it.mistake.is_none()).count()
    }

    fn healthy(&self) -> usize {
        self.outcomes.iter().filter(|it| it.names_healthy).count()
    }

    /// Formats how many runs pass a check, of those to which it applies.
    fn share(&self, check: impl Fn(&Outcome) -> Option<bool>) -> String {
        let results = Vec::from_iter(self.outcomes.iter().filter_map(check));
        match results.len() {
            0 => String::new(),
            all => format!("{} of {all}", results.iter().filter(|it| **it).count()),
        }
    }

    fn commonest_mistakes(&self) -> String {
        let mut counts = BTreeMap::<&str, usize>::new();
        for mistake in self.outcomes.iter().filter_map(|it| it.mistake.as_deref()) {
            *counts.entry(mistake).or_default() += 1;
        }

        let mut counts = Vec::from_iter(counts);
        counts.sort_by_key(|(_, count)| Reverse(*count));
        let commonest = counts.iter().take(MAX_EXAMPLES);
        Vec::from_iter(commonest.map(|(mistake, count)| format!("{count}× {mistake}"))).join("; ")
    }
}
