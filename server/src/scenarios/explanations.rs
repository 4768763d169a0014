//! Writes explanations and the causes of findings into the result of a scenario.

use zooscope_model::explanation::QueueAssessment;
use zooscope_protocol::fact::{Fact, Statement};
use zooscope_protocol::history::contention::ContentionProfile;
use zooscope_protocol::{FindingFact, Timestamp};

use super::script::format_time;
use super::server::timestamp;

/// Describes the extent, the cause and the beginning of a finding, as far as they are known.
pub(super) fn describe_cause(fact: &FindingFact) -> Option<String> {
    let cause = |headline: String, since: Option<Timestamp>| {
        let since = since.map(|at| format!(" since {}", script_time(at)));
        format!(" ({headline}){}", since.unwrap_or_default())
    };

    let (extent, cause) = match fact {
        FindingFact::Overloaded(fact) => (
            format!("{}%", fact.percent),
            (fact.cause.as_ref()).map(|it| cause(it.headline(), fact.changed_at)),
        ),
        FindingFact::QueueGrows(fact) => (
            format!("{} waiting", fact.diagnosis.items?),
            (fact.diagnosis.cause.as_ref()).map(|it| cause(it.headline(), Some(fact.since))),
        ),
        FindingFact::PoisonLoop(fact) => (
            format!("{} returning", fact.diagnosis.items?),
            (fact.diagnosis.cause.as_ref()).map(|it| cause(it.headline(), fact.changed_at)),
        ),
        _ => return None,
    };
    Some(extent + &cause.unwrap_or_default())
}

pub(super) fn describe_profile(profile: &ContentionProfile) -> String {
    let figures = &profile.figures;
    let parts = [
        figures
            .waiting
            .map(|waiting| format!("{waiting:.1} waiting")),
        figures
            .busy
            .map(|busy| format!("{:.0}% busy", busy * 100.0)),
        figures
            .acquisitions
            .map(|count| format!("{count} acquired")),
        figures.gave_up.map(|count| format!("{count} gave up")),
        (figures.waited).map(|waited| format!("median wait {} ms", waited.p50_ms)),
        profile
            .may_be_election
            .then(|| "may be an election".to_owned()),
    ];
    let parts = Vec::from_iter(parts.into_iter().flatten());
    let sums = if parts.is_empty() {
        "no turns".to_owned()
    } else {
        parts.join(", ")
    };
    let Some(explanation) = &profile.explanation else {
        return format!("{sums}. No explanation.");
    };

    let change = explanation.change.as_ref().map(|it| (it.since, it.until));
    format!("{sums}. {}", describe_causes(change, &explanation.causes))
}

pub(super) fn describe_queue(assessment: &QueueAssessment) -> String {
    let causes = match &assessment.explanation {
        Some(explanation) => {
            let change = explanation.change.as_ref().map(|it| (it.since, it.until));
            describe_causes(change, &explanation.causes)
        }
        None => "No explanation.".to_owned(),
    };
    let Some(needs) = assessment.needs else {
        return causes;
    };

    let duration = |ms: u64| format_time(ms as i64);
    let parts = [
        Some(format!(
            "Needs {} consumers, has {}",
            needs.enough_consumers(),
            needs.consumers
        )),
        (needs.new_item_wait_ms).map(|ms| format!("a new item waits {}", duration(ms))),
        (needs.empty_in_ms).map(|ms| format!("empty in {}", duration(ms))),
    ];
    let parts = Vec::from_iter(parts.into_iter().flatten());
    format!("{causes} {}.", parts.join(", "))
}

fn describe_causes<F: Fact>(
    change: Option<(Timestamp, Option<Timestamp>)>,
    causes: &[Statement<F>],
) -> String {
    let period = change.map(|(since, until)| match until {
        Some(until) => format!("From {} to {}: ", script_time(since), script_time(until)),
        None => format!("Since {}: ", script_time(since)),
    });
    let causes = Vec::from_iter(causes.iter().map(ToString::to_string));
    period.unwrap_or_default() + &causes.join(" ")
}

fn script_time(at: Timestamp) -> String {
    format_time(at.0 - timestamp(0).0)
}
