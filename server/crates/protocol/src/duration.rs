//! Formats durations for the frontend and the command line.

/// `0.4 s`, `42 s`, `2m 14s`, `3h 05m` or `4d 11h`.
pub fn format_duration(millis: u64) -> String {
    let seconds = millis / 1000;
    let minutes = seconds / 60;
    let hours = seconds / 3600;
    let days = seconds / 86_400;
    if millis < 10_000 {
        format!("{}.{} s", seconds, millis % 1000 / 100)
    } else if minutes == 0 {
        format!("{seconds} s")
    } else if hours == 0 {
        format!("{minutes}m {:02}s", seconds % 60)
    } else if days == 0 {
        format!("{hours}h {:02}m", minutes % 60)
    } else {
        format!("{days}d {:02}h", hours % 24)
    }
}

/// The usual hold of a lock: `0.4 s`, or `under 0.5 s, estimated`.
pub fn format_usual_hold(millis: u32, is_estimate: bool) -> String {
    let duration = format_duration(millis.into());
    match is_estimate {
        true => format!("under {duration}, estimated"),
        false => duration,
    }
}

/// An upper bound for a duration that still grows, so that it rarely changes: `10m`, `3h` or `4d`.
pub fn format_upper_bound(millis: u64) -> String {
    let minutes = millis / 60_000 + 1;
    let hours = minutes.div_ceil(60);
    if minutes < 120 {
        format!("{minutes}m")
    } else if hours < 48 {
        format!("{hours}h")
    } else {
        format!("{}d", hours.div_ceil(24))
    }
}
