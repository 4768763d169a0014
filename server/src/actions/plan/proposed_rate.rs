//! Proposes how fast dead letters can return to a queue, from what its consumers manage.

use zooscope_protocol::action::Rate;
use zooscope_protocol::stream::view::{ItemStart, QueueQuery};
use zooscope_protocol::{Queue, ZnodePath};

use crate::actions::caller::Caller;

/// Returns `None` unless the caller can see that consumers have worked in the last minute.
pub(super) fn proposed_rate(caller: &Caller, queue: &ZnodePath) -> Option<Rate> {
    let visible = caller.app.visible(&caller.cluster, &caller.principal);
    let detail = visible.revision().get(&QueueQuery {
        path: queue,
        start: ItemStart::Index(0),
        limit: 0,
    });
    rate_for(&*detail.queue?)
}

/// Proposes half of the consumers' spare capacity. Consumers with none that is known get a tenth of
/// their capacity, which adds little to their backlog.
fn rate_for(queue: &Queue) -> Option<Rate> {
    let finished = queue.out_rate.filter(|rate| *rate > 0.0)?;
    let claims = queue.consumers.zip(queue.usual_claim_ms);
    // Short claims would promise a capacity that the consumers have never shown.
    let capacity = claims.map_or(finished, |(consumers, claim_ms)| {
        let possible = f64::from(consumers) * 1_000.0 / f64::from(claim_ms.max(1));
        possible.clamp(finished, 10.0 * finished)
    });

    let spare = capacity - queue.in_rate.unwrap_or(0.0);
    let rate = (spare / 2.0).max(capacity / 10.0);

    // Two digits are as many as the estimate deserves.
    let unit = 10_f64.powf(rate.log10().floor() - 1.0);
    Rate::try_from((rate / unit).round() * unit).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rate_follows_the_spare_capacity() {
        for (arrived, finished, claims, expected) in [
            (2.0, 2.0, Some((5, 500)), Some("4")),
            (2.0, 2.0, Some((5, 1)), Some("9")),
            (12.0, 10.0, Some((5, 500)), Some("1")),
            (0.0, 24.6, None, Some("12")),
            (0.4, 0.4, None, Some("0.04")),
            (3.0, 0.0, Some((5, 500)), None),
        ] {
            let (consumers, usual_claim_ms) = claims.unzip();
            let queue = Queue {
                in_rate: Some(arrived),
                out_rate: Some(finished),
                consumers,
                usual_claim_ms,
                ..Queue::default()
            };

            let rate = rate_for(&queue).map(|rate| rate.to_string());
            assert_eq!(rate.as_deref(), expected, "{queue:?}");
        }
    }
}
