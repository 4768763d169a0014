//! Takes the lines and the distributions of a queue from its history of sums.

use zooscope_protocol::history::backlog::{ConsumerWork, QueueWork};
use zooscope_protocol::history::queue::{QueueDetailFigures, QueueHistory};

use crate::timeline::Steps;

/// The longest time that the newest items need to reach the sums. An unrecorded end of up to this
/// length is a normal delay, not a gap.
const MAX_DELAY_MS: u64 = 5_000;

/// Returns one list of a queue's history as steps. The last recorded value continues across the
/// newest seconds, so that their delay does not look like a gap.
pub fn queue_steps(history: &QueueHistory, values: &[Option<f64>]) -> Steps {
    let mut steps = Steps::of_columns(history.from, history.column_ms, values);
    let Some(last) = history.recorded_ms.iter().rposition(|millis| *millis > 0) else {
        return steps;
    };
    // The final step only marks the end of the last column.
    let Some([(_, value), pending @ .., _]) = steps.0.get_mut(last..) else {
        return steps;
    };

    let is_delayed = pending.first().is_some_and(|(since, _)| {
        let mut gaps = history.gaps.iter();
        since.millis_until(history.figures.to) <= MAX_DELAY_MS
            && gaps.all(|gap| gap.until.is_some_and(|until| until <= *since))
    });
    if is_delayed {
        for (_, later) in pending {
            *later = *value;
        }
    }
    steps
}

/// Returns the details of a queue's history, if they cover all of its recorded time.
pub fn complete_details(history: &QueueHistory) -> Option<&QueueDetailFigures> {
    let details = history.figures.details.as_ref();
    details.filter(|details| details.recorded_ms >= history.figures.recorded_ms)
}

/// Returns for how much of each bar a consumer had an item, in percent. With several items at once,
/// that is above 100.
pub fn busy_percents(work: &QueueWork, consumer: &ConsumerWork) -> Vec<u64> {
    let bars = consumer.busy_ms.iter().zip(&work.detailed_ms);
    Vec::from_iter(bars.map(|(busy_ms, all_ms)| (100 * busy_ms).checked_div(*all_ms).unwrap_or(0)))
}

/// Returns the upper end of the scale of [`busy_percents`], which is a multiple of 100. A claim may
/// outlast its item for a moment, so a little more than that is cut off.
pub fn busy_top(work: &QueueWork) -> u64 {
    let all = work.consumers.iter().flat_map(|it| busy_percents(work, it));
    ((all.max().unwrap_or(0) + 50) / 100).max(1) * 100
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::Timestamp;

    use super::*;

    #[test]
    fn line_bridges_the_delay_but_no_outage() {
        let last_depth = |missing: usize| {
            let mut history = QueueHistory {
                column_ms: 1_000,
                recorded_ms: [vec![1_000], vec![0; missing]].concat(),
                depth: [vec![Some(7.0)], vec![None; missing]].concat(),
                ..QueueHistory::default()
            };
            history.figures.to = Timestamp(missing as i64 * 1_000 + 500);
            queue_steps(&history, &history.depth).value_at(history.figures.to)
        };

        assert_eq!([0, 3, 9].map(last_depth), [Some(7.0), Some(7.0), None]);
    }

    #[test]
    fn details_of_a_part_of_the_range_are_not_used() {
        let is_used = |recorded_ms| {
            let mut history = QueueHistory::default();
            history.figures.recorded_ms = 60_000;
            history.figures.details = Some(QueueDetailFigures {
                recorded_ms,
                ..QueueDetailFigures::default()
            });
            complete_details(&history).is_some()
        };

        assert_eq!([60_000, 15_000].map(is_used), [true, false]);
    }
}
