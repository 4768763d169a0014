//! The state of a queue in a few words.

use zooscope_protocol::Queue;

use crate::format::format_number;

/// Its worst finding, or else only what was measured.
pub fn queue_state(queue: &Queue) -> String {
    let worst = queue.findings.iter().max_by_key(|finding| finding.severity);

    if let Some(finding) = worst {
        return super::capitalized(finding.code().names().label);
    }

    match (queue.in_rate, queue.out_rate) {
        _ if queue.stalled_since.is_some() => "Not draining".to_owned(),
        (Some(added), Some(removed)) if added + removed > 0.0 => {
            format!(
                "{} in, {} out per minute",
                per_minute(added * 60.0),
                per_minute(removed * 60.0)
            )
        }
        _ if queue.depth == 0 => "Empty".to_owned(),
        (Some(_), Some(_)) => "No recent change".to_owned(),
        _ => "Measuring its rates".to_owned(),
    }
}

fn per_minute(rate: f64) -> String {
    match rate {
        0.05..0.95 => format!("{rate:.1}"),
        _ => format_number(rate.round() as u64),
    }
}
