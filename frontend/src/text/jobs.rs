//! Texts about the items that a job has selected, and about its pace.

use zooscope_protocol::action::job::{ItemPlan, JobProgress, JobState, Pace};
use zooscope_protocol::tree::item_counts::UndecidedItems;

use crate::format::{format_duration_seconds, format_number};
use crate::text::{capitalized, job_state};

/// Returns the number of items in a job, such as `500 of 5,000 matching`.
pub fn job_item_count(count: u32, items: &ItemPlan) -> String {
    let mut text = format_number(count.into());
    if count < items.matching {
        text = format!("{text} of {}", format_number(items.matching.into()));
    }

    let filter = items.filter.as_ref();
    if filter.is_some_and(|filter| filter.filter.is_some() || filter.q.is_some()) {
        text.push_str(" matching");
    }
    text
}

/// Returns the sentence about the items that a filter could not decide, if there are any.
pub fn undecided_in_job(undecided: UndecidedItems) -> Option<String> {
    let phrases = undecided.phrases().join(", ");
    (!phrases.is_empty()).then(|| format!("More may match. Not included: {phrases}."))
}

/// Describes the pace of a job, and the time that the job takes. Returns `None` if
/// the job runs at full speed.
pub fn job_pace(pace: Pace, duration_ms: Option<u64>) -> Option<String> {
    let condition = pace.while_below.map(|depth| {
        let depth = format_number(depth.get().into());
        format!("while the queue has fewer than {depth} waiting")
    });
    let Some((rate, millis)) = pace.per_second.zip(duration_ms) else {
        return condition.as_deref().map(capitalized);
    };

    let time = whole_seconds(millis);
    Some(match condition {
        Some(condition) => format!("{rate} a second, {condition}. Takes at least {time}."),
        None => format!("{rate} a second. Takes about {time}."),
    })
}

/// Returns the state of a job, with the time left while it runs.
pub fn job_status(progress: &JobProgress) -> String {
    let state = job_state(progress);

    match (progress.state, progress.remaining_ms) {
        (JobState::Running, _) if progress.is_waiting => {
            "Waiting for the queue to shrink".to_owned()
        }
        (JobState::Running, Some(millis)) => {
            format!("{state}, about {} left", whole_seconds(millis))
        }
        _ => state.to_owned(),
    }
}

fn whole_seconds(millis: u64) -> String {
    format_duration_seconds(millis.div_ceil(1_000).max(1).saturating_mul(1_000))
}

#[cfg(test)]
mod tests {
    use std::num::NonZeroU32;

    use zooscope_protocol::action::job::QueueFilter;

    use super::*;

    #[test]
    fn count_says_how_many_items_match() {
        let mut items = ItemPlan {
            matching: 5_000,
            ..ItemPlan::default()
        };
        assert_eq!(job_item_count(5_000, &items), "5,000");
        assert_eq!(job_item_count(500, &items), "500 of 5,000");

        items.filter = Some(QueueFilter {
            filter: Some("tenant=acme".to_owned()),
            ..QueueFilter::default()
        });
        assert_eq!(job_item_count(500, &items), "500 of 5,000 matching");
    }

    #[test]
    fn time_of_a_job_that_may_wait_is_a_lower_bound() {
        let mut pace = Pace::default();
        assert_eq!(job_pace(pace, Some(100_000)), None);

        pace.per_second = "5".parse().ok();
        let time = format_duration_seconds(100_000);
        assert_eq!(
            job_pace(pace, Some(100_000)),
            Some(format!("5 a second. Takes about {time}."))
        );

        pace.while_below = NonZeroU32::new(20);
        let text = job_pace(pace, Some(100_000)).unwrap();
        assert!(text.ends_with(&format!("20 waiting. Takes at least {time}.")));
    }
}
