//! Texts about the limits of a path, and about the receivers of alerts.

use zooscope_protocol::Severity;
use zooscope_protocol::api::settings::{
    DefaultLimits, ListedReceiver, ListedSetting, PastIncident, SeenValue,
};
use zooscope_protocol::fact::limit::Limit;
use zooscope_protocol::text::duration::format_duration_seconds;

use super::many;

pub const NO_RECEIVER: &str = "Nobody is alerted by this console. Add an `[[alert]]` with a `url` to its configuration file and restart it, or let Prometheus read `/metrics`.";

pub fn limit_label(limit: Limit) -> &'static str {
    match limit {
        Limit::Hold => "A hold may take",
        Limit::GiveUps => "Attempts that may give up",
        Limit::Claim => "An item may take",
        Limit::Pause => "A pause may take",
        Limit::Depth => "Warn above",
        Limit::Wait => "Warn after a wait of",
    }
}

fn seconds(value: u32) -> String {
    format_duration_seconds(u64::from(value) * 1_000).replace(' ', "\u{a0}")
}

/// Returns the highest value seen for a limit, with a sentence that says whether it is still
/// growing. Returns `None` without a usable measurement.
pub fn highest_seen(seen: SeenValue) -> Option<(u32, String)> {
    let highest = seen.present.max(seen.earlier).filter(|value| *value > 0)?;

    let sentence = match seen.limit {
        Limit::Depth => format!("Now {}.", many(highest.into(), "item", "items")),
        Limit::GiveUps => format!("Now {highest}%."),
        _ if seen.present >= seen.earlier => {
            format!("Longest: {}, and still running.", seconds(highest))
        }
        _ => format!("Longest: {}.", seconds(highest)),
    };
    Some((highest, sentence))
}

/// Says how many past incidents the entered limits would have prevented. `stated` returns each
/// limit in seconds. Returns `None` if there are no incidents to compare with.
pub fn spared_incidents(
    incidents: &[PastIncident],
    stated: impl Fn(Limit) -> Option<u32>,
) -> Option<String> {
    let is_spared = |incident: &PastIncident| {
        Some(incident.lasted_ms < u64::from(stated(incident.limit)?) * 1_000)
    };
    let verdicts: Vec<bool> = incidents.iter().filter_map(is_spared).collect();

    let spared = verdicts.iter().filter(|is_spared| **is_spared).count();
    let all = many(
        verdicts.len() as u64,
        "earlier incident",
        "earlier incidents",
    );
    (!verdicts.is_empty()).then(|| format!("This would have spared {spared} of {all}."))
}

/// Describes what currently happens at the paths of a setting, such as `Held for 5 s` or
/// `Matches 3`. If the znodes contradict the setting, it says that instead.
pub fn setting_activity(listed: &ListedSetting) -> String {
    if let Some(contradiction) = listed.contradiction() {
        return contradiction.to_owned();
    }

    let ListedSetting { setting, now, .. } = listed;
    let present = |limit| now.seen(limit)?.present;

    match (now.matches, present(Limit::Hold), present(Limit::Depth)) {
        (0, ..) => "No lock or queue now".to_owned(),
        (count, ..) if setting.path.contains('*') => format!("Matches {count}"),
        (_, Some(held), _) => format!("Held for {}", seconds(held)),
        (_, _, Some(depth)) => {
            let oldest = present(Limit::Wait).map(|wait| format!(", oldest {}", seconds(wait)));
            many(depth.into(), "item", "items") + &oldest.unwrap_or_default()
        }
        (count, ..) => format!("Matches {count}"),
    }
}

pub fn default_limits(
    DefaultLimits {
        hold_s,
        claim_s,
        pause_s,
    }: DefaultLimits,
) -> String {
    let [hold, claim, pause] = [hold_s, claim_s, pause_s]
        .map(|value| Limit::Hold.format(u32::try_from(value).unwrap_or(u32::MAX)));
    format!(
        "Without a past, a hold is a warning when a client has waited for {hold}, a taken item after {claim}, and a pause after {pause}. \
         Depths and waits have no limit. `[thresholds]` in the configuration file changes these times."
    )
}

pub fn receiver_filter(receiver: &ListedReceiver) -> String {
    let severity = match receiver.min_severity {
        Severity::Critical => "Critical problems",
        Severity::Info | Severity::Warn => "Warnings and worse",
    };
    let place = match &receiver.path {
        Some(path) => format!(" in `{path}`"),
        None if receiver.has_path => " in some paths".to_owned(),
        None => String::new(),
    };

    let types: Vec<&str> = receiver
        .types
        .iter()
        .map(|code| code.names().plural)
        .collect();
    let separator = if types.is_empty() { "" } else { ": " };
    format!("{severity}{place}{separator}{}", types.join(", "))
}

pub fn failure_status(status: Option<u16>) -> String {
    match status {
        None => "No answer".to_owned(),
        Some(status @ 200..300) => {
            format!("HTTP {status}, but not counted. Check the address, and that the check exists")
        }
        Some(status) => format!("HTTP {status}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_shorter_incidents_of_a_stated_limit_are_spared() {
        // With a limit of 180 s for holds, the first incident is spared and the second is not. The
        // pause has no stated limit, so it is not counted.
        let incidents = [
            (Limit::Hold, 80_000),
            (Limit::Hold, 180_000),
            (Limit::Pause, 1),
        ]
        .map(|(limit, lasted_ms)| PastIncident { limit, lasted_ms });

        let sentence = spared_incidents(&incidents, |limit| (limit == Limit::Hold).then_some(180));
        assert_eq!(
            sentence.unwrap(),
            "This would have spared 1 of 2 earlier incidents."
        );
        assert_eq!(spared_incidents(&incidents, |_| None), None);
    }
}
